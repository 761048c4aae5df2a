"""Prepare the runners of the nodes that work on columns."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from streamweave_lab.clock import Clock
from streamweave_lab.columns.batch import Columns
from streamweave_lab.engine.core.batch_size import LARGEST_OF_COLUMNS, TurnCost
from streamweave_lab.engine.core.columns.stamps import ColumnWatermarker
from streamweave_lab.engine.core.node import NodeRunner
from streamweave_lab.engine.core.source import SourceRunner
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.on_columns import NeedsRows, smaller_pieces


def put_on_columns(states: Sequence[NodeRunner], names: Collection[str]) -> None:
    """Prepare the nodes with these names for columns and larger batches. Call this after all are wired."""
    # In a deterministic run, the size of batches decides the order in which two inputs of a node mix.
    may_enlarge_fixed = all(len(state.ins) < 2 for state in states)
    for state in states:
        if state.node.name not in names:
            continue
        if state.core.batch_size and may_enlarge_fixed:
            state.limit = LARGEST_OF_COLUMNS
        if isinstance(state, SourceRunner):
            state.watermarker = ColumnWatermarker(state.source, state.core, state.reject)
            state.cost = reading = _Reading(state.source, state.core.clock)
            state.poll = reading.poll  # type: ignore[method-assign]  # the other sources save a check in each turn
        else:
            state.cost = TurnCost(LARGEST_OF_COLUMNS)
            state.process = partial(_process, state.node)


class _Reading(TurnCost):
    """The cost of a source's turns, without reading. It reads whole blocks, so smaller batches would save nothing."""

    __slots__ = ("_clock", "_seconds", "_source")

    def __init__(self, source: Any, clock: Clock) -> None:
        super().__init__(LARGEST_OF_COLUMNS)
        self._source, self._clock, self._seconds = source, clock, 0.0

    def poll(self, limit: int) -> Any:
        """Poll the source. Convert the columns of a new block now, so that no later node seems slow for it."""
        began = self._clock.now()
        answer = self._source.poll(limit)
        if isinstance(answer, Columns):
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
