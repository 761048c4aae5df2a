"""NextRun: where the nodes and edges of the run that continues a saved one will be."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from streamweave_lab.cluster.moving.saved import has_keys, layout_of
from streamweave_lab.cluster.plan.keys import shard_finder
from streamweave_lab.cluster.plan.shard_graph import exchange_name
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.operators.combining.matching.keys import comparable
from streamweave_lab.operators.combining.matching.node import JoiningNode
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.status.shards.combined import RECEIVE


class NextRun:
    """A graph on the shards of a plan; without a plan, on one loop."""

    def __init__(self, graph: Graph, plan: SpreadPlan | None) -> None:
        self.graph, self.plan = graph, plan
        self.shards = 1 if plan is None else plan.shards
        self.layout = None if plan is None else layout_of(plan)

    def places(self, node: str) -> tuple[int, ...]:
        """Return the shards on which a node runs."""
        return (0,) if self.layout is None else tuple(self.layout[node])

    def is_exchanged(self, edge: Edge) -> bool:
        """Return whether the items of an edge go from one shard to another."""
        return self.layout is not None and repr(edge) in self.layout

    def channel(self, edge: Edge) -> str:
        """Return the name under which the target of an edge knows it."""
        return f"{exchange_name(edge)}{RECEIVE}.out -> {edge.target!r}" if self.is_exchanged(edge) else repr(edge)

    def item_key(self, edge: Edge) -> Callable[[Any], Any] | None:
        """Return the key by which the items of an edge are divided among the shards of its target, if they are."""
        if self.plan is None or len(self.places(edge.target.node.name)) == 1:
            return None
        if self.is_exchanged(edge):
            return next(each.key for each in self.plan.exchanged if repr(each.edge) == repr(edge))
        return None if edge.source.name == "error" else self.plan.divided.get(edge.source.node.name)

    def deal(self, node: Node) -> Deal:
        """Return how to divide the state of a node: by its keys, or for a node without keys by the items it holds."""
        places = self.places(node.name)
        divided = None if self.plan is None else self.plan.divided.get(node.name)
        key = _itself if has_keys(node) else divided
        if key is None or len(places) == 1:
            return Deal(places, lambda _: places[0])
        shards_of = shard_finder(comparable if isinstance(node, JoiningNode) else key, self.shards)
        return Deal(places, lambda each: shards_of([each])[0])


def _itself(key: Any) -> Any:
    return key
