"""Measure how much a busy machine slows a worker's event loop down.

Turns are timed by the clock, because a node may block. On a busy machine most of that time is a wait for a processor.
Smaller batches and frequent commits would then only use up the little time that the worker gets.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

_STATISTICS = Path("/proc/thread-self/schedstat")
"""Linux: the nanoseconds for which this thread has run and has waited for a processor, and how often it has run."""
_SAMPLE_NANOSECONDS = 500_000_000
_MOST = 30.0


class Contention:
    """The waits of one thread. Use it only in that thread."""

    def __init__(self) -> None:
        self.slowdown = 1.0
        """The seconds that it has lately waited for each second of work; at least 1. Without Linux it stays 1."""
        self._ran = self._waited = 0

    def update(self) -> None:
        """Set `slowdown`, if the thread has run or waited long enough since it was last set."""
        with suppress(OSError, ValueError):
            ran, waited, *_ = map(int, _STATISTICS.read_bytes().split())
            if ran + waited >= self._ran + self._waited + _SAMPLE_NANOSECONDS:
                ratio = (waited - self._waited) / max(1, ran - self._ran)
                self.slowdown = min(max(1.0, ratio), _MOST)
                self._ran, self._waited = ran, waited
