"""Wait on an event loop until one of our clocks shows a certain time, and never less long.

A loop's own timers do not promise that. They go by the loop's clock, which may have another zero than ours, and may be
coarse: uvloop and Pyodide count milliseconds, and Windows ticks every 15.6 ms. Such a timer can come early. So the loop
is given only durations, and a wait that has ended early is continued.

Every wait that is followed by a look at the clock belongs here. A pause between two polls does not need to.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator

from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock

_FIRST_MARGIN_SECONDS = 0.001
_LARGEST_MARGIN_SECONDS = 0.25


def clock_of(loop: asyncio.AbstractEventLoop) -> Clock:
    """Return the clock of the runs on a loop."""
    return loop.clock if isinstance(loop, VirtualLoop) else SYSTEM_CLOCK


def delays_until(when: float, clock: Clock) -> Iterator[float]:
    """Yield the seconds to wait, again and again, until `clock` shows `when`. There is at least one wait.

    After a wait that has ended early, the next one is longer than the rest, by a margin that doubles. A coarse loop
    would end a wait for the mere rest at once, and so spin until the time has come.
    """
    yield max(0.0, when - clock.now())
    margin = 0.0
    while (left := when - clock.now()) > 0:
        margin = 2 * margin if margin else min(left, _FIRST_MARGIN_SECONDS)
        yield left + min(margin, _LARGEST_MARGIN_SECONDS)


async def sleep_until(when: float, clock: Clock) -> None:
    """Return when `clock` shows `when`. The loop gets a turn even if it does so already."""
    for seconds in delays_until(when, clock):
        await asyncio.sleep(seconds)


class LoopTimer:
    """Has `loop` call back once `clock` shows `when`, and in no case before its next iteration."""

    __slots__ = ("_handle",)

    def __init__(
        self, loop: asyncio.AbstractEventLoop, clock: Clock, when: float, callback: Callable[[], None]
    ) -> None:
        delays = delays_until(when, clock)
        # Only the handle refers to the callback, so a timer that is over keeps no run alive.
        self._handle: asyncio.Handle | None = loop.call_later(next(delays), self._ring, loop, delays, callback)

    def cancel(self) -> None:
        """Cancel the call, unless it has been made."""
        if self._handle is not None:
            self._handle.cancel()

    def _ring(self, loop: asyncio.AbstractEventLoop, delays: Iterator[float], callback: Callable[[], None]) -> None:
        if (seconds := next(delays, None)) is None:
            self._handle = None
            callback()
        else:
            self._handle = loop.call_later(seconds, self._ring, loop, delays, callback)
