"""Put a batch of columns into tumbling windows, with NumPy instead of a loop over its rows.

There are three steps. `intervals` finds the window of each row: with windows of 60 s, the times [5, 70, 10] give the
bounds [(0, 60), (60, 120)] and the indexes [0, 1, 0]. Then the rows are grouped by window and key; `Groups` has the
group `of_row`, and the `first_rows` and `sizes` of the groups. At last each group updates its pane, the accumulator of
that key in that window. Sliding windows use `intervals`, `add_to_panes` and `send_late` too.

A row is "behind" if its window is already due to be sent. `NeedsRows` is raised, before any pane has changed, if NumPy
cannot give exactly the same result as a loop over the rows. The engine then falls back to that loop.

`state` has the open windows of a Window node, and `state.node._outbox_for(…)` returns the engine's side of that node.
Its argument only names the action in an error message.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import repeat
from math import inf
from operator import getitem, setitem
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows.on_columns.folding import folded, picked
from streamweave_lab.operators.windows.on_columns.packed_panes import fold_packed
from streamweave_lab.operators.windows.on_columns.packing import Packing
from streamweave_lab.operators.windows.open_windows import EventTimeState, OpenWindow
from streamweave_lab.operators.windows.tumbling import TumblingState

_Around = Callable[[float], tuple[float, float]]
"""Returns the start and the end of the interval around a time."""
_FEW_INTERVALS = 40
"""Up to so many, comparing all times with each end is quicker than sorting them."""
_FEWEST_PACKED = 128
"""Packing pays if a batch has so many keys for each of its windows."""


def take_tumbling(state: TumblingState, columns: Columns, times: Times) -> None:
    """Add each row to its pane, with the same result as `state.take` has for rows. Raises: NeedsRows."""
    seconds, windows = times.seconds, state.windows
    bounds, interval_of_row = intervals(seconds, state.options.size.bounds)
    is_behind = seconds < windows.on_time  # the start of the earliest window that is not due
    # A row is also behind if its window had ended by its source's watermark (the promise that no earlier time follows)
    # when the row was sent. The engine sets `rows_behind` if the node must check this.
    if times.watermarks is not None and state.node._outbox_for("take").rows_behind:
        ends = np.array([end for _, end in bounds])
        is_behind |= ends[interval_of_row] <= times.watermarks
    behind = np.flatnonzero(is_behind)
    on_time = columns
    if len(behind):
        kept = np.flatnonzero(~is_behind)
        on_time = columns.at(kept)  # the rows with these indexes
        interval_of_row = interval_of_row[kept]
    if len(on_time):
        # One group for each pair of a "code", here the index of the interval, and a key.
        groups, keys = by_code_and_key(interval_of_row, len(bounds), expression_of(state.options.key), on_time)
        interval_of_group = interval_of_row[groups.first_rows]
        indexes = interval_of_group.tolist()
        window_by_interval = {index: windows.at(bounds[index][0]) for index in dict.fromkeys(indexes)}
        if not _try_packed(state, on_time, groups, keys, interval_of_group, window_by_interval):
            _fold_groups(state, on_time, groups, keys, list(map(window_by_interval.__getitem__, indexes)))
        counts = np.bincount(interval_of_group, weights=groups.sizes)  # the rows of each window
        for index, window in window_by_interval.items():
            window.item_count += int(counts[index])
        state.node.holds += len(on_time)  # the items that wait in the node
    if len(behind) and state.options.allowed_lateness:  # each may send a correction, so they go as rows
        state.take_behind(list(columns.at(behind)), seconds[behind].tolist())
    else:
        send_late(state, columns, times, behind)


def _try_packed(
    state: TumblingState, columns: Columns, groups: Groups, keys: list[Any], of_group: Array, windows: dict[int, Any]
) -> bool:
    """Fold the groups into packed panes if that pays and works. Otherwise unpack their panes, and return False."""
    are_plain = state.fold.parts and all(type(window.panes) is Accumulators for window in windows.values())
    if state.may_pack and are_plain and len(keys) >= _FEWEST_PACKED * len(windows):
        state.packed_until = max(state.packed_until, *(window.end for window in windows.values()))
        try:
            fold_packed(Packing(state.fold), columns, groups, keys, of_group, windows)
        except NeedsRows:
            state.may_pack = False
        else:
            return True
    for number, window in windows.items():
        if window.packed is not None:
            window.packed.unpack(picked(keys, np.flatnonzero(of_group == number)))
    return False


def intervals(seconds: Array, around: _Around) -> tuple[list[tuple[float, float]], Array]:
    """Return the intervals that have some of the times, ascending, and for each time the index of its interval."""
    is_ordered = (seconds[1:] >= seconds[:-1]).all()
    if not is_ordered:
        start, end = _interval_after(-inf, seconds.min().item(), around)
        if seconds.max() - start < _FEW_INTERVALS * (end - start):
            return _few_intervals(seconds, around, start, end)
    ordered = seconds if is_ordered else np.sort(seconds)
    # Jump through the sorted times, from the first of each interval to the first after its end.
    bounds: list[tuple[float, float]] = []
    counts: list[int] = []
    index = 0
    end = -inf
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
    """Return the same as `intervals` without sorting, by comparing all times with the end of each interval.

    `start` and `end` are the bounds of the earliest interval.
    """
    bounds: list[tuple[float, float]] = []
    interval_of_row = np.zeros(len(seconds), np.int16)  # small numbers are added faster
    left = len(seconds)  # how many times are in this interval or a later one
    while True:
        is_later = seconds >= end
        later = int(np.count_nonzero(is_later))
        if not later:
            break
        if later < left:  # this interval has some times, so all later ones get the next index
            bounds.append((start, end))
            interval_of_row += is_later
        left = later
        start, end = _interval_after(end, end, around)
    return [*bounds, (start, end)], interval_of_row.astype(int)


def _interval_after(before: float, time: float, around: _Around) -> tuple[float, float]:
    """Return the interval around `time`. It must not begin before `before`, the end of the previous interval.

    Raises: NeedsRows if there is none, or if the time is so large that rounding has moved the bounds.
    """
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
    # If checkpoints track the changes of a window, mark ("touch") its keys, so that the next checkpoint writes them.
    distinct_windows = set(windows)
    touchers = {window: window.table.toucher() for window in distinct_windows if window.table is not None}
    if any(touchers.values()):
        for window, key in zip(windows, keys, strict=True):
            if touch := touchers.get(window):
                touch(key)
    panes_of_group = [window.panes for window in windows]
    if state.fold.plain and all(type(window.panes) is Accumulators for window in distinct_windows):
        before = list(map(dict.get, panes_of_group, keys, repeat(state.fold.initial)))  # no call for each new key
    else:
        before = list(map(getitem, panes_of_group, keys))
    after = folded(state.fold, before, groups, columns)
    deque(map(setitem, panes_of_group, keys, after), maxlen=0)  # a loop in C


def send_late(state: EventTimeState, columns: Columns, times: Times, rows: Array) -> None:
    """Send rows by the port `late`. They stay columns, because mostly they are only counted."""
    if len(rows):
        late: Any = columns.at(rows), times.at(rows)  # Any, because `late` is annotated for lists
        state.node._outbox_for("late").late(*late)
