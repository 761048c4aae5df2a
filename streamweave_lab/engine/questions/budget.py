"""Limit the time that looking at items takes from a run."""

from __future__ import annotations

from streamweave_lab.helpers.clock import Clock


class Budget:
    """A token bucket of seconds, which lets work take a `share` of the time. An overdraft means a longer wait."""

    def __init__(self, clock: Clock, share: float, burst: float = 0.025) -> None:
        self._burst = burst
        """The most seconds that can be saved up while nothing is done."""
        self._share = share
        self._clock = clock
        self.seconds_left = self._burst
        self._began_at = clock.now()

    def begin(self) -> bool:
        """Add the time earned since the last call, and return whether any is left for work that begins now."""
        now = self._clock.now()
        earned = (now - self._began_at) * self._share
        self.seconds_left = min(self._burst, self.seconds_left + earned)
        self._began_at = now
        return self.seconds_left > 0

    def end(self) -> float:
        """Pay for the seconds since `begin`, and return them."""
        seconds = self._clock.now() - self._began_at
        self.seconds_left -= seconds
        return seconds

    def seconds_until(self, wanted: float) -> float:
        """Return how long it takes until `wanted` seconds are left; 0 or less if they are."""
        self.begin()
        return (wanted - self.seconds_left) / self._share
