"""A clock that stands still while other processes have the core.

The engine sizes its batches and slices by the clock. On a shared core it would take each interruption for a slow node,
and so do other work in each run, and more than on a core of its own.
"""

from __future__ import annotations

import selectors
import threading
import time
from functools import partial
from typing import Any


def install() -> None:
    """Make `time.monotonic` count only this thread's processor time and the waits of its event loop.

    Call this before the package is imported, and only in a process that exists to be measured.
    """
    thread, select = threading.get_ident(), selectors.DefaultSelector.select
    used = time.process_time
    if hasattr(time, "pthread_getcpuclockid"):
        used = partial(time.clock_gettime, time.pthread_getcpuclockid(thread))
    waited = time.monotonic() - used()

    def select_and_count(selector: Any, timeout: float | None = None) -> Any:
        nonlocal waited
        if timeout == 0 or threading.get_ident() != thread:
            return select(selector, timeout)
        began = time.perf_counter()
        events = select(selector, timeout)
        seconds = time.perf_counter() - began
        waited += seconds if timeout is None else min(seconds, timeout)
        return events

    selectors.DefaultSelector.select = select_and_count
    time.monotonic = lambda: used() + waited
