"""Measure how long a source has had nothing although it was free to send."""

from __future__ import annotations

_SHORTEST_TICK, _LONGEST_TICK = 0.005, 1.0


class Silence:
    """Counts the seconds of one silence, and hands them out once it has lasted `after` seconds."""

    def __init__(self, after: float, now: float) -> None:
        self._after = after
        self.tick = min(max(after / 4, _SHORTEST_TICK), _LONGEST_TICK)
        """Seconds between two counts."""
        self.is_due = False
        """Whether a count waits for the answer of the next poll."""
        self.begin(now)

    def begin(self, now: float) -> None:
        """Start again from zero."""
        self._began = self._counted_until = now
        self._seconds = self._handed_out = 0.0

    def count(self, now: float, quiet_since: float) -> float:
        """Return by how many seconds event time moves on now. The last item came at `quiet_since`."""
        if quiet_since > self._began:
            self.begin(quiet_since)
        # A count is much too late if the event loop or the process stood still. Nobody was listening then.
        self._seconds += min(now - self._counted_until, 2 * self.tick)
        self._counted_until = now
        if self._seconds < self._after:
            return 0.0
        new, self._handed_out = self._seconds - self._handed_out, self._seconds
        return new
