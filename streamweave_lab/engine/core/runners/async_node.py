"""AsyncRunner: runs a node whose `work(item)` is a coroutine, such as a `MapAsync`, on several items at once.

In its turns the runner takes items from its input, and gives each a `_AsyncSlot` in the queue `slots`. Worker tasks
take slots from `todo` and await the calls. Later turns send the finished results, in their order unless the node is
unordered.

Watermarks (promises about event time) and barriers (checkpoints, configurations, the end) are both called marks. They
must not overtake items, so they wait in `slots` too. After a barrier nothing is taken in until it has passed. The
exception is a checkpoint at a node without state: new calls begin meanwhile, so that frequent checkpoints do not leave
the workers idle, and only their results wait.

A `_AsyncSlot` is an entry of that queue. In the names `slot_count` and `slots_used`, however, a slot is one of the
`concurrency` places for a call.

The base class `NodeRunner` reads the inputs in `step`, gives each batch to `process`, and acts on marks in `mark`. The
scheduler calls `assess` and `can_run` to decide who gets a turn. Admission, which rations the sources, reads
`unfinished`, `done`, `latency` and `under_way`.
"""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import cached_property, partial
from itertools import groupby, takewhile
from math import inf
from typing import Any, cast

from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.channel import Channel, Entry
from streamweave_lab.engine.core.failures.contained_exits import is_loop_ending, start_task
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, Activity, NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.pending_calls import MOST_ABANDONED, SLOW_SECONDS, CallWatch, PendingCall
from streamweave_lab.errors import SetAsideError
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.items.moments import Moments, sampled
from streamweave_lab.graph.items.stopping import Stopper
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.deep_copies.originals import Original, is_mutable
from streamweave_lab.status.incidents.hangs import CallsIn

_GRACE_SECONDS = 1.0
"""How long a call that has timed out may clean up before its item leaves."""


class _AsyncSlot:
    """An item in flight, or a watermark or barrier that waits until everything before it has left."""

    __slots__ = (
        "began",
        "came",
        "channel",
        "done",
        "error",
        "first_came",
        "is_timed_out",
        "item",
        "mark",
        "original",
        "position",
        "read_at",
        "result",
        "time",
        "worker",
    )

    channel: Channel
    """The input that has brought the item."""
    position: int
    """In a Call: how many items have come before it."""
    read_at: float
    """When the item was read."""
    began: float
    """When its call began."""

    def __init__(
        self, item: Any, time: float | None, mark: tuple[Channel, Watermark | Barrier] | None = None, came: float = 0.0
    ) -> None:
        self.item = item
        self.original: Original | None = None
        """The item before its call, where calls are repeated."""
        self.time = time
        self.mark = mark
        """The watermark or barrier with the channel that brought it; None for an item."""
        self.came = came
        """When the item was taken in."""
        self.first_came = came
        """The same, but before all attempts of a Retry."""
        self.result: Any = None
        self.error: BaseException | None = None
        self.done = mark is not None
        self.is_timed_out = False
        self.worker: asyncio.Task[Any] | None = None
        """The task that awaits its call now."""

    def suspects(self) -> list[Any]:
        """Return the items to blame if the call hangs."""
        return [self.item]

    def record_items(self) -> None:
        """Record the item, because its call is about to begin."""
        if type(self.item) not in SCALARS:
            self.original = Original(self.item)


class AsyncRunner(NodeRunner):
    """Runs at most `concurrency` calls at once. As many items again may wait for a worker, or to be sent."""

    overlaps_batches = True

    def __init__(self, core: Turns, index: int, node: Node) -> None:
        super().__init__(core, index, node)
        self.slots: deque[_AsyncSlot] = deque()
        """In order of arrival: everything that was taken in and has not been sent."""
        self.todo: deque[_AsyncSlot] = deque()
        """The slots whose calls have not begun."""
        self.in_flight = 0
        """How many calls are being awaited."""
        self.slot_count = node.concurrency
        self.most_slots = node.concurrency
        """The highest `slot_count` so far. After it was lowered, the node may still have items for so many."""
        self.bound = 2 * node.concurrency
        """The most entries in `slots`."""
        self._waits_for_barrier = False
        """Whether a barrier waits in `slots`, so that nothing more is taken in."""
        self._calls_done = 0
        self._longest_call = 0.0
        """The seconds of the longest call that has ended."""
        self._free_marks = 0
        """How many watermarks in `slots` do not count towards `bound`."""
        self._before_checkpoint: set[_AsyncSlot] | None = None
        """While calls go on behind the barrier of a checkpoint: what was in `slots` when it came."""
        self._finished_early: list[_AsyncSlot] = []
        """Unordered results that wait for that barrier."""
        self._received_before = 0
        """How many items the input had delivered when that barrier came."""
        self._in_use = 0
        """How many workers count as busy since `_work_since`."""
        self._work_since = 0.0
        self.use_logic(self.hand_out)
        self._finished_slots: list[_AsyncSlot] = []
        """Slots whose calls have ended since results were last sent."""
        self._sleeping: deque[asyncio.Future[None]] = deque()
        """A future for each worker that waits for an item."""
        self.workers: list[asyncio.Task[None]] = []
        self._worker_count = 0
        """How many of `workers` take items. The others go on with a call that has timed out."""
        self._keeps_originals = False
        """Whether an item may be needed again after its call has begun, as for a retry or a snapshot."""
        self.calls = CallWatch(core, self, self._calls_under_way, self._time_out)
        """Watches the calls for hangs and timeouts."""

    def assess(self) -> Activity:
        """Return BUSY while something is in flight, BLOCKED while results wait for room."""
        if self.unfinished and not self.finished and not self.has_input():
            activity = BUSY if self.has_room() else BLOCKED
        else:
            activity = super().assess()
        in_use = self._slots_occupied if activity is BUSY else 0
        if in_use != self._in_use:
            self.account_work(self.core.clock.now())
            self._in_use = in_use
        return activity

    @property
    def slots_used(self) -> int:
        """How many workers have an item. All count if results that wait for an earlier one keep new items out."""
        used = self.in_flight + len(self.todo)
        if used >= self.slot_count or (used and self.room() <= 0):
            return self.slot_count
        return used

    @property
    def _slots_occupied(self) -> int:
        """How many workers count as busy in the node's load."""
        return self.slots_used

    @property
    def most_held(self) -> int:
        """The most items that may be in `slots`: those in calls, and as many that wait."""
        return 2 * max(self.node.concurrency, self.most_slots)

    @property
    def unfinished(self) -> int:
        """Items in calls, or waiting for a worker."""
        return self.in_flight + len(self.todo)

    @property
    def done(self) -> int:
        """Calls that have ended."""
        return self._calls_done

    def latency(self, each: float | None) -> float | None:
        """Return how long a call takes, if the node finishes an item every `each` seconds; None until one has left."""
        if each is None or self._calls_done == len(self._finished_slots):
            return None
        # At first `each` is far too high, because it includes the time of calls that have not ended.
        return min(each * self.slot_count * self.items_in_a_call, self._longest_call or inf)

    def under_way(self, since: float) -> int:
        """Return how many items in `slots` were taken in at the time `since` or later."""
        earlier = takewhile(lambda slot: slot.came < since, self.slots)
        return len(self.slots) - self._free_marks - sum(slot.mark is None for slot in earlier)

    def account_work(self, now: float) -> None:
        """Account for the time in which the workers had items, by the share of the workers that were in use.

        Time in which the run is paused or results have no room does not count.
        """
        self.run_seconds = self.run_seconds + self._unaccounted_seconds(now)
        self._work_since = now

    def seconds_run(self, now: float) -> float:
        """Return the seconds in which the node or its workers were busy. From any thread."""
        return super().seconds_run(now) + self._unaccounted_seconds(now)

    def _unaccounted_seconds(self, now: float) -> float:
        """Return the seconds of work that `account_work` has not yet added to `run_seconds`."""
        return 0.0 if self.core.paused else max(0.0, now - self._work_since) * self._in_use / self.slot_count

    def can_run(self) -> bool:
        """Return whether a result can leave or an item can be taken in."""
        if any(channel.waiting for channel in self.out_channels):  # earlier output has found no room yet
            return self._can_flush_waiting()
        # A node is `finished` once it has sent its last barrier, and `ended` once no output waits for room.
        return not self.ended and (self.finished or (self.has_input() and self.has_room()))

    def has_input(self) -> bool:
        """Return whether there are results to send, or input that may be taken in."""
        return self._has_results() or (self.room() > 0 and not self._waits_for_barrier and super().has_input())

    @property
    def holds(self) -> int:
        """Items in flight or waiting for a worker, and results that wait for room."""
        return self.in_slots() + super().holds

    def in_slots(self) -> int:
        """Return how many items in `slots` are still to be handled or sent. Any thread may call this."""
        return sum(slot.mark is None and self._is_owed(slot) for slot in list(self.slots))

    def oldest_in_work(self) -> Moments:
        """Return when the first item in `slots` was read that is still to be handled or sent."""
        owed = (slot.read_at for slot in list(self.slots) if slot.mark is None and self._is_owed(slot))
        first: float | Moments = next(owed, ())
        return first if isinstance(first, tuple) else (first,)  # the slots of a pool have whole batches

    def _is_owed(self, slot: _AsyncSlot) -> bool:
        """Return whether the item of a slot is still to be handled or sent. A sink is done when its call is."""
        return "out" in self.outs or not slot.done or slot.error is not None

    def finish_work(self) -> None:
        """End the calls that are under way. A resume repeats those whose results have not left."""
        self.cancel()

    def in_progress(self) -> Iterator[tuple[Channel, Entry]]:
        """Yield the items whose results have not left, and the watermarks and barriers between them."""
        for slot in list(self.slots):
            if slot.mark is not None:
                yield slot.mark
            elif self._is_owed(slot):
                yield slot.channel, self._batch_of(slot)

    def originals(self) -> dict[int, Any]:
        """Also return the items that were recorded for another attempt."""
        recorded = {id(slot.item): slot.original for slot in self.slots if slot.original and slot.original.is_whole}
        return super().originals() | {key: original.value(is_in_use=True) for key, original in recorded.items()}

    def prepare_capture(self) -> bool:
        """Record the items of further calls. Return False while an earlier call may have changed its item."""
        self._keeps_originals = True
        return super().prepare_capture() and not self._has_unrecorded_calls()

    def _has_unrecorded_calls(self) -> bool:
        """Return whether a call may have changed an item that `originals` lacks, so that it cannot be saved."""
        return any(slot.mark is None and slot.original is None and is_mutable(slot.item) for slot in self.slots)

    @property
    def has_half_done_state(self) -> bool:
        """Whether the node's state may have effects of items that a snapshot would count as not processed."""
        has_state = self.facts.changes_in_place or type(self.node).snapshot is not Node.snapshot
        return has_state and bool(self.slots)

    def _batch_of(self, slot: Any) -> Batch:
        return Batch([slot.item], None if slot.time is None else [slot.time])

    def step(self) -> int:
        """Send the results that are there, or else take in as many items as may be in flight."""
        if self._in_use:  # the time of this turn is counted separately
            self.account_work(self.core.turn_began)
            self._in_use = 0
        if self.finished or any(channel.waiting for channel in self.out_channels):
            return super().step()
        if self._has_results():
            self._send_results()
            return 0
        self.limit = self.room()  # the most items that the base class takes in this turn
        return super().step()

    def time_turn(self, taken: int, seconds: float, now: float) -> None:
        """Do nothing: each call is measured by itself."""

    def room(self) -> int:
        """Return how many more items may be taken in."""
        room = self.bound - len(self.slots) + self._free_marks
        return room if room > 0 else 0  # there may be too many after `concurrency` was lowered

    # Taking in

    def hand_out(self, port: str, batch: Batch) -> None:
        """Give the items to the workers."""
        if not self.workers and "concurrency" not in self.tuning:
            self._allow_calls(self.node.concurrency)  # a user's node may have set it in `opened` or `configure`
        times = batch.times or [None] * len(batch.items)  # type: ignore[list-item]  # None: no event time
        now = self.core.clock.now()
        slots = [_AsyncSlot(item, time, None, now) for item, time in zip(batch.items, times, strict=True)]
        read_at = self.read_at or (now,)
        share = len(read_at) / len(slots)
        for index, slot in enumerate(slots):
            slot.channel = self.reading
            slot.read_at = read_at[int(index * share)]
        self.slots.extend(slots)
        self._give_to_workers(slots)

    def _give_to_workers(self, slots: list[_AsyncSlot]) -> None:
        if self._keeps_originals:
            for slot in slots:
                slot.record_items()
        self.todo.extend(slots)
        self._wake(len(slots))
        if self._worker_count < self.slot_count:
            self._start_workers()

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Pass a watermark or barrier on when everything before it has left."""
        if not self.slots:
            super().mark(channel, mark)
            return
        if isinstance(mark, Barrier) and self._may_work_past(mark):
            self._before_checkpoint = set(self.slots)
            self._received_before = channel.received
        elif isinstance(mark, Barrier):
            self._waits_for_barrier = True
        self._append_mark(_AsyncSlot(None, None, (channel, mark)))

    def _may_work_past(self, barrier: Barrier) -> bool:
        """Return whether new calls may begin while this barrier waits: a checkpoint at a node without state."""
        # `batch_size` is None unless the size of batches is fixed.
        if barrier.last or barrier.config is not None or self.core.batch_size is not None:
            return False
        may_have_state = self.facts.depends_on_order or self.facts.postpones or has_own_code(self.node)
        return len(self.ins) == 1 and not may_have_state

    @property
    def taken_behind_barrier(self) -> Counter[str]:
        """Items that were taken in after the barrier of a checkpoint, which has not passed yet, by edge."""
        later = 0 if self._before_checkpoint is None else self.ins[0].received - self._received_before
        return Counter({self.ins[0].name: later} if later else {})

    def _append_mark(self, slot: _AsyncSlot) -> None:
        """Add a watermark or barrier to `slots`."""
        if self._is_free_mark(slot):
            last = self.slots[-1] if self.slots else None
            # A newer watermark replaces one that came just before it by the same channel.
            if last is not None and self._is_free_mark(last) and last.mark[0] is slot.mark[0]:  # type: ignore[index]  # both are marks
                self.slots.pop()
            else:
                self._free_marks += 1
        self.slots.append(slot)

    def _is_free_mark(self, slot: _AsyncSlot) -> bool:
        """Return whether this is a watermark that does not count towards `bound`.

        A slow node may get its items one by one, each with a watermark. Those must not take half of its room.
        """
        mark = None if slot.mark is None else slot.mark[1]
        return type(mark) is Watermark and mark.time is not None and self._has_rationed_input

    @cached_property
    def _has_rationed_input(self) -> bool:
        """Whether admission rations the node's input: batches adapt, and some input has no capacity of its own."""
        return self.core.batch_size is None and not all(channel.is_sized for channel in self.ins)

    # Tuning

    def tuned(self, changes: Arguments) -> None:
        """Follow the node's new `concurrency` and `timeout`. Only the timeout affects calls under way."""
        if "timeout" in changes:
            self.calls.change_timeout(changes["timeout"])
        if "concurrency" in changes:
            self._allow_calls(self.node.concurrency)

    def _allow_calls(self, concurrency: int) -> None:
        """Have so many calls at once from now on. A worker that is not needed any more ends after its call."""
        if concurrency == self.slot_count:
            return
        self.account_work(self.core.clock.now())
        self.core.admission.slots_changed(self, concurrency / self.slot_count, self.in_flight)
        self.slot_count = concurrency
        self.most_slots = max(self.most_slots, concurrency)
        self._in_use = min(self._in_use, concurrency)
        self.bound = 2 * concurrency
        self._wake(len(self._sleeping))
        self._start_workers()

    # The worker tasks

    def wake(self) -> None:
        """Start waiting work again after a pause."""
        self._wake(len(self._sleeping))

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Restart the node, and start the work that has waited while it was closed."""
        super().begin_again(kept)
        self.wake()

    def cancel(self) -> None:
        """End the workers. What they had in flight still counts in `holds`."""
        super().cancel()
        self.is_cancelled = True
        self.calls.stop()
        workers, self.workers = self.workers, []  # the traceback of an ended task's error keeps the run alive
        self.core.clean_ups.end(self.node.name, workers)

    def _start_workers(self) -> None:
        """Start a worker for each item that waits, as far as `concurrency` allows."""
        for _ in range(min(self.slot_count - self._worker_count, len(self.todo))):
            self._worker_count += 1
            worker = start_task(self.core, self.node.name, self._work(), self.node.name)
            worker.add_done_callback(self._worker_ended)
            self.workers.append(worker)

    def _function(self) -> Callable[[Any], Awaitable[Any]]:
        """Return what a worker calls with the item of a slot."""
        return self.node.work

    async def _work(self) -> None:
        """Be one worker: await the call for one slot after the other. A worker whose call times out ends."""
        work, todo, calls, now = self._function(), self.todo, self.calls, self.core.clock.now
        loop = asyncio.get_running_loop()
        worker: Any = asyncio.current_task()
        self.core.clean_ups.begin_task(self.node.name)
        while not self.is_cancelled:
            if self._worker_count > self.slot_count:  # `concurrency` was lowered
                self._worker_count -= 1
                self.workers.remove(worker)
                return
            # `reopening` is set while the node is closed for a restart.
            if not todo or self.core.paused or self.reopening is not None:
                sleeper = loop.create_future()
                self._sleeping.append(sleeper)
                await sleeper
                continue
            slot = todo.popleft()
            self.in_flight += 1
            slot.began = now()
            slot.worker = worker
            result: Any = None
            failure: BaseException | None = None
            if calls.timer is None:
                calls.start_timer()
            try:
                result = await work(slot.item)
            except asyncio.CancelledError as error:
                if self.is_cancelled:
                    raise
                own_cancellations = 1 if slot.is_timed_out else 0
                # A timeout cancels the worker once. Any further cancellation has come from elsewhere.
                if worker.cancelling() > own_cancellations and is_loop_ending():
                    self.core.fail_cancelled(self.node.name, error, loop_is_closing=True)
                    raise
                failure = error if slot.is_timed_out else RuntimeError("the work on this item cancelled itself")
            except KeyboardInterrupt as error:
                if error is Stopper.interrupt and self.stopper.stops_for(slot.item, error, slot.time, is_inside=False):
                    return  # the item stays in `slots`
                self.core.fail(self.node.name, error, slot.item)
                raise
            except BaseException as error:
                if issubclass(type(error), GeneratorExit) and asyncio._get_running_loop() is not loop:
                    raise  # the loop has ended, and this coroutine is being closed
                self._report_if_ended(error)
                failure = error
            if slot.is_timed_out:
                self._leave_after_timeout(slot, worker, failure)
                return
            slot.result = result
            slot.error = failure
            result = failure = None  # a sleeping worker must not keep them
            self._end_call(slot)

    def _end_call(self, slot: _AsyncSlot) -> None:
        self.in_flight -= 1
        self._calls_done += 1
        slot.done = True
        slot.worker = None
        self._finished_slots.append(slot)
        self.core.mark_changed(self.bit)
        now = self.core.clock.now()
        seconds = now - slot.began
        self.timing.called(1, seconds, now)
        if self.timing.is_sink and slot.error is None:
            self.timing.left(1, (slot.read_at,), slot.came, now)
        if seconds > self._longest_call:
            self._longest_call = seconds
        if seconds > SLOW_SECONDS:
            self.calls.slow_call_ended(slot)

    def _calls_under_way(self) -> Iterable[PendingCall]:
        return (slot for slot in list(self.slots) if slot.worker is not None)

    def calls_in(self, call: Any) -> CallsIn:
        """Return where a call under way runs."""
        return "coroutines"

    def _time_out(self, slot: Any, error: BaseException) -> None:
        """Cancel a call. It has a moment to clean up before the next one takes its place."""
        is_first_time = slot.error is None
        slot.error = error
        if is_first_time and self.calls_in(slot) == "coroutines":  # a thread cannot be cancelled
            slot.worker.cancel()
            self.core.host.call_at(self.core.clock.now() + _GRACE_SECONDS, partial(self._abandon, slot))
        else:
            self._abandon(slot)

    def _abandon(self, slot: _AsyncSlot) -> None:
        """Go on without a call that ignores its cancellation, unless too many such calls are still running."""
        has_room = len(self.workers) < self._worker_count + MOST_ABANDONED
        if not slot.done and (has_room or isinstance(slot.error, SetAsideError)):
            self._give_up(slot, None)

    def _leave_after_timeout(self, slot: _AsyncSlot, worker: asyncio.Task[None], failure: BaseException | None) -> None:
        """Remove a worker whose call has timed out, and fail its item unless `_abandon` has done that."""
        if worker in self.workers:
            self.workers.remove(worker)
        if not slot.done:
            self._give_up(slot, failure)

    def _give_up(self, slot: _AsyncSlot, failure: BaseException | None) -> None:
        """Fail an item that has timed out, and replace its worker. The traceback of `failure` shows where it waited."""
        if not self.is_cancelled:
            cast("BaseException", slot.error).__cause__ = failure
            self._end_call(slot)
            self._worker_count -= 1
            self._start_workers()

    def _report_if_ended(self, error: BaseException) -> None:
        """Report the error of a cancelled call, whose item cannot leave by the port `error` any more."""
        if self.is_cancelled:
            self.core.clean_ups.failed(self.node.name, error)

    def _worker_ended(self, worker: asyncio.Task[None]) -> None:
        """Fail the run if an error ended a worker. Otherwise the run would wait for its item for ever."""
        if not worker.cancelled() and (error := worker.exception()) is not None:
            self.core.fail(self.node.name, error)

    # Sending results

    def _has_results(self) -> bool:
        """Return whether a result or a mark can leave."""
        if not self.slots:
            return False
        return self.slots[0].done or (not self.node.ordered and bool(self._finished_slots))

    def _send_results(self) -> None:
        """Send finished results: in order up to the first that is not done, or all of them."""
        ready: list[_AsyncSlot] = []
        slots = self.slots
        if self.node.ordered:
            while slots and slots[0].done and slots[0].mark is None:
                ready.append(slots.popleft())
        else:
            ready = self._finished_slots
            if (before := self._before_checkpoint) is not None:
                self._finished_early += [slot for slot in ready if slot not in before]
                ready = [slot for slot in ready if slot in before]
            ready_ids = set(map(id, ready))
            self.slots = slots = deque(slot for slot in slots if id(slot) not in ready_ids)
            if self._free_marks > 1:
                slots = self._merge_marks()
        self._finished_slots = []
        self._send(ready)
        while slots and (waiting := slots[0].mark) is not None:
            if self._is_free_mark(slots.popleft()):
                self._free_marks -= 1
            self.marking = True  # tells the base class that a failure now must end the run
            try:
                super().mark(*waiting)
            finally:
                if isinstance(waiting[1], Barrier):
                    self._barrier_has_passed()
            self.marking = False

    def _barrier_has_passed(self) -> None:
        """Take items in again unless another barrier waits, and release the results that were held back for it."""
        self._waits_for_barrier = any(isinstance(slot.mark[1], Barrier) for slot in self.slots if slot.mark)
        self._before_checkpoint = None
        self._finished_slots = self._finished_early
        self._finished_early = []

    def _merge_marks(self) -> deque[_AsyncSlot]:
        """Merge the watermarks between which no items are left, and return the new `slots`."""
        before = self.slots
        self.slots = deque()
        self._free_marks = 0
        for slot in before:
            if slot.mark is None:
                self.slots.append(slot)
            else:
                self._append_mark(slot)
        return self.slots

    def _send(self, ready: list[_AsyncSlot]) -> None:
        """Send the results of these slots, and reject the items whose calls have failed."""
        refused = [slot for slot in ready if slot.error is not None]
        if refused and self.stopper.stops_at_errors:
            first = refused[0]
            index = ready.index(first)
            self.slots.extendleft(reversed(ready[index:]))
            self.stopper.stops_for(first.item, cast("BaseException", first.error), first.time, is_inside=False)
            ready, refused = ready[:index], []
        if "out" in self.outs:
            good = [slot for slot in ready if slot.error is None]
            for timed, slots in groupby(good, lambda slot: slot.time is not None):
                rows = [(slot.result, slot.time, slot.read_at, slot.first_came) for slot in slots]
                results, times, read_at, came = zip(*rows, strict=True)
                self.leaving((len(rows), sampled(read_at), sum(came) / len(rows)))
                self.send("out", list(results), list(times) if timed else None)
        self.taken = len(refused)  # if a rejection fails the run, these count as lost
        for slot in refused:
            assert slot.error is not None  # noqa: S101 - that is what `refused` means
            self.read_at = (slot.read_at,)
            self.reject(slot.item, slot.error, slot.time)
            self.taken -= 1

    def _wake(self, workers: int) -> None:
        """Wake so many sleeping workers."""
        for _ in range(min(workers, len(self._sleeping))):
            sleeper = self._sleeping.popleft()
            if not sleeper.done():
                sleeper.set_result(None)
