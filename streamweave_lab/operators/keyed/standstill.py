"""Postpone a node's deadlines after the run was down or paused.

Some nodes act when no item has come for a while: Debounce sends, `expire_after` forgets a key, a timeout fires. While
the run stands still, no item can come, although the sources may have many. So before the run continues, the engine
calls `_put_off` of each `WaitsForItems` node, which moves its deadlines until the backlog has had time to arrive.

For example, a run stands still from 100 to 160. A deadline at 110 moves to 172: the end of the standstill, plus the 10
seconds that it had left, plus `FIRST_ITEMS_SECONDS`.
"""

from __future__ import annotations

from typing import NamedTuple

FIRST_ITEMS_SECONDS = 2.0
"""How long the first items may take to reach a node after the run continues."""


class StandstillSpan(NamedTuple):
    """The wall times between which a run was down or paused. After a savepoint, `since` is when that was taken.

    The backlog is assumed to be read at least as quickly as it had come. So a deadline need not move further than the
    length of the standstill, and one that is far enough in the future stays as it is.
    """

    since: float
    until: float

    @property
    def horizon(self) -> float:
        """The wall time from which on `put_off` leaves deadlines as they are."""
        return self.put_off(self.until)

    def put_off(self, due: float) -> float:
        """Return the new wall time for the deadline `due`. Deadlines keep their order."""
        length = self.until - self.since
        seconds_left = max(0.0, due - self.since)  # when the standstill began
        backlog_seconds = min(seconds_left, length)
        startup_seconds = min(length, FIRST_ITEMS_SECONDS)  # a brief standstill adds only a brief margin
        return max(due, self.until + backlog_seconds + startup_seconds)


class WaitsForItems:
    """A node with deadlines that an item would cancel or move."""

    def _put_off(self, standstill: StandstillSpan) -> None:
        """Postpone the deadlines. The engine calls this while the node is not processing anything."""
        raise NotImplementedError  # each subclass defines it
