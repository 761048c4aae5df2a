"""Set a run up to measure how late its items come. The core calls `put_gauges` once, before the run starts.

Each node that can find items late, such as a window, gets a `Gauge`, which keeps the histogram. For each input the
gauge gets a `SourcePath`: from which sources the items come, and what happens to them in between. Those sources get a
`Trail`, in which they remember the event times that they have sent. A SetTime counts as the source of the items after
it.

In a cluster, items that travel to another shard (another copy of the graph) are measured before they leave, because
only there are their sources known.

A *runner* drives one node. Its `ins` are channels (edges), and `channel.sender` is the index of the runner at the other
end. A source's *lag* is how many seconds an item may be older than the newest and still be on time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge, SourcePath
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.walks import Upstream, edges_from_origins, upstream_of
from streamweave_lab.operators.windows.late_rule import late_rule_of

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core


def put_gauges(core: Core) -> None:
    """Prepare the nodes and sources of a run. Call this after all are wired."""
    runners = core.runners if core.measures else []
    for runner in runners:
        if (rule := late_rule_of(runner.node)) is None:  # no item can be late for this node
            continue
        # Only a node that sends to other shards `hears_marks`. Its `_upstream` has its sources in the whole graph.
        cluster_upstream: Upstream | None = getattr(runner.node, "_upstream", None) if runner.node.hears_marks else None
        # `lags` is by source, and `is_mixed` says whether streams meet on the way.
        lags, is_mixed = cluster_upstream or upstream_of(runner.core.graph, runner.node.name)
        gauge = runner.attach(Gauge(runner, rule, lags, is_mixed=is_mixed))
        for channel in runner.ins:
            if cluster_upstream or not _is_from_shards(runners[channel.sender]):
                gauge.ways[channel] = way = _way_to(runners, channel, by_time_alone=rule.by_time_alone)
                _attach_trails(way, channel)
        gauge.is_for_others = cluster_upstream is not None


def follow_lags(runners: Sequence[NodeRunner], tuning: Mapping[str, Arguments]) -> None:
    """Tell the gauges how the nodes of the whole graph are tuned from now on. Their sources may be on other shards."""
    for runner in runners:
        if gauge := runner.watcher(Gauge):
            gauge.take_tuning(tuning)


def _is_from_shards(runner: NodeRunner) -> bool:
    """Return whether this is a source that receives from other shards, which `gives_marks` (watermarks) as well."""
    return isinstance(runner, StampingRunner) and runner.source.gives_marks


def _way_to(runners: Sequence[NodeRunner], channel: Channel, *, by_time_alone: bool) -> SourcePath:
    """Follow a channel upstream to its source. `SourcePath(None)` stands for unknown sources or event times.

    `by_time_alone` says that nothing but an item's time decides whether it is late.
    """
    between: list[NodeRunner] = []
    ports = [channel.source]  # the output ports on the way, such as "parse.out"
    while not isinstance(sender := runners[channel.sender], StampingRunner):
        if len(sender.ins) != 1:
            return _merged_way([*between, sender])
        between.append(sender)
        channel = sender.ins[0]
        ports.append(channel.source)
    if _is_from_shards(sender) or sender.source.time is None:
        return SourcePath(None)
    # A node `keeps_times` if each item leaves it at once or not at all, and with the event time with which it came.
    is_direct = all(each.node.keeps_times for each in between)
    never_adds_items = not any(each.facts.multiplies for each in between)
    uses_main_ports = all(port.endswith(".out") for port in ports)
    # If all this holds, the gauge can find an item in the source's batch by its position.
    keeps_positions = is_direct and never_adds_items and uses_main_ports and by_time_alone
    return SourcePath(sender, tuple(between), is_direct, keeps_positions)


def _merged_way(walked: list[NodeRunner]) -> SourcePath:
    """Return the way for items from several inputs. `walked` has the nodes walked so far; its final one merges them."""
    core = walked[-1].core
    names = {edge.source.node.name for edge in edges_from_origins(core.graph, walked[-1].node.name)}
    before = [*walked, *(runner for runner in core.runners if runner.node.name in names)]
    sources = tuple(each for each in before if isinstance(each, StampingRunner))
    if any(_is_from_shards(each) or each.source.time is None for each in sources):
        return SourcePath(None)
    keeps_times = len(sources) > 1 and all(each in sources or each.node.keeps_times for each in before)
    return SourcePath(None, merged=sources, keeps_times=keeps_times)


def _attach_trails(way: SourcePath, reader: Channel) -> None:
    """Have the sources of a way remember their batches until the channel `reader` has got their watermarks."""
    for source in way.traced:
        trail = source.keep_trail()
        trail.readers.append(reader)
        trail.keeps_all |= not way.is_direct  # every batch, because items may overtake watermarks
