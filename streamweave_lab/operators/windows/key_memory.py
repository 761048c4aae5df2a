"""KeyMemory: the base class for what a Window remembers about a key after the key's windows are gone.

`QuietKeys` remembers which keys are still to get empty results, and `ClosedSessions` when each key's last session
ended. This class saves and restores their data, as one entry in the Window's snapshot: `{saved_as: (time, {key:
value})}`. A snapshot may lack the entry; then the memory starts empty.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from math import inf
from typing import Any, ClassVar

from streamweave_lab.operators.deep_copies.restoring import own_dict
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.table import KeyedTable


class KeyMemory(ABC):
    """A value for each key, and one event time for all keys. The subclass says what they mean."""

    saved_as: ClassVar[str]
    """Its name in the snapshot of a Window."""

    def __init__(self) -> None:
        self.time = -inf
        """An event time in seconds; -inf until the subclass sets it."""
        self.table = KeyedTable({})
        """The values by key, in a wrapper that tracks changes so that a checkpoint can write only those."""

    @staticmethod
    @abstractmethod
    def combined_time(times: Sequence[float]) -> float:
        """Return the one `time` with which all new shards continue, given that of each old shard."""

    def snapshot(self) -> dict[str, Any]:
        """Return the entry for the snapshot of a Window, which the caller copies."""
        return {self.saved_as: (self.time, self.table)}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from the snapshot of a Window."""
        if self.saved_as in state:
            self.time, by_key = state[self.saved_as]
            self.table = KeyedTable(own_dict(by_key))

    @classmethod
    def dealt(cls, states: Sequence[dict[str, Any]], deal: Deal) -> dict[int, dict[str, Any]]:
        """Redistribute the memory when a run resumes on another number of shards (parallel copies of the graph).

        `states` are the Window's snapshots from the old shards, and `deal` knows the new shard of each key. Return the
        entry for the snapshot of each new shard, by its number.
        """
        saved = [state[cls.saved_as] for state in states if cls.saved_as in state]
        if not saved:
            return {shard: {} for shard in deal.shards}
        time = cls.combined_time([time for time, _ in saved])
        values_by_shard = deal.dicts(by_key for _, by_key in saved)
        return {shard: {cls.saved_as: (time, by_key)} for shard, by_key in values_by_shard.items()}
