"""Move a time by months, days and fixed lengths, for `.dt.offset_by`. The results are those of Polars."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import NamedTuple

from streamweave_lab.graph.values.dates import as_datetime

_MONTHS = {"mo": 1, "q": 3, "y": 12}
_DAYS = {"d": 1, "w": 7}
_NANOSECONDS = {"ns": 1, "us": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
_PART = rf"([0-9]{{1,20}})({'|'.join((*_MONTHS, *_DAYS, *_NANOSECONDS))})"


class Offset(NamedTuple):
    """Months and days go by the calendar. The microseconds are added after them."""

    months: int
    days: int
    microseconds: int


@lru_cache(maxsize=1024)
def offset_of(by: str) -> Offset:
    """Return the Offset for text such as "1mo" or "-1d12h". Raises: ValueError."""
    if not re.fullmatch(f"[-+]?(?:{_PART})+", by):
        units = ", ".join((*_MONTHS, *_DAYS, *reversed(_NANOSECONDS)))
        raise ValueError(f'by must be whole numbers with units, such as "1mo" or "-1d12h"; the units are {units}')
    parts, sign = re.findall(_PART, by), -1 if by.startswith("-") else 1
    months, days, nanoseconds = (
        sum(int(count) * units.get(unit, 0) for count, unit in parts) for units in (_MONTHS, _DAYS, _NANOSECONDS)
    )
    return Offset(sign * months, sign * days, sign * (nanoseconds // 1000))


def offset_by(value: date, by: str) -> date:
    """Return a later or earlier time. A date stays a date. Raises: ValueError or OverflowError."""
    months, days, microseconds = offset_of(by)
    moment = as_datetime(value)
    zone, length = moment.tzinfo, timedelta(microseconds=microseconds)
    year, month = divmod(moment.year * 12 + moment.month - 1 + months, 12)
    days_in_month = 31 if month == 11 else (date(year, month + 2, 1) - date(year, month + 1, 1)).days
    reading = moment.replace(year, month + 1, min(moment.day, days_in_month), tzinfo=None) + timedelta(days)
    if zone is None:
        return reading + length if isinstance(value, datetime) else (reading + length).date()
    instant = _instant_like(moment, reading, zone) if months or days else moment.astimezone(UTC)
    return (instant + length).astimezone(zone)


def _instant_like(start: datetime, reading: datetime, zone: tzinfo) -> datetime:
    """Return when the clocks show a reading. If they do so twice or never, it is in summer time if `start` is."""
    plain = datetime.combine(reading, reading.time())  # pandas' own class ignores `fold` without a zone
    offsets = dict.fromkeys(zone.utcoffset(plain.replace(fold=fold)) or timedelta() for fold in (0, 1))
    first, *others = ((reading - offset).replace(tzinfo=UTC) for offset in offsets)
    return others[0] if others and first.astimezone(zone).dst() != start.dst() else first
