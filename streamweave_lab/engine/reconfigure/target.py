"""Bring a new configuration to the nodes of a run, and read how they are doing.

`Changes` checks a requested configuration, and hands it to a `ConfigTarget` as a `Proposal`. A run on workers has a
target of its own, in the package `cluster`. `BarrierTarget` is that of a run on one event loop. It sends a barrier, a
marker that travels between the items, at which each node switches; so each item is handled under exactly one version.
The barriers of a run are numbered, and that number is the epoch. Tuning does not wait behind the items: see
`tune_nodes`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Protocol

from streamweave_lab.config.model import Config
from streamweave_lab.engine.behind_hangs import acquire_barrier_lock, met_unless_hanging
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.read_signals import read_signals
from streamweave_lab.engine.readings.readiness import why_not_ready
from streamweave_lab.engine.reconfigure.tune_nodes import only_tunes, tune_nodes, with_short_queues
from streamweave_lab.engine.reconfigure.verify import HealthReading, NodeWork
from streamweave_lab.status.document import LoopStatus


@dataclass(frozen=True)
class Proposal:
    """A configuration that has been checked, and is to come into force."""

    config: Config
    version: int
    verify: float
    """For how many seconds the run will be watched afterwards."""
    undoes_harm: bool
    """Whether it rolls back a version that did harm. Then it is applied even while a call of a node hangs."""


@dataclass(frozen=True)
class Applied:
    """The nodes have taken a proposal, or will. Its version number is used up, even if a worker later refuses it."""

    epoch: int | None = None
    """None on workers, where each copy of the graph counts its own epochs."""
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class RefusedProposal:
    """A proposal was not applied, and the present version stays in force."""

    reasons: tuple[str, ...]
    is_wrong: bool = False
    """Whether the configuration may be to blame, and not just the moment."""


class ConfigTarget(Protocol):
    """The nodes of one run, wherever they are. Used on the run's event loop."""

    async def apply(self, proposal: Proposal) -> Applied | RefusedProposal:
        """Bring a configuration to all nodes."""

    def health(self) -> HealthReading:
        """Return how the run is doing now."""

    def refusals(self) -> tuple[str, ...]:
        """Return why a part of the run cannot work with the last proposal, while other parts may have taken it."""

    def failure(self) -> str:
        """Describe a failed run. The text is stored, so it leaves out the error's message, which may quote an item."""

    def tell(self, event: str, message: str, level: str = "info", subject: str | None = None) -> None:
        """Add an event to the run."""


def why_not_now(state: State) -> Iterator[str]:
    """Yield why a run accepts no configuration at all now."""
    if state is State.PAUSED:
        yield "the run is paused, and takes no configuration meanwhile; resume it first, then ask again"
    elif state is not State.RUNNING:
        yield f"the run is {state.value}; a configuration is applied while it runs"


class BarrierTarget:
    """The nodes of a run on one event loop. They all switch at the same barrier."""

    def __init__(self, run: Execution) -> None:
        self._run = run

    async def apply(self, proposal: Proposal) -> Applied | RefusedProposal:
        """Tune the nodes and send a barrier with the settings. Return as soon as it has passed the last node.

        If the barrier is stuck behind a user's function that hangs, this returns earlier, with a note that says so.
        """
        run = self._run
        async with with_short_queues(run.core, proposal.config):
            if not only_tunes(run.config, proposal.config):
                return await self._apply_at_barrier(proposal)
            if reasons := tuple(why_not_now(run.lifecycle.state)):
                return RefusedProposal(reasons)
            tune_nodes(run.core, proposal.config)
        if run.core.halted:
            return RefusedProposal(("the run failed before every node was tuned",), is_wrong=True)
        return Applied(run.core.epoch)

    async def _apply_at_barrier(self, proposal: Proposal) -> Applied | RefusedProposal:
        run = self._run
        # `held` gets the lock that allows one barrier at a time. If the barrier gets stuck, `met_unless_hanging` moves
        # the lock to a background task, which releases it later.
        async with AsyncExitStack() as held:
            hang = await acquire_barrier_lock(run, held, insists=proposal.undoes_harm)
            if hang is not None:
                return RefusedProposal((hang.sentence,))
            # This makes the status say what the barrier is for.
            await held.enter_async_context(run.barrier_pending_for("configuration"))
            if reasons := tuple(why_not_now(run.lifecycle.state)):
                return RefusedProposal(reasons)
            tune_nodes(run.core, proposal.config)
            barrier = run.send_barrier(config=proposal.config)
            hang = await met_unless_hanging(run, held, barrier)
            if hang is not None:
                return Applied(run.core.epoch, (f"some nodes take it only when this is over: {hang.sentence}",))
        passed = barrier.result()
        if passed is None:
            how = "ended" if run.failure is None else "failed"
            return RefusedProposal((f"the run {how} before every node had met epoch {run.core.epoch}",), is_wrong=True)
        return Applied(passed.epoch)

    def health(self) -> HealthReading:
        """Return the counters of the nodes, and why the run is not ready."""
        run = self._run
        nodes = {}
        signals = read_signals(run, run.core.clock.now())
        for runner in run.core.runners:
            items_by_port = runner.items_in if runner.items_in else runner.items_out  # a source has no inputs
            restarts = runner.restarts
            if run.core.restarting & runner.bit:  # a bit set of the nodes that have failed, and wait to restart
                restarts += 1
            work = NodeWork(sum(items_by_port.values()), runner.errors, restarts, runner.failed_items)
            nodes[runner.node.name] = work.with_signals(runner.facts, signals[runner.node.name])
        loop = run.monitor.status() if run.monitor is not None else LoopStatus()
        reasons = why_not_ready(run, loop, run.lifecycle.state)
        return HealthReading(nodes, tuple(reason.without_item for reason in reasons))

    def refusals(self) -> tuple[str, ...]:
        """Return nothing: a node that cannot work with a configuration fails."""
        return ()

    def failure(self) -> str:
        """Name the node at which the run has failed, and the class of its error."""
        failure = self._run.failure
        return "failed" if failure is None else f"failed: {failure.node}: {type(failure.error).__name__}"

    def tell(self, event: str, message: str, level: str = "info", subject: str | None = None) -> None:
        """Add an event to the run."""
        self._run.events.add(event, message, level=level, subject=subject)
