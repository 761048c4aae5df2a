"""Combine the Statuses of a graph's shards into one Status, which looks like that of a single run.

A shard is one of several parallel copies of a graph, and has a Status of its own. The coordinator of a cluster calls
`combine` with the latest of each. Counts are summed, and event time (the frontier) is that of the slowest shard.
`continued` keeps the counters of one shard from falling when another worker process has taken it over.

An edge "a.out -> b.in" that leads from shard to shard is cut in two. The sending shard gets a helper node
"a.out.to.b.in.send", and the receiving shard one named "a.out.to.b.in.receive". The combined Status hides these helper
nodes, and shows the edge as the user drew it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from streamweave_lab.graph.facts import declared_traits, facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, role_of
from streamweave_lab.graph.port import DEFAULT_CAPACITY, Edge
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.condition import Condition, readiness, reason, reasons_of
from streamweave_lab.status.counters import COUNTERS, DECLARED, OF_ALL_NODES, sum_counts
from streamweave_lab.status.delivery import deliveries, weakest
from streamweave_lab.status.diagnosis.across_shards import Loads, diagnosis_of
from streamweave_lab.status.document import (
    MAX_EVENTS,
    AwaitedStatus,
    CheckpointStatus,
    DrainStatus,
    EdgeStatus,
    EventStatus,
    LoopStatus,
    NodeState,
    NodeStatus,
    RunState,
    Status,
)
from streamweave_lab.status.ending import how_ended
from streamweave_lab.status.full_slots import longest_of
from streamweave_lab.status.lag import longest_wait, seconds_to_catch_up
from streamweave_lab.status.lateness.figures import merged_figures, without_spared_items
from streamweave_lab.status.losses import LOSS_WARNINGS, order_topic, summed
from streamweave_lab.status.outside import Delivery, ServerStatus
from streamweave_lab.status.progress import progress_of
from streamweave_lab.status.shards.key_samples import KeySampleSums
from streamweave_lab.status.shards.refusals import continued_refusals, merged
from streamweave_lab.status.shards.splits import combined_splits
from streamweave_lab.status.signals.durations import continued_durations
from streamweave_lab.status.signals.figures import CHECKPOINTS_SHOWN, CheckpointRecord, ProcessStatus, fullest
from streamweave_lab.status.signals.gauges import GAUGES, HISTOGRAMS, TALLIES, without_buckets
from streamweave_lab.status.signals.latency import held_on_the_way, with_held
from streamweave_lab.status.signals.rule_counts import continued_rule

SEND, RECEIVE = ".send", ".receive"
"""The endings of the names of the two helper nodes of an edge between shards."""

_STATES: tuple[RunState, ...] = (
    "failed",
    "draining",
    "suspending",
    "starting",
    "created",
    "paused",
    "running",
    "stopped",
)
"""A run has the first of these states that one of its shards has."""
_NODE_STATES: tuple[NodeState, ...] = ("failed", "blocked", "busy", "idle", "ended")
"""A node has the first of these states that it has on any shard."""

# Fields of NodeStatus, by how they are combined.
_COUNTS = tuple(each.field for each in OF_ALL_NODES)
_TIMES = ("busy_seconds", "blocked_seconds", "idle_seconds")
"""These are means over the shards, so that they add up to the uptime."""
_OPTIONAL_SUMS = tuple(each.field for each in DECLARED)

N = TypeVar("N", int, float)
D = TypeVar("D", NodeStatus, EdgeStatus, CheckpointStatus)


def combine(
    graph: Graph,
    shards: Mapping[int, Status],
    *,
    places: Mapping[str, frozenset[int]] | None = None,
    advice: Mapping[str, str] | None = None,
    workers: Mapping[int, str] | None = None,
    has_store: bool = False,
    edited: Mapping[str, str] | None = None,
    key_samples: dict[str, KeySampleSums] | None = None,
    processes: tuple[ProcessStatus, ...] = (),
) -> Status:
    """Return the Status of a graph from those of its shards.

    `places` has the shards of each node, and `advice` a sentence for each node that could use more of them. `workers`
    has the worker of each shard; without it they all share one event loop. `has_store` says that the run keeps its
    checkpoints in a store that is not temporary. `edited` has a sentence for each node whose code was edited.
    A caller that follows the run passes the same dictionary of `key_samples` each time, and its `processes`.

    The "parts" of a node or edge are its statuses on the single shards.
    """
    statuses = list(shards.values())
    state: RunState = next(
        (state for state in _STATES if any(status.state == state for status in statuses)), "starting"
    )
    # A shard that is done before the others is no problem, and does not hold the frontier back.
    unfinished = {shard: status for shard, status in shards.items() if status.state != "stopped"}
    relevant = unfinished or shards
    node_parts: dict[str, list[NodeStatus]] = defaultdict(list)
    edge_parts: dict[tuple[str, str], list[EdgeStatus]] = defaultdict(list)
    for status in statuses:
        for node in status.nodes:
            node_parts[node.name].append(node)
        for edge in status.edges:
            edge_parts[edge.source, edge.target].append(edge)
    shards_by_node = places or node_parts  # without `places`, count the shards that report the node
    shard_counts = {name: max(1, len(shards_by_node[name])) for name in graph.nodes}
    loads = Loads(shards, workers or {})  # how busy each node is on the shards and workers
    # The guarantee, such as "at least once", that holds for each source and sink in this graph.
    delivered = deliveries(graph, _promises(graph, node_parts), has_store=has_store)
    nodes = tuple(
        _combine_node(
            graph, each, node_parts[name], shard_counts[name], (advice or {}).get(name), loads, delivered.get(name)
        )
        for name, each in graph.nodes.items()
    )
    nodes = tuple(_with_lateness(each, graph, node_parts) for each in nodes)
    followed = {} if key_samples is None else key_samples
    sampled = grouped((each.name, (n, each)) for n, shard in shards.items() for each in shard.nodes if each.key_sample)
    samples = {name: followed.setdefault(name, KeySampleSums()).follow(dict(parts)) for name, parts in sampled.items()}
    nodes = tuple(
        each.model_copy(update={"key_sample": samples[each.name]}) if each.name in samples else each for each in nodes
    )
    if held := held_on_the_way(graph, {each.name: each.held_seconds for each in nodes}):
        nodes = tuple(each.model_copy(update={"latency": with_held(each.latency, held[each.name])}) for each in nodes)
    if edited:
        nodes = tuple(each.model_copy(update={"edited": edited.get(each.name, "")}) for each in nodes)
    edges = tuple(_combine_edge(each, edge_parts, shard_counts[each.target.node.name]) for each in graph.edges)
    if statuses and all(how_ended(status) in ("finished", "drained") for status in statuses):
        # Items that are still queued were for nodes that needed no more input. Count them as received, as a run
        # without shards does.
        edges = tuple(each.model_copy(update={"queued": 0, "received": each.received + each.queued}) for each in edges)
    # A shard that waits for a split (a file or partition) without any event time yet leaves the frontier unknown.
    is_unknown = any(status.frontier is None and status.frontier_split is not None for status in relevant.values())
    frontier = None if is_unknown else _min_known(status.frontier for status in relevant.values())
    newest = _max_known(node.newest for node in nodes)
    events = _events_of_graph(graph, (event for status in statuses for event in status.events))
    lag = None if frontier is None or newest is None else max(0.0, newest - frontier)
    ended_at = _max_known(status.ended_at for status in statuses) if state in ("stopped", "failed") else None
    tunable = {name: arguments for status in statuses for name, arguments in status.tunable.items()}
    sums = Status(
        graph=graph.name,
        state=state,
        **readiness(*_reasons_of_shards(relevant)),
        host="virtual",
        taken_at=max((status.taken_at for status in statuses), default=0.0),
        started_at=_min_known(status.started_at for status in statuses),
        ended_at=ended_at,
        uptime=max((status.uptime for status in statuses), default=0.0),
        frontier=frontier,
        frontier_held_by=next(
            (_user_node_name(graph, status.frontier_held_by) for status in statuses if status.frontier == frontier),
            None,
        ),
        lag=lag,
        config=min(  # the oldest version that a shard still uses
            (status.config for status in statuses if status.config), key=lambda config: config.version, default=None
        ),
        nodes=nodes,
        edges=edges,
        events=tuple(events[:MAX_EVENTS]),
        loop=max((status.loop for status in statuses), key=lambda loop: loop.lag_seconds, default=LoopStatus()),
        drain=_combine_drains(graph, statuses),
        checkpoint=_combine_checkpoints(graph, shards),
        epoch=max((status.epoch for status in statuses), default=0),
        awaited=max((status.awaited for status in statuses if status.awaited), key=_seconds_ahead, default=None),
        pause=next((status.pause for status in statuses if status.pause), None),
        tunable={name: tunable[name] for name in graph.nodes if name in tunable},
        processes=processes,
        limits=fullest(limit for status in statuses for limit in status.limits),
        earlier_losses=summed(loss for status in statuses for loss in status.earlier_losses),
        **diagnosis_of(
            nodes, edges, statuses, loads, {f"{e.source}.to.{e.target}{SEND}": e.name for e in edges}, processes
        ),
    )
    return sums.model_copy(update={"ready": sums.ready and state == "running", "progress": progress_of(sums)})


def _reasons_of_shards(shards: Mapping[int, Status]) -> list[Condition]:
    """Return why the run is not ready: the reasons of its shards."""
    if not shards:
        return [reason("starting", "starting: no worker has answered yet")]
    return [each.on_shard(shard) for shard, status in shards.items() for each in reasons_of(status)]


def nodes_of_shard(status: Status, names: Container[str]) -> tuple[NodeStatus, ...]:
    """Return the nodes of a shard that have the graph's `names`, and not the ends of edges between shards."""
    return tuple(_without_details(node) for node in status.nodes if node.name in names)


def _without_details(node: NodeStatus) -> NodeStatus:
    """Leave out tracebacks, examples, buckets and splits, which are long, and what depends on the whole graph."""
    splits = node.splits and node.splits.model_copy(update={"listed": (), "lags": ()})
    shorter = {"refusals": (), "splits": splits, "delivery": None, "lateness": None, "rules": None}
    return node.model_copy(update=shorter | without_buckets(node))


def _promises(graph: Graph, parts: Mapping[str, Sequence[NodeStatus]]) -> dict[str, str]:
    """Return the delivery guarantee that each source and sink gives by itself; {} while a source has not answered."""
    promises_by_node = {name: [each.delivery.promised for each in parts[name] if each.delivery] for name in graph.nodes}
    if not all(promises_by_node[node.name] for node in graph if not node.inputs):
        return {}
    return {name: weakest(promised) for name, promised in promises_by_node.items() if promised}


def _combine_servers(parts: Sequence[NodeStatus]) -> ServerStatus | None:
    """Return the state of a node's outside server. A shard that cannot reach it counts before one that can."""
    servers = (each.server for each in parts if each.server is not None)
    preference = (False, True, None)  # unreachable, reachable, not known
    return min(servers, key=lambda server: preference.index(server.is_reachable), default=None)


_ABOUT_SHARDS = frozenset({"checkpoint.committed", "run.started"})
"""Events that every shard has, and that say nothing about the whole graph."""


def _events_of_graph(graph: Graph, events: Iterable[EventStatus]) -> list[EventStatus]:
    """Return the events about the graph, newest first. One that all shards have, such as a drain, appears once."""
    unique: dict[tuple[str, str] | str | int, EventStatus] = {}
    for event in sorted(events, key=lambda event: -event.at):
        if event.event in _ABOUT_SHARDS or (event.node and event.node not in graph.nodes):
            continue
        key = (event.event, event.message) if _is_shared(event.event) else id(event)  # by `id`, none equals another
        unique.setdefault(order_topic(event.event, event.level, event.node) or key, event)
    return list(unique.values())


def _is_shared(event: str) -> bool:
    """Return whether events of this name say the same about the whole graph if their messages are equal."""
    if event == "data.items_forgotten":  # each counts the items of one restart on one shard
        return False
    return event.startswith(("run.", "data.")) or event in LOSS_WARNINGS


def _user_node_name(graph: Graph, name: str | None) -> str | None:
    """Return `name`, unless it is a helper node such as "a.out.to.b.in.send". Then return its sender, "a"."""
    if name is None or name in graph.nodes:
        return name
    sending_port = name.partition(".to.")[0]
    return sending_port.rpartition(".")[0]


def _seconds_ahead(awaited: AwaitedStatus) -> float:
    """Return about how long the work takes that an awaited checkpoint or new configuration must wait for."""
    return 0.0 if awaited.ahead is None else awaited.ahead.seconds


def _combine_node(
    graph: Graph,
    node: Node,
    parts: Sequence[NodeStatus],
    shards: int,
    advice: str | None,
    loads: Loads,
    delivery: Delivery | None,
) -> NodeStatus:
    """Combine the `parts` of a node, one from each shard that has answered. The node runs on `shards` shards."""
    counts: dict[str, Any] = {field: sum(getattr(each, field) for each in parts) for field in _COUNTS}
    counts |= {field: sum(getattr(each, field) for each in parts) / shards for field in _TIMES}
    counts |= {field: _sum_known(getattr(each, field) for each in parts) for field in _OPTIONAL_SUMS}
    counts |= {gauge.field: gauge.combined(parts) for gauge in GAUGES}
    if counts["judged"]:  # until the judge of trends knows which items are recent
        counts["recent_yield"] = counts["passed"] / counts["judged"]
    if calling := [each for each in parts if each.oldest_seconds is not None]:
        # Report the call that is nearest to counting as hanging, or furthest beyond that.
        nearest = max(calling, key=lambda each: (each.oldest_seconds or 0.0) - (each.hangs_after or 0.0))
        counts |= {"oldest_seconds": nearest.oldest_seconds, "hangs_after": nearest.hangs_after}
    # A call that has just begun looks quick, so shards count only once they have finished an item.
    measured = [each for each in parts if sum(each.items_in.values()) > each.unfinished]
    if not measured:
        measured = list(parts)
    item_seconds = [each.seconds_each for each in measured if each.seconds_each is not None]
    splits = combined_splits(each.splits for each in parts)
    holding = [each for each in parts if splits and each.splits and each.splits.holder == splits.holder]
    return NodeStatus(
        name=node.name,
        kind=node.kind,
        role=role_of(node),
        part=graph._membership.get(node.name, ()),
        state=next((state for state in _NODE_STATES if any(each.state == state for each in parts)), "idle"),
        items_in=sum_counts([dict.fromkeys(node.inputs, 0), *(each.items_in for each in parts)]),
        items_out=sum_counts([dict.fromkeys(node.outputs, 0), *(each.items_out for each in parts)]),
        guarantee=next((each.guarantee for each in parts), None),
        # A console chooses its tabs before any shard has answered.
        traits=parts[0].traits if parts else declared_traits(facts_of(node), node),
        supervision=next((each.supervision for each in parts), None),
        dropped_by=sum_counts(each.dropped_by for each in parts),
        unfinished=sum(each.unfinished for each in parts),
        expected=_sum_if_all_known([each.expected for each in parts], shards),
        total=_sum_if_all_known([each.total for each in parts], shards),
        owed=sum(each.owed for each in parts),
        held=sum(each.held for each in parts),
        # Each shard has its own slots for concurrent calls, so for such a node this is the mean.
        run_seconds=sum(each.run_seconds for each in parts) / (shards if counts["slots"] else 1),
        load=loads.of(node.name),
        # The mean time for an item, divided by the speed-up from working on several shards at once.
        seconds_each=sum(item_seconds) / len(item_seconds) / loads.places_at_work(node.name) if item_seconds else None,
        advice=advice,
        detected_format=next((each.detected_format for each in parts if each.detected_format), None),
        on_columns=any(each.on_columns for each in parts),
        columns_advice=next((each.columns_advice for each in parts if each.columns_advice), None),
        columns_note=max((each.columns_note for each in parts if each.columns_note), key=len, default=None),
        refusals=merged(refusal for each in parts for refusal in each.refusals),
        splits=splits,
        backlog_seconds=longest_wait(splits.lags) if splits else None,
        catches_up_in=seconds_to_catch_up(counts["backlog"], counts["backlog_growth"]),
        server=_combine_servers(parts),
        delivery=delivery,
        limited_by=next((each.limited_by for each in parts if each.limited_by), None),
        full_slots=longest_of(each.full_slots for each in parts),
        still_seconds=_max_known(each.still_seconds for each in holding),
        **counts,
    )


def _with_lateness(node: NodeStatus, graph: Graph, parts: Mapping[str, Sequence[NodeStatus]]) -> NodeStatus:
    """Add how late the node's items came. Those from other shards were measured where they were sent."""
    own = [each.lateness for each in parts.get(node.name, ())]
    if not any(own):
        return node
    # The names of the sending helper nodes. The `repr` of a port is "node.port".
    sends = (f"{edge.source!r}.to.{edge.target!r}{SEND}" for edge in graph.edges if edge.target.node.name == node.name)
    sent = [each.lateness for name in sends for each in parts.get(name, ())]
    figures = merged_figures([*own, *sent])
    return node.model_copy(update={"lateness": figures and without_spared_items(figures)})


def _combine_edge(drawn: Edge, parts: Mapping[tuple[str, str], list[EdgeStatus]], shards: int) -> EdgeStatus:
    """Return the sums of an edge. If it leads from shard to shard, the items between its two ends count as queued."""
    source, target = repr(drawn.source), repr(drawn.target)
    name = f"{source}.to.{target}"
    uncut = parts[source, target]
    sending_halves = parts[source, f"{name}{SEND}.in"]
    receiving_halves = parts[f"{name}{RECEIVE}.out", target]
    all_parts = uncut + sending_halves + receiving_halves
    # Shards answer at different moments, so the receivers may seem to be ahead.
    in_transit = max(0, sum(edge.received for edge in sending_halves) - sum(edge.sent for edge in receiving_halves))
    queued = in_transit + sum(edge.queued for edge in all_parts)
    return EdgeStatus(
        source=source,
        target=target,
        queued=queued,
        capacity=max(queued, (drawn.capacity or DEFAULT_CAPACITY) * shards),
        peak=max([queued, *(edge.peak for edge in all_parts)]),
        sent=sum(edge.sent for edge in uncut + sending_halves),
        received=sum(edge.received for edge in uncut + receiving_halves),
        dropped=sum(edge.dropped for edge in all_parts),
        blocked_seconds=max((edge.blocked_seconds for edge in all_parts), default=0.0),
        blocked=any(edge.blocked for edge in all_parts),
        waited=_max_known(edge.waited for edge in all_parts),
        frontier=_min_known(edge.frontier for edge in uncut + receiving_halves),
        wait_seconds=sum(edge.wait_seconds for edge in all_parts),
        # The wait on a receiving half includes the way from shard to shard.
        recent_wait=_sum_known([_mean_wait(sending_halves), _mean_wait(uncut + receiving_halves)]),
    )


def _mean_wait(parts: Sequence[EdgeStatus]) -> float | None:
    waits = [(edge.received, edge.recent_wait) for edge in parts if edge.recent_wait is not None and edge.received]
    return sum(items * wait for items, wait in waits) / sum(items for items, _ in waits) if waits else None


def continued(earlier: Status, status: Status) -> Status:
    """Return the Status of a shard that was taken over, with counters that are not below those it had `earlier`.

    The shard repeats the items after its last checkpoint. Prometheus would take a counter that falls for a
    restart from 0.
    """
    if status.state == "failed":
        return status
    is_over = status.state == "stopped"  # then its counts must be exact, even if they fall

    def add_fields(before: D, now: D, *fields: str) -> D:
        return now.model_copy(update={field: getattr(before, field) + getattr(now, field) for field in fields})

    def node(before: NodeStatus, now: NodeStatus) -> NodeStatus:
        # Take the higher of two counts of items, because some items are repeated. Times start anew, so add them.
        fields = (*(each.field for each in COUNTERS), *TALLIES)
        highest: dict[str, Any] = {field: _max_known([getattr(before, field), getattr(now, field)]) for field in fields}
        for field in ("items_in", "items_out"):
            highest[field] = {port: max(n, getattr(before, field)[port]) for port, n in getattr(now, field).items()}
        highest["dropped_by"] = (before if before.dropped > now.dropped else now).dropped_by
        highest["rules"] = now.rules and tuple(map(continued_rule, before.rules or now.rules, now.rules))
        if before.refusals:
            now = now.model_copy(update={"refusals": continued_refusals(before.refusals, now.refusals, exact=is_over)})
        if not is_over:
            now = now.model_copy(update=highest)
        for field in HISTOGRAMS:
            now = now.model_copy(update={field: continued_durations(getattr(before, field), getattr(now, field))})
        return add_fields(before, now, *_TIMES, "run_seconds")

    edges = tuple(
        add_fields(*pair, "blocked_seconds", "wait_seconds") for pair in zip(earlier.edges, status.edges, strict=True)
    )
    checkpoint = None
    if earlier.checkpoint is not None and status.checkpoint is not None:
        checkpoint = add_fields(earlier.checkpoint, status.checkpoint, "committed", "failed")
        if checkpoint.last_at is None:
            checkpoint = checkpoint.model_copy(update={"last_at": earlier.checkpoint.last_at})
    return status.model_copy(
        update={"nodes": tuple(map(node, earlier.nodes, status.nodes)), "edges": edges, "checkpoint": checkpoint}
    )


def _combine_drains(graph: Graph, shards: Sequence[Status]) -> DrainStatus | None:
    drains = [status.drain for status in shards if status.drain is not None]
    if not drains:
        return None
    return DrainStatus(
        phase=next((drain.phase for drain in drains if drain.phase != "over"), "over"),
        complete=all(drain.complete for drain in drains),
        seconds=max(drain.seconds for drain in drains),
        timeout=_max_known(drain.timeout for drain in drains),
        dropped=sum_counts(drain.dropped for drain in drains),
        held_by=tuple(dict.fromkeys(node for drain in drains for node in drain.held_by if node in graph.nodes)),
    )


def _combine_histories(by_shard: Mapping[int, CheckpointStatus]) -> tuple[CheckpointRecord, ...]:
    """Return the last checkpoints, and the last committed one of each shard, whose sizes add up to that of the run."""
    records = [(record, shard) for shard, each in by_shard.items() for record in each.history]
    records.sort(key=lambda pair: pair[0].at, reverse=True)
    newest = {shard: record for record, shard in reversed(records) if record.result == "committed"}
    older = [(record, shard) for record, shard in records[CHECKPOINTS_SHOWN:] if newest.get(shard) is record]
    return tuple(replace(record, shard=shard) for record, shard in records[:CHECKPOINTS_SHOWN] + older)


def _combine_checkpoints(graph: Graph, shards: Mapping[int, Status]) -> CheckpointStatus | None:
    by_shard = {shard: status.checkpoint for shard, status in shards.items() if status.checkpoint is not None}
    if not by_shard:
        return None
    checkpoints = by_shard.values()
    return CheckpointStatus(
        history=_combine_histories(by_shard),
        every=_max_known(each.every for each in checkpoints),
        committed=sum(each.committed for each in checkpoints),
        failed=sum(each.failed for each in checkpoints),
        last_id=_max_known(each.last_id for each in checkpoints),
        last_at=_min_known(each.last_at for each in checkpoints),
        problem=next((each.problem for each in checkpoints if each.problem), None),
        problem_code=next((each.problem_code for each in checkpoints if each.problem), None),
        resumed_from=_max_known(each.resumed_from for each in checkpoints),
        positions={
            name: n for name, n in sum_counts(each.positions for each in checkpoints).items() if name in graph.nodes
        },
    )


def _sum_known(values: Iterable[N | None]) -> N | None:
    known = [value for value in values if value is not None]
    return sum(known) if known else None


def _sum_if_all_known(values: Sequence[int | None], shards: int) -> int | None:
    """Return the sum if every shard knows its part."""
    return None if len(values) < shards or None in values else _sum_known(values)


def _min_known(values: Iterable[N | None]) -> N | None:
    return min((value for value in values if value is not None), default=None)


def _max_known(values: Iterable[N | None]) -> N | None:
    return max((value for value in values if value is not None), default=None)
