"""Define the metrics that a run exports to Prometheus and OpenTelemetry, and read their numbers from a Status.

The table `FAMILIES` at the end lists every metric. The exporters go through it at each scrape, and call each family's
reader with the Status, the document that describes the run at that moment. A reader returns one row for each series:
the label values, in the order of the family's `labels`, and the number. A row whose number is None is not exported.

A node's frontier is the event time up to which it has all its input. A split is one file or partition of a source, a
shard is one parallel copy of the graph, and a drain is a graceful shutdown.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from math import inf
from typing import Any, Literal, get_args

from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.graph.split_facts import SplitState
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.counters import COUNTERS
from streamweave_lab.status.document import RunState, ShardState, Status
from streamweave_lab.status.ending import how_ended
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.shards.parts import SERVERS, broken_parts, stands_by
from streamweave_lab.status.signals.durations import Durations
from streamweave_lab.status.signals.gauges import GAUGES, Fold

# --- Read the numbers ---

Row = tuple[tuple[str, ...], float | Durations | None]
"""The label values of one series, and its number or histogram."""
Rows = Iterable[Row]

RELOADS = ("applied", "rejected", "rolled_back")
"""The results that a change of configuration can have."""
WHOLE_RUN = "(run)"
"""The label `node_id` of an event, limit, finding or incident that is about no node."""
_BY_SUPERVISION = ("refused", "failure", "stopped")
"""The causes in `NodeStatus.dropped_by` that come from how the run handles a node's errors."""


def of_nodes(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of each NodeStatus."""
    return lambda status: (((status.graph, node.name), getattr(node, field)) for node in status.nodes)


def of_edges(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of each EdgeStatus, labelled with the input port at the end of the edge."""
    return lambda status: (((status.graph, *split_port(edge.target)), getattr(edge, field)) for edge in status.edges)


def of_run(path: str) -> Callable[[Status], Rows]:
    """Return a reader for a field such as "drain.seconds". It has no number while the Status lacks that part."""
    return lambda status: [((status.graph,), _at(status, path))]


def _at(value: Any, path: str) -> Any:
    for field in path.split("."):
        value = None if value is None else getattr(value, field)
    return int(value) if isinstance(value, bool) else value


def of_ports(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of each NodeStatus that has a count for each port."""
    return lambda status: (
        ((status.graph, node.name, port), count)
        for node in status.nodes
        for port, count in getattr(node, field).items()
    )


def node_times(status: Status) -> Rows:
    """Return how many seconds each node was busy, idle and blocked."""
    for node in status.nodes:
        yield (status.graph, node.name, "busy"), node.busy_seconds
        yield (status.graph, node.name, "idle"), node.idle_seconds
        yield (status.graph, node.name, "blocked"), node.blocked_seconds


def newest_event_times(status: Status) -> Iterator[tuple[Labels, float]]:
    """Return the newest event time seen at each node or upstream of it, which its frontier will reach."""
    newest_by_node: dict[str, float] = {}
    senders = grouped((edge.receiver, edge.sender) for edge in status.edges)
    for node in status.nodes:  # a Status lists each node after those that send to it
        candidates = [newest_by_node[sender] for sender in senders.get(node.name, ()) if sender in newest_by_node]
        if node.newest is not None:
            candidates.append(node.newest)
        if candidates:
            newest_by_node[node.name] = max(candidates)
    return (((status.graph, name), time) for name, time in newest_by_node.items())


def frontier_lags(status: Status) -> Rows:
    """Return how many seconds the frontier of each node is behind the newest event time."""
    frontiers = {node.name: node.frontier for node in status.nodes}
    for (graph, node_name), time in newest_event_times(status):
        frontier = frontiers[node_name]
        if frontier is not None:
            yield (graph, node_name), max(0.0, time - frontier)


def committed_positions(status: Status) -> Rows:
    """Return the position of each source in the newest checkpoint, or else in the one the run was resumed from."""
    positions = {} if status.checkpoint is None else status.checkpoint.positions
    # A position counts the items of the whole source, so the label `partition` is always "0".
    return (((status.graph, source, "0"), position) for source, position in positions.items())


def splits(status: Status) -> Iterator[Row]:
    """Return how many splits are in each state, for each source that has splits."""
    for node in status.nodes:
        if node.splits is not None:
            counts = node.splits.counts
            yield from (((status.graph, node.name, state), counts.get(state, 0)) for state in get_args(SplitState))


def of_splits(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of the lag of each split."""
    return lambda status: (
        ((status.graph, node.name, lag.name), getattr(lag, field))
        for node in status.nodes
        if node.splits is not None
        for lag in node.splits.lags
    )


def of_rules(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of each rule of an Expect."""
    return lambda status: (
        ((status.graph, node.name, rule.name), getattr(rule, field))
        for node in status.nodes
        for rule in node.rules or ()
    )


def reachable(status: Status) -> Iterator[Row]:
    """Return 1 or 0 for each node that knows whether it can reach its server.

    The address is not a label: anybody can read metrics without a token, and the path of a URL may be a secret.
    """
    for node in status.nodes:
        if node.server is not None and node.server.is_reachable is not None:
            yield (status.graph, node.name), int(node.server.is_reachable)


def guarantees(status: Status) -> Iterator[Row]:
    """Return as labels each sink's delivery guarantee, such as "at least once", and the nodes that weaken it."""
    for node in status.nodes:
        if node.role == "sink" and (delivery := node.delivery) is not None:
            if delivery.nodes:
                cause = ", ".join(delivery.nodes)
            elif delivery.why:  # no node weakens it, but the run has no store for checkpoints
                cause = "(no store)"
            else:
                cause = "(none)"
            yield (status.graph, node.name, delivery.guarantee, cause), 1


def states(status: Status) -> Rows:
    """Return 1 for the present state, and 0 for all others."""
    return (((status.graph, state), int(state == status.state)) for state in get_args(RunState))


def loop_lag(status: Status) -> Rows:
    """Return how late the event loop ran its last regular timer, or how long the next one is overdue."""
    return [((), max(status.loop.lag_seconds, status.loop.stalled_seconds))]


def config_info(status: Status) -> Rows:
    """Return the active configuration as labels."""
    if (config := status.config) is not None:
        yield (status.graph, str(config.version), str(config.schema_version), config.sha256), 1


def reloads(status: Status) -> Iterator[Row]:
    """Return how many changes of configuration there were, by result."""
    if (config := status.config) is not None:
        yield from (((status.graph, result), config.reloads.get(result, 0)) for result in RELOADS)


def dropped(status: Status) -> Rows:
    """Return how many items were dropped in each node and on the edges that lead to it."""
    items = {node.name: node.dropped for node in status.nodes}
    for edge in status.edges:
        if edge.dropped:
            items[edge.receiver] += edge.dropped
    return [((status.graph, name), count) for name, count in items.items()]


def lost(status: Status) -> Iterator[Row]:
    """Return how many items each node has dropped for good.

    Zeros are exported too, because Prometheus sees no increase in a series that begins with the first loss.
    """
    for node in status.nodes:
        if "late" in node.items_out:  # only a node with that output port can drop items as late
            yield (status.graph, node.name, "late"), node.dropped_by.get("late", 0)
        yield (status.graph, node.name, "supervision"), sum(node.dropped_by.get(cause, 0) for cause in _BY_SUPERVISION)


def hanging(status: Status) -> Iterator[Row]:
    """Return for how long a call has hung, or 0, for each node that awaits its function or has workers."""
    for node in status.nodes:
        if node.slots is not None:  # how many calls it can have at once; None for other nodes
            seconds = node.oldest_seconds or 0.0  # the age of its oldest unfinished call
            is_hanging = seconds >= (node.hangs_after or inf)
            yield (status.graph, node.name), seconds if is_hanging else 0.0


def standstill(status: Status) -> Iterator[Row]:
    """Return the source whose event time does not advance, and the cause, as labels."""
    if status.standstill is not None:
        yield (status.graph, status.standstill.source, status.standstill.cause), 1


def last_events(status: Status) -> Rows:
    """Return when each event in the Status happened. Its text is left out, because anybody can read metrics."""
    return (((status.graph, each.node or WHOLE_RUN, each.event, each.level), each.at) for each in status.events)


def seconds_left(status: Status) -> Iterator[Row]:
    """Return how long the run will need for the rest of its input; 0 once it has finished."""
    if how_ended(status) == "finished":
        yield (status.graph,), 0.0
    elif status.progress is not None:
        yield (status.graph,), status.progress.seconds_left


def previous_run(status: Status) -> Iterator[Row]:
    """Return how the run before ended as a label, if the store has a record of it."""
    if status.previous_run is not None:
        yield (status.graph, status.previous_run.how), 1


def bad_ends(status: Status) -> Iterator[Row]:
    """Return how many runs in a row failed or were killed just before this one."""
    if (previous := status.previous_run) is not None:
        in_a_row = previous.bad_before + 1 if previous.is_bad else 0  # the previous run, and those before it
        yield (status.graph,), in_a_row


def drain_dropped(status: Status) -> Rows:
    """Return how many items a drain has dropped; 0 before a drain."""
    return [((status.graph,), sum(status.drain.dropped.values()) if status.drain else 0)]


def checkpoints(status: Status) -> Iterator[Row]:
    """Return how many checkpoints were written and how many failed, if the run has a store."""
    if (checkpoint := status.checkpoint) is not None:
        yield (status.graph, "committed"), checkpoint.committed
        yield (status.graph, "failed"), checkpoint.failed


def of_last_checkpoint(field: str, of_shards: Callable[[list[float]], float]) -> Callable[[Status], Rows]:
    """Return a reader for a field of the newest committed checkpoint. On workers, each shard has its own."""

    def read(status: Status) -> Rows:
        history = status.checkpoint.history if status.checkpoint else ()
        newest = {each.shard: getattr(each, field) for each in reversed(history) if each.result == "committed"}
        if known := [value for value in newest.values() if value is not None]:
            yield (status.graph,), of_shards(known)

    return read


def of_limits(field: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of each Limit."""
    return lambda status: (
        ((status.graph, limit.node or WHOLE_RUN, limit.name), getattr(limit, field)) for limit in status.limits
    )


def findings(status: Status) -> Rows:
    """Return each finding as labels. Its sentence is left out, because anybody can read metrics."""
    return (((status.graph, each.node or WHOLE_RUN, each.cause, each.limit or ""), 1) for each in status.findings)


def incidents(status: Status) -> Rows:
    """Return the root of each open incident as labels. Its id is left out, or each would make a new series."""
    for each in incidents_of(status):
        yield (status.graph, each.node or WHOLE_RUN, each.cause, each.severity, "true" if each.muted else "false"), 1


def alarming_incidents(status: Status) -> Rows:
    """Return how many incidents are alarming, if the run looks for them. The alert rules then leave that to it."""
    if "incidents" in status.model_fields_set:
        yield (status.graph,), sum(each.is_alarming for each in incidents_of(status))


def of_workers(path: str) -> Callable[[Status], Rows]:
    """Return a reader for a field of the process of each worker."""
    return lambda status: (((status.graph, each.name), _at(each, path)) for each in status.processes if each.is_worker)


def shards(status: Status) -> Iterator[Row]:
    """Return how many shards are in each state, if the run is on a cluster."""
    if status.cluster is not None:
        counts = Counter(shard.state for shard in status.shards)
        yield from (((status.graph, state), counts[state]) for state in get_args(ShardState))


def standby(status: Status) -> Iterator[Row]:
    """Return 1 for a standby and 0 for a coordinator."""
    if status.cluster is not None:
        yield (status.graph,), int(stands_by(status))


def broken(status: Status) -> Iterator[Row]:
    """Return each broken part of a cluster as labels. A server's address is left out: anybody can read metrics."""
    for part in broken_parts(status):
        yield (status.graph, part.role, part.role if part.role in SERVERS else part.name, part.link), 1


# --- The metrics ---

Labels = tuple[str, ...]

GRAPH = ("graph_id",)
NODE = ("graph_id", "node_id")
PORT = ("graph_id", "node_id", "port")
WORKER = ("graph_id", "worker")

Kind = Literal["counter", "gauge", "histogram", "stateset", "info"]

PREFIX = "streamweave"
INFO_LABELS = ("config_version", "schema_version", "sha256")
STATE = "streamweave_run_state"
"""The label that holds the state of a run. OpenMetrics demands that a "stateset" names it like the metric itself."""


@dataclass(frozen=True)
class Family:
    """One metric: its name, labels and unit, and how to read it from a Status."""

    name: str
    """Without the prefix, and without the suffix `_total` or `_info`."""
    kind: Kind
    what: str
    """The help text."""
    labels: Labels
    read: Callable[[Status], Rows]
    """Returns the label values and the number of each series. Series with the same labels are folded into one."""
    unit: str = ""
    """In OpenTelemetry's notation (UCUM). A word in braces, such as {item}, counts things and is not a unit."""
    fold: Fold | None = "sum"
    """How several numbers with the same labels become one; None if they cannot."""
    on_standby: bool = False
    """Whether a standby exports it. Its zeros for the run's figures would set off alerts, and distort means."""

    @property
    def metric(self) -> str:
        """The name in Prometheus, such as "streamweave_items_in", without `_total` or `_info`."""
        return f"{PREFIX}_{self.name}"

    @property
    def instrument(self) -> str:
        """The name in OpenTelemetry, such as "streamweave.items_in". It does not contain the unit."""
        suffix = "_info" if self.kind == "info" else ""
        return f"{PREFIX}.{self.name.removesuffix('_seconds').removesuffix('_bytes')}{suffix}"


# The columns are: name, kind, help text, labels, reader, unit, fold.
FAMILIES = (
    Family("items_in", "counter", "Items received on an input port.", PORT, of_ports("items_in"), "{item}"),
    Family("items_out", "counter", "Items sent on an output port.", PORT, of_ports("items_out"), "{item}"),
    *(
        Family(each.metric, "counter", each.help, NODE, of_nodes(each.field), f"{{{each.unit}}}")
        for each in COUNTERS
        if each.metric
    ),
    Family(
        "dropped_items", "counter", "Items dropped in a node or on the edges to it, for all causes.",
        NODE, dropped, "{item}",
    ),
    Family(
        "lost_items", "counter", "Those of them that no resume brings back: late, or dropped by supervision.",
        (*NODE, "cause"), lost, "{item}",
    ),
    Family(
        "hanging_call_seconds", "gauge", "How long a call that hangs has lasted; 0 if none hangs.",
        NODE, hanging, "s", "max",
    ),
    Family(
        "node_time_seconds", "counter",
        "Time in which a node was busy, idle or blocked; the three sum to wall time.",
        (*NODE, "state"), node_times, "s",
    ),
    *(
        Family(each.metric, each.kind, each.help, NODE, of_nodes(each.field), each.unit, each.fold)
        for each in GAUGES
        if each.metric
    ),
    Family(
        "progress_newest", "gauge", "Newest event time seen at a node or on the way to it, in seconds.",
        NODE, newest_event_times, "{second}", "max",
    ),
    Family(
        "progress_lag_seconds", "gauge", "Newest event time seen minus frontier.", NODE, frontier_lags, "s", "max"
    ),
    Family(
        "progress_standstill", "info", "The source whose event time does not advance, and the cause.",
        (*NODE, "cause"), standstill, "", "max",
    ),
    Family(
        "progress_left_seconds", "gauge", "Estimated time until all input is done; absent unless its size is known.",
        GRAPH, seconds_left, "s",
    ),
    Family(
        "backlog_age_seconds", "gauge", "How long the oldest of those items has waited.",
        NODE, of_nodes("backlog_seconds"), "s", "max",
    ),
    Family(
        "partition_backlog_size", "gauge", "Items that wait outside in one split, such as a partition of a topic.",
        (*NODE, "partition"), of_splits("items"), "{item}",
    ),
    Family(
        "partition_backlog_age_seconds", "gauge", "How long the oldest item of that split has waited.",
        (*NODE, "partition"), of_splits("seconds"), "s", "max",
    ),
    Family(
        "server_reachable", "gauge", "1 if a source or sink can reach its server, 0 if not; absent while unknown.",
        NODE, reachable, "", "min",
    ),
    Family(
        "guarantee", "info", "The weakest guarantee on the paths to a sink, and the nodes that are its cause.",
        (*NODE, "guarantee", "cause"), guarantees, "", None,
    ),
    Family(
        "source_splits", "gauge", "Splits of a source, such as the files of a folder, by state.",
        (*NODE, "state"), splits, "{split}",
    ),
    Family(
        "source_committed_offset", "gauge",
        "Where a source would resume after a crash: all items before it are in a checkpoint.",
        (*NODE, "partition"), committed_positions, "{item}", None,
    ),
    # Several edges may end at one input port. The labels do not say where they come from, so they are summed.
    Family(
        "channel_backpressure", "gauge", "Items waiting in the channels behind an input port.",
        PORT, of_edges("queued"), "{item}",
    ),
    Family(
        "channel_capacity", "gauge", "Items those channels can hold.", PORT, of_edges("capacity"), "{item}"
    ),
    Family(
        "channel_blocked_seconds", "counter",
        "Time senders or sources spent waiting for this port, including the current wait.",
        PORT, of_edges("blocked_seconds"), "s",
    ),
    Family(
        "queue_wait_seconds", "counter", "Time that the items received on a port have waited for it, all together.",
        PORT, of_edges("wait_seconds"), "s",
    ),
    Family(
        "rule_checked_items", "counter", "Items on which an Expect has checked a rule.",
        (*NODE, "rule"), of_rules("checked"), "{item}",
    ),
    Family(
        "rule_broken_items", "counter", "Checked items that broke the rule.",
        (*NODE, "rule"), of_rules("broken"), "{item}",
    ),
    Family(
        "limit_used_ratio", "gauge", "The used share of a limit that can end the run.",
        (*NODE, "limit"), of_limits("ratio"), "", "max",
    ),
    Family(
        "limit_left_seconds", "gauge", "Estimated time until a limit is reached; absent unless its use grows steadily.",
        (*NODE, "limit"), of_limits("seconds_left"), "s", "min",
    ),
    Family(
        "finding", "info", "A symptom, such as growing state, and the limit that it nears. It may be an effect.",
        (*NODE, "cause", "limit"), findings, "", "max",
    ),
    Family(
        "incident", "info", "The root of an open incident, which is trouble or a mere change.",
        (*NODE, "cause", "severity", "muted"), incidents, "", "max",
    ),
    Family(
        "alarming_incidents", "gauge", "Open incidents that are trouble, and not muted.",
        GRAPH, alarming_incidents, "{incident}",
    ),
    Family("ready", "gauge", "1 if the run is ready, else 0.", GRAPH, of_run("ready")),
    Family("run_state", "stateset", "The state of the run.", (*GRAPH, STATE), states),
    Family("run_started_timestamp_seconds", "gauge", "When the run began.", GRAPH, of_run("started_at"), "s"),
    Family(
        "previous_run", "info", "How the run before it ended, if its store has a record.", (*GRAPH, "how"), previous_run
    ),
    Family(
        "previous_bad_runs", "gauge", "Runs in a row that failed or were killed just before this one.",
        GRAPH, bad_ends, "{run}",
    ),
    Family(
        "last_event_timestamp_seconds", "gauge", "When an event last happened, if it is among the newest 200.",
        (*NODE, "event", "level"), last_events, "s", "max",
    ),
    Family("event_loop_lag_seconds", "gauge", "How late the event loop is, including a stall.", (), loop_lag, "s"),
    Family("config", "info", "The active configuration.", (*GRAPH, *INFO_LABELS), config_info),
    Family(
        "config_reloads", "counter", "Changes of configuration, by result.",
        (*GRAPH, "result"), reloads, "{change}",
    ),
    Family(
        "config_last_reload_successful", "gauge",
        "1 if the last change of configuration was applied, 0 if it was not.",
        GRAPH, of_run("config.last_reload_successful"),
    ),
    Family(
        "config_last_reload_success_timestamp_seconds", "gauge", "When a change was last applied.",
        GRAPH, of_run("config.last_reload_at"), "s",
    ),
    Family(
        "drain_duration_seconds", "gauge", "How long the drain took, or has taken so far.",
        GRAPH, of_run("drain.seconds"), "s",
    ),
    Family(
        "drain_dropped_items", "counter", "Items dropped because a drain ran out of time.",
        GRAPH, drain_dropped, "{item}",
    ),
    Family(
        "checkpoints", "counter", "Checkpoints, by result.", (*GRAPH, "result"), checkpoints, "{checkpoint}"
    ),
    Family(
        "checkpoint_interval_seconds", "gauge", "Seconds between two checkpoints; absent where none is regular.",
        GRAPH, of_run("checkpoint.every"), "s",
    ),
    Family(
        "checkpoint_last_committed_id", "gauge", "The newest checkpoint this run has committed.",
        GRAPH, of_run("checkpoint.last_id"),
    ),
    Family(
        "checkpoint_last_committed_timestamp_seconds", "gauge", "When that was.",
        GRAPH, of_run("checkpoint.last_at"), "s",
    ),
    Family(
        "checkpoint_duration_seconds", "gauge", "How long the newest committed checkpoint took.",
        GRAPH, of_last_checkpoint("seconds", max), "s",
    ),
    Family(
        "checkpoint_size_bytes", "gauge", "The state that a resume from the newest checkpoint reads.",
        GRAPH, of_last_checkpoint("size_bytes", sum), "By",
    ),
    Family("worker_memory_bytes", "gauge", "Resident memory of a worker.", WORKER, of_workers("memory_bytes"), "By"),
    Family(
        "worker_memory_limit_bytes", "gauge", "The nearest limit of a worker's memory.",
        WORKER, of_workers("memory.most"), "By",
    ),
    Family("worker_cpu_seconds", "counter", "Processor time of a worker.", WORKER, of_workers("cpu_seconds"), "s"),
    Family(
        "cluster_shards", "gauge", "Shards of a run on several workers, by state.", (*GRAPH, "state"), shards, "{shard}"
    ),
    Family(
        "cluster_quorum", "gauge", "1 if more than half of the shards are healthy, else 0.",
        GRAPH, of_run("cluster.quorum_healthy"),
    ),
    Family(
        "cluster_config_skew", "gauge", "1 if shards have different versions of the configuration, else 0.",
        GRAPH, of_run("cluster.config_skew"),
    ),
    Family(
        "cluster_workers_lost", "counter", "Workers that have died or left.",
        GRAPH, of_run("cluster.workers_lost"), "{worker}",
    ),
    Family(
        "cluster_standby", "gauge", "1 if this process stands by, 0 if it coordinates the run.",
        GRAPH, standby, on_standby=True,
    ),
    Family(
        "cluster_broken_part", "info", "A server that is not reached, or a process and the link that it lacks.",
        (*GRAPH, "role", "part", "link"), broken, "", "max", on_standby=True,
    ),
)  # fmt: skip
"""All metrics that are read from a Status. Exporters add one more: how many nodes they have summed up as
one, to limit the number of series."""
