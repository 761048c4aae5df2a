"""Share an event loop among its runs, and find out what blocks the loop."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from typing import Any, Protocol
from weakref import WeakValueDictionary

from streamweave_lab.actor import ACTING, NOBODY
from streamweave_lab.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS, Guard, let_interrupts_in, node_at_work
from streamweave_lab.engine.core.interfaces import Fact
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.profiling.sources import own_line_of
from streamweave_lab.graph.items.gc_pacing import Thresholds, collect_as_before, collect_less_often
from streamweave_lab.status.document import LoopStatus

SLICE_SECONDS = 0.002
TURNS_BETWEEN, KERNEL_TURNS_BETWEEN = 2, 5
"""How many iterations the loop gets between two slices, at least. A request to a kernel takes four or five."""
_MOST_TURNS_BETWEEN = 50
SCHEDULED, RUNNING, HURRIED = 1, 2, 4
"""Why a scheduler is occupied: a turn is due, a turn is under way, or `run_now` gave one since the loop last turned."""


class Guest(Protocol):
    """A run that lives on an event loop."""

    core: Core

    def act(self, facts: Sequence[Fact]) -> None:
        """Act on what happened in a turn of its core."""

    def abandon(self) -> None:
        """Fail, because the loop is closing."""


class Scheduler:
    """Gives the runs of an event loop their turns. It is the Host of their cores."""

    def __init__(self, loop: asyncio.AbstractEventLoop, clock: Clock = SYSTEM_CLOCK) -> None:
        self.loop, self.clock = loop, clock
        self.runs: dict[Core, Guest] = {}
        """The runs by their cores, in the order of their next turns."""
        self.slice_seconds, self.turns_between = SLICE_SECONDS, TURNS_BETWEEN
        self.is_guarded = False
        """Whether this is the loop of a kernel, where an interrupt ends a turn that blocks it."""
        self.occupied = 0
        """Nonzero while new work is deferred, so that constant work cannot starve the loop."""
        self._thresholds: Thresholds | None = None
        """The thresholds of the garbage collector, to be restored when there is no more work."""
        # asyncio keeps the callbacks that are due in a private deque. On a loop without one, a fixed number of turns
        # has to do.
        self._ready: Any = getattr(loop, "_ready", ())

    def add(self, run: Guest) -> None:
        """Begin to give this run turns."""
        self.runs[run.core] = run
        self.wake()

    def remove(self, run: Guest) -> None:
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
            self.loop.call_soon(self._has_turned)

    def call_at(self, when: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        """Call back at `when` on the loop's clock."""
        return self.loop.call_at(when, callback)

    def current(self) -> str | None:
        """Return the node whose turn it is, to report what blocks the loop."""
        for core in tuple(self.runs):
            if (node := node_at_work(core)) is not None:
                return node
        return None

    def _has_turned(self) -> None:
        self.occupied &= ~HURRIED

    def _turn(self) -> None:
        self.occupied = self.occupied & ~SCHEDULED | RUNNING
        if ACTING.get() is not NOBODY:
            ACTING.set(NOBODY)  # the loop's callbacks inherit the context of what woke them, and pass it on
        now = self.clock.now()
        if self._thresholds is None:
            self._thresholds = collect_less_often()
        busy = False
        try:
            if len(self.runs) == 1:
                (core,) = self.runs
                self._take_turns(core, now, now + self.slice_seconds)
                busy = core.runnable > 0 and not core.paused
            else:
                busy = self._share_slice(now)
        finally:
            self.occupied &= ~RUNNING
            if not busy:
                collect_as_before(self._thresholds)
                self._thresholds = None
        if busy:
            self.occupied |= SCHEDULED
            self.loop.call_soon(self._let_others, 1)

    def _take_turns(self, core: Core, now: float, until: float) -> None:
        if self.is_guarded:
            Guard(core, "").call(self._take_turns_and_act, core, now, until)
            if core.halted and core in self.runs:  # the guard has failed the run
                self.runs[core].act(core.take_facts())
        elif facts := core.take_turns(now, until):
            self.runs[core].act(facts)

    def _take_turns_and_act(self, core: Core, now: float, until: float) -> None:
        # No variable here may hold the run: the traceback of a refused item keeps this frame and those that call it.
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
                    self._take_turns(core, now, now + (end - now) / len(ready))
                    now = self.clock.now()
                    self._to_the_back(core)
            if now >= end - self.slice_seconds * 0.05:
                return True

    def _to_the_back(self, core: Core) -> None:
        """Let the other runs go first next time, so that long turns of one run do not starve the last."""
        if len(self.runs) > 1 and core in self.runs:
            self.runs[core] = self.runs.pop(core)

    def _let_others(self, turns: int) -> None:
        # When this runs, `_ready` holds everything else that is due in this iteration of the loop.
        if turns < self.turns_between or (self._ready and turns < _MOST_TURNS_BETWEEN):
            self.loop.call_soon(self._let_others, turns + 1)
        else:
            self._turn()


_SCHEDULERS: WeakValueDictionary[int, Scheduler] = WeakValueDictionary()
"""By the id of the loop. If loops were the keys, they would never be freed, because a scheduler refers to its loop."""


def use(scheduler: Scheduler) -> None:
    """Make `scheduler` the one of its loop. Call this before a run lives there."""
    _SCHEDULERS[id(scheduler.loop)] = scheduler


def scheduler_of(loop: asyncio.AbstractEventLoop, clock: Clock = SYSTEM_CLOCK) -> Scheduler:
    """Return the scheduler of a loop. It exists as long as a run on that loop does."""
    scheduler = _SCHEDULERS.get(id(loop))
    if scheduler is None:
        scheduler = _SCHEDULERS[id(loop)] = Scheduler(loop, clock)
    return scheduler


BEAT_SECONDS = 0.25
PAUSE = "a pause of the whole process"
"""No code in this process is to blame: a signal, a frozen container, a suspended machine, or an overloaded one."""
_SWITCH_INTERVAL = 0.0005
"""Short enough that a loop that never sleeps does not keep the GIL from other threads: a kernel's sockets, probes, and
above all the thread that writes checkpoints, because SQLite releases the GIL hundreds of times in each."""


class _Switches:
    """The process's switch interval of the GIL. It is short as long as a run lives on any loop."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._users = 0
        self._before = sys.getswitchinterval()

    def enter(self) -> None:
        with self._guard:
            self._users += 1
            if self._users == 1:
                self._before = sys.getswitchinterval()
                sys.setswitchinterval(min(self._before, _SWITCH_INTERVAL))

    def leave(self) -> None:
        with self._guard:
            self._users -= 1
            if self._users == 0:
                sys.setswitchinterval(self._before)


_SWITCHES = _Switches()


class LoopMonitor:
    """Measures how long an event loop takes to answer, while runs live on it."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.beat_at = SYSTEM_CLOCK.now()
        self.lag = self.longest = 0.0
        self.blocked_by: str | None = None
        self.stalls = 0
        self._found: dict[str, float] = {}
        """What the watchdog saw at work during the present stall, and for how many seconds."""
        self._lines: Counter[str] = Counter()
        """The user's lines at which it saw the loop meanwhile, and how often."""
        self._thread = 0
        self._worked: dict[int, float] = {}
        """How many seconds each node had run at the last beat."""
        self._looked = (self.beat_at, SYSTEM_CLOCK.used())
        """When the watchdog last looked, and how much processor time was used by then."""
        self._runs: list[Guest] = []
        self._until_shutdown: AsyncGenerator[None, None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._stop = threading.Event()

    def enter(self, run: Guest) -> None:
        """Begin to measure the loop for a run. Call this on that loop."""
        self._runs.append(run)
        if len(self._runs) == 1:
            self._stop, self._thread = threading.Event(), threading.get_ident()
            self.beat_at = SYSTEM_CLOCK.now()
            self._timer = self.loop.call_later(BEAT_SECONDS, self._beat)
            threading.Thread(target=self._watch, args=(self._stop,), name="streamweave watchdog", daemon=True).start()
            if in_kernel():
                scheduler = scheduler_of(self.loop)
                scheduler.turns_between = KERNEL_TURNS_BETWEEN
                scheduler.is_guarded = let_interrupts_in(self.loop)
            _SWITCHES.enter()
            self._until_shutdown = self._await_shutdown()
            _advance(self._until_shutdown.__anext__())

    def leave(self, run: Guest) -> None:
        """Stop measuring for a run that has ended."""
        self._runs.remove(run)
        if not self._runs:
            self._stop.set()
            if self._timer is not None:
                self._timer.cancel()
            _SWITCHES.leave()
            if self._until_shutdown is not None:
                _advance(self._until_shutdown.aclose())

    def status(self) -> LoopStatus:
        """Return what is known of the loop now. From any thread."""
        age = SYSTEM_CLOCK.now() - self.beat_at - BEAT_SECONDS if self._runs else 0.0
        stalled = age if age > STALL_SECONDS else 0.0
        return LoopStatus(
            lag_seconds=max(self.lag, stalled),
            stalled_seconds=stalled,
            longest_stall_seconds=max(self.longest, stalled),
            blocked_by=self.blocked_by,
            blocked_in=max(lines, key=lines.__getitem__) if stalled and (lines := dict(self._lines)) else None,
        )

    def _beat(self) -> None:
        now = SYSTEM_CLOCK.now()
        self.lag = max(0.0, now - self.beat_at - BEAT_SECONDS)
        self.beat_at = now
        before, self._worked = self._worked, self._work()
        if self.lag > STALL_SECONDS:
            self.longest = max(self.longest, self.lag)
            self.stalls += 1
            by = self._most_found() or (PAUSE if self._was_paused() else self._hardest(before) or _other_code())
            self.blocked_by = by
            for core in scheduler_of(self.loop).runs:
                core.report("loop.stalled", f"{by} blocked the event loop for {self.lag:.1f} s", level="warning")
        self._found, self._lines = {}, Counter()
        self._timer = self.loop.call_later(BEAT_SECONDS, self._beat)

    def _watch(self, stop: threading.Event) -> None:
        self._looked = SYSTEM_CLOCK.now(), SYSTEM_CLOCK.used()
        while not stop.wait(BEAT_SECONDS):
            now = SYSTEM_CLOCK.now()
            if now - self.beat_at > STALL_SECONDS:
                # The code that runs now may not be what blocked the watchdog.
                who = PAUSE if self._was_paused() else None if self._away(now) else self._at_work()
                if who is not None:
                    found = self._found
                    found[who] = found.get(who, 0.0) + now - self._looked[0]
                self.blocked_by = self._most_found() or _other_code()
                self._note_line()
            self._looked = SYSTEM_CLOCK.now(), SYSTEM_CLOCK.used()

    async def _await_shutdown(self) -> AsyncGenerator[None, None]:
        """Fail the runs that are left when the loop closes: that closes every generator which was started on it."""
        try:
            yield
        finally:
            for run in tuple(self._runs):
                run.abandon()

    def _most_found(self) -> str | None:
        """Return what was seen at work for longest.

        What was seen last may be a node that began after the cell that blocked.
        """
        found = self._found.copy()
        return max(found, key=found.__getitem__, default=None)

    def _at_work(self) -> str:
        node = scheduler_of(self.loop).current()
        return f"node {node}" if node else _other_code()

    def _note_line(self) -> None:
        lines, beat_at = self._lines, self.beat_at
        at_work = [state.node for core in tuple(scheduler_of(self.loop).runs) if (state := core.current) is not None]
        line = own_line_of(self._thread, at_work[0] if at_work else None)
        if line is not None and beat_at == self.beat_at:
            lines[line] += 1

    def _work(self) -> dict[int, float]:
        """Return how many seconds each node has run so far."""
        return {id(state): state.run_seconds for core in scheduler_of(self.loop).runs for state in core.runners}

    def _hardest(self, before: dict[int, float]) -> str | None:
        """Return the node that ran for most of a stall in which the watchdog could not look.

        A long regular expression, for example, lets no other thread run.
        """
        for core in scheduler_of(self.loop).runs:
            for state in core.runners:
                if isinstance(state, AsyncRunner):
                    continue  # its time includes waiting
                # The times of fused nodes are estimates, so no single one can be blamed.
                nodes = [state] if state.chain is None else state.chain.members
                if sum(each.run_seconds - before.get(id(each), 0.0) for each in nodes) > self.lag / 2:
                    names = ", ".join(each.node.name for each in nodes)
                    return f"one of {names}" if len(nodes) > 1 else f"node {names}"
        return None

    def _away(self, now: float) -> bool:
        """Return whether the watchdog was kept from looking."""
        return now - self._looked[0] - BEAT_SECONDS > STALL_SECONDS

    def _was_paused(self) -> bool:
        """Return whether the whole process stood still.

        Code that never releases the GIL would have used processor time.
        """
        (at, used), now = self._looked, SYSTEM_CLOCK.now()
        return self._away(now) and SYSTEM_CLOCK.used() - used < (now - at) / 10


def in_kernel() -> bool:
    """Return whether this process is a Jupyter kernel."""
    kernel = sys.modules.get("ipykernel.kernelapp")
    return kernel is not None and kernel.IPKernelApp.initialized()


def _advance(step: Any) -> None:
    """Run a generator that awaits nothing up to its next yield."""
    with suppress(StopIteration, StopAsyncIteration, RuntimeError):
        step.send(None)


def _other_code() -> str:
    return "a cell" if in_kernel() else "other code on it"


_MONITORS: WeakValueDictionary[int, LoopMonitor] = WeakValueDictionary()
"""By the id of the loop, as `_SCHEDULERS`."""


def monitor_of(loop: asyncio.AbstractEventLoop) -> LoopMonitor:
    """Return the monitor of a loop."""
    monitor = _MONITORS.get(id(loop))
    if monitor is None:
        monitor = _MONITORS[id(loop)] = LoopMonitor(loop)
    return monitor
