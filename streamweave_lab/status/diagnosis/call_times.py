"""Estimate from the last calls of a node what one item would cost if the node got a full batch.

Some calls cost about the same for any number of items, such as a write to a database. Such a node looks slow while it
gets few items. The engine lets in only as many items as the slowest node seems to manage, so that node would never get
more. Comparing calls of different sizes reveals the fixed cost, and breaks that circle.
"""

from __future__ import annotations

from math import inf

_MAX_CALLS = 6
_MIN_CALLS = 3
"""With fewer calls there is no estimate."""
_NOISE = 0.02
"""The share by which a measured duration is assumed to be wrong."""


class CallTimes:
    """The sizes and durations of the last calls of a node that takes whole batches."""

    __slots__ = ("_calls",)

    def __init__(self) -> None:
        self._calls: tuple[tuple[int, float], ...] = ()
        """Pairs of items and seconds, the oldest first. Replaced as a whole, because other threads read it."""

    def note(self, items: int, seconds: float) -> None:
        """Add a call. Calls of one size must not push out all others, because only different sizes tell anything."""
        calls = self._calls
        if len(calls) >= _MIN_CALLS and calls[-1][0] == calls[-2][0] == items:  # the third in a row of this size
            self._calls = (*calls[:-2], calls[-1], (items, seconds))  # drop the oldest of the three
        else:
            self._calls = (*calls[1 - _MAX_CALLS :], (items, seconds))  # the last `_MAX_CALLS` calls

    def max_seconds_per_item(self, batch: int) -> float:
        """Return an upper bound for the seconds per item in a batch of this size; infinity if unknown.

        The model is: duration = fixed cost + items * cost per item. Any thread may call this.
        """
        calls = self._calls
        if len(calls) < _MIN_CALLS:
            return inf
        sizes, durations = zip(*calls, strict=True)
        size_range: int = max(sizes) - min(sizes)
        if size_range == 0:
            return inf
        # The result is fixed cost / batch + cost per item. Be pessimistic about both: take the whole longest call as
        # the fixed cost, and blame all the difference between the calls on their sizes.
        longest: float = max(durations)
        shortest: float = (1 - _NOISE) * min(durations)
        return longest / batch + (longest - shortest) / size_range
