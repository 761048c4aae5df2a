"""Lock a store and connect to its server, without freezing a caller that must not wait.

Calls of a store (where checkpoints are kept) block, and are mostly made from threads. Code on the event loop
makes them inside `without_waiting()`, where `may_wait()` is False. These helpers then give up soon if another thread or
the server is stuck.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager
from threading import Lock, RLock
from typing import TypeVar

from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.outages import BRIEFLY_MS, may_wait

T = TypeVar("T")

_NO_TIMEOUT = -1
_CONNECT_SECONDS = 1.0
"""Seconds for a new connection, which takes seven round trips with TLS and a password."""


@contextmanager
def turn(lock: Lock | RLock, where: str) -> Iterator[None]:
    """Hold `lock`, by which threads take turns at the store that `where` names in messages.

    Raises: InUseError if another thread has it and this one must not wait.
    """
    timeout = _NO_TIMEOUT if may_wait() else BRIEFLY_MS / 1000
    if not lock.acquire(timeout=timeout):
        raise InUseError(f"{where} is in use: another thread of this process still reads or writes it")
    try:
        yield
    finally:
        lock.release()


def first_answer(connect: Callable[[], T]) -> Future[T]:
    """Call `connect` in a thread, and wait a second for it. The returned future is not done if the server is silent."""
    answer = in_thread(connect, "connecting to a store")
    wait([answer], _CONNECT_SECONDS)
    return answer
