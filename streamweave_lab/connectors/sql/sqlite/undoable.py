"""Write rows to a SQLite table at once, and take them back at a resume."""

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

_OF_A_STORE = "streamweave_checkpoints"
"""A table by which the file of a SqliteStore is known."""


class SQLiteUndoable(Undoable):
    """Works on the event loop, and never waits for a lock. Unless the run `can_resume`, it keeps no journal."""

    def __init__(self, destination: SQLiteDestination, writer: str, *, every_batch: bool, can_resume: bool) -> None:
        self._writer = writer
        self._destination, self._sink, self._path = destination, destination.sink, destination.path
        self._every_batch, self._can_resume = every_batch, can_resume
        self._records_rows = can_resume and not self._sink.key
        self._open: Transactions | None = None
        self._left: Transactions | None = None
        """A database that was moved and closed, until the one at the path has taken its place."""
        self._insert: Insert | None = None
        self._is_closed = False
        self._schema = -1
        """The version of the database's schema for which `_insert` was made."""
        self._replacement: dict[str, str] = {}

    def check(self, mark: Mark | None) -> None:
        """Raise an exception if the file cannot be used, the table does not fit, or `mode` or `mark` is refused."""
        with self._destination.checking(self._types_at(mark), 0.0) as db:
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
        with self._starting() as opened:
            if self._can_resume:
                opened.journal.create()
            self._destination.begin(opened.db, opened.journal.writer)
            self._replacement = self._destination.replacement(opened.db)

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Delete or `keep` the rows that were committed after the checkpoint, also if the database was renamed."""
        self._destination.types, table = self._types_at(mark), self._sink.table
        if not self._can_resume:  # the state was handed over in memory, so no row came after it
            with self._starting() as opened:
                self._replacement = self._destination.replacement(opened.db, mark)
            return 0
        with self._starting() as opened:
            journal, moved = opened.journal, None
            mismatch, rows = journal.go_back(mark["writer"], mark["sequence"], registered="file" in mark, keep=keep)
            if mismatch in ("different", "newer"):
                moved, more = go_back_in_moved(self._path, table, mark, keep=keep)
                rows += more
            self._replacement = self._destination.replacement(opened.db, mark)
        if mismatch:
            self._destination.warn(mismatch_message(self._path, table, mismatch, moved))
        return rows

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """See `Undoable`."""
        rows = sum(self.go_back(state, keep=False) for _, state in given_up.states if "first" not in state)
        taken = self._destination.take_back(given_up)
        return taken._replace(rows=taken.rows + rows)

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write rows, and commit them if each batch is a transaction."""
        self.look()
        opened = self._connected()
        try:
            is_new = opened.begin()
            insert = self._prepared(opened) if is_new or self._insert is None else self._insert
            if self._records_rows:
                opened.journal.before_rows()
            refused = self._destination.insert(opened.db, insert, pending)
        except sqlite3.Error as error:
            raise explained(self._path, "written", error) from error
        opened.end_batch()
        return Written(refused)

    def mark(self) -> Mark:
        """Return the number under which the journal knows the rows written so far."""
        try:
            self.look()
        except (sqlite3.Error, TimeoutError) as error:
            if not self.may_pass(error):  # else the next rows or the next mark continue the move
                raise
        opened, types = self._left or self._connected(), self._destination.types
        opened.snapshot()
        state: dict[str, Any] = {"writer": opened.journal.writer, "sequence": opened.journal.sequence}
        return state | {"columns": None if types is None else list(types), "file": opened.inode} | self._replacement

    def sync(self) -> None:
        """Commit the rows of the last mark to the disk."""
        if (opened := self._open) is not None:
            opened.make_durable()

    def next_chore(self) -> Callable[[], None] | None:
        """Hand over the commit of the last mark, which later rows must not be a part of."""
        return self.sync if self._open is not None and self._open.commit_pending else None

    def look(self) -> None:
        """Leave a database that another program has moved or deleted, and create a new one at the path."""
        if self._is_closed:
            return
        if self._left is None and self._open is not None and self._open.file_moved:
            self._open.close_moved()
            self._left, self._open = self._open, None
        if self._left is not None:
            with self._starting() as opened:
                if self._can_resume:
                    opened.journal.continue_from(self._left.journal)
                self._replacement = self._destination.replacement(opened.db)
            self._left = None
            self._destination.warn(
                f"{self._path} was moved, deleted or replaced by another program; new rows go to a new database there"
            )

    def finish(self) -> None:
        """Commit all rows."""
        if self._open is not None:
            self._open.finish()

    def close(self) -> None:
        """Commit what was written, and close the database."""
        was_closed, self._is_closed = self._is_closed, True
        if not was_closed and self._open is not None:
            self._open.close()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether another program holds a lock. A full disk may have cost rows, so it fails the run."""
        return isinstance(error, TimeoutError) or is_locked_or_away(error)

    def _types_at(self, mark: Mark | None) -> dict[str, str] | None:
        names = mark and mark["columns"]
        return self._sink.columns or (with_types(names) if names else None)

    def _connected(self) -> Transactions:
        if self._open is None:
            table, sink = self._sink.table, repr(self._sink)
            self._open = Transactions(self._path, table, every_batch=self._every_batch, sink=sink)
            self._open.journal.writer = self._writer
            self._open.journal.keeps_all = self._sink._has_savepoints
        return self._open

    @contextmanager
    def _starting(self) -> Iterator[Transactions]:
        """Return the first transaction in a database. At its end, the table is created if its columns are known."""
        opened, self._insert = self._connected(), None
        with explain_errors(self._path, "written"):
            opened.begin()
            try:
                yield opened
                if self._destination.types is not None:
                    self._prepared(opened)
            except BaseException:
                opened.roll_back()
                raise
        # A store in the same file needs the lock. Without a store, readers see replaced rows until the new ones come.
        if self._can_resume or opened.every_batch:
            opened.commit()

    def _prepared(self, opened: Transactions) -> Insert:
        """Make the table ready, unless it is and no program has changed the database's schema since."""
        db = opened.db
        if self._insert is not None and self._schema == schema_version(db):
            return self._insert
        if self._insert is not None and not exists(db, self._sink.table):
            self._destination.warn_of_drop()
        self._insert = None
        insert = self._destination.prepare(db, self._destination.types or {})
        if self._records_rows:
            opened.journal.record_deletions()
        if exists(db, _OF_A_STORE):
            opened.every_batch = True
        self._insert, self._schema = insert, schema_version(db)
        return insert
