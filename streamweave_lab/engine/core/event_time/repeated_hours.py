"""Find event times in the hour that the clocks of a zone repeat. Without an offset, each may mean two instants."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Any

_YEAR = 365 * 86_400
_QUARTER = timedelta(minutes=15)
_MOST_YEARS, _LAST_YEAR = 100, 8000


def first_repeated(zone: tzinfo, times: Sequence[float]) -> float | None:
    """Return one of the times that the clocks showed again later; None if there is none."""
    earliest, latest = _span(times)
    first, last = (int(min(max(time // _YEAR, 0), _LAST_YEAR)) for time in (earliest, latest))
    for year in range(first, min(last, first + _MOST_YEARS) + 1):
        for start, end in _repeated_in(zone, year):
            if earliest < end and start <= latest and (found := [time for time in times if start <= time < end]):
                return found[0]
    return None


def _span(times: Any) -> tuple[float, float]:
    if isinstance(times, list):
        return min(times), max(times)
    return times.seconds.min(), times.seconds.max()  # the times of columns


@lru_cache(maxsize=256)
def _repeated_in(zone: tzinfo, year: int) -> list[tuple[float, float]]:
    """Return the stretches before the clocks go back, in the 365 days with this number since 1970."""
    days = [datetime.fromtimestamp(year * _YEAR, UTC) + timedelta(days=day) for day in range(366)]
    offsets = [_offset(day, zone) for day in days]
    found = []
    for day, before, after in zip(days, offsets, offsets[1:], strict=False):
        if after < before:
            change = next(at for n in range(97) if _offset(at := day + n * _QUARTER, zone) != before)
            found.append(((change - (before - after)).timestamp(), change.timestamp()))
    return found


def _offset(instant: datetime, zone: tzinfo) -> timedelta:
    return instant.astimezone(zone).utcoffset() or timedelta()
