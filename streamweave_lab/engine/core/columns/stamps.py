"""ColumnWatermarker: give a source's batches of NumPy columns their event times and watermarks.

A watermark is the newest event time so far, minus the source's lag. It promises that no earlier item follows. This
class does with arrays what its base class does with lists, so that the same items are late:

- It cuts a batch wherever the watermark passes a possible end of a window (a multiple of `_grid`), and sends a
  watermark there. With `_spares_cuts`, only late rows need that.
- Some windows (those of `_row_grid`) need no cuts. For them, the times carry the watermark before each row, and
  `rows_behind` tells the caller so.

From the base class come `newest` (the newest time so far), `time_cap` (a slower split of the source keeps event time
below it), `_next_cut` and `_next_row_cut` (no window ends before these watermarks), and `_cut_batch`, which yields the
parts with their watermarks. `_time` picks an item's event time, and `_ahead` limits how far in the future that may be.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.times import MarkedTimes, Times, event_seconds
from streamweave_lab.columns.vector import Array
from streamweave_lab.engine.core.event_time.spared_cuts import holds_columns
from streamweave_lab.engine.core.event_time.watermarks import Refuse, Watermarker
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.on_columns import NeedsRows, OnColumns, split_for_retry
from streamweave_lab.graph.source import ahead_of
from streamweave_lab.graph.walks import edges_with_times_of
from streamweave_lab.operators.exact_time import Grid

_STRETCH = 256
"""So many consecutive rows are compared with the watermark together."""
_FEWEST_CELLS = 100
"""Making so many Python values costs as much as one turn on columns."""
_FEWEST_SORTED = 200
"""Between a Merge, Rolling or join and its sinks, smaller batches are quicker as rows."""


class ColumnWatermarker(Watermarker):
    """Stamps columns as well as lists. `refuse` gets each item whose time is invalid."""

    def __init__(self, source: Any, core: Turns, refuse: Refuse) -> None:
        super().__init__(
            source.time,
            source.lag,
            core.granularity,
            core.row_granularity,
            refuse,
            ahead_of(source),
            spares_cuts=core.spares_cuts,
        )
        self._source: OnColumns = source
        later = edges_with_times_of(core.graph.edges, source.name)
        self._is_before_sorting = any(holds_columns(edge.target.node) for edge in later)

    def stamp(self, items: Any, times: Any = None) -> Iterator[Batch | Watermark]:
        """Yield the batches and watermarks to send for `items`. The rows around an invalid time become a list."""
        if isinstance(times, Times):
            return self._stamp_columns(items, times.seconds)
        if isinstance(items, Columns) and self._time is not None and not self.stopper.given_back:
            try:
                return self._stamp_columns(items, event_seconds(items, self._time, self._ahead))
            except NeedsRows as reason:
                self._source._columns_problem = str(reason)  # shown in the Status
            # Try again in smaller parts. A part that is small already comes back as a list.
            unstamped: Any = items  # a Batch is declared to hold a list
            return chain.from_iterable(self.stamp(part.items) for part in split_for_retry(Batch(unstamped)))
        return super().stamp(items, times)

    def _stamp_columns(self, items: Any, seconds: Array) -> Iterator[Batch | Watermark]:
        """Yield the batches and watermarks for columns whose event times are `seconds`."""
        # Minus infinity if a split of the source has no event time yet, and so holds the watermark back.
        batch_newest = min(seconds.max().item(), self.time_cap)
        if self.marks_all and self.newest == -inf < batch_newest and len(seconds) > 1:
            # The first row goes alone. Its infinite watermark would turn those of the others from ints into floats.
            return chain.from_iterable(map(self._stamp_columns, (items[:1], items[1:]), (seconds[:1], seconds[1:])))
        times: Any = Times(seconds)
        # Each row carries the watermark before it: for timers, or if that passes the end of a window that needs no cut.
        if self.marks_all:
            times = MarkedTimes(seconds, self._watermarks_before(seconds))
            self.rows_behind = True
        elif (
            (row_grid := self._row_grid) is not None
            and batch_newest > -inf
            and batch_newest - self._lag >= self._next_row_cut
        ):
            self._next_row_cut = self._next_multiple(row_grid, batch_newest)
            if self._may_be_behind(seconds):
                watermarks = self._watermarks_before(seconds)
                if (seconds < watermarks).any():
                    times = Times(seconds, watermarks)
                    self.rows_behind = True
        # If it passes the end of any other window, cut the batch there.
        if (grid := self._grid) is not None and batch_newest > -inf and batch_newest - self._lag >= self._next_cut:
            self._next_cut = self._next_multiple(grid, batch_newest)
            newest = self._newest_up_to(seconds)
            cuts = list(self._needed_cuts(grid, seconds, newest))
            if (len(cuts) - 1) * self._fewest_rows(items) > len(items):
                with suppress(ValueError, OverflowError):  # a Filter may drop the row that Python cannot hold
                    items, times = items.tolist(), times.tolist()  # far quicker than for each tiny part
            return self._cut_batch(items, times, Times(newest), cuts, batch_newest)
        return self._cut_batch(items, times, capped_times=(), cuts=[], batch_newest=batch_newest)

    def _fewest_rows(self, items: Columns) -> float:
        """Return the size below which the parts of a batch are quicker as rows."""
        return _FEWEST_SORTED if self._is_before_sorting else _FEWEST_CELLS / max(4, len(items.block.names or ()))

    def _watermarks_before(self, seconds: Array) -> Array:
        """Return the watermark before each row."""
        newest_before_row = np.concatenate(([self.newest], self._newest_up_to(seconds)[:-1]))
        return np.maximum(newest_before_row, self.newest) - self._lag

    def _newest_up_to(self, seconds: Array) -> Array:
        """Return for each row the newest time up to it, but at most `time_cap`."""
        newest = np.maximum.accumulate(seconds)
        return np.minimum(newest, self.time_cap) if newest[-1] > self.time_cap else newest

    def _may_be_behind(self, seconds: Array) -> bool:
        """Return whether some row may be behind the watermark. This is a quick test on whole stretches of rows."""
        starts = np.arange(0, len(seconds), _STRETCH)
        newest = np.maximum(np.maximum.accumulate(np.maximum.reduceat(seconds, starts)), self.newest)
        return bool((np.minimum.reduceat(seconds, starts) < newest - self._lag).any())

    def _needed_cuts(self, grid: Grid, seconds: Array, newest: Array) -> Iterator[int]:
        """Yield after how many rows a watermark must come. `newest` is from `_newest_up_to`."""
        if not self._spares_cuts:
            return self._cuts_of_columns(grid, newest)
        (behind,) = (seconds < newest - self._lag).nonzero()
        if len(behind) > grid.passed(newest.item(-1)) - grid.passed(newest.item(0)):  # few cuts could be spared
            return self._cuts_of_columns(grid, newest)
        newest_before = newest[behind]
        arrays = seconds[behind], newest_before, newest.searchsorted(newest_before) + 1
        return self._cuts_before_late(grid, zip(*(each.tolist() for each in arrays), strict=True))

    def _cuts_of_columns(self, grid: Grid, newest: Array) -> Iterator[int]:
        """Yield after how many rows the watermark passes a multiple of `grid`. `newest` is from `_newest_up_to`."""
        passed = self._multiples_passed(grid, self.newest)
        highest = self._multiples_passed(grid, newest.item(-1))
        index = 0
        while passed < highest:
            # Jump to the first row that may pass the next multiple. The search allows for rounding, so check that row.
            index = max(index, int(newest.searchsorted(self._just_before(grid, passed + 1))))
            time = newest.item(index)
            if (reached := self._multiples_passed(grid, time)) > passed:
                passed = reached
                yield index + 1
            index = int(newest.searchsorted(time, "right"))  # the first row with a newer time
