"""Find the lines at which the async functions of a node wait, for a profile.

A task that waits is on no thread's stack, so sampling cannot see it. Instead, the profile calls `Waits.add` every few
milliseconds. That follows the chain of `await`s of each task to its innermost line of the user's code, also into the
tasks that it waits for, and counts the time since the last call for that line.
"""

from __future__ import annotations

import asyncio
import gc
from collections import defaultdict
from collections.abc import Iterator, Sequence
from random import Random
from types import AsyncGeneratorType, FrameType
from typing import Any

from streamweave_lab.engine.profiling.stacks import Owners, Spot
from streamweave_lab.engine.starting.real_waits import module_of

_MAX_TASKS = 20
"""Of more tasks than this, only a random sample is examined."""
_MAX_DEPTH = 8
"""How far a chain of tasks that wait for each other is followed."""
_GENERATOR_WRAPPERS = ("async_generator_asend", "async_generator_athrow", "anext_awaitable")
"""The classes of what is awaited for a step of an async generator."""
_FRAME_AND_AWAITED = (("cr_frame", "cr_await"), ("ag_frame", "ag_await"), ("gi_frame", "gi_yieldfrom"))
"""The attributes of a coroutine, an async generator and a generator: for its frame, and for what it awaits."""


class Waits:
    """Adds up where tasks wait. Use it on their event loop, so that they all stand still meanwhile.

    A `Spot` is a line of the user's code, which `owners` finds among frames. `Spot()` stands for all other code.
    """

    def __init__(self, owners: Owners) -> None:
        self._owners = owners
        self._random = Random()  # noqa: S311 - to choose samples
        self.seconds: defaultdict[Spot, float] = defaultdict(float)
        """The result: for each line, the seconds that all tasks together have waited there."""

    def add(self, tasks: Sequence[asyncio.Task[Any]], seconds: float) -> None:
        """Count `seconds` for each of a node's tasks that has work, at the line where it waits now."""
        for task, its_seconds in self._divide_among(tasks, seconds * len(tasks)):
            frames = _frames_of(task)
            # A task without work waits inside the engine for its next item.
            if frames and not module_of(frames[-1]).startswith("streamweave_lab.engine."):
                self._count(task, frames, Spot(), its_seconds, _MAX_DEPTH)

    def _count(
        self, task: asyncio.Task[Any], frames: list[FrameType], outer_spot: Spot, seconds: float, depth_left: int
    ) -> None:
        """Count the time at the innermost line of the user's, also if that is in a task which this one waits for.

        `outer_spot` is the line that was found in the tasks that wait for this one.
        """
        spot = self._owners.spot_of(reversed(frames), is_running=False)
        if spot.code is None and outer_spot.code is not None:  # this task has no code of the user's
            spot = outer_spot
        awaited = [each for each in _awaited_by(task, frames) if isinstance(each, asyncio.Task) and not each.done()]
        if not awaited or not depth_left:
            self.seconds[spot] += seconds
            return
        for inner_task, its_seconds in self._divide_among(awaited, seconds):
            self._count(inner_task, _frames_of(inner_task), spot, its_seconds, depth_left - 1)

    def _divide_among(
        self, tasks: Sequence[asyncio.Task[Any]], seconds: float
    ) -> list[tuple[asyncio.Task[Any], float]]:
        """Divide `seconds` evenly among the tasks, or among a sample of many."""
        chosen = tasks if len(tasks) <= _MAX_TASKS else self._random.sample(tasks, _MAX_TASKS)
        return [(task, seconds / len(chosen)) for task in chosen]


def _frames_of(task: asyncio.Task[Any]) -> list[FrameType]:
    """Return the frames along a task's chain of `await`s, the outermost first."""
    frames: list[FrameType] = []
    awaitable: Any = task.get_coro()
    while awaitable is not None:
        if type(awaitable).__name__ in _GENERATOR_WRAPPERS:
            awaitable = _unwrap(awaitable)
            continue
        frame, awaitable = _frame_and_awaited(awaitable)
        if frame is not None:
            frames.append(frame)
    return frames


def _frame_and_awaited(awaitable: object) -> tuple[FrameType | None, object]:
    """Return the frame of a coroutine or generator, and what it awaits; twice None for others, such as a future."""
    for frame_attribute, awaited_attribute in _FRAME_AND_AWAITED:
        frame = getattr(awaitable, frame_attribute, None)
        if frame is not None:
            return frame, getattr(awaitable, awaited_attribute)
    return None, None


def _unwrap(wrapper: object) -> object:
    """Return the async generator in a wrapper, or else the next wrapper. No attribute leads there, so ask `gc`."""
    referents = gc.get_referents(wrapper)
    for referent in referents:
        if isinstance(referent, AsyncGeneratorType):
            return referent
    return referents[0] if referents else None


def _awaited_by(task: asyncio.Task[Any], frames: list[FrameType]) -> Iterator[object]:
    """Yield what a task may be waiting for: directly, or in `gather`, `wait`, `wait_for` or a `TaskGroup`.

    asyncio has no public way to ask before Python 3.14. If these names change, the wait counts for the outer line.
    """
    waiter = getattr(task, "_fut_waiter", None)
    yield waiter
    yield from getattr(waiter, "_children", ())  # of `gather`
    if frames and module_of(frames[-1]) in ("asyncio.tasks", "asyncio.taskgroups"):
        variables = frames[-1].f_locals
        if variables.get("fut") is not waiter:
            yield variables.get("fut")  # of `wait_for`
        yield from variables.get("fs", ())  # of `wait`
        yield from getattr(variables.get("self"), "_tasks", ())  # of a `TaskGroup`
