"""Measure how long a node needs for an item, and how many items it sends for each that it takes."""

from __future__ import annotations

from typing import NamedTuple

_ENOUGH_SECONDS, _ENOUGH_ITEMS = 0.25, 1024
"""A measurement of speed ends after so much work."""
_GAIN_SECONDS, _GAIN_ITEMS = 1.0, 20
"""A measurement of gain lasts at least so long, and for so many items."""


class Speed:
    """Seconds of work for an item. It follows a node that slows down at once, and one that speeds up a little later."""

    __slots__ = ("_before", "_done", "_last", "_seconds")

    def __init__(self) -> None:
        self._seconds, self._done = 0.0, 0
        """The node's counters when the present measurement began."""
        self._last = self._before = 0.0
        """The results of the last two measurements."""

    def each(self, seconds: float, done: int, slots: int) -> float:
        """Return the seconds for an item, from all `seconds` of work so far and the items that are `done`, at least 1.

        Up to `slots` more items are being worked on, so that some of the seconds are theirs.
        """
        spent, items = seconds - self._seconds, done - self._done
        # Calls that began together also end together, so a measurement must span two rounds of them.
        if items >= 2 * slots and (spent >= _ENOUGH_SECONDS or items >= min(self._done, _ENOUGH_ITEMS)):
            self._before, self._last = self._last, spent / items
            self._seconds, self._done = seconds, done
        elif not self._done:
            return seconds / done
        return max(self._before, self._last, spent / (items + slots))


class _Counts(NamedTuple):
    taken: int
    sent: int


class Gain:
    """Items that leave a node by one port for each item that enters by another. When in doubt it says more."""

    __slots__ = ("_began", "_doubted", "_last", "_since")

    def __init__(self) -> None:
        self._since, self._began, self._last = _Counts(0, 0), 0.0, 0.0
        self._doubted: _Counts | None = None

    def doubt(self, taken: int, sent: int) -> None:
        """Note that the port has sent far more than expected. Until new items show otherwise, all may take it."""
        self._doubted = _Counts(taken, sent)

    def of(self, taken: int, sent: int, now: float) -> float:
        """Return the gain, which is above 0, from the node's counters."""
        taken = max(taken, self._since.taken)  # a node that tries items again may count them twice as under way
        recent = (sent - self._since.sent) / (taken - self._since.taken + 1)
        # One item is added to both, so that a port that has sent nothing yet is expected to do so sooner or later.
        gain = max((sent + 1) / (taken + 1), recent, self._last)
        if (then := self._doubted) is not None:
            lately = (sent - then.sent + 1) / (max(0, taken - then.taken) + 1)
            if lately > gain:
                gain = min(lately, max(gain, 1.0))
            else:
                self._doubted = None
        if now - self._began >= _GAIN_SECONDS and taken - self._since.taken >= _GAIN_ITEMS:
            self._since, self._began, self._last = _Counts(taken, sent), now, recent
        return gain
