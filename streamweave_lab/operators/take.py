"""Take, Sample and Deduplicate: steps that send only some of their items.

Deduplicate goes by event time, the time written in an item. Its frontier is the event time before which no more items
are expected. The base class `HoldingNode` rounds the frontier down to a multiple of `within`, keeps that as `_reached`,
and calls `_advance_to` whenever it grows. The base class `ExpiringNode` provides the table of keys (`_key_table`) and
the option `expire_after`.

`NOT_VALUES` are the types of coroutines and generators, which a key function may return by mistake. `check_value`
raises for them. `reject` sends an item by the port `error`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Iterator, Sequence
from hashlib import blake2b
from random import Random
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError, HoldFullError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Bound, Facts, Read
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import NeedsRows, TakesColumns
from streamweave_lab.graph.port import Out, T
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.showing import instant
from streamweave_lab.operators.combining.holding import HoldingNode, check_at_least_one
from streamweave_lab.operators.contents.facts import Fact, Held, Parts
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_dict
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, keyed_state
from streamweave_lab.operators.keyed.on_columns.node import KeyedOnColumns
from streamweave_lab.operators.windows.on_columns import few_rows

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch

_FEW_TO_TAKE = 10_000
"""Take reads up to so many items as rows. A source of columns would read far beyond them, and could fail there."""


class Take(Step[T, T], TakesColumns):
    """Sends the first `n` items, with their event times, and drops the rest.

        sw.Take("first", 2)  # 1, 2, 3 → 1, 2

    After these items its sources end, unless another node needs more of them.

    Raises: GraphError if `n` is less than 1.
    """

    def __init__(self, name: str, n: int) -> None:
        super().__init__(name)
        check_at_least_one(self, "n", n)
        self._n = n

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(), sends="items", multiplies=False, drops="had its items already", by_arrival=True, lineage="item"
        )

    def opened(self) -> None:
        """Start counting."""
        self._left = self._n
        """How many more items to send."""
        self._needed_rows = few_rows.NeededRows()
        self.wake_at(self.clock.now())  # `restore` comes after this method, so `woken` checks the count

    def woken(self, now: float) -> None:
        """End the sources in the first turn if a resumed run has already had all items."""
        if not self._left:
            self.stop_input()

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send as many of the items as are still wanted."""
        if self._left:
            taken, _ = batch.split(self._left)
            self._left -= len(taken)
            self.send("out", taken.items, taken.times)
        if not self._left:
            self.stop_input()

    def _fields_needed(self) -> frozenset[str] | str:
        return frozenset() if self._n > _FEW_TO_TAKE else "it takes too few items to gain from columns"

    def _take_columns(self, columns: Any, times: Any) -> None:
        if len(columns) < few_rows.FEWEST_ROWS:
            self._needed_rows.give(self, columns, times)
        else:
            self.on_batch("in", Batch(columns, times))  # it only slices them

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"n": self._n}

    def snapshot(self) -> int:
        """Return how many items are still wanted."""
        return self._left

    def restore(self, state: int) -> None:
        """Continue counting."""
        self._left = state


class Sample(Step[T, T]):
    """Sends a random `share` of the items, from 0 to 1, with their event times.

        sw.Sample("tenth", 0.1)

    The same `seed` chooses the same positions in the stream in every run. With `key` it chooses keys instead: all items
    of a key are sent, or none, whatever their order. Keys are the same if their `repr` is. An item on which `key`
    raises leaves by `error`.

    Raises: GraphError if `share` is not from 0 to 1.
    """

    def __init__(
        self, name: str, share: float, seed: int = 0, *, key: Callable[[T], Hashable] | Names | None = None
    ) -> None:
        super().__init__(name)
        if not 0 <= share <= 1:
            raise GraphError(f"{self!r}: share must be from 0 to 1, not {share!r}")
        self._key = picker(self, "key", key)
        self._share = share
        self._seed = seed

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self._key, Use.KEY),),
            sends="items",
            multiplies=False,
            drops="did not choose it",
            by_arrival=self._key is None,
            lineage="item",
        )

    def opened(self) -> None:
        """Start with the seed."""
        self._random = Random(self._seed)  # noqa: S311 - the choice must be the same in every run

    def on_batch(self, port: str, batch: Batch) -> None:
        """Choose items, and send them."""
        share, key = self._share, self._key
        if key is None:
            random = self._random.random
            chosen = [index for index in range(len(batch.items)) if random() < share]
        else:
            chosen = [
                index
                for index, (item, time) in enumerate(with_times(self, batch.items, batch.times))
                if self._is_chosen(key, item, time)
            ]
        times = [batch.times[index] for index in chosen] if batch.times else None
        self.send("out", [batch.items[index] for index in chosen], times)

    def _is_chosen(self, key_of: Callable[[Any], Any], item: Any, time: float | None) -> bool:
        """Return whether the hash of an item's key falls into the share. Reject the item if `key_of` raises."""
        try:
            key = key_of(item)
            if type(key) in NOT_VALUES:
                check_value(self, "key", key)
            text = f"{self._seed} {key!r}"
        except item_failure() as error:
            self.reject(item, error, time)
            return False
        # Not hash(), which differs from process to process.
        digest = blake2b(text.encode(), digest_size=7).digest()  # 56 bits
        return int.from_bytes(digest) < self._share * 2**56

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    def snapshot(self) -> Any:
        """Return the state of the random numbers; None with `key`, which uses none."""
        return None if self._key else self._random.getstate()

    def restore(self, state: Any) -> None:
        """Continue with the next random number."""
        self._random.setstate(state)


class Deduplicate(Step[T, T], KeyedOnColumns, HoldingNode):
    """Sends the first item of each key, and drops that key's items for the next `within` seconds of event time.

        sw.Deduplicate("new", lambda event: event.id, within=3600)

    An item is a duplicate if it is less than `within` seconds after the last sent item of its key, or earlier than that
    item. When the frontier passes a multiple of `within`, the node forgets the keys whose time is over. An item earlier
    than that multiple is late and leaves by `late`, because its key may have been forgotten. With `within=math.inf`
    every key is remembered forever, and items need no event times.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock.
    With `expire_by="event_time"` they are seconds of event time. Unlike with `within`, a duplicate counts too.

    An item leaves by `error` if `key` raises, if it needs an event time and has none, or if its key is new while `hold`
    keys are remembered.

    Raises: GraphError if `within` is not more than 0, or `hold` is less than 1.
    """

    late: Out[T]

    def __init__(
        self,
        name: str,
        key: Callable[[T], Hashable] | Names,
        within: Duration,
        *,
        hold: int = 1_000_000,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None:
        super().__init__(name)
        self._key = picker(self, "key", key, needed=True)
        self._forever = within == math.inf
        within = math.inf if self._forever else seconds_above_zero(self, "within", within)
        # This sets the step of `_reached`, and `_hold`. With `_forever` the step is not used, but must be finite.
        self._advance_every(1.0 if self._forever else within, hold)
        if self._forever:
            self.window_granularity = None  # it needs no watermarks at exact times
        self._within = within
        self._set_key_expiry(expire_after, expire_by)

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self._key, Use.KEY),),
            sends="items",
            multiplies=False,
            drops="dropped it as a duplicate",
            by_arrival=True,
            lineage="item",
            state=keyed_state(self, gathers=self._forever, within=self._within),
            limits=lambda: [self._key_limit()],
            tally=lambda taken, sent: (taken, sent),
            expires_by_event_time=self._expires_by_event_time,
        )

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        self._last: dict[Any, float] = self._keep_by_key({})
        """For each key, the event time of its last sent item; 0 if that had none."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the items that are not duplicates."""
        key_of = self._key if self._event_expiry else self._touching_keys(self._key)
        self._key_table.still_touched()  # `_is_new` does not check how many keys it has noted
        out = [(item, time) for item, time in self._on_time(batch) if self._is_new(key_of, item, time)]
        times = [time for _, time in out] if batch.times else None
        self.send("out", [item for item, _ in out], times)

    def _is_new(self, key_of: Callable[[Any], Any], item: Any, time: float | None) -> bool:
        """Return whether to send an item, and if so remember its key. Reject the item if that fails."""
        last_sent = self._last
        try:
            key = key_of(item)
            if self._event_expiry:
                self._event_expiry.use(key, time)
                if len(last_sent) >= self._hold:
                    self._event_expiry.make_room()
            if key in last_sent:
                if self._forever or time is None or time < plus(last_sent[key], self._within):
                    return False
            elif type(key) in NOT_VALUES:  # a known key has passed this check already
                check_value(self, "key", key)
            elif len(last_sent) >= self._hold:
                raise HoldFullError(self.name, self._hold, "keys", self._key_limit().remedy)
            last_sent[key] = 0.0 if time is None else time
            if (touched := self._key_table.touched) is not None:
                touched.add(key)  # so that the next checkpoint saves this key
        except item_failure() as error:
            self.reject(item, error, time)
            return False
        return True

    def _take_by_key(self, columns: Any, times: Any) -> None:
        """Sort out the late rows of a batch of columns, and take the others."""
        if times is None and not self._forever:
            raise NeedsRows("its items have no event time")
        if self._forever or times.seconds.min() >= self._reached:
            super()._take_by_key(columns, times)
            return
        (late,) = (times.seconds < self._reached).nonzero()
        (on_time,) = (times.seconds >= self._reached).nonzero()
        if len(on_time):
            super()._take_by_key(columns.at(on_time), times.at(on_time))
        self._outbox_for("late").late(columns.at(late), times.at(late))

    def _take_keyed(self, batch: KeyedBatch) -> None:
        from streamweave_lab.operators.keyed.on_columns.choosing import remember_new_rows  # it imports NumPy

        self.send("out", *batch.at(remember_new_rows(batch, self._key_table, self._within, self._hold)))

    def _key_limit(self) -> Bound:
        return Bound(
            len(self._last), self._hold, "key", "give it a larger hold=, or a shorter within= or expire_after="
        )

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the value of a key, for tables and look-ups of state."""
        return Held(Parts(seen=Fact(True)) if self._forever else Parts(sent_at=Fact(instant(stored))))

    def _on_time(self, batch: Batch, watermarks: Sequence[float] = ()) -> Iterator[tuple[Any, Any]]:
        """Return the items that are not late, with their event times. With `within=math.inf`, none is late."""
        if not self._forever:
            return super()._on_time(batch, watermarks)
        return with_times(self, batch.items, batch.times)

    def _advance_to(self, reached: float) -> None:
        """Forget the keys of which no item from `reached` on can be a duplicate."""
        if not self._forever:
            cutoff = plus(reached, -self._within)
            recent = {key: time for key, time in self._last.items() if time > cutoff}
            self._last = self._key_table.keep_only(recent)

    frontier_out = Step.frontier_out  # no items are held back

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key}

    def key_for(self, port: str) -> Callable[[Any], Any]:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return when each key was last sent, and how far the frontier has advanced."""
        return {"reached": self._reached, "last": self._table_with_ages()}  # the ages are for `expire_after`

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Divide the snapshots of the old shards (copies of the graph) by key among the new ones, those of `deal`.

        All continue from the earliest frontier.
        """
        reached = min(state["reached"] for state in states)
        last = super()._dealt([s["last"] for s in states], deal)
        return {shard: {"reached": reached, "last": last[shard]} for shard in deal.shards}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._reached = state["reached"]
        last_sent = self._load_key_ages(state["last"])  # restores the ages, and returns the dict without them
        self._last = self._keep_by_key(own_dict(last_sent))
