"""MergedSplits: the next items of several splits, sorted into the order in which the source sends them.

A split is one timeline of a source, such as a file. It buffers items, each with a sort *key*: the newest event time of
the split up to that item. `Splits` decides how many items of each split may go next, and makes a MergedSplits of them.
The source then calls `take` until none are `left`. Items with equal keys keep the order of their splits.

The items of all splits are concatenated, and only a list of indexes is sorted. In a source without event times there
are no keys, and the concatenation is the order.
"""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate, pairwise
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence

    from streamweave_lab.connector_base.splits.mixed_items import MixedItems
    from streamweave_lab.connector_base.splits.split import Split


class MergedSplits:
    """The first items of some splits, in sending order. They also stay in their splits until `drop_sent`."""

    def __init__(self, parts: Sequence[tuple[Split, int]] = ()) -> None:
        """Each of `parts` is a split, and how many of its first items belong to this merge."""
        self.splits = [split for split, _ in parts]
        self.is_clean = all(split.is_clean for split in self.splits)
        """Whether every item was decoded and has its event time. Splits also buffer input that failed in this."""
        self._bounds = [0, *accumulate(count for _, count in parts)]
        """The items of split number n have the indexes from `_bounds[n]` to before `_bounds[n + 1]`."""
        self.left = self._bounds[-1]
        """How many items were not taken yet."""
        self.sent = 0
        """How many items were taken."""
        self._pick_last: Any = None
        """A function that picks the values for the last `take` from `_items` or `_times`."""
        self._items = self._concatenate_items(parts)
        self._keys: list[float] = _concatenate([(split.keys, count) for split, count in parts])
        self._times = self._keys
        """The event times. They differ from the keys only if the items of some split are out of order."""
        # A split has `times` only if they differ from its keys.
        if any(split.times is not None for split in self.splits):
            self._times = _concatenate([(split.times or split.keys, count) for split, count in parts])
        self._order: Sequence[int] = range(self.left)
        """The indexes in sending order."""
        # The keys of each split are sorted already, so only the places where two splits meet can be out of order.
        if any(self._keys[bound - 1] > self._keys[bound] for bound in self._bounds if 0 < bound < len(self._keys)):
            self._order = self._indexes_by_key()

    # The subclasses for items that are stored as columns override these three methods.

    def _concatenate_items(self, parts: Sequence[tuple[Split, int]]) -> list[Any]:
        return _concatenate([(split.items, count) for split, count in parts])

    def _indexes_by_key(self) -> Sequence[int]:
        return sorted(self._order, key=self._keys.__getitem__)

    def _taken_indexes(self) -> Sequence[int]:
        """Return the indexes of the items that were taken, in ascending order."""
        indexes = self._order[: self.sent]
        return indexes if isinstance(indexes, range) else sorted(indexes)

    @property
    def key(self) -> float:
        """The key of the next item, or of the last if all were taken. No later item of these splits has a lower one."""
        if not self._keys:  # the merge is empty, or its source has no event times
            return inf
        position = self.sent if self.left else -1
        return self._keys[self._order[position]]

    @property
    def last_key(self) -> float:
        """The key of the last item that was taken."""
        return self._keys[self._order[self.sent - 1]]

    def take(self, limit: int) -> list[Any]:
        """Return the next items, at most `limit`."""
        indexes = self._order[self.sent : self.sent + limit]
        count = len(indexes)
        self.sent += count
        self.left -= count
        # An itemgetter picks all entries in one call, which is much faster than a loop.
        if not indexes:
            self._pick_last = itemgetter(slice(0))
        elif isinstance(indexes, range) or count == 1:  # with one index, an itemgetter would return a bare value
            self._pick_last = itemgetter(slice(indexes[0], indexes[0] + count))
        else:
            self._pick_last = itemgetter(*indexes)
        items = self._pick_last(self._items)
        return items if type(items) is list else list(items)

    def coming(self, limit: int) -> list[Any]:
        """Return the rows that `take` would, without taking them."""
        return [self._items[index] for index in self._order[self.sent : self.sent + limit]]

    def last_times(self) -> list[float] | None:
        """Return the event times of the items of the last `take`; None if some may have none."""
        return list(self._pick_last(self._times)) if self.is_clean else None

    def drop_sent(self) -> None:
        """Remove the items that were taken from their splits. The merge cannot be used afterwards."""
        self._items.clear()  # so that each item is freed right when its split drops it
        for split, count in self.taken_by_split().items():
            split.drop_sent(count)

    def taken_by_split(self) -> dict[Split, int]:
        """Return how many items of each split were taken. This may be called from any thread."""
        bounds = self._bounds
        if self.left:
            taken_indexes = self._taken_indexes()
            bounds = [bisect_left(taken_indexes, bound) for bound in bounds]  # how many were taken below each bound
        return {split: end - start for split, (start, end) in zip(self.splits, pairwise(bounds), strict=True)}


def _concatenate(prefixes: Sequence[tuple[list[Any] | MixedItems, int]]) -> list[Any]:
    """Return a new list with the first `count` values of each (values, count)."""
    if len(prefixes) == 1:
        values, count = prefixes[0]
        return values[:count]
    result: list[Any] = []
    for values, count in prefixes:
        result += values if count == len(values) else values[:count]
    return result
