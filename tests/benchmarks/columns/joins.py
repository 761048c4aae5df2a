"""Processor time a row of a join, of sessions and of a job with a Python function, beside Polars and Flink.

The jobs are those of `operator_jobs.py`, and all programs read the same Parquet files of 1,000,000 rows. The join reads
two such files, and its time is divided by the rows of both. Polars has one thread. It takes turns with us, and the best
round of each counts. For Flink, set BENCHMARKS_FLINK; `peer_flink.py` says what it needs and how it is timed.

Our rows and Flink's are compared with those of Polars, at full size. Flink cuts event times to milliseconds, which
changes a few pairs and sessions. So for that comparison, Polars cuts them too.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

import polars as pl

from tests.benchmarks.columns.event_files import Files
from tests.benchmarks.columns.operator_jobs import JOBS
from tests.benchmarks.columns.operators import ONE_THREAD, best_seconds, check, check_same, theirs
from tests.benchmarks.columns.tables import FLINK, answer_of_peer
from tests.benchmarks.report import Result, alone, answer, show, sized, told

ROWS = sized(1_000_000, quick=50_000)
FILES_READ = {"interval_join": 2, "sessions_many_keys": 1, "lambda_text_window": 1}
IN_FLINK = "interval_join", "sessions_many_keys"
TIMES = f"Jobs over files of {ROWS:,} rows: processor time for a row that is read"


class _InMilliseconds(Files):
    def scan(self, name: str = "events") -> Any:
        return super().scan(name).with_columns(pl.col("at").dt.truncate("1ms"))


def _flink_seconds(python: str, name: str, folder: str) -> float:
    job, files, tiny = JOBS[name], _InMilliseconds(folder, ROWS), Files(folder, 100)
    expected, results = theirs(job, files), Path(folder, name)
    theirs(job, tiny)  # this makes the files
    found = answer_of_peer(python, "peer_flink.py", name, files.folder, tiny.folder, results)
    rows = pl.read_csv(results / "part-*", has_header=False, schema=expected.schema)
    check_same(rows.with_columns(pl.selectors.datetime().dt.truncate("1ms")), expected, job.near)
    return found["seconds"]


def measured(name: str, folder: str, rounds: int) -> dict[str, float]:
    """Return the seconds of each program for one job."""
    job, files = JOBS[name], Files(folder, ROWS)
    check(job, files)
    seconds = dict(zip(("ours", "Polars"), best_seconds(job, files, rounds), strict=True))
    if name in IN_FLINK and (python := os.environ.get(FLINK)):
        seconds["Flink"] = _flink_seconds(python, name, folder)
    return seconds


def measure(rounds: int) -> list[Result]:
    """Measure each job in a process of its own."""
    results = []
    with TemporaryDirectory() as folder, patch.dict(os.environ, ONE_THREAD):
        for name, count in FILES_READ.items():
            told(f"joins: {name}")
            for program, seconds in alone("joins", name, folder, rounds).items():
                results.append(Result(TIMES, f"{name}, {program}", seconds / (count * ROWS) * 1e6, "µs"))
    if not os.environ.get(FLINK):
        show(f"Flink is left out; set {FLINK} to an interpreter that has it.")
    return results


if __name__ == "__main__":
    answer(measured(sys.argv[1], sys.argv[2], int(sys.argv[3])))
