"""ClosedSessions: tells whether an item belongs to a session that was sent and accepts no more items."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf
from typing import Any

from streamweave_lab.operators.windows.key_memory import KeyMemory


class ClosedSessions(KeyMemory):
    """Has the end of each key's last closed session for a while. `time` is the latest end that it has forgotten."""

    saved_as = "closed"

    @staticmethod
    def time_of_all(times: Sequence[float]) -> float:
        """Return the latest, because a shard may get keys that another one has forgotten."""
        return max(times)

    def note(self, key: Any, end: float) -> None:
        """Note that a session has closed."""
        self.table.set(key, end)

    def may_have_had(self, key: Any, time: float, *, is_earliest: bool) -> bool:
        """Return whether an item may belong to a closed session. It `is_earliest` if its open session begins with it.

        An open session reaches back to a forgotten one only through such an item.
        """
        end: float = self.table.values.get(key, self.time if is_earliest else -inf)
        return time < end

    def forgetting(self, until: float) -> Iterator[None]:
        """Forget the sessions that ended by `until`, and yield after each key."""
        ends = self.table.values
        for key in list(ends):
            if ends[key] <= until:
                self.time = max(self.time, ends[key])
                self.table.remove(key)
            yield None
