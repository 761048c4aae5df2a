"""Answered: for which keys an Enrich has sent results, so that it knows when a row has come too late for them."""

from __future__ import annotations

import math
from typing import Any

_MOST_KEYS = 100_000


class Answered:
    """The latest event time for which each key was looked up.

    It is not saved, and forgets its keys when they are too many. Every key then counts as looked up until that time.
    """

    def __init__(self, all_until: float = -math.inf) -> None:
        self.times: dict[Any, float] = {}
        """The node writes to it directly, and calls `trim` after each batch."""
        self._all_until = all_until

    def until(self, key: Any) -> float:
        """Return the latest time for which a key may have been looked up; minus infinity if it never was."""
        return self.times.get(key, self._all_until)

    def trim(self) -> None:
        """Forget the keys if they are too many."""
        if len(self.times) > _MOST_KEYS:
            self._all_until = max(self.times.values())
            self.times.clear()
