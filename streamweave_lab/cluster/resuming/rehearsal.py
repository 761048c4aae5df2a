"""Rehearse a resume in which shards are involved. It takes the same steps as a start, and changes nothing."""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.cluster.moving import moved
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.finding import Wish, find
from streamweave_lab.cluster.resuming.upgrade import Upgrade, upgraded
from streamweave_lab.cluster.resuming.whole_state import WholeState
from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.snapshots.made_with import changes
from streamweave_lab.engine.resuming.rehearsal import Outcome, Rehearsal, tried, with_shadow
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.showing import show
from streamweave_lab.state.store import Store

_WORSE: tuple[Outcome, ...] = ("stateless", "readable", "restored", "differs", "failed")
"""The worst outcome on any shard is that of the node."""


def existing(store: Store | None, graph: str, resume: Wish) -> WholeState:
    """Return the state that `resume` names. Raises: StateError if there is none, or it is damaged."""
    if (state := find(store, graph, resume)) is None:
        raise StateError(f"{show(store)} has no checkpoint of graph {graph!r}")
    return state


def rehearse_move(
    graph: Graph,
    store: Store | None,
    resume: Wish,
    shards: int | None,
    items: int,
    config: Config | None,
    *,
    allow_changed: bool,
) -> Rehearsal:
    """See `rehearse`. Raises: StateError if there is no such state; what `Graph.plan` raises."""
    state = existing(store, graph.name, resume)
    number = state.head.shards if shards is None else shards
    plan = plan_spread(graph, number) if number else None
    try:
        upgrade = upgraded(store, state, graph, plan, allow_changed=allow_changed)
    except StateError as error:
        return Rehearsal(False, {}, (str(error),))
    report = _restored(upgrade, graph, config)
    if not report.ready or items <= 0:
        return report
    try:
        kept = moved(upgrade.saved, graph, None).snapshots.get(0, {})
    except StateError as error:
        return replace(report, problems=(*report.problems, f"no shadow run, which needs one loop: {error}"))
    return with_shadow(report, graph, kept, items, config)


def _restored(upgrade: Upgrade, graph: Graph, config: Config | None) -> Rehearsal:
    outcomes: dict[str, Outcome] = {}
    problems = [*(f"nodes {change}" for change in upgrade.changes), *upgrade.before.passed_over]
    for node in graph:
        for part in upgrade.saved.parts(node.name).values():
            outcome, problem = tried(node, part, config)
            outcomes[node.name] = max(outcome, outcomes.get(node.name, outcome), key=_WORSE.index)
            problems += [*map(str, changes(graph, {node.name: part})), *filter(None, [problem])]
    effects = upgrade.way_back.effects if upgrade.way_back else upgrade.effects
    is_ready = not {"failed", "differs"} & set(outcomes.values())
    going_back = {each.node: each.sentence for each in effects}
    return Rehearsal(is_ready, outcomes, tuple(dict.fromkeys(problems)), going_back=going_back)
