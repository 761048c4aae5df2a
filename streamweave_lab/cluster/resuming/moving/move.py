"""Convert a saved state, so that a graph can continue from it on other shards, or in another version.

A shard is a copy of the graph that handles some of the keys; one event loop counts as a single shard. An edge between
shards is "exchanged": it has a hidden sending and receiving node with snapshots of their own, and its items travel in
blocks. Besides its state, each snapshot has "marks": what the engine saves about the node, such as the event time and
the item count of each input. The marks know an input as a "channel": the name of its edge, or on an exchanged edge the
name of the part after the hidden receiving node.

`move_state` takes three steps:

1. Each node keeps its snapshots, or its state is divided anew among its next shards.
2. An edge between nodes that both stay is kept, with its hidden nodes and its blocks.
3. Every other edge begins anew. The items that were on their way on it go into the snapshot of their next node, and the
   counts are set so that no item seems to be lost or still on its way.
"""

from __future__ import annotations

from dataclasses import replace
from math import inf

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.cluster.plan.columns_between import fields_sent
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.moving.marks import empty_marks, with_counts_renamed, with_unread, without_inputs
from streamweave_lab.cluster.resuming.moving.next_run import NextRun
from streamweave_lab.cluster.resuming.moving.node_state import keeps_snapshots, redivided_snapshots, refuse_indivisible
from streamweave_lab.cluster.resuming.moving.saved import SavedRun
from streamweave_lab.cluster.resuming.moving.unread import UnreadByNode, reroute_unread
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.calls.kept_results import Result, key_of
from streamweave_lab.engine.core.snapshots.kept_counts import summed_counts
from streamweave_lab.engine.core.snapshots.marks.aggregates import edits_of_all, with_edits
from streamweave_lab.engine.core.snapshots.unread import PASSED, RESULTS, UNREAD, is_batch_entry, items_in
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED, Answers
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.shards.combined import RECEIVE, SEND

_Snapshots = dict[int, dict[str, NodeSnapshot]]
"""The snapshots of the next run, by shard and node."""


def move_state(saved: SavedRun, graph: Graph, plan: SpreadPlan | None, answers: Answers = NOT_ASKED) -> SavedRun:
    """Return the state from which `graph` continues on the shards of `plan`; without a plan, on one loop.

    `saved` is left unchanged. New nodes get no snapshot unless they need marks, and removed nodes are
    dropped. A snapshot that need not change is the same object as before.

    Raises: StateError if some nodes cannot move, or a migration fails; UnsettledError if unread items cannot move.
    """
    next_run = NextRun(graph, plan, answers)
    saved_nodes = [node for node in graph if saved.snapshots_of(node.name)]
    moving = {node.name for node in saved_nodes if not keeps_snapshots(node, saved, next_run)}
    refuse_indivisible([node for node in saved_nodes if node.name in moving], saved, next_run)
    kept_edges = {repr(edge) for edge in graph.edges if _is_kept(edge, saved, next_run, moving)}
    unread = reroute_unread(saved, next_run, kept_edges)

    snapshots: _Snapshots = {shard: {} for node in graph for shard in next_run.shards_of(node.name)}
    for node in saved_nodes:
        is_moving = node.name in moving
        by_shard = redivided_snapshots(node, saved, next_run) if is_moving else saved.snapshots_of(node.name)
        edits = edits_of_all(saved.snapshots_of(node.name).values())  # so that all shards say the same
        for shard, snapshot in by_shard.items():
            snapshots[shard][node.name] = with_edits(snapshot, edits) if edits else snapshot

    exchanges = {
        exchange_name(edge) for edge in graph.edges if repr(edge) in kept_edges and next_run.is_exchanged(edge)
    }
    for exchange in exchanges:
        for hidden_node in (exchange + SEND, exchange + RECEIVE):
            for shard, snapshot in saved.snapshots_of(hidden_node).items():
                snapshots[shard][hidden_node] = snapshot
    blocks = [block for block in saved.blocks if block.edge in exchanges]

    for node in graph:
        _reset_inputs(snapshots, next_run, node, kept_edges, unread)
        if node.name in moving:
            _move_kept_results(snapshots, saved, node.name)
    if plan is not None:
        for edge in graph.edges:
            if repr(edge) not in kept_edges:
                _align_counts(snapshots, next_run, edge)
        for each in plan.exchanged:
            if not isinstance(fields_sent(plan, each), str):
                _tell_senders_the_frontier(snapshots, next_run, each.edge)

    shards_with_state = {shard: by_node for shard, by_node in sorted(snapshots.items()) if by_node}
    return SavedRun(next_run.layout, next_run.shards, shards_with_state, blocks)


def _is_kept(edge: Edge, saved: SavedRun, next_run: NextRun, moving: set[str]) -> bool:
    """Return whether an edge is as it was, with both its nodes where they were."""
    sender, target = edge.source.node.name, edge.target.node.name
    if any(name in moving or saved.shards_of(name) != next_run.shards_of(name) for name in (sender, target)):
        return False
    was_exchanged = repr(edge) in (saved.layout or ())  # a layout lists the exchanged edges; one loop has none
    if was_exchanged or next_run.is_exchanged(edge):
        return was_exchanged and next_run.is_exchanged(edge)
    # An edge within a shard existed before if its target has saved it as an input.
    return any(repr(edge) in snapshot.marks["inputs"] for snapshot in saved.snapshots_of(target).values())


def _reset_inputs(
    snapshots: _Snapshots, next_run: NextRun, node: Node, kept_edges: set[str], unread: UnreadByNode
) -> None:
    """Let a node forget the event time of the inputs that are not kept, and give it the items that were on their way.

    These inputs begin like edges that were just drawn, on which the sender repeats its last watermark.
    """
    edges = [edge for edge in next_run.graph.edges if edge.target.node.name == node.name]
    channel_by_edge = {repr(edge): next_run.channel(edge) for edge in edges}
    kept_channels = {channel for edge, channel in channel_by_edge.items() if edge in kept_edges}
    for shard in next_run.shards_of(node.name):
        entries_by_channel = unread.get((node.name, shard), {})
        snapshot = snapshots[shard].get(node.name)
        if snapshot is None:
            if not entries_by_channel:
                continue
            snapshot = _stateless_snapshot(node)
        marks = without_inputs(snapshot.marks, kept=kept_channels, refilled=entries_by_channel.keys())
        marks = with_counts_renamed(marks, channel_by_edge)
        marks = with_unread(marks, entries_by_channel)
        snapshots[shard][node.name] = snapshot if marks == snapshot.marks else replace(snapshot, marks=marks)


def _move_kept_results(snapshots: _Snapshots, saved: SavedRun, name: str) -> None:
    """Give each result that a Call has kept to the shard that has got its item, and the others to every shard."""
    old_marks = [each.marks for each in saved.snapshots_of(name).values() if RESULTS in each.marks]
    results = ((Result(*each), marks[PASSED]) for marks in old_marks for each in marks[RESULTS])
    by_key = grouped((result.key, result) for result, passed in results if result.number >= passed)
    shards = [by_node for by_node in snapshots.values() if by_key and name in by_node]
    moved = []
    for by_node in shards:
        unread = by_node[name].marks.get(UNREAD, {})
        batches = (each[0] for entries in unread.values() for each in entries if is_batch_entry(each))
        keys = (key_of(item).digest for items in batches for item in items)
        moved.append([tuple(by_key[key].pop()) for key in keys if by_key.get(key)])
    still_to_come = [tuple(result) for same in by_key.values() for result in same]  # nobody knows to which shard
    for by_node, own in zip(shards, moved, strict=True):
        by_node[name] = replace(by_node[name], marks=by_node[name].marks | {PASSED: 0, RESULTS: own + still_to_come})


def _align_counts(snapshots: _Snapshots, next_run: NextRun, edge: Edge) -> None:
    """Make the counts at both ends of a new edge agree, or earlier items would seem lost or still on their way."""
    sender, target = edge.source.node.name, edge.target.node
    marks = [by_node[sender].marks for by_node in snapshots.values() if sender in by_node]
    sent = sum(each.get("counts", {}).get("out", {}).get(edge.source.name, 0) for each in marks)
    missing = sent - _items_of_target(snapshots, next_run, edge)
    if missing > 0:  # counts are summed over the shards, so the first one takes the difference
        first_shard = snapshots[next_run.shards_of(target.name)[0]]
        snapshot = first_shard.get(target.name) or _stateless_snapshot(target)
        counts = summed_counts([snapshot.marks.get("counts", {}), {"edges": {next_run.channel(edge): missing}}])
        first_shard[target.name] = replace(snapshot, marks=snapshot.marks | {"counts": counts})
    if next_run.is_exchanged(edge):
        _add_sending_node(snapshots, next_run, edge)


def _add_sending_node(snapshots: _Snapshots, next_run: NextRun, edge: Edge) -> None:
    """Give the hidden sending node of an edge a snapshot that counts all items which the target has or will get."""
    items = _items_of_target(snapshots, next_run, edge)
    if not items:
        return
    name = exchange_name(edge) + SEND
    # A node counts its items by port and by edge. The hidden node has one of each.
    counts = {"in": {"in": items}, "edges": {f"{edge.source!r} -> {name}.in": items}}
    marks = empty_marks() | {"counts": summed_counts([counts])}
    first_shard = next_run.shards_of(edge.source.node.name)[0]
    snapshots[first_shard][name] = NodeSnapshot(version=1, state=0, marks=marks)  # its state: no block sent yet


def _tell_senders_the_frontier(snapshots: _Snapshots, next_run: NextRun, edge: Edge) -> None:
    """Bring the hidden sending nodes of an edge up to its target's frontier, so that they send all late rows whole.

    A sender is behind if it is new, or if its input had ended before that of the others.
    """
    target, name = edge.target.node.name, exchange_name(edge) + SEND
    frontier = max((each[target].marks["frontier"] for each in snapshots.values() if target in each), default=-inf)
    for shard in next_run.shards_of(edge.source.node.name):
        snapshot = snapshots[shard].get(name) or NodeSnapshot(version=1, state=0, marks=empty_marks())
        if snapshot.marks["frontier"] < frontier:
            snapshots[shard][name] = replace(snapshot, marks=snapshot.marks | {"frontier": frontier})


def _items_of_target(snapshots: _Snapshots, next_run: NextRun, edge: Edge) -> int:
    """Return how many items the target of an edge has got on it, or will get from its snapshot."""
    channel = next_run.channel(edge)
    items = 0
    for by_node in snapshots.values():
        target = by_node.get(edge.target.node.name)
        if target is not None:
            items += target.marks.get("counts", {}).get("edges", {}).get(channel, 0)
            items += items_in(target.marks.get(UNREAD, {}).get(channel, ()))
    return items


def _stateless_snapshot(node: Node) -> NodeSnapshot:
    return NodeSnapshot(node.state_version, state=None, marks=empty_marks(), pickled=node.pickled_state)
