"""Run a test in virtual time: hours pass in milliseconds, and always in the same way."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

from streamweave_lab.engine.starting.virtual_time import VirtualLoop

T = TypeVar("T")


def run_virtual(main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to its end on an event loop in virtual time, and return its result.

    `asyncio.sleep`, paced sources and all else that waits by the loop's clock take no real time: the clock jumps ahead
    as soon as there is nothing else to do. So it never moves while a graph always has something to do, as with an
    endless source that never waits.

    The clock does not jump while a task waits for something real. These rules decide, as in `Graph.run_to_end`:

    - It jumps while tasks await `asyncio.sleep`, a lock, a semaphore or other tasks, even if an unused connection is
      open.
    - It goes at its real speed while a task awaits a socket, a name lookup, `to_thread`, an executor, a subprocess, or
      a future that a library has made. A timeout then means real seconds.
    - While a task awaits an `Event`, a `Queue` or a future of your own, it goes at its real speed if a socket or pipe
      is open on the loop, or a thread lives that began during the run. Otherwise it jumps.
    """
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)
