"""Decide what travels on an edge between shards: whole items, or columns of the fields that the receiver reads."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.event_time.item_watermarks import ItemWatermarks
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import edges_after
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan


class _SendStandIn(Sink[Any], TakesColumns):
    """Takes the place of a Send, so that one ColumnPlan says what those of all shards will."""

    fields: frozenset[str] | str

    def _fields_needed(self) -> frozenset[str] | str:
        return self.fields


def fields_sent(plan: SpreadPlan, exchange: EdgePlan) -> frozenset[str] | str:
    """Return the fields that travel as columns on an edge between shards, or a clause that says why rows do."""
    fields = _fields_wanted(plan, exchange)
    if isinstance(fields, str):
        return fields
    nodes = [copy(node) for node in plan.graph]  # a ColumnPlan changes its sources
    edges = [each.edge for each in plan.edges if each.how == "local"]
    for each in plan.exchanged:
        nodes.append(end := _SendStandIn(exchange_name(each.edge)))
        end.fields = _fields_wanted(plan, each)
        edges.append(Edge(each.edge.source, end.in_))
    has_columns = exchange_name(exchange.edge) in ColumnPlan(nodes, edges, "store").on_columns
    return fields if has_columns else f"{exchange.edge.source.node.name} sends rows"


def carries_watermarks(plan: SpreadPlan, exchange: EdgePlan) -> bool:
    """Return whether each item travels with the watermark before it, as timers need it."""
    # Such an item waits until all senders have reached that watermark, which is certain only if they send the same.
    return exchange.marks == "equal" and exchange.edge.target.node.name in ItemWatermarks(plan.graph).readers


def waits_until_end_of(plan: SpreadPlan, exchange: EdgePlan) -> Tumbling | Sliding | None:
    """Return the windows for whose ends the receiver waits, if it does nothing else with an item that is on time.

    It then makes no difference how early such an item comes. Otherwise return None.
    """
    target = plan.graph[exchange.edge.target.node.name]
    rule: Any = late_rule_of(target)
    if rule is None or len(target.inputs) > 1 or carries_watermarks(plan, exchange):
        return None
    # A refused item leaves at once, and could be late for a later node.
    takers_of_errors = [edge.target.node for edge in plan.graph.edges if repr(edge.source) == f"{target.name}.error"]
    if users_hook(target, ("advanced", "on_batch")) or any(_leads_to_windows(plan, each) for each in takers_of_errors):
        return None
    # Sliding windows without slices put late items and later ones into the same pane, where their order matters.
    return rule.size if target.judges_rows or isinstance(rule.size, Tumbling) else None


def _fields_wanted(plan: SpreadPlan, exchange: EdgePlan) -> frozenset[str] | str:
    """Return what `fields_sent` does, if the sender has columns."""
    target = plan.graph[exchange.edge.target.node.name]
    facts = facts_of(target)
    if facts.functions:
        return f"{target.name} may read any field"
    if facts.sends != "values":
        return f"{target.name} keeps or sends whole items"
    ports = {edge.source.name for edge in plan.graph.edges if edge.source.node.name == target.name}
    if "error" in ports:  # a sender foresees most refusals, but not those that depend on the receiver's state
        return f"{target.name}.error needs whole items"
    # While a sender is idle, the others move the frontier on, so it cannot tell which of its rows will be late.
    is_mixed = exchange.marks == "own" or sum(edge.target.node.name == target.name for edge in plan.graph.edges) > 1
    if "late" in ports and is_mixed:
        return f"{target.name}.late needs whole items of several streams"
    needs_watermarks = _leads_to_windows(plan, target) or carries_watermarks(plan, exchange)
    if needs_watermarks and waits_until_end_of(plan, exchange) is None:
        return f"{target.name} or a later node needs the watermarks between its items"
    return frozenset(name for read in facts.reads for name in read.fields or ())


def _leads_to_windows(plan: SpreadPlan, node: Node) -> bool:
    later = [edge.target.node for edge, _ in edges_after(plan.graph.edges, node.name, None, lambda *_: None)]
    return any(each.window_granularity for each in (node, *later))
