"""Random graphs with one planted cause, in real time: is the cause named, and how long do barriers take?"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.planted import CAUSES, SLOW, Planted, Settings, plant

LOOKS = sized(20, quick=10)
PLACES = {"one loop": 2.0, "two workers": 5.0}
"""With the seconds that a barrier may take there, besides the calls in progress."""
_PATIENCE = 8.0
"""Seconds after which a barrier is given up."""


async def _right_looks(planted: Planted, run: Any, slow: str) -> int:
    right = 0
    for _ in range(LOOKS):
        await asyncio.sleep(0.1)
        right += planted.is_named_by(run.status(), slow)
    return right


async def _seconds(planted: Planted, verb: Any) -> float:
    began = perf_counter()
    await asyncio.wait([asyncio.ensure_future(verb)], timeout=_PATIENCE)
    return max(0.0, perf_counter() - began - planted.call_seconds)


async def _started(planted: Planted, place: str, store: Path) -> Any:
    shards = 2 if planted.cause == "process step" else 16  # each shard starts processes of its own
    workers = {"workers": 2, "shards": shards} if place == "two workers" else {}
    run: Any = planted.graph.start(Settings(), store=sw.SqliteStore(store), **workers)
    if workers:
        await run.started()
    return run


async def _measured(cause: str, seed: int, place: str, folder: Path) -> dict[str, float]:
    planted, found = plant(cause, seed), {}
    run = await _started(planted, place, folder / "first.db")
    await asyncio.sleep(3)
    found["named"] = await _right_looks(planted, run, "planted")
    if cause in SLOW:
        found["reload"] = await _seconds(planted, run.configure(number=1))
        found["checkpoint"] = await _seconds(planted, run.checkpoint())
        await _seconds(planted, run.configure(slow="other"))
        await asyncio.sleep(5)
        found["followed"] = await _right_looks(planted, run, "other")
    await run.stop()
    if cause in SLOW:
        # Each graph is ended in one way, early or later.
        verb = ("drain", "suspend")[(seed + SLOW.index(cause)) % 2]
        run = await _started(planted, place, folder / "second.db")
        await asyncio.sleep(1 + seed % 3 * 2)
        found[verb] = await _seconds(planted, getattr(run, verb)())
        await run.stop()
        found["dropped"] = sum(run.dropped.values())
    return found


def measure(rounds: int) -> list[Result]:
    """One graph for each cause and round, on one loop and on two workers."""
    results = []
    for place, bar in PLACES.items():
        runs = []
        for seed in range(rounds):
            told(f"slow graphs on {place}, round {seed + 1} of {rounds}")
            runs += [alone("slow_graphs", cause, str(seed), place) for cause in CAUSES]
        group = f"Slow graphs on {place}"
        for key, what in (("named", "after 3 s"), ("followed", "5 s after it has moved")):
            looks = [each[key] for each in runs if key in each]
            share = 100 * sum(looks) / (LOOKS * len(looks))
            results.append(Result(group, f"looks that name the cause, {what}", share, "%", 98, at_least=True))
        for verb in ("reload", "checkpoint", "suspend", "drain"):
            longest = max(each[verb] for each in runs if verb in each)
            results.append(Result(group, f"longest {verb}, less the calls in progress", longest, "s", bar))
        results.append(Result(group, "items dropped", sum(each.get("dropped", 0) for each in runs), "items", 0))
    return results


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        answer(asyncio.run(_measured(sys.argv[1], int(sys.argv[2]), sys.argv[3], Path(temporary))))
