"""Put the rows of a batch of columns into the panes of tumbling or sliding windows."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.names.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.folding import folded
from streamweave_lab.operators.windows.open_windows import EventTimeState
from streamweave_lab.operators.windows.sliding import SlidingState
from streamweave_lab.operators.windows.tumbling import TumblingState
from streamweave_lab.operators.windows.window_state import WindowState


def take_columns(state: WindowState, columns: Columns, times: Times | None) -> None:
    """Do what `state.take` does with the rows. Raises: NeedsRows."""
    if times is not None and isinstance(state, TumblingState):
        _take_tumbling(state, columns, times)
    elif times is not None and isinstance(state, SlidingState):
        _take_sliding(state, columns, times)
    else:
        raise NeedsRows("its items have no event time")


def _take_tumbling(state: TumblingState, columns: Columns, times: Times) -> None:
    seconds, windows = times.seconds, state.windows
    bounds, interval = _intervals(seconds, state.options.size.bounds)
    is_behind = seconds < windows.on_time
    if times.watermarks is not None and state.node._outbox_for("take").rows_behind:
        is_behind |= np.array([end for _, end in bounds])[interval] <= times.watermarks
    behind, on_time = np.flatnonzero(is_behind), columns
    if len(behind):
        kept = np.flatnonzero(~is_behind)
        on_time, interval = columns.at(kept), interval[kept]
    if len(on_time):
        groups = Groups.of_codes(interval, len(bounds))
        opened = [windows.at(bounds[index][0]) for index in interval[groups.first_rows].tolist()]
        _add(state, on_time, groups, [window.panes for window in opened])
        for window, count in zip(opened, np.bincount(groups.of_row).tolist(), strict=True):
            window.held += count
        state.node.holds += len(on_time)
    if len(behind) and state.options.allowed_lateness:
        state.take_behind(list(zip(columns.at(behind), seconds[behind].tolist(), strict=True)))
    else:
        _send_late(state, columns, times, behind)


def _take_sliding(state: SlidingState, columns: Columns, times: Times) -> None:
    bounds, interval = _intervals(times.seconds, state.options.size.cell)
    by_cell = Groups.of_codes(interval, len(bounds))
    cells = [state.cell_of(time) for time in times.seconds[by_cell.first_rows].tolist()]
    if any(cell.sent for cell in cells):
        raise NeedsRows("an item within allowed_lateness sends its windows again")
    # Each row comes once for each of its windows. `places` are the indexes of those in `every_panes`.
    every_panes = [panes for cell in cells for panes in cell.panes]
    sizes = np.array([len(cell.panes) for cell in cells])
    repeats = sizes[by_cell.of_row]
    rows = np.repeat(np.arange(len(columns)), repeats)
    if len(rows):
        places = np.arange(len(rows)) + ((sizes.cumsum() - sizes)[by_cell.of_row] - repeats.cumsum() + repeats)[rows]
        numbers: dict[int, int] = {}
        number_of_place = np.array([numbers.setdefault(id(panes), len(numbers)) for panes in every_panes])
        groups = Groups.of_codes(number_of_place[places], len(numbers))
        _add(state, columns.at(rows), groups, [every_panes[place] for place in places[groups.first_rows].tolist()])
    for cell, count in zip(cells, np.bincount(by_cell.of_row).tolist(), strict=True):
        if cell.last is not None:
            state.partly_late += cell.partly_late * count
            cell.last.held += count
            state.node.holds += count
    _send_late(state, columns, times, np.flatnonzero(repeats == 0))


def _intervals(
    seconds: Array, around: Callable[[float], tuple[float, float]]
) -> tuple[list[tuple[float, float]], Array]:
    """Return the intervals that have some of the times, ascending, and for each time the index of its interval."""
    is_ordered = (seconds[1:] >= seconds[:-1]).all()
    ordered = seconds if is_ordered else np.sort(seconds)
    bounds: list[tuple[float, float]] = []
    counts: list[int] = []
    index, end = 0, -inf
    while index < len(ordered):
        time, before = ordered.item(index), end
        try:
            start, end = around(time)
        except (ArithmeticError, ValueError):
            raise NeedsRows("an event time has no window") from None
        if not before <= start <= time < end:
            raise NeedsRows("an event time is too large for windows of this size")
        bounds.append((start, end))
        counts.append(int(ordered.searchsorted(end)) - index)
        index += counts[-1]
    if is_ordered:
        return bounds, np.arange(len(bounds)).repeat(counts)
    return bounds, np.array([end for _, end in bounds]).searchsorted(seconds, "right")


def _add(state: EventTimeState, columns: Columns, by_window: Groups, panes_of: list[dict[Any, Any]]) -> None:
    """Add each row to the pane of its key. `panes_of` has the panes of each group. Raises: NeedsRows."""
    groups, keys = by_window, [None] * len(panes_of)
    if (key := expression_of(state.options.key)) is not None:
        groups, keys = by_key(by_window, key, columns)
        panes_of = [panes_of[index] for index in by_window.of_row[groups.first_rows].tolist()]
    before = [panes[key] for panes, key in zip(panes_of, keys, strict=True)]
    for panes, each, after in zip(panes_of, keys, folded(state.fold, before, groups, columns), strict=True):
        panes[each] = after


def _send_late(state: EventTimeState, columns: Columns, times: Times, rows: Array) -> None:
    """Send rows by the port `late`. They stay columns, because mostly they are only counted."""
    if len(rows):
        late: Any = columns.at(rows), Times(times.seconds[rows])
        state.node._outbox_for("late").late(*late)
