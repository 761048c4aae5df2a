"""The event times of a batch that is held as columns: when each row happened, in seconds since 1970.

`event_seconds` calculates them with NumPy from the field that a source's `time=` names. It raises `NeedsRows` if some
row would be refused or could get another time; the engine then handles the batch row by row. `Times` carries the
result through the graph. A watermark is a source's promise that no row with an earlier time will follow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, overload

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.operations.distinct import each_distinct
from streamweave_lab.columns.operations.parsing import quickly_parsed
from streamweave_lab.columns.operations.texts import arrow_of
from streamweave_lab.columns.operations.zones import DAY, offsets_at_readings
from streamweave_lab.columns.vector import EXACT, TIME_KINDS, Array, Vector, largest, taken, vector_of
from streamweave_lab.graph.batch import all_behind, behind
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.times import NamedTime, named_time_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

_FEW_TEXTS = 32
"""Python reads so many times more quickly than Arrow."""
_NO_VALID_TIME = "an item has no valid event time"


class Times(Sequence[float]):
    """An array of event times that acts as a list. `watermarks`, if given, has the watermark before each item."""

    __slots__ = ("seconds", "watermarks")

    def __init__(self, seconds: Array, watermarks: Array | None = None) -> None:
        self.seconds = seconds
        self.watermarks = watermarks

    def __len__(self) -> int:
        return len(self.seconds)

    @overload
    def __getitem__(self, index: int) -> float: ...
    @overload
    def __getitem__(self, index: slice) -> Times: ...
    def __getitem__(self, index: int | slice) -> float | Times:
        if isinstance(index, slice):
            return self.at(index)
        time: float = self.seconds.item(index)
        return time

    def __iter__(self) -> Iterator[float]:
        return iter(self.tolist())

    def at(self, rows: slice | Array) -> Times:
        """Return the times of some rows."""
        return type(self)(taken(self.seconds, rows), None if self.watermarks is None else taken(self.watermarks, rows))

    def tolist(self) -> list[float]:
        """Return the times as floats. One that is before its watermark is a BehindTime, a float that records that."""
        times: list[float] = self.seconds.tolist()
        if self.watermarks is not None:
            for index in np.flatnonzero(self.seconds < self.watermarks).tolist():
                times[index] = behind(times[index], self.watermarks.item(index))
        return times


class MarkedTimes(Times):
    """Event times that all carry their watermarks when they become a list, as timers need it."""

    __slots__ = ()

    watermarks: Array

    def tolist(self) -> list[float]:
        """Return each time as a BehindTime."""
        return all_behind(self.seconds.tolist(), self.watermarks.tolist())


def event_seconds(columns: Columns, time: Callable[[Any], Any], ahead: float | None) -> Array:
    """Return the event time of each row. Raises: NeedsRows.

    `time` is the source's function for one row. `ahead` is how many seconds a time may lie in the future, if limited.
    """
    # A batch is a selection of the rows of a Block, which may have the times of all its rows already.
    if (known := columns.block.seconds) is not None:
        return known[columns.places]  # the indexes of these rows in their Block
    return read_seconds(columns, time, ahead)


def read_seconds(columns: Columns, time: Callable[[Any], Any], ahead: float | None) -> Array:
    """Do what `event_seconds` does, whatever times the source has given these rows."""
    named = named_time_of(time)  # the expression and the zone, if `time=` was given by a field's name
    if named is None:
        raise NeedsRows("time= is a function")
    return named_seconds(columns, named, ahead)


def named_seconds(columns: Columns, named: NamedTime, ahead: float | None) -> Array:
    """Do what `read_seconds` does, for a time that is given by name."""
    vector = _read_times(columns, named)
    if vector.missing is not None and vector.missing.any():
        raise NeedsRows(_NO_VALID_TIME)
    if vector.kind in ("int", "float"):
        seconds = _checked_numbers(vector)
    elif vector.kind == "instant":  # microseconds since 1970 in UTC; a "local time" has them without a zone
        seconds = _to_seconds(vector.values)
    elif vector.kind == "local time" and named.zone is not None:
        seconds = _to_seconds(vector.values - offsets_at_readings(vector.values, named.zone))
    else:
        raise NeedsRows(_NO_VALID_TIME)
    if ahead is not None and len(seconds) and seconds.max() > SYSTEM_CLOCK.wall() + ahead:
        raise NeedsRows("an event time is too far in the future")
    return seconds


def keep_event_seconds(columns: Columns, time: Callable[[Any], Any], ahead: float | None) -> Array:
    """Return `event_seconds`, and cache the result in the batch's Block if the batch has all rows of that Block."""
    seconds = event_seconds(columns, time, ahead)
    if isinstance(places := columns.places, slice) and places == slice(0, columns.block.length):
        columns.block.seconds = seconds
    return seconds


def _checked_numbers(vector: Vector) -> Array:
    """Return a column of numbers as seconds. They must be finite, and ints at most `EXACT`, or a float rounds them."""
    is_valid = largest(vector.values) <= EXACT if vector.kind == "int" else np.isfinite(vector.values).all()
    if not is_valid:
        raise NeedsRows("an event time is infinite or too large")
    return vector.values


def _to_seconds(microseconds: Array) -> Array:
    if largest(microseconds) > EXACT:  # a float would round them
        raise NeedsRows("an event time is outside the years 1685 to 2254")
    return microseconds / 1e6


def _read_times(columns: Columns, named: NamedTime) -> Vector:
    """Return the values that `time=` names, with texts and dates turned into times or seconds."""
    expression, date_format = named.expression, named.date_format
    vector = None
    if _may_be_text(expression, columns):
        with suppress(ArithmeticError, TypeError, ValueError):  # `values_of` gives the reason
            texts = arrow_of(expression, columns)
            times = quickly_parsed(texts, date_format) if len(texts) > _FEW_TEXTS else None
            is_exact = times is not None and largest(times.values) < EXACT - DAY
            vector = times if is_exact else vector_of(repr(expression), texts)
    vector = vector or values_of(expression, columns)
    if vector.kind in TIME_KINDS or (vector.labels is None and date_format is None):
        return vector
    try:
        return each_distinct(named.seconds_of_value(), vector)
    except (ArithmeticError, TypeError, ValueError):
        raise NeedsRows(_NO_VALID_TIME) from None


def _may_be_text(expression: Expression, columns: Columns) -> bool:
    """Return whether it may pay to ask for an Arrow array. A Vector of many distinct texts is slow to make."""
    if not expression._is_field:
        return expression._gives == "str"
    return columns.block.has_texts(expression.operands[0])
