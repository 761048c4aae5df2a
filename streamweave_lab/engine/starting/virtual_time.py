"""Virtual time: an event loop, and a host without one, that move the clock instead of waiting."""

from __future__ import annotations

import asyncio
import selectors
import sys
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.engine.starting.real_waits import RealWaits

LONGEST_SLEEP = 0.2
"""Seconds. A loop that sleeps misses an interrupt on Windows, and anywhere one that came just before it slept."""


class VirtualLoop(asyncio.SelectorEventLoop):
    """An asyncio loop whose `time()` is a VirtualClock. Instead of waiting it moves the clock.

    While a task waits for a socket, a thread or a process, the clock moves as fast as the real one.
    """

    def __init__(self, clock: VirtualClock | None = None) -> None:
        self.clock = clock or VirtualClock()
        self._real_waits = RealWaits(self)
        super().__init__(_JumpingSelector(self.clock, self._real_waits))

    def time(self) -> float:
        """Return the virtual time in seconds."""
        return self.clock.now()

    def create_future(self) -> asyncio.Future[Any]:
        """Return a new future, and note what it will wait for."""
        return self._real_waits.future_for(sys._getframe(1))


class _JumpingSelector(selectors.DefaultSelector):
    """Moves the clock when the loop would sleep."""

    def __init__(self, clock: VirtualClock, real_waits: RealWaits) -> None:
        super().__init__()
        self._clock, self._real_waits = clock, real_waits

    def select(self, timeout: float | None = None) -> Any:
        if timeout is None:
            return self._wait(inf)
        if timeout <= 0:
            return super().select(0)
        # This is asked first, or a thread that answers and ends between the two steps would be missed by both.
        is_real = self._real_waits.exist(watches_files=len(self.get_map()) > 1)  # one is the loop's own
        if ready := super().select(0):
            return ready
        if is_real:
            began = SYSTEM_CLOCK.now()
            ready = self._wait(began + timeout)
            timeout = min(timeout, SYSTEM_CLOCK.now() - began) if ready else timeout
        self._clock.move_to(self._clock.now() + timeout)
        return ready

    def _wait(self, until: float) -> Any:
        """Wait until a file is ready, or the real clock shows `until`."""
        while (left := until - SYSTEM_CLOCK.now()) > 0:
            if ready := super().select(min(left, LONGEST_SLEEP)):
                return ready
        return []


class _Timer:
    def __init__(self, callback: Callable[[], None]) -> None:
        self.callback: Callable[[], None] | None = callback

    def cancel(self) -> None:
        self.callback = None


class VirtualHost:
    """A host without an event loop: timers are in a heap, and time jumps to the next one when nothing can run."""

    occupied = 1

    def __init__(self, clock: VirtualClock) -> None:
        self._clock = clock
        self._timers: list[tuple[float, int, _Timer]] = []
        self._order = count()

    def wake(self) -> None:
        """Do nothing: `run_to_end` looks for work itself."""

    def run_now(self) -> None:
        """Do nothing, as `wake`."""

    def call_at(self, when: float, callback: Callable[[], None]) -> _Timer:
        """Call `callback` when the time has jumped to `when`."""
        timer = _Timer(callback)
        heappush(self._timers, (when, next(self._order), timer))
        return timer

    def jump(self) -> bool:
        """Move the clock to the next timer and call it. Return False if there is none."""
        while self._timers:
            when, _, timer = heappop(self._timers)
            if timer.callback is not None:
                self._clock.move_to(when)
                timer.callback()
                return True
        return False
