"""CallPace: says when the next call may begin, so that a server never counts more than one limit allows.

Calls are spread evenly, because that satisfies fixed windows, sliding windows and token buckets alike. Timers come a
little late and costs differ, so the next calls may catch up, but never beyond the allowance within any window.
"""

from __future__ import annotations

from collections import deque
from itertools import takewhile
from math import ceil, inf

from streamweave_lab.graph.placement import Placement
from streamweave_lab.helpers.clock import Clock

_USED = 0.98
"""The share of the rate that is used. Requests do not reach a server as evenly as they leave."""
_LONGEST_MARGIN = 0.5
"""The most seconds by which a window of costs is longer than the server's."""
_CATCH_UP = 0.05
"""The share of the period by which calls may catch up."""
_NEARLY = 0.9
_ENTRIES_IN_A_WINDOW = 1000
"""Calls that cost less than this part of the allowance are noted together, to save memory in a long window."""


class CallPace:
    """One limit of `rate` a second. With a `period` it counts costs within so many seconds, and otherwise calls.

    If its node is on several shards, they take turns by the time of day.
    """

    def __init__(
        self, clock: Clock, rate: float, placement: Placement | None = None, *, period: float | None = None
    ) -> None:
        self._clock = clock
        self._shards = len(placement.shards) if placement else 1
        self._turn = sorted(placement.shards).index(placement.shard) if placement else 0
        self.interval = self._shards / (rate * _USED)
        """The seconds from one call to the next, if it costs 1."""
        self._allowance = ceil(rate / self._shards) if period is None else rate * period
        self._window = min(self._allowance * self.interval, (period or inf) + _LONGEST_MARGIN)
        self._catch_up = _CATCH_UP * (period or 1.0)
        self._began: deque[tuple[float, float]] = deque()
        """The time and cost of the last calls: just enough of them to exceed the allowance."""
        self._spent = 0.0
        """The sum of those costs."""
        self._next = -inf
        self.claims: dict[object, float] = {}
        """The nodes that wait for this limit, the first one first, each with the end of its turn."""

    def continue_after(self, earlier: CallPace) -> None:
        """Keep the new distance from the last call under an earlier limit."""
        if earlier._began:
            self._next = earlier._began[-1][0]
            self.note_call(self._next, 1)

    def due(self, now: float, cost: float, claimant: object) -> float:
        """Return when a call of this cost may begin."""
        if self._next < now - self._catch_up:
            self._next = now
            if self._shards > 1:
                self._next += (self.interval * self._turn / self._shards - self._clock.wall()) % self.interval
        due = self._next
        excess = self._spent + cost - self._allowance
        for began, paid in self._began:
            if excess <= 0:
                break
            excess -= paid
            due = max(due, began + self._window)
        ahead = takewhile(lambda other: other is not claimant, self.claims)
        return max([due, *(self.claims[other] for other in ahead)])

    def room(self, now: float) -> float:
        """Return the most that a call may cost now."""
        expired = takewhile(lambda entry: entry[0] + self._window <= now, self._began)
        return self._allowance - self._spent + sum(paid for _, paid in expired)

    def note_call(self, now: float, cost: float) -> None:
        """Note that a call begins, which was due."""
        began = self._began
        self._next += cost * self.interval
        self._spent += cost
        if began and (began[-1][1] + cost) * _ENTRIES_IN_A_WINDOW <= self._allowance:
            began[-1] = (now, began[-1][1] + cost)
        else:
            began.append((now, cost))
        while self._spent - began[0][1] > self._allowance:
            self._spent -= began.popleft()[1]

    def is_reached(self, now: float) -> bool:
        """Return whether the last calls have used nearly all of the rate. Any thread may call this."""
        if self._spent <= self._allowance:  # there have been too few
            return now < self._next
        return (now - self._began[0][0]) * _NEARLY <= self._spent * self.interval
