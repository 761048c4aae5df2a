"""Virtual time: an event loop, and a host without one, that move the clock instead of waiting."""

from __future__ import annotations

import asyncio
import selectors
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from typing import Any

from streamweave_lab.clock import VirtualClock


class VirtualLoop(asyncio.SelectorEventLoop):
    """An asyncio loop whose `time()` is a VirtualClock. Instead of waiting it moves the clock."""

    def __init__(self, clock: VirtualClock | None = None) -> None:
        self.clock = clock or VirtualClock()
        super().__init__(_JumpingSelector(self.clock))

    def time(self) -> float:
        """Return the virtual time in seconds."""
        return self.clock.now()


class _JumpingSelector(selectors.SelectSelector):
    """Moves the clock when the loop would sleep. Input from other threads is still noticed."""

    def __init__(self, clock: VirtualClock) -> None:
        super().__init__()
        self._clock = clock

    def select(self, timeout: float | None = None) -> Any:
        if timeout is None:
            return super().select(None)
        ready = super().select(0)
        if not ready and timeout > 0:
            self._clock.move_to(self._clock.now() + timeout)
        return ready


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
