"""Build the graph that one shard runs, from the user's graph and the plan that says which node runs where.

The shard keeps its own nodes. Each edge between shards (an *exchange*) is cut in two: a `Send` node after the sender,
and a `Receive` node before the receiver. A shard that runs both nodes of such an edge gets both halves:

    a >> b    becomes    a >> Send    and    Receive >> b

In the plan, `places` has the shards on which each node runs, and `parts` has each shard's part of a divided source.
"""

from __future__ import annotations

import re
from copy import copy
from functools import partial
from math import inf
from typing import Any, NamedTuple, cast

from streamweave_lab.cluster.exchange import Blocks, Outgoing, Receive, Send, ShardRoute, exchange_name
from streamweave_lab.cluster.exchange.lead import Lead
from streamweave_lab.cluster.plan.columns_between import carries_watermarks, fields_sent, waits_until_end_of
from streamweave_lab.cluster.plan.hot_shards import SamplingShardFinder
from streamweave_lab.cluster.plan.order import order_risks
from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan, are_in_splits
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.connector_base.splits.progress import UNKNOWN, ShardProgress, together
from streamweave_lab.engine.core.event_time.item_watermarks import ItemWatermarks
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.placement import Placement, placed
from streamweave_lab.graph.port import DEFAULT_CAPACITY, Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import edges_after, edges_before, upstream_of
from streamweave_lab.operators.combining.matching.node import MatchingNode
from streamweave_lab.operators.exact_time import granularity
from streamweave_lab.operators.windows.late_rule import late_rule_of

_COLUMNS_CAPACITY = 32 * DEFAULT_CAPACITY
"""Columns pay only in large blocks."""
_HELD_LEAD = 4000
"""The most items that run ahead into each shard of a node which keeps them whole, and so must save them."""


class _Ahead(NamedTuple):
    """The exchanges without a fixed capacity that come after a node. Flow control follows items through them."""

    edges: frozenset[str] = frozenset()
    hops: int = 0
    """The highest number of them that one item passes."""


def shard_name(graph: str, shard: int) -> str:
    """Return the name under which one shard of a graph runs and saves its state."""
    return f"{graph}.shard-{shard}"


def graph_in(name: str) -> str | None:
    """Return the graph's name from a shard's name, such as "g" from "g.shard-2"; None for any other name."""
    match = re.fullmatch(r"(.+)\.shard-\d+", name)
    return match and match[1]


def graph_of_shard(
    plan: SpreadPlan, shard: int, outgoing: Outgoing, blocks: Blocks, *, epoch: int = 1, adapts: bool = True
) -> Graph | None:
    """Return the part of a graph that one shard runs; None if it has nothing to do.

    The Sends write to `outgoing`, and the Receives read from `blocks`. `epoch` rises with each takeover of the shard.
    `adapts` is for exchanges without a capacity: their limit follows the speed of the receivers, or else is a default.
    """
    own_nodes = _nodes_on(plan, shard, epoch, blocks, outgoing)
    if not own_nodes:
        return None
    granularities, ahead = _granularities(plan), _exchanges_ahead(plan)
    risks = order_risks(plan)
    has_source = any(isinstance(node, Source) for node in own_nodes.values())
    edges: list[Edge] = []
    sends: dict[str, Node] = {}
    receives: dict[str, Node] = {}
    for each in plan.edges:
        edge, source, target = each.edge, each.edge.source.node.name, each.edge.target.node.name
        if each.how == "local":  # its items stay on their shard
            if source in own_nodes:
                edges.append(edge)
            continue
        name = exchange_name(edge)
        fields = fields_sent(plan, each)
        if source in own_nodes:
            fixed_capacity = DEFAULT_CAPACITY if isinstance(fields, str) else _COLUMNS_CAPACITY
            default_capacity = None if adapts else fixed_capacity
            route = ShardRoute(shard, senders=len(plan.places[source]), capacity=edge.capacity or default_capacity)
            route = route._replace(has_columns=not isinstance(fields, str))
            # Only a shard with a source can hold items back; others pass on what they get.
            if route.capacity is None and has_source:
                route = route._replace(later_edges=ahead[target].edges, later_hops=ahead[target].hops)
                outgoing.later_edges |= route.later_edges
            if granularities[target] is not None and _is_first(plan, each):
                held_lead = _HELD_LEAD * len(plan.places[target])
                route = route._replace(max_lead=held_lead if _holds_items(plan.graph[target]) else inf)
            send = sends[f"{name}.send"] = _make_send(plan, each, route, outgoing, granularities[target])
            send.fields = fields
            edges.append(Edge(edge.source, send.in_, edge.capacity))
        if target in own_nodes:
            senders = sorted(plan.places[source])
            # The senders' watermarks are their "own", "shared" from upstream, or even "equal" on all shards.
            marks = each.marks
            if marks == "equal" and granularities[target] is None:
                marks = "shared"  # without windows nothing can be late, so no item need wait for a watermark
            receive = receives[f"{name}.receive"] = Receive(name, blocks, senders, shard, outgoing.run, marks)
            receive.fields = fields
            receive.risks = [risk for risk in risks if risk.edge == name]
            if facts_of(plan.graph[target]).matches_keys:
                receive.join_input = edge.target
            edges.append(Edge(receive.out, edge.target, edge.capacity))
    graph = copy(plan.graph)
    graph.name = shard_name(plan.graph.name, shard)
    graph.continues_counts = True  # a shard that resumes does not count its items from 0 again
    graph.supervise = {name: how for name, how in graph.supervise.items() if name in own_nodes}
    graph.cluster_run = outgoing.run
    graph._whole = plan.graph  # the graph of which this one is a part
    # The nodes that run on more than one shard:
    graph._divided = frozenset(name for name, places in plan.places.items() if len(places) > 1)
    graph._tie_warnings = {risk.node: risk.message for risk in risks if risk.edge is None}
    graph.nodes = receives | own_nodes | sends  # senders must come before their receivers
    graph.edges = tuple(edges)
    return graph


def _make_send(
    plan: SpreadPlan, exchange: EdgePlan, route: ShardRoute, outgoing: Outgoing, granularity: float | None
) -> Send:
    edge = exchange.edge
    target = edge.target.node.name
    receivers = sorted(plan.places[target])
    # `shards_of(items)` gives the receiving shard of each item by its key, and samples keys to find frequent ones.
    shards_of = None if exchange.key is None else SamplingShardFinder(target, exchange.key, plan.shards, route.shard)
    send = Send(exchange_name(edge), outgoing, receivers, shards_of, granularity, route)
    send.keeps_times = carries_watermarks(plan, exchange)
    send.reads = facts_of(plan.graph[target]).reads
    if windows := waits_until_end_of(plan, exchange):
        send.use_fast_lane(windows)
    if exchange.key is not None and facts_of(plan.graph[target]).matches_keys:
        # All shards of a join learn the shape of an input from a few example items, even if they get none of it.
        send.find_examples = cast(MatchingNode, plan.graph[target])._example_finder(edge.target.name)
    if rule := late_rule_of(plan.graph[target]):  # says when an item is too late for the receiver, such as a window
        send.measure_lateness(rule, upstream_of(plan.graph, target))
    return send


def _exchanges_ahead(plan: SpreadPlan) -> dict[str, _Ahead]:
    """Return for each node the exchanges after it, working backwards from the sinks."""
    ahead = dict.fromkeys(plan.graph.nodes, _Ahead())
    order = {name: place for place, name in enumerate(plan.graph.nodes)}
    for each in sorted(plan.edges, key=lambda each: -order[each.edge.target.node.name]):
        edge = each.edge
        edges, hops = ahead[edge.target.node.name]
        if each.how != "local" and edge.capacity is None:
            edges, hops = edges | {exchange_name(edge)}, hops + 1
        known = ahead[edge.source.node.name]
        ahead[edge.source.node.name] = _Ahead(known.edges | edges, max(known.hops, hops))
    return ahead


def _nodes_on(plan: SpreadPlan, shard: int, epoch: int, blocks: Blocks, outgoing: Outgoing) -> dict[str, Node]:
    """Return the nodes of a shard, each told where it runs. Of a divided source, the shard gets its own part."""
    nodes: dict[str, Node] = {}
    for name, places in plan.places.items():
        if shard in places:
            node = plan.parts[name][shard] if name in plan.parts else plan.graph[name]
            if isinstance(node, Source) and (after := getattr(plan.graph[name], "_advances_after", None)):
                node._advances_after = after  # set by `advance_when_silent`; a newly made part lacks it
            nodes[name] = node = placed(node, Placement(shard, places, epoch))
            if are_in_splits(plan.parts.get(name)):
                # The source's splits (files, partitions) are divided among shards, which keep in step in event time.
                source = cast("InSplits[Any]", node)
                source._other_shards = partial(_progress_of_other_shards, blocks, name, shard, len(places))
                later = [exchange_name(edge) for edge, _ in edges_after(plan.graph.edges, name, None, lambda *_: None)]
                source._lead_limits = Lead(outgoing, later).limits
    return nodes


def _is_first(plan: SpreadPlan, exchange: EdgePlan) -> bool:
    """Return whether no other edge between shards comes before this one."""
    before = set(map(id, edges_before(plan.graph, exchange.edge.source.node.name)))
    return not any(id(each.edge) in before for each in plan.exchanged)


def _holds_items(node: Node) -> bool:
    facts = facts_of(node)
    return facts.sorts and facts.lineage != "windows"


def _progress_of_other_shards(blocks: Blocks, source: str, shard: int, shards: int) -> ShardProgress:
    return together(blocks.progress.get(other, {}).get(source, UNKNOWN) for other in range(shards) if other != shard)


def _granularities(plan: SpreadPlan) -> dict[str, float | None]:
    """Return each node's *granularity* in seconds; None if there are no windows in or after the node.

    All boundaries of those windows are multiples of it. Only a watermark that crosses such a boundary must keep its
    exact place among the items.
    """
    graph = plan.graph
    by_node = {node.name: node.window_granularity or None for node in graph}
    if all(each.how == "local" or each.marks == "equal" for each in plan.edges):  # items can carry their watermarks
        ways = ItemWatermarks(graph)
        by_node = {node.name: ways.granularity_of(node) or None for node in graph}
    order = {name: place for place, name in enumerate(graph.nodes)}
    for edge in sorted(graph.edges, key=lambda edge: -order[edge.target.node.name]):
        sender, receiver = edge.source.node.name, edge.target.node.name
        # `granularity` returns a step that fits both; there, 0.0 stands for no windows.
        by_node[sender] = granularity(by_node[sender] or 0.0, by_node[receiver] or 0.0)
    return by_node
