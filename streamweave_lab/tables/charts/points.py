"""Keep every point of a chart in a few arrays, so that each item is read only once."""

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
from streamweave_lab.showing import show
from streamweave_lab.tables.charts.plan import MOST_SERIES, Plan
from streamweave_lab.tables.charts.values import Floats, milliseconds, numbers

Indexes = NDArray[np.intp]

REPLACED = -1
"""The series of a point for which a newer result has arrived."""


class Part(NamedTuple):
    """Some points."""

    series: Indexes
    x: Floats
    y: Floats
    place: Indexes
    """Where each stands among all points."""

    def take(self, which: Any) -> Part:
        """Return the points at these places, or where a mask is true."""
        return Part(self.series[which], self.x[which], self.y[which], self.place[which])


def joined(first: Part, second: Part) -> Part:
    """Return the points of two parts."""
    return Part._make(map(np.concatenate, zip(first, second, strict=True)))


class Codes:
    """Numbers the distinct values of a column in the order of their arrival. Those after the `most` get -1."""

    def __init__(self, most: int | None = None) -> None:
        self.values: list[Any] = []
        self._codes: dict[Any, int] = {}
        self._most = most

    def of(self, column: Sequence[Any]) -> Indexes:
        """Return the number of each value."""
        try:
            return np.fromiter(map(self._codes.__getitem__, column), np.intp, len(column))
        except (KeyError, TypeError):
            if self._most is not None or not set(map(type, column)) <= {str, int}:
                return np.array(list(map(self._of_one, column)), dtype=np.intp)
        new = [value for value in dict.fromkeys(column) if value not in self._codes]  # such as the keys of a Latest
        self._codes.update(zip(new, count(len(self.values))))
        self.values += new
        return self.of(column)

    def _of_one(self, value: Any) -> int:
        key = hashable(value)
        if key not in self._codes:
            if len(self.values) == self._most:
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

    The series of a point is the number of its group times the number of `y` columns, plus the place of its `y`.
    """

    def __init__(self, plan: Plan, secrets: Secrets, labels: Codes | None = None) -> None:
        self.plan, self._secrets = plan, secrets
        self.per_row = len(plan.y) or 1
        self.groups = Codes(MOST_SERIES // self.per_row)
        """The values of `by`."""
        self.labels = labels or Codes()
        """The values of `x`, if it is neither a number nor a time. Some may be those of earlier points."""
        self.rows = 0
        self.left_out: Counter[str] = Counter()
        self.replaced: list[tuple[int, int]] = []
        """The place and the former series of each point that was replaced."""
        # Unlike those of numpy, these arrays grow without being copied.
        self._series, self._x, self._y = array("b"), array("d"), array("d")
        self._greatest_x = array("d")
        self._places: dict[Any, int] = {}

    def __len__(self) -> int:
        return len(self._x)

    @property
    def series(self) -> int:
        """How many series there are."""
        return len(self.groups.values) * self.per_row

    @property
    def has_secrets(self) -> bool:
        """Whether the run has secrets to hide."""
        return bool(self._secrets.any)

    def add(self, rows: int, column: Callable[[str], list[Any]], identities: list[Any] | None) -> None:
        """Add rows. A row replaces the earlier one with the same identity."""
        plan = self.plan
        by = [column(name) for name in plan.by]
        if by:
            groups = self.groups.of(by[0] if len(by) == 1 else list(zip(*by, strict=True)))
        else:
            groups = self.groups.of([()]).repeat(rows)
        x = self._x_of(rows, column)
        ys = [self._numbers(column(name)) for name in plan.y] or [np.ones(rows)]
        self.rows += rows
        kept = (groups >= 0) & ~np.isnan(x)
        if lost := rows - int(np.count_nonzero(kept)):
            unknown = int(np.count_nonzero(groups < 0))
            self.left_out.update(series=unknown, x=lost - unknown)
            groups, x, ys = groups[kept], x[kept], [y[kept] for y in ys]
        first, y = len(self), ys[0]
        if self.per_row > 1:
            groups = groups[:, None] * self.per_row + np.arange(self.per_row)
            x, y = x.repeat(self.per_row), np.column_stack(ys)
        self._series.frombytes(groups.astype(np.int8).tobytes())
        self._x.frombytes(x.tobytes())
        self._y.frombytes(y.tobytes())
        if identities is not None:  # only then is `first_from` needed
            greatest = np.maximum(np.maximum.accumulate(x), self._greatest_x[-1] if first else -np.inf)
            self._greatest_x.frombytes(greatest.tobytes())
            self._replace(list(compress(identities, kept.tolist())), first)

    def at(self, places: Indexes) -> Part:
        """Return a copy of some points."""
        series = np.frombuffer(self._series, np.int8)[places].astype(np.intp)
        return Part(series, np.frombuffer(self._x)[places], np.frombuffer(self._y)[places], places)

    def first_from(self, x: float) -> int:
        """Return the place of the first point that is at `x` or to the right of it."""
        return int(np.searchsorted(np.frombuffer(self._greatest_x), x))

    def _x_of(self, rows: int, column: Callable[[str], list[Any]]) -> Floats:
        plan = self.plan
        if plan.scale == "label":
            values = range(self.rows + 1, self.rows + rows + 1) if plan.x is None else column(plan.x)
            return self.labels.of(values).astype(np.float64)
        if plan.x is None:
            return np.arange(self.rows + 1, self.rows + rows + 1, dtype=np.float64)
        if plan.scale == "time":
            return milliseconds(column(plan.x), plan.offset or timedelta())
        return numbers(column(plan.x), self._secrets)[0]

    def _numbers(self, column: list[Any]) -> Floats:
        found, unfit = numbers(column, self._secrets)
        self.left_out["y"] += unfit
        return found

    def _replace(self, identities: list[Any], first: int) -> None:
        for place, identity in zip(range(first, len(self), self.per_row), identities, strict=True):
            before = self._places.get(identity)
            self._places[identity] = place
            for old in () if before is None else range(before, before + self.per_row):
                self.replaced.append((old, self._series[old]))
                self._series[old] = REPLACED
