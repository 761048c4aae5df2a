"""Estimate how long a node needs for an item (`Speed`), and how many items it sends for each that it takes (`Gain`).

The engine uses both to decide how many items the sources may bring in without overloading a slow node. So both err on
the safe side: in doubt, a node seems slower than it is, and seems to send more. Callers pass the node's running totals,
and the classes measure over intervals of those.
"""

from __future__ import annotations

from typing import NamedTuple

_ENOUGH_SECONDS = 0.25
_ENOUGH_ITEMS = 1024
"""A measurement of speed ends after so many seconds of work, or so many items."""
_GAIN_SECONDS = 1.0
_GAIN_ITEMS = 20
"""A measurement of gain lasts at least so long, and for so many items."""


class Speed:
    """Seconds of work for an item. The estimate rises at once if the node slows down, and falls only with a delay."""

    __slots__ = ("_before", "_done", "_last", "_seconds")

    def __init__(self) -> None:
        self._seconds = 0.0
        self._done = 0
        """The node's seconds of work and finished items when the present measurement began."""
        self._last = 0.0
        self._before = 0.0
        """The results of the last two measurements."""

    def seconds_per_item(self, seconds: float, done: int, slots: int) -> float:
        """Return the estimate, from the node's total `seconds` of work and its total of `done` items, at least 1.

        The node works on up to `slots` items at once, so some of the seconds belong to items that are not done yet.
        """
        spent = seconds - self._seconds
        items = max(0, done - self._done)
        # The first measurements are short, and each has as many items as all before it.
        is_long_enough = spent >= _ENOUGH_SECONDS or items >= min(self._done, _ENOUGH_ITEMS)
        # Calls that began together also end together, so a measurement must span two rounds of them.
        if is_long_enough and items >= 2 * slots:
            self._before = self._last
            self._last = spent / items
            self._seconds = seconds
            self._done = done
        elif not self._done:  # no measurement is complete yet
            return spent / done
        # The third value is the unfinished measurement, counted as if the items in progress were done.
        return max(self._before, self._last, spent / (items + slots))

    def scale(self, factor: float, seconds: float, done: int, under_way: int, slots: int) -> None:
        """Take the estimate times `factor`, and begin a new measurement, because the number of `slots` changes.

        The calls `under_way` do not count in it: 64 calls that end together would make a single slot seem quick.
        """
        estimate = self.seconds_per_item(seconds, done, slots) if done else seconds / max(1, under_way)
        self._before = self._last = estimate * factor
        self._seconds = seconds
        self._done = done + under_way


class Load:
    """The share of its time in which a node has lately been working."""

    __slots__ = ("_began", "_seconds", "share")

    def __init__(self) -> None:
        self.share = 0.0
        self._began: float | None = None
        self._seconds = 0.0
        """The time, and the node's seconds of work, when the present measurement began."""

    def note(self, seconds: float, now: float, period: float) -> None:
        """Take the node's total `seconds` of work. A measurement lasts `period` seconds at least."""
        if self._began is not None:
            if now - self._began < period:
                return
            self.share = (seconds - self._seconds) / (now - self._began)
        self._began = now
        self._seconds = seconds


class _NodeCounts(NamedTuple):
    taken: int
    sent: int


class Gain:
    """Items that leave a node by one port for each item that enters by another."""

    __slots__ = ("_at_flood", "_at_start", "_began", "_last")

    def __init__(self) -> None:
        self._at_start = _NodeCounts(0, 0)
        """The counters when the present measurement began."""
        self._began = 0.0
        """The time at which it began."""
        self._last = 0.0
        """The result of the last measurement."""
        self._at_flood: _NodeCounts | None = None
        """The counters at the last flood, for as long as that raises the estimate."""

    def note_flood(self, taken: int, sent: int) -> None:
        """Note a flood: the port has sent far more than expected. For now, assume that all items may leave by it."""
        self._at_flood = _NodeCounts(taken, sent)

    def estimate(self, taken: int, sent: int, now: float) -> float:
        """Return the gain, which is above 0, from all items that the node has `taken` and the port has `sent`."""
        taken = max(taken, self._at_start.taken)  # the total may fall while a node tries items again
        recent = (sent - self._at_start.sent) / (taken - self._at_start.taken + 1)
        # One item is added to both, so that a port that has sent nothing yet is expected to do so sooner or later.
        gain = max((sent + 1) / (taken + 1), recent, self._last)
        if (flood := self._at_flood) is not None:
            since_flood = (sent - flood.sent + 1) / (max(0, taken - flood.taken) + 1)
            if since_flood > gain:
                gain = min(since_flood, max(gain, 1.0))  # a flood raises the gain at most to 1
            else:  # the usual estimate covers the flood by now
                self._at_flood = None
        if now - self._began >= _GAIN_SECONDS and taken - self._at_start.taken >= _GAIN_ITEMS:
            self._at_start = _NodeCounts(taken, sent)
            self._began = now
            self._last = recent
        return gain
