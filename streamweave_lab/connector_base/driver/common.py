"""Driver: the base of `AtOnce` and `AfterCommit`, the two ways in which a `DestinationSink` writes its rows.

`AtOnce` writes rows as they come, and `AfterCommit` writes them once a checkpoint with them is committed.

The sink passes its hooks on to its driver. The driver turns items into numbered rows, keeps these until they are
written, and calls the *destination*, which is the object that talks to the file, table or server. After an error that
"may pass", such as a lost connection, it tries again later. A run makes these calls, in this order:

1. `check` and `begin`; or if it resumes: `restore`, `check_output`, `check`, `go_back` and `accept_loss`.
2. `take` for each batch, and `woken` for timers and finished writes. Both lead to `work`, which starts the next write.
3. For each checkpoint, when its barrier (a signal between the batches) may pass: `snapshot`, `sync` and `committed`.
4. `finish` or `suspend` if it ends well, and `close`.

Methods run on the event loop, unless they say otherwise. A sink that is *standalone*, which means outside a run as in a
unit test, has no `_link` to an engine; its driver then makes the calls of step 1 by itself.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from functools import partial
from math import inf
from threading import Lock
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from streamweave_lab.connector_base.destination import (
    Destination,
    Gone,
    Pending,
    Written,
    checked_answer,
    optional_method,
)
from streamweave_lab.connector_base.driver.gone_rows import (
    look_for_rows,
    loss_message,
    place_in_words,
    refusal,
    together,
)
from streamweave_lab.connector_base.driver.waiting_rows import WaitingRows, WriteSize
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.errors import AwayError, StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.outages import Outage, may_pass

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.undoable import Undoable
    from streamweave_lab.graph.batch import Batch

T = TypeVar("T")

MAX_WAITING_ROWS = 100_000
"""With this many unwritten rows, the sink takes no more items, except those that are in the way of a barrier."""


class _WriteResult(NamedTuple):
    """A finished write of the rows before number `end`, on its way from the writing thread to the event loop."""

    end: int
    written: Written
    row_count: int
    seconds: float


class Driver(ABC):
    """Writes the rows of one sink in one run. `size` adapts how many rows go into one write."""

    _undoable: Undoable | None = None
    cuts_output = True
    """Whether `go_back` may remove rows, so that the sources must be asked first."""

    def __init__(self, sink: DestinationSink, destination: Destination, size: WriteSize, *, is_quick: bool) -> None:
        self._sink = sink
        self._link = sink._link
        """The connection to the run; None outside a run."""
        self._destination = destination
        self._size = size
        self._waiting = WaitingRows(destination, sink)
        """The unwritten `rows`, numbered from `first` to before `end`, and the `held` items that are no rows yet."""
        self._outage = self._link.outage if self._link else Outage("sink", sink.name, show_error, sink.tell)
        """Counts failed attempts, chooses the pauses between them, and shows the user why the sink waits."""

        # Where the writes happen.
        self._is_virtual = sink.clock is not SYSTEM_CLOCK or self._link is None
        """Whether the run's clock is simulated, or there is no run. Then no thread is used."""
        self.is_quick = is_quick
        """Whether the destination never waits for another program, so that it is called on the event loop."""
        self.writes_in_thread = not is_quick and not self._is_virtual
        """Whether rows are written in the sink's own thread."""
        self.has_much_work = False
        """Whether the steps of the start, or the close, need that thread although the destination `is_quick`."""
        self._thread = OwnThread(f"sink {sink.name}")

        # What that thread shares with the event loop.
        self._results: deque[_WriteResult] = deque()
        self.ended_writes: deque[tuple[int, float, float]] = deque()
        """For the engine to take: after which row each write of the thread ended, its seconds, and when that was."""
        self._pending_events: deque[tuple[str, str, str]] = deque()
        """(event, message, level) of each event that the event loop has yet to report."""
        self._count_lock = Lock()
        self._secured_end = 0
        """The rows before this number are written or in a checkpoint, so a stop would not lose them."""
        self.writing_since = inf
        """When the write began that is under way in the sink's thread; infinity if there is none."""
        self._thread_seconds = 0.0
        """The total time of the thread's finished writes."""
        self.closing: Future[None] | None = None
        """Done when the thread has ended its last write and closed the destination; None until `close`."""

        self._wake_time = inf
        """When the sink's timer is due; infinity if none is set."""
        self._retry_held_at = -inf
        """When to try again to make rows of the held items."""
        self._restored: dict[str, Any] | None = None
        """The snapshot from which the run continues, until its rows have been looked for."""
        self._gone: Gone | None = None
        """The rows of earlier runs that the output lacks, if the user accepts that."""
        self._former_place = ""
        self.has_explained_changes = False
        """Whether `accept_loss` will say why the output differs, so that the destination need not guess."""
        self.is_resumed = False
        self._is_started = False
        self._is_closed = False

    # --- The start ---

    @property
    def starts_quickly(self) -> bool:
        """Whether the steps of the start may be done on the event loop."""
        return self.is_quick and not self.has_much_work

    def restore(self, state: dict[str, Any]) -> None:
        """Remember the snapshot to continue from. In a run, the destination is not changed before `go_back`."""
        self._restore(state)
        self._restored = state
        self.is_resumed = True
        self._is_started = False
        self._start_if_standalone()

    def follow_others(self) -> None:
        """Add to the rows that other shards or runs have written: the destination must not be prepared anew."""
        self._waiting.is_begun = True  # as if a write had succeeded already

    def check_output(self, *, accepts_loss: bool, former_place: str = "") -> None:
        """Look for the rows that the checkpoint counts. This changes nothing. From any thread, unless `is_quick`.

        Raises: StateError if some are gone, unless the run `accepts_loss`, or has written them to a `former_place`.
        """
        handover = self._sink._handover
        findings = [] if handover is None else handover.rows_gone()
        if self._restored is not None:
            look = partial(look_for_rows, self._destination, self._undoable, self._restored)
            findings.append(self._call_and_wait(look))
        self._gone = together(findings)
        self._former_place = former_place
        if self._gone is not None and not (accepts_loss or former_place or self._sink._accepts_gone_rows()):
            raise refusal(self._sink, self._gone)
        self.has_explained_changes = self._gone is not None or bool(former_place)

    def give_up_gone_rows(self) -> None:
        """Prepare the output for going on without the rows that `check_output` has missed. This may be repeated."""
        if self._gone is not None:
            if self._sink._handover is not None:
                self._sink._handover.give_up_gone_rows()
            if self._restored is not None:
                self._call_and_wait(partial(self._sink._give_up_gone_rows, self._restored))
        self._restored = None

    def accept_loss(self) -> Gone | None:
        """Warn of the rows that `check_output` has missed, and return them. From any thread, unless `is_quick`."""
        sink = self._sink
        self.has_explained_changes = False
        if self._gone is not None:
            sink.ask_for_checkpoint()  # the next resume may find an output that looks whole
        if self._former_place:
            place = place_in_words(sink._place_of_rows())
            text = f"{sink.name} continues in {place}, and wrote to {self._former_place}"
            sink.tell("sink.file_changed", f"{text} before; earlier rows that you have not moved stay there", "warning")
            return None
        if self._gone is not None:
            sink.tell("sink.rows_lost", loss_message(sink.name, self._gone), "warning")
        return self._gone

    def check(self) -> None:
        """Raise an exception if the sink cannot start. This changes nothing. From any thread, unless `is_quick`."""
        if (look_up := optional_method(self._destination, "_look_up")) is not None:
            self._call_and_wait(look_up)  # what it needs to make rows, which it does on the event loop
        is_new = not (self.is_resumed or self._waiting.is_begun)
        if is_new or self._sink._checks_each_start:
            check = optional_method(self._destination, "check")
            if check is not None:
                self._call_and_wait(check)

    def begin(self) -> None:
        """Start a sink that is not resumed. From any thread, unless `is_quick`."""
        self._is_started = True

    def go_back(self, unreplayable_sources: Sequence[str]) -> None:
        """Start a resumed sink. From any thread, unless `is_quick`.

        `AtOnce` removes the rows from after the checkpoint here, unless some sources cannot send their items again.
        """
        self._is_started = True

    def write_anew(self) -> None:  # noqa: B027 - only AfterCommit needs this
        """Number the rows from 0 under a new name, so that none is skipped after a return to an old checkpoint."""

    def _restore(self, state: dict[str, Any]) -> None:
        if "first" not in state:  # `AtOnce` has saved it, so it lacks the fields of a `Pending` (unwritten rows)
            raise StateError(f"{self._sink!r}: its state was saved on one event loop; resume it there")
        self._waiting.restore(Pending(**state))
        self._secured_end = self._waiting.end

    def _start_if_standalone(self) -> None:
        if self._link is None and not self._is_started:
            self._retry_until_done(self.check)
            self._retry_until_done(partial(self.go_back, ()) if self.is_resumed else self.begin)

    def _retry_until_done(self, call: Callable[[], None]) -> None:
        """Repeat a call until it succeeds, for a standalone sink. `_outage` raises the error when it has had enough."""
        while (error := outcome_of(call).exception()) is not None:
            if not self.may_pass(error):
                raise error
            self._outage.failed(error, self._sink.clock.now(), is_virtual=True)
        self._outage.passed(self._sink.clock.now())

    # --- The hooks of the sink ---

    def take(self, batch: Batch) -> None:
        """Keep the rows of a batch, and write what can be written. Raises: NeedsRows for columns, and keeps none."""
        self._start_if_standalone()
        first_new = self._waiting.end + len(self._waiting.held)
        try:
            self._make_rows(partial(self._waiting.add, batch))
            self._after_batch()
        except BaseException:  # the run counts this batch as lost, so its rows must not be written later
            self._waiting.drop_from(first_new)
            self._update_holds()
            raise

    def _make_rows(self, add: Callable[[], None]) -> None:
        """Call `add`, which turns items into rows. If a server such as a schema registry is away, try again later."""
        try:
            add()
        except AwayError as error:
            if self._link is None:
                self._retry_until_done(self._waiting.add_held)
                return
            now = self._sink.clock.now()
            pause = self._outage.failed(error, now, is_virtual=self._is_virtual)
            self._retry_held_at = now + pause
            self._wake_at(self._retry_held_at)

    def _retry_held_items(self, now: float) -> None:
        if now < self._retry_held_at:
            self._wake_at(self._retry_held_at)
            return
        self._make_rows(self._waiting.add_held)
        if not self.holds_items:
            self._outage.passed(now)  # the outage is over

    def woken(self, now: float) -> None:
        """Continue, because a timer is due or the sink's thread has finished something."""
        if self._wake_time <= now:
            self._wake_time = inf
        self._start_if_standalone()
        if self.holds_items:
            self._retry_held_items(now)
        self.work()

    @abstractmethod
    def work(self) -> None:
        """Process the finished writes, and start the next write or ask for the checkpoint that it needs."""

    @abstractmethod
    def snapshot(self) -> dict[str, Any]:
        """Return the sink's state: how much is written, or else the rows that are not known to be written."""

    @abstractmethod
    def finish(self) -> None:
        """Note that no more items will come."""

    @abstractmethod
    def suspend(self) -> None:
        """Note that the run ends well, but that a resume may bring more items."""

    def fail(self) -> None:
        """Note that the run has failed, and that its state at the failed item is taken next."""
        if self._undoable is not None:
            self._undoable.fail()

    def sync(self) -> None:  # noqa: B027 - only AtOnce needs this
        """Make the rows before the last snapshot durable. From any thread."""

    def committed(self, state: Any) -> None:  # noqa: B027 - only AfterCommit needs this
        """Write the rows of a committed checkpoint. From any thread."""

    def look_soon(self) -> None:  # noqa: B027 - only AtOnce keeps a file open
        """Have the destination check soon whether its file was moved, as by log rotation."""

    def close(self) -> None:
        """Release the destination. The sink's thread is not waited for."""
        if self._is_closed:
            return
        with self._count_lock:
            self._is_closed = True
        try:
            if self.writes_in_thread or self.has_much_work:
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
        """Continue after the sink was restarted because of an error. The restart has kept all rows, but no timer."""
        self._wake_time = inf
        self._wake_at(self._sink.clock.now())

    def tell_later(self, event: str, message: str, level: str) -> None:
        """Have the event loop report an event. From any thread."""
        self._pending_events.append((event, message, level))
        self._wake()

    def report_events(self, tell: Callable[[str, str, str], object]) -> None:
        """Pass the name, message and level of each queued event to `tell`."""
        while self._pending_events:
            tell(*self._pending_events.popleft())

    def may_pass(self, error: BaseException) -> bool:
        """Return whether to try again after this error."""
        return may_pass(error)

    # --- Questions of the engine ---

    def lets_barrier_pass(self, *, ends: bool) -> bool:
        """Return whether a checkpoint's barrier may pass the sink now. With `ends`, it is the run's last barrier."""
        return not self.holds_items and self.rows_allow_barrier(ends=ends)

    @abstractmethod
    def rows_allow_barrier(self, *, ends: bool) -> bool:
        """Return whether the pending rows let such a barrier pass."""

    # Any thread may ask the following.

    @property
    def holds_items(self) -> bool:
        """Whether some items cannot become rows yet, because a server is unreachable. A snapshot would lack them."""
        return bool(self._waiting.held)

    @property
    @abstractmethod
    def is_busy(self) -> bool:
        """Whether something is being written, or would be if the destination were free."""

    @property
    @abstractmethod
    def room_needed(self) -> int | None:
        """How many items the run should keep on their way to the sink: enough for two writes. None if any will do."""

    @property
    def unwritten(self) -> int:
        """How many rows wait, or are being written."""
        return len(self._waiting.rows) + len(self._waiting.held)

    @property
    def has_room(self) -> bool:
        """Whether the sink takes more items."""
        return len(self._waiting.rows) < MAX_WAITING_ROWS and not self.holds_items

    def items_from(self, row: int) -> int:
        """Return how many items the sink has taken from this row on."""
        return max(0, self._waiting.end - row) + len(self._waiting.held)

    def waiting_since(self, began: float) -> float:
        """Return since when a call of the destination, which `began` then, has shown no progress."""
        return began

    def seconds_in_thread(self) -> float:
        """Return for how long the sink's thread has written."""
        return self._thread_seconds + max(0.0, SYSTEM_CLOCK.now() - self.writing_since)

    # --- Writing ---

    def _after_batch(self) -> None:
        """Handle the rows that `take` has just added. `AtOnce` has a shortcut for this."""
        self.work()

    def _write_to_destination(self, pending: Pending) -> Written:
        """Write the `pending` rows. The result says which of them the destination has refused."""
        return checked_answer(self._destination, pending, self._destination.write(pending))

    def _write(self, pending: Pending) -> Written:
        """Write rows, measure the time, and queue the result for `_process_results`. From any thread."""
        began = SYSTEM_CLOCK.now()
        if self.writes_in_thread:
            self.writing_since = began
        try:
            written = self._write_to_destination(pending)
        finally:
            seconds = SYSTEM_CLOCK.now() - began
            if self.writes_in_thread:
                self._thread_seconds += seconds
                self.writing_since = inf
        if self.writes_in_thread:
            self._count_as_written(pending.end)
            if pending.rows:
                self.ended_writes.append((pending.end, seconds, began + seconds))
        self._pending_events.extend(("sink.file_changed", warning, "warning") for warning in written.warnings)
        self._results.append(_WriteResult(pending.end, written, len(pending.rows), seconds))
        return written

    def _count_as_written(self, end: int) -> bool:
        """Count the rows before `end` as written. Return False if the sink is closed: they then count as dropped."""
        with self._count_lock:
            if self._is_closed:
                return False
            self._secured_end = max(self._secured_end, end)
        self._update_holds()
        return True

    def _update_holds(self) -> None:
        """Set `sink.holds`, the number of items that would be lost if the run stopped now."""
        with self._count_lock:
            waiting = self._waiting
            self._sink.holds = max(0, waiting.end - max(waiting.first, self._secured_end)) + len(waiting.held)

    def _process_results(self) -> None:
        """Report queued events, drop the rows that were written, and reject those that the destination refused."""
        self.report_events(self._sink.tell)
        while self._results:
            result = self._results.popleft()
            if result.row_count:
                self._size.note(result.row_count, result.seconds)  # learns the pace, to size the next write
            try:
                self._waiting.written(result.end, result.written.refused)
            finally:
                self._update_holds()

    def _call_and_wait(self, call: Callable[[], T]) -> T:
        """Make a call of the destination, in the sink's thread if that is used, and wait for its result."""
        work = call if self.is_quick else partial(self._call_and_close_again, call)
        return self._thread.submit(work).result() if self.writes_in_thread or self.has_much_work else work()

    def _call_and_close_again(self, call: Callable[[], T]) -> T:
        """Make a call. After `close`, a call such as the last commit connects again, so close once more."""
        try:
            return call()
        finally:
            if self._is_closed:
                self._close()

    def _close(self) -> None:
        self._destination.close()

    def _wake(self) -> None:
        """Have `woken` called soon. From any thread."""
        if self._link is not None:
            self._link.wake()
        else:
            self._wake_at(self._sink.clock.now())

    def _wake_at(self, when: float) -> None:
        """Have `woken` called at `when`, unless an earlier timer is set."""
        if when < self._wake_time:
            self._wake_time = when
            self._sink.wake_at(when)
