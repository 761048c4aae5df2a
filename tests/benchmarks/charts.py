"""What a chart of 1,000,000 rows costs the kernel: its first drawing, and each update with 1,000 new rows."""

from __future__ import annotations

import json

from tests.benchmarks.kernels import Kernel
from tests.benchmarks.report import Result, percentile, sized, told

ROWS = sized(1_000_000, quick=200_000)
NEW = 1000
SECONDS = sized(12.0, quick=4.0)

FILL = f"""
import asyncio, itertools, random
from datetime import UTC, datetime, timedelta
from time import perf_counter, thread_time
import streamweave_lab as sw
from streamweave_lab.jupyter.charts.chart import Chart

random.seed(1)
sensors, first = [f"s{{n}}" for n in range(16)], datetime(2024, 1, 1, tzinfo=UTC)
times = (first + timedelta(seconds=n) for n in itertools.count())
rows = (dict(sensor=s, at=at, temp=random.gauss(20, 3), load=random.random()) for at in times for s in sensors)

class Rows(sw.Source[dict]):
    allowed = {ROWS}
    def poll(self, limit):
        batch = list(itertools.islice(rows, min(limit, Rows.allowed)))
        Rows.allowed -= len(batch)
        return batch or sw.Wait(0.02)

run = sw.Graph("measured", Rows("rows") >> sw.Collect("out")).start()
while Rows.allowed:
    await asyncio.sleep(0.1)

spent, answer = [], Chart._answer
def timed(self, views, ended):
    began, before = thread_time(), self._drawing.rows
    rest = answer(self, views, ended)
    spent.append((thread_time() - began, self._drawing.rows - before))
    if self._drawing.rows == len(run["out"].items):
        Rows.allowed = {NEW}
    return rest
Chart._answer = timed
"""
FIRST = f"""
began = perf_counter()
chart = run["out"].plot(ARGUMENTS)
chart._repr_mimebundle_()
called, pauses = perf_counter() - began, []
chart._handle_custom_msg({{"do": "see", "view": "v", "query": {{"zoom": None, "asked": 0}}}}, [])
while chart._drawing.rows < {ROWS}:
    asleep = perf_counter()
    await asyncio.sleep(0.001)
    pauses.append(perf_counter() - asleep)
called, perf_counter() - began, max(pauses)
"""
CHARTS = {
    "16 lines": 'x="at", y="temp", by="sensor"',
    "points": 'x="load", y="temp", by="sensor", kind="points"',
    "histogram": 'y="temp", kind="hist"',
    "bars": 'x="sensor", y="temp"',
}


def measure(rounds: int) -> list[Result]:
    """One kind of chart after the other, of the same sink."""
    told("charts: filling the sink")
    with Kernel() as kernel:
        kernel.cell(FILL)
        return [result for name in CHARTS for result in _watched(kernel, name)]


def _watched(kernel: Kernel, name: str) -> list[Result]:
    told(f"charts: {name}")
    called, drawn, pause = kernel.value(FIRST.replace("ARGUMENTS", CHARTS[name]))
    kernel.heard(1.0)
    kernel.cell("spent.clear()")
    messages = [each for each in kernel.heard(SECONDS) if each["msg_type"] == "comm_msg"]
    updates = [seconds for seconds, rows in kernel.value("chart.close(); spent") if rows == NEW]
    sizes = [len(json.dumps(each["content"])) + sum(map(len, each["buffers"])) for each in messages]
    group = f"Chart of {ROWS:,} rows, {name}"
    return [
        Result(group, "the call of plot", called * 1000, "ms"),
        Result(group, "until all rows are drawn", drawn, "s"),
        Result(group, "the loop's longest pause meanwhile", pause * 1000, "ms", 100),
        Result(
            group, f"an update with {NEW:,} new rows, processor time, p50", percentile(updates, 0.5) * 1000, "ms", 3
        ),
        Result(group, "the same, p95", percentile(updates, 0.95) * 1000, "ms"),
        Result(group, "an update, p50", percentile(sizes, 0.5) / 1000, "kB"),
    ]
