"""ReadAhead: runs a generator in a thread, so that a slow read never blocks the event loop."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator
from contextlib import closing
from threading import Condition, Event, Thread
from typing import Generic, TypeVar

T = TypeVar("T")


class ReadAhead(Generic[T]):
    """Runs the generator `produce(stop)` in a thread, and buffers its values for `take`.

    The thread waits while `most` values are in the buffer. `close` sets the event `stop`, which a slow read may check.
    """

    def __init__(self, produce: Callable[[Event], Generator[T, None, None]], most: int = 16) -> None:
        self.ended = False
        """Whether `take` has found that nothing more will come."""
        self._max_waiting = most
        self._values: deque[T] = deque()
        self._changed = Condition()
        self._stop = Event()
        self._has_thread_finished = False
        self._error: BaseException | None = None
        self._thread = Thread(target=self._work, args=(produce,), name="streamweave-read-ahead", daemon=True)
        self._thread.start()

    def take(self, wait: float | None = 0.001) -> T | None:
        """Return the next value, or None if none comes in `wait` seconds. A short wait gives the thread the GIL.

        Raises: the error of the generator, after all values that came before it.
        """
        with self._changed:
            self._changed.wait_for(lambda: self._values or self._has_thread_finished, wait)
            if self._values:
                self._changed.notify_all()
                return self._values.popleft()
            if self._error is not None:
                raise self._error
            self.ended = self._has_thread_finished
            return None

    def close(self) -> None:
        """End the thread. If it is inside a slow read, it ends by itself after that read."""
        with self._changed:
            self._stop.set()
            self._values.clear()
            self._changed.notify_all()
        self._thread.join(0.05)

    def _work(self, produce: Callable[[Event], Generator[T, None, None]]) -> None:
        try:
            with closing(produce(self._stop)) as values:
                for value in values:
                    with self._changed:
                        self._values.append(value)
                        self._changed.notify_all()
                        self._changed.wait_for(lambda: len(self._values) < self._max_waiting or self._stop.is_set())
                    if self._stop.is_set():
                        return
        except BaseException as error:
            self._error = error
        finally:
            with self._changed:
                self._has_thread_finished = True
                self._changed.notify_all()
