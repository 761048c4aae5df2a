"""Deal the saved state of a node out among shards anew: from one loop to many shards, or between any two numbers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

T = TypeVar("T")


@dataclass(frozen=True)
class Deal:
    """The shards on which a node runs next, and which of them gets each key. One loop is a single shard."""

    shards: tuple[int, ...]
    shard_of: Callable[[Any], int]

    def dicts(self, parts: Iterable[Mapping[Any, T]]) -> dict[int, dict[Any, T]]:
        """Return for each shard the entries with its keys, in their order."""
        dealt: dict[int, dict[Any, T]] = {shard: {} for shard in self.shards}
        for part in parts:
            for key, value in part.items():
                dealt[self.shard_of(key)][key] = value
        return dealt

    def lists(self, parts: Iterable[Iterable[T]], key_of: Callable[[T], Any]) -> dict[int, list[T]]:
        """Return for each shard the entries with its keys, in their order.

        An entry on which `key_of` fails goes to the first shard, where the node rejects it as usual.
        """
        dealt: dict[int, list[T]] = {shard: [] for shard in self.shards}
        for part in parts:
            for entry in part:
                try:
                    shard = self.shard_of(key_of(entry))
                except Exception:  # a user's key function may raise anything
                    shard = self.shards[0]
                dealt[shard].append(entry)
        return dealt

    def heaps(
        self, parts: Iterable[Iterable[tuple[Any, ...]]], key_of: Callable[[Any], Any], number_at: int = 1
    ) -> dict[int, list[tuple[Any, ...]]]:
        """Deal out heaps of tuples that are ordered by their first entries, the last of which is a number of arrival.

        The entries of each shard get new numbers, from 1 on.
        """
        dealt = self.lists(parts, key_of)
        for entries in dealt.values():
            entries.sort(key=lambda entry: entry[: number_at + 1])
            entries[:] = [(*each[:number_at], n, *each[number_at + 1 :]) for n, each in enumerate(entries, 1)]
        return dealt

    def to_first(self, whole: T, empty: T) -> dict[int, T]:
        """Give everything to the first shard: for what has no key, such as a count."""
        return {shard: whole if shard == self.shards[0] else empty for shard in self.shards}


class Divisible:
    """A node whose saved state can move to other shards.

    That does not hold for a user's subclass with a `snapshot` or `restore` of its own.
    """

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Return a snapshot for each shard of `deal`, so that together they continue as `states` would have.

        `states` are snapshots of this node's version, one from each shard that has one. The node has not been opened.
        """
        raise NotImplementedError  # each subclass defines it
