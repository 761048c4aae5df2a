"""From how many rows on two workers finish a table job sooner than one loop, with default settings.

The job reads eight CSV files with interleaved times, and collects the sums of six hours for 40 shops.
Two sizes give the fixed processor time and that for a row, of all processes together. This needs Linux.

`python -m tests.benchmarks.cluster.two_workers cost FOLDER ROWS WORKERS` measures one run; 0 workers are one loop.
It writes its input into the folder once. With `run` for `cost`, it only runs the job.
"""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

import streamweave_lab as sw
from streamweave_lab.connectors import CSV
from tests.benchmarks.report import Result, alone, alone_with_cost, answer, median, sized, told

FEW, MANY = sized((1_000_000, 20_000_000), quick=(400_000, 4_000_000))
FILES, SHOPS = 8, 40
PLACES = {0: "one loop", 2: "two workers"}

_SALES = f"""SELECT TIMESTAMP '2024-03-01' + to_seconds(n) AS "at", 'shop' || hash(n) % {SHOPS} AS shop,
    1 + hash(n, 1) % 500 AS amount FROM range(?, ?, {FILES}) AS numbers(n)"""
_SUMS = """SELECT shop, epoch(time_bucket(INTERVAL 6 HOURS, "at")), sum(amount) FROM read_csv(?) GROUP BY ALL"""


def _write(folder: Path, rows: int) -> None:
    """Write the files, and DuckDB's results beside their folder."""
    import duckdb

    folder.mkdir(parents=True)
    for file in range(FILES):
        duckdb.sql(_SALES, params=[file, rows]).write_csv(str(folder / f"{file}.csv"))
    sums = duckdb.execute(_SUMS, [str(folder / "*.csv")]).fetchall()
    folder.with_suffix(".json").write_text(json.dumps(sorted(sums)))


async def _run(folder: Path, workers: int) -> dict[str, float]:
    """Run the job and check its results. Return the seconds from `start` to the end."""
    sales = CSV("sales", folder / "*.csv", time="at", zone="UTC")
    sums = sw.Window("sums", {"total": sw.sum("amount")}, sw.Tumbling("6h"), key="shop")
    began = perf_counter()
    run = sw.Graph("shops", sales >> sums >> sw.Collect("out")).start(workers=workers or None)
    await run.done()
    results = run["out"].items
    seconds = perf_counter() - began
    found = sorted([row["shop"], row["start"].timestamp(), row["total"]] for row in results)
    assert found == json.loads(folder.with_suffix(".json").read_text())
    return {"seconds": seconds}


def _round(root: str) -> dict[tuple[int, str], float]:
    """Return each figure by the number of workers and its name."""
    found = {}
    for workers, place in PLACES.items():
        told(f"sums of shops: {place}")
        few, many = (alone("two_workers", "cost", root, rows, workers) for rows in (FEW, MANY))
        for_a_row = (many["used"] - few["used"]) / (MANY - FEW)
        found[workers, "µs"] = for_a_row * 1e6
        found[workers, "fixed"] = few["used"] - for_a_row * FEW
        found[workers, "few"], found[workers, "many"] = few["seconds"], many["seconds"]
    return found


def measure(rounds: int) -> list[Result]:
    """Run both sizes in both places in turn."""
    with TemporaryDirectory() as root:
        alone("two_workers", "cost", root, FEW, 2)  # compiles the modules
        found = [_round(root) for _ in range(min(rounds, 3))]

    def of(workers: int, figure: str) -> float:
        return median([each[workers, figure] for each in found])

    def times_one_loop(figure: str) -> float:
        return median([each[2, figure] / each[0, figure] for each in found])

    group = f"sums of six hours by {SHOPS} shops, from {FILES} CSV files"
    results = []
    for workers, place in PLACES.items():
        results += [
            Result(group, f"{place}: fixed processor time", of(workers, "fixed"), "s", 3 if workers else None),
            Result(group, f"{place}: processor time for a row", of(workers, "µs"), "µs"),
            Result(group, f"{place}: {FEW:,} rows, with start-up", of(workers, "few"), "s"),
            Result(group, f"{place}: {MANY:,} rows, with start-up", of(workers, "many"), "s"),
        ]
    return [
        *results,
        Result(group, "two workers / one loop: processor time for a row", times_one_loop("µs"), "x", 1.3),
        Result(group, f"two workers / one loop: {MANY:,} rows", times_one_loop("many"), "x", sized(1, quick=None)),
    ]


def _main(verb: str, root: str, rows: str, workers: str) -> dict[str, float]:
    folder = Path(root, rows)
    if verb == "run":
        return asyncio.run(_run(folder, int(workers)))
    if not folder.exists():
        _write(folder, int(rows))
    return alone_with_cost("two_workers", "run", root, rows, workers)


if __name__ == "__main__":
    answer(_main(*sys.argv[1:]))
