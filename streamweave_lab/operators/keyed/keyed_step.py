"""KeyedStep: the base class for steps of your own that keep state for each key."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from heapq import heappop, heappush
from itertools import chain
from operator import itemgetter
from types import MappingProxyType
from typing import Any, Generic

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration, Seconds, as_seconds
from streamweave_lab.errors import HoldFullError, NoEventTimeError, NotRunningError, StateError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import ignored_result_error
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.items.copying import CONTAINER_TYPES, IMMUTABLE_TYPES, copy_containers
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co, Out
from streamweave_lab.operators.clocked.timers import TICK, Timers, WallTime
from streamweave_lab.operators.combining.holding import WAITING, HoldingNode, do_in_turns
from streamweave_lab.operators.contents.state_views import NamedView, StateView
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpiringNode, dealt_ages
from streamweave_lab.operators.keyed.per_key import per_key_names
from streamweave_lab.operators.keyed.rekeying import is_keyed_state, migrated_with_timers
from streamweave_lab.operators.keyed.standstill import Standstill
from streamweave_lab.operators.keyed.table import KeyedTable, Table
from streamweave_lab.operators.values.copies import (
    TooLargeError,
    copy_state,
    copy_to_send,
    returns_copy,
    warn_of_shared_value,
)

# Bound and default as in graph/port.py: for lambdas of which nothing is known.
K = TypeVar("K", bound=Any, default=Any)
T = TypeVar("T")

_NO_KEY: Any = object()
_KEYS_TOUCHED_AT_ONCE = 1000


@dataclass(frozen=True)
class Timer:
    """A timer whose logic raised, as it leaves by `error`: its key, and the instant (seconds) for which it was set."""

    key: Any
    time: float


class KeyedStep(Step[I_contra, O_co], ExpiringNode, HoldingNode, Generic[K, I_contra, O_co]):
    """The base class for steps of your own that keep values and set timers for each key.

        class Totals(sw.KeyedStep):
            total = sw.PerKey(0)

            def on_item(self, sale):
                self.total += sale.amount
                self.emit(self.out, (self.key, self.total))

        Totals("totals", key=lambda sale: sale.city)

    `key(item)` must be hashable. While an item or a timer is processed, these belong to its key:

    - `self.key`, and `self.time`, the event time in seconds;
    - the `PerKey` values, and `forget()`, which deletes them and cancels the timers;
    - `at(time)`, which calls `on_timer(time)` once nothing earlier than `time` (seconds of event time) can come;
    - `after(seconds)`, which calls `on_timeout(now)` once that much time has passed on the clock;
    - `cancel()`, which cancels the timers.

    Items are processed as they arrive, so a timer may go off after items with later event times. With `in_order = True`
    in the class, items wait until the frontier has passed them, and items and timers are processed in the order of
    event time; of items with equal times, the first to arrive comes first. The node then advances only when the
    frontier passes a multiple of `every` seconds, and an item earlier than the last of these is late and leaves by
    `late`. So the results do not depend on the size of batches. An item without event time leaves by `error`, and so
    does one that arrives while `hold` items wait.

    Items sent in `on_timer` have the event time for which the timer was set, or the time that the node had reached if
    that is later. Items sent in `on_timeout` have the frontier. When all inputs have ended, every timer that is still
    set goes off once. Checkpoints save values, timers and waiting items. If the logic raises, its item or `Timer`
    leaves by `error`, and what the logic had already changed stays changed.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock. It calls
    `on_key_expired()` first. A key with a timer or a timeout is kept for another such period.

    Raises: GraphError if `key` is not a function or name, or `every` or `hold` is out of range.
    """

    late: Out[I_contra]

    in_order: bool = False
    """Whether to process items in the order of their event times, each once the frontier has passed it."""

    every: Seconds = 1.0
    """With `in_order`: advance only at multiples of this many seconds. A greater number is less work."""

    hold: int = 1_000_000
    """With `in_order`: how many items may wait."""

    def __init__(
        self, name: str, *, key: Callable[[I_contra], K] | Names, expire_after: Duration | None = None
    ) -> None:
        super().__init__(name)
        key = picker(self, "key", key, needed=True)
        self._key_of = key
        self._handed_out: dict[str, Any] = {}
        self._set_key_expiry(expire_after)
        if self.in_order:
            self._advance_every(self.every, self.hold)

    # Hooks that a subclass may define

    def on_timer(self, time: float) -> None:
        """React to a timer of this key: the frontier has reached `time`, for which `at` had set it."""
        raise NotImplementedError(f"{type(self).__name__} sets timers with at() and must define on_timer(time)")

    def on_timeout(self, now: float) -> None:
        """React to a timeout of this key, which `after` had set. The clock shows `now`."""
        raise NotImplementedError(f"{type(self).__name__} sets timeouts with after() and must define on_timeout(now)")

    def on_key_expired(self) -> None:
        """React before `expire_after` deletes the values of this key, for example by sending them."""

    # For the logic of a subclass

    @property
    def key(self) -> K:
        """The key whose item or timer is being processed. Raises: StateError at any other moment."""
        if self._outbox is None:
            raise NotRunningError(self.name, "key")
        if self._key is _NO_KEY:
            raise StateError(f"{self!r} is not processing an item or a timer, so it has no key; `kept` has all keys")
        key: K = self._key
        return key

    @property
    def time(self) -> float:
        """The event time, in seconds, of the item or timer that is being processed.

        Raises: NoEventTimeError if it has none.
        """
        if self._item_time is None:
            raise NoEventTimeError(self.name)
        return self._item_time

    @property
    def kept(self) -> dict[K, dict[str, Any]]:
        """The current values of all keys, such as `{"ann": {"clicks": 3}}`, to look at. This is slow for many keys."""
        values = self._values or {}
        for table in self._per_key_tables.values():  # the caller may change any value in place
            table.forget_changes()
        keys = dict.fromkeys(key for of_name in values.values() for key in of_name)
        return {key: {name: of[key] for name, of in values.items() if key in of} for key in keys}

    def emit(self, port: Out[T], item: T, time: float | None = None) -> None:
        """Send one item as `Node.emit` does. `PerKey` values in it are copied, so you may change them afterwards."""
        if self._handed_out and type(item) not in IMMUTABLE_TYPES:
            item = self._copy_to_send(item)
        super().emit(port, item, time)

    def at(self, time: float) -> None:
        """Call `on_timer(time)` for this key once the frontier has reached `time` (seconds of event time).

        If it has already, that is right after this item. A key may have several timers, but only one for each instant.

        Raises: ValueError if `time` is not finite, or not later than the timer that is being processed.
        """
        key = self.key
        if time <= self._timer_time:
            raise ValueError(f"the timer for {self._timer_time} cannot set one for {time}, or it would never end")
        if not self._ending:
            self._timers.set(time, key)

    def after(self, seconds: Duration) -> None:
        """Call `on_timeout(now)` for this key once `seconds` have passed on the clock. A key may have several timeouts.

        After a downtime or a pause, it waits until the items that came before it was due have had time to arrive.

        Raises: ValueError unless `seconds` is finite and more than 0.
        """
        key = self.key
        if not isinstance(seconds, float | int):
            seconds = as_seconds(self, "seconds", seconds)
        if not 0 < seconds < math.inf:
            raise ValueError(f"a timeout must be a number of seconds above 0, not {seconds}")
        if not self._ending:
            self._timeouts.set(self._clock.now() + seconds, key)
            self._set_wakeup()

    def cancel(self) -> None:
        """Cancel all timers and timeouts of this key."""
        key = self.key
        self._timers.cancel(key)
        self._timeouts.cancel(key)

    def forget(self) -> None:
        """Delete all values of this key, and cancel its timers."""
        self.cancel()
        for values in (self._values or {}).values():
            values.pop(self.key, None)

    # Hooks that the engine calls

    _key: Any = _NO_KEY
    _last_subject: Any = None
    _values: dict[str, dict[Any, Any]] | None = None
    """The values of each key, by the name of their PerKey; None before `opened`."""
    _per_key_tables: Mapping[str, KeyedTable] = MappingProxyType({})
    _keys_used: list[Any] | None = None
    """The keys that the logic has had and that the tables do not know of yet; None until the first snapshot."""
    _hooks_that_touch = ("restore",)  # other hooks reach the values only by PerKey and `kept`
    _internal_attributes = HoldingNode._internal_attributes | {
        "_handed_out",
        "_keys_used",
        "_last_subject",
        "_per_key_tables",
        "_values",
        "_waiting",
    }

    def opened(self) -> None:
        """Start without keys and timers."""
        super().opened()
        self._handed_out = {}
        """The values that may change and that the logic has got last, by the name of their PerKey."""
        self._has_warned_of_sharing = False
        if self.in_order and (as_seconds(self, "every", self.every), self.hold) != (self._every.seconds, self._hold):
            said = f"{self.name}: every and hold have no effect if set after super().__init__(); set them before it"
            self.tell("node.option_ignored", said, "warning")
        self._keep_values({name: {} for name in per_key_names(type(self))})
        self._timers, self._timeouts = Timers(), Timers()
        self._waiting: list[tuple[float, int, Any]] = []
        self._arrived = 0
        self._timer_time = -math.inf
        """The instant of the timer that is being processed; minus infinity if there is none."""
        self._wakeup_at = math.inf
        self._clock = WallTime(self)
        self._key_of_item = self._touched_key if self._key_expiry else self._key_of
        self._ending = False
        """All inputs have ended, so timers that are set now would never go off."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Process each item, and the timers that it sets for an instant that has passed; or hold the items back."""
        self._check_opened()
        if self.in_order:
            for item, time in self._on_time(batch):
                if len(self._waiting) >= self._hold:
                    self._reject(item, HoldFullError(self.name, self._hold, WAITING), time)
                    continue
                self._arrived += 1  # items with equal event times stay in the order in which they arrived
                heappush(self._waiting, (time, self._arrived, item))
            self.holds = len(self._waiting)
        else:
            times: Sequence[float | None] = batch.times or [None] * len(batch.items)
            for item, item_time in zip(batch.items, times, strict=True):
                self._dispatch_item(item, item_time)
                if self._is_due(self._reached):
                    deque(self._dispatching(self._reached), maxlen=0)
        self._key = _NO_KEY

    def advanced(self, frontier: float) -> None:
        """Process the items and timers that the frontier has reached."""
        self._check_opened()
        # At an infinite frontier, a timer that always sets the next one would never end. `finished` ends it.
        if (reached := self.frontier_out(frontier)) > self._reached and frontier < math.inf:
            if self._is_due(reached):
                self._in_turns("advanced", self._advancing(reached))
            else:
                self._reached = reached

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier; with `in_order` the last multiple of `every` that it has passed."""
        return super().frontier_out(frontier) if self.in_order else frontier

    def woken(self, now: float) -> None:
        """Process the timeouts that have passed."""
        self._wakeup_at = math.inf
        work = self._timing_out(self._clock.at(now) + TICK, now)
        self._in_turns("woken", chain(self._key_expiry.expiring(now), work) if self._key_expiry else work)

    def finished(self) -> None:
        """Process the items that still wait, and every timer that is still set."""
        self._in_turns("finished", self._finishing())

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key_of}

    def key_for(self, port: str) -> Callable[[Any], Any]:
        """Return the function that gives the key of an item."""
        return self._key_of

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node whose `kept` has the keys of several shards."""
        whole = super().gathered(parts)
        whole._keep_values(
            {
                name: {key: value for part in parts for key, value in part._values[name].items()}
                for name in self._per_key_tables
            }
        )
        return whole

    @returns_copy
    def snapshot(self) -> Any:
        """Return values, timers and waiting items."""
        return {
            "values": dict(self._per_key_tables),
            "timers": self._timers.table,
            "timeouts": self._timeouts.table,
            "clock": (self._clock.now(), self.clock.wall()),
            "frontier": self._reached,
            "waiting": self._waiting,
            **({"ages": self._key_expiry.snapshot()} if self._key_expiry else {}),
        }

    def restore(self, state: Any) -> None:
        """Continue from a snapshot. Raises: StateError if it has values for which the class declares no PerKey."""
        names = per_key_names(type(self))
        if unknown := [name for name in state["values"] if name not in names]:
            raise StateError(
                f"{self.name}: its saved state has values for {', '.join(unknown)}, and {self.kind} declares no such "
                f"PerKey; increase its state_version and define migrate(state, version)"
            )
        self._keep_values(values := copy_state({name: state["values"].get(name, {}) for name in names}))
        if self._key_expiry:
            self._key_expiry.restore(state.get("ages"), chain(*values.values()))
        self._timers = Timers(state["timers"])
        # Another process may have another clock. What counts is the time that has passed, unless that is negative.
        now, wall = state["clock"]
        shift = self._clock.now() - now - max(0.0, self.clock.wall() - wall)
        self._timeouts = Timers((due + shift, key) for due, key in state["timeouts"])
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

    # Inside

    def _put_off(self, standstill: Standstill) -> None:
        super()._put_off(standstill)
        self._timeouts.put_off(standstill)

    def _keep_values(self, values: dict[str, dict[Any, Any]]) -> None:
        self._values, self._per_key_tables = values, {name: KeyedTable(of_name) for name, of_name in values.items()}
        self._keys_used = None

    def _state_tables(self) -> Sequence[Table]:
        self._touch_keys_used()
        ages = (self._key_expiry.ages,) if self._key_expiry else ()
        return (*self._per_key_tables.values(), self._timers.table, self._timeouts.table, *ages)

    def _state_views(self) -> Iterable[StateView]:
        timers = self._timers.view("on_timer", "event time"), self._timeouts.view("on_timeout", "clock")
        return NamedView(self._values or {}), *timers

    def _waits_without_key(self) -> int:
        return self.holds if self.in_order else 0

    def _touch_keys_used(self) -> None:
        used, self._keys_used = self._keys_used or (), []
        for table in self._per_key_tables.values():
            table.touch(used)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        names = dict.fromkeys(name for state in states for name in state["values"])
        values = {name: deal.dicts(state["values"].get(name, {}) for state in states) for name in names}
        clock = max((state["clock"] for state in states), key=itemgetter(1))
        timeouts = [  # each shard had a clock of its own
            [(due + (clock[0] - clock[1] - (now - wall)), key) for due, key in state["timeouts"]]
            for state in states
            for now, wall in [state["clock"]]
        ]
        parts = {
            "timers": deal.lists((state["timers"] for state in states), itemgetter(1)),
            "timeouts": deal.lists(timeouts, itemgetter(1)),
            "waiting": deal.heaps((state["waiting"] for state in states), lambda entry: self._key_of(entry[2])),
        }
        if all("ages" in state for state in states):
            parts["ages"] = dealt_ages([state["ages"] for state in states], deal)
        same = {"clock": clock, "frontier": min(state["frontier"] for state in states)}
        return {
            shard: {"values": {name: values[name][shard] for name in names}, **same}
            | {name: dealt[shard] for name, dealt in parts.items()}
            for shard in deal.shards
        }

    def _touched_key(self, item: Any) -> Any:
        return self._touching_keys(self._key_of)(item)

    def _drop_idle_key(self, key: Any) -> bool:
        if self._key_expiry and (key in self._timers or key in self._timeouts):
            self._key_expiry.touch(key)
            return False
        if not any(key in values for values in (self._values or {}).values()):
            return False
        self._key, self._item_time = key, self._reached if self._reached > -math.inf else None
        self._call_hook(type(self).on_key_expired, self, Timer(key, self._clock.now()))
        self.forget()
        return True

    def _check_opened(self) -> None:
        if self._values is None:
            raise StateError(f"{self!r} has no state yet: its opened() must begin with super().opened()")

    def _in_turns(self, hook: str, work: Iterator[None]) -> None:
        """Do `work` over as many turns as it takes.

        If a subclass has its own version of the hook, do it at once, because that version expects all work to be done
        when its call of `super()` returns.
        """
        if getattr(type(self), hook) is getattr(KeyedStep, hook):
            do_in_turns(self, work)
        else:
            deque(work, maxlen=0)

    def _advancing(self, reached: float) -> Iterator[None]:
        yield from self._dispatching(reached)
        self._reached = reached
        self._key = _NO_KEY

    def _finishing(self) -> Iterator[None]:
        while self._waiting:
            yield from self._dispatching(math.nextafter(self._waiting[0][0], math.inf))
        self._ending = True
        yield from self._dispatching(math.inf)
        yield from self._timing_out(math.inf, self.clock.now())

    def _is_due(self, until: float) -> bool:
        """Return whether `_dispatching` would do anything."""
        if self._waiting and self._waiting[0][0] < until:
            return True
        return len(self._timers) > 0 and self._timers.next() <= until

    def _dispatching(self, until: float) -> Iterator[None]:
        """Process, in the order of event time, the timers up to `until` and the items that wait before it."""
        timers, waiting, now = self._timers, self._waiting, self._reached
        while len(timers) or waiting:
            item_at = waiting[0][0] if waiting else math.inf
            # A timer comes before the items of its instant, as the end of a window does.
            if len(timers) and timers.next() <= min(item_at, until):
                now = self._dispatch_timer(now)
            elif item_at < until:
                now, _, item = heappop(waiting)
                self.holds -= 1
                self._dispatch_item(item, now)
            else:
                break
            yield

    def _dispatch_item(self, item: Any, time: float | None) -> None:
        self._item_time = time
        try:
            self._key = key = self._key_of_item(item)
            if type(key) in NOT_VALUES:
                check_value(self, "key", key)
        except user_failure() as error:
            self._reject(item, error, time)
        else:
            self._call_hook(self.on_item, item, item)

    def _dispatch_timer(self, now: float) -> float:
        """Process the earliest timer. `now` is the event time reached so far; return the one reached after it."""
        self._timer_time, self._key = self._timers.pop()
        self._item_time = now = max(self._timer_time, now)
        self._call_hook(self.on_timer, self._timer_time, Timer(self._key, self._timer_time))
        self._timer_time = -math.inf
        return now

    def _timing_out(self, until: float, now: float) -> Iterator[None]:
        """Process the timeouts that are due by `until`."""
        self._item_time = self._reached if self._reached > -math.inf else None
        while len(self._timeouts) and self._timeouts.next() <= until:
            due, self._key = self._timeouts.pop()
            self._call_hook(self.on_timeout, now, Timer(self._key, due))
            yield
        self._key = _NO_KEY
        self._set_wakeup()

    def _call_hook(self, logic: Callable[[Any], object], argument: Any, subject: Any) -> None:
        """Call a method of the subclass. If it raises, `subject` leaves by `error`."""
        self._last_subject = subject
        if (used := self._keys_used) is not None:
            used.append(self._key)
            if len(used) >= _KEYS_TOUCHED_AT_ONCE:
                self._touch_keys_used()
        try:
            if (answer := logic(argument)) is not None:
                raise ignored_result_error(self.kind, logic, answer)
        except user_failure() as error:
            self._reject(subject, error, self._item_time)

    def _set_wakeup(self) -> None:
        due = self._timeouts.next()
        if due < self._wakeup_at:
            self._wakeup_at = due
            if self._key_expiry:  # one alarm for both, or each wakeup for idle keys would add one for timeouts
                self._key_expiry.alarm.set(due)
            else:
                self._clock.wake_at(due)

    def _copy_to_send(self, item: Any) -> Any:
        """Return a copy of `item`. The item that is being processed is passed on itself, unless a PerKey keeps it."""
        kept, passing = self._handed_out.values(), self._last_subject
        try:
            return copy_to_send(item, None if id(passing) in map(id, kept) else passing)
        except TooLargeError:
            if not self._has_warned_of_sharing and not CONTAINER_TYPES.issuperset(map(type, kept)):
                self._has_warned_of_sharing = True
                warn_of_shared_value(self)
            return copy_containers(item, kept)
