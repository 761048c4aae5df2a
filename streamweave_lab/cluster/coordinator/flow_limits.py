"""Compute the credit of each edge between shards: how many items a sender may safely have in flight on it.

A shard is a copy of the graph that handles some of the keys. The coordinator calls `credits_by_edge` regularly, and
sends the result to all shards. The credit is the number of items that the nodes after the edge work off in
`_WORK_SECONDS`, judged by their measured speed, divided among the senders. A sender also finds its limit by itself, but
only from the commits of checkpoints, and needs seconds to get from a few items to thousands.

A *cheap* node is known to need only microseconds for an item, so it gets many before it has been measured.
"""

from __future__ import annotations

from math import inf

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.cluster.exchange.flow import FEWEST_ITEMS, Credit
from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan
from streamweave_lab.engine.core.admission import is_cheap
from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.status.document import EdgeStatus, NodeStatus, Status

_WORK_SECONDS = 1.5
_MAX_CREDIT = 4_000_000
_QUICK_CREDIT = 50_000
"""Nodes that work off so many items are about as quick as the exchange, and so do not set the pace."""
_ENOUGH_IF_CHEAP = 20_000
"""The time of a cheap node counts from so many items on. Before that, it is mostly the fixed cost of small turns."""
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
    output_edges: dict[str, list[EdgeStatus]] = {}
    for edge in status.edges:
        output_edges.setdefault(edge.sender, []).append(edge)
    # Both are by node, and include all nodes after it. So the loop goes backwards from the sinks.
    item_limits: dict[str, float] = {}
    loads: dict[str, float] = {}
    for node in reversed(status.nodes):
        edges = output_edges.get(node.name, [])
        loads[node.name] = (node.load or 0.0) + sum(loads[edge.receiver] for edge in edges)
        item_limits[node.name] = _item_limit(plan, node, edges, item_limits)
    sender_counts = _count_sending_shards(plan, status)
    credit_by_edge = {}
    for each in plan.exchanged:  # the edges between shards
        sender, receiver = each.edge.source.node.name, each.edge.target.node.name
        node = status.node(receiver)
        is_young = node.busy_seconds + node.idle_seconds + node.blocked_seconds < _YOUNG_SECONDS
        may_be_busy = is_young or loads[receiver] >= _BUSY_LOAD
        # Whether the nodes after the edge set the pace, so that more items in flight would only wait.
        is_slow = may_be_busy and item_limits[receiver] < _QUICK_CREDIT
        skew = _YOUNG_SKEW if is_young else _SKEW
        limit = item_limits[receiver] / skew if is_slow else item_limits[receiver]
        total = int(min(max(limit, FEWEST_ITEMS), _MAX_CREDIT))
        credit = Credit(total // sender_counts[sender], is_slow, sender_counts[sender])
        rule = late_rule_of(plan.graph[receiver])  # a node with windows of event time has one
        if rule and any(_is_unreached(edge, item_limits[edge.receiver]) for edge in output_edges.get(receiver, ())):
            credit = credit._replace(window_seconds=rule.step)
        credit_by_edge[exchange_name(each.edge)] = credit
    return credit_by_edge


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
    if items_done < _ENOUGH_IF_CHEAP and is_cheap(plan.graph[node.name]):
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
    input_edges: dict[str, list[EdgePlan]] = {}
    for each in plan.edges:
        input_edges.setdefault(each.edge.target.node.name, []).append(each)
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
