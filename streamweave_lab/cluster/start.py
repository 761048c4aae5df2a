"""Start a graph on worker processes of this machine, or on a Dask cluster.

`Graph.start(workers=… or cluster=…)` leads here. This file checks the options, divides the graph into shards (copies
for a part of the keys), and hands that plan to a `Coordinator`. The coordinator does everything slow on a background
event loop, so the start returns its `ClusterRun` at once.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import Context, copy_context
from functools import partial
from importlib.util import find_spec
from typing import Any

from streamweave_lab.cluster.cluster_run import ClusterRun
from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.cluster.coordinator.heartbeats import Workers
from streamweave_lab.cluster.find_scheduler import Cluster, SchedulerAccess, scheduler_in
from streamweave_lab.cluster.local_workers import LocalWorkers, modules_for
from streamweave_lab.cluster.messages import Job
from streamweave_lab.cluster.plan.order import show_order_warning
from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS, SpreadPlan, plan_spread
from streamweave_lab.cluster.resuming.beginning import Beginning
from streamweave_lab.cluster.resuming.shard_state import find_head
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.cluster.shard.temporary_store import temporary_store
from streamweave_lab.config.model import Config
from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoints.edit_keeper import kept_bytes
from streamweave_lab.engine.core.snapshots.outer_state import OuterState
from streamweave_lab.engine.events.recording import record_bytes
from streamweave_lab.engine.events.unseen_failures import show_failure_if_unseen
from streamweave_lab.engine.loop_monitor import BEAT_SECONDS
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.engine.reconfigure.lasting import CarriedConfig
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.engine.resuming.resume import CheckpointOptions, ResumeChoice
from streamweave_lab.errors import StateError
from streamweave_lab.graph.copying.first_values import renew_for_shards
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.helpers.extras import needing
from streamweave_lab.http.client.attached import background_loop, hook_kernel
from streamweave_lab.state.outages import is_locked_or_away, without_waiting
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.sqlite import SqliteStore
from streamweave_lab.status.document import EventStatus


@collecting_less_often()  # it imports Dask, whose objects all stay
def start_on_workers(
    graph: Graph,
    config: Config | None,
    *,
    workers: int | None,
    cluster: Cluster | None,
    shards: int | None,
    store: Any,
    checkpoint_every: float | None,
    resume: ResumeChoice,
    allow_changed: bool = False,
    record: bool | int | str = True,
    go_back: bool | int | str = True,
    standby: bool = False,
) -> ClusterRun:
    """Start a graph and return its run at once. The options are those of `Graph.start`, which explains them.

    With `standby`, the run waits while another process leads it, and then takes over.
    """
    scheduler = None if cluster is None else scheduler_in(cluster)
    _check_request(workers, scheduler, store)
    CheckpointOptions(store, resume=resume, record=record, go_back=go_back)  # raises for options that do not fit
    if checkpoint_every is not None and not checkpoint_every > 0:
        raise StateError(f"checkpoint_every must be more than 0 seconds, not {checkpoint_every}")
    renew_for_shards(graph)  # shards must not begin with what an earlier run has left in the nodes
    log = ShardLog(temporary_store() if store is None else store, graph.name)  # the graph's tables in the store
    # The Beginning finds the state to resume from, and makes it fit the shards.
    beginning = Beginning(log, resume, shards, config=config, allow_changed=allow_changed, is_kept=store is not None)
    plan = _plan_shards(graph, beginning, shards)
    carried = CarriedConfig(config)
    with suppress(StateError), without_waiting():  # the coordinator looks again, when the earlier run has ended
        carried = beginning.carried(graph)
    job = Job(
        plan,
        carried.config,
        log.store,
        commit_every=checkpoint_every,
        resume=resume is True,  # for a checkpoint or savepoint that is named, the coordinator prepares the state
        allow_changed=allow_changed,
        has_temporary_store=store is None,
    )
    with _workers_for(graph, workers, scheduler) as pool:
        coordinator = Coordinator(job, pool, beginning, is_shared=cluster is not None, may_stand_by=standby)
    # Important events become warnings if nothing else shows them.
    coordinator.events.observe(partial(warn_if_unwatched, graph.name))
    cell = copy_context()  # tells a kernel under which cell to print; only one thread at a time can enter it
    coordinator.events.observe(lambda event: cell.copy().run(show_order_warning, graph.name, event))
    for name, message in OuterState(graph).inherited({} if resume else None):  # the workers have only copies
        coordinator.events.add("data.state_inherited", message, level="warning", node=name)
    if line := carried.added_to(""):
        say_under_the_cell(graph.name, line)
    coordinator.events.observe(partial(_correct_what_is_kept, graph.name, [each for _, each, _ in carried.events()]))
    run = ClusterRun(coordinator, background_loop(), has_store=store is not None)
    # The run's history; 0 keeps none.
    coordinator.keep_record(run.loop, limit=0 if store is None else record_bytes(record))
    if store is not None:
        coordinator.keep_before_edits(run.loop, kept_bytes(go_back))
    run._outlives_process = cluster is not None
    run._earlier = registry.enter(run)  # the run of the same name that this one will replace, if any
    hook_kernel()  # a notebook's kernel lists its runs, and ends them when it shuts down
    show_failure_if_unseen(run)
    # Context variables name who has caused an action. Use an empty context, so that the caller is not named for all
    # that the run does later.
    Context().run(asyncio.run_coroutine_threadsafe, run._live(), run.loop)
    with suppress(RuntimeError):  # no event loop is running here
        _keep_awake(asyncio.get_running_loop(), run)
    return run


def planned_shards(graph: Graph, store: Any, resume: ResumeChoice, shards: int | None) -> int:
    """Return among how many shards a start would divide a graph. Raises: StateError, GraphError."""
    _check_request(workers=1, cluster=None, store=store)  # only the store matters here
    if resume:
        stored = find_head(store, graph.name, resume)  # describes the state, without reading it
        if stored and not shards:
            shards = stored.shards
    return plan_spread(graph, shards or DEFAULT_SHARDS).shards


@contextmanager
def _workers_for(graph: Graph, number: int | None, scheduler: SchedulerAccess | None) -> Iterator[Workers]:
    """Give the workers of a run. If the block fails, end the processes that were started for them."""
    start_processes = partial(LocalWorkers, number or 1, modules_for(graph))
    begun = None
    if scheduler is None and "distributed" not in sys.modules and find_spec("distributed"):
        begun = start_processes()  # they import Dask while this process does
    try:
        with needing("running a graph on several workers", "cluster"):
            from streamweave_lab.cluster.dask import DaskWorkers, OwnWorkers
        yield OwnWorkers(start_processes, begun) if scheduler is None else DaskWorkers(*scheduler)
    except BaseException:
        if begun is not None:
            begun.close()
        raise


def _plan_shards(graph: Graph, beginning: Beginning, shards: int | None) -> SpreadPlan:
    """Divide the graph so that the stored state fits. If the store is busy, the coordinator corrects that later."""
    try:
        with without_waiting():
            return plan_spread(graph, beginning.shards_for(graph))
    except StateError as error:
        if not is_locked_or_away(error):
            raise
        return plan_spread(graph, shards or DEFAULT_SHARDS)


def _correct_what_is_kept(name: str, forecast: list[str], happened: EventStatus) -> None:
    """Name the lasting values under the cell, if the run begins with others than its start has named."""
    if happened.event in ("config.kept", "config.not_kept") and happened.message not in forecast:
        say_under_the_cell(name, happened.message)


def _keep_awake(loop: asyncio.AbstractEventLoop, run: ClusterRun) -> None:
    """Wake the caller's loop regularly, because a kernel whose loop sleeps cannot interrupt `await run.done()`."""
    if not run.settled:  # it has not ended
        loop.call_later(BEAT_SECONDS, _keep_awake, loop, run)


def _check_request(workers: int | None, cluster: SchedulerAccess | None, store: Any) -> None:
    """Raise an error with the remedy if a graph cannot be started as asked."""
    if (workers is None) == (cluster is None):
        raise ValueError(
            "a graph on shards needs either workers=, a number of processes on this machine, or cluster=, a Dask "
            "scheduler"
        )
    if workers is not None and workers < 1:
        raise ValueError(f"workers={workers}: at least 1 is needed")
    if cluster is not None and store is None:
        raise StateError(
            "a graph on a cluster needs store=, such as sw.PostgresStore(url), which all workers can reach"
        )
    if store is not None and not isinstance(store, TransactionalStore):
        raise StateError(
            f"{type(store).__name__} cannot keep the state of several workers; use sw.SqliteStore or sw.PostgresStore"
        )
    if isinstance(store, SqliteStore) and str(store.path) == ":memory:":
        raise StateError("workers cannot share a store in memory; give sw.SqliteStore a file, or leave store= out")
