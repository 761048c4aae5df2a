"""Let a run on one loop continue what shards have saved."""

from __future__ import annotations

from streamweave_lab.cluster.resuming.beginning import moved_at_rest, upgrade_for
from streamweave_lab.cluster.resuming.finding import Wish
from streamweave_lab.config.model import Config
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.resume import closed_early, config_differs
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.store import Store


def resume_on_one_loop(
    store: Store, graph: Graph, config: Config | None, resume: Wish, *, allow_changed: bool, has_lease: bool
) -> Resume | None:
    """Return what `graph` continues from. The run's first checkpoint makes that its newest state.

    Raises: StateError.
    """
    upgrade = (moved_at_rest if has_lease else upgrade_for)(store, graph, None, resume, allow_changed=allow_changed)
    if upgrade is None:
        return None
    before = upgrade.before
    return Resume(
        max(part.id for part in before.parts.values()),
        upgrade.after.snapshots.get(0, {}),
        upgrade.told,
        is_final=before.reason != "interval" and upgrade.way_back is None,
        closed=closed_early(before.reason, graph),
        differs=config_differs(before.first, config),
        way_back=upgrade.way_back,
        effects=upgrade.effects,
        damaged=before.passed_over,
    )
