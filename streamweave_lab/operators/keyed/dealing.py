"""Redistribute ("deal out") the saved state of a node when a run resumes on another number of shards.

A shard is a copy of the graph that handles a part of the keys; a run in one process counts as a single shard. The
cluster makes a `Deal`, which says where each key goes, and passes it to `_dealt` of each `Divisible` node, with the
node's snapshots from the old shards. The node uses the methods of the `Deal` to split their parts by key. Each method
returns a dict by the number of the new shard.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

T = TypeVar("T")


@dataclass(frozen=True)
class Deal:
    """The shards on which a node runs next, and which of them gets each key."""

    shards: tuple[int, ...]
    shard_of: Callable[[Any], int]
    """Returns the shard of a key."""

    def dicts(self, parts: Iterable[Mapping[Any, T]]) -> dict[int, dict[Any, T]]:
        """Split the old shards' dicts by key into one dict for each new shard. Entries keep their order."""
        by_shard: dict[int, dict[Any, T]] = {shard: {} for shard in self.shards}
        for part in parts:
            for key, value in part.items():
                by_shard[self.shard_of(key)][key] = value
        return by_shard

    def lists(self, parts: Iterable[Iterable[T]], key_of: Callable[[T], Any]) -> dict[int, list[T]]:
        """Split the old shards' lists by `key_of(entry)` into one list for each new shard. Entries keep their order.

        An entry on which `key_of` fails goes to the first shard, where the node rejects it as usual.
        """
        by_shard: dict[int, list[T]] = {shard: [] for shard in self.shards}
        for part in parts:
            for entry in part:
                try:
                    shard = self.shard_of(key_of(entry))
                except Exception:  # a user's key function may raise anything
                    shard = self.shards[0]
                by_shard[shard].append(entry)
        return by_shard

    def heaps(
        self, parts: Iterable[Iterable[tuple[Any, ...]]], key_of: Callable[[Any], Any], number_at: int = 1
    ) -> dict[int, list[tuple[Any, ...]]]:
        """Split heaps of tuples, such as `(time, arrival number, item)`, as `lists` does.

        The fields up to the index `number_at` decide the order, and the last of them is an arrival number that breaks
        ties. Two old shards may have used the same number, so the entries of each new shard are renumbered from 1 on.
        The results are sorted lists, which are valid heaps.
        """
        by_shard = self.lists(parts, key_of)
        for entries in by_shard.values():
            entries.sort(key=lambda entry: entry[: number_at + 1])
            for index, entry in enumerate(entries):
                entries[index] = (*entry[:number_at], index + 1, *entry[number_at + 1 :])
        return by_shard

    def to_first(self, whole: T, empty: T) -> dict[int, T]:
        """Give `whole` to the first shard and `empty` to the others.

        This is for state without keys, such as a count.
        """
        return {shard: whole if shard == self.shards[0] else empty for shard in self.shards}


class Divisible:
    """A node whose saved state can move to other shards.

    A user's subclass with its own `snapshot` or `restore` cannot move, because the layout of its state is unknown.
    """

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Return a snapshot for each shard of `deal`, so that together they continue as `states` would have.

        `states` are snapshots of this node's version, one from each shard that has one. The node has not been opened.
        """
        raise NotImplementedError  # each subclass defines it
