"""Supervision: decide what happens to a node that has failed, and carry it out.

The graph gives each node a policy: "skip" the item, "restart" the node, "restart_group", "stop" the node and drain the
run, or "escalate", which fails the run and is the default.

A failure is handled in two steps, because a node cannot be closed in the middle of its own turn. `Restarts.tolerate` is
called at once, and drops the items. `Restarts.handle_failures` is called after the turn, and asks the `Supervisor` for
a decision. A node that is to restart gets no turns during a backoff, which doubles with each failure. `reopening.py`
says what then becomes of its state.

A *runner* drives one node for the `core`, the run's scheduler. `runner.taken` counts the items of the turn in progress,
and `runner.drop(cause, n)` counts n items as lost. The core keeps sets of nodes as bit masks, made of `runner.bit`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from math import inf
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from streamweave_lab.engine.core.failures.error_kinds import kind_of_error
from streamweave_lab.engine.core.failures.interrupts import guarded
from streamweave_lab.engine.core.interfaces import NO_ITEM, ScheduledCall
from streamweave_lab.engine.core.runners.base import NodeFailed, RunnerBase
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.supervision import ESCALATE, Policy, Supervision

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core


@dataclass(frozen=True, slots=True)
class Decision:
    """What to do with a failed node. With "restart", `nodes` wait `seconds` and are then restarted."""

    policy: Policy
    nodes: tuple[str, ...] = ()
    seconds: float = 0.0
    why: str = ""


class Supervisor:
    """Counts the failures of nodes, and decides what follows."""

    def __init__(self, supervisions: Mapping[str, Supervision], jitter: Random) -> None:
        self._supervisions = supervisions
        self._jitter = jitter
        self._failures: dict[str, tuple[int, float]] = {}
        """By node or group: how often it has failed, and when it last did. `quiet` seconds without failure reset it."""

    def policy(self, node: str) -> Policy:
        """Return the policy that the graph has for `node`."""
        return self._supervisions.get(node, ESCALATE).policy

    def decide(self, node: str, now: float, *, is_closed: bool = False) -> Decision:
        """Decide what follows, because a node failed at `now` (seconds).

        `is_closed` says that it failed while it was being restarted. The backoff before that is no quiet time, so it
        does not reset the count of failures.
        """
        supervision = self._supervisions.get(node, ESCALATE)
        if supervision.policy not in ("restart", "restart_group"):
            return Decision(supervision.policy, (node,))
        subject = node if supervision.group is None else f"group {supervision.group}"
        count, last = self._failures.get(subject, (0, -inf))
        was_quiet = now - last > supervision.quiet and not is_closed
        count = 1 if was_quiet else count + 1
        self._failures[subject] = count, now
        if count > supervision.max_restarts:
            return Decision("escalate", (node,), why=_why_no_restart(subject, supervision))
        wait = supervision.backoff * 2 ** (count - 1) * self._jitter.uniform(0.75, 1.25)
        return Decision("restart", self._group_of(node, supervision), wait, f"restart {count} of {subject}")

    def _group_of(self, node: str, supervision: Supervision) -> tuple[str, ...]:
        """Return the nodes that restart when this one fails."""
        if supervision.group is None:
            return (node,)
        return tuple(name for name, entry in self._supervisions.items() if entry.group == supervision.group)


def _why_no_restart(subject: str, supervision: Supervision) -> str:
    """Return the reason why a node or group is not restarted again."""
    times = "once" if supervision.max_restarts == 1 else f"{supervision.max_restarts} times"
    return f"{subject} was already restarted {times}; the count resets after {supervision.quiet:g} s without a failure"


class Restarts:
    """Carries out supervision in one run."""

    def __init__(self, core: Core, supervisor: Supervisor) -> None:
        self._core = core
        self._supervisor = supervisor
        self.backoffs: list[_Backoff] = []
        self.due: dict[int, float] = {}
        """When each waiting node restarts, by its index, on the core's clock."""

    def tolerate(self, runner: RunnerBase, error: BaseException, item: Any = None, items: int = 0) -> bool:
        """Drop the `items` on which a node failed and continue, if its supervision says so. Return whether it does.

        `items` is 0 if the failure is not about one item; then all items of the turn are lost.
        """
        core, name = self._core, runner.node.name
        policy = self._supervisor.policy(name)
        # `marking`: the node was handling a barrier or watermark. That is lost, and others would wait for it for ever.
        if runner.marking and not items:
            return False
        if policy == "escalate" or (policy == "skip" and not items):
            return False
        if items:
            lost = items
            runner.drop("refused", lost)
        else:
            lost = runner.taken
            runner.taken = 0
            runner.drop("failure", lost)
            runner.accepted_at_snapshot += lost  # so that the restart does not count them again
        failure = Failure(name, item, error)
        if policy != "skip" and not any(failing.runner is runner for failing in core.failing):
            core.failing.append(Failing(cast("NodeRunner", runner), failure, on_item=items > 0, lost=lost))
        if items:
            core.refused(failure, kind_of_error(error, runner.error_kinds), dropped=True)
        return True

    def handle_failures(self) -> None:
        """Carry out what supervision decides about the nodes that have failed."""
        core = self._core
        failing = core.failing
        core.failing = []
        for entry in failing:
            runner, error, lost = entry.runner, entry.failure.error, entry.lost
            decision = self._supervisor.decide(runner.node.name, core.clock.now())
            if decision.policy == "escalate":
                # Take back what `tolerate` has counted as dropped. The end of the run counts these items instead.
                runner.drop("refused" if entry.on_item else "failure", -lost)
                runner.taken = lost
                core.fail(runner.node.name, error, entry.failure.item if entry.on_item else NO_ITEM, decision.why)
            elif decision.policy == "stop":
                runner.discard = True  # all items that still come are dropped
                name, error_text = runner.node.name, core.graph.error_shown(error)
                core.report(
                    "node.stopped", f"{name} is stopped: {error_text}", level="error", node=name, quotes=error_text
                )
                core.end_sources()
            else:
                self._begin_backoff(decision, error)

    def restart_now(self) -> None:
        """Restart the waiting nodes now, because the run is about to end."""
        for waiting in self.backoffs.copy():
            waiting.alarm.cancel()
            self._end_backoff(waiting)

    def cancel(self) -> None:
        """Restart no node any more."""
        for waiting in self.backoffs:
            waiting.alarm.cancel()
        self.backoffs = []
        self.due = {}

    def _begin_backoff(self, decision: Decision, error: BaseException) -> None:
        """Take the nodes of a decision out of the schedule, and set the timer for their restart."""
        core = self._core
        when = self._core.clock.now() + decision.seconds
        runners = [core.by_name[name] for name in decision.nodes if not core.by_name[name].finished]
        bits = sum(runner.bit for runner in runners)
        core.restarting |= bits
        core.runnable &= ~bits
        # A new dictionary, because other threads read the old one.
        self.due = self.due | {runner.index: when for runner in runners}
        error_text = core.graph.error_shown(error)
        for runner in runners:
            if isinstance(runner, SourceRunner):
                runner.stop_reading()
            core.report(
                "node.restarting",
                f"{runner.node.name} restarts {_in_words(decision.seconds)} ({decision.why}): {error_text}",
                level="warning",
                node=runner.node.name,
                quotes=error_text,
            )
        waiting = _Backoff(runners, bits)
        # `guarded` calls `self._end_backoff(waiting)`, and handles an interrupt from a notebook during that call.
        waiting.alarm = core.host.call_at(when, partial(guarded, core, decision.nodes[0], self._end_backoff, waiting))
        self.backoffs.append(waiting)

    def _end_backoff(self, waiting: _Backoff) -> None:
        """Restart the nodes whose backoff is over."""
        core = self._core
        if core.halted or waiting not in self.backoffs:
            return
        try_again = partial(self._end_backoff, waiting)
        if any(
            core.clean_ups.postpone(runner.node.name, try_again) for runner in waiting.runners if not runner.finished
        ):
            return  # until the node's old tasks have ended, because they could close what the new ones open
        self.backoffs.remove(waiting)
        core.restarting &= ~waiting.bits
        indexes = {runner.index for runner in waiting.runners}
        self.due = {index: when for index, when in self.due.items() if index not in indexes}
        for runner in waiting.runners:
            if runner.long_work:  # it sends the rest first, for which the later nodes of its group must make room
                runner.long_work.then(self._restart, runner)
            elif not self._restart(runner):
                break  # the whole group waits again
        core.mark_changed(waiting.bits)  # the scheduler looks again whether these nodes can run

    def _restart(self, runner: NodeRunner) -> bool:
        """Restart a node, and return whether that has worked. If not, it waits for the next try, or the run fails."""
        core, name = self._core, runner.node.name
        if runner.finished:  # such as a source that was drained meanwhile
            return True
        try:
            # A source continues where it is: what it has brought in must not come twice.
            snapshot = capture(runner) if isinstance(runner, SourceRunner) else core.newest_snapshots.get(name)
            runner.begin_again(snapshot)
        except NodeFailed as failed:
            core.fail(failed.failure.node, failed.failure.error, failed.failure.item)
        except user_failure() as error:
            # No later try helps a node that cannot say what it restarts from, or a source that has no `seek`.
            # In the first case the restart has not closed the node yet, so `reopening` is None.
            if runner.reopening is None or isinstance(error, NotImplementedError):
                core.fail(name, error)
            elif (decision := self._supervisor.decide(name, core.clock.now(), is_closed=True)).policy == "restart":
                self._begin_backoff(decision, error)
            else:
                core.fail(name, error, NO_ITEM, decision.why)
        else:
            return True
        return False


class Failing(NamedTuple):
    """A node that failed in this turn."""

    runner: NodeRunner
    failure: Failure[Any]
    on_item: bool
    """Whether the failure is about one item. If not, all items of the turn are lost."""
    lost: int
    """How many items were lost."""


@dataclass(eq=False)
class _Backoff:
    """Nodes that wait together to be restarted."""

    runners: list[NodeRunner]
    bits: int
    """The same nodes as a bit mask, the form in which the core keeps sets of nodes."""
    alarm: ScheduledCall = field(init=False)


def _in_words(seconds: float) -> str:
    return f"in {seconds:.1f} s" if seconds >= 0.1 else f"in {seconds * 1000:.3g} ms"
