"""How long a reload and a drain take behind a slow step, in a graph that also has an idle sink."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import SQLiteTable
from tests.benchmarks.report import Result, alone, answer, told
from tests.planted import Settings, spend
from tests.waiting import until

BAR = 2.0
_RARE_UNTIL = 200_000


async def _awaited(n: int) -> int:
    await asyncio.sleep(0.05)
    return n


async def _quickly(n: int) -> None:
    await asyncio.sleep(0.0001)


def _blocking(n: int) -> int:
    spend(0.02)
    return n


def _graph(case: str, folder: Path) -> sw.Graph:
    source = sw.Replay("numbers", range(10**12), time=float)
    if case == "a rare branch that has got all items":
        route = sw.Route("route", rare=lambda n: n >= _RARE_UNTIL)
        slow = route["rare"] >> sw.ForEach("slow", _quickly, concurrency=1)
        return sw.Graph("barriers", source >> route, route.rest >> sw.Count("end"), slow)
    keyed = sw.Reduce("keyed", max, initial=0, key=lambda n: n % 1000)
    step = sw.Map("slow", _blocking) if case == "a blocking step" else sw.MapAsync("slow", _awaited, concurrency=1)
    idle = SQLiteTable("idle", folder / "idle.db", "idle")
    return sw.Graph("barriers", source >> keyed >> step >> sw.Count("end"), source.error >> idle, step.error >> idle)


CASES = ("a blocking step", "an awaited step", "a rare branch that has got all items")


async def _measured(case: str, place: str, folder: Path) -> dict[str, float]:
    workers: dict[str, Any] = {"workers": 2} if place == "two workers" else {}
    run: Any = _graph(case, folder).start(Settings(), **workers)
    await until(lambda: run.status().node("slow").items_in["in"], seconds=600, every=0.05)
    await asyncio.sleep(4 if workers else 1)
    began = perf_counter()
    assert (await run.configure(number=1)).applied
    reload, report = perf_counter() - began, await run.drain()
    assert report.complete
    return {"reload": reload, "drain": report.seconds}


def measure(rounds: int) -> list[Result]:
    """The longest of all rounds counts."""
    results = []
    for place in ("one loop", "two workers"):
        for case in CASES:
            told(f"barriers on {place}: {case}")
            runs = [alone("barriers", case, place) for _ in range(rounds)]
            for verb in ("reload", "drain"):
                longest = max(each[verb] for each in runs)
                results.append(Result(f"Barriers on {place}", f"{verb} behind {case}", longest, "s", BAR))
    return results


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        answer(asyncio.run(_measured(sys.argv[1], sys.argv[2], Path(temporary))))
