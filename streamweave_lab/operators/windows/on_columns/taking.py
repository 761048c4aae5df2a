"""Give a batch of columns (NumPy arrays instead of a list of rows) to the code for its kind of window.

The Window node first asks `is_quicker_as_rows`, or else calls `take_columns`. `state` has the node's open windows,
and `times` the event time of each row. If columns cannot give exactly the result of rows, `NeedsRows` is raised before
any row is taken, and the engine tries again with smaller batches or with rows.
"""

from __future__ import annotations

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.times import Times
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.operators.windows.on_columns import few_rows
from streamweave_lab.operators.windows.on_columns.placing import take_tumbling
from streamweave_lab.operators.windows.on_columns.sessions import take_sessions
from streamweave_lab.operators.windows.on_columns.slices import take_sliced
from streamweave_lab.operators.windows.on_columns.sliding import are_few, take_sliding
from streamweave_lab.operators.windows.sessions.session import SessionState
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.sliding import SlidingState
from streamweave_lab.operators.windows.tumbling import TumblingState
from streamweave_lab.operators.windows.window_state import WindowState


def is_quicker_as_rows(state: WindowState, rows: int) -> bool:
    """Return whether a batch of so many rows is too small to gain from columns."""
    if isinstance(state, SlidingState):
        return are_few(state, rows)
    if isinstance(state, SessionState):
        return rows < 2 * few_rows.FEWEST_ROWS or not state.may_pack
    return rows < few_rows.FEWEST_ROWS // 4  # tumbling windows have the least fixed cost


def take_columns(state: WindowState, columns: Columns, times: Times | None) -> None:
    """Add each row to its windows, with the same result as `state.take` has for rows. Raises: NeedsRows."""
    if times is None:
        raise NeedsRows("its items have no event time")
    if isinstance(state, TumblingState):
        take_tumbling(state, columns, times)
    elif isinstance(state, SessionState):
        try:
            take_sessions(state, columns, times)
        except AllNeedRows:  # such as the least of some texts, which sessions take as rows without a loss
            state.may_pack = False
            state.needed_rows.give(state.node, columns, times)
    elif isinstance(state, SlicedState):  # before SlidingState, of which it is a subclass
        take_sliced(state, columns, times)
    else:
        assert isinstance(state, SlidingState)  # noqa: S101 - other kinds of windows have no kernel
        take_sliding(state, columns, times)
