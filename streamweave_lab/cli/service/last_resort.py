"""End `streamweave-lab run` by force when its time is up, although user code blocks the event loop or never returns.

The process then ends as in a crash, so the next start continues from the last checkpoint. A watchdog thread keeps a
deadline, which is the earliest of these times:

- the drain timeout after a first SIGINT or SIGTERM, which asks the run to finish its items ("drain") and end;
- the moment of a second such signal;
- the timeout of an end that was requested in another way, such as over HTTP;
- the end of the run, if it may have abandoned calls of user code.

Past the deadline, the thread exits the process if the event loop does not answer, a third signal has come, or leftover
tasks or threads keep it alive. If native code holds the GIL, even this thread cannot run; `faulthandler` covers that.
"""

from __future__ import annotations

import asyncio
import faulthandler
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from math import inf
from typing import Any

from streamweave_lab.cli.exit_codes import Exit, exit_code, sentence
from streamweave_lab.cli.service.early_signals import DUPLICATE_SIGNAL_SECONDS, EARLY
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.engine.events.event_log import announce
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.profiling.sources import own_line_of, own_sources
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.ops.logs.logs import flush_logs
from streamweave_lab.status.document import EventStatus, Status

_POLL_SECONDS = 0.2
_GRACE_SECONDS = 1.5
"""How long after a deadline the process may still end in the normal way."""
_CLEAN_UP_SECONDS = 20.0
"""The longest that an ended run may take to clean up, write its record and answer its last clients."""
_REPORT_SECONDS = 2.0
"""How long to wait for the final message to be written."""
_FROZEN_SECONDS = 5.0
"""If the watchdog has not run for this long after the grace period, some code keeps all threads from running."""
_STDERR = 2
"""The file descriptor."""


class LastResort:
    """A thread that watches the time limits of the end. It needs neither the event loop nor the main thread."""

    def __init__(self, run: BaseRun, drain_timeout: float, say: Callable[[str], None]) -> None:
        self._run = run
        self._drain_timeout = drain_timeout
        self._say = say
        """Prints a sentence for the user."""
        self._loop = asyncio.get_running_loop()
        self._signal_times: dict[int, list[float]] = {}
        """The arrival times of signals, by the id of the thread that reported them.

        Both the main thread and the watcher of `early_signals.py` report each signal, so they are counted apart. The
        main thread misses signals while it is outside Python.
        """
        self._deadlines = {inf}
        """The times by which the command must have ended. Threads and signal handlers only ever add to them."""
        self._ended_at = inf
        """When the watchdog saw that the run had ended; inf until then."""
        self._cleaned_up_at = inf
        """When the command had cleaned up after the run; inf until then."""
        self._pinged_at = inf
        """When the oldest unanswered ping was sent to the event loop; inf if there is none."""

    @property
    def _deadline(self) -> float:
        """The earliest deadline; inf if there is none yet."""
        return min(list(self._deadlines))  # a copy, because another thread may add to the set

    def note_signal(self, number: int) -> None:
        """Set a deadline for a signal. Any thread may call this, and so may a signal handler."""
        if number not in (signal.SIGINT, signal.SIGTERM):
            return
        now = SYSTEM_CLOCK.now()
        arrivals = self._signal_times.setdefault(threading.get_ident(), [])
        is_first = not arrivals
        if number == signal.SIGTERM and not is_first and now <= arrivals[0] + DUPLICATE_SIGNAL_SECONDS:
            return  # `timeout` and others send SIGTERM twice
        arrivals.append(now)
        self._deadlines.add(now + self._drain_timeout if is_first else now)
        self._guard_against_freezing()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Start the watchdog, which stays until the process ends. Leave this block after the run has been cleaned up.

        No watchdog starts if the command was called inside another program, such as a test.
        """
        if EARLY.runs_a_graph:  # this process is the command itself
            # EARLY has a thread that reports signals to its listener, even while the main thread is stuck.
            EARLY.listener = self.note_signal
            threading.Thread(target=self._watch, name="last resort", daemon=True).start()
        try:
            with EARLY.sharing_with_loop() if EARLY.runs_a_graph else nullcontext():
                yield
        finally:
            self._cleaned_up_at = SYSTEM_CLOCK.now()

    def _guard_against_freezing(self) -> None:
        """Set faulthandler's timer, which needs no GIL, to print all stacks and exit with 1 soon after the deadline.

        Each call replaces the timer, so it fires only if the watchdog can no longer run.
        """
        if not EARLY.runs_a_graph:
            return
        if self._loop.is_closed():
            faulthandler.cancel_dump_traceback_later()
            return
        deadline = self._deadline
        if deadline < inf:
            # A huge timeout would overflow faulthandler's timer.
            seconds_left = min(max(0.0, deadline - SYSTEM_CLOCK.now()), threading.TIMEOUT_MAX / 2)
            faulthandler.dump_traceback_later(seconds_left + _GRACE_SECONDS + _FROZEN_SECONDS, file=_STDERR, exit=True)
            if self._deadline < deadline:  # a signal has come meanwhile
                self._guard_against_freezing()

    def _watch(self) -> None:
        """Run the watchdog: after the deadline, ping the event loop, and exit the process if it is stuck."""
        while True:
            threading.Event().wait(_POLL_SECONDS)
            now = SYSTEM_CLOCK.now()
            with suppress(RuntimeError):  # the loop is closed
                if now > self._deadline:
                    self._pinged_at = min(self._pinged_at, now)
                    self._loop.call_soon_threadsafe(self._answer_ping)
            self._note_ending(now)
            self._guard_against_freezing()
            if now > self._deadline + _GRACE_SECONDS:
                self._exit_if_stuck(now)

    def _answer_ping(self) -> None:
        self._pinged_at = inf

    def _note_ending(self, now: float) -> None:
        """Add the deadlines that follow from a request to end the run, and from its end."""
        run = self._run
        if isinstance(run, LocalRun) and (ending := run.execution.requested_end):
            self._deadlines.add(ending.began + ending.timeout)
        if run.settled and self._ended_at == inf:  # "settled": it has ended
            self._ended_at = now
            # A call of user code that has timed out, or was cut off by the end, may never return.
            has_timeouts = any(node._call_timeout for node in run.graph)  # a node's `timeout=`, or None
            if isinstance(run, LocalRun):  # a tuned timeout or `set_aside` may have ended a call
                has_timeouts |= any(calls.has_ended_calls for calls in run.execution.call_watches)
            if has_timeouts or exit_code(run.status()) is not Exit.DRAINED:
                self._deadlines.add(now)

    def _exit_if_stuck(self, now: float) -> None:
        """Exit the process if something keeps it from ending by itself. Call this only after the deadline."""
        third_signal_at = min(
            (arrivals[2] for arrivals in list(self._signal_times.values()) if len(arrivals) >= 3), default=inf
        )
        if not self._run.settled:
            status = self._run.status()
            # While the event loop answers, wait: a run on workers gives up a blocked worker by itself, and then
            # releases its store.
            is_blocked = now - self._pinged_at > STALL_SECONDS
            if is_blocked or now > third_signal_at + _GRACE_SECONDS:
                self._exit(Exit.DROPPED, self._forced_end_message(status))
        elif now > min(self._cleaned_up_at, self._ended_at + _CLEAN_UP_SECONDS, third_signal_at) + _GRACE_SECONDS:
            # The run has ended, and its clean-up is done, overdue, or cut short by a third signal.
            leftovers = ", ".join(dict.fromkeys(self._left_behind()))
            if leftovers or not self._loop.is_closed():
                status = self._run.status()
                message = f"{sentence(status)}; the command does not wait for {leftovers or 'its event loop'}"
                self._exit(exit_code(status, to_end=EARLY.must_reach_end), message)

    def _forced_end_message(self, status: Status) -> str:
        """Return the message for a run that is cut off: why, and what happens to its items."""
        if status.loop.stalled_seconds:
            node = self._node_of(asyncio.current_task(self._loop))
            place = f" at {status.loop.blocked_in}" if status.loop.blocked_in else ""
            why = f"{node or status.loop.blocked_by or 'something'} blocks the event loop{place}"
        else:
            why = "it has not stopped in time"
        consequence = "its items in flight are dropped"
        if status.checkpoint is not None:
            consequence = "the next start continues from its last checkpoint"
        return f"run {status.graph} is ended by force, because {why}; {consequence}"

    def _left_behind(self) -> Iterator[str]:
        """Yield the tasks of nodes and the threads that keep the process alive, each with its line of user code."""
        for task in asyncio.all_tasks(self._loop):
            if (node := self._node_of(task)) is not None:
                yield f"a call of {node}{_place_of(task)}"
        for thread in threading.enumerate():
            if not thread.daemon and thread is not threading.main_thread() and thread.ident is not None:
                line = own_line_of(thread.ident, node=None)
                yield f"the thread {thread.name}" + (f" at {line}" if line else "")

    def _node_of(self, task: asyncio.Task[Any] | None) -> str | None:
        """Return "node NAME" if `task` works for a node. The engine names such tasks "NAME" or "source NAME"."""
        name = "" if task is None else task.get_name().removeprefix("source ")
        return f"node {name}" if name in self._run.graph.nodes else None

    def _exit(self, code: int, message: str) -> None:
        """Report `message` and end the process. Another thread writes it, because blocked code may hold the streams."""

        def report() -> None:
            event = EventStatus(at=SYSTEM_CLOCK.wall(), event="run.ended_by_force", level="error", message=message)
            if self._run._recording is not None:  # the run keeps a record in its store, for later reports
                self._run._recording.end_by_force(message)
            announce(self._run.name, event)  # passes it to the log
            flush_logs(_REPORT_SECONDS / 2)
            with suppress(OSError):
                self._say(message)
                sys.stdout.flush()

        writer = threading.Thread(target=report, daemon=True)
        try:
            writer.start()
            writer.join(_REPORT_SECONDS)
        finally:
            os._exit(code)


def _place_of(task: asyncio.Task[Any]) -> str:
    """Return the user's line at which a task waits, as " at shop.py, line 12, in price"; "" if it is at none."""
    place = ""
    awaited: Any = task.get_coro()
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        code = frame.f_code
        if source := own_sources([code.co_filename]).get(code.co_filename):
            place = f" at {source.name}, line {frame.f_lineno}, in {code.co_name}"
        awaited = awaited.cr_await  # go inwards; the innermost line of the user's own files wins
    return place
