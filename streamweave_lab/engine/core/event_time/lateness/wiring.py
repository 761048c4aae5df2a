"""Give a gauge to each node that can find items late, and a trail to the sources before it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from math import inf

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge, Way
from streamweave_lab.engine.core.event_time.lateness.trail import Trail
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.upstream import Upstream, upstream_of
from streamweave_lab.operators.map import Filter, Map
from streamweave_lab.operators.reshaping.base import RowStep
from streamweave_lab.operators.windows.late_rule import late_rule_of


def put_gauges(states: Sequence[NodeRunner]) -> None:
    """Prepare the nodes and sources of a run. Call this after all are wired."""
    for state in states:
        if (rule := late_rule_of(state.node)) is None:
            continue
        # The sending end of an edge between shards has been told about the whole graph.
        told: Upstream | None = getattr(state.node, "_upstream", None) if state.node.hears_marks else None
        lags, is_mixed = told or upstream_of(state.core.graph, state.node.name)
        gauge = state.gauge = Gauge(state, rule, lags, is_mixed=is_mixed)
        if inf in lags.values():  # there is no lag to advise
            continue
        for channel in state.ins:
            if told or not _is_from_shards(states[channel.sender]):
                gauge.ways[channel] = way = _way_to(states, channel, by_time_alone=rule.by_time_alone)
                _leave_trail(way, channel)
        if told:
            gauge.is_for_others, state.process = True, partial(gauge.foresee, state.process)


def _is_from_shards(state: NodeRunner) -> bool:
    return isinstance(state, SourceRunner) and state.source.gives_marks


def _way_to(states: Sequence[NodeRunner], channel: Channel, *, by_time_alone: bool) -> Way:
    between: list[NodeRunner] = []
    ports = [channel.source]
    while not isinstance(sender := states[channel.sender], SourceRunner):
        if len(sender.ins) != 1:
            return _merged_way(states, [*between, sender])
        between.append(sender)
        channel = sender.ins[0]
        ports.append(channel.source)
    if _is_from_shards(sender) or sender.source.time is None:
        return Way(None)
    is_direct = all(each.node.keeps_times for each in between)
    is_plain = all(isinstance(each.node, Map | Filter | RowStep) for each in between) and all(
        p.endswith(".out") for p in ports
    )
    return Way(sender, tuple(between), is_direct, is_direct and is_plain and by_time_alone)


def _merged_way(states: Sequence[NodeRunner], last: list[NodeRunner]) -> Way:
    """Return the way through nodes of which the final one has several inputs."""
    seen, waiting = {state.node.name: state for state in last}, last[-1:]
    while waiting:
        for channel in waiting.pop().ins:
            if (sender := states[channel.sender]).node.name not in seen:
                seen[sender.node.name] = sender
                waiting.append(sender)
    sources = tuple(each for each in seen.values() if isinstance(each, SourceRunner))
    if any(_is_from_shards(each) or each.source.time is None for each in sources):
        return Way(None)
    keeps_times = len(sources) > 1 and all(each in sources or each.node.keeps_times for each in seen.values())
    return Way(None, merged=sources, keeps_times=keeps_times)


def _leave_trail(way: Way, reader: Channel) -> None:
    for source in way.merged if way.keeps_times else (way.source,):
        if source is not None:
            source.trail = source.trail or Trail(source.source.lag)
            source.trail.readers.append(reader)
            source.trail.keeps_all |= not way.is_direct
