"""Poll until a condition holds. The runbook notebooks and their drills use this to wait for other processes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from inspect import isawaitable
from typing import Any

WAIT_SECONDS = 180.0
"""The default timeout."""


async def wait_until(what: str, look: Callable[[], Any], seconds: float = WAIT_SECONDS) -> Any:
    """Call `look`, which may be async, until its result is true, and return that result.

    Raises: TimeoutError after `seconds`. It quotes `what`, a clause such as "the run is ready".
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    while True:
        result = look()
        if isawaitable(result):
            result = await result
        if result:
            return result
        if loop.time() > deadline:
            raise TimeoutError(f"after {seconds:g} s it is still not true that {what}")
        await asyncio.sleep(0.25)
