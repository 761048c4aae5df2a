"""Move the saved state of one node to the shards on which it runs next.

A shard is a copy of the graph that handles some of the keys; one event loop counts as a single shard. The caller,
`move_state`, asks for each node which of four cases holds:

- It keeps its snapshots, because its shards and its keys are as before.
- Its state moves whole, from one single shard to another.
- Its state is divided anew. Built-in nodes can do that (they are `Divisible`), and so can sinks with a destination.
- It is refused, because a user's class has saved the state in a form that nobody else can divide.

`saved` describes the run that has saved the state, and `next_run` the one that resumes. The `layout` of each is None
for one loop. Otherwise it is a dict with the shards of each node, and with further entries on how keys are divided.

A snapshot has the node's own `state`, and `marks`, in which the engine saves such things as event time and counts.
`users_hook(node, names)` tells whether a user's subclass overrides one of these methods. A `Deal` maps keys to shards,
and a Divisible node's `_dealt(states, deal)` returns its state for each shard of the deal.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.resuming.moving.marks import merged_marks
from streamweave_lab.cluster.resuming.moving.next_run import NextRun
from streamweave_lab.cluster.resuming.moving.saved import KEYS_BY_VALUE, SavedRun, has_keys
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.handover import handed_over
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.core.snapshots.carried import summed_marks
from streamweave_lab.engine.core.snapshots.kept_counts import summed_counts
from streamweave_lab.engine.resuming.trials.asking import with_answer
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.helpers.showing import how_many, show_error
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.rekeying import is_keyed_state, keys_in

# --- Which nodes move ---


def keeps_snapshots(node: Node, saved: SavedRun, next_run: NextRun) -> bool:
    """Return whether a node continues on each shard with the snapshot that it has there."""
    if saved.shards_of(node.name) != next_run.shards_of(node.name) or _changes_write_mode(node, saved, next_run):
        return False
    if _may_be_on_wrong_shards(node, saved, next_run):
        # Divide the state anew if possible. If not, it stays, and the run warns of the `misplaced_nodes`.
        return not _can_divide(node)
    return True


def _may_be_on_wrong_shards(node: Node, saved: SavedRun, next_run: NextRun) -> bool:
    """Return whether keys or items of a node may belong on another of its shards now."""
    by_value = KEYS_BY_VALUE.format(node.name)  # the layout entry of a join whose equal keys share a shard
    if by_value in (next_run.layout or ()) and by_value not in (saved.layout or ()):
        return True  # a join whose keys an earlier release has divided by another rule
    if saved.has_other_key_function(node):
        return True
    if facts_of(node).keeps == "failures":  # they lie where the nodes that have refused them would get their items
        return saved.layout != next_run.layout
    is_migrated = any(each.version != node.state_version for each in saved.snapshots_of(node.name).values())
    if is_migrated and has_keys(node) and len(next_run.shards_of(node.name)) > 1:
        return True  # `migrate` may change keys
    if facts_of(node).postpones and next_run.plan is not None and node.name in next_run.plan.divided:
        # The node holds items back, and in the next run its output counts as divided among the shards by a key. The
        # held items may not be, if the node before it that divides them is new.
        return saved.layout != next_run.layout
    return False


def misplaced_nodes(saved: SavedRun, graph: Graph) -> list[str]:
    """Return the nodes whose keys may belong on other shards now, and whose state cannot follow them."""
    return [
        node.name
        for node in graph
        if saved.has_other_key_function(node)
        and not _can_divide(node)
        and any(snapshot.state is not None for snapshot in saved.snapshots_of(node.name).values())
    ]


def refuse_indivisible(nodes: Sequence[Node], saved: SavedRun, next_run: NextRun) -> None:
    """Raise StateError, naming them all, if some of these nodes have state that cannot move."""
    names = []
    for node in nodes:
        can_move = _moves_whole(node, saved, next_run) or _can_divide(node)
        snapshots = saved.snapshots_of(node.name).values()
        if not can_move and any(each.state is not None or each.position for each in snapshots):
            names.append(node.name)
    if not names:
        return
    before = "one loop" if saved.layout is None else how_many(saved.shards, "shard")
    after = "one loop" if next_run.layout is None else how_many(next_run.shards, "shard")
    if before == after:
        move, as_before = f"to other shards than it had among {saved.shards}", "with the graph as it was"
    else:
        move, as_before = f"from {before} to {after}", f"on {before}"
    renaming = "these nodes other names" if len(names) > 1 else "the node another name"
    raise StateError(
        f"{next_run.graph.name}: the state of {', '.join(names)} cannot move {move}, because only its own class knows "
        f"how it is divided; resume {as_before}, or give {renaming} and "
        f"pass allow_changed=True to start without that state; state that a KeyedStep or PerKey keeps can move"
    )


def _moves_whole(node: Node, saved: SavedRun, next_run: NextRun) -> bool:
    """Return whether the state can pass unchanged from one single shard to another."""
    is_undivided = len(saved.shards_of(node.name)) == len(next_run.shards_of(node.name)) == 1
    return is_undivided and not _changes_write_mode(node, saved, next_run)


def _changes_write_mode(node: Node, saved: SavedRun, next_run: NextRun) -> bool:
    """Return whether a sink goes from writing at once (on one loop) to writing after commits (on shards), or back."""
    was_on_shards = saved.layout is not None
    is_on_shards = next_run.layout is not None
    can_write_at_once = isinstance(node, DestinationSink) and node._can_undo  # it can remove rows after a crash
    return can_write_at_once and was_on_shards != is_on_shards


def _can_divide(node: Node) -> bool:
    """Return whether the state has a built-in form, which no method of a user's subclass changes."""
    if isinstance(node, DestinationSink):
        return not users_hook(node, ("snapshot", "restore", "on_shard", "among_shards", "on_epoch"))
    # A source that reads splits, such as files or partitions, also decides in `parts` which shard reads which.
    hooks = ("snapshot", "restore", "parts") if isinstance(node, InSplits) else ("snapshot", "restore")
    return isinstance(node, Divisible) and not users_hook(node, hooks)


# --- Moving one node ---


def redivided_snapshots(node: Node, saved: SavedRun, next_run: NextRun) -> dict[int, NodeSnapshot]:
    """Return a snapshot for each of the node's next shards. Raises: StateError.

    Counts, losses and a source's position are only ever summed over the shards, so the first shard gets their totals.
    """
    old = saved.snapshots_of(node.name)
    old_states = _migrated_states(node, {shard: each for shard, each in old.items() if each.state is not None})
    states = _divide_states(node, old_states, saved, next_run) if old_states else {}
    marks = merged_marks([each.marks for each in old.values()], shards=len(saved.shards_of(node.name)))
    is_source = isinstance(node, Source)
    shards = next_run.shards_of(node.name)
    position = 0 if is_source else None  # how many items a source has sent
    snapshots = {
        shard: NodeSnapshot(node.state_version, states.get(shard), marks, position, node.pickled_state)
        for shard in shards
    }
    first = replace(snapshots[shards[0]], marks=marks | summed_marks([each.marks for each in old.values()]))
    counts = [each.marks["counts"] for each in old.values() if "counts" in each.marks]
    if counts:
        first = replace(first, marks=first.marks | {"counts": summed_counts(counts)})
    if is_source:
        first = replace(first, position=sum(each.position or 0 for each in old.values()))
    return snapshots | {shards[0]: first}


def _migrated_states(node: Node, snapshots: dict[int, NodeSnapshot]) -> dict[int, Any]:
    """Return the states by shard, in the shape of the node's present `state_version`.

    A user's `migrate` may merge keys. So the states are joined first, and it sees all keys at once, as on one loop.
    """
    versions = {snapshot.version for snapshot in snapshots.values()}
    is_outdated = len(versions) == 1 and min(versions) < node.state_version
    user_migrates = is_outdated and users_hook(node, ("migrate",))
    if len(snapshots) > 1 and user_migrates and has_keys(node) and isinstance(node, Divisible):
        first = min(snapshots)
        all_on_first = Deal((first,), lambda _: first)
        # Joining fails if another kind of node has saved the states. Then each is migrated alone.
        with suppress(Exception):
            joined = node._dealt([snapshot.state for snapshot in snapshots.values()], all_on_first)
            snapshots = {first: replace(snapshots[first], state=joined[first])}
    states = {shard: migrated(node, _safe_to_migrate(snapshot, node)) for shard, snapshot in snapshots.items()}
    if user_migrates and _share_keys(states):
        raise StateError(
            f"{node.name}: migrate merges keys of several shards, whose state another kind of node has saved; first "
            f"resume the former code with shards=1 and suspend it, then start this version"
        )
    return states


def _share_keys(states: Mapping[int, Any]) -> bool:
    """Return whether the states of two shards have the same key."""
    keys_by_shard = [keys_in(state) for state in states.values() if is_keyed_state(state)]
    return sum(map(len, keys_by_shard)) > len(set().union(*keys_by_shard))


def _safe_to_migrate(snapshot: NodeSnapshot, node: Node) -> NodeSnapshot:
    """Return a copy of a snapshot that needs a migration, because `migrate` may change the state in place."""
    if snapshot.version == node.state_version:
        return snapshot
    return replace(snapshot, state=copy_state(snapshot.state))


def _divide_states(node: Node, states: dict[int, Any], saved: SavedRun, next_run: NextRun) -> Mapping[int, Any]:
    """Turn the states of a node's old shards into those of its next ones. Raises: StateError."""
    if _moves_whole(node, saved, next_run):
        return dict(zip(next_run.shards_of(node.name), states.values(), strict=True))
    try:
        if isinstance(node, DestinationSink):
            old_shards = saved.shards_of(node.name) if saved.layout else ()  # to a sink, one loop is no shard
            next_shards = next_run.shards_of(node.name) if next_run.layout else ()
            # A source that "goes back" can send its items again after a crash.
            answers, sources = next_run.answers, sources_before(next_run.graph, node.name)
            cannot_replay = [
                with_answer(each.name, answers) for each in sources if answers.get(each.name) or not each._goes_back()
            ]
            # The sink's next copies get states with which they continue the output of its old ones.
            return handed_over(node, states, before=old_shards, after=next_shards, unreplayable_sources=cannot_replay)
        assert isinstance(node, Divisible)  # noqa: S101 - others were refused
        return node._dealt(list(states.values()), next_run.deal(node))
    except StateError:
        raise
    except user_failure() as error:
        snapshot = next(iter(saved.snapshots_of(node.name).values()))
        old_kind = snapshot.marks.get("kind", node.kind)
        raise StateError(
            f"{node.name}: this {node.kind} cannot divide the state that a {old_kind} saved under its name "
            f"({show_error(error)}); increase its state_version and define migrate(state, version), "
            f"or give the node another name to start without state"
        ) from error
