"""Choose how many items a node takes in a turn, from what its earlier turns cost.

A turn is one call of a node with one batch, and blocks the event loop while it lasts. Large batches are efficient, but
a turn should take only about `TURN_SECONDS`. Each node has a `TurnCost`, and the scheduler calls its `next_limit` after
each turn that was slow, or that took as many items as its limit allowed.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import sqrt

from streamweave_lab.status.diagnosis.call_times import CallTimes

LARGEST_BATCH = 4096
LARGEST_OF_COLUMNS = 32_768
"""The largest batch, in rows, for nodes that work on NumPy columns."""
TURN_SECONDS = 0.001
"""How long the items of one turn may take, in addition to the fixed cost of a turn."""
MADE_IN_A_TURN = 3072
"""About so many new small items are still in the processor's cache when the next node takes them."""

_DECAY = 0.9
"""With each new turn, the weight of all earlier ones is multiplied by this."""
_OUTLIER_FACTOR = 3
"""A turn that is slower than expected by this factor is an outlier."""
_LONG_SECONDS = 0.1
"""An outlier that takes longer is probably not caused by another process, so the limit shrinks in proportion."""
_LEAST_PER_ITEM = 1e-9
"""The least seconds for an item that are ever assumed."""
_NOISE = 0.02
"""The least noise that is assumed in the times of turns, as a share of their mean."""
_ALIKE = 0.01
"""Turns count as similar up to this variance of their sizes, relative to the mean of their squared sizes."""


class TurnCost:
    """Estimates what a turn of a node costs: a fixed part, and a part for each item.

    A commit, a request or a call of NumPy costs the same for one item as for a thousand. Dividing the time by the items
    would make each item look slow and shrink the batches to one item. So the two parts are estimated separately, by a
    least squares line through the latest turns.
    """

    __slots__ = ("_had_outlier", "_per_item", "_turns", "_x", "_xx", "_xy", "_y", "_yy", "calls", "fixed", "largest")

    def __init__(self, largest: int = LARGEST_BATCH) -> None:
        self.largest = largest
        self._per_item: float | None = None
        """Seconds for an item; None until turns of different sizes were seen."""
        self.fixed = 0.0
        """Seconds that a turn costs, however few items it takes."""
        self.calls = CallTimes()
        """The durations of slow turns, for the diagnosis of bottlenecks."""
        self._had_outlier = False
        """Whether the last turn was an outlier."""
        self._forget()

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return how many items to take next, after a turn that took `taken` items and `seconds`.

        The items should take `TURN_SECONDS`, or the fixed cost if that is more. The present `limit` at most doubles.
        """
        if taken == self.largest and seconds + self.fixed < TURN_SECONDS:  # nothing that it could learn would matter
            self._had_outlier = False
            return taken
        if self.fixed > TURN_SECONDS or seconds > 2 * TURN_SECONDS:
            self.calls.note(taken, seconds)
        # So many items would fit if the turn had no fixed cost at all.
        proportional_fit = int(TURN_SECONDS * taken / seconds) if seconds > 0 else self.largest
        if self._is_outlier(taken, seconds):
            # One slow turn may be caused by another process. Two mean that the node's work has changed.
            if not self._had_outlier:
                self._had_outlier = True
                reduced = proportional_fit if seconds > _LONG_SECONDS else taken // 2
                return max(1, min(self.largest, reduced))
            self._forget()
        self._had_outlier = False
        sizes_differ = self._learn(taken, seconds)
        # Trust the estimate if recent turns support it, or if the batches cannot grow anyway.
        if self._per_item is not None and (sizes_differ or taken == self.largest):
            fits = int(max(TURN_SECONDS, self.fixed) / self._per_item)
        elif taken == 1:
            fits = 2  # no shorter turn is possible, so try a longer one
        else:
            fits = taken // 2  # all turns were alike, so try a shorter one to tell the two parts apart
        return max(1, min(self.largest, max(fits, proportional_fit), limit * 2))

    def _is_outlier(self, taken: int, seconds: float) -> bool:
        """Return whether a turn took far longer than the estimate predicts. A margin excuses very short turns."""
        per_item = self._per_item
        return per_item is not None and seconds > _OUTLIER_FACTOR * (self.fixed + per_item * taken) + TURN_SECONDS / 4

    def _forget(self) -> None:
        self._per_item = None
        # Weighted sums for the least squares line: x is the items of a turn, and y its seconds.
        self._turns = self._x = self._y = self._xx = self._xy = self._yy = 0.0

    def _learn(self, taken: int, seconds: float) -> bool:
        """Add a turn. Return whether the remembered turns differ enough in size to tell the two parts apart."""
        self._turns = turns = _DECAY * self._turns + 1
        self._x = _DECAY * self._x + taken
        self._y = _DECAY * self._y + seconds
        self._xx = _DECAY * self._xx + taken * taken
        self._xy = _DECAY * self._xy + taken * seconds
        self._yy = _DECAY * self._yy + seconds * seconds
        mean_size, mean_seconds = self._x / turns, self._y / turns
        size_variance = self._xx / turns - mean_size * mean_size
        sizes_differ = size_variance > _ALIKE * self._xx / turns
        if sizes_differ:
            covariance = self._xy / turns - mean_size * mean_seconds
            slope = covariance / size_variance
            unexplained_variance = self._yy / turns - mean_seconds * mean_seconds - slope * covariance
            noise = max(unexplained_variance, (_NOISE * mean_seconds) ** 2)
            # Use the slope minus its standard error: batches that are too large are soon corrected, unlike small ones.
            self._per_item = max(slope - sqrt(noise / size_variance / turns), _LEAST_PER_ITEM)
        if self._per_item is not None:
            self.fixed = max(0.0, mean_seconds - self._per_item * mean_size)
        return sizes_differ


class FlatMapCost(TurnCost):
    """The cost of a FlatMap, which may make many items of one. Its turns are also limited to `MADE_IN_A_TURN` results.

    `items_in` and `items_out` are the node's live counters, by port.
    """

    __slots__ = ("_items_in", "_items_out")

    def __init__(self, items_in: Mapping[str, int], items_out: Mapping[str, int]) -> None:
        super().__init__()
        self._items_in = items_in
        self._items_out = items_out

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return how many items to take next. A FlatMap calls its function for each item, so it has no fixed cost."""
        fits = min(self.largest, limit * 2)
        if seconds > 0:
            fits = min(fits, int(TURN_SECONDS * taken / seconds))
        if made := self._items_out["out"]:
            fits = min(fits, MADE_IN_A_TURN * self._items_in["in"] // made)
        return max(1, fits)
