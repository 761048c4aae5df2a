"""The part of a graph that one shard runs: its nodes, and the two ends of each edge between shards."""

from __future__ import annotations

import re
from copy import copy
from functools import partial

from streamweave_lab.cluster.coordinator.split_progress import reach_of_others
from streamweave_lab.cluster.exchange import Blocks, Outgoing, Receive, Route, Send
from streamweave_lab.cluster.plan.hot_keys import SampledKeys
from streamweave_lab.cluster.plan.spread import SpreadPlan, are_in_splits
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.connector_base.splits.progress import Reach
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.placement import Placement, placed
from streamweave_lab.graph.port import DEFAULT_CAPACITY, Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.upstream import upstream_of
from streamweave_lab.operators.combining.matching.node import JoiningNode
from streamweave_lab.operators.values.exact_time import granularity
from streamweave_lab.operators.windows.late_rule import late_rule_of


def shard_name(graph: str, shard: int) -> str:
    """Return the name under which one shard of a graph runs and saves its state."""
    return f"{graph}.shard-{shard}"


def graph_in(name: str) -> str | None:
    """Return the name of the graph in that of a shard; None if `name` is not one of a shard."""
    match = re.fullmatch(r"(.+)\.shard-\d+", name)
    return match and match[1]


def graph_of_shard(
    plan: SpreadPlan, shard: int, outgoing: Outgoing, blocks: Blocks, *, epoch: int = 1, adapts: bool = True
) -> Graph | None:
    """Return the part of a graph that one shard runs; None if it has nothing to do.

    Unless the run `adapts` to the speed of its nodes, edges between shards fill up to their capacity.
    """
    here = _nodes_on(plan, shard, epoch, outgoing)
    if not here:
        return None
    cuts, ahead = _granularities(plan.graph), _exchanges_ahead(plan)
    has_source = any(isinstance(node, Source) for node in here.values())
    edges: list[Edge] = []
    sends: dict[str, Node] = {}
    receives: dict[str, Node] = {}
    for each in plan.edges:
        edge, source, target = each.edge, each.edge.source.node.name, each.edge.target.node.name
        if each.how == "local":
            if source in here:
                edges.append(edge)
            continue
        name = exchange_name(edge)
        if source in here:
            receivers = sorted(plan.places[target])
            finder = None if each.key is None else SampledKeys(target, each.key, plan.shards, shard)
            route = Route(shard, len(plan.places[source]), edge.capacity or (None if adapts else DEFAULT_CAPACITY))
            if route.capacity is None:
                if has_source:  # other shards send only what this one lets in
                    route = route._replace(later_edges=ahead[target][0], later_hops=ahead[target][1])
                outgoing.adapting.add(name)
                outgoing.later_edges |= route.later_edges
            send = sends[f"{name}.send"] = Send(name, outgoing, receivers, finder, cuts[target], route)
            if each.key is not None and isinstance(join := plan.graph[target], JoiningNode):
                send.find_examples = join._example_finder(edge.target.name)
            if rule := late_rule_of(plan.graph[target]):
                send.measure_lateness(rule, upstream_of(plan.graph, target))
            edges.append(Edge(edge.source, send.in_, edge.capacity))
        if target in here:
            senders = sorted(plan.places[source])
            marks = "shared" if each.marks == "equal" and cuts[target] is None else each.marks  # nothing can be late
            receive = receives[f"{name}.receive"] = Receive(name, blocks, senders, shard, outgoing.run, marks)
            if isinstance(plan.graph[target], JoiningNode):
                receive.join_input = edge.target
            edges.append(Edge(receive.out, edge.target, edge.capacity))
    graph = copy(plan.graph)
    graph.name, graph.continues_counts = shard_name(plan.graph.name, shard), True
    graph.supervise = {name: how for name, how in graph.supervise.items() if name in here}
    graph.cluster_run, graph._whole = outgoing.run, plan.graph
    graph._divided = frozenset(name for name, places in plan.places.items() if len(places) > 1)
    graph.nodes, graph.edges = receives | here | sends, tuple(edges)
    return graph


def exchange_name(edge: Edge) -> str:
    """Return the name of an edge between shards, as the store has it."""
    return f"{edge.source!r}.to.{edge.target!r}"


def _exchanges_ahead(plan: SpreadPlan) -> dict[str, tuple[frozenset[str], int]]:
    """Return for each node the default edges between shards after it, and the most of them that an item passes."""
    ahead = dict.fromkeys(plan.graph.nodes, (frozenset[str](), 0))
    order = {name: place for place, name in enumerate(plan.graph.nodes)}
    for each in sorted(plan.edges, key=lambda each: -order[each.edge.target.node.name]):
        edge = each.edge
        (edges, hops), (known, most) = ahead[edge.target.node.name], ahead[edge.source.node.name]
        if each.how != "local" and edge.capacity is None:
            edges, hops = edges | {exchange_name(edge)}, hops + 1
        ahead[edge.source.node.name] = known | edges, max(most, hops)
    return ahead


def _nodes_on(plan: SpreadPlan, shard: int, epoch: int, outgoing: Outgoing) -> dict[str, Node]:
    nodes: dict[str, Node] = {}
    for name, places in plan.places.items():
        if shard in places:
            node = plan.parts[name][shard] if name in plan.parts else plan.graph[name]
            if isinstance(node, Source) and (after := getattr(plan.graph[name], "_advances_after", None)):
                node._advances_after = after  # `parts` may have made new sources
            nodes[name] = node = placed(node, Placement(shard, places, epoch))
            if isinstance(node, InSplits) and are_in_splits(plan.parts.get(name)):
                node._other_shards = partial(_reach_of_others, outgoing, name, shard, len(places))
    return nodes


def _reach_of_others(outgoing: Outgoing, source: str, shard: int, shards: int) -> Reach:
    return reach_of_others(outgoing.reaches(), source, shard, shards)


def _granularities(graph: Graph) -> dict[str, float | None]:
    """Return for each node how exact the watermarks must be for it and for all nodes after it."""
    found = {node.name: node.window_granularity or None for node in graph}
    order = {name: place for place, name in enumerate(graph.nodes)}
    for edge in sorted(graph.edges, key=lambda edge: -order[edge.target.node.name]):
        sender, receiver = edge.source.node.name, edge.target.node.name
        found[sender] = granularity(found[sender] or 0.0, found[receiver] or 0.0)
    return found


__all__ = ["exchange_name", "graph_in", "graph_of_shard", "shard_name"]
