"""Appending to lake tables beside `ParquetFile`, all on the local disk, from Parquet rows of five columns.

Each figure is from a process of its own, after a small run that imports the libraries. Time is processor time. Memory
is the process's peak, and needs Linux.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.report import Result, alone, answer, sized, told

GROUP = "Appending to a lake table"
ROWS = sized(2_000_000, quick=200_000)
FORMS = ("plain", "in 30 partitions", "with a store")


def _write_input(path: Path, rows: int) -> None:
    draw = np.random.default_rng(1)
    size = min(rows, 100_000)
    block = {
        "day": pa.array(draw.integers(19_783, 19_813, size).astype("int32")).cast(pa.date32()),
        "shop": pa.array([f"shop {n}" for n in draw.integers(0, 40, size)]),
        "price": draw.integers(1, 10_000, size) / 100,
        "count": draw.integers(1, 9, size),
    }
    with pq.ParquetWriter(path, pa.table({"id": np.arange(size), **block}).schema) as writer:
        for start in range(0, rows, size):
            writer.write_table(pa.table({"id": np.arange(start, start + size), **block}))


def _append(kind: str, form: str, rows: Path, folder: Path) -> int:
    """Run the job, and return how many rows its files have."""
    options = {"partition_by": "day"} if form == FORMS[1] else {}
    if kind == "IcebergTable":
        catalog = {"uri": f"sqlite:///{folder}/catalog.db", "warehouse": f"file://{folder}/out"}
        sink = c.IcebergTable("out", catalog, "shop.sales", **options)
    else:
        sink = getattr(c, kind)(
            "out", folder / ("out" if options or kind == "DeltaTable" else "out.parquet"), **options
        )
    sw.Graph("append", c.Parquet("rows", rows) >> sink).run_to_end(
        store=folder / "state.db" if form == FORMS[2] else None
    )
    return sum(pq.read_metadata(file).num_rows for file in folder.rglob("*.parquet") if "_delta_log" not in file.parts)


def measure(rounds: int) -> list[Result]:
    """Take the best of the rounds for time, and one run for memory."""
    results = []
    with TemporaryDirectory() as scratch:
        inputs = {rows: Path(scratch, f"{rows}.parquet") for rows in (1_000, ROWS, 10 * ROWS)}
        for rows, path in inputs.items():
            _write_input(path, rows)

        def once(kind: str, form: str, rows: int) -> dict[str, float]:
            found = alone("lakes", kind, form, inputs[1_000], inputs[rows])
            assert found["rows"] == rows
            return found

        for form in FORMS:
            told(f"lakes: {form}")
            kinds = ("ParquetFile", "DeltaTable", "IcebergTable")
            runs = [[once(kind, form, ROWS)["seconds"] for kind in kinds] for _ in range(rounds)]
            file, delta, iceberg = map(min, zip(*runs, strict=True))
            results.append(Result(GROUP, f"ParquetFile, {form}", file / ROWS * 1e6, "µs a row"))
            results.append(Result(GROUP, f"DeltaTable, {form}: times that", delta / file, "", 2))
            results.append(Result(GROUP, f"IcebergTable, {form}: times that", iceberg / file))
        small, large = (once("DeltaTable", FORMS[2], rows)["peak"] for rows in (ROWS, 10 * ROWS))
        results.append(Result(GROUP, f"DeltaTable, {ROWS:,} rows with a store", small, "MiB"))
        results.append(Result(GROUP, "ten times the rows: times that memory", large / small, "", 1.1))
    return results


if __name__ == "__main__":
    kind, form, few, many = sys.argv[1:]
    with TemporaryDirectory() as first, TemporaryDirectory() as second:
        _append(kind, form, Path(few), Path(first))
        began = time.process_time()
        count = _append(kind, form, Path(many), Path(second))
        seconds = time.process_time() - began
    kibibytes = Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]
    answer({"rows": count, "seconds": seconds, "peak": int(kibibytes) / 1024})
