"""Check a batch of columns for items out of time order, which `sw.first` and `sw.last` warn of.

An `ArrivalOrder` does this check item by item: `order.note(key, time)` warns if a later time of that key has already
arrived in the same window. Calling it for every row would undo the speed of columns. So the rows are grouped by key and
interval (a stretch of time whose items share all their windows), and it is shown only the rows that matter: the first
and the last of each group, and one pair that is out of order. Of the times 1, 2, 5, 4, 6, 7 in one group, it sees 1, 5,
4, 7.
"""

from __future__ import annotations

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.arrival_order import ArrivalOrder
from streamweave_lab.operators.windows.on_columns.placing import intervals


def watch_columns(order: ArrivalOrder, columns: Columns, times: Times) -> None:
    """Show `order` enough rows of a batch for it to warn as if it had seen all."""
    try:
        _watch_groups(order, columns, times)
    except NeedsRows:  # the window has taken the batch already, so the engine must not try it again
        order.watch(columns.tolist(), times.tolist())


def _watch_groups(order: ArrivalOrder, columns: Columns, times: Times) -> None:
    """Show `order` the rows that matter in each group. Raises: NeedsRows, before any row is shown."""
    bounds, interval_of_row = intervals(times.seconds, order.interval)

    # Leave out late rows: those whose windows had closed, by the event time that the node had reached
    # (`frontier`) or that their source had announced before them (`watermarks`).
    watermarks = order.frontier if times.watermarks is None else np.maximum(times.watermarks, order.frontier)
    closing_times = np.array([order.closes(start) for start, _ in bounds])
    on_time = np.flatnonzero(closing_times[interval_of_row] > watermarks)
    if not len(on_time):
        return

    key = expression_of(order.key)  # None if the Window has no key
    # One group for each pair of an interval and a key.
    groups, keys = by_code_and_key(interval_of_row[on_time], len(bounds), key, columns.at(on_time))

    seconds = times.seconds[on_time]
    shown = _rows_to_show(groups.of_row, seconds)
    for group, time in zip(groups.of_row[shown].tolist(), seconds[shown].tolist(), strict=True):
        order.note(keys[group], time)


def _rows_to_show(group_of_row: Array, seconds: Array) -> Array:
    """Return, ascending, the first and last row of each group, and the first two neighbours that are out of order."""
    rows = group_of_row.argsort(kind="stable")  # group by group, and within each in the order of arrival
    next_is_same_group = np.diff(group_of_row[rows]) == 0
    is_first = np.concatenate(([True], ~next_is_same_group))
    is_last = np.concatenate((~next_is_same_group, [True]))
    is_shown = is_first | is_last
    next_is_earlier = np.diff(seconds[rows]) < 0
    disorders = np.flatnonzero(next_is_same_group & next_is_earlier)
    if len(disorders):
        is_shown[disorders[0] : disorders[0] + 2] = True
    return np.sort(rows[is_shown])
