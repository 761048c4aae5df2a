"""Supervision: decide what happens to a failed node, and carry it out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from math import inf
from random import Random
from typing import Any, NamedTuple, Protocol

from streamweave_lab.engine.core.failures.error_kinds import kind_of_error
from streamweave_lab.engine.core.failures.interrupts import guarded
from streamweave_lab.engine.core.interfaces import NO_ITEM, NodeSnapshot, Timer, Turns
from streamweave_lab.engine.core.runners.node import NodeFailed, NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.supervision import ESCALATE, Policy, Supervision


@dataclass(frozen=True, slots=True)
class Decision:
    """What to do with a failed node. With "restart", `nodes` wait `seconds` and are then restarted."""

    policy: Policy
    nodes: tuple[str, ...] = ()
    seconds: float = 0.0
    why: str = ""


class Supervisor:
    """Counts the failures of nodes, and decides what follows."""

    def __init__(self, supervisions: Mapping[str, Supervision], dice: Random) -> None:
        self._of = supervisions
        self._dice = dice
        self._failures: dict[str, tuple[int, float]] = {}
        """By node or group: failures without a quiet time between them, and when the last one was."""

    def policy(self, node: str) -> Policy:
        """Return the policy that was drawn for `node`."""
        return self._of.get(node, ESCALATE).policy

    def decide(self, node: str, now: float, *, is_closed: bool = False) -> Decision:
        """Decide what follows, because a node failed at `now` (seconds).

        With `is_closed` it has failed in its restart, so the wait before that does not count as a quiet time.
        """
        supervision = self._of.get(node, ESCALATE)
        if supervision.policy not in ("restart", "restart_group"):
            return Decision(supervision.policy, (node,))
        who = node if supervision.group is None else f"group {supervision.group}"
        count, last = self._failures.get(who, (0, -inf))
        count = 1 if now - last > supervision.quiet and not is_closed else count + 1
        self._failures[who] = count, now
        if count > supervision.max_restarts:
            return Decision("escalate", (node,), why=_used_up(who, supervision))
        wait = supervision.backoff * 2 ** (count - 1) * self._dice.uniform(0.75, 1.25)
        return Decision("restart", self._together(node, supervision), wait, f"restart {count} of {who}")

    def _together(self, node: str, supervision: Supervision) -> tuple[str, ...]:
        if supervision.group is None:
            return (node,)
        return tuple(name for name, each in self._of.items() if each.group == supervision.group)


def _used_up(who: str, supervision: Supervision) -> str:
    times = "once" if supervision.max_restarts == 1 else f"{supervision.max_restarts} times"
    return f"{who} was already restarted {times}; the count resets after {supervision.quiet:g} s without a failure"


class _Core(Turns, Protocol):
    """What supervision needs of its core."""

    failing: list[Failing]
    by_name: dict[str, NodeRunner]
    newest_snapshots: dict[str, NodeSnapshot]
    restarting: int

    def end_sources(self) -> None: ...


class Restarts:
    """The nodes of a core that failed and are supervised."""

    def __init__(self, core: _Core, supervisor: Supervisor) -> None:
        self._core, self._supervisor = core, supervisor
        self.backoffs: list[_Rest] = []
        self.due: dict[int, float] = {}
        """When each waiting node restarts, by its index, on the core's clock."""

    def tolerate(self, state: NodeRunner, error: BaseException, item: Any = None, items: int = 0) -> bool:
        """Drop the `items` on which a node failed and continue, if its supervision says so. Return whether it does.

        `items` is 0 if the failure is not about one item; then all items of the turn are lost.
        """
        core, name = self._core, state.node.name
        policy = self._supervisor.policy(name)
        if state.marking and not items:  # the barrier or watermark is lost, and other nodes would wait for it for ever
            return False
        if policy == "escalate" or (policy == "skip" and not items):
            return False
        lost, state.taken = items or state.taken, 0 if not items else state.taken
        state.drop("refused" if items else "failure", lost)
        failure = Failure(name, item, error)
        if policy != "skip" and not any(failing.state is state for failing in core.failing):
            core.failing.append(Failing(state, failure, items > 0, lost))
        if items:
            core.refused(failure, kind_of_error(error, state.error_kinds), dropped=True)
        return True

    def handle_failures(self) -> None:
        """Carry out what supervision decides about the nodes that have failed."""
        core = self._core
        failing, core.failing = core.failing, []
        for each in failing:
            state, error, lost = each.state, each.failure.error, each.lost
            decision = self._supervisor.decide(state.node.name, core.clock.now())
            if decision.policy == "escalate":
                state.drop("refused" if each.on_item else "failure", -lost)
                state.taken = lost  # the end of the run counts them instead
                core.fail(state.node.name, error, each.failure.item if each.on_item else NO_ITEM, decision.why)
            elif decision.policy == "stop":
                state.discard = True
                name, said = state.node.name, core.graph.error_shown(error)
                core.report("node.stopped", f"{name} is stopped: {said}", level="error", node=name, quotes=said)
                core.end_sources()
            else:
                self._rest(decision, error)

    def restart_now(self) -> None:
        """Restart the waiting nodes now, because the run is about to end."""
        for rest in self.backoffs.copy():
            rest.alarm.cancel()
            self._over(rest)

    def cancel(self) -> None:
        """Restart no node any more."""
        for rest in self.backoffs:
            rest.alarm.cancel()
        self.backoffs, self.due = [], {}

    def _rest(self, decision: Decision, error: BaseException) -> None:
        core, when = self._core, self._core.clock.now() + decision.seconds
        states = [state for name in decision.nodes if not (state := core.by_name[name]).finished]
        bits = sum(state.bit for state in states)
        core.restarting |= bits
        core.runnable &= ~bits
        self.due = self.due | {state.index: when for state in states}  # a new dictionary, because other threads read it
        said = core.graph.error_shown(error)
        for state in states:
            if isinstance(state, SourceRunner):
                state.stop_reading()
            core.report(
                "node.restarting",
                f"{state.node.name} restarts {_soon(decision.seconds)} ({decision.why}): {said}",
                level="warning",
                node=state.node.name,
                quotes=said,
            )
        rest = _Rest(states, bits)
        rest.alarm = core.host.call_at(when, partial(guarded, core, decision.nodes[0], self._over, rest))
        self.backoffs.append(rest)

    def _over(self, rest: _Rest) -> None:
        core = self._core
        if core.halted or rest not in self.backoffs:
            return
        again = partial(self._over, rest)
        if any(core.clean_ups.postpone(state.node.name, again) for state in rest.states if not state.finished):
            return  # else the old stream could close what the new one has opened
        self.backoffs.remove(rest)
        core.restarting &= ~rest.bits
        rested = {state.index for state in rest.states}
        self.due = {index: when for index, when in self.due.items() if index not in rested}
        for state in rest.states:
            # A source that was drained need not be restarted. After a failure the whole group waits again.
            if not state.finished and not self._begin_again(state):
                break
        core.mark_changed(rest.bits)

    def _begin_again(self, state: NodeRunner) -> bool:
        """Restart a node, and return whether that has worked. If not, it waits for the next try, or the run fails."""
        core, name = self._core, state.node.name
        try:
            # A source continues where it is: what it has brought in must not come twice.
            state.begin_again(capture(state) if isinstance(state, SourceRunner) else core.newest_snapshots.get(name))
        except NodeFailed as failed:
            core.fail(failed.failure.node, failed.failure.error, failed.failure.item)
        except user_failure() as error:
            # No later try helps a node that cannot say what it restarts from, or a source that has no `seek`.
            if state.reopening is None or isinstance(error, NotImplementedError):
                core.fail(name, error)
            elif (decision := self._supervisor.decide(name, core.clock.now(), is_closed=True)).policy == "restart":
                self._rest(decision, error)
            else:
                core.fail(name, error, NO_ITEM, decision.why)
        else:
            return True
        return False


class Failing(NamedTuple):
    """A node that failed in this turn."""

    state: NodeRunner
    failure: Failure[Any]
    on_item: bool
    """Whether the failure is about one item. If not, all items of the turn are lost."""
    lost: int
    """How many items were lost."""


@dataclass(eq=False)
class _Rest:
    """Nodes that wait together to be restarted."""

    states: list[NodeRunner]
    bits: int
    alarm: Timer = field(init=False)


def _soon(seconds: float) -> str:
    return f"in {seconds:.1f} s" if seconds >= 0.1 else f"in {seconds * 1000:.3g} ms"
