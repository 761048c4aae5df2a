"""A connection to PostgreSQL that gives up on a silent server when its thread must not wait.

Code on the event loop calls stores inside `without_waiting()`, where `may_wait()` is False. A server that does not
answer must not freeze the loop then, so connecting and every statement raise SilenceError after a short time.
Everywhere else this is an ordinary connection of psycopg.
"""

from __future__ import annotations

from collections.abc import Generator, Mapping
from concurrent.futures import Future
from functools import partial
from typing import Any, TypeVar

import psycopg

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.state.outages import may_wait
from streamweave_lab.state.store_lock import first_answer

T = TypeVar("T")

_SILENCE_SECONDS = 0.4
"""Seconds without a byte from the server. A round trip to another continent is shorter."""
_SILENCE_MESSAGE = "the server does not answer"


class SilenceError(psycopg.OperationalError):
    """The server did not answer in the short time that there was. It may only be slow."""


class Connection(psycopg.Connection[Any]):
    """Raises SilenceError inside `without_waiting`, and is closed then."""

    def wait(self, gen: Generator[Any, Any, T], *arguments: Any, **options: Any) -> T:
        """Exchange messages with the server, as psycopg does for every statement."""
        if may_wait():
            return super().wait(gen, *arguments, **options)
        try:
            return super().wait(_until_silent(gen), *arguments, **options)
        except SilenceError:
            self.close()  # the answer may still come, and would be taken for that of the next statement
            raise


def connect(parameters: Mapping[str, Any]) -> Connection:
    """Return a new connection in autocommit mode. Raises: psycopg.Error, such as SilenceError.

    It prepares no statements, because those would not survive a pooler such as PgBouncer.
    """
    connecting = partial(Connection.connect, "", autocommit=True, prepare_threshold=None, **parameters)
    if may_wait():
        return connecting()
    # In a thread, because `connect_timeout` cannot be less than two seconds, and does not limit the DNS look-up.
    attempt = first_answer(connecting)  # waits for a second at most
    if not attempt.done():
        attempt.add_done_callback(_close_unwanted)
        raise SilenceError(_SILENCE_MESSAGE)
    return attempt.result()


def _close_unwanted(attempt: Future[Connection]) -> None:
    if attempt.exception() is None:
        attempt.result().close()


def _until_silent(steps: Generator[Any, Any, T]) -> Generator[Any, Any, T]:
    """Wrap one of psycopg's I/O generators, and raise SilenceError if the socket has not been ready for too long.

    Such a generator yields the socket events that it waits for, and is sent those that are ready. While none is,
    psycopg sends an empty answer ten times a second, which lets us check the time.
    """
    try:
        socket_events = next(steps)
        last_ready_at = SYSTEM_CLOCK.now()
        while True:
            ready = yield socket_events
            if not ready and SYSTEM_CLOCK.now() - last_ready_at >= _SILENCE_SECONDS:
                raise SilenceError(_SILENCE_MESSAGE)
            socket_events = steps.send(ready)
            if ready:
                last_ready_at = SYSTEM_CLOCK.now()
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        steps.close()
