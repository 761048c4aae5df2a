"""One profile of one node: sample wherever its code runs, trace it for a moment, and leave everything as it was."""

from __future__ import annotations

import asyncio
import threading
from collections import defaultdict
from random import Random
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.failures.clean_ups import TASK_OF
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.pool import WorkerQueue
from streamweave_lab.engine.core.runners.pool_map import WorkersRunner
from streamweave_lab.engine.profiling.sampler import SAMPLER, THREAD_BLUR, Watch
from streamweave_lab.engine.profiling.sources import places_for
from streamweave_lab.engine.profiling.stacks import Owners, Spot, stack_of
from streamweave_lab.engine.profiling.tracer import Tracer, is_traced, trace_this_thread
from streamweave_lab.engine.profiling.waits import Waits
from streamweave_lab.operators.map_process import call_each
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

_LOOK_SECONDS = (0.002, 0.02)
"""The pause between two looks at waiting tasks. It varies, so that it cannot keep step with them."""
_TRACED_SHARE, _LONGEST_TRACE = 0.2, 0.5
_LEAST_SAMPLES = 10
"""Fewer say nothing about shares, unless they stand for long calls."""
_CALLS_IN_THREADS = (call_each.__code__, outcome_of.__code__)


class Found(NamedTuple):
    """What a profile has measured, in seconds."""

    seconds: float
    busy: float
    """With several slots, the mean of them."""
    on_loop: float
    """How long the node's async functions computed on the event loop."""
    computing: list[tuple[Spot, float, bool]]
    waiting: list[tuple[Spot, float, bool]]


def works_in_processes(runner: NodeRunner) -> bool:
    """Return whether the node's function is called in processes of its own."""
    return isinstance(runner, WorkersRunner) and runner.map.on == "processes"


async def measure(run: Execution, runner: NodeRunner, seconds: float) -> Found:
    """Profile a node for `seconds`, or until it ends."""
    run.core.observers += 1  # so that the node takes its own turns, and no other node's turn is within its task
    try:
        return await _Session(run, runner).measure(seconds)
    finally:
        run.core.observers -= 1


class _Session:
    def __init__(self, run: Execution, runner: NodeRunner) -> None:
        self._run, self._runner, self._clock = run, runner, run.core.clock
        self._loop, self._loop_thread = asyncio.get_running_loop(), threading.get_ident()
        self._owners = Owners(places_for(runner.node))
        self._waits = Waits(self._owners)
        self._samples: defaultdict[Spot, float] = defaultdict(float)
        self._count, self._in_tasks, self._blur = 0, 0.0, 0.0
        self._threads = {self._loop_thread}
        self._dice = Random()  # noqa: S311 - for pauses

    async def measure(self, seconds: float) -> Found:
        runner, began = self._runner, self._clock.now()
        ran, to_trace = runner.seconds_run(began), min(_TRACED_SHARE * seconds, _LONGEST_TRACE)
        await self._sample(seconds - to_trace)
        sampled = (self._clock.now() - began) or 1.0
        samples, waits = dict(self._samples), self._waits.seconds
        if self._count < _LEAST_SAMPLES and sum(samples.values()) < sampled / 10:
            samples = {}
        seen = (sum(samples.values()) + sum(waits.values())) / max(1, runner.slot_count)
        busy = min(sampled, max(seen, runner.seconds_run(self._clock.now()) - ran))
        computing = await self._trace(samples, to_trace)
        whole = self._clock.now() - began
        scale = whole / sampled
        return Found(
            whole,
            scale * busy,
            scale * self._in_tasks,
            [(spot, scale * spent, is_exact) for spot, spent, is_exact in computing],
            [(spot, scale * spent, True) for spot, spent in waits.items()],
        )

    async def _sample(self, seconds: float) -> None:
        looked, computed = self._clock.now(), 0.0
        watch, end = Watch(frozenset(self._threads), self._hear, SYSTEM_CLOCK.now() + 2 * seconds), looked + seconds
        try:
            SAMPLER.add(watch)
            while looked < end and self._goes_on():
                self._threads |= {thread.ident for thread in _threads_of(self._runner) if thread.ident}
                watch.threads = frozenset(self._threads)
                SAMPLER.tend()
                await asyncio.sleep(self._dice.uniform(*_LOOK_SECONDS))
                now = self._clock.now()
                # While one call computes the others cannot go on, but that is not the fault of what they await.
                held = self._in_tasks - computed if self._clock is SYSTEM_CLOCK else 0.0
                if not self._run.core.paused:
                    self._waits.look(self._tasks(), max(0.0, now - looked - held))
                looked, computed = now, self._in_tasks
        finally:
            SAMPLER.remove(watch)

    async def _trace(self, samples: dict[Spot, float], seconds: float) -> list[tuple[Spot, float, bool]]:
        tracer, threads = Tracer(samples, self._owners, self._is_at_work), _threads_of(self._runner)
        try:
            if samples:
                tracer.begin(seconds / _TRACED_SHARE)  # a long call, which holds the loop, is followed further
                trace_this_thread()
                for thread in threads:
                    thread.before_call = trace_this_thread
            end = self._clock.now() + seconds
            while self._clock.now() < end and self._goes_on():  # noqa: ASYNC110 - a node's end has no event
                await asyncio.sleep(_LOOK_SECONDS[1])
        finally:
            tracer.end()
            for thread in threads:
                thread.before_call = None
        return tracer.divided(self._blur)

    def _goes_on(self) -> bool:
        return not (self._runner.ended or self._run.lifecycle.over)

    def _hear(self, thread: int, frame: FrameType, instruction: int, seconds: float) -> None:
        """Count a sample if the node was at work. This is called in a signal handler or in another thread."""
        if thread != self._loop_thread:
            if not any(each.f_code in _CALLS_IN_THREADS for each in stack_of(frame)):
                return
        elif is_traced(thread):
            return
        elif self._run.core.current is not self._runner:
            if not self._is_in_task():
                return
            self._in_tasks += seconds
        spot = self._owners.spot_of(stack_of(frame))
        if frame.f_lasti != instruction:  # its thread has got the GIL back, and has gone on
            return
        self._samples[spot] += seconds
        self._count += 1
        if thread != threading.get_ident():
            self._blur = THREAD_BLUR

    def _is_at_work(self) -> bool:
        """Return whether the thread that calls this works for the node."""
        if (thread := threading.get_ident()) != self._loop_thread:
            return thread in self._threads
        return self._run.core.current is self._runner or self._is_in_task()

    def _is_in_task(self) -> bool:
        """Return whether the loop runs a task of the node, or one that its code has started."""
        core = self._run.core
        if core.current is not None or (task := asyncio.current_task(self._loop)) is None:
            return False
        if threading.get_ident() == self._loop_thread:
            owner = TASK_OF.get()
        elif hasattr(task, "get_context"):
            owner = task.get_context().get(TASK_OF)
        else:  # Python 3.11 does not show a task's context to other threads
            return task in self._tasks()
        return owner == (id(core.clean_ups), self._runner.node.name)

    def _tasks(self) -> list[asyncio.Task[Any]]:
        runner = self._runner
        if isinstance(runner, AsyncSourceRunner):
            return [runner.task] if runner.task else []
        return runner.workers if isinstance(runner, AsyncRunner) else []


def _threads_of(runner: NodeRunner) -> list[OwnThread | WorkerQueue]:
    """Return the threads in which the run calls the node's code."""
    if isinstance(runner, WorkersRunner):
        return [*runner.queues]
    if isinstance(runner, DestinationRunner) and runner.driver is not None:
        return [runner.driver._thread]
    if isinstance(node := runner.node, SplitSource) and node._calls is not None and node._calls._thread is not None:
        return [node._calls._thread]
    return []
