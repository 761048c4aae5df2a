"""Run long work that is written as a generator, which yields wherever it may be interrupted."""

from __future__ import annotations

import asyncio
from collections.abc import Generator
from typing import TypeVar, cast

from streamweave_lab.helpers.clock import SYSTEM_CLOCK

T = TypeVar("T")

_SLICE_SECONDS = 0.002
"""How long the work holds the event loop at a time, and how long the run then has it."""


def run_at_once(work: Generator[None, None, T]) -> T:
    """Advance a generator to its end, and return its result."""
    try:
        while True:
            next(work)
    except StopIteration as end:
        return cast("T", end.value)


async def run_in_slices(work: Generator[None, None, T]) -> T:
    """Advance a generator to its end, with a pause after each slice of time, and return its result."""
    slice_ends_at = SYSTEM_CLOCK.now() + _SLICE_SECONDS
    while True:
        try:
            next(work)
        except StopIteration as end:
            return cast("T", end.value)
        if SYSTEM_CLOCK.now() > slice_ends_at:
            # Not `sleep(0)`: the run's scheduler lets ready tasks go first, so the graph would get no time.
            await asyncio.sleep(_SLICE_SECONDS)
            slice_ends_at = SYSTEM_CLOCK.now() + _SLICE_SECONDS
