"""OwnThread: the one thread in which a source or sink makes its blocking calls, so that the event loop never waits."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from threading import Condition, Thread, get_ident
from typing import Any, TypeVar

from streamweave_lab.helpers.platforms.background import HAS_THREADS
from streamweave_lab.helpers.threads import outcome_of

T = TypeVar("T")


class OwnThread:
    """Makes the submitted calls one after the other, like a ThreadPoolExecutor with one worker.

    Unlike that, it uses a daemon thread. So a call that hangs on a silent server does not keep the process alive.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._calls: deque[tuple[Callable[[], Any], Future[Any]]] = deque()
        self._changed = Condition()
        self._is_alive = False
        self._is_released = False
        self.ident: int | None = None
        """The thread's identifier; None while there is no thread."""
        self.before_call: Callable[[], None] | None = None
        """The profiler sets this. It is called in the thread before each call."""

    def submit(self, call: Callable[[], T]) -> Future[T]:
        """Queue a call and return its future. This starts the thread if there is none, also after `release`."""
        if not HAS_THREADS:
            return outcome_of(call)
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()  # so that nobody can cancel it
        with self._changed:
            self._calls.append((call, future))
            self._changed.notify()
            if not self._is_alive:
                self._is_alive = True
                Thread(target=self._serve, name=self._name, daemon=True).start()
        return future

    def release(self) -> None:
        """From now on, end the thread whenever it has nothing to do."""
        with self._changed:
            self._is_released = True
            self._changed.notify()

    def _serve(self) -> None:
        self.ident = get_ident()
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._calls or self._is_released)
                if not self._calls:
                    self._is_alive = False
                    self.ident = None
                    return
            if (prepare := self.before_call) is not None:
                prepare()
            outcome_of(*self._calls.popleft())  # makes the call, and puts its result or error into the future
