"""One Status for a graph that runs on several shards: counts are sums, times are those of the slowest shard."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import DEFAULT_CAPACITY, Edge
from streamweave_lab.status.delivery import deliveries, weakest
from streamweave_lab.status.diagnosis.across_shards import Loads, diagnosis_of
from streamweave_lab.status.document import (
    AwaitedStatus,
    CheckpointStatus,
    DrainStatus,
    EdgeStatus,
    EventStatus,
    LoopStatus,
    NodeState,
    NodeStatus,
    ReasonCause,
    RunState,
    Status,
)
from streamweave_lab.status.ending import how_ended
from streamweave_lab.status.lag import longest_wait
from streamweave_lab.status.lateness.figures import merged_figures
from streamweave_lab.status.losses import (
    LOSS_WARNINGS,
)
from streamweave_lab.status.outside import Delivery, ServerStatus
from streamweave_lab.status.progress import progress_of
from streamweave_lab.status.shards.refusals import continued_refusals, merged
from streamweave_lab.status.shards.splits import combined_splits

SEND, RECEIVE = ".send", ".receive"
"""How the two ends of an edge between shards are named after the edge."""

_STATES: tuple[RunState, ...] = (
    "failed", "draining", "suspending", "starting", "created", "paused", "running", "stopped",
)  # fmt: skip
"""A run has the first of these states that one of its shards has."""
_NODE_STATES: tuple[NodeState, ...] = ("failed", "blocked", "busy", "idle", "ended")
_EVENTS = 200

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
) -> Status:
    """Return the Status of a graph from those of its shards.

    `places` has the shards of each node, and `advice` a sentence for each node that could use more of them. `workers`
    has the worker of each shard; without it they all share one event loop. A temporary store does not count for
    `has_store`. `edited` has a sentence for each node whose code was edited.
    """
    there = list(shards.values())
    state: RunState = next((state for state in _STATES if any(s.state == state for s in there)), "starting")
    reasons: list[tuple[str, ReasonCause]] = [
        (f"shard {shard}: {reason}", cause)
        for shard, status in shards.items()
        for reason, cause in zip(status.reasons, status.causes, strict=False)
        if status.state != "stopped" or state == "stopped"
    ]
    if not there:
        reasons = [("starting: no worker has answered yet", "starting")]
    node_parts: dict[str, list[NodeStatus]] = defaultdict(list)
    edge_parts: dict[tuple[str, str], list[EdgeStatus]] = defaultdict(list)
    for status in there:
        for node in status.nodes:
            node_parts[node.name].append(node)
        for edge in status.edges:
            edge_parts[edge.source, edge.target].append(edge)
    widths = {name: len((places or node_parts)[name]) or 1 for name in graph.nodes}
    loads = Loads(shards, workers or {})
    delivered = deliveries(graph, _promises(graph, node_parts), has_store=has_store)
    nodes = tuple(
        _node(each, node_parts[name], widths[name], (advice or {}).get(name), loads, delivered.get(name))
        for name, each in graph.nodes.items()
    )
    nodes = tuple(_with_lateness(each, graph, node_parts) for each in nodes)
    if edited:
        nodes = tuple(each.model_copy(update={"edited": edited.get(each.name, "")}) for each in nodes)
    edges = tuple(_edge(each, edge_parts, widths[each.target.node.name]) for each in graph.edges)
    if there and all(how_ended(status) in ("finished", "drained") for status in there):
        # The rest was for nodes that needed no more. On one loop these receive such items, and ignore them.
        edges = tuple(each.model_copy(update={"queued": 0, "received": each.received + each.queued}) for each in edges)
    counting = [status for status in there if status.state != "stopped" or state == "stopped"]
    is_unknown = any(status.frontier is None and status.frontier_split is not None for status in counting)
    frontier = None if is_unknown else _least(status.frontier for status in counting)
    newest = _most(node.newest for node in nodes)
    events = _events_of_graph(event for status in there for event in status.events)
    sums = Status(
        graph=graph.name,
        state=state,
        ready=not reasons and state == "running",
        reasons=tuple(reason for reason, _ in reasons),
        causes=tuple(cause for _, cause in reasons),
        host="virtual",
        taken_at=max((status.taken_at for status in there), default=0.0),
        started_at=_least(status.started_at for status in there),
        ended_at=None if state not in ("stopped", "failed") else _most(status.ended_at for status in there),
        uptime=max((status.uptime for status in there), default=0.0),
        frontier=frontier,
        frontier_held_by=next((_node_name(s.frontier_held_by) for s in there if s.frontier == frontier), None),
        lag=None if frontier is None or newest is None else max(0.0, newest - frontier),
        config=min((s.config for s in there if s.config), key=lambda config: config.version, default=None),
        nodes=nodes,
        edges=edges,
        events=tuple(events[:_EVENTS]),
        loop=max((status.loop for status in there), key=lambda loop: loop.lag_seconds, default=LoopStatus()),
        drain=_drain(there),
        checkpoint=_checkpoint(there),
        epoch=max((status.epoch for status in there), default=0),
        awaited=max((s.awaited for s in there if s.awaited), key=_seconds_ahead, default=None),
        pause=next((status.pause for status in there if status.pause), None),
        **diagnosis_of(nodes, edges, there, loads),
    )
    return sums.model_copy(update={"progress": progress_of(sums)})


def nodes_of_shard(status: Status) -> tuple[NodeStatus, ...]:
    """Return the nodes of the graph in the Status of a shard, without the ends of edges between shards."""
    return tuple(_short(node) for node in status.nodes if not node.name.endswith((SEND, RECEIVE)))


def _short(node: NodeStatus) -> NodeStatus:
    """Leave out tracebacks, examples and the lists of splits, which are long, and what depends on the whole graph."""
    if not node.refusals and node.splits is None and node.delivery is None and node.lateness is None:
        return node
    splits = node.splits and node.splits.model_copy(update={"listed": (), "lags": ()})
    return node.model_copy(update={"refusals": (), "splits": splits, "delivery": None, "lateness": None})


def _promises(graph: Graph, parts: Mapping[str, Sequence[NodeStatus]]) -> dict[str, str]:
    """Return what each source and sink promises by itself; nothing while a source has not answered."""
    found = {name: [each.delivery.promised for each in parts[name] if each.delivery] for name in graph.nodes}
    if not all(found[node.name] for node in graph if not node.inputs):
        return {}
    return {name: weakest(promised) for name, promised in found.items() if promised}


def _server(found: Sequence[NodeStatus]) -> ServerStatus | None:
    """Return the server as a shard sees it that cannot reach it, or else as one that can."""
    servers = (each.server for each in found if each.server is not None)
    return min(servers, key=lambda server: (False, True, None).index(server.is_reachable), default=None)


_ABOUT_SHARDS = frozenset({"checkpoint.committed", "run.started"})
"""Events that every shard has, and that say nothing about the whole graph."""


def _events_of_graph(events: Iterable[EventStatus]) -> list[EventStatus]:
    """Return the events about the graph, newest first. One that all shards have, such as a drain, appears once."""
    found: dict[tuple[str, str] | int, EventStatus] = {}
    for event in sorted(events, key=lambda event: -event.at):
        if event.event in _ABOUT_SHARDS or (event.node or "").endswith((SEND, RECEIVE)):
            continue
        is_shared = event.event.startswith("run.") or event.event in LOSS_WARNINGS
        found.setdefault((event.event, event.message) if is_shared else id(event), event)
    return list(found.values())


def _node_name(name: str | None) -> str | None:
    """Return the node that holds the frontier: for the end of an edge between shards, the node that sends on it."""
    return None if name is None else name.partition(".to.")[0].rpartition(".")[0] if ".to." in name else name


def _seconds_ahead(awaited: AwaitedStatus) -> float:
    return 0.0 if awaited.ahead is None else awaited.ahead.seconds


def _node(
    node: Node, found: Sequence[NodeStatus], shards: int, advice: str | None, loads: Loads, delivery: Delivery | None
) -> NodeStatus:
    role: Any = "source" if not node.inputs else "sink" if isinstance(node, Sink) else "step"
    counts: dict[str, Any] = {field: sum(getattr(each, field) for each in found) for field in _COUNTS}
    counts |= {field: sum(getattr(each, field) for each in found) / shards for field in _TIMES}
    counts |= {field: _sum_of(getattr(each, field) for each in found) for field in _OPTIONAL_SUMS}
    counts["resting_seconds"] = _most(each.resting_seconds for each in found)
    if calling := [each for each in found if each.oldest_seconds is not None]:
        nearest = max(calling, key=lambda each: (each.oldest_seconds or 0.0) - (each.hangs_after or 0.0))
        counts |= {"oldest_seconds": nearest.oldest_seconds, "hangs_after": nearest.hangs_after}
    # A call that has just begun looks quick, so shards count only once they have finished an item.
    measured = [each for each in found if sum(each.items_in.values()) > each.unfinished] or found
    speeds = [each.seconds_each for each in measured if each.seconds_each is not None]
    splits = combined_splits(each.splits for each in found)
    return NodeStatus(
        name=node.name,
        kind=node.kind,
        role=role,
        state=next((state for state in _NODE_STATES if any(each.state == state for each in found)), "idle"),
        items_in=sum_counts([dict.fromkeys(node.inputs, 0), *(each.items_in for each in found)]),
        items_out=sum_counts([dict.fromkeys(node.outputs, 0), *(each.items_out for each in found)]),
        frontier=_least(each.frontier for each in found),
        newest=_most(each.newest for each in found),
        guarantee=next((each.guarantee for each in found), None),
        dropped_by=sum_counts(each.dropped_by for each in found),
        quiet_seconds=_least(each.quiet_seconds for each in found),
        quiet_limit=_most(each.quiet_limit for each in found),
        unfinished=sum(each.unfinished for each in found),
        expected=_sum_of_all([each.expected for each in found], shards),
        total=_sum_of_all([each.total for each in found], shards),
        owed=sum(each.owed for each in found),
        held=sum(each.held for each in found),
        run_seconds=sum(each.run_seconds for each in found) / (shards if counts["slots"] else 1),
        load=loads.of(node.name),
        occupied=_most(each.occupied for each in found),
        seconds_each=sum(speeds) / len(speeds) / loads.places_at_work(node.name) if speeds else None,
        advice=advice,
        detected_format=next((each.detected_format for each in found if each.detected_format), None),
        on_columns=any(each.on_columns for each in found),
        columns_note=max((each.columns_note for each in found if each.columns_note), key=len, default=None),
        refusals=merged(refusal for each in found for refusal in each.refusals),
        splits=splits,
        backlog_seconds=longest_wait(splits.lags) if splits else None,
        server=_server(found),
        delivery=delivery,
        **counts,
    )


def _with_lateness(node: NodeStatus, graph: Graph, parts: Mapping[str, Sequence[NodeStatus]]) -> NodeStatus:
    """Add how late the node's items came. Those from other shards were measured where they were sent."""
    own = [each.lateness for each in parts.get(node.name, ())]
    if not any(own):
        return node
    sends = (f"{edge.source!r}.to.{edge.target!r}{SEND}" for edge in graph.edges if edge.target.node.name == node.name)
    sent = [each.lateness for name in sends for each in parts.get(name, ())]
    return node.model_copy(update={"lateness": merged_figures([*own, *sent])})


_COUNTS = ("errors", "late", "dropped", "restarts")
_TIMES = ("busy_seconds", "blocked_seconds", "idle_seconds")
"""These are means over the shards, so that they add up to the uptime."""
_OPTIONAL_SUMS = (
    "position",
    "backlog",
    "backlog_growth",
    "workers_lost",
    "partly_late",
    "unmatched",
    "slots",
    "slots_used",
)


def _edge(drawn: Edge, parts: Mapping[tuple[str, str], list[EdgeStatus]], shards: int) -> EdgeStatus:
    """Return the sums of an edge. If it leads from shard to shard, the items between its two ends count as queued."""
    source, target = repr(drawn.source), repr(drawn.target)
    name = f"{source}.to.{target}"
    whole = parts[source, target]
    sent, received = parts[source, f"{name}{SEND}.in"], parts[f"{name}{RECEIVE}.out", target]
    every = whole + sent + received
    # Shards answer at different moments, so the receivers may seem to be ahead.
    between = max(0, sum(edge.received for edge in sent) - sum(edge.sent for edge in received))
    queued = between + sum(edge.queued for edge in every)
    return EdgeStatus(
        source=source,
        target=target,
        queued=queued,
        capacity=max(queued, (drawn.capacity or DEFAULT_CAPACITY) * shards),
        peak=max([queued, *(edge.peak for edge in every)]),
        sent=sum(edge.sent for edge in whole + sent),
        received=sum(edge.received for edge in whole + received),
        dropped=sum(edge.dropped for edge in every),
        blocked_seconds=max((edge.blocked_seconds for edge in every), default=0.0),
        blocked=any(edge.blocked for edge in every),
        waited=_most(edge.waited for edge in every),
        frontier=_least(edge.frontier for edge in whole + received),
    )


def continued(earlier: Status, status: Status) -> Status:
    """Return the Status of a shard that was taken over, with counters that are not below those it had `earlier`.

    The shard repeats what came after its last commit. Prometheus would take a counter that falls for a restart from 0.
    """
    if status.state == "failed":
        return status
    is_over = status.state == "stopped"  # its account must be exact

    def add(then: D, now: D, *fields: str) -> D:
        return now.model_copy(update={field: getattr(then, field) + getattr(now, field) for field in fields})

    def node(then: NodeStatus, now: NodeStatus) -> NodeStatus:
        highest = {field: max(getattr(then, field), getattr(now, field)) for field in _COUNTS}
        for field in ("items_in", "items_out"):
            highest[field] = {port: max(n, getattr(then, field)[port]) for port, n in getattr(now, field).items()}
        highest["dropped_by"] = (then if then.dropped > now.dropped else now).dropped_by
        if then.refusals:
            now = now.model_copy(update={"refusals": continued_refusals(then.refusals, now.refusals, exact=is_over)})
        return add(then, now if is_over else now.model_copy(update=highest), *_TIMES, "run_seconds")

    edges = tuple(add(*pair, "blocked_seconds") for pair in zip(earlier.edges, status.edges, strict=True))
    kept = (
        earlier.checkpoint and status.checkpoint and add(earlier.checkpoint, status.checkpoint, "committed", "failed")
    )
    if kept is not None and earlier.checkpoint is not None and kept.last_at is None:
        kept = kept.model_copy(update={"last_at": earlier.checkpoint.last_at})
    return status.model_copy(
        update={"nodes": tuple(map(node, earlier.nodes, status.nodes)), "edges": edges, "checkpoint": kept}
    )


def _drain(shards: Sequence[Status]) -> DrainStatus | None:
    drains = [status.drain for status in shards if status.drain is not None]
    if not drains:
        return None
    return DrainStatus(
        phase=next((drain.phase for drain in drains if drain.phase != "over"), "over"),
        complete=all(drain.complete for drain in drains),
        seconds=max(drain.seconds for drain in drains),
        timeout=_most(drain.timeout for drain in drains),
        dropped=sum_counts(drain.dropped for drain in drains),
        held_by=tuple(
            dict.fromkeys(node for drain in drains for node in drain.held_by if not node.endswith((SEND, RECEIVE)))
        ),
    )


def _checkpoint(shards: Sequence[Status]) -> CheckpointStatus | None:
    kept = [status.checkpoint for status in shards if status.checkpoint is not None]
    if not kept:
        return None
    return CheckpointStatus(
        every=_most(each.every for each in kept),
        committed=sum(each.committed for each in kept),
        failed=sum(each.failed for each in kept),
        last_id=_most(each.last_id for each in kept),
        last_at=_least(each.last_at for each in kept),
        problem=next((each.problem for each in kept if each.problem), None),
        resumed_from=_most(each.resumed_from for each in kept),
        positions={
            name: n for name, n in sum_counts(each.positions for each in kept).items() if not name.endswith(RECEIVE)
        },
    )


def sum_counts(counts: Iterable[Mapping[str, int]]) -> dict[str, int]:
    """Return the sum of each count by its name."""
    total: dict[str, int] = {}
    for each in counts:
        for name, count in each.items():
            total[name] = total.get(name, 0) + count
    return total


def _sum_of(values: Iterable[int | None]) -> int | None:
    known = [value for value in values if value is not None]
    return sum(known) if known else None


def _sum_of_all(values: Sequence[int | None], shards: int) -> int | None:
    """Return the sum if every shard knows its part."""
    return None if len(values) < shards or None in values else _sum_of(values)


def _least(values: Iterable[N | None]) -> N | None:
    return _pick(min, values)


def _most(values: Iterable[N | None]) -> N | None:
    return _pick(max, values)


def _pick(choose: Callable[[list[N]], N], values: Iterable[N | None]) -> N | None:
    known = [value for value in values if value is not None]
    return choose(known) if known else None
