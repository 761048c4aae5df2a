"""Give a batch of columns to the code for its kind of window."""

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
    """Return the batch as rows if it has too few of them to gain from columns, and else None."""
    if times is None or not isinstance(state, SlidingState) or not are_few(state, len(columns)):
        return None
    return Batch(rows_for(state, columns), times.tolist())


def take_columns(state: WindowState, columns: Columns, times: Times | None) -> None:
    """Do what `state.take` does with the rows. Raises: NeedsRows."""
    if times is not None and isinstance(state, TumblingState):
        take_tumbling(state, columns, times)
    elif times is not None and isinstance(state, SlicedState):
        take_sliced(state, columns, times)
    elif times is not None and isinstance(state, SlidingState):
        take_sliding(state, columns, times)
    else:
        raise NeedsRows("its items have no event time")
