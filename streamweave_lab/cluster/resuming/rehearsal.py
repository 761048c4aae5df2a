"""Rehearse a resume whose state has to move: to worker processes, from them, or to another number of shards.

A shard is a copy of the graph that handles some of the keys. This converts the state in memory exactly as a start
would, and has the engine test the snapshot of each node on each shard. Nothing is changed. `sw.rehearse` calls it.
"""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.moving import move_state
from streamweave_lab.cluster.resuming.upgrade import prepare_upgrade
from streamweave_lab.config.model import Config
from streamweave_lab.engine.resuming.resume import check_same_graph
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.engine.resuming.trials.rehearsal import (
    Rehearsal,
    rehearse_snapshots,
    with_effects,
    with_shadow_run,
)
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.store import Store


def rehearse_move(
    graph: Graph,
    store: Store | None,
    state: WholeState,
    shards: int | None,
    items: int,
    config: Config | None,
    *,
    allow_changed: bool,
) -> Rehearsal:
    """Rehearse a resume on so many `shards`: 0 for one event loop, and None for as many as the state has.

    With `items`, so many items of each source then pass through copies of the nodes, in a "shadow run" on one loop.
    Raises: StateError if the state is of another graph; what `Graph.plan` raises.
    """
    check_same_graph(state, graph.name)
    if shards is None:
        shards = state.head.shards
    plan = plan_spread(graph, shards) if shards else None
    try:
        # `upgrade.saved` is the decoded state, and `notes` are sentences on changed nodes and on damaged states.
        upgrade = prepare_upgrade(store, state, graph, plan, allow_changed=allow_changed, config=config)
    except StateError as error:
        return Rehearsal(ready=False, outcomes={}, problems=(str(error),))

    snapshots = [(name, snapshot) for name in graph.nodes for snapshot in upgrade.saved.snapshots_of(name).values()]
    report = rehearse_snapshots(graph, snapshots, config, notes=upgrade.notes)
    # Effects say what becomes of output written after the state. For a savepoint, `way_back` has them.
    report = with_effects(report, upgrade.way_back.effects if upgrade.way_back else upgrade.effects)
    if not report.ready or items <= 0:
        return report
    try:
        on_one_loop = move_state(upgrade.saved, graph, plan=None)
    except StateError as error:
        return replace(report, problems=(*report.problems, f"no shadow run, which needs one loop: {error}"))
    snapshot_by_node = on_one_loop.snapshots.get(0, {})  # one loop counts as shard 0
    return with_shadow_run(report, graph, snapshot_by_node, items, config)
