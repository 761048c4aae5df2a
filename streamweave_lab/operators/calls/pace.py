"""Pace: says when the next call may begin, so that a server never counts more calls than a rate allows.

Calls are spread evenly, because that satisfies fixed windows, sliding windows and token buckets alike. Timers come a
little late, so the next calls may catch up, but never beyond the calls of one second in any second.
"""

from __future__ import annotations

from collections import deque
from math import ceil, inf

from streamweave_lab.clock import Clock
from streamweave_lab.graph.placement import Placement

_USED = 0.98
"""The share of the rate that is used. Requests do not reach a server as evenly as they leave."""
_CATCH_UP_SECONDS = 0.05
_NEARLY = 0.9


class Pace:
    """The rate of one running node. If the node is on several shards, they take turns by the time of day."""

    def __init__(self, clock: Clock, rate: float, placement: Placement | None, earlier: Pace | None = None) -> None:
        self._clock = clock
        self.rate = rate
        self._shards = len(placement.shards) if placement else 1
        self._turn = sorted(placement.shards).index(placement.shard) if placement else 0
        self.interval = self._shards / (rate * _USED)
        """The seconds from one call to the next."""
        self._calls = ceil(rate / self._shards)
        """The calls of one second, or one call."""
        last_call = earlier._began[-1] if earlier else -inf
        self._began: deque[float] = deque([last_call], maxlen=self._calls + 1)
        self._next = last_call + self.interval

    def due(self, now: float) -> float:
        """Return when the next call may begin."""
        if self._next < now - _CATCH_UP_SECONDS:
            self._next = now
            if self._shards > 1:
                self._next += (self.interval * self._turn / self._shards - self._clock.wall()) % self.interval
        if len(self._began) < self._calls:
            return self._next
        return max(self._next, self._began[-self._calls] + self._calls * self.interval)

    def note_call(self, now: float) -> None:
        """Note that a call begins, which was due."""
        self._next += self.interval
        self._began.append(now)

    def is_reached(self, now: float) -> bool:
        """Return whether the last calls have used nearly all of the rate. Any thread may call this."""
        if self._began[0] == -inf:  # there have been too few
            return now < self._next
        return (now - self._began[0]) * _NEARLY <= len(self._began) * self.interval
