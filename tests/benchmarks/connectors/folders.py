"""Folders of many files through windows of a minute, in a process that may open 256 files. It needs Linux."""

from __future__ import annotations

import asyncio
import json
import resource
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, sized, told

SHAPES = {
    "consecutive": (sized(10_000, quick=2_000), 50, "files of consecutive periods"),
    "same": (500, sized(2_000, quick=600), "files of the same period"),
}
SOURCES = {"csv": "CSV", "jsonl": "JSONLines", "parquet": "Parquet"}


def _write(path: Path, rows: list[dict[str, Any]]) -> None:
    if path.suffix == ".parquet":
        import pyarrow as pa
        from pyarrow import parquet

        parquet.write_table(pa.Table.from_pylist(rows), path)
    elif path.suffix == ".csv":
        lines = [rows[0], *(row.values() for row in rows)]
        path.write_text("".join(",".join(map(str, line)) + "\n" for line in lines))
    else:
        path.write_text("".join(json.dumps(row) + "\n" for row in rows))


def measure(rounds: int) -> list[Result]:
    """Measure each format and shape once, in a process of its own."""
    results = []
    for shape, (files, rows, words) in SHAPES.items():
        group = f"{files:,} {words}, with {rows:,} rows each"
        for suffix, source in SOURCES.items():
            told(f"folders: {source}, {words}")
            with TemporaryDirectory() as folder:
                for file in range(files):
                    start = 1.7e9 + (file * rows if shape == "consecutive" else file / files)
                    part = [{"at": start + n, "host": f"h{file}", "n": n, "path": "/index.html"} for n in range(rows)]
                    _write(Path(folder, f"{file:05}.{suffix}"), part)
                found = alone("folders", source, folder)
            results += [
                Result(group, f"{source}, rows a second", files * rows / found["seconds"], "/s", at_least=True),
                Result(group, f"{source}, peak memory", found["peak"], "MB", 300),
                Result(group, f"{source}, rows that are in no window", files * rows - found["counted"], "rows", 0),
            ]
    return results


async def _counted(source: str, folder: str) -> int:
    rows = getattr(sw.connectors, source)("rows", folder, time=lambda row: float(row["at"]))
    minutes = sw.Window("minutes", sw.count(), sw.Tumbling(seconds=60))
    run = sw.Graph("folder", rows >> minutes >> sw.Collect("all")).start()
    await run.done()
    return sum(minute.value for minute in run["all"].items)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
    began = process_time()
    counted = asyncio.run(_counted(*sys.argv[1:]))
    seconds = process_time() - began
    kibibytes = Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]
    answer({"counted": counted, "seconds": seconds, "peak": int(kibibytes) * 1024 / 1e6})
