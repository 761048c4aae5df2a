"""Merge: the next items of several splits, in the order in which they are sent."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate, chain, pairwise
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.event_time import Timed

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from streamweave_lab.connectors.base.splits.split import Split


class Merge:
    """The first `count` items of each split. They stay in their splits until `settle`."""

    def __init__(self, parts: Sequence[tuple[Split, int]] = ()) -> None:
        """`parts` are in the order of their ranks."""
        self.splits = [split for split, _ in parts]
        self.is_clean = all(split.is_clean for split in self.splits)
        self._ends = [0, *accumulate(count for _, count in parts)]
        self._order: list[int] | None = None
        self._taken = 0
        self.left = self._ends[-1]
        is_whole = len(parts) == 1 and self.left == len(self.splits[0].items)
        self._items = self.splits[0].items if is_whole else _joined(split.items[:count] for split, count in parts)
        self._keys = self._times = _joined(split.keys[:count] for split, count in parts)
        if not (is_sorted := all(split.is_sorted for split in self.splits)):
            self._times = _joined(split.times[:count] for split, count in parts)
        if len(parts) > 1 and self.left > 1:
            self._order = sorted(range(self.left), key=self._keys.__getitem__)
            pick = itemgetter(*self._order)
            self._items, self._keys = pick(self._items), pick(self._keys)
            self._times = self._keys if is_sorted else pick(self._times)

    @property
    def key(self) -> float:
        """No item that is still to come from its splits has a lower key."""
        return self._keys[min(self._taken, len(self._keys) - 1)] if self._keys else inf

    @property
    def last_key(self) -> float:
        """The key of the last item that was taken."""
        return self._keys[self._taken - 1] if self._keys and self._taken else -inf

    def take(self, limit: int) -> list[Any]:
        """Return the next items; with their event times, if they all have one."""
        part = slice(self._taken, self._taken + limit)
        items: list[Any]
        if self._keys and self.is_clean:
            items = Timed(self._items[part])
            items.times = list(self._times[part])
        else:
            items = self._items[part] if isinstance(self._items, list) else list(self._items[part])
        self._taken += len(items)
        self.left -= len(items)
        return items

    def settle(self) -> None:
        """Remove the items that were taken from their splits. The merge is useless afterwards."""
        for split, count in self.taken().items():
            split.drop_sent(count)

    def taken(self) -> dict[Split, int]:
        """Return how many items of each split were taken. From any thread."""
        ends = self._ends
        if self.left:
            taken = range(self._taken) if self._order is None else sorted(self._order[: self._taken])
            ends = [bisect_left(taken, end) for end in ends]
        return {split: end - start for split, (start, end) in zip(self.splits, pairwise(ends), strict=True)}


def _joined(parts: Iterable[list[Any]]) -> Sequence[Any]:
    first, *others = [*parts] or [[]]
    first += chain.from_iterable(others)
    return first
