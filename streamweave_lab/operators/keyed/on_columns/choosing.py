"""Find the rows of a batch of columns that Deduplicate sends, and those that enter a ranking of TopK.

NumPy rules out the rows that surely do not count, which are usually most. A loop decides about the others exactly.
"""

from __future__ import annotations

from collections.abc import Sequence
from heapq import heappush, heapreplace
from itertools import compress, repeat
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.node_warnings import wants_ties
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch
from streamweave_lab.operators.keyed.table import KeyedTable


def remember_new_rows(batch: KeyedBatch, last_sent: KeyedTable, within: float, hold: int) -> Array:
    """Return the rows that are no duplicates, and note their times in `last_sent`. Raises: NeedsRows."""
    is_new = ~np.fromiter(map(last_sent.values.__contains__, batch.keys), bool, len(batch.keys))
    rows: Array = batch.groups.first_rows[is_new]
    if len(last_sent) + len(rows) > hold:
        raise NeedsRows("it has as many keys as hold= allows")
    new_keys = list(compress(batch.keys, is_new.tolist()))
    times = repeat(0.0) if batch.times is None else batch.times.seconds[rows].tolist()
    last_sent.values.update(zip(new_keys, times, strict=False))
    last_sent.touch(new_keys)
    if within == inf:
        return rows
    return np.sort(np.concatenate((rows, _remember_returns(batch, last_sent, within, rows))))


def _remember_returns(batch: KeyedBatch, last_sent: KeyedTable, within: float, new_rows: Array) -> Array:
    """Return the rows that come `within` seconds or more after the last sent one of their key, and note their times."""
    seconds, of_row, time_by_key = batch.times.seconds, batch.groups.of_row, last_sent.values
    sent_at = np.fromiter(map(time_by_key.__getitem__, batch.keys), float, len(batch.keys))
    rounding = 8 * np.spacing(np.abs(sent_at) + within)  # more than `plus` corrects
    may_return = seconds >= (sent_at + within - rounding)[of_row]
    may_return[new_rows] = False
    rows = np.flatnonzero(may_return)
    returning = []
    ends: dict[int, float] = {}
    for row, group, time in zip(rows.tolist(), of_row[rows].tolist(), seconds[rows].tolist(), strict=True):
        if group not in ends:
            ends[group] = plus(time_by_key[batch.keys[group]], within)
        if time >= ends[group]:
            del ends[group]
            last_sent.set(batch.keys[group], time)
            returning.append(row)
    return np.array(returning, int)


def entering_rows(batch: KeyedBatch, by: Expression, ranked: Sequence[Sequence[Any]], k: int) -> Array:
    """Return the rows that are among the `k` best of their key when they come. Raises: NeedsRows.

    `ranked` has the best values of each key so far, ascending. If the run warns of ties, rows that tie are included.
    """
    vector, of_row = values_of(by, batch.columns), batch.groups.of_row
    are_numbers = all(_fits_a_float(values[0]) for values in ranked if values)
    if vector.kind not in ("bool", "int", "float") or not are_numbers:
        raise NeedsRows("by= has other values than plain numbers")
    bars = np.array([values[0] if len(values) == k else -inf for values in ranked], float)
    may_enter = vector.values >= bars[of_row]  # not `>`, because floats round large whole numbers
    rows = np.flatnonzero(may_enter if vector.missing is None else may_enter & ~vector.missing)
    heaps = {group: list(ranked[group]) for group in set(of_row[rows].tolist())}  # a sorted list is a heap
    with_ties = wants_ties()
    entering = []
    for row, group, value in zip(rows.tolist(), of_row[rows].tolist(), vector.values[rows].tolist(), strict=True):
        heap = heaps[group]
        if len(heap) < k:
            heappush(heap, value)
        elif value > heap[0] or (with_ties and value == heap[0]):
            heapreplace(heap, value)
        else:
            continue
        entering.append(row)
    return np.array(entering, int)


def _fits_a_float(value: Any) -> bool:
    return type(value) is float or (type(value) in (bool, int) and value.bit_length() <= 64)
