"""The parts of which `run_to_end()` makes an event loop of its own on this platform."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from streamweave_lab.helpers.platforms import IN_BROWSER

if TYPE_CHECKING or not IN_BROWSER:
    from asyncio import SelectorEventLoop as SelectorLoop
    from selectors import DefaultSelector as Selector
else:
    from streamweave_lab.helpers.platforms.browser import SleepingSelector as Selector
    from streamweave_lab.helpers.platforms.browser import ThreadlessLoop as SelectorLoop

__all__ = ["Selector", "SelectorLoop", "new_loop"]


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a new loop in real time, whose `run_forever` blocks."""
    return SelectorLoop() if IN_BROWSER else asyncio.new_event_loop()
