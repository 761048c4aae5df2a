"""The views of joins, which keep their items in the order of arrival."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from streamweave_lab.operators.contents.facts import MOST_ITEMS, Fact, Held, Item, Items, Parts
from streamweave_lab.operators.contents.slices import SLICE, Pairs, sample_of, slices_of
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.keyed.join_buffer import JoinBuffer
from streamweave_lab.showing import instant

_COMPARED_AT_ONCE = 1024


class SideView(StateView):
    """The items that an IntervalJoin keeps of one side. Its table has a row for each."""

    def __init__(self, side: str, buffer: JoinBuffer) -> None:
        super().__init__(buffer.rows, self._row)
        self._side, self._buffer = side, buffer

    def _row(self, row: tuple[float, Any, Any]) -> Held:
        return Held(Parts(side=Fact(self._side), time=Fact(instant(row[0])), item=Item(self._side, row[2])))

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """See `StateView`."""
        return ([(row[1], row) for _, row in pairs] for pairs in slices_of(self.by_key, backwards=backwards))

    def sample(self) -> Iterator[Pairs]:
        """See `StateView`."""
        return ([(row[1], row) for _, row in pairs] for pairs in sample_of(self.by_key))

    def least_keys(self) -> int:
        """See `StateView`."""
        return self._buffer.key_count()

    def look_up(self, key: Any) -> Iterator[Held]:
        """See `StateView`."""
        count, first = self._buffer.first_of(key, MOST_ITEMS)
        if count:
            yield Held(Parts({self._side: Items(self._side, first)}), None, count)


class BothSidesView(StateView):
    """The items in one window of a WindowJoin: whether each is of the left side, its key, and the item."""

    def __init__(self, items: list[tuple[bool, Any, Any]], bounds: tuple[float, float]) -> None:
        super().__init__({}, self._row)
        self._items, self._bounds = items, bounds

    def _row(self, entry: tuple[bool, Any, Any]) -> Held:
        side = "left" if entry[0] else "right"
        return Held(Parts(side=Fact(side), item=Item(side, entry[2])), self._bounds)

    def is_empty(self) -> bool:
        """See `StateView`."""
        return not self._items

    def count(self) -> int:
        """See `StateView`."""
        return len(self._items)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """See `StateView`."""
        way = -1 if backwards else 1
        for start in range(0, len(self._items), SLICE)[::way]:
            yield [(entry[1], entry) for entry in self._items[start : start + SLICE][::way]]

    def sample(self) -> Iterator[Pairs]:
        """See `StateView`."""
        return self.slices()

    def look_up(self, key: Any) -> Iterator[Held | None]:
        """See `StateView`."""
        count, left, right = 0, list[Any](), list[Any]()
        for start in range(0, len(self._items), _COMPARED_AT_ONCE):
            for is_left, other, item in self._items[start : start + _COMPARED_AT_ONCE]:
                if other == key:
                    count += 1
                    if len(side := left if is_left else right) < MOST_ITEMS:
                        side.append(item)
            yield None
        if count:
            yield Held(Parts(left=Items("left", left), right=Items("right", right)), self._bounds, count)
