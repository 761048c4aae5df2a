"""SQLiteUndoable: how a SQLiteTable writes outside a cluster. It inserts rows at once, and a resume deletes later ones.

The sink's driver calls `check`, then `begin` for a new run or `go_back` for a resumed one, and then `append` for each
batch. At a checkpoint it calls `mark`, saves the result, and calls `sync` in a thread. A *mark* is:

    "writer"      the name of this sink in this run; a resumed run keeps it
    "sequence"    the number under which the `Journal`, a table in the same database, knows the rows so far
    "columns"     the names of the columns, or None
    "file"        the inode of the database, by which it is found again after a rename
    "replaced"    optional: a token that changes whenever a run with mode="replace" empties the table

A crash may leave committed rows from after the mark. The journal has their ids, and `go_back` deletes or keeps them.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.json_values import with_types
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.sql.destination import Insert
from streamweave_lab.connectors.sql.sqlite.destination import SQLiteDestination
from streamweave_lab.connectors.sql.sqlite.journal import Journal
from streamweave_lab.connectors.sql.sqlite.moved import go_back_in_moved, mismatch_message
from streamweave_lab.connectors.sql.sqlite.statements import exists, schema_version
from streamweave_lab.connectors.sql.sqlite.transactions import Transactions
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors, explained
from streamweave_lab.state.outages import is_locked_or_away

_STORE_TABLE = "streamweave_checkpoints"
"""If the database has this table, the run's checkpoint store may be in the same file."""


class SQLiteUndoable(Undoable):
    """Works on the event loop, and never waits for a lock. Unless the run `can_resume`, it keeps no journal.

    An open database is a `Transactions`: the SQLite connection `db`, its `journal`, and the rules for when to commit.
    """

    def __init__(self, destination: SQLiteDestination, writer: str, *, every_batch: bool, can_resume: bool) -> None:
        self._writer = writer
        self._destination = destination
        """Has the SQL for checking, creating and filling the table."""
        self._sink = destination.sink
        self._path = destination.path
        self._every_batch = every_batch
        """Whether each batch is committed at once, and not only at a checkpoint."""
        self._can_resume = can_resume
        self._records_rows = can_resume and not self._sink.key  # with a key, repeated rows replace themselves
        self._connection: Transactions | None = None
        """The database at the path; None until it is needed."""
        self._moved_connection: Transactions | None = None
        """A database that was moved and closed, until the one at the path has taken its place."""
        self._insert: Insert | None = None
        """The function that inserts rows; None until the table is prepared."""
        self._is_closed = False
        self._schema_version = -1
        """The version of the database's schema for which `_insert` was made; -1 before that."""
        self._replacement: dict[str, str] = {}
        """The entry "replaced" for marks, if there is one."""

    def check(self, mark: Mark | None) -> None:
        """Raise an exception if the file cannot be used, the table does not fit, or `mode` or `mark` is refused."""
        with self._destination.checking(self._types_at(mark), seconds=0.0) as db:  # no wait for a lock
            if mark is None:
                self._destination.check_mode(db)
            if mark is None or not self._can_resume:
                return
            try:
                Journal(db, self._sink.table).check(mark["writer"], mark["sequence"])
            except StateError as error:
                raise StateError(f"{self._sink.name}: {self._path}, table {self._sink.table!r}: {error}") from None

    def begin(self) -> None:
        """Do what `mode` says, and create the table if its columns are known."""
        with self._first_transaction() as opened:
            if self._can_resume:
                opened.journal.create()
            self._destination.begin(opened.db, opened.journal.writer)
            self._replacement = self._destination.replacement(opened.db)

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Delete or `keep` the rows that were committed after the checkpoint, also if the database was renamed.

        Return their number.
        """
        self._destination.types = self._types_at(mark)
        table = self._sink.table
        if not self._can_resume:  # the state was handed over in memory, so no row came after it
            with self._first_transaction() as opened:
                self._replacement = self._destination.replacement(opened.db, mark)
            return 0
        with self._first_transaction() as opened:
            # Marks of earlier releases have no "file", and their writers were not registered in the journal.
            mismatch, rows = opened.journal.go_back(
                mark["writer"], mark["sequence"], registered="file" in mark, keep=keep
            )
            moved = None
            if mismatch in ("different", "newer"):  # the checkpoint's database is not the one at the path
                moved, rows_in_moved = go_back_in_moved(self._path, table, mark, keep=keep)
                rows += rows_in_moved
            self._replacement = self._destination.replacement(opened.db, mark)
        if mismatch:
            self._destination.warn(mismatch_message(self._path, table, mismatch, moved))
        return rows

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Roll back to a savepoint: delete the later rows of its writers, and all rows of writers that began later."""
        return self._destination.take_back(given_up, self)

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write rows, and commit them if each batch is a transaction."""
        self.look()
        opened = self._connect()
        try:
            # Between two transactions, another program may have changed the table.
            is_new_transaction = opened.begin()
            insert = self._prepare_table(opened) if is_new_transaction or self._insert is None else self._insert
            if self._records_rows:
                opened.journal.before_rows()
            refused = self._destination.insert(opened.db, insert, pending)
        except sqlite3.Error as error:
            raise explained(self._path, "written", error) from error
        opened.end_batch()
        return Written(refused)

    def mark(self) -> Mark:
        """Return the mark of the rows written so far."""
        try:
            self.look()
        except (sqlite3.Error, TimeoutError) as error:
            # After a temporary error, the next `look` finishes the change to the new database.
            if not self.may_pass(error):
                raise
        opened = self._moved_connection or self._connect()
        types = self._destination.types
        opened.snapshot()  # gives the new rows their `sequence`
        state: dict[str, Any] = {"writer": opened.journal.writer, "sequence": opened.journal.sequence}
        return state | {"columns": None if types is None else list(types), "file": opened.inode} | self._replacement

    def sync(self) -> None:
        """Commit the rows of the last mark to the disk."""
        if (opened := self._connection) is not None:
            opened.make_durable()

    def next_chore(self) -> Callable[[], None] | None:
        """Return `sync`, for the sink's thread to call, if the last mark is not committed yet. Later rows wait."""
        return self.sync if self._connection is not None and self._connection.commit_pending else None

    def look(self) -> None:
        """If another program has moved or deleted the database, leave it, and create a new one at the path."""
        if self._is_closed:
            return
        if self._moved_connection is None and self._connection is not None and self._connection.file_moved:
            self._connection.close_moved()
            self._moved_connection = self._connection
            self._connection = None
        if self._moved_connection is not None:
            with self._first_transaction() as opened:
                if self._can_resume:
                    opened.journal.continue_from(self._moved_connection.journal)
                self._replacement = self._destination.replacement(opened.db)
            self._moved_connection = None
            self._destination.warn(
                f"{self._path} was moved, deleted or replaced by another program; new rows go to a new database there"
            )

    def finish(self) -> None:
        """Commit all rows."""
        if self._connection is not None:
            self._connection.finish()

    def close(self) -> None:
        """Commit what was written, and close the database."""
        if self._is_closed:
            return
        self._is_closed = True
        if self._connection is not None:
            self._connection.close()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether an error is temporary, as a lock is. A full disk is not, because it may have cost rows."""
        return isinstance(error, TimeoutError) or is_locked_or_away(error)

    def _types_at(self, mark: Mark | None) -> dict[str, str] | None:
        """Return the columns with their SQL types: the sink's, or else those of `mark`. None if neither has any."""
        names = mark and mark["columns"]
        return self._sink.columns or (with_types(names) if names else None)

    def _connect(self) -> Transactions:
        if self._connection is None:
            self._connection = Transactions(
                self._path, self._sink.table, every_batch=self._every_batch, sink=repr(self._sink)
            )
            self._connection.journal.writer = self._writer
            self._connection.journal.keeps_all = self._sink._has_savepoints
        return self._connection

    @contextmanager
    def _first_transaction(self) -> Iterator[Transactions]:
        """Begin the first transaction in a database. After the block, create the table if its columns are known."""
        opened = self._connect()
        self._insert = None
        with explain_errors(self._path, "written"):
            opened.begin()
            try:
                yield opened
                if self._destination.types is not None:
                    self._prepare_table(opened)
            except BaseException:
                opened.roll_back()
                raise
        # Commit now if there is a store, which may be in the same file and need the lock. Otherwise the transaction can
        # stay open, so that with mode="replace" readers see the old rows until the new ones come.
        if self._can_resume or opened.every_batch:
            opened.commit()

    def _prepare_table(self, opened: Transactions) -> Insert:
        """Return the function that inserts rows. Prepare the table anew if the database's schema has changed."""
        db = opened.db
        if self._insert is not None and self._schema_version == schema_version(db):
            return self._insert
        if self._insert is not None and not exists(db, self._sink.table):
            self._destination.warn_of_drop()
        self._insert = None
        insert = self._destination.prepare(db, self._destination.types or {})
        if self._records_rows:
            opened.journal.watch_deletions()
        if exists(db, _STORE_TABLE):  # the store must be able to write between two checkpoints
            opened.every_batch = True
        self._insert = insert if self._destination.types else None  # deletions may come before the first row
        self._schema_version = schema_version(db)
        return insert
