"""Turn small batches of columns into rows, where that is faster for sliding windows.

Batches may be cut at each step of a sliding window, which can leave a row or two in each. NumPy's fixed cost for a call
is then more than that of plain rows, and `are_few` says when.

A `Columns` is a selection of rows (its `places`) from a larger `Block` that the source has read. Asking the Block for
rows has a high fixed cost too. So `rows_for` converts the next few hundred rows at once, and caches them in
`state.rows_ahead` for the small batches that follow.
"""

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
"""The same limit in rows times windows, for aggregates that take each row once for each of its windows."""

_CACHED_ROWS = 512
"""How many rows of a Block are converted at once."""


def are_few(state: SlidingState, rows: int) -> bool:
    """Return whether a batch of this many rows is processed faster as plain rows than as columns."""
    if isinstance(state, SlicedState):  # it takes each row only once
        return rows < FEWEST_ROWS
    overlap: int = state.options.size.overlap  # the number of windows of each row
    return rows * overlap < FEWEST_COPIES


def rows_for(state: SlidingState, columns: Columns) -> list[Any]:
    """Return the rows of a batch; those of a small one come from the cache."""
    if not 0 < len(columns) < _CACHED_ROWS // 2:  # with more, the cache would not serve a second batch
        return columns.tolist()
    selection = columns.places
    places = range(selection.start, selection.stop) if isinstance(selection, slice) else np.asarray(selection).tolist()
    cached: dict[int, Any] = state.rows_ahead.get(columns.block, {})
    if not all(place in cached for place in places):
        cached = _rows_from(columns.block, places[0])
        state.rows_ahead = {columns.block: cached}  # drops the rows of any other Block
    try:
        return [cached[place] for place in places]
    except KeyError:  # the batch reaches beyond the cached rows, or they could not be made
        return columns.tolist()


def _rows_from(block: Block, first: int) -> dict[int, Any]:
    """Return the rows from index `first` on, by their indexes; none if one of them cannot be converted."""
    places = range(first, min(first + _CACHED_ROWS, block.length))
    try:
        return dict(zip(places, block.rows(places), strict=True))
    except user_failure():  # a cell that Python cannot hold must not fail here, as a Filter may drop its row
        return {}
