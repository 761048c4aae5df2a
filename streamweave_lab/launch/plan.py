"""Say where the nodes of a graph would run on workers, without starting it. `Graph.plan` calls this.

A graph is divided into a fixed number of shards, which are copies that each handle some of the keys. Any number of
workers can share these shards.
"""

from __future__ import annotations

from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS, SpreadPlan, check_numbers, plan_spread
from streamweave_lab.graph.graph import Graph


def plan(graph: Graph, *, workers: int | None, shards: int | None) -> SpreadPlan:
    """Return the plan. It depends only on the number of shards, so `workers` is just checked. Raises: ValueError."""
    check_numbers(workers, shards)
    return plan_spread(graph, shards or DEFAULT_SHARDS)
