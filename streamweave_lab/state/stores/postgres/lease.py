"""Leases on stores in PostgreSQL: a lock that expires, and a row with the owner and its term.

A lease lets one run at a time write the checkpoints of a graph. The base class `Lease` calls `_take`, `_refusal` (a dry
run of taking) and `_release`. Its `me` describes this run as an owner. `held_by` and `lost` return the errors to raise.

The lock says whether the lease is free. It is an advisory lock, on a connection of its own. A thread renews it each
second by a query, which writes nothing. The server ends that connection after ten silent seconds, and at once if the
process dies. Earlier releases take the same lock without a time limit. Behind a pooler such as PgBouncer, a connection
is only ours during a transaction, so there the transaction stays open. It has no snapshot, so VACUUM is not held up.

The row says who may write. Each new holder enters itself with a higher term. Each write reads the row in its own
transaction, and nobody can change it until that ends. A holder whose lock has ended takes it again, unless the row
names a successor. After a failover the row may be missing or name a predecessor, and the holder enters itself again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from copy import copy
from dataclasses import replace
from math import inf
from threading import Event, RLock, Thread
from weakref import WeakKeyDictionary, ref

from psycopg.errors import LockNotAvailable
from psycopg.sql import SQL

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.lease import WHEN_FREE, Lease, LeaseOwner, Write
from streamweave_lab.state.outages import lock_wait_ms, may_wait, without_waiting
from streamweave_lab.state.stores.database import Database
from streamweave_lab.state.stores.postgres import lookout
from streamweave_lab.state.stores.postgres.session import KEEPALIVES, PostgresSession

_KEY = "'streamweave_leases'::regclass::oid::int, hashtext({})"
"""The two numbers of the lock: our table, which differs between schemas, and the graph's name."""
_LOCK = SQL(f"SELECT pg_advisory_lock({_KEY}); COMMIT")
_LOCK_POOLED = SQL(f"SELECT pg_advisory_xact_lock({_KEY}); SET LOCAL lock_timeout = 0; SAVEPOINT locked")
_RENEW = SQL("SELECT owner FROM streamweave_leases WHERE graph = {}")
_RENEW_POOLED = SQL("SELECT owner FROM streamweave_leases WHERE graph = {}; ROLLBACK TO locked")  # frees the table
_HOLDER = """SELECT (SELECT owner FROM streamweave_leases WHERE graph = ?) FROM pg_locks
    WHERE locktype = 'advisory' AND granted AND classid = 'streamweave_leases'::regclass AND objid = hashtext(?)::oid
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"""
"""Has a row only while the lock is taken."""
_KEEP_OWN_ROW = "SELECT 1 FROM streamweave_leases WHERE graph = ? AND owner = ? FOR SHARE"
_LOCK_ROW = """INSERT INTO streamweave_leases VALUES (?, '') ON CONFLICT (graph) DO UPDATE SET graph = excluded.graph
    RETURNING owner, (extract(epoch FROM clock_timestamp()) * 1000)::bigint"""
_ENTER = "UPDATE streamweave_leases SET owner = ? WHERE graph = ?"
_SET = """SELECT set_config(name, value, ?)
    FROM pg_settings JOIN unnest(?::text[], ?::text[]) AS ours (name, value) USING (name)"""
"""Applies settings, given as is_local, names and values. It leaves out those that an older server does not know."""

_NOTICED_AFTER = 1.0
"""Seconds within which the server notices that a process has ended."""
_POLL_SECONDS = 1.0
"""Seconds between two renewals."""
_OVERDUE_SECONDS = 5.0
"""Seconds without a renewal after which the lease has a `problem`."""
_OUTAGE_SECONDS = 2.0
"""An answer that takes so long shows that the server was away."""

_seen_held: WeakKeyDictionary[PostgresSession, dict[str, tuple[object, float]]] = WeakKeyDictionary()
"""The graphs that a store has last found held: by which connection, and until when their holder may come back."""


class PostgresLease(Lease):
    """A lease that lasts while it is renewed. `session` is the store's, and serves only to ask for it and to take it.

    `write` must call `confirm` in its transaction. `alive` returns whether the run that took the lease still runs.
    `released` is called after the release.
    """

    def __init__(
        self,
        session: PostgresSession,
        graph: str,
        write: Write,
        alive: Callable[[], bool],
        released: Callable[[], None],
    ) -> None:
        super().__init__(f"{session.where} {graph}", graph, session.where, write, alive)
        self._session = session
        self._on_release = released
        self._lock_session = copy(session)
        self._lock_session.patient = False
        self._renewing = RLock()
        """Held by the thread that uses `_lock_session`."""
        self._is_pooled = False
        self._renewed_at = inf
        self._predecessor: LeaseOwner | None = None

    @property
    def problem(self) -> str | None:
        """Why the lease could not be renewed lately, so that another run may soon have it; else None. Never blocks."""
        if self._has_left or SYSTEM_CLOCK.now() < self._renewed_at + _OVERDUE_SECONDS:
            return None
        return (
            f"{self.what}: the lease of {self.graph!r} has not been renewed for over {_OVERDUE_SECONDS:g} s, so "
            f"another run may take it; check that the server runs, and that this machine reaches it"
        )

    def confirm(self, db: Database) -> None:
        """Make sure that no other run has the lease, or gets it before the transaction ends. Raises: StoreHeldError."""
        if self.is_lost:
            raise self.lost(self.lost_to)
        if db.execute(_KEEP_OWN_ROW, (self.graph, self.me.to_json())).fetchone() is None:
            owner = LeaseOwner.from_json(db.execute(_LOCK_ROW, (self.graph,)).fetchone()[0])
            if owner is not None and self._is_successor(owner):
                raise self.lost(owner)
            db.execute(_ENTER, (self.me.to_json(), self.graph))

    def _is_successor(self, owner: LeaseOwner) -> bool:
        if owner in (self.me, self._predecessor):
            return False
        return owner.term == 0 or owner.term >= self.term  # an earlier release has no term

    def _take(self) -> None:
        here = Lease._held.get(self.where)  # if a run of this process has the lease, no wait can help
        if refusal := self._refusal(_NOTICED_AFTER, unless=None if here is None else here.me):
            raise refusal
        try:
            self._take_lock(_NOTICED_AFTER)
            with self._session.writing() as db:
                owner, milliseconds = db.execute(_LOCK_ROW, (self.graph,)).fetchone()
                self._predecessor = LeaseOwner.from_json(owner)
                # The server's clock keeps terms rising when a failover or an earlier release has dropped the last.
                self.term = max(milliseconds, self._predecessor.term + 1 if self._predecessor else 0)
                self.me = replace(self.me, term=self.term)
                db.execute(_ENTER, (self.me.to_json(), self.graph))
                self._renewed_at = SYSTEM_CLOCK.now()
                self._renew_lock()  # it may have expired while this waited for the row
        except BaseException as error:
            self._unlock()
            if isinstance(error.__cause__, LockNotAvailable) and (refusal := self._refusal()):  # another was faster
                raise refusal from None
            raise
        Thread(target=_keep, args=(ref(self),), name=f"store lease of {self.graph}", daemon=True).start()

    def _refusal(self, patience: float = 0.0, unless: LeaseOwner | None = None) -> StoreHeldError | None:
        """Return the error for a lease that is still held after `patience` seconds, or now by the owner `unless`.

        An outage ends the lock of a living holder too. So a store that has found the lease held, and then had an
        outage, waits for the holder to come back. Raises: InUseError if it must not wait.
        """
        seen = _seen_held.setdefault(self._session, {})
        deadline = SYSTEM_CLOCK.now() + patience
        while True:
            asked_at = SYSTEM_CLOCK.now()
            with self._session.reading() as db:
                holder = db.execute(_HOLDER, (self.graph, self.graph)).fetchone()
            now = SYSTEM_CLOCK.now()
            connection, reserved_until = seen.pop(self.graph, (None, -inf))
            had_outage = connection is not db.raw or now > asked_at + _OUTAGE_SECONDS
            if connection is not None and had_outage:
                reserved_until = now + lookout.SILENT_SECONDS
            if holder is None and now >= reserved_until:
                return None
            seen[self.graph] = db.raw, reserved_until
            if holder is not None:
                owner = LeaseOwner.from_json(holder[0])
                if now >= deadline or owner == unless:
                    return self.held_by(owner, WHEN_FREE)
            elif not may_wait():
                raise InUseError(f"{self.what} is back after an outage, and waits for the run that had {self.graph!r}")
            Event().wait(0.1)

    def _check_still_held(self) -> None:
        """Do nothing: `confirm` checks in the transaction of the write."""

    def _release(self) -> None:
        self._on_release()
        self._unlock()

    def _renew(self) -> None:
        """Renew the lease, and take its lock and its row again if they are gone. Raises: StateError."""
        began_at = SYSTEM_CLOCK.now()
        with suppress(StateError):
            if self._renew_lock() == self.me:
                self._renewed_at = began_at
                return
        self._lock_session.close()
        with self._lock_session.writing() as db:
            self.confirm(db)
        self._take_lock(_OVERDUE_SECONDS)  # our broken connection may still have it, and who waits is the next
        began_at = SYSTEM_CLOCK.now()
        if self._renew_lock() == self.me:
            self._renewed_at = began_at

    def _take_lock(self, patience: float) -> None:
        """Wait up to `patience` seconds for the lock. Raises: StateError."""
        with self._lock_session.lasting(begin=True) as db:
            # A pooler gives its client a made-up process id, which differs from that of the real server process.
            self._is_pooled = db.execute("SELECT pg_backend_pid()").fetchone()[0] != db.raw.info.backend_pid
            settings = KEEPALIVES | {"idle_session_timeout": f"{lookout.SILENT_SECONDS:g}s", "transaction_timeout": "0"}
            db.execute(_SET, (self._is_pooled, [*settings], [*settings.values()]))
            db.execute(f"SET LOCAL lock_timeout = {lock_wait_ms(1 + int(patience * 1000))}")  # 0 would mean no limit
            db.raw.execute((_LOCK_POOLED if self._is_pooled else _LOCK).format(self.graph))

    def _renew_lock(self) -> LeaseOwner | None:
        """Begin the lock's time anew, and return the owner in the row. Raises: StateError if the lock has ended."""
        with self._lock_session.lasting() as db:
            # Without parameters a query is one message, so the server's timeout runs until all of it has come.
            row = db.raw.execute((_RENEW_POOLED if self._is_pooled else _RENEW).format(self.graph)).fetchone()
        return None if row is None else LeaseOwner.from_json(row[0])

    def _unlock(self) -> None:
        """Release the lock. If a renewal waits for a silent server, its thread does so afterwards."""
        if self._renewing.acquire(timeout=0.5):
            try:
                # Closing is enough, but the next run might ask before the server has noticed it.
                with without_waiting(), suppress(StateError), self._lock_session.lasting() as db:
                    db.execute("ROLLBACK" if self._is_pooled else "SELECT pg_advisory_unlock_all()")
                self._lock_session.close()
            finally:
                self._renewing.release()


def leases_of(session: PostgresSession) -> list[PostgresLease]:
    """Return the leases that were taken through a store's session and not left. They may be lost."""
    leases = (reference() for reference in Lease._held.valuerefs())  # other threads may take and leave meanwhile
    return [each for each in leases if isinstance(each, PostgresLease) and each._session is session]


def _keep(reference: ref[PostgresLease]) -> None:
    """Renew a lease until it is over, without keeping the object alive."""
    while not Event().wait(_POLL_SECONDS) and (lease := reference()) is not None:
        with lease._renewing:
            try:
                if not lease._has_left and not lease.is_lost and lease._alive():
                    lease._renew()
            except StateError:  # the next round tries again, and `problem` reports it
                lease._lock_session.close()
        if lease._has_left or lease.is_lost:
            with lease._lock:  # a write may still be under way
                lease._unlock()
            return
        del lease  # no strong reference while waiting
