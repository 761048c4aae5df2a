"""Make rows of small batches of columns. Each step of a sliding window may cut off a batch with a row or two."""

from __future__ import annotations

from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.errors import user_failure
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.sliding import SlidingState

FEWEST_ROWS = 100
"""With fewer rows than this, the fixed cost of working on columns is more than the cost of the rows."""
FEWEST_COPIES = 2048
"""The same for folds that do not merge, which take each row once for each of its windows."""

_AHEAD = 512


def are_few(state: SlidingState, rows: int) -> bool:
    """Return whether so many rows are taken more quickly as rows."""
    if isinstance(state, SlicedState):
        return rows < FEWEST_ROWS
    overlap: int = state.options.size.overlap
    return rows * overlap < FEWEST_COPIES


def rows_for(state: SlidingState, columns: Columns) -> list[Any]:
    """Return the rows of a batch. Those after a small one are made with it, since each call of a Block is slow."""
    if not 0 < len(columns) < _AHEAD // 2:
        return columns.tolist()
    at = columns.places
    places = range(at.start, at.stop) if isinstance(at, slice) else np.asarray(at).tolist()
    made: dict[int, Any] = state.rows_ahead.get(columns.block, {})
    if not all(place in made for place in places):
        made = _rows_from(columns.block, places[0])
        state.rows_ahead = {columns.block: made}
    try:
        return [made[place] for place in places]
    except KeyError:
        return columns.tolist()


def _rows_from(block: Block, first: int) -> dict[int, Any]:
    places = range(first, min(first + _AHEAD, block.length))
    try:
        return dict(zip(places, block.rows(places), strict=True))
    except user_failure():  # a row that a Filter drops may have a cell that Python cannot hold
        return {}
