"""Threads use a store one at a time. The event loop does not wait for a thread or a server that is stuck."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager
from typing import Protocol, TypeVar

from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.outages import BRIEFLY_MS, may_wait
from streamweave_lab.threads import in_thread

T = TypeVar("T")

_CONNECTED_AFTER = 1.0
"""Seconds for a new connection, which takes seven round trips with TLS and a password."""


class _Lock(Protocol):
    def acquire(self, blocking: bool = ..., timeout: float = ...) -> bool: ...

    def release(self) -> None: ...


@contextmanager
def turn(lock: _Lock, where: str) -> Iterator[None]:
    """Hold a lock of the store `where`. Raises: InUseError if another thread has it and this one must not wait."""
    if not lock.acquire(timeout=-1 if may_wait() else BRIEFLY_MS / 1000):
        raise InUseError(f"{where} is in use: another thread of this process still reads or writes it")
    try:
        yield
    finally:
        lock.release()


def first_answer(connect: Callable[[], T]) -> Future[T]:
    """Call `connect` in a thread. Return its outcome, which is not done yet if the server is silent."""
    answer = in_thread(connect, "connecting to a store")
    wait([answer], _CONNECTED_AFTER)
    return answer
