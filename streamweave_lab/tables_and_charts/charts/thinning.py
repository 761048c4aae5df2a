"""Choose a bounded number of points that look like all of them, for line charts and scatter charts ("clouds").

A line is cut into strips, and keeps its lowest and its highest point in each, so no spike is lost. A cloud of points
is cut into a grid, and each series keeps its first point in each cell, so no outlier is lost. When there are too many
points, cells become twice as large. Two small cells then make up one large cell exactly, so the points that were
dropped are never needed again.

Points travel as `PointArrays`: parallel arrays `x`, `y`, `series` (a number) and `place` (the index among all points).
"""

from __future__ import annotations

from math import ceil, log2

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.tables_and_charts.charts.points import REPLACED, Indexes, PointArrays, Points, joined
from streamweave_lab.tables_and_charts.charts.values import Floats

MOST_POINTS = 8000
"""The most points that a chart draws."""
MOST_IN_A_LINE = 2000
"""The most points that a line chart draws, per series."""

Zoom = tuple[float, float]
"""The lowest and the highest x that are in sight."""

_STEP = 16_384
"""How many new points are thinned in one go."""
_LINE_STRIPS = 4096
"""The most strips across a line chart."""
_CLOUD_COLUMNS, _CLOUD_ROWS = 512, 256
"""The size of the finest grid of a cloud."""


class Thinner:
    """Chooses the points to draw, among all points or those within `zoom`, and follows `points` as it grows.

    Points are appended in the order of their arrival. One can later be *replaced* by a newer result of the same window;
    it then keeps its index, but its series becomes REPLACED.
    """

    def __init__(self, points: Points, zoom: Zoom | None = None) -> None:
        self._points = points
        self._zoom = zoom
        self._is_cloud = points.plan.kind == "points"
        self._kept = points.at(np.empty(0, np.intp))
        self._points_seen = 0
        """The index of the first point that has not been looked at."""
        self._replacements_seen = 0
        """How many entries of `points.replaced`, each an index and a former series, have been handled."""
        self._width = 0.0
        """The width of a cell; 0 as long as all points are kept."""
        self._height = 0.0
        """The height of a cell; 0 for lines too, whose strips have no height."""

    @property
    def thinned(self) -> bool:
        """Whether points are left out."""
        return self._width > 0

    def to_draw(self) -> PointArrays:
        """Return the points to draw."""
        self.catch_up()
        return self._kept

    def catch_up(self) -> None:
        """Work on the points that have arrived since the last call."""
        points = self._points
        if self._replacements_seen < len(points.replaced):
            self._forget([place for place, _ in points.replaced[self._replacements_seen :]])
            self._replacements_seen = len(points.replaced)
        while self._points_seen < len(points):
            new = points.at(np.arange(self._points_seen, min(self._points_seen + _STEP, len(points))))
            self._points_seen += len(new.x)
            self._add(new.take(self._are_wanted(new)))

    def _forget(self, replaced: list[int]) -> None:
        """Drop the points with these indexes, and go back to look at the points that they may have hidden."""
        gone = np.isin(self._kept.place, replaced)
        if self.thinned and gone.any():  # a point that was dropped may now be the highest of its cell
            cell_start = self._left_edge(self._kept.x[gone])
            self._points_seen = min(self._points_seen, self._points.first_index_from(cell_start))
        # `catch_up` adds the points from `_points_seen` on again.
        self._kept = self._kept.take(~gone & (self._kept.place < self._points_seen))

    def _left_edge(self, x: Floats) -> float:
        """Return where the cell of the lowest `x` begins."""
        return float(np.floor(x.min() / self._width) * self._width)

    def _are_wanted(self, new: PointArrays) -> NDArray[np.bool_]:
        wanted: NDArray[np.bool_] = new.series != REPLACED
        if self._zoom is not None:
            wanted &= (self._zoom[0] <= new.x) & (new.x <= self._zoom[1])
        if self._is_cloud:
            wanted &= ~np.isnan(new.y)
        return wanted

    def _add(self, new: PointArrays) -> None:
        """Add points to the kept ones, and make cells larger until few enough remain."""
        if not len(new.x):
            return
        max_points = MOST_POINTS if self._is_cloud else min(MOST_POINTS, MOST_IN_A_LINE * self._points.series_count)
        part = joined(self._kept, new)
        if self.thinned or len(part.x) > max_points:
            has_grown = self._grow_to_cover(part)
            begin = 0  # the index from which points are thinned
            if not has_grown and not self._is_cloud:  # the strips to the left of the new points stay as they are
                begin = int((part.x >= self._left_edge(new.x)).argmax())  # the first True
            part = joined(part.take(slice(begin)), self._thin(part.take(slice(begin, None))))
        while len(part.x) > max_points:
            # A chart is wider than high, so the grid should have at most half as many rows as columns.
            if self._is_cloud and np.ptp(part.y) / self._height > np.ptp(part.x) / self._width / 2:
                self._height *= 2
            else:
                self._width *= 2
            part = self._thin(part)
        self._kept = part

    def _grow_to_cover(self, part: PointArrays) -> bool:
        """Enlarge the cells until the finest grid covers these points. Return whether their size has changed."""
        before = self._width, self._height
        if self._is_cloud:
            self._width = max(self._width, _cell_size(part.x, _CLOUD_COLUMNS))
            self._height = max(self._height, _cell_size(part.y, _CLOUD_ROWS))
        else:
            self._width = max(self._width, _cell_size(part.x, _LINE_STRIPS))
        return before != (self._width, self._height)

    def _thin(self, part: PointArrays) -> PointArrays:
        """Return the points that stay at the present cell size."""
        # One number for each combination of strip and series; for a cloud, the row is added below.
        cells = _cell_numbers(part.x, self._width) * self._points.series_count + part.series
        if not self._is_cloud:
            return part.take(_extremes(cells, part.y))
        rows = _cell_numbers(part.y, self._height)
        return part.take(_firsts(cells * (rows.max() + 1) + rows, part.y))


def _cell_size(values: Floats, cells: int) -> float:
    """Return the smallest cell size, a power of two, at which `cells` cells span the range of the values."""
    # The two lower bounds keep the size above 0, and within the precision of floats, if all values are equal.
    span = max(float(np.ptp(values)), abs(float(values[0])) * 1e-12, 1e-300)
    return float(2.0 ** ceil(log2(span / cells)))


def _cell_numbers(values: Floats, size: float) -> Indexes:
    """Return the number of each value's cell, counted from that of the lowest value."""
    steps = np.floor(values / size)
    counted: Indexes = (steps - steps.min()).astype(np.intp)
    return counted


def _extremes(cells: Indexes, y: Floats) -> Indexes:
    """Return the indexes of the first lowest and the first highest point of each cell, in order.

    A cell without any value keeps one missing value, which is a gap in its line.
    """
    count, missing = int(cells.max()) + 1, np.isnan(y)
    nowhere = len(y)  # the index for cells without a point; `chosen` has a spare entry for it
    chosen = np.zeros(nowhere + 1, dtype=bool)
    for signed in (y, -y):  # the lowest of -y is the highest of y
        values = np.where(missing, np.inf, signed)
        lowest_by_cell = np.full(count, np.inf)
        np.minimum.at(lowest_by_cell, cells, values)
        lowest_points = np.flatnonzero(values == lowest_by_cell[cells])
        first_by_cell = np.full(count, nowhere)
        np.minimum.at(first_by_cell, cells[lowest_points], lowest_points)
        chosen[first_by_cell] = True
    return np.flatnonzero(chosen[:-1])


def _firsts(cells: Indexes, y: Floats) -> Indexes:
    """Return the indexes of the first point of each cell, and of the lowest and the highest of all, in order."""
    # Sort numbers that have the cell in their high bits and the index in their low bits. That is several times faster
    # than np.unique.
    index_bits = len(cells).bit_length()
    ordered = np.sort(cells << index_bits | np.arange(len(cells)))
    begins_cell = np.diff(ordered >> index_bits, prepend=-1) > 0
    chosen = np.zeros(len(cells), dtype=bool)
    chosen[ordered[begins_cell] & ((1 << index_bits) - 1)] = True
    chosen[[y.argmin(), y.argmax()]] = True
    return np.flatnonzero(chosen)
