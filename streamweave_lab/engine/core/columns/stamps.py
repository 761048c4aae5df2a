"""Give columns their event times and watermarks, as `Watermarker` does for rows."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.times import Times, event_seconds
from streamweave_lab.columns.vector import Array
from streamweave_lab.engine.core.event_time.watermarks import Refuse, Watermarker
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.on_columns import NeedsRows, OnColumns, smaller_pieces
from streamweave_lab.graph.source import ahead_of
from streamweave_lab.operators.values.exact_time import Grid

_STRETCH = 256
"""So many rows in a row are compared with the watermark together."""


class ColumnWatermarker(Watermarker):
    """Stamps columns as well as lists. For windows that judge rows it never cuts, because marking costs less."""

    def __init__(self, source: Any, core: Turns, refuse: Refuse) -> None:
        super().__init__(source.time, source.lag, core.granularity, core.row_granularity, refuse, ahead_of(source))
        self._source: OnColumns = source

    def stamp(self, items: Any, times: list[float] | None = None) -> Iterator[Batch | Watermark]:
        """Yield the batches and watermarks to send for `items`. The rows around a wrong time become a list."""
        if isinstance(items, Columns) and self._time is not None:
            try:
                return self._stamp_columns(items, event_seconds(items, self._time, self._ahead))
            except NeedsRows as reason:
                self._source._columns_problem = str(reason)
            unstamped: Any = items
            return chain.from_iterable(self.stamp(piece.items) for piece in smaller_pieces(Batch(unstamped)))
        return super().stamp(items, times)

    def _stamp_columns(self, items: Any, seconds: Array) -> Iterator[Batch | Watermark]:
        top = min(seconds.max().item(), self.time_cap)
        times: Any = Times(seconds)
        if (rows := self._rows) is not None and top > -inf and top - self._lag >= self._next_row:
            self._next_row = self._next_multiple(rows, top)
            if self._may_be_behind(seconds):
                before = np.concatenate(([-inf], self._newest_up_to(seconds)[:-1]))
                watermarks = np.maximum(before, self.newest) - self._lag
                if (seconds < watermarks).any():
                    times, self.rows_behind = Times(seconds, watermarks), True
        if (grid := self._grid) is not None and top > -inf and top - self._lag >= self._next:
            self._next = self._next_multiple(grid, top)
            newest = self._newest_up_to(seconds)
            return self._in_pieces(items, times, Times(newest), list(self._cuts_of_columns(grid, newest)), top)
        return self._in_pieces(items, times, (), [], top)

    def _newest_up_to(self, seconds: Array) -> Array:
        """Return the newest time up to each row, as far as it counts."""
        newest = np.maximum.accumulate(seconds)
        return np.minimum(newest, self.time_cap) if newest[-1] > self.time_cap else newest

    def _may_be_behind(self, seconds: Array) -> bool:
        """Return False if no row is behind the watermark even at the end of its stretch. That is far quicker to see."""
        starts = np.arange(0, len(seconds), _STRETCH)
        newest = np.maximum(np.maximum.accumulate(np.maximum.reduceat(seconds, starts)), self.newest)
        return bool((np.minimum.reduceat(seconds, starts) < newest - self._lag).any())

    def _cuts_of_columns(self, grid: Grid, newest: Array) -> Iterator[int]:
        """Yield what `_cuts` yields. `newest` is the newest time up to each row."""
        now, highest, index = self._multiple(grid, self.newest), self._multiple(grid, newest.item(-1)), 0
        while now < highest:
            index = max(index, int(newest.searchsorted(self._before(grid, now + 1))))
            time = newest.item(index)
            if (reached := self._multiple(grid, time)) > now:
                now = reached
                yield index + 1
            index = int(newest.searchsorted(time, "right"))
