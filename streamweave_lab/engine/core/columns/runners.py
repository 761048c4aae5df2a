"""Prepare the runners of the nodes that work on columns."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from math import log2
from typing import Any

import numpy as np

from streamweave_lab.clock import Clock
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import KnownLabels
from streamweave_lab.engine.core.batch_size import LARGEST_OF_COLUMNS, TurnCost
from streamweave_lab.engine.core.columns.plan import ColumnsChannel
from streamweave_lab.engine.core.columns.stamps import ColumnWatermarker
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.on_columns import NeedsRows, TakesColumns, smaller_pieces

_LONGER = 1.5
"""A turn on columns may take so many times as long as one on rows, because its fixed cost is high."""


def put_on_columns(states: Sequence[NodeRunner], names: Collection[str]) -> None:
    """Prepare the nodes with these names for columns and larger batches. Call this after all are wired."""
    _keep_freed_memory()
    # In a deterministic run, the size of batches decides the order in which two inputs of a node mix.
    may_enlarge_fixed = all(len(state.ins) < 2 for state in states)
    for state in states:
        if state.node.name not in names:
            continue
        _enlarge_outputs(state)
        if state.core.batch_size and may_enlarge_fixed:
            state.limit = LARGEST_OF_COLUMNS
        if isinstance(state, SourceRunner):
            state.watermarker = ColumnWatermarker(state.source, state.core, state.reject)
            state.cost = state.poller = _Reading(state.source, state.core.clock)
        else:
            state.cost = _ColumnsCost()
            state.process = partial(_process, state.node)


def _keep_freed_memory() -> None:
    """Free one large array that was never touched.

    From then on glibc keeps about twice so much freed memory (see M_MMAP_THRESHOLD in mallopt(3)). Otherwise it returns
    the arrays of each turn to the system, and the next turn pays a page fault for every 4 KiB.
    """
    np.empty(4 * 2**20, np.uint8)


def _enlarge_outputs(state: NodeRunner) -> None:
    """Make room for a whole batch, since a node takes no more than fits. Where columns become rows, it stays less."""
    sends_results = isinstance(state.node, TakesColumns) and not state.node._sends_columns
    for port, channels in state.outs.items():
        for channel in channels:
            if not channel.is_sized and (isinstance(channel, ColumnsChannel) or sends_results or port != "out"):
                channel.capacity = LARGEST_OF_COLUMNS


class _ColumnsCost(TurnCost):
    """The cost of turns on columns. It tells the core of no fixed cost: waiting for more would not join batches."""

    __slots__ = ("_measured",)

    def __init__(self) -> None:
        super().__init__(LARGEST_OF_COLUMNS)
        self._measured = TurnCost(LARGEST_OF_COLUMNS)

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return a power of two, which divides a block without a small rest that would cost a turn of its own."""
        return 1 << round(log2(self._measured.next_limit(limit, taken, seconds / _LONGER)))


class _Reading(_ColumnsCost):
    """The cost of a source's turns, without reading. It reads whole blocks, so smaller batches would save nothing."""

    __slots__ = ("_clock", "_labels", "_seconds", "_source")

    def __init__(self, source: Any, clock: Clock) -> None:
        super().__init__()
        self._source, self._clock, self._seconds = source, clock, 0.0
        self._labels: KnownLabels = {}

    def poll(self, limit: int) -> Any:
        """Poll the source. Convert the columns of a new block now, so that no later node seems slow for it."""
        began = self._clock.now()
        answer = self._source.poll(limit)
        if isinstance(answer, Columns):
            answer.block.known_labels = self._labels
            for name in self._source._columns_wanted.fields:
                with suppress(NeedsRows):  # the node that needs it finds out
                    answer.block.vector(name)
        self._seconds = self._clock.now() - began
        return answer

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        return super().next_limit(limit, taken, seconds - self._seconds)


def _process(node: Any, port: str, batch: Batch) -> None:
    items: object = batch.items
    if not isinstance(items, Columns):
        node.on_batch(port, batch)
        return
    try:
        node._take_columns(items, batch.times)
    except NeedsRows as reason:
        node._columns_problem = str(reason)
    else:
        return
    for piece in smaller_pieces(batch):  # outside `except`, or the errors of items would show NeedsRows as their cause
        _process(node, port, piece)
