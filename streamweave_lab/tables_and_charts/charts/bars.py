"""Compute the bars of a chart: `Histogram` counts values in bins, and `LabelBars` has a bar for each label on x.

Both follow a `Points`, to which the chart's rows are appended as (series, x, y). `catch_up` handles the points that are
new since its last call, and `to_draw` returns the bars. A point can later be *replaced* by a newer result of the same
window: it is then listed in `points.replaced`, its series becomes REPLACED, and it is taken out of its bar again.

`PointArrays` are points or bars as parallel arrays: `series`, `x`, `y`, and an index `place`. `take(mask)` picks some.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from math import floor, log10
from typing import Any

import numpy as np

from streamweave_lab.tables_and_charts.charts.plan import MOST_SERIES
from streamweave_lab.tables_and_charts.charts.points import REPLACED, PointArrays, Points
from streamweave_lab.tables_and_charts.charts.values import Floats, natural_order

MOST_LABELS = 40

_STEP = 65_536
"""How many points are handled in one go."""
_FILLED = 0.8
"""The share of the room between two labels that their bars take."""


def _batches_from(points: Points, begin: int) -> Iterator[PointArrays]:
    """Yield the points from the index `begin` on, in batches, without the replaced ones."""
    for start in range(begin, len(points), _STEP):
        part = points.at(np.arange(start, min(start + _STEP, len(points))))
        yield part.take(part.series != REPLACED)


def _replaced_points(points: Points, since: int, seen: int) -> PointArrays:
    """Return the points that `points.replaced[since:]` lists, each with its former series.

    Only those before the index `seen` are returned, because later ones have never been counted.
    """
    counted = [(index, series) for index, series in points.replaced[since:] if index < seen]
    indexes, former_series = np.array(counted, dtype=np.intp).reshape(-1, 2).T
    return points.at(indexes)._replace(series=former_series)


class Histogram:
    """Counts values in bins of a round width. All values are counted again only when the bins must become wider."""

    def __init__(self, points: Points, bins: int) -> None:
        self._points = points
        self._max_bins = bins
        self._points_seen = 0
        self._replacements_seen = 0
        self._least = np.inf
        self._greatest = -np.inf
        """The range of all values. It is empty until the first value arrives."""
        self._are_integers = True
        self._first_bin = 0
        """The number of the first bin. Bin n begins at n * width."""
        self.width = 0.0
        self._counts = np.zeros((0, MOST_SERIES), dtype=np.int64)
        """The count for each bin and series."""

    def catch_up(self) -> None:
        """Count the points that have arrived since the last call."""
        points = self._points
        for part in _batches_from(points, self._points_seen):
            if len(y := part.y[~np.isnan(part.y)]):
                self._least = min(self._least, y.min())
                self._greatest = max(self._greatest, y.max())
                self._are_integers = self._are_integers and bool((y == np.floor(y)).all())
        if self._least <= self._greatest:
            self._fit_bins()
            self._count(_replaced_points(points, self._replacements_seen, self._points_seen), -1)
            for part in _batches_from(points, self._points_seen):
                self._count(part, 1)
        self._points_seen = len(points)
        self._replacements_seen = len(points.replaced)

    def to_draw(self) -> PointArrays:
        """Return the middle and the count of each bin that is not empty."""
        self.catch_up()
        bins, series = np.nonzero(self._counts)
        middle = 0.0 if self._are_integers and self.width == 1 else 0.5  # the bar of the number 3 stands on 3
        x = (self._first_bin + bins + middle) * self.width
        return PointArrays(series, x, y=self._counts[bins, series].astype(np.float64), place=bins)

    def _fit_bins(self) -> None:
        """Choose the narrowest round width whose bins cover all values. With a new width, counting starts again."""
        # The two lower bounds keep the width above 0, and within the precision of floats.
        min_width = max((self._greatest - self._least) / self._max_bins, abs(self._least) * 1e-9, 1e-290)
        if self._are_integers:
            min_width = max(min_width, 1.0)
        elif self._least == self._greatest:
            min_width = max(min_width, abs(self._least) / 10)
        round_widths = (step * 10.0**power for power in count(floor(log10(min_width))) for step in (1, 2, 5))
        width = next(
            each for each in round_widths if each >= min_width and len(self._bin_range(each)) <= self._max_bins
        )
        span = self._bin_range(width)
        counts = np.zeros((len(span), MOST_SERIES), dtype=np.int64)
        if width == self.width:
            counts[self._first_bin - span.start :][: len(self._counts)] = self._counts  # the old bins keep their counts
        else:
            self._points_seen = 0
        self._first_bin, self.width, self._counts = span.start, width, counts

    def _bin_range(self, width: float) -> range:
        """Return the numbers of the bins that all values need at this width."""
        first, last = _bin_numbers(np.array([self._least, self._greatest]), width)
        return range(int(first), int(last) + 1)

    def _count(self, part: PointArrays, sign: int) -> None:
        """Add these points to their bins, or with a `sign` of -1 take them out."""
        part = part.take(~np.isnan(part.y))
        cells = (_bin_numbers(part.y, self.width) - self._first_bin).astype(np.intp) * MOST_SERIES + part.series
        self._counts += sign * np.bincount(cells, minlength=self._counts.size).reshape(self._counts.shape)


def _bin_numbers(values: Floats, width: float) -> Floats:
    bins: Floats = np.floor(values / width + 1e-9)  # 0.3 / 0.1 is a little less than 3
    return bins


class LabelBars:
    """Keeps the newest value of each label and series, or the number of its rows if the chart has no `y` column.

    The x of a point is the number of its label in `points.labels.values`. With `ranked`, labels stay in the order of
    their arrival; otherwise they are sorted by name. Counts, and labels that are too many, are sorted by size.
    """

    def __init__(self, points: Points, *, ranked: bool) -> None:
        self._points = points
        self._ranked = ranked
        self._points_seen = 0
        self._replacements_seen = 0
        self._values = np.zeros((0, 0))
        """The newest y for each label and series; NaN if there is none."""
        self._row_counts = np.zeros((0, 0), dtype=np.int64)
        """The number of rows for each label and series."""
        self.labels: list[Any] = []
        """The labels of the bars that `to_draw` last returned, from left to right."""
        self.labels_in_use = 0
        """How many labels had rows at that time."""

    @property
    def hides_rows(self) -> bool:
        """Whether a bar has had several values of `y`, of which it shows only the newest."""
        return bool(self._points.plan.y) and bool((self._row_counts > 1).any())

    def to_draw(self) -> PointArrays:
        """Return the bars of the labels with the largest values. `x` is the place in `labels`."""
        points = self._points
        self.catch_up()
        known = points.labels.values  # a label's index here is its "code"
        values = self._values if points.plan.y else np.where(self._row_counts, self._row_counts, np.nan)
        values = values[: len(known)]  # the arrays have spare rows
        has_rows = self._row_counts[: len(known)].any(axis=1)
        self.labels_in_use = int(np.count_nonzero(has_rows))
        chosen = np.flatnonzero(has_rows)[:MOST_LABELS].tolist()
        if self.labels_in_use > MOST_LABELS or not points.plan.y:
            # Labels whose values are all missing (-1) come after the others, and labels without rows (-2) last.
            size = np.fmax.reduce(np.abs(values), axis=1, initial=-1.0)
            size[~has_rows] = -2.0
            chosen = np.argpartition(-size, len(chosen) - 1)[: len(chosen)].tolist()
            chosen.sort(key=lambda code: (-size[code], code))
        elif not self._ranked:
            chosen.sort(key=lambda code: natural_order(known[code]))
        self.labels = [known[code] for code in chosen]
        places, series = np.nonzero(~np.isnan(values[chosen]))
        return PointArrays(series, places.astype(np.float64), values[chosen][places, series], places)

    def catch_up(self) -> None:
        """Work on the points that have arrived since the last call."""
        points = self._points
        (labels, series), needed = self._values.shape, len(points.labels.values)
        if needed > labels or points.series_count > series:
            # A quarter more than needed, so that the arrays are not copied for each new label.
            more_labels = 0 if needed <= labels else needed - labels + labels // 4
            more = ((0, more_labels), (0, points.series_count - series))
            self._values = np.pad(self._values, more, constant_values=np.nan)
            self._row_counts = np.pad(self._row_counts, more)
        gone = _replaced_points(points, self._replacements_seen, self._points_seen)
        np.subtract.at(self._row_counts, (gone.x.astype(np.intp), gone.series), 1)
        self._values[gone.x.astype(np.intp), gone.series] = np.nan
        for part in _batches_from(points, self._points_seen):
            cells = (part.x.astype(np.intp), part.series)
            np.add.at(self._row_counts, cells, 1)
            self._values[cells] = part.y
        self._points_seen = len(points)
        self._replacements_seen = len(points.replaced)


def side_by_side(part: PointArrays, room: float | None) -> tuple[PointArrays, Floats]:
    """Move bars with the same `x` apart. Return the moved bars and their widths.

    `room` is the distance between two groups of bars; None takes that of the nearest two.
    """
    part = part.take(~np.isnan(part.y))
    group_xs, group = np.unique(part.x, return_inverse=True)
    if room is None:
        room = float(np.diff(group_xs).min()) if len(group_xs) > 1 else 1.0
    has_bar = np.zeros((len(group_xs), MOST_SERIES), dtype=np.int8)
    has_bar[group, part.series] = 1
    bars_to_the_left = np.cumsum(has_bar, axis=1)[group, part.series] - 1
    group_sizes = has_bar.sum(axis=1)
    width = _FILLED * room / group_sizes.max(initial=1)
    shift = (bars_to_the_left - (group_sizes[group] - 1) / 2) * width
    return part._replace(x=part.x + shift), np.full(len(group), width)
