"""Find event times in the hour that the clocks of a zone repeat when summer time ends.

A local time in that hour means two instants, and is read as the first. The runner of a source calls `first_repeated`
for each batch, to warn of this once. Times are seconds since 1970, and a "year" here is a block of 365 days from then.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Any

_YEAR = 365 * 86_400
_QUARTER = timedelta(minutes=15)
_QUARTERS_IN_A_DAY = 96
_MOST_YEARS = 100
"""At most so many years are searched for one batch."""
_LAST_YEAR = 8000
"""Counted from 1970. Later years would soon exceed the range of `datetime`."""


def first_repeated(zone: tzinfo, times: Sequence[float]) -> float | None:
    """Return one of `times` that lies in a repeated hour of `zone`; None if there is none."""
    earliest, latest = _span(times)
    first_year, last_year = (int(min(max(time // _YEAR, 0), _LAST_YEAR)) for time in (earliest, latest))
    for year in range(first_year, min(last_year, first_year + _MOST_YEARS) + 1):
        for start, end in _repeated_in(zone, year):
            if earliest < end and start <= latest:
                repeated = [time for time in times if start <= time < end]
                if repeated:
                    return repeated[0]
    return None


def _span(times: Any) -> tuple[float, float]:
    """Return the earliest and the latest of the times."""
    if isinstance(times, list):
        return min(times), max(times)
    return times.seconds.min(), times.seconds.max()  # a batch of columns has its times in a NumPy array


@lru_cache(maxsize=256)
def _repeated_in(zone: tzinfo, year: int) -> list[tuple[float, float]]:
    """Return the start and end of each interval in this year whose local times the clocks show again afterwards."""
    days = [datetime.fromtimestamp(year * _YEAR, UTC) + timedelta(days=day) for day in range(366)]
    offsets = [_offset(day, zone) for day in days]
    intervals = []
    for day, before, after in zip(days, offsets, offsets[1:], strict=False):
        if after < before:  # the clocks go back during this day; find the quarter of an hour
            quarters = (day + n * _QUARTER for n in range(_QUARTERS_IN_A_DAY + 1))
            change = next(instant for instant in quarters if _offset(instant, zone) != before)
            intervals.append(((change - (before - after)).timestamp(), change.timestamp()))
    return intervals


def _offset(instant: datetime, zone: tzinfo) -> timedelta:
    return instant.astimezone(zone).utcoffset() or timedelta()
