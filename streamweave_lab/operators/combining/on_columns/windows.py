"""WindowJoin on columns: the left rows look for their partners when their window ends.

A row is kept under the start of its window. So the rows of a window have equal times, and are in the order of arrival.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.combining.join import WindowJoin
from streamweave_lab.operators.combining.on_columns.entries import Entries, WindowOfColumns
from streamweave_lab.operators.combining.on_columns.held import HeldColumns
from streamweave_lab.operators.combining.on_columns.ranges import MATCHED, NUMBER, note_matches, pairs_of, ranges_in
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, taken_together
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.windows.on_columns.placing import intervals

_ROWS_AT_ONCE = 16_384


class WindowColumns(HeldColumns[WindowJoin[Any, Any, Any]]):
    """The rows of the open windows."""

    def sorted_by(self, seconds: Array) -> Array:
        """Return the start of each row's window. Raises: NeedsRows."""
        bounds, window_of_row = intervals(seconds, self.node._every.bounds)
        starts: Array = np.array([start for start, _ in bounds], float).take(window_of_row)
        return starts

    def advancing(self, reached: float) -> Iterator[None]:
        """Send and forget the windows that begin before `reached`."""
        for left, right in taken_together(self.sides["left"], self.sides["right"], reached):
            if left and right:
                yield from self._sending_pairs(left, right)
            due = {port: run for port, run in (("left", left), ("right", right)) if run}
            for port, run in due.items():
                unmatched = run.at((~run.arrays[MATCHED]).nonzero()[0])
                self.node._count_judged(len(run), len(unmatched))
                if len(unmatched):
                    yield from self.sending(f"{port}_only", {port: unmatched.columns}, self._last_instants(unmatched))
            self.node.holds -= sum(map(len, due.values()))

    def _sending_pairs(self, left: RowsWithArrays, right: RowsWithArrays) -> Iterator[None]:
        for start in range(0, len(left), _ROWS_AT_ONCE):
            run = left.at(slice(start, start + _ROWS_AT_ONCE))
            note_matches(run, ranges := ranges_in(right, run, _places_in_same_window))
            last_instants = self._last_instants(run)
            for rows, partners, _ in pairs_of(run, [ranges], ranks=np.arange(len(run))):
                parts = {"left": run.columns.at(rows), "right": partners}
                yield from self.sending("out", parts, last_instants.take(rows))
            yield

    def _last_instants(self, run: RowsWithArrays) -> Array:
        """Return the last instant of each row's window."""
        starts, counts = _windows_of(run.seconds)
        ends = np.array([self.node._every.bounds(start)[1] for start in starts], float)
        return np.nextafter(ends, -inf).repeat(counts)

    def views(self) -> Iterable[StateView]:
        """Return what the node's `_state_views` does."""
        windows: dict[float, list[tuple[str, RowsWithArrays]]] = {}
        for port, run in self.entries().runs:
            first = 0
            for start, count in zip(*_windows_of(run.seconds), strict=True):
                windows.setdefault(start, []).append((port, run.at(slice(first, first + count))))
                first += count
        by_arrival = sorted(windows, key=lambda start: min(run.arrays[NUMBER][0] for _, run in windows[start]))
        return [WindowOfColumns(Entries(windows[start]), self.node._every.bounds(start)) for start in by_arrival]


def _places_in_same_window(others: Array, starts: Array) -> tuple[Array, Array]:
    distinct, counts = _windows_of(starts)
    return others.searchsorted(distinct).repeat(counts), others.searchsorted(distinct, "right").repeat(counts)


def _windows_of(starts: Array) -> tuple[list[float], Array]:
    """Return the different values of sorted starts, and how often each comes."""
    firsts = np.concatenate(([0], (starts[1:] != starts[:-1]).nonzero()[0] + 1, [len(starts)]))
    return starts.take(firsts[:-1]).tolist(), np.diff(firsts)
