"""Measure the kernel's time for a chart of a large sink: the first drawing, and each update with 1,000 new rows."""

from __future__ import annotations

import json

from tests.benchmarks.jupyter.kernels import Kernel
from tests.benchmarks.report import Result, percentile, sized, told

ROWS = sized(1_000_000, quick=200_000)
NEW = 1000
SECONDS = sized(12.0, quick=4.0)

FILL = f"""
import asyncio, itertools, json, random
from datetime import UTC, datetime, timedelta
from time import perf_counter, thread_time
import streamweave_lab as sw
from streamweave_lab.jupyter.charts.chart import Chart

random.seed(1)
sensors, first = [f"s{{n}}" for n in range(KEYS)], datetime(2024, 1, 1, tzinfo=UTC)
times = (first + timedelta(seconds=n) for n in itertools.count())
rows = (dict(sensor=s, at=at, temp=random.gauss(20, 3), load=random.random()) for at in times for s in sensors)

class Rows(sw.Source[dict]):
    allowed = HELD
    def poll(self, limit):
        batch = list(itertools.islice(rows, min(limit, Rows.allowed)))
        Rows.allowed -= len(batch)
        return batch or sw.Wait(0.02)

run = sw.Graph("measured", Rows("rows") >> SINK).start()
while Rows.allowed:
    await asyncio.sleep(0.1)

spent, answer = [], Chart._answer
def timed(self, views, ended):
    began, before = thread_time(), self._drawing
    rest = answer(self, views, ended)
    spent.append((thread_time() - began, self._drawing.rows - before.rows, self._drawing is not before))
    if self._drawing is not before and self._drawing.rows == self._reading.total:
        Rows.allowed = {NEW}
    return rest
Chart._answer = timed
"""
SEE = 'chart._handle_custom_msg({"do": "see", "view": "v", "query": {"zoom": None, "asked": 0}}, [])'
FIRST = f"""
began = perf_counter()
chart = run["out"].plot(ARGUMENTS)
chart._repr_mimebundle_()
called, pauses = perf_counter() - began, []
{SEE}
while chart._drawing.rows < HELD:
    asleep = perf_counter()
    await asyncio.sleep(0.001)
    pauses.append(perf_counter() - asleep)
called, perf_counter() - began, max(pauses)
"""
LATER = """
began = perf_counter()
while perf_counter() < began + SECONDS:
    asleep = perf_counter()
    await asyncio.sleep(0.005)
    pauses.append(perf_counter() - asleep - 0.005)
sum(drawn for *_, drawn in spent)
"""
CHARTS = {
    "16 lines": 'x="at", y="temp", by="sensor"',
    "points": 'x="load", y="temp", by="sensor", kind="points"',
    "histogram": 'y="temp", kind="hist"',
    "bars": 'x="sensor", y="temp"',
}
LATEST = 'sw.Latest("out", key="sensor")'
KEYED = [
    (LATEST, 1000, 1000, 'y="temp"'),
    (LATEST, ROWS // 10, ROWS // 10, 'y="temp"'),
    (LATEST, ROWS, ROWS, 'y="temp"'),
    (LATEST, ROWS, ROWS, 'x="load", y="temp"'),
    ('sw.TopK("out", 10, "temp") >> sw.Count("sent")', 1, 10, ""),
    ('sw.TopK("out", 4, "temp", key="sensor") >> sw.Count("sent")', ROWS // 4, ROWS, ""),
]
"""A node, its keys, its rows, and the arguments of `plot`."""


def measure(rounds: int) -> list[Result]:
    """One kind of chart after the other of the same Collect, and then the nodes with keys."""
    told("charts: filling the sink")
    with Kernel() as kernel:
        kernel.cell(_filling('sw.Collect("out")', 16, ROWS))
        results = [result for name in CHARTS for result in _of_collect(kernel, name)]
    return results + [result for case in KEYED for result in _of_keys(*case)]


def _filling(sink: str, keys: int, rows: int) -> str:
    return f"KEYS, HELD, SECONDS = {keys}, {rows}, {SECONDS}\n{FILL.replace('SINK', sink)}"


def _first(kernel: Kernel, group: str, arguments: str) -> list[Result]:
    told(f"charts: {group}")
    called, drawn, pause = kernel.value(FIRST.replace("ARGUMENTS", arguments))
    kernel.heard(1.0)
    return [
        Result(group, "the call of plot", called * 1000, "ms"),
        Result(group, "until all rows are drawn", drawn, "s"),
        Result(group, "the loop's longest pause meanwhile", pause * 1000, "ms", 100),
    ]


def _costs(group: str, what: str, updates: list[float]) -> list[Result]:
    return [
        Result(group, f"{what}, processor time, p50", percentile(updates, 0.5) * 1000, "ms", 3),
        Result(group, "the same, p95", percentile(updates, 0.95) * 1000, "ms"),
        Result(group, "the same, the longest", max(updates) * 1000, "ms"),
    ]


def _of_collect(kernel: Kernel, name: str) -> list[Result]:
    group = f"Chart of {ROWS:,} rows, {name}"
    first = _first(kernel, group, CHARTS[name])
    kernel.cell("spent.clear()")
    messages = [each for each in kernel.heard(SECONDS) if each["msg_type"] == "comm_msg"]
    updates = [seconds for seconds, rows, _ in kernel.value("chart.close(); spent") if rows == NEW]
    sizes = [len(json.dumps(each["content"])) + sum(map(len, each["buffers"])) for each in messages]
    size = Result(group, "an update, p50", percentile(sizes, 0.5) / 1000, "kB")
    return [*first, *_costs(group, f"an update with {NEW:,} new rows", updates), size]


def _of_keys(sink: str, keys: int, rows: int, arguments: str) -> list[Result]:
    group = f"Chart of {sink.partition(' >>')[0]} with {rows:,} rows, plot({arguments})"
    with Kernel() as kernel:
        kernel.cell(_filling(sink, keys, rows))
        first = _first(kernel, group, arguments)
        kernel.cell("spent.clear(); pauses.clear(); since = perf_counter()")
        while kernel.value(LATER) < 2:
            kernel.cell(SEE)  # as a page does, which would otherwise count as closed after a minute
        text, seconds, pause = kernel.value("chart.close(); json.dumps(spent), perf_counter() - since, max(pauses)")
    spent = json.loads(text)  # IPython shortens a long list
    updates, drawings = [each[0] for each in spent], sum(each[2] for each in spent)
    return [
        *first,
        *_costs(group, "one turn of reading", updates),
        Result(group, "the loop's longest pause", pause * 1000, "ms"),
        Result(group, "a new drawing every", seconds / drawings, "s"),
        Result(group, "processor time for each drawing", sum(updates) / drawings * 1000, "ms"),
    ]
