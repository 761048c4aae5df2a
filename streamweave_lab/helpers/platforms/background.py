"""Do work beside the caller: in a daemon thread on a computer, and without one in a browser."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from typing import Protocol

from streamweave_lab.helpers.platforms import IN_BROWSER

if IN_BROWSER:
    from streamweave_lab.helpers.platforms.browser import PAGE_LOOP

HAS_THREADS = not IN_BROWSER


class BackgroundTimer(Protocol):
    """A call that is still to come."""

    def cancel(self) -> None:
        """Prevent the call, unless it has begun."""


class Wakeup(threading.Event):
    """An event that ends a pause of `keep_working`."""

    on_set: Callable[[], object] | None = None

    def set(self) -> None:
        """End the present pause, and each later one until `clear`."""
        super().set()
        if self.on_set is not None:
            self.on_set()


Pauses = Iterator[tuple[Wakeup, float]]
"""Work as a generator. To pause, it yields the event that ends the pause early, and the longest wait in seconds."""


def call_after(seconds: float, callback: Callable[[], object]) -> BackgroundTimer:
    """Call back after real seconds. On a computer, that works also while the caller's thread is blocked."""
    if not HAS_THREADS:
        return PAGE_LOOP.call_later(seconds, callback)
    timer = threading.Timer(seconds, callback)
    timer.daemon = True
    timer.start()
    return timer


def begin(work: Callable[[], object], name: str) -> None:
    """Begin work that ends by itself. Without threads it is done now, because the caller may block for its result."""
    if HAS_THREADS:
        threading.Thread(target=work, name=name, daemon=True).start()
    else:
        work()


def keep_working(work: Pauses, name: str) -> None:
    """Run `work` to its end in the background. None of it runs inside this call."""

    def work_and_wait() -> None:
        for wakeup, seconds in work:
            wakeup.wait(seconds)

    if HAS_THREADS:
        begin(work_and_wait, name)
    else:
        _continue_after(work, Wakeup(), 0)


def _continue_after(work: Pauses, wakeup: Wakeup, seconds: float) -> None:
    def take_step() -> None:
        wakeup.on_set = None
        if (pause := next(work, None)) is not None:
            _continue_after(work, *pause)

    def hurry() -> None:
        wakeup.on_set = None
        timer.cancel()
        call_after(0, take_step)

    timer = call_after(0 if wakeup.is_set() else seconds, take_step)
    wakeup.on_set = hurry
