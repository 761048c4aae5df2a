"""Decide whether sources may leave out the cuts that make no item late.

A source cuts its batch wherever the watermark passes a step of some node, so rows that are seconds apart travel alone.
But a Merge, a join, a session or a tumbling window gives the same results if it takes many steps at once. It needs the
exact watermark only before an item that is behind it. In a graph of such nodes, sources cut only there.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import cast

from streamweave_lab.engine.core.event_time.item_watermarks import needs_each_watermark
from streamweave_lab.engine.core.event_time.watermarks import gets_times_as_stamped
from streamweave_lab.graph.facts import HOOKS_WITHOUT_ITEMS, facts_of, overridden_hooks
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.graph.walks import edges_from_origins
from streamweave_lab.operators.combining.holding import HoldingNode
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.operators.windows.sizes import Session


def may_spare_cuts(graph: Graph, needing: Collection[str]) -> bool:
    """Return whether only late items need cuts. `needing` are the nodes for which the sources cut."""
    if not needing or graph._whole is not None or any(map(needs_each_watermark, graph)):
        return False
    senders = [graph[edge.source.node.name] for edge in edges_from_origins(graph, *needing)]
    # Any other node could make an item late that was on time at its source.
    holders = [node for node in senders if not node.keeps_times and not isinstance(node, TimeOrigin)]
    return all(map(_can_leap, (*holders, *(graph[name] for name in needing)))) and not _do_branches_meet(graph)


def sorting_by_row(graph: Graph) -> set[str]:
    """Return the Merges that need not even those cuts, because each row can tell them whether it is late."""
    sorting = [node for node in graph if facts_of(node).sorts_columns]
    # For a later window, a late item must keep its place among the watermarks.
    onward = [edge.source for edge in graph.edges if not isinstance(edge.target.node, Sink)]
    pass_late_on = {port.node.name for port in onward if port.name == "late"}
    return {node.name for node in sorting if gets_times_as_stamped(node, graph, graph.nodes)} - pass_late_on


def holds_columns(node: Node) -> bool:
    """Return whether a node is a Merge, a Rolling or a join in which batches of columns can wait for the frontier."""
    return _is_merge_or_join(node) and isinstance(node, TakesColumns)


def _can_leap(node: Node) -> bool:
    """Return whether a node may take many steps at once."""
    if not overridden_hooks(node) <= HOOKS_WITHOUT_ITEMS:
        return False
    if _is_merge_or_join(node):  # whole batches then wait for one watermark, which a small hold cannot take
        return not facts_of(node).changes and cast(HoldingNode, node)._hold >= HoldingNode._hold
    rule = late_rule_of(node)
    return node.judges_rows or (rule is not None and isinstance(rule.size, Session) and not rule.allowed_lateness)


def _is_merge_or_join(node: Node) -> bool:
    facts = facts_of(node)
    return facts.sorts_columns or facts.matches_keys


def _do_branches_meet(graph: Graph) -> bool:
    """Return whether branches of one stream meet at a node that goes by arrival. Cuts keep them nearly in order."""
    places = {node.name: place for place, node in enumerate(graph)}
    sources: dict[str, set[str]] = defaultdict(set)
    linked: set[tuple[str, str]] = set()
    for edge in sorted(graph.edges, key=lambda edge: places[edge.source.node.name]):
        if edge.source.name in ("late", "error"):
            continue
        sender, receiver = edge.source.node, edge.target.node
        arriving = sources[sender.name] or {sender.name}
        goes_by_time = _is_merge_or_join(receiver) and receiver.window_granularity
        # The results of a join are not in the order of time anyway.
        is_outer_join = facts_of(sender).matches_keys and (sender.name, receiver.name) in linked
        if arriving & sources[receiver.name] and not (goes_by_time or is_outer_join):
            return True
        linked.add((sender.name, receiver.name))
        sources[receiver.name] |= arriving
    return False
