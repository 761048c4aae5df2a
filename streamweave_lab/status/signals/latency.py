"""Where the latency of a sink is spent, and what the items that have not reached it yet add to it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.document import Status
from streamweave_lab.status.signals.durations import Durations


class LatencyStep(NamedTuple):
    """The mean seconds that recent items have spent at one node."""

    node: str
    waited: float
    """On the edge before it, which may lead from shard to shard."""
    stayed: float
    """In the node itself."""


def latency_steps(status: Status, sink: str) -> list[LatencyStep]:
    """Return the nodes from a source to `sink`. Where streams meet, follow the slowest that has had recent items."""
    edges_to = grouped((edge.receiver, edge) for edge in status.edges if edge.recent_wait is not None)
    ways: dict[str, list[LatencyStep]] = {}
    for node in status.nodes:  # each comes after those that send to it
        step = LatencyStep(node.name, 0.0, node.recent_stay or 0.0)
        edges = edges_to.get(node.name, ())
        choices = ([*ways[edge.sender], step._replace(waited=edge.recent_wait or 0.0)] for edge in edges)
        ways[node.name] = max(choices, key=_seconds_of, default=[step])
    return ways[sink]


def held_on_the_way(graph: Graph, held_seconds: Mapping[str, float | None]) -> dict[str, float]:
    """Return by node the highest `held_seconds` of it and those before it. Few items take the ports for refusals."""
    ages = {name: seconds for name, seconds in held_seconds.items() if seconds}
    if not ages:
        return {}
    usual = (edge for edge in graph.edges if edge.source.name not in ("error", "late"))
    senders = grouped((edge.target.node.name, edge.source.node.name) for edge in usual)
    for name in graph.nodes:  # each comes after those that send to it
        ages[name] = max(ages.get(each, 0.0) for each in (name, *senders.get(name, ())))
    return ages


def with_held(latency: Durations | None, seconds: float | None) -> Durations | None:
    """Return a sink's latency, given the age of the oldest item on its way.

    The buckets count only finished items. Alone, they would look better and better while the slow ones are stuck.
    """
    if latency is None or not seconds:
        return latency
    return replace(latency, median=latency.median if latency.recent else seconds, p99=max(latency.p99 or 0.0, seconds))


def _seconds_of(way: list[LatencyStep]) -> float:
    return sum(step.waited + step.stayed for step in way)
