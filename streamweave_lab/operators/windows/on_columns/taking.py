"""Give a batch of columns (NumPy arrays instead of a list of rows) to the code for its kind of window.

The Window node first asks `quicker_as_rows`, and otherwise calls `take_columns`. `state` has the node's open windows,
and `times` the event time of each row. If columns cannot give exactly the result of rows, `NeedsRows` is raised before
any row is taken, and the engine tries again with smaller batches or with rows.
"""

from __future__ import annotations

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.times import Times
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.few_rows import are_few, rows_for
from streamweave_lab.operators.windows.on_columns.placing import take_tumbling
from streamweave_lab.operators.windows.on_columns.slices import take_sliced
from streamweave_lab.operators.windows.on_columns.sliding import take_sliding
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.sliding import SlidingState
from streamweave_lab.operators.windows.tumbling import TumblingState
from streamweave_lab.operators.windows.window_state import WindowState


def quicker_as_rows(state: WindowState, columns: Columns, times: Times | None) -> Batch | None:
    """Return the batch as rows if it is too small for sliding windows to gain from columns; else None."""
    if times is None or not isinstance(state, SlidingState) or not are_few(state, len(columns)):
        return None
    return Batch(rows_for(state, columns), times.tolist())


def take_columns(state: WindowState, columns: Columns, times: Times | None) -> None:
    """Add each row to its windows, with the same result as `state.take` has for rows. Raises: NeedsRows."""
    if times is None:
        raise NeedsRows("its items have no event time")
    if isinstance(state, TumblingState):
        take_tumbling(state, columns, times)
    elif isinstance(state, SlicedState):  # before SlidingState, of which it is a subclass
        take_sliced(state, columns, times)
    else:
        assert isinstance(state, SlidingState)  # noqa: S101 - other kinds of windows never ask for columns
        take_sliding(state, columns, times)
