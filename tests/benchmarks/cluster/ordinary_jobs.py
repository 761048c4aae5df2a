"""Jobs that do little for each row, on one loop and on two workers with default settings.

Each reads a folder of 8 files, which have the same period or follow each other ("-days").
The processor time is that of all processes, with the database server.
Start-up is left out by subtracting a run over a thousandth of the rows. This needs Linux.

One job in one place is measured by `python -m tests.benchmarks.cluster.ordinary_jobs show FOLDER JOB PLACE`, with the
keys of `JOBS` and `PLACES`. It writes its input into the folder once. With `run` for `show`, it only runs the job.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib.util import find_spec
from math import isclose
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, Lines
from tests.benchmarks.columns import shop_jobs, table_jobs
from tests.benchmarks.report import Result, alone, alone_with_cost, answer, median, sized, told
from tests.benchmarks.throughput.workloads import _zipf, itself, one_more, words

ROWS = sized(4_000_000, quick=400_000)
FILES = 8
JOBS = {
    "csv": ("the README's job from CSV", 2.5),
    "parquet": ("the README's job from Parquet", 6),
    "shop": ("Lookup, Assign and Calendar from Parquet", 6),
    "words": ("word count", 4),
    "csv-rows": ("the README's job from CSV with a lambda, so on whole rows", None),
}
JOBS |= {f"{job}-days": (f"{title}, files that follow each other", bar) for job, (title, bar) in list(JOBS.items())[:3]}
"""The title of each job, and how many times the processor time of one loop it may take."""
PLACES = {"loop": "one loop", "sqlite": "two workers and SQLite", "postgres": "two workers and PostgreSQL"}
_WORDS_IN_A_LINE = 12


def input_of(root: Path, job: str, rows: int) -> Path:
    """Return the folder with the files of a job. Write it first, and the right answer, if it is not there."""
    folder = root / f"{job}-{rows}" / ("in.csv" if job.startswith("csv") else "in")
    if not folder.exists():
        folder.mkdir(parents=True)
        right = _write_words(folder, rows) if job == "words" else _write_tables(folder, job, rows)
        folder.with_name("right.json").write_text(json.dumps(right))
    return folder


def _write_words(folder: Path, rows: int) -> list[float]:
    lines = _zipf(rows * 8)[: rows // _WORDS_IN_A_LINE]
    for file in range(FILES):
        (folder / f"{file}.txt").write_text("\n".join(lines[file::FILES]) + "\n")
    return [len(lines) * _WORDS_IN_A_LINE]


def _write_tables(folder: Path, job: str, rows: int) -> list[float]:
    import numpy as np

    job, _, variant = job.partition("-")
    jobs = shop_jobs if job == "shop" else table_jobs
    text, packed = jobs.write_tables(folder.parent, rows)
    frame = table_jobs.scanned(text if job == "csv" else packed).collect()
    file_of_row = np.random.default_rng(3).integers(FILES, size=rows)  # so each file has all keys
    if variant == "days":
        file_of_row.sort()
    for file in range(FILES):
        part = frame.filter(file_of_row == file)
        if job == "csv":
            part.write_csv(folder / f"{file}.csv", datetime_format="%Y-%m-%dT%H:%M:%S", float_precision=2)
        else:
            part.write_parquet(folder / f"{file}.parquet", use_pyarrow=True, compression="snappy")
    right = _sums_of([row[2:] for row in jobs.with_polars(packed)])
    text.unlink()
    packed.unlink()
    return right


def _sums_of(aggregates: list[Any]) -> list[float]:
    return [len(aggregates), *map(sum, zip(*aggregates, strict=True))]


def graph_of(job: str, folder: Path) -> sw.Graph:
    """Return a job with a sink that is named "out"."""
    if job == "words":
        count = sw.Reduce("count", one_more, initial=0, key=itself)
        return sw.Graph(job, Lines("lines", folder) >> sw.FlatMap("words", words) >> count >> sw.Count("out"))
    if job == "csv-rows":
        source = CSV("rows", folder, types="guess", time="at", zone="UTC", lag="2min")
        stats = table_jobs._stats(source, sw.col("temp") > -50, "temp", lambda row: row["sensor"])
        return sw.Graph(job, stats >> sw.Collect("out"))
    windows = shop_jobs.months_by_names(folder) if job.startswith("shop") else table_jobs.stats_by_names(folder)
    return sw.Graph(job, windows >> sw.Collect("out"))


def _work_of(server: Any) -> dict[str, float]:
    """Return the processor time of a PostgreSQL server so far, and its bytes of WAL."""
    import psutil
    import psycopg

    with psycopg.connect(server.url) as db:
        (wal,) = db.execute("SELECT pg_current_wal_insert_lsn() - '0/0'").fetchone()
    main, used = psutil.Process(server.pid), 0.0
    for process in (*main.children(), main):
        with suppress(psutil.NoSuchProcess):  # its time has then gone to its parent
            used += sum(process.cpu_times()[:4])
    return {"server": used, "wal": float(wal)}


async def _run(folder: Path, job: str, place: str) -> dict[str, float]:
    """Run a job and check its results. Return the seconds from `start` to the end, and the work of its server."""
    with ExitStack() as stack:
        options: dict[str, Any] = {} if place == "loop" else {"workers": 2}
        if place == "postgres":
            from tests.postgres import Server

            server = stack.enter_context(Server())
            options["store"] = sw.PostgresStore(server.url)
        graph = graph_of(job, folder)
        began = perf_counter()
        run = graph.start(**options)
        await run.done()
        found = {"seconds": perf_counter() - began} | (_work_of(server) if place == "postgres" else {})
        out = run["out"]
        got = [out.count] if job == "words" else _sums_of([list(row.values())[3:] for row in out.items])
    right = json.loads(folder.with_name("right.json").read_text())
    assert all(isclose(*pair) for pair in zip(got, right, strict=True)), (got, right)
    return found


def cost_of(root: Path, job: str, place: str, rows: int = ROWS) -> dict[str, float]:
    """Return the µs of processor time for a row, the seconds with and without start-up, and the memory."""
    told(f"{JOBS[job][0]}: {place}")
    sizes = rows, rows // 1000
    for size in sizes:
        alone("ordinary_jobs", "write", root, job, place, size)  # a child would inherit this process's peak of memory
    whole, start = (alone("ordinary_jobs", "cost", root, job, place, size) for size in sizes)
    by_row = {name: (whole[name] - start[name]) / rows for name in whole.keys() & {"used", "server", "wal"}}
    return whole | by_row | {"µs": by_row["used"] * 1e6, "working": whole["seconds"] - start["seconds"]}


@contextmanager
def _busy_loops(count: int) -> Iterator[None]:
    with ExitStack() as stack:
        for _ in range(count):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"])).kill)
        yield


def _measure_job(root: Path, job: str, rounds: int) -> Iterator[Result]:
    title, bar = JOBS[job]
    group = f"{title}, {ROWS:,} rows in {FILES} files"
    places = PLACES | ({"bytewax": "Bytewax on two processes"} if job == "words" and find_spec("bytewax") else {})
    found = [{place: cost_of(root, job, place) for place in places} for _ in range(rounds)]

    def of(place: str, figure: str) -> float:
        return median([each[place][figure] for each in found])

    def times_one_loop(place: str, figure: str) -> float:
        return median([each[place][figure] / each["loop"][figure] for each in found])

    for place, where in places.items():
        yield Result(group, f"{where}: processor time for a row", of(place, "µs"), "µs")
        yield Result(group, f"{where}: time without start-up", of(place, "working"), "s")
        yield Result(group, f"{where}: time with start-up", of(place, "seconds"), "s")
        if place in ("sqlite", "postgres"):
            yield Result(group, f"{where}: processor time / one loop", times_one_loop(place, "µs"), "x", bar)
            goal = 1 if job == "csv" else None
            yield Result(
                group, f"{where}: time without start-up / one loop", times_one_loop(place, "working"), "x", goal
            )
    yield Result(group, "PostgreSQL's own processor time for a row", of("postgres", "server") * 1e6, "µs")
    yield Result(group, "its WAL for a row", of("postgres", "wal"), "bytes")
    if "-" in job:
        return
    with _busy_loops(4):
        busy = cost_of(root, job, "sqlite")["µs"] / of("sqlite", "µs")
    yield Result(group, "processor time beside four busy loops / without them", busy, "x", 2)
    if job in ("shop", "words"):  # the other jobs collect ten times the results too
        memory = cost_of(root, job, "sqlite", 10 * ROWS)["megabytes"] / of("sqlite", "megabytes")
        yield Result(group, "memory of the largest process at ten times the rows", memory, "x", 1.25)


def measure(rounds: int) -> list[Result]:
    """Run each job in all places in turn."""
    with TemporaryDirectory() as root:
        return [result for job in JOBS for result in _measure_job(Path(root), job, min(rounds, 3))]


def _main(verb: str, root: str, job: str, place: str, rows: str = str(ROWS)) -> dict[str, float]:
    if verb == "show":
        return cost_of(Path(root), job, place, int(rows))
    if verb == "cost":
        return alone_with_cost("ordinary_jobs", "run", root, job, place, rows)
    folder = input_of(Path(root), job, int(rows))
    if verb == "write":
        return {}
    if place == "bytewax":
        from tests.benchmarks.cluster.peer_bytewax_cluster import count_words

        return {"seconds": count_words(folder, *json.loads(folder.with_name("right.json").read_text()))}
    return asyncio.run(_run(folder, job, place))


if __name__ == "__main__":
    answer(_main(*sys.argv[1:]))
