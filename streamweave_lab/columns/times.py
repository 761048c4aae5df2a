"""The event times of a batch that is held as columns: when each row happened, in seconds since 1970.

`event_seconds` calculates them with NumPy from the field that a source's `time=` names. It raises `NeedsRows` if some
row would be refused or could get another time; the engine then handles the batch row by row. `Times` carries the
result through the graph. A watermark is a source's promise that no row with an earlier time will follow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta, tzinfo
from typing import Any, overload

import numpy as np

from streamweave_lab.clock import NAIVE_EPOCH, SYSTEM_CLOCK
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import EXACT, Array, Vector, distinct_of, largest, taken
from streamweave_lab.graph.batch import all_behind, behind
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.on_columns import NeedsRows

_MICROSECOND = timedelta(microseconds=1)
_MICROSECONDS_PER_HOUR = 3_600_000_000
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
    vector = values_of(named.expression, columns)
    if vector.missing is not None and vector.missing.any():
        raise NeedsRows(_NO_VALID_TIME)
    if vector.kind == "label":  # texts or dates
        seconds = _parse_labels(vector, time, named.expression.fields)
    elif vector.kind in ("int", "float"):
        seconds = _checked_numbers(vector)
    elif vector.kind == "instant":  # microseconds since 1970 in UTC; a "local time" has them without a zone
        seconds = _to_seconds(vector.values)
    elif vector.kind == "local time" and named.zone is not None:
        seconds = _to_seconds(vector.values - _utc_offsets(vector.values, named.zone))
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


def _parse_labels(vector: Vector, time: Callable[[Any], Any], fields: tuple[str, ...]) -> Array:
    """Return the seconds for a column of texts or dates, by calling `time` on a made-up row for each distinct one."""
    # The column holds codes, which are indexes into `vector.labels`.
    distinct_codes, index_by_row = distinct_of(vector.values)
    labels = Vector("label", distinct_codes, missing=None, labels=vector.labels).tolist()
    try:
        seconds: Array = np.array([time(dict.fromkeys(fields, label)) for label in labels], float)[index_by_row]
    except (ArithmeticError, TypeError, ValueError):
        raise NeedsRows(_NO_VALID_TIME) from None
    return seconds


def _utc_offsets(local: Array, zone: tzinfo) -> Array | int:
    """Return by how many microseconds the clocks of a zone are ahead of UTC at these local times."""

    def offset(microseconds: int) -> int:
        return (zone.utcoffset(NAIVE_EPOCH + microseconds * _MICROSECOND) or timedelta()) // _MICROSECOND

    if zone.utcoffset(None) is not None:  # a fixed offset
        return offset(0)
    # Ask the zone only for the first and the last microsecond of each distinct hour.
    hours, codes = distinct_of(local // _MICROSECONDS_PER_HOUR)  # `codes` has each row's index into `hours`
    hour_starts = hours * _MICROSECONDS_PER_HOUR
    at_start = np.array([offset(each) for each in hour_starts.tolist()])
    at_end = np.array([offset(each + _MICROSECONDS_PER_HOUR - 1) for each in hour_starts.tolist()])
    offsets: Array = at_start[codes]
    for index in np.flatnonzero((at_start != at_end)[codes]).tolist():  # the clocks change within this row's hour
        offsets[index] = offset(local.item(index))
    return offsets
