"""Try out whether a graph could resume from a saved state, without changing anything outside.

The test is a round trip: each node's snapshot is restored into a throwaway copy of the node, the copy takes a new
snapshot, and both must be equal. Nodes that touch the outside are not opened, so their state is only decoded and
migrated. If all nodes pass, a shadow run may follow, which sends the next items through copies of the nodes.

`sw.rehearse` finds the state. It calls `rehearse_in_place` for an ordinary state of one event loop. For a state that
has to move to or from worker processes, the package `cluster` calls `rehearse_snapshots` and `with_shadow_run`.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.core.snapshots.marks import made_with
from streamweave_lab.engine.core.snapshots.marks.aggregates import sentences_on_aggregates
from streamweave_lab.engine.core.snapshots.marks.initials import declared_initials, edited_initials, ignored_edit_text
from streamweave_lab.engine.core.snapshots.outer_state import watching_trial
from streamweave_lab.engine.resuming.edits.changed_nodes import compare_nodes
from streamweave_lab.engine.resuming.edits.other_kinds import describe_kind_changes, dropped_states
from streamweave_lab.engine.resuming.going_back import ResumeEffect, plan_way_back
from streamweave_lab.engine.resuming.resume import as_savepoint_if_restored, fitting_snapshots
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.engine.resuming.trials.asking import ask_rollback_in_place
from streamweave_lab.engine.resuming.trials.restore_trial import opened_copy, writes_outside
from streamweave_lab.engine.resuming.trials.shadow import Shadow, run_shadow
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, configure_node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many, show, show_error
from streamweave_lab.state.codec.codec import encode
from streamweave_lab.state.store import Store

Outcome = Literal["restored", "readable", "stateless", "differs", "failed"]
_BEST_TO_WORST: tuple[Outcome, ...] = ("stateless", "readable", "restored", "differs", "failed")


@dataclass(frozen=True)
class Rehearsal:
    """What happened to each node. `ready` says whether the graph could resume from the checkpoint."""

    ready: bool
    outcomes: dict[str, Outcome]
    """By node: "restored" if its state is the same afterwards; "readable" if only decoding was tried, because the node
    touches the outside (sources, most sinks, awaited work); "stateless"; "differs" if its state changed; "failed"."""
    problems: tuple[str, ...]
    """A sentence for everything that prevents resuming, or that will be different."""
    shadow: Shadow | None = None
    """What the next items would do, if that was asked for."""
    going_back: dict[str, str] = field(default_factory=dict)
    """Of a savepoint, by source and sink: a sentence on what happens to its items or output since then."""


def rehearse_in_place(
    graph: Graph, store: Store | None, state: WholeState, items: int, config: Config | None, *, allow_changed: bool
) -> Rehearsal:
    """Rehearse the resume of a run on one loop from a state that needs no move."""
    report = _rehearse_nodes(graph, state, items, config, allow_changed=allow_changed)
    if store is None:
        return report
    state = as_savepoint_if_restored(store, state)
    try:
        answers = ask_rollback_in_place(store, graph, state, config, allow_changed=allow_changed)
        if state.savepoint is None:
            return report
        name = state.savepoint_name
        way_back = plan_way_back(store, graph, name, state.savepoint, allow_changed=allow_changed, answers=answers)
    except StateError as error:
        return replace(report, ready=False, problems=(*report.problems, str(error)))
    return with_effects(report, way_back.effects)


def _rehearse_nodes(
    graph: Graph, state: WholeState, items: int, config: Config | None, *, allow_changed: bool
) -> Rehearsal:
    nodes = compare_nodes(state, graph)
    changes = [f"nodes {change}" for change in nodes.described]
    try:
        # Changes are allowed here even if they would stop a start, so that the report has the outcome of each node.
        snapshots = fitting_snapshots(state, graph, allow_changed=True)
    except StateError as error:
        return Rehearsal(ready=False, outcomes={}, problems=(*changes, str(error)))
    # A snapshot also names the arguments that its state was made with, such as the key function.
    arguments = [str(change) for change in made_with.changes(graph, snapshots)]
    if dropped := dropped_states(snapshots):
        changes += [f"nodes {change}" for change in describe_kind_changes(graph, [snapshots])]
    report = rehearse_snapshots(graph, snapshots.items(), config, notes=[*changes, *arguments])
    if (nodes.needs_option or arguments or dropped) and not allow_changed:
        return replace(report, ready=False)
    if report.ready and items > 0:
        return with_shadow_run(report, graph, snapshots, items, config)
    return report


def rehearse_snapshots(
    graph: Graph, snapshots: Iterable[tuple[str, NodeSnapshot]], config: Config | None, *, notes: Iterable[str]
) -> Rehearsal:
    """Test the round trip of each snapshot, which comes with its node's name. The report's problems begin with `notes`.

    A node that ran on several shards has a snapshot for each, and gets the worst of their outcomes.
    """
    outcomes: dict[str, Outcome] = {}
    problems = list(notes)
    for name, snapshot in snapshots:
        outcome, problem = _try_round_trip(graph[name], snapshot, config)
        outcomes[name] = max(outcome, outcomes.get(name, outcome), key=_BEST_TO_WORST.index)
        problems += [str(change) for change in made_with.changes(graph, {name: snapshot})]
        edited = edited_initials(graph[name], declared_initials(graph[name]), snapshot.marks)
        problems += [ignored_edit_text(graph[name], each) for each in edited]
        problems += [sentence for sentence, _ in sentences_on_aggregates(graph[name], snapshot)]
        if problem:
            prefix = f"{name}: "
            problems.append(prefix + problem.removeprefix(prefix))  # it may begin with the name already
    is_ready = all(outcome not in ("failed", "differs") for outcome in outcomes.values())
    return Rehearsal(is_ready, outcomes, tuple(dict.fromkeys(problems)))


def with_shadow_run(
    report: Rehearsal, graph: Graph, snapshots: Mapping[str, NodeSnapshot], items: int, config: Config | None
) -> Rehearsal:
    """Do a shadow run with `items` items of each source, and return `report` with its result added."""
    with watching_trial(graph):
        shadow = run_shadow(graph, snapshots, items, config)
    if not shadow.failed:
        return replace(report, shadow=shadow)
    problem = f"the shadow run failed in {shadow.failed}"
    return replace(report, ready=False, problems=(*report.problems, problem), shadow=shadow)


def with_effects(report: Rehearsal, effects: Iterable[ResumeEffect]) -> Rehearsal:
    """Return a report that also says what the resume means for input and output."""
    return replace(report, going_back={effect.node: effect.sentence for effect in effects})


# --- The round trip of one snapshot ---


def _try_round_trip(node: Node, snapshot: NodeSnapshot, config: Config | None) -> tuple[Outcome, str]:
    """Return the outcome for one snapshot, and a sentence about its problem or ""."""
    if isinstance(node, Source) and node.total is not None and (snapshot.position or 0) > node.total:
        total = how_many(node.total, "item")
        return "failed", f"it has only {total}, and the checkpoint was taken after {snapshot.position}"
    if snapshot.state is None:
        return "stateless", ""
    try:
        saved = migrated(node, snapshot)
        if _touches_outside(node):
            return "readable", ""
        restored = _state_after_restore(node, saved, config, SYSTEM_CLOCK.wall())
        # Built-in hooks need no comparison: they raise for a state that does not fit, and may rightly add or drop a
        # part of it, such as a new PerKey attribute.
        is_built_in = users_hook(node, ("snapshot", "restore")) is None
        if is_built_in or encode(restored) == encode(saved):
            return "restored", ""
        restored_in_1970 = _state_after_restore(node, saved, config, clock_time=0.0)
        where = difference(saved, _without_clock_readings(restored, restored_in_1970, saved))
    except StateError as error:
        return "failed", str(error)
    except user_failure() as error:
        return "failed", show_error(error)
    if where:
        return "differs", f"its restored state differs from the checkpoint: {where}"
    return "restored", ""


def _touches_outside(node: Node) -> bool:
    if isinstance(node, Source) or node.awaits:  # awaited work is taken to call a service
        return True
    return writes_outside(node)


def _state_after_restore(node: Node, state: Any, config: Config | None, clock_time: float) -> Any:
    """Restore `state` into a copy of the node whose clock stands at `clock_time`, and return the copy's snapshot."""
    with opened_copy(node, clock_time) as trial:
        trial.restore(copy.deepcopy(state))  # a node may change the state that it was given
        configure_node(trial, config)
        return trial.snapshot()


def _without_clock_readings(now: Any, earlier: Any, saved: Any) -> Any:
    """Return the state that was restored `now`, with the `saved` value wherever a float depends on the clock.

    A float depends on the clock if it differs in the state that was restored at an `earlier` time. Such a value, as the
    seconds until a timer is due, may rightly change in a round trip.
    """
    if type(now) is type(earlier) is type(saved):
        if type(now) is dict and now.keys() == earlier.keys() == saved.keys():
            return {key: _without_clock_readings(value, earlier[key], saved[key]) for key, value in now.items()}
        if type(now) in (list, tuple) and len(now) == len(earlier) == len(saved):
            return type(now)(map(_without_clock_readings, now, earlier, saved))
        if type(now) is float and now != earlier:
            return saved
    return now


def difference(before: Any, after: Any, place: str = "it") -> str:
    """Describe the first place in which two states differ; "" if they are equal.

    The sentence quotes no values, because a state contains items, which may be confidential.
    """
    if type(before) is not type(after):
        return f"{place} is of type {type(after).__name__} instead of {type(before).__name__}"
    if isinstance(before, dict):
        for key in before:
            if key not in after:
                return f"{place} has no {show(key)} any more"
            if sentence := difference(before[key], after[key], f"{place}[{show(key)}]"):
                return sentence
        new_keys = [key for key in after if key not in before]
        return f"{place} has {show(new_keys[0])}, which is new" if new_keys else ""
    if isinstance(before, list | tuple):
        if len(before) != len(after):
            return f"{place} has {len(after)} entries instead of {len(before)}"
        for index, (old, new) in enumerate(zip(before, after, strict=True)):
            if sentence := difference(old, new, f"{place}[{index}]"):
                return sentence
        return ""
    return "" if encode(before) == encode(after) else f"{place} has another value"
