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
    """
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)
