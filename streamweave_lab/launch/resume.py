"""Find the saved state from which a graph continues, for a run on one event loop or for a rehearsal.

Both take the same two steps. `find` reads the state that `resume=` names, whoever has saved it. The engine can use an
ordinary state of one loop as it is. If worker processes are involved, the package `cluster` moves the state first: it
joins or divides the state of the shards, which are the copies of the graph that run on the workers.

The imports are inside the functions, so that a run loads only what its case needs.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from streamweave_lab.engine.reconfigure.lasting import carry
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.store import Checkpoint

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.execution_parts import Resume
    from streamweave_lab.engine.resuming.resume import CheckpointOptions
    from streamweave_lab.engine.resuming.trials.rehearsal import Rehearsal
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.state.store import Store


def find_resume(options: CheckpointOptions, graph: Graph, config: Config | None, *, has_lease: bool) -> Resume | None:
    """Return what a run of `graph` on one loop continues from; None if there is no state. Raises: StateError.

    The engine may not import `cluster`, so `launch.start` hands it this function. `has_lease` says whether the run
    already has the sole right to write the graph's state to the store.
    """
    from streamweave_lab.cluster.resuming.finding import find
    from streamweave_lab.engine.resuming.resume import resume_in_place

    state = find(options.store, graph.name, options.resume)
    if state is None:
        return None
    carried = carry(state.first, graph, config)
    if not state.needs_move:
        return replace(resume_in_place(options, state, graph, carried.config), carried=carried)

    from streamweave_lab.cluster.resuming.one_loop import resume_after_move

    return replace(resume_after_move(options, state, graph, carried.config, has_lease=has_lease), carried=carried)


def rehearse(
    graph: Graph,
    checkpoint: Checkpoint | str | None = None,
    *,
    items: int = 0,
    config: Config | None = None,
    allow_changed: bool = False,
    store: Store | None = None,
    shards: int | None = None,
) -> Rehearsal:
    """Check whether `graph` can resume from a state, without changing anything. `sw.rehearse` describes the arguments.

    Raises: StateError if there is no such state, or it is damaged; ConfigError if `config` does not fit the graph.
    """
    from streamweave_lab.cluster.resuming.finding import find_existing
    from streamweave_lab.engine.reconfigure.fitting import config_for_start
    from streamweave_lab.engine.resuming.trials.rehearsal import rehearse_in_place

    config = config_for_start(graph, config)
    is_in_store = store is not None and isinstance(checkpoint, str | None)
    if not is_in_store and not isinstance(checkpoint, Checkpoint):
        hint = "; for the name of a savepoint, add store=" if isinstance(checkpoint, str) else ""
        raise TypeError(
            f"rehearse takes a checkpoint, such as store.latest({graph.name!r}), not {show(checkpoint)}{hint}"
        )
    resume = True if checkpoint is None else checkpoint  # as in `resume=True`, which means the newest state
    state = find_existing(store, graph.name, resume)
    config = carry(state.first, graph, config).config
    if not state.needs_move and not shards:  # 0 means one loop, and None as the state was saved
        return rehearse_in_place(graph, store, state, items, config, allow_changed=allow_changed)

    from streamweave_lab.cluster.resuming.rehearsal import rehearse_move

    return rehearse_move(graph, store, state, shards, items, config, allow_changed=allow_changed)
