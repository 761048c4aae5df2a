"""The starts and ends of windows that follow the clocks of a time zone.

`zoneinfo` does not list when clocks change, so changes are searched for. That assumes at most one in two days.
"""

from __future__ import annotations

from bisect import bisect_left
from datetime import UTC, datetime, timedelta
from difflib import get_close_matches
from math import floor
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from streamweave_lab.installation import install_command
from streamweave_lab.showing import show

_HOUR, _DAY = 3600, 86_400
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_FIRST, _LAST = -62_000_000_000, 253_000_000_000
"""Instants that a datetime can hold in every zone."""


def zone_name(zone: object) -> str:
    """Return the name of a zone that is given by name or as a ZoneInfo. Raises: ValueError if it is unknown."""
    name = "UTC" if zone is UTC else getattr(zone, "key", zone)
    if not isinstance(name, str):
        raise ValueError(f'zone must be the name of a time zone, such as "Europe/Berlin", not {show(zone, 80)}')
    try:
        ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        raise ValueError(f"the time zone {show(name, 80)} is unknown; {_remedy(name)}") from None
    return name


def _remedy(name: str) -> str:
    known = {part.lower(): zone for zone in sorted(available_timezones()) for part in (zone, zone.rpartition("/")[2])}
    if not known:
        return f"this machine has no time zones, so run: {install_command('tzdata')}"
    close = get_close_matches(name.lower(), known, 1, 0.8)
    return f'did you mean "{known[close[0]]}"?' if close else 'use a name such as "Europe/Berlin"'


class LocalWindows:
    """Windows that begin when the local clock, less `offset`, shows a multiple of `seconds`."""

    def __init__(self, zone: str, seconds: int, offset: int) -> None:
        self._zone, self._seconds, self._offset = ZoneInfo(zone), seconds, offset

    def bounds(self, instant: float) -> tuple[float, float]:
        """Return the start and the end of the window that a finite instant belongs to."""
        start, end = (self._short if self._seconds <= _HOUR else self._long)(floor(instant))
        return float(start), float(end)

    def _short(self, instant: int) -> tuple[int, int]:
        """Return the bounds of a window that begins again if the clock repeats it."""
        shift = self._shift(instant)
        start = instant - self._place(instant)[1]
        end = start + self._seconds
        if self._shift(start) != shift:
            change = self._change(start, instant)
            start = change if self._begins_at(change) else change - 1 - self._place(change - 1)[1]
        if self._shift(end) != shift:
            change = self._change(instant, end)
            end = change if self._begins_at(change) else change - self._place(change)[1] + self._seconds
        return start, end

    def _long(self, instant: int) -> tuple[int, int]:
        """Return the bounds of a window that begins only once, so that a repeated midnight does not split a day."""
        number = self._place(instant)[0]
        while (end := self._first_reached(number + 1)) <= instant:
            number += 1
        return self._first_reached(number), end

    def _first_reached(self, number: int) -> int:
        """Return when the clock first shows the start of this window, or jumps over it."""
        shown = number * self._seconds + self._offset
        before, after = self._shift(shown - _DAY), self._shift(shown + _DAY)
        if self._shift(shown - before) == before:
            return shown - before
        return max(self._change(shown - _DAY, shown + _DAY), shown - after)

    def _begins_at(self, instant: int) -> bool:
        number, into = self._place(instant)
        return into == 0 or number != self._place(instant - 1)[0]

    def _place(self, instant: int) -> tuple[int, int]:
        """Return the number of the window that the clock shows, and how many seconds of it the clock shows."""
        return divmod(instant + self._shift(instant) - self._offset, self._seconds)

    def _change(self, before: int, after: int) -> int:
        """Return the instant between these two at which the clocks change."""
        shift = self._shift(before)
        return before + bisect_left(range(before, after), True, key=lambda instant: self._shift(instant) != shift)

    def _shift(self, instant: int) -> int:
        """Return how many seconds the local clock is ahead of UTC."""
        shift = (_EPOCH + timedelta(0, min(max(instant, _FIRST), _LAST))).astimezone(self._zone).utcoffset()
        return int(shift.total_seconds()) if shift else 0
