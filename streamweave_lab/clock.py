"""Clocks. This is the only file that imports `time`; everything else asks a clock, so that tests can move it."""

from __future__ import annotations

import time
from collections.abc import Callable
from threading import RLock
from typing import Protocol


class Clock(Protocol):
    """Two ways to read the time, both in seconds."""

    def now(self) -> float:
        """Return monotonic seconds, for durations and waiting."""

    def wall(self) -> float:
        """Return seconds since 1970-01-01 UTC, for people and logs."""


class FineTime:
    """Monotonic seconds where asyncio's clock moves in coarse ticks: 15.6 ms on Windows before Python 3.13.

    That is too coarse for a time slice, and asyncio calls a timer up to a tick early. So this measures with a fine
    clock, and stays one to three ticks ahead of the coarse one: no timer then comes before the instant it was set for.
    """

    def __init__(self, coarse: Callable[[], float], tick: float, fine: Callable[[], float]) -> None:
        self._coarse, self._tick, self._fine = coarse, tick, fine
        self._lock = RLock()  # a signal handler may ask too
        self._now, self._asked_at = coarse() + tick, fine()

    def now(self) -> float:
        """Return the seconds. The two clocks may drift apart, so each call compares them."""
        with self._lock:
            least = self._coarse() + self._tick
            before, self._asked_at = self._asked_at, self._fine()
            self._now = min(max(self._now + (self._asked_at - before), least), least + 2 * self._tick)
            return self._now


def _monotonic() -> Callable[[], float]:
    tick = time.get_clock_info("monotonic").resolution
    return time.monotonic if tick <= 1e-6 else FineTime(time.monotonic, tick, time.perf_counter).now


class SystemClock:
    """The machine's clock. Timers of asyncio can be set for instants of `now`."""

    now = staticmethod(_monotonic())
    wall = staticmethod(time.time)
    used = staticmethod(time.process_time)
    """Returns the processor time that this process has used in all its threads, in seconds."""
    used_by_thread = staticmethod(time.thread_time)


class VirtualClock:
    """A clock that only moves when it is told to. It starts at 0, which is also its wall time."""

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
        self._behind = 0.0
        self._held_at: float | None = None

    def now(self) -> float:
        """Return the other clock's seconds, less those during which this clock was frozen."""
        return (self._clock.now() if self._held_at is None else self._held_at) - self._behind

    def wall(self) -> float:
        """Return the other clock's wall time, which does not freeze."""
        return self._clock.wall()

    def hold(self) -> None:
        """Freeze the clock. Safe to call twice."""
        if self._held_at is None:
            self._held_at = self._clock.now()

    def go_on(self) -> None:
        """Continue from where the clock was frozen."""
        if self._held_at is not None:
            self._behind += self._clock.now() - self._held_at
            self._held_at = None

    def skip(self, seconds: float) -> None:
        """Jump ahead by `seconds`."""
        self._behind -= seconds


SYSTEM_CLOCK = SystemClock()
