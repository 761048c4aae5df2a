"""The clocks by which the package reads the time. Other code asks a Clock, not `time`, so that tests can move it.

SYSTEM_CLOCK is the real time. A VirtualClock serves runs that jump over their waits, as in `run_to_end()`.
A HeldClock wraps either of them and can be frozen, so that a run's timers stand still while it is paused.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Protocol

from streamweave_lab.helpers.platforms import thread_time

UTC_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
"""The instant from which wall times and event times are counted."""
NAIVE_EPOCH = datetime(1970, 1, 1)
"""The same for datetimes without a time zone."""
TICK = 1e-6
"""The tolerance for comparing times, in seconds.

The event loop may call a timer so much too early, and a float of seconds since 1970 is about this precise.
"""


class Clock(Protocol):
    """Two ways to read the time, both in seconds."""

    def now(self) -> float:
        """Return monotonic seconds, for durations and waiting."""

    def wall(self) -> float:
        """Return seconds since 1970-01-01 UTC, for people and logs."""


def _choose_monotonic_clock() -> Callable[[], float]:
    """Return a clock that is fine enough for time slices. On Windows before Python 3.13, `time.monotonic` is not."""
    return time.monotonic if time.get_clock_info("monotonic").resolution <= 1e-6 else time.perf_counter


class SystemClock:
    """The machine's clock. An event loop may have another, so give it durations, and never instants of `now`."""

    now = staticmethod(_choose_monotonic_clock())
    wall = staticmethod(time.time)
    used = staticmethod(time.process_time)
    """Returns the processor time that this process has used in all its threads, in seconds."""
    used_by_thread = staticmethod(thread_time)
    """Returns the processor time that the calling thread has used, in seconds."""


class VirtualClock:
    """A clock that moves only by `move_to`. It starts at 0, which is also its wall time."""

    def __init__(self) -> None:
        self._now = 0.0

    def now(self) -> float:
        """Return the seconds since the clock was made."""
        return self._now

    def wall(self) -> float:
        """Return the same as `now`: virtual time begins at 1970-01-01 UTC."""
        return self._now

    def move_to(self, instant: float) -> None:
        """Move the clock forward to `instant`; an earlier instant is ignored."""
        self._now = max(self._now, instant)


class HeldClock:
    """Shows the time of another clock, without the time during which it was frozen."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seconds_behind = 0.0
        """Seconds by which this clock is behind the other one. After `skip` it may be negative."""
        self._frozen_at: float | None = None
        """The time of the other clock at which this one was frozen; None while it runs."""

    def now(self) -> float:
        """Return the other clock's seconds, less those during which this clock was frozen."""
        return (self._clock.now() if self._frozen_at is None else self._frozen_at) - self._seconds_behind

    def wall(self) -> float:
        """Return the other clock's wall time, which does not freeze."""
        return self._clock.wall()

    def hold(self) -> None:
        """Freeze the clock. Safe to call twice."""
        if self._frozen_at is None:
            self._frozen_at = self._clock.now()

    def go_on(self) -> None:
        """Continue from where the clock was frozen."""
        if self._frozen_at is not None:
            self._seconds_behind += self._clock.now() - self._frozen_at
            self._frozen_at = None

    def skip(self, seconds: float) -> None:
        """Jump ahead by `seconds`."""
        self._seconds_behind -= seconds


SYSTEM_CLOCK = SystemClock()
