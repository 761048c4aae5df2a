"""Law 14: diagnoses are tested against graphs whose answer is known, with default settings."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.http.client import decoding
from streamweave_lab.status.explain import explain
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.testing.loop import run_virtual
from tests.examples import examples, few_or_many
from tests.planted import CAUSES, SLOW, Planted, Settings, plant, spend

LOOKS = 20


@asynccontextmanager
async def running(planted: Planted, shards: int) -> AsyncIterator[tuple[Callable[[], sw.Status], list[Any]]]:
    """Yield a function that returns the Status, and the runs to configure."""
    if not shards:
        run = planted.graph.start(Settings())
        yield run.status, [run]
        await run.stop()
        return
    cluster = VirtualShards(plan := plan_spread(planted.graph, shards), Settings(), adapts=True)
    task = asyncio.create_task(cluster.run())
    await asyncio.sleep(0)
    runs = cluster.runs
    yield (
        lambda: combine(plan.graph, {n: run.status() for n, run in runs.items()}, places=plan.places),
        [*runs.values()],
    )
    task.cancel()


async def misses(planted: Planted, status: Callable[[], sw.Status], slow: str = "planted") -> list[str]:
    wrong = []
    for _ in range(LOOKS):
        await asyncio.sleep(0.13)
        if not planted.is_named_by(seen := status(), slow):
            wrong.append(f"{seen.bottleneck}; {seen.standstill}")
    return wrong


@pytest.mark.parametrize(
    ("cause", "shards"),
    [
        *((cause, 0) for cause in CAUSES),
        *(pytest.param(cause, 3, marks=pytest.mark.long if cause in SLOW[1:] else ()) for cause in CAUSES),
    ],
)
@few_or_many("graphs", 1, 6)
def test_the_planted_cause_is_named_in_98_percent_of_the_looks_after_three_seconds(
    cause: str, shards: int, graphs: int
) -> None:
    async def main(planted: Planted) -> list[str]:
        async with running(planted, shards) as (status, _):
            await asyncio.sleep(3)
            return await misses(planted, status)

    wrong = {seed: run_virtual(main(plant(cause, seed))) for seed in range(examples(graphs))}
    assert sum(map(len, wrong.values())) <= 0.02 * LOOKS * len(wrong), {
        k: (len(v), v[0]) for k, v in wrong.items() if v
    }


@pytest.mark.parametrize(
    ("cause", "shards"),
    [
        *((cause, 0) for cause in SLOW),
        (SLOW[0], 3),
        *(pytest.param(cause, 3, marks=pytest.mark.long) for cause in SLOW[1:]),  # minutes, also in virtual time
    ],
)
@few_or_many("graphs", 1, 3)
def test_the_diagnosis_follows_within_five_seconds_when_the_cause_moves(cause: str, shards: int, graphs: int) -> None:
    async def main(planted: Planted) -> list[str]:
        async with running(planted, shards) as (status, runs):
            await asyncio.sleep(3)
            await asyncio.gather(*(run.configure(slow="other") for run in runs))
            await asyncio.sleep(5)
            return await misses(planted, status, "other")

    wrong = {seed: run_virtual(main(plant(cause, seed))) for seed in range(examples(graphs))}
    assert sum(map(len, wrong.values())) <= 0.02 * LOOKS * len(wrong), {
        k: (len(v), v[0]) for k, v in wrong.items() if v
    }


def seen_after(seconds: float, *paths: Any) -> sw.Status:
    async def main() -> sw.Status:
        run = sw.Graph("g", *paths).start()
        await asyncio.sleep(seconds)
        status = run.status()
        await run.stop()
        return status

    return run_virtual(main())


async def fetch(item: int) -> int:
    await asyncio.sleep(0.2)
    return item


def test_an_async_step_is_as_busy_as_the_share_of_its_slots_in_use() -> None:
    path = sw.Replay("rows", range(10**6), every=0.05) >> sw.MapAsync("fetch", fetch, concurrency=100)
    status = seen_after(10.01, path >> sw.Count("done"))
    node = status.node("fetch")
    assert (node.slots, node.slots_used, status.bottleneck) == (100, 4, None)
    assert (node.load, node.run_seconds) == (pytest.approx(0.04), pytest.approx(0.4, rel=0.02))


@pytest.mark.long
def test_one_look_after_an_hour_sees_the_last_seconds() -> None:
    def late(item: int) -> int:
        spend(2.0 if item >= 3600 else 0.0)
        return item

    async def early(item: int) -> int:
        await asyncio.sleep(1.0 if item < 3000 else 0.0)
        return item

    path = (
        sw.Replay("rows", range(10**6), every=1) >> sw.MapAsync("early", early, concurrency=1) >> sw.Map("late", late)
    )
    assert seen_after(3610, path >> sw.Count("done")).bottleneck_node == "late"


class Download(sw.AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        while True:
            self.position += 1
            yield [await fetch(self.position)]


@pytest.mark.parametrize(("total", "slowest"), [(1000, "rows"), (None, None)])
def test_an_async_source_is_the_bottleneck_only_if_it_knows_of_more_items(
    total: int | None, slowest: str | None
) -> None:
    source = Download("rows")
    source.total = total
    assert seen_after(5, source >> sw.Count("done")).bottleneck_node == slowest


@pytest.mark.parametrize(
    ("times", "every", "cause"),
    [
        ([1, 4e9, *range(2, 999)], 0.01, "time in the future"),
        ([1, 1e6, *range(2, 999)], 0.01, "time in the future"),
        ([7] * 999, 0.01, "same time"),
        ([n + 3 * (n % 2) for n in range(999)], 0.01, None),
        (range(999), 1.9, None),
        (range(999), 60, "silent source"),
    ],
)
def test_a_standstill_of_event_time_is_named_with_its_cause(times: Any, every: float, cause: str | None) -> None:
    found = seen_after(5, sw.Replay("times", times, time=float, every=every) >> sw.Count("done")).standstill
    assert (found and found.cause) == cause
    assert ("ahead=" in (found.sentence if found else "")) is (times[1] == 4e9)


def test_a_source_that_always_has_long_gaps_is_not_called_silent() -> None:
    assert seen_after(95, sw.Replay("times", range(99), time=float, every=10) >> sw.Count("done")).standstill is None


def test_a_source_that_waits_for_a_slow_node_is_not_called_silent() -> None:
    async def write(_: int) -> None:
        await asyncio.sleep(60)

    slow = sw.ForEach("slow", write)
    assert seen_after(30, sw.Replay("times", range(99), time=float) >> slow).standstill is None


def test_the_status_of_an_older_release_gets_the_name_of_its_bottleneck() -> None:
    path = sw.Replay("rows", range(10**6)) >> sw.MapAsync("fetch", fetch, concurrency=1)
    older = seen_after(5, path >> sw.Count("done")).model_dump(mode="json", exclude={"bottleneck_node"})
    assert decoding.status(older, "http://older", None).bottleneck_node == "fetch"


@pytest.mark.parametrize("every", [10, 1000])
def test_a_slow_step_that_gets_few_items_is_not_hidden_in_a_chain_with_its_filter(every: int) -> None:
    path = sw.Replay("rows", range(10**9)) >> sw.Filter("few", lambda n: n % every == 7)
    status = seen_after(5, path >> sw.Map("slow", lambda n: spend(0.05)) >> sw.Count("done"))
    assert (status.bottleneck_node, status.node("few").load) == ("slow", 0.0)


def test_a_slow_step_that_gets_its_first_items_late_does_not_hold_the_loop() -> None:
    path = sw.Replay("rows", range(10**9)) >> sw.Filter("late", lambda n: n >= 20_000)
    assert seen_after(1, path >> sw.Map("slow", lambda n: spend(0.05)) >> sw.Count("done")).uptime < 1.2


def test_a_zip_that_waits_for_a_live_source_is_ready_and_no_bottleneck() -> None:
    both, live = sw.Zip("both"), sw.Replay("live", range(999), every=0.1)
    paths = live >> both.left, sw.Replay("fast", range(10**9)) >> sw.Map("m", abs) >> both.right
    status = seen_after(5.05, *paths, both >> sw.Count("done"))
    assert (status.ready, status.bottleneck, status.node("done").items_in["in"]) == (True, None, 51)
    assert explain(status).of("bottleneck")[0].facts["cause"] == "none"


def test_times_in_the_future_that_keep_coming_are_named() -> None:
    times = [(1.7e9 + n) * (1000 if n % 40 == 0 else 1) for n in range(1, 999)]
    status = seen_after(5.1, sw.Replay("times", times, time=float, every=0.01) >> sw.Count("done"))
    assert status.standstill.cause == "time in the future"
