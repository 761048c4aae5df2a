"""KeyedStep: the base class for steps of your own that keep state for each key.

Before the class calls a hook of the user's subclass, it sets `_key` and `_item_time`, so that `self.key`, `self.time`
and the `PerKey` attributes refer to that key. There are two kinds of deadlines: timers go by event time and fire when
the frontier (the event time before which no more items are expected) reaches them; timeouts go by the clock.

The base class `KeyedStepState` holds and saves the state: `_values`, `_timers`, `_timeouts`, the heap `_waiting` of
(event time, arrival number, item), and `_reached`, the event time up to which everything was processed. To "touch" a
key is to note that it was used, for `expire_after` or for the next checkpoint. Methods that end in -ing are generators:
they yield after each item or timer, so that other nodes get a turn.

`_values` is by the name of the PerKey and then by key, and None until the node is opened. `_key_ages` is None
without `expire_after`. `_clock` gives the time of day. `holds` tells the engine how many items wait.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import chain, islice, repeat
from operator import length_hint
from typing import Any, Generic

from typing_extensions import TypeVar

from streamweave_lab.errors import HoldFullError, NoEventTimeError, StateError
from streamweave_lab.graph.batch import Batch, behind, watermarks_of
from streamweave_lab.graph.checks.user_functions import ignored_result_error
from streamweave_lab.graph.copying.containers import IMMUTABLE_TYPES, copy_containers
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.items.stopping import item_failure, stopper_of
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.port import I_contra, O_co, Out
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.helpers.durations import Duration, Seconds, as_seconds
from streamweave_lab.operators.combining.holding import WAITING, HoldingNode, do_in_turns, waiting_limit
from streamweave_lab.operators.deep_copies.sent_copies import SentCopies
from streamweave_lab.operators.exact_time import last_instant
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.expiry import ExpireBy
from streamweave_lab.operators.keyed.per_key import initials_in
from streamweave_lab.operators.keyed.step_state import KeyedStepState, state_of_step

# Bound and default as in graph/port.py: for lambdas of which nothing is known.
K = TypeVar("K", bound=Any, default=Any)
T = TypeVar("T")

_NO_KEY: Any = object()
_THE_TIMER = object()
"""Stands for the Timer that is being processed. That is slow to make, and needed only if its logic raises."""
_TIMERS_AT_ONCE = 64
"""A batch's turn has room for so many timers, and for two more for each item. Further ones take further turns."""
_KEYS_TOUCHED_AT_ONCE = 1000
"""How many keys are collected in `_keys_used` before they are touched in the tables that track changed values."""


@dataclass(frozen=True)
class Timer:
    """A timer whose logic raised, as it leaves by `error`: its key, and the instant (seconds) for which it was set."""

    key: Any
    time: float


class KeyedStep(Step[I_contra, O_co], KeyedStepState, Generic[K, I_contra, O_co]):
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

    **Timers** are checked against the watermark after every item, whatever the batch size. So a fast replay gives the
    same results as a live run.

    - The item that moves the frontier past a timer is processed before that timer, and can still cancel it. Without
      `in_order`, a watchdog therefore notices a gap only if an item of another key falls into the gap.
    - Items that an upstream `Filter` drops still advance event time.
    - Downstream of a window or of other timers, event time advances to each result before that result arrives.
    - `Batches`, `Delay` and counting windows upstream of a node with timers process their items one by one. That is
      several times slower than whole batches.

    **Order.** By default, items are processed as they arrive. The node counts each item that arrives after a later item
    of its key, as long as that key has values or timers. The first such item causes the event `data.out_of_order`,
    which is a warning if the class has timers. `explain()` and the console then show the count. Items from before a
    resume are not compared.

    With `in_order = True` in the class, items wait until the frontier has passed them:

    - Items and timers are processed in event-time order. Items with equal times keep their order of arrival.
    - The node advances only when the frontier passes a multiple of `every` seconds. An item earlier than the last such
      multiple is late, and leaves by `late`.
    - An item leaves by `error` if it has no event time, or if it arrives while `hold` items wait.

    Items sent in `on_timer` have the event time for which the timer was set, or the time that the node had reached if
    that is later. Items sent in `on_timeout` have the frontier. When all inputs have ended, every timer that is still
    set goes off once. Checkpoints save values, timers and waiting items. If the logic raises, its item or `Timer`
    leaves by `error`, and what the logic had already changed stays changed.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock. It calls
    `on_key_expired()` first. A key with a timer or a timeout is kept for another such period.
    With `expire_by="event_time"` they are seconds of event time, and what the hook sends has the time at which they
    were over. When the input ends, event time stops at the newest item, so the last keys do not expire.

    To change the saved state, increase `state_version` and define `migrate`. The state is a dict whose entry "values"
    has each `PerKey`, such as `{"clicks": {"ann": 3}}`; change only that entry. A new `PerKey` needs no migration.
    `migrate` may also rename, merge or drop keys, on workers too. The timers of a key follow its values, so a merged
    key has those of all its parts, and `expire_after` counts anew. To find that out, `migrate` is called again with the
    values of each key that has a timer. A key without values keeps its timers. To decide yourself, change the entries
    "timers" and "timeouts", which are lists of `(time, key)`.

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
        self,
        name: str,
        *,
        key: Callable[[I_contra], K] | Names,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None:
        super().__init__(name)
        self._key_of = picker(self, "key", key, needed=True)
        self._handed_out: dict[str, Any] = {}
        """The mutable values that the subclass has read or set last, by the name of their PerKey.

        `emit` copies them.
        """
        self._set_key_expiry(expire_after, expire_by)
        if self.in_order:
            self._advance_every(self.every, self.hold)

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            lineage="key",
            by_arrival=False if self.in_order else None,
            order_remedy=f"set in_order=True in the class {self.kind}",
            sorts=self.in_order,
            refuses_own=(Timer,),
            changes_in_place=True,
            initials=lambda: initials_in(type(self)),
            waits_for="frontier",
            counters={"out_of_order": lambda: self._out_of_order},
            traits=("has timers",) if users_hook(self, ("on_timer",)) else (),
            state=state_of_step(self),
            limits=lambda: [waiting_limit(self)] if self.in_order else [],
            expires_by_event_time=self._expires_by_event_time,
        )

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
        key: K = self._key
        if key is _NO_KEY:
            self._outbox_for("key")  # raises NotRunningError for a node that is only drawn
            raise StateError(f"{self!r} is not processing an item or a timer, so it has no key; `kept` has all keys")
        return key

    @property
    def time(self) -> float:
        """The event time, in seconds, of the item or timer that is being processed.

        Raises: NoEventTimeError if it has none.
        """
        if self._item_time is None:
            raise NoEventTimeError(self.name)
        return getattr(self._item_time, "plain", self._item_time)

    @property
    def kept(self) -> dict[K, dict[str, Any]]:
        """The current values of all keys, such as `{"ann": {"clicks": 3}}`, to look at. This is slow for many keys."""
        values_by_name = self._values or {}
        # The caller may change any value in place, so the next checkpoint must save all, not just the touched keys.
        for table in self._per_key_tables.values():
            table.forget_changes()
        values_by_key: dict[K, dict[str, Any]] = {}
        for name, values in values_by_name.items():
            for key, value in values.items():
                values_by_key.setdefault(key, {})[name] = value
        return values_by_key

    def emit(self, port: Out[T], item: T, time: float | None = None) -> None:
        """Send one item as `Node.emit` does. `PerKey` values in it are copied, so you may change them afterwards."""
        if self._handed_out and type(item) not in IMMUTABLE_TYPES:
            item = self._copy_to_send(item)
        super().emit(port, item, time)

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Refuse an item as `Node.reject` does. A `PerKey` value is copied, and so is such a container in the item."""
        if stopper_of(self).stops_at(item, error):
            return
        own_values = self._handed_out.values()
        copied = self._copy_to_send(item) if id(item) in map(id, own_values) else copy_containers(item, own_values)
        super().reject(copied, error, time)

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
        if self._timeouts.numbers_by_key:
            self._timeouts.cancel(key)

    def forget(self) -> None:
        """Delete all values of this key, and cancel its timers."""
        self.cancel()
        self._newest_by_key.pop(self._key, None)
        for values in (self._values or {}).values():
            values.pop(self.key, None)

    # Hooks that the engine calls

    _keeps_users_values = True
    _key: Any = _NO_KEY
    """The key whose item or timer is being processed."""
    _last_subject: Any = None
    """The item or Timer for which a hook was called last."""
    _out_of_order = 0
    """How many items were processed after a later one of their key, while that key had values or timers."""
    # The attributes in which no user keeps a container.
    _internal_attributes = HoldingNode._internal_attributes | {
        "_handed_out",
        "_keys_used",
        "_last_subject",
        "_newest_by_key",
        "_per_key_tables",
        "_values",
        "_waiting",
    }

    def opened(self) -> None:
        """Start without keys and timers, and warn of options that were set too late."""
        super().opened()
        self._handed_out = {}
        self._sent_copies = SentCopies(self)
        if self.in_order:
            self._unseen_items_in = ("_waiting", "_arrived", "_reached", "holds")
            options = (as_seconds(self, "every", self.every), self.hold)
            if options != (self._every.seconds, self._hold):
                message = (
                    f"{self.name}: every and hold have no effect if set after super().__init__(); set them before it"
                )
                self.tell("node.option_ignored", message, "warning")
        self._timer_time = -math.inf
        """The instant of the timer that is being processed; minus infinity if there is none."""
        self._newest_by_key: dict[Any, float] = {}
        """The newest event time of each key that has values or timers. Checkpoints do not save it."""
        self._key_of_item = self._touched_key if self._key_ages else self._key_of
        self._has_item_watermarks = self._outbox is not None and self._outbox.rows_behind
        """Whether event times carry the watermark before their item, as they come and as they leave."""
        self._ending = False
        """All inputs have ended, so timers that are set now would never go off."""
        self._last_frontier = math.inf
        """The frontier at which all inputs have ended; infinity until then."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Process the items and the timers between them; or hold the items back."""
        self._check_opened()
        self._sent_copies.note_items(batch.items)
        if self.in_order:
            self._hold_back(batch)
            return
        items = iter(batch.items)
        work = self._taking(items, batch)
        most = _TIMERS_AT_ONCE + 2 * len(batch)
        if len(list(islice(work, most))) == most:
            self._in_turns("on_batch", self._holding(items, work))

    def advanced(self, frontier: float) -> None:
        """Process the items and timers that the frontier has reached."""
        self._check_opened()
        reached = max(self._reached, self.frontier_out(frontier))  # a failed run may have left timers before it
        # At an infinite frontier, a timer that always sets the next one would never end. `finished` ends it.
        if frontier < math.inf:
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
        # `now` is monotonic, but timeouts are times of day. TICK allows for the rounding of those.
        work = self._timing_out(self._clock.at(now) + TICK, now)
        if self._key_expiry:
            work = chain(self._key_expiry.expiring(now), work)
        self._in_turns("woken", work)

    def finished(self) -> None:
        """Process the items that still wait, and every timer that is still set."""
        frontier = self._item_time  # the engine has set it
        self._last_frontier = self._reached if frontier is None or frontier == math.inf else frontier
        self._in_turns("finished", self._finishing())

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key_of}

    def key_for(self, port: str) -> Callable[[Any], Any]:
        """Return the function that gives the key of an item."""
        return self._key_of

    def _waits_without_key(self) -> int:
        """Return how many items wait for their turn, and so are under no key when a user inspects the state."""
        return self.holds if self.in_order else 0

    # Internal

    def _touched_key(self, item: Any) -> Any:
        """Return the key of an item, and note that this key is not idle."""
        time = self._item_time
        self._use_key(key := self._key_of(item), time)
        self._item_time = time  # `on_key_expired` has had its own
        return key

    def _keeps_idle_key(self, key: Any) -> bool:
        return key in self._timers or key in self._timeouts or stopper_of(self).has_stopped

    def _drop_idle_key(self, key: Any) -> bool:
        """Expire a key. Return whether values were deleted."""
        if not any(key in values for values in (self._values or {}).values()):
            return False
        self._key = key
        if expiry := self._event_expiry:
            self._item_time = due = expiry.deadline_of(key)
            if self._has_item_watermarks:
                self._item_time = behind(due, min(last_instant(due), expiry.watermark))
        else:
            due = self._clock.now()
            self._item_time = self._reached if self._reached > -math.inf else None
        self._call_hook(type(self).on_key_expired, self, Timer(key, due))
        if stopper_of(self).has_stopped:  # the key expires in the run that continues
            if self._key_expiry:
                self._key_expiry.touch(key)
            return False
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

    def _taking(self, items: Iterator[Any], batch: Batch) -> Iterator[None]:
        """Process each item after the timers that the watermark before it has reached. Yield only after timers."""
        times: Sequence[float | None] = batch.times or [None] * len(batch)
        stopper = stopper_of(self)
        remaining_times = iter(times)  # they drive the loop, because an item is taken only after its timers
        stopper.watch(batch.items, times, remaining_times)
        timers = self._timers.numbers_by_key
        is_due = self._is_due if self._event_expiry else self._timers.is_due
        watermarks = watermarks_of(times) if self._has_item_watermarks else repeat(-math.inf)
        for time, watermark in zip(remaining_times, watermarks, strict=False):
            if watermark > self._reached:
                if is_due(watermark):
                    yield from self._dispatching(watermark)
                    if stopper.has_stopped:
                        stopper.end_loop(with_present=True)
                        break
                self._reached = watermark
            self._dispatch_item(next(items), time)
            if timers and is_due(self._reached):  # the item has set a timer for an instant that has passed
                yield from self._dispatching(self._reached)
                if stopper.has_stopped:
                    stopper.end_loop(with_present=False)
        self._key = _NO_KEY

    def _holding(self, items: Iterator[Any], work: Iterator[None]) -> Iterator[None]:
        """Do `work`, and count in `holds` the `items` that it has not taken yet."""
        counted = 0
        for _ in work:
            self.holds += length_hint(items) - counted
            counted = length_hint(items)
            yield
        self.holds -= counted

    def _hold_back(self, batch: Batch) -> None:
        """Let the items wait for the frontier, unless they are late or too many."""
        watermarks = watermarks_of(batch.times or ()) if self._has_item_watermarks else ()
        for item, time in self._on_time(batch, watermarks):
            if len(self._waiting) >= self._hold and watermarks:  # the watermark before this item may have made room
                deque(self._advancing(max(self._reached, self._watermark_before(time))), maxlen=0)
            if len(self._waiting) >= self._hold:
                self._reject(item, HoldFullError(self.name, self._hold, WAITING), time)
                continue
            self._arrived += 1  # items with equal event times stay in the order in which they arrived
            heappush(self._waiting, (getattr(time, "plain", time), self._arrived, item))
        self.holds = len(self._waiting)

    def _watermark_before(self, time: float) -> float:
        """Go by the watermark that the time carries, because a subclass may send items with any event time."""
        return self.frontier_out(getattr(time, "watermark", -math.inf))

    def _advancing(self, reached: float) -> Iterator[None]:
        """Process all that is due by the event time `reached`, and only then note that it is reached."""
        yield from self._dispatching(reached)
        if not stopper_of(self).has_stopped:
            self._reached = reached
        self._key = _NO_KEY

    def _finishing(self) -> Iterator[None]:
        """Process all waiting items, and then each remaining timer and timeout once."""
        self._has_item_watermarks = False  # event time moves no further
        while self._waiting and not stopper_of(self).has_stopped:
            earliest_time = self._waiting[0][0]
            yield from self._dispatching(math.nextafter(earliest_time, math.inf))
        self._ending = True
        yield from self._dispatching(math.inf)
        yield from self._timing_out(math.inf, self.clock.now())

    def _is_due(self, until: float) -> bool:
        """Return whether a timer is due by the event time `until`, an item waits before it, or keys may expire."""
        if self._event_expiry or (self._waiting and self._waiting[0][0] < until):
            return True
        return self._timers.is_due(until)

    def _dispatching(self, until: float) -> Iterator[None]:
        """Process, in the order of event time, the timers up to `until` and the items that wait before it."""
        waiting = self._waiting
        now = self._reached
        stopper = stopper_of(self)
        until = -math.inf if stopper.has_stopped else until
        expiry = self._event_expiry
        while (timer_at := self._timers.next()) < math.inf or waiting or expiry:
            item_at = waiting[0][0] if waiting else math.inf
            if expiry:  # keys expire after the timers of their instant, and before its items
                yield from expiry.expiring(min(last_instant(timer_at), item_at, until, self._last_frontier))
                if stopper.has_stopped or min(timer_at, item_at) == math.inf:
                    return
            # A timer comes before the items of its instant, as the end of a window does.
            if timer_at <= item_at and timer_at <= until:
                self._dispatch_timer(now)
                if stopper.has_stopped:
                    self._timers.put_back(timer_at, self._key)
                    return
            elif item_at < until:
                now, arrived, item = heappop(waiting)
                self.holds -= 1
                self._dispatch_item(item, behind(now, now) if self._has_item_watermarks else now)
                if stopper.has_stopped:
                    heappush(waiting, (now, arrived, item))
                    self.holds += 1
                    return
            else:
                break
            yield

    def _dispatch_item(self, item: Any, time: float | None) -> None:
        self._item_time = time
        try:
            self._key = key = self._key_of_item(item)
            if type(key) in NOT_VALUES:  # a coroutine or generator, for which `check_value` raises
                check_value(self, "key", key)
            if time is not None and not self.in_order:
                if time < self._newest_by_key.get(key, time):
                    self._count_disorder()
                else:
                    self._newest_by_key[key] = time
        except item_failure() as error:
            self._fail_on(item, error)
        else:
            if not (self._event_expiry and stopper_of(self).has_stopped):
                self._call_hook(self.on_item, item, item)
            elif not self.in_order:  # `on_key_expired` has failed the run, so the item comes again
                stopper_of(self).end_loop(with_present=True)

    def _count_disorder(self) -> None:
        """Count an item that comes after a later one of its key, and tell of the first."""
        self._out_of_order += 1
        if self._out_of_order == 1:
            message = (
                f"{self.name}: the items of a key arrived out of time order, and are processed as they arrive. If the "
                f"order matters, set in_order=True in the class {self.kind}, and give the source a lag= that covers "
                f"the disorder"
            )
            # Logic with timers goes by time. Other logic, such as a sum, may not care.
            self.tell("data.out_of_order", message, "warning" if users_hook(self, ("on_timer",)) else "info")

    def _dispatch_timer(self, now: float) -> None:
        """Process the earliest timer. `now` is the event time that the frontier or the last item in order has had."""
        self._timer_time, self._key = self._timers.pop()
        self._item_time = time = max(self._timer_time, now)
        if self._has_item_watermarks:
            self._item_time = behind(time, last_instant(time) if time > now else now)
        self._call_hook(self.on_timer, self._timer_time, _THE_TIMER)
        self._timer_time = -math.inf

    def _timing_out(self, until: float, now: float) -> Iterator[None]:
        """Process the timeouts that are due by the time of day `until`. `now` is the argument for `on_timeout`."""
        self._item_time = self._reached if self._reached > -math.inf else None
        while not stopper_of(self).has_stopped and len(self._timeouts) and self._timeouts.next() <= until:
            due, self._key = self._timeouts.pop()
            self._call_hook(self.on_timeout, now, Timer(self._key, due))
            if stopper_of(self).has_stopped:
                self._timeouts.put_back(due, self._key)
            yield
        self._key = _NO_KEY
        self._set_wakeup()

    def _call_hook(self, hook: Callable[[Any], object], argument: Any, subject: Any) -> None:
        """Call `hook(argument)`.

        If it raises or returns something, `subject` (an item or a Timer) leaves by `error`.
        """
        self._last_subject = subject
        if (keys_used := self._keys_used) is not None:  # changes are tracked only after the first snapshot
            keys_used.append(self._key)
            if len(keys_used) >= _KEYS_TOUCHED_AT_ONCE:
                self._touch_keys_used()
        try:
            if (result := hook(argument)) is not None:
                raise ignored_result_error(self.kind, hook, result)
        except item_failure() as error:
            self._fail_on(Timer(self._key, argument) if subject is _THE_TIMER else subject, error)
        if self._newest_by_key and (key := self._key) not in self._timers.numbers_by_key:
            for table in self._per_key_tables.values():
                if key in table.values:
                    return
            self._newest_by_key.pop(key, None)  # without state, the key's next item starts anew, whatever its time

    def _fail_on(self, subject: Any, error: BaseException) -> None:
        """Reject an item or a Timer, or stop at it. What had been waiting in this node is put back by the caller."""
        stopper = stopper_of(self)
        if not stopper.stops_at(subject, error) and not stopper.stops_for(subject, error, self._item_time):
            self._reject(subject, error, self._item_time)

    def _copy_to_send(self, item: Any) -> Any:
        """Return a copy of `item`. The item that is being processed is passed on itself, unless a PerKey keeps it."""
        own_values = self._handed_out.values()
        current_item = self._last_subject
        is_kept = id(current_item) in map(id, own_values)
        return self._sent_copies.of(item, own_values, unchanged=None if is_kept else current_item)
