"""Make the state from which a graph continues on other shards, or in another version."""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.cluster.moving.marks import merged_marks, with_counts_renamed, without_inputs
from streamweave_lab.cluster.moving.next_run import NextRun
from streamweave_lab.cluster.moving.node_state import dealt_snapshots, refuse_indivisible, stays
from streamweave_lab.cluster.moving.saved import SavedRun
from streamweave_lab.cluster.moving.unread import Unread, unread_of
from streamweave_lab.cluster.plan.shard_graph import exchange_name
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import UNREAD
from streamweave_lab.engine.core.snapshots.kept_counts import summed_counts
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.status.shards.combined import RECEIVE, SEND

_Snapshots = dict[int, dict[str, NodeSnapshot]]


def moved(saved: SavedRun, graph: Graph, plan: SpreadPlan | None) -> SavedRun:
    """Return the state from which `graph` continues on the shards of `plan`; without a plan, on one loop.

    This changes nothing, also not `saved`. New nodes are left out, and so may be the ends of edges between shards.
    Removed nodes are dropped. A snapshot that need not change is the same object as before.

    Unread blocks stay where their edge stays. Otherwise their items become a part of the next node's snapshot.

    Raises: StateError if some nodes cannot move, or a migration fails; UnsettledError if unread items cannot move.
    """
    to = NextRun(graph, plan)
    known = [node for node in graph if saved.parts(node.name)]
    moving = {node.name for node in known if not stays(node, saved, to)}
    refuse_indivisible([node for node in known if node.name in moving], saved, to)
    kept = [edge for edge in graph.edges if _is_kept(edge, saved, to, moving)]
    unread = unread_of(saved, to, {repr(edge) for edge in kept})

    snapshots: _Snapshots = {shard: {} for node in graph for shard in to.places(node.name)}
    for node in known:
        parts = dealt_snapshots(node, saved, to) if node.name in moving else saved.parts(node.name)
        for shard, part in parts.items():
            snapshots[shard][node.name] = part
    exchanges = {exchange_name(edge) for edge in kept if to.is_exchanged(edge)}
    for end in (name + ending for name in exchanges for ending in (SEND, RECEIVE)):
        for shard, part in saved.parts(end).items():
            snapshots[shard][end] = part
    _connect_anew(snapshots, to, kept, unread)
    blocks = [each for each in saved.blocks if each[0] in exchanges]
    return SavedRun(to.layout, to.shards, {shard: each for shard, each in sorted(snapshots.items()) if each}, blocks)


def _is_kept(edge: Edge, saved: SavedRun, to: NextRun, moving: set[str]) -> bool:
    """Return whether an edge is as it was, with both its nodes where they were."""
    ends = edge.source.node.name, edge.target.node.name
    if any(name in moving or saved.places(name) != to.places(name) for name in ends):
        return False
    was_exchanged = repr(edge) in (saved.layout or ())
    if was_exchanged or to.is_exchanged(edge):
        return was_exchanged and to.is_exchanged(edge)
    return any(repr(edge) in part.marks["inputs"] for part in saved.parts(ends[1]).values())


def _connect_anew(snapshots: _Snapshots, to: NextRun, kept: list[Edge], unread: Unread) -> None:
    """Let the other edges begin like edges that were just drawn: their senders repeat what they have promised."""
    for node in to.graph:
        edges = [edge for edge in to.graph.edges if edge.target.node.name == node.name]
        staying = {to.channel(edge) for edge in edges if any(edge is each for each in kept)}
        for shard in to.places(node.name):
            coming = unread.get((node.name, shard), {})
            if (part := snapshots[shard].get(node.name)) is None and not coming:
                continue
            part = part or _without_state(node)
            marks = without_inputs(part.marks, staying, coming.keys())
            marks = with_counts_renamed(marks, {repr(edge): to.channel(edge) for edge in edges})
            for channel, entries in coming.items():
                waiting = marks.get(UNREAD, {})
                marks = marks | {UNREAD: waiting | {channel: [*waiting.get(channel, ()), *entries]}}
            snapshots[shard][node.name] = part if marks == part.marks else replace(part, marks=marks)
    for edge in to.graph.edges if to.plan else ():
        if not any(edge is each for each in kept):
            _count_on(snapshots, to, edge)
            if to.is_exchanged(edge):
                _begin_send(snapshots, to, edge)


def _count_on(snapshots: _Snapshots, to: NextRun, edge: Edge) -> None:
    """Have a new edge begin at the count of its sender, or all earlier items would seem to be still on their way."""
    sender, node = edge.source.node.name, edge.target.node
    counts = [each[sender].marks.get("counts", {}) for each in snapshots.values() if sender in each]
    sent = sum(each.get("out", {}).get(edge.source.name, 0) for each in counts)
    if (missing := sent - _items_for(snapshots, to, edge)) > 0:
        first = snapshots[to.places(node.name)[0]]
        part = first.get(node.name) or _without_state(node)
        counted = summed_counts([part.marks.get("counts", {}), {"edges": {to.channel(edge): missing}}])
        first[node.name] = replace(part, marks=part.marks | {"counts": counted})


def _items_for(snapshots: _Snapshots, to: NextRun, edge: Edge) -> int:
    """Return how many items the target of an edge has got on it, or will get from its snapshot."""
    channel, items = to.channel(edge), 0
    for each in snapshots.values():
        if (target := each.get(edge.target.node.name)) is not None:
            items += target.marks.get("counts", {}).get("edges", {}).get(channel, 0)
            items += sum(len(entry[0]) for entry in target.marks.get(UNREAD, {}).get(channel, ()) if entry[1:])
    return items


def _without_state(node: Node) -> NodeSnapshot:
    return NodeSnapshot(node.state_version, None, merged_marks([], 1), None, node.pickled_state)


def _begin_send(snapshots: _Snapshots, to: NextRun, edge: Edge) -> None:
    """Have the sending end of an edge count the items that its target has or will get, so that none seems lost."""
    if items := _items_for(snapshots, to, edge):
        name = exchange_name(edge) + SEND
        counts = {"in": {"in": items}, "edges": {f"{edge.source!r} -> {name}.in": items}}
        marks = merged_marks([], 1) | {"counts": summed_counts([counts])}
        snapshots[to.places(edge.source.node.name)[0]][name] = NodeSnapshot(1, 0, marks)
