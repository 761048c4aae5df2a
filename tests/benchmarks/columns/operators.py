"""The processor time of ordinary table jobs, as times that of Polars on one thread.

The two take turns, and the best round of each counts. Their values are first compared on 20,000 rows. A job that sends
a row for each row ends in a Count, while Polars makes its whole table. A job with a bar gets 1,000,000 rows. For the
geometric mean, each gets 100,000 times its `scale`.

`python -m tests.benchmarks.columns.operators ROUNDS JOB...` measures single jobs, with POLARS_MAX_THREADS=1.
"""

from __future__ import annotations

import gc
import os
import shutil
import sys
from collections.abc import Iterable
from importlib.util import find_spec
from statistics import geometric_mean
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any
from unittest.mock import patch

import polars as pl
from polars.testing import assert_frame_equal

import streamweave_lab as sw
from tests.benchmarks.columns.event_files import Files
from tests.benchmarks.columns.operator_jobs import IN_THE_MEAN, JOBS, Job
from tests.benchmarks.report import Result, alone, answer, show, sized

_NAMES_BY_BAR = {
    2: "map_batches_window",
    4: "filter assign select lookup collect_to_pandas write_parquet",
    6: "merge_two window_many_keys sliding_many_keys",
    8: "write_csv write_json_lines text_window if_else_window date_part_window square_window route_window "
    "set_time_format quantiles sessions_few_keys sessions_many_keys enrich_as_of enrich_as_of_outer "
    "interval_join interval_join_outer window_join window_join_outer",
    10: "rolling running_total total_by_key deduplicate top_k",
}
BARS = {name: bar for bar, names in _NAMES_BY_BAR.items() for name in names.split()}
BAR_OF_MEAN = 5
ONE_THREAD = {"POLARS_MAX_THREADS": "1", "OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1"}


def graph_of(job: Job, files: Files, sink: Any) -> sw.Graph:
    paths = job.ours(files, sink)
    return sw.Graph("job", *(paths if type(paths) is tuple else [paths]))


def ours(job: Job, files: Files, sink: Any = sw.Count) -> Any:
    out = graph_of(job, files, sink("out")).run_to_end()["out"]
    return out.to_pandas() if job.result == "frame" or isinstance(out, sw.Collect) else None


def theirs(job: Job, files: Files) -> Any:
    plan = job.theirs(files)
    frame = None if plan is None else plan.collect()
    return frame.to_pandas() if job.result == "frame" else frame


def clear(files: Files) -> None:
    shutil.rmtree(files.out, ignore_errors=True)
    files.out.mkdir()


def check(job: Job, files: Files) -> None:
    """Compare our result with that of Polars."""
    clear(files)
    frames = ours(job, files, sw.Collect), theirs(job, files)
    if callable(job.result):
        frames = job.result(files.out / "ours"), job.result(files.out / "theirs")
    found, expected = (each if isinstance(each, pl.DataFrame) else pl.from_pandas(each) for each in frames)
    check_same(found, expected, job.near)


def check_same(found: pl.DataFrame, expected: pl.DataFrame, near: float) -> None:
    """Compare all expected columns, in any order of rows."""
    order = sorted(expected.columns, key=lambda name: expected[name].dtype.is_float())
    found = found.select(expected.columns).cast(dict(expected.schema))
    assert len(expected)
    assert_frame_equal(found.sort(order), expected.sort(order), rel_tol=near, abs_tol=1e-7)


def _seconds(program: Any, job: Job, files: Files) -> float:
    clear(files)
    gc.collect()
    began = process_time()
    _kept = program(job, files)  # so that neither is timed while it frees its rows
    return process_time() - began


def best_seconds(job: Job, files: Files, rounds: int) -> tuple[float, float]:
    """Return our processor time, and that of Polars."""
    graph_of(job, files, sw.Count("out"))  # this makes the files
    pairs = [(_seconds(ours, job, files), _seconds(theirs, job, files)) for _ in range(rounds)]
    our_seconds, their_seconds = map(min, zip(*pairs, strict=True))
    return our_seconds, their_seconds


def _ratio(job: Job, folder: str, rows: int, rounds: int) -> float:
    check(job, Files(folder, 20_000))
    our_seconds, their_seconds = best_seconds(job, Files(folder, rows), rounds)
    return our_seconds / their_seconds


def _lacks_its_library(job: Job) -> bool:
    return job.needs is not None and find_spec(job.needs) is None


def measured(rounds: int, names: list[str]) -> dict[str, float]:
    """Measure these jobs with many rows, or else those of the mean. Leave out those whose library is missing."""
    rows = dict.fromkeys(names, sized(1_000_000, quick=20_000))
    rows = rows or {name: int(sized(100_000, quick=5_000) * JOBS[name].scale) for name in IN_THE_MEAN}
    rows = {name: count for name, count in rows.items() if not _lacks_its_library(JOBS[name])}
    with TemporaryDirectory() as folder:
        return {name: _ratio(JOBS[name], folder, count, rounds) for name, count in rows.items()}


def _say_what_is_left_out(names: Iterable[str]) -> None:
    for name in names:
        if _lacks_its_library(JOBS[name]):
            show(f"The job {name} is left out, because {JOBS[name].needs} is not installed.")


def measure(rounds: int) -> list[Result]:
    """All of them."""
    with patch.dict(os.environ, ONE_THREAD):
        large, small = alone("operators", rounds, *BARS), alone("operators", rounds)
    _say_what_is_left_out(JOBS)
    mean = geometric_mean(small.values())
    group = "CPU time of table jobs / Polars on one thread"
    return [
        *(Result(f"{group}, large files", name, ratio, "×", BARS[name]) for name, ratio in large.items()),
        *(Result(f"{group}, small files", name, ratio, "×") for name, ratio in small.items()),
        Result(f"{group}, small files", f"geometric mean of {len(small)} jobs", mean, "×", BAR_OF_MEAN),
    ]


if __name__ == "__main__":
    _say_what_is_left_out(sys.argv[2:] or IN_THE_MEAN)
    answer(measured(int(sys.argv[1]), sys.argv[2:]))
