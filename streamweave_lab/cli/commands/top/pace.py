"""Find the rate of one counter over a span that fits it, so that a slow stream does not read 0 between its items.

A span reaches from one look at which the counter had grown to a later one. A fast stream needs only the last two looks.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

_ENOUGH_ITEMS = 10
"""A span is made longer until it has so many items."""
_GAPS_UNTIL_STOPPED = 3
"""A stream has stopped when it has been silent for so many times its longest recent gap."""


class CounterReading(NamedTuple):
    """A counter at one time."""

    uptime: float
    total: int


@dataclass(frozen=True)
class CounterPace:
    """The first look at a counter, and the latest ones at which it had grown."""

    first: CounterReading
    grown: tuple[CounterReading, ...] = ()

    def after(self, look: CounterReading) -> CounterPace:
        """Return the pace with one more look."""
        total = (self.first, *self.grown)[-1].total
        if look.total < total:
            return CounterPace(look)
        return self if look.total == total else CounterPace(self.first, (*self.grown[-_ENOUGH_ITEMS:], look))

    def rate(self, uptime: float, quiet: float) -> float:
        """Return the items a second; 0 if the stream has stopped. All sources have been `quiet` for so many seconds."""
        if not self.grown:  # only the mean since the start is known
            mean = self.first.total / self.first.uptime
            silence = max(uptime - self.first.uptime, quiet)
            return 0.0 if mean * silence > _GAPS_UNTIL_STOPPED else mean
        looks = self.grown if len(self.grown) > 1 else (self.first, *self.grown)
        last = looks[-1]
        start = next((each for each in reversed(looks) if last.total - each.total >= _ENOUGH_ITEMS), looks[0])
        items, span = last.total - start.total, last.uptime - start.uptime
        if items == len(self.grown) == 1:  # the item before it may have come long before the first look
            span = max(span, last.uptime / last.total)
        gap = max(span / items, *(later.uptime - earlier.uptime for earlier, later in pairwise(looks)))
        silence = uptime - last.uptime
        return 0.0 if silence > _GAPS_UNTIL_STOPPED * gap else items / max(span, silence)
