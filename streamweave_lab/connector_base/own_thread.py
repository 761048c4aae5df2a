"""OwnThread: the one thread in which a source or sink talks to the outside."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from threading import Condition, Thread, get_ident
from typing import Any, TypeVar

from streamweave_lab.threads import outcome_of

T = TypeVar("T")


class OwnThread:
    """Makes calls in their order. Unlike an executor, it does not keep the process alive while a server is silent."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._calls: deque[tuple[Callable[[], Any], Future[Any]]] = deque()
        self._changed = Condition()
        self._is_alive = self._is_released = False
        self.ident: int | None = None
        """That of the thread, while there is one."""
        self.before_call: Callable[[], None] | None = None
        """Is called in the thread before each call, for a profile."""

    def submit(self, call: Callable[[], T]) -> Future[T]:
        """Return the future of a call. The first one starts the thread."""
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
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
                    self._is_alive, self.ident = False, None
                    return
            if (prepare := self.before_call) is not None:
                prepare()
            outcome_of(*self._calls.popleft())
