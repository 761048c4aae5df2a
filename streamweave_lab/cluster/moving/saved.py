"""SavedRun: a consistent state of a whole run, and where its nodes and edges were."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256

from streamweave_lab.cluster.exchange.blocks import Block
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.made_with import MARK, marks_of
from streamweave_lab.graph.code.definitions import mark_of_function
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.matching.node import JoiningNode

BY_VALUE = "{}: keys by value"
"""In a layout: all keys that match are on one shard of this join. Earlier releases parted 0.1 and Decimal("0.1")."""
_KEYED = "{}: keys "
"""In a layout, with a digest and a version: what has decided on which shard each key of this node is."""


@dataclass(frozen=True)
class SavedRun:
    """A consistent state of a whole run. A run on one loop has the single shard 0."""

    layout: dict[str, list[int]] | None
    """The result of `layout_of`; None for one loop."""
    shards: int
    snapshots: Mapping[int, Mapping[str, NodeSnapshot]]
    """By shard and node, with the ends of the edges between shards. Nodes that begin without state are left out."""
    blocks: Sequence[tuple[str, int, int, Block]] = ()
    """Those that are not read to their end, each with its edge, its sender and its receiver."""

    def places(self, node: str) -> tuple[int, ...]:
        """Return the shards on which a node ran; none if the run did not have it."""
        if self.layout is None:
            return (0,) if node in self.snapshots.get(0, ()) else ()
        return tuple(self.layout.get(node, ()))

    def has_other_key_function(self, node: Node) -> bool:
        """Return whether a node on several shards may give the same item another key now."""
        if len(self.places(node.name)) < 2 or not has_keys(node):
            return False
        if noted := [note for note in self.layout or () if note.startswith(_KEYED.format(node.name))]:
            return not noted[0].startswith(_keying_of(node))
        marks = marks_of(node).get(MARK)  # the layouts of earlier releases have no such note
        return any(part.marks.get(MARK) != marks for part in self.parts(node.name).values())

    def parts(self, node: str) -> dict[int, NodeSnapshot]:
        """Return the snapshots of a node by shard. A shard that never committed has none."""
        return {shard: each[node] for shard, each in sorted(self.snapshots.items()) if node in each}


def layout_of(plan: SpreadPlan) -> dict[str, list[int]]:
    """Return the shards of each node, and the edges between shards. State fits only the layout that wrote it."""
    edges: dict[str, list[int]] = {repr(each.edge): [] for each in plan.exchanged}
    joins = [node.name for node in plan.graph if isinstance(node, JoiningNode) and len(plan.places[node.name]) > 1]
    notes: dict[str, list[int]] = {BY_VALUE.format(name): [] for name in joins}
    notes |= {
        f"{_keying_of(node)} {node.state_version}": []
        for node in plan.graph
        if has_keys(node) and len(plan.places[node.name]) > 1
    }
    return {name: sorted(places) for name, places in plan.places.items()} | edges | notes


def has_keys(node: Node) -> bool:
    """Return whether a node keeps its state by the keys of its items."""
    return bool(node.inputs) and all(map(node.key_for, node.inputs))


def _keying_of(node: Node) -> str:
    marks = [mark_of_function(node.key_for(port)) for port in node.inputs]
    return _KEYED.format(node.name) + sha256(repr(marks).encode()).hexdigest()[:16]
