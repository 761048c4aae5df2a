"""Answered: the keys that an Enrich node has looked up, so that it notices a table row that has come too late.

Enrich combines each item with the row that a table had for the item's key at the item's event time. If a row for time
10 arrives after an item of time 12 with that key was sent, that item has missed it, and the node warns.
"""

from __future__ import annotations

import math
from typing import Any

_MOST_KEYS = 100_000
"""How many keys are remembered one by one."""


class Answered:
    """The latest event time for which each key was looked up.

    When the keys are too many, they are replaced by one time, the latest of all, which then counts for every key. That
    may cause a needless warning, but misses none. The times are not saved in checkpoints: a resumed node passes the
    event time that it had reached as `all_until`.
    """

    def __init__(self, all_until: float = -math.inf) -> None:
        self.times: dict[Any, float] = {}
        """The node writes to it directly, and calls `trim` after each batch."""
        self._all_until = all_until
        """The time that counts for the keys that are not in `times`."""

    def until(self, key: Any) -> float:
        """Return the latest time for which a key may have been looked up; minus infinity if it never was."""
        return self.times.get(key, self._all_until)

    def trim(self) -> None:
        """Forget the keys if they are too many."""
        if len(self.times) > _MOST_KEYS:
            self._all_until = max(self.times.values())
            self.times.clear()
