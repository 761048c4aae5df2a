"""Find out whether an event loop is blocked, and by what, for the Status and the event loop.stalled.

Each loop with runs in real time has one LoopMonitor, which works from two sides:

- A *heartbeat* is a timer on the loop, four times a second. If it comes much too late, the loop has *stalled*.
- A *watchdog* thread checks just as often whether the heartbeat is overdue. If so, it notes which node and which line
  of the user's code is running. The late heartbeat then blames what the watchdog has seen for longest.

The watchdog can be held up too: by code that keeps the GIL, or because the whole process was paused. Then, and
in a browser, which has no watchdog, the heartbeat blames the node that ran longest.

Both also read how long the loop's thread has waited for a processor. A stall that was mostly that blames no code.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections import Counter, deque
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar
from weakref import WeakValueDictionary

from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS, let_interrupts_in
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.event_loop import KERNEL_ITERATIONS_BETWEEN, HostedRun, scheduler_of
from streamweave_lab.engine.profiling.sources import library_folders, own_line_of
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.background import HAS_THREADS
from streamweave_lab.helpers.platforms.hosts import in_kernel, in_kernel_with_signals
from streamweave_lab.status.document import LoopStatus
from streamweave_lab.status.signals.process import seconds_without_processor

T = TypeVar("T")

BEAT_SECONDS = 0.25
PROCESS_PAUSE = "a pause of the whole process"
"""No code in this process is to blame: a signal, a frozen container, a suspended machine, or an overloaded one."""
STARVATION = "too little processor time for the process"
_OWN_STALL_SECONDS = 5.0
"""Code that has kept the loop for so long besides all waiting, such as an endless loop, is to blame on any machine."""
_SWITCH_SECONDS = 0.0005
"""The GIL's switch interval while runs are active.

It is short, so that a loop that never sleeps does not keep the GIL from other threads: a kernel's sockets, probes, and
above all the thread that writes checkpoints, because SQLite releases the GIL hundreds of times in each.
"""


class _ShortSwitchInterval:
    """Shortens the process's switch interval of the GIL, from the first `enter` to the last `leave`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._users = 0
        self._original = sys.getswitchinterval()

    def enter(self) -> None:
        with self._lock:
            self._users += 1
            if self._users == 1:
                self._original = sys.getswitchinterval()
                sys.setswitchinterval(min(self._original, _SWITCH_SECONDS))

    def leave(self) -> None:
        with self._lock:
            self._users -= 1
            if self._users == 0:
                sys.setswitchinterval(self._original)


_SWITCH_INTERVAL = _ShortSwitchInterval()


class _WatchdogCheck(NamedTuple):
    """When the watchdog has checked, and for how long the process had worked and been paused by then. In seconds."""

    at: float
    processor_time: float
    paused: float = 0.0
    """A total, because either thread may wake first after a pause, and the other must still find it."""

    def again(self) -> _WatchdogCheck:
        """Return a check of this moment. A long gap was a pause, unless code has kept the GIL and the processor."""
        now, used = SYSTEM_CLOCK.now(), SYSTEM_CLOCK.used()
        gap = now - self.at
        used_while_late = used - self.processor_time - BEAT_SECONDS  # it may have been busy until this check was due
        was_paused = gap > STALL_SECONDS and used_while_late < gap / 10
        return _WatchdogCheck(now, used, self.paused + gap if was_paused else self.paused)


class _Suspect(NamedTuple):
    """What may have blocked the loop: in words, such as "node parse" or "a cell", and as a name if it is one node."""

    text: str | None = None
    node: str | None = None


class LoopMonitor:
    """Measures how long an event loop takes to answer, while runs live on it. All times are in seconds."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.beat_at = SYSTEM_CLOCK.now()
        self.lag = 0.0
        """How late the last heartbeat was."""
        self.longest_stall = 0.0
        self.starved: float | None = None
        """The share of the last seconds in which the loop waited for a processor; None if that is not known."""
        self._waits: deque[tuple[float, float]] = deque(maxlen=13)
        """At the heartbeats of about 3 s: the time, and how long the loop had waited for a processor by then."""
        self._culprit = _Suspect()
        """The culprit of the latest stall."""
        self._seconds_by_suspect: dict[_Suspect, float] = {}
        """During a stall: what the watchdog has seen running, and for how long."""
        self._sightings_by_line: Counter[str] = Counter()
        """During a stall: at which of the user's lines the watchdog has seen the loop, and how often."""
        self._run_seconds_at_beat: dict[int, float] = {}
        """By the id of a node's runner: how long it had run at the last heartbeat."""
        self._last_check = self._check_at_beat = _WatchdogCheck(self.beat_at, SYSTEM_CLOCK.used())
        self._loop_thread_id = self._native_thread_id = 0
        self._runs: list[HostedRun] = []
        self._shutdown_hook: AsyncGenerator[None, None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._stop = threading.Event()

    def enter(self, run: HostedRun) -> None:
        """Begin to measure the loop for a run. Call this on that loop."""
        self._runs.append(run)
        if len(self._runs) > 1:
            return
        self._stop = threading.Event()
        self._loop_thread_id = threading.get_ident()
        self._native_thread_id = threading.get_native_id() if sys.platform == "linux" else 0
        self.beat_at = SYSTEM_CLOCK.now()
        self._note_wait()
        self._last_check = self._check_at_beat = _WatchdogCheck(self.beat_at, SYSTEM_CLOCK.used())
        self._timer = self.loop.call_later(BEAT_SECONDS, self._beat)
        if HAS_THREADS:
            library_folders()  # the first call imports, and the watchdog must not: the loop may be in an import too
            threading.Thread(target=self._watch, args=(self._stop,), name="streamweave watchdog", daemon=True).start()
        if in_kernel_with_signals():
            # In a notebook, leave the kernel more of the loop, and let an interrupt end a node that blocks it.
            scheduler = scheduler_of(self.loop)
            scheduler.iterations_between = KERNEL_ITERATIONS_BETWEEN
            scheduler.is_guarded = let_interrupts_in(self.loop)
        _SWITCH_INTERVAL.enter()
        self._shutdown_hook = self._abandon_runs_at_shutdown()
        _run_without_loop(self._shutdown_hook.__anext__())  # once it is started, the loop knows of it

    def leave(self, run: HostedRun) -> None:
        """Stop measuring for a run that has ended."""
        self._runs.remove(run)
        if self._runs:
            return
        self._stop.set()
        self.starved, self._waits = None, deque(maxlen=self._waits.maxlen)
        if self._timer is not None:
            self._timer.cancel()
        _SWITCH_INTERVAL.leave()
        if self._shutdown_hook is not None:
            _run_without_loop(self._shutdown_hook.aclose())

    def status(self) -> LoopStatus:
        """Return what is known of the loop now. From any thread."""
        overdue = SYSTEM_CLOCK.now() - self.beat_at - BEAT_SECONDS if self._runs else 0.0
        stalled = overdue if overdue > STALL_SECONDS else 0.0
        return LoopStatus(
            lag_seconds=max(self.lag, stalled),
            stalled_seconds=stalled,
            longest_stall_seconds=max(self.longest_stall, stalled),
            blocked_by=self._culprit.text,
            blocking_node=self._culprit.node,
            blocked_in=_key_of_largest(dict(self._sightings_by_line))
            if stalled and self._culprit.text != STARVATION
            else None,
        )

    async def _abandon_runs_at_shutdown(self) -> AsyncGenerator[None, None]:
        """Fail the runs that are left when the loop closes.

        A loop has no hook for that. But before it closes, it closes every async generator that was started on it.
        """
        try:
            yield
        finally:
            for run in list(self._runs):
                run.abandon()

    # --- The heartbeat, on the loop ---

    def _beat(self) -> None:
        check = self._last_check.again()
        self.lag = max(0.0, check.at - self.beat_at - BEAT_SECONDS)
        self.beat_at = check.at
        cores = scheduler_of(self.loop).runs  # one for each run on this loop, with a runner for each node
        run_seconds_before = self._run_seconds_at_beat
        self._run_seconds_at_beat = {id(runner): runner.run_seconds for core in cores for runner in core.runners}
        if self.lag > STALL_SECONDS:
            self.longest_stall = max(self.longest_stall, self.lag)
            suspect = self._main_suspect(check, self.lag)
            culprit = suspect or self._longest_running_node(run_seconds_before) or _other_code()
            self._culprit = culprit
            message = f"{culprit.text} blocked the event loop for {self.lag:.1f} s"
            for core in cores:
                core.report("loop.stalled", message, level="warning", subject=culprit.node, seconds=self.lag)
        self._check_at_beat = check
        self._note_wait()
        self._seconds_by_suspect = {}
        self._sightings_by_line = Counter()
        self._timer = self.loop.call_later(BEAT_SECONDS, self._beat)

    def _note_wait(self) -> None:
        """Bring `starved` up to date. The first moments of a run count as a whole second."""
        if (waited := seconds_without_processor(self._native_thread_id)) is not None:
            self._waits.append((self.beat_at, waited))
            since, before = self._waits[0]
            self.starved = min(1.0, (waited - before) / max(STALL_SECONDS, self.beat_at - since))

    def _longest_running_node(self, run_seconds_before: dict[int, float]) -> _Suspect | None:
        """Return the node that ran for most of a stall in which the watchdog saw nothing.

        A long regular expression, for example, lets no other thread run.
        """
        for core in scheduler_of(self.loop).runs:
            for runner in core.runners:
                if isinstance(runner, AsyncRunner):
                    continue  # its time includes waiting
                # A chain of nodes runs as one function, so no single member can be blamed.
                members = [runner] if runner.chain is None else runner.chain.members
                seconds = sum(each.run_seconds - run_seconds_before.get(id(each), 0.0) for each in members)
                if seconds > self.lag / 2:
                    names = ", ".join(each.node.name for each in members)
                    return _Suspect(f"one of {names}") if len(members) > 1 else _Suspect(f"node {names}", names)
        return None

    # --- The watchdog, in its thread ---

    def _watch(self, stop: threading.Event) -> None:
        while not stop.wait(BEAT_SECONDS):
            with suppress(Exception):  # the heartbeat still reports the stall, and only this sighting is lost
                self._check()

    def _check(self) -> None:
        """If the heartbeat is overdue, charge the time since the last check to whatever is running now."""
        last, beat_at, seconds = self._last_check, self.beat_at, self._seconds_by_suspect
        check = self._last_check = last.again()
        if check.at - beat_at <= STALL_SECONDS:
            return
        # After a longer gap, the code that runs now may not be the code that held the watchdog up.
        if (gap := check.at - last.at) <= STALL_SECONDS:
            suspect = self._running_now()
            seconds[suspect] = seconds.get(suspect, 0.0) + gap
        culprit = self._main_suspect(check, check.at - beat_at - BEAT_SECONDS) or _other_code()
        if beat_at == self.beat_at:  # else the heartbeat has named the culprit meanwhile
            self._culprit = culprit
            self._note_line()

    def _running_now(self) -> _Suspect:
        node = scheduler_of(self.loop).current()
        return _Suspect(f"node {node}", node) if node else _other_code()

    def _note_line(self) -> None:
        """Count the line of the user's code at which the loop's thread is now."""
        # Read both first, because a heartbeat on the loop may replace them meanwhile.
        sightings, beat_at = self._sightings_by_line, self.beat_at
        runners = [core.current for core in list(scheduler_of(self.loop).runs)]
        node = next((runner.node for runner in runners if runner is not None), None)
        line = own_line_of(self._loop_thread_id, node)
        is_still_stalled = beat_at == self.beat_at
        if line is not None and is_still_stalled:
            sightings[line] += 1

    # --- For both ---

    def _main_suspect(self, check: _WatchdogCheck, stalled: float) -> _Suspect | None:
        """Return what was seen running for longest. What was seen last may have begun only after the culprit."""
        waits, now = self._waits, seconds_without_processor(self._native_thread_id)
        if waits and now is not None and stalled - (now - waits[-1][1]) < min(stalled / 2, _OWN_STALL_SECONDS):
            return _Suspect(STARVATION)
        seconds = self._seconds_by_suspect.copy()
        if (paused := check.paused - self._check_at_beat.paused) > STALL_SECONDS:
            seconds[_Suspect(PROCESS_PAUSE)] = paused
        return _key_of_largest(seconds)


def _key_of_largest(amounts: dict[T, float]) -> T | None:
    return max(amounts, key=amounts.__getitem__, default=None)


def _run_without_loop(step: Any) -> None:
    """Run one step of an async generator that awaits nothing: its `__anext__()` or `aclose()`."""
    with suppress(StopIteration, StopAsyncIteration, RuntimeError):
        step.send(None)


def _other_code() -> _Suspect:
    """Return what to blame for a stall that no node has caused."""
    return _Suspect("a cell" if in_kernel() else "other code on it")


_MONITORS: WeakValueDictionary[int, LoopMonitor] = WeakValueDictionary()
"""By the id of the loop. If loops were the keys, they would never be freed, because a monitor refers to its loop."""


def monitor_of(loop: asyncio.AbstractEventLoop) -> LoopMonitor:
    """Return the monitor of a loop."""
    monitor = _MONITORS.get(id(loop))
    if monitor is None:
        monitor = _MONITORS[id(loop)] = LoopMonitor(loop)
    return monitor
