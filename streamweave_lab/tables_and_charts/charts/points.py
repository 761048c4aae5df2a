"""Keep every point of a chart in a few arrays, so that each row of its node is read only once.

The chart's `ChartPlan` names the columns: `x`, one or more `y`, and `by`, whose distinct values are the *groups*. Each
group and `y` column is one *series*. The chart's reader calls `Points.add`; the code that thins points or makes bars
reads them with `Points.at`. A time window may send a corrected result, whose point then replaces the earlier one.

A point's *place* is its index among all points. A row's *identity* is what a corrected result has in common with the
row that it replaces.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import timedelta
from itertools import compress, count
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import show
from streamweave_lab.tables_and_charts.charts.plan import MOST_SERIES, ChartPlan
from streamweave_lab.tables_and_charts.charts.values import Floats, milliseconds, numbers

Indexes = NDArray[np.intp]

REPLACED = -1
"""The series of a point for which a newer result has arrived."""


class PointArrays(NamedTuple):
    """Some points, as arrays of the same length."""

    series: Indexes
    x: Floats
    y: Floats
    place: Indexes
    """The index of each among all points of the chart."""

    def take(self, which: Any) -> PointArrays:
        """Return the points at these indexes of the arrays, or where a mask is true."""
        return PointArrays(self.series[which], self.x[which], self.y[which], self.place[which])


def joined(first: PointArrays, second: PointArrays) -> PointArrays:
    """Return the points of two parts."""
    return PointArrays._make(map(np.concatenate, zip(first, second, strict=True)))


class Codes:
    """Numbers the distinct values of a column in the order of their arrival. Those beyond the limit get -1."""

    def __init__(self, limit: int | None = None) -> None:
        self.values: list[Any] = []
        """The distinct values; the index of each is its number."""
        self._codes: dict[Any, int] = {}
        self._limit = limit

    def codes_for(self, column: Sequence[Any]) -> Indexes:
        """Return the number of each value."""
        try:
            return np.fromiter(map(self._codes.__getitem__, column), np.intp, len(column))
        except (KeyError, TypeError):  # a new value, or one that cannot be hashed
            if self._limit is not None or not set(map(type, column)) <= {str, int}:
                return np.array(list(map(self._code_for, column)), dtype=np.intp)
        # A fast path for many new plain values, such as the keys of a node.
        new = [value for value in dict.fromkeys(column) if value not in self._codes]
        self._codes.update(zip(new, count(len(self.values))))
        self.values += new
        return self.codes_for(column)

    def _code_for(self, value: Any) -> int:
        key = hashable(value)
        if key not in self._codes:
            if len(self.values) == self._limit:
                return -1
            self._codes[key] = len(self.values)
            self.values.append(value)
        return self._codes[key]


def hashable(value: Any) -> Any:
    """Return a key for a value, which is the same for all missing values."""
    if type(value) in (str, int):
        return value
    if type(value) is tuple:
        return tuple(map(hashable, value))
    try:
        hash(value)
    except TypeError:
        return show(value)
    return None if is_missing(value) else value


class Points:
    """One point for each row and each `y`, in the order of their arrival. Points are only added, or marked replaced.

    The series of a point is the number of its group times the number of `y` columns, plus the index of its `y`.
    """

    def __init__(self, plan: ChartPlan, secrets: Secrets, labels: Codes | None = None) -> None:
        self.plan = plan
        self._secrets = secrets
        self.per_row = len(plan.y) or 1
        """How many points a row has. Without `y` it has one, whose value is 1."""
        self.groups = Codes(MOST_SERIES // self.per_row)
        """The values of `by`."""
        self.labels = labels or Codes()
        """The values of `x`, if it is neither a number nor a time. It may be shared with an earlier Points."""
        self.rows = 0
        """How many rows were added, including those that are left out."""
        self.left_out: Counter[str] = Counter()
        """Counts by reason: rows beyond the limit of "series", rows without a usable "x", and unusable "y" values."""
        self.replaced: list[tuple[int, int]] = []
        """The index and the former series of each point that was replaced."""
        # Unlike those of numpy, these arrays grow without being copied.
        self._series = array("b")
        self._x = array("d")
        self._y = array("d")
        self._greatest_x = array("d")
        """For each point, the greatest x up to it. This never falls, so it can be searched by bisection."""
        self._index_by_identity: dict[Any, int] = {}
        """For each identity, the index of the first point of its newest row."""

    def __len__(self) -> int:
        return len(self._x)

    @property
    def series_count(self) -> int:
        """How many series there are."""
        return len(self.groups.values) * self.per_row

    @property
    def has_secrets(self) -> bool:
        """Whether the run has secrets to hide."""
        return bool(self._secrets.any)

    def add(self, rows: int, column: Callable[[str], list[Any]], identities: list[Any] | None) -> None:
        """Add `rows` rows, whose values `column(name)` returns.

        If there are `identities`, one for each row, a row replaces the earlier one with the same identity.
        """
        plan = self.plan
        by = [column(name) for name in plan.by]
        if by:
            groups = self.groups.codes_for(by[0] if len(by) == 1 else list(zip(*by, strict=True)))
        else:
            groups = self.groups.codes_for([()]).repeat(rows)  # all rows are in the one group ()
        x = self._x_of(rows, column)
        ys = [self._y_of(column(name)) for name in plan.y] or [np.ones(rows)]
        self.rows += rows
        kept = (groups >= 0) & ~np.isnan(x)
        if lost := rows - int(np.count_nonzero(kept)):
            beyond_limit = int(np.count_nonzero(groups < 0))
            self.left_out.update(series=beyond_limit, x=lost - beyond_limit)
            groups, x, ys = groups[kept], x[kept], [y[kept] for y in ys]
        first, y = len(self), ys[0]
        if self.per_row > 1:  # from here on, the arrays have an entry for each point, and `groups` has its series
            groups = groups[:, None] * self.per_row + np.arange(self.per_row)
            x, y = x.repeat(self.per_row), np.column_stack(ys)
        self._series.frombytes(groups.astype(np.int8).tobytes())
        self._x.frombytes(x.tobytes())
        self._y.frombytes(y.tobytes())
        if identities is not None:  # only then is `first_index_from` needed
            greatest = np.maximum(np.maximum.accumulate(x), self._greatest_x[-1] if first else -np.inf)
            self._greatest_x.frombytes(greatest.tobytes())
            self._replace_older(list(compress(identities, kept.tolist())), first)

    def at(self, places: Indexes) -> PointArrays:
        """Return a copy of some points."""
        series = np.frombuffer(self._series, np.int8)[places].astype(np.intp)
        return PointArrays(series, np.frombuffer(self._x)[places], np.frombuffer(self._y)[places], places)

    def first_index_from(self, x: float) -> int:
        """Return the place of the first point that is at `x` or to the right of it."""
        return int(np.searchsorted(np.frombuffer(self._greatest_x), x))

    def _x_of(self, rows: int, column: Callable[[str], list[Any]]) -> Floats:
        """Return the x of the next rows as floats. Without an `x` column, rows are numbered from 1."""
        plan = self.plan
        if plan.scale == "label":
            values = range(self.rows + 1, self.rows + rows + 1) if plan.x is None else column(plan.x)
            return self.labels.codes_for(values).astype(np.float64)
        if plan.x is None:
            return np.arange(self.rows + 1, self.rows + rows + 1, dtype=np.float64)
        if plan.scale == "time":
            return milliseconds(column(plan.x), plan.offset or timedelta())
        return numbers(column(plan.x), self._secrets)[0]

    def _y_of(self, column: list[Any]) -> Floats:
        """Return a column as floats, and count the values that cannot be drawn, such as text."""
        floats, unfit = numbers(column, self._secrets)
        self.left_out["y"] += unfit
        return floats

    def _replace_older(self, identities: list[Any], first: int) -> None:
        """Note the identities of the rows from the point `first` on, and mark the points that they replace."""
        for place, identity in zip(range(first, len(self), self.per_row), identities, strict=True):
            before = self._index_by_identity.get(identity)
            self._index_by_identity[identity] = place
            if before is None:
                continue
            for old in range(before, before + self.per_row):
                self.replaced.append((old, self._series[old]))
                self._series[old] = REPLACED
