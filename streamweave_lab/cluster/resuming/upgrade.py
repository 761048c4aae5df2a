"""Convert a stored state into the one from which a graph continues, on workers or on one event loop.

On workers, a graph runs as several shards, which are copies that each handle some of the keys. A `SpreadPlan` says
which nodes run on which shards; a plan of None means one loop. The graph, the number of shards, or both may have
changed since the state was saved. `prepare_upgrade` decodes the state, checks that it fits, moves it to the new
shards, and decides what the sinks do with rows that they wrote after it. A start and a rehearsal (its dry run)
share these steps.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from streamweave_lab.cluster.exchange.blocks import ExchangeBlock, decode_entries
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.finding import find_existing
from streamweave_lab.cluster.resuming.later_output import ask_before_move, settle_later_output
from streamweave_lab.cluster.resuming.moving import SavedRun, UnreadBlock, dropped_items, misplaced_nodes, move_state
from streamweave_lab.cluster.resuming.moving.unread import lacking_fields
from streamweave_lab.cluster.resuming.shard_state import current_shard_log
from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.snapshots.marks.made_with import check_made_with
from streamweave_lab.engine.resuming.edits.changed_nodes import NodeChanges, bequeathed, compare_nodes
from streamweave_lab.engine.resuming.edits.other_kinds import describe_kind_changes, without_foreign_states
from streamweave_lab.engine.resuming.going_back import ResumeEffect, WayBack, plan_way_back
from streamweave_lab.engine.resuming.resume import (
    ResumeChoice,
    check_same_graph,
)
from streamweave_lab.engine.resuming.stored_state import Head, WholeState, decoded_snapshot
from streamweave_lab.engine.resuming.trials.asking import Answers
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import how_many, show_error
from streamweave_lab.state.outages import problem_code
from streamweave_lab.state.store import Store
from streamweave_lab.status.losses import Loss


@dataclass(frozen=True)
class Upgrade:
    """A stored state, and what a run makes of it."""

    before: WholeState
    """The state as it is stored."""
    saved: SavedRun
    """The same state, decoded."""
    after: SavedRun
    """The decoded state from which the new run continues."""
    changes: tuple[str, ...]
    """How the nodes of the graph differ from those of the state."""
    answers: Answers
    """What the sources have said of their items since the state."""
    way_back: WayBack | None = None
    """Set if the run goes back to a savepoint (a named state). The effects on sinks are then here, not in `effects`."""
    effects: tuple[ResumeEffect, ...] = ()
    """What happens to output that was written after the state, and to state that cannot follow its keys."""

    @property
    def notes(self) -> list[str]:
        """Sentences on the changed nodes, and on newer states that are damaged."""
        return [*(f"nodes {change}" for change in self.changes), *self.before.passed_over]

    @property
    def description(self) -> str:
        """Where the run continues from, in words."""
        old_place = _describe_place(self.before.head.shards)
        new_place = _describe_place(self.after.shards if self.after.layout else 0)
        move = "" if old_place == new_place else f", moved from {old_place} to {new_place}"
        return "; ".join([f"from {self.before.label}{move}", *self.notes])

    def encoded(self) -> WholeState:
        """Return the state of the next run's shards in the form that is stored. This is slow. Raises: StateError."""
        before, after = self.before, self.after
        first = before.first  # the checkpoint of the first shard, for what all shards share
        parts = {}
        for shard, snapshots in after.snapshots.items():
            checkpoint = Cut(graph=first.graph, epoch=first.epoch, reason=before.reason, snapshots=snapshots).encoded()
            parts[shard] = replace(
                checkpoint, config=first.config, config_sha256=first.config_sha256, lasting_values=first.lasting_values
            )
        # Blocks are items on their way between shards. Those that the move has left alone keep their stored form.
        unchanged_edges = {block.edge for block in after.blocks}
        blocks = [block for block in before.head.blocks if block.edge in unchanged_edges]
        commits = dict.fromkeys(parts, 0)  # the checkpoints get their ids when they are written
        return WholeState(Head(after.shards, after.layout or {}, commits, blocks), parts)


def prepare_upgrade(
    store: Store | None,
    state: WholeState,
    graph: Graph,
    plan: SpreadPlan | None,
    *,
    allow_changed: bool,
    config: Config | None = None,
) -> Upgrade:
    """Return what `graph` continues from. This changes nothing, and is slow. Sources may need `config`.

    Raises: StateError if the state cannot be read, does not fit the graph, or cannot be divided as the plan says; or if
    going back to it would remove rows for good.
    """
    check_same_graph(state, graph.name)
    nodes, subject = compare_nodes(state, graph), f"{graph.name}: {state.label}"
    nodes.check(subject, allow_changed=allow_changed)
    saved = _decode(state, graph, allow_changed=allow_changed)
    changes, losses = (*nodes.described, *describe_kind_changes(graph, saved.snapshots.values())), nodes.losses
    for edge, count in dropped_items(saved, graph).items():
        changes += (f"no longer on {edge}, which drops {how_many(count, 'item')} that waited there",)
        losses.append(Loss(edge, "discarded", count))
        # A removed node without state needs the option too if items have waited for it.
        NodeChanges([*changes], bool(nodes.described), losses).check(subject, allow_changed=allow_changed)
    for snapshots in saved.snapshots.values():
        of_nodes = {name: each for name, each in snapshots.items() if name in graph.nodes}  # without hidden nodes
        check_made_with(graph, of_nodes, allow_changed=allow_changed)  # refuses other arguments, such as another key
    lacking = list(lacking_fields(saved, graph))
    if not allow_changed and (problems := [sentence for _, sentence, needs_more in lacking if needs_more]):
        raise StateError(
            f"{subject}: {'; '.join(problems)}; first resume without that change and suspend the run, which finishes "
            f"those rows, or pass allow_changed=True to continue with them as they are"
        )
    answers = ask_before_move(store, state, graph, plan, config, allow_changed=allow_changed)
    try:
        moved = move_state(saved, graph, plan, answers)
    except StateError as error:
        raise redacted(error, graph) from error.__cause__
    # A shard may have only the hidden nodes at the ends of edges.
    heirs = [shard for shard, by_node in moved.snapshots.items() if by_node.keys() & graph.nodes.keys()]
    if losses and heirs:
        with_losses = bequeathed(losses, moved.snapshots[heirs[0]], graph)
        moved = replace(moved, snapshots={**moved.snapshots, heirs[0]: with_losses})
    # Sinks may have written rows after this state was saved.
    after, sink_effects = settle_later_output(store, state, graph, plan, moved, answers)
    warnings = tuple(_warn_of_changed_keys(node) for node in misplaced_nodes(saved, graph))
    warnings += tuple(ResumeEffect(node, "data.rows_lack_fields", sentence) for node, sentence, _ in lacking)
    if store is None or state.savepoint is None:
        return Upgrade(state, saved, after, changes, answers, effects=sink_effects + warnings)

    way_back = plan_way_back(
        store,
        graph,
        state.savepoint_name,
        state.savepoint,
        allow_changed=allow_changed,
        moved_nodes=state.head.nodes,
        answers=answers,
    )
    # What was decided for a sink above replaces the general sentence about it.
    decided = {effect.node: effect for effect in sink_effects}
    effects = tuple(decided.get(effect.node, effect) for effect in way_back.effects)
    return Upgrade(state, saved, after, changes, answers, way_back=replace(way_back, effects=effects), effects=warnings)


def take_over_state(
    store: Store | None,
    resume: ResumeChoice,
    state: WholeState,
    graph: Graph,
    plan: SpreadPlan | None,
    *,
    allow_changed: bool,
    config: Config | None = None,
) -> Upgrade:
    """Prepare the upgrade of the `state` that was found for `resume`, and stop the shards of the earlier run.

    Shards go on working when the process that started them has died. They are stopped only after the state has been
    accepted, and if they have committed meanwhile, it is read again. The caller must hold the store's lease (its lock
    on this graph). Raises: StateError.
    """
    log = current_shard_log(store, graph.name)  # where the shards of the earlier run commit
    if log is None:
        return prepare_upgrade(store, state, graph, plan, allow_changed=allow_changed, config=config)
    # With `resume=True`, `state` has the newest commits. An older state does not change, but the output after it grows.
    commits_seen = state.head.commits if resume is True else log.commits()
    upgrade = prepare_upgrade(store, state, graph, plan, allow_changed=allow_changed, config=config)
    record = log.record()  # describes the earlier run
    if record is None:
        return upgrade
    log.end(record.run)  # from now on, no shard of that run can commit
    if log.commits() == commits_seen:
        return upgrade
    state = find_existing(store, graph.name, resume)
    return prepare_upgrade(store, state, graph, plan, allow_changed=allow_changed, config=config)


def redacted(error: StateError, graph: Graph) -> StateError:
    """Return `error` with the text of its cause redacted by the graph. An error of user code may quote an item."""
    cause = error.__cause__
    if cause is None:
        return error
    return StateError(str(error).replace(show_error(cause), graph.error_shown(cause)), code=problem_code(error))


def _decode(state: WholeState, graph: Graph, *, allow_changed: bool) -> SavedRun:
    """Return a stored state as values, without what no node of `graph` can use. Raises: StateError."""
    head = state.head
    removed = set(head.nodes) - graph.nodes.keys()
    snapshots = {}
    for shard, part in state.parts.items():
        names = part.nodes.keys() - removed
        decoded = {name: decoded_snapshot(part, name, graph.nodes.get(name)) for name in names}
        snapshots[shard] = without_foreign_states(graph, decoded, allow_changed=allow_changed)
    blocks = []
    for stored in head.blocks:
        try:
            block = ExchangeBlock(stored.number, decode_entries(stored.data))
        except StateError as error:
            raise StateError(
                f"the items from shard {stored.sender} on {stored.edge} cannot be read: {error}"
            ) from error
        blocks.append(UnreadBlock(stored.edge, stored.sender, stored.receiver, block))
    if not head.shards:  # the state of one loop
        return SavedRun(layout=None, shards=1, snapshots=snapshots, blocks=blocks)
    return SavedRun(head.layout, head.shards, snapshots, blocks)


def _warn_of_changed_keys(node: str) -> ResumeEffect:
    sentence = (
        f"{node} has another key function, and its state stays on the shards where it is, because "
        f"only its own class knows how it is divided; a key that has changed starts without state; state that a "
        f"KeyedStep or PerKey keeps moves with its keys"
    )
    return ResumeEffect(node, "node.keys_may_differ", sentence)


def _describe_place(shards: int) -> str:
    return how_many(shards, "shard") if shards else "one loop"
