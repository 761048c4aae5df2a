"""Enrich on columns: items look for their rows when the frontier has passed them.

An item gets the last row of its key among those that are due together with it. If there is none, it gets the one that
the node has in `_current`. Only the last row of each key becomes a Python row there.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import repeat
from math import inf
from operator import is_not
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.joined import JoinedBlock
from streamweave_lab.columns.listed import ListBlock
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.batch import Batch
from streamweave_lab.operators.combining.enrich import Enrich
from streamweave_lab.operators.combining.enriching.by_event_time import use_late_rows
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.combining.on_columns.held import HeldColumns
from streamweave_lab.operators.combining.on_columns.ranges import KEY, KeyIndex, ranges_in
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, taken_together
from streamweave_lab.operators.exact_time_arrays import all_plus

_NO_ROW: tuple[float, Any] = (-inf, {})
_ROWS_AT_ONCE = 512


class AsOfColumns(HeldColumns[Enrich[Any, Any, Any]]):
    """The items and rows that wait for the frontier."""

    def take_late(self, port: str, columns: Any, times: Any) -> None:
        """Use the late rows that an item may still get."""
        if port == "table":
            rest = use_late_rows(self.node, Batch(columns.tolist(), times.tolist()))
            columns, times = rest.items, rest.times
        if len(columns):
            super().take_late(port, columns, times)

    def advancing(self, reached: float) -> Iterator[None]:
        """Send the results of the items before `reached`, and make the rows before it the current ones."""
        for items, rows in taken_together(self.sides["in"], self.sides["table"], reached):
            results = self._results(items, rows) if items else {}
            if rows:
                yield from self._making_current(rows)
                self.node.holds -= len(rows)
            if items:
                yield from self.sending("out", results, items.seconds)
                self.node.holds -= len(items)

    def _results(self, items: RowsWithArrays, rows: RowsWithArrays | None) -> dict[str, Columns]:
        """Return the items and the row of each, and note that their keys were looked up."""
        node = self.node
        index = KeyIndex.of(items)
        starts, ends = index.spans_of_keys()
        lasts = index.places.take(ends - 1)
        keys = items.arrays[KEY].take(lasts).tolist()
        node._answered.times.update(zip(keys, items.seconds.take(lasts).tolist(), strict=True))
        node._answered.trim()
        # The candidates are the current row of each key, one that stands for no row, and then `rows`.
        times, current = zip(*map(node._current.get, keys, repeat(_NO_ROW)), _NO_ROW, strict=True)
        seconds = np.array(times, float)
        has_row = np.fromiter(map(is_not, current, repeat(_NO_ROW[1])), bool)
        chosen = np.empty(len(items), int)
        chosen[index.places] = np.arange(len(keys)).repeat(ends - starts)
        if rows:
            ranges = ranges_in(rows, items, _places_up_to)
            chosen[ranges.rows] = len(current) + ranges.last_partners()
            seconds = np.concatenate((seconds, rows.seconds))
            has_row = np.concatenate((has_row, np.ones(len(rows), bool)))
        if node._within < inf:
            chosen[seconds.take(chosen) < all_plus(items.seconds, -node._within)] = len(keys)
        missed = len(items) - int(np.count_nonzero(has_row.take(chosen)))
        node._missed += missed
        node._filled_in += missed
        if missed == len(items):
            return {"in": items.columns}
        earlier = [row if type(row) is dict else self.flat.fields_of("table", row) for row in current]
        candidates = Columns(ListBlock(earlier, self.flat.fields("table")))
        if rows:
            candidates = Columns(JoinedBlock([candidates, rows.columns]))
        return {"in": items.columns, "table": candidates.at(chosen)}

    def _making_current(self, rows: RowsWithArrays) -> Iterator[None]:
        index = KeyIndex.of(rows)
        starts, ends = index.spans_of_keys()
        lasts = index.places.take(ends - 1).take(index.places.take(starts).argsort())  # keys keep their order
        table = self.node._key_table
        for start in range(0, len(lasts), _ROWS_AT_ONCE):
            run = rows.at(lasts[start : start + _ROWS_AT_ONCE])
            keys = run.arrays[KEY].tolist()
            table.values.update(zip(keys, zip(run.seconds.tolist(), run.columns, strict=True), strict=True))
            table.touch(keys)
            yield from PAUSE


def _places_up_to(others: Array, seconds: Array) -> tuple[Array, Array]:
    return np.zeros(len(seconds), int), others.searchsorted(seconds, "right")
