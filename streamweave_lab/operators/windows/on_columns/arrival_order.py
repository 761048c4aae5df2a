"""Show an ArrivalOrder the few rows of a batch of columns that tell it all."""

from __future__ import annotations

from contextlib import suppress

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_key
from streamweave_lab.columns.times import Times
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.arrival_order import ArrivalOrder
from streamweave_lab.operators.windows.on_columns.placing import intervals


def watch_columns(order: ArrivalOrder, columns: Columns, times: Times) -> None:
    """Do what `order.watch` does with the rows."""
    with suppress(NeedsRows):  # the window has taken these columns, so only rows that it did not use can raise this
        bounds, interval = intervals(times.seconds, order.interval)
        watermarks = order.frontier if times.watermarks is None else np.maximum(times.watermarks, order.frontier)
        kept = np.flatnonzero(np.array([order.closes(start) for start, _ in bounds])[interval] > watermarks)
        if not len(kept):
            return
        groups = Groups.of_codes(interval[kept], len(bounds))
        keys = [None] * len(groups.first_rows)
        if (key := expression_of(order.key)) is not None:
            groups, keys = by_key(groups, key, columns.at(kept))
        seconds, rows = times.seconds[kept], groups.of_row.argsort(kind="stable")
        is_same_group = np.diff(groups.of_row[rows]) == 0
        # The first and the last row of each group, and the first two neighbours in a group that are out of order.
        is_shown = np.concatenate(([True], ~is_same_group)) | np.concatenate((~is_same_group, [True]))
        for place in np.flatnonzero(is_same_group & (np.diff(seconds[rows]) < 0))[:1]:
            is_shown[place : place + 2] = True
        shown = np.sort(rows[is_shown])
        for group, time in zip(groups.of_row[shown].tolist(), seconds[shown].tolist(), strict=True):
            order.note(keys[group], time)
