"""Timers by key, and the time of day for nodes that go by the clock.

`Timers` is the priority queue behind the timers and timeouts of a KeyedStep. `WallTime` and `Alarm` connect two clocks:
the engine wakes a node by the monotonic `node.clock.now()`, but deadlines are kept as times of day, because they are
saved in checkpoints and must hold in another process.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable
from heapq import heapify, heappop, heappush
from typing import Any, Literal

from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.clock import TICK, VirtualClock
from streamweave_lab.operators.contents.facts import Due
from streamweave_lab.operators.contents.state_views import TimerView
from streamweave_lab.operators.keyed.standstill import StandstillSpan
from streamweave_lab.operators.keyed.table import KeyedTable

_TOLERATED_CANCELLED = 64
"""How many cancelled entries the heap may always contain."""


class Timers:
    """Instants at which keys are due, the earliest first. An instant is a number; no clock is used.

    A key may have several timers, but only one for each instant. Timers for one instant keep the order in which they
    were set.
    """

    def __init__(self, entries: Iterable[tuple[float, Any]] = ()) -> None:
        self._by_number: dict[int, tuple[float, Any]] = {}
        """The instant and key of each timer, by its serial number."""
        self.table = KeyedTable(self._by_number, "values")
        """Lets a checkpoint save only the timers that have changed. Its values are saved, as in `entries()`.

        Each changed number must be passed to `touch`, except while `touched` is None: then all is saved anyway.
        """
        self.numbers_by_key: defaultdict[Any, dict[float, int]] = defaultdict(dict)
        """For each key: the number of its timer at each instant."""
        self._heap: list[tuple[float, int]] = []
        """The instant and number of all timers. Cancelled ones stay until they reach the top."""
        self._last_number = 0
        for instant, key in entries:
            self.set(instant, key)

    def __len__(self) -> int:
        return len(self._by_number)

    def __contains__(self, key: object) -> bool:
        return key in self.numbers_by_key

    def set(self, instant: float, key: Any) -> None:
        """Set a timer. Raises: ValueError unless `instant` is finite."""
        if not math.isfinite(instant):
            raise ValueError(f"a timer cannot be set for {instant}")
        key_timers = self.numbers_by_key[key]
        if instant not in key_timers:
            self._last_number += 1
            key_timers[instant] = self._last_number
            self._by_number[self._last_number] = instant, key
            if self.table.touched is not None:
                self.table.touch((self._last_number,))
            heappush(self._heap, (instant, self._last_number))

    def put_back(self, instant: float, key: Any) -> None:
        """Set a timer again that `pop` has just returned, before the others of its instant."""
        others = []
        while self.next() <= instant:
            others.append(self.pop())
        for timer in ((instant, key), *others):
            self.set(*timer)

    def cancel(self, key: Any) -> None:
        """Cancel every timer of `key`."""
        for number in self.numbers_by_key.pop(key, {}).values():
            del self._by_number[number]
            if self.table.touched is not None:
                self.table.touch((number,))
        # A key that moves its timer with every item would fill the heap with cancelled entries.
        if len(self._heap) > 2 * len(self._by_number) + _TOLERATED_CANCELLED:
            self._heap = [(instant, number) for number, (instant, _) in self._by_number.items()]
            heapify(self._heap)

    def next(self) -> float:
        """Return the earliest instant; infinity if no timer is set."""
        while self._heap and self._heap[0][1] not in self._by_number:
            heappop(self._heap)
        return self._heap[0][0] if self._heap else math.inf

    def is_due(self, until: float) -> bool:
        """Return whether a timer is set for `until` or before. This is quicker than `next` while none is near."""
        if not self._heap or self._heap[0][0] > until:
            return False
        return self.next() <= until

    def pop(self) -> tuple[float, Any]:
        """Remove the earliest timer, and return its instant and key. Raises: IndexError if no timer is set."""
        while self._heap[0][1] not in self._by_number:  # it was cancelled
            heappop(self._heap)
        instant, number = heappop(self._heap)
        _, key = self._by_number.pop(number)
        if self.table.touched is not None:
            self.table.touch((number,))
        key_timers = self.numbers_by_key[key]
        del key_timers[instant]
        if not key_timers:
            del self.numbers_by_key[key]
        return instant, key

    def put_off(self, standstill: StandstillSpan) -> None:
        """Postpone the timers after a downtime or pause, so that the waiting items can still cancel them.

        This is only for timers whose instants are times of day. Those from `standstill.horizon` on need not move.
        """
        affected = []
        while self.next() < standstill.horizon:
            affected.append(self.pop())
        for instant, key in affected:
            later = standstill.put_off(instant)
            while later in self.numbers_by_key.get(key, ()):  # a key has only one timer for each instant
                later = math.nextafter(later, math.inf)
            self.set(later, key)

    def view(self, what: str, by: Literal["event time", "clock"]) -> TimerView:
        """Return the timers by key, for users who inspect the state. `what` and `by` label each of them."""
        return TimerView(self.numbers_by_key, lambda key_timers: (Due(what, instant, by) for instant in key_timers))

    def entries(self) -> list[tuple[float, Any]]:
        """Return all timers in the order in which they were set. `Timers(entries)` is an equal copy."""
        return list(self._by_number.values())


_MAX_SLEEP = 60.0
"""Seconds after which a waiting node checks the time of day again, at the latest, in case it has jumped."""


class WallTime:
    """The time of day, in seconds since 1970, for one node. It never goes back.

    Wakeups go by the monotonic clock, which stops while a laptop sleeps and does not notice when the machine's time is
    corrected. So each reading is compared with the time of day. If that is ahead, this time jumps to it. If it is
    behind, because the clock was set back, this time continues from where it was.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._offset = -math.inf
        """The time of day minus the monotonic clock. It only grows, and `now()` sets it for the first time."""
        self.now()

    def now(self) -> float:
        """Return the time of day."""
        clock = self._node.clock
        wall = clock.wall()  # first, so that the time between the two readings does not count as a jump
        now = clock.now()
        self._offset = max(self._offset, wall - now)
        return now + self._offset

    def at(self, now: float) -> float:
        """Convert `now`, a time of the monotonic clock, to a time of day. Return the present time if that is later."""
        return max(self.now(), now + self._offset)

    def wake_at(self, instant: float) -> None:
        """Wake the node at `instant`, or earlier to look at the clock again, because the time may jump."""
        clock = self._node.clock
        when = instant - self._offset
        if not isinstance(clock, VirtualClock):  # simulated time, as in `run_to_end()`, does not jump
            when = min(when, clock.now() + _MAX_SLEEP)
        self._node.wake_at(when)

    def continue_from(self, instant: float) -> None:
        """Jump to `instant`, which an earlier run had reached, unless the time is already later."""
        self._offset += max(0.0, instant - self.now())


class Alarm:
    """Wakes a node at the earliest time of day that it was set for. Setting it often does not pile up wakeups."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._time = WallTime(node)
        self._set_for = math.inf
        """The pending wakeup, by the monotonic clock; infinity if there is none."""

    def now(self) -> float:
        """Return the time of day."""
        return self._time.now()

    def set(self, instant: float) -> None:
        """Wake the node at `instant` or before. Set the alarm again after each wakeup."""
        clock = self._node.clock
        wait = max(0.0, instant - self.now())
        if not isinstance(clock, VirtualClock):
            wait = min(wait, _MAX_SLEEP)
        when = clock.now() + wait
        if when < self._set_for - TICK:
            self._set_for = when
            self._node.wake_at(when)

    def woken(self, now: float) -> float:
        """Note a wakeup of the node, and return the time of day up to which things are due."""
        if now + TICK >= self._set_for:
            self._set_for = math.inf
        return self._time.at(now) + TICK
