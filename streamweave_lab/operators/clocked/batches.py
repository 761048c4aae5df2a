"""Batches: gathers items into lists, by their number and by the clock.

Each key has at most one open list. The lists are kept in the order in which they began, so the first one is always the
next that is due, and one alarm is enough.

The base class `WaitingStep` provides that `_alarm`, `holds` (the number of waiting items) and `_earliest`, which keeps
the frontier (the event time that later nodes take as complete) behind the waiting lists. `_key_table` wraps the lists,
and is told of each changed key ("touch"), so that a checkpoint can write only those.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, with_times
from streamweave_lab.graph.port import T
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.clocked.delay import WaitingStep
from streamweave_lab.operators.combining.holding import check_at_least_one, do_in_turns
from streamweave_lab.operators.contents.facts import Due, Held, Items
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable
from streamweave_lab.operators.reduce import no_key

_OpenList = tuple[float, list[Any], list[float]]
"""The time of day at which a list began, its items, and the event times of those that have one."""


class Batches(WaitingStep[T, list[T]], HasTables, Divisible, WithStateViews):
    """Sends the items of each key as a list, once there are `items` of them or the first has waited `seconds`.

        sw.Batches("pairs", items=2, seconds=5)  # 1, 2, 3 → [1, 2], [3]

    Give `items`, `seconds` or both. The seconds are of the run's clock. Without `key` all items are gathered together.
    A list has the latest event time of its items, and holds the frontier back until it is sent. When `hold` items of
    all keys wait, the oldest list is sent early. When the input ends, all lists are sent at once. An item on which
    `key` raises leaves by `error`.

    Checkpoints save the waiting items. Later windows wait for them, so give `seconds` if a list may stay incomplete.
    A drain sends incomplete lists at once.

    Raises: GraphError without `items` and `seconds`, or if one of them or `hold` is out of range.
    """

    cut_short_at_end = True  # a drain sends incomplete lists, of which deployments warn

    def __init__(
        self,
        name: str,
        items: int | None = None,
        seconds: Duration | None = None,
        *,
        key: Callable[[T], Hashable] | Names | None = None,
        hold: int = 1_000_000,
    ) -> None:
        super().__init__(name, hold)
        if items is None and seconds is None:
            raise GraphError(f"{self!r} needs to know when a list is complete; give it items=, seconds= or both")
        if items is not None:
            check_at_least_one(self, "items", items)
            if items > hold:
                raise GraphError(f"{self!r}: {items} items do not fit into hold={hold}; give it a larger hold=")
        if seconds is not None:
            seconds = seconds_above_zero(self, "seconds", seconds)
        self._key = picker(self, "key", key)
        self._items = items or hold
        self._seconds = seconds or math.inf
        self._list_size = items if key is None else None

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self._key, Use.KEY),),
            sends="groups",
            lineage="kept items",
            by_arrival=self._seconds == math.inf,  # otherwise the clock decides anyway
            waits_for="clock",
            postpones=True,
            owed=lambda input_ends: len(self._open) if input_ends and self.holds else 0,
            state=StateFacts(lambda: self.holds, "item"),
        )

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._open: OrderedDict[Any, _OpenList] = OrderedDict()
        """The open list of each key, the oldest first."""
        self._key_table = KeyedTable(self._open, "rows")  # saved as a list of (key, began, items, times)

    def accepts(self, port: str) -> bool:
        """Always accept items: a full node sends a list early. Waiting for room could last for ever."""
        return True

    def on_batch(self, port: str, batch: Batch) -> None:
        """Add each item to the list of its key, and send the lists that are complete."""
        now = self._alarm.now()
        key_of = self._key or no_key
        lists = self._open
        stay = self._stay
        touch = self._key_table.toucher()  # None while checkpoints save all keys
        for item, time in with_times(self, batch.items, batch.times):
            try:
                key = key_of(item)
                if key not in lists:
                    check_key(key)
                    lists[key] = (now, [], [])
                    self._stays[key] = stay  # the latency of a list is that of its first item
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            if touch is not None:
                touch(key)
            _, items, times = lists[key]
            items.append(item)
            self.holds += 1
            if time is not None:
                if not times:  # any one time holds the frontier back enough, since the list is sent with its latest
                    self._earliest.add(time)
                times.append(time)
            if len(items) >= self._items:
                self._send_list(key)
            elif self.holds >= self._hold:
                oldest_key = next(iter(lists))
                self._send_list(oldest_key)
        self._set_alarm()

    def woken(self, now: float) -> None:
        """Send the lists that are due."""
        do_in_turns(self, self._sending(self._alarm.woken(now)))

    def finished(self) -> None:
        """Send all lists."""
        do_in_turns(self, self._sending(math.inf))

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the lists that are not complete. Callers get plain rows in the place of the table."""
        return self._key_table

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute the saved lists by key among shards (copies of the graph), each shard's oldest first."""
        by_shard = deal.lists(states, key_of=itemgetter(0))
        return {shard: sorted(rows, key=itemgetter(1)) for shard, rows in by_shard.items()}

    def restore(self, state: Any) -> None:
        """Continue with these lists."""
        now = self._alarm.now()  # the clock may have been set back
        for key, began, items, times in state:
            self._open[key] = (min(began, now), items[:], times[:])
            self._earliest.add(times[0] if times else None)
            self.holds += len(items)
        self._set_alarm()

    def _next_due(self) -> float:
        """Return the time of day at which the oldest list is due."""
        began, _, _ = next(iter(self._open.values()))
        return began + self._seconds

    def _set_alarm(self) -> None:
        if self._open and self._seconds < math.inf:
            self._alarm.set(self._next_due())

    def _sending(self, until: float) -> Iterator[None]:
        """Send the lists that are due by `until`. Yield after each, so that other nodes get a turn."""
        while self._open and self._next_due() <= until:
            self._send_list(next(iter(self._open)))
            yield
        self._set_alarm()

    def _state_views(self) -> Iterable[StateView]:
        """Return the open lists, for users who inspect the state."""
        return (StateView(self._open, _describe_list),)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        """Return when the list of a key is due, for users who inspect the state."""
        if key not in self._open or self._seconds == math.inf:
            return ()
        began, _, _ = self._open[key]
        return [Due("the list is sent", began + self._seconds)]

    def _send_list(self, key: Any) -> None:
        _, items, times = self._open[key]
        self._key_table.remove(key)
        self._earliest.remove(times[0] if times else None)
        self.holds -= len(items)
        self._stay = self._stays.pop(key, None)
        self._put_out(items, float(max(times)) if times else None)  # emits with exactly this event time


def _describe_list(open_list: _OpenList) -> Held:
    _, items, _ = open_list
    return Held(Items("in", items), items=len(items))
