"""How long `start(resume=True)` takes without a store, from the call until the new run has begun."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from dataclasses import dataclass
from time import perf_counter
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, median, told
from tests.waiting import until

KEYS = 10_000
GROUP = f"A hand-over of {KEYS:,} keys"


@dataclass(frozen=True)
class Room:
    number: int


def _count(count: int, _: object) -> int:
    return count + 1


def _window(size: Any) -> Any:
    return sw.Window("keyed", {"mean": sw.mean("value"), "max": sw.max("value"), "n": sw.count()}, size, key="key")


NODES: dict[str, Callable[[], Any]] = {
    "Reduce": lambda: sw.Reduce("keyed", _count, initial=0, key="key"),
    "Reduce by a dataclass": lambda: sw.Reduce("keyed", _count, initial=0, key=lambda row: Room(row["key"])),
    "tumbling windows": lambda: _window(sw.Tumbling("1h")),
    "session windows": lambda: _window(sw.Session("1h")),
    "sliding windows, six for each key": lambda: _window(sw.Sliding("1h", every="10min")),
}


async def _measured(name: str) -> dict[str, float]:
    rows = sw.Queue("rows", size=KEYS, time="at")
    graph = sw.Graph("handed", rows >> NODES[name]() >> sw.Count("end"))
    run = graph.start()
    for key in range(KEYS):
        rows.put_nowait({"key": key, "value": 1.5, "at": 1.0})
    await until(lambda: run.status().node("keyed").items_in["in"] >= KEYS, seconds=600, every=0.05)
    seconds = []
    for _ in range(5):
        began = perf_counter()
        run = graph.start(resume=True)
        await run.started()
        seconds.append(perf_counter() - began)
    assert any("state kept: keyed" in event.message for event in run.events)
    await run.stop()
    return {"seconds": median(seconds)}


def measure(rounds: int) -> list[Result]:
    """The median of five hand-overs, for each kind of state."""
    results = []
    for name in NODES:
        told(f"hand_over: {name}")
        seconds = median([alone("hand_over", name)["seconds"] for _ in range(min(rounds, 3))])
        results.append(Result(GROUP, name, seconds, "s", 0.3))
    return results


if __name__ == "__main__":
    answer(asyncio.run(_measured(sys.argv[1])))
