"""The event times of columns."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta, tzinfo
from typing import Any, overload

import numpy as np

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import EXACT, Array, Vector, distinct_of, largest, taken
from streamweave_lab.graph.batch import BehindTime
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.on_columns import NeedsRows

_EPOCH = datetime(1970, 1, 1)
_MICROSECOND = timedelta(microseconds=1)
_HOUR = 3_600_000_000
_REFUSED = "an item has no valid event time"


class Times(Sequence[float]):
    """Event times in the place of a list. `watermarks` has the source's watermark before each item, if one needs it."""

    __slots__ = ("seconds", "watermarks")

    def __init__(self, seconds: Array, watermarks: Array | None = None) -> None:
        self.seconds, self.watermarks = seconds, watermarks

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
        return Times(taken(self.seconds, rows), None if self.watermarks is None else taken(self.watermarks, rows))

    def tolist(self) -> list[float]:
        """Return the times as rows have them: a time that was behind the watermark is a BehindTime."""
        times: list[float] = self.seconds.tolist()
        if self.watermarks is not None:
            for index in np.flatnonzero(self.seconds < self.watermarks).tolist():
                times[index] = behind = BehindTime(times[index])
                behind.watermark = self.watermarks.item(index)
        return times


def event_seconds(columns: Columns, time: Callable[[Any], Any], ahead: float | None) -> Array:
    """Return what `event_times` returns for the rows. Raises: NeedsRows if it would refuse one of them."""
    if (known := columns.block.seconds) is not None:
        return known[columns.places]
    named = named_time_of(time)
    if named is None:
        raise NeedsRows("time= is a function")
    vector = values_of(named.expression, columns)
    if vector.missing is not None and vector.missing.any():
        raise NeedsRows(_REFUSED)
    if vector.kind == "label":
        seconds = _parsed(vector, time, named.expression.fields)
    elif vector.kind in ("int", "float"):
        seconds = _numbers(vector)
    elif vector.kind == "instant":
        seconds = _seconds(vector.values)
    elif vector.kind == "local time" and named.zone is not None:
        seconds = _seconds(vector.values - _offsets(vector.values, named.zone))
    else:
        raise NeedsRows(_REFUSED)
    if ahead is not None and len(seconds) and seconds.max() > SYSTEM_CLOCK.wall() + ahead:
        raise NeedsRows("an event time is too far in the future")
    return seconds


def keep_event_seconds(columns: Columns, time: Callable[[Any], Any], ahead: float | None) -> Array:
    """Return `event_seconds`. If these are all rows of their Block, it keeps them, so that they are found only once."""
    seconds = event_seconds(columns, time, ahead)
    if isinstance(places := columns.places, slice) and places == slice(0, columns.block.length):
        columns.block.seconds = seconds
    return seconds


def _numbers(vector: Vector) -> Array:
    is_valid = largest(vector.values) <= EXACT if vector.kind == "int" else np.isfinite(vector.values).all()
    if not is_valid:
        raise NeedsRows("an event time is infinite or too large")
    return vector.values


def _seconds(microseconds: Array) -> Array:
    if largest(microseconds) > EXACT:
        raise NeedsRows("an event time is outside the years 1685 to 2254")
    return microseconds / 1e6


def _parsed(vector: Vector, time: Callable[[Any], Any], fields: tuple[str, ...]) -> Array:
    """Give each distinct text or date to the source's own function."""
    found, codes = distinct_of(vector.values)
    labels = Vector("label", found, None, vector.labels).tolist()
    try:
        seconds: Array = np.array([time(dict.fromkeys(fields, label)) for label in labels], float)[codes]
    except (ArithmeticError, TypeError, ValueError):
        raise NeedsRows(_REFUSED) from None
    return seconds


def _offsets(local: Array, zone: tzinfo) -> Array | int:
    """Return by how many microseconds the clocks of a zone are ahead of UTC at these local times."""

    def offset(microseconds: int) -> int:
        return (zone.utcoffset(_EPOCH + microseconds * _MICROSECOND) or timedelta()) // _MICROSECOND

    if zone.utcoffset(None) is not None:
        return offset(0)
    hours, codes = distinct_of(local // _HOUR)
    begins, ends = (np.array([offset(each) for each in (hours * _HOUR + into).tolist()]) for into in (0, _HOUR - 1))
    offsets: Array = begins[codes]
    for index in np.flatnonzero((begins != ends)[codes]).tolist():  # the clocks change within their hour
        offsets[index] = offset(local.item(index))
    return offsets
