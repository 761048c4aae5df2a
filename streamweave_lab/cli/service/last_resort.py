"""End the command when its time is up, although the user's code blocks the event loop or never returns.

The process then ends as in a crash, so the next start continues from the last checkpoint.
"""

from __future__ import annotations

import asyncio
import faulthandler
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from math import inf
from typing import Any

from streamweave_lab.cli.exit_codes import Exit, exit_code, sentence
from streamweave_lab.cli.service.early_signals import EARLY, SAME_SECONDS
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.base_run import OwnRun
from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.engine.events.event_log import announce
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.profiling.sources import own_line_of, own_sources
from streamweave_lab.ops.logs.logs import flush_logs
from streamweave_lab.status.document import EventStatus, Status

_LOOK_SECONDS = 0.2
_GRACE_SECONDS = 1.5
"""How long the event loop and the interpreter get to do by themselves what is due."""
_TIDYING_SECONDS = 20.0
"""An ended run needs less than this for its clean-ups, its record and its last clients."""
_LAST_WORDS_SECONDS = 2.0
_FROZEN_SECONDS = 5.0
"""After so many more seconds without a look, some code keeps all threads from running."""


class LastResort:
    """A thread that watches the time limits of the end. It needs neither the event loop nor the main thread."""

    def __init__(self, run: OwnRun, drain_timeout: float, say: Callable[[str], None]) -> None:
        self._run, self._drain_timeout, self._say = run, drain_timeout, say
        self._loop = asyncio.get_running_loop()
        self._signals: dict[int, list[float]] = {}
        """When signals came, by the thread that heard them. The main thread misses them while it is outside Python."""
        self._limits = {inf}
        """The times by which the command must have ended. Threads and signal handlers only ever add to them."""
        self._ended_at = self._tidied_at = inf
        self._asked_at = inf
        """Since when the event loop owes an answer."""

    @property
    def _due(self) -> float:
        return min(tuple(self._limits))

    def hear(self, number: int) -> None:
        """Note a signal. From any thread, or a signal handler."""
        if number not in (signal.SIGINT, signal.SIGTERM):
            return
        now, heard = SYSTEM_CLOCK.now(), self._signals.setdefault(threading.get_ident(), [])
        if number == signal.SIGINT or not heard or now > heard[0] + SAME_SECONDS:
            heard.append(now)
            self._limits.add(now if heard[1:] else now + self._drain_timeout)
            self._guard_against_freezing()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Watch until the process ends, if it is the command. Leave this block when the run has been tidied up."""
        if EARLY.runs_a_graph:
            EARLY.listener = self.hear
            threading.Thread(target=self._watch, name="last resort", daemon=True).start()
        try:
            yield
        finally:
            self._tidied_at = SYSTEM_CLOCK.now()

    def _guard_against_freezing(self) -> None:
        """Have Python itself print all stacks and exit with 1, unless this is called again in time."""
        if EARLY.runs_a_graph and self._loop.is_closed():
            faulthandler.cancel_dump_traceback_later()
        elif EARLY.runs_a_graph and (due := self._due) < inf:
            left = min(max(0.0, due - SYSTEM_CLOCK.now()), threading.TIMEOUT_MAX / 2)
            faulthandler.dump_traceback_later(left + _GRACE_SECONDS + _FROZEN_SECONDS, file=2, exit=True)
            if self._due < due:  # a signal has come meanwhile
                self._guard_against_freezing()

    def _watch(self) -> None:
        while True:
            threading.Event().wait(_LOOK_SECONDS)
            now = SYSTEM_CLOCK.now()
            with suppress(RuntimeError):  # the loop is closed
                if now > self._due:
                    self._asked_at = min(self._asked_at, now)
                    self._loop.call_soon_threadsafe(self._answer)
            self._note_ending(now)
            self._guard_against_freezing()
            if now > self._due + _GRACE_SECONDS:
                self._end_if_held(now)

    def _answer(self) -> None:
        self._asked_at = inf

    def _note_ending(self, now: float) -> None:
        run = self._run
        if isinstance(run, LocalRun) and (ending := run.execution.requested_end):
            self._limits.add(ending.began + ending.timeout)
        if run.settled and self._ended_at == inf:
            self._ended_at = now
            has_timeouts = any(node._call_timeout for node in run.graph)
            if has_timeouts or exit_code(run.status()) is not Exit.DRAINED:  # calls may be left that never return
                self._limits.add(now)

    def _end_if_held(self, now: float) -> None:
        third = min((heard[2] for heard in tuple(self._signals.values()) if heard[2:]), default=inf)
        if not self._run.settled:
            status = self._run.status()
            # A run on workers ends by itself without a worker that is blocked, and releases its store.
            is_blocked = now - self._asked_at > STALL_SECONDS
            if is_blocked or now > third + _GRACE_SECONDS:
                self._exit(Exit.DROPPED, self._unfinished(status))
        elif now > min(self._tidied_at, self._ended_at + _TIDYING_SECONDS, third) + _GRACE_SECONDS:
            left = ", ".join(dict.fromkeys(self._left_behind()))
            if left or not self._loop.is_closed():
                status = self._run.status()
                said = f"{sentence(status)}; the command does not wait for {left or 'its event loop'}"
                self._exit(exit_code(status, to_end=EARLY.must_reach_end), said)

    def _unfinished(self, status: Status) -> str:
        if status.loop.stalled_seconds:
            node = self._node_of(asyncio.current_task(self._loop))
            place = f" at {status.loop.blocked_in}" if status.loop.blocked_in else ""
            why = f"{node or status.loop.blocked_by or 'something'} blocks the event loop{place}"
        else:
            why = "it has not stopped in time"
        then = "its items in flight are dropped"
        if status.checkpoint is not None:
            then = "the next start continues from its last checkpoint"
        return f"run {status.graph} is ended by force, because {why}; {then}"

    def _left_behind(self) -> Iterator[str]:
        """Yield the calls that keep the process alive, each with its place."""
        for task in asyncio.all_tasks(self._loop):
            if (node := self._node_of(task)) is not None:
                yield f"a call of {node}{_place_of(task)}"
        for thread in threading.enumerate():
            if not thread.daemon and thread is not threading.main_thread() and thread.ident is not None:
                line = own_line_of(thread.ident, None)
                yield f"the thread {thread.name}" + (f" at {line}" if line else "")

    def _node_of(self, task: asyncio.Task[Any] | None) -> str | None:
        name = "" if task is None else task.get_name().removeprefix("source ")
        return f"node {name}" if name in self._run.graph.nodes else None

    def _exit(self, code: int, said: str) -> None:
        """End the process. Another thread writes, because the blocked code may hold the streams."""

        def last_words() -> None:
            event = EventStatus(at=SYSTEM_CLOCK.wall(), event="run.ended_by_force", level="error", message=said)
            if self._run._recording is not None:
                self._run._recording.end_by_force(said)
            announce(self._run.name, event)
            flush_logs(_LAST_WORDS_SECONDS / 2)
            with suppress(OSError):
                self._say(said)
                sys.stdout.flush()

        speaker = threading.Thread(target=last_words, daemon=True)
        try:
            speaker.start()
            speaker.join(_LAST_WORDS_SECONDS)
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
        awaited = awaited.cr_await
    return place
