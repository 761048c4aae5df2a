"""Forget the state of keys that have had no item for a while: the option `expire_after` of keyed nodes."""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import takewhile
from operator import itemgetter
from typing import Any, TypeVar

from streamweave_lab.durations import Duration, seconds_above_zero
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.clocked.timers import Alarm
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.facts import Due, Held
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.standstill import Standstill, WaitsForItems
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable, Table

_TELL_EVERY = 60.0


V = TypeVar("V")


class ExpiringNode(Node, HasTables, Divisible, WithStateViews, WaitsForItems):
    """A node with a table of keys, which can forget idle keys. Without `expire_after` its items take no extra work."""

    expired_keys: int = 0
    """How many idle keys were forgotten because of `expire_after`."""

    _idle_key_seconds: float | None = None
    _key_expiry: IdleKeys | None = None

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        if self._idle_key_seconds is not None:
            self._key_expiry = IdleKeys(self, self._idle_key_seconds)

    def woken(self, now: float) -> None:
        """Forget the keys that have been idle for too long."""
        if self._key_expiry:
            do_in_turns(self, self._key_expiry.expiring(now))

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node with the count of several shards."""
        whole = super().gathered(parts)
        if self._idle_key_seconds is not None:
            whole.expired_keys = sum(part.expired_keys for part in parts)
        return whole

    def _put_off(self, standstill: Standstill) -> None:
        if self._key_expiry:
            self._key_expiry.put_off(standstill)

    def _set_key_expiry(self, expire_after: Duration | None) -> None:
        if expire_after is not None:
            expire_after = seconds_above_zero(self, "expire_after", expire_after)
        self._idle_key_seconds = expire_after

    def _keep_by_key(self, values: dict[Any, V], save: Callable[[V], Any] | None = None) -> dict[Any, V]:
        """Make `values` the node's table, and return them."""
        self._key_table = KeyedTable(values, save=save)
        return values

    def _state_tables(self) -> Sequence[Table]:
        return (self._key_table, self._key_expiry.ages) if self._key_expiry else (self._key_table,)

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._key_table.values, self._describe_stored),)

    def _describe_stored(self, stored: Any) -> Held:
        """Say what a value of the node's table means."""
        return Held(stored)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        return self._key_expiry.timers_of(key) if self._key_expiry else ()

    def _drop_idle_key(self, key: Any) -> bool:
        """Delete the state of a key, and return whether there was any."""
        return self._key_table.remove(key)

    def _touching_keys(self, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return the key function for one batch. It notes that each key is in use."""
        return self._key_expiry.touching(key_of) if self._key_expiry else key_of

    def _table_with_ages(self) -> Any:
        """Return a snapshot: the table itself, or with `expire_after` a pair of it and the ages."""
        return (self._key_table, self._key_expiry.snapshot()) if self._key_expiry else self._key_table

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Deal out snapshots as `_table_with_ages` returns them."""
        dealt = deal.dicts(state[0] if isinstance(state, tuple) else state for state in states)
        if not all(isinstance(state, tuple) for state in states):
            return dealt
        ages = dealt_ages([state[1] for state in states], deal)
        return {shard: (dealt[shard], ages[shard]) for shard in deal.shards}

    def _load_key_ages(self, state: Any) -> dict[Any, Any]:
        """Restore the ages from either kind of snapshot, and return its dictionary."""
        by_key: dict[Any, Any] = state[0] if isinstance(state, tuple) else state
        if self._key_expiry:
            self._key_expiry.restore(None if by_key is state else state[1], by_key)
        return by_key


class IdleKeys:
    """The time of day at which each key of a node was last used, the oldest first."""

    def __init__(self, node: ExpiringNode, seconds: float) -> None:
        self._node, self._seconds = node, seconds
        self.alarm = Alarm(node)
        self._used: OrderedDict[Any, float] = OrderedDict()
        self.ages = KeyedTable(self._used, "items")
        self._tell_at = -math.inf
        self._told = node.expired_keys = 0

    def touch(self, key: Any, now: float | None = None) -> None:
        """Note that a key is in use."""
        now = self.alarm.now() if now is None else now
        if not self._used:
            self.alarm.set(now + self._seconds)
        self._used[key] = now
        self._used.move_to_end(key)
        if self.ages.touched is not None:
            self.ages.touched.add(key)

    def touching(self, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return `key_of`, changed so that it touches each key with the present time."""
        now = self.alarm.now()

        def touched_key(item: Any) -> Any:
            key = key_of(item)
            self.touch(key, now)
            return key

        return touched_key

    def timers_of(self, key: Any) -> list[Due]:
        """Return when a key will expire, unless it is used again."""
        return [Due("expires", self._used[key] + self._seconds)] if key in self._used else []

    def expiring(self, now: float) -> Iterator[None]:
        """Forget the idle keys one by one, and report their number."""
        node, until = self._node, self.alarm.woken(now)
        for _ in range(len(self._used)):
            key, used = next(iter(self._used.items()))
            if used + self._seconds > until:
                break
            self.ages.remove(key)
            node.expired_keys += node._drop_idle_key(key)
            yield
        self._set_alarm()
        if node.expired_keys > self._told:
            if until < self._tell_at:
                self.alarm.set(self._tell_at)
                return
            self._told, self._tell_at = node.expired_keys, until + _TELL_EVERY
            said = f"{node.name} forgot keys that were idle for {self._seconds:g} s: {self._told:,} so far"
            node.tell("node.keys_expired", said)

    def put_off(self, standstill: Standstill) -> None:
        """Keep the keys whose items may be among those that the run could not take."""
        seconds, last = self._seconds, standstill.horizon - self._seconds
        early = [*takewhile(lambda entry: entry[1] < last, self._used.items())]
        now = self.alarm.now()
        for key, used in early:
            self._used[key] = min(standstill.put_off(used + seconds) - seconds, now)
        self.ages.touch(key for key, _ in early)

    def snapshot(self) -> Any:
        """Return how many keys have expired, and when the others were last used."""
        return self._node.expired_keys, self.ages

    def restore(self, state: Any, keys: Iterable[Any]) -> None:
        """Continue from a snapshot. Those of `keys` that it lacks, as after a migration, count as used now."""
        now = self.alarm.now()
        self._told, used = state or (0, ())
        self._node.expired_keys = self._told
        self._used = OrderedDict((key, min(at, now)) for key, at in used)  # the clock may have been set back
        self._used.update([(key, now) for key in keys if key not in self._used])
        self.ages = KeyedTable(self._used, "items")
        self._set_alarm()

    def _set_alarm(self) -> None:
        if self._used:
            self.alarm.set(next(iter(self._used.values())) + self._seconds)


def dealt_ages(snapshots: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out the snapshots of several IdleKeys."""
    expired = deal.to_first(sum(count for count, _ in snapshots), 0)
    used = deal.lists((used for _, used in snapshots), itemgetter(0))
    return {shard: (expired[shard], sorted(used[shard], key=itemgetter(1))) for shard in deal.shards}
