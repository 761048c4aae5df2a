"""EarliestTime: the minimum of the event times of the items that wait in a node.

A node such as Delay or Debounce must not promise later nodes an event time that one of its waiting items lies before.
Its items leave in any order of event time, so it needs a minimum that supports removal. This is a heap with lazy
deletion: a removed time stays in the heap until it reaches the top, or until the heap is rebuilt.
"""

from __future__ import annotations

import math
from heapq import heapify, heappop, heappush

_TOLERATED_REMOVED = 64
"""How many removed times the heap may always contain."""


class EarliestTime:
    """The earliest of many event times (seconds) that are added and removed. Items without a time do not count."""

    def __init__(self) -> None:
        self._count_by_time: dict[float, int] = {}
        """How many items have each time."""
        self._heap: list[float] = []
        """These times, and some that were removed."""

    def add(self, time: float | None) -> None:
        """Add the time of an item."""
        if time is not None:
            count = self._count_by_time.get(time, 0)
            self._count_by_time[time] = count + 1
            if not count:
                heappush(self._heap, time)

    def remove(self, time: float | None) -> None:
        """Remove the time of an item that was added."""
        if time is None:
            return
        if self._count_by_time[time] > 1:
            self._count_by_time[time] -= 1
            return
        del self._count_by_time[time]
        if len(self._heap) > 2 * len(self._count_by_time) + _TOLERATED_REMOVED:  # they pile up behind an early time
            self._heap = list(self._count_by_time)
            heapify(self._heap)

    @property
    def time(self) -> float:
        """The earliest time; infinity if there is none."""
        while self._heap and self._heap[0] not in self._count_by_time:
            heappop(self._heap)
        return self._heap[0] if self._heap else math.inf
