"""What `newest=` with `delete=` costs a table sink, and what 5,000 interleaved partitions cost a file sink.

All times are processor time of whole runs, and the best of the rounds counts. PostgreSQL's server is not counted.
The changes have 20,000 keys, are up to 20 s out of order, and every tenth is a deletion.
"""

from __future__ import annotations

import gc
import sys
import warnings
from collections.abc import Callable
from functools import partial
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.postgres import Server

CHANGES = sized(200_000, quick=50_000)
ROWS, PARTITIONS = sized(1_000_000, quick=500_000), 5000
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


def _best(rows: Path, sinks: dict[str, MakeSink], rounds: int) -> dict[str, float]:
    best = dict.fromkeys(sinks, inf)
    for _ in range(rounds):
        for name, make_sink in sinks.items():
            best[name] = min(best[name], seconds(rows, make_sink))
    return best


def _tables(rows: Path, server: Server, rounds: int) -> dict[str, float]:
    kinds = {
        "SQLiteTable": lambda folder, **rule: c.SQLiteTable("out", folder / "shop.db", "items", key="id", **rule),
        "PostgresTable": lambda _, **rule: c.PostgresTable("out", server.new_schema(), "items", key="id", **rule),
    }
    ratios = {}
    for kind, make_sink in kinds.items():
        best = _best(rows, {name: partial(make_sink, **rule) for name, rule in RULES.items()}, rounds)
        plain = best.pop("plain")
        ratios |= {f"{kind}, {name}": each / plain for name, each in best.items()}
    return ratios


def _files(rows: Path, rounds: int) -> dict[str, float]:
    def make_sink(kind: str, folder: Path) -> sw.Sink[Any]:
        return getattr(c, kind)("out", folder / "out", partition_by="shop")

    sinks = {kind: partial(make_sink, kind) for kind in ("ParquetFile", "CSVFile", "JSONLinesFile")}
    return {kind: each / ROWS * 1e6 for kind, each in _best(rows, sinks, rounds).items()}


def measure(rounds: int) -> list[Result]:
    """Measure in a process of its own."""
    told("costly_sinks")
    found = alone("costly_sinks", rounds)
    return [
        *(Result(TABLES, name, ratio, "×", 2) for name, ratio in found["tables"].items()),
        *(Result(FILES, name, cost, "µs a row", 20) for name, cost in found["files"].items()),
    ]


if __name__ == "__main__":
    with TemporaryDirectory() as scratch, Server() as postgres:
        write_rows(changes := Path(scratch, "changes.parquet"), CHANGES)
        write_rows(many := Path(scratch, "many.parquet"), ROWS)
        answer({"tables": _tables(changes, postgres, int(sys.argv[1])), "files": _files(many, int(sys.argv[1]))})
