"""The two orderly ways to end a run, each with a time limit and a report. A LocalRun creates one of them, once.

Both make every source send a last barrier, a marker that follows its items through the graph. The run ends when all
nodes have met it. In a *drain* the nodes then send what they hold, such as open windows. In a *suspend* they keep it,
and it is saved for a later run. If the time is up before, the run is stopped by force.

Creating the object begins the end. `Execution.end` calls its `finish`, which makes the report.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from dataclasses import replace
from math import inf
from typing import ClassVar, Generic, TypeVar

from streamweave_lab.engine.core.interfaces import ScheduledCall
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State, busy_nodes
from streamweave_lab.engine.readings.diagnosis import diagnose
from streamweave_lab.engine.reports import Checkpointed, Drained, drained_after_end
from streamweave_lab.graph.node import Sink
from streamweave_lab.helpers.actor import ACTING
from streamweave_lab.status.diagnosis.in_flight import waiting_drain
from streamweave_lab.status.losses import losses_text

Report = TypeVar("Report")

_FIRST_CHECK_SECONDS = 0.1
"""When a drain first checks whether it will end in time. The check is costly, and a quick drain ends before it."""
_CHECKS_PER_TIMEOUT = 30


class _TimedEnd(ABC, Generic[Report]):
    """The part that a drain and a suspend share: ending the sources, the time limit, and delivering the report."""

    verb: ClassVar[str]
    """Either "drain" or "suspend"."""
    _force_timer: ScheduledCall
    """Calls `_end_by_force` when the time is up. Set by `_start`."""

    def __init__(self, run: Execution, timeout: float) -> None:
        self._run = run
        self._loop = asyncio.get_running_loop()
        self._was_paused = run.lifecycle.state is State.PAUSED
        self.began = run.core.clock.now()
        self.timeout = timeout
        """Seconds after `began` at which the run is stopped by force; inf for no limit."""
        self.report: Report | None = None
        """None until the run has ended."""
        self._reported: asyncio.Future[Report] = self._loop.create_future()

    async def wait_for_report(self) -> Report:
        """Return the report when the run has ended. The run ends even if this wait is cancelled."""
        if self.report is not None:
            return self.report
        return await asyncio.shield(self._reported)

    def hurry(self, timeout: float) -> None:
        """Shorten the time that is left to `timeout` seconds. Call this on the run's loop."""
        shortened = self._run.core.clock.now() - self.began + timeout
        if self.report is None and shortened < self.timeout:
            self._force_timer.cancel()
            self.timeout = shortened
            self._set_force_timer()

    def _set_force_timer(self) -> None:
        self._force_timer = self._run.core.host.call_at(self.began + self.timeout, self._end_by_force)

    def _start(self, *, at_once: bool = False) -> None:
        """Set the timer for the time limit, and end the sources."""
        if self._run.breakpoint is not None:  # an end must not wait for a person
            if self.verb == "suspend":
                self._run.breakpoint.warn_of_suspend()
            self._run.remove_breakpoint()
        self._set_force_timer()
        if at_once:
            self._end_sources()
        else:  # so that a run that was started just now still takes its first items, in the turn that is due
            self._loop.call_soon(self._end_sources)

    def _end_sources(self) -> None:
        """Make the sources send their last barrier, and wake the nodes that a pause or a backoff holds up."""
        core = self._run.core
        core.end_sources(suspend=self.verb == "suspend")
        if self._was_paused:  # after the sources have ended, so that nothing new comes in
            core.resume()
        if core.restarts.backoffs:
            core.restarts.restart_now()

    def _deliver(self, report: Report) -> None:
        self._force_timer.cancel()
        self.report = report
        if not self._reported.done():
            self._reported.set_result(report)

    @abstractmethod
    def _end_by_force(self) -> None:
        """Stop every node now, because the time is up."""


class Drain(_TimedEnd[Drained]):
    """Take in nothing new, finish everything in flight, close windows, flush sinks, and report how that went."""

    verb = "drain"

    def __init__(self, run: Execution, timeout: float) -> None:
        super().__init__(run, timeout)
        self._has_timed_out = False
        self._held_by: tuple[str, ...] = ()
        """The nodes that had work when the time was up."""
        self._checkpoint_problem: str | None = None
        """Set if the time was up while only the last checkpoint was missing."""
        self._requested_by = ACTING.get()
        """Who has asked for the drain. Events take their author from the context variable ACTING."""
        with run.events.changing_state():
            run.lifecycle.move(State.DRAINING, "drain")
            run.requested_end = self
            run.events.add("run.draining", f"draining, at most {timeout:g} s")
        self._start()
        first_check = min(_FIRST_CHECK_SECONDS, timeout / _CHECKS_PER_TIMEOUT)
        self._check_timer = self._loop.call_later(first_check, self._warn_if_late)

    def phase(self) -> str:
        """Return the phase under way: "sources", "in flight", "windows", "sinks" or "close"."""
        for phase, runners in self._runners_by_phase().items():
            if not all(runner.ended for runner in runners):
                return phase
        return "close"

    def finish(self) -> None:
        """Make the report, and add an event that says how the drain went. The run calls this when it has stopped."""
        run = self._run
        now = run.core.clock.now()
        self._check_timer.cancel()
        report = Drained(
            complete=not run.dropped and not self._held_by and run.failure is None,
            seconds=now - self.began,
            phases=self._seconds_by_phase(now),
            dropped=run.dropped,
            held_by=self._held_by,
            problem=self._checkpoint_problem if run.last_checkpoint is None else run.last_checkpoint.problem,
            replaced_by=run.events.replaced_by,
            losses=run.losses,
            failure=str(run.failure or ""),
        )
        self._deliver(report)
        token = ACTING.set(self._requested_by)  # the event names who asked; the present turn of the loop has no author
        self._add_last_event(report)
        ACTING.reset(token)

    def _add_last_event(self, report: Drained) -> None:
        """Add run.drain_timed_out or run.drained. A failure or a stop during the drain has its own event."""
        run = self._run
        if self._has_timed_out:
            holders = (
                ", ".join(report.held_by) if report.held_by else "its last checkpoint, which is still being written"
            )
            lost = losses_text(run.losses, "0 items dropped")
            message = f"the drain took more than {self.timeout:.4g} s: {lost}, held by {holders}"
            run.events.add("run.drain_timed_out", message, level="warning", dropped=report.dropped)
        elif run.failure is None and all(runner.ended for runner in run.core.runners):
            run.events.drained(run.losses, report.problem)

    def _end_by_force(self) -> None:
        run = self._run
        if run.lifecycle.over:
            return
        self._has_timed_out = True
        self._held_by = busy_nodes([runner for runner in run.core.runners if not runner.ended])
        if run.checkpoints is not None and run.last_checkpoint is None and not self._held_by:
            self._checkpoint_problem = f"it was not written within {self.timeout:.4g} s; the write may still complete"
            run.checkpoints.problem = self._checkpoint_problem
            run.checkpoints.problem_code = "away"
        run.end(State.STOPPED, lambda: None)  # `finish` adds the event

    def _warn_if_late(self) -> None:
        """Warn once, as soon as it seems that the time will be up before the work is done."""
        run = self._run
        work_ahead = diagnose(run.core, "draining", splits={}, servers={}).to_drain
        elapsed = run.core.clock.now() - self.began
        forecast = waiting_drain(work_ahead, elapsed, self.timeout) if work_ahead else None
        if forecast and forecast.will_drop:
            run.events.add("run.drain_late", forecast.sentence, level="warning", node=forecast.ahead.node)
        elif self.timeout < inf:
            self._check_timer = self._loop.call_later(self.timeout / _CHECKS_PER_TIMEOUT, self._warn_if_late)

    def _seconds_by_phase(self, now: float) -> dict[str, float]:
        """Return how long each phase took. A phase is over when the last of its nodes has ended."""
        seconds = {"readiness off": 0.0}  # the run stops being ready at once
        phase_began = self.began
        for phase, runners in self._runners_by_phase().items():
            end_times = [now if runner.ended_at is None else runner.ended_at for runner in runners]
            phase_ended = max([phase_began, *end_times])
            seconds[phase] = phase_ended - phase_began
            phase_began = phase_ended
        seconds["close"] = now - phase_began
        return seconds

    def _runners_by_phase(self) -> dict[str, list[NodeRunner]]:
        """Return the phases in their order, each with the nodes that end in it."""
        phases: dict[str, list[NodeRunner]] = {"sources": [], "in flight": [], "windows": [], "sinks": []}
        for runner in self._run.core.runners:
            if isinstance(runner, SourceRunner):
                phases["sources"].append(runner)
            elif isinstance(runner.node, Sink):
                phases["sinks"].append(runner)
            elif runner.node.window_granularity:
                phases["windows"].append(runner)
            else:
                phases["in flight"].append(runner)
        return phases


class Suspend(_TimedEnd[Checkpointed]):
    """Finish what is in flight, keep everything else in a checkpoint to resume from, and stop the run.

    A suspend cannot be called off. With `at_once`, the sources end in this call, and not in the loop's next turn.
    """

    verb = "suspend"

    def __init__(self, run: Execution, timeout: float, *, at_once: bool = False) -> None:
        super().__init__(run, timeout)
        self._timeout_problem = ""
        """What was missing when the time was up; "" if it was not."""
        with run.events.changing_state():
            run.lifecycle.move(State.SUSPENDING, "suspend")
            run.requested_end = self
            run.events.add("run.suspending", f"suspending, at most {timeout:g} s" if timeout < inf else "suspending")
        self._start(at_once=at_once)

    def finish(self) -> None:
        """Make the report. The run calls this when it has stopped."""
        run = self._run
        report = run.last_checkpoint
        if report is None:
            report = Checkpointed(committed=False, problem=self._why_not_saved())
        seconds = run.core.clock.now() - self.began
        self._deliver(replace(report, seconds=seconds, dropped=run.dropped, losses=run.losses))

    async def drained_within(self, timeout: float) -> Drained:
        """Answer a drain that is requested during this suspend: wait for the end, and force it after `timeout`."""
        run = self._run
        began = run.core.clock.now()
        await asyncio.wait([self._reported], timeout=timeout)
        if not run.lifecycle.over:
            self.timeout = timeout
            self._end_by_force()
        report = drained_after_end(run.dropped, run.losses, run.events.replaced_by, run.failure)
        complete = report.complete and not any(runner.node.holds for runner in run.core.runners)
        return replace(report, complete=complete, seconds=run.core.clock.now() - began)

    def _why_not_saved(self) -> str:
        run = self._run
        if self._timeout_problem:
            return self._timeout_problem
        if run.failure is not None:
            return str(run.failure)
        if missing := busy_nodes([runner for runner in run.core.runners if not runner.finished]):
            return f"it was stopped before {', '.join(missing)} had met the barrier"
        return "it was stopped while its checkpoint was being written; the write may still complete"

    def _end_by_force(self) -> None:
        run = self._run
        if run.lifecycle.over:
            return
        barrier = run.pending_barrier
        if barrier is not None and barrier.nodes:
            problem = f"{', '.join(barrier.nodes)} had not met the barrier within {self.timeout:g} s"
        else:
            problem = f"its checkpoint was not written within {self.timeout:g} s; the write may still complete"
        self._timeout_problem = problem
        message = f"stopped, not suspended: {problem}"
        run.end(State.STOPPED, lambda: run.add_end_event("run.stopped", message, "warning", cause="not_suspended"))
