"""Transactions: the connection through which a SQLiteTable writes on the event loop, and when it commits.

The event loop must not wait for the disk. So a checkpoint takes two steps: `snapshot`, on the loop, closes the set of
rows that belong to it, and `make_durable`, in another thread, gets them onto the disk. There are two modes:

- By default, a transaction lasts from one snapshot to the next, and `make_durable` commits it.
- With `every_batch`, each batch of rows is committed at once without an fsync, and `make_durable` syncs SQLite's
  write-ahead log (WAL).

A crash loses the open transaction, and may leave committed rows from after the last checkpoint. The `Journal` records
those in the same transactions, so that a resumed run can delete them.
"""

from __future__ import annotations

import os
import sqlite3
from pathlib import Path
from threading import Lock, get_ident
from weakref import WeakValueDictionary

from streamweave_lab.connectors.sql.sqlite.journal import Journal
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors

_CACHE_KIB = 32 * 1024
"""With SQLite's own 2 MB, rows with scattered keys push the same pages to the log again and again."""
_UNDO_IN_MEMORY_BYTES = 256 * 2**20
"""Up to this size of a database, SQLite keeps in memory what it needs to undo a batch."""
_last_to_begin: WeakValueDictionary[tuple[int, int, int], Transactions] = WeakValueDictionary()
"""The connection that has last begun a transaction, by (thread, device, inode)."""


class Transactions:
    """An open database, with the journal of one of its tables. If the database is locked, a call raises at once.

    `sink` names the sink in errors.
    """

    def __init__(self, path: Path, table: str, *, every_batch: bool, sink: str) -> None:
        self._path = path
        self._wal = Path(f"{path.resolve()}-wal")  # SQLite follows a link, and puts the log next to the real file
        self._table = table
        self._sink = sink
        self.db = connect(path, seconds=0.0, waits_for_disk=not every_batch)
        self.db.execute(f"PRAGMA cache_size = -{_CACHE_KIB}")
        self._temp_store = ""
        stat = path.stat()
        self._device = stat.st_dev
        self.inode = stat.st_ino
        self.journal = Journal(self.db, table)
        self.every_batch = every_batch
        """Whether each batch is committed at once. Set it at any time, to let others write between two snapshots."""
        self.commit_pending = False
        """Whether the open transaction belongs to a snapshot, and must be committed before more rows are written."""
        self.is_replacing = False
        """Whether the open transaction has deleted old rows, and belongs to no snapshot."""
        self._waits_for_disk = not every_batch
        """Whether SQLite syncs each commit by itself."""
        self._wal_sync_pending = False
        """Whether a snapshot has committed rows that may not be on the disk yet."""
        # These locks are held while waiting for the disk, and never while waiting for another program.
        self._commit_lock = Lock()
        self._sync_lock = Lock()
        self._has_begun = False
        """Whether we have begun a transaction and not ended it. SQLite may have rolled it back by itself."""
        self._is_closed = False

    @property
    def file_moved(self) -> bool:
        """Whether the path leads to another file or to none, and this file has nothing left to commit."""
        if self._has_begun:
            return False
        try:
            return self._path.stat().st_ino != self.inode
        except FileNotFoundError:
            return True

    @property
    def _holds_lock(self) -> bool:
        return self._has_begun and not self._is_closed and self.db.in_transaction

    def begin(self) -> bool:
        """Begin a transaction and return True, or return False if one is open already."""
        if self.commit_pending:
            self.make_durable()
        if self._has_begun:
            self._check_not_rolled_back()
            return False
        # SQLite allows one writer at a time. Two sinks that waited for each other's checkpoint would wait for ever.
        # So if another sink of this thread holds the lock, make it commit, and let both commit each batch from now on.
        thread_and_file = get_ident(), self._device, self.inode
        holder = _last_to_begin.get(thread_and_file)
        if holder is not None and holder._holds_lock:
            holder.every_batch = self.every_batch = True
            holder.make_durable()
            holder.end_batch()
        if self.every_batch and self._waits_for_disk:
            self.db.execute("PRAGMA synchronous = NORMAL")  # commits no longer wait for the disk
            self._waits_for_disk = False
        self._choose_temp_store()
        self.db.execute("BEGIN IMMEDIATE")
        _last_to_begin[thread_and_file] = self
        self._has_begun = True
        return True

    def _choose_temp_store(self) -> None:
        """Choose where SQLite copies each page before a batch changes it. That is fixed for a whole transaction.

        A file costs a third of the time of a table with a key. But a deletion of all rows may copy all pages.
        """
        (size,) = self.db.execute("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size").fetchone()
        place = "MEMORY" if size <= _UNDO_IN_MEMORY_BYTES else "DEFAULT"
        if place != self._temp_store:
            self.db.execute(f"PRAGMA temp_store = {place}")
            self._temp_store = place

    def commit(self) -> None:
        """Record the open transaction's rows in the journal, and commit it."""
        self._check_not_rolled_back()
        with explain_errors(self._path, "written"):
            self.journal.before_commit()
            self.db.commit()
        self._has_begun = self.is_replacing = False

    def roll_back(self) -> None:
        """Undo the open transaction, with its rows."""
        self.db.rollback()
        self.journal.after_rollback()
        self._has_begun = self.is_replacing = False

    def end_batch(self) -> None:
        """Commit the rows of a batch, if each batch is a transaction."""
        if self.every_batch and self._has_begun:
            self.commit()

    def snapshot(self) -> None:
        """Assign the rows written so far to a checkpoint. `make_durable` then writes them to the disk."""
        if self.commit_pending:  # no rows have come since the last snapshot, or `begin` would have committed it
            return
        self.end_batch()
        if self._has_begun:
            self._check_not_rolled_back()
            self.journal.before_commit()  # records the open transaction's rows under the present snapshot number
        self.journal.snapshot()  # later rows get the next number
        self._wal_sync_pending = not (self._waits_for_disk or self._is_closed)
        self.commit_pending = self._has_begun
        self.is_replacing = False

    def make_durable(self) -> None:
        """Return when the rows of the last snapshot are on the disk. Works from any thread."""
        with self._commit_lock:
            if self.commit_pending:
                self.commit()
                self.commit_pending = False
        with self._sync_lock:
            if self._wal_sync_pending:
                self._wal_sync_pending = False  # first, because the next snapshot may come meanwhile
                try:
                    self._sync_wal()
                except BaseException:
                    self._wal_sync_pending = True
                    raise

    def finish(self) -> None:
        """Return when all rows are on the disk, as those of a last snapshot."""
        self.snapshot()
        self.make_durable()

    def close(self) -> None:
        """Write everything to the disk and close the database."""
        try:
            was_rolled_back = self._has_begun and not self.db.in_transaction  # then the run has failed, and said why
            if not was_rolled_back:
                self.finish()
        finally:
            with self._commit_lock:
                self.db.close()
                self._is_closed = True

    def close_moved(self) -> None:
        """Close a database that was moved. Raises: TimeoutError while another program uses it.

        Its last commits are first copied into the file itself, because the `-wal` next to it was not moved.
        """
        is_busy, _, _ = self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        if is_busy:
            raise TimeoutError(f"{self._path} was moved, and another program still has a transaction in it")
        with self._sync_lock:
            self._wal_sync_pending = False
            self.db.close()

    def _check_not_rolled_back(self) -> None:
        """Raise StateError if SQLite has rolled back the open transaction by itself, as it may when the disk fails."""
        if self._is_closed or not self.db.in_transaction:
            raise StateError(
                f"{self._sink}: {self._path} has rolled back the rows written to table {self._table!r} since the last "
                f"commit, so the sink cannot go on alone; start the run with resume=True"
            )

    def _sync_wal(self) -> None:
        """Write the WAL to the disk, and with it the commits that did not wait.

        The database file is left to SQLite. Opening and closing it here would release SQLite's locks on it, because
        they belong to the process.
        """
        if self._wal.exists():
            with explain_errors(self._wal, "written"), self._wal.open("r+b") as file:
                os.fsync(file.fileno())


def has_uncommitted_rows(path: Path, table: str) -> bool:
    """Return whether a sink of this process has written rows to a table that nobody else can see yet."""
    if not path.exists():
        return False
    stat = path.stat()
    return any(
        (each._device, each.inode, each._table) == (stat.st_dev, stat.st_ino, table) and each._has_begun
        for each in [*_last_to_begin.values()]
    )


def connect(path: Path, seconds: float, *, waits_for_disk: bool = True) -> sqlite3.Connection:
    """Open or create a database in WAL mode. Its statements wait `seconds` for a lock."""
    with explain_errors(path, "opened"):
        db = sqlite3.connect(path, timeout=seconds, isolation_level=None, check_same_thread=False)
        try:
            db.execute("PRAGMA journal_mode = WAL")
            # In WAL mode, NORMAL commits without waiting for the disk. FULL waits for this commit and those before it.
            db.execute(f"PRAGMA synchronous = {'FULL' if waits_for_disk else 'NORMAL'}")
        except BaseException:
            db.close()
            raise
    return db
