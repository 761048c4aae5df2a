"""What a branch costs that gets no item: a sink on the port `error` or `late`, or behind a Route or a Filter."""

from __future__ import annotations

import sys

from tests.benchmarks.comparison import own_time

if __name__ == "__main__":
    own_time.install()

import asyncio
import json
from collections.abc import Callable
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines, JSONLinesFile, SQLiteTable
from tests.benchmarks.columns import table_jobs
from tests.benchmarks.report import Result, alone, answer, sized, told

ITEMS = sized(400_000, quick=200_000)
BAR = 1.1

Job = tuple[list[Any], Any]
"""The paths of a graph, and a port that gets no item."""


def _numbers(name: str = "numbers", items: int = ITEMS) -> sw.Source[int]:
    return sw.Replay(name, range(items), time=float)


def _window() -> Any:
    return sw.Window("window", sw.count(), sw.Tumbling(seconds=1000), key=lambda n: n % 10)


def _source(folder: Path) -> Job:
    if not (path := folder / "rows.jsonl").exists():
        path.write_text("".join(json.dumps({"at": n, "amount": n % 7}) + "\n" for n in range(ITEMS)))
    source = JSONLines("rows", path, time="at")
    return [source >> sw.Map("amount", lambda row: row["amount"]) >> sw.Count("end")], source.error


def _chain(_: Path) -> Job:
    middle = sw.Map("middle", lambda n: n * 3)
    steps = sw.Replay("numbers", range(5 * ITEMS)) >> sw.Map("first", lambda n: n + 1) >> middle
    return [steps >> sw.Filter("last", lambda n: n % 2) >> sw.Count("end")], middle.error


def _calls(_: Path) -> Job:
    async def same(n: int) -> int:
        await asyncio.sleep(0)
        return n

    calls = sw.MapAsync("calls", same, concurrency=100)
    return [sw.Replay("numbers", range(ITEMS // 8)) >> calls >> sw.Count("end")], calls.error


def _late(_: Path) -> Job:
    window = _window()
    return [_numbers(items=2 * ITEMS) >> window >> sw.Count("end")], window.late


def _before_window(_: Path) -> Job:
    step = sw.Map("step", abs)
    return [_numbers(items=2 * ITEMS) >> step >> _window() >> sw.Count("end")], step.error


def _join(_: Path) -> Job:
    join = sw.IntervalJoin("join", abs, abs, within=(0, 10), every=1000)
    sides = [_numbers("left", ITEMS // 10) >> join.left, _numbers("right", ITEMS // 10) >> join.right]
    return [*sides, join >> sw.Count("end")], join.late


def _sink(_: Path) -> Job:
    sink = sw.ForEach("end", abs)
    return [sw.Replay("numbers", range(10 * ITEMS)) >> sink], sink.error


def _route(_: Path) -> Job:
    route = sw.Route("route", rare=lambda n: n < 0)
    first = sw.Replay("numbers", range(5 * ITEMS)) >> sw.Map("first", lambda n: n + 1) >> route
    return [first, route.rest >> sw.Map("last", lambda n: n * 3) >> sw.Count("end")], (route, "rare")


def _columns(port: str) -> Callable[[Path], Job]:
    def job(folder: Path) -> Job:
        if not (path := folder / f"{2 * ITEMS}.parquet").exists():
            table_jobs.write_tables(folder, 2 * ITEMS)
        source = table_jobs.source_of(path)
        stats = sw.Window("stats", {"mean": sw.mean("temp")}, table_jobs.FIVE_MINUTES, key="sensor")
        paths = [source >> sw.Filter("valid", sw.col("temp") > -50) >> stats >> sw.Count("end")]
        return paths, stats.late if port == "late" else source.error

    return job


JOBS: dict[str, Callable[[Path], Job]] = {
    "error of a source": _source,
    "error of a Map in a chain": _chain,
    "error of a Map before a Window": _before_window,
    "error of a MapAsync": _calls,
    "error of a sink": _sink,
    "late of a Window": _late,
    "late of a join": _join,
    "a Map on a rare port of a Route": _route,
    "error of a source on columns": _columns("error"),
    "late of a Window on columns": _columns("late"),
}
SINKS: dict[str, Callable[[Path], Any]] = {
    "file": lambda path: JSONLinesFile("idle", path),
    "table": lambda path: SQLiteTable("idle", path, "idle"),
    "Collect": lambda _: sw.Collect("idle"),
}


def _paths(job: Job, sink: Any) -> list[Any]:
    paths, port = job
    if isinstance(port, tuple):  # a Route must have something on each port
        route, name = port
        branch = route[name] >> sw.Count("idle") if sink is None else route[name] >> sw.Map("step", abs) >> sink
        return [*paths, branch]
    return paths if sink is None else [*paths, port >> sink]


async def _seconds(job: Job, sink: Any) -> float:
    graph = sw.Graph("job", *_paths(job, sink))
    began = process_time()
    run = graph.start()
    await run.done()
    seconds, status = process_time() - began, run.status()
    assert status.node("end").items_in["in"] > 0
    assert sink is None or status.node("idle").items_in["in"] == 0
    return seconds


async def _ratios(name: str, rounds: int, folder: Path) -> dict[str, float]:
    job, files = JOBS[name], (folder / f"idle-{number}" for number in count())
    plain: list[float] = []
    found: dict[str, list[float]] = {kind: [] for kind in SINKS}
    for _ in range(rounds + 1):  # the first round imports
        plain.append(await _seconds(job(folder), None))
        for kind, sink in SINKS.items():
            found[kind].append(await _seconds(job(folder), sink(next(files))))
    # Other programs can only add time, so the shortest runs are compared.
    return {kind: min(seconds) / min(plain) for kind, seconds in found.items()}


def measure(rounds: int) -> list[Result]:
    """Processor time with each kind of sink, divided by that without. The dearest kind counts."""
    results = []
    for name in JOBS:
        told(f"idle branches: {name}")
        ratios = alone("idle_branches", name, rounds)
        dearest = max(ratios, key=ratios.__getitem__)
        results.append(Result("Time with an idle sink / without", f"{name} ({dearest})", ratios[dearest], "×", BAR))
    return results


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        answer(asyncio.run(_ratios(sys.argv[1], int(sys.argv[2]), Path(temporary))))
