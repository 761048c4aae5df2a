"""CombineLatest: the latest item of each of several streams, together.

The node keeps the latest item of each input for each key, and `_use` updates that and sends the tuple. By default
`on_batch` calls it at once. With `in_order`, items first wait in a heap until the frontier, the event time before which
no more items are expected, has passed them.

`JoiningNode` provides the matching of keys (`_join_keys`) and the rows of `flat=True` (`_flat_rows`), `ExpiringNode`
the table of keys and `expire_after`, and `HoldingNode` the tracking of the frontier, with calls of `_advance_to`.
It also has `_hold` (the user's `hold`), `_reached` (the event time up to which items were used), and `_on_time`, which
sends late items away. `holds` tells the engine how many items wait.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from heapq import heappop, heappush
from operator import or_
from typing import Any, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, HoldFullError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import Bound, Facts, Read
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.port import In, Out, Outlet
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.combining.holding import (
    WAITING,
    HoldingNode,
    do_in_turns,
    waiting_limit,
    warn_of_no_effect,
)
from streamweave_lab.operators.combining.matching.flat_rows import Row, fields_of_all, saved_fields
from streamweave_lab.operators.combining.matching.keys import KeyArgument, comparable, rekeyed
from streamweave_lab.operators.combining.matching.node import JoiningNode
from streamweave_lab.operators.contents.facts import Held, Item, Parts
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, ExpiringNode, keyed_state
from streamweave_lab.operators.keyed.running_results import SendsRunningResults
from streamweave_lab.operators.reduce import no_key

P = TypeVar("P", default=tuple[Any, ...])
"""The type that the node sends: tuples, or with `flat=True` rows."""
_Key = Callable[[Any], Hashable] | Names

_FEWER_KEYS = "give it a larger hold=, or let expire_after= forget keys sooner"


class CombineLatest(JoiningNode, ExpiringNode, HoldingNode, SendsRunningResults, Outlet[P]):
    """Sends a tuple with the latest item of each input whenever an item arrives, once every input has had one.

        climate = sw.CombineLatest("climate", "heat", "damp")
        sw.Replay("thermometer", [20, 21]) >> climate["heat"]
        sw.Replay("hygrometer", [0.4]) >> climate["damp"]

    A tuple has the event time of the item that caused it. With `key` each key has its own latest items; give one
    function or name, or a dictionary with one for each input. `expire_after` forgets a key that has had no item for
    that many seconds of the run's clock, or with `expire_by="event_time"` of event time. Keys match as in an
    `IntervalJoin`, so a missing key gives no tuple. A key that all inputs share may also be given as `on`.

    Items are used as they arrive, so the results depend on which input is faster. With `in_order=True` they are first
    sorted by event time, as by a `Merge` with the same `every` and `hold`, and late ones leave by `late`. Items with
    equal times are used in the order of the inputs.

    With `flat=True` it sends dicts with the fields of all these items. A key field is one column. Any other field whose
    name an earlier input has gets the name of its own input as a suffix, as in `at_damp`.

    Each tuple replaces the one before it of its key, so the start warns of a later node that would add up or rank them
    all. `final=False` says that you want every version there.

    An item leaves by `error` if `key` raises, or if its key is new while `hold` keys are kept.

    Raises: GraphError without two different inputs, if `key` does not match them, or if a number is out of range.
    """

    out: Out[P]
    late: Out[Any]
    error: Out[Failure[Any]]

    @overload
    def __init__(
        self,
        name: str,
        *inputs: str,
        key: _Key | Mapping[str, _Key] | None = None,
        on: _Key | None = None,
        in_order: bool = False,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[False] = False,
    ) -> None: ...
    @overload
    def __init__(
        self: CombineLatest[Row],
        name: str,
        *inputs: str,
        key: _Key | Mapping[str, _Key] | None = None,
        on: _Key | None = None,
        in_order: bool = False,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[True],
    ) -> None: ...
    def __init__(
        self,
        name: str,
        *inputs: str,
        key: _Key | Mapping[str, _Key] | None = None,
        on: _Key | None = None,
        in_order: bool = False,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: bool = False,
    ) -> None:
        super().__init__(name)
        for port in inputs:
            if not isinstance(port, str) or not port.isidentifier() or port in ("in", "in_", *self.outputs):
                raise GraphError(f'{self!r} cannot have an input {port!r}; give it a name such as "prices"')
        if len(inputs) < 2 or len(set(inputs)) < len(inputs):
            raise GraphError(f'{self!r} needs two or more inputs with different names, such as "prices", "rates"')
        if on is not None:
            key = self._key_argument("key", key, on).read
        self._keys: dict[str, Any] = dict(key) if isinstance(key, Mapping) else dict.fromkeys(inputs, key)
        if set(self._keys) != set(inputs):
            raise GraphError(f"{self!r}: key must have one function for each of {', '.join(inputs)}")
        self._keys = {port: picker(self, "key", pick, needed=key is not None) for port, pick in self._keys.items()}
        self._advance_every(every, hold)  # checks and keeps both
        self._set_key_expiry(expire_after, expire_by)
        self._set_final(final)
        if not in_order:
            self.window_granularity = None  # it needs no watermarks at exact times
            # Warn if the user gave `every`, whose default is 1.
            warn_of_no_effect(self, "add in_order=True", every=self._every.seconds != 1)
        self._ports = inputs
        self._in_order = in_order
        arguments = {port: KeyArgument("key", pick or no_key) for port, pick in self._keys.items()}
        self._set_inputs(arguments, suffixes={port: f"_{port}" for port in inputs}, flat=flat)
        self.inputs = {port: In(self, port) for port in inputs}

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=tuple(Read(key, Use.KEY, port) for port, key in self._keys.items()),
            sends="rows" if self._flat else "unknown",
            matches_keys=True,
            times_results=True,
            sends_versions=True,
            lineage="kept items",
            by_arrival=not self._in_order,
            order_remedy="set in_order=True",
            sorts=self._in_order,
            equal_times_matter=tuple(self.inputs),
            waits_for="frontier",
            sends_held=True,
            state=keyed_state(self, gathers=any(self._keys.values())),
            limits=lambda: [Bound(len(self._latest), self._hold, "key", _FEWER_KEYS), waiting_limit(self)],
            expires_by_event_time=self._expires_by_event_time,
        )

    def __getitem__(self, port: str) -> In[Any]:
        """Return an input port. Raises: GraphError if there is no such port."""
        if port not in self.inputs:
            raise GraphError(f"{self!r} has no input {port!r}; it has {', '.join(self.inputs)}")
        return self.inputs[port]

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._latest: dict[Any, dict[str, Any]] = self._keep_by_key({})
        """For each key, the latest item of each input, by the input's name."""
        self._waiting: list[tuple[float, int, int, Any]] = []
        """With `in_order`: a heap of (event time, index of the input, arrival number, item)."""
        self._number = 0
        """The last arrival number."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Use the items, or with `in_order` keep them until the frontier has passed them."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)
        if not self._in_order:
            for item, item_time in with_times(self, batch.items, batch.times):
                self._use(port, item, item_time)
            return
        index = self._ports.index(port)
        for item, time in self._on_time(batch):
            if self.holds >= self._hold:
                self.reject(item, HoldFullError(self.name, self._hold, WAITING), time)
                continue
            self._number += 1
            self.holds += 1
            heappush(self._waiting, (time, index, self._number, item))

    def advanced(self, frontier: float) -> None:
        """Use the items that the frontier has passed."""
        if self._in_order:
            self._catch_up(frontier)
        self._expire_keys(frontier)

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier; with `in_order` the last multiple of `every` that it has passed."""
        return super().frontier_out(frontier) if self._in_order else frontier

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        keys = {f"key of {port}": key for port, key in self._keys.items()}
        return {"inputs": ", ".join(self._ports), "in_order": self._in_order, **keys}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._keys.get(port)

    @returns_copy
    def snapshot(self) -> Any:
        """Return the latest and the waiting items, and how far the frontier has advanced."""
        waiting = {"waiting": self._waiting, "number": self._number, "reached": self._reached}
        return {"latest": self._table_with_ages(), **waiting, **saved_fields(self._flat_rows)}

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute snapshots by key among the shards (copies of the graph) on which the node runs next."""

        def key_of(entry: tuple[float, int, int, Any]) -> Any:
            _, input_index, _, item = entry
            read_key = self._keys[self._ports[input_index]] or no_key
            return read_key(item)

        latest = super()._dealt([state["latest"] for state in states], deal)
        common = {"reached": min(state["reached"] for state in states), **fields_of_all(states)}
        # `deal.heaps` divides the waiting items by key, and gives them new arrival numbers (at index 2) from 1 on.
        return {
            shard: {"latest": latest[shard], "waiting": waiting, "number": len(waiting), **common}
            for shard, waiting in deal.heaps([state["waiting"] for state in states], key_of, number_at=2).items()
        }

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        # Earlier versions saved keys as they came. If two of them now count as one, their dicts are merged.
        saved = rekeyed(state["latest"], convert=comparable, merge=or_)
        self._latest = self._keep_by_key(self._load_key_ages(saved))
        self._waiting = state["waiting"][:]
        self._number = state["number"]
        self._reached = state["reached"]
        self.holds = len(self._waiting)
        if self._flat_rows:
            self._flat_rows.restore(state, self._kept())

    def _kept(self) -> Iterator[tuple[str, Any]]:
        """Yield `(input name, item)` for each item that the node has."""
        for latest in self._latest.values():
            yield from latest.items()
        yield from ((self._ports[index], item) for _, index, _, item in self._waiting)

    def _advance_to(self, reached: float) -> None:
        """Use the items that wait before the event time `reached`, over as many turns as that takes."""
        if self._waiting and self._waiting[0][0] < reached:
            do_in_turns(self, self._using(reached))

    def _using(self, reached: float) -> Iterator[None]:
        """Use the items that wait before the event time `reached`. Yield after each, so that other nodes get a turn."""
        stopper = stopper_of(self)
        while self._waiting and self._waiting[0][0] < reached:
            time, index, _, item = self._waiting[0]
            self._use(self._ports[index], item, time)
            if stopper.has_stopped:
                return
            heappop(self._waiting)
            self.holds -= 1
            yield

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the value of a key, for users who inspect the state."""
        return Held(Parts({port: Item(port, item) for port, item in stored.items()}))

    def _waits_without_key(self) -> int:
        """Return how many items wait in the heap, and so are under no key when a user inspects the state."""
        return self.holds

    def _use(self, port: str, item: Any, time: float | None) -> None:
        """Keep an item as the latest of its input and key, and send the combination if every input has one."""
        try:
            key = self._join_keys.of(port, item)
            if self._idle_key_seconds:
                self._use_key(key, time)
                if self._event_expiry and self._in_order and len(self._latest) >= self._hold:
                    self._event_expiry.make_room(time)
            if key not in self._latest and len(self._latest) >= self._hold:
                raise HoldFullError(self.name, self._hold, "keys", _FEWER_KEYS)
        except item_failure() as error:
            if not (self._in_order and stopper_of(self).stops_for(item, error, time)):
                self.reject(item, error, time)
            return
        latest = {**self._latest.get(key, {}), port: item}
        self._key_table.set(key, latest)  # this sets `_latest[key]`, and notes the change for checkpoints
        if len(latest) == len(self._ports):
            items, times = self._emitted.setdefault("out", ([], []))  # the buffer that the engine sends as a batch
            combined = tuple(map(latest.get, self._ports))
            items.append(self._flat_rows.row(*combined) if self._flat_rows else combined)
            times.append(time)
