"""Tell from the last calls of a node what an item would cost in a full batch."""

from __future__ import annotations

from math import inf

_KEPT, _FEWEST = 6, 3
_NOISE = 0.02
"""The least share by which the times of two similar calls may differ."""


class CallTimes:
    """The sizes and times of the last calls that took whole batches.

    A node whose call costs the same for any number of items looks slow while it gets few. If it then got only as many
    as it seems to manage, it would never get more.
    """

    __slots__ = ("_calls",)

    def __init__(self) -> None:
        self._calls: tuple[tuple[int, float], ...] = ()

    def note(self, items: int, seconds: float) -> None:
        """Add a call. Of many with the same size only the last are kept, because only different sizes tell anything."""
        calls = self._calls
        if len(calls) >= _FEWEST and calls[-1][0] == calls[-2][0] == items:
            self._calls = (*calls[:-2], calls[-1], (items, seconds))
        else:
            self._calls = (*calls[1 - _KEPT :], (items, seconds))

    def most_each(self, batch: int) -> float:
        """Return the most seconds that an item may take in a batch of this size; infinity if unknown. From any thread.

        All the difference between the calls counts as caused by their sizes.
        """
        if len(calls := self._calls) < _FEWEST:
            return inf
        sizes, times = zip(*calls, strict=True)
        if not (more := max(sizes) - min(sizes)):
            return inf
        longest: float = max(times)
        return longest / batch + float(longest - (1 - _NOISE) * min(times)) / int(more)
