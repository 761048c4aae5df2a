"""Say where the nodes, edges and keys of the run that continues a saved state will be.

On workers, a graph runs as several shards, which are copies that each handle some of the keys, and a `SpreadPlan` says
what runs where. `NextRun` gives the same answers for a run on one event loop, which has no plan, by treating it as the
single shard 0. So the code that moves state needs no case for each.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.cluster.plan.keys import ShardFinder
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.moving.saved import has_keys, layout_of
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED, Answers
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.operators.combining.matching.keys import comparable
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.status.shards.combined import RECEIVE


class NextRun:
    """A graph on the shards of a plan; without a plan, on one loop."""

    def __init__(self, graph: Graph, plan: SpreadPlan | None, answers: Answers = NOT_ASKED) -> None:
        self.answers = answers
        """By source: why it cannot send its items since the saved state again, if it was asked."""
        self.graph = graph
        self.plan = plan
        self.shards = 1 if plan is None else plan.shards
        self.layout = None if plan is None else layout_of(plan)
        """The shards of each node. Each edge between shards has an entry too, by its `repr`. None for one loop."""

    def shards_of(self, node: str) -> tuple[int, ...]:
        """Return the shards on which a node runs."""
        return (0,) if self.layout is None else tuple(self.layout[node])

    def is_exchanged(self, edge: Edge) -> bool:
        """Return whether the items of an edge go from one shard to another."""
        return self.layout is not None and repr(edge) in self.layout

    def channel(self, edge: Edge) -> str:
        """Return the name by which the target node knows an edge: "source.port -> target.port".

        Between shards, the target gets the items from a hidden receiving node, which takes the place of the source.
        """
        if self.is_exchanged(edge):
            return f"{exchange_name(edge)}{RECEIVE}.out -> {edge.target!r}"
        return repr(edge)

    def item_key(self, edge: Edge) -> Callable[[Any], Any] | None:
        """Return the key function that divides the items of an edge among the shards of its target, if one does."""
        if self.plan is None or len(self.shards_of(edge.target.node.name)) == 1:
            return None
        if self.is_exchanged(edge):
            return next(each.key for each in self.plan.exchanged if repr(each.edge) == repr(edge))
        if edge.source.name == "error":  # it carries failures, to which the key of the items does not apply
            return None
        return self.plan.divided.get(edge.source.node.name)  # the key by which the sender's items are divided already

    def deal(self, node: Node) -> Deal:
        """Return the rule that divides the state of a node among its shards.

        For a node with keys, the rule maps a key to its shard. For a node that only holds items, it maps an item,
        and for a DeadLetters a Failure.
        """
        shards = self.shards_of(node.name)
        if facts_of(node).keeps == "failures":
            return Deal(shards, lambda failure: self._shard_for(failure, shards))
        key_of: Callable[[Any], Any] | None = None
        if has_keys(node):
            key_of = _itself
        elif self.plan is not None:
            key_of = self.plan.divided.get(node.name)  # the key by which the node's items are divided, if any
        if key_of is None or len(shards) == 1:
            return Deal(shards, lambda _: shards[0])
        if facts_of(node).matches_keys:
            key_of = comparable  # equal keys of different types must meet on one shard
        find_shards = ShardFinder(key_of, self.shards).shards_of
        return Deal(shards, lambda value: find_shards([value])[0])

    def homes(self, node: str, port: str, item: Any) -> tuple[int, ...]:
        """Return the shards on which an input of a node may get an item."""
        edges = (edge for edge in self.graph.edges if (edge.target.node.name, edge.target.name) == (node, port))
        if key_of := next(filter(None, map(self.item_key, edges)), None):
            return tuple(ShardFinder(key_of, self.shards).shards_of([item]))
        return self.shards_of(node)

    def _shard_for(self, failure: Failure[Any], shards: tuple[int, ...]) -> int:
        """Return one of `shards` on which the node that has refused an item could get it again; else the first."""
        ports = self.graph[failure.node].inputs if failure.node in self.graph.nodes else ()
        homes = [shard for port in ports for shard in self.homes(failure.node, port, failure.item)]
        return next((shard for shard in homes if shard in shards), shards[0])


def _itself(key: Any) -> Any:
    return key
