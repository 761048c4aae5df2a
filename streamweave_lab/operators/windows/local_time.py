"""The starts and ends of windows that follow the clocks of a time zone, for `Tumbling(zone=…)` and `Calendar`.

An instant is seconds since 1970 in UTC. A *shift* is how many seconds the local clock is ahead of UTC. That clock's
*reading* is `instant + shift`, which, divided by the length of a window, gives the window's number.

The hard part is a change of the clocks. When they go back from 03:00 to 02:00, a window of an hour or less happens
twice, and a longer one grows: the day has 25 hours. When they jump over the start of a window, it begins at the jump.

`zoneinfo` does not list when clocks change, so changes are found by bisection. That assumes at most one in two days.
"""

from __future__ import annotations

from bisect import bisect_left
from datetime import UTC, date, timedelta, tzinfo
from math import floor

from streamweave_lab.graph.checks.zones import find_zone
from streamweave_lab.helpers.clock import UTC_EPOCH

_HOUR, _DAY = 3600, 86_400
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
        self._seconds = seconds
        self._offset = offset
        self._last_bounds = 0.0, 0.0
        """The bounds that were found last. Finding them is slow, and mostly the next instant has the same."""

    def bounds(self, instant: float) -> tuple[float, float]:
        """Return the start and the end of the window that a finite instant belongs to."""
        bounds = self._last_bounds
        if not bounds[0] <= instant < bounds[1]:
            find_bounds = self._short_bounds if self._seconds <= _HOUR else self._long_bounds
            start, end = find_bounds(floor(instant))
            bounds = float(start), float(end)
            self._last_bounds = bounds
        return bounds

    def midnights(self, grain: int) -> set[int]:
        """Return the times of a day in UTC at which a local day has ever begun, rounded up to multiples of `grain`."""
        shifts = {self._utc_offset(instant) for instant in _HISTORY}
        # Local midnight is `shift` seconds before midnight in UTC. Callers take these times modulo a day.
        return {-(shift // grain) * grain for shift in shifts}

    def _short_bounds(self, instant: int) -> tuple[int, int]:
        """Return the bounds of a window of an hour or less, which begins again if the clock repeats it."""
        shift = self._utc_offset(instant)
        start = self._start_by_clock(instant)
        end = start + self._seconds
        # If the clocks change in between, the change is the bound, or else the clock on its other side decides.
        if self._utc_offset(start) != shift:
            change = self._find_clock_change(start, instant)
            start = change if self._begins_at(change) else self._start_by_clock(change - 1)
        if self._utc_offset(end) != shift:
            change = self._find_clock_change(instant, end)
            end = change if self._begins_at(change) else self._start_by_clock(change) + self._seconds
        return start, end

    def _start_by_clock(self, instant: int) -> int:
        """Return when the window of an instant began, supposing that the clocks have not changed since."""
        _, seconds_into = self._position(instant)
        return instant - seconds_into

    def _long_bounds(self, instant: int) -> tuple[int, int]:
        """Return the bounds of a window that begins only once, so that a repeated midnight does not split a day."""
        number, _ = self._position(instant)
        while (end := self._first_reached(number + 1)) <= instant:  # the clock has gone back across a start
            number += 1
        return self._first_reached(number), end

    def _first_reached(self, number: int) -> int:
        """Return when the clock first shows the start of this window, or jumps over it."""
        reading = self._reading_at_start(number)
        shift_before = self._utc_offset(reading - _DAY)
        shift_after = self._utc_offset(reading + _DAY)
        if self._utc_offset(reading - shift_before) == shift_before:  # the clock shows it before any change
            return reading - shift_before
        change = self._find_clock_change(reading - _DAY, reading + _DAY)
        return max(change, reading - shift_after)  # the change itself, if the clock jumps over the reading

    def _reading_at_start(self, number: int) -> int:
        """Return what the clock shows when a window begins, in seconds since it showed 1970-01-01."""
        return number * self._seconds + self._offset

    def _begins_at(self, instant: int) -> bool:
        """Return whether a window begins at this instant: the clock shows its start, or has just jumped into it."""
        number, seconds_into = self._position(instant)
        return seconds_into == 0 or number != self._position(instant - 1)[0]

    def _position(self, instant: int) -> tuple[int, int]:
        """Return the number of the window that the clock shows, and how many seconds into that window it is."""
        return divmod(instant + self._utc_offset(instant) - self._offset, self._seconds)

    def _find_clock_change(self, before: int, after: int) -> int:
        """Return the instant between these two at which the clocks change."""
        shift = self._utc_offset(before)
        return before + bisect_left(range(before, after), True, key=lambda instant: self._utc_offset(instant) != shift)

    def _utc_offset(self, instant: int) -> int:
        """Return how many seconds the local clock is ahead of UTC."""
        clamped = min(max(instant, _FIRST), _LAST)
        shift = (UTC_EPOCH + timedelta(seconds=clamped)).astimezone(self._zone).utcoffset()
        return int(shift.total_seconds()) if shift else 0


class LocalMonths(LocalWindows):
    """Windows of some `months` each, of which one begins when the local clock shows the first of January."""

    def __init__(self, zone: str | tzinfo | None, months: int) -> None:
        # The length only has to be more than an hour; the two methods below replace all calculations with it.
        super().__init__(zone, seconds=months * 30 * _DAY, offset=0)
        self._months = months

    def _reading_at_start(self, number: int) -> int:
        cycles, month = divmod(number * self._months, _CYCLE_MONTHS)
        first = date(1970 + month // 12, 1 + month % 12, 1)
        return (cycles * _CYCLE_DAYS + (first - UTC_EPOCH.date()).days) * _DAY

    def _position(self, instant: int) -> tuple[int, int]:
        reading = instant + self._utc_offset(instant)
        cycles, days = divmod(reading // _DAY, _CYCLE_DAYS)
        day = UTC_EPOCH + timedelta(days)
        number = (cycles * _CYCLE_MONTHS + (day.year - 1970) * 12 + day.month - 1) // self._months
        return number, reading - self._reading_at_start(number)
