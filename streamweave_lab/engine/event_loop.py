"""Share an asyncio event loop among its runs, and with the other code on it, such as a notebook's cells.

Each loop has one LoopScheduler. When a run has work, its core (the synchronous part that moves items between nodes)
wakes the scheduler. That gives all runs on the loop turns within one *slice* of 2 ms. If work is left, it lets the loop
go round a few times for other callbacks, and then takes the next slice. A scheduler without work schedules nothing.

A core returns *facts*, such as "all nodes have ended", and the scheduler passes them to its run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Protocol
from weakref import WeakValueDictionary

from streamweave_lab.engine.core.failures.interrupts import InterruptGuard, node_at_work
from streamweave_lab.engine.core.interfaces import Fact, ScheduledCall
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.timers import LoopTimer, clock_of, delays_until
from streamweave_lab.graph.items.gc_pacing import Thresholds, collect_as_before, collect_less_often
from streamweave_lab.helpers.actor import ACTING, NOBODY
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock

SLICE_SECONDS = 0.002
ITERATIONS_BETWEEN = 2
"""How many iterations the loop gets between two slices, at least."""
KERNEL_ITERATIONS_BETWEEN = 5
"""The same in a Jupyter kernel, where one request takes four or five."""
_MAX_ITERATIONS_BETWEEN = 50
"""While other callbacks are due, the loop gets more iterations, up to this many."""

# The bits of `LoopScheduler.occupied`.
SCHEDULED = 1
"""A slice is scheduled on the loop."""
RUNNING = 2
"""A slice is under way."""
HURRIED = 4
"""`run_now` has taken a slice in this iteration of the loop, and must not take another."""


class HostedRun(Protocol):
    """A run that lives on an event loop."""

    core: Core

    def act(self, facts: Sequence[Fact]) -> None:
        """Act on what happened in a turn of its core."""

    def abandon(self) -> None:
        """Fail, because the loop is closing."""


class LoopScheduler:
    """Gives the runs of an event loop their turns. Their cores call `wake`, `run_now` and `call_at`."""

    def __init__(self, loop: asyncio.AbstractEventLoop, clock: Clock = SYSTEM_CLOCK) -> None:
        self.loop = loop
        self.clock = clock
        self.runs: dict[Core, HostedRun] = {}
        """The runs by their cores, in the order of their next turns."""
        self.slice_seconds = SLICE_SECONDS
        self.least_share_seconds = 0.0
        """Each of several runs may work for so long at a stretch, even beyond the end of the slice."""
        self.iterations_between = ITERATIONS_BETWEEN
        self.is_guarded = False
        """Whether this is the loop of a kernel, where an interrupt ends a turn that blocks it."""
        self.occupied = 0
        """The bits SCHEDULED, RUNNING and HURRIED.

        While any is set, new work waits for a later slice, so that it cannot starve the loop.
        """
        self._gc_thresholds: Thresholds | None = None
        """While there is work, the garbage collector runs less often. These are its earlier settings; None if idle."""
        # asyncio keeps the callbacks that are due in a private deque. On a loop without one, a fixed number of
        # iterations between slices has to do.
        self._due_callbacks: Any = getattr(loop, "_ready", ())

    def add(self, run: HostedRun) -> None:
        """Begin to give this run turns."""
        self.runs[run.core] = run
        self.wake()

    def remove(self, run: HostedRun) -> None:
        """Give this run no more turns."""
        self.runs.pop(run.core, None)

    def wake(self) -> None:
        """Give turns soon, because there is work. Call this only on the loop's own thread."""
        if not self.occupied & (SCHEDULED | RUNNING):
            self.occupied |= SCHEDULED
            self.loop.call_soon(self._turn)

    def run_now(self) -> None:
        """Run the nodes before returning. If the scheduler is occupied, schedule them instead."""
        if self.occupied:
            self.wake()
        else:
            self._turn()
            self.occupied |= HURRIED
            self.loop.call_soon(self._clear_hurried)

    def call_at(self, when: float, callback: Callable[[], None]) -> ScheduledCall:
        """Call back when the clock shows `when`, and never before."""
        if self.clock is SYSTEM_CLOCK:
            return LoopTimer(self.loop, self.clock, when, callback)
        return self.loop.call_at(when, callback)  # a virtual clock is the loop's own, and jumps to that very instant

    def current(self) -> str | None:
        """Return the name of the node whose turn it is, to report what blocks the loop."""
        for core in list(self.runs):
            if (node := node_at_work(core)) is not None:
                return node
        return None

    def _clear_hurried(self) -> None:
        self.occupied &= ~HURRIED

    def _turn(self) -> None:
        """Take one slice, and schedule the next one if work is left."""
        self.occupied = (self.occupied & ~SCHEDULED) | RUNNING
        if ACTING.get() is not NOBODY:
            # ACTING is who gets named as the cause of events. This callback has inherited it from whoever woke the
            # scheduler, who is not the cause of the nodes' work.
            ACTING.set(NOBODY)
        now = self.clock.now()
        if self._gc_thresholds is None:
            self._gc_thresholds = collect_less_often()
        has_more_work = False
        try:
            if len(self.runs) == 1:  # the common case, without the cost of sharing
                (core,) = self.runs
                self._take_turns(core, now, now + self.slice_seconds)
                has_more_work = core.runnable > 0 and not core.paused  # a bit for each node that can run
            else:
                has_more_work = self._share_slice(now)
        finally:
            self.occupied &= ~RUNNING
            if not has_more_work:
                collect_as_before(self._gc_thresholds)
                self._gc_thresholds = None
        if has_more_work:
            self.occupied |= SCHEDULED
            self.loop.call_soon(self._yield_to_loop, 1)

    def _take_turns(self, core: Core, now: float, until: float) -> None:
        """Let the nodes of one run work until the clock passes `until`, and have the run act on what happened."""
        if (
            self.is_guarded
        ):  # the InterruptGuard turns an interrupt into a failure of the run whose node blocks the kernel
            InterruptGuard(core, "").call(self._take_turns_and_act, core, now, until)
            if core.halted and core in self.runs:  # the guard has failed the run
                self.runs[core].act(core.take_facts())
        elif facts := core.take_turns(now, until):
            self.runs[core].act(facts)

    def _take_turns_and_act(self, core: Core, now: float, until: float) -> None:
        # No variable here may hold the run. The traceback of an item's error keeps this frame and those that call it,
        # and would then keep the run alive.
        if facts := core.take_turns(now, until):
            self.runs[core].act(facts)

    def _share_slice(self, now: float) -> bool:
        """Give all runs turns until none can use one or the time is up. Return whether there is work left."""
        end = now + self.slice_seconds
        while True:
            ready = [core for core in self.runs if core.facts or (core.runnable and not core.paused)]
            if not ready:
                return False
            for core in ready:
                if now < end and core in self.runs:
                    self._take_turns(core, now, now + max((end - now) / len(ready), self.least_share_seconds))
                    now = self.clock.now()
                    self._move_to_back(core)
            if now >= end - self.slice_seconds * 0.05:  # the last twentieth is too short for another round
                return True

    def _move_to_back(self, core: Core) -> None:
        """Let the other runs go first next time, so that long turns of one run do not starve the last."""
        if len(self.runs) > 1 and core in self.runs:
            self.runs[core] = self.runs.pop(core)

    def _yield_to_loop(self, iterations: int) -> None:
        """Take the next slice, or give the loop another iteration first. It has had `iterations` since the last."""
        # When this runs, `_due_callbacks` holds everything else that is due in this iteration of the loop.
        if iterations < self.iterations_between or (self._due_callbacks and iterations < _MAX_ITERATIONS_BETWEEN):
            self.loop.call_soon(self._yield_to_loop, iterations + 1)
        else:
            self._turn()


_SCHEDULERS: WeakValueDictionary[int, LoopScheduler] = WeakValueDictionary()
"""By the id of the loop. If loops were the keys, they would never be freed, because a scheduler refers to its loop."""


def install_scheduler(scheduler: LoopScheduler) -> None:
    """Make `scheduler` the one of its loop. Call this before a run lives there."""
    _SCHEDULERS[id(scheduler.loop)] = scheduler


def scheduler_of(loop: asyncio.AbstractEventLoop, clock: Clock = SYSTEM_CLOCK) -> LoopScheduler:
    """Return the scheduler of a loop. It exists as long as a run on that loop does."""
    scheduler = _SCHEDULERS.get(id(loop))
    if scheduler is None:
        scheduler = LoopScheduler(loop, clock)
        install_scheduler(scheduler)
    return scheduler


async def is_set_within(seconds: float | None, wakeup: asyncio.Event) -> bool:
    """Wait for the flag, for at most this many seconds; None sets no limit. Return whether it was set."""
    if seconds is None:
        return await wakeup.wait()
    clock = clock_of(asyncio.get_running_loop())
    for delay in delays_until(clock.now() + seconds, clock):
        with suppress(TimeoutError):
            async with asyncio.timeout(delay):
                return await wakeup.wait()
    return False
