"""Leases on stores in PostgreSQL: a lock for as long as the owner is connected, and a row that names the owner.

A lease lets one run at a time write the checkpoints of a graph. The base class `Lease` calls `_take`, `_refusal` (a dry
run of taking) and `_release`. Its `me` describes this run as an owner, with a random token. Its `_lock` is a
lock among threads, held during each write. `leave` gives the lease up, and sets `_has_left`. `held_by` and `lost`
return the errors to raise.

The lock is an advisory lock. It belongs to a connection through which the run also writes. If the process dies, the
server releases the lock: at once if the operating system closes the connection, and within half a minute if the whole
machine has vanished. No clocks are compared, and a process that is only stopped or slow keeps its lease.

Behind a pooler such as PgBouncer, a connection is only ours during a transaction. There the lock belongs to a
transaction that stays open on a second connection. It writes nothing and has no snapshot, so VACUUM is not held up.

A connection may also break while its process lives. Then the run takes the lock again within a second, and before it
writes anything. The row shows whether another run has had the lease meanwhile: in that case this run has lost it. Each
write reads the row in its own transaction, and nobody can change it until that ends.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from copy import copy
from threading import Event, Thread
from typing import TYPE_CHECKING
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.lease import Lease, LeaseOwner, Write
from streamweave_lab.state.outages import without_waiting
from streamweave_lab.state.stores.database import Database

if TYPE_CHECKING:
    from streamweave_lab.state.stores.postgres.session import Session, Statements

_KEY = "'streamweave_leases'::regclass::oid::int, hashtext(?)"
"""The two numbers of the lock: our table, which differs between schemas, and the graph's name."""
_TRY_FOR_SESSION = f"SELECT pg_try_advisory_lock({_KEY})"
_TRY_FOR_TRANSACTION = f"SELECT pg_try_advisory_xact_lock({_KEY})"
_OWNER = "SELECT owner FROM streamweave_leases WHERE graph = ?"
_SET = """SELECT set_config(name, value, ?)
    FROM pg_settings JOIN unnest(?::text[], ?::text[]) AS ours (name, value) USING (name)"""
"""Applies settings, given as is_local, names and values. It leaves out those that an older server does not know."""
_ENDLESS_TRANSACTION = {"idle_in_transaction_session_timeout": "0", "transaction_timeout": "0"}
_WHEN_FREE = "the store is free as soon as that process has ended, or half a minute after its machine has"

_NOTICED_AFTER = 1.0
"""Seconds within which the server notices that a process has ended."""
_VANISHED_AFTER = 30.0
"""Seconds within which it notices that a connection has broken without a word."""
_POLL_SECONDS = 1.0
"""Seconds between two checks that this run still has the lock."""


class PostgresLease(Lease):
    """A lease that lasts as long as a connection. `write` must write through `session`, which nobody else may use.

    `alive` returns whether the run that took the lease still runs.
    """

    def __init__(self, session: Session, graph: str, write: Write, alive: Callable[[], bool]) -> None:
        super().__init__(f"{session.where} {graph}", graph, session.where, write, alive)
        self._session = session
        self._lock_session = copy(session)
        """A second connection, which holds the lock behind a pooler, and is not used otherwise."""
        self._lock_session.on_connect = []
        self._is_pooled = False
        """Whether the session's connection goes through a pooler."""
        self._locked_on: object = None
        """The connection on which the lock was taken."""

    def _take(self) -> None:
        self._session.on_connect.append(self._prepare_connection)
        try:
            with self._session.writing() as db:
                if not self._lock_within(db, _NOTICED_AFTER, self._refuse_if_held_here):
                    raise self.held_by(self._read_owner(db), _WHEN_FREE)
                db.execute(
                    "INSERT INTO streamweave_leases VALUES (?, ?) "
                    "ON CONFLICT (graph) DO UPDATE SET owner = excluded.owner",
                    (self.graph, self.me.to_json()),
                )
        except BaseException:
            self._release()
            raise
        self._session.before_write = self._confirm_before_write
        Thread(target=_watch, args=(ref(self),), name=f"store lease of {self.graph}", daemon=True).start()

    def _relock_if_needed(self) -> bool:
        """Take the lock again if its connection has broken. Return False once the lease is over."""
        # Polling is needed, because an owner may write rarely or never. If the server is away, the next poll retries.
        with self._lock, without_waiting(), suppress(StateError):
            if not self._has_left and not self.is_lost and self._alive():
                with self._session.reading() as db:
                    self._try_to_lock(db)
                    self._check_owner(db)
        if self._has_left:  # `leave` was called while we had `_lock`, and could not release the lease
            self.leave()
        return not self._has_left and not self.is_lost

    def _refusal(self) -> StoreHeldError | None:
        try:
            with self._session.reading() as db:
                is_free = db.execute(_TRY_FOR_TRANSACTION, (self.graph,)).fetchone()[0]
                return None if is_free else self.held_by(self._read_owner(db), _WHEN_FREE)
        finally:
            self._session.close()

    def _check_still_held(self) -> None:
        """Do nothing: `_confirm_before_write` checks in the transaction of the write."""

    def _release(self) -> None:
        self._session.close()
        self._lock_session.close()

    def _prepare_connection(self, db: Statements, _where: str) -> None:
        """Find out whether a new connection is ours alone, and if so, prepare it for being idle for hours."""
        from streamweave_lab.state.stores.postgres.session import KEEPALIVES

        # A pooler gives its client a made-up process id, which differs from that of the real server process.
        self._is_pooled = db.execute("SELECT pg_backend_pid()").fetchone()[0] != db.raw.info.backend_pid
        if not self._is_pooled:
            _apply_settings(db, KEEPALIVES | {"idle_session_timeout": "0"}, is_local=False)

    def _confirm_before_write(self, db: Statements) -> None:
        """Make sure that this run has the lease until the transaction ends. Raises: StoreHeldError, InUseError."""
        if not self._lock_within(db, _VANISHED_AFTER, self._check_owner):
            raise InUseError(
                f"{self.what} cannot be written: the server still waits for an earlier connection of this run"
            )
        self._check_owner(db, " FOR SHARE")  # nobody can change the row until the transaction ends

    def _lock_within(self, db: Statements, patience: float, check: Callable[[Database], None]) -> bool:
        """Return whether this run has the lock, after trying for up to `patience` seconds. `check` may end the wait."""
        deadline = SYSTEM_CLOCK.now() + patience
        while not self._try_to_lock(db):
            check(db)
            if SYSTEM_CLOCK.now() >= deadline:
                return False
            Event().wait(0.01)
        return True

    def _try_to_lock(self, db: Statements) -> bool:
        """Try once to take the lock, unless the current connection has it already. Return whether it has it now."""
        with self._lock_session.lasting_transaction() if self._is_pooled else nullcontext(db) as holder:
            if holder.raw is not self._locked_on:  # `raw` is the driver's connection, a new one after each break
                if self._is_pooled:
                    _apply_settings(holder, _ENDLESS_TRANSACTION, is_local=True)
                statement = _TRY_FOR_TRANSACTION if self._is_pooled else _TRY_FOR_SESSION
                if not holder.execute(statement, (self.graph,)).fetchone()[0]:
                    return False
                self._locked_on = holder.raw
        return True

    def _refuse_if_held_here(self, db: Database) -> None:
        """Raise StoreHeldError if a run of this process has the lease, because then no wait can help."""
        owner = self._read_owner(db)
        here = Lease._held.get(self.where)  # the lease that this process has on the same graph
        if owner is not None and here is not None and here.me.token == owner.token:
            raise self.held_by(owner, _WHEN_FREE)

    def _check_owner(self, db: Database, locking: str = "") -> None:
        """Raise StoreHeldError unless the row names this run. `locking` is a clause to add to the SELECT."""
        owner = self._read_owner(db, locking)
        if owner is None or owner.token != self.me.token:
            self._release()  # this run may have the lock, which the owner needs for its next write
            raise self.lost(owner)

    def _read_owner(self, db: Database, locking: str = "") -> LeaseOwner | None:
        row = db.execute(_OWNER + locking, (self.graph,)).fetchone()
        return None if row is None else LeaseOwner.from_json(row[0])


def _watch(lease: ref[PostgresLease]) -> None:
    """Keep the lock of a lease until that is over, without keeping the object alive."""
    while not Event().wait(_POLL_SECONDS):
        if (held := lease()) is None or not held._relock_if_needed():
            return
        del held  # no strong reference while waiting


def _apply_settings(db: Database, settings: Mapping[str, str], *, is_local: bool) -> None:
    db.execute(_SET, (is_local, [*settings], [*settings.values()]))
