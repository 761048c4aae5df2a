"""Compute the credit of each edge between shards: how many items a sender may safely have in flight on it.

A shard is a copy of the graph that handles some of the keys. The coordinator calls `credits_by_edge` regularly, and
sends the result to all shards. The credit is the number of items that the nodes after the edge work off in
`_WORK_SECONDS`, judged by their measured speed, divided among the senders. A sender also finds its limit by itself, but
only from the commits of checkpoints, and needs seconds to get from a few items to thousands.

A *cheap* node is known to need only microseconds for an item, so it gets many before it has been measured.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.cluster.exchange.flow import BACKLOG_ITEMS, FEWEST_ITEMS, Credit, Results
from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan, are_in_splits
from streamweave_lab.engine.core.admission import is_cheap
from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import nodes_before, sources_before
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.status.document import EdgeStatus, NodeStatus, Status

_WORK_SECONDS = 1.5
_MAX_CREDIT = 4_000_000
_QUICK_CREDIT = 50_000
"""Nodes that work off so many items are about as quick as the exchange, and so do not set the pace."""
_ENOUGH_IF_CHEAP = 20_000
"""The time of a cheap node counts from so many items on. Before that, it is mostly the fixed cost of small turns."""
_ENOUGH_ON_COLUMNS = 400_000
"""The same for columns. Their turns have a higher fixed cost, and each sender's first rows are divided among all."""
_UNMEASURED_IF_CHEAP = 200_000
"""The credit for a cheap node on rows until then."""
_GROWTH_IF_MEASURED = 1000
"""A speed that was measured on few items is uncertain. So a node gets at most this many per finished item."""
_GROWTH_IF_UNREACHED = 30
"""The same factor, if a later node has got no item yet and may be very slow."""
_YOUNG_SKEW = 2.0
_SKEW = 1.2
"""One shard may get so many times its share of the items without the loads showing it: at first, and later."""
_BUSY_LOAD = 0.8
"""If the loads (busy shares of time) of the nodes after an edge add up to this, those nodes set the pace."""
_YOUNG_SECONDS = 5.0
"""For this long after the start, the measured loads are too low to rely on."""


def credits_by_edge(plan: SpreadPlan, status: Status) -> dict[str, Credit]:
    """Return each sender's credit for every edge between shards. `status` has the sums over all shards."""
    if not plan.exchanged:
        return {}
    speeds = _Speeds(plan, status)
    return {exchange_name(each.edge): speeds.credit_of(each) for each in plan.exchanged}


def has_backlog(plan: SpreadPlan, status: Status, by_edge: Mapping[str, Credit]) -> bool:
    """Return whether the sources have much left to read, and the nodes take it as fast as it can be exchanged."""
    progress = status.progress
    if status.state != "running" or progress is None or progress.total is None:
        return False
    is_paced = any(isinstance(node, Source) and node.pauses for node in plan.graph)
    are_nodes_quick = bool(by_edge) and all(credit.is_ample for credit in by_edge.values())
    return are_nodes_quick and not is_paced and progress.total - progress.done >= BACKLOG_ITEMS


def has_grown(before: Mapping[str, Credit], now: Mapping[str, Credit]) -> bool:
    """Return whether some credit has grown so much that the senders should hear of it at once."""
    return any(now[edge].items > 10 * max(1, credit.items) for edge, credit in before.items())


class _Speeds:
    """Estimates from one Status how many items each node can take."""

    def __init__(self, plan: SpreadPlan, status: Status) -> None:
        self._plan = plan
        self._status = status
        self._sender_counts = _count_sending_shards(plan, status)
        self._outputs: dict[str, list[EdgeStatus]] = {node.name: [] for node in status.nodes}
        for edge in status.edges:
            self._outputs[edge.sender].append(edge)
        # Both are by node, and include all nodes after it. So the loop goes backwards from the sinks.
        self._limits: dict[str, float] = {}
        self._loads: dict[str, float] = {}
        for node in reversed(status.nodes):
            edges = self._outputs[node.name]
            self._loads[node.name] = (node.load or 0.0) + sum(self._loads[edge.receiver] for edge in edges)
            self._limits[node.name] = _item_limit(plan, node, edges, self._limits)

    def credit_of(self, exchange: EdgePlan) -> Credit:
        """Return the credit of each sender on an edge between shards."""
        graph, limits = self._plan.graph, self._limits
        sender, receiver = exchange.edge.source.node.name, exchange.edge.target.node.name
        node, senders = self._status.node(receiver), self._sender_counts[sender]
        incoming = next(edge for edge in self._outputs[sender] if edge.receiver == receiver)
        may_be_busy = _is_young(node) or self._loads[receiver] >= _BUSY_LOAD
        # Whether the nodes after the edge set the pace, so that more items in flight would only wait.
        is_slow = may_be_busy and limits[receiver] < _QUICK_CREDIT
        skew = _YOUNG_SKEW if _is_young(node) else _SKEW
        limit = limits[receiver] / skew if is_slow else limits[receiver]
        total = int(min(max(limit, FEWEST_ITEMS), _MAX_CREDIT))
        read = sum(self._status.node(source.name).items_out.get("out", 0) for source in sources_before(graph, sender))
        credit = Credit(total // senders, is_slow, senders, read_for_each=max(1.0, read / max(1, incoming.sent)))
        if (rule := late_rule_of(graph[receiver])) is None:  # a node with windows of event time has one
            return credit
        if any(_is_unreached(edge, limits[edge.receiver]) for edge in self._outputs[receiver]):
            credit = credit._replace(window_seconds=rule.step)
        if results := self._results_of(node, rule.step, has_input=incoming.queued > 0):
            # Event time limits the senders together, so each may have all that the later nodes can take.
            own_share = _item_limit(self._plan, node, [], {}) / skew / senders
            credit = credit._replace(items=max(credit.items, int(min(total, own_share))), results=results)
        return credit

    def _results_of(self, node: NodeStatus, step: float, *, has_input: bool) -> Results | None:
        """Return the report about a node with windows; None if its results should not limit the source."""
        edges = [edge for edge in self._outputs[node.name] if split_port(edge.source)[1] == "out"]
        limit = min((self._limits[edge.receiver] for edge in edges), default=inf)
        if limit >= _QUICK_CREDIT or not self._can_keep_in_step_with(node):
            return None
        frontier = -inf if node.frontier is None else node.frontier
        return Results(step, frontier, edges[0].sent, limit / _WORK_SECONDS, has_input)

    def _can_keep_in_step_with(self, node: NodeStatus) -> bool:
        """Return whether one source in splits feeds a node, and loses nothing by waiting for the node's frontier."""
        before = nodes_before(self._plan.graph, node.name)
        earlier = [self._status.node(each.name) for each in before]
        source, *others = (each for each in earlier if each.role == "source")
        if others or not are_in_splits(self._plan.parts.get(source.name)) or any(map(late_rule_of, before)):
            return False
        if source.splits and source.splits.counts.get("quiet"):  # it holds the frontier, but other branches want items
            return False
        # Shards must run ahead to share hard work before the node. A young source is busy only with opening its files.
        load = sum(each.load or 0.0 for each in earlier if not (each is source and _is_young(node)))
        return load <= max(self._loads[node.name], _BUSY_LOAD / 2)


def _is_young(node: NodeStatus) -> bool:
    return node.busy_seconds + node.idle_seconds + node.blocked_seconds < _YOUNG_SECONDS


def _item_limit(
    plan: SpreadPlan, node: NodeStatus, output_edges: list[EdgeStatus], later_limits: dict[str, float]
) -> float:
    """Return how many items a node and all nodes after it work off in `_WORK_SECONDS`; 0 if that is not known yet.

    `later_limits` has the same number for each later node, by name.
    """
    items_done = sum(node.items_in.values()) - node.unfinished
    if facts_of(plan.graph[node.name]).is_quick:
        return inf
    limit: float
    enough = _ENOUGH_ON_COLUMNS if node.on_columns else _ENOUGH_IF_CHEAP
    if items_done < enough and is_cheap(plan.graph[node.name]):
        limit = _MAX_CREDIT if node.on_columns else _UNMEASURED_IF_CHEAP
    elif items_done <= 0 or node.seconds_each is None:
        return 0.0
    else:
        limit = min(_WORK_SECONDS / node.seconds_each if node.seconds_each else inf, _GROWTH_IF_MEASURED * items_done)
    for edge in output_edges:
        held = node.held - node.unfinished if split_port(edge.source)[1] == "out" else 0
        limit = min(limit, _limit_through(edge, later_limits[edge.receiver], items_done, held))
    return limit


def _limit_through(edge: EdgeStatus, receiver_limit: float, items_done: int, held: int) -> float:
    """Return how many items a node may take, so that its receiver on `edge` gets at most `receiver_limit`."""
    if edge.sent:  # a node may send more or fewer items than it takes, and none yet for those that it holds
        return receiver_limit * max(items_done - held, min(items_done, edge.sent)) / edge.sent
    return _GROWTH_IF_UNREACHED * items_done if _is_unreached(edge, receiver_limit) else inf


def _is_unreached(edge: EdgeStatus, receiver_limit: float) -> bool:
    """Return whether an edge has yet to bring the first item to a node of unknown speed."""
    _, port = split_port(edge.source)
    return not edge.sent and not receiver_limit and port not in ("error", "late")  # these ports may never be used


def _count_sending_shards(plan: SpreadPlan, status: Status) -> dict[str, int]:
    """Return by node on how many shards it can have items. A source with one split (file, partition) has them on one.

    With the credit divided by all shards, such a source would send single items, which look slow and keep it low.
    """
    input_edges = grouped((each.edge.target.node.name, each) for each in plan.edges)
    counts: dict[str, int] = {}
    for node in status.nodes:
        shards = len(plan.places[node.name])
        edges = input_edges.get(node.name, ())
        if node.splits is not None:
            shards = min(shards, sum(node.splits.counts.values()) or shards)  # 0 if no split is known
        elif edges and all(each.how == "local" for each in edges):  # its items stay on their senders' shards
            shards = min(shards, sum(counts[each.edge.source.node.name] for each in edges))
        counts[node.name] = shards
    return counts
