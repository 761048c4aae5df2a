"""What `newest=` with `delete=` costs a table sink, and what 5,000 interleaved partitions cost a file sink.

All times are processor time of `run_to_end()`, and each figure is the median of its rounds. PostgreSQL's server is not
counted. Finishing a file takes milliseconds, so a row costs more if there are fewer rows for each partition.
The changes have 20,000 keys, are up to 20 s out of order, and every tenth is a deletion.
"""

from __future__ import annotations

import gc
import sys
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.report import Result, alone, answer, median, sized, told
from tests.postgres import Server

CHANGES = sized(100_000, quick=30_000)
ROWS, PARTITIONS = sized(1_000_000, quick=500_000), 5000
TURNS = 3
"""A table's rules take turns, because a machine's speed may change within seconds. All turns count."""
TABLES = f"{CHANGES:,} changes with newest= and delete=: times the processor time of the sink with only key="
FILES = f"{ROWS:,} rows in {PARTITIONS:,} interleaved partitions"
RULES: dict[str, dict[str, Any]] = {
    "plain": {},
    "by event time": {"newest": "event_time", "delete": sw.col("op") == "d"},
    "by a version": {"newest": "version", "delete": sw.col("op") == "d"},
}

MakeSink = Callable[[Path], sw.Sink[Any]]


def write_rows(path: Path, count: int) -> None:
    """Write seeded changes as a Parquet file."""
    draw = np.random.default_rng(1)
    version = np.argsort(np.arange(count) + draw.integers(0, 2000, count))
    columns = {
        "id": draw.integers(0, 20_000, count),
        "version": version,
        "at": pa.array(1_709_251_200_000_000 + version * 10_000, pa.timestamp("us", "UTC")),
        "op": np.where(draw.random(count) < 0.1, "d", "u"),
        "shop": np.arange(count) % PARTITIONS,
        "price": draw.integers(1, 10_000, count) / 100,
    }
    pq.write_table(pa.table(columns), path)


def seconds(rows: Path, make_sink: MakeSink) -> float:
    """Return the processor time of a run from a file into a sink, which gets an empty folder."""
    with TemporaryDirectory() as folder, warnings.catch_warnings(action="ignore"):
        graph = sw.Graph("load", c.Parquet("rows", rows, time="at", lag="30s") >> make_sink(Path(folder)))
        gc.collect()
        began = process_time()
        graph.run_to_end()
        return process_time() - began


def _tables(rows: Path, few_rows: Path) -> dict[str, float]:
    ratios = {}
    with Server() as server:
        kinds = {
            "SQLiteTable": lambda folder, **rule: c.SQLiteTable("out", folder / "shop.db", "items", key="id", **rule),
            "PostgresTable": lambda _, **rule: c.PostgresTable("out", server.new_schema(), "items", key="id", **rule),
        }
        for kind, make_sink in kinds.items():
            seconds(few_rows, make_sink)  # for the imports
            turns = [[seconds(rows, partial(make_sink, **rule)) for rule in RULES.values()] for _ in range(TURNS)]
            costs = dict(zip(RULES, map(sum, zip(*turns, strict=True)), strict=True))
            plain = costs.pop("plain")
            ratios |= {f"{kind}, {name}": cost / plain for name, cost in costs.items()}
    return ratios


def _files(rows: Path, few_rows: Path) -> dict[str, float]:
    costs = {}
    for kind in (c.ParquetFile, c.CSVFile, c.JSONLinesFile):
        make_sink = partial(_partitioned, kind)
        seconds(few_rows, make_sink)
        costs[kind.__name__] = seconds(rows, make_sink) / ROWS * 1e6
    return costs


def _partitioned(kind: Callable[..., sw.Sink[Any]], folder: Path) -> sw.Sink[Any]:
    return kind("out", folder / "out", partition_by="shop")


def measure(rounds: int) -> list[Result]:
    """Measure each round in a process of its own."""
    results = []
    for part, group, unit, bar in (("tables", TABLES, "×", 2), ("files", FILES, "µs a row", 20)):
        told(f"costly_sinks: {part}")
        found = [alone("costly_sinks", part) for _ in range(rounds)]
        results += [Result(group, name, median([each[name] for each in found]), unit, bar) for name in found[0]]
    return results


if __name__ == "__main__":
    work, count = {"tables": (_tables, CHANGES), "files": (_files, ROWS)}[sys.argv[1]]
    with TemporaryDirectory() as scratch:
        write_rows(many := Path(scratch, "many.parquet"), count)
        write_rows(few := Path(scratch, "few.parquet"), 10)
        answer(work(many, few))
