"""Peak memory of a process that reads a file of 1 GB, against one that reads 10 MB. It needs Linux and 1 GB of disk."""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from streamweave_lab.connectors import CSV, JSONLines
from tests.benchmarks.connectors.files import Flight, counted, flights, write_csv
from tests.benchmarks.report import Result, alone, answer, sized, told

GROUP = "Peak memory while a file is read as dataclasses"
SMALL = 10**7
LARGE = sized(10**9, quick=5 * 10**7)
ROWS = 20_000


def _peak(path: Path, size: int) -> float:
    rows = list(flights(ROWS))
    if path.suffix == ".csv":
        write_csv(path, rows)
        body = path.read_bytes().partition(b"\n")[2]
    else:
        path.write_bytes(body := msgspec.json.Encoder().encode_lines(rows))
    repeats = size // len(body)
    with path.open("ab") as file:
        file.writelines([body] * repeats)
    found = alone("files_memory", path)
    assert found["count"] == ROWS * (repeats + 1)
    return found["peak"]


def measure(rounds: int) -> list[Result]:
    """Measure each format once."""
    results = []
    for name, file in (("CSV", "rows.csv"), ("JSONLines", "rows.jsonl")):
        told(f"files_memory: {name}")
        with TemporaryDirectory() as folder:
            small, large = (_peak(Path(folder, file), size) for size in (SMALL, LARGE))
        results.append(Result(GROUP, f"{name}, {LARGE // 10**6:,} MB", large, "MiB"))
        results.append(Result(GROUP, f"{name}, more than for {SMALL // 10**6} MB", large - small, "MiB", 10))
    return results


if __name__ == "__main__":
    count = counted((CSV if sys.argv[1].endswith(".csv") else JSONLines)("rows", sys.argv[1], types=Flight))
    # ru_maxrss would include the peak of the parent process.
    kibibytes = Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]
    answer({"count": count, "peak": int(kibibytes) / 1024})
