"""Build the Status of a run in this process: the frozen document that `run.status()` returns and every view shows.

It takes two steps. The first reads the facts about the run as a whole, as a Status without nodes and edges. The second
adds those, and takes most of the time in a large graph. `build_status` takes both steps. `read_summary` takes only the
first, for the console, which reads a run four times a second.

Both may be called from any thread, and neither disturbs the run. `Execution` is the object that holds all parts of the
run, and its `core` has the scheduler, with a *runner* for each node. `document` makes a model without validating it.
"""

from __future__ import annotations

from math import inf

from streamweave_lab.config.model import Config, has_file, live_fields_of
from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.columns.advice import advice_on_rows
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.execution_parts import Draining, Reloads
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.diagnosis import Estimates, RecentDiagnosis, diagnose
from streamweave_lab.engine.readings.read_in_flight import workloads
from streamweave_lab.engine.readings.read_losses import read_earlier_losses, read_losses
from streamweave_lab.engine.readings.read_nodes import NodeReader, declared_counts
from streamweave_lab.engine.readings.read_signals import read_signals
from streamweave_lab.engine.readings.read_splits import read_splits
from streamweave_lab.engine.readings.readiness import why_not_ready
from streamweave_lab.engine.readings.summary import StatusSummary
from streamweave_lab.engine.readings.unvalidated import document
from streamweave_lab.engine.reconfigure.fitting import tunable_arguments
from streamweave_lab.engine.resuming.replacing.notebook_edits import nodes_with_old_code
from streamweave_lab.graph.facts import declared_traits
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.helpers.masking.hiding import hide_in_values
from streamweave_lab.status.condition import readiness
from streamweave_lab.status.diagnosis.bottleneck import bottleneck_fields
from streamweave_lab.status.diagnosis.in_flight import work_ahead
from streamweave_lab.status.document import (
    STATUS_VERSION,
    AwaitedStatus,
    CheckpointStatus,
    ConfigStatus,
    DrainStatus,
    LoopStatus,
    Status,
)
from streamweave_lab.status.ending import ENDED

_ESTIMATE_SECONDS = 0.9
"""For how long `read_summary` reuses its estimates, so that the console makes them only at every fourth reading."""


def build_status(run: Execution) -> Status:
    """Return the whole Status."""
    reader = _read_run(run, reuses_estimates=False)
    nodes = reader.read_nodes()
    edges = reader.read_edges()
    frontier = reader.summary.status.frontier
    newest = max((node.newest for node in nodes if node.newest is not None), default=None)
    lag = None if frontier is None or newest is None else max(0.0, newest - frontier)
    return document(Status, **vars(reader.summary.status) | {"lag": lag, "nodes": nodes, "edges": edges})


def read_summary(run: Execution) -> StatusSummary:
    """Return the facts about the run as a whole. Its diagnosis and progress may be a second old while it is running."""
    return _read_run(run, reuses_estimates=True).summary


def _read_run(run: Execution, *, reuses_estimates: bool) -> NodeReader:
    """Read the facts about the whole run. Return a reader for its nodes and edges at the same moment."""
    core = run.core
    now = core.clock.now()
    loop = LoopStatus() if run.monitor is None else run.monitor.status()
    with run.lifecycle.lock:  # so that the state and the events that tell of it agree
        state = run.lifecycle.state
        has_ended = run.lifecycle.over
        events = run.events.newest
        drain = run.draining
    reasons = tuple(why_not_ready(run, loop, state))
    frontier, frontier_holder = _frontier_and_holder(core)
    estimates = _recent_estimates(run, state.value, now) if reuses_estimates else _estimate(run, state.value, now)
    diagnosis = estimates.diagnosis
    taken_at = core.clock.wall()
    judgement = run.trends.judgement_in(state.value)
    status = document(
        Status,
        status_version=STATUS_VERSION,
        graph=run.name,
        state=state.value,
        **readiness(*reasons),
        host=run.host,
        taken_at=taken_at,
        started_at=run.started_at,
        ended_at=run.ended_at if has_ended else None,
        uptime=_uptime(run, now),
        frontier=frontier,
        frontier_held_by=frontier_holder,
        lag=None,
        **bottleneck_fields(diagnosis.bottleneck),
        config=config_status(run.config, run.reloads),
        nodes=(),
        edges=(),
        events=events,
        loop=loop,
        drain=_drain_status(drain, now),
        checkpoint=_checkpoint_status(run),
        pause=run.pausing.status() if run.pausing is not None and state is State.PAUSED else None,
        epoch=core.epoch,
        awaited=_awaited_status(run, diagnosis, now),
        shards=(),
        cluster=None,
        stale_seconds=None,
        progress=estimates.progress,
        standstill=diagnosis.standstill,
        to_drain=diagnosis.to_drain,
        frontier_split=diagnosis.split,
        hot_shards=(),
        previous_run=None if run.recording is None else run.recording.previous,
        tunable=tunable_status(run.graph, run.config, run.reloads),
        with_old_code=nodes_with_old_code(run.lifecycle),
        earlier_losses=read_earlier_losses(core),
        readiness_changed_at=run.lifecycle.readiness.changed_at(not reasons, taken_at, events, loop.stalled_seconds),
        processes=estimates.processes,
        limits=judgement.forecast(estimates.limits),
        findings=judgement.findings,
        breakpoint=None if (point := run.breakpoint) is None else point.status(),
        incidents=judgement.incidents,
    )
    summary = StatusSummary(
        status,
        losses=(*read_losses(core), *status.earlier_losses),
        splits=estimates.splits,
        columns_notes=core.columns.notes(),
        columns_advice=advice_on_rows(core, status.uptime),
        servers=run.outside.servers(run),
        deliveries=run.outside.deliveries(run),
        counts={runner.node.name: declared_counts(runner) for runner in core.runners},
        traits={runner.node.name: declared_traits(runner.facts, runner.node) for runner in core.runners},
        signals=estimates.signals,
    )
    reader = NodeReader(run, summary, diagnosis, now, has_ended=has_ended)
    if state is State.PAUSED and any(each["retained_log_bytes"] for each in estimates.signals.values()):
        status = status.model_copy(update={"nodes": reader.read_nodes()})  # no judge looks at their logs in a pause
    reader.summary = summary._replace(status=run.trends.with_incidents(status))
    return reader


def _estimate(run: Execution, state: str, now: float) -> Estimates:
    """Work out the costly parts of the first step: the diagnosis, the progress, the splits, signals and limits."""
    splits = read_splits(run)
    diagnosis = diagnose(
        run.core, state, splits, run.outside.servers(run), run.monitor.starved if run.monitor else None
    )
    progress = run.progress.read(state, run.reloads.version)
    signals = read_signals(run, now)
    limits = run.limits.read(run, signals, has_ended=state in ENDED)
    return Estimates(now, state, diagnosis, progress, splits, signals, **limits)


def _recent_estimates(run: Execution, state: str, now: float) -> Estimates:
    """Return the run's cached estimates if they are recent and it is still running; else make and cache new ones."""
    cached = run.estimates
    if cached is not None and cached.state == state == "running" and now - cached.made_at < _ESTIMATE_SECONDS:
        return cached
    estimates = run.estimates = _estimate(run, state, now)
    return estimates


def _uptime(run: Execution, now: float) -> float:
    """Return the seconds since the start. `started_now` is a monotonic time, as `now` is."""
    if run.started_now is None:
        return 0.0
    return run.counts_until(now) - run.started_now


def tunable_status(graph: Graph, config: Config | None, reloads: Reloads) -> dict[str, Arguments]:
    """Return by node the arguments that can be tuned. They are looked up once for each configuration."""
    if reloads.tunable is None or reloads.tunable[0] is not config:
        by_node = {
            node: {name: None if value == inf else value for name, value in arguments.items()}  # JSON has no infinity
            for node, arguments in tunable_arguments(graph, config).items()
        }
        reloads.tunable = (config, by_node)
    return reloads.tunable[1]


def config_status(config: Config | None, reloads: Reloads) -> ConfigStatus | None:
    """Return the present configuration, without its secrets.

    The result is cached in `reloads.status` until something changes, because the configuration's fingerprint takes as
    long as everything else in a Status together.
    """
    if config is None:
        return None
    cache_key = (reloads.version, reloads.last_at, reloads.applied, reloads.rejected, reloads.rolled_back, id(config))
    if reloads.status is not None:
        cached_key, cached_status = reloads.status
        if cached_key == cache_key:
            return cached_status
    status = ConfigStatus(
        version=reloads.version,
        schema_version=type(config).schema_version,
        epoch=reloads.epoch,
        sha256=config.fingerprint(),
        values=hide_in_values(config.public()),
        sources=config.provenance(),
        live=live_fields_of(config),
        has_file=has_file(config),
        reloads=reloads.counts(),
        last_reload_successful=reloads.last_successful,
        last_reload_at=reloads.last_at,
    )
    reloads.status = (cache_key, status)
    return status


def _checkpoint_status(run: Execution) -> CheckpointStatus | None:
    writer, resumed_from = run.checkpoints, run.resume_from
    if writer is None:
        return None
    positions = dict(writer.positions)  # by source: how many of its items are saved
    if not positions and resumed_from is not None:  # this run has not written a checkpoint yet
        positions = {name: saved.position for name, saved in resumed_from.kept.items() if saved.position is not None}
    return document(
        CheckpointStatus,
        every=writer.every,
        committed=writer.committed,
        failed=writer.failed,
        last_id=writer.last_id,
        last_at=writer.last_at,
        problem=writer.problem,
        resumed_from=None if resumed_from is None else resumed_from.id,
        positions=positions,
        problem_code=writer.problem_code,
        history=writer.history,
    )


def _awaited_status(run: Execution, diagnosis: RecentDiagnosis, now: float) -> AwaitedStatus | None:
    """Describe the barrier under way, if any: the marker that carries a checkpoint or a change through the graph."""
    barrier = run.pending_barrier
    if barrier is None:
        return None
    core = run.core
    if run.is_suspend_requested:  # that barrier ends each node that it passes
        not_reached = {runner.index for runner in core.runners if not runner.finished}
    else:
        not_reached = core.missing.copy()  # the indexes of the nodes that still wait for it
    # The work that is still ahead of the barrier, judged by how fast the nodes have recently been.
    ahead = None if diagnosis.recent is None else work_ahead(workloads(core, diagnosis.recent, not_reached))
    seconds = max(0.0, now - barrier.since)
    return document(AwaitedStatus, purpose=barrier.purpose, seconds=seconds, nodes=barrier.nodes, ahead=ahead)


def _drain_status(drain: Draining | None, now: float) -> DrainStatus | None:
    if drain is None:
        return None
    timeout = drain.timeout if drain.timeout < inf else None
    report = drain.report
    if report is None:  # it is under way
        return document(
            DrainStatus,
            phase=drain.phase(),
            complete=False,
            seconds=now - drain.began,
            dropped={},
            held_by=(),
            timeout=timeout,
        )
    return document(
        DrainStatus,
        phase="over",
        complete=report.complete,
        seconds=report.seconds,
        dropped=report.dropped,
        held_by=report.held_by,
        timeout=timeout,
    )


def _frontier_and_holder(core: Core) -> tuple[float | None, str | None]:
    """Return the run's frontier, which is how far event time has come at the sinks, and the node that holds it back."""
    slowest_sinks = core.progress.holders()  # indexes of runners
    holder = _holder_upstream_of(core, core.runners[slowest_sinks[0]]) if slowest_sinks else None
    return core.progress.time, holder


def _holder_upstream_of(core: Core, runner: NodeRunner) -> str:
    """Follow the input with the earliest watermark upstream, to the node that holds event time back.

    A watermark says how far event time has come on an edge. A runner has received `frontier`, and sent on `promised`.
    """
    while True:
        active_inputs = [channel for channel in runner.ins if not channel.ended and not channel.idle]
        if not active_inputs:
            return runner.node.name
        slowest = min(active_inputs, key=lambda channel: channel.watermark)
        sender = core.runners[slowest.sender]
        if sender.promised > slowest.watermark:  # a later watermark was sent, but this node has not taken it yet
            return runner.node.name
        if isinstance(sender.node, TimeOrigin) or sender.promised < sender.frontier:  # it holds time back itself
            return sender.node.name
        runner = sender
