"""The state views of IntervalJoin and WindowJoin, through which users see the items that these joins keep.

A `StateView` reads a node's state for tables, look-ups of a key and estimates of size, a few entries at a time. The
base class assumes a dict by key. Joins keep their items in the order of arrival instead, so these subclasses pick the
key out of each entry. They describe entries as `Held` values, in which `Item` and `Items` mark what the graph may
redact, and `Fact` what is always shown.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from streamweave_lab.helpers.showing import instant
from streamweave_lab.operators.contents.facts import MOST_ITEMS, Fact, Held, Item, Items, Parts
from streamweave_lab.operators.contents.slices import SLICE, Pairs, sample_of, slices_of
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.keyed.join_buffer import JoinBuffer

_COMPARED_AT_ONCE = 1024
"""How many keys a look-up compares between two pauses."""


def describe_timed(side: str, row: tuple[float, Any, Any]) -> Held:
    """Describe an item that an IntervalJoin keeps."""
    time, _, item = row
    return Held(Parts(side=Fact(side), time=Fact(instant(time)), item=Item(side, item)))


def describe_in_window(bounds: tuple[float, float], entry: tuple[bool, Any, Any]) -> Held:
    """Describe an item that a WindowJoin keeps."""
    is_left, _, item = entry
    side = "left" if is_left else "right"
    return Held(Parts(side=Fact(side), item=Item(side, item)), bounds)


class SideView(StateView):
    """The items that an IntervalJoin keeps of one side. Each is a row `(event time, key, item)`, stored by number."""

    def __init__(self, side: str, buffer: JoinBuffer) -> None:
        super().__init__(buffer.rows, partial(describe_timed, side))
        self._side = side
        self._buffer = buffer

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield `(key, row)` for every item, a few at a time."""
        return map(_with_keys, slices_of(self.by_key, backwards=backwards))

    def sample(self) -> Iterator[Pairs]:
        """Yield the same pairs, until the join adds or removes an item."""
        return map(_with_keys, sample_of(self.by_key))

    def least_keys(self) -> int:
        """Return how many keys have items."""
        return self._buffer.key_count()

    def look_up(self, key: Any) -> Iterator[Held]:
        """Yield the earliest items of a key, and their count, if it has any."""
        count, earliest = self._buffer.first_of(key, MOST_ITEMS)
        if count:
            yield Held(Parts({self._side: Items(self._side, earliest)}), items=count)


def _with_keys(numbered_rows: Pairs) -> Pairs:
    """Turn pairs of `(number, row)` into pairs of `(key, row)`."""
    return [(row[1], row) for _, row in numbered_rows]


class BothSidesView(StateView):
    """The items in one window of a WindowJoin: a list of entries `(is_left, key, item)`."""

    def __init__(self, items: list[tuple[bool, Any, Any]], bounds: tuple[float, float]) -> None:
        # It has no dict, and overrides the methods that read one.
        super().__init__({}, partial(describe_in_window, bounds))
        self._items = items
        self._bounds = bounds

    def is_empty(self) -> bool:
        """Return whether the window has no items."""
        return not self._items

    def count(self) -> int:
        """Return the number of items."""
        return len(self._items)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield `(key, entry)` for every item, a few at a time."""
        direction = -1 if backwards else 1
        for start in range(0, len(self._items), SLICE)[::direction]:
            yield [(entry[1], entry) for entry in self._items[start : start + SLICE][::direction]]

    def sample(self) -> Iterator[Pairs]:
        """Yield all pairs. A list can be read in short steps while it grows."""
        return self.slices()

    def look_up(self, key: Any) -> Iterator[Held | None]:
        """Yield None for each pause in the search, and at the end the first items of the key, if it has any."""
        count = 0
        left: list[Any] = []
        right: list[Any] = []
        for start in range(0, len(self._items), _COMPARED_AT_ONCE):
            for is_left, item_key, item in self._items[start : start + _COMPARED_AT_ONCE]:
                if item_key == key:
                    count += 1
                    side = left if is_left else right
                    if len(side) < MOST_ITEMS:
                        side.append(item)
            yield None
        if count:
            yield Held(Parts(left=Items("left", left), right=Items("right", right)), self._bounds, count)
