"""Read the NodeStatus of each node and the EdgeStatus of each edge, for `build_status.py`.

The counters of a node are in its *runner*, the engine's object that drives the node. Those of an edge are in its
*channel*, the queue between two runners. Both may change while another thread reads them here.

`read_count(node, name)` returns a count of a user's node, such as `backlog`; None if it has none or that raises.
A runner uses -inf for an event time that is not known yet; a Status uses None.
"""

from __future__ import annotations

from math import inf

from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.watchers.keys import KeySampler
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.readings.diagnosis import RecentDiagnosis
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.engine.readings.read_in_flight import items_owed, seconds_each
from streamweave_lab.engine.readings.read_splits import newest_of
from streamweave_lab.engine.readings.summary import StatusSummary
from streamweave_lab.engine.readings.unvalidated import document
from streamweave_lab.engine.resuming.replacing.notebook_edits import edited_nodes
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Sink, role_of
from streamweave_lab.graph.quiet import quiet_limit
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.supervision import guarantee_under
from streamweave_lab.status.counters import DECLARED
from streamweave_lab.status.document import EdgeStatus, NodeState, NodeStatus
from streamweave_lab.status.lag import longest_wait, seconds_to_catch_up

_UNDECLARED: dict[str, int | None] = dict.fromkeys(each.field for each in DECLARED)
_STATE_BY_ACTIVITY: tuple[NodeState, ...] = ("idle", "busy", "blocked")
"""Indexed by a runner's `activity`, which is a number."""


def declared_counts(runner: NodeRunner) -> dict[str, int | None]:
    """Return the counters that only some nodes have, by their fields."""
    counts = _UNDECLARED | {field: read() for field, read in runner.facts.counters.items() if field in _UNDECLARED}
    if gauge := runner.watcher(Gauge):  # it also knows of joins, and of what earlier workers have counted
        counts["partly_late"] = gauge.partly_late_items
    return counts


class NodeReader:
    """Reads the nodes and edges of a run for one Status, whose facts about the whole run are in `summary` already."""

    def __init__(
        self, run: Execution, summary: StatusSummary, diagnosis: RecentDiagnosis, now: float, *, has_ended: bool
    ) -> None:
        self._run = run
        self.summary = summary
        self._diagnosis = diagnosis
        self._now = now
        """The time of the run's monotonic clock at which the Status is taken."""
        self._has_ended = has_ended
        self._is_live = run.started_now is not None and not has_ended
        """Whether the run has started and not ended."""

    def read_nodes(self) -> tuple[NodeStatus, ...]:
        """Return the status of each node, in the order of the graph."""
        core = self._run.core
        return tuple(self._read(core.by_name[name]) for name in core.graph.nodes)

    def read_edges(self) -> tuple[EdgeStatus, ...]:
        """Return the status of each edge, in the order of `core.channels`."""
        until = self._run.counts_until(self._now)
        return tuple(
            document(
                EdgeStatus,
                source=channel.source,
                target=channel.target,
                queued=channel.queued,
                capacity=channel.capacity,
                peak=channel.peak,
                sent=channel.sent,
                received=channel.received,
                dropped=channel.dropped,
                blocked_seconds=channel.seconds_blocked(self._now),
                blocked=channel.blocked_since is not None,
                frontier=_time_or_none(channel.watermark),
                waited=self._diagnosis.edges[index].waited if self._diagnosis.edges else None,
                wait_seconds=channel.wait_seconds,
                recent_wait=self._run.core.runners[channel.receiver].timing.recent_wait(channel, until),
            )
            for index, channel in enumerate(self._run.core.channels)
        )

    def _read(self, runner: NodeRunner) -> NodeStatus:
        run, summary, now = self._run, self.summary, self._now
        node = runner.node
        gauge, sampler = runner.watcher(Gauge), runner.watcher(KeySampler)
        seconds = self._seconds_by_activity(runner)
        splits = summary.splits.get(node.name)
        restart_at = run.core.restarts.due.get(runner.index)  # only for a node that waits to restart after a failure
        # An ended or not yet begun run has no diagnosis.
        usage = self._diagnosis.nodes[runner.index] if self._diagnosis.nodes else None

        # These apply only to sources, and those about event time also to a SetTime.
        position = backlog = total = expected = backlog_growth = quiet_seconds = still_seconds = stands_for = None
        if isinstance(runner, SourceRunner):
            position, backlog, total = [read_count(runner.source, name) for name in ("position", "backlog", "total")]
            expected = run.progress.expected(runner)
            backlog_growth = runner.backlog_growth(backlog)
        if isinstance(runner, StampingRunner) and self._is_live and not runner.ended:
            quiet_seconds = max(0.0, now - runner.quiet_since)
            stands_for = runner.stands_for
            if isinstance(runner, SourceRunner) and splits and splits.holder and splits.holder.state == "quiet":
                still_seconds = run.core.recent.seconds_without_progress(runner)

        # These apply only to other nodes, and need the counters of the last seconds.
        seconds_per_item, owed = None, 0
        recent = self._diagnosis.recent
        if recent is not None and not isinstance(runner, SourceRunner):
            owed = items_owed(runner, input_ends=True)  # what it would still send, such as results of windows
            if runner.done or runner.unfinished:  # both count items
                seconds_per_item = seconds_each(runner, recent, now)

        # These apply only to nodes that work on several items at once.
        slots_used = oldest_call_seconds = hangs_after = None
        if runner.slot_count:
            slots_used = runner.slots_used if self._is_live else 0
        if isinstance(runner, AsyncRunner) and self._is_live:
            oldest_call_seconds = runner.calls.oldest(now)
            if oldest_call_seconds is not None:
                hangs_after = runner.calls.patience(now)

        # `NodeStatus` explains each field. `document` makes one without validation.
        return document(
            NodeStatus,
            name=node.name,
            kind=runner.kind,
            role=role_of(node),
            state=self._state(runner),
            items_in=runner.items_in.copy(),
            items_out=runner.items_out.copy(),
            errors=runner.errors,
            late=runner.late_items,
            dropped=runner.dropped,
            held=0 if self._has_ended and not runner.core.has_kept else _items_held(runner),
            restarts=runner.restarts,
            busy_seconds=seconds[BUSY],
            blocked_seconds=seconds[BLOCKED],
            idle_seconds=seconds[IDLE],
            # A node that `works_apart` has a thread, whose seconds only `seconds_run` includes.
            run_seconds=runner.seconds_run(now) if self._is_live or runner.works_apart else runner.run_seconds,
            frontier=_time_or_none(runner.frontier),
            newest=_time_or_none(newest_of(runner)),
            position=position,
            backlog=backlog,
            total=total,
            **summary.counts[node.name],
            guarantee=_guarantee(runner, run),
            quiet_seconds=quiet_seconds,
            quiet_limit=_quiet_limit(runner, run),
            resting_seconds=None if restart_at is None else max(0.0, restart_at - now),
            oldest_seconds=oldest_call_seconds,
            advice=None,
            refusals=run.events.examples.status(node.name, runner.error_kinds) if runner.error_kinds else (),
            detected_format=node.detected_format,
            dropped_by=runner.dropped_by.copy(),
            unfinished=run.progress.unfinished(runner),
            expected=expected,
            slots=runner.slot_count or None,
            slots_used=slots_used,
            load=None if usage is None else usage.load,
            occupied=None if usage is None else usage.occupied,
            seconds_each=seconds_per_item,
            owed=owed,
            splits=splits,
            on_columns=node.name in run.core.columns.on_columns,
            columns_note=summary.columns_notes.get(node.name),
            columns_advice=summary.columns_advice.get(node.name),
            backlog_seconds=longest_wait(splits.lags) if splits else None,
            backlog_growth=backlog_growth,
            catches_up_in=seconds_to_catch_up(backlog, backlog_growth),
            server=summary.servers.get(node.name),
            delivery=summary.deliveries.get(node.name),
            lateness=gauge.figures() if gauge else None,
            edited=edited_nodes(run.lifecycle).get(node.name, ""),
            hangs_after=hangs_after,
            full_slots=run.core.recent.full_slots(runner) if self._is_live else None,
            still_seconds=still_seconds,
            stands_for=stands_for,
            supervision=_policy(runner, run),
            traits=summary.traits[node.name],
            limited_by=None if usage is None else usage.limited_by,
            **summary.signals[node.name],
            part=run.graph._membership.get(node.name, ()),
            key_sample=sampler.figures(node.name, run.events.texts) if sampler else None,
        )

    def _state(self, runner: NodeRunner) -> NodeState:
        if self._has_ended:
            failure = self._run.failure
            return "failed" if failure is not None and failure.node == runner.node.name else "ended"
        return "ended" if runner.ended else _STATE_BY_ACTIVITY[runner.activity]

    def _seconds_by_activity(self, runner: NodeRunner) -> list[float]:
        """Return how long a node was idle, busy and blocked. The runner has not yet added its present activity."""
        run = self._run
        if run.started_now is None:
            return [0.0, 0.0, 0.0]
        seconds = runner.seconds.copy()
        activity = IDLE if run.core.paused or run.core.halted else runner.activity
        seconds[activity] += max(0.0, run.counts_until(self._now) - runner.since)
        return seconds


def _time_or_none(event_time: float) -> float | None:
    return None if event_time == -inf else event_time


def _items_held(runner: NodeRunner) -> int:
    """Return how many items a node holds. If the `holds` of a user's node raises, `read_count` warns, and this is 0."""
    try:
        return runner.holds
    except user_failure():
        return read_count(runner.node, "holds") or 0


def _quiet_limit(runner: NodeRunner, run: Execution) -> float | None:
    """Return for how many seconds a source may now send nothing; None for other nodes, or without a limit."""
    if not isinstance(runner.node, Source) or runner.ended:
        return None
    return quiet_limit(runner.node, run.graph._quiet, run.core.clock.wall())


def _policy(runner: NodeRunner, run: Execution) -> str | None:
    supervision = run.graph.supervise.get(runner.node.name)
    return None if supervision is None or supervision.policy == "escalate" else supervision.policy


def _guarantee(runner: NodeRunner, run: Execution) -> str | None:
    """Return the delivery guarantee of a sink, which its supervision may weaken; None for other nodes."""
    sink = runner.node
    if not isinstance(sink, Sink):
        return None
    supervision = run.graph.supervise.get(sink.name)
    return guarantee_under(supervision, sink.guarantee, keeps_refused=bool(runner.outs.get("error")))
