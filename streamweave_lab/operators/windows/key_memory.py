"""KeyMemory: the little that a Window remembers of a key after its panes are gone."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Any, ClassVar

from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.table import KeyedTable


class KeyMemory:
    """Event times by key, and one for all keys. Checkpoints save them beside the panes, and may lack them."""

    saved_as: ClassVar[str]
    """Its name in the snapshot of a Window."""

    def __init__(self) -> None:
        self.time = -inf
        self.table = KeyedTable({})

    @staticmethod
    def time_of_all(times: Sequence[float]) -> float:
        """Return the `time` with which shards continue that had these."""
        raise NotImplementedError

    def snapshot(self) -> dict[str, Any]:
        """Return the entry for the snapshot of a Window, which the caller copies."""
        return {self.saved_as: (self.time, self.table)}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from the snapshot of a Window."""
        if self.saved_as in state:
            self.time, by_key = state[self.saved_as]
            self.table = KeyedTable(dict(by_key))

    @classmethod
    def dealt(cls, states: Sequence[dict[str, Any]], deal: Deal) -> dict[int, dict[str, Any]]:
        """Return for each shard its entry, made of those in the snapshots of other shards."""
        saved = [state[cls.saved_as] for state in states if cls.saved_as in state]
        if not saved:
            return {shard: {} for shard in deal.shards}
        time = cls.time_of_all([time for time, _ in saved])
        return {shard: {cls.saved_as: (time, own)} for shard, own in deal.dicts(keys for _, keys in saved).items()}
