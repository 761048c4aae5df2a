"""KeyedStepState: the half of KeyedStep that holds its state, and saves, restores and redistributes it.

A KeyedStep is a user's node with values for each key (its `PerKey` attributes), timers that go by event time, and
timeouts that go by the clock. Each dict of values is wrapped in a `KeyedTable`, which is told of the keys that were
used ("touch"), so that a checkpoint can write only those. A snapshot is a dict with these entries:

    "values"    {name of a PerKey attribute: {key: value}}
    "timers"    [(event time, key)]
    "timeouts"  [(time by the node's clock, key)]
    "clock"     (time by the node's clock, time of day), both read when the snapshot was taken
    "frontier"  the event time up to which everything was processed (`_reached`)
    "waiting"   a heap of (event time, arrival number, item), for items that wait to be processed in order
    "ages"      when each key was last used; only with `expire_after`

A run may have several shards, each a copy of the graph for a part of the keys. When their number changes, `_dealt`
splits the old snapshots by key.

From the base classes come `_key_ages`, which forgets idle keys (None without `expire_after`), and `holds`, the count
of items that wait in the node. `clock` is the run's clock. `_clock` is the node's clock: the time of day, except that
it never goes back.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from itertools import chain
from math import inf
from operator import itemgetter
from types import MappingProxyType
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.graph.facts import StateFacts
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.operators.clocked.timers import Timers, WallTime
from streamweave_lab.operators.combining.holding import HoldingNode
from streamweave_lab.operators.contents.state_views import NamedView, StateView
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_state, used_up
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpiringNode, dealt_ages
from streamweave_lab.operators.keyed.per_key import initials_in, per_key_names
from streamweave_lab.operators.keyed.rekeying import is_keyed_state, migrated_with_timers
from streamweave_lab.operators.keyed.standstill import StandstillSpan
from streamweave_lab.operators.keyed.table import KeyedTable, StateTable


class KeyedStepState(ExpiringNode, HoldingNode):
    """Holds the values, timers, timeouts and waiting items of a KeyedStep, and saves and restores them."""

    _key_of: Callable[[Any], Any]
    """Returns the key of an item. The constructor of KeyedStep sets it."""
    _values: dict[str, dict[Any, Any]] | None = None
    """The values of each key, by the name of their PerKey; None before `opened`."""
    _per_key_tables: Mapping[str, KeyedTable] = MappingProxyType({})
    _keys_used: list[Any] | None = None
    """The keys that hooks were called for, until they are touched in the tables; None before the first snapshot."""
    # If a user overrides one of these hooks, it may change values unnoticed, so checkpoints write all keys.
    # Other hooks reach the values only through PerKey and the property `kept`, which both tell the tables.
    _hooks_that_touch = ("restore",)

    def opened(self) -> None:
        """Start without keys and timers."""
        super().opened()
        self._keep_values({name: {} for name in per_key_names(type(self))})
        self._timers = Timers()
        self._timeouts = Timers()
        self._waiting: list[tuple[float, int, Any]] = []
        """With `in_order`: a heap of (event time, arrival number, item)."""
        self._arrived = 0
        """The last arrival number."""
        self._wakeup_at = math.inf
        """The time of day of the wakeup that is set for the next timeout; infinity if there is none."""
        self._clock = WallTime(self)

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node with the values of all `parts`, which are this node's copies on several shards."""
        merged = super().gathered(parts)
        values = {
            name: {key: value for part in parts for key, value in part._values[name].items()}
            for name in self._per_key_tables
        }
        merged._keep_values(values)
        return merged

    @returns_copy
    def snapshot(self) -> Any:
        """Return values, timers and waiting items."""
        state = {
            "values": dict(self._per_key_tables),
            "timers": self._timers.table,
            "timeouts": self._timeouts.table,
            "clock": (self._clock.now(), self.clock.wall()),
            "frontier": self._reached,
            "waiting": self._waiting,
        }
        if self._key_ages:
            state["ages"] = self._key_ages.snapshot()
        return state

    def restore(self, state: Any) -> None:
        """Continue from a snapshot. Raises: StateError if it has values for which the class declares no PerKey."""
        names = per_key_names(type(self))
        if unknown := [name for name in state["values"] if name not in names]:
            raise StateError(
                f"{self.name}: its saved state has values for {', '.join(unknown)}, and {self.kind} declares no such "
                f"PerKey; increase its state_version and define migrate(state, version)"
            )
        values = own_state({name: state["values"].get(name, {}) for name in names})
        self._keep_values(values)
        if self._key_ages:
            self._key_ages.restore(state.get("ages"), chain(*values.values()))
        self._timers = Timers(used_up(state["timers"]))
        # Convert the timeouts to this process's clock. Each keeps the time that it had left, less the downtime.
        saved_now, saved_wall = state["clock"]
        now = self._clock.now()
        downtime = max(0.0, self.clock.wall() - saved_wall)
        shift = now - saved_now - downtime
        self._timeouts = Timers((due + shift, key) for due, key in used_up(state["timeouts"]))
        self._set_wakeup()
        self._reached = state["frontier"]
        self._waiting = [(time, number, item) for time, number, item in state["waiting"]]
        self._arrived = max((number for _, number, _ in self._waiting), default=0)
        self.holds = len(self._waiting)

    def brought_up(self, state: Any, version: int) -> Any:
        """Return a saved state in today's shape. If `migrate` changes the keys of the values, their timers follow."""
        bring_up = partial(super().brought_up, version=version)
        if version < self.state_version and is_keyed_state(state):
            return migrated_with_timers(state, bring_up)
        return bring_up(state)

    def _put_off(self, standstill: StandstillSpan) -> None:
        """Postpone expiry and timeouts, because the run was down or paused."""
        super()._put_off(standstill)
        self._timeouts.put_off(standstill)

    def _set_wakeup(self) -> None:
        """Ask the engine to call `woken` when the next timeout is due, unless an earlier wakeup is set."""
        due = self._timeouts.next()
        if due < self._wakeup_at:
            self._wakeup_at = due
            if self._key_expiry:  # one alarm for both, or each wakeup for idle keys would add one for timeouts
                self._key_expiry.alarm.set(due)
            else:
                self._clock.wake_at(due)

    def _keep_values(self, values: dict[str, dict[Any, Any]]) -> None:
        """Make `values` the node's state, with a new table for each PerKey."""
        self._values = values
        self._per_key_tables = {name: KeyedTable(by_key) for name, by_key in values.items()}
        self._keys_used = None

    def _state_tables(self) -> Sequence[StateTable]:
        """Return all tables for a checkpoint, after telling them which keys were used."""
        self._touch_keys_used()
        ages = (self._key_ages.ages,) if self._key_ages else ()
        return (*self._per_key_tables.values(), self._timers.table, self._timeouts.table, *ages)

    def _state_views(self) -> Iterable[StateView]:
        """Return the values and timers, for users who inspect the state."""
        return (
            NamedView(self._values or {}),
            self._timers.view("on_timer", "event time"),
            self._timeouts.view("on_timeout", "clock"),
        )

    def _touch_keys_used(self) -> None:
        """Touch the collected keys in every table, and start a new collection."""
        used = self._keys_used or ()
        self._keys_used = []
        for table in self._per_key_tables.values():
            table.touch(used)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Return a snapshot for each new shard of `deal`, made from the old shards' `states`."""
        names = dict.fromkeys(name for state in states for name in state["values"])
        values = {name: deal.dicts(state["values"].get(name, {}) for state in states) for name in names}
        newest_clock = max((state["clock"] for state in states), key=itemgetter(1))
        timeouts = [_timeouts_by(newest_clock, state) for state in states]
        parts: dict[str, dict[int, Any]] = {
            "timers": deal.lists((state["timers"] for state in states), key_of=itemgetter(1)),
            "timeouts": deal.lists(timeouts, key_of=itemgetter(1)),
            "waiting": deal.heaps((state["waiting"] for state in states), key_of=lambda entry: self._key_of(entry[2])),
        }
        if all("ages" in state for state in states):
            parts["ages"] = dealt_ages([state["ages"] for state in states], deal)
        frontier = min(state["frontier"] for state in states)  # so that the move makes no item late
        return {
            shard: {
                "values": {name: values[name][shard] for name in names},
                "clock": newest_clock,
                "frontier": frontier,
                **{entry: by_shard[shard] for entry, by_shard in parts.items()},
            }
            for shard in deal.shards
        }


def _timeouts_by(clock: tuple[float, float], state: Any) -> list[tuple[float, Any]]:
    """Return the timeouts of a snapshot, converted from its own shard's clock to `clock`."""
    new_now, new_wall = clock
    old_now, old_wall = state["clock"]
    shift = (new_now - new_wall) - (old_now - old_wall)
    return [(due + shift, key) for due, key in state["timeouts"]]


def state_of_step(step: KeyedStepState) -> StateFacts:
    """Return what a step keeps. With several PerKeys it counts values, because only a search could count their keys."""
    per_keys = len(initials_in(type(step)))
    if not per_keys:
        return StateFacts(lambda: len(step._timers.table) + len(step._timeouts.table), "timer")
    may_forget = step._idle_key_seconds or users_hook(step, ("on_timer", "on_timeout"))
    return StateFacts(
        lambda: sum(map(len, (step._values or {}).values())),
        "key" if per_keys == 1 else "value",
        None if may_forget else "give it expire_after=, or call self.forget() when a key is done",
        step._idle_key_seconds or inf,
    )
