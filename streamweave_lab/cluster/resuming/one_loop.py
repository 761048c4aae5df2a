"""Let a run on one event loop continue in a store that a run on workers has used.

`launch.resume` calls this if the shards (the copies of the graph on the workers) have saved the state, or have written
output after it. Their states are joined in memory. The first checkpoint of the new run makes that the newest state.
"""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.cluster.resuming.upgrade import prepare_upgrade, take_over_state
from streamweave_lab.config.model import Config
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.edits.changed_config import config_differs
from streamweave_lab.engine.resuming.resume import CheckpointOptions, make_resume
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.graph.graph import Graph


def resume_after_move(
    options: CheckpointOptions, state: WholeState, graph: Graph, config: Config | None, *, has_lease: bool
) -> Resume:
    """Move `state` to one loop, and return what `graph` continues from. Raises: StateError.

    With `has_lease` the run holds the store's lock on this graph, and stops shards that still work. Without it, this is
    only a trial, which changes nothing. In the calls below, `plan=None` means one loop instead of shards.
    """
    store, allow_changed = options.store, options.allow_changed
    if has_lease:
        upgrade = take_over_state(
            store, options.resume, state, graph, plan=None, allow_changed=allow_changed, config=config
        )
    else:
        upgrade = prepare_upgrade(store, state, graph, plan=None, allow_changed=allow_changed, config=config)
    # `upgrade.before` is the state as it is stored, and `upgrade.after` the joined one.
    snapshots = upgrade.after.snapshots.get(0, {})  # one loop counts as shard 0
    return replace(
        make_resume(upgrade.before, graph, snapshots, upgrade.description),
        # All shards have saved the configuration, so the checkpoint of the first will do.
        differs=config_differs(upgrade.before.first, graph, config),
        way_back=upgrade.way_back,  # set if the run goes back to a savepoint
        effects=upgrade.effects,  # what happens to the output that was written after the state
        answers=upgrade.answers,
    )
