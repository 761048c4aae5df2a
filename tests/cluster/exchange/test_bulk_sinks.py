"""A sink whose write costs the same for any number of rows gets large batches on shards too."""

from __future__ import annotations

import asyncio
from itertools import product
from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.status.diagnosis.call_times import CallTimes
from streamweave_lab.testing.loop import run_virtual
from tests.bulk_sinks import BEFORE, bulk_graph, rows_taken


def rate_of(graph: sw.Graph, shards: int, after: float, seconds: float) -> float:
    """Return the rows a second that reach the sink."""

    async def main() -> float:
        cluster = VirtualShards(plan := plan_spread(graph, shards), adapts=True)
        running = asyncio.create_task(cluster.run())
        await asyncio.sleep(after)
        first = ShardedRun(plan, cluster.runs).status()
        await asyncio.sleep(seconds)
        last = ShardedRun(plan, cluster.runs).status()
        cluster.stop()
        await running
        return (rows_taken(last) - rows_taken(first)) / (last.uptime - first.uptime)

    return run_virtual(main())


def test_a_bulk_sink_behind_a_keyed_node_gets_hundreds_of_rows_a_write_in_its_third_second() -> None:
    assert rate_of(bulk_graph("a Reduce", "blocking"), 4, after=2, seconds=1) > 20 * 200


# A sink that blocks each shard behind a Window gets less; see docs/reference/flow.md.
CASES = [*product(BEFORE, ["blocking", "awaited"]), ("a Reduce", "blocking on each shard")]


@pytest.mark.long
@pytest.mark.parametrize(("before", "sink"), CASES)
def test_a_bulk_sink_has_at_least_half_the_rate_that_it_has_on_one_shard(before: str, sink: str) -> None:
    graph = bulk_graph(before, sink)
    shards = 8 if sink == "blocking on each shard" else 16  # so many share the loop of one of two workers
    assert rate_of(graph, shards, after=12, seconds=4) >= 0.5 * rate_of(graph, 1, after=1, seconds=1)


def max_seconds_per_item(*calls: tuple[int, float]) -> float:
    times = CallTimes()
    for call in calls:
        times.note(*call)
    return times.max_seconds_per_item(1000)


def test_calls_of_different_sizes_and_the_same_time_show_that_items_are_cheap() -> None:
    assert max_seconds_per_item((1, 0.05), (4, 0.05), (11, 0.05), *[(11, 0.05)] * 20) < 0.0002


def test_calls_whose_time_grows_with_their_size_promise_no_more_than_they_showed() -> None:
    assert max_seconds_per_item((1, 0.05), (2, 0.1), (4, 0.2)) >= 0.05
    assert max_seconds_per_item((1, 0.05), (4, 0.05), (11, 0.05), (11, 0.55)) >= 0.05


def test_two_calls_or_calls_of_one_size_tell_nothing() -> None:
    assert max_seconds_per_item((1, 0.05), (2, 0.05)) == max_seconds_per_item(*[(3, 0.05)] * 5) == inf


def test_the_writes_of_a_destination_are_judged_in_the_same_way() -> None:
    size = WriteSize(first_rows=1000, max_rows=50_000, target_seconds=1.0, max_growth=50)
    for rows in (8, 12, 30):
        size.note(rows, 1.0)
    assert size.calls.max_seconds_per_item(size.rows) < 0.002
