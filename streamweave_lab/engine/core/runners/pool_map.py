"""A Map with workers: batches go to threads or processes, and leave in the order in which they came."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.pending_calls import MOST_ABANDONED, SLOW_SECONDS, Call
from streamweave_lab.engine.core.runners.pool import BATCHES_PER_WORKER, ProcessQueue, WorkBatch, WorkerQueue
from streamweave_lab.engine.core.runners.pool_process import Program
from streamweave_lab.graph.batch import Batch
from streamweave_lab.operators.map import Map

BATCH_SECONDS = 0.01
"""Seconds of work in a batch: much more than the cost of sending one, and soon done."""
LARGEST_WORK_BATCH = 1024
_MOST_SLOTS = 4096
_SECONDS_BETWEEN_LOSSES = 1.0


class _Slot:
    """A batch in flight. Small ones are sent to a worker together."""

    __slots__ = ("batch", "came", "done", "error", "failed", "mark", "out")

    def __init__(self, batch: Batch, came: float) -> None:
        self.batch, self.came = batch, came
        self.done = False
        self.mark = self.error = None
        self.out: list[Any] = []
        self.failed: list[tuple[int, BaseException]] = []


class WorkersRunner(AsyncRunner):
    """Sends the batches of a node to workers.

    Each worker has at most `BATCHES_PER_WORKER` batches, and as many again wait, are done, or have no room to leave.
    Watermarks and barriers pass when everything before them has left, as for any node whose work is awaited.
    """

    def __init__(self, core: Turns, index: int, node: Map[Any, Any]) -> None:
        super().__init__(core, index, node)
        node.awaits = True  # the run's copy only: run_to_end() of the drawn node needs no event loop
        assert node.workers is not None  # noqa: S101 - or this would be a plain NodeState
        self.map, self.count, self.slot_count = node, node.workers, node.workers
        node.concurrency = BATCHES_PER_WORKER * self.count * LARGEST_WORK_BATCH
        self.queues: list[WorkerQueue] = []
        self.size = 1
        """Items in a batch: as many as take BATCH_SECONDS."""
        self.inside = 0
        """Items taken in and not sent on."""
        self._depth = BATCHES_PER_WORKER if self.calls.timeout is None else 1
        """How many batches a worker gets at once. One that times out must have no other item."""
        self._abandoned: set[WorkerQueue] = set()
        """Workers that have timed out, and have not ended."""
        self._handed_out = 0
        self._program: Program | None = None
        self._told_at: float | None = None
        self._leaving = False

    def room(self) -> int:
        """Return how many more items may be taken in."""
        if len(self.slots) >= _MOST_SLOTS:
            return 0
        return min(self.size, 2 * BATCHES_PER_WORKER * self.count * self.size - self.inside)

    def in_slots(self) -> int:
        """Return how many items were taken in and neither left nor wait for room. From any thread."""
        return self.inside

    @property
    def unfinished(self) -> int:
        """Items that are with a worker, or wait for one."""
        return self._handed_out - self._calls_done

    def under_way(self, since: float) -> int:
        """Return how many items were taken in and have not left. Workers never wait for later items."""
        return self.inside

    def can_run(self) -> bool:
        """Return whether a result can leave, an item can be taken in, or the last worker has ended."""
        if self._leaving and self.queues:
            return False
        return super().can_run()

    def hand_out(self, port: str, batch: Batch) -> None:
        """Give the items to the workers."""
        if not self.queues:
            for _ in range(self.count):
                self._start_worker()
        if self._program is None or self._program.logic is not self.map.logic:
            self._program = Program(self.map.logic, self.map.on == "processes")
        slot: Any = _Slot(batch, self.core.clock.now())
        self.slots.append(slot)
        self.todo.append(slot)
        self.inside += len(batch.items)
        self._handed_out += len(batch.items)
        self._dispatch()

    def wake(self) -> None:
        """Start waiting work again after a pause."""
        self._dispatch()

    def cancel(self) -> None:
        """End the workers that are left. What they had in flight still counts in `holds`."""
        super().cancel()
        for queue in self.queues:
            queue.kill()
        for queue in self.queues:
            queue.await_death()
        self.queues = []

    # --- Called for the workers, on the event loop ---

    def came_back(self, queue: WorkerQueue, work: WorkBatch) -> None:
        """Take the results of a batch."""
        if queue in self._abandoned:
            return
        queue.given -= 1
        if work.seconds is not None and self.calls.timeout is None:
            fits = int(BATCH_SECONDS * len(work.items) / work.seconds) if work.seconds > 0 else LARGEST_WORK_BATCH
            self.size = max(1, min(LARGEST_WORK_BATCH, fits, self.size * 2))
        self._end_batch(work)

    def lost(self, message: str) -> None:
        """Count a worker process that died and was replaced, and report at most one each second."""
        self.map.workers_lost += 1
        now = self.core.clock.now()
        if self._told_at is None or now - self._told_at >= _SECONDS_BETWEEN_LOSSES:
            self._told_at = now
            said = f"{message} ({self.map.workers_lost} lost so far)"
            self.core.report("node.worker_lost", said, level="warning", node=self.node.name)

    def unfit(self, error: BaseException) -> None:
        """Fail the run, because a worker cannot do the work at all."""
        self.core.fail(self.node.name, error)

    def gone(self, queue: WorkerQueue) -> None:
        """Note that a worker has ended."""
        self._abandoned.discard(queue)
        if queue in self.queues:
            self.queues.remove(queue)
            self.core.mark_changed(self.bit)

    # Inside

    def _start_worker(self) -> None:
        kind = ProcessQueue if self.map.on == "processes" else WorkerQueue
        queue = kind(self.node.name, _OnLoop(self, asyncio.get_running_loop()))
        self.queues.append(queue)
        queue.start()

    def _end_batch(self, work: WorkBatch) -> None:
        self.in_flight -= 1
        self._calls_done += len(work.items)
        _unpack(work)
        self._dispatch()
        self.core.mark_changed(self.bit)
        if self.core.clock.now() - work.began > SLOW_SECONDS:
            self.calls.slow_call_ended(work.began, len(work.items))

    def _calls_under_way(self) -> Iterable[Call]:
        current = (queue.current for queue in tuple(self.queues))
        return sorted((work for work in current if work is not None), key=lambda work: work.began)

    def _time_out(self, work: WorkBatch) -> None:
        """Fail the item of a batch, and replace its worker."""
        queue = next((queue for queue in self.queues if queue.current is work), None)
        if queue is None or len(self._abandoned) >= MOST_ABANDONED:
            return
        queue.kill()
        self.queues.remove(queue)
        self._abandoned.add(queue)
        self._start_worker()
        failed = WorkBatch(work.program, work.slots, work.items)  # the thread may still write to the other
        failed.began, failed.failed = work.began, [(0, self.node._timeout_error())]
        self._end_batch(failed)

    def _dispatch(self) -> None:
        while self.todo and not self.core.paused and not self._cancelled:
            queue = min(self.queues, key=lambda queue: queue.given)
            if queue.given >= self._depth:
                return
            queue.given += 1
            self.in_flight += 1
            queue.give(self._packed())
            if self.calls.timer is None:
                self.calls.look_later()

    def _packed(self) -> WorkBatch:
        assert self._program is not None  # noqa: S101 - made before there was anything to do
        todo: deque[Any] = self.todo
        slots = [todo.popleft()]
        items = slots[0].batch.items
        while todo and len(items) + len(todo[0].batch.items) <= self.size:
            slots.append(todo.popleft())
            items = items + slots[-1].batch.items
        return WorkBatch(self._program, slots, items)

    def _send(self, ready: list[Any]) -> None:
        self.taken = sum(len(slot.batch.items) for slot in ready)
        self.inside -= self.taken
        for slot in ready:
            batch, times = slot.batch, slot.batch.times
            if times is not None and slot.failed:
                gone = {place for place, _ in slot.failed}
                times = [time for place, time in enumerate(times) if place not in gone]
            self.send("out", slot.out, times)
            self.taken -= len(slot.out)
            for place, error in slot.failed:
                self.reject(batch.items[place], error, None if batch.times is None else batch.times[place])
                self.taken -= 1

    def _end(self) -> None:
        """End the node when its last worker has ended."""
        if not self.queues:
            super()._end()
        elif not self._leaving:
            self._leaving = True
            for queue in self.queues:
                queue.close()


class _OnLoop:
    """Passes what workers report in their threads to the event loop."""

    def __init__(self, state: WorkersRunner, loop: asyncio.AbstractEventLoop) -> None:
        self._state, self._loop = state, loop

    def deaf(self) -> bool:
        return self._loop.is_closed()

    def came_back(self, queue: WorkerQueue, work: WorkBatch) -> None:
        self._call(self._state.came_back, queue, work)

    def lost(self, message: str) -> None:
        self._call(self._state.lost, message)

    def unfit(self, error: BaseException) -> None:
        self._call(self._state.unfit, error)

    def gone(self, queue: WorkerQueue) -> None:
        self._call(self._state.gone, queue)

    def _call(self, callback: Callable[..., None], *args: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed: the run is over
            self._loop.call_soon_threadsafe(callback, *args)


def _unpack(work: WorkBatch) -> None:
    """Divide the results among the slots of the batch."""
    results, failed, begin = iter(work.out), deque(work.failed), 0
    for slot in work.slots:
        end = begin + len(slot.batch.items)
        while failed and failed[0][0] < end:
            place, error = failed.popleft()
            slot.failed.append((place - begin, error))
        slot.out = [next(results) for _ in range(end - begin - len(slot.failed))]
        slot.done, begin = True, end
