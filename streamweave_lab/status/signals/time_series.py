"""TimeSeries: the past of one figure in little memory, and whether it has grown steadily.

Time is cut into slots of 1 s, also into slots of 2 s, 4 s and so on. Of each size the last five are kept, each with its
lowest value. So a figure that rises and falls looks flat in the long slots, and a leak under it still shows.
"""

from __future__ import annotations

from collections import deque
from itertools import pairwise
from typing import NamedTuple

_WIDTHS = tuple(2**power for power in range(18))
_SLOTS = 5
_SLOWEST = 0.25
"""In no slot may a figure grow by less than this share of its usual rate."""
_SLOWEST_AT_LAST = 0.7
"""Likewise in the newest slot. Otherwise it is levelling off."""


class SteadyGrowth(NamedTuple):
    """Steady growth up to now."""

    rate: float
    """For each second."""
    seconds: float
    """For how long it has been seen."""
    is_rising: bool
    """Whether the newest value is above the one before. A long trend outlasts its end for a while."""

    @property
    def gain(self) -> float:
        """The growth in that time."""
        return self.rate * self.seconds

    def times(self, factor: float) -> SteadyGrowth:
        """Return it in another unit."""
        return self._replace(rate=self.rate * factor)


class TimeSeries:
    """The values of one figure in about the last week."""

    def __init__(self) -> None:
        self._slots: dict[int, deque[tuple[float, float]]] = {width: deque(maxlen=_SLOTS) for width in _WIDTHS}
        """By their width: when each was first noted, and its lowest value."""
        self._newest = 0.0

    def follow(self, at: float, value: float) -> list[SteadyGrowth]:
        """Note a value, later than all before. Return a trend for each span that has one, the longest first."""
        for width, slots in self._slots.items():
            if not slots or at - slots[-1][0] >= width:
                slots.append((at, value))
            elif value < slots[-1][1]:
                slots[-1] = (slots[-1][0], value)
        is_rising, self._newest = value > self._newest, value
        rates = ((_steady_rate(slots, at, value), slots[0][0]) for slots in reversed(self._slots.values()))
        return [SteadyGrowth(rate, at - began, is_rising) for rate, began in rates if rate]

    def gain_in(self, seconds: float) -> float:
        """Return about how much the figure has grown in these last seconds, steadily or not."""
        points = [point for slots in self._slots.values() for point in slots]
        since = max(points)[0] - seconds
        _, then = min(points, key=lambda point: abs(point[0] - since))
        return self._newest - then


def _steady_rate(slots: deque[tuple[float, float]], at: float, value: float) -> float | None:
    if len(slots) < _SLOTS or slots[-1][1] <= slots[-2][1]:
        return None
    points = [*slots]
    points[-1] = (at, value)
    rates = [(high - low) / (end - start) for (start, low), (end, high) in pairwise(points)]
    usual = sum(sorted(rates)[1:3]) / 2  # the median, which a single leap does not change
    is_steady = min(rates) > _SLOWEST * usual > 0 and rates[-1] >= _SLOWEST_AT_LAST * usual
    return usual if is_steady else None
