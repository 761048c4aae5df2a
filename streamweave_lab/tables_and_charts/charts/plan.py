"""Decide what a chart shows. `checked_arguments` validates the arguments of `plot`; `choose_plan` fills in the rest.

`x` and `y` name the columns on the axes, and each distinct value of the `by` columns is a series. What the user leaves
out is guessed from a sample of rows, in which each column has a *scale*: time, number or label (anything else).

Two layouts of rows are recognised by their column names. Results of time windows have their key columns, then `start`
and `end`, then their values. Rows of a `TopK` (a ranking for each key) begin with `key` and `rank`.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta, timezone
from itertools import pairwise
from numbers import Integral
from typing import Any, Literal

from streamweave_lab.graph.fields.fields import nearest_names
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show
from streamweave_lab.tables_and_charts.cells import EventTime, Values, is_number
from streamweave_lab.tables_and_charts.charts.values import number_of, time_of

MOST_SERIES = 20
MOST_BINS = 1000
KINDS = ("line", "points", "bar", "hist")

Scale = Literal["time", "number", "label"]

_KIND_ALIASES = {"scatter": "points", "lines": "line", "bars": "bar", "histogram": "hist"}
_TIME_NAMES = ("time", "timestamp", "ts", "at", "t", "when", "start", "end")
"""Plain numbers in these columns are times, if they are large enough."""


class MisfitError(ValueError):
    """The arguments of `plot` do not fit the rows."""


@dataclass(frozen=True)
class PlotArguments:
    """The arguments of `plot`. None means that the chart chooses."""

    x: str | None = None
    y: tuple[str, ...] | None = None
    by: tuple[str, ...] | None = None
    kind: str | None = None
    bins: int = 40


@dataclass(frozen=True)
class ChartPlan:
    """What a chart shows. Without `x` the rows are numbered; bars without `y` count rows."""

    kind: str
    x: str | None
    scale: Scale
    """The scale of `x`."""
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


def checked_arguments(x: Any, y: Any, by: Any, kind: Any, bins: Any) -> PlotArguments:
    """Return the arguments of `plot`. Raises: MisfitError for those that no rows can fit."""
    if not isinstance(x, str | None):
        raise MisfitError(f"x must be the name of a column, not {show(x)}")
    kind = _KIND_ALIASES.get(kind, kind) if isinstance(kind, str) else kind
    if kind is not None and kind not in KINDS:
        raise MisfitError(f"kind must be one of {', '.join(map(repr, KINDS))}, not {show(kind)}")
    if type(bins) is not int or not 2 <= bins <= MOST_BINS:
        raise MisfitError(f"bins must be a whole number from 2 to {MOST_BINS:,}, not {show(bins)}")
    ys = _name_tuple("y", y)
    if ys is not None and not 1 <= len(ys) <= MOST_SERIES:
        raise MisfitError(f"y must name from 1 to {MOST_SERIES} columns, not {len(ys)}")
    if kind == "hist" and x is not None and ys is not None:
        raise MisfitError("a histogram counts the values of one axis; give x or y, not both")
    return PlotArguments(x, ys, _name_tuple("by", by), kind, bins)


def _name_tuple(option: str, given: Any) -> tuple[str, ...] | None:
    """Return one name or a list of names as a tuple without repeats."""
    if given is None:
        return None
    if isinstance(given, str):
        return (given,)
    if not isinstance(given, list | tuple) or not all(isinstance(name, str) for name in given):
        raise MisfitError(f"{option} must be the name of a column or a list of names, not {show(given)}")
    return tuple(dict.fromkeys(given))


def choose_plan(arguments: PlotArguments, rows: list[Values], *, history: bool, scores: list[Any]) -> ChartPlan:
    """Return the plan for these rows, of which there is at least one.

    `history` is true if the node keeps all rows in the order of their arrival, and false if it keeps only the current
    row or rows of each key. `scores` are the values by which a TopK ranks these rows; other nodes have none.

    Raises: MisfitError.
    """
    sample = _Sample(rows)
    sample.check_columns_exist(arguments)
    if arguments.kind == "hist":
        return _histogram_plan(arguments, sample, scores)
    x = arguments.x or _choose_x(arguments, sample, history)
    scale = "number" if x is None else sample.scales[x]
    y = arguments.y or sample.likely_y((x, *(arguments.by or ())), scores)
    if arguments.kind:
        kind = arguments.kind
    elif scale == "label" or not (history or arguments.x):  # labels, or the current value of each key
        kind = "bar"
    else:
        kind = "line"
    has_integer_x = x is not None and sample.has_only_integers(x)
    if kind == "bar" and scale == "number" and (not history or has_integer_x):
        scale = "label"  # such numbers are keys or ids, so their bars stand side by side
    if scale == "label" and kind != "bar":
        raise MisfitError(f"x={x!r} has neither numbers nor times; choose another column, or kind='bar'")
    sample.check_numbers("y", y, needed=scale != "label")  # bars over labels can count rows instead
    by = _choose_by(arguments, sample, x, kind) if arguments.by is None else arguments.by
    if arguments.kind is None and kind == "line" and x:  # a line that went back and forth could not be read
        is_ordered = scale == "time" or x in ("start", "end") or sample.rises(x, by)
        kind = "line" if history and is_ordered else "points"
    offset = sample.offset(x) if x and scale == "time" else None
    return ChartPlan(kind, x, scale, y, by, offset)


def _histogram_plan(arguments: PlotArguments, sample: _Sample, scores: list[Any]) -> ChartPlan:
    by = arguments.by or ()
    if arguments.y:
        counted = arguments.y
    elif arguments.x:
        counted = (arguments.x,)
    else:
        counted = sample.likely_y(by, scores)
    sample.check_numbers("y" if arguments.y else "x", counted, needed=True)
    return ChartPlan("hist", x=None, scale="number", y=counted, by=by)


def _choose_x(arguments: PlotArguments, sample: _Sample, history: bool) -> str | None:
    """Return the column for the x axis, or None to number the rows."""
    taken = (*(arguments.y or ()), *(arguments.by or ()))
    times, labels = sample.columns_with("time", taken), sample.columns_with("label", taken)
    has_y = bool(arguments.y or sample.likely_y(taken, scores=[]))
    if arguments.kind in ("line", "points") or (history and has_y):  # values over time
        if times:
            return times[0]
        if "start" in sample.scales and "start" not in taken:
            return "start"
        return labels[0] if labels and arguments.kind == "bar" else None
    if not has_y:  # the rows of each label are counted
        return labels[0] if labels else None
    # The current value of each key is drawn, so x is a column that names the rows.
    if list(sample.scales)[:2] == ["key", "rank"]:
        return "key"
    # A label names the rows if it differs in each. With `by`, it may repeat.
    naming = [name for name in labels if sample.count_distinct(name) == len(sample.rows) or arguments.by]
    if "key" in sample.scales and "key" not in taken:  # a field that equals the key has a better name
        return next((name for name in naming if name != "key" and sample.are_equal(name, "key")), "key")
    return naming[0] if naming else None


def _choose_by(arguments: PlotArguments, sample: _Sample, x: str | None, kind: str) -> tuple[str, ...]:
    """Return the columns that split the rows into series: a TopK's rank, a window's key, or a label with few values."""
    names = list(sample.scales)
    if x == "key" and names[:2] == ["key", "rank"]:
        return ("rank",)
    if x in ("start", "end") and {"start", "end"} <= set(names):
        keys = names[: names.index("start")]
        # Of several key columns, leave out those that differ in every row: each series would be one point.
        return tuple(name for name in keys if sample.count_distinct(name) < len(sample.rows) or len(keys) == 1)
    if arguments.x is None and kind != "bar":
        max_series = min(MOST_SERIES, len(sample.rows) // 2)  # a series should have at least two points
        for name in sample.columns_with("label", taken=()):
            if 1 < sample.count_distinct(name) <= max_series:
                return (name,)
    return ()


class _Sample:
    """Some rows, and the scale of each of their columns."""

    def __init__(self, rows: list[Values]) -> None:
        self.rows = rows
        names = dict.fromkeys(name for row in rows for name in row)
        self.values = {name: [row[name] for row in rows if not is_missing(row.get(name))] for name in names}
        """The values of each column, without the missing ones."""
        self.scales = {name: _scale(name, values) for name, values in self.values.items()}

    def check_columns_exist(self, arguments: PlotArguments) -> None:
        """Raises: MisfitError if an argument names a column that no row has."""
        known = list(self.scales)
        for option, names in (("x", (arguments.x,)), ("y", arguments.y), ("by", arguments.by)):
            for name in names or ():
                if name is not None and name not in known:
                    raise MisfitError(f"{option}={name!r} is not a column of the table; {nearest_names(name, known)}")

    def check_numbers(self, option: str, names: tuple[str, ...], *, needed: bool) -> None:
        """Raises: MisfitError if one of these columns has no numbers, or if a column is `needed` and there is none."""
        if needed and not names:
            raise MisfitError(f"there is no column of numbers to draw among {show(list(self.scales), 600)}")
        for name in names:
            if self.values[name] and all(number_of(value) is None for value in self.values[name]):
                found = type(self.values[name][0]).__name__
                raise MisfitError(f"{option}={name!r} holds {found}, not numbers; choose another column or convert it")

    def columns_with(self, scale: Scale, taken: tuple[str | None, ...]) -> list[str]:
        """Return the columns of this scale that are not among the `taken` ones."""
        return [name for name, column_scale in self.scales.items() if column_scale == scale and name not in taken]

    def likely_y(self, taken: tuple[str | None, ...], scores: list[Any]) -> tuple[str, ...]:
        """Return the column of numbers that is most likely to be the result, as a tuple of one name or of none."""
        names = list(self.scales)
        if {"start", "end"} <= set(names[:-1]):  # what comes before `start` is the key of a window
            taken = (*taken, *names[: names.index("start")], "start", "end")
        candidates = self.columns_with("number", (*taken, "key", "rank"))
        for name in candidates:
            if scores and self.values[name] == scores:  # the column by which a TopK ranks
                return (name,)
        # Empty columns come last, and integers after fractions, because they are often ids or counts.
        candidates.sort(key=lambda name: (not self.values[name], self.has_only_integers(name)))
        return tuple(candidates[:1])

    def has_only_integers(self, name: str) -> bool:
        return all(isinstance(value, Integral) for value in self.values[name])

    def count_distinct(self, name: str) -> int:
        """Count the different values of a column. They are compared as text (`show`), as some cannot be hashed."""
        return len({value if type(value) is str else show(value) for value in self.values[name]})

    def are_equal(self, name: str, other: str) -> bool:
        return list(map(show, self.values[name])) == list(map(show, self.values[other]))

    def rises(self, x: str, by: tuple[str, ...]) -> bool:
        """Return whether `x` never falls within a series."""
        series = grouped(
            (show([row.get(name) for name in by]), number)
            for row in self.rows
            if (number := number_of(row.get(x))) is not None
        )
        return all(before <= after for each in series.values() for before, after in pairwise(each))

    def offset(self, x: str) -> timedelta | None:
        """Return the UTC offset of the first time in the column."""
        return next(time.utcoffset() for time in map(time_of, self.values[x]) if time is not None)


def _scale(name: str, values: list[Any]) -> Scale:
    """Return what most of the values are. A few may be something else, such as "n/a"."""
    values = values[:: len(values) // 50 + 1]  # at most 50, evenly spread
    counts = {"number": 0, "time": 0, "label": 0}
    for value in values:
        is_quantity = is_number(value) or isinstance(value, timedelta)
        if (not is_quantity or name.lower() in _TIME_NAMES) and time_of(value) is not None:
            counts["time"] += 1
        else:
            # An EventTime is a float of seconds. One that is too small for a date counts as a number.
            counts["number" if is_quantity or isinstance(value, EventTime) else "label"] += 1
    scales: tuple[Scale, ...] = ("number", "time", "label")
    return max(scales, key=counts.__getitem__)
