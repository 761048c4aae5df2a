"""Build the Status of a run on workers: the sums over its shards' last answers, and what only the coordinator knows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.cluster.plan.hot_shards import hot_shards
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.build_status import config_status, tunable_status
from streamweave_lab.engine.resuming.replacing.notebook_edits import edited_nodes, nodes_with_old_code
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.condition import Condition, readiness, reason
from streamweave_lab.status.document import ClusterStatus, Status
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.status.signals.figures import fullest
from streamweave_lab.status.signals.process import this_process

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator


def live_status(
    cluster: Coordinator, *, started_at: float, advice: dict[str, str], has_store: bool, store_outage: str
) -> Status:
    """Return the present Status, without its `progress`. Warn of nodes whose items the shards have mixed.

    `advice` says by node how to make it use more shards. `store_outage` is why the coordinator waits for the store, or
    empty.
    """
    now = SYSTEM_CLOCK.wall()
    plan = cluster.plan
    roster = cluster.roster  # the shards, each with its worker and its last answer
    health = roster.health([member.name for member in cluster.heartbeats.members.values() if member.is_admitted])
    parts = tuple(cluster.peers.parts())
    health = health.model_copy(update={"role": cluster.role, "term": cluster.store.term, "parts": parts})
    reasons = _why_not_ready(cluster, health, store_outage)
    workers = {each.name: each.process for each in cluster.heartbeats.members.values() if each.process}
    processes = (this_process(), *workers.values())
    sums = combine(
        plan.graph,
        roster.statuses(),
        places=plan.places,
        advice=advice,
        workers=roster.placed(),
        has_store=has_store,
        edited=edited_nodes(cluster.lifecycle),
        key_samples=roster.key_samples,
        processes=processes,
    )
    disk = cluster.store.disk.read(cluster.store.unchecked)
    key_summaries = {number: shard.answer.keys for number, shard in roster.shards.items()}  # to find hot keys
    has_versions = cluster.config is not None or health.config_skew  # the first tuning may be on its way
    return sums.model_copy(
        update={
            "host": "cluster",
            "state": cluster.lifecycle.state.value,
            **readiness(*reasons),
            "readiness_changed_at": cluster.lifecycle.readiness.changed_at(not reasons, now, cluster.events.newest),
            "taken_at": now,
            "started_at": started_at,
            "ended_at": None,
            "uptime": now - started_at,
            "config": config_status(cluster.config, cluster.reloads),
            "tunable": tunable_status(plan.graph, cluster.config, cluster.reloads),
            "with_old_code": nodes_with_old_code(cluster.lifecycle),
            "events": cluster.events.newest,
            "shards": tuple(
                shard.document(plan.graph.nodes, has_versions=has_versions) for shard in roster.shards.values()
            ),
            "cluster": health,
            "limits": fullest([*sums.limits, *(each.memory for each in processes), disk]),
            "hot_shards": hot_shards(plan, roster.statuses(), key_summaries),
            "previous_run": cluster.recording and cluster.recording.previous,  # None if the run is not recorded
        }
    )


def with_present_lease(cluster: Coordinator) -> Status:
    """Return the last Status, but not as ready if the lease has run out since, as in a freeze. From any thread."""
    status = cluster.status
    if status.ready and (lost := _doubt_of_lease(cluster)):
        return status.model_copy(update={**readiness(lost), "readiness_changed_at": status.taken_at})
    return status


def _doubt_of_lease(cluster: Coordinator) -> Condition | None:
    if problem := cluster.store.lease_problem:
        return reason("outage", f"the coordinator cannot confirm that it leads: {problem}", code="away")
    return None


def _why_not_ready(cluster: Coordinator, health: ClusterStatus, store_outage: str) -> list[Condition]:
    """Return the reasons why the run is not ready. A run that is ready has none."""
    state = cluster.lifecycle.state
    if cluster.role == "standby":
        leader = next((each for each in health.parts if each.name == cluster.peers.leader), None)
        lacking = "a worker" if cluster.reaches_scheduler else f"the scheduler at {cluster.workers.address}"
        whom = f"the coordinator {cluster.peers.leader}" if cluster.peers.leader else lacking
        where = f" at {leader.url}" if leader and leader.url else ""
        return [reason("starting", "; ".join(filter(None, [f"standing by for {whom}{where}", store_outage])))]
    if state is State.RUNNING:
        if lost := _doubt_of_lease(cluster):
            return [lost] if cluster.may_be_deposed else [lost, *cluster.roster.why_not_ready(health)]
        return list(cluster.roster.why_not_ready(health))
    if state is State.STARTING:
        problems = (shard.answer.problem.text for shard in cluster.roster.shards.values() if shard.answer.problem)
        of_workers = (each.store.problem for each in cluster.heartbeats.members.values() if each.store.problem)
        first_problem = next(problems, store_outage or next(of_workers, "waiting for the workers"))
        return [reason("starting", f"starting: {first_problem}")]
    return [reason("state", state.value)]
