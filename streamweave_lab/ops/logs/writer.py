"""A thread that writes log records, so that no run waits for a disk, a pipe or a terminal.

Runs put records into a bounded queue and never wait. A record is lost if the queue is full or if writing it fails.
Lost records are counted, and the log itself reports them as soon as writing works again.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from queue import Empty, Full, Queue
from typing import Generic, TypeVar

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.ops.logs.sinks import write_to_stderr

# Not logging.handlers.QueueListener: it has no limit for a stuck sink, and cannot say which lines are missing.

T = TypeVar("T")

ROOM = 10_000
"""Records that may wait; further ones are counted and dropped."""
IDLE_SECONDS = 10.0
"""Seconds without a record after which `on_idle` is called."""


class LogWriter(Generic[T]):
    """Calls `write` with each record, on a thread of its own. `write` may block or raise.

    `name` names the destination in messages. `make_loss_record(n)` returns a record that says that n records were lost.
    `on_idle()` is called on the thread after 10 s without a record, and `on_end()` when the thread ends.
    """

    def __init__(
        self,
        name: str,
        write: Callable[[T], object],
        make_loss_record: Callable[[int], T],
        on_idle: Callable[[], object],
        on_end: Callable[[], object],
        *,
        room: int = ROOM,
    ) -> None:
        self._name = name
        self._write = write
        self._make_loss_record = make_loss_record
        self._on_idle = on_idle
        self._on_end = on_end
        self._queue: Queue[T | threading.Event | None] = Queue(room)
        """Holds records, and two signals: `flush` adds an Event for the thread to set, and `close` adds None."""
        self._waiting = 0
        """Records that are queued or being written."""
        self._lost_to_full_queue = 0
        self._lost_to_errors = 0
        self._losses_reported = 0
        """Lost records that a loss record in the log already accounts for."""
        self._closed = False
        self.reports_failure = True
        """Whether to report on stderr that a record cannot be written. Only the first failure is reported."""
        self._counter_lock = threading.Lock()
        self._thread = threading.Thread(target=self._write_until_closed, name=f"streamweave log to {name}", daemon=True)
        self._thread.start()

    @property
    def lost(self) -> int:
        """Return how many records could not be written or had no room."""
        return self._lost_to_full_queue + self._lost_to_errors

    def put(self, record: T) -> None:
        """Add a record, without waiting. May be called from any thread."""
        with self._counter_lock:
            try:
                self._queue.put_nowait(record)
                self._waiting += 1
            except Full:
                self._lost_to_full_queue += 1

    def flush(self, timeout: float) -> bool:
        """Wait until all earlier records are written or refused. Return False if that takes more than `timeout` s."""
        reached = threading.Event()
        deadline = SYSTEM_CLOCK.now() + timeout
        if not self._thread.is_alive() or self._thread is threading.current_thread():
            return False
        with contextlib.suppress(Full):
            self._queue.put(reached, timeout=timeout)
            return reached.wait(max(0.0, deadline - SYSTEM_CLOCK.now()))
        return False

    def close(self, timeout: float) -> None:
        """Write what is left, for at most `timeout` seconds. Say on standard error how many records are lost then."""
        self._closed = True
        deadline = SYSTEM_CLOCK.now() + timeout
        if not self._thread.is_alive():
            return
        with contextlib.suppress(Full):
            self._queue.put(None, timeout=timeout)
        if self._thread is not threading.current_thread():
            self._thread.join(max(0.0, deadline - SYSTEM_CLOCK.now()))
        if self._thread.is_alive():
            unreported = self._waiting + self.lost - self._losses_reported
            write_to_stderr(f"the log to {self._name} is stuck; {how_many(unreported, 'line')} lost")

    def _write_until_closed(self) -> None:
        while (record := self._wait_for_entry()) is not None:
            if isinstance(record, threading.Event):
                record.set()
            else:
                written = self._try_to_write(record)
                with self._counter_lock:
                    self._waiting -= 1
                if written:
                    self._report_losses()
        self._report_losses()
        with contextlib.suppress(Exception):
            self._on_end()

    def _wait_for_entry(self) -> T | threading.Event | None:
        """Return the next entry of the queue; None if the thread should end."""
        while True:
            try:
                return self._queue.get(timeout=IDLE_SECONDS)
            except Empty:
                if self._closed:
                    return None
                self._on_idle()

    def _try_to_write(self, record: T) -> bool:
        try:
            self._write(record)
        except Exception as error:  # the sink is the user's, and must not harm the run
            self._lost_to_errors += 1
            if self.reports_failure:
                self.reports_failure = False
                write_to_stderr(f"the log to {self._name} fails: {error!r}; lost lines are counted, and runs continue")
            return False
        return True

    def _report_losses(self) -> None:
        if missing := self.lost - self._losses_reported:
            with contextlib.suppress(Exception):  # the next record will try again
                self._write(self._make_loss_record(missing))
                self._losses_reported += missing
