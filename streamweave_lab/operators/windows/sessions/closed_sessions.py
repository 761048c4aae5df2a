"""ClosedSessions: tells whether an item should have been in a session that was sent and accepts no more items.

A session groups the items of a key until a gap. Suppose that the gap is 10 s, and the session from 0 to 10 has closed.
An item of time 8 can still open a session from 8 to 18, but the two should have been one. `SessionState` reports such
an item as partly late, and asks this class to recognise it.

The end of each key's last closed session is kept only for a while, so that memory does not grow with every key ever
seen. For forgotten keys the answer is a guess, by the latest end that was forgotten.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import repeat
from math import inf
from typing import Any

from streamweave_lab.operators.contents.slices import SLICE, chunks_of
from streamweave_lab.operators.windows.key_memory import KeyMemory


class ClosedSessions(KeyMemory):
    """The ends of closed sessions. The base class saves both attributes in checkpoints.

    `table.values` is a dict with the end of each key's last closed session, and `time` is the latest end that was
    forgotten.
    """

    saved_as = "closed"  # its key in the snapshot of a Window

    @staticmethod
    def combined_time(times: Sequence[float]) -> float:
        """Return the `time` for a resume on other shards: the latest, as a shard may get keys that another forgot."""
        return max(times)

    def note(self, key: Any, end: float) -> None:
        """Note that a session has closed.

        The key's session before it counts as forgotten, so that `time` does not depend on the steps of the frontier.
        """
        if (before := self.table.values.get(key, -inf)) > self.time:
            self.time = before
        self.table.set(key, end)

    def note_all(self, keys: list[Any], ends: list[float]) -> None:
        """Do what `note` does for each of some sessions, the earliest first."""
        last_ends = dict(zip(keys, ends, strict=True))
        if len(last_ends) < len(keys):
            self.time = max(self.time, *(end for key, end in zip(keys, ends, strict=True) if end < last_ends[key]))
        self.time = max([self.time, *map(self.table.values.get, keys, repeat(-inf))])
        self.table.values.update(last_ends)
        self.table.touch(keys)

    def may_have_had(self, key: Any, time: float, *, is_earliest: bool) -> bool:
        """Return whether an item, which is in an open session now, may belong to a closed one too.

        `is_earliest` says whether the key's first open session begins with this item. Only then can the item reach back
        to a session that was forgotten.
        """
        end_if_forgotten = self.time if is_earliest else -inf
        end: float = self.table.values.get(key, end_if_forgotten)
        return time < end

    def forgetting(self, until: float) -> Iterator[None]:
        """Forget the sessions that ended by `until`. Yield after every few keys, so that the engine can pause."""
        ends = self.table.values
        for keys in chunks_of(list(ends), SLICE):
            if forgotten := [key for key in keys if ends[key] <= until]:
                self.time = max(self.time, *map(ends.pop, forgotten))
                self.table.touch(forgotten)
            yield None
