"""The jobs of `table_jobs` and `shop_jobs` from CSV and Parquet, beside Polars on one thread and other peers.

All times are processor time, and all results are checked against each other. Pathway and Flink bring many packages of
their own, so install them in other environments, and set BENCHMARKS_PATHWAY and BENCHMARKS_FLINK to the paths of those
interpreters. Pathway 0.33 also needs "opentelemetry-sdk<1.39" and "opentelemetry-exporter-otlp-proto-grpc<1.39" there.
`peer_flink.py` says what Flink needs.
"""

from __future__ import annotations

import asyncio
import gc
import json
import os
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from itertools import product
from math import isclose
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter, process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.columns import shop_jobs as shop
from tests.benchmarks.columns import table_jobs as jobs
from tests.benchmarks.columns.table_jobs import Rows
from tests.benchmarks.report import Result, alone, answer, median, percentile, show, sized, told

PATHWAY, FLINK = "BENCHMARKS_PATHWAY", "BENCHMARKS_FLINK"
ROWS = sized(2_000_000, quick=200_000)
SPARSE_ROWS = ROWS // 10
FORMATS = "CSV", "Parquet"
_WAITS = sized(1000, quick=100)
TIMES = f"The README's job and the shop's over {ROWS:,} rows: processor time for a row"
RATIOS = "The same jobs: processor time / that of another way"
LATENESS = "The same jobs with names: how late a timer fires, 99th percentile"
_LATE = "late: "
MEMORY = "The same jobs with names: peak memory"

COMPARED: list[tuple[str, str, float | None]] = [
    ("CSV, names", "CSV, Polars", 2),
    ("Parquet, names", "Parquet, Polars", 4),
    ("shop, CSV, names", "shop, CSV, Polars", 1.5),
    ("shop, Parquet, names", "shop, Parquet, Polars", 4),
    ("CSV, sliding", "CSV, names", 3),
    ("Parquet, sliding", "Parquet, names", 3),
    ("CSV, lambdas", "CSV, loop over DictReader", 1.3),
    ("CSV, lambdas and a dataclass", "CSV, loop over DictReader", 1.3),
    ("CSV, lambdas", "CSV, loop over csv.reader", None),
    ("CSV, 3 rows a pane", "CSV, 3 rows a pane, on rows", 1),
    ("Parquet, 3 rows a pane", "Parquet, 3 rows a pane, on rows", 1),
    ("CSV, 3 rows a pane", "CSV, 3 rows a pane, Polars", None),
    ("Parquet, 3 rows a pane", "Parquet, 3 rows a pane, Polars", None),
]
JOBS: dict[str, Callable[[Path], Any]] = {
    "README": jobs.stats_by_names,
    "sliding": partial(jobs.stats_by_names, size=jobs.LAST_HOUR),
    "shop": shop.months_by_names,
}
"""The graphs whose memory and timers are measured."""

Ways = dict[str, Callable[[], Rows]]
Paths = tuple[Path, Path]


def ways(text: Path, packed: Path) -> Ways:
    """Return the ways to do the job that are measured in each round."""
    return {
        "CSV, names": partial(jobs.with_names, text),
        "CSV, Polars": partial(jobs.with_polars, text),
        "Parquet, names": partial(jobs.with_names, packed),
        "Parquet, Polars": partial(jobs.with_polars, packed),
        "CSV, lambdas": partial(jobs.with_lambdas, text),
        "CSV, loop over DictReader": partial(jobs.by_hand, text),
        "CSV, lambdas and a dataclass": partial(jobs.with_dataclass, text),
        "CSV, loop over csv.reader": partial(jobs.by_hand_with_lists, text),
    }


def sliding_ways(text: Path, packed: Path) -> Ways:
    """Return the job with the last hour of every minute."""
    return {
        "CSV, sliding": partial(jobs.with_names, text, jobs.LAST_HOUR),
        "Parquet, sliding": partial(jobs.with_names, packed, jobs.LAST_HOUR),
    }


def sparse_ways(text: Path, packed: Path) -> Ways:
    """Return the job with windows of three seconds: on columns, on rows and with Polars."""
    found: Ways = {}
    for name, path in (("CSV, 3 rows a pane", text), ("Parquet, 3 rows a pane", packed)):
        found[name] = partial(jobs.with_names, path, sw.Tumbling("3s"))
        found[f"{name}, on rows"] = partial(found[name], as_rows=True)
        found[f"{name}, Polars"] = partial(jobs.with_polars, path, "3s")
    return found


def shop_ways(text: Path, packed: Path) -> Ways:
    """Return the ways to do the shop's job."""
    return {
        "shop, CSV, names": partial(shop.with_names, text),
        "shop, CSV, Polars": partial(shop.with_polars, text),
        "shop, Parquet, names": partial(shop.with_names, packed),
        "shop, Parquet, Polars": partial(shop.with_polars, packed),
    }


def check_same(name: str, found: Rows, expected: Rows) -> None:
    """Check that a way has the right rows. Their third cell, a mean or a sum, may differ in its last digits."""
    assert len(found) == len(expected) > 0, f"{name} has {len(found)} rows instead of {len(expected)}"
    in_order = partial(sorted, key=lambda row: (row[0] or "", row[1]))
    for ours, theirs in zip(in_order(found), in_order(expected), strict=True):
        is_same = (*ours[:2], *ours[3:]) == (*theirs[:2], *theirs[3:]) and isclose(ours[2], theirs[2], abs_tol=1e-9)
        assert is_same, f"{name} has {ours} instead of {theirs}"


def _timed(each: Ways, rows: int, expected: Rows) -> dict[str, float]:
    """Return the microseconds for a row of each way."""
    times = {}
    for name, way in each.items():
        gc.collect()
        began = process_time()
        found = way()
        times[name] = (process_time() - began) / rows * 1e6
        check_same(name, found, expected)
    return times


def answer_of_peer(python: str, script: str, *args: str | Path) -> dict[str, Any]:
    """Return what a file of this folder prints in another interpreter."""
    command = [python, "-I", Path(__file__).with_name(script), *args]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.splitlines()[-1])


def _in_other_python(python: str, script: str, expected: Rows, *args: str | Path) -> float:
    """Run a peer. Return its microseconds for a row."""
    found = answer_of_peer(python, script, *args)
    check_same(script, found["rows"], expected)
    return float(found["seconds"]) / ROWS * 1e6


def _peers(folder: Path) -> dict[str, float]:
    """Measure the peers that are there, once."""
    text, packed = jobs.write_tables(folder, ROWS)
    times, expected = {}, jobs.with_polars(text)
    if find_spec("bytewax"):
        from tests.benchmarks.throughput.peer_bytewax import sensors

        times |= _timed({"CSV, Bytewax": partial(sensors, text)}, ROWS, expected)
    if python := os.environ.get(PATHWAY) or (find_spec("pathway") and sys.executable):
        times["CSV, Pathway"] = _in_other_python(python, "peer_pathway.py", expected, text)
    if python := os.environ.get(FLINK):
        tiny_text, tiny_packed = jobs.write_tables(folder, 100)
        times["CSV, Flink"] = _in_other_python(python, "peer_flink.py", expected, "sensors", text, tiny_text)
        times["Parquet, Flink"] = _in_other_python(python, "peer_flink.py", expected, "sensors", packed, tiny_packed)
    return times


async def _waits(job: Any) -> list[float]:
    """Return the milliseconds that a task which sleeps again and again has to wait for the loop, while the job runs."""
    run, waits = sw.Graph("job", job >> sw.Count("out")).start(), []
    while not run.settled:  # not a wait: it takes samples
        began = perf_counter()
        await asyncio.sleep(0.001)
        waits.append((perf_counter() - began - 0.001) * 1e3)
    return waits


def _lateness(readings: Paths, sales: Paths) -> dict[str, list[float]]:
    """Short jobs run several times, so that the percentile is not the longest wait."""
    found = {}
    for name, job in (JOBS | {"README on rows": partial(jobs.stats_by_names, as_rows=True)}).items():
        for kind, path in zip(FORMATS, sales if name == "shop" else readings, strict=True):
            waits: list[float] = []
            while len(waits) < _WAITS:
                waits += asyncio.run(_waits(job(path)))
            found[f"{_LATE}{name}, {kind}"] = [percentile(waits, 0.99)]
    return found


def _times(folder: Path, rounds: int) -> dict[str, list[float]]:
    few = jobs.write_tables(folder, 10_000)
    for way in (ways(*few) | sliding_ways(*few) | shop_ways(*shop.write_tables(folder, 10_000))).values():
        way()  # so that no import is measured
    readings, sales = jobs.write_tables(folder, ROWS), shop.write_tables(folder, ROWS)
    sparse = jobs.write_tables(folder, SPARSE_ROWS)
    measured = [
        (ways(*readings), ROWS, jobs.with_polars(readings[0])),
        (sliding_ways(*readings), ROWS, jobs.sliding_with_polars(readings[0])),
        (shop_ways(*sales), ROWS, shop.with_polars(sales[0])),
        (sparse_ways(*sparse), SPARSE_ROWS, jobs.with_polars(sparse[0], "3s")),
    ]
    times = defaultdict(list)
    for each in measured * rounds:  # the ways take turns, so that all meet the same noise
        for name, time in _timed(*each).items():
            times[name].append(time)
    return times | _lateness(readings, sales)


def _memory() -> list[Result]:
    peaks = defaultdict(list)
    for rows in (ROWS, 10 * ROWS):
        told(f"tables: memory for {rows:,} rows")
        for table, names in {"readings": ("README", "sliding"), "sales": ("shop",)}.items():
            with TemporaryDirectory() as folder:
                paths = alone("tables", table, folder, rows)["paths"]
                for name, (kind, path) in product(names, zip(FORMATS, paths, strict=True)):
                    peaks[f"{name}, {kind}"].append(alone("tables", "peak", path, name)["peak"])
    results = []
    for name, (small, large) in peaks.items():
        results.append(Result(MEMORY, f"{name}, {ROWS:,} rows", small, "MiB"))
        results.append(Result(MEMORY, f"{name}, more for ten times the rows", large - small, "MiB", 20))
    return results


def _peak(path: Path, job: str) -> float:
    """Run the job into a sink that keeps nothing. Return MiB; ru_maxrss would include the peak of the parent."""
    sw.Graph("job", JOBS[job](path) >> sw.Count("out")).run_to_end()
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def measure(rounds: int) -> list[Result]:
    """Measure all times in one process, and the memory in others. This needs Linux and 2 GB of disk."""
    told("tables")
    with TemporaryDirectory() as folder:
        times = alone("tables", "times", folder, rounds)
        times |= {name: [time] for name, time in alone("tables", "peers", folder).items()}
    if "CSV, Bytewax" not in times:
        show("Bytewax is left out, because it is not installed.")
    for peer, variable in (("Pathway", PATHWAY), ("Flink", FLINK)):
        if f"CSV, {peer}" not in times:
            show(f"{peer} is left out; set {variable} to an interpreter that has it.")
    late = {name.removeprefix(_LATE): times.pop(name)[0] for name in list(times) if name.startswith(_LATE)}
    results = [Result(TIMES, name, median(each), "µs") for name, each in times.items()]
    results += [Result(LATENESS, name, each, "ms") for name, each in late.items()]
    for ours, theirs, bar in COMPARED:
        ratio = median([one / other for one, other in zip(times[ours], times[theirs], strict=True)])
        results.append(Result(RATIOS, f"{ours} / {theirs.rpartition(', ')[2]}", ratio, "×", bar))
    return results + _memory()


if __name__ == "__main__":
    task, place = sys.argv[1], Path(sys.argv[2])
    if task == "times":
        answer(_times(place, int(sys.argv[3])))
    elif task == "peers":
        answer(_peers(place))
    elif task == "peak":
        answer({"peak": _peak(place, sys.argv[3])})
    else:
        write = shop.write_tables if task == "sales" else jobs.write_tables
        answer({"paths": list(map(str, write(place, int(sys.argv[3]))))})
