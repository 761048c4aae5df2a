"""Choose a bounded number of points that look like all of them.

A line is cut into strips, and keeps its lowest and its highest point in each, so no spike is lost. A cloud of points
is cut into a grid, and each series keeps its first point in each cell, so no outlier is lost. When there are too many
points, cells become twice as large. Two small cells then make up one large cell exactly, so the points that were
dropped are never needed again.
"""

from __future__ import annotations

from math import ceil, log2

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.tables.charts.points import REPLACED, Indexes, Part, Points, joined
from streamweave_lab.tables.charts.values import Floats

MOST_POINTS = 8000
MOST_IN_A_LINE = 2000

Zoom = tuple[float, float]

_STEP = 16_384
"""Points that are looked at in one go."""
_FINEST = 4096
"""Cells from one side to the other, at first."""


class Thinner:
    """The points to draw, of all points or of those within `zoom`."""

    def __init__(self, points: Points, zoom: Zoom | None = None) -> None:
        self._points, self._zoom = points, zoom
        self._is_cloud = points.plan.kind == "points"
        self._kept = points.at(np.empty(0, np.intp))
        self._seen = self._replaced = 0
        self._width = self._height = 0.0
        """The size of a cell; 0 as long as all points are kept."""

    @property
    def thinned(self) -> bool:
        """Whether points are left out."""
        return self._width > 0

    def part(self) -> Part:
        """Return the points to draw."""
        self.take_in()
        return self._kept

    def take_in(self) -> None:
        """Work on the points that have arrived since the last call."""
        points = self._points
        if self._replaced < len(points.replaced):
            self._forget([place for place, _ in points.replaced[self._replaced :]])
            self._replaced = len(points.replaced)
        while self._seen < len(points):
            new = points.at(np.arange(self._seen, min(self._seen + _STEP, len(points))))
            self._seen += len(new.x)
            self._add(new.take(self._are_wanted(new)))

    def _forget(self, replaced: list[int]) -> None:
        gone = np.isin(self._kept.place, replaced)
        if self.thinned and gone.any():  # a point that was dropped may now be the highest of its cell
            self._seen = min(self._seen, self._points.first_from(self._left_edge(self._kept.x[gone])))
        self._kept = self._kept.take(~gone & (self._kept.place < self._seen))

    def _left_edge(self, x: Floats) -> float:
        return float(np.floor(x.min() / self._width) * self._width)

    def _are_wanted(self, new: Part) -> NDArray[np.bool_]:
        wanted: NDArray[np.bool_] = new.series != REPLACED
        if self._zoom is not None:
            wanted &= (self._zoom[0] <= new.x) & (new.x <= self._zoom[1])
        if self._is_cloud:
            wanted &= ~np.isnan(new.y)
        return wanted

    def _add(self, new: Part) -> None:
        if not len(new.x):
            return
        most = MOST_POINTS if self._is_cloud else min(MOST_POINTS, MOST_IN_A_LINE * self._points.series)
        part = joined(self._kept, new)
        if self.thinned or len(part.x) > most:
            has_grown = self._grow_to_cover(part)
            # The strips to the left of the new points stay as they are.
            begin = 0 if has_grown or self._is_cloud else int((part.x >= self._left_edge(new.x)).argmax())
            part = joined(part.take(slice(begin)), self._thin(part.take(slice(begin, None))))
        while len(part.x) > most:
            if self._is_cloud and np.ptp(part.y) / self._height > np.ptp(part.x) / self._width / 2:
                self._height *= 2
            else:
                self._width *= 2
            part = self._thin(part)
        self._kept = part

    def _grow_to_cover(self, part: Part) -> bool:
        """Keep the number of cells small, and return whether they have grown."""
        before = self._width, self._height
        self._width = max(self._width, _finest(part.x, _FINEST // 8 if self._is_cloud else _FINEST))
        self._height = max(self._height, _finest(part.y, _FINEST // 16)) if self._is_cloud else 0.0
        return before != (self._width, self._height)

    def _thin(self, part: Part) -> Part:
        cells = _steps(part.x, self._width) * self._points.series + part.series
        if not self._is_cloud:
            return part.take(_extremes(cells, part.y))
        rows = _steps(part.y, self._height)
        return part.take(_firsts(cells * (rows.max() + 1) + rows, part.y))


def _finest(values: Floats, cells: int) -> float:
    """Return the smallest power of two of which `cells` cover the values."""
    span = max(float(np.ptp(values)), abs(float(values[0])) * 1e-12, 1e-300)
    return float(2.0 ** ceil(log2(span / cells)))


def _steps(values: Floats, size: float) -> Indexes:
    steps = np.floor(values / size)
    counted: Indexes = (steps - steps.min()).astype(np.intp)
    return counted


def _extremes(cells: Indexes, y: Floats) -> Indexes:
    """Return the places of the first lowest and the first highest point of each cell, in order.

    A cell without any value keeps one missing value, which is a gap in its line.
    """
    count, missing = int(cells.max()) + 1, np.isnan(y)
    chosen = np.zeros(len(y) + 1, dtype=bool)
    for signed in (y, -y):
        values, least = np.where(missing, np.inf, signed), np.full(count, np.inf)
        np.minimum.at(least, cells, values)
        best, first = np.flatnonzero(values == least[cells]), np.full(count, len(y))
        np.minimum.at(first, cells[best], best)
        chosen[first] = True
    return np.flatnonzero(chosen[:-1])


def _firsts(cells: Indexes, y: Floats) -> Indexes:
    """Return the places of the first point of each cell, and of the lowest and the highest of all, in order."""
    bits = len(cells).bit_length()
    ordered = np.sort(cells << bits | np.arange(len(cells)))  # several times faster than np.unique
    chosen = np.zeros(len(cells), dtype=bool)
    chosen[ordered[np.diff(ordered >> bits, prepend=-1) > 0] & ((1 << bits) - 1)] = True
    chosen[[y.argmin(), y.argmax()]] = True
    return np.flatnonzero(chosen)
