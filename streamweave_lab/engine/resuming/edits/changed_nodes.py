"""Compare the nodes of a graph with those of a saved state: whether a resume needs `allow_changed`, and what it loses.

The option protects from a part that looks like the whole. So it is needed for a new node to which the earlier items
would have mattered, and for a removed node whose state is discarded. A new node is judged by its facts, and a removed
one by its snapshots. This holds for one event loop and for workers, on which a node has a snapshot for each shard.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from types import MappingProxyType
from typing import Any, NamedTuple

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import UNSAVED
from streamweave_lab.engine.core.snapshots.carried import (
    HELD,
    KEEPS,
    discarded_with,
    remembers,
    saved_losses,
    with_losses,
)
from streamweave_lab.engine.core.snapshots.marks.views import why_views_lack_rows
from streamweave_lab.engine.resuming.edits.edited_sinks import rows_replaced_by
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.store import EncodedState
from streamweave_lab.status.losses import Loss


class NodeChanges(NamedTuple):
    """How the nodes of a graph differ from those of a state."""

    described: list[str]
    needs_option: bool
    losses: list[Loss]
    """The earlier losses of the removed nodes, and their discarded state."""
    removed: Mapping[str, Mapping[str, Any]] = MappingProxyType({})
    """The marks of each removed node, which have the items that wait for it."""
    refusal: str = ""
    """Why not even the option allows the changes, and the remedy."""

    def check(self, subject: str, *, allow_changed: bool) -> None:
        """Raise StateError if the changes need the option and lack it. `subject` is what the state is called."""
        if self.refusal:
            raise StateError(f"{subject} does not fit the graph: {self.refusal}")
        if self.needs_option and not allow_changed:
            raise StateError(
                f"{subject} does not fit the graph: {'; '.join(self.described)}; "
                f"pass allow_changed=True to start new nodes without state and drop the state of removed ones"
            )


def compare_nodes(state: WholeState, graph: Graph) -> NodeChanges:
    """Return how the nodes of `graph` differ from those of `state`."""
    saved = state.head.nodes
    remembering = {name for name in graph.nodes.keys() - saved if remembers(graph[name])}
    needs_option = bool(remembering and remembering - _behind_side_ports(graph))
    losses: list[Loss] = []
    removed = {}
    replacing: dict[str, None] = {}
    for name in (name for name in saved if name not in graph.nodes):
        for whole in (_readable(part.nodes[name]) for part in state.parts.values() if name in part.nodes):
            marks = whole["marks"]
            removed[name] = marks
            losses += [*saved_losses(name, marks), *discarded_with(name, marks)]
            for new in graph.nodes.keys() - saved:
                if replaced := rows_replaced_by(graph[new], marks, whole["state"]):
                    losses += replaced
                    replacing[f'{new} would replace the rows of {name}, unless it gets mode="append"'] = None
            has_state = whole["state"] is not None and marks.get(KEEPS) != "nothing"
            is_source = whole["position"] is not None
            needs_option |= bool(marks.get(HELD)) or has_state or is_source or UNSAVED in marks
    described = [*describe_node_changes(saved, graph), *replacing]
    return NodeChanges(described, needs_option, losses, removed, why_views_lack_rows(graph, saved))


def describe_node_changes(saved_nodes: Collection[str], graph: Graph) -> list[str]:
    """Describe how the nodes of `graph` differ from the saved ones, as in ["new: a, b", "gone: c"]."""
    added = [name for name in graph.nodes if name not in saved_nodes]
    removed = [name for name in saved_nodes if name not in graph.nodes]
    return [f"{title}: {', '.join(names)}" for title, names in (("new", added), ("gone", removed)) if names]


def bequeathed(losses: Iterable[Loss], snapshots: Mapping[str, NodeSnapshot], graph: Graph) -> dict[str, NodeSnapshot]:
    """Return `snapshots`, of which the first in the graph also carries these losses of removed nodes."""
    heir = next((name for name in graph.nodes if name in snapshots), None)
    if heir is None:  # no results continue
        return dict(snapshots)
    return {**snapshots, heir: replace(snapshots[heir], marks=with_losses(snapshots[heir].marks, losses))}


def _behind_side_ports(graph: Graph) -> set[str]:
    """Return the nodes that get only refused or late items. Those that no node took earlier are among the losses."""
    behind: set[str] = set()
    for name in graph.nodes:  # senders come first
        ports = [edge.source for edge in graph.edges if edge.target.node.name == name]
        if ports and all(port.name in ("error", "late") or port.node.name in behind for port in ports):
            behind.add(name)
    return behind


def _readable(stored: EncodedState) -> Any:
    """Return the stored snapshot of a removed node, or a stand-in that counts as discarded results."""
    try:
        return stored.value()
    except StateError:  # it is pickled, or its classes are gone too
        return {"state": stored, "marks": {KEEPS: "results"}, "position": None}
