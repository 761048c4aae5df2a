"""The base of both drivers. It keeps rows, uses the sink's thread, and accounts for each row."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from functools import partial
from math import inf
from threading import Lock
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination import (
    Destination,
    Pending,
    Written,
    checked_answer,
    optional_method,
)
from streamweave_lab.connector_base.driver.waiting_rows import WaitingRows, WriteSize
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.errors import AwayError, StateError
from streamweave_lab.showing import show_error
from streamweave_lab.state.outages import Outage, may_pass
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.graph.batch import Batch

T = TypeVar("T")

MOST_KEPT = 100_000
"""With so many rows that are not written yet, the sink takes no more items, except to let a barrier pass."""


class _Result(NamedTuple):
    """The result of writing the rows before number `end`."""

    end: int
    written: Written
    rows: int
    seconds: float


class Driver(ABC):
    """Drives the destination of one sink in one run. Only the methods that say so work from other threads."""

    def __init__(self, sink: DestinationSink, destination: Destination, size: WriteSize, *, is_quick: bool) -> None:
        self._sink, self._link, self._destination, self._size = sink, sink._link, destination, size
        self._is_virtual = sink.clock is not SYSTEM_CLOCK or self._link is None
        self.is_quick = is_quick
        """Whether rows are written on the event loop."""
        self.is_apart = not is_quick and not self._is_virtual
        """Whether they are written in the sink's thread."""
        self._waiting = WaitingRows(destination, lambda *failure: sink.reject(*failure))
        self._outage = self._link.outage if self._link else Outage("sink", sink.name, show_error, sink.tell)
        self._thread = OwnThread(f"sink {sink.name}")
        self._results: deque[_Result] = deque()
        self._told: deque[tuple[str, str, str]] = deque()
        self._counting = Lock()
        self._safe_end = 0
        """The rows before this number are written, or in a checkpoint."""
        self.closing: Future[None] | None = None
        """Done when the sink's thread has ended its last write and closed the destination."""
        self._alarm = self._working_since = inf
        self._add_held_at = -inf
        self._seconds = 0.0
        self.is_resumed = self._is_started = self._is_closed = False

    # --- The start. Without a run these steps are taken when the sink is first used. ---

    def restore(self, state: dict[str, Any]) -> None:
        """Note what to continue from. In a run, nothing outside changes before `go_back`."""
        self._restore(state)
        self.is_resumed, self._is_started = True, False
        self._start_alone()

    def follow_others(self) -> None:
        """Begin as a writer that adds to the rows of earlier ones: its destination must not prepare anything anew."""
        self._waiting.is_begun = True

    def check(self) -> None:
        """Raise an exception if the sink cannot start. This changes nothing. From any thread, unless `is_quick`."""
        is_new = not (self.is_resumed or self._waiting.is_begun)
        if (is_new or self._sink._checks_each_start) and (
            check := optional_method(self._destination, "check")
        ) is not None:
            self._call(check)

    def begin(self) -> None:
        """Begin a sink that is not resumed. From any thread, unless `is_quick`."""
        self._is_started = True

    def go_back(self, lost: Sequence[str]) -> None:
        """Remove the rows after the checkpoint, unless the sources `lost` feed them. From any thread, unless quick."""
        self._is_started = True

    def write_anew(self) -> None:  # noqa: B027 - a journal takes rows back instead
        """Continue as a new writer after going back to a savepoint, so that the destination skips no row."""

    def _restore(self, state: dict[str, Any]) -> None:
        if "first" not in state:
            raise StateError(f"{self._sink!r}: its state was saved on one event loop; resume it there")
        self._waiting.restore(Pending(**state))
        self._safe_end = self._waiting.end

    def _start_alone(self) -> None:
        if self._link is None and not self._is_started:
            self._insist(self.check)
            self._insist(partial(self.go_back, ()) if self.is_resumed else self.begin)

    def _insist(self, call: Callable[[], None]) -> None:
        while (error := outcome_of(call).exception()) is not None:
            if not self.may_pass(error):
                raise error
            self._outage.failed(error, self._sink.clock.now(), is_virtual=True)
        self._outage.passed(self._sink.clock.now())

    # --- The hooks of the sink ---

    def take(self, batch: Batch) -> None:
        """Keep the rows of a batch, and write what can be written."""
        self._start_alone()
        before = self._waiting.end
        self._add(partial(self._waiting.add, batch))
        try:
            self._after_batch()
        except BaseException:  # the run counts the items of a failed turn as lost
            self._waiting.drop_from(before)
            self._count()
            raise

    def _add(self, add: Callable[[], None]) -> None:
        """Make rows. If that needs a server which is away, such as a schema registry, try again later."""
        try:
            add()
        except AwayError as error:
            if self._link is None:
                self._insist(self._waiting.add_held)
                return
            now = self._sink.clock.now()
            self._add_held_at = now + self._outage.failed(error, now, is_virtual=self._is_virtual)
            self._wake_at(self._add_held_at)

    def _add_held(self, now: float) -> None:
        if now < self._add_held_at:
            self._wake_at(self._add_held_at)
            return
        self._add(self._waiting.add_held)
        if not self.holds_items:
            self._outage.passed(now)

    def woken(self, now: float) -> None:
        """Go on, because a timer is due or another thread has news."""
        if self._alarm <= now:
            self._alarm = inf
        self._start_alone()
        if self.holds_items:
            self._add_held(now)
        self.work()

    @abstractmethod
    def work(self) -> None:
        """Look at what was written, and begin the next write or ask for its checkpoint."""

    @abstractmethod
    def snapshot(self) -> dict[str, Any]:
        """Return the mark of an Undoable, or else the rows that are not known to be written."""

    @abstractmethod
    def finish(self) -> None:
        """Note that no more items will come."""

    def sync(self) -> None:  # noqa: B027 - only an Undoable has marks
        """Make the last mark durable. From any thread."""

    def committed(self, state: Any) -> None:  # noqa: B027 - rows that were written at once need nothing
        """Write the rows of a committed checkpoint. From any thread."""

    def look_soon(self) -> None:  # noqa: B027 - only an Undoable keeps a file open
        """Have the destination look whether its file was moved."""

    def close(self) -> None:
        """Release the destination. The sink's thread is not waited for."""
        if self._is_closed:
            return
        with self._counting:
            self._is_closed = True
        try:
            if self.is_apart:
                self.closing = self._thread.submit(self._close)
            else:
                self._close()
        finally:
            self._thread.release()

    def is_commit_due(self) -> bool:
        """Return whether the destination needs a commit although no row has come."""
        is_due = optional_method(self._destination, "is_commit_due")
        return is_due is not None and bool(is_due())

    def reopened(self) -> None:
        """Go on after supervision has restarted the sink. It has lost its timers, and no row."""
        self._alarm = inf
        self._wake_at(self._sink.clock.now())

    def tell_later(self, event: str, message: str, level: str) -> None:
        """Report an event in the sink's next turn. From any thread."""
        self._told.append((event, message, level))
        self._wake()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether to try again after this error."""
        return may_pass(error)

    # --- What the engine asks. From any thread, except the first two. ---

    def lets_pass(self, *, ends: bool) -> bool:
        """Return whether the barrier of a checkpoint may pass; or the last one, if the sink `ends`."""
        return not self.holds_items and self.is_ready(ends=ends)

    @abstractmethod
    def is_ready(self, *, ends: bool) -> bool:
        """Return whether the rows allow that."""

    @property
    def holds_items(self) -> bool:
        """Whether some items cannot become rows yet. No snapshot would have them."""
        return bool(self._waiting.held)

    @property
    @abstractmethod
    def is_busy(self) -> bool:
        """Whether something is being written, or would be if the destination were free."""

    @property
    @abstractmethod
    def room_needed(self) -> int | None:
        """How many rows may be on their way: those of two writes. None if they are written in the sink's turns."""

    @property
    def unwritten(self) -> int:
        """How many rows wait, or are being written."""
        return len(self._waiting.rows) + len(self._waiting.held)

    @property
    def has_room(self) -> bool:
        """Whether the sink takes more items."""
        return len(self._waiting.rows) < MOST_KEPT and not self.holds_items

    @property
    def writing_since(self) -> float:
        """When the write began that is under way in the sink's thread; infinity if there is none."""
        return self._working_since

    def seconds_apart(self) -> float:
        """Return for how long the sink's thread has written."""
        return self._seconds + max(0.0, SYSTEM_CLOCK.now() - self._working_since)

    # --- Writing ---

    def _after_batch(self) -> None:
        self.work()

    def _store(self, pending: Pending) -> Written:
        return checked_answer(self._destination, pending, self._destination.write(pending))

    def _write(self, pending: Pending) -> Written:
        began = SYSTEM_CLOCK.now()
        if self.is_apart:
            self._working_since = began
        try:
            written = self._store(pending)
        finally:
            seconds = SYSTEM_CLOCK.now() - began
            if self.is_apart:
                self._seconds, self._working_since = self._seconds + seconds, inf
        if self.is_apart:
            self._claim(pending.end)
        self._results.append(_Result(pending.end, written, len(pending.rows), seconds))
        return written

    def _claim(self, end: int) -> bool:
        """Count rows as written, unless the sink is closed and they were counted as dropped."""
        with self._counting:
            if self._is_closed:
                return False
            self._safe_end = max(self._safe_end, end)
        self._count()
        return True

    def _count(self) -> None:
        with self._counting:
            waiting = self._waiting
            self._sink.holds = max(0, waiting.end - max(waiting.first, self._safe_end)) + len(waiting.held)

    def _take_results(self) -> None:
        while self._told:
            self._sink.tell(*self._told.popleft())
        while self._results:
            result = self._results.popleft()
            if result.rows:
                self._size.note(result.rows, result.seconds)
            for warning in result.written.warnings:
                self._sink.tell("sink.file_changed", warning, "warning")
            try:
                self._waiting.written(result.end, result.written.refused)
            finally:
                self._count()

    def _call(self, call: Callable[[], T]) -> T:
        """Make a call where the destination expects it, and wait for it."""
        work = call if self.is_quick else partial(self._and_close, call)
        return self._thread.submit(work).result() if self.is_apart else work()

    def _and_close(self, call: Callable[[], T]) -> T:
        try:
            return call()
        finally:
            if self._is_closed:  # the call has connected again
                self._close()

    def _close(self) -> None:
        self._destination.close()

    def _wake(self) -> None:
        if self._link is not None:
            self._link.wake()
        else:
            self._wake_at(self._sink.clock.now())

    def _wake_at(self, when: float) -> None:
        if when < self._alarm:
            self._alarm = when
            self._sink.wake_at(when)
