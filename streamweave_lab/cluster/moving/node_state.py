"""Move the state of one node: whole to another single shard, or divided anew."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.moving.marks import merged_marks
from streamweave_lab.cluster.moving.next_run import NextRun
from streamweave_lab.cluster.moving.saved import BY_VALUE, SavedRun, has_keys
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.handover import handed_over
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.core.snapshots.kept_counts import summed_counts
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.clocked.delay import PostponingStep
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.rekeying import is_keyed_state, keys_in
from streamweave_lab.operators.values.copies import copy_state
from streamweave_lab.showing import how_many, show_error


def stays(node: Node, saved: SavedRun, to: NextRun) -> bool:
    """Return whether a node continues on each shard with the snapshot that it has there."""
    if saved.places(node.name) != to.places(node.name) or _changes_driver(node, saved, to):
        return False
    if (note := BY_VALUE.format(node.name)) in (to.layout or ()) and note not in (saved.layout or ()):
        return not _can_divide(node)
    is_migrated = any(part.version != node.state_version for part in saved.parts(node.name).values())
    if saved.has_other_key_function(node) or (is_migrated and has_keys(node) and to.places(node.name)[1:]):
        return not _can_divide(node)
    if isinstance(node, PostponingStep) and to.plan is not None and node.name in to.plan.divided:
        # A new node before it may have divided its items by a key, on which the nodes after it now rely.
        return saved.layout == to.layout or not _can_divide(node)
    return True


def refuse_indivisible(nodes: Sequence[Node], saved: SavedRun, to: NextRun) -> None:
    """Raise StateError, naming them all, if some of these nodes cannot move."""
    names = [
        node.name
        for node in nodes
        if not (_moves_whole(node, saved, to) or _can_divide(node))
        and any(part.state is not None or part.position for part in saved.parts(node.name).values())
    ]
    if not names:
        return
    before, after = _where(saved.layout, saved.shards), _where(to.layout, to.shards)
    way = f"to other shards than it had among {saved.shards}" if before == after else f"from {before} to {after}"
    back = "with the graph as it was" if before == after else f"on {before}"
    raise StateError(
        f"{to.graph.name}: the state of {', '.join(names)} cannot move {way}, because only its own class knows how it "
        f"is divided; resume {back}, or give {'these nodes other names' if names[1:] else 'the node another name'} and "
        f"pass allow_changed=True to start without that state; state that a KeyedStep or PerKey keeps can move"
    )


def dealt_snapshots(node: Node, saved: SavedRun, to: NextRun) -> dict[int, NodeSnapshot]:
    """Return a snapshot for each of the node's next shards. The first gets the counts. Raises: StateError."""
    parts, places = saved.parts(node.name), to.places(node.name)
    states = _migrated_states(node, {shard: part for shard, part in parts.items() if part.state is not None})
    dealt = _dealt(node, states, saved, to) if states else {}
    marks = merged_marks([part.marks for part in parts.values()], len(saved.places(node.name)))
    counts = [part.marks["counts"] for part in parts.values() if "counts" in part.marks]
    first = marks | {"counts": summed_counts(counts)} if counts else marks
    position = sum(part.position or 0 for part in parts.values()) if isinstance(node, Source) else None
    return {
        shard: NodeSnapshot(
            node.state_version,
            dealt.get(shard),
            first if shard == places[0] else marks,
            position if shard == places[0] else position and 0,
            node.pickled_state,
        )
        for shard in places
    }


def _migrated_states(node: Node, parts: dict[int, NodeSnapshot]) -> dict[int, Any]:
    """Return the states in today's shape. `migrate` sees all keys at once, as on one loop: it may merge some."""
    versions = {part.version for part in parts.values()}
    is_by_user = len(versions) == 1 and min(versions) < node.state_version and users_hook(node, ("migrate",))
    if len(parts) > 1 and is_by_user and has_keys(node) and isinstance(node, Divisible):
        first = min(parts)
        with suppress(Exception):  # another kind of node has saved it, whose state only `migrate` understands
            joined = node._dealt([part.state for part in parts.values()], Deal((first,), lambda _: first))
            parts = {first: replace(parts[first], state=joined[first])}
    states = {shard: migrated(node, _copied(part, node)) for shard, part in parts.items()}
    keys = [keys_in(state) for state in states.values() if is_by_user and is_keyed_state(state)]
    if sum(map(len, keys)) > len(set().union(*keys)):
        raise StateError(
            f"{node.name}: migrate merges keys of several shards, whose state another kind of node has saved; first "
            f"resume the former code with shards=1 and suspend it, then start this version"
        )
    return states


def _copied(part: NodeSnapshot, node: Node) -> NodeSnapshot:
    """Return a snapshot that `migrate` may change in place."""
    return part if part.version == node.state_version else replace(part, state=copy_state(part.state))


def misplaced(saved: SavedRun, graph: Graph) -> list[str]:
    """Return the nodes whose keys may belong on other shards now, and whose state cannot follow them."""
    return [
        node.name
        for node in graph
        if saved.has_other_key_function(node)
        and not _can_divide(node)
        and any(part.state is not None for part in saved.parts(node.name).values())
    ]


def _dealt(node: Node, states: dict[int, Any], saved: SavedRun, to: NextRun) -> Mapping[int, Any]:
    if _moves_whole(node, saved, to):
        return dict(zip(to.places(node.name), states.values(), strict=True))
    try:
        if isinstance(node, DestinationSink):
            before, after = saved.layout and saved.places(node.name), to.layout and to.places(node.name)
            return handed_over(node, states, before or (), after or (), _lost_sources(to.graph, node))
        assert isinstance(node, Divisible)  # noqa: S101 - others were refused
        return node._dealt(list(states.values()), to.deal(node))
    except StateError:
        raise
    except user_failure() as error:
        kind = next(iter(saved.parts(node.name).values())).marks.get("kind", node.kind)
        raise StateError(
            f"{node.name}: this {node.kind} cannot divide the state that a {kind} saved under its name "
            f"({show_error(error)}); increase its state_version and define migrate(state, version), "
            f"or give the node another name to start without state"
        ) from error


def _moves_whole(node: Node, saved: SavedRun, to: NextRun) -> bool:
    return len(saved.places(node.name)) == len(to.places(node.name)) == 1 and not _changes_driver(node, saved, to)


def _changes_driver(node: Node, saved: SavedRun, to: NextRun) -> bool:
    """Return whether a sink goes from writing at once to writing after commits, or back."""
    return isinstance(node, DestinationSink) and node._can_undo and (saved.layout is None) != (to.layout is None)


def _can_divide(node: Node) -> bool:
    if isinstance(node, DestinationSink):
        return not users_hook(node, ("snapshot", "restore", "on_shard", "among_shards", "on_epoch"))
    hooks = ("snapshot", "restore", "parts") if isinstance(node, InSplits) else ("snapshot", "restore")
    return isinstance(node, Divisible) and not users_hook(node, hooks)


def _lost_sources(graph: Graph, sink: Node) -> list[str]:
    """Return the sources before a sink that cannot send their items again."""
    before = {sink.name}
    for node in reversed(list(graph)):  # from the sinks upstream
        if node.name in before:
            before.update(edge.source.node.name for edge in graph.edges if edge.target.node.name == node.name)
    return [node.name for node in graph if node.name in before and isinstance(node, Source) and not node._goes_back()]


def _where(layout: object, shards: int) -> str:
    return "one loop" if layout is None else how_many(shards, "shard")
