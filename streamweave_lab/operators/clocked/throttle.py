"""Throttle and Debounce: steps that go by the clock, so that the nodes after them are not flooded."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from heapq import heapify, heappop, heappush
from typing import Any

from streamweave_lab.durations import Duration, seconds_above_zero
from streamweave_lab.errors import HoldFullError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import Out, T
from streamweave_lab.operators.clocked.timers import TICK, WallTime
from streamweave_lab.operators.combining.holding import check_at_least_one, do_in_turns
from streamweave_lab.operators.contents.facts import Due, Fact, Held, Item, Parts
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.standstill import Standstill, WaitsForItems
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.values.copies import returns_copy
from streamweave_lab.showing import instant


class _ClockStep(Step[T, T], HasTables, Divisible, WithStateViews):
    """A step that goes by the run's clock. It saves times of day, because another process may continue from them."""

    def _set_rate(self, seconds: Duration, key: Callable[[T], Hashable] | Names | None) -> None:
        seconds = seconds_above_zero(self, "seconds", seconds)
        key = picker(self, "key", key)
        self._seconds, self._key = seconds, key or no_key

    def opened(self) -> None:
        """Start following the clock."""
        self._time = WallTime(self)
        self._key_table = KeyedTable({})

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return None if self._key is no_key else self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return what is kept for each key."""
        return self._key_table

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        return deal.dicts(states)


class Throttle(_ClockStep[T]):
    """Sends at most `items` items of each key in `seconds`, at once. The others leave by `excess`, or are dropped.

        sw.Throttle("calm", 100, seconds=1, key=lambda request: request.user)

    Without `key` there is one limit for all items. The seconds are of the run's clock, not of event time. They begin
    with the first item that is sent after the previous ones are over. An item on which `key` raises leaves by `error`.

    Raises: GraphError if `items` or `seconds` is out of range.
    """

    excess: Out[T]

    def __init__(
        self, name: str, items: int, seconds: Duration, *, key: Callable[[T], Hashable] | Names | None = None
    ) -> None:
        super().__init__(name)
        check_at_least_one(self, "items", items)
        self._set_rate(seconds, key)
        self._items = items

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        self._sent: dict[Any, tuple[float, int]] = self._key_table.values
        """When each key's current period began, and how many items were sent since."""
        self._clean_up_at = -math.inf

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the items that are within the limit."""
        now, times = self._time.now(), batch.times
        if now >= self._clean_up_at:
            going_on = {key: sent for key, sent in self._sent.items() if sent[0] + self._seconds > now}
            self._sent = self._key_table.keep_only(going_on)
            self._clean_up_at = now + self._seconds
        indexes: dict[str, list[int]] = {"out": [], "excess": []}
        for index, item in enumerate(batch.items):
            try:
                indexes["out" if self._may_send(self._key(item), now) else "excess"].append(index)
            except user_failure() as error:
                self.reject(item, error, times[index] if times else None)
        for name, chosen in indexes.items():
            self.send(name, [batch.items[i] for i in chosen], [times[i] for i in chosen] if times else None)

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._sent, lambda sent: Held(Parts(sent=Fact(sent[1]), since=Fact(instant(sent[0]))))),)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        return [Due("the period ends", self._sent[key][0] + self._seconds)] if key in self._sent else ()

    def _may_send(self, key: Any, now: float) -> bool:
        if type(key) in NOT_VALUES:
            check_value(self, "key", key)
        since, sent = self._sent.get(key, (-math.inf, 0))
        if since + self._seconds <= now + TICK:
            since, sent = now, 0
        if sent >= self._items:
            return False
        self._key_table.set(key, (since, sent + 1))
        return True

    def restore(self, state: Any) -> None:
        """Continue counting."""
        now = self._time.now()  # the clock may have been set back meanwhile, and a virtual one starts anew
        self._sent = {key: (min(since, now), sent) for key, (since, sent) in state.items()}
        self._key_table = KeyedTable(self._sent)


_Held = tuple[Any, float | None, float]
"""An item, its event time, and when it is due, both in seconds."""

_FEW = 64
"""How many outdated entries are always tolerated."""


class Debounce(_ClockStep[T], WaitsForItems):
    """Sends the last item of each key once `seconds` have passed without another, and drops those before it.

        sw.Debounce("settled", seconds=2, key=lambda change: change.setting)

    Without `key` there is one last item for the whole stream. The seconds are of the run's clock, not of event time.
    When the input ends, the held items are sent at once. They keep their event times, and hold the frontier back until
    they are sent.

    An item leaves by `error` if `key` raises, or if its key is new while `hold` keys are held.

    Raises: GraphError if `seconds` or `hold` is out of range.
    """

    cut_short_at_end = True

    def __init__(
        self, name: str, seconds: Duration, *, key: Callable[[T], Hashable] | Names | None = None, hold: int = 1_000_000
    ) -> None:
        super().__init__(name)
        self._set_rate(seconds, key)
        check_at_least_one(self, "hold", hold)
        self._hold = hold

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._held: dict[Any, _Held] = self._key_table.values
        self._due: deque[tuple[Any, _Held]] = deque()
        """Keys and their held items in the order in which they are due. Many entries may be outdated."""
        self._earliest = EarliestTime()
        self._wakeup_set = False
        self.holds = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Hold each item in the place of the one before, unless that one is due."""
        now = self._time.now()
        if self._held and self._next_due() <= now + TICK:  # the wakeup may come after this batch
            self.holds += len(batch.items)
            do_in_turns(self, self._sending_due(now + TICK, batch))
        else:
            self._take(batch, now)

    def _take(self, batch: Batch, now: float) -> None:
        due, times = now + self._seconds, batch.times
        held, in_order, touch = self._held, self._due, self._key_table.toucher()
        for index, item in enumerate(batch.items):
            time = times[index] if times else None
            try:
                key = self._key(item)
                before = held.pop(key, None)
                if before is not None:
                    self._earliest.remove(before[1])
                elif type(key) in NOT_VALUES:  # only a new key can be a coroutine
                    check_value(self, "key", key)
                elif len(held) >= self._hold:
                    raise HoldFullError(self.name, self._hold, "keys")
                # The dictionary is in the order in which items are due as well, because a snapshot is a copy of it.
                held[key] = entry = (item, time, due)
                if touch is not None:
                    touch(key)
                in_order.append((key, entry))
                self._earliest.add(time)
            except user_failure() as error:
                self.reject(item, error, time)
        self.holds = len(held)
        if len(in_order) > 2 * len(held) + _FEW:
            self._due = deque(held.items())
        self._set_wakeup()

    def _set_wakeup(self) -> None:
        if self._held and not self._wakeup_set:
            self._wakeup_set = True
            self._time.wake_at(self._next_due())

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._held, lambda held: Held(Item("in", held[0]))),)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        return [Due("the item is sent", self._held[key][2])] if key in self._held else ()

    def _next_due(self) -> float:
        """Return when the first held item is due, and remove the outdated entries before it."""
        held, in_order = self._held, self._due
        while in_order:
            key, entry = in_order[0]
            if held.get(key) is entry:
                return entry[2]
            in_order.popleft()
        return math.inf

    def woken(self, now: float) -> None:
        """Send the items that are due."""
        self._wakeup_set = False
        do_in_turns(self, self._sending_due(self._time.at(now) + TICK))

    def finished(self) -> None:
        """Send all held items."""
        do_in_turns(self, self._sending_due(math.inf))

    def _sending_due(self, until: float, next_batch: Batch | None = None) -> Iterator[None]:
        """Send the items due by `until`, one by one. Only then take the next batch, which may replace held items."""
        while self._held and self._next_due() <= until:
            key, (item, time, _) = self._due.popleft()
            self._key_table.remove(key)
            self._earliest.remove(time)
            self.holds -= 1
            items, times = self._emitted.setdefault("out", ([], []))
            items.append(item)
            times.append(time)
            yield
        if next_batch is not None:
            self._take(next_batch, self._time.now())
        else:
            self._set_wakeup()

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of a held item if that is before it."""
        return min(frontier, self._earliest.time)

    def _put_off(self, standstill: Standstill) -> None:
        latest = self._time.now() + self._seconds  # the items that come next must not be due earlier
        for key, (item, time, due) in [*self._held.items()]:
            if due < standstill.horizon:
                self._key_table.set(key, (item, time, min(standstill.put_off(due), latest)))
        self._due = deque(self._held.items())

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        by_due = sorted((entry for state in states for entry in state.items()), key=lambda entry: entry[1][2])
        return deal.dicts([dict(by_due)])

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        latest = self._time.now() + self._seconds  # the clock may have been set back, as in Throttle
        self._held = {key: (item, time, min(due, latest)) for key, (item, time, due) in state.items()}
        self._key_table, self._due = KeyedTable(self._held), deque(self._held.items())
        for _, time, _ in self._held.values():
            self._earliest.add(time)
        self.holds = len(self._held)
        self._set_wakeup()


class EarliestTime:
    """The earliest of many event times (seconds) that are added and removed. Items without a time do not count."""

    def __init__(self) -> None:
        self._times: dict[float, int] = {}
        """How many items have each time."""
        self._heap: list[float] = []
        """These times, and some that were removed."""

    def add(self, time: float | None) -> None:
        """Add the time of an item."""
        if time is not None:
            n = self._times.get(time, 0)
            self._times[time] = n + 1
            if not n:
                heappush(self._heap, time)

    def remove(self, time: float | None) -> None:
        """Remove the time of an item that was added."""
        if time is None:
            return
        if self._times[time] > 1:
            self._times[time] -= 1
            return
        del self._times[time]
        if len(self._heap) > 2 * len(self._times) + _FEW:  # an early time would keep all removed ones behind it
            self._heap = list(self._times)
            heapify(self._heap)

    @property
    def time(self) -> float:
        """The earliest time; infinity if there is none."""
        while self._heap and self._heap[0] not in self._times:
            heappop(self._heap)
        return self._heap[0] if self._heap else math.inf
