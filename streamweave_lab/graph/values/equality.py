"""Which values are equal. These functions return stand-ins, for which Python's `==` and `hash` are right."""

from __future__ import annotations

from datetime import date, datetime, time, timezone, tzinfo
from decimal import Decimal
from functools import lru_cache
from struct import pack, unpack
from typing import Any

from streamweave_lab.graph.values.kinds import as_written
from streamweave_lab.graph.values.missing import is_missing

_LAST_DAY = date.max.toordinal()
_LARGEST_FLOAT32 = 3.4e38
_WRITTEN_DIGITS = 11
"""A float32 with more digits than this is not a number that somebody has written or counted."""


def settled(value: Any) -> Any:
    """Return a time in an hour that the clocks repeat with a fixed offset, and any other value as it is.

    Python compares two times of one zone by their clocks, and finds such a time equal to none in another zone.
    """
    if not isinstance(value, datetime):
        return value
    zone = value.tzinfo
    if zone is None or type(zone) is timezone:
        return value
    if type(zone).__hash__ is not None and not _clocks_change_near(zone, value.toordinal()):
        return value
    offset = value.utcoffset()
    if offset is None or offset == datetime.combine(value, value.timetz().replace(fold=1 - value.fold)).utcoffset():
        return value
    return value.replace(tzinfo=timezone(offset), fold=0)


@lru_cache(maxsize=4096)
def _clocks_change_near(zone: tzinfo, day: int) -> bool:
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
        nearest = float(value)
        is_whole = value == value.to_integral_value()
        return nearest if not is_whole and as_written(nearest) == value else value
    if isinstance(value, datetime):
        is_midnight = value.tzinfo is None and value == datetime.combine(value, time())
        return value.date() if is_midnight else settled(value)
    return value


def float32_of(constant: Any) -> float | None:
    """Return the value that a column of float32 has for a number, if that differs and can have no other origin.

    Rows hold Python's floats, so a comparison does not see the column's type. But 0.10000000149011612 can only be the
    float32 for 0.1, and so it equals that constant.
    """
    if not isinstance(constant, int | float) or not abs(constant) < _LARGEST_FLOAT32:
        return None
    nearest: float = unpack("f", pack("f", constant))[0]
    if nearest == constant or nearest.is_integer():
        return None
    return nearest if len(as_written(nearest).as_tuple().digits) > _WRITTEN_DIGITS else None
