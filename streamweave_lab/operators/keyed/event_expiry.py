"""EventExpiry: forgets the idle keys of a node by event time, for `expire_by="event_time"`.

An item *uses* its key at its event time. If it is behind the watermark, it does so at that watermark. A key's
*deadline* is `expire_after` seconds after its newest use. The key is forgotten by whichever comes first:

- an item that uses it at or after the deadline, just before that item is processed;
- the watermark, when it reaches the deadline. Any later item would have the same effect, so this only frees memory.

So it does not matter when watermarks come. A late item carries the one before it in its time (see `BehindTime`).

When the input ends, its watermark moves to its newest event time. The keys with later deadlines stay.

A snapshot is `(expired count, [(key, newest use), …], watermark)`. The third entry tells it from one by the clock.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import heappop, heappush, heapreplace
from itertools import count
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import NoEventTimeError
from streamweave_lab.graph.batch import BehindTime
from streamweave_lab.graph.items.stopping import stopper_of
from streamweave_lab.operators.contents.facts import Due
from streamweave_lab.operators.deep_copies.restoring import used_up
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.keyed.table import KeyedTable

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.expiry import ExpiringNode

REPORT_EVERY = 60.0
"""The least seconds between two `node.keys_expired` events of a node."""
_ROUNDING = 0.001
"""Seconds. Only this near to a deadline is the slow, exact sum needed."""


class EventExpiry:
    """The event time at which each key of a node was last used."""

    def __init__(self, node: ExpiringNode, seconds: float) -> None:
        self._node = node
        self._seconds = seconds
        self.ages = KeyedTable({}, form="items")
        self._deadlines: list[tuple[float, int, Any]] = []
        """A heap with one (deadline, number, key) for each key. An outdated deadline is corrected at the top."""
        self._numbers = count()
        self.watermark = -inf
        self._undated: list[Any] = []
        """Restored keys without an age. They count as used at the first event time that the node hears of."""
        self._next_report_at = -inf
        self._reported_count = node.expired_keys = 0
        self._has_warned = False

    def use(self, key: Any, time: float | None) -> None:
        """Forget a key if it was idle until `time`, and note its use. Raises: NoEventTimeError."""
        if type(time) is BehindTime:
            if time.watermark > self.watermark:
                self.watermark = time.watermark
            time = time.plain
        elif time is None:
            raise NoEventTimeError(self._node.name, 'or leave out expire_by="event_time"')
        if self._undated:
            self._date_keys(max(time, self.watermark))
        if time < self.watermark:
            self._note_late(key, time)
            time = self.watermark
        used_at = self.ages.values.get(key)
        if used_at is None:
            self._add(key, time)
        elif time > used_at:
            if time - used_at > self._seconds - _ROUNDING and self.deadline_of(key) <= time:
                self._forget(key)
                if stopper_of(self._node).has_stopped and self._node._keeps_idle_key(key):
                    return  # it expires in the run that continues
            self.ages.set(key, time)

    def using(self, key_of: Callable[[Any], Any], times: Sequence[float] | None) -> Callable[[Any], Any]:
        """Return `key_of`, changed so that each call uses its key at the next of `times`."""
        remaining = iter(times or ())

        def used_key(item: Any) -> Any:
            time = next(remaining, None)  # first, because `key_of` may raise
            key = key_of(item)
            self.use(key, time)
            return key

        return used_key

    def deadline_of(self, key: Any) -> float:
        """Return the event time at which a key expires unless it is used again."""
        return plus(self.ages.values[key], self._seconds)

    def timers_of(self, key: Any) -> list[Due]:
        """Return the deadline of a key, for users who inspect the state."""
        return [Due("expires", self.deadline_of(key), "event time")] if key in self.ages.values else []

    def expiring(self, watermark: float) -> Iterator[None]:
        """Forget the keys whose deadlines the watermark has reached, the earliest first. Yield after each."""
        if stopper_of(self._node).has_stopped or not -inf < watermark < inf:  # infinity expires nothing
            return
        if self._undated:
            self._date_keys(watermark)
        self.watermark = max(self.watermark, watermark)
        deadlines = self._deadlines
        while deadlines and deadlines[0][0] <= watermark:
            noted, number, key = deadlines[0]
            if (deadline := self.deadline_of(key)) > noted:
                heapreplace(deadlines, (deadline, number, key))
            elif self._forget(key):
                heappop(deadlines)
                self.ages.remove(key)
            elif stopper_of(self._node).has_stopped:
                return
            else:  # the node keeps it for as many further periods as begin by the watermark
                self.ages.set(key, plus(deadline, (watermark - deadline) // self._seconds * self._seconds))
            yield
        if self._node.expired_keys > self._reported_count:
            self._report()

    def make_room(self, time: float | None = None) -> None:
        """Forget at once what is due by the present item's watermark, or by `time` in a node that sorts."""
        deque(self.expiring(self.watermark if time is None else time), maxlen=0)

    def snapshot(self) -> Any:
        """Return how many keys have expired, when the others were last used, and the watermark."""
        return self._node.expired_keys, self.ages, self.watermark

    def restore(self, state: Any, keys: Iterable[Any]) -> None:
        """Continue from a snapshot, which may be None or by the clock. `keys` are those that have state."""
        self._reported_count = self._node.expired_keys = state[0] if state else 0
        if is_by_event_time(state):
            _, ages, self.watermark = state
            for key, used_at in dict(used_up(ages)).items():
                self._add(key, used_at)
        self._undated = [key for key in dict.fromkeys(keys) if key not in self.ages.values]

    def _add(self, key: Any, time: float) -> None:
        self.ages.set(key, time)
        heappush(self._deadlines, (self.deadline_of(key), next(self._numbers), key))

    def _date_keys(self, time: float) -> None:
        for key in self._undated:
            self._add(key, time)
        self._undated = []

    def _forget(self, key: Any) -> bool:
        """Have the node delete the state of a key. Return False if it keeps the key, or has stopped at it."""
        node = self._node
        if node._keeps_idle_key(key):
            return False
        node.expired_keys += node._drop_idle_key(key)
        return not stopper_of(node).has_stopped

    def _note_late(self, key: Any, time: float) -> None:
        """Warn once of a late item whose key the watermark may have taken, or that is late by a whole period."""
        if self._has_warned:
            return
        node, late_by = self._node, self.watermark - time
        is_forgotten = self.deadline_of(key) <= self.watermark if key in self.ages.values else node.expired_keys > 0
        if is_forgotten or late_by >= self._seconds:
            self._has_warned = True
            message = (
                f"{node.name}: an item came {late_by:g} s behind the watermark, so expire_after= went by the watermark "
                f"and not by its event time; sort the input by time, or give the source a lag= that covers the disorder"
            )
            node.tell("data.out_of_order", message, "warning")

    def _report(self) -> None:
        node = self._node
        if (now := node.clock.now()) >= self._next_report_at:
            self._next_report_at = now + REPORT_EVERY
            self._reported_count = node.expired_keys
            message = f"{node.name} forgot keys that were idle for {self._seconds:g} s of event time"
            node.tell("node.keys_expired", f"{message}: {node.expired_keys:,} so far")


def is_by_event_time(ages: Any) -> bool:
    """Return whether this snapshot of ages, which may be None, is that of an EventExpiry."""
    return ages is not None and len(ages) == 3
