"""Nodes whose work is awaited, and nodes that select which input to read."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable
from functools import cached_property, partial
from itertools import groupby, takewhile
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.failures.contained_exits import is_loop_ending, start_task
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, Activity, NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.pending_calls import MOST_ABANDONED, SLOW_SECONDS, Call, CallWatch
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.map import Map, MapAsync
from streamweave_lab.operators.sinks import ForEach

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel

_GRACE_SECONDS = 1.0
"""How long a call that has timed out may clean up before its item leaves."""


class _Slot:
    """An item in flight, or a watermark or barrier that waits until everything before it has left."""

    __slots__ = ("began", "came", "done", "error", "is_timed_out", "item", "mark", "result", "time", "worker")

    began: float

    def __init__(
        self, item: Any, time: float | None, mark: tuple[Channel, Watermark | Barrier] | None = None, came: float = 0.0
    ) -> None:
        self.item, self.time, self.mark, self.came = item, time, mark, came
        self.result: Any = None
        self.error: BaseException | None = None
        self.done, self.is_timed_out = mark is not None, False
        self.worker: asyncio.Task[Any] | None = None
        """The task that awaits its call now."""

    def suspects(self) -> list[Any]:
        return [self.item]


class AsyncRunner(NodeRunner):
    """Runs a node whose `work` is awaited, for at most `concurrency` items at once. As many again wait.

    After a barrier nothing is taken in until everything before it is done. Only at a checkpoint does a node without
    state begin new calls meanwhile, so that frequent checkpoints do not empty its slots. Their results wait.
    """

    def __init__(self, core: Turns, index: int, node: Node) -> None:
        super().__init__(core, index, node)
        self.slots: deque[_Slot] = deque()
        """In order of arrival: everything that was taken in and has not been sent."""
        self.todo: deque[_Slot] = deque()
        self.in_flight = 0
        self.slot_count, self.bound = node.concurrency, 2 * node.concurrency
        self.closing = self._cancelled = False
        self._calls_done = self._light_marks = 0
        """The latter counts the watermarks in `slots` that take no room."""
        self._before_checkpoint: set[_Slot] | None = None
        """While calls go on behind the barrier of a checkpoint: what was in `slots` when it came."""
        self._finished_early: list[_Slot] = []
        """Unordered results that wait for that barrier."""
        self._received_before = 0
        self._in_use = 0
        """The slots that count as in use since `_work_since`."""
        self._work_since = 0.0
        self.process = self.hand_out
        self._finished_slots: list[_Slot] = []
        self._sleeping: deque[asyncio.Future[None]] = deque()
        self.workers: list[asyncio.Task[None]] = []
        self.calls = CallWatch(core, self, self._calls_under_way, self._time_out)

    def assess(self) -> Activity:
        """Return BUSY while something is in flight, BLOCKED while results wait for room."""
        with_workers = bool(self.in_flight or self.todo)
        if with_workers and not self.finished and not self._can_step():
            activity = BUSY if self.has_room() else BLOCKED
        else:
            activity = super().assess()
        in_use = self.slots_used if activity is BUSY else 0
        if in_use != self._in_use:
            self.account_work(self.core.clock.now())
            self._in_use = in_use
        return activity

    @property
    def slots_used(self) -> int:
        """How many slots have an item. All count if results that wait for an earlier one keep new items out."""
        used = self.in_flight + len(self.todo)
        return self.slot_count if used >= self.slot_count or (used and self.room() <= 0) else used

    @property
    def unfinished(self) -> int:
        """Items in calls, or waiting for a slot."""
        return self.in_flight + len(self.todo)

    @property
    def done(self) -> int:
        """Calls that have ended."""
        return self._calls_done

    def latency(self, each: float | None) -> float | None:
        """Return how long a call takes."""
        return None if each is None else each * self.slot_count

    def under_way(self, since: float) -> int:
        """Return how many items in `slots` came from `since` on."""
        overdue = takewhile(lambda slot: slot.came < since, self.slots)
        return len(self.slots) - self._light_marks - sum(slot.mark is None for slot in overdue)

    def account_work(self, now: float) -> None:
        """Account for the time in which the workers had items, by the share of the slots that were in use.

        Time in which the run is paused or results have no room does not count.
        """
        self.run_seconds, self._work_since = self.run_seconds + self._worked(now), now

    def seconds_run(self, now: float) -> float:
        """Return the seconds in which the node or its workers were busy. From any thread."""
        return super().seconds_run(now) + self._worked(now)

    def _worked(self, now: float) -> float:
        return 0.0 if self.core.paused else max(0.0, now - self._work_since) * self._in_use / self.slot_count

    def can_run(self) -> bool:
        """Return whether a result can leave or an item can be taken in."""
        if any(channel.waiting for channel in self.out_channels):
            return self._some_wait_can_end()
        return not self.ended and (self.finished or (self._can_step() and self.has_room()))

    def _can_step(self) -> bool:
        return self._can_flush() or (self.room() > 0 and not self.closing and super().has_input())

    def has_input(self) -> bool:
        """Return whether a result can leave or an item can be taken in."""
        return self._can_step()

    @property
    def holds(self) -> int:
        """Items in flight or waiting for a worker, and results that wait for room."""
        return self.in_slots() + super().holds

    def in_slots(self) -> int:
        """Return how many items were taken in and neither left nor wait for room. From any thread."""
        sink = "out" not in self.outs
        return sum(slot.mark is None and not (sink and slot.done and slot.error is None) for slot in tuple(self.slots))

    def step(self) -> int:
        """Send the results that are there, or else take in as many items as may be in flight."""
        if self._in_use:  # the time of this turn is counted separately
            self.account_work(self.core.turn_began)
            self._in_use = 0
        if self.finished or any(channel.waiting for channel in self.out_channels):
            return super().step()
        if self._can_flush():
            self._flush()
            return 0
        self.limit = self.room()
        return super().step()

    def room(self) -> int:
        """Return how many more items may be taken in."""
        return self.bound - len(self.slots) + self._light_marks

    def hand_out(self, port: str, batch: Batch) -> None:
        """Give the items to the workers."""
        if not self.workers:
            for _ in range(self.node.concurrency):
                self._start_worker()
        times = batch.times or [None] * len(batch.items)  # type: ignore[list-item]
        now = self.core.clock.now()
        slots = [_Slot(item, time, None, now) for item, time in zip(batch.items, times, strict=True)]
        self.slots.extend(slots)
        self.todo.extend(slots)
        self._wake(len(slots))

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Pass a watermark or barrier on when everything before it has left."""
        if not self.slots:
            super().mark(channel, mark)
            return
        if isinstance(mark, Barrier) and self._may_go_on_behind(mark):
            self._before_checkpoint, self._received_before = set(self.slots), channel.received
        elif isinstance(mark, Barrier):
            self.closing = True
        self._append_mark(_Slot(None, None, (channel, mark)))

    def _may_go_on_behind(self, barrier: Barrier) -> bool:
        if barrier.last or barrier.config is not None or self.core.batch_size is not None:
            return False
        return len(self.ins) == 1 and type(self.node) in (Map, MapAsync, ForEach)  # subclasses may have state

    @property
    def taken_behind_barrier(self) -> int:
        """Items that were taken in after the barrier of a checkpoint, which has not passed yet."""
        return 0 if self._before_checkpoint is None else self.ins[0].received - self._received_before

    def _append_mark(self, slot: _Slot) -> None:
        """Add a mark to `slots`, in the place of a watermark that it makes needless."""
        if self._is_light(slot):
            if self.slots and self._is_light(last := self.slots[-1]) and last.mark[0] is slot.mark[0]:  # type: ignore[index]  # both are marks
                self.slots.pop()
            else:
                self._light_marks += 1
        self.slots.append(slot)

    def _is_light(self, slot: _Slot) -> bool:
        """Return whether this is a watermark that takes no room.

        By a default edge a slow node gets its items one by one, each with a watermark.
        """
        mark = slot.mark and slot.mark[1]
        return type(mark) is Watermark and mark.time is not None and self._gets_few

    @cached_property
    def _gets_few(self) -> bool:
        return self.core.batch_size is None and not all(channel.is_sized for channel in self.ins)

    def wake(self) -> None:
        """Start waiting work again after a pause."""
        self._wake(len(self._sleeping))

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Restart the logic, and start the work that has waited while it was closed."""
        super().begin_again(kept)
        self.wake()

    def cancel(self) -> None:
        """End the workers. What they had in flight still counts in `holds`."""
        super().cancel()
        self._cancelled = True
        self.calls.stop()
        workers, self.workers = self.workers, []  # the traceback of an ended task's error keeps the run alive
        self.core.clean_ups.end(self.node.name, workers)

    def _start_worker(self) -> None:
        worker = start_task(self.core, self.node.name, self._work(), self.node.name)
        worker.add_done_callback(self._worker_ended)
        self.workers.append(worker)

    async def _work(self) -> None:
        work, todo, calls, now = self.node.work, self.todo, self.calls, self.core.clock.now
        loop = asyncio.get_running_loop()
        worker: Any = asyncio.current_task()
        self.core.clean_ups.begin_task(self.node.name)
        while not self._cancelled:
            while not todo or self.core.paused or self.reopening is not None:
                sleeper = loop.create_future()
                self._sleeping.append(sleeper)
                await sleeper
            slot = todo.popleft()
            self.in_flight += 1
            slot.began, slot.worker = now(), worker
            result: Any = None
            failure: BaseException | None = None
            if calls.timer is None:
                calls.look_later()
            try:
                result = await work(slot.item)
            except asyncio.CancelledError as error:
                if self._cancelled:
                    raise
                if worker.cancelling() > slot.is_timed_out and is_loop_ending():
                    self.core.fail_cancelled(self.node.name, error, loop_is_closing=True)
                    raise
                failure = error if slot.is_timed_out else RuntimeError("the work on this item cancelled itself")
            except KeyboardInterrupt as error:
                self.core.fail(self.node.name, error, slot.item)
                raise
            except BaseException as error:
                if issubclass(type(error), GeneratorExit) and not _is_running(loop):
                    raise  # the loop has ended, and this coroutine is being closed
                self._report_if_ended(error)
                failure = error
            if slot.is_timed_out:
                self._leave_after_timeout(slot, worker, failure)
                return
            slot.result, slot.error = result, failure
            result = failure = None  # a sleeping worker must not keep them
            self._end_call(slot)

    def _end_call(self, slot: _Slot) -> None:
        self.in_flight -= 1
        self._calls_done += 1
        slot.done, slot.worker = True, None
        self._finished_slots.append(slot)
        self.core.mark_changed(self.bit)
        if self.core.clock.now() - slot.began > SLOW_SECONDS:
            self.calls.slow_call_ended(slot.began)

    def _calls_under_way(self) -> Iterable[Call]:
        return (slot for slot in tuple(self.slots) if slot.worker is not None)

    def _time_out(self, slot: Any) -> None:
        """Cancel a call. It has a moment to clean up before the next one takes its place."""
        slot.worker.cancel()
        self.core.host.call_at(self.core.clock.now() + _GRACE_SECONDS, partial(self._abandon, slot))

    def _abandon(self, slot: _Slot) -> None:
        """Go on without a call that ignores its cancellation."""
        if not slot.done and len(self.workers) < self.slot_count + MOST_ABANDONED:
            self._give_up(slot, None)

    def _leave_after_timeout(self, slot: _Slot, worker: asyncio.Task[None], failure: BaseException | None) -> None:
        if worker in self.workers:
            self.workers.remove(worker)
        if not slot.done:
            self._give_up(slot, failure)

    def _give_up(self, slot: _Slot, failure: BaseException | None) -> None:
        """Fail an item that has timed out, and replace its worker. The traceback of `failure` shows where it waited."""
        if not self._cancelled:
            slot.error = self.node._timeout_error()
            slot.error.__cause__ = failure
            self._end_call(slot)
            self._start_worker()

    def _report_if_ended(self, error: BaseException) -> None:
        """Report the error of a cancelled call, whose item cannot leave by the port `error` any more."""
        if self._cancelled:
            self.core.clean_ups.failed(self.node.name, error)

    def _worker_ended(self, worker: asyncio.Task[None]) -> None:
        """Fail the run if an error ended a worker. Otherwise the run would wait for its item for ever."""
        if not worker.cancelled() and (error := worker.exception()) is not None:
            self.core.fail(self.node.name, error)

    def _can_flush(self) -> bool:
        if not self.slots:
            return False
        return self.slots[0].done or (not self.node.ordered and bool(self._finished_slots))

    def _flush(self) -> None:
        """Send finished results: in order up to the first that is not done, or all of them."""
        ready: list[_Slot] = []
        slots = self.slots
        if self.node.ordered:
            while slots and slots[0].done and slots[0].mark is None:
                ready.append(slots.popleft())
        else:
            ready = self._finished_slots
            if (before := self._before_checkpoint) is not None:
                self._finished_early += [slot for slot in ready if slot not in before]
                ready = [slot for slot in ready if slot in before]
            gone = set(map(id, ready))
            self.slots = slots = deque(slot for slot in slots if id(slot) not in gone)
            if self._light_marks > 1:
                slots = self._merge_marks()
        self._finished_slots = []
        self._send(ready)
        while slots and (waiting := slots[0].mark) is not None:
            self._light_marks -= self._is_light(slots.popleft())
            self.marking = True
            try:
                super().mark(*waiting)
            finally:
                if isinstance(waiting[1], Barrier):
                    self._barrier_has_passed()
            self.marking = False

    def _barrier_has_passed(self) -> None:
        self.closing = any(isinstance(slot.mark[1], Barrier) for slot in self.slots if slot.mark)
        self._before_checkpoint, self._finished_slots, self._finished_early = None, self._finished_early, []

    def _merge_marks(self) -> deque[_Slot]:
        """Merge the watermarks between which no items are left, and return the new `slots`."""
        before, self.slots, self._light_marks = self.slots, deque(), 0
        for slot in before:
            self.slots.append(slot) if slot.mark is None else self._append_mark(slot)
        return self.slots

    def _send(self, ready: list[_Slot]) -> None:
        refused = [slot for slot in ready if slot.error is not None]
        if "out" in self.outs:
            good = [slot for slot in ready if slot.error is None]
            for timed, slots in groupby(good, lambda slot: slot.time is not None):
                results, times = zip(*((slot.result, slot.time) for slot in slots), strict=True)
                self.send("out", list(results), list(times) if timed else None)
        self.taken = len(refused)
        for slot in refused:
            assert slot.error is not None  # noqa: S101 - that is what `refused` means
            self.reject(slot.item, slot.error, slot.time)
            self.taken -= 1

    def _wake(self, workers: int) -> None:
        for _ in range(min(workers, len(self._sleeping))):
            sleeper = self._sleeping.popleft()
            if not sleeper.done():
                sleeper.set_result(None)


def _is_running(loop: asyncio.AbstractEventLoop) -> bool:
    """Return whether `loop` is running in this thread."""
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False


class SelectiveRunner(NodeRunner):
    """Runs a node that selects its input. What it does not accept stays on its edge, and then the sender waits."""

    def wired(self) -> None:
        """Note that all channels are connected."""
        super().wired()
        self._turns = self.ins.copy()
        self._met = 0
        """The epoch of the last barrier that the node has met."""

    def has_input(self) -> bool:
        """Return whether the node would accept an entry now."""
        return self.wakeup_due or any(map(self._would_take, self.ins))

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Take a watermark or barrier, and tell the logic when an input has ended."""
        ends = isinstance(mark, Barrier) and mark.last and not mark.suspend
        others = (other for other in self.ins if other.port == channel.port and other is not channel)
        if ends and all(other.ended for other in others):
            self.node.ended(channel.port)
            self.node.flush()
        super().mark(channel, mark)

    def meet(self, barrier: Barrier) -> None:
        """Pass a barrier on. From now on the node may leave an input waiting again."""
        self._met = barrier.epoch
        super().meet(barrier)

    def _choose(self) -> Channel:
        """Return the acceptable input that was read longest ago, so that none is favoured."""
        channel = next(filter(self._would_take, self._turns))
        self._turns.remove(channel)
        self._turns.append(channel)
        return channel

    def refuses(self, channel: Channel) -> bool:
        """Return whether the node leaves the items of an input waiting."""
        return bool(channel.queue) and not self._must_take() and not self.node.accepts(channel.port)

    def _would_take(self, channel: Channel) -> bool:
        if not channel.queue or channel.held:
            return False
        return not isinstance(channel.queue[0], Batch) or self._must_take() or self.node.accepts(channel.port)

    def _must_take(self) -> bool:
        """Return whether the node must accept everything, because a barrier has to pass or an input has ended."""
        return self._met < self.core.epoch or any(channel.ended for channel in self.ins)
