"""A job that writes numbered rows to each kind of file sink, on one loop or on shards, and what DuckDB reads there."""

import asyncio
import warnings

import duckdb
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c

SINKS = {
    "lines": (c.JSONLinesFile, "rows.jsonl", {}),
    "rotated lines": (c.JSONLinesFile, "rows.jsonl", {"max_bytes": 100}),
    "one file": (c.CSVFile, "rows.csv", {}),
    "rolling": (c.ParquetFile, "rows.parquet", {"max_rows": 4}),
    "folders": (c.ParquetFile, "rows", {"partition_by": "day"}),
    "rolling folders": (c.CSVFile, "rows", {"partition_by": "day", "max_rows": 3}),
    "named files": (c.CSVFile, "rows-{day}.csv", {"partition_by": "day"}),
}
PARTITIONED = [name for name, (*_, settings) in SINKS.items() if "partition_by" in settings]
each_sink = pytest.mark.parametrize("kind", SINKS)


class BadRowError(Exception):
    pass


def checked(row):
    if row["n"] < 0:
        raise BadRowError
    return row


def newest(_, row):
    return row


def day_of(n):
    return f"d{abs(n) // 10 % 10}"


def row_of(n):
    return {"n": n, "day": day_of(n)}


class Job:
    """Row n belongs to the day n // 10 % 10. A negative number fails the run."""

    def __init__(self, folder, kind):
        self.out, self.store, self.kind = folder / "out", folder / "state.db", kind
        self.name = "out"
        self.out.mkdir(exist_ok=True)

    def sink(self, **others):
        sink_class, name, settings = SINKS[self.kind]
        return sink_class(self.name, self.out / name, **settings | others)

    def graph(self, numbers, *, every=None, **settings):
        return self.graph_from(sw.Replay("rows", [*map(row_of, numbers)], every=every), **settings)

    def graph_from(self, rows, **settings):
        spread = sw.Reduce("spread", newest, initial=None, key="n")
        return sw.Graph("job", rows >> spread >> sw.Map("checked", checked) >> self.sink(**settings))

    def run(self, numbers, mode="new", *, shards=0, settings=None, **options):
        """Return the run, or None if a bad row has failed it. `said` has the warnings."""
        is_paced = not shards and min(numbers, default=0) < 0  # so that the good rows reach the sink first
        graph = self.graph(numbers, every=1 if is_paced else None, mode=mode, **settings or {})
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            try:
                if not shards:
                    return graph.run_to_end(**options)
                if "store" not in options:
                    return graph.run_to_end(shards=shards)
                return asyncio.run(_to_its_end(graph, workers=1, shards=shards, **options))
            except sw.errors.RunFailedError as error:
                if "BadRowError" not in str(error):
                    raise
                return None
            finally:
                self.said = [str(each.message) for each in caught]

    def resume(self, numbers, mode="new", **options):
        return self.run(numbers, mode, store=self.store, resume=True, **options)

    def files(self):
        files = (file for file in self.out.rglob("*") if file.is_file())
        return sorted(file for file in files if not any(part[0] == "." for part in file.relative_to(self.out).parts))

    def contents(self):
        return {file: file.read_bytes() for file in self.files() if file.stat().st_size}

    def numbers(self):
        files = [str(file) for file in self.files() if file.stat().st_size]
        if not files:
            return []
        reader = {"jsonl": "read_json", "csv": "read_csv", "parquet": "read_parquet"}[files[0].rpartition(".")[2]]
        return sorted(n for (n,) in duckdb.sql(f"SELECT n FROM {reader}({files})").fetchall())


async def _to_its_end(graph, **options):
    run = graph.start(**options)
    await run.done()
    return run
