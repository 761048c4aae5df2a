"""Choose how many items a node takes in a turn, from what its earlier turns cost."""

from __future__ import annotations

from collections.abc import Mapping
from math import sqrt

from streamweave_lab.status.diagnosis.call_times import CallTimes

LARGEST_BATCH = 4096
LARGEST_OF_COLUMNS = 32_768
TURN_SECONDS = 0.001
"""How long the items of one turn may take, in addition to the fixed cost of a turn."""
MADE_IN_A_TURN = 1536
"""About so many new small items are still in the processor's cache when the next node takes them."""

_MEMORY = 0.9
"""The weight of an earlier turn, compared with the next one."""
_SURPRISE = 3
"""A turn that is slower than expected by this factor is an outlier."""
_LONG = 0.1
"""Seconds. A longer delay is unlikely to be caused by another process."""
_LEAST_EACH = 1e-9
_NOISE = 0.02
"""The least share by which the times of two similar turns may differ."""
_ALIKE = 0.01
"""Turns count as similar up to this variance of their sizes, relative to the square of the mean size."""


class TurnCost:
    """Estimates what a turn of a node costs: a fixed part, and a part for each item.

    A commit, a request or a call of NumPy costs the same for one item as for a thousand. Dividing the time by the items
    would make each item look slow and shrink the batches to one item. So the two parts are estimated separately, by a
    least squares line through the latest turns.
    """

    __slots__ = ("_each", "_surprised", "_turns", "_x", "_xx", "_xy", "_y", "_yy", "calls", "fixed", "largest")

    def __init__(self, largest: int = LARGEST_BATCH) -> None:
        self.largest = largest
        self._each: float | None = None
        """Seconds for an item; None until turns of different sizes were seen."""
        self.fixed = 0.0
        """Seconds that a turn costs, however few items it takes."""
        self.calls = CallTimes()
        self._surprised = False
        self._forget()

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return how many items to take next, after a turn that took `taken` items and `seconds`.

        The items should take `TURN_SECONDS`, or the fixed cost if that is more. The limit at most doubles.
        """
        if self.fixed > TURN_SECONDS or seconds > 2 * TURN_SECONDS:
            self.calls.note(taken, seconds)
        if_all_for_items = int(TURN_SECONDS * taken / seconds) if seconds > 0 else self.largest
        if self._is_surprise(taken, seconds):
            # One slow turn may be caused by another process. Two mean that the node's work has changed.
            if not self._surprised:
                self._surprised = True
                return max(1, min(self.largest, if_all_for_items if seconds > _LONG else taken // 2))
            self._forget()
        self._surprised = False
        told_apart = self._learn(taken, seconds)
        if self._each is not None and (told_apart or taken == self.largest):
            fits = int(max(TURN_SECONDS, self.fixed) / self._each)
        elif taken == 1:
            fits = 2
        else:
            fits = taken // 2  # After many similar turns, a shorter one tells the two parts apart without delay.
        return max(1, min(self.largest, max(fits, if_all_for_items), limit * 2))

    def _is_surprise(self, taken: int, seconds: float) -> bool:
        each = self._each
        return each is not None and seconds > _SURPRISE * (self.fixed + each * taken) + TURN_SECONDS / 4

    def _forget(self) -> None:
        self._each = None
        self._turns = self._x = self._y = self._xx = self._xy = self._yy = 0.0

    def _learn(self, taken: int, seconds: float) -> bool:
        """Add a turn. Return whether the remembered turns differ enough in size to tell the two parts apart."""
        self._turns = turns = _MEMORY * self._turns + 1
        self._x = _MEMORY * self._x + taken
        self._y = _MEMORY * self._y + seconds
        self._xx = _MEMORY * self._xx + taken * taken
        self._xy = _MEMORY * self._xy + taken * seconds
        self._yy = _MEMORY * self._yy + seconds * seconds
        size, time = self._x / turns, self._y / turns
        spread = self._xx / turns - size * size
        if told_apart := spread > _ALIKE * self._xx / turns:
            together = self._xy / turns - size * time
            slope = together / spread
            noise = max(self._yy / turns - time * time - slope * together, (_NOISE * time) ** 2)
            # The low end of the estimate: batches that are too large are soon corrected, small ones are not.
            self._each = max(slope - sqrt(noise / spread / turns), _LEAST_EACH)
        if self._each is not None:
            self.fixed = max(0.0, time - self._each * size)
        return told_apart


class FlatMapCost(TurnCost):
    """Also limits a turn by how many items it makes. `items_in` and `items_out` are the node's counters."""

    __slots__ = ("_items_in", "_items_out")

    def __init__(self, items_in: Mapping[str, int], items_out: Mapping[str, int]) -> None:
        super().__init__()
        self._items_in, self._items_out = items_in, items_out

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return how many items to take next. A FlatMap calls its function for each item, so it has no fixed cost."""
        fits = min(self.largest, limit * 2)
        if seconds > 0:
            fits = min(fits, int(TURN_SECONDS * taken / seconds))
        if made := self._items_out["out"]:
            fits = min(fits, MADE_IN_A_TURN * self._items_in["in"] // made)
        return max(1, fits)
