"""Find the lines at which the async functions of a node wait."""

from __future__ import annotations

import asyncio
import gc
from collections import defaultdict
from collections.abc import Iterator, Sequence
from random import Random
from types import AsyncGeneratorType, FrameType
from typing import Any

from streamweave_lab.engine.profiling.stacks import Owners, Spot

_MOST_TASKS = 20
"""So many of a node's tasks are looked at each time, and so many of the tasks that one of them waits for."""
_DEEPEST = 8


class Waits:
    """Adds up where tasks wait. It looks from the event loop, where they all stand still."""

    def __init__(self, owners: Owners) -> None:
        self._owners = owners
        self._dice = Random()  # noqa: S311 - to choose samples
        self.seconds: defaultdict[Spot, float] = defaultdict(float)

    def look(self, tasks: Sequence[asyncio.Task[Any]], seconds: float) -> None:
        """Count `seconds` for each of a node's tasks that has work, at the line where it waits now."""
        for task, part in self._some(tasks, seconds * len(tasks)):
            frames = _awaiting(task)
            if frames and not frames[-1].f_globals.get("__name__", "").startswith("streamweave_lab.engine."):
                self._count(task, frames, Spot(), part, _DEEPEST)

    def _count(self, task: asyncio.Task[Any], frames: list[FrameType], spot: Spot, seconds: float, depth: int) -> None:
        """Count the time at the innermost line of the user's, also if that is in a task which this one waits for."""
        inner = self._owners.spot_of(reversed(frames), is_running=False)
        spot = inner if inner.code or not spot.code else spot
        others = [each for each in _awaited_by(task, frames) if isinstance(each, asyncio.Task) and not each.done()]
        if not others or not depth:
            self.seconds[spot] += seconds
            return
        for other, part in self._some(others, seconds):
            self._count(other, _awaiting(other), spot, part, depth - 1)

    def _some(self, tasks: Sequence[asyncio.Task[Any]], seconds: float) -> list[tuple[asyncio.Task[Any], float]]:
        """Divide `seconds` among the tasks, or among a sample of many."""
        chosen = tasks if len(tasks) <= _MOST_TASKS else self._dice.sample(tasks, _MOST_TASKS)
        return [(task, seconds / len(chosen)) for task in chosen]


def _awaiting(task: asyncio.Task[Any]) -> list[FrameType]:
    """Return the frames of a task that wait for each other, the outermost first."""
    frames: list[FrameType] = []
    link: Any = task.get_coro()
    while link is not None:
        if type(link).__name__ in ("async_generator_asend", "async_generator_athrow", "anext_awaitable"):
            inner = gc.get_referents(link)  # they have no attribute for what they wrap
            link = next((each for each in inner if isinstance(each, AsyncGeneratorType)), inner[0] if inner else None)
            continue
        for frame, further in (("cr_frame", "cr_await"), ("ag_frame", "ag_await"), ("gi_frame", "gi_yieldfrom")):
            if (found := getattr(link, frame, None)) is not None:
                frames.append(found)
                link = getattr(link, further)
                break
        else:
            break
    return frames


def _awaited_by(task: asyncio.Task[Any], frames: list[FrameType]) -> Iterator[object]:
    """Yield what a task may be waiting for: directly, or in `gather`, `wait`, `wait_for` or a `TaskGroup`.

    asyncio has no public way to ask before Python 3.14. If these names change, the wait counts for the outer line.
    """
    waiter = getattr(task, "_fut_waiter", None)
    yield waiter
    yield from getattr(waiter, "_children", ())
    if frames and frames[-1].f_globals.get("__name__") in ("asyncio.tasks", "asyncio.taskgroups"):
        names = frames[-1].f_locals
        if names.get("fut") is not waiter:
            yield names.get("fut")
        yield from names.get("fs", ())
        yield from getattr(names.get("self"), "_tasks", ())
