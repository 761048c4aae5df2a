"""SQLiteUndoable: how a SQLiteTable writes outside a cluster. It inserts rows at once, and a resume deletes later ones.

The sink's driver calls `check`, then `begin` for a new run or `go_back` for a resumed one, and then `append` for each
batch. At a checkpoint it calls `mark`, saves the result, and calls `sync` in a thread. A *mark* is:

    "writer"      the name of this sink in this run; a resumed run keeps it
    "sequence"    the number under which the `Journal`, a table in the same database, knows the rows so far
    "columns"     the names of the columns, or None
    "file"        the inode of the database, by which it is found again after a rename
    "claim"       a `Claim`: whether the run has yet to replace the old rows, and in which table it has its own
    "unshown"     optional: the rows of a failed run that were not committed, because they would have replaced old ones

A crash may leave committed rows from after the mark. The journal has their ids, and `go_back` deletes or keeps them.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from streamweave_lab.connector_base.destination import Gone, Pending, Written
from streamweave_lab.connector_base.driver.gone_rows import WRITTEN
from streamweave_lab.connector_base.json_values import with_types
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.sql.claims import Claim
from streamweave_lab.connectors.sql.destination import Insert, Row
from streamweave_lab.connectors.sql.sqlite.destination import SQLiteDestination
from streamweave_lab.connectors.sql.sqlite.journal import Journal, Mismatch
from streamweave_lab.connectors.sql.sqlite.moved import go_back_in_moved, mismatch_message, other_names
from streamweave_lab.connectors.sql.sqlite.statements import exists, schema_version
from streamweave_lab.connectors.sql.sqlite.transactions import Transactions
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.state.file_errors import explain_errors, explained
from streamweave_lab.state.outages import is_locked_or_away

_STORE_TABLE = "streamweave_checkpoints"
"""If the database has this table, the run's checkpoint store may be in the same file."""
_MAX_UNSHOWN_ROWS = 100_000
"""How many uncommitted rows the mark of a failed run may have."""


class SQLiteUndoable(Undoable):
    """Works on the event loop, and never waits for a lock. Without a store, it keeps no journal.

    An open database is a `Transactions`: the SQLite connection `db`, its `journal`, and the rules for when to commit.
    """

    def __init__(self, destination: SQLiteDestination, writer: str, *, every_batch: bool) -> None:
        self._writer = writer
        self._destination = destination
        """Has the SQL for checking, creating and filling the table."""
        self._sink = destination.sink
        self._path = destination.path
        self._every_batch = every_batch
        """Whether each batch is committed at once, and not only at a checkpoint."""
        self._claims = destination.claims
        self._can_resume = destination.can_resume
        self._records_rows = (
            self._can_resume and not self._sink._has_key
        )  # with a key, repeated rows replace themselves
        self._connection: Transactions | None = None
        """The database at the path; None until it is needed."""
        self._moved_connection: Transactions | None = None
        """A database that was moved and closed, until the one at the path has taken its place."""
        self._insert: Insert | None = None
        """The function that inserts rows; None until the table is prepared."""
        self._is_closed = False
        self._schema_version = -1
        """The version of the database's schema for which `_insert` was made; -1 before that."""
        self._claim_before = Claim()
        """The claim to return to if the transaction that replaces the old rows is given up."""
        self._unshown: list[Row] = []
        """The rows of that transaction, unless they are too many."""
        self._unshown_count = 0
        self._is_given_up = False

    def has_much_work(self, mark: Mark | None) -> bool:
        """Return whether the start must ask a source's server for the key."""
        feed = self._sink._feed
        return feed is not None and feed.ask_key is not None and self._connection is None

    def check(self, mark: Mark | None) -> None:
        """Raise an exception if the file cannot be used, the table does not fit, or `mode` or `mark` is refused."""
        with self._destination.checking(self._types_at(mark), seconds=0.0) as db:  # no wait for a lock
            if mark is None:
                self._destination.check_mode(db)
            elif rows := mark.get("unshown"):
                self._destination.check_rows(rows, mark["columns"])
            if mark is None or not self._can_resume:
                return
            try:
                Journal(db, self._sink.table).check(mark["writer"], mark["sequence"])
            except StateError as error:
                raise StateError(f"{self._sink.name}: {self._path}, table {self._sink.table!r}: {error}") from None

    def rows_gone(self, mark: Mark) -> Gone | None:
        """Return what has happened to the rows of a mark, unless they are in the table or in its renamed database."""
        if not (why := self._why_gone(self._path, mark)):
            return None
        with self._destination.looking(seconds=0.0) as db:
            renamed = [] if Journal(db, self._sink.table).knows(mark["writer"]) else other_names(self._path, mark)
        return None if any(self._has_rows_of(path, mark) for path in renamed) else Gone(why)

    def _why_gone(self, path: Path, mark: Mark) -> str:
        destination = self._destination
        # An earlier release counts only rows without a key. It knows the columns from a row, unless the sink has them.
        saved = Claim.of(mark, has_rows=bool(mark["sequence"] or (mark["columns"] and not self._sink.columns)))
        with destination.looking(path, seconds=0.0) as db:
            if saved.has_rows and self._is_other_database(db, path, mark):
                return destination.other_database
            return self._claims.why_gone_since(db, mark["writer"], saved, mark.get(WRITTEN, 0))

    def _is_other_database(self, db: sqlite3.Connection, path: Path, mark: Mark) -> bool:
        """Return whether the file or its journal shows that it lacks the rows of a mark."""
        if not self._can_resume:
            return "file" in mark and not (path.exists() and path.stat().st_ino == mark["file"])
        with suppress(StateError):  # `check` says that the mark is too old
            mismatch = Journal(db, self._sink.table).check(mark["writer"], mark["sequence"])
            # The journal forgets all but the last runs. So if the mark has a claim, that decides.
            return mismatch == "older" or (mismatch == "different" and "claim" not in mark)
        return False

    def _has_rows_of(self, path: Path, mark: Mark) -> bool:
        try:
            return not self._why_gone(path, mark)
        except (sqlite3.Error, StateError, OSError) as error:
            if self.may_pass(error):
                raise
            return False  # another file has got the inode

    def begin(self) -> None:
        """Check `mode`, and create the table if its columns are known."""
        with self._first_transaction() as opened:
            if self._can_resume:
                opened.journal.create()
            self._destination.begin(opened.db, opened.journal.writer)

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Delete or `keep` the rows that were committed after the checkpoint, also if the database was renamed.

        Return their number.
        """
        self._destination.types = self._types_at(mark)
        table = self._sink.table
        mismatch: Mismatch = ""
        rows, moved = 0, None
        with self._first_transaction() as opened:
            if self._can_resume:  # otherwise the state was handed over in memory, so no row came after it
                # Marks of earlier releases have no "file", and their writers were not registered in the journal.
                mismatch, rows = opened.journal.go_back(
                    mark["writer"], mark["sequence"], registered="file" in mark, keep=keep
                )
            elif renamed := other_names(self._path, mark):
                mismatch, moved = "different", renamed[0]
            if self._can_resume and mismatch in ("different", "newer"):  # the checkpoint's database is not at the path
                moved, rows_in_moved = go_back_in_moved(self._path, table, mark, keep=keep)
                rows += rows_in_moved
            self._claims.resume(opened.db, mark["writer"], mark, keep=keep)
        if mismatch not in ("", "older"):
            self._destination.warn(mismatch_message(self._path, table, mismatch, moved))
        if "unshown" in mark and (self._claims.now.owes or not keep):
            self._write_unshown(mark["unshown"])
        return rows

    def _write_unshown(self, rows: list[Row]) -> None:
        """Write the rows again that a failed run has given up."""
        for error in self.append(Pending(self._writer, True, 0, rows, None), lambda: True).refused.values():
            self._connect().roll_back()
            raise StateError(f"{self._sink!r}: {self._destination.where} now refuses a row of the failed run: {error}")
        if self._sink._handover is not None:  # other writers continue, so this one is closed next
            self.finish()

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Roll back to a savepoint: delete the later rows of its writers, and all rows of writers that began later."""
        return self._destination.take_back(given_up, self)

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write rows, and commit them if each batch is a transaction."""
        self.look()
        opened = self._connect()
        claim = self._claims.now
        try:
            # Between two transactions, another program may have changed the table.
            if opened.begin() or self._insert is None:
                self._prepare_table(opened)
            insert = partial(self._insert_rows, opened, pending, is_first=bool(claim.owes))
            refused = self._claims.write(opened.db, pending, 0, insert)
        except BaseException as error:
            if claim.owes:  # the transaction has no earlier rows
                self._roll_back(opened, claim)
            if isinstance(error, sqlite3.Error):
                raise explained(self._path, "written", error) from error
            raise
        if claim.owes:
            self._note_replacement(opened, claim)
        if opened.is_replacing:
            self._keep_unshown(pending, refused)
        opened.end_batch()
        return Written(refused)

    def _insert_rows(self, opened: Transactions, pending: Pending, *, is_first: bool) -> dict[int, Exception]:
        # The deletion of old rows also drops a trigger and the times of keys.
        insert = self._prepare_table(opened) if is_first or self._insert is None else self._insert
        if self._records_rows:
            opened.journal.before_rows()
        return self._destination.insert(opened.db, insert, pending)

    # --- Old rows stay until new ones are committed ---

    def _note_replacement(self, opened: Transactions, before: Claim) -> None:
        """Follow up on a write of a run that owed the deletion of the old rows."""
        if self._claims.now.owes:  # the table has refused all rows
            self._roll_back(opened, before)
        opened.is_replacing = self._claims.has_deleted_old_rows
        self._claim_before = before

    def _keep_unshown(self, pending: Pending, refused: dict[int, Exception]) -> None:
        self._unshown_count += len(pending.rows) - len(refused)
        if self._unshown_count > _MAX_UNSHOWN_ROWS:
            self._unshown.clear()
        elif refused:
            self._unshown += [row for number, row in pending.since(0) if number not in refused]
        else:
            self._unshown += pending.rows

    def _roll_back(self, opened: Transactions, claim: Claim) -> None:
        opened.roll_back()
        self._claims.now = claim
        self._insert = None

    def fail(self) -> None:
        """Keep the old rows, if readers have seen no new ones. Raises: StateError if the mark cannot have those."""
        if self._give_up_replacing() and self._unshown_count > _MAX_UNSHOWN_ROWS:
            raise StateError(f"{self._sink!r}: it has more than {_MAX_UNSHOWN_ROWS:,} rows that are not committed")

    def _give_up_replacing(self) -> bool:
        """Undo the open transaction if it would replace the old rows. Return whether it would."""
        if (opened := self._connection) is None or not opened.is_replacing:
            return False
        self._roll_back(opened, self._claim_before)
        self._is_given_up = True
        self._destination.warn(
            f"{self._destination.where} keeps its old rows, and lacks {how_many(self._unshown_count, 'new row')}, "
            f"because the run has failed or was stopped before it committed any",
            "sink.rows_given_up",
        )
        return True

    # --- Checkpoints and the end ---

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
        state |= {"columns": None if types is None else list(types), "file": opened.inode}
        if not self._is_given_up:
            self._unshown = []
        return state | self._claims.at_checkpoint().for_mark() | ({"unshown": self._unshown} if self._unshown else {})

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
                self._claims.adopt(opened.db)
            self._moved_connection = None
            self._destination.warn(
                f"{self._path} was moved, deleted or replaced by another program; new rows go to a new database there"
            )

    def finish(self) -> None:
        """Commit all rows. Delete the old ones, if no new ones have replaced them."""
        if self._claims.now.owes:
            self.look()
            with self._first_transaction() as opened:
                self._claims.settle(opened.db)
        if self._connection is not None:
            self._connection.finish()

    def suspend(self) -> None:
        """Let the new rows take the place of the old ones, if they have not yet."""
        if self._claims.now.owes or (self._connection is not None and self._connection.is_replacing):
            self.finish()

    def close(self) -> None:
        """Commit what was written, unless the run has not ended well and that would replace the old rows."""
        if self._is_closed:
            return
        self._is_closed = True
        if self._connection is not None:
            self._give_up_replacing()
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
        with explain_errors(self._path, "written"), self._claims.transaction():
            opened.begin()
            try:
                yield opened
                if self._destination.types is not None:
                    self._prepare_table(opened)
            except BaseException:
                opened.roll_back()
                raise
        # Commit now if there is a store, which may be in the same file and need the lock. Also if the first rows may
        # have to be undone. Otherwise the transaction can stay open, which spares a wait for the disk.
        if self._can_resume or opened.every_batch or self._claims.now.owes:
            opened.commit()

    def _prepare_table(self, opened: Transactions) -> Insert:
        """Return the function that inserts rows. Prepare the table anew if the database's schema has changed."""
        db = opened.db
        if self._insert is not None and self._schema_version == schema_version(db):
            return self._insert
        self._insert = None
        insert = self._destination.prepare(db, self._destination.types or {})
        if self._records_rows:
            opened.journal.watch_deletions()
        if exists(db, _STORE_TABLE):  # the store must be able to write between two checkpoints
            opened.every_batch = True
        self._insert = insert if self._destination.types else None  # deletions may come before the first row
        self._schema_version = schema_version(db)
        return insert
