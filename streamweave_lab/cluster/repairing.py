"""Carry out an order to repair, such as `reprocess`, on the shards of its node, and add up their reports."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial, reduce
from operator import add
from typing import Any, cast

from streamweave_lab.cluster import worker
from streamweave_lab.cluster.coordinator.coordinator import MARGIN_SECONDS, Coordinator
from streamweave_lab.cluster.resuming.moving.next_run import NextRun
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.repair.reprocess import Reprocess
from streamweave_lab.engine.repair.verbs import R, RepairOrder
from streamweave_lab.engine.repair.ways import AFTER_THE_END

_COMMIT_SECONDS = 60.0


async def carry_out_on_shards(cluster: Coordinator, order: RepairOrder[R]) -> R:
    """Return the sum of the shards' reports. A shard that has ended or does not answer is named in it."""
    numbers = sorted(cluster.plan.places[order.node])
    known = cluster.roster.shards
    await cluster.until(
        lambda: all(each in known and known[each].state != "starting" for each in numbers), MARGIN_SECONDS
    )

    async def ask(number: int) -> R:
        shard = known.get(number)
        if shard in cluster.roster.answering():
            seconds = order.timeout + _COMMIT_SECONDS
            if report := await cluster.ask(shard, _carry_out, order, cluster.job.id, number, seconds=seconds):
                if isinstance(report, ValueError):
                    raise report
                return cast("R", report)
        nodes = () if shard is None or shard.status is None else shard.status.nodes
        entries = sum(node.state_keys or 0 for node in nodes if node.name == order.node)
        if shard is not None and shard.has_ended:
            return order.not_done(f"shard {number} has ended; {AFTER_THE_END}" if entries else "", entries)
        return order.not_done(f"shard {number} did not answer, and may have done a part; ask again", entries)

    return reduce(add, await asyncio.gather(*map(ask, numbers)))


# --- In a worker ---


async def _carry_out(run: LocalRun, order: Any, job_id: str, number: int) -> Any:
    if isinstance(order, Reprocess):
        plan = worker.plan_of(job_id)
        order = replace(order, is_home=partial(_is_home, NextRun(plan.graph, plan), number))
    try:
        return await order.carry_out(run)
    except ValueError as refusal:  # Dask would log it as an error of the worker
        return refusal


def _is_home(places: NextRun, shard: int, node: str, port: str, item: Any) -> bool:
    return shard in places.homes(node, port, item)
