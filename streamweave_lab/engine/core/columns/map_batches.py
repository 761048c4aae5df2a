"""Run a `MapBatches` as a Map with one thread, which calls the function once for a whole WorkBatch."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from functools import partial
from typing import Any

from streamweave_lab.engine.core.batch_size import TURN_SECONDS, TurnCost
from streamweave_lab.engine.core.columns.plan import RowsChannel
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.engine.core.runners.pool import WorkBatch, WorkerListener, WorkerQueue
from streamweave_lab.engine.core.runners.pool_map import WorkersRunner
from streamweave_lab.operators.map_batches.node import MapBatches

_CALL_SECONDS = 0.2
"""The rows of a call should take so long. A checkpoint or a drain waits for about three calls."""
_FIRST_ROWS = 16
_ROWS_AT_ONCE = 1024


class MapBatchesRunner(WorkersRunner):
    """Gives the thread all rows that have come during its last call, as far as they fit into one."""

    node: MapBatches

    def __init__(self, core: Turns, index: int, node: MapBatches) -> None:
        super().__init__(core, index, node)
        self._call_cost = TurnCost(node.batch)
        self._batches_at_once = 1
        self.work_batch_size = min(_FIRST_ROWS, node.batch)
        node.concurrency = 2 * node.batch  # from this the engine knows how many items the node may hold

    @property
    def room_needed(self) -> int:
        """The rows of this call and the next."""
        return 2 * self.work_batch_size

    def cancel(self) -> None:
        """End the thread after its present call, also if it is searching for bad rows."""
        if self.queues:
            self.node._calls.is_stopped = True
        super().cancel()

    def on_batch_done(self, queue: WorkerQueue, work: WorkBatch) -> None:
        """Also report the warnings that the thread has left."""
        self.node._report_doubts()
        super().on_batch_done(queue, work)

    def _abandon_worker(self, queue: WorkerQueue) -> None:
        """Also keep its thread from making further calls, and from changing what the next thread uses."""
        super()._abandon_worker(queue)
        abandoned = self.node._calls
        self.node._calls = deepcopy(abandoned)
        abandoned.is_stopped = True

    def _pool(self) -> tuple[int, bool]:
        return 1, False

    def _new_worker(self, owner: WorkerListener) -> WorkerQueue:
        makes_rows = any(isinstance(channel, RowsChannel) for channel in self.outs["out"])
        return WorkerQueue(self.node.name, owner, partial(_call, self.node, self.fails_at_errors, makes_rows))

    def _items_of(self, slots: list[Any]) -> Any:
        return _Parts([slot.batch.items for slot in slots])

    def _fitting_size(self, items: int, seconds: float) -> int:
        if 2 * items <= self.work_batch_size and seconds < _CALL_SECONDS:  # there were no more rows
            return self.work_batch_size
        return self._call_cost.next_limit(self.work_batch_size, items, seconds * TURN_SECONDS / _CALL_SECONDS)


class _Parts(Sequence[Any]):
    """The items of several batches, which only the thread joins."""

    def __init__(self, batches: list[Sequence[Any]]) -> None:
        self.batches = batches

    def __len__(self) -> int:
        return sum(map(len, self.batches))

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return [self[each] for each in range(len(self))[index]]
        for batch in self.batches:
            if index < len(batch):
                return batch[index]
            index -= len(batch)
        raise IndexError(index)


def _call(node: MapBatches, ends_at_error: bool, makes_rows: bool, work: WorkBatch) -> None:
    parts: Any = work.items
    work.out, work.failed = node._calls.outcome(work.program.function, parts.batches, ends_at_error=ends_at_error)
    if makes_rows:  # the edge would make all of them in one turn of the event loop
        pieces = (work.out[start : start + _ROWS_AT_ONCE] for start in range(0, len(work.out), _ROWS_AT_ONCE))
        work.out = [row for piece in pieces for row in piece]
