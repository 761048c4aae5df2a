"""Read a run's Status. Nothing here changes the run.

`read_counters` returns the fields that change under the names that they have in a Status. The console uses it four
times a second, because making a whole Status takes longer than reading it.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import Any, NamedTuple, TypeVar

from pydantic import BaseModel

from streamweave_lab.config.model import Config, live_fields_of
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.execution_parts import Draining, Pausing, Reloads
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.counters import Counters, EdgeCounts, NodeCounts
from streamweave_lab.engine.readings.diagnosis import Diagnosis, Estimates, diagnose, waiting_for_a_source
from streamweave_lab.engine.readings.read_in_flight import items_owed, seconds_each, workloads
from streamweave_lab.engine.readings.read_losses import read_losses
from streamweave_lab.engine.readings.read_splits import newest_of, read_splits
from streamweave_lab.engine.replacing.notebook_edits import edited_nodes
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.quiet import quiet_limit
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.supervision import guarantee_under
from streamweave_lab.operators.map import Map
from streamweave_lab.operators.reshaping.lookup import Lookup
from streamweave_lab.operators.windows.window import Window
from streamweave_lab.status.diagnosis.in_flight import work_ahead
from streamweave_lab.status.document import (
    STATUS_VERSION,
    AwaitedStatus,
    CheckpointStatus,
    ConfigStatus,
    DrainStatus,
    EdgeStatus,
    LoopStatus,
    NodeStatus,
    ReasonCause,
    Status,
)
from streamweave_lab.status.document import NodeState as Doing
from streamweave_lab.status.lag import longest_wait
from streamweave_lab.status.losses import (
    losses_text,
)

D = TypeVar("D", bound=BaseModel)
_set = object.__setattr__  # the documents are frozen
_ESTIMATE_SECONDS = 0.9
"""A console makes estimates for every fourth frame."""
_FIELDS: dict[type[BaseModel], set[str]] = {}


def document(kind: type[D], /, **values: Any) -> D:
    """Return a document of values that the engine has counted, in the order of its fields, without checking them.

    `model_construct` takes four times as long and validation twice as long, and the console pays that on the kernel's
    event loop.
    """
    if (fields := _FIELDS.get(kind)) is None:
        fields = _FIELDS[kind] = set(kind.model_fields)
    made = kind.__new__(kind)
    _set(made, "__dict__", values)
    _set(made, "__pydantic_fields_set__", fields)
    _set(made, "__pydantic_extra__", None)
    _set(made, "__pydantic_private__", None)
    return made


def config_status(config: Config | None, known: Reloads) -> ConfigStatus | None:
    """Return the present configuration, without its secrets.

    It is made again only after a change: its fingerprint takes as long as everything else in a Status together.
    """
    if config is None:
        return None
    key = (known.version, known.last_at, known.applied, known.rejected, known.rolled_back, id(config))
    if known.status is None or known.status[0] != key:
        known.status = (
            key,
            ConfigStatus(
                version=known.version,
                schema_version=type(config).schema_version,
                epoch=known.epoch,
                sha256=config.fingerprint(),
                values=config.public(),
                sources=config.provenance(),
                live=live_fields_of(config),
                reloads=known.counts(),
                last_reload_successful=known.last_successful,
                last_reload_at=known.last_at,
            ),
        )
    return known.status[1]


def _checkpoint_status(run: Execution) -> CheckpointStatus | None:
    kept, resumed = run.checkpoints, run.resume_from
    if kept is None:
        return None
    positions = dict(kept.positions)
    if not positions and resumed is not None:
        positions = {name: each.position for name, each in resumed.kept.items() if each.position is not None}
    return document(
        CheckpointStatus,
        every=kept.every,
        committed=kept.committed,
        failed=kept.failed,
        last_id=kept.last_id,
        last_at=kept.last_at,
        problem=kept.problem,
        resumed_from=resumed and resumed.id,
        positions=positions,
    )


def _awaited_status(run: Execution, diagnosis: Diagnosis, now: float) -> AwaitedStatus | None:
    """Return the barrier under way, and the nodes that have not met it."""
    if run.ending is None or (found := run.awaited) is None:
        return None
    core, seconds = run.core, max(0.0, now - found.since)
    missing = {state.index for state in core.runners if not state.finished} if run.suspending else core.missing.copy()
    ahead = diagnosis.recent and work_ahead(workloads(core, diagnosis.recent, missing))
    return document(AwaitedStatus, purpose=found.purpose, seconds=seconds, nodes=found.nodes, ahead=ahead)


def _drain_status(drain: Draining | None, now: float) -> DrainStatus | None:
    if drain is None:
        return None
    timeout = drain.timeout if drain.timeout < inf else None
    if (report := drain.report) is None:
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


class Reason(NamedTuple):
    """Why a run is not ready: a word for programs, and a sentence for people."""

    cause: ReasonCause
    said: str


def why_not_ready(run: Execution, loop: LoopStatus, state: State) -> Iterable[Reason]:
    """Yield each reason why the run, whose state is `state`, is not ready."""
    if state is State.FAILED and run.failure is not None:
        where = run.failure.node and f"{run.failure.node}: "  # no node is to blame if state could not be saved
        yield Reason("failed", f"failed: {where}{run.error_shown(run.failure.error)}")
    elif state is State.STARTING and run.waits_for is not None:
        yield Reason("starting", "starting: the run it replaces has not ended")
    elif state is State.STARTING and run.waits_to_begin:
        yield Reason("starting", f"starting: {run.waits_to_begin}")
    elif state is State.DRAINING and run.draining is not None:
        yield Reason("draining", f"draining: {run.draining.phase()}")
    elif state is State.RUNNING and not run.core.sources_open:
        missing = "its sinks have not begun" if run.checkpoints is None else "its first checkpoint is not written"
        yield Reason("starting", f"starting: {missing} yet")
    elif state is not State.RUNNING:
        yield Reason("state", state.value)
        if run.events.replaced_by and run.lifecycle.over:
            yield Reason("replaced", f"{run.events.replaced_by}; {losses_text(run.losses, '0 items dropped')}")
        if state is State.PAUSED and run.pausing is not None:
            yield from cost_of_pause(run.pausing)
    if loop.stalled_seconds:
        by = loop.blocked_by or "something"
        said = f"the event loop has not answered for {loop.stalled_seconds:.0f} s: {by} blocks it"
        yield Reason("stalled_loop", said)
    if state is State.RUNNING and (stuck := stuck_edges(run.core)):
        remedy = "give them more capacity, as (a >> b).capacity(n) does"
        yield Reason("stuck", f"nothing can move: {', '.join(stuck)} wait for each other; {remedy}")
    yield from (Reason("hanging_item", str(hang)) for hang in run.hangs())
    if run.checkpointer is not None and state is not State.STARTING and not run.lifecycle.over:
        yield from (Reason("outage", why) for why in run.checkpointer.waits())
    if run.checkpoints is not None and run.checkpoints.lost and not run.lifecycle.over:
        remedy = "stop it, and start it again if it should continue"
        yield Reason("lost_store", f"it has lost its place in its store, and writes no more checkpoints; {remedy}")


def cost_of_pause(pause: Pausing) -> Iterable[Reason]:
    """Yield a reason for each source that falls behind, or holds items it cannot send, because the run is paused."""
    cost = pause.status()
    for name in pause.sources:
        if name in cost.grown:
            yield Reason("pause", f"{name} falls behind")
        elif name in cost.held:
            yield Reason("pause", f"{name} holds items that it cannot send")


def stuck_edges(core: Core) -> list[str]:
    """Return the full edges if nothing can move: every node with input waits for room, and nothing is in flight."""
    full = {c: c.blocked_since for c in core.channels if c.blocked_since is not None and c.queued >= c.capacity}
    if not full or core.current is not None or core.runnable or core.halted:
        return []
    if any(state.activity is BUSY for state in core.runners):
        return []
    if any(not state.finished and (state.held_by or state.source.gives_marks) for state in core.sources):
        return []  # another shard can make it move
    if any(channel.blocked_since != since for channel, since in full.items()):
        return []  # it moved while this thread was looking
    return [] if waiting_for_a_source(core).issuperset(full) else [channel.name for channel in full]


def frontier_of(core: Core) -> tuple[float | None, str | None]:
    """Return how far event time has come at the sinks, and the node that holds it back."""
    holders = core.progress.holders()
    return core.progress.time, _holder(core, core.runners[holders[0]]) if holders else None


def _holder(core: Core, state: NodeRunner) -> str:
    """Follow the slowest input upstream to the node that holds the frontier back."""
    while True:
        alive = [channel for channel in state.ins if not channel.ended and not channel.idle]
        if not alive:
            return state.node.name
        slowest = min(alive, key=lambda channel: channel.watermark)
        sender = core.runners[slowest.sender]
        if sender.promised > slowest.watermark:
            return state.node.name
        if isinstance(sender.node, Source) or sender.promised < sender.frontier:
            return sender.node.name
        state = sender


_DOING: tuple[Doing, ...] = ("idle", "busy", "blocked")
"""Indexed by Activity, which is a number. Looking it up in a dict would cost a call."""


def read_counters(run: Execution, *, each: bool = True) -> Counters:
    """Read everything that changes while the run works. From any thread.

    Without `each` there are no nodes and edges, and the diagnosis and progress of a running run may be a second old.
    """
    return _read(run, each=each)[0]


def _estimates(run: Execution, state: str, now: float, *, is_fresh: bool) -> Estimates:
    last = run.estimates
    if (
        not is_fresh
        and last is not None
        and last.state == state == "running"
        and now - last.made_at < _ESTIMATE_SECONDS
    ):
        return last
    splits = read_splits(run)
    diagnosis = diagnose(run.core, state, splits, run.outside.servers(run))
    made = Estimates(now, state, diagnosis, run.progress.read(state, run.reloads.version), splits)
    if not is_fresh:
        run.estimates = made
    return made


def _read(run: Execution, *, each: bool) -> tuple[Counters, Diagnosis]:
    core, now = run.core, run.core.clock.now()
    loop = LoopStatus() if run.monitor is None else run.monitor.status()
    with run.lifecycle.lock:
        state, over, events, drain = run.lifecycle.state, run.lifecycle.over, run.events.newest, run.draining
    reasons = tuple(why_not_ready(run, loop, state))
    failed = run.failure.node if over and run.failure is not None else None
    timed = run.started_now is not None and not over
    frontier, holder = frontier_of(core)
    _, _, diagnosis, progress, splits = _estimates(run, state.value, now, is_fresh=each)
    slow, full, sentence = diagnosis.bottleneck or (None, None, None)
    names, channels = (core.graph.nodes, core.channels) if each else ((), ())
    counters = Counters(
        state=state.value,
        ready=not reasons,
        reasons=tuple([reason.said for reason in reasons]),
        causes=tuple([reason.cause for reason in reasons]),
        taken_at=core.clock.wall(),
        started_at=run.started_at,
        ended_at=run.ended_at if over else None,
        uptime=0.0 if run.started_now is None else (run.ended_now if over and run.ended_now else now) - run.started_now,
        frontier=frontier,
        frontier_held_by=holder,
        bottleneck=sentence,
        bottleneck_edge=full,
        config=config_status(run.config, run.reloads),
        nodes=tuple([_node(core.by_name[name], core, now, timed, over, name == failed) for name in names]),
        edges=tuple([_edge(channel, now) for channel in channels]),
        events=events,
        loop=loop,
        drain=_drain_status(drain, now),
        checkpoint=_checkpoint_status(run),
        losses=read_losses(core),
        progress=progress,
        bottleneck_node=slow,
        standstill=diagnosis.standstill,
        to_drain=diagnosis.to_drain,
        awaited=_awaited_status(run, diagnosis, now),
        frontier_split=diagnosis.split,
        splits=splits,
        columns_notes=run.core.columns.notes(),
        servers=run.outside.servers(run),
        deliveries=run.outside.deliveries(run),
    )
    return counters, diagnosis


def _node(state: NodeRunner, core: Core, now: float, timed: bool, over: bool, failed: bool) -> NodeCounts:
    seconds = state.seconds.copy()
    if timed:
        seconds[IDLE if core.paused else state.activity] += max(0.0, now - state.since)
    position = backlog = total = None
    newest = state.newest
    if isinstance(state, SourceRunner):
        source, newest = state.source, newest_of(state)
        position, backlog, total = [reading(source, name) for name in ("position", "backlog", "total")]
    return NodeCounts(
        "failed" if failed else "ended" if over or state.ended else _DOING[state.activity],
        state.items_in.copy(),
        state.items_out.copy(),
        state.errors,
        state.late_items,
        state.dropped,
        0 if over else _held(state),
        state.restarts,
        seconds[BUSY],
        seconds[BLOCKED],
        seconds[IDLE],
        state.seconds_run(now) if timed or state.works_apart else state.run_seconds,
        None if state.frontier == -inf else state.frontier,
        None if newest == -inf else newest,
        position,
        backlog,
        total,
        _partly_late(state),
        state.node._unmatched if isinstance(state.node, Lookup) else None,
    )


def _held(state: NodeRunner) -> int:
    """Return how many items a node holds. If its own count cannot be read, warn and return 0."""
    try:
        return state.holds
    except user_failure():
        return reading(state.node, "holds") or 0


def _edge(channel: Channel, now: float) -> EdgeCounts:
    return EdgeCounts(
        channel.queued,
        channel.capacity,
        channel.peak,
        channel.sent,
        channel.received,
        channel.dropped,
        channel.seconds_blocked(now),
        channel.blocked_since is not None,
        None if channel.watermark == -inf else channel.watermark,
    )


def build_status(run: Execution) -> Status:
    """Return the whole Status."""
    (seen, diagnosis), core, now = _read(run, each=True), run.core, run.core.clock.now()
    timed = seen.started_at is not None and seen.ended_at is None
    newest = max((node.newest for node in seen.nodes if node.newest is not None), default=None)
    nodes = (
        _node_status(core.by_name[name], counts, seen, run, diagnosis, now, timed)
        for name, counts in zip(core.graph.nodes, seen.nodes, strict=True)
    )
    waited: list[float | None] = [edge.waited for edge in diagnosis.edges] or [None] * len(core.channels)
    return document(
        Status,
        status_version=STATUS_VERSION,
        graph=run.name,
        state=seen.state,
        ready=seen.ready,
        reasons=seen.reasons,
        causes=seen.causes,
        host=run.host,
        taken_at=seen.taken_at,
        started_at=seen.started_at,
        ended_at=seen.ended_at,
        uptime=seen.uptime,
        frontier=seen.frontier,
        frontier_held_by=seen.frontier_held_by,
        lag=None if seen.frontier is None or newest is None else max(0.0, newest - seen.frontier),
        bottleneck=seen.bottleneck,
        bottleneck_edge=seen.bottleneck_edge,
        config=seen.config,
        nodes=tuple(nodes),
        edges=tuple(map(_edge_status, core.channels, seen.edges, waited)),
        events=seen.events,
        loop=seen.loop,
        drain=seen.drain,
        checkpoint=seen.checkpoint,
        pause=run.pausing.status() if run.pausing is not None and seen.state == State.PAUSED.value else None,
        epoch=core.epoch,
        awaited=seen.awaited,
        shards=(),
        cluster=None,
        stale_seconds=seen.stale_seconds,
        progress=seen.progress,
        bottleneck_node=seen.bottleneck_node,
        standstill=seen.standstill,
        to_drain=seen.to_drain,
        frontier_split=seen.frontier_split,
        hot_shards=(),
        previous_run=run.recording and run.recording.previous,
    )


def _node_status(
    state: NodeRunner, counts: NodeCounts, seen: Counters, run: Execution, diagnosis: Diagnosis, now: float, timed: bool
) -> NodeStatus:
    node, source = state.node, isinstance(state, SourceRunner)
    due = run.core.restarts.due.get(state.index)
    use, recent = diagnosis.nodes[state.index] if diagnosis.nodes else None, None if source else diagnosis.recent
    splits = seen.splits.get(node.name)
    calls = state.calls if isinstance(state, AsyncRunner) and timed else None
    oldest = None if calls is None else calls.oldest(now)
    return document(
        NodeStatus,
        name=node.name,
        kind=state.kind,
        role="source" if source else "sink" if isinstance(node, Sink) else "step",
        **counts._asdict(),
        guarantee=_guarantee(state, run),
        quiet_seconds=max(0.0, now - state.quiet_since)
        if isinstance(state, SourceRunner) and timed and not state.ended
        else None,
        quiet_limit=_quiet_limit(state, run),
        resting_seconds=None if due is None else max(0.0, due - now),
        oldest_seconds=oldest,
        workers_lost=node.workers_lost if isinstance(node, Map) and node.workers else None,
        advice=None,
        refusals=run.events.examples.status(node.name, state.error_kinds) if state.error_kinds else (),
        detected_format=node.detected_format,
        dropped_by=state.dropped_by.copy(),
        unfinished=run.progress.unfinished(state),
        expected=run.progress.expected(state) if isinstance(state, SourceRunner) else None,
        slots=state.slot_count or None,
        slots_used=(state.slots_used if timed else 0) if state.slot_count else None,
        load=use and use.load,
        occupied=use and use.occupied,
        seconds_each=seconds_each(state, recent, now) if recent and (state.done or state.unfinished) else None,
        owed=0 if recent is None else items_owed(state, ends=True),
        splits=splits,
        on_columns=node.name in run.core.columns.on_columns,
        columns_note=seen.columns_notes.get(node.name),
        backlog_seconds=longest_wait(splits.lags) if splits else None,
        backlog_growth=state.backlog_growth(counts.backlog) if isinstance(state, SourceRunner) else None,
        server=seen.servers.get(node.name),
        delivery=seen.deliveries.get(node.name),
        lateness=state.gauge and state.gauge.figures(),
        edited=edited_nodes(run.lifecycle).get(node.name, ""),
        hangs_after=None if calls is None or oldest is None else calls.patience(now),
    )


def _partly_late(state: NodeRunner) -> int | None:
    if state.gauge is not None:
        return state.gauge.partly_late_items
    return 0 if isinstance(state.node, Window) else None


def _quiet_limit(state: NodeRunner, run: Execution) -> float | None:
    if not isinstance(state.node, Source) or state.ended:
        return None
    return quiet_limit(state.node, run.graph._quiet, run.core.clock.wall())


def _guarantee(state: NodeRunner, run: Execution) -> str | None:
    if not isinstance(sink := state.node, Sink):
        return None
    supervision = run.graph.supervise.get(sink.name)
    return guarantee_under(supervision, sink.guarantee, keeps_refused=bool(state.outs.get("error")))


def _edge_status(channel: Channel, counts: EdgeCounts, waited: float | None) -> EdgeStatus:
    return document(EdgeStatus, source=channel.source, target=channel.target, **counts._asdict(), waited=waited)
