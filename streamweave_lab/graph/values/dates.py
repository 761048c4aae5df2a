"""The methods of `sw.col(…).dt`, on single values. They go by the clock of the value's own zone, as in Polars."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import lru_cache
from numbers import Integral
from typing import Any, NamedTuple

from streamweave_lab.graph.values.equality import IN_ZONE
from streamweave_lab.graph.values.time_parser import parse_time
from streamweave_lab.helpers.clock import NAIVE_EPOCH
from streamweave_lab.helpers.durations import parse_duration

PARTS: dict[str, Callable[[date], int]] = {
    "year": lambda value: value.year,
    "iso_year": lambda value: value.isocalendar()[0],
    "quarter": lambda value: (value.month + 2) // 3,
    "month": lambda value: value.month,
    "week": lambda value: value.isocalendar()[1],
    "day": lambda value: value.day,
    "ordinal_day": lambda value: value.timetuple().tm_yday,
    "weekday": lambda value: value.isoweekday(),
    "hour": lambda value: getattr(value, "hour", 0),
    "minute": lambda value: getattr(value, "minute", 0),
    "second": lambda value: getattr(value, "second", 0),
    "microsecond": lambda value: getattr(value, "microsecond", 0),
}
_MONTHS_IN = {"mo": 1, "month": 1, "q": 3, "quarter": 3, "y": 12, "year": 12}
_FIRST_MONDAY = datetime(1970, 1, 5)
_SECOND = timedelta(seconds=1)
MICROSECONDS_IN = {"s": 1_000_000, "ms": 1_000, "us": 1, "ns": 1, "d": 1}
"""The factor for each unit of `from_epoch`. Nanoseconds are divided afterwards, and days are counted as they are."""


class Period(NamedTuple):
    """The steps to which times are truncated: so many months, or else a fixed length, counted from `origin`."""

    months: int
    length: timedelta = timedelta()
    origin: datetime = NAIVE_EPOCH


@lru_cache(maxsize=1024)
def zone_named(name: str) -> tzinfo:
    """Return the zone for a name or an offset. Raises: ValueError."""
    # Few programs need zoneinfo, whose import takes milliseconds.
    from streamweave_lab.graph.checks.zones import find_zone

    return find_zone(name)


def as_time(value: Any) -> date:
    """Return a date or a datetime, also for ISO text, since JSON has no other form. Raises: TypeError."""
    if isinstance(value, datetime):
        # `disambiguate_time` names a fixed offset after its zone. The zones of pytz have a fixed offset too.
        zone = value.tzinfo
        name = str(zone).partition(IN_ZONE)[2] if type(zone) is timezone else getattr(zone, "zone", None)
        return value.astimezone(zone_named(name)) if name else value
    if isinstance(value, date):
        return value
    if type(value).__name__ == "datetime64":
        return as_time(value.astype("datetime64[us]").item())
    if isinstance(value, str) and not value.isdigit():
        with suppress(ValueError):
            moment = parse_time(value)
            return moment if ":" in value or re.search(r"\d\d[-\d]\d\d[T ]\d", value) else moment.date()
    remedy = (
        'read other text with .str.to_datetime("%d/%m/%Y %H:%M"), 20240301 with .cast(date), '
        "and seconds since 1970 with sw.from_epoch(…)"
    )
    raise TypeError(f".dt needs a date, a datetime or ISO text, not this {type(value).__name__}; {remedy}")


def as_duration(value: Any) -> timedelta:
    """Return a duration as it is. Raises: TypeError for any other value."""
    if not isinstance(value, timedelta):
        raise TypeError(f"it needs a duration, not {type(value).__name__}; subtract one time from another")
    return value


def as_datetime(value: date) -> datetime:
    """Return a datetime as it is, and the midnight of a date."""
    return value if isinstance(value, datetime) else datetime.combine(value, time())


def day_of(value: date) -> date:
    """Return the date of a time."""
    return value.date() if isinstance(value, datetime) else value


def total_seconds(value: timedelta) -> int:
    """Return the whole seconds of a duration, rounded towards zero."""
    return value // _SECOND if value.days >= 0 else -(-value // _SECOND)


@lru_cache(maxsize=256)
def period_of(every: str | timedelta) -> Period:
    """Return the Period for text such as "15m", "1w" or "3mo". Raises: ValueError."""
    match = re.fullmatch(r"([1-9][0-9]*) ?([a-z]+?)s?", str(every).lower())
    count, unit = match.groups() if match else ("", "")
    if unit in _MONTHS_IN:
        return Period(int(count) * _MONTHS_IN[unit])
    try:
        length = every if isinstance(every, timedelta) else timedelta(seconds=parse_duration(str(every)))
    except ValueError:
        length = timedelta()
    if length <= timedelta():
        raise ValueError('every must be a length above zero, such as "15m", "1h", "1d", "1w", "1mo", "1q" or "1y"')
    return Period(0, length, _FIRST_MONDAY if unit in ("w", "week") else NAIVE_EPOCH)


def truncate(value: date, every: str | timedelta) -> date:
    """Return the start of the period in which a time lies."""
    months, length, origin = period_of(every)
    if months:
        years, month = divmod(((value.year - origin.year) * 12 + value.month - 1) // months * months, 12)
        start = datetime(origin.year + years, month + 1, 1)
    else:
        reading = datetime.combine(value, as_datetime(value).time())
        start = reading - (reading - origin) % length
    if not isinstance(value, datetime):
        return start.date()
    zone, offset = value.tzinfo, value.utcoffset()
    if offset is None or type(zone) is timezone:
        return start.replace(tzinfo=zone)
    # If the clocks show the start twice, it is the one with the value's offset. If they skip it, it is after the gap.
    same_offset = (start - offset).replace(tzinfo=UTC).astimezone(zone)
    if same_offset.utcoffset() == offset:
        return same_offset
    first = start.replace(tzinfo=zone).astimezone(UTC)
    return same_offset if first > value else first.astimezone(zone)


def convert_time_zone(value: date, time_zone: str) -> datetime:
    """Return the same instant in another zone. A time without a zone is in UTC."""
    moment = as_datetime(value)
    # By way of UTC, or a reading that the clocks skip would stay as it is.
    return (moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)).astimezone(zone_named(time_zone))


def on_clock_of(zone: tzinfo, value: date) -> datetime:
    """Return a time without a zone as the instant that a source with this `zone=` takes it for."""
    moment = as_datetime(value)
    return moment if moment.tzinfo else datetime.combine(moment, moment.time(), zone)


def stepped_in(zone: tzinfo, step: Callable[[Any], Any], value: Any) -> Any:
    """Return `step(value)`, made on the clock of a source's `zone=`. A time without a zone stays without one.

    A time that has only an offset from UTC is in the zone if the zone has that offset then.
    """
    if not isinstance(value, datetime):
        return step(value)
    if value.tzinfo is not None:
        is_in_zone = (
            type(value.tzinfo) is timezone and value.utcoffset() and value.astimezone(zone).time() == value.time()
        )
        return step(value.astimezone(zone) if is_in_zone else value)
    end = as_datetime(as_time(step(start := on_clock_of(zone, value))))
    moved = value + (end.replace(tzinfo=None) - start.replace(tzinfo=None))  # which keeps pandas' own class
    return moved if moved.fold == end.fold else moved.replace(fold=end.fold)


def from_epoch(number: Any, time_unit: str = "s") -> date:
    """Return the time in UTC, without a zone, so many units after 1970 began; for days, a date. Raises: ValueError."""
    if time_unit not in MICROSECONDS_IN:
        raise ValueError('time_unit must be "s", "ms", "us", "ns" or "d"')
    try:
        count = int((int(number) if isinstance(number, Integral) else number) * MICROSECONDS_IN[time_unit])
        if time_unit == "d":
            return NAIVE_EPOCH.date() + timedelta(count)
        return NAIVE_EPOCH + timedelta(microseconds=count // 1000 if time_unit == "ns" else count)
    except OverflowError:
        raise ValueError('the time is outside the years 1 to 9999; give a finer time_unit, such as "ms"') from None


def replace_time_zone(
    value: date, time_zone: str | None, ambiguous: str = "raise", non_existent: str = "raise"
) -> datetime | None:
    """Return the same reading of the clock in another zone, or in none. Raises: ValueError."""
    if ambiguous not in ("raise", "earliest", "latest", "null") or non_existent not in ("raise", "null"):
        raise ValueError(
            'ambiguous must be "raise", "earliest", "latest" or "null", and non_existent "raise" or "null"'
        )
    moment = as_datetime(value)
    if time_zone is None:
        return moment.replace(tzinfo=None, fold=0)
    zone: Any = zone_named(time_zone)
    if moment.tzinfo == zone and ambiguous == "raise":
        return moment
    reading = datetime.combine(moment, moment.time())  # pandas' own class refuses a time that the clocks skip
    before, after = zone.utcoffset(reading.replace(fold=0)), zone.utcoffset(reading.replace(fold=1))
    if before == after:
        return moment.replace(tzinfo=zone, fold=0)
    choice = ambiguous if before > after else non_existent
    if choice != "raise":
        return None if choice == "null" else moment.replace(tzinfo=zone, fold=int(choice == "latest"))
    if before > after:
        raise ValueError(f'the clocks of {zone} show this time twice; give ambiguous="earliest", "latest" or "null"')
    raise ValueError(f'the clocks of {zone} skip this time; give non_existent="null" to .dt.replace_time_zone')
