"""Put the rows of a batch of columns into the panes of sliding windows whose aggregates do not merge."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.few_rows import are_few, rows_for
from streamweave_lab.operators.windows.on_columns.placing import add_to_panes, intervals, send_late
from streamweave_lab.operators.windows.sliding import SlidingState

S = TypeVar("S", bound=SlidingState)

_MOST_COPIES = 32_768
"""Each row is copied for each of its windows. So many copies are made at a time."""
_ROWS_OF_A_PANE = 6
"""With fewer rows for each pane, it is quicker to make the rows than to work on their columns."""


def take_sliding(state: SlidingState, columns: Columns, times: Times) -> None:
    """Do what `state.take` does with the rows."""
    most = _MOST_COPIES // state.options.size.overlap
    for start in range(0, len(columns), most):
        part = slice(start, start + most)
        take_part(state, _take, columns[part], times[part])


def take_part(state: S, take: Callable[[S, Columns, Times], None], columns: Columns, times: Times) -> None:
    """Take a part of a batch as columns, or else as rows. It cannot raise NeedsRows, as other parts may be done."""
    if not are_few(state, len(columns)):
        try:
            return take(state, columns, times)
        except NeedsRows as reason:
            state.node._columns_problem = str(reason)  # type: ignore[attr-defined]
    return state.take_rows(rows_for(state, columns), times.tolist())


def report_late(
    state: SlidingState, columns: Columns, times: Times, interval: Array, partly: list[bool], wholly: list[bool]
) -> None:
    """Report the rows in the intervals that are `partly` late, and send those in the ones that are `wholly` late."""
    if any(partly):
        rows = np.flatnonzero(np.array(partly)[interval])
        state.note_partly_late(columns.at(rows), times.at(rows))
    if any(wholly):
        send_late(state, columns, times, np.flatnonzero(np.array(wholly)[interval]))


def _take(state: SlidingState, columns: Columns, times: Times) -> None:
    bounds, interval = intervals(times.seconds, state.options.size.cell)
    by_cell = by_pane = Groups.of_codes(interval, len(bounds))
    if (key := expression_of(state.options.key)) is not None:
        by_pane, _ = by_key(by_cell, key, columns)
    if len(columns) < _ROWS_OF_A_PANE * len(by_pane.first_rows):
        state.take_rows(rows_for(state, columns), times.tolist())
        return
    cells = [state.cell_of(time) for time in times.seconds[by_cell.first_rows].tolist()]
    if any(cell.sent for cell in cells):
        raise NeedsRows("an item within allowed_lateness sends its windows again")
    # Each row comes once for each of its windows. `places` are the indexes of those in `windows`.
    windows = [window for cell in cells for window in cell.windows]
    sizes = np.array([len(cell.windows) for cell in cells])
    repeats = sizes[by_cell.of_row]
    rows = np.repeat(np.arange(len(columns)), repeats)
    if len(rows):
        places = np.arange(len(rows)) + ((sizes.cumsum() - sizes)[by_cell.of_row] - repeats.cumsum() + repeats)[rows]
        numbers: dict[int, int] = {}
        number_of_place = np.array([numbers.setdefault(id(window), len(numbers)) for window in windows])
        groups = Groups.of_codes(number_of_place[places], len(numbers))
        add_to_panes(state, columns.at(rows), groups, [windows[place] for place in places[groups.first_rows].tolist()])
    for cell, count in zip(cells, np.bincount(by_cell.of_row).tolist(), strict=True):
        if cell.last is not None:
            cell.last.held += count
            state.node.holds += count
    partly, wholly = [bool(cell.partly_late) for cell in cells], [cell.last is None for cell in cells]
    report_late(state, columns, times, by_cell.of_row, partly, wholly)
