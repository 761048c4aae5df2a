"""A real kernel while a table job runs flat out on its loop: how soon cells and clicks are answered.

The sensor job is the README's. The tables are in memory: 100 rows a second, up to 20 s out of order, with 20,000 users.
"""

from __future__ import annotations

import time
from typing import Any

import numpy as np
import pyarrow as pa

import streamweave_lab as sw
from tests.benchmarks.jupyter.kernels import Kernel
from tests.benchmarks.report import Result, percentile, sized, told

ROWS = sized(10_000_000, quick=3_000_000)
ANSWERS = sized(100, quick=30)
GROUP = "A real kernel with a table job flat out"
PAUSE = 0.003
_STATS = {"mean": sw.mean("temp"), "max": sw.max("temp"), "n": sw.count()}
NODES = {
    "sensor job": lambda: sw.Window("job", _STATS, sw.Tumbling("5min"), key="sensor"),
    "windows, many keys": lambda: sw.Window("job", _STATS, sw.Tumbling("5min"), key="user"),
    "sessions": lambda: sw.Window("job", _STATS, sw.Session(gap=300), key="user"),
    "Merge": lambda: sw.Merge("job"),
    "IntervalJoin": lambda: sw.IntervalJoin("job", on="user", within=(0, 60), flat=True),
    "WindowJoin": lambda: sw.WindowJoin("job", on="user", size=sw.Tumbling("1min"), flat=True),
    "Enrich": lambda: sw.Enrich("job", on="sensor", flat=True),
}


def table() -> Any:
    dice = np.random.default_rng(1)
    users = pa.array([f"user{n:06d}" for n in range(20_000)])
    return pa.table(
        {
            "at": np.arange(ROWS) / 100 + dice.integers(0, 20, ROWS),
            "sensor": dice.integers(0, 16, ROWS),
            "user": pa.DictionaryArray.from_arrays(dice.integers(0, len(users), ROWS), users),
            "temp": dice.normal(20, 10, ROWS),
        }
    )


def graph_of(job: str, rows: Any) -> sw.Graph:
    node = NODES[job]()
    paths = [sw.Replay(name, rows, time="at", lag=30) >> port for name, port in node.inputs.items()]
    return sw.Graph("job", *paths, node >> sw.Count("end"))


def _answer_times(kernel: Kernel, job: str) -> tuple[list[float], list[float]]:
    """Return the seconds of cells and of clicks. A job that ends too soon begins again."""
    cells: list[float] = []
    clicks: list[float] = []
    # not a wait: each round takes more samples
    while len(cells) < ANSWERS:
        told(f"kernel_jobs: {job}, answer {len(cells) + 1} of {ANSWERS}")
        kernel.cell(f"run = graph_of({job!r}, rows).start()")
        comm = kernel.value("console(run).model_id")
        # not a wait: the pause is that of a person between a cell and a click
        while len(cells) < ANSWERS:
            cell = kernel.timed_cell()
            time.sleep(PAUSE)
            click = kernel.timed_click(comm, "resume", f"press-{len(cells)}")
            if kernel.value("run.settled"):
                break
            cells.append(cell)
            clicks.append(click)
        kernel.cell("await run.stop()")
    return cells, clicks


def measure(rounds: int) -> list[Result]:
    """Each job once, in one kernel."""
    results = []
    with Kernel() as kernel:
        kernel.cell("from streamweave_lab.jupyter.display import console")
        kernel.cell("from tests.benchmarks.jupyter.kernel_jobs import graph_of, table\nrows = table()")
        for job in NODES:
            for what, seconds in zip(("cell", "click"), _answer_times(kernel, job), strict=True):
                results.append(Result(GROUP, f"{job}, {what}, p50", percentile(seconds, 0.5) * 1000, "ms"))
                results.append(Result(GROUP, f"{job}, {what}, p95", percentile(seconds, 0.95) * 1000, "ms"))
    return results
