"""WorkersRunner: runs a `Map` with `workers=`, whose function is called in threads or processes.

The runner lives on the event loop. Each batch that it takes in gets a `_PoolSlot`. Waiting slots are packed into a
`WorkBatch` of about `BATCH_SECONDS` of work for the least busy worker. The results are unpacked into the slots again,
and the base class sends them on in order. It also makes watermarks and barriers (checkpoints, the end) wait for the
slots before them.

From the base class come `slots` (everything inside the node, in order), `todo` (the slots that no worker has yet),
`in_flight` (how many batches are with workers), `_calls_done` (how many items the workers have finished) and `calls`,
which watches `_calls_under_way` for timeouts and calls `_time_out`. `core.mark_changed(self.bit)` tells the scheduler
that this node may have work. A `WorkerQueue` stands for one worker, with the batches that it was given.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable
from itertools import chain
from typing import Any

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.pending_calls import MOST_ABANDONED, SLOW_SECONDS, PendingCall
from streamweave_lab.engine.core.runners.pool import (
    BATCHES_PER_WORKER,
    ProcessQueue,
    WorkBatch,
    WorkerListener,
    WorkerQueue,
)
from streamweave_lab.engine.core.runners.pool_process import WorkerFunction
from streamweave_lab.errors import SetAsideError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.moments import Moments
from streamweave_lab.graph.on_columns import items_at, times_of_results
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.status.incidents.hangs import CallsIn

BATCH_SECONDS = 0.01
"""Seconds of work in a batch: much more than the cost of sending one, and soon done."""
LARGEST_WORK_BATCH = 1024
_MOST_SLOTS = 4096
"""The most batches and watermarks that may be inside the node."""
_SECONDS_BETWEEN_LOSSES = 1.0
"""The least time between two reports of lost processes."""


class _PoolSlot:
    """A batch that was taken in, and its results. Several small ones are sent to a worker together."""

    __slots__ = ("batch", "came", "channel", "done", "error", "failed", "mark", "original", "out", "read_at")

    def __init__(self, batch: Batch, channel: Channel, came: float, read_at: Moments) -> None:
        self.batch = batch
        self.read_at = read_at
        self.channel = channel
        self.came = came
        """When the batch was taken in."""
        self.done = False
        self.mark = self.error = self.original = None  # the base class reads these of every slot
        self.out: list[Any] = []
        self.failed: list[tuple[int, BaseException]] = []
        """The index and the error of each item that failed."""


class WorkersRunner(AsyncRunner):
    """Sends the batches of a node to workers.

    The node holds at most twice `BATCHES_PER_WORKER` batches for each worker. The worker has up to half of them; the
    others wait for it, or are done and wait to leave.
    """

    def __init__(self, core: Turns, index: int, node: Any) -> None:
        super().__init__(core, index, node)
        # This marks the node as needing an event loop. It is the run's copy, so the user's node stays as it is.
        node.awaits = True
        self.map = node
        self.worker_count, self.has_processes = self._pool()
        self.slot_count = (
            self.worker_count
        )  # for the engine: how many calls there are at once; unrelated to `_PoolSlot`
        node.concurrency = BATCHES_PER_WORKER * self.worker_count * LARGEST_WORK_BATCH
        self.queues: list[WorkerQueue] = []
        self.work_batch_size = 1
        """Items in a batch: as many as take BATCH_SECONDS."""
        self.items_inside = 0
        """Items taken in and not sent on."""
        self._batches_at_once = BATCHES_PER_WORKER if self.calls.timeout is None else 1
        """How many batches a worker gets at once. With a timeout it gets a single item, so that only that one fails."""
        self._abandoned: set[WorkerQueue] = set()
        """Workers that have timed out or were set aside, and have not ended."""
        self._handed_out = 0
        """How many items were taken in so far."""
        self._program: WorkerFunction | None = None
        """The node's function, wrapped for the workers."""
        self._loss_reported_at: float | None = None
        """When a lost process was last reported."""
        self._is_closing = False
        """Whether the workers were told to end."""

    def room(self) -> int:
        """Return how many more items may be taken in."""
        if len(self.slots) >= _MOST_SLOTS:
            return 0
        capacity = 2 * BATCHES_PER_WORKER * self.worker_count * self.work_batch_size
        return min(self.work_batch_size, capacity - self.items_inside)

    def in_slots(self) -> int:
        """Return how many items were taken in and not sent on. From any thread."""
        return self.items_inside

    @property
    def unfinished(self) -> int:
        """Items that are with a worker, or wait for one."""
        return self._handed_out - self._calls_done

    def under_way(self, since: float) -> int:
        """Return how many items were taken in and have not left. All will leave by themselves, so `since` is unused."""
        return self.items_inside

    def can_run(self) -> bool:
        """Return whether a result can leave, an item can be taken in, or the last worker has ended."""
        if self._is_closing and self.queues:
            return False
        return super().can_run()

    def hand_out(self, port: str, batch: Batch) -> None:
        """Give the items to the workers."""
        if not self.queues:
            for _ in range(self.worker_count):
                self._start_worker()
        if self._program is None or self._program.function is not self.map.logic:  # a new configuration rebinds it
            self._program = WorkerFunction(self.map.logic, self.has_processes)
        slot: Any = _PoolSlot(batch, self.reading, self.core.clock.now(), self.read_at)
        self.slots.append(slot)
        self.todo.append(slot)
        self.items_inside += len(batch.items)
        self._handed_out += len(batch.items)
        self._dispatch()

    @property
    def shows_items_to_user(self) -> bool:
        """Whether the function gets the items themselves. A process gets copies, and so does a table."""
        return not (self.has_processes or self.facts.takes_tables)

    def wake(self) -> None:
        """Start waiting work again after a pause."""
        self._dispatch()

    def cancel(self) -> None:
        """End the workers that are left. The items that they had still count as held by the node."""
        super().cancel()
        for queue in self.queues:
            queue.kill()
        for queue in self.queues:
            queue.await_death()
        self.queues = []

    # --- Called for the workers, on the event loop ---

    def on_batch_done(self, queue: WorkerQueue, work: WorkBatch) -> None:
        """Take the results of a batch."""
        if work not in queue.batches:  # it was taken from the worker
            return
        queue.batches.remove(work)
        if work.seconds is not None and self.calls.timeout is None:
            self.work_batch_size = self._fitting_size(len(work.items), work.seconds)
        self._end_batch(work)

    def on_process_lost(self, message: str) -> None:
        """Count a worker process that died and was replaced, and report at most one each second."""
        self.map.workers_lost += 1
        now = self.core.clock.now()
        if self._loss_reported_at is None or now - self._loss_reported_at >= _SECONDS_BETWEEN_LOSSES:
            self._loss_reported_at = now
            text = f"{message} ({self.map.workers_lost} lost so far)"
            self.core.report("node.worker_lost", text, level="warning", node=self.node.name)

    def on_worker_failed(self, error: BaseException) -> None:
        """Fail the run, because a worker cannot do the work at all."""
        self.core.fail(self.node.name, error)

    def on_worker_ended(self, queue: WorkerQueue) -> None:
        """Note that a worker has ended."""
        self._abandoned.discard(queue)
        if queue in self.queues:
            self.queues.remove(queue)
            self.core.mark_changed(self.bit)

    # --- Private ---

    def _pool(self) -> tuple[int, bool]:
        """Return how many workers there are, and whether they are processes."""
        return self.map.workers, self.map.on == "processes"

    def _fitting_size(self, items: int, seconds: float) -> int:
        """Return the size of the next batches, after so many items took so long. It at most doubles."""
        fits = int(BATCH_SECONDS * items / seconds) if seconds > 0 else LARGEST_WORK_BATCH
        return max(1, min(LARGEST_WORK_BATCH, fits, self.work_batch_size * 2))

    def _new_worker(self, owner: WorkerListener) -> WorkerQueue:
        return (ProcessQueue if self.has_processes else WorkerQueue)(self.node.name, owner)

    def _items_of(self, slots: list[Any]) -> Any:
        return [*chain.from_iterable(slot.batch.items for slot in slots)]

    def _start_worker(self) -> WorkerQueue:
        queue = self._new_worker(_OnLoop(self, asyncio.get_running_loop()))
        self.queues.append(queue)
        queue.start()
        return queue

    def _end_batch(self, work: WorkBatch) -> None:
        """Put the results of a batch into its slots, and give the workers new work."""
        self.in_flight -= 1
        self._calls_done += len(work.items)
        _unpack(work)
        self._dispatch()
        self.core.mark_changed(self.bit)
        now = self.core.clock.now()
        for seconds in work.durations:
            self.timing.called(1, seconds, now)
        if not work.durations:
            self.timing.called(len(work.items), work.seconds or now - work.began, now)
        if now - work.began > SLOW_SECONDS:
            self.calls.slow_call_ended(work, len(work.items))

    def _calls_under_way(self) -> Iterable[PendingCall]:
        current = (queue.current for queue in list(self.queues))
        return sorted((work for work in current if work is not None), key=lambda work: work.began)

    def calls_in(self, call: Any) -> CallsIn:
        """Return where the calls run."""
        return "processes" if self.has_processes else "threads"

    def _time_out(self, work: WorkBatch, error: BaseException) -> None:
        """Fail the items that may be in a call, and have a new worker take over the others."""
        queue = next((queue for queue in self.queues if queue.current is work), None)
        has_room = len(self._abandoned) < MOST_ABANDONED or isinstance(error, SetAsideError)
        if queue is None or not has_room:
            return
        rest = work.cut_off(error)
        self._abandon_worker(queue)
        position = queue.batches.index(work)  # the reports of earlier batches may still be on their way
        later = [each.fresh() for each in queue.batches[position + 1 :]]
        del queue.batches[position:]
        is_finished = rest.finished == len(rest.items)
        successor = self._start_worker()
        if not is_finished:
            self._give(successor, rest)
        for each in later:
            self._give(successor, each)
        if is_finished:
            rest.began = work.began
            rest.is_timed_out = True
            self._end_batch(rest)
        else:
            self.calls.slow_call_ended(work)

    def _abandon_worker(self, queue: WorkerQueue) -> None:
        queue.kill()
        self.queues.remove(queue)
        self._abandoned.add(queue)

    def _give(self, queue: WorkerQueue, work: WorkBatch) -> None:
        queue.batches.append(work)
        queue.give(work)

    def _dispatch(self) -> None:
        """Give waiting slots to the workers that have room for a batch."""
        while self.todo and not self.core.paused and not self.is_cancelled:
            queue = min(self.queues, key=lambda queue: len(queue.batches))
            if len(queue.batches) >= self._batches_at_once:
                return
            self.in_flight += 1
            self._give(queue, self._pack_batch())
            if self.calls.timer is None:
                self.calls.start_timer()

    def _pack_batch(self) -> WorkBatch:
        """Take as many waiting slots as fit into one batch for a worker."""
        assert self._program is not None  # noqa: S101 - made before there was anything to do
        todo: deque[Any] = self.todo
        slots = [todo.popleft()]
        room = self.work_batch_size - len(slots[0].batch)
        while todo and len(todo[0].batch) <= room:
            slots.append(todo.popleft())
            room -= len(slots[-1].batch)
        return WorkBatch(self._program, slots, self._items_of(slots))

    def _send(self, ready: list[Any]) -> None:
        """Send the results of these slots, and reject the items that have failed."""
        # `taken` counts the items that would be lost if the run failed at this point.
        self.taken = sum(len(slot.batch.items) for slot in ready)
        self.items_inside -= self.taken
        for number, slot in enumerate(ready):
            batch = slot.batch
            if slot.failed and self.stopper.stops_at_errors:
                self._stop_in(ready[number:])
                return
            self.leaving((len(batch.items), slot.read_at, slot.came))
            self.send("out", slot.out, times_of_results(slot.out, batch.times, dict(slot.failed)))
            self.taken -= len(slot.out)
            for (index, error), item in zip(slot.failed, items_at(batch.items, dict(slot.failed)), strict=True):
                self.reject(item, error, None if batch.times is None else batch.times[index])
                self.taken -= 1

    def _stop_in(self, slots: list[Any]) -> None:
        """Send the results before the first failed item of the first slot, and keep all other items for a resume."""
        first = slots[0]
        index, error = first.failed[0]
        done, first.batch = first.batch.split(index)
        self.send("out", first.out[:index], times_of_results(first.out[:index], done.times, ()))
        self.slots.extendleft(reversed(slots))
        self.items_inside += self.taken - index
        self.taken = 0
        self.stopper.stops_for(first.batch.items[0], error, is_inside=False)

    def _batch_of(self, slot: Any) -> Batch:
        batch: Batch = slot.batch
        return batch

    def _end(self) -> None:
        """End the node when its last worker has ended."""
        if not self.queues:
            super()._end()
        elif not self._is_closing:
            self._is_closing = True
            for queue in self.queues:
                queue.close()


class _OnLoop:
    """Passes what workers report in their threads to the event loop."""

    def __init__(self, runner: WorkersRunner, loop: asyncio.AbstractEventLoop) -> None:
        self._runner = runner
        self._loop = loop

    def is_loop_closed(self) -> bool:
        return self._loop.is_closed()

    def on_batch_done(self, queue: WorkerQueue, work: WorkBatch) -> None:
        soon_on(self._loop, self._runner.on_batch_done, queue, work)

    def on_process_lost(self, message: str) -> None:
        soon_on(self._loop, self._runner.on_process_lost, message)

    def on_worker_failed(self, error: BaseException) -> None:
        soon_on(self._loop, self._runner.on_worker_failed, error)

    def on_worker_ended(self, queue: WorkerQueue) -> None:
        soon_on(self._loop, self._runner.on_worker_ended, queue)


def _unpack(work: WorkBatch) -> None:
    """Divide the results among the slots of the batch."""
    given = 0
    failed = deque(work.failed)
    begin = 0
    for slot in work.slots:
        end = begin + len(slot.batch.items)
        while failed and failed[0][0] < end:
            index, error = failed.popleft()
            slot.failed.append((index - begin, error))
        slot.out = work.out[given : given + end - begin - len(slot.failed)]
        given += len(slot.out)
        slot.done = True
        begin = end
