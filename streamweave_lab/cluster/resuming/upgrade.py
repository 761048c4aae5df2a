"""Make of a stored state the one from which a graph continues, on the shards of a plan or on one loop."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

from streamweave_lab.cluster.exchange.blocks import Block, decode_entries
from streamweave_lab.cluster.moving import SavedRun, misplaced, moved, without_a_way
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming import output
from streamweave_lab.cluster.resuming.whole_state import Head, WholeState, snapshots_in
from streamweave_lab.cluster.shard.tables import Layout
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.snapshots.made_with import check_made_with
from streamweave_lab.engine.resuming.going_back import Effect, WayBack, way_back
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.showing import how_many, show_error
from streamweave_lab.state.store import Store


@dataclass(frozen=True)
class Upgrade:
    """A stored state, and what a run makes of it."""

    before: WholeState
    saved: SavedRun
    """The same as values."""
    after: SavedRun
    changes: tuple[str, ...]
    """How the nodes of the graph differ from those of the state."""
    way_back: WayBack | None = None
    """Set if the run goes back to a savepoint."""
    effects: tuple[Effect, ...] = ()
    """What happens to output that was written after the state, and to state that cannot follow its keys."""

    @property
    def told(self) -> str:
        """Where the run continues from, in words."""
        was, now = _where(self.before.head.shards), _where(self.after.shards if self.after.layout else 0)
        move = "" if was == now else f", moved from {was} to {now}"
        more = (*(f"nodes {change}" for change in self.changes), *self.before.passed_over)
        return "; ".join((f"from {self.before.told}{move}", *more))

    def encoded(self) -> WholeState:
        """Return the state of the next run's shards as it is stored. This is slow. Raises: StateError."""
        before, after, first = self.before, self.after, self.before.first
        parts = {
            shard: replace(
                Cut(first.graph, first.epoch, before.reason, snapshots).encoded(),
                config=first.config,
                config_sha256=first.config_sha256,
            )
            for shard, snapshots in after.snapshots.items()
        }
        edges = {edge for edge, *_ in after.blocks}
        blocks = [block for block in before.head.blocks if block.edge in edges]
        return WholeState(Head(after.shards, after.layout or {}, dict.fromkeys(parts, 0), blocks), parts)


def upgraded(
    store: Store | None, state: WholeState, graph: Graph, plan: SpreadPlan | None, *, allow_changed: bool
) -> Upgrade:
    """Return what `graph` continues from. This changes nothing, and is slow.

    Raises: StateError if the state cannot be read, does not fit the graph, or cannot be divided as the plan says.
    """
    changes = check_nodes(state.head.layout, graph, state.told, allow_changed=allow_changed)
    saved = decoded(state, graph)
    for edge, count in without_a_way(saved, graph).items():
        changes += (f"no longer on {edge}, which drops {how_many(count, 'item')} that waited there",)
    for snapshots in saved.snapshots.values():
        known = {name: each for name, each in snapshots.items() if name in graph.nodes}
        check_made_with(graph, known, allow_changed=allow_changed)
    after, effects = output.with_later_output(store, state, graph, plan, _moved(saved, graph, plan))
    doubts = tuple(map(_doubt_of_keys, misplaced(saved, graph)))
    if store is None or state.savepoint is None:
        return Upgrade(state, saved, after, changes, None, effects + doubts)
    had = nodes_in(state.head.layout)
    way = way_back(store, graph, state.name, state.savepoint, allow_changed=allow_changed, had=had)
    ours = {effect.node: effect for effect in effects}
    way = replace(way, effects=tuple(ours.get(each.node, each) for each in way.effects))
    return Upgrade(state, saved, after, changes, way, doubts)


def _doubt_of_keys(node: str) -> Effect:
    said = (
        f"{node} has another key function, and its state stays on the shards where it is, because "
        f"only its own class knows how it is divided; a key that has changed starts without state; state that a "
        f"KeyedStep or PerKey keeps moves with its keys"
    )
    return Effect(node, "node.keys_may_differ", said)


def _moved(saved: SavedRun, graph: Graph, plan: SpreadPlan | None) -> SavedRun:
    try:
        return moved(saved, graph, plan)
    except StateError as error:
        raise redacted(error, graph) from error.__cause__


def redacted(error: StateError, graph: Graph) -> StateError:
    """Apply the graph's `redact` to the error of a user's code that has caused this one, which may quote an item."""
    if (cause := error.__cause__) is None:
        return error
    return StateError(str(error).replace(show_error(cause), graph.error_shown(cause)))


def decoded(state: WholeState, graph: Graph) -> SavedRun:
    """Return a stored state as values, without the nodes that `graph` lacks. Raises: StateError."""
    head = state.head
    gone = set(nodes_in(head.layout)) - graph.nodes.keys()
    snapshots = {shard: snapshots_in(part, graph, part.nodes.keys() - gone) for shard, part in state.parts.items()}
    blocks = []
    for each in head.blocks:
        try:
            blocks.append((each.edge, each.sender, each.receiver, Block(each.number, decode_entries(each.data))))
        except StateError as error:
            raise StateError(f"the items from shard {each.sender} on {each.edge} cannot be read: {error}") from error
    return SavedRun(head.layout if head.shards else None, head.shards or 1, snapshots, blocks)


def nodes_in(layout: Layout) -> Collection[str]:
    """Return the names of the nodes in a layout, which also has edges."""
    return {name: None for name, shards in layout.items() if shards}.keys()


def check_nodes(layout: Layout, graph: Graph, told: str, *, allow_changed: bool) -> tuple[str, ...]:
    """Describe how the nodes of a graph differ from those of a layout. Raises: StateError unless that is allowed."""
    had = nodes_in(layout)
    differing = {"new": [n for n in graph.nodes if n not in had], "gone": [n for n in had if n not in graph.nodes]}
    changes = tuple(f"{how}: {', '.join(names)}" for how, names in differing.items() if names)
    if changes and not allow_changed:
        raise StateError(
            f"{graph.name}: {told} does not fit the graph: {'; '.join(changes)}; "
            f"pass allow_changed=True to start new nodes without state and drop the state of removed ones"
        )
    return changes


def _where(shards: int) -> str:
    return how_many(shards, "shard") if shards else "one loop"
