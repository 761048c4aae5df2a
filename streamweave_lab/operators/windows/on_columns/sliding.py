"""Put a batch of columns into sliding windows whose aggregates cannot be merged from slices, such as `sw.first`.

Each window has its own pane (accumulator) for each key, so each row is repeated once for each of its windows. A cell is
an interval of time whose rows all have the same windows. If rows 0 and 1 are in a cell with the windows A and B, and
row 2 in one with B and C, then the rows [0, 0, 1, 1, 2, 2] go to [A, B, A, B, B, C].

`Groups` divides rows: `of_row` has the group of each row, and `first_rows` the first row of each group. `NeedsRows` is
raised if columns cannot give exactly the result of rows. The code for sliced windows uses `take_part` and
`report_late` too.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns import few_rows
from streamweave_lab.operators.windows.on_columns.placing import add_to_panes, intervals, send_late
from streamweave_lab.operators.windows.open_windows import OpenWindow
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.sliding import SlidingState

S = TypeVar("S", bound=SlidingState)

_MOST_COPIES = 32_768
"""Each row is copied for each of its windows. So many copies are made at a time."""
_ROWS_OF_A_PANE = 6
"""With fewer rows for each pane, it is quicker to make the rows than to work on their columns."""


def are_few(state: SlidingState, rows: int) -> bool:
    """Return whether a batch of this many rows is processed faster as plain rows than as columns."""
    if isinstance(state, SlicedState):  # it takes each row only once
        return rows < few_rows.FEWEST_ROWS
    overlap: int = state.options.size.overlap  # the number of windows of each row
    return rows * overlap < few_rows.FEWEST_COPIES


def take_sliding(state: SlidingState, columns: Columns, times: Times) -> None:
    """Add each row to its windows, with the same result as `state.take` has for rows."""
    max_rows = _MOST_COPIES // state.options.size.overlap  # the most windows that one instant is in
    for start in range(0, len(columns), max_rows):
        part = slice(start, start + max_rows)
        take_part(state, _take, columns[part], times[part])


def take_part(state: S, take: Callable[[S, Columns, Times], None], columns: Columns, times: Times) -> None:
    """Take a part of a batch as columns, by `take`. If the part is small, or `take` raises NeedsRows, take it as rows.

    NeedsRows must not reach the caller, because other parts of the batch may have been added already.
    """
    if not are_few(state, len(columns)):
        try:
            return take(state, columns, times)
        except NeedsRows as reason:
            state.node._note_own_rows(len(columns), reason)  # type: ignore[attr-defined]  # the node is a Window
    return state.take_rows(state.needed_rows.of(columns), times.tolist())


def report_late(
    state: SlidingState, columns: Columns, times: Times, interval_of_row: Array, partly: list[bool], wholly: list[bool]
) -> None:
    """Report the rows that missed some of their windows, and send those that missed all by the port `late`.

    `partly` and `wholly` say for each interval of time whether its rows are late in that way.
    """
    if any(partly):
        rows = np.flatnonzero(np.array(partly)[interval_of_row])
        state.note_partly_late(columns.at(rows), times.at(rows))
    if any(wholly):
        send_late(state, columns, times, np.flatnonzero(np.array(wholly)[interval_of_row]))


def _take(state: SlidingState, columns: Columns, times: Times) -> None:
    """Take a batch that is small enough to be copied for all its windows. Raises: NeedsRows."""
    bounds, interval_of_row = intervals(times.seconds, state.options.size.cell)
    by_cell = Groups.of_codes(interval_of_row, len(bounds))
    by_pane = by_cell
    if (key := expression_of(state.options.key)) is not None:  # None if the Window has no key
        by_pane, _ = by_code_and_key(interval_of_row, len(bounds), key, columns)
    if len(columns) < _ROWS_OF_A_PANE * len(by_pane.first_rows):
        state.take_rows(state.needed_rows.of(columns), times.tolist())
        return
    cells = [state.cell_of(time) for time in times.seconds[by_cell.first_rows].tolist()]
    if any(cell.sent for cell in cells):  # those of its windows whose results were sent already
        raise NeedsRows("an item within allowed_lateness sends its windows again")
    _add_copies(state, columns, by_cell.of_row, [cell.windows for cell in cells])
    # An item counts as waiting in the node until its last window is sent. `last` is None if all are closed.
    for cell, count in zip(cells, np.bincount(by_cell.of_row).tolist(), strict=True):
        if cell.last is not None:
            cell.last.item_count += count
            state.node.holds += count
    partly = [cell.partly_late for cell in cells]
    wholly = [cell.last is None for cell in cells]
    report_late(state, columns, times, by_cell.of_row, partly, wholly)


def _add_copies(
    state: SlidingState, columns: Columns, cell_of_row: Array, windows_of_cell: list[list[OpenWindow]]
) -> None:
    """Add a copy of each row to each window of its cell. Raises: NeedsRows."""
    windows = [window for of_cell in windows_of_cell for window in of_cell]  # [A, B, B, C] in the module's example
    sizes = np.array([len(of_cell) for of_cell in windows_of_cell])
    copies_of_row = sizes[cell_of_row]
    row_of_copy = np.repeat(np.arange(len(columns)), copies_of_row)
    if not len(row_of_copy):
        return
    # Copy number n of a row goes to window number n of its cell. `places` has the index in `windows` for each copy.
    first_place_of_row = (sizes.cumsum() - sizes)[cell_of_row]
    first_copy_of_row = copies_of_row.cumsum() - copies_of_row
    places = np.arange(len(row_of_copy)) + (first_place_of_row - first_copy_of_row)[row_of_copy]
    # A window may be in `windows` several times, so number the distinct ones, and group the copies by that number.
    numbers: dict[int, int] = {}
    number_of_place = np.array([numbers.setdefault(id(window), len(numbers)) for window in windows])
    groups = Groups.of_codes(number_of_place[places], len(numbers))
    window_of_group = [windows[place] for place in places[groups.first_rows].tolist()]
    add_to_panes(state, columns.at(row_of_copy), groups, window_of_group)
