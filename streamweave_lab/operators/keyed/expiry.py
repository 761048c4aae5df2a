"""ExpiringNode, the base class of nodes with state by key, and their option `expire_after`, which forgets idle keys.

A subclass such as Reduce or Latest registers its dict with `_keep_by_key`, and reads keys through `_touching_keys`. To
"touch" a key is to note that it was used just now. With `expire_after`, an `IdleKeys` records these times (the "ages")
and sets an alarm, at which the keys that were idle for too long are deleted.

With `expire_by="event_time"`, an `EventExpiry` does that instead, and the node takes only rows. A subclass must:

1. Pass the argument on: `self._set_key_expiry(expire_after, expire_by)`.
2. Read keys through `self._touching_keys(key_of, batch.times)`, once for each item and in their order. Or call
   `self._use_key(key, time)`. Either may call `_drop_idle_key`, so read the key's state afterwards. Both raise
   NoEventTimeError for an item without a time. A node that sorts uses a key when the item's turn has come, with the
   plain time.
3. If its `advanced` does not call that of this class: end it with `self._expire_keys(frontier)`.

A snapshot is the dict itself, or with `expire_after` the pair `(dict, (expired count, [(key, last use), …], …))`. All
forms can be restored, so the options can change between runs. Keys without a fitting age count as just used.

A `KeyedTable` wraps a dict, and collects its changed keys in `touched`, so that a checkpoint can write only those. A
shard is a copy of the graph that handles some of the keys, and a `Deal` divides dicts and lists among shards by key.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import takewhile
from operator import itemgetter
from typing import Any, Literal, TypeVar, get_args

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import StateFacts
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.clocked.timers import Alarm
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.facts import Due, Held
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.restoring import used_up
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.event_expiry import REPORT_EVERY, EventExpiry, is_by_event_time
from streamweave_lab.operators.keyed.standstill import StandstillSpan, WaitsForItems
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable, StateTable

ExpireBy = Literal["clock", "event_time"]

V = TypeVar("V")


class ExpiringNode(Node, HasTables, Divisible, WithStateViews, WaitsForItems):
    """A node with a table of keys, which can forget idle keys. Without `expire_after` its items take no extra work."""

    expired_keys: int = 0
    """How many idle keys were forgotten because of `expire_after`."""

    _idle_key_seconds: float | None = None
    """The option `expire_after`, in seconds."""
    _key_expiry: IdleKeys | None = None
    """None unless the node is open, and its keys expire by the clock."""
    _expires_by_event_time = False
    _event_expiry: EventExpiry | None = None
    """None unless the node is open, and its keys expire by event time."""

    @property
    def _key_ages(self) -> IdleKeys | EventExpiry | None:
        return self._key_expiry or self._event_expiry

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        if self._idle_key_seconds is None:
            return
        if self._expires_by_event_time:
            self._event_expiry = EventExpiry(self, self._idle_key_seconds)
        else:
            self._key_expiry = IdleKeys(self, self._idle_key_seconds)

    def advanced(self, frontier: float) -> None:
        """Forget the keys that have been idle for too long in event time."""
        super().advanced(frontier)
        self._expire_keys(frontier)

    def _expire_keys(self, frontier: float) -> None:
        """Free the keys that no item can find any more. This waits for the work that the node has begun."""
        if self._event_expiry:
            do_in_turns(self, self._event_expiry.expiring(self.frontier_out(frontier)))

    def _fields_needed(self) -> frozenset[str] | str:
        """For subclasses that can take columns: ask for rows if a key may expire within a batch."""
        later_base: Any = super()
        return 'it has expire_by="event_time"' if self._expires_by_event_time else later_base._fields_needed()

    def woken(self, now: float) -> None:
        """Forget the keys that have been idle for too long."""
        if self._key_expiry:
            do_in_turns(self, self._key_expiry.expiring(now))

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Merge this node's copies on several shards into one to look at, with the sum of their `expired_keys`."""
        merged = super().gathered(parts)
        if self._idle_key_seconds is not None:
            merged.expired_keys = sum(part.expired_keys for part in parts)
        return merged

    def _put_off(self, standstill: StandstillSpan) -> None:
        """Postpone the expiry of keys, because the run was down or paused."""
        if self._key_expiry:
            self._key_expiry.put_off(standstill)

    def _set_key_expiry(self, expire_after: Duration | None, expire_by: ExpireBy = "clock") -> None:
        if expire_by not in get_args(ExpireBy):
            raise GraphError(f'{self!r}: expire_by must be "clock" or "event_time", not {expire_by!r}')
        if expire_by == "event_time":
            if expire_after is None:
                raise GraphError(f'{self!r}: expire_by= needs a duration too, such as expire_after="1h"')
            self._expires_by_event_time = True
        if expire_after is not None:
            expire_after = seconds_above_zero(self, "expire_after", expire_after)
        self._idle_key_seconds = expire_after

    def _keep_by_key(self, values: dict[Any, V], save: Callable[[V], Any] | None = None) -> dict[Any, V]:
        """Make `values` the node's table, and return them. `save` turns a value into plain data for a snapshot."""
        self._key_table = KeyedTable(values, save=save)
        return values

    def _state_tables(self) -> Sequence[StateTable]:
        return (self._key_table, self._key_ages.ages) if self._key_ages else (self._key_table,)

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._key_table.values, self._describe_stored),)

    def _describe_stored(self, stored: Any) -> Held:
        """Describe a value of the node's table, for users who inspect the state."""
        return Held(stored)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        return self._key_ages.timers_of(key) if self._key_ages else ()

    def _keeps_idle_key(self, key: Any) -> bool:
        """Return whether an idle key must stay for another period."""
        return False

    def _drop_idle_key(self, key: Any) -> bool:
        """Delete the state of a key, and return whether there was any."""
        return self._key_table.remove(key)

    def _use_key(self, key: Any, time: float | None) -> None:
        """Note that an item of this event time uses a key. By event time, first forget the key if it was idle."""
        if self._event_expiry:
            self._event_expiry.use(key, time)
        elif self._key_expiry:
            self._key_expiry.touch(key)

    def _touching_keys(
        self, key_of: Callable[[Any], Any], times: Sequence[float] | None = None
    ) -> Callable[[Any], Any]:
        """Return the key function for one batch with these event times. It does what `_use_key` does."""
        if self._event_expiry:
            return self._event_expiry.using(key_of, times)
        return self._key_expiry.touching(key_of) if self._key_expiry else key_of

    def _table_with_ages(self) -> Any:
        """Return a snapshot: the table itself, or with `expire_after` a pair of it and the ages."""
        return (self._key_table, self._key_ages.snapshot()) if self._key_ages else self._key_table

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute the snapshots of the old shards among the new ones.

        Ages survive only if all snapshots have them.
        """
        tables = deal.dicts(state[0] if isinstance(state, tuple) else state for state in states)
        if not all(isinstance(state, tuple) for state in states):
            return tables
        ages = dealt_ages([state[1] for state in states], deal)
        return {shard: (tables[shard], ages[shard]) for shard in deal.shards}

    def _load_key_ages(self, state: Any) -> dict[Any, Any]:
        """Restore the ages from either kind of snapshot, and return its dictionary."""
        has_ages = isinstance(state, tuple)
        by_key: dict[Any, Any] = state[0] if has_ages else state
        if self._key_ages:
            self._key_ages.restore(state[1] if has_ages else None, by_key)
        return by_key


def keyed_state(node: ExpiringNode, *, gathers: bool = True, within: float | None = None) -> StateFacts:
    """Return the facts of a node's table. `gathers` says whether it gains keys that only `expire_after` removes.

    `within` are the seconds after which it forgets a key anyway.
    """
    is_for_ever = gathers and node._idle_key_seconds is None
    keeps_for = min(filter(None, (within, node._idle_key_seconds)), default=0.0)
    return StateFacts(lambda: len(node._key_table), "key", "give it expire_after=" if is_for_ever else None, keeps_for)


class IdleKeys:
    """The time of day at which each key of a node was last used, the oldest first."""

    def __init__(self, node: ExpiringNode, seconds: float) -> None:
        self._node = node
        self._seconds = seconds
        self.alarm = Alarm(node)
        self._last_used: OrderedDict[Any, float] = OrderedDict()
        self.ages = KeyedTable(self._last_used, form="items")
        """Wraps `_last_used` for checkpoints. In a snapshot it becomes a list of (key, last use)."""
        self._next_report_at = -math.inf
        self._reported_count = 0
        """The number of expired keys in the last event."""
        node.expired_keys = 0

    def begin_touching(self) -> float:
        """Return the time for the next calls of `touch`. First stop tracking changes if there are too many."""
        if self.ages.touched is not None:
            self.ages.still_touched()
        return self.alarm.now()

    def touch(self, key: Any, now: float | None = None) -> None:
        """Note that a key is in use."""
        now = self.begin_touching() if now is None else now
        if not self._last_used:
            self.alarm.set(now + self._seconds)
        self._last_used[key] = now
        self._last_used.move_to_end(key)
        if self.ages.touched is not None:
            self.ages.touched.add(key)

    def touching(self, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return `key_of`, changed so that it touches each key with the present time."""
        now = self.begin_touching()

        def touched_key(item: Any) -> Any:
            key = key_of(item)
            self.touch(key, now)
            return key

        return touched_key

    def timers_of(self, key: Any) -> list[Due]:
        """Return when a key will expire unless it is used again, for users who inspect the state."""
        return [Due("expires", self._last_used[key] + self._seconds)] if key in self._last_used else []

    def expiring(self, now: float) -> Iterator[None]:
        """Forget the idle keys, and report their number. Yield after each key, so that other nodes get a turn."""
        node = self._node
        time_of_day = self.alarm.woken(now)  # `now` is by the monotonic clock
        for _ in range(len(self._last_used)):  # bounded, because the node may keep a key by touching it again
            key, used_at = next(iter(self._last_used.items()))
            if used_at + self._seconds > time_of_day:
                break
            self.ages.remove(key)
            if node._keeps_idle_key(key):
                self.touch(key)
            elif node._drop_idle_key(key):
                node.expired_keys += 1
            yield
        self._set_alarm()
        if node.expired_keys > self._reported_count:
            self._report(time_of_day)

    def _report(self, time_of_day: float) -> None:
        """Log how many keys have expired, or set the alarm to do so later if the last event is too recent."""
        if time_of_day < self._next_report_at:
            self.alarm.set(self._next_report_at)
            return
        node = self._node
        self._reported_count = node.expired_keys
        self._next_report_at = time_of_day + REPORT_EVERY
        message = f"{node.name} forgot keys that were idle for {self._seconds:g} s: {self._reported_count:,} so far"
        node.tell("node.keys_expired", message)

    def put_off(self, standstill: StandstillSpan) -> None:
        """Postpone the keys that would expire before the items from a downtime or pause have had time to arrive."""
        seconds = self._seconds
        # Deadlines from `standstill.horizon` on can stay, and `standstill.put_off` gives an earlier one its new time.
        safe_from = standstill.horizon - seconds  # a key that was used since then expires late enough
        at_risk = [*takewhile(lambda entry: entry[1] < safe_from, self._last_used.items())]
        now = self.alarm.now()
        for key, used_at in at_risk:
            expires_at = standstill.put_off(used_at + seconds)
            self._last_used[key] = min(expires_at - seconds, now)
        self.ages.touch(key for key, _ in at_risk)

    def snapshot(self) -> Any:
        """Return how many keys have expired, and when the others were last used."""
        return self._node.expired_keys, self.ages

    def restore(self, state: Any, keys: Iterable[Any]) -> None:
        """Continue from a snapshot. Those of `keys` that it lacks, as after a migration, count as used now."""
        now = self.alarm.now()
        if is_by_event_time(state):
            state = (state[0], ())
        self._reported_count, ages = state or (0, ())
        self._node.expired_keys = self._reported_count
        # Free all pairs before the table grows, or it is scattered over their memory and keeps that in use.
        times = [min(at, now) for _, at in ages]  # the clock may have been set back
        aged_keys = [key for key, _ in used_up(ages)]
        self._last_used = OrderedDict(zip(used_up(aged_keys), used_up(times), strict=True))
        self._last_used.update([(key, now) for key in keys if key not in self._last_used])
        self.ages = KeyedTable(self._last_used, form="items")
        self._set_alarm()

    def _set_alarm(self) -> None:
        if self._last_used:
            self.alarm.set(next(iter(self._last_used.values())) + self._seconds)


def dealt_ages(snapshots: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Redistribute the snapshots of ages by key. The first shard gets the whole count of expired keys."""
    expired_counts = deal.to_first(sum(each[0] for each in snapshots), 0)
    if all(map(is_by_event_time, snapshots)):
        ages = deal.lists((each[1] for each in snapshots), itemgetter(0))
        watermark = min(each[2] for each in snapshots)
        return {shard: (expired_counts[shard], ages[shard], watermark) for shard in deal.shards}
    ages = deal.lists((each[1] for each in snapshots if not is_by_event_time(each)), itemgetter(0))
    return {shard: (expired_counts[shard], sorted(ages[shard], key=itemgetter(1))) for shard in deal.shards}
