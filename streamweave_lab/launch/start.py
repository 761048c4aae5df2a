"""Start a graph on one event loop or on workers, as its options ask.

`Graph.start`, `run_to_end` and `trace` check the graph and then call these functions; their docstrings describe the
options. On workers, a graph runs as several shards: copies that each handle some of the keys. The code for each way to
run is imported only when it is chosen, because that for workers is large and needs optional packages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.engine.events.event_log import warn
from streamweave_lab.engine.events.start_lines import noting_start
from streamweave_lab.engine.readings.read_losses import read_all_losses, warn_of_losses
from streamweave_lab.engine.reconfigure.fitting import config_for_start
from streamweave_lab.engine.resuming.resume import CheckpointOptions, resume_choice
from streamweave_lab.engine.starting.given_store import given_store
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.launch.resume import find_resume
from streamweave_lab.status.losses import leftovers_text
from streamweave_lab.to_jupyter.display import hook_this_kernel

if TYPE_CHECKING:
    from collections.abc import Mapping
    from os import PathLike

    from streamweave_lab.config.model import Config
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.launch.types import Checkpoint, Cluster, ClusterRun, LocalRun, ShardedRun, Trace
    from streamweave_lab.state.find_store import StoreOrPlace
    from streamweave_lab.state.store import Store


@noting_start
def start(
    graph: Graph,
    config: Config | str | PathLike[str] | None,
    *,
    host: str,
    replace: str | None,
    store: StoreOrPlace | None,
    checkpoint_every: float | None,
    resume: bool | int | str | Checkpoint,
    allow_changed: bool,
    at_end: Literal["close", "suspend"],
    workers: int | None,
    cluster: Cluster | None,
    shards: int | None,
    record: bool | int | str,
    go_back: bool | int | str,
) -> LocalRun | ClusterRun:
    """Start the graph, and return its run at once. `workers`, `cluster` or `shards` puts it on worker processes."""
    config = config_for_start(graph, config)
    store = given_store(store)  # a path or URL becomes a store
    resume = resume_choice(resume)
    if workers is None and cluster is None and shards is None:
        from streamweave_lab.engine.starting.start import start as start_on_one_loop

        checkpointing = CheckpointOptions(
            store=store,
            every=checkpoint_every,
            resume=resume,
            allow_changed=allow_changed,
            at_end=at_end,
            record=record,
            go_back=go_back,
            find_resume=find_resume,  # the engine cannot itself read state that workers have saved
            may_hand_over=True,  # `resume=True` needs no store: the earlier run can pass its state on in memory
        )
        here = start_on_one_loop(graph, config, host=host, replace=replace, checkpointing=checkpointing)
        return _with_ways_back(here, store)

    from streamweave_lab.cluster.plan.spread import check_numbers
    from streamweave_lab.cluster.start import start_on_workers

    check_numbers(workers, shards)
    if at_end != "close" or replace is not None:
        raise ValueError(f"graph {graph.name!r}: at_end= and replace= cannot be used on workers")
    on_workers = start_on_workers(
        graph,
        config,
        workers=workers,
        cluster=cluster,
        shards=shards,
        store=store,
        checkpoint_every=checkpoint_every,
        resume=resume,
        allow_changed=allow_changed,
        record=record,
        go_back=go_back,
    )
    return _with_ways_back(on_workers, store)


def _with_ways_back(run: LocalRun | ClusterRun, store: Store | None) -> LocalRun | ClusterRun:
    if store is not None:
        from streamweave_lab.launch.going_back import offer_ways_back  # a run without a store is spared its imports

        offer_ways_back(run, store)
    return run


def run_to_end(
    graph: Graph,
    config: Config | str | PathLike[str] | None,
    *,
    deterministic: bool,
    store: StoreOrPlace | None,
    checkpoint_every: float | None,
    resume: bool | int | str | Checkpoint,
    allow_changed: bool,
    at_end: Literal["close", "suspend"],
    shards: int | None,
    record: bool | int | str,
) -> LocalRun | ShardedRun:
    """Run the graph in this process until its sources have ended. Warn once if it has dropped items.

    With `shards`, so many shards are simulated in this process, without workers.
    """
    config = config_for_start(graph, config)
    store = given_store(store)
    resume = resume_choice(resume)
    if in_kernel():
        hook_this_kernel()  # so that SIGTERM interrupts the run, as JupyterLab's restart does
    run: LocalRun | ShardedRun
    if shards is None:
        from streamweave_lab.engine.starting.run_to_end import run_to_end as run_one_loop_to_end

        checkpointing = CheckpointOptions(
            store=store,
            every=checkpoint_every,
            resume=resume,
            allow_changed=allow_changed,
            at_end=at_end,
            record=record,
            find_resume=find_resume,
        )
        run = run_one_loop_to_end(graph, config, deterministic=deterministic, checkpointing=checkpointing)
        losses = read_all_losses(run.core)
    else:
        from streamweave_lab.cluster.virtual import run_shards_to_end

        has_state_options = store is not None or bool(resume) or allow_changed or at_end != "close"
        if has_state_options or checkpoint_every is not None or not deterministic:
            raise ValueError(
                f"graph {graph.name!r}: shards= cannot be used with the other options of run_to_end; leave them out, "
                "or use graph.start(workers=2, store=…) for shards that keep their state"
            )
        run = run_shards_to_end(graph, config, shards)
        losses = run.status().losses
        if leftovers := leftovers_text(losses, is_orderly=True):  # these shards have no coordinator to warn
            warn(f"run {graph.name!r}: {leftovers}")
    warn_of_losses(graph.name, losses, own_frames=2)  # point at the caller of `Graph.run_to_end`
    run._has_warned = True  # so that `run.done()` does not warn again
    return run


def trace(graph: Graph, config: Config | str | PathLike[str] | None, items: int, inputs: Mapping[str, Any]) -> Trace:
    """Trace the first items of the graph in this process."""
    from streamweave_lab.engine.tracing.running import record
    from streamweave_lab.engine.tracing.trace import Trace

    return Trace(record(graph, config_for_start(graph, config), items, inputs))
