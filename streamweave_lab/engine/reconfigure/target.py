"""How a new configuration reaches the nodes of a run: by a barrier here, or by orders to shards."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Protocol

from streamweave_lab.config.model import Config
from streamweave_lab.engine.behind_hangs import met_unless_hanging, take_turn
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.build_status import why_not_ready
from streamweave_lab.engine.reconfigure.verify import Health, Work
from streamweave_lab.status.document import LoopStatus
from streamweave_lab.status.health import without_item


@dataclass(frozen=True)
class Proposal:
    """A configuration that has been checked, and is to come into force."""

    config: Config
    version: int
    verify: float
    """For how many seconds the run will be watched afterwards."""
    is_way_back: bool
    """Whether it replaces a version that did harm. Then nothing but the state of the run may keep it out."""


@dataclass(frozen=True)
class Applied:
    """The nodes have a proposal, or will get it. Its number is used, even if a shard refuses it."""

    epoch: int | None = None
    """None on workers, where each shard has epochs of its own."""
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class Refused:
    """The version before a proposal stays in force."""

    reasons: tuple[str, ...]
    is_wrong: bool = False
    """Whether the configuration may be to blame."""


class ConfigTarget(Protocol):
    """The nodes of one run, wherever they are. Used on the run's event loop."""

    async def apply(self, proposal: Proposal) -> Applied | Refused:
        """Bring a configuration to all nodes."""

    def health(self) -> Health:
        """Return how the run is doing now."""

    def refusals(self) -> tuple[str, ...]:
        """Return why a part of the run cannot work with the last proposal, while other parts may have taken it."""

    def failure(self) -> str:
        """Describe a failed run without the text of the error, which may quote an item: journals keep this."""

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event to the run."""


def why_not_now(config: Config | None, state: State) -> Iterator[str]:
    """Yield why a run accepts no configuration at all now."""
    if config is None:
        yield "it was started without a configuration; pass config= to start"
    elif state is State.PAUSED:
        yield "the run is paused, and takes no configuration meanwhile; resume it first, then ask again"
    elif state is not State.RUNNING:
        yield f"the run is {state.value}; a configuration is applied while it runs"


class BarrierTarget:
    """The nodes of a run on one event loop. They change at one barrier, so that each item has one version."""

    def __init__(self, run: Execution) -> None:
        self._run = run

    async def apply(self, proposal: Proposal) -> Applied | Refused:
        """Send a barrier with the configuration. Nothing else happens on the loop between its end and the return.

        If the barrier waits for a call that hangs, this returns before its end, and says so.
        """
        run = self._run
        async with AsyncExitStack() as held:
            if (hang := await take_turn(run, held, insists=proposal.is_way_back)) is not None:
                return Refused((hang.sentence,))
            await held.enter_async_context(run.ending_for("configuration"))
            if reasons := tuple(why_not_now(run.config, run.lifecycle.state)):
                return Refused(reasons)
            sent = run.send_barrier(config=proposal.config)
            if (hang := await met_unless_hanging(run, held, sent)) is not None:
                return Applied(run.core.epoch, (f"some nodes take it only when this is over: {hang.sentence}",))
        if (met := sent.result()) is None:
            how = "ended" if run.failure is None else "failed"
            return Refused((f"the run {how} before every node had met epoch {run.core.epoch}",), is_wrong=True)
        return Applied(met.epoch)

    def health(self) -> Health:
        """See ConfigTarget."""
        run = self._run
        resting = run.core.restarting
        nodes = {
            state.node.name: Work(
                sum(state.items_in.values()) if state.items_in else sum(state.items_out.values()),
                state.errors,
                state.restarts + bool(resting & state.bit),
            )
            for state in run.core.runners
        }
        loop = run.monitor.status() if run.monitor is not None else LoopStatus()
        return Health(
            nodes, tuple([without_item(reason.said) for reason in why_not_ready(run, loop, run.lifecycle.state)])
        )

    def refusals(self) -> tuple[str, ...]:
        """Return nothing: a node that cannot work with a configuration fails."""
        return ()

    def failure(self) -> str:
        """See ConfigTarget."""
        failure = self._run.failure
        return "failed" if failure is None else f"failed: {failure.node}: {type(failure.error).__name__}"

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """See ConfigTarget."""
        self._run.events.add(event, message, level=level)
