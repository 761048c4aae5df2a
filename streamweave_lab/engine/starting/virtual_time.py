"""Virtual time: instead of waiting for the next timer, move the clock to it. Hours then pass at once.

`graph.run_to_end()` and tests use this. VirtualLoop is an asyncio loop, for graphs with async nodes. VirtualHost gives
a run its timers without any loop, for all other graphs.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Sized
from heapq import heappop, heappush
from itertools import count
from math import inf
from typing import Any

from streamweave_lab.engine.starting.real_waits import RealWaits
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.platforms import refuse_in_browser
from streamweave_lab.helpers.platforms.loops import Selector, SelectorLoop

LONGEST_SLEEP = 0.2
"""Seconds. A sleeping loop misses Ctrl-C on Windows, and on any system if it came just before the sleep."""


class VirtualLoop(SelectorLoop):
    """An asyncio loop whose `time()` is a VirtualClock. Instead of waiting it moves the clock.

    While a task waits for a socket, a thread or a process, the clock moves as fast as the real one.
    """

    serves_program = False
    """Whether its graph may call real services. Otherwise it belongs to a test, and `really_wait` does nothing."""

    def __init__(self, clock: VirtualClock | None = None) -> None:
        self.clock = clock or VirtualClock()
        self._real_waits = RealWaits(self)
        self._jumping = _JumpingSelector(self.clock, self._real_waits)
        super().__init__(self._jumping)

    def time(self) -> float:
        """Return the virtual time in seconds."""
        return self.clock.now()

    def create_future(self) -> asyncio.Future[Any]:
        """Return a new future. The caller's frame shows whether it will wait for something real, such as a thread."""
        return self._real_waits.future_for(sys._getframe(1))


def really_wait(seconds: float) -> None:
    """Have the next seconds really pass, also in `run_to_end()`, because a server counts them by its own clock."""
    loop = asyncio._get_running_loop()
    if isinstance(loop, VirtualLoop) and loop.serves_program:
        loop._jumping.follow_real_clock(seconds)


def really_sleep_during(calls: Sized) -> None:
    """Have sleeps take real time while there are `calls`, once a socket was used. They may be a client's backoff."""
    loop = asyncio._get_running_loop()
    if isinstance(loop, VirtualLoop) and loop.serves_program:
        loop._jumping.calls.append(calls)


class _JumpingSelector(Selector):
    """Moves the clock when the loop would sleep."""

    def __init__(self, clock: VirtualClock, real_waits: RealWaits) -> None:
        super().__init__()
        self._clock = clock
        self._real_waits = real_waits
        self.calls: list[Sized] = []
        self._has_watched_files = False
        self._real_until = -inf
        self._ahead = 0.0
        """Until the virtual time `_real_until`, the clock stays so many seconds ahead of the real one."""

    def follow_real_clock(self, seconds: float) -> None:
        """Move the clock as fast as the real one for the next `seconds`."""
        now = self._clock.now()
        if now >= self._real_until:
            self._ahead = now - SYSTEM_CLOCK.now()
        self._real_until = max(self._real_until, now + seconds)

    def select(self, timeout: float | None = None) -> Any:
        """Return the files that are ready. The loop passes the seconds until its next timer, or None without one."""
        watches_files = len(self.get_map()) > 1  # the loop always watches one socket of its own
        self._has_watched_files |= watches_files
        if (now := self._clock.now()) < self._real_until:
            until = self._real_until if timeout is None else min(self._real_until, now + timeout)
            ready = self._wait(until - self._ahead) or super().select(0)
            self._clock.move_to(SYSTEM_CLOCK.now() + self._ahead)
            return ready
        if timeout is None:
            refuse_in_browser("waiting in run_to_end() for an outside answer", "threads", "use start() instead")
            return self._wait(inf)
        if timeout <= 0:
            return super().select(0)
        # Ask before polling the files. In the other order, a thread that answers and ends in between would be missed.
        is_calling = self._has_watched_files and any(self.calls)
        must_really_wait = is_calling or self._real_waits.exist(watches_files=watches_files)
        if ready := super().select(0):
            return ready
        if must_really_wait:
            began = SYSTEM_CLOCK.now()
            ready = self._wait(began + timeout)
            if ready:  # the clock moves only by the time that has really passed
                timeout = min(timeout, SYSTEM_CLOCK.now() - began)
        self._clock.move_to(self._clock.now() + timeout)
        return ready

    def _wait(self, until: float) -> Any:
        """Wait until a file is ready, or the real clock shows `until`."""
        while (left := until - SYSTEM_CLOCK.now()) > 0:
            if ready := super().select(min(left, LONGEST_SLEEP)):
                return ready
        return []


class _Timer:
    """A timer of a VirtualHost. A cancelled one stays in the heap, without its callback."""

    def __init__(self, callback: Callable[[], None]) -> None:
        self.callback: Callable[[], None] | None = callback

    def cancel(self) -> None:
        self.callback = None


class VirtualHost:
    """Stands in for the scheduler of an event loop. Its caller runs the nodes, and calls `jump` when none can run."""

    occupied = 1
    """Always nonzero, so that a source never runs the nodes after it directly, outside the caller's turns."""

    def __init__(self, clock: VirtualClock) -> None:
        self._clock = clock
        self._timers: list[tuple[float, int, _Timer]] = []
        """A heap of (time, number, timer). The number keeps timers of the same time in the order of their creation."""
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
