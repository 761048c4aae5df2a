"""The share of a busy run's speed that is left while the tab Data or Hot keys is open.

Spans with and without a reader take turns in one run. The reader asks as often as the tab does at most. Speeds are
items for each second of processor time.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from itertools import cycle
from statistics import median
from time import monotonic, process_time
from typing import Any

import pyarrow as pa

import streamweave_lab as sw
from streamweave_lab.engine.questions.data.describe import DescribeQuestion
from streamweave_lab.engine.questions.data.hot_keys import HotKeysQuestion
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.jupyter.panels.data import Pictures
from tests.benchmarks.report import Result, alone, answer, sized, told

SECONDS = sized(8.0, quick=0.3)
PAUSES = 20
"""As LOOK_PAUSES in the front end."""


def _rows(fields: int = 12, count: int = 20_000) -> list[dict[str, Any]]:
    return [{"user": f"u{n % 997}"} | {f"f{each}": n * (each + 0.5) for each in range(fields)} for n in range(count)]


def _fused(keep: Callable[[int], bool]) -> Any:
    before = sw.Replay("rows", range(10**12)) >> sw.Map("a", lambda n: n + 1) >> sw.Map("b", lambda n: n * 2)
    return before >> sw.Filter("seen", keep) >> sw.Map("c", abs)


def _on_columns() -> Any:
    table = pa.concat_tables([pa.Table.from_pylist(_rows(count=200_000))] * 50_000)
    return sw.Replay("rows", table) >> sw.Filter("seen", sw.col("f1") > 5) >> sw.Assign("c", x=sw.col("f2").sqrt())


async def _one_by_one() -> AsyncIterator[dict[str, Any]]:
    for row in cycle(_rows()):
        await asyncio.sleep(0)
        yield row


DATA = DescribeQuestion("seen.out", reader="tab")
JOBS: dict[str, tuple[Callable[[], Any], Any]] = {
    "rows of 13 fields": (lambda: sw.Replay("rows", cycle(_rows())) >> sw.Map("seen", dict), DATA),
    "rows of 500 fields": (lambda: sw.Replay("rows", cycle(_rows(499, 500))) >> sw.Map("seen", dict), DATA),
    "single rows from an async source": (lambda: sw.Replay("rows", _one_by_one()) >> sw.Map("seen", dict), DATA),
    "an edge in a fused chain": (lambda: _fused(lambda n: n % 3 > 0), DATA),
    "an edge in a fused chain that few items take": (lambda: _fused(lambda n: n % 10**6 == 0), DATA),
    "columns": (_on_columns, DATA),
    "hot keys": (
        lambda: sw.Replay("rows", cycle(_rows())) >> sw.Reduce("seen", sw.count(), key="user"),
        HotKeysQuestion("seen", reader="tab"),
    ),
}


async def _keep_asking(run: Any, question: Any) -> None:
    pictures = Pictures()
    while True:
        began = monotonic()
        found = await answer_of(run, question)
        if question is DATA:
            pictures.shown(found, "")
        await asyncio.sleep(max(1, PAUSES * (monotonic() - began)))


async def _speed(run: Any, meanwhile: Any) -> float:
    sent, began = run.status().node("rows").sent, process_time()
    with suppress(TimeoutError):
        await asyncio.wait_for(meanwhile, SECONDS + 0.5)
    run.execution.looks.forget("tab")
    return (run.status().node("rows").sent - sent) / (process_time() - began)


async def _share_left(name: str) -> float:
    make, question = JOBS[name]
    run = sw.Graph("looked_at", make() >> sw.Count("all")).start()
    await asyncio.sleep(0.5)
    shares = [await _speed(run, _keep_asking(run, question)) / await _speed(run, asyncio.sleep(1)) for _ in range(3)]
    await run.stop()
    return median(shares)


def measure(_rounds: int) -> list[Result]:
    """All of them."""
    results = []
    for name in JOBS:
        told(f"data tab: {name}")
        share = alone("data_tab", name)["share"]
        results.append(Result("the share of the speed that an open tab leaves", name, share, "", 0.9, at_least=True))
    return results


if __name__ == "__main__":
    answer({"share": asyncio.run(_share_left(sys.argv[1]))})
