"""Put off what a node does when no item has come for a while, because the run stood still and could take none."""

from __future__ import annotations

from typing import NamedTuple

FIRST_ITEMS_SECONDS = 2.0
"""How long the first items may take to reach a node, when the run goes on."""


class Standstill(NamedTuple):
    """The times of day between which a run was down or paused. After going back it begins at the savepoint.

    The items of that time are read afterwards, at least as quickly as they had come. So a deadline waits until those
    from before it have had their turn. A later one, which they have passed by then, keeps its time of day.
    """

    since: float
    until: float

    @property
    def horizon(self) -> float:
        """The first deadline that stays as it is."""
        return self.put_off(self.until)

    def put_off(self, due: float) -> float:
        """Return the time of day at which a deadline is due now. Deadlines keep their order."""
        seconds = self.until - self.since
        left = min(max(0.0, due - self.since), seconds)
        return max(due, self.until + left + min(seconds, FIRST_ITEMS_SECONDS))


class WaitsForItems:
    """A node with deadlines that an item would cancel or move."""

    def _put_off(self, standstill: Standstill) -> None:
        """Put the deadlines off. This is called between two turns."""
        raise NotImplementedError  # each subclass defines it
