"""Law 14: diagnoses are tested against graphs whose answer is known, with default settings."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.spread import plan_spread
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.status.combined import combine
from streamweave_lab.testing.loop import run_virtual
from tests.examples import examples
from tests.planted import CAUSES, SLOW, Planted, Settings, plant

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


@pytest.mark.parametrize("shards", [0, 3], ids=["one loop", "shards"])
@pytest.mark.parametrize("cause", CAUSES)
def test_the_planted_cause_is_named_in_98_percent_of_the_looks_after_three_seconds(cause: str, shards: int) -> None:
    async def main(planted: Planted) -> list[str]:
        async with running(planted, shards) as (status, _):
            await asyncio.sleep(3)
            return await misses(planted, status)

    wrong = {seed: run_virtual(main(plant(cause, seed))) for seed in range(examples(6))}
    assert sum(map(len, wrong.values())) <= 0.02 * LOOKS * len(wrong), {
        k: (len(v), v[0]) for k, v in wrong.items() if v
    }


@pytest.mark.parametrize("shards", [0, 3], ids=["one loop", "shards"])
@pytest.mark.parametrize("cause", SLOW)
def test_the_diagnosis_follows_within_five_seconds_when_the_cause_moves(cause: str, shards: int) -> None:
    async def main(planted: Planted) -> list[str]:
        async with running(planted, shards) as (status, runs):
            await asyncio.sleep(3)
            await asyncio.gather(*(run.configure(slow="other") for run in runs))
            await asyncio.sleep(5)
            return await misses(planted, status, "other")

    wrong = {seed: run_virtual(main(plant(cause, seed))) for seed in range(examples(3))}
    assert sum(map(len, wrong.values())) <= 0.02 * LOOKS * len(wrong), {
        k: (len(v), v[0]) for k, v in wrong.items() if v
    }
