"""The result of `run.hot_keys`: the keys of a node that get the most items."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from streamweave_lab.helpers.showing import PrintsAsTable
from streamweave_lab.status.data.description import share_text


@dataclass(frozen=True)
class HotKey:
    """One of the commonest keys."""

    key: str
    """As Python writes it; "<not shown>" if the graph's `redact` hides it."""
    share: float
    """Its share of the node's items on all shards, from 0 to 1."""
    shard: int | None = None
    """The shard that gets them, in a run on workers."""


@dataclass(frozen=True, repr=False)
class HotKeys(PrintsAsTable):
    """The ten keys of a node that got the most items, the hottest first. It prints as a table."""

    node: str
    summary: str
    keys: tuple[HotKey, ...] = ()
    passed: int = 0
    """How many items were sent to the node."""
    seen: int = 0
    """Of how many of them the key was seen."""
    distinct: int = 0
    """How many different keys these had."""
    seconds: float = 0.0

    def _table(self) -> tuple[str, Sequence[str], list[Sequence[str]]]:
        columns = 2 if all(each.shard is None for each in self.keys) else 3
        rows: list[Sequence[str]] = [
            (each.key, share_text(each.share), str(each.shard))[:columns] for each in self.keys
        ]
        return self.summary, ("key", "share", "shard")[:columns], rows
