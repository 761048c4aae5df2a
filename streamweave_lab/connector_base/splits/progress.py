"""How far the splits of a source have come in event time, and how far some may run ahead of others."""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heappop, heappush
from math import inf
from typing import NamedTuple


class Reach(NamedTuple):
    """What one shard tells the others about its splits of a source."""

    low: float = inf
    """The event time at which its slowest split stands; infinity if none holds event time back."""
    high: float = -inf
    """The newest event time that it has sent."""
    first: float = -inf
    """The latest event time at which one of its splits begins."""
    has_ended: bool = True
    """Whether all its splits have ended."""


UNKNOWN = Reach(low=-inf, has_ended=False)
"""Stands for a shard that has not begun."""


def together(reaches: Iterable[Reach]) -> Reach:
    """Return the reach of several shards."""
    low, high, first, has_ended = zip(Reach(), *reaches, strict=True)
    return Reach(min(low), max(high), max(first), all(has_ended))


class Lead:
    """Counts the items that were sent ahead of a slower split. `most` of them are allowed, whatever their times."""

    def __init__(self, most: int) -> None:
        self._most, self._items = most, 0
        self._batches: list[tuple[float, int]] = []

    def note(self, key: float, items: int, slowest: float) -> None:
        """Note that items up to this key were sent."""
        if key > slowest and self._items < self._most:
            heappush(self._batches, (key, items))
            self._items += items

    def ceiling(self, slowest: float, seconds: float) -> float:
        """Return up to which key items may be sent, if any number may be `seconds` ahead."""
        while self._batches and self._batches[0][0] <= slowest:
            self._items -= heappop(self._batches)[1]
        return inf if self._items < self._most or seconds == inf else slowest + seconds
