"""Drain or suspend a run: every source sends its last barrier, and the run ends when all nodes have met it."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from math import inf
from typing import Generic, TypeVar

from streamweave_lab.actor import ACTING
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State, busy_nodes
from streamweave_lab.engine.readings.diagnosis import diagnose
from streamweave_lab.engine.reports import Checkpointed, Drained
from streamweave_lab.graph.node import Sink
from streamweave_lab.status.diagnosis.in_flight import waiting_drain
from streamweave_lab.status.losses import (
    losses_text,
)

R = TypeVar("R")

_LOOKS = 30
"""How often a drain looks whether it will end in time."""


class _Ending(Generic[R]):
    """What a drain and a suspend share: a time limit, and a report when the run has stopped."""

    def __init__(self, run: Execution, timeout: float) -> None:
        self._run, self.timeout = run, timeout
        self.began = run.core.clock.now()
        self.report: R | None = None
        self._loop = asyncio.get_running_loop()
        self.reported: asyncio.Future[R] = self._loop.create_future()
        """Shield this when you await it: the run ends even if nobody waits for the report any more."""
        self._was_paused = run.lifecycle.state is State.PAUSED

    def _start(self, *, suspend: bool, at_once: bool = False) -> None:
        self._timer = self._loop.call_later(self.timeout, self._end_by_force)
        if at_once:
            self._end_sources(suspend)
        else:  # a run that was started just now takes its first items in the turn that is due
            self._loop.call_soon(self._end_sources, suspend)

    def _end_sources(self, suspend: bool) -> None:
        core = self._run.core
        core.end_sources(suspend=suspend)
        if self._was_paused:  # after the sources have ended, so that nothing new comes in
            core.resume()
        if core.restarts.backoffs:
            core.restarts.restart_now()

    def hurry(self, timeout: float) -> None:
        """Shorten the time that is left to `timeout` seconds. Call this on the run's loop."""
        if self.report is None and self._loop.time() + timeout < self._timer.when():
            self._timer.cancel()
            self.timeout = self._run.core.clock.now() - self.began + timeout
            self._timer = self._loop.call_later(timeout, self._end_by_force)

    def _finish(self, report: R) -> None:
        self._timer.cancel()
        self.report = report
        if not self.reported.done():
            self.reported.set_result(report)

    def _end_by_force(self) -> None:
        """Stop every node now, because the time is up."""
        raise NotImplementedError


class Drain(_Ending[Drained]):
    """Take in nothing new, finish everything in flight, close windows, flush sinks, and report how that went."""

    def __init__(self, run: Execution, timeout: float) -> None:
        super().__init__(run, timeout)
        self._held_by: tuple[str, ...] | None = None
        """The nodes that had work when the time was up; None if it was not."""
        self._problem: str | None = None
        self._asked_by = ACTING.get()
        with run.events.changing_state():
            run.lifecycle.move(State.DRAINING, "drain")
            run.draining = self
            run.events.add("run.draining", f"draining, at most {timeout:g} s")
        self._start(suspend=False)
        self._look = self._loop.call_soon(self._warn_if_late)

    def phase(self) -> str:
        """Return the phase under way."""
        return next((name for name, group in self._groups() if not all(s.ended for s in group)), "close")

    def finish(self) -> None:
        """Make the report, and add an event that says how the drain went. The run calls this when it has stopped."""
        run, now = self._run, self._run.core.clock.now()
        self._look.cancel()
        dropped, held_by = run.dropped, self._held_by or ()
        complete = not dropped and not held_by and run.failure is None
        problem = self._problem if run.last_checkpoint is None else run.last_checkpoint.problem
        replaced_by, phases = run.events.replaced_by, self._phases(now)
        self._finish(Drained(complete, now - self.began, phases, dropped, held_by, problem, replaced_by, run.losses))
        token = ACTING.set(self._asked_by)  # the run ends in a turn of the loop, which has no author
        if self._held_by is not None:
            held = ", ".join(held_by) or "its last checkpoint, which is still being written"
            lost = losses_text(run.losses, "0 items dropped")
            said = f"the drain took more than {self.timeout:.4g} s: {lost}, held by {held}"
            run.events.add("run.drain_timed_out", said, level="warning", dropped=dropped)
        elif run.failure is None and all(state.ended for state in run.core.runners):  # a stop has its own event
            run.events.drained(run.losses, problem)
        ACTING.reset(token)

    def _end_by_force(self) -> None:
        run = self._run
        if not run.lifecycle.over:
            self._held_by = busy_nodes([state for state in run.core.runners if not state.ended])
            if run.checkpoints is not None and run.last_checkpoint is None and not self._held_by:
                late = f"it was not written within {self.timeout:.4g} s; the write may still complete"
                self._problem = run.checkpoints.problem = late
            run.end(State.STOPPED, lambda: None)

    def _warn_if_late(self) -> None:
        """Warn once, as soon as it seems that the time will be up before the work is done."""
        run = self._run
        ahead = diagnose(run.core, "draining", {}, {}).to_drain
        waiting = ahead and waiting_drain(ahead, run.core.clock.now() - self.began, self.timeout)
        if waiting and waiting.will_drop:
            run.events.add("run.drain_late", waiting.sentence, level="warning", node=waiting.ahead.node)
        elif self.timeout < inf:
            self._look = self._loop.call_later(self.timeout / _LOOKS, self._warn_if_late)

    def _phases(self, now: float) -> dict[str, float]:
        """Return how long each phase took. A phase is over when the last node in it has ended."""
        phases = {"readiness off": 0.0}
        reached = self.began
        for name, group in self._groups():
            ends = max([now if s.ended_at is None else s.ended_at for s in group], default=reached)
            phases[name] = max(0.0, ends - reached)
            reached = max(reached, ends)
        phases["close"] = now - reached
        return phases

    def _groups(self) -> list[tuple[str, list[NodeRunner]]]:
        groups: dict[str, list[NodeRunner]] = {"sources": [], "in flight": [], "windows": [], "sinks": []}
        for state in self._run.core.runners:
            if isinstance(state, SourceRunner):
                groups["sources"].append(state)
            elif isinstance(state.node, Sink):
                groups["sinks"].append(state)
            else:
                groups["windows" if state.node.window_granularity else "in flight"].append(state)
        return list(groups.items())


class Suspend(_Ending[Checkpointed]):
    """Finish what is in flight, keep everything else in a checkpoint to resume from, and stop the run.

    A suspend cannot be called off. With `at_once`, the sources have ended when it has been made.
    """

    def __init__(self, run: Execution, timeout: float, *, at_once: bool = False) -> None:
        super().__init__(run, timeout)
        self._problem = ""
        with run.events.changing_state():
            run.lifecycle.move(State.SUSPENDING, "suspend")
            run.suspending, run.ending = self, ("suspend", self.began)
            run.events.add("run.suspending", f"suspending, at most {timeout:g} s" if timeout < inf else "suspending")
        self._start(suspend=True, at_once=at_once)

    def finish(self) -> None:
        """Make the report. The run calls this when it has stopped."""
        run = self._run
        seconds = run.core.clock.now() - self.began
        if run.last_checkpoint is not None:
            self._finish(replace(run.last_checkpoint, seconds=seconds, dropped=run.dropped, losses=run.losses))
            return
        problem = self._problem or (self._stopped_early() if run.failure is None else str(run.failure))
        self._finish(Checkpointed(False, seconds=seconds, problem=problem, dropped=run.dropped, losses=run.losses))

    async def drained_within(self, timeout: float) -> Drained:
        """Wait until the run has stopped, and stop it by force after `timeout` seconds."""
        run = self._run
        began = run.core.clock.now()
        await asyncio.wait([self.reported], timeout=timeout)
        if not run.lifecycle.over:
            self.timeout = timeout
            self._end_by_force()
        complete = not run.dropped and not any(state.node.holds for state in run.core.runners)
        seconds = run.core.clock.now() - began
        return Drained(complete, seconds, {}, run.dropped, replaced_by=run.events.replaced_by, losses=run.losses)

    def _stopped_early(self) -> str:
        if missing := busy_nodes([state for state in self._run.core.runners if not state.finished]):
            return f"it was stopped before {', '.join(missing)} had met the barrier"
        return "it was stopped while its checkpoint was being written; the write may still complete"

    def _end_by_force(self) -> None:
        run, awaited = self._run, self._run.awaited
        if run.lifecycle.over:
            return
        if awaited is None or not awaited.nodes:
            self._problem = f"its checkpoint was not written within {self.timeout:g} s; the write may still complete"
        else:
            self._problem = f"{', '.join(awaited.nodes)} had not met the barrier within {self.timeout:g} s"
        said = f"stopped, not suspended: {self._problem}"
        run.end(State.STOPPED, lambda: run.emit_end("run.stopped", said, "warning", "not_suspended"))
