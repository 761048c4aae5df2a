"""How long a look at a node with 1,000,000 keys holds the loop, while new keys keep coming."""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Awaitable, Callable
from time import process_time
from typing import Any

import streamweave_lab as sw
from streamweave_lab.tables_and_charts.rows import Query, read_page
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.waiting import until

KEYS = sized(1_000_000, quick=50_000)
BAR = 20.0
NODES: dict[str, Callable[[], Any]] = {
    "Reduce": lambda: sw.Reduce("n", lambda n, _: n + 1, initial=0, key=str),
    "Window": lambda: sw.Window("n", sw.mean(float), sw.Tumbling(seconds=1e9), key=str),
}


def _page(run: Any, **query: Any) -> Awaitable[Any]:
    return asyncio.to_thread(read_page, run["n"], run["n"]._table_origin, Query(**query))


LOOKS: dict[str, tuple[Callable[[Any], Awaitable[Any]], float | None]] = {
    "a look-up": (lambda run: run.state_of("n", key=str(KEYS // 2)), BAR),
    "a look-up of a key that is not there": (lambda run: run.state_of("n", key="nobody"), BAR),
    "the largest keys": (lambda run: run.state_of("n"), BAR),
    "a page of the table": (_page, BAR),
    "a page of the sorted table": (lambda run: _page(run, sort="value"), None),
}


async def _longest_hold(look: Awaitable[Any]) -> float:
    """The most processor time between two turns of the loop, in milliseconds."""
    task, longest, before = asyncio.ensure_future(look), 0.0, process_time()
    while not task.done():  # not a wait: it takes samples
        await asyncio.sleep(0.0005)
        now = process_time()
        longest, before = max(longest, now - before), now
    task.result()
    return 1000 * longest


async def _holds(name: str) -> dict[str, float]:
    node = NODES[name]()
    many = sw.Replay("many", range(KEYS), time=float) >> node >> sw.Count("out")
    more = sw.Replay("more", range(KEYS, 2 * KEYS), time=float, every=0.005) >> node
    run = sw.Graph("looked_at", many, more).start()
    await until(lambda: run.status().node("many").sent >= KEYS, seconds=600, every=0.2)
    await asyncio.sleep(0.5)
    gc.collect()  # or the collector's first look at the new keys would be measured
    found = {what: await _longest_hold(look(run)) for what, (look, _) in LOOKS.items()}
    await run.stop()
    return found


def measure(_rounds: int) -> list[Result]:
    """All of them."""
    results = []
    for name in NODES:
        told(f"looking: {name}")
        group = f"the longest hold of the loop by a look at a {name} with {KEYS:,} keys, in processor time"
        results += [Result(group, what, ms, "ms", LOOKS[what][1]) for what, ms in alone("looking", name).items()]
    return results


if __name__ == "__main__":
    answer(asyncio.run(_holds(sys.argv[1])))
