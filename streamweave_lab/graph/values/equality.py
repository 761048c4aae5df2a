"""Decide which values are equal, where Python's `==` differs from SQL's `=`.

Keys of windows and joins live in dicts, so the rules cannot be a function of two values. Instead each function here
converts one value to a form for which Python's own `==` and `hash` give SQL's answer.
"""

from __future__ import annotations

from datetime import date, datetime, time, timezone, tzinfo
from decimal import Decimal
from functools import lru_cache
from struct import pack, unpack
from typing import Any

from streamweave_lab.graph.values.kinds import decimal_as_written
from streamweave_lab.graph.values.missing import is_missing

IN_ZONE = " in "
"""Stands before the zone in the name of a fixed offset, as in "UTC+01:00 in Europe/Berlin"."""
_LAST_DAY = date.max.toordinal()
_LARGEST_FLOAT32 = 3.4e38
_WRITTEN_DIGITS = 11
"""A float32 with more digits than this is not a number that somebody has written or counted."""


def disambiguate_time(value: Any) -> Any:
    """Give a datetime a fixed UTC offset if its clock time is ambiguous. Return any other value as it is.

    When summer time ends, the clocks repeat an hour. Python compares two times of one zone by their clocks, so it takes
    the two 02:30 for equal, and neither equals any time of another zone. Fixed offsets cure both faults. The offset
    is named after the zone, so that `.dt.truncate` can still find the midnight before it.
    """
    if not isinstance(value, datetime):
        return value
    zone = value.tzinfo
    if zone is None or type(zone) is timezone:
        return value
    # A quick way out for most days. The cache behind it needs a zone that can be hashed.
    if type(zone).__hash__ is not None and not _clocks_change_near(zone, value.toordinal()):
        return value
    offset = value.utcoffset()
    # `fold` says which of two equal clock times is meant. If the other has the same offset, there is only one.
    if offset is None or offset == datetime.combine(value, value.timetz().replace(fold=1 - value.fold)).utcoffset():
        return value
    name = getattr(zone, "key", None) or getattr(zone, "zone", None)  # of zoneinfo, or of pytz
    fixed = timezone(offset, f"{timezone(offset)}{IN_ZONE}{name}") if name else timezone(offset)
    return value.replace(tzinfo=fixed, fold=0)


@lru_cache(maxsize=4096)
def _clocks_change_near(zone: tzinfo, day: int) -> bool:
    """Return whether the offset of a zone changes within a day of `day`, which is an ordinal."""
    before, after = (date.fromordinal(each) for each in (max(1, day - 1), min(_LAST_DAY, day + 2)))
    return datetime.combine(before, time(), zone).utcoffset() != datetime.combine(after, time(), zone).utcoffset()


def join_key(value: Any) -> Any:
    """Return the key under which SQL's `=` finds a value or a tuple of values; None if it or a part is missing.

    Equal numbers of different types have one key, and so have a date and its midnight without a zone.
    """
    kind = type(value)
    if kind is str or kind is int:
        return value
    if kind is tuple:
        parts = tuple(map(join_key, value))
        return None if any(part is None for part in parts) else parts
    if is_missing(value):
        return None
    if isinstance(value, Decimal):
        # Decimal("0.1") must find the float 0.1. Python already finds a whole Decimal equal to its int.
        nearest = float(value)
        is_whole = value == value.to_integral_value()
        return nearest if not is_whole and decimal_as_written(nearest) == value else value
    if isinstance(value, datetime):
        is_midnight = value.tzinfo is None and value == datetime.combine(value, time())
        return value.date() if is_midnight else disambiguate_time(value)
    return value


def float32_of(constant: Any) -> float | None:
    """Return the float that a column of float32 holds for `constant`, so that a comparison can accept it too.

    Rows hold Python's floats, so a comparison does not see the column's type. But 0.10000000149011612 can only be the
    float32 for 0.1, and so it equals that constant. Return None if the float32 is exact, or is whole or so short that
    it could be meant as it is.
    """
    if not isinstance(constant, int | float) or not abs(constant) < _LARGEST_FLOAT32:
        return None
    nearest: float = unpack("f", pack("f", constant))[0]
    if nearest == constant or nearest.is_integer():
        return None
    return nearest if len(decimal_as_written(nearest).as_tuple().digits) > _WRITTEN_DIGITS else None
