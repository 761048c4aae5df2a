"""Exact arithmetic with event times, which are floats: 0.2 + 0.1 is 0.3 here, and the third multiple of 0.1 too.

Rounding errors must not decide which window an item is in, or whether two items are close enough to join. So lengths
and instants are read as the decimals that the user meant.

A node's "granularity" is the spacing of the event times at which its results can change, such as the length of its
windows. Sources send a watermark (a promise that no earlier item follows) exactly at each multiple of it, so that
results do not depend on the size of batches. `granularity` combines those of several nodes, and a `Grid` lists the
multiples.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterable
from fractions import Fraction
from typing import Self

from streamweave_lab.helpers.durations import DAY

_MICROSECONDS_PER_SECOND = 10**6
_MAX_EXACT_SECONDS = 2**53 / _MICROSECONDS_PER_SECOND
"""Seconds up to which every microsecond has a float of its own."""

_FINEST_DAILY = 900
"""DailyMarks are combined with other granularities only if those fall on multiples of this many seconds."""

_DENOMINATORS = [10**digits for digits in range(1, 7)]
"""The largest denominators to try, one after the other, for a length that was calculated."""


def exact(seconds: float) -> Fraction:
    """Return the length that the user meant: the decimal as written, or a calculated value before it was rounded.

    So 0.1 is 1/10, and so are 0.3 - 0.2 and 1 / 10; 0.1 * 3 is 3/10, and 1 / 3 is a third.
    """
    written = Fraction(str(seconds))
    if float(f"{seconds:.15g}") == seconds:  # it has few digits, so it was typed and not calculated
        return written
    tolerance = 4 * math.ulp(seconds)
    for max_denominator in _DENOMINATORS:
        fraction = written.limit_denominator(max_denominator)
        if fraction and abs(fraction - written) <= tolerance:
            return fraction
    return written


def exact_instant(instant: float) -> Fraction:
    """Return the decimal with at most six places that is within rounding of `instant`; else `instant` as written.

    So 0.1 + 0.2 is 3/10, and the last float before 15 is 15. The order of instants stays the same.
    """
    if -_MAX_EXACT_SECONDS < instant < _MAX_EXACT_SECONDS:
        microseconds = round(instant * _MICROSECONDS_PER_SECOND)
        if abs(microseconds / _MICROSECONDS_PER_SECOND - instant) <= 2 * math.ulp(instant):
            return Fraction(microseconds, _MICROSECONDS_PER_SECOND)
    return Fraction(str(instant))


def plus(instant: float, seconds: float) -> float:
    """Return `instant + seconds`, without a rounding error if the sum is a decimal with at most six places.

    So 0.2 plus 0.1 is 0.3, and not the float to which the sum of the two floats is rounded.
    """
    total = instant + seconds
    if not -_MAX_EXACT_SECONDS < total < _MAX_EXACT_SECONDS:
        return total
    rounded = round(total * 1e6) / 1e6
    tolerance = 2 * math.ulp(abs(instant) + abs(seconds))
    return rounded if abs(rounded - total) <= tolerance else total


def last_instant(end: float) -> float:
    """Return the last instant before `end`: the event time of a window's results, which is still in the window."""
    return math.nextafter(end, -math.inf)


def common(*seconds: float) -> Fraction | None:
    """Return the greatest common divisor of these lengths. Zeros are ignored; the result is None if all are zero."""
    lengths = [exact(s) for s in seconds if s]
    if not lengths:
        return None
    denominator = math.lcm(*(length.denominator for length in lengths))
    return Fraction(math.gcd(*(int(length * denominator) for length in lengths)), denominator)


def granularity(*seconds: float) -> float | None:
    """Return one granularity that serves all of these: their greatest common divisor, such as 0.05 for 0.1 and 0.25.

    If there are DailyMarks among them and the others are coarse enough, the result is a DailyMarks too.
    """
    length = common(*seconds)
    if length is None:
        return None
    daily = [each for each in seconds if isinstance(each, DailyMarks)]
    others = [each for each in seconds if not isinstance(each, DailyMarks)]
    step_in_day = common(DAY, *others)  # its multiples include those of the others, and are the same each day
    if not daily or step_in_day is None or step_in_day % _FINEST_DAILY != 0:
        return float(length)
    times = {time for each in daily for time in each.times}
    if any(others):  # zeros are ignored
        times.update(range(0, DAY, int(step_in_day)))
    return DailyMarks(length, times)


class DailyMarks(float):
    """A granularity that needs watermarks only at some `times` of each day, given in seconds after midnight UTC.

    A local day ends at only one or two such times (winter and summer). As a plain number its granularity would be 15
    minutes, the step of time zones, and cutting batches so often is slow. A DailyMarks is also a float with that plain
    number, which code that does not know this class uses.
    """

    times: tuple[int, ...]

    def __new__(cls, length: float | Fraction, times: Iterable[int] = (0,)) -> Self:
        """Keep the times within one day, ascending."""
        marks = super().__new__(cls, length)
        marks.times = tuple(sorted({time % DAY for time in times}))
        return marks

    def and_later(self, seconds: int) -> DailyMarks:
        """Return these marks, and those that are `seconds` after them."""
        return DailyMarks(common(self, seconds) or self, [*self.times, *(time + seconds for time in self.times)])


def grid_of(seconds: float) -> Grid:
    """Return the event times at which a granularity asks for exact watermarks."""
    return _DailyGrid(seconds.times) if isinstance(seconds, DailyMarks) else Grid(exact(seconds))


class Grid:
    """The multiples of a length in seconds, each as the nearest float: with 0.1 the third is 0.3, not 3 * 0.1."""

    __slots__ = ("_denominator", "_length", "_numerator")

    def __init__(self, length: Fraction) -> None:
        self._length = float(length)
        self._numerator = length.numerator
        self._denominator = length.denominator

    def at(self, n: int) -> float:
        """Return multiple number `n`."""
        return n * self._numerator / self._denominator  # Python rounds the quotient of two whole numbers only once

    def passed(self, instant: float) -> int:
        """Return the number of the last multiple that is not after `instant`."""
        n = int(instant // self._length)  # rounding may put this off by one
        if self.at(n + 1) <= instant:
            return n + 1
        return n if self.at(n) <= instant else n - 1

    def nearest(self, instant: float) -> float:
        """Return the multiple that is nearest to `instant`."""
        return self.at(round(instant / self._length))


class _DailyGrid(Grid):
    """The instants at some times of each day, numbered in their order."""

    __slots__ = ("_times",)

    def __init__(self, times: tuple[int, ...]) -> None:
        super().__init__(Fraction(DAY, len(times)))  # their average distance
        self._times = times

    def at(self, n: int) -> float:
        """Return instant number `n`."""
        day, index = divmod(n, len(self._times))
        return float(day * DAY + self._times[index])

    def passed(self, instant: float) -> int:
        """Return the number of the last instant that is not after `instant`."""
        day, time = divmod(math.floor(instant), DAY)
        return day * len(self._times) + bisect_right(self._times, time) - 1


class TimeBound:
    """A limit such as "at most 5 seconds after". Negative seconds mean "at least so long before".

    Two instants give the same answer whichever of them is looked up first, because both are taken as exact decimals.
    """

    __slots__ = ("exact", "seconds")

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.exact = exact(seconds)

    def allows(self, instant: float, other: float) -> bool:
        """Return whether `other` is at most the bound's seconds after `instant`."""
        end = instant + self.seconds
        if abs(other - end) > self.rounding(instant):  # floats are precise enough here, and faster
            return other < end
        return exact_instant(other) - exact_instant(instant) <= self.exact

    def earliest(self, other: float) -> float:
        """Return a lower bound for the instants for which `allows(instant, other)` is true, to narrow a search."""
        return other - self.seconds - self.rounding(other)

    def latest(self, instant: float) -> float:
        """Return an upper bound for the `other` for which `allows(instant, other)` is true, to narrow a search."""
        return instant + self.seconds + self.rounding(instant)

    def rounding(self, instant: float) -> float:
        """Return a safe upper bound for the rounding error of `instant` plus or minus the bound's seconds."""
        return 16 * math.ulp(abs(instant) + abs(self.seconds))
