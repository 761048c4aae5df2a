"""The decoded state of a whole run, and its layout: how the run was divided among shards.

A shard is a copy of the graph that handles some of the keys. A state fits only the layout that wrote it, so the layout
is stored with it, and a start compares the two to learn whether the state must move. A layout has four kinds of
entries, of which only the first has a value:

    "count": [0, 1]                      a node, and the shards on which it runs
    "read.out -> count.in": []           an edge whose items go from one shard to another
    "count: keys 5f0c… 1": []            a digest of a node's key functions, and the version of its state
    "join: keys by value": []            equal keys of this join are on one shard, whatever their type
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import NamedTuple

from streamweave_lab.cluster.exchange.blocks import ExchangeBlock
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.made_with import MARK, marks_of
from streamweave_lab.graph.code.definitions import fingerprint_of_function
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node

KEYS_BY_VALUE = "{}: keys by value"
"""The layout entry of a join. Earlier releases, which lack it, put 0.1 and Decimal("0.1") on different shards."""
_KEYS_PREFIX = "{}: keys "
"""How the layout entry with the digest of a node's key functions begins."""


class UnreadBlock(NamedTuple):
    """Items that one shard has sent to another on an edge, and that the receiver has not read to their end."""

    edge: str
    sender: int
    receiver: int
    block: ExchangeBlock


@dataclass(frozen=True)
class SavedRun:
    """A consistent state of a whole run. A run on one event loop has the single shard 0."""

    layout: dict[str, list[int]] | None
    """None for a run on one event loop."""
    shards: int
    snapshots: Mapping[int, Mapping[str, NodeSnapshot]]
    """By shard and node, with the hidden nodes at the ends of edges between shards. New nodes may be missing."""
    blocks: Sequence[UnreadBlock] = ()

    def shards_of(self, node: str) -> tuple[int, ...]:
        """Return the shards on which a node ran; none if the run did not have it."""
        if self.layout is None:
            return (0,) if node in self.snapshots.get(0, ()) else ()
        return tuple(self.layout.get(node, ()))

    def snapshots_of(self, node: str) -> dict[int, NodeSnapshot]:
        """Return the snapshots of a node by shard. A shard that never committed has none."""
        return {shard: by_node[node] for shard, by_node in sorted(self.snapshots.items()) if node in by_node}

    def has_other_key_function(self, node: Node) -> bool:
        """Return whether a node on several shards may give the same item another key now."""
        if len(self.shards_of(node.name)) <= 1 or not has_keys(node):
            return False
        prefix = _KEYS_PREFIX.format(node.name)
        entries = [entry for entry in self.layout or () if entry.startswith(prefix)]
        if entries:
            return not entries[0].startswith(_describe_key_functions(node))
        # Layouts of earlier releases lack the digest. But the `marks` of each snapshot describe, under the key MARK,
        # the arguments that its node was made with. `marks_of` describes the present ones.
        arguments = marks_of(node).get(MARK)
        return any(snapshot.marks.get(MARK) != arguments for snapshot in self.snapshots_of(node.name).values())


def layout_of(plan: SpreadPlan) -> dict[str, list[int]]:
    """Return the layout of a run that follows `plan`."""
    layout = {name: sorted(shards) for name, shards in plan.places.items()}  # the shards of each node
    layout |= {repr(exchanged.edge): [] for exchanged in plan.exchanged}  # the edges between shards
    divided_nodes = [node for node in plan.graph if len(plan.places[node.name]) > 1]
    layout |= {KEYS_BY_VALUE.format(node.name): [] for node in divided_nodes if facts_of(node).matches_keys}
    for node in divided_nodes:
        if has_keys(node):
            layout[f"{_describe_key_functions(node)} {node.state_version}"] = []
    for node in plan.graph:  # with other aggregates, the state of all shards is converted together
        if names := [*(getattr(facts_of(node).aggregates, "parts", None) or ())]:
            layout[f"{node.name}: aggregates {sha256(ascii(names).encode()).hexdigest()[:16]}"] = []
    return layout


def has_keys(node: Node) -> bool:
    """Return whether a node keeps its state by the keys of its items: each input has a key function."""
    return bool(node.inputs) and all(node.key_for(port) for port in node.inputs)


def _describe_key_functions(node: Node) -> str:
    """Return the layout entry for a node's key functions, without the version: "count: keys 5f0c…"."""
    fingerprints = [fingerprint_of_function(node.key_for(port)) for port in node.inputs]
    return _KEYS_PREFIX.format(node.name) + sha256(repr(fingerprints).encode()).hexdigest()[:16]
