"""A connection to PostgreSQL that gives up on a silent server when its thread must not wait."""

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

_SILENT_AFTER = 0.4
"""Seconds without a byte from the server. A round trip to another continent is shorter."""
_SILENCE = "the server does not answer"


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
    """Return a new connection on which nothing is prepared. Raises: psycopg.Error, such as SilenceError."""
    connecting = partial(Connection.connect, "", autocommit=True, prepare_threshold=None, **parameters)
    if may_wait():
        return connecting()
    # In a thread, because `connect_timeout` cannot be less than two seconds, and does not limit the search for a name.
    if not (made := first_answer(connecting)).done():
        made.add_done_callback(_close_unwanted)
        raise SilenceError(_SILENCE)
    return made.result()


def _close_unwanted(made: Future[Connection]) -> None:
    if made.exception() is None:
        made.result().close()


def _until_silent(steps: Generator[Any, Any, T]) -> Generator[Any, Any, T]:
    """Pass on what psycopg waits for, and whether its socket is ready. That news comes ten times a second."""
    try:
        wanted, heard = next(steps), SYSTEM_CLOCK.now()
        while True:
            ready = yield wanted
            if not ready and SYSTEM_CLOCK.now() - heard >= _SILENT_AFTER:
                raise SilenceError(_SILENCE)
            wanted = steps.send(ready)
            if ready:
                heard = SYSTEM_CLOCK.now()
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        steps.close()
