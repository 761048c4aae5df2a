"""A connection to PostgreSQL that gives up on a silent server, and is not silent itself during a transaction.

Code on the event loop calls stores inside `without_waiting()`, where `may_wait()` is False. A server that does not
answer must not freeze the loop then, so connecting and every statement raise SilenceError after a short time.
Everywhere else a statement waits for as long as the Lookout expects an answer.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import partial
from threading import Event, Lock, Thread
from typing import Any, TypeVar, cast

import psycopg
from psycopg.pq import TransactionStatus

from streamweave_lab.config.secrets import revealed
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.logins import present_login
from streamweave_lab.state.outages import may_wait
from streamweave_lab.state.store_lock import first_answer
from streamweave_lab.state.stores.postgres.lookout import Lookout

T = TypeVar("T")

_SILENCE_SECONDS = 0.4
"""Seconds without a byte from the server. A round trip to another continent is shorter."""
_GIVE_UP_SECONDS = 6.0
"""After so long without a byte, a connection counts as broken unless the Lookout expects an answer."""
_PING_SECONDS = 3.0
_SILENCE_MESSAGE = "the server does not answer"


class SilenceError(psycopg.OperationalError):
    """The server did not answer in the short time that there was. It may only be slow."""


class Connection(psycopg.Connection[Any]):
    """Raises SilenceError inside `without_waiting`, or else OperationalError if no answer will come. Both close it."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.lookout: Lookout | None = None
        self.backend: tuple[int, str] | None = None
        """The server's process for this transaction, and when that server started; None during BEGIN."""
        self._silent_since = 0.0
        self._is_in_use = self._has_pinger = False
        self._pinging = Lock()
        self._has_closed = Event()

    def wait(self, gen: Generator[Any, Any, T], *arguments: Any, **options: Any) -> T:
        """Exchange messages with the server, as psycopg does for every statement."""
        try:
            return super().wait(self._until_silent(gen), *arguments, **options)
        except SilenceError:
            self.close()  # the answer may still come, and would be taken for that of the next statement
            if may_wait():
                raise psycopg.OperationalError(_SILENCE_MESSAGE) from None
            raise

    def close(self) -> None:
        """Close the connection, and end its thread."""
        self._has_closed.set()
        super().close()

    @contextmanager
    def kept_alive(self) -> Iterator[None]:
        """Show the server that this process lives, however long it computes between two statements in this block."""
        with self._pinging:
            self._is_in_use = True
            if not self._has_pinger:
                Thread(target=self._ping, name="pinging PostgreSQL", daemon=True).start()
                self._has_pinger = True
        try:
            yield
        finally:
            with self._pinging:
                self._is_in_use = False

    @contextmanager
    def preparing(self) -> Iterator[None]:
        """Inside a transaction: have the server keep the plans of repeated statements, unless a pooler is between."""
        # A pooler announces a process id of its own, and may give the next transaction to another process.
        if self.backend is not None and self.backend[0] == self.info.backend_pid:
            self.prepare_threshold = 1
        try:
            yield
        finally:
            self.prepare_threshold = None

    def _ping(self) -> None:
        while not self._has_closed.wait(_PING_SECONDS):
            with self._pinging, suppress(psycopg.Error):  # the transaction's next statement fails too
                if not self._is_in_use:
                    self._has_pinger = False
                    return
                is_quiet = SYSTEM_CLOCK.now() > self._silent_since + _PING_SECONDS / 2
                if is_quiet and self.info.transaction_status == TransactionStatus.INTRANS:
                    self.execute(";")

    def _until_silent(self, steps: Generator[Any, Any, T]) -> Generator[Any, Any, T]:
        """Wrap one of psycopg's I/O generators, and raise SilenceError if the socket has not been ready for too long.

        Such a generator yields the socket events that it waits for, and is sent those that are ready. While none is,
        psycopg sends an empty answer ten times a second, which lets us check the time.
        """
        try:
            socket_events = next(steps)
            self._silent_since = SYSTEM_CLOCK.now()
            while True:
                ready = yield socket_events
                if not ready and SYSTEM_CLOCK.now() - self._silent_since >= _SILENCE_SECONDS and not self._waits_on():
                    raise SilenceError(_SILENCE_MESSAGE)
                socket_events = steps.send(ready)
                if ready:
                    self._silent_since = SYSTEM_CLOCK.now()
        except StopIteration as end:
            return cast("T", end.value)
        finally:
            steps.close()

    def _waits_on(self) -> bool:
        """Have the Lookout ask why the server is silent. Return whether to go on waiting."""
        if not may_wait():
            return False
        lately = SYSTEM_CLOCK.now() - _GIVE_UP_SECONDS
        if self.lookout is not None:
            self.lookout.look_soon()
            if self.lookout.expects_answer(self.backend, since=lately):
                return True
        return self._silent_since > lately


def connect(parameters: Mapping[str, Any]) -> Connection:
    """Return a new connection in autocommit mode. Raises: psycopg.Error, such as SilenceError.

    It prepares statements only while `preparing`, because those would not survive a pooler such as PgBouncer.
    """
    connecting = partial(_log_in, **parameters)
    if may_wait():
        return connecting()
    # In a thread, because `connect_timeout` cannot be less than two seconds, and does not limit the DNS look-up.
    attempt = first_answer(connecting)  # waits for a second at most
    if not attempt.done():
        attempt.add_done_callback(_close_unwanted)
        raise SilenceError(_SILENCE_MESSAGE)
    return attempt.result()


def _log_in(password: object = None, **parameters: Any) -> Connection:
    try:
        text = revealed(present_login(password))
    except (AwayError, ServerError) as error:  # a session waits after an OperationalError, and fails after another
        kind = psycopg.OperationalError if isinstance(error, AwayError) else psycopg.InterfaceError
        raise kind(str(error)) from None
    return Connection.connect("", autocommit=True, prepare_threshold=None, password=text, **parameters)


def _close_unwanted(attempt: Future[Connection]) -> None:
    if attempt.exception() is None:
        attempt.result().close()
