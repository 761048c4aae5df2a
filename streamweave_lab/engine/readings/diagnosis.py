"""Diagnose a run in this process from its last two seconds, for its Status.

`diagnose` answers three questions. Which node is the bottleneck? How much work would a drain have to wait for? Does a
source keep event time from advancing (a *standstill*), so that no window closes? This module gathers the figures from
the *runners*, the engine's objects that drive the nodes. The sentences are written in `status/diagnosis/`.

Three event times of a source's runner matter here, each -inf until it is known: `latest` is that of the last item,
`newest` is the greatest so far, and `promised` is the watermark, before which no more items should come. A source may
read several *splits*, such as files or partitions; the slowest of them is the *holder* of its event time.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import Any, NamedTuple

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.parted_times import goes_by_event_time
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.interfaces import BLOCKED
from streamweave_lab.engine.core.recent_counters import CounterSample
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.engine.readings.read_in_flight import workloads
from streamweave_lab.graph.walks import edges_with_times_of
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.diagnosis.bottleneck import Bottleneck, EdgeUse, NodeUse, find_bottleneck
from streamweave_lab.status.diagnosis.in_flight import work_ahead
from streamweave_lab.status.diagnosis.standstill import (
    SILENT_SECONDS,
    clock_ahead,
    first_of,
    future_time,
    old_items,
    quiet_split,
    same_time,
    silent_source,
    silent_splits,
    source_away,
    with_clock_remedy,
)
from streamweave_lab.status.document import HoldingSplit, ProgressStatus, SplitsStatus, Standstill, WorkAhead
from streamweave_lab.status.outside import ServerStatus
from streamweave_lab.status.shards.splits import has_items, holding_split
from streamweave_lab.status.signals.figures import STARVED_SHARE, Limit, ProcessStatus

_MIN_OBSERVED_SECONDS = 0.2
"""In the first moments of a run, any node may seem to be the busiest."""
_DAY_SECONDS = 86_400
_GAPS_UNTIL_SILENT = 3
"""A source is silent after so many of its usual gaps between items."""
_STUCK_SECONDS = 1.5
_STUCK_ITEMS = 3
"""Event time is stuck if it has not advanced for `_STUCK_SECONDS`, although so many items came."""


class RecentDiagnosis(NamedTuple):
    """How a run has done in its last seconds. It is empty before the run has begun, and after its end."""

    nodes: list[NodeUse]
    """In the order of `core.runners`."""
    edges: list[EdgeUse]
    """In the order of `core.channels`."""
    recent: CounterSample | None = None
    """By how much the counters of the nodes and edges have grown in these seconds."""
    bottleneck: Bottleneck | None = None
    standstill: Standstill | None = None
    to_drain: WorkAhead | None = None
    split: HoldingSplit | None = None
    """The split that holds the event time of the whole run back."""


class Estimates(NamedTuple):
    """The figures of a run that take longest to make, and when and in which state they were made."""

    made_at: float
    state: str
    diagnosis: RecentDiagnosis
    progress: ProgressStatus
    splits: Mapping[str, SplitsStatus]
    signals: Mapping[str, Mapping[str, Any]]
    processes: tuple[ProcessStatus, ...]
    limits: tuple[Limit, ...]


def diagnose(
    core: Core,
    state: str,
    splits: Mapping[str, SplitsStatus],
    servers: Mapping[str, ServerStatus],
    starved: float | None = None,
) -> RecentDiagnosis:
    """Return the diagnosis of a run that is in `state`. `splits` and `servers` are by node. Call it from any thread.

    `starved` is that of its ProcessStatus.
    """
    if not core.begun or core.halted:
        return RecentDiagnosis([], [])
    recent = core.recent.growth()
    has_rates = recent.seconds >= _MIN_OBSERVED_SECONDS and state != "paused"
    nodes = _node_uses(core, recent, has_rates=has_rates)
    edges = _edge_uses(core, recent, has_rates=has_rates)
    loop_load = sum(node.load for node in nodes if node.slots is None)  # nodes without slots work on the event loop
    unreachable = {name for name, server in servers.items() if server.is_reachable is False}
    hanging = {runner.node.name for runner in core.runners if isinstance(runner, AsyncRunner) and runner.calls.hang}
    return RecentDiagnosis(
        nodes,
        edges,
        recent,
        bottleneck=find_bottleneck(
            nodes, edges, loop_load, unreachable, hanging, is_starved=(starved or 0.0) >= STARVED_SHARE
        ),
        standstill=_standstill(core, splits) if state == "running" else None,
        to_drain=work_ahead(workloads(core, recent, not_reached=None)),  # None stands for a drain of all nodes
        split=_holding_split(core, splits),
    )


# --- The bottleneck ---


def _share_of_time(seconds: float, recent: CounterSample) -> float:
    return min(1.0, seconds / recent.seconds)


def _node_uses(core: Core, recent: CounterSample, *, has_rates: bool) -> list[NodeUse]:
    """Return for each node the share of the recent time in which it worked (load), and was not idle (occupied)."""
    uses = []
    for runner, worked_seconds, occupied_seconds in zip(core.runners, recent.worked, recent.occupied, strict=True):
        load = occupied = 0.0
        if has_rates and not runner.ended:
            load, occupied = _share_of_time(worked_seconds, recent), _share_of_time(occupied_seconds, recent)
        is_starved_source = has_rates and _awaits_known_items(runner)
        limit = runner.limited_by(core.clock.now())
        uses.append(NodeUse(runner.node.name, runner.slot_count or None, load, occupied, is_starved_source, limit))
    return uses


def _edge_uses(core: Core, recent: CounterSample, *, has_rates: bool) -> list[EdgeUse]:
    """Return for each edge in which share of the recent time its sender waited for its receiver."""
    not_the_receivers_fault = waiting_for_a_source(core)
    uses = []
    for channel, blocked_seconds in zip(core.channels, recent.waited, strict=True):
        if channel in not_the_receivers_fault:
            waited = 0.0
        elif has_rates:
            waited = _share_of_time(blocked_seconds, recent)
        else:  # without time to look back on, only the present can tell
            waited = 0.0 if channel.blocked_since is None else 1.0
        sender, receiver = core.runners[channel.sender].node, core.runners[channel.receiver].node
        uses.append(EdgeUse(channel.name, sender.name, receiver.name, waited, channel.queued, channel.capacity))
    return uses


def reached_from(core: Core, senders: Iterable[NodeRunner]) -> set[int]:
    """Return the indexes of these nodes, and of those that their next items can reach. A blocked node takes none."""
    reached = {runner.index for runner in senders}
    for runner in core.runners:  # upstream first
        if runner.activity is not BLOCKED and any(channel.sender in reached for channel in runner.ins):
            reached.add(runner.index)
    return reached


def waiting_for_a_source(core: Core) -> set[Channel]:
    """Return the edges that are full only because a source has nothing to send at present.

    A node such as Zip takes from one input only when another has an item too. While it waits for that, its other inputs
    fill up, and then the edges before these. That is neither a bottleneck nor a deadlock.
    """
    if all(channel.queued < channel.capacity or channel.blocked_since is None for channel in core.channels):
        return set()
    live = (source for source in core.sources if not source.finished and source.activity is not BLOCKED)
    reachable = reached_from(core, live)
    # Upstream from the sinks: the full edges before such a waiting node, and before the nodes that it blocks. A node is
    # BLOCKED when its output is full. Nodes such as Zip have a SelectiveRunner.
    waiting: set[Channel] = set()
    for runner in reversed(core.runners):
        awaits_input = isinstance(runner, SelectiveRunner) and len(runner.ins) > 1 and runner.index in reachable
        is_blocked_by_them = runner.activity is BLOCKED and not waiting.isdisjoint(runner.out_channels)
        if awaits_input or is_blocked_by_them:
            waiting.update(channel for channel in runner.ins if channel.queued >= channel.capacity)
    return waiting


def _awaits_known_items(runner: NodeRunner) -> bool:
    """Return whether this is an async source whose `backlog` or `total` shows that more items exist already.

    Only then can it be called slow. Another source may just have no items.
    """
    if not isinstance(runner, AsyncSourceRunner) or runner.finished:
        return False
    if runner.source.pauses:  # it keeps a pace by the run's clock, as a replay does, so it waits on purpose
        return False
    total, position = read_count(runner.source, "total"), read_count(runner.source, "position")
    return bool(read_count(runner.source, "backlog")) or (total is not None and total > (position or 0))


# --- A standstill of event time ---


def _timed_sources(core: Core) -> list[StampingRunner]:
    """Return the sources and SetTimes whose watermarks count for the event time of the run."""
    return [each for each in core.runners if isinstance(each, StampingRunner) and each.moves_event_time]


def _holding_split(core: Core, splits: Mapping[str, SplitsStatus]) -> HoldingSplit | None:
    slowest = min(_timed_sources(core), key=lambda source: source.promised, default=None)
    return None if slowest is None else holding_split(slowest.node.name, splits.get(slowest.node.name))


def _standstill(core: Core, splits: Mapping[str, SplitsStatus]) -> Standstill | None:
    """Return the source that keeps event time from advancing, and why."""
    sources = _timed_sources(core)
    earliest_watermark = min((source.promised for source in sources), default=inf)
    standstills = []
    for source in sources:
        standstill = _wrong_event_times(source)
        if standstill is None and source.promised <= earliest_watermark:  # only the slowest source holds the run back
            standstill = _lack_of_newer_items(core, source, splits.get(source.node.name))
        if standstill is not None:
            standstills.append(standstill)
    return first_of(standstills)


def _is_stuck(source: StampingRunner) -> bool:
    """Return whether a source keeps sending items, but none with a newer event time."""
    items_since_advance = source.items_out["out"] - source.sent_when_advanced
    last_sent_at = source.quiet_since
    return items_since_advance >= _STUCK_ITEMS and last_sent_at - source.advanced_at >= _STUCK_SECONDS


def _wrong_event_times(source: StampingRunner) -> Standstill | None:
    """Return a standstill if items from the future have made the others late, or if old items come again."""
    name, newest = source.node.name, source.newest
    if newest == -inf:
        return None
    # How late the last item was. `deliveries` counts how often the source has sent items. It may be 0 here, because a
    # source on a worker also learns `newest` from other workers.
    seconds_late = newest - source.source.lag - source.latest if source.deliveries else 0.0
    is_stuck = _is_stuck(source)
    sends_only_late_items = is_stuck and seconds_late > 0
    # This needs no stuck event time: items from the far future may keep coming, each a little later than the last.
    is_far_ahead = seconds_late > _DAY_SECONDS and newest > SYSTEM_CLOCK.wall() + _DAY_SECONDS
    advances = source.watermarker.advances  # the history of how `newest` has risen
    # `was_stray` says whether a few items have leapt ahead of the rest of the stream.
    if is_far_ahead or (sends_only_late_items and advances.was_stray(source.latest)):
        return future_time(name, newest)
    if advances.has_overtaken_clock(newest):
        return future_time(name, newest) if is_stuck else clock_ahead(name, newest)
    if sends_only_late_items:
        return old_items(name, newest, source.latest)
    return None


def _lack_of_newer_items(core: Core, source: StampingRunner, splits: SplitsStatus | None) -> Standstill | None:
    """Return a standstill if the source or its slowest split is silent, or if all its items have the same time."""
    name = source.node.name
    if isinstance(source, SourceRunner) and splits is not None and splits.is_away:  # their server cannot be reached
        return source_away(name) if core.recent.seconds_without_progress(source) >= SILENT_SECONDS else None
    if _is_silent(source, core.clock.now()):
        if splits is None:
            return _with_remedy(core, source, silent_source(name, None if source.newest == -inf else source.newest))
        if not has_items(splits):
            return _with_remedy(core, source, silent_splits(name))
    if isinstance(source, SourceRunner) and splits and splits.holder and splits.holder.state == "quiet":
        holder = holding_split(name, splits)
        if holder is not None and _holder_is_overdue(core, source, holder_items=splits.holder.items):
            return quiet_split(holder)
        return None
    if _is_stuck(source) and source.latest == source.newest:
        return same_time(name, source.newest)
    return None


def _with_remedy(core: Core, source: StampingRunner, silence: Standstill) -> Standstill:
    """Name `advance_when_silent` if a node waits for a silent source, and no other source could move event time on."""
    if source.newest == -inf or any(other.promised > source.promised for other in _timed_sources(core)):
        return silence
    edges = edges_with_times_of((core.graph._whole or core.graph).edges, source.node.name)
    waiting = next((edge.target.node.name for edge in edges if goes_by_event_time(edge.target.node)), None)
    return silence if waiting is None else with_clock_remedy(silence, waiting)


def _is_silent(source: StampingRunner, now: float) -> bool:
    """Return whether a source has had no items for unusually long, and event time stands still because of that."""
    if source.silence is not None and source.newest > -inf:  # `advance_when_silent`: event time follows the clock
        return False
    if source.expects_items():
        return False
    return now - source.quiet_since >= _unusual_gap_seconds(source, source.quiet_since, source.deliveries)


def _holder_is_overdue(core: Core, source: SourceRunner, holder_items: int) -> bool:
    """Return whether the slowest split has kept event time still for longer than is usual between its items."""
    if source.activity is BLOCKED:  # a source without room does not look for new items
        return False
    seconds_still = core.recent.seconds_without_progress(source)
    limit = _unusual_gap_seconds(source, source.quiet_since, source.deliveries)
    if holder_items > 1:  # the split has a usual gap of its own
        limit = max(limit, _unusual_gap_seconds(source, core.clock.now() - seconds_still, holder_items))
    return seconds_still >= limit


def _unusual_gap_seconds(source: StampingRunner, last_arrival_at: float, arrivals: int) -> float:
    """Return the seconds from which a gap is unusual, given `arrivals` from the first item until `last_arrival_at`."""
    first_arrival_at = source.first_sent_at
    usual_gap = 0.0 if first_arrival_at is None else (last_arrival_at - first_arrival_at) / max(1, arrivals - 1)
    return max(SILENT_SECONDS, _GAPS_UNTIL_SILENT * usual_gap)
