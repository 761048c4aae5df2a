"""Put the rows of a batch of columns into the panes of sliding windows."""

from __future__ import annotations

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups
from streamweave_lab.columns.times import Times
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.placing import add_to_panes, intervals, send_late
from streamweave_lab.operators.windows.sliding import SlidingState


def take_sliding(state: SlidingState, columns: Columns, times: Times) -> None:
    """Do what `state.take` does with the rows. Raises: NeedsRows."""
    bounds, interval = intervals(times.seconds, state.options.size.cell)
    by_cell = Groups.of_codes(interval, len(bounds))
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
    if any(cell.partly_late for cell in cells):
        partly = np.flatnonzero(np.array([cell.partly_late for cell in cells])[by_cell.of_row])
        state.note_partly_late(columns.at(partly), times.at(partly))
    send_late(state, columns, times, np.flatnonzero(repeats == 0))
