"""IntervalJoin and WindowJoin: pairs of items of two streams that have the same key and belong together in time."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict
from functools import partial
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Generic, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.errors import GraphError, StateError, user_failure
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.port import In, Out, Outlet
from streamweave_lab.operators.combining.holding import HoldingNode, do_in_turns
from streamweave_lab.operators.combining.matching.flat_rows import Row, fields_of_all, saved_fields
from streamweave_lab.operators.combining.matching.keys import KeyArgument
from streamweave_lab.operators.combining.matching.node import JoiningNode
from streamweave_lab.operators.contents.joins import BothSidesView, SideView
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.join_buffer import JoinBuffer
from streamweave_lab.operators.keyed.table import GrowingList, HasTables, Table
from streamweave_lab.operators.values.copies import returns_copy
from streamweave_lab.operators.values.exact_time import TimeBound, last_instant, plus
from streamweave_lab.operators.windows.calendar import tumbling_from
from streamweave_lab.operators.windows.dealing import renumbered
from streamweave_lab.operators.windows.sizes import Tumbling

L = TypeVar("L", bound=Any, default=Any)
R = TypeVar("R", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)
P = TypeVar("P", default=tuple[L, R])
"""What a join sends: pairs, or with `flat=True` rows."""


class _Join(JoiningNode, HoldingNode, Outlet[P], HasTables, Divisible, WithStateViews, Generic[L, R, P]):
    """The ports and keys that both joins have."""

    left: In[L]
    right: In[R]
    out: Out[P]
    left_only: Out[L]
    right_only: Out[R]
    error: Out[Failure[Any]]
    late: Out[L | R]

    def __init__(
        self, name: str, left_key: Callable[[L], K] | Names, right_key: Callable[[R], K] | Names, *, flat: bool
    ) -> None:
        super().__init__(name)
        left_key = picker(self, "left_key", left_key, needed=True)
        right_key = picker(self, "right_key", right_key, needed=True)
        self._keys: dict[str, Callable[[Any], Any]] = {"left": left_key, "right": right_key}
        arguments = {side: KeyArgument(f"{side}_key", key) for side, key in self._keys.items()}
        self._set_inputs(arguments, {"left": "", "right": "_right"}, flat=flat)

    def _send_pairs(self, pairs: list[tuple[Any, Any]], times: list[float]) -> None:
        self.send("out", pairs if self._flat_rows is None else self._flat_rows.rows(pairs), times)

    def _send_unmatched(self, port: str, items: list[Any], times: list[float]) -> None:
        if items:
            self.send(f"{port}_only", items if self._flat_rows is None else self._flat_rows.alone(port, items), times)

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {f"{side}_key": key for side, key in self._keys.items()}

    def _tail(self) -> Out[P]:
        return self.out

    def key_for(self, port: str) -> Callable[[Any], Any]:
        """Return the function that gives the key of an item."""
        return self._keys[port]


class IntervalJoin(_Join[L, R, P]):
    """Sends a pair `(left, right)` for every two items with the same key whose event times are near each other.

        sw.IntervalJoin("paid", lambda order: order.id, lambda payment: payment.order, within=(0, 3600))

    Draw the two streams to its ports `left` and `right`, and give the key functions in the same order.

    Keys match by their value, so 7 matches 7.0. A missing key matches nothing, except that a None which your own
    function returns is an ordinary key. Keys that can never match, such as 7 and "7", give a warning.

    `within=(before, after)` is in seconds: the right item may come up to `before` seconds before the left one and up to
    `after` seconds after it, both included. Either may be negative: `(-5, 10)` means 5 to 10 seconds after. Event times
    are exact decimals, so 0.8 is within 0.1 of 0.7. A calculated time next to a whole number of microseconds counts as
    that number, and the time of a Window's result counts as the end of its window.

    A pair is sent as soon as both items have arrived, with the later of their event times. An item is kept until the
    frontier has passed everything that could match it. If it had no match, it then leaves by `left_only` or
    `right_only`, with the last event time at which a match could have come. Which side is faster changes only the order
    of the pairs.

    With `flat=True` it sends rows instead of pairs: dicts with the fields of both items. A key that has the same name
    on both sides is one column, and other fields of the right item get the suffix `_right` if the left has their name.
    `left_only` and `right_only` then send such rows too, with None for the other side. For an outer join, draw them to
    the same node as `out`.

    An item is late, and leaves by `late`, if it is earlier than the last multiple of `every` seconds that the frontier
    has passed. The frontier promised downstream advances in the same steps. A greater `every` is less work if a stream
    is replayed fast. An item leaves by `error` if it has no event time, if its key function raises, or if it arrives
    while `hold` items are kept.

    Raises: GraphError if the interval is empty or not finite, or `every` or `hold` is out of range.
    """

    @overload
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names,
        right_key: Callable[[R], K] | Names,
        *,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[False] = False,
    ) -> None: ...
    @overload
    def __init__(
        self: IntervalJoin[Any, Any, Row],
        name: str,
        left_key: Callable[[Any], K] | Names,
        right_key: Callable[[Any], K] | Names,
        *,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[True],
    ) -> None: ...
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names,
        right_key: Callable[[R], K] | Names,
        *,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: bool = False,
    ) -> None:
        super().__init__(name, left_key, right_key, flat=flat)
        is_pair = isinstance(within, Sequence) and not isinstance(within, str)
        match [seconds_if_duration(self, "within", each) for each in within] if is_pair else within:
            case (int() | float() as before, int() | float() as after) if -math.inf < -before <= after < math.inf:
                pass
            case _:
                raise GraphError(f"{self!r}: within=(before, after) must be an interval in seconds, not {within!r}")
        self._advance_every(every, hold)
        # For an item of each side: how long before and after it an item of the other side can match.
        self._seconds_after = {"left": after, "right": before}
        self._bounds = {"left": (TimeBound(before), TimeBound(after)), "right": (TimeBound(after), TimeBound(before))}

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._buffers = {"left": JoinBuffer(), "right": JoinBuffer()}
        self._number = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Pair each item with those of the other side, and keep it for those that are still to come."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)
        key, plain, (before, after) = self._keys[port], self._join_keys.plain[port], self._bounds[port]
        mine, other = self._buffers[port], self._buffers["right" if port == "left" else "left"]
        pairs: list[tuple[Any, Any]] = []
        times: list[float] = []
        my_matches: list[int] = []
        other_matches: list[int] = []
        mine.row_table.touch(range(self._number, self._number + len(batch.items)))
        for item, time in self._on_time(batch):
            try:
                self._check_room("items that may still have a match")
                k = key(item)
                if type(k) not in plain:
                    k = self._join_keys.settled(port, k)
                mine.add(self._number, (time, k, item))
            except user_failure() as error:
                self.reject(item, error, time)
                continue
            for at, number in other.between(k, time, before, after):
                match = other.rows[number][2]
                pairs.append((item, match) if port == "left" else (match, item))
                times.append(max(time, at))
                other_matches.append(number)
                my_matches.append(self._number)
            self._number += 1
            self.holds += 1
        if pairs:
            mine.note_matches(my_matches)
            other.note_matches(other_matches)
            self._send_pairs(pairs, times)

    def _advance_to(self, reached: float) -> None:
        for port in ("left", "right"):
            self._forget(port, reached)

    def finished(self) -> None:
        """Send all items that had no match, because none can come any more."""
        self._advance_to(math.inf)

    def _forget(self, port: str, reached: float) -> None:
        """Forget the items that no item from `reached` on can match, and send those that had no match."""
        after, seconds = self._bounds[port][1], self._seconds_after[port]
        unmatched: list[Any] = []
        times: list[float] = []
        before = len(self._buffers[port])
        for (time, _, item), matched in self._buffers[port].forget(after, reached):
            if not matched:
                unmatched.append(item)
                times.append(max(time, plus(time, seconds)))
        self.holds -= before - len(self._buffers[port])
        self._send_unmatched(port, unmatched, times)

    def _state_views(self) -> Iterable[StateView]:
        return [SideView(side, buffer) for side, buffer in self._buffers.items()]

    def _state_tables(self) -> Sequence[Table]:
        return [table for buffer in self._buffers.values() for table in buffer.tables]

    @returns_copy
    def snapshot(self) -> Any:
        """Return the items of both sides, and how far the frontier has advanced."""
        sides = {port: buffer.tables for port, buffer in self._buffers.items()}
        return {"reached": self._reached, "number": self._number, **sides, **saved_fields(self._flat_rows)}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._reached, self._number = state["reached"], state["number"]
        for port in ("left", "right"):
            self._buffers[port] = JoinBuffer.restored(state[port], partial(self._join_keys.restored, port))
        self.holds = sum(map(len, self._buffers.values()))
        if self._flat_rows:
            kept = ((port, row[2]) for port, buffer in self._buffers.items() for row in buffer.rows.values())
            self._flat_rows.restore(state, kept)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        numbers = renumbered([*state["left"][0], *state["right"][0]] for state in states)
        common = {"reached": _earliest_reached(states), "number": sum(map(len, numbers)), **fields_of_all(states)}
        dealt: dict[int, Any] = {shard: {**common, "left": ({}, set()), "right": ({}, set())} for shard in deal.shards}
        for state, new in zip(states, numbers, strict=True):
            for port in ("left", "right"):
                rows, matched = state[port]
                for number, row in rows.items():
                    own_rows, own_matched = dealt[deal.shard_of(row[1])][port]
                    own_rows[new[number]] = row
                    if number in matched:
                        own_matched.add(new[number])
        return dealt


def _earliest_reached(states: Sequence[Any]) -> float:
    """Return how far the shard had come that was furthest behind, so that a move makes no item late."""
    return min((float(state["reached"]) for state in states), default=-math.inf)


_WindowItems = list[tuple[bool, Any, Any]]
"""The items of one window in the order in which they arrived: whether it is of the left side, its key, the item."""

_PIECE = 100
"""Pairs to send at a time: 1,000 items on each side with one key make a million pairs."""


class WindowJoin(_Join[L, R, P]):
    """Sends a pair `(left, right)` for every two items with the same key in the same window of event time.

        sw.WindowJoin("hourly", lambda sale: sale.city, lambda weather: weather.city, sw.Tumbling(seconds=3600))

    Draw the two streams to its ports `left` and `right`, and give the key functions in the same order.

    The windows are those of a `Window` with the same `size`, including its `offset` and `zone`.

    The pairs of a window are sent when the frontier reaches its end, or when all inputs have ended. Earlier windows
    come first; the pairs of a window are in the order in which the left items arrived, and for each of them in the
    order of the right ones. Items whose key the other side does not have in that window then leave by `left_only` and
    `right_only`. All of these have the last instant of the window as their event time.

    Keys match as in an `IntervalJoin`. As there, all three ports send rows with named columns if `flat=True`.

    An item is late, and leaves by `late`, if the frontier has reached the end of its window. An item leaves by `error`
    if it has no event time, if its key function raises, or if it arrives while `hold` items are kept.

    Raises: GraphError if `size` is neither a Tumbling nor a Calendar, or `hold` is less than 1.
    """

    cut_short_at_end = True

    @overload
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names,
        right_key: Callable[[R], K] | Names,
        size: Tumbling,
        *,
        hold: int = 1_000_000,
        flat: Literal[False] = False,
    ) -> None: ...
    @overload
    def __init__(
        self: WindowJoin[Any, Any, Row],
        name: str,
        left_key: Callable[[Any], K] | Names,
        right_key: Callable[[Any], K] | Names,
        size: Tumbling,
        *,
        hold: int = 1_000_000,
        flat: Literal[True],
    ) -> None: ...
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names,
        right_key: Callable[[R], K] | Names,
        size: Tumbling,
        *,
        hold: int = 1_000_000,
        flat: bool = False,
    ) -> None:
        super().__init__(name, left_key, right_key, flat=flat)
        if not isinstance(size, Tumbling):
            raise GraphError(f"{self!r} needs a size such as Tumbling(seconds=60), not {size!r}")
        self._advance_by_windows(size, hold)

    def opened(self) -> None:
        """Start without windows."""
        super().opened()
        self._windows: dict[float, GrowingList] = {}
        """The `_WindowItems` of each window, by its start."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Put each item into its window."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)
        key, plain, left = self._keys[port], self._join_keys.plain[port], port == "left"
        start = end = -math.inf
        items: _WindowItems = []
        for item, time in self._on_time(batch):
            try:
                self._check_room("items of windows that are still open")
                k = key(item)
                if type(k) not in plain:
                    k = self._join_keys.settled(port, k)
            except user_failure() as error:
                self.reject(item, error, time)
                continue
            if not start <= time < end:
                start, end = self._every.bounds(time)
                if start not in self._windows:
                    self._windows[start] = GrowingList([])
                items = self._windows[start].values
            items.append((left, k, item))
            self.holds += 1

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier. Results of open windows come after it."""
        return frontier

    def _advance_to(self, reached: float) -> None:
        if any(start < reached for start in self._windows):
            do_in_turns(self, self._sending(reached))

    def _sending(self, reached: float) -> Iterator[None]:
        for start in sorted(start for start in self._windows if start < reached):
            items = self._windows.pop(start).values
            yield from self._send_window(items, last_instant(self._every.bounds(start)[1]))
            self.holds -= len(items)

    def finished(self) -> None:
        """Send the pairs of every window that is still open."""
        self._advance_to(math.inf)

    def _send_window(self, items: _WindowItems, time: float) -> Iterator[None]:
        rights: dict[Any, list[Any]] = defaultdict(list)
        for left, key, item in items:
            if not left:
                rights[key].append(item)
        lefts = {key for left, key, _ in items if left}
        pairs = ((item, other) for left, key, item in items if left for other in rights.get(key, ()))
        while some := list(islice(pairs, _PIECE)):
            self._send_pairs(some, [time] * len(some))
            yield
        left_only = [item for left, key, item in items if left and key not in rights]
        right_only = [item for left, key, item in items if not left and key not in lefts]
        for port, unmatched in (("left", left_only), ("right", right_only)):
            self._send_unmatched(port, unmatched, [time] * len(unmatched))

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        # Earlier versions saved only the length. `restore` checks where the windows begin.
        return {**super().made_with(), "size": Tumbling(seconds=self._every.seconds)}

    def _state_views(self) -> Iterable[StateView]:
        windows = self._windows.copy().items()
        return (BothSidesView(items.values, self._every.bounds(start)) for start, items in windows)

    def _state_tables(self) -> Sequence[Table]:
        return [*self._windows.values()]

    @returns_copy
    def snapshot(self) -> Any:
        """Return the items of the open windows, and how far the frontier has advanced."""
        fields = saved_fields(self._flat_rows)
        return {"reached": self._reached, "windows": self._windows, "size": asdict(self._every), **fields}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot. Raises: StateError if its open windows are not windows of this size."""
        size = self._every
        saved = tumbling_from(state.get("size", {"seconds": size.seconds}))
        if any(saved.bounds(start) != size.bounds(start) for start in state["windows"]):
            why = "" if "size" in state else " (the version that saved them ignored offset= and zone= in a WindowJoin)"
            raise StateError(
                f"{self.name}: its saved windows have the size {saved!r}{why} and cannot continue as {size!r}; resume "
                f"with the saved size and drain the run before you change it, or give the node another name to start "
                f"it without windows"
            )
        self._reached = state["reached"]
        self._windows = {start: GrowingList(self._restored(items)) for start, items in state["windows"].items()}
        self.holds = sum(map(len, self._windows.values()))
        if self._flat_rows:
            entries = chain.from_iterable(state["windows"].values())
            self._flat_rows.restore(state, (("left" if left else "right", item) for left, _, item in entries))

    def _restored(self, items: _WindowItems) -> _WindowItems:
        restored = self._join_keys.restored
        return [(left, restored("left" if left else "right", key), item) for left, key, item in items]

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        windows: dict[int, dict[float, _WindowItems]] = {shard: {} for shard in deal.shards}
        for start in sorted({start for state in states for start in state["windows"]}):
            for shard, items in deal.lists((s["windows"].get(start, ()) for s in states), itemgetter(1)).items():
                if items:
                    windows[shard][start] = items
        size = next(({"size": state["size"]} for state in states if "size" in state), {})  # for `restore` to check
        common = {"reached": _earliest_reached(states), **size, **fields_of_all(states)}
        return {shard: {**common, "windows": own} for shard, own in windows.items()}
