"""Make the bars of a histogram, and the bars of labels. Both look only at the points that are new to them."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from math import floor, log10
from typing import Any

import numpy as np

from streamweave_lab.tables.charts.plan import MOST_SERIES
from streamweave_lab.tables.charts.points import REPLACED, Part, Points
from streamweave_lab.tables.charts.values import Floats, natural_order

MOST_LABELS = 40

_STEP = 65_536
_FILLED = 0.8
"""The share of the room between two labels that their bars take."""


def _parts(points: Points, begin: int) -> Iterator[Part]:
    for start in range(begin, len(points), _STEP):
        part = points.at(np.arange(start, min(start + _STEP, len(points))))
        yield part.take(part.series != REPLACED)


def _replaced(points: Points, since: int, seen: int) -> Part:
    """Return the points before `seen` that were replaced after the first `since`, each with its former series."""
    pairs = np.array([pair for pair in points.replaced[since:] if pair[0] < seen], dtype=np.intp).reshape(-1, 2)
    return points.at(pairs[:, 0])._replace(series=pairs[:, 1])


class Histogram:
    """Counts values in bins of a round width. All values are counted again only when the bins must become wider."""

    def __init__(self, points: Points, bins: int) -> None:
        self._points, self._bins = points, bins
        self._seen = self._replaced = 0
        self._least, self._greatest, self._whole = np.inf, -np.inf, True
        self._first, self.width = 0, 0.0
        self._counts = np.zeros((0, MOST_SERIES), dtype=np.int64)

    def take_in(self) -> None:
        """Count the points that have arrived since the last call."""
        points = self._points
        for part in _parts(points, self._seen):
            if len(y := part.y[~np.isnan(part.y)]):
                self._least, self._greatest = min(self._least, y.min()), max(self._greatest, y.max())
                self._whole = self._whole and bool((y == np.floor(y)).all())
        if self._least <= self._greatest:
            self._make_room()
            self._count(_replaced(points, self._replaced, self._seen), -1)
            for part in _parts(points, self._seen):
                self._count(part, 1)
        self._seen, self._replaced = len(points), len(points.replaced)

    def part(self) -> Part:
        """Return the middle and the count of each bin that is not empty."""
        self.take_in()
        bins, series = np.nonzero(self._counts)
        middle = 0.0 if self._whole and self.width == 1 else 0.5  # the bar of the number 3 stands on 3
        return Part(
            series, (self._first + bins + middle) * self.width, self._counts[bins, series].astype(np.float64), bins
        )

    def _make_room(self) -> None:
        least = max((self._greatest - self._least) / self._bins, abs(self._least) * 1e-9, 1e-290)
        if self._whole or self._least == self._greatest:
            least = max(least, 1.0 if self._whole else abs(self._least) / 10)
        widths = (step * 10.0**power for power in count(floor(log10(least))) for step in (1, 2, 5))
        width = next(each for each in widths if each >= least and len(self._span(each)) <= self._bins)
        span = self._span(width)
        counts = np.zeros((len(span), MOST_SERIES), dtype=np.int64)
        if width == self.width:
            counts[self._first - span.start :][: len(self._counts)] = self._counts
        else:
            self._seen = 0
        self._first, self.width, self._counts = span.start, width, counts

    def _span(self, width: float) -> range:
        first, last = _bin(np.array([self._least, self._greatest]), width)
        return range(int(first), int(last) + 1)

    def _count(self, part: Part, sign: int) -> None:
        part = part.take(~np.isnan(part.y))
        cells = (_bin(part.y, self.width) - self._first).astype(np.intp) * MOST_SERIES + part.series
        self._counts += sign * np.bincount(cells, minlength=self._counts.size).reshape(self._counts.shape)


def _bin(values: Floats, width: float) -> Floats:
    bins: Floats = np.floor(values / width + 1e-9)  # 0.3 / 0.1 is a little less than 3
    return bins


class LabelBars:
    """Keeps the newest value of each label and series, or without `y` the number of its rows."""

    def __init__(self, points: Points, *, ranked: bool) -> None:
        self._points, self._ranked = points, ranked
        self._seen = self._replaced = 0
        self._values = np.zeros((0, 0))
        self._arrived = np.zeros((0, 0), dtype=np.int64)
        self.labels: list[Any] = []
        """The labels of the last part, from left to right."""
        self.used = 0
        """How many labels had rows when the last part was made."""

    @property
    def hides_rows(self) -> bool:
        """Whether a bar has had several values."""
        return bool(self._points.plan.y) and bool((self._arrived > 1).any())

    def part(self) -> Part:
        """Return the bars of the labels with the largest values. `x` is the place in `labels`."""
        points = self._points
        self.take_in()
        known = points.labels.values
        values = (self._values if points.plan.y else np.where(self._arrived, self._arrived, np.nan))[: len(known)]
        has_rows = self._arrived[: len(known)].any(axis=1)
        self.used = int(np.count_nonzero(has_rows))
        chosen = np.flatnonzero(has_rows)[:MOST_LABELS].tolist()
        if self.used > MOST_LABELS or not points.plan.y:
            size = np.fmax.reduce(np.abs(values), axis=1, initial=-1.0)
            size[~has_rows] = -2.0
            chosen = np.argpartition(-size, len(chosen) - 1)[: len(chosen)].tolist()
            chosen.sort(key=lambda code: (-size[code], code))
        elif not self._ranked:
            chosen.sort(key=lambda code: natural_order(known[code]))
        self.labels = [known[code] for code in chosen]
        places, series = np.nonzero(~np.isnan(values[chosen]))
        return Part(series, places.astype(np.float64), values[chosen][places, series], places)

    def take_in(self) -> None:
        """Work on the points that have arrived since the last call."""
        points = self._points
        (labels, series), needed = self._values.shape, len(points.labels.values)
        if needed > labels or points.series > series:
            more = ((0, 0 if needed <= labels else needed + labels // 4 - labels), (0, points.series - series))
            self._values = np.pad(self._values, more, constant_values=np.nan)
            self._arrived = np.pad(self._arrived, more)
        gone = _replaced(points, self._replaced, self._seen)
        np.subtract.at(self._arrived, (gone.x.astype(np.intp), gone.series), 1)
        self._values[gone.x.astype(np.intp), gone.series] = np.nan
        for part in _parts(points, self._seen):
            cells = (part.x.astype(np.intp), part.series)
            np.add.at(self._arrived, cells, 1)
            self._values[cells] = part.y
        self._seen, self._replaced = len(points), len(points.replaced)


def side_by_side(part: Part, room: float | None) -> tuple[Part, Floats]:
    """Move bars with the same `x` apart, and return their widths. Without `room` the nearest two `x` decide it."""
    part = part.take(~np.isnan(part.y))
    places, place = np.unique(part.x, return_inverse=True)
    if room is None:
        room = float(np.diff(places).min()) if len(places) > 1 else 1.0
    present = np.zeros((len(places), MOST_SERIES), dtype=np.int8)
    present[place, part.series] = 1
    before, together = np.cumsum(present, axis=1)[place, part.series] - 1, present.sum(axis=1)
    width = _FILLED * room / together.max(initial=1)
    return part._replace(x=part.x + (before - (together[place] - 1) / 2) * width), np.full(len(place), width)
