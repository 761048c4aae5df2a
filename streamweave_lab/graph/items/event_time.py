"""Turn the result of a source's `time` function into seconds, and explain why a value is not an event time.

An event time is when an item happened, in seconds since 1970. `event_times` computes those of a whole batch. It first
tries all items at once; if anything is wrong, it goes item by item, to find out which are at fault.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, datetime, timedelta
from itertools import repeat
from math import isfinite
from numbers import Real
from operator import sub
from typing import Any, SupportsFloat

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.date_formats import format_advice
from streamweave_lab.graph.items.number_dates import digits_format
from streamweave_lab.graph.values.time_parser import ZoneNameError, parse_time
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, UTC_EPOCH
from streamweave_lab.helpers.showing import show

UNITS = {"milliseconds": 1_000, "microseconds": 1_000_000, "nanoseconds": 1_000_000_000}
"""The units that are mistaken for seconds, and how many of each make a second."""

_ADD_ZONE = 'beside time=, give the zone in which it was recorded, such as zone="UTC"'
_CAST = "if it counts seconds, give time=sw.col(…).cast(float), and if it is a date, give date_format="
_WHERE_FORMAT = "beside time=NAME (in a SetTime if the source lacks that option, or the field is nested or typed str)"

_EARLIEST_LIKELY = 1e8
"""Seconds since 1970: a day in 1973. Another unit is only suspected if it gives a later date."""


def to_seconds(time: Any) -> float:
    """Return a number as it is, and a datetime or ISO text with a zone as seconds since 1970-01-01 UTC.

    Raises: TypeError or ValueError, with the remedy, for anything else.
    """
    if isinstance(time, str):
        time = time_of_text(time)
    if isinstance(time, datetime):
        if time.tzinfo is not None:
            return time.timestamp()
        if time != time:  # pandas' NaT
            raise ValueError("the event time is missing (NaT); connect the port error to keep such items")
        raise TypeError(f"the event time {time} has no time zone; {_ADD_ZONE}")
    is_number = isinstance(time, Real)  # NumPy's numbers too
    if not is_number:
        raise TypeError(f"an event time must be a number of seconds, not {show(time)}{_remedy(time)}")
    if not isfinite(time):
        raise ValueError(f"an event time must be a finite number of seconds, not {time}")
    seconds: float = time
    return seconds


def time_of_text(text: str, date_format: str | None = None) -> datetime:
    """Return the event time that a text shows. Raises: ValueError, with the remedy."""
    try:
        return parse_time(text, date_format)
    except ZoneNameError as error:
        problem = str(error)
    except ValueError:
        if date_format is not None:
            problem = f"does not fit date_format={date_format!r}; it needs {format_advice(text)}"
        elif text.replace(".", "", 1).isdigit():
            problem = f"is not ISO text; {_CAST}"
        else:
            problem = f"is not ISO text; give {format_advice(text)} {_WHERE_FORMAT}"
    raise ValueError(f"the event time {show(text, 80)} {problem}")


def event_times(
    time: Callable[[Any], Any], ahead: float | None, items: list[Any]
) -> tuple[list[Any], dict[int, BaseException]]:
    """Return the event time of each item, and the errors by the index of their item. Such an item has the time None.

    A time that is more than `ahead` seconds in the future is an error.
    """
    errors: dict[int, BaseException] = {}
    if (times := _times_of_whole_batch(time, items)) is None:
        times = [None] * len(items)
        for index, item in enumerate(items):
            try:
                times[index] = to_seconds(time(item))
            except user_failure() as error:
                errors[index] = error
    if ahead is not None and times:
        now = SYSTEM_CLOCK.wall()  # not the run's clock: a virtual one begins in 1970, before all real data
        if errors or max(times) > now + ahead:  # with errors, some times are None and `max` would fail
            for index, each in enumerate(times):
                if each is not None and each > now + ahead:
                    times[index] = None
                    errors[index] = too_far_ahead(each, now, ahead)
    return times, errors


def _times_of_whole_batch(time: Callable[[Any], Any], items: list[Any]) -> list[Any] | None:
    """Return the event times quickly, or None if one may be wrong."""
    try:
        # The function that the package makes for time="field" carries a version for whole batches. A decorator with
        # functools.wraps copies that attribute, but may return other times.
        at_once = getattr(time, "__dict__", {}).get("event_times_at_once")
        if at_once is not None and not hasattr(time, "__wrapped__"):
            converted: list[Any] = at_once(items)
            return converted
        times: list[Any] = [time(item) for item in items]
        if times and isinstance(times[0], datetime):
            seconds = seconds_since(UTC_EPOCH, times)
            return list(map(to_seconds, times)) if seconds is None else seconds
        return times if isfinite(sum(times, 0.0)) else None  # true only if all are finite and can be added to a float
    except user_failure():
        return None


def seconds_since(epoch: datetime, values: list[Any]) -> list[float] | None:
    """Return the seconds since `epoch` of all values; None unless all are datetimes, with a zone if `epoch` has one."""
    if set(map(type, values)) != {datetime}:
        return None
    zone = values[0].tzinfo
    if epoch.tzinfo is not None and _has_fixed_offset(zone):
        epoch = epoch.astimezone(zone)  # times with the same object as their zone are subtracted much more quickly
    try:
        sample = values[:32]
        if len(set(map(id, sample))) > len(sample) // 2:  # most values are different objects
            return list(map(timedelta.total_seconds, map(sub, values, repeat(epoch))))
        # Rows of a table often share one object with their neighbours. It is converted once.
        previous, seconds = None, 0.0
        converted = []
        for each in values:
            if each is not previous:
                previous = each
                seconds = (each - epoch).total_seconds()
            converted.append(seconds)
        return converted
    except TypeError:  # only one of a value and `epoch` has a zone
        return None


def _has_fixed_offset(zone: Any) -> bool:
    is_standard = type(zone).__module__ in ("datetime", "zoneinfo")  # another class may not answer without a date
    return is_standard and zone.utcoffset(None) is not None


def too_far_ahead(time: float, now: float, ahead: float) -> ValueError:
    """Return the error for an event time that is more than `ahead` seconds after `now`."""
    remedy = "check the clock and the time zone of its sender, or increase ahead="
    for unit, per_second in UNITS.items():
        if _EARLIEST_LIKELY <= time / per_second <= now + ahead:
            remedy = f"it looks like {unit}, so divide it by {per_second:,} in time="
            break
    if date_format := digits_format(time):
        remedy = f'it looks like a date in the format "{date_format}", so parse it in time=, as with .str.to_datetime'
    return ValueError(
        f"the event time {float(time):.15g} is {float(time) - now:,.1f} s in the future, "
        f"and ahead= allows {float(ahead):g} s; {remedy}"
    )


def _remedy(time: object) -> str:
    """Return the advice to append for a value that is not a number; "" if there is none."""
    if isinstance(time, date) or type(time).__name__ == "datetime64":
        return f"; {_ADD_ZONE}"
    return "; return float(…) of it" if isinstance(time, SupportsFloat) else ""
