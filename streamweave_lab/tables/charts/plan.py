"""Decide what a chart shows, from the arguments of `plot` and from some rows."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta, timezone
from itertools import pairwise
from numbers import Integral
from typing import Any, Literal

from streamweave_lab.graph.fields.fields import nearest_names
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.showing import show
from streamweave_lab.tables.cells import EventTime, Values, is_number
from streamweave_lab.tables.charts.values import number_of, time_of

MOST_SERIES = 20
MOST_BINS = 1000
KINDS = ("line", "points", "bar", "hist")

Scale = Literal["time", "number", "label"]

_OTHER_NAMES = {"scatter": "points", "lines": "line", "bars": "bar", "histogram": "hist"}
_TIME_NAMES = ("time", "timestamp", "ts", "at", "t", "when", "start", "end")
"""Plain numbers in these columns are times, if they are large enough."""


class MisfitError(ValueError):
    """The arguments of `plot` do not fit the rows."""


@dataclass(frozen=True)
class Asked:
    """The arguments of `plot`. None is left to the chart."""

    x: str | None = None
    y: tuple[str, ...] | None = None
    by: tuple[str, ...] | None = None
    kind: str | None = None
    bins: int = 40


@dataclass(frozen=True)
class Plan:
    """What a chart shows. Without `x` the rows are numbered; bars without `y` count rows."""

    kind: str
    x: str | None
    scale: Scale
    y: tuple[str, ...]
    by: tuple[str, ...]
    offset: timedelta | None = None
    """How far the times on the axis are ahead of UTC. None for times without a zone."""

    @property
    def x_label(self) -> str:
        """The words under the horizontal axis."""
        if self.kind == "hist":
            return ", ".join(self.y)
        return (self.x or "row") + ("" if self.offset is None else f" ({timezone(self.offset)})")

    @property
    def y_label(self) -> str:
        """The words beside the vertical axis."""
        return "rows" if self.kind == "hist" or not self.y else ", ".join(self.y)


def checked(x: Any, y: Any, by: Any, kind: Any, bins: Any) -> Asked:
    """Return the arguments of `plot`. Raises: MisfitError for those that no rows can fit."""
    if not isinstance(x, str | None):
        raise MisfitError(f"x must be the name of a column, not {show(x)}")
    kind = _OTHER_NAMES.get(kind, kind) if isinstance(kind, str) else kind
    if kind is not None and kind not in KINDS:
        raise MisfitError(f"kind must be one of {', '.join(map(repr, KINDS))}, not {show(kind)}")
    if type(bins) is not int or not 2 <= bins <= MOST_BINS:
        raise MisfitError(f"bins must be a whole number from 2 to {MOST_BINS:,}, not {show(bins)}")
    ys = _names("y", y)
    if ys is not None and not 1 <= len(ys) <= MOST_SERIES:
        raise MisfitError(f"y must name from 1 to {MOST_SERIES} columns, not {len(ys)}")
    if kind == "hist" and x is not None and ys is not None:
        raise MisfitError("a histogram counts the values of one axis; give x or y, not both")
    return Asked(x, ys, _names("by", by), kind, bins)


def _names(option: str, given: Any) -> tuple[str, ...] | None:
    if given is None or isinstance(given, str):
        return None if given is None else (given,)
    if not isinstance(given, list | tuple) or not all(isinstance(name, str) for name in given):
        raise MisfitError(f"{option} must be the name of a column or a list of names, not {show(given)}")
    return tuple(dict.fromkeys(given))


def choose(asked: Asked, rows: list[Values], *, history: bool, scores: list[Any]) -> Plan:
    """Return the plan for these rows, of which there is at least one.

    `history` says that the rows are all that ever arrived. `scores` are what a TopK ranks these rows by.

    Raises: MisfitError.
    """
    sample = _Sample(rows)
    sample.check(asked)
    if asked.kind == "hist":
        y = asked.y or ((asked.x,) if asked.x else sample.amounts(asked.by or (), scores))
        sample.check_numbers("y" if asked.y else "x", y, needed=True)
        return Plan("hist", None, "number", y, asked.by or ())
    x = asked.x or _x(asked, sample, history)
    scale = "number" if x is None else sample.scales[x]
    y = asked.y or sample.amounts((x, *(asked.by or ())), scores)
    kind = asked.kind or ("bar" if scale == "label" or not (history or asked.x) else "line")
    if kind == "bar" and scale == "number" and (not history or (x is not None and sample.is_whole(x))):
        scale = "label"
    if scale == "label" and kind != "bar":
        raise MisfitError(f"x={x!r} has neither numbers nor times; choose another column, or kind='bar'")
    sample.check_numbers("y", y, needed=scale != "label")
    by = _by(asked, sample, x, kind) if asked.by is None else asked.by
    if asked.kind is None and kind == "line" and x:
        is_ordered = scale == "time" or x in ("start", "end") or sample.rises(x, by)
        kind = "line" if history and is_ordered else "points"
    return Plan(kind, x, scale, y, by, sample.offset(x) if x and scale == "time" else None)


def _x(asked: Asked, sample: _Sample, history: bool) -> str | None:
    taken = (*(asked.y or ()), *(asked.by or ()))
    times, labels = sample.named("time", taken), sample.named("label", taken)
    has_y = bool(asked.y or sample.amounts(taken, []))
    if asked.kind in ("line", "points") or (history and has_y):
        times += [name for name in ("start",) if name in sample.scales and name not in taken]
        return next(iter(times or (labels if asked.kind == "bar" else ())), None)
    if not has_y:
        return next(iter(labels), None)
    if list(sample.scales)[:2] == ["key", "rank"]:
        return "key"
    own = [name for name in labels if sample.distinct(name) == len(sample.rows) or asked.by]
    if "key" in sample.scales and "key" not in taken:
        return next((name for name in own if name != "key" and sample.same(name, "key")), "key")
    return next(iter(own), None)


def _by(asked: Asked, sample: _Sample, x: str | None, kind: str) -> tuple[str, ...]:
    """Return the key of windows, the rank of a TopK, or if nothing was asked for a column with a few texts."""
    names = list(sample.scales)
    if x == "key" and names[:2] == ["key", "rank"]:
        return ("rank",)
    if x in ("start", "end") and {"start", "end"} <= set(names):
        keys = names[: names.index("start")]
        return tuple(name for name in keys if sample.distinct(name) < len(sample.rows) or len(keys) == 1)
    if asked.x is None and kind != "bar":
        most = min(MOST_SERIES, len(sample.rows) // 2)
        return tuple(name for name in sample.named("label", ()) if 1 < sample.distinct(name) <= most)[:1]
    return ()


class _Sample:
    """Some rows, and the scale of each of their columns."""

    def __init__(self, rows: list[Values]) -> None:
        self.rows = rows
        names = dict.fromkeys(name for row in rows for name in row)
        self.values = {name: [row[name] for row in rows if not is_missing(row.get(name))] for name in names}
        self.scales = {name: _scale(name, values) for name, values in self.values.items()}

    def check(self, asked: Asked) -> None:
        known = list(self.scales)
        for option, names in (("x", (asked.x,)), ("y", asked.y), ("by", asked.by)):
            for name in names or ():
                if name is not None and name not in known:
                    raise MisfitError(f"{option}={name!r} is not a column of the table; {nearest_names(name, known)}")

    def check_numbers(self, option: str, names: tuple[str, ...], *, needed: bool) -> None:
        if needed and not names:
            raise MisfitError(f"there is no column of numbers to draw among {show(list(self.scales), 600)}")
        for name in names:
            if self.values[name] and all(number_of(value) is None for value in self.values[name]):
                found = type(self.values[name][0]).__name__
                raise MisfitError(f"{option}={name!r} holds {found}, not numbers; choose another column or convert it")

    def named(self, scale: Scale, taken: tuple[str | None, ...]) -> list[str]:
        return [name for name, own in self.scales.items() if own == scale and name not in taken]

    def amounts(self, taken: tuple[str | None, ...], scores: list[Any]) -> tuple[str, ...]:
        """Return the one column that is most likely to be the result, or none."""
        names = list(self.scales)
        if {"start", "end"} <= set(names[:-1]):  # what comes before `start` is the key of a window
            taken = (*taken, *names[: names.index("start")], "start", "end")
        found = self.named("number", (*taken, "key", "rank"))
        ranked = [name for name in found if scores and self.values[name] == scores]
        return tuple(ranked or sorted(found, key=lambda name: (not self.values[name], self.is_whole(name))))[:1]

    def is_whole(self, name: str) -> bool:
        return all(isinstance(value, Integral) for value in self.values[name])

    def distinct(self, name: str) -> int:
        return len({value if type(value) is str else show(value) for value in self.values[name]})

    def same(self, name: str, other: str) -> bool:
        return list(map(show, self.values[name])) == list(map(show, self.values[other]))

    def rises(self, x: str, by: tuple[str, ...]) -> bool:
        """Return whether `x` never falls within a series."""
        series: dict[str, list[float]] = {}
        for row in self.rows:
            if (number := number_of(row.get(x))) is not None:
                series.setdefault(show([row.get(name) for name in by]), []).append(number)
        return all(before <= after for each in series.values() for before, after in pairwise(each))

    def offset(self, x: str) -> timedelta | None:
        return next(time.utcoffset() for time in map(time_of, self.values[x]) if time is not None)


def _scale(name: str, values: list[Any]) -> Scale:
    """Return what most of the values are. A few may be something else, such as "n/a"."""
    values = values[:: len(values) // 50 + 1]
    counts = {"number": 0, "time": 0, "label": 0}
    for value in values:
        plain = is_number(value) or isinstance(value, timedelta)
        if (not plain or name.lower() in _TIME_NAMES) and time_of(value) is not None:
            counts["time"] += 1
        else:
            counts["number" if plain or isinstance(value, EventTime) else "label"] += 1
    scales: tuple[Scale, ...] = ("number", "time", "label")
    return max(scales, key=counts.__getitem__)
