"""The starts and ends of windows that follow the clocks of a time zone.

`zoneinfo` does not list when clocks change, so changes are searched for. That assumes at most one in two days.
"""

from __future__ import annotations

from bisect import bisect_left
from datetime import UTC, date, datetime, timedelta, tzinfo
from math import floor

from streamweave_lab.graph.checks.zones import find_zone

_HOUR, _DAY = 3600, 86_400
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_FIRST, _LAST = -62_000_000_000, 253_000_000_000
"""Instants that a datetime can hold in every zone."""
_HISTORY = range(-130 * 365 * _DAY, 130 * 365 * _DAY, 30 * _DAY)
"""An instant in each month from 1840 to 2100. Before and after, zones have no other offsets."""
_CYCLE_DAYS, _CYCLE_MONTHS = 146_097, 4800
"""The calendar repeats after 400 years. That gives months also to instants that no date can hold."""


class LocalWindows:
    """Windows that begin when the local clock, less `offset`, shows a multiple of `seconds`."""

    def __init__(self, zone: str | tzinfo | None, seconds: int, offset: int) -> None:
        self._zone = find_zone(zone or UTC)
        self._seconds, self._offset = seconds, offset
        self._last = 0.0, 0.0
        """The bounds that were found last. Finding them is slow, and mostly the next instant has the same."""

    def bounds(self, instant: float) -> tuple[float, float]:
        """Return the start and the end of the window that a finite instant belongs to."""
        found = self._last
        if not found[0] <= instant < found[1]:
            start, end = (self._short if self._seconds <= _HOUR else self._long)(floor(instant))
            self._last = found = float(start), float(end)
        return found

    def midnights(self, grain: int) -> set[int]:
        """Return the times of a day in UTC at which a local day has ever begun, rounded up to multiples of `grain`."""
        shifts = {self._shift(instant) for instant in _HISTORY}
        return {-(shift // grain) * grain for shift in shifts}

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
        shown = self._shown_at_start(number)
        before, after = self._shift(shown - _DAY), self._shift(shown + _DAY)
        if self._shift(shown - before) == before:
            return shown - before
        return max(self._change(shown - _DAY, shown + _DAY), shown - after)

    def _shown_at_start(self, number: int) -> int:
        """Return what the clock shows when a window begins, in seconds since it showed 1970-01-01."""
        return number * self._seconds + self._offset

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


class LocalMonths(LocalWindows):
    """Windows of some `months` each, of which one begins when the local clock shows the first of January."""

    def __init__(self, zone: str | tzinfo | None, months: int) -> None:
        super().__init__(zone, months * 30 * _DAY, 0)
        self._months = months

    def _shown_at_start(self, number: int) -> int:
        cycles, month = divmod(number * self._months, _CYCLE_MONTHS)
        first = date(1970 + month // 12, 1 + month % 12, 1)
        return (cycles * _CYCLE_DAYS + (first - _EPOCH.date()).days) * _DAY

    def _place(self, instant: int) -> tuple[int, int]:
        shown = instant + self._shift(instant)
        cycles, days = divmod(shown // _DAY, _CYCLE_DAYS)
        day = _EPOCH + timedelta(days)
        number = (cycles * _CYCLE_MONTHS + (day.year - 1970) * 12 + day.month - 1) // self._months
        return number, shown - self._shown_at_start(number)
