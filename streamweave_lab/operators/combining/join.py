"""IntervalJoin and WindowJoin: pairs of items of two streams that have the same key and belong together in time.

Both keep items until the frontier, the event time before which no more items are expected, shows that no partner can
come. The base classes supply the rest:

- `HoldingNode` follows the frontier in the steps of `_every`, a size of windows. At each step it sets `_reached` and
  calls `_advance_to`. Its `_on_time` sends late items away, and its `_check_room` raises if `holds`, the number of kept
  items, is at its limit.
- `BufferingJoin` has `_flat_rows`, which makes the rows for `flat=True` and is else None. It also has `_join_keys`,
  whose `settled` gives a key the form in which equal values match. Keys of its `plain` types have that form already.
  This file has the joins for rows, and `on_columns/` for columns; `BufferingJoin` chooses between the two.
- `Divisible` calls `_dealt` to divide snapshots by key when a run resumes on another number of shards (copies of the
  graph).
- `HasTables` asks `_state_tables` for the containers whose changes checkpoints track, and `WithStateViews` asks
  `_state_views` for what to show a user who inspects the state.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict
from functools import partial
from itertools import chain, islice
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure
from streamweave_lab.graph.port import In, Out, Outlet
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.operators.combining.holding import PAUSE, HoldingNode, do_in_turns, waiting_limit
from streamweave_lab.operators.combining.matching.buffering import BufferingJoin, HeldItem
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows, Row, fields_of_all, saved_fields
from streamweave_lab.operators.contents.joins import BothSidesView, SideView
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import used_up
from streamweave_lab.operators.exact_time import TimeBound, last_instant, plus
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.join_buffer import JoinBuffer
from streamweave_lab.operators.keyed.table import GrowingList, HasTables, StateTable
from streamweave_lab.operators.windows.calendar import tumbling_from
from streamweave_lab.operators.windows.dealing import renumbered
from streamweave_lab.operators.windows.sizes import Tumbling

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.on_columns.held import HeldColumns

L = TypeVar("L", bound=Any, default=Any)
R = TypeVar("R", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)
P = TypeVar("P", default=tuple[L, R])
"""The type that a join sends: pairs, or with `flat=True` rows."""

_FORGOTTEN_AT_ONCE = 512


class _Join(BufferingJoin, HoldingNode, Outlet[P], HasTables, Divisible, WithStateViews, Generic[L, R, P]):
    """The ports and keys that both joins have."""

    left: In[L]
    right: In[R]
    out: Out[P]
    left_only: Out[L]
    right_only: Out[R]
    error: Out[Failure[Any]]
    late: Out[L | R]

    _tally = (0, 0)
    """How many items have left in this run, and how many of them had a partner. Counting a match at once would make
    every join look perfect until its first items expire."""

    def __init__(self, name: str, left_key: Any, right_key: Any, *, on: Any, flat: bool) -> None:
        super().__init__(name)
        given = {"left": left_key, "right": right_key}
        arguments = {side: self._key_argument(f"{side}_key", key, on) for side, key in given.items()}
        self._keys = {side: argument.read for side, argument in arguments.items()}
        self._set_inputs(arguments, suffixes={"left": "", "right": "_right"}, flat=flat)

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=tuple(Read(key, Use.KEY, port) for port, key in self._keys.items()),
            sends="rows" if self._flat else "unknown",
            matches_keys=True,
            times_results=True,
            lineage="kept items",
            waits_for="frontier",
            state=StateFacts(lambda: self.holds, "item", keeps_for=self._longest_wait()),
            limits=lambda: [waiting_limit(self)],
            tally=lambda _taken, _sent: self._tally,
        )

    def _longest_wait(self) -> float:
        """Return for how many seconds of event time an item is kept."""
        return self.window_granularity or 0.0

    def _count_judged(self, items: int, unmatched: int) -> None:
        judged, passed = self._tally
        self._tally = (judged + items, passed + items - unmatched)

    def _send_pairs(self, pairs: list[tuple[Any, Any]], times: list[float]) -> None:
        self.send("out", pairs if self._flat_rows is None else self._flat_rows.rows(pairs), times)

    def _send_unmatched(self, port: str, items: list[Any], times: list[float]) -> None:
        if not items:
            return
        if self._flat_rows is not None:
            items = self._flat_rows.alone(port, items)  # with None in the other side's columns
        self.send(f"{port}_only", items, times)

    def _state_views(self) -> Iterable[StateView]:
        held = self._held_columns
        return self._views_of_rows() if held is None else held.views()

    def _views_of_rows(self) -> Iterable[StateView]:
        raise NotImplementedError  # each join defines it

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {f"{side}_key": key for side, key in self._keys.items()}

    def key_for(self, port: str) -> Callable[[Any], Any]:
        """Return the function that gives the key of an item."""
        return self._keys[port]


class IntervalJoin(_Join[L, R, P]):
    """Sends a pair `(left, right)` for every two items with the same key whose event times are near each other.

        sw.IntervalJoin("paid", lambda order: order.id, lambda payment: payment.order, within=(0, 3600))

    Draw the two streams to its ports `left` and `right`, and give the key functions in the same order. If both sides
    have the same key, give it once instead, as in `on="id"`, and the other arguments by name.

    Keys match by their value: 7 matches 7.0 and `Decimal(7)`, a date matches its midnight, and times with a zone match
    if they are the same instant. A missing key matches nothing, and neither does a list of names with a missing part.
    But a None that your own function returns is an ordinary key; if both sides have it among other keys, the run warns.
    It also warns of keys that can never match, such as 7 and "7".

    `within=(before, after)` is in seconds: the right item may come up to `before` seconds before the left one and up to
    `after` seconds after it, both included. Either may be negative: `(-5, 10)` means 5 to 10 seconds after. Event times
    are exact decimals, so 0.8 is within 0.1 of 0.7. A calculated time next to a whole number of microseconds counts as
    that number, and the time of a Window's result counts as the end of its window.

    A pair is sent as soon as both items have arrived, with the later of their event times. An item is kept until the
    frontier has passed everything that could match it. If it had no match, it then leaves by `left_only` or
    `right_only`, with the last event time at which a match could have come. Which side is faster changes only the order
    of the pairs.

    With `flat=True` it sends rows instead of pairs: dicts with the fields of both items. A key that has the same name
    on both sides is one column. Other fields of the right item get the suffix `_right` if the left has their name, and
    get it again if that name is taken too. `left_only` and `right_only` then send such rows too, with None for the
    other side. For an outer join, draw them to the same node as `out`. A side that has not sent anything yet has the
    columns that its source or a `Select` declares, as a table or a header does. If none are known, it adds none, and a
    left side that ends so gets a warning.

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
        left_key: Callable[[L], K] | Names | None = None,
        right_key: Callable[[R], K] | Names | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[False] = False,
    ) -> None: ...
    @overload
    def __init__(
        self: IntervalJoin[Any, Any, Row],
        name: str,
        left_key: Callable[[Any], K] | Names | None = None,
        right_key: Callable[[Any], K] | Names | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: Literal[True],
    ) -> None: ...
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names | None = None,
        right_key: Callable[[R], K] | Names | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        within: tuple[Duration, Duration],
        every: Duration = 1.0,
        hold: int = 1_000_000,
        flat: bool = False,
    ) -> None:
        super().__init__(name, left_key, right_key, on=on, flat=flat)
        before, after = _interval_in_seconds(self, within)
        self._advance_every(every, hold)
        # For an item of each side: how long before and after it an item of the other side can match.
        self._seconds_after = {"left": after, "right": before}
        self._bounds = {"left": (TimeBound(before), TimeBound(after)), "right": (TimeBound(after), TimeBound(before))}

    def _longest_wait(self) -> float:
        return max(self._seconds_after.values())

    def _forget_rows(self) -> None:
        self._buffers = {"left": JoinBuffer(), "right": JoinBuffer()}
        """They store their items under their arrival numbers."""

    def _new_held_columns(self, flat: FlatRows) -> HeldColumns[Any]:
        from streamweave_lab.operators.combining.on_columns.interval import IntervalColumns  # it imports NumPy

        return IntervalColumns(self, flat)

    def _entries(self) -> Iterator[HeldItem]:
        for port, buffer in self._buffers.items():
            for number, (time, key, item) in buffer.rows.items():
                yield HeldItem(port, time, number, key, item, buffer.has_match(number))

    def _keep_entries(self, entries: list[HeldItem]) -> None:
        for port, time, number, key, item, has_match in entries:
            self._buffers[port].add(number, (time, key, item))
            if has_match:
                self._buffers[port].note_matches((number,))

    def _take_rows(self, port: str, batch: Batch) -> None:
        """Pair each item with those of the other side, and keep it for those that are still to come."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)  # rejects the items without named fields
        key_of = self._keys[port]
        plain_key_types = self._join_keys.plain[port]
        before, after = self._bounds[port]
        own_buffer = self._buffers[port]
        other_buffer = self._buffers["right" if port == "left" else "left"]
        pairs: list[tuple[Any, Any]] = []
        times: list[float] = []
        own_matched: list[int] = []
        other_matched: list[int] = []
        # A checkpoint saves only changed rows. Mark all numbers that this batch may use as changed.
        own_buffer.row_table.touch(range(self._number, self._number + len(batch.items)))
        for item, time in self._on_time(batch):
            try:
                self._check_room("items that may still have a match")
                key = key_of(item)
                if type(key) not in plain_key_types:
                    key = self._join_keys.settled(port, key)
                own_buffer.add(self._number, (time, key, item))
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            for partner_time, number in other_buffer.between(key, time, before, after):
                partner = other_buffer.rows[number][2]  # a row is (time, key, item)
                pairs.append((item, partner) if port == "left" else (partner, item))
                times.append(max(time, partner_time))
                other_matched.append(number)
                own_matched.append(self._number)
            self._number += 1
            self.holds += 1
        if pairs:
            own_buffer.note_matches(own_matched)
            other_buffer.note_matches(other_matched)
            self._send_pairs(pairs, times)

    def _advance_rows(self, reached: float) -> None:
        for port in ("left", "right"):
            if self._forget_some(port, reached):
                do_in_turns(self, self._forgetting(port, reached))

    def _forgetting(self, port: str, reached: float) -> Iterator[None]:
        while self._forget_some(port, reached):
            yield from PAUSE

    def _forget_some(self, port: str, reached: float) -> bool:
        """Forget items that no item from `reached` on can match, and send those that had no match.

        Return whether there may be more of them.
        """
        after = self._bounds[port][1]
        seconds = self._seconds_after[port]
        unmatched: list[Any] = []
        times: list[float] = []
        length_before = len(self._buffers[port])
        for (time, _, item), matched in islice(self._buffers[port].forget(after, reached), _FORGOTTEN_AT_ONCE):
            if not matched:
                unmatched.append(item)
                times.append(max(time, plus(time, seconds)))  # the last time at which a match could have come
        forgotten = length_before - len(self._buffers[port])
        self.holds -= forgotten
        self._count_judged(forgotten, len(unmatched))
        self._send_unmatched(port, unmatched, times)
        return forgotten == _FORGOTTEN_AT_ONCE

    def _views_of_rows(self) -> Iterable[StateView]:
        return [SideView(side, buffer) for side, buffer in self._buffers.items()]

    def _state_tables(self) -> Sequence[StateTable]:
        self._copy_to_rows()
        return [table for buffer in self._buffers.values() for table in buffer.tables]

    @returns_copy
    def snapshot(self) -> Any:
        """Return the items of both sides, and how far the frontier has advanced."""
        self._copy_to_rows()
        sides = {port: buffer.tables for port, buffer in self._buffers.items()}
        return {"reached": self._reached, "number": self._number, **sides, **saved_fields(self._flat_rows)}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._begin_with_rows()
        self._reached = state["reached"]
        self._number = state["number"]
        for port in ("left", "right"):
            self._buffers[port] = JoinBuffer.restored(state[port], partial(self._join_keys.restored, port))
        self.holds = sum(map(len, self._buffers.values()))
        if self._flat_rows:
            kept = ((port, row[2]) for port, buffer in self._buffers.items() for row in buffer.rows.values())
            self._flat_rows.restore(state, kept)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        # Each side is saved as ({number: (time, key, item)}, {numbers that had a match}). The old shards have used the
        # same numbers, so each gets a mapping to new ones.
        renumberings = renumbered([*state["left"][0], *state["right"][0]] for state in states)
        common = {"reached": _earliest_reached(states), "number": sum(map(len, renumberings)), **fields_of_all(states)}
        by_shard: dict[int, Any] = {
            shard: {**common, "left": ({}, set()), "right": ({}, set())} for shard in deal.shards
        }
        for state, new_numbers in zip(states, renumberings, strict=True):
            for port in ("left", "right"):
                rows, matched = state[port]
                for number, row in rows.items():
                    _, key, _ = row
                    new_rows, new_matched = by_shard[deal.shard_of(key)][port]
                    new_rows[new_numbers[number]] = row
                    if number in matched:
                        new_matched.add(new_numbers[number])
        return by_shard


def _interval_in_seconds(node: IntervalJoin[Any, Any, Any], within: Any) -> tuple[float, float]:
    """Return `within=(before, after)` as two numbers. Raises: GraphError unless it is a finite, non-empty interval."""
    if isinstance(within, Sequence) and not isinstance(within, str):
        match [seconds_if_duration(node, "within", each) for each in within]:
            case [int() | float() as before, int() | float() as after] if -math.inf < -before <= after < math.inf:
                return before, after
    raise GraphError(f"{node!r}: within=(before, after) must be an interval in seconds, not {within!r}")


def _earliest_reached(states: Sequence[Any]) -> float:
    """Return the earliest frontier of the old shards' snapshots. Continuing from there makes no item late."""
    return min((float(state["reached"]) for state in states), default=-math.inf)


_WindowItems = list[tuple[bool, Any, Any]]
"""The items of one window in the order in which they arrived, each as `(is_left, key, item)`."""

_PAIRS_PER_TURN = 100
"""Pairs to send at a time: 1,000 items on each side with one key make a million pairs."""


class WindowJoin(_Join[L, R, P]):
    """Sends a pair `(left, right)` for every two items with the same key in the same window of event time.

        sw.WindowJoin("hourly", lambda sale: sale.city, lambda weather: weather.city, sw.Tumbling(seconds=3600))

    Draw the two streams to its ports `left` and `right`, and give the key functions in the same order. If both sides
    have the same key, give it once instead, as in `on="id"`, and the other arguments by name.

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

    cut_short_at_end = True  # the end of the input closes windows that are still open

    @overload
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names | None = None,
        right_key: Callable[[R], K] | Names | None = None,
        size: Tumbling | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        hold: int = 1_000_000,
        flat: Literal[False] = False,
    ) -> None: ...
    @overload
    def __init__(
        self: WindowJoin[Any, Any, Row],
        name: str,
        left_key: Callable[[Any], K] | Names | None = None,
        right_key: Callable[[Any], K] | Names | None = None,
        size: Tumbling | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        hold: int = 1_000_000,
        flat: Literal[True],
    ) -> None: ...
    def __init__(
        self,
        name: str,
        left_key: Callable[[L], K] | Names | None = None,
        right_key: Callable[[R], K] | Names | None = None,
        size: Tumbling | None = None,
        *,
        on: Callable[[Any], K] | Names | None = None,
        hold: int = 1_000_000,
        flat: bool = False,
    ) -> None:
        super().__init__(name, left_key, right_key, on=on, flat=flat)
        if not isinstance(size, Tumbling):
            raise GraphError(f"{self!r} needs a size such as Tumbling(seconds=60), not {size!r}")
        self._advance_by_windows(size, hold)

    def __streamweave_facts__(self) -> Facts:
        return super().__streamweave_facts__()._replace(lineage="joined windows", sorts=True)

    def _forget_rows(self) -> None:
        self._windows: dict[float, GrowingList] = {}
        """The `_WindowItems` of each window, by its start."""

    def _new_held_columns(self, flat: FlatRows) -> HeldColumns[Any]:
        from streamweave_lab.operators.combining.on_columns.windows import WindowColumns  # it imports NumPy

        return WindowColumns(self, flat)

    def _entries(self) -> Iterator[HeldItem]:
        for start, window in self._windows.items():
            for is_left, key, item in window.values:
                self._number += 1  # rows have no numbers; only their order within a window matters
                yield HeldItem("left" if is_left else "right", start, self._number - 1, key, item)

    def _keep_entries(self, entries: list[HeldItem]) -> None:
        for port, start, _, key, item, _ in entries:
            if start not in self._windows:
                self._windows[start] = GrowingList([])
            self._windows[start].values.append((port == "left", key, item))

    def _take_rows(self, port: str, batch: Batch) -> None:
        """Put each item into its window."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)
        key_of = self._keys[port]
        plain_key_types = self._join_keys.plain[port]
        is_left = port == "left"
        start = end = -math.inf  # the window of the previous item, which is usually that of the next one too
        items: _WindowItems = []
        for item, time in self._on_time(batch):
            try:
                self._check_room("items of windows that are still open")
                key = key_of(item)
                if type(key) not in plain_key_types:
                    key = self._join_keys.settled(port, key)
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            if not start <= time < end:
                start, end = self._every.bounds(time)
                if start not in self._windows:
                    self._windows[start] = GrowingList([])
                items = self._windows[start].values
            items.append((is_left, key, item))
            self.holds += 1

    def frontier_out(self, frontier: float) -> float:
        """Pass the frontier on unchanged, because the results of open windows have later event times."""
        return frontier

    def _watermark_before(self, time: float) -> float:
        return min(last_instant(time), self._reached)

    def _advance_rows(self, reached: float) -> None:
        if any(start < reached for start in self._windows):
            do_in_turns(self, self._sending(reached))

    def _sending(self, reached: float) -> Iterator[None]:
        """Send and forget the windows that begin before `reached`. Yield in between, so that other nodes get a turn."""
        for start in sorted(start for start in self._windows if start < reached):
            items = self._windows.pop(start).values
            _, end = self._every.bounds(start)
            yield from self._send_window(items, last_instant(end))
            self.holds -= len(items)

    def _send_window(self, items: _WindowItems, time: float) -> Iterator[None]:
        """Send the pairs of one window, and then its unmatched items, all with the event time `time`."""
        right_items_by_key: dict[Any, list[Any]] = defaultdict(list)
        for is_left, key, item in items:
            if not is_left:
                right_items_by_key[key].append(item)
        left_keys = {key for is_left, key, _ in items if is_left}
        left_items = ((key, item) for is_left, key, item in items if is_left)
        pairs = ((item, partner) for key, item in left_items for partner in right_items_by_key.get(key, ()))
        while next_pairs := list(islice(pairs, _PAIRS_PER_TURN)):
            self._send_pairs(next_pairs, [time] * len(next_pairs))
            yield
        left_only = [item for is_left, key, item in items if is_left and key not in right_items_by_key]
        right_only = [item for is_left, key, item in items if not is_left and key not in left_keys]
        self._count_judged(len(items), len(left_only) + len(right_only))
        for port, unmatched in (("left", left_only), ("right", right_only)):
            self._send_unmatched(port, unmatched, [time] * len(unmatched))

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        # Earlier versions saved only the length. `restore` checks where the windows begin.
        return {**super().made_with(), "size": Tumbling(seconds=self._every.seconds)}

    def _views_of_rows(self) -> Iterable[StateView]:
        windows = self._windows.copy().items()
        return (BothSidesView(items.values, self._every.bounds(start)) for start, items in windows)

    def _state_tables(self) -> Sequence[StateTable]:
        self._copy_to_rows()
        return [*self._windows.values()]

    @returns_copy
    def snapshot(self) -> Any:
        """Return the items of the open windows, and how far the frontier has advanced."""
        self._copy_to_rows()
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
        self._begin_with_rows()
        self._reached = state["reached"]
        self._windows = {start: GrowingList(self._restored(items)) for start, items in state["windows"].items()}
        self.holds = sum(map(len, self._windows.values()))
        if self._flat_rows:
            entries = chain.from_iterable(window.values for window in self._windows.values())
            self._flat_rows.restore(state, (("left" if is_left else "right", item) for is_left, _, item in entries))

    def _restored(self, items: _WindowItems) -> _WindowItems:
        """Return the saved items of a window, with their keys in the current form."""
        restored_key = self._join_keys.restored
        return [
            (is_left, restored_key("left" if is_left else "right", key), item) for is_left, key, item in used_up(items)
        ]

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        windows: dict[int, dict[float, _WindowItems]] = {shard: {} for shard in deal.shards}
        for start in sorted({start for state in states for start in state["windows"]}):
            old_items = (state["windows"].get(start, ()) for state in states)
            for shard, items in deal.lists(old_items, key_of=itemgetter(1)).items():
                if items:
                    windows[shard][start] = items
        size = next(({"size": state["size"]} for state in states if "size" in state), {})  # for `restore` to check
        common = {"reached": _earliest_reached(states), **size, **fields_of_all(states)}
        return {shard: {**common, "windows": shard_windows} for shard, shard_windows in windows.items()}
