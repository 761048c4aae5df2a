"""Bring a new configuration to all shards of a run on workers: first into the store, then into the orders.

`run.configure` is carried out by the engine's `Changes`, which validates, numbers and watches each version. It reaches
the nodes through a `ConfigTarget`, and `ShardsTarget` is the one for workers. The *orders* are the message that the
coordinator repeats to all workers; each shard's answer says which version it has acknowledged, and why it refused it.
A shard is a copy of the graph for some of the keys. It switches settings at a *barrier*, a marker among its items.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from streamweave_lab.cluster.coordinator import handover
from streamweave_lab.cluster.messages import pack
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.reconfigure.target import Applied, Proposal, RefusedProposal, why_not_now
from streamweave_lab.engine.reconfigure.tune_nodes import only_tunes
from streamweave_lab.engine.reconfigure.verify import HealthReading, NodeWork
from streamweave_lab.errors import StateError
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.diagnosis.causes import HANGS_SECONDS
from streamweave_lab.status.document import item_count
from streamweave_lab.status.ending import failure_of
from streamweave_lab.status.health import hanging_calls

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

_ACKNOWLEDGE_SECONDS = HANGS_SECONDS + 2
"""After this time a change is reported without the shards that have not switched yet. A hang is known by then."""


class ShardsTarget:
    """The ConfigTarget of a run on workers. Each shard switches to a new version by itself."""

    def __init__(self, cluster: Coordinator) -> None:
        self._cluster = cluster
        self.stored: Proposal | None = None
        """The last proposal that is in the store, or on its way there."""

    async def apply(self, proposal: Proposal) -> Applied | RefusedProposal:
        """Order a version, and wait until all shards that run have taken it or one has refused it.

        A proposal that `undoes_harm` undoes a refused version, so it goes ahead even if a call hangs or the store
        cannot be written. Tuning needs no barrier, so a call that hangs does not stop it either. For `proposal.verify`
        seconds, a shard that fails goes back to the old version.
        """
        cluster = self._cluster
        number = proposal.version
        notes: list[str] = []
        if reasons := tuple(why_not_now(cluster.lifecycle.state)):
            return RefusedProposal(reasons)
        has_barrier = not only_tunes(cluster.config, proposal.config)
        if has_barrier and not proposal.undoes_harm and (hangs := hanging_calls(cluster.status)):
            return RefusedProposal(hangs)
        await cluster.copy_before_edit()
        before, self.stored = self.stored, proposal
        try:  # the store comes first, because a shard that starts without a coordinator reads it there
            await cluster.store.call(handover.write, cluster.log, handover.of_run(cluster))
        except StateError as error:
            if not proposal.undoes_harm:
                self.stored = before
                return RefusedProposal((str(error),))
            notes.append(f"the store still has the refused version: {error}")  # the orders reach every shard anyway
        cluster.order(config_version=number, config=pack(proposal.config), verify=proposal.verify)
        await cluster.until(partial(self._is_decided, has_barrier=has_barrier), _ACKNOWLEDGE_SECONDS)
        if cluster.lifecycle.over:
            return RefusedProposal((f"the run ended before every shard had taken version {number}",))
        lagging_shards = [
            str(shard.number) for shard in cluster.roster.working() if shard.answer.acknowledged != number
        ]
        if lagging_shards and not self.refusals():
            notes.append(f"these shards take it as soon as they can: {', '.join(lagging_shards)}")
            notes += hanging_calls(cluster.status)
        if not proposal.undoes_harm:  # a shard may still refuse it, so keep watching in a background task
            cluster.begin_chore(f"version {number}", partial(self.take_back_if_refused, number))
        return Applied(notes=tuple(notes))

    def send_present(self) -> None:
        """Put the present configuration and its number into the orders, without a time of verification."""
        cluster = self._cluster
        cluster.order(config_version=cluster.reloads.version, config=pack(cluster.config), verify=0.0)

    def health(self) -> HealthReading:
        """Return each node's counters, summed over all shards, and the reasons why the run is not ready."""
        status = self._cluster.status
        nodes = {}
        for node in status.nodes:
            restarts = node.restarts
            if node.resting_seconds is not None:  # it waits for a restart that is not counted yet
                restarts += 1
            batch = int(status.tunable.get(node.name, {}).get("batch") or 1)
            work = NodeWork(item_count(node), node.errors, restarts, (node.failed_attempts or 0) * batch)
            nodes[node.name] = work.with_signals(declared_facts(self._cluster.plan.graph[node.name]), vars(node))
        return HealthReading(nodes, tuple(each.without_item for each in reasons_of(status)))

    def refusals(self) -> tuple[str, ...]:
        """Return the reasons of the first shard that has refused the ordered version; () if none has."""
        for shard in self._cluster.roster.working():
            if shard.answer.acknowledged == self._cluster.orders.config_version and shard.answer.refusal:
                return tuple(f"shard {shard.number}: {reason}" for reason in shard.answer.refusal)
        return ()

    def failure(self) -> str:
        """Return a short text that says that the run has failed, and in which node if that is known."""
        failed = failure_of(self._cluster.status)
        return f"failed: {failed.node}" if failed is not None and failed.node else "failed"

    def tell(self, event: str, message: str, level: str = "info", subject: str | None = None) -> None:
        """Add an event, and show it in the Status at once, together with the counters."""
        self._cluster.events.add(event, message, level=level, subject=subject)
        self._cluster.publish()

    def _is_decided(self, *, has_barrier: bool) -> bool:
        """Return whether waiting longer for the shards' answers to the new version is of no use."""
        cluster = self._cluster
        number = cluster.orders.config_version
        answered = all(shard.answer.acknowledged == number for shard in cluster.roster.answering())
        is_hopeless = bool(self.refusals() or (has_barrier and hanging_calls(cluster.status)))
        return answered or is_hopeless or cluster.lifecycle.state is not State.RUNNING

    async def take_back_if_refused(self, number: int) -> None:
        """Take version `number` back if a shard refuses it before a newer version is ordered.

        A refusal may come late: the shard was away or paused, or has failed only after it took the version.
        """
        cluster = self._cluster

        def is_refused() -> bool:
            return bool(self.refusals()) and cluster.lifecycle.state is State.RUNNING

        await cluster.until(lambda: cluster.orders.config_version != number or is_refused())
        if cluster.orders.config_version == number and is_refused():
            await cluster.changes.take_back(number)
