"""Measure how long a source has had no items although it was free to send.

With `advance_when_silent(after=…)`, event time follows the clock during such a silence, so that windows close. The
source's runner calls `count` every `tick` seconds and advances event time by the result. It calls `begin` instead while
the source could not have sent, as in a pause.
"""

from __future__ import annotations

_SHORTEST_TICK = 0.005
_LONGEST_TICK = 1.0


class Silence:
    """Counts the seconds of one silence. Once it has lasted `after` seconds, all of them advance event time."""

    def __init__(self, after: float, now: float) -> None:
        self._after = after
        self.tick = min(max(after / 4, _SHORTEST_TICK), _LONGEST_TICK)
        """Seconds between two counts."""
        self.is_due = False
        """Set by the runner: whether it has put off a count until the source has been polled once more."""
        self.begin(now)

    def begin(self, now: float) -> None:
        """Start again from zero."""
        self._began = now
        self._counted_until = now
        self._seconds = 0.0
        """The length of this silence so far."""
        self._returned = 0.0
        """The part of it that `count` has returned already."""

    def count(self, now: float, quiet_since: float) -> float:
        """Return by how many seconds event time moves on now. The last item came at `quiet_since`."""
        if quiet_since > self._began:
            self.begin(quiet_since)
        # If the event loop or the process stood still, the source was not polled, so that time is no silence.
        self._seconds += min(now - self._counted_until, 2 * self.tick)
        self._counted_until = now
        if self._seconds < self._after:
            return 0.0
        new_seconds = self._seconds - self._returned
        self._returned = self._seconds
        return new_seconds
