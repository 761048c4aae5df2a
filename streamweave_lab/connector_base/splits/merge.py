"""Merge: the next items of several splits, in the order in which they are sent."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate, pairwise
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence

    from streamweave_lab.connector_base.splits.mixed_items import Pieces
    from streamweave_lab.connector_base.splits.split import Split


class Merge:
    """The first `count` items of each split. They stay in their splits until `settle`."""

    def __init__(self, parts: Sequence[tuple[Split, int]] = ()) -> None:
        """`parts` are in the order of their ranks."""
        self.splits = [split for split, _ in parts]
        self.is_clean = all(split.is_clean for split in self.splits)
        self._ends = [0, *accumulate(count for _, count in parts)]
        self.left = self._ends[-1]
        self._taken = 0
        self._pick: Any = None
        self._items = self._items_of(parts)
        self._keys: list[float] = _joined([(split.keys, count) for split, count in parts])
        self._times = self._keys
        if any(split.times is not None for split in self.splits):
            self._times = _joined([(split.times or split.keys, count) for split, count in parts])
        self._order: Sequence[int] = range(self.left)
        if any(self._keys[end - 1] > self._keys[end] for end in self._ends if 0 < end < len(self._keys)):
            self._order = self._sorted()

    def _items_of(self, parts: Sequence[tuple[Split, int]]) -> list[Any]:
        return _joined([(split.items, count) for split, count in parts])

    def _sorted(self) -> Sequence[int]:
        return sorted(self._order, key=self._keys.__getitem__)

    def _taken_in_order(self) -> Sequence[int]:
        taken = self._order[: self._taken]
        return taken if isinstance(taken, range) else sorted(taken)

    @property
    def key(self) -> float:
        """No item that is still to come from its splits has a lower key."""
        return self._keys[self._order[self._taken if self.left else -1]] if self._keys else inf

    @property
    def sent(self) -> int:
        """How many items were taken."""
        return self._taken

    @property
    def last_key(self) -> float:
        """The key of the last item that was taken."""
        return self._keys[self._order[self._taken - 1]]

    def take(self, limit: int) -> list[Any]:
        """Return the next items."""
        order = self._order[self._taken : self._taken + limit]
        count = len(order)
        self._taken, self.left = self._taken + count, self.left - count
        if isinstance(order, range) or count < 2:
            self._pick = itemgetter(slice(order[0], order[0] + count) if order else slice(0))
        else:
            self._pick = itemgetter(*order)
        items = self._pick(self._items)
        return items if type(items) is list else list(items)

    def last_times(self) -> list[float] | None:
        """Return the event times of the items that were taken last; None unless each has one."""
        return list(self._pick(self._times)) if self.is_clean else None

    def settle(self) -> None:
        """Remove the items that were taken from their splits. The merge is useless afterwards."""
        self._items.clear()  # so that the items are freed while their split touches them
        for split, count in self.taken().items():
            split.drop_sent(count)

    def taken(self) -> dict[Split, int]:
        """Return how many items of each split were taken. From any thread."""
        ends = self._ends
        if self.left:
            taken = self._taken_in_order()
            ends = [bisect_left(taken, end) for end in ends]
        return {split: end - start for split, (start, end) in zip(self.splits, pairwise(ends), strict=True)}


def _joined(parts: Sequence[tuple[list[Any] | Pieces, int]]) -> list[Any]:
    if len(parts) == 1:
        return parts[0][0][: parts[0][1]]
    joined: list[Any] = []
    for values, count in parts:
        joined += values if count == len(values) else values[:count]
    return joined
