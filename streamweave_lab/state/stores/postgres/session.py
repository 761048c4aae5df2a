"""A session with a PostgreSQL server: it connects when it is first used, and again when the connection has broken.

The checkpoint store and the table sinks do all their work through `PostgresSession.reading` and
`PostgresSession.writing`, each of which is one transaction. Errors of psycopg become StateErrors with a remedy. If the
connection breaks during a COMMIT, the session connects again and asks the server whether the commit was made.

A transaction ends when its client has been silent for ten seconds, so a frozen or cut-off process holds up nobody for
longer. The Connection of a living process pings meanwhile. The Lookout ends what the server's timeout misses.

No setting or lock outlasts a transaction, because a pooler such as PgBouncer may then give the server's side of the
connection to another client. Inside `without_waiting()`, which the event loop uses, a silent server causes a
SilenceError after a moment.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from threading import Event, RLock
from typing import Any, Literal
from urllib.parse import quote
from weakref import WeakSet, finalize

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import (
    CardinalityViolation,
    FeatureNotSupported,
    IdleInTransactionSessionTimeout,
    LockNotAvailable,
    RaiseException,
    ReadOnlySqlTransaction,
    UndefinedTable,
)
from psycopg.pq import TransactionStatus

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.logins import with_login_functions
from streamweave_lab.state.outages import IMPATIENT_MS, NeverAnsweredError, lock_wait_ms, may_wait
from streamweave_lab.state.store_lock import turn
from streamweave_lab.state.stores.database import Cursor, Database
from streamweave_lab.state.stores.postgres import lookout
from streamweave_lab.state.stores.postgres.connection import Connection, SilenceError, connect

ConnectHook = Callable[["Statements", str], None]
"""Does what is needed on every new connection, in a transaction. The second argument is the server's name for messages.

It must leave nothing in the server's session: SET LOCAL instead of SET, and only locks that end with the transaction.
"""

_DEFAULT_PARAMETERS = {
    "connect_timeout": 4,  # for each host
    "fallback_application_name": "streamweave_lab",
    # Notice within ten seconds that the server or the network has vanished.
    "keepalives_idle": 4,
    "keepalives_interval": 1,
    "keepalives_count": 4,
    "tcp_user_timeout": 8_000,
}
"""Parameters of libpq, which the URL may override."""

KEEPALIVES = {"tcp_keepalives_idle": "10", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3"}
"""The server notices within half a minute that this machine has vanished, and then frees its locks."""

_SET = "".join(f"SET LOCAL {name} = '{value}'; " for name, value in KEEPALIVES.items())
"""The statements that apply these settings to one transaction."""
_DURABLY = "SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'"
"""Makes a commit wait for the disk if the server is set not to. A stricter setting stays."""
_PATIENT_MS = 30_000
"""Milliseconds to wait for a lock."""

_RECONNECT_FOR = 10.0
"""Seconds to wait for a server that answered before, because it may be restarting."""

_SERVER_LIFE = f"(SELECT concat({lookout.SERVER_START}, stats_reset) FROM pg_stat_bgwriter)"  # noqa: S608 - a constant
"""Changes at a failover, at a restart, and when the server recovers from a crash, which resets its statistics."""

_BROKEN = ("08", "57P")
"""The SQLSTATEs with which a server or a pooler ends a connection."""
_TEMPORARY_REFUSAL = re.compile(
    "the database system is|too many (clients|connections)|connection slots|no more connections"
)
"""The messages with which a running server refuses a connection for now."""

_PLACEHOLDER = re.compile(r"""('[^']*'|"[^"]*")|\?""")
"""Matches quoted text, as group 1, or a `?` outside quotes."""

_REMEDIES = {
    "25006": "that server is a read-only copy: name the primary server",
    "42501": "give its user the right to create tables, and to read and write them",
    "53100": "free space on the server's disk",
    "55P03": "another program has been writing for too long: wait until it ends, or end it",
}
"""What to do, by SQLSTATE."""


class UnknownOutcomeError(StateError):
    """The connection broke in a commit, and the server cannot say whether it was made. It counts as an outage."""


class PostgresSession:
    """One connection at a time, for one thread at a time. `on_connect` has hooks for each new connection.

    A `patient` session waits 10 s for a server that answered before, and 30 s for a lock. An impatient one waits
    only 1 s for a lock, and not for the server. Inside `without_waiting` both give up at once. A copy has a connection
    of its own.

    Raises: ValueError for a URL that cannot be read. The message does not show it.
    """

    REFUSALS = psycopg.DataError, psycopg.IntegrityError, RaiseException, CardinalityViolation
    """The errors for which a row is to blame."""

    def __init__(
        self, url: str, on_connect: Iterable[ConnectHook] = (), patient: bool = True, password: Any = None
    ) -> None:
        self._url = url
        self._password = with_login_functions("password", password)
        self._parameters, self.where = _read_url(url, self._password)  # `where` names the server in messages
        self.on_connect = [*on_connect]
        self.patient = patient
        self._lock = RLock()
        self._open: Connection | None = None
        self._close_connection: finalize[..., Any] | None = None
        """Closes the open connection, when it is called or when the session is garbage collected."""
        self._has_answered = Event()
        """Set once the server has answered. Copies in this process share the Event."""
        self._server_start = self._server_life = ""
        """SERVER_START and _SERVER_LIFE when the connection was made."""
        _sessions.add(self)

    def __reduce__(self) -> tuple[type[PostgresSession], tuple[object, ...]]:
        return PostgresSession, (self._url, self.on_connect, self.patient, self._password)

    def __copy__(self) -> PostgresSession:
        twin = PostgresSession(self._url, self.on_connect, self.patient, self._password)
        twin._has_answered = self._has_answered
        return twin

    def __deepcopy__(self, _memo: object) -> PostgresSession:
        return self.__copy__()

    @property
    def is_connected(self) -> bool:
        """Whether it has a connection, which may have broken since it was last used."""
        return self._open is not None and not self._open.closed

    @contextmanager
    def reading(self) -> Iterator[Statements]:
        """Return a context in which everything is read as of one moment. Raises: StateError."""
        with turn(self._lock, self.where), self._explaining_errors("read"):
            connection, _ = self._start_transaction(self._begin_sql("REPEATABLE READ READ ONLY"))
            try:
                with connection.kept_alive():
                    yield Statements(connection)
            finally:
                _end_quietly(connection, "COMMIT")  # nothing was written, and psycopg forgets all plans at a ROLLBACK

    @contextmanager
    def writing(self, action: str = "written", first_expression: str = "NULL") -> Iterator[Statements]:
        """Return a context in which everything is written, or nothing.

        `first_expression` is SQL that is evaluated together with BEGIN, such as taking a lock, to save a round trip.
        `action` completes the error message "... cannot be written".

        Raises: StateError. It is a NeverAnsweredError if the server was never reached, and an UnknownOutcomeError if
        everything may have been written.
        """
        with turn(self._lock, self.where), self._explaining_errors(action):
            expressions = f"txid_current(), ({_DURABLY}), {lookout.MARK_AS_OURS}, {first_expression}"
            connection, row = self._start_transaction(self._begin_sql("READ COMMITTED READ WRITE", expressions))
            try:
                with connection.kept_alive():
                    yield Statements(connection)
            except BaseException:
                _end_quietly(connection)
                raise
            self._commit(connection, transaction_id=row[0])

    @contextmanager
    def lasting(self, *, begin: bool = False) -> Iterator[Statements]:
        """Return a context that leaves the connection as it is, for locks that must last. An error closes it.

        With `begin` it begins a transaction on the primary server. Otherwise it continues on the present connection,
        and never makes a new one. Raises: StateError.
        """
        with turn(self._lock, self.where), self._explaining_errors("written"):
            try:
                if begin:
                    self._start_transaction(self._begin_sql("READ COMMITTED READ WRITE"))
                if self._open is None:
                    raise psycopg.OperationalError("the connection is closed")
                yield Statements(self._open)
            except BaseException:
                self.close()
                raise

    def close(self) -> None:
        """Close the connection. The server undoes its transaction and releases its locks."""
        with self._lock:
            if self._close_connection is not None:
                self._close_connection()
            self._open = self._close_connection = None

    @contextmanager
    def _explaining_errors(self, action: str) -> Iterator[None]:
        """Raise errors of the database as StateError. `action` is "read", "written" or the like."""
        try:
            try:
                yield
            except IdleInTransactionSessionTimeout as error:  # a lost connection too, so trying again helps
                raise psycopg.OperationalError(str(error)) from error
        except psycopg.Error as error:
            remedy = _REMEDIES.get(error.sqlstate or "", "")
            is_unreached = not self._has_answered.is_set() and not isinstance(error, SilenceError)
            if not remedy and is_unreached:
                remedy = "check that the server runs, and the URL with its user, password and database"
            kind = NeverAnsweredError if is_unreached and is_outage(error) else StateError
            message = f"{self.where} cannot be {action}: {_reason(error)}"
            raise kind(f"{message}; {remedy}" if remedy else message) from error

    def _begin_sql(self, isolation: str, expressions: str = "NULL") -> str:
        """Return the statements that begin a transaction, and select `expressions` and the backend."""
        wait = lock_wait_ms(_PATIENT_MS if self.patient else IMPATIENT_MS)
        return (
            f"BEGIN ISOLATION LEVEL {isolation}; {_SET}SET LOCAL lock_timeout = {wait}; "
            f"SET LOCAL idle_in_transaction_session_timeout = '{lookout.SILENT_SECONDS:g}s'; "
            f"SELECT {expressions}, pg_backend_pid(), {lookout.SERVER_START}"
        )

    def _start_transaction(self, begin: str) -> tuple[Connection, Any]:
        """Begin a transaction, on a new connection unless the old one still leads to the same, usable server.

        Return the connection, and the row of the last statement.
        """
        since = SYSTEM_CLOCK.now()
        if (connection := self._open) is not None:
            if connection.info.transaction_status not in (TransactionStatus.IDLE, TransactionStatus.UNKNOWN):
                raise StateError(f"{self.where}: another transaction is under way in the same thread")
            try:
                row = _execute_begin(connection, begin)
                if row[-1] == self._server_start:  # a pooler hides a failover, after which the hooks must run again
                    return connection, row
            except (ReadOnlySqlTransaction, UndefinedTable):
                pass  # both are signs of a failover too
            except psycopg.OperationalError as error:
                if not _has_broken(error):
                    raise
        connection = self._connect(since)
        return connection, _execute_begin(connection, begin)

    def _commit(self, connection: Connection, transaction_id: int) -> None:
        """Commit a transaction. If the connection breaks meanwhile, ask the server how it ended."""
        try:
            answer = connection.execute("COMMIT").statusmessage
        except psycopg.OperationalError as error:
            if not isinstance(error, SilenceError) and not _has_broken(error):
                raise
            outcome = None if isinstance(error, SilenceError) else self._ask_outcome(transaction_id)
            if outcome == "committed":
                return
            if outcome == "aborted":
                raise
            raise UnknownOutcomeError(f"{self.where} may or may not have been written: {_reason(error)}") from error
        if answer != "COMMIT":  # PostgreSQL answers "ROLLBACK" in a failed transaction
            raise StateError(f"{self.where}: nothing was written, because a statement of the transaction had failed")

    def _ask_outcome(self, transaction_id: int) -> str | None:
        """Return "committed", "aborted" or "in progress", asked on a new connection; None if the server cannot say."""
        before = self._server_life
        try:
            connection = self._connect(SYSTEM_CLOCK.now())
            connection.backend = None  # outside a transaction, a pooler may use any
            least_wait = 1.0 if may_wait() else 0.0  # even an impatient session lets the commit finish
            deadline = SYSTEM_CLOCK.now() + max(self._patience, least_wait)
            while True:
                cursor = connection.execute(f"SELECT txid_status(%s), {_SERVER_LIFE}", (transaction_id,))
                ((outcome, server_life),) = cursor.fetchall()
                if server_life != before:  # after a crash or a failover, another transaction may have the same id
                    return None
                if outcome != "in progress" or SYSTEM_CLOCK.now() >= deadline:
                    return str(outcome)
                Event().wait(0.1)
        except (psycopg.Error, StateError):
            return None

    @property
    def _patience(self) -> float:
        """Seconds to wait for the server now."""
        return _RECONNECT_FOR if self.patient and may_wait() and self._has_answered.is_set() else 0.0

    def _connect(self, since: float) -> Connection:
        """Open a new connection, trying again until `_patience` after `since`, and call the `on_connect` hooks."""
        self.close()
        while True:
            try:
                connection = connect(self._parameters)
                break
            except psycopg.OperationalError as error:
                if _TEMPORARY_REFUSAL.search(str(error)):  # a refusal shows that the server is there
                    self._has_answered.set()
                if not is_outage(error) or SYSTEM_CLOCK.now() >= since + self._patience:
                    raise
                Event().wait(0.2)
        self._has_answered.set()
        connection.lookout = _lookout_for(self._url, self._password)
        self._open = connection
        self._close_connection = finalize(self, connection.close)
        try:
            self._server_life, _, self._server_start = _execute_begin(
                connection, self._begin_sql("READ COMMITTED", _SERVER_LIFE)
            )
            for hook in self.on_connect:
                hook(Statements(connection), self.where)
            connection.execute("COMMIT")
        except BaseException:
            self.close()
            raise
        return connection

    def _detach_after_fork(self) -> None:
        """Leave the connection to the parent process, from which this one was forked."""
        self._lock = RLock()
        if self._open is not None and self._close_connection is not None:
            self._close_connection.detach()
            _parent_connections.append(self._open)
            with suppress(psycopg.Error, OSError):
                os.close(self._open.fileno())  # else the server would wait for this process to end too
        self._open = self._close_connection = None


class Statements:
    """A connection in a transaction, as a `Database`."""

    def __init__(self, connection: Connection) -> None:
        self.raw = connection
        """The connection of psycopg, for COPY and savepoints."""

    def execute(self, sql: str, parameters: Sequence[Any] = (), /) -> Cursor:
        """Execute one statement."""
        return self.raw.execute(_to_psycopg_sql(sql), parameters, binary=True)

    def executemany(self, sql: str, rows: Iterable[Sequence[Any]], /) -> None:
        """Execute one statement for each of `rows`."""
        self.raw.cursor().executemany(_to_psycopg_sql(sql), rows)


def _execute_begin(connection: Connection, begin: str) -> Any:
    """Send the statements of `_begin_sql` in one round trip, and return the row of the last."""
    connection.backend = None
    try:
        cursor = connection.execute(begin.encode())
    except LockNotAvailable:
        _end_quietly(connection)
        raise
    except BaseException as error:
        connection.close()  # without a rollback, so that a pooler also drops its connection to this server
        if isinstance(error, FeatureNotSupported):  # a replica's answer to READ WRITE; it may be promoted soon
            raise ReadOnlySqlTransaction(_reason(error)) from error
        raise
    while cursor.nextset():
        pass
    (row,) = cursor.fetchall()
    connection.backend = row[-2:]
    return row


@lru_cache
def _lookout_for(url: str, password: object) -> lookout.Lookout:
    return lookout.Lookout(partial(connect, _read_url(url, password)[0]))


def _has_broken(error: psycopg.OperationalError) -> bool:
    """Return whether an error says that the connection has ended, so that a new one may help."""
    return not isinstance(error, SilenceError) and (error.sqlstate is None or error.sqlstate.startswith(_BROKEN))


def _reason(error: psycopg.Error) -> str:
    return error.diag.message_primary or str(error).partition("\n")[0].removeprefix("connection failed: ")


def _end_quietly(connection: psycopg.Connection[Any], statement: Literal["ROLLBACK", "COMMIT"] = "ROLLBACK") -> None:
    with suppress(psycopg.Error):  # the server rolls back when a connection ends
        connection.execute(statement)
    if connection.info.transaction_status != TransactionStatus.IDLE:  # it broke in the middle of many statements
        connection.close()


@lru_cache
def _to_psycopg_sql(sql: str) -> bytes:
    """Return a statement with psycopg's placeholders instead of `?`, except in quotes."""
    return _PLACEHOLDER.sub(lambda found: found[1] or "%s", sql.replace("%", "%%")).encode()


def create_tables(db: Database, schema: Sequence[str]) -> None:
    """Create tables in the transaction that is under way, while no other process does so."""
    db.execute("SELECT pg_advisory_xact_lock(hashtext('streamweave_lab'))")
    for statement in schema:
        db.execute(statement)


def _read_url(url: str, password: object = None) -> tuple[dict[str, Any], str]:
    """Return what to connect with, and the URL without its password and options."""
    try:
        given = conninfo_to_dict(url)
    except psycopg.ProgrammingError:  # its message may quote the password
        given = {"host": "@"}  # so that the check below refuses it
    user, host, port, database = (str(given.get(key, "")) for key in ("user", "host", "port", "dbname"))
    if "@" in host + database or (port and not port.replace(",", "").isdecimal()):  # a password was misread as these
        raise ValueError(
            "this is not a URL such as postgresql://user@host:5432/database (it is not shown, because it may have a "
            "password); in a password, write % as %25, / as %2F and @ as %40"
        )
    if "," in host:
        given.setdefault("target_session_attrs", "primary")
    where = quote(host, safe=",")
    if user:
        where = f"{quote(user)}@{where}"
    if port:
        where = f"{where}:{port}"
    fixed = {"client_encoding": "UTF8", "password": password or given.get("password")}
    return _DEFAULT_PARAMETERS | given | fixed, f"postgresql://{where}/{quote(database)}"


# --- Forked processes ---

_sessions: WeakSet[PostgresSession] = WeakSet()
_parent_connections: list[object] = []
"""Connections of the parent process, which psycopg would complain about if they were deleted here."""


def _after_fork() -> None:
    for session in list(_sessions):
        session._detach_after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
