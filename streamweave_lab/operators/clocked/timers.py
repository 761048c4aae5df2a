"""Timers by key, and the time of day for nodes that go by the clock."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable
from heapq import heapify, heappop, heappush
from typing import Any, Literal

from streamweave_lab.clock import VirtualClock
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.contents.facts import Due
from streamweave_lab.operators.contents.state_views import TimerView
from streamweave_lab.operators.keyed.standstill import Standstill
from streamweave_lab.operators.keyed.table import KeyedTable

_FEW = 64
"""How many cancelled entries the heap may always contain."""


class Timers:
    """Instants at which keys are due, the earliest first. An instant is a number; no clock is used.

    A key may have several timers, but only one for each instant. Timers for one instant keep the order in which they
    were set.
    """

    def __init__(self, entries: Iterable[tuple[float, Any]] = ()) -> None:
        self._set: dict[int, tuple[float, Any]] = {}
        self.table = KeyedTable(self._set, "values")
        """In a snapshot it stands for `entries()`."""
        self._of: defaultdict[Any, dict[float, int]] = defaultdict(dict)
        self._heap: list[tuple[float, int]] = []
        self._count = 0
        for instant, key in entries:
            self.set(instant, key)

    def __len__(self) -> int:
        return len(self._set)

    def __contains__(self, key: object) -> bool:
        return key in self._of

    def set(self, instant: float, key: Any) -> None:
        """Set a timer. Raises: ValueError unless `instant` is finite."""
        if not math.isfinite(instant):
            raise ValueError(f"a timer cannot be set for {instant}")
        own = self._of[key]
        if instant not in own:
            self._count += 1
            own[instant] = self._count
            self._set[self._count] = instant, key
            if self.table.touched is not None:
                self.table.touch((self._count,))
            heappush(self._heap, (instant, self._count))

    def cancel(self, key: Any) -> None:
        """Cancel every timer of `key`."""
        for number in self._of.pop(key, {}).values():
            del self._set[number]
            if self.table.touched is not None:
                self.table.touch((number,))
        # A key that moves its timer with every item would fill the heap with cancelled entries.
        if len(self._heap) > 2 * len(self._set) + _FEW:
            self._heap = [(instant, number) for number, (instant, _) in self._set.items()]
            heapify(self._heap)

    def next(self) -> float:
        """Return the earliest instant; infinity if no timer is set."""
        while self._heap and self._heap[0][1] not in self._set:
            heappop(self._heap)
        return self._heap[0][0] if self._heap else math.inf

    def pop(self) -> tuple[float, Any]:
        """Remove the earliest timer, and return its instant and key. Raises: IndexError if no timer is set."""
        self.next()
        instant, number = heappop(self._heap)
        _, key = self._set.pop(number)
        if self.table.touched is not None:
            self.table.touch((number,))
        own = self._of[key]
        del own[instant]
        if not own:
            del self._of[key]
        return instant, key

    def put_off(self, standstill: Standstill) -> None:
        """Put off the timers of a clock, which items may cancel that the run could not take."""
        early = []
        while self.next() < standstill.horizon:
            early.append(self.pop())
        for instant, key in early:
            later = standstill.put_off(instant)
            while later in self._of.get(key, ()):  # a key has only one timer for each instant
                later = math.nextafter(later, math.inf)
            self.set(later, key)

    def view(self, what: str, by: Literal["event time", "clock"]) -> TimerView:
        """Return the timers by key, to look at."""
        return TimerView(self._of, lambda own: (Due(what, instant, by) for instant in own))

    def entries(self) -> list[tuple[float, Any]]:
        """Return all timers in the order in which they were set. `Timers(entries)` is an equal copy."""
        return list(self._set.values())


TICK = 1e-6
"""Seconds that a reading of the clock loses when it is converted to seconds since 1970."""
_LOOK_AGAIN = 60.0
"""Seconds after which a waiting node looks at the clock again, at the latest."""


class WallTime:
    """The time of day, in seconds since 1970, for one node. It never goes back.

    Wakeups go by the monotonic clock, which stops while a laptop sleeps and does not notice when the machine's time is
    corrected. So each reading is compared with the time of day. If that is ahead, this time jumps to it. If it is
    behind, because the clock was set back, this time continues from where it was.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._offset = -math.inf
        self.now()

    def now(self) -> float:
        """Return the time."""
        clock = self._node.clock
        wall = clock.wall()  # first, so that the time between the two readings does not count as a jump
        now = clock.now()
        self._offset = max(self._offset, wall - now)
        return now + self._offset

    def at(self, now: float) -> float:
        """Return the time at which the node's clock shows `now`, or the present time if that is later."""
        return max(self.now(), now + self._offset)

    def wake_at(self, instant: float) -> None:
        """Wake the node at `instant`, or earlier to look at the clock again, because the time may jump."""
        clock = self._node.clock
        when = instant - self._offset
        self._node.wake_at(when if isinstance(clock, VirtualClock) else min(when, clock.now() + _LOOK_AGAIN))

    def continue_from(self, instant: float) -> None:
        """Jump to `instant`, which an earlier run had reached, unless the time is already later."""
        self._offset += max(0.0, instant - self.now())


class Alarm:
    """Wakes a node at the earliest time of day that it was set for. Setting it often does not pile up wakeups."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._time = WallTime(node)
        self._set_for = math.inf

    def now(self) -> float:
        """Return the time of day."""
        return self._time.now()

    def set(self, instant: float) -> None:
        """Wake the node at `instant` or before. Set the alarm again after each wakeup."""
        clock, wait = self._node.clock, max(0.0, instant - self.now())
        when = clock.now() + (wait if isinstance(clock, VirtualClock) else min(wait, _LOOK_AGAIN))
        if when < self._set_for - TICK:
            self._set_for = when
            self._node.wake_at(when)

    def woken(self, now: float) -> float:
        """Note a wakeup of the node, and return the time of day up to which things are due."""
        if now + TICK >= self._set_for:
            self._set_for = math.inf
        return self._time.at(now) + TICK
