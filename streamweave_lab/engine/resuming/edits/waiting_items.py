"""Fit the items that a failed run has kept to the graph that resumes, which is usually a corrected one."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import replace
from graphlib import TopologicalSorter
from math import inf
from typing import Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.code_marks import CODE
from streamweave_lab.engine.core.snapshots.unread import FAILED, OWN_INPUT, UNREAD, is_batch_entry, items_in
from streamweave_lab.engine.resuming.edits.next_edges import next_edges, node_of, ports_of
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.showing import how_many, some_of
from streamweave_lab.status.losses import Loss


def with_waiting_moved(
    snapshots: Mapping[str, NodeSnapshot],
    removed: Mapping[str, Mapping[str, Any]],
    graph: Graph,
    *,
    allow_changed: bool,
) -> tuple[dict[str, NodeSnapshot], list[Loss]]:
    """Move the items that wait on edges which `graph` lacks to those that have taken their place.

    `removed` has the marks of the saved nodes that it lacks. Return the snapshots, and the items that no edge takes.
    Raises: StateError if there are such items, unless `allow_changed`.
    """
    saved = [*(each.marks for each in snapshots.values()), *removed.values()]
    old_edges = [edge for marks in saved for edge in marks.get("inputs", ())]
    present = {OWN_INPUT, *map(repr, graph.edges)}
    moved = {name: _with_waiting_on(present, each) for name, each in snapshots.items()}
    discarded = [
        Loss(name, "discarded", items)
        for name, marks in removed.items()
        if (items := items_in(marks.get(UNREAD, {}).get(OWN_INPUT, ())))
    ]
    waiting = {edge: entries for marks in saved for edge, entries in marks.get(UNREAD, {}).items()}
    senders = {node_of(ports_of(edge)[1]): set[str]() for edge in old_edges}
    for edge_name in old_edges:
        source, target = ports_of(edge_name)
        senders[node_of(target)].add(node_of(source))
    order = list(TopologicalSorter(senders).static_order())
    # Items that have come further must end up in front, so they are moved last.
    for old in sorted(waiting.keys() - present, key=lambda edge: order.index(node_of(ports_of(edge)[1]))):
        if not (items := items_in(waiting[old])):
            continue
        new_edges = next_edges(old, old_edges, graph)
        if not new_edges and not allow_changed:
            raise StateError(
                f"the failed run has kept {how_many(items, 'item')} on {old}, but the graph has no such edge any more; "
                f"draw that branch again, or pass allow_changed=True to drop them"
            )
        discarded += [] if new_edges else [Loss(old, "discarded", items)]
        for edge in new_edges:
            has_same_sender = repr(edge.source) == ports_of(old)[0]  # the watermarks are promises of that port
            _put_in_front(moved, edge, [entry for entry in waiting[old] if has_same_sender or is_batch_entry(entry)])
    return moved, discarded


def _with_waiting_on(edges: Container[str], snapshot: NodeSnapshot) -> NodeSnapshot:
    if UNREAD not in snapshot.marks:
        return snapshot
    unread = {edge: entries for edge, entries in snapshot.marks[UNREAD].items() if edge in edges}
    return replace(snapshot, marks=snapshot.marks | {UNREAD: unread})


def _put_in_front(snapshots: dict[str, NodeSnapshot], edge: Edge, entries: list[Any]) -> None:
    """Put these entries first on an edge. A new node gets a snapshot that has only them."""
    node = edge.target.node
    marks: dict[str, Any] = {"frontier": -inf, "promised": -inf, "idle": False, "inputs": {}}
    snapshot = snapshots.get(node.name) or NodeSnapshot(node.state_version, None, marks)
    unread = snapshot.marks.get(UNREAD, {})
    unread = {**unread, repr(edge): [*entries, *unread.get(repr(edge), ())]}
    snapshots[node.name] = replace(snapshot, marks=snapshot.marks | {UNREAD: unread})


def correction_before_failure(graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> tuple[str, Mapping[str, Any]]:
    """Return a clause if a correction cannot reach the failed item, and else "". Also return the mark of the failure.

    That is so if the nodes before the failed one have changed, or the line of a source can only have been corrected in
    its input, and nothing has changed that would let the failed node take the item as it is.
    """
    name = next((name for name, each in snapshots.items() if FAILED in each.marks), None)
    if name is None:
        return "", {}
    marks, today = snapshots[name].marks, Definitions(graph).fingerprints()
    is_corrected = today[name] != marks[CODE] or name in graph.supervise
    for edge in graph.edges:
        is_new_input = edge.target.node.name == name and repr(edge) not in marks["inputs"]
        is_corrected |= is_new_input or (edge.source.node.name, edge.source.name) == (name, "error")
    if is_corrected:
        return "", marks[FAILED]
    if not graph[name].inputs and UNREAD not in marks:
        return f"{name} could not read a line, which may have been corrected", marks[FAILED]
    passed = marks[FAILED]["passed"]
    corrected = [node.name for node in nodes_before(graph, name) if today[node.name] != passed.get(node.name)]
    why = f"the item that failed in {name} has not passed the new code of {some_of(corrected)}"
    return why if corrected else "", marks[FAILED]
