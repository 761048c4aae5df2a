"""Throttle and Debounce: steps that go by the clock, so that the nodes after them are not flooded.

Both keep one small tuple for each key. `_key_table` wraps that dict and is told of each changed key ("touch"), so that
a checkpoint can write only those. Times are times of day, compared with the rounding tolerance `TICK`. The frontier is
the event time that later nodes take as complete.

Two kinds of hooks serve others: `_state_views` and `_timers_of` describe the state to users who inspect it, and
`_dealt` redistributes snapshots by key when a run resumes on another number of shards (copies of the graph).

`NOT_VALUES` are the types of coroutines and generators, which a key function may return by mistake. `check_value`
raises for them. `reject` sends an item by the port `error`.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from streamweave_lab.errors import HoldFullError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Bound, Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import Out, T
from streamweave_lab.graph.values.node_warnings import CURRENT_RUN, warn_once
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.showing import instant
from streamweave_lab.operators.clocked.earliest_time import EarliestTime
from streamweave_lab.operators.clocked.timers import WallTime
from streamweave_lab.operators.combining.holding import check_at_least_one, do_in_turns
from streamweave_lab.operators.contents.facts import Due, Fact, Held, Item, Parts
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.standstill import StandstillSpan, WaitsForItems
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable
from streamweave_lab.operators.reduce import no_key

_FEWER_KEYS = "give it a larger hold=, or fewer seconds"


class _ClockStep(Step[T, T], HasTables, Divisible, WithStateViews):
    """A step that goes by the run's clock. It saves times of day, because another process may continue from them."""

    def _set_rate(self, seconds: Duration, key: Callable[[T], Hashable] | Names | None) -> None:
        self._seconds = seconds_above_zero(self, "seconds", seconds)
        key = picker(self, "key", key)
        self._key = key or no_key  # `no_key` gives all items the same key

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

    Without `key` there is one limit for all items. The seconds are of the run's clock, not of event time. A period of
    `seconds` begins with the first item after the previous period. An item on which `key` raises leaves by `error`.

    The run warns when it first drops an item; connect `excess`, such as to a `Count`, if that is meant. To make items
    wait for a rate-limited service instead, use `sw.Call(..., rate="300/min")`.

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

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self.key_for("in"), Use.KEY),),
            sends="items",
            multiplies=False,
            lineage="item",
            limits_rate=True,
            state=StateFacts(lambda: len(self._sent), "key"),
        )

    def _tunable_arguments(self) -> dict[str, float | None]:
        return {name[1:]: value for name, value in self._plain_arguments("_items", "_seconds").items()}

    def _tune(self, changes: Mapping[str, Any]) -> None:
        """Take another rate. It also holds for the periods that have begun, with the items that they have sent."""
        self._items = changes.get("items", self._items)
        self._seconds = changes.get("seconds", self._seconds)
        self._clean_up_at = -math.inf

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        self._sent: dict[Any, tuple[float, int]] = self._key_table.values
        """When each key's current period began, and how many items were sent since."""
        self._clean_up_at = -math.inf
        """The time of day at which to delete the keys whose period is over."""
        self._has_had_excess = False

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the items that are within the limit."""
        now = self._time.now()
        times = batch.times
        if now >= self._clean_up_at:
            current = {key: period for key, period in self._sent.items() if period[0] + self._seconds > now}
            self._sent = self._key_table.keep_only(current)
            self._clean_up_at = now + self._seconds
        indexes_by_port: dict[str, list[int]] = {"out": [], "excess": []}
        for index, item in enumerate(each_item(self, batch.items, times)):
            try:
                output = "out" if self._may_send(self._key(item), now) else "excess"
                indexes_by_port[output].append(index)
            except item_failure() as error:
                self.reject(item, error, times[index] if times else None)
        for output, indexes in indexes_by_port.items():
            items = [batch.items[index] for index in indexes]
            self.send(output, items, [times[index] for index in indexes] if times else None)
        if indexes_by_port["excess"] and not self._has_had_excess:
            self._has_had_excess = True
            self._warn_if_excess_is_dropped()

    def _warn_if_excess_is_dropped(self) -> None:
        edges = CURRENT_RUN.run.graph.edges if CURRENT_RUN.run else ()
        if not any((edge.source.node.name, edge.source.name) == (self.name, "excess") for edge in edges):
            warn_once(
                "data.excess_dropped",
                f"a Throttle drops the items above its rate; if that is meant, connect {self.name}.excess, such as to "
                f'a sw.Count. To make them wait instead, call your service with sw.Call(..., rate="300/min")',
            )

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._sent, _describe_period),)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        if key not in self._sent:
            return ()
        since, _ = self._sent[key]
        return [Due("the period ends", since + self._seconds)]

    def _may_send(self, key: Any, now: float) -> bool:
        """Return whether this key is still within its limit, and if so count one more item for it."""
        if type(key) in NOT_VALUES:
            check_value(self, "key", key)
        since, sent = self._sent.get(key, (-math.inf, 0))
        if since + self._seconds <= now + TICK:
            since = now
            sent = 0
        if sent >= self._items:
            return False
        self._key_table.set(key, (since, sent + 1))
        return True

    def restore(self, state: Any) -> None:
        """Continue counting."""
        now = self._time.now()  # the clock may have been set back meanwhile, and a virtual one starts anew
        self._sent = {key: (min(since, now), sent) for key, (since, sent) in state.items()}
        self._key_table = KeyedTable(self._sent)


def _describe_period(period: tuple[float, int]) -> Held:
    since, sent = period
    return Held(Parts(sent=Fact(sent), since=Fact(instant(since))))


_HeldItem = tuple[Any, float | None, float]
"""An item, its event time, and the time of day at which it is due."""

_TOLERATED_OUTDATED = 64
"""How many replaced items the queue of a Debounce may always contain."""


class Debounce(_ClockStep[T], WaitsForItems):
    """Sends the last item of each key once `seconds` have passed without another, and drops those before it.

        sw.Debounce("settled", seconds=2, key=lambda change: change.setting)

    Without `key` there is one last item for the whole stream. The seconds are of the run's clock, not of event time.
    When the input ends, the held items are sent at once. They keep their event times, and hold the frontier back until
    they are sent.

    An item leaves by `error` if `key` raises, or if its key is new while `hold` keys are held.

    Raises: GraphError if `seconds` or `hold` is out of range.
    """

    cut_short_at_end = True  # tells the engine that the end of the input makes this node send early

    def __init__(
        self, name: str, seconds: Duration, *, key: Callable[[T], Hashable] | Names | None = None, hold: int = 1_000_000
    ) -> None:
        super().__init__(name)
        self._set_rate(seconds, key)
        check_at_least_one(self, "hold", hold)
        self._hold = hold

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self.key_for("in"), Use.KEY),),
            sends="items",
            multiplies=False,
            drops="replaced it by a later item",
            by_arrival=True,
            lineage="kept items",
            waits_for="clock",
            state=StateFacts(lambda: len(self._held), "key"),
            limits=lambda: [Bound(len(self._held), self._hold, "key", _FEWER_KEYS)],
        )

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._held: dict[Any, _HeldItem] = self._key_table.values
        """The last item of each key."""
        self._due: deque[tuple[Any, _HeldItem]] = deque()
        """A queue of keys and their items, in the order in which they are due.

        Replaced items stay until they are skipped.
        """
        self._earliest = EarliestTime()
        """Knows the earliest event time of the held items."""
        self._wakeup_set = False
        self.holds = 0  # how many items wait in this node, for the run's status

    def on_batch(self, port: str, batch: Batch) -> None:
        """Hold each item in the place of the one before, unless that one is due."""
        now = self._time.now()
        if self._held and self._next_due() <= now + TICK:  # the wakeup may come after this batch
            self.holds += len(batch.items)  # the batch waits while the due items are sent
            do_in_turns(self, self._sending_due(now + TICK, batch))
        else:
            self._take(batch, now)

    def _take(self, batch: Batch, now: float) -> None:
        """Make each item the held one of its key, due `seconds` after `now`."""
        due = now + self._seconds
        held = self._held
        queue = self._due
        touch = self._key_table.toucher()  # None if no checkpoint tracks changes
        for item, time in with_times(self, batch.items, batch.times):
            try:
                key = self._key(item)
                replaced = held.pop(key, None)
                if replaced is not None:
                    _, replaced_time, _ = replaced
                    self._earliest.remove(replaced_time)
                elif type(key) in NOT_VALUES:  # a held key has passed this check already
                    check_value(self, "key", key)
                elif len(held) >= self._hold:
                    raise HoldFullError(self.name, self._hold, "keys", _FEWER_KEYS)
                # The key was popped and is now added last. So the dict is in due order too, and the queue can be
                # rebuilt from it, as after a restore.
                held[key] = entry = (item, time, due)
                if touch is not None:
                    touch(key)
                queue.append((key, entry))
                self._earliest.add(time)
            except item_failure() as error:
                self.reject(item, error, time)
        self.holds = len(held)
        if len(queue) > 2 * len(held) + _TOLERATED_OUTDATED:
            self._due = deque(held.items())
        self._set_wakeup()

    def _set_wakeup(self) -> None:
        if self._held and not self._wakeup_set:
            self._wakeup_set = True
            self._time.wake_at(self._next_due())

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._held, lambda held: Held(Item("in", held[0]))),)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        if key not in self._held:
            return ()
        _, _, due = self._held[key]
        return [Due("the item is sent", due)]

    def _next_due(self) -> float:
        """Return when the first held item is due, and remove the outdated entries before it."""
        held, queue = self._held, self._due
        while queue:
            key, entry = queue[0]
            if held.get(key) is entry:
                _, _, due = entry
                return due
            queue.popleft()
        return math.inf

    def woken(self, now: float) -> None:
        """Send the items that are due."""
        self._wakeup_set = False
        do_in_turns(self, self._sending_due(self._time.at(now) + TICK))

    def finished(self) -> None:
        """Send all held items."""
        do_in_turns(self, self._sending_due(math.inf))

    def _sending_due(self, until: float, next_batch: Batch | None = None) -> Iterator[None]:
        """Send the items due by `until`, one by one. Only then take the next batch, which may replace held items.

        `do_in_turns` drives this generator, and may let other nodes run at each `yield`.
        """
        while self._held and self._next_due() <= until:
            key, (item, time, _) = self._due.popleft()
            self._key_table.remove(key)
            self._earliest.remove(time)
            self.holds -= 1
            items, times = self._emitted.setdefault("out", ([], []))  # the buffer that the engine sends as a batch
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

    def _put_off(self, standstill: StandstillSpan) -> None:
        """Postpone the held items after a downtime or pause, because newer items of their keys may be waiting."""
        latest = self._time.now() + self._seconds  # the items that come next must not be due earlier
        for key, (item, time, due) in [*self._held.items()]:
            if due < standstill.horizon:  # later deadlines leave enough time anyway
                self._key_table.set(key, (item, time, min(standstill.put_off(due), latest)))
        self._due = deque(self._held.items())

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        entries = [entry for state in states for entry in state.items()]
        entries.sort(key=lambda entry: entry[1][2])  # each is (key, (item, event time, due))
        return deal.dicts([dict(entries)])

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        latest = self._time.now() + self._seconds  # the clock may have been set back, as in Throttle
        self._held = {key: (item, time, min(due, latest)) for key, (item, time, due) in state.items()}
        self._key_table = KeyedTable(self._held)
        self._due = deque(self._held.items())
        for _, time, _ in self._held.values():
            self._earliest.add(time)
        self.holds = len(self._held)
        self._set_wakeup()
