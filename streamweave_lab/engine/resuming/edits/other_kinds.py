"""Decide what becomes of a saved state if a node of another kind now has its name.

The kind is the name of a class, so a class that was only renamed has another kind too. Such a node continues if it can
take the state over. One that cannot is like a removed node and a new one: it needs `allow_changed`, and then begins
without that state. It keeps its place in the stream: the event time, the counts and the items that wait for it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.carried import LOSSES, discarded_with, with_losses
from streamweave_lab.engine.core.snapshots.marks.made_with import changes
from streamweave_lab.engine.core.snapshots.marks.views import check_none_lack_rows
from streamweave_lab.engine.core.snapshots.unread import OWN_INPUT, UNREAD, items_in
from streamweave_lab.engine.resuming.edits.edited_sinks import rows_replaced_by
from streamweave_lab.engine.resuming.trials.restore_trial import check_restorable, may_be_opened_twice
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.state.class_names import FIRST_NAMES
from streamweave_lab.status.losses import Loss

_DROPPED_KIND = "dropped kind"
"""The key in the `marks` of a snapshot whose state was dropped here. Its value is the kind that had saved the state."""

_PLACE_IN_STREAM = ("frontier", "promised", "newest", "idle", "inputs", "counts", LOSSES)


def without_foreign_states(
    graph: Graph, snapshots: Mapping[str, NodeSnapshot], *, allow_changed: bool
) -> dict[str, NodeSnapshot]:
    """Return `snapshots` without the states that their nodes cannot use, because another kind has saved them.

    Snapshots of nodes that `graph` lacks stay as they are. Raises: StateError for such a state, unless `allow_changed`.
    """
    foreign = {name: each for name, each in snapshots.items() if name in graph.nodes and _is_foreign(graph, name, each)}
    check_none_lack_rows(graph, foreign)
    emptied = {name: _emptied(graph[name], each) for name, each in foreign.items()}
    if not allow_changed:
        check_none_dropped(graph, emptied)
    return {**snapshots, **emptied}


def dropped_states(snapshots: Mapping[str, NodeSnapshot]) -> dict[str, str]:
    """Return by node the kind whose state `without_foreign_states` has dropped from these snapshots."""
    return {name: each.marks[_DROPPED_KIND] for name, each in snapshots.items() if _DROPPED_KIND in each.marks}


def check_none_dropped(graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> None:
    """Raise StateError if `without_foreign_states` has dropped a state from these snapshots."""
    if dropped := dropped_states(snapshots):
        problems = (
            f"{name}: this {graph[name].kind} cannot restore the state that a {kind} saved under its name"
            for name, kind in dropped.items()
        )
        raise StateError(
            f"{'; '.join(problems)}; pass allow_changed=True to start it without state while the other nodes continue, "
            f"or draw the former node again"
        )


def describe_kind_changes(graph: Graph, shards: Iterable[Mapping[str, NodeSnapshot]]) -> list[str]:
    """Say which nodes have another kind than the one that saved their state, given the snapshots of each shard."""
    former: dict[str, str] = {}
    for snapshots in shards:
        for name in filter(snapshots.__contains__, graph.nodes):
            kind = snapshots[name].marks.get("kind", graph[name].kind)
            if kind != graph[name].kind and snapshots[name].state is not None:
                former[name] = kind
        former |= {name: f"{kind} and starts without state" for name, kind in dropped_states(snapshots).items()}
    nodes = ", ".join(f"{name}, a {graph[name].kind} that was a {was}" for name, was in former.items())
    return [f"of another kind: {nodes}"] if nodes else []


def _is_foreign(graph: Graph, name: str, saved: NodeSnapshot) -> bool:
    """Return whether another kind has saved this snapshot, and the node cannot continue from it."""
    node = graph[name]
    old_kind = saved.marks.get("kind", node.kind)
    if old_kind == node.kind or (saved.state is None and not saved.position):
        return False
    if saved.version < node.state_version and users_hook(node, ("migrate",)):
        return False  # its author means to convert the state, and a mistake in that must not drop it
    if isinstance(node, Source) != (saved.position is not None):
        return True
    # Where no trial can tell, one of our classes is not taken for a renamed other one. A bare position fits any source.
    can_try = saved.state is not None and may_be_opened_twice(node)
    if not can_try and _is_built_in(old_kind) and _is_built_in(node.kind):
        return True
    try:
        check_restorable(graph, {name: replace(saved, state=copy_state(saved.state))})
    except StateError:
        return True
    return not all(change.may_fit for change in changes(graph, {name: saved}))


def _is_built_in(kind: str) -> bool:
    return any(name.endswith(f":{kind}") for name in FIRST_NAMES)


def _emptied(node: Node, saved: NodeSnapshot) -> NodeSnapshot:
    """Return a snapshot without state, in which what was dropped counts as lost."""
    marks = {key: saved.marks[key] for key in _PLACE_IN_STREAM if key in saved.marks}
    losses = discarded_with(node.name, saved.marks) + rows_replaced_by(node, saved.marks, saved.state)
    if unread := dict(saved.marks.get(UNREAD, {})):
        if unsent := items_in(unread.pop(OWN_INPUT, ())):  # the former source had read them
            losses.append(Loss(node.name, "discarded", unsent))
        marks[UNREAD] = unread
    marks = with_losses(marks | {_DROPPED_KIND: saved.marks["kind"]}, losses)
    return NodeSnapshot(node.state_version, None, marks, 0 if isinstance(node, Source) else None, node.pickled_state)
