"""Prepare the runners of the nodes that work on columns."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any

from streamweave_lab.engine.core.batch_size import LARGEST_OF_COLUMNS, TurnCost
from streamweave_lab.engine.core.columns.stamps import ColumnWatermarker
from streamweave_lab.engine.core.node import NodeRunner
from streamweave_lab.engine.core.source import SourceRunner
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.on_columns import InColumns, NeedsRows, smaller_pieces


def put_on_columns(states: Sequence[NodeRunner], names: Collection[str]) -> None:
    """Let the nodes with these names handle columns, in larger batches. Call this after all are wired."""
    # In a deterministic run, the size of batches decides the order in which two inputs of a node mix.
    may_enlarge_fixed = all(len(state.ins) < 2 for state in states)
    for state in states:
        if state.node.name not in names:
            continue
        state.cost = TurnCost(LARGEST_OF_COLUMNS)
        if state.core.batch_size and may_enlarge_fixed:
            state.limit = LARGEST_OF_COLUMNS
        if isinstance(state, SourceRunner):
            state.watermarker = ColumnWatermarker(state.source, state.core, state.reject)
        else:
            state.process = partial(_process, state.node)


def _process(node: Any, port: str, batch: Batch) -> None:
    items: object = batch.items
    if not isinstance(items, InColumns):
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
