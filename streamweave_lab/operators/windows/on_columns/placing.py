"""Put the rows of a batch of columns into the panes of tumbling windows."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.folding import folded
from streamweave_lab.operators.windows.open_windows import EventTimeState, OpenWindow
from streamweave_lab.operators.windows.tumbling import TumblingState

_Around = Callable[[float], tuple[float, float]]
_FEW_INTERVALS = 40
"""Up to so many, comparing all times with each end is quicker than sorting them."""


def take_tumbling(state: TumblingState, columns: Columns, times: Times) -> None:
    """Do what `state.take` does with the rows. Raises: NeedsRows."""
    seconds, windows = times.seconds, state.windows
    bounds, interval = intervals(seconds, state.options.size.bounds)
    is_behind = seconds < windows.on_time
    if times.watermarks is not None and state.node._outbox_for("take").rows_behind:
        is_behind |= np.array([end for _, end in bounds])[interval] <= times.watermarks
    behind, on_time = np.flatnonzero(is_behind), columns
    if len(behind):
        kept = np.flatnonzero(~is_behind)
        on_time, interval = columns.at(kept), interval[kept]
    if len(on_time):
        groups, keys = by_code_and_key(interval, len(bounds), expression_of(state.options.key), on_time)
        of_group = interval[groups.first_rows]
        indexes = of_group.tolist()
        opened = {index: windows.at(bounds[index][0]) for index in dict.fromkeys(indexes)}
        _fold_groups(state, on_time, groups, keys, [opened[index] for index in indexes])
        counts = np.bincount(of_group, groups.sizes)
        for index, window in opened.items():
            window.held += int(counts[index])
        state.node.holds += len(on_time)
    if len(behind) and state.options.allowed_lateness:
        state.take_behind(list(columns.at(behind)), seconds[behind].tolist())
    else:
        send_late(state, columns, times, behind)


def intervals(seconds: Array, around: _Around) -> tuple[list[tuple[float, float]], Array]:
    """Return the intervals that have some of the times, ascending, and for each time the index of its interval."""
    is_ordered = (seconds[1:] >= seconds[:-1]).all()
    if not is_ordered:
        start, end = _interval_after(-inf, seconds.min().item(), around)
        if seconds.max() - start < _FEW_INTERVALS * (end - start):
            return _few_intervals(seconds, around, start, end)
    ordered = seconds if is_ordered else np.sort(seconds)
    bounds: list[tuple[float, float]] = []
    counts: list[int] = []
    index, end = 0, -inf
    while index < len(ordered):
        start, end = _interval_after(end, ordered.item(index), around)
        bounds.append((start, end))
        counts.append(int(ordered.searchsorted(end)) - index)
        index += counts[-1]
    if is_ordered:
        return bounds, np.arange(len(bounds)).repeat(counts)
    return bounds, np.array([end for _, end in bounds]).searchsorted(seconds, "right")


def _few_intervals(
    seconds: Array, around: _Around, start: float, end: float
) -> tuple[list[tuple[float, float]], Array]:
    """Return `intervals` without sorting, by comparing all times with each end. `start` and `end` are the first."""
    bounds: list[tuple[float, float]] = []
    interval, left = np.zeros(len(seconds), np.int16), len(seconds)
    while later := int(np.count_nonzero(is_later := seconds >= end)):
        if later < left:
            bounds.append((start, end))
            interval += is_later
        left = later
        start, end = _interval_after(end, end, around)
    return [*bounds, (start, end)], interval.astype(int)


def _interval_after(before: float, time: float, around: _Around) -> tuple[float, float]:
    """Return the interval of a time. It must not begin earlier than `before`."""
    try:
        start, end = around(time)
    except (ArithmeticError, ValueError):
        raise NeedsRows("an event time has no window") from None
    if not before <= start <= time < end:
        raise NeedsRows("an event time is too large for windows of this size")
    return start, end


def add_to_panes(state: EventTimeState, columns: Columns, by_window: Groups, windows: list[OpenWindow]) -> None:
    """Add each row to the pane of its key. `windows` has the window of each group. Raises: NeedsRows."""
    groups, keys = by_code_and_key(by_window.of_row, len(windows), expression_of(state.options.key), columns)
    indexes = by_window.of_row[groups.first_rows].tolist()
    _fold_groups(state, columns, groups, keys, [windows[index] for index in indexes])


def _fold_groups(
    state: EventTimeState, columns: Columns, groups: Groups, keys: list[Any], windows: list[OpenWindow]
) -> None:
    """Add the rows of each group to the pane with its key and window. Raises: NeedsRows."""
    touchers = {window: window.table.toucher() for window in dict.fromkeys(windows) if window.table is not None}
    if any(touchers.values()):
        for window, each in zip(windows, keys, strict=True):
            if touch := touchers.get(window):
                touch(each)
    panes_of = [window.panes for window in windows]
    before = [panes[key] for panes, key in zip(panes_of, keys, strict=True)]
    for panes, each, after in zip(panes_of, keys, folded(state.fold, before, groups, columns), strict=True):
        panes[each] = after


def send_late(state: EventTimeState, columns: Columns, times: Times, rows: Array) -> None:
    """Send rows by the port `late`. They stay columns, because mostly they are only counted."""
    if len(rows):
        late: Any = columns.at(rows), times.at(rows)
        state.node._outbox_for("late").late(*late)
