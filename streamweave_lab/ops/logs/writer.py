"""A thread that writes log records, so that no run waits for a disk, a pipe or a terminal."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from queue import Empty, Full, Queue
from typing import Generic, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.ops.logs.sinks import write_to_stderr
from streamweave_lab.showing import how_many

# Not logging.handlers.QueueListener: it has no limit for a stuck sink, and cannot say which lines are missing.

T = TypeVar("T")

ROOM = 10_000
"""Records that may wait; further ones are counted and dropped."""
IDLE_SECONDS = 10.0


class Writer(Generic[T]):
    """Calls `write` with each record, on a thread of its own. `write` may block or raise.

    `missing(n)` returns a record that says that n records were lost. It is written as soon as writing works again.
    `idle()` is called on the thread after 10 s without a record, and `ended()` at its end.
    """

    def __init__(
        self,
        name: str,
        write: Callable[[T], object],
        missing: Callable[[int], T],
        idle: Callable[[], object],
        ended: Callable[[], object],
        *,
        room: int = ROOM,
    ) -> None:
        self._name, self._write, self._missing, self._idle, self._ended = name, write, missing, idle, ended
        self._queue: Queue[T | threading.Event | None] = Queue(room)
        """Records; an Event, to be set when it is reached; None, to end."""
        self._waiting = self._no_room = self._refused = self._reported = 0
        self._closed = False
        self.reports_failure = True
        """Whether to say so on stderr if the next line cannot be written."""
        self._guard = threading.Lock()
        self._thread = threading.Thread(target=self._work, name=f"streamweave log to {name}", daemon=True)
        self._thread.start()

    @property
    def lost(self) -> int:
        """Return how many records could not be written or had no room."""
        return self._no_room + self._refused

    def put(self, record: T) -> None:
        """Add a record, without waiting. May be called from any thread."""
        with self._guard:
            try:
                self._queue.put_nowait(record)
                self._waiting += 1
            except Full:
                self._no_room += 1

    def flush(self, timeout: float) -> bool:
        """Wait until all earlier records are written or refused. Return False if that takes more than `timeout` s."""
        reached, until = threading.Event(), SYSTEM_CLOCK.now() + timeout
        if not self._thread.is_alive() or self._thread is threading.current_thread():
            return False
        with contextlib.suppress(Full):
            self._queue.put(reached, timeout=timeout)
            return reached.wait(max(0.0, until - SYSTEM_CLOCK.now()))
        return False

    def close(self, timeout: float) -> None:
        """Write what is left, for at most `timeout` seconds. Say on standard error how many records are lost then."""
        self._closed, until = True, SYSTEM_CLOCK.now() + timeout
        if not self._thread.is_alive():
            return
        with contextlib.suppress(Full):
            self._queue.put(None, timeout=timeout)
        if self._thread is not threading.current_thread():
            self._thread.join(max(0.0, until - SYSTEM_CLOCK.now()))
        if self._thread.is_alive():
            left = self._waiting + self.lost - self._reported
            write_to_stderr(f"the log to {self._name} is stuck; {how_many(left, 'line')} lost")

    def _work(self) -> None:
        while (record := self._next()) is not None:
            if isinstance(record, threading.Event):
                record.set()
            else:
                written = self._try_to_write(record)
                with self._guard:
                    self._waiting -= 1
                if written:
                    self._report_missing()
        self._report_missing()
        with contextlib.suppress(Exception):
            self._ended()

    def _next(self) -> T | threading.Event | None:
        while True:
            try:
                return self._queue.get(timeout=IDLE_SECONDS)
            except Empty:
                if self._closed:
                    return None
                self._idle()

    def _try_to_write(self, record: T) -> bool:
        try:
            self._write(record)
        except Exception as error:  # the sink is the user's, and must not harm the run
            self._refused += 1
            if self.reports_failure:
                self.reports_failure = False
                write_to_stderr(f"the log to {self._name} fails: {error!r}; lost lines are counted, and runs continue")
            return False
        return True

    def _report_missing(self) -> None:
        if missing := self.lost - self._reported:
            with contextlib.suppress(Exception):  # the next record will try again
                self._write(self._missing(missing))
                self._reported += missing


__all__ = ["ROOM", "Writer"]
