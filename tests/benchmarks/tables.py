"""The job of `table_jobs` from CSV and Parquet, beside Polars on one thread, plain loops, Bytewax and Pathway.

All times are processor time, and all results are checked against each other. Pathway brings many packages of its own,
so install it in another environment, and set BENCHMARKS_PATHWAY to the path of that interpreter. Pathway 0.33 also
needs "opentelemetry-sdk<1.39" and "opentelemetry-exporter-otlp-proto-grpc<1.39" there.
"""

from __future__ import annotations

import asyncio
import gc
import json
import os
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from math import isclose
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter, process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks import table_jobs as jobs
from tests.benchmarks.report import Result, alone, answer, median, show, sized, told
from tests.benchmarks.table_jobs import Rows

PATHWAY = "BENCHMARKS_PATHWAY"
ROWS = sized(2_000_000, quick=200_000)
SPARSE_ROWS = ROWS // 10
TIMES = f"A filter and three aggregates over {ROWS:,} rows of 8 columns: processor time for a row"
RATIOS = "The same job: processor time / that of another way"
LATENESS = "The same job with names: how late a timer fires, 99th percentile"
_LATE = "late: "
MEMORY = "The same job with names: peak memory"

COMPARED: list[tuple[str, str, float | None]] = [
    ("CSV, names", "CSV, Polars", 2),
    ("Parquet, names", "Parquet, Polars", 6),
    ("CSV, lambdas", "CSV, loop over DictReader", 1.3),
    ("CSV, lambdas and a dataclass", "CSV, loop over DictReader", 1.3),
    ("CSV, lambdas", "CSV, loop over csv.reader", None),
    ("CSV, 3 rows a pane", "CSV, 3 rows a pane, on rows", 1),
    ("Parquet, 3 rows a pane", "Parquet, 3 rows a pane, on rows", 1),
]

Ways = dict[str, Callable[[], Rows]]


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


def sparse_ways(text: Path, packed: Path) -> Ways:
    """Return the job with windows of three seconds, on columns and on rows."""
    return {
        f"{name}, 3 rows a pane{', on rows' * as_rows}": partial(jobs.with_names, path, "3s", as_rows=as_rows)
        for name, path in (("CSV", text), ("Parquet", packed))
        for as_rows in (False, True)
    }


def check_same(name: str, found: Rows, expected: Rows) -> None:
    """Check that a way has the right rows. Means may differ in their last digits."""
    assert len(found) == len(expected) > 0, f"{name} has {len(found)} rows instead of {len(expected)}"
    for ours, theirs in zip(sorted(map(tuple, found)), sorted(expected), strict=True):
        is_same = (*ours[:2], *ours[3:]) == (*theirs[:2], *theirs[3:]) and isclose(ours[2], theirs[2], abs_tol=1e-9)
        assert is_same, f"{name} has {ours} instead of {theirs}"


def _timed(each: Ways, rows: int, rounds: int, expected: Rows) -> dict[str, list[float]]:
    """Return the microseconds for a row in each round. The ways take turns, so that all meet the same noise."""
    times: dict[str, list[float]] = {name: [] for name in each}
    for name, way in list(each.items()) * rounds:
        gc.collect()
        began = process_time()
        found = way()
        times[name].append((process_time() - began) / rows * 1e6)
        check_same(name, found, expected)
    return times


def _peers(text: Path, expected: Rows) -> dict[str, list[float]]:
    """Measure the peers that are there, once."""
    times = {}
    if find_spec("bytewax"):
        from tests.benchmarks.peer_bytewax import sensors

        times |= _timed({"CSV, Bytewax": partial(sensors, text)}, ROWS, 1, expected)
    if python := os.environ.get(PATHWAY) or (find_spec("pathway") and sys.executable):
        command = [python, "-I", str(Path(__file__).with_name("peer_pathway.py")), str(text)]
        found = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.splitlines()[-1])
        check_same("Pathway", found["rows"], expected)
        times["CSV, Pathway"] = [found["seconds"] / ROWS * 1e6]
    return times


async def _waits(stats: Any) -> list[float]:
    """Return the milliseconds that a task which sleeps again and again has to wait for the loop, while the job runs."""
    run, waits = sw.Graph("sensors", stats >> sw.Count("out")).start(), []
    while not run.settled:
        began = perf_counter()
        await asyncio.sleep(0.001)
        waits.append((perf_counter() - began - 0.001) * 1e3)
    return waits


def _lateness(text: Path, packed: Path) -> dict[str, list[float]]:
    found = {}
    for name, path in (("CSV", text), ("Parquet", packed)):
        for as_rows in (False, True):
            waits = sorted(asyncio.run(_waits(jobs.stats_by_names(path, as_rows=as_rows))))
            found[f"{_LATE}{name}{', on rows' * as_rows}"] = [waits[len(waits) * 99 // 100]]
    return found


def _times(folder: Path, rounds: int) -> dict[str, list[float]]:
    for way in ways(*jobs.write_tables(folder, 10_000)).values():  # so that no import is measured
        way()
    text, packed = jobs.write_tables(folder, ROWS)
    expected, sparse = jobs.with_polars(text), sparse_ways(*jobs.write_tables(folder, SPARSE_ROWS))
    times = _timed(ways(text, packed), ROWS, rounds, expected) | _lateness(text, packed)
    times |= _timed(sparse, SPARSE_ROWS, rounds, sparse["CSV, 3 rows a pane, on rows"]())
    return times | _peers(text, expected)


def _memory() -> list[Result]:
    peaks: dict[str, list[float]] = {"CSV": [], "Parquet": []}
    for rows in (ROWS, 10 * ROWS):
        told(f"tables: memory for {rows:,} rows")
        with TemporaryDirectory() as folder:
            for name, path in zip(peaks, alone("tables", "write", folder, rows)["paths"], strict=True):
                peaks[name].append(alone("tables", "peak", path)["peak"])
    results = []
    for name, (small, large) in peaks.items():
        results.append(Result(MEMORY, f"{name}, {ROWS:,} rows", small, "MiB"))
        results.append(Result(MEMORY, f"{name}, more for ten times the rows", large - small, "MiB", 20))
    return results


def _peak(path: Path) -> float:
    """Run the job into a sink that keeps nothing. Return MiB; ru_maxrss would include the peak of the parent."""
    sw.Graph("sensors", jobs.stats_by_names(path) >> sw.Count("out")).run_to_end()
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def measure(rounds: int) -> list[Result]:
    """Measure all times in one process, and the memory in others. This needs Linux and 2 GB of disk."""
    told("tables")
    with TemporaryDirectory() as folder:
        times = alone("tables", "times", folder, rounds)
    if "CSV, Bytewax" not in times:
        show("Bytewax is left out, because it is not installed.")
    if "CSV, Pathway" not in times:
        show(f"Pathway is left out; set {PATHWAY} to an interpreter that has it.")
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
    elif task == "write":
        answer({"paths": list(map(str, jobs.write_tables(place, int(sys.argv[3]))))})
    else:
        answer({"peak": _peak(place)})
