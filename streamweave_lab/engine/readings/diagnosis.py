"""Diagnose a run from its last seconds: the bottleneck, a standstill of event time, and the work before barriers."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import BLOCKED, IDLE
from streamweave_lab.engine.core.recent_counters import Reading
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.engine.readings.read_in_flight import workloads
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
)
from streamweave_lab.status.document import HoldingSplit, ProgressStatus, SplitsStatus, Standstill, WorkAhead
from streamweave_lab.status.outside import ServerStatus
from streamweave_lab.status.shards.splits import has_items, holding_split

_SHORTEST_LOOK = 0.2
"""Seconds. In the first moments of a run, any node may seem to be the busiest."""
_DAY = 86_400
_USUAL_GAPS = 3
"""A source is silent after so many of its usual gaps between items."""
_STUCK_SECONDS, _STUCK_ITEMS = 1.5, 3
"""Event time stands still if it has not advanced for so long, although so many items came."""


class Diagnosis(NamedTuple):
    """The state of a run in its last seconds. The lists are in the order of the core's."""

    nodes: list[NodeUse]
    edges: list[EdgeUse]
    recent: Reading | None = None
    bottleneck: Bottleneck | None = None
    standstill: Standstill | None = None
    to_drain: WorkAhead | None = None
    split: HoldingSplit | None = None


class Estimates(NamedTuple):
    """The figures of a run that take longest to make, and when and in which state they were made."""

    made_at: float
    state: str
    diagnosis: Diagnosis
    progress: ProgressStatus
    splits: Mapping[str, SplitsStatus]


def diagnose(
    core: Core, state: str, splits: Mapping[str, SplitsStatus], servers: Mapping[str, ServerStatus]
) -> Diagnosis:
    """Return the diagnosis of a run that is in `state`, with these splits and servers. From any thread."""
    if not core.begun or core.halted:
        return Diagnosis([], [])
    recent = core.recent.growth()
    # Without time to look back on, only the edges that are blocked now can tell.
    per_second = 1 / recent.seconds if recent.seconds >= _SHORTEST_LOOK and state != "paused" else 0.0
    nodes = [
        NodeUse(
            each.node.name,
            each.slot_count or None,
            0.0 if each.ended else min(1.0, worked * per_second),
            0.0 if each.ended else min(1.0, occupied * per_second),
            bool(per_second) and _is_late_source(each),
        )
        for each, worked, occupied in zip(core.runners, recent.worked, recent.occupied, strict=True)
    ]
    edges = [
        EdgeUse(
            each.name,
            nodes[each.sender].name,
            nodes[each.receiver].name,
            min(1.0, waited * per_second) if per_second else float(each.blocked_since is not None),
            each.queued,
            each.capacity,
        )
        for each, waited in zip(core.channels, recent.waited, strict=True)
    ]
    if waiting := waiting_for_a_source(core):
        edges = [
            edge._replace(waited=0.0) if each in waiting else edge
            for each, edge in zip(core.channels, edges, strict=True)
        ]
    away = {name for name, server in servers.items() if server.is_reachable is False}
    hanging = {each.node.name for each in core.runners if isinstance(each, AsyncRunner) and each.calls.hang}
    bottleneck = find_bottleneck(nodes, edges, sum(node.load for node in nodes if node.slots is None), away, hanging)
    standstill = _standstill(core, splits) if state == "running" else None
    to_drain = work_ahead(workloads(core, recent, None))
    return Diagnosis(nodes, edges, recent, bottleneck, standstill, to_drain, _holding_split(core, splits))


def waiting_for_a_source(core: Core) -> set[Channel]:
    """Return the full edges that wait, directly or not, for another input to which a live source may send any time."""
    if all(channel.queued < channel.capacity or channel.blocked_since is None for channel in core.channels):
        return set()
    fed = {source.index for source in core.sources if not source.finished and source.activity is not BLOCKED}
    for state in core.runners:
        if state.activity is not BLOCKED and any(channel.sender in fed for channel in state.ins):
            fed.add(state.index)
    waiting: set[Channel] = set()
    for state in reversed(core.runners):
        is_starved = isinstance(state, SelectiveRunner) and len(state.ins) > 1 and state.index in fed
        if is_starved or (state.activity is BLOCKED and not waiting.isdisjoint(state.out_channels)):
            waiting.update(channel for channel in state.ins if channel.queued >= channel.capacity)
    return waiting


def _is_late_source(state: NodeRunner) -> bool:
    """Return whether this source awaits items that exist already. Others may just have none."""
    if not isinstance(state, AsyncSourceRunner) or state.finished or state.source.pauses:
        return False
    total, position = reading(state.source, "total"), reading(state.source, "position")
    return bool(reading(state.source, "backlog")) or (total is not None and total > (position or 0))


def _timed_sources(core: Core) -> list[SourceRunner]:
    """Return the sources that count for the frontier."""
    return [each for each in core.sources if each.source.time is not None and not each.finished and not each.idle]


def _holding_split(core: Core, splits: Mapping[str, SplitsStatus]) -> HoldingSplit | None:
    lowest = min(_timed_sources(core), key=lambda each: each.promised, default=None)
    return None if lowest is None else holding_split(lowest.node.name, splits.get(lowest.node.name))


def _standstill(core: Core, splits: Mapping[str, SplitsStatus]) -> Standstill | None:
    """Return the source that keeps event time from advancing."""
    timed = _timed_sources(core)
    lowest = min((each.promised for each in timed), default=inf)
    found = (
        _standstill_of(core, each, splits.get(each.node.name), is_lowest=each.promised <= lowest) for each in timed
    )
    return first_of(each for each in found if each is not None)


def _standstill_of(
    core: Core, source: SourceRunner, splits: SplitsStatus | None, *, is_lowest: bool
) -> Standstill | None:
    name, newest = source.node.name, None if source.newest == -inf else source.newest
    since = source.items_out["out"] - source.sent_when_advanced
    is_stuck = since >= _STUCK_ITEMS and source.quiet_since - source.advanced_at >= _STUCK_SECONDS
    # With splits, `newest` is that of the slowest; and it may come from other shards, if this one has sent nothing.
    behind = source.newest - source.source.lag - source.latest if source.deliveries else 0.0
    # Such items may keep coming, each a little later than the one before.
    is_far_ahead = behind > _DAY and source.newest > SYSTEM_CLOCK.wall() + _DAY
    advances, is_behind = source.watermarker.advances, is_stuck and behind > 0
    if newest is not None and (is_far_ahead or (is_behind and advances.was_stray(source.latest))):
        return future_time(name, newest)
    if newest is not None and advances.has_overtaken_clock(newest):
        return future_time(name, newest) if is_stuck else clock_ahead(name, newest)
    if newest is not None and is_behind:
        return old_items(name, newest, source.latest)
    if not is_lowest:
        return None
    if splits is not None and splits.is_away:
        return source_away(name) if core.recent.seconds_without_progress(source) >= SILENT_SECONDS else None
    if _is_silent(source, core.clock.now()) and (splits is None or not has_items(splits)):
        return silent_source(name, newest) if splits is None else silent_splits(name)
    if splits is not None and _is_held_by_quiet(splits):
        held = holding_split(name, splits)
        return quiet_split(held) if held is not None and _has_waited_long(core, source, splits) else None
    return same_time(name, source.newest) if is_stuck and source.latest == source.newest else None


def _is_silent(source: SourceRunner, now: float) -> bool:
    if source.silence is not None and source.newest > -inf:  # its event time advances with the clock
        return False
    if source.activity is not IDLE and source.is_flowing:
        return False
    return now - source.quiet_since >= _patience(source, source.quiet_since, source.deliveries)


def _is_held_by_quiet(splits: SplitsStatus) -> bool:
    return splits.holder is not None and splits.holder.state == "quiet"


def _has_waited_long(core: Core, source: SourceRunner, splits: SplitsStatus) -> bool:
    """Return whether the holder has kept event time where it is for longer than is usual between its items."""
    if source.activity is BLOCKED or splits.holder is None:  # a source without room does not look for new items
        return False
    seconds = core.recent.seconds_without_progress(source)
    return seconds >= max(
        _patience(source, source.quiet_since, source.deliveries),
        _patience(source, core.clock.now() - seconds, splits.holder.items) if splits.holder.items > 1 else 0.0,
    )


def _patience(source: SourceRunner, until: float, arrivals: int) -> float:
    """Return after how many seconds a gap is unusual, if there were so many arrivals from the source's first item."""
    first = source.first_sent_at
    gap = 0.0 if first is None else (until - first) / max(1, arrivals - 1)
    return max(SILENT_SECONDS, _USUAL_GAPS * gap)
