"""Diagnose a graph that runs on several shards, from what each shard says about its last seconds."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any

from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.status.diagnosis.bottleneck import EdgeUse, NodeUse, find_bottleneck
from streamweave_lab.status.diagnosis.causes import trouble_of
from streamweave_lab.status.diagnosis.in_flight import Workload, gain_of, work_ahead
from streamweave_lab.status.diagnosis.standstill import LOSING, SILENT_SECONDS, first_of, quiet_split, silent_splits
from streamweave_lab.status.document import EdgeStatus, HoldingSplit, NodeStatus, Standstill, Status
from streamweave_lab.status.shards.splits import has_items, holding_split


class Loads:
    """How busy the nodes and the event loops of all shards are. `workers` has the worker of each shard."""

    def __init__(self, shards: Mapping[int, Status], workers: Mapping[int, str]) -> None:
        loops = defaultdict[str, float](float)
        self._loads = defaultdict[str, defaultdict[int | str, float]](lambda: defaultdict(float))
        """By node and place. Each shard has slots of its own, but the shards of a worker share its loop."""
        for shard, status in shards.items():
            worker = workers.get(shard, "")
            for node in status.nodes:
                if node.load is not None:
                    self._loads[node.name][shard if node.slots else worker] += node.load
                    loops[worker] += 0.0 if node.slots else node.load
        self.busiest_loop = min(1.0, max(loops.values(), default=0.0))

    def of(self, node: str) -> float | None:
        """Return `NodeStatus.load`."""
        return min(1.0, max(loads.values())) if (loads := self._loads.get(node)) else None

    def places_at_work(self, node: str) -> float:
        """Return how many times as fast a node works in all places together as in its busiest."""
        loads = self._loads.get(node, {}).values()
        return sum(loads) / max(loads) if any(loads) else 1.0


def diagnosis_of(
    nodes: Sequence[NodeStatus], edges: Sequence[EdgeStatus], shards: Sequence[Status], loads: Loads
) -> dict[str, Any]:
    """Return the fields of a Status that diagnose the run. `nodes` and `edges` are the sums over `shards`."""
    late = {each.bottleneck_node for each in shards if each.bottleneck_edge is None}
    node_uses = [
        NodeUse(node.name, node.slots, node.load or 0.0, node.occupied or 0.0, node.name in late) for node in nodes
    ]
    edge_uses = [
        EdgeUse(
            f"{edge.source} -> {edge.target}",
            split_port(edge.source)[0],
            split_port(edge.target)[0],
            edge.waited or 0.0,
            edge.queued,
            edge.capacity,
        )
        for edge in edges
    ]
    away = {each.name for each in nodes if each.is_away}
    hanging = {each.name for each in nodes if (trouble := trouble_of(each)) and trouble[0] == "hanging item"}
    found = find_bottleneck(node_uses, edge_uses, loads.busiest_loop, away, hanging)
    node, edge, sentence = found or (None, None, None)
    sources = {each.name: each for each in nodes if each.role == "source"}
    lowest = _lowest_frontier(sources, shards)
    return {
        "bottleneck": sentence,
        "bottleneck_node": node,
        "bottleneck_edge": edge,
        "standstill": first_of(_standstills(sources, shards, lowest)),
        "frontier_split": _frontier_split(sources, shards, lowest),
        "to_drain": work_ahead(_workloads(nodes, edges)),
    }


def _lowest_frontier(sources: Mapping[str, NodeStatus], shards: Sequence[Status]) -> float:
    """Return how far the part of a source has come that is furthest behind, of those that count."""
    frontiers = (
        node.frontier
        for status in shards
        for node in status.nodes
        if node.name in sources and node.state != "ended" and (node.splits is None or node.splits.holder is not None)
        # A shard knows which of its sources are idle, and names a split only if no other source is behind it.
        if status.frontier_split is None or status.frontier_split.source == node.name
    )
    return min((time for time in frontiers if time is not None), default=inf)


def _is_last(part: NodeStatus, lowest: float) -> bool:
    return part.frontier is None or part.frontier <= lowest


def _frontier_split(sources: Mapping[str, NodeStatus], shards: Sequence[Status], lowest: float) -> HoldingSplit | None:
    parts = [status.node(status.frontier_split.source) for status in shards if status.frontier_split is not None]
    last = min(parts, key=lambda part: -inf if part.frontier is None else part.frontier, default=None)
    return holding_split(last.name, sources[last.name].splits) if last and _is_last(last, lowest) else None


def _standstills(sources: Mapping[str, NodeStatus], shards: Sequence[Status], lowest: float) -> Iterator[Standstill]:
    """Yield what the shards have found, without sources that wait for others which are further behind."""
    for status in shards:
        if (found := status.standstill) is None:
            continue
        part = status.node(found.source)
        if found.cause in LOSING:
            yield found
        elif _is_last(part, lowest):
            yield from _among_splits(found, part, sources.get(found.source, part))


def _among_splits(found: Standstill, part: NodeStatus, whole: NodeStatus) -> Iterator[Standstill]:
    """Yield what the standstill of one shard's part means for the whole source, whose other splits may have items."""
    if part.splits is None or whole.splits is None or found.cause != "silent source" or part.splits.is_away:
        yield found
    elif part.splits.holder == whole.splits.holder:
        is_active = found.split is not None or has_items(whole.splits) or (whole.quiet_seconds or 0.0) < SILENT_SECONDS
        if not is_active:
            yield silent_splits(whole.name)
        elif (held := holding_split(whole.name, whole.splits)) is not None and held.state == "quiet":
            yield quiet_split(held)


def _workloads(nodes: Sequence[NodeStatus], edges: Sequence[EdgeStatus]) -> Iterator[Workload]:
    queued, outs = Counter[str](), dict[str, list[tuple[str, str]]]()
    for edge in edges:
        (sender, port), (receiver, _) = split_port(edge.source), split_port(edge.target)
        queued[receiver] += edge.queued
        outs.setdefault(sender, []).append((port, receiver))
    for node in nodes:
        calls = node.unfinished if node.slots else 0
        done = sum(node.items_in.values()) - calls
        receivers = [(port, to, gain_of(port, node.items_out[port], done)) for port, to in outs.get(node.name, ())]
        yield Workload(node.name, queued[node.name] + calls, node.seconds_each or 0.0, node.owed, receivers)
