"""Take one profile of one node: find the lines of the user's code in which it spends its time.

`measure` is awaited on the run's event loop, and has two phases:

1. Sampling, for most of the time. `sampler.py` delivers stacks of the loop's thread and of the node's own threads, and
   those count in which this node was at work. Meanwhile `waits.py` notes where the node's async calls wait.
2. Tracing, for at most half a second. `tracer.py` follows the code line by line, to correct where samples have landed.

The sampled times are then scaled up to the length of both phases. Afterwards the process is as it was.

A *spot* is the line of the user's code to which time is charged. `Owners`, which knows whose each file is, finds it.
"""

from __future__ import annotations

import asyncio
import threading
from collections import defaultdict
from random import Random
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.failures.clean_ups import TASK_OF
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.calls.runner import CallRunner
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.pool import WorkerQueue
from streamweave_lab.engine.core.runners.pool_map import WorkersRunner
from streamweave_lab.engine.profiling.sampler import SAMPLER, THREAD_BLUR_SECONDS, Subscription
from streamweave_lab.engine.profiling.sources import owner_rules_for
from streamweave_lab.engine.profiling.stacks import Owners, Spot, SpotTime, has_gone_on
from streamweave_lab.engine.profiling.tracer import Tracer, is_traced, trace_this_thread
from streamweave_lab.engine.profiling.waits import Waits
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms import refuse_in_browser
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.operators.map_process import call_each

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

_MIN_POLL_SECONDS = 0.002
_MAX_POLL_SECONDS = 0.02
"""The pause between two polls of the waiting tasks varies between these, so that it cannot keep step with them."""
_TRACED_SHARE = 0.2
"""The share of a profile's time that is for tracing."""
_MAX_TRACE_SECONDS = 0.5
_MIN_SAMPLES = 10
"""Fewer say nothing about shares, unless they stand for long calls."""
_THREAD_ENTRY_POINTS = (call_each.__code__, outcome_of.__code__)
"""A thread of the node is at work if one of these is on its stack; else it waits for the next call."""


class ProfileResult(NamedTuple):
    """The result of a profile. All times are in seconds."""

    seconds: float
    """The length of the profile."""
    busy: float
    """How long the node was at work. If it works on several items at once, each in a *slot*, the mean over those."""
    on_loop: float
    """How long the node's async functions computed on the event loop."""
    computing: list[SpotTime]
    waiting: list[SpotTime]


def works_in_processes(runner: NodeRunner) -> bool:
    """Return whether the node's function is called in processes of its own."""
    return isinstance(runner, WorkersRunner) and runner.has_processes


async def measure(run: Execution, runner: NodeRunner, seconds: float) -> ProfileResult:
    """Profile the node that `runner` drives for `seconds`, or until it ends."""
    refuse_in_browser("a profile", "threads and signals")
    # While the core has observers, it calls each node by itself: never fused with its neighbours, nor from their tasks.
    run.core.observers += 1
    try:
        return await _Session(run, runner).measure(seconds)
    finally:
        run.core.observers -= 1


class _Session:
    """The state of one profile while it is taken."""

    def __init__(self, run: Execution, runner: NodeRunner) -> None:
        self._run = run
        self._runner = runner
        self._clock = run.core.clock
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        self._owners = Owners(owner_rules_for(runner.node))
        self._waits = Waits(self._owners)
        self._sampled_seconds: defaultdict[Spot, float] = defaultdict(float)
        self._sample_count = 0
        self._own_work_on_loop: defaultdict[Spot, float] = defaultdict(float)
        """The sampled seconds in which the loop ran none of the user's code, for a node that also has threads."""
        self._unplaced_seconds = 0.0
        """The seconds of samples in which a thread of the node was at work, but went on before its line was read."""
        self._seconds_in_tasks = 0.0
        """The part of the sampled seconds in which a task of the node computed on the loop."""
        self._blur_seconds = 0.0
        """By how much a sample may have come late; 0 while all were taken by the timer's signal."""
        self._threads = {self._loop_thread}
        """The idents of all threads in which the node's code may run."""
        self._random = Random()  # noqa: S311 - for pauses

    async def measure(self, seconds: float) -> ProfileResult:
        runner = self._runner
        began = self._clock.now()
        run_seconds_before = runner.seconds_run(began)
        trace_seconds = min(_TRACED_SHARE * seconds, _MAX_TRACE_SECONDS)

        used_before = SYSTEM_CLOCK.used_by_thread()
        await self._sample(seconds - trace_seconds)
        loop_seconds = SYSTEM_CLOCK.used_by_thread() - used_before
        sampling_seconds = (self._clock.now() - began) or 1.0  # it is divided by, and is 0 if the node ended at once
        samples, waits = self._samples(loop_seconds), self._waits.seconds
        if self._sample_count < _MIN_SAMPLES and sum(samples.values()) < sampling_seconds / 10:
            samples = {}
        busy_by_samples = (sum(samples.values()) + sum(waits.values())) / max(1, runner.slot_count)
        busy_by_counter = runner.seconds_run(self._clock.now()) - run_seconds_before
        busy = min(sampling_seconds, max(busy_by_samples, busy_by_counter))

        computing = await self._trace(samples, trace_seconds)
        total_seconds = self._clock.now() - began
        scale = total_seconds / sampling_seconds
        return ProfileResult(
            seconds=total_seconds,
            busy=scale * busy,
            on_loop=scale * self._seconds_in_tasks,
            computing=[each._replace(seconds=scale * each.seconds) for each in computing],
            waiting=[SpotTime(spot, scale * waited, is_exact=True) for spot, waited in waits.items()],
        )

    async def _sample(self, seconds: float) -> None:
        """Subscribe to samples for `seconds`, and meanwhile poll where the node's tasks wait."""
        polled_at = self._clock.now()
        end = polled_at + seconds
        in_tasks_at_last_poll = 0.0
        # `until` ends the sampling even if this loop is blocked, and so cannot end it.
        subscription = Subscription(frozenset(self._threads), self._on_sample, until=SYSTEM_CLOCK.now() + 2 * seconds)
        try:
            SAMPLER.add(subscription)
            while polled_at < end and self._node_is_running():
                self._threads |= {thread.ident for thread in _threads_of(self._runner) if thread.ident}
                subscription.threads = frozenset(self._threads)
                SAMPLER.keep_alive()
                await asyncio.sleep(self._random.uniform(_MIN_POLL_SECONDS, _MAX_POLL_SECONDS))
                now = self._clock.now()
                # While one call computes the others cannot go on, but that is not the fault of what they await.
                # On a virtual clock, computing takes no time.
                computed = self._seconds_in_tasks - in_tasks_at_last_poll if self._clock is SYSTEM_CLOCK else 0.0
                if not self._run.core.paused:
                    self._waits.add(self._tasks(), max(0.0, now - polled_at - computed))
                polled_at = now
                in_tasks_at_last_poll = self._seconds_in_tasks
        finally:
            SAMPLER.remove(subscription)

    def _samples(self, loop_seconds: float) -> dict[Spot, float]:
        """Return the sampled seconds of each spot. The loop's thread has used a processor for `loop_seconds`."""
        # The dicts are copied, because the sampling thread may still add to them.
        samples, own_work = dict(self._sampled_seconds), dict(self._own_work_on_loop)
        placed_seconds = sum(samples.values())
        samples = _scaled(samples, placed_seconds + self._unplaced_seconds)
        # The loop often loses the GIL to the node's threads, whose samples have that time already. Our own code does
        # not block the loop, so it cannot have worked for longer than the loop has computed.
        own_work = _scaled(own_work, min(sum(own_work.values()), loop_seconds))
        return {spot: samples.get(spot, 0.0) + own_work.get(spot, 0.0) for spot in samples | own_work}

    async def _trace(self, samples: dict[Spot, float], seconds: float) -> list[SpotTime]:
        """Trace the node for `seconds`, and return the sampled times, moved to the lines that have caused them."""
        tracer = Tracer(samples, self._owners, self._is_at_work)
        threads = _threads_of(self._runner)
        longest_seconds = seconds / _TRACED_SHARE  # a long call that blocks the loop is traced for more than `seconds`
        try:
            if samples:
                tracer.begin(longest_seconds)
                trace_this_thread()
                for thread in threads:
                    thread.before_call = trace_this_thread
            began = self._clock.now()
            while self._node_is_running():
                # A short trace may fall between two turns of the node, so it waits a little for one.
                wanted_seconds = min(longest_seconds, _MAX_TRACE_SECONDS) if tracer.has_missed_the_node() else seconds
                if self._clock.now() >= began + wanted_seconds:
                    break
                await asyncio.sleep(_MAX_POLL_SECONDS)
        finally:
            tracer.end()
            for thread in threads:
                thread.before_call = None
        return tracer.corrected_times(self._blur_seconds)

    def _node_is_running(self) -> bool:
        return not (self._runner.ended or self._run.lifecycle.over)

    def _on_sample(self, thread: int, stack: list[FrameType], instruction: int, seconds: float) -> None:
        """Count a sample if the node was at work. This is called in a signal handler or in another thread.

        `instruction` is the `f_lasti` of the innermost frame when it was sampled. The sample stands for `seconds`.
        """
        if thread != self._loop_thread:
            if not any(each.f_code in _THREAD_ENTRY_POINTS for each in stack):
                return
        elif is_traced(thread):  # by another profile
            return
        elif self._run.core.current is not self._runner:  # the core is not calling the node, but its task may run
            if not self._is_in_task():
                return
            self._seconds_in_tasks += seconds
        spot = self._owners.spot_of(stack)
        if thread != threading.get_ident() and has_gone_on(stack[0], instruction):  # its thread has got the GIL back
            if thread != self._loop_thread:  # the loop may have worked for another node then
                self._unplaced_seconds += seconds
            return
        if thread == self._loop_thread and spot.code is None and len(self._threads) > 1:
            self._own_work_on_loop[spot] += seconds
        else:
            self._sampled_seconds[spot] += seconds
        self._sample_count += 1
        if thread != threading.get_ident():
            self._blur_seconds = THREAD_BLUR_SECONDS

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
        # The context variable TASK_OF names the run (by the id of its `clean_ups`) and the node that started a task.
        return owner == (id(core.clean_ups), self._runner.node.name)

    def _tasks(self) -> list[asyncio.Task[Any]]:
        """Return the tasks in which the run awaits the node's async code."""
        runner = self._runner
        if isinstance(runner, AsyncSourceRunner):
            return [runner.task] if runner.task else []
        return runner.workers if isinstance(runner, AsyncRunner) else []


def _scaled(samples: dict[Spot, float], total_seconds: float) -> dict[Spot, float]:
    """Return the samples with the same shares, but so that they add up to `total_seconds`."""
    if not total_seconds:
        return {}
    sampled_seconds = sum(samples.values())
    return {spot: total_seconds * seconds / sampled_seconds for spot, seconds in samples.items()}


def _threads_of(runner: NodeRunner) -> list[OwnThread | WorkerQueue]:
    """Return the threads in which the run calls the node's code."""
    if isinstance(runner, WorkersRunner):
        return [*runner.queues]
    if isinstance(runner, CallRunner):
        return [*runner.caller.threads]
    if isinstance(runner, DestinationRunner) and runner.driver is not None:
        return [runner.driver._thread]
    node = runner.node
    # Such a source calls its reader through `_calls`, which may have a thread.
    if isinstance(node, SplitSource) and node._calls is not None and node._calls._thread is not None:
        return [node._calls._thread]
    return []
