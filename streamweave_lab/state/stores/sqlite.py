"""SqliteStore: all checkpoints in one SQLite file.

The base class reads and writes checkpoints: a row with the manifest (JSON that describes one, with checksums), a row
for the state of each node, and further tables for pieces, the chunks of large states. This module adds what is
particular to SQLite: creating and checking the file, transactions, ids, and the lease, a lock file that lets one run at
a time write a graph.

Threads take turns at one connection. The file is in WAL mode, so other processes can read during a write. After
a write the WAL is emptied into the file, because SQLite would not report damage in the WAL.
"""

from __future__ import annotations

import json
import os
import sqlite3
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from os import PathLike
from pathlib import Path
from tempfile import gettempdir
from threading import RLock
from typing import cast
from uuid import uuid4
from weakref import WeakSet, finalize

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.platforms import hard_link
from streamweave_lab.state.file_errors import DAMAGE_REMEDY, is_outage, store_error
from streamweave_lab.state.lease import Lease, LocalLease, always, file_name_for
from streamweave_lab.state.manifest import checksum, newer_format_text
from streamweave_lab.state.outages import lock_wait_ms, may_wait, without_waiting
from streamweave_lab.state.record_storage import FolderRecordStorage, RecordStorage
from streamweave_lab.state.store import FORMAT_VERSION
from streamweave_lab.state.store_lock import turn
from streamweave_lab.state.stores.database import Database, TransactionalStore, as_bytes
from streamweave_lab.state.stores.piece_logs import in_tables

_IDS_AND_GRAPHS = "SELECT id, graph FROM streamweave_checkpoints NOT INDEXED ORDER BY id DESC"
"""Without the index, because a damaged index would silently leave rows out."""


class SqliteStore(TransactionalStore):
    """Keep checkpoints in the SQLite file `path`, which is created if missing or empty. The newest `keep` are kept.

    The file may have other tables too. It must be on a disk of this machine, because SQLite's locks do not work over
    networks. Copying the file alone, without its `-wal`, copies all checkpoints, unless another program was reading
    while the last ones were written; the next write mends that. On Windows the file is open only during a run or a
    call, because an open file cannot be moved or deleted there.
    """

    _damage_errors = (sqlite3.DatabaseError, UnicodeDecodeError)
    """Tells the base class what reading a damaged row may raise."""

    def __init__(self, path: str | PathLike[str], keep: int = 10) -> None:
        super().__init__(keep)
        self.path = Path(path)
        self._identity = uuid4().hex  # names the lock files of a store in ":memory:"
        self._lock = RLock()
        self._open: sqlite3.Connection | None = None  # opened at the first use
        self._close_connection: Callable[[], object] = lambda: None
        self._leases: WeakSet[LocalLease] = WeakSet()
        self._upgraded_connection: sqlite3.Connection | None = None
        """The connection that has made sure that the tables for pieces exist. Files of earlier releases lack them."""
        self._manifest_graphs: dict[int, str | None] = {}
        """The graph that each manifest names: remembered, so that a write does not read those of other graphs again."""

    def __reduce__(self) -> tuple[type[SqliteStore], tuple[str, int]]:
        """Let other processes open the same file."""
        return SqliteStore, (str(self.path.absolute()), self.keep)

    def __repr__(self) -> str:
        return f"SqliteStore({str(self.path)!r}, keep={self.keep})"

    @property
    def _where(self) -> str:
        """The place of the store, for messages."""
        return str(self.path)

    @property
    def _takes_pieces(self) -> bool:
        """Whether large states can be written in pieces."""
        return True

    def transaction(self, *, alone: bool = True) -> AbstractContextManager[Database]:
        """Return a context in which everything is written, or nothing. No other one runs at the same time.

        With `alone=False` the commit is cheaper, and may stay in the `-wal` file for now. Raises: StateError.
        """
        return self._writing("written", empty_wal=alone)

    def hold(self, graph: str, alive: Callable[[], bool] = always) -> Lease:
        """Take the lease on a graph: a lock on a file next to this one, which ends with its process.

        Raises: StateError also if the file is damaged or no store, so that no sink begins with it.
        """
        self._check_file()
        try:
            return self._lease(graph, alive).take()
        except OSError as error:
            raise store_error(self.path, "written", error) from error

    @property
    def _local_folder(self) -> Path | None:
        """The store's local folder, if it has one. The Status shows how full that disk is."""
        return None if str(self.path) == ":memory:" else self.path.parent

    def record_shelf(self) -> RecordStorage | None:
        """Return where runs keep their record: in the folder `.NAME-record` next to the file, so it needs no lock."""
        if str(self.path) == ":memory:":
            return None
        real = Path(os.path.realpath(self.path))
        return FolderRecordStorage(_record_folder(real), lambda: _mode_of_record(real))

    def close(self) -> None:
        """Close the file."""
        with self._lock:
            self._close_connection()
            self._open = None

    def _close_if_idle(self) -> None:
        """On Windows, close the file unless a run has a lease. During a transaction, its end closes the file."""
        if sys.platform == "win32" and str(self.path) != ":memory:" and self._lock.acquire(blocking=False):
            try:
                is_in_use = any(lease.is_held for lease in self._leases.copy())
                if self._open is not None and not (is_in_use or self._open.in_transaction):
                    self.close()
            finally:
                self._lock.release()

    def _check_file(self) -> None:
        """Refuse a file that can never take a checkpoint. One that is missing or locked will take one later."""
        try:
            if os.path.exists(self.path):  # noqa: PTH110 - Path.exists raises if the folder may not be read
                with without_waiting(), self._begun("BEGIN IMMEDIATE", "written") as db:  # opening the file checks it
                    db.execute("DELETE FROM streamweave_about WHERE 0")  # fails if the file is read-only
        except StateError as error:
            if not is_outage(error):
                raise

    def _lease(self, graph: str, alive: Callable[[], bool]) -> LocalLease:
        real = Path(os.path.realpath(self.path))
        if str(self.path) == ":memory:":  # each such store is a database of its own
            real = Path(gettempdir(), f"streamweave-{self._identity}")
        lock = real.with_name(f"{real.name}-{file_name_for(graph)}.held")
        lease = LocalLease(lock, graph, str(self.path), self.write, alive, released=self._close_if_idle)
        self._leases.add(lease)
        return lease

    # --- Transactions ---

    def _reading(self) -> AbstractContextManager[sqlite3.Connection]:
        """Read everything as of one moment, whatever another process writes and prunes meanwhile."""
        return self._begun("BEGIN", "read")

    @contextmanager
    def _writing(self, action: str, *, alone: bool = True, empty_wal: bool = True) -> Iterator[sqlite3.Connection]:
        """Write everything or nothing. `action`, such as "written", is for error messages.

        The base class passes `alone` to exclude other writers. It is ignored, as SQLite has only one at a time anyway.
        """
        with self._begun("BEGIN IMMEDIATE", action) as db:  # so that no other process takes the same id
            # This is done here and not when the file is opened, because a reader must change nothing.
            if self._upgraded_connection is not db:
                _create_tables_for_pieces(db)
            yield db
            db.execute("COMMIT")
            self._upgraded_connection = db
            if empty_wal:
                _empty_wal(db)

    @contextmanager
    def _begun(self, begin: str, action: str) -> Iterator[sqlite3.Connection]:
        """Begin a transaction with the statement `begin`, and roll it back unless the block commits it."""
        with turn(self._lock, self._where):  # holds the lock; raises InUseError if this thread may not wait for it
            try:
                db = self._connection()
                db.execute(begin)
                try:
                    yield db
                finally:
                    if db.in_transaction:  # a full disk may have rolled it back already
                        db.execute("ROLLBACK")
            except (sqlite3.Error, UnicodeDecodeError, OSError) as error:
                raise store_error(self.path, action, error) from error
            finally:
                self._close_if_idle()

    def _connection(self) -> sqlite3.Connection:
        if self._open is None:
            self._open = _open_file(self.path)
            # Python 3.13 warns if a connection is dropped without being closed.
            self._close_connection = finalize(self, self._open.close)
        self._open.execute(f"PRAGMA busy_timeout = {lock_wait_ms(_WAIT_MS)}")
        return self._open

    # --- Inside a transaction ---

    def _new_id(self, db: Database, given: int) -> int:
        """Return `given`, or the next id if that is 0. Raises: StateError if `given` is not greater than the last."""
        (last,) = db.execute(
            "SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = 'streamweave_checkpoints'"
        ).fetchone()
        if given:
            self._check_id_grows(given, last)
        return given or last + 1

    def _ids(self, db: Database, graph: str) -> Sequence[int]:
        """Return the ids of a graph's checkpoints, the newest first: those whose row or manifest names the graph.

        Both count, so that damage to the column `graph` cannot hide a checkpoint.
        """
        rows = db.execute(_IDS_AND_GRAPHS).fetchall()
        ids = {number for number, _ in rows}
        self._manifest_graphs = {number: named for number, named in self._manifest_graphs.items() if number in ids}
        for number, stored_as in rows:
            if stored_as != graph and number not in self._manifest_graphs:
                self._manifest_graphs[number] = _graph_in_manifest(db, number)
        return [number for number, stored_as in rows if graph in (stored_as, self._manifest_graphs.get(number))]


def _graph_in_manifest(db: Database, number: int) -> str | None:
    """Return the graph that a manifest names; None if the manifest is damaged."""
    text, digest = db.execute("SELECT manifest, sha256 FROM streamweave_checkpoints WHERE id = ?", (number,)).fetchone()
    manifest = as_bytes(text)
    if checksum(manifest) != digest:
        return None
    return cast("str", json.loads(manifest)["graph"])


# --- The file ---

# AUTOINCREMENT: an id is not used again after its row was deleted.
_SCHEMA = """
CREATE TABLE IF NOT EXISTS streamweave_about (key TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS streamweave_checkpoints (
    id INTEGER PRIMARY KEY AUTOINCREMENT, graph TEXT NOT NULL, manifest BLOB NOT NULL, sha256 TEXT NOT NULL);
CREATE INDEX IF NOT EXISTS streamweave_checkpoints_of_graph ON streamweave_checkpoints (graph, id);
CREATE TABLE IF NOT EXISTS streamweave_states (
    checkpoint INTEGER NOT NULL, node TEXT NOT NULL, data BLOB NOT NULL, PRIMARY KEY (checkpoint, node));
"""
_TABLES = frozenset({"streamweave_about", "streamweave_checkpoints", "streamweave_states"})

_WAIT_MS = 30_000
"""Milliseconds to wait for other writers to the file."""
_WAIT_FOR_READERS_MS = 200
"""Milliseconds that `_empty_wal` waits for readers. Other writers wait meanwhile, so this is short."""


def _open_file(path: Path) -> sqlite3.Connection:
    """Connect to the store at `path`, and create it if it is missing.

    Raises: StateError if the file is damaged or its format is too new; sqlite3.Error, UnicodeDecodeError, OSError.
    """
    if str(path) != ":memory:" and not path.exists():
        _create_file(Path(os.path.realpath(path)))
    if path.is_file() and path.stat().st_size == 0 and (trace := _trace_of_runs(path)):
        problem = f"it is empty, although {trace.name} beside it shows that runs have used it"
        raise StateError(f"{path} is damaged: {problem}; {DAMAGE_REMEDY}", code="damaged")
    db = sqlite3.connect(path, timeout=lock_wait_ms(_WAIT_MS) / 1000, isolation_level=None, check_same_thread=False)
    try:
        db.execute("PRAGMA journal_mode = WAL")
        db.execute("PRAGMA synchronous = FULL")  # WAL alone would lose the last commits in a power cut
        _create_or_check_tables(db, path)
        _empty_wal(db)  # of a process that was killed before it could do so
    except BaseException:
        db.close()
        raise
    return db


def _trace_of_runs(path: Path) -> Path | None:
    """Return something next to a store that earlier runs have left. Without that, an empty file is a new store."""
    real = Path(os.path.realpath(path))
    return next(filter(Path.exists, (_record_folder(real), real.with_name(f"{real.name}-wal"))), None)


def _record_folder(real: Path) -> Path:
    return real.with_name(f".{real.name}-record")


def _empty_wal(db: sqlite3.Connection) -> None:
    """Move what was committed from the `-wal` file into the database file itself.

    SQLite silently ignores a damaged end of the `-wal`. A run would then start from nothing, or continue from an older
    checkpoint, without any error. If somebody is reading just now, or the disk is full, the last commits stay in the
    `-wal` until the next call.
    """
    with suppress(sqlite3.OperationalError):  # everything is committed all the same
        db.execute(f"PRAGMA busy_timeout = {_WAIT_FOR_READERS_MS if may_wait() else 0}")
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
    db.execute(f"PRAGMA busy_timeout = {lock_wait_ms(_WAIT_MS)}")


def _mode_of_record(path: Path) -> int:
    """Return the permissions for the folder of the record: only those who may read the store may enter it."""
    with suppress(FileNotFoundError):
        mode = path.stat().st_mode & 0o666
        enter_if_readable = (mode & 0o444) >> 2  # each read bit, moved to the place of the execute bit
        return 0o700 | mode | enter_if_readable
    return 0o700


def _create_file(path: Path) -> None:
    """Create the file under another name first, so that a process killed meanwhile leaves no empty file at `path`.

    Only its owner can read it. SQLite gives the same permissions to its `-wal` and `-shm`.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{path.name}.{uuid4().hex}.new")
    try:
        new.touch(0o600)
        with closing(sqlite3.connect(new, isolation_level=None)) as db:
            _create_tables(db)
        with suppress(FileExistsError):  # another process was faster
            hard_link(new, path)
    except OSError:  # this filesystem has no links: create the file in place
        path.touch(0o600)
        with closing(sqlite3.connect(path, timeout=lock_wait_ms(_WAIT_MS) / 1000, isolation_level=None)) as db:
            _create_tables(db)
    finally:
        new.unlink(missing_ok=True)


def _create_tables(db: sqlite3.Connection) -> None:
    """Create all tables in one transaction."""
    about = {"format_version": str(FORMAT_VERSION), "written_by": ""}
    db.executescript(f"BEGIN IMMEDIATE; {_SCHEMA}")
    _create_tables_for_pieces(db)
    db.executemany("INSERT OR IGNORE INTO streamweave_about VALUES (?, ?)", about.items())
    db.execute("COMMIT")


def _create_tables_for_pieces(db: sqlite3.Connection) -> None:
    for table, columns in in_tables.TABLES.items():
        db.execute(f"CREATE TABLE IF NOT EXISTS {table} {columns}")


def _create_or_check_tables(db: sqlite3.Connection, path: Path) -> None:
    """Create the tables in a file that has none of them, and check them in all others."""
    present = {name for (name,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")} & _TABLES
    if not present:
        _create_tables(db)
    elif missing := sorted(_TABLES - present):
        raise StateError(f"{path} is damaged: it has no table {' and '.join(missing)}; {DAMAGE_REMEDY}", code="damaged")
    about = dict(db.execute("SELECT key, value FROM streamweave_about"))
    if not (text := str(about.get("format_version"))).isdecimal():
        raise StateError(f"{path} is damaged: its format version is missing; {DAMAGE_REMEDY}", code="damaged")
    if int(text) > FORMAT_VERSION:
        raise StateError(newer_format_text(str(path), int(text), str(about.get("written_by", ""))))
    # Check only this table, which is small: if its rows were silently missing, a run would start from nothing.
    found = [row[0] for row in db.execute("PRAGMA integrity_check(streamweave_checkpoints)")]
    if found != ["ok"]:
        raise StateError(f"{path} is damaged: {'; '.join(map(str, found[:3]))}; {DAMAGE_REMEDY}", code="damaged")
