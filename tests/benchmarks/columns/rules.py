"""The processor time that three rules of an Expect add to a job on columns.

The job reads Parquet, calculates a column, and has two aggregates for each sensor and minute. One row in 50 breaks a
rule. The two versions take turns, and the best round of each counts.
"""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time

import streamweave_lab as sw
from streamweave_lab.connectors import Parquet
from tests.benchmarks.columns.event_files import LAG, Files
from tests.benchmarks.report import Result, sized

RULES = {
    "positive": sw.col("qty") > 0,
    "has_user": sw.col("user").is_not_null(),
    "plausible": sw.col("temp").is_between(-40, 80),
}


def seconds_of(file: Path, *, has_rules: bool) -> float:
    source = Parquet("events", file, time="at", lag=LAG)
    rows = source >> sw.Expect("checks", RULES, at_least=0.9) if has_rules else source
    kelvin = sw.Assign("kelvin", kelvin=sw.col("temp") + 273.15)
    columns = {"mean": sw.mean("kelvin"), "qty": sw.sum("qty")}
    minutes = sw.Window("minutes", columns, sw.Tumbling(seconds=60), key="sensor")
    began = process_time()
    run = sw.Graph("job", rows >> kelvin >> minutes >> sw.Collect("out")).run_to_end()
    seconds = process_time() - began
    assert run.status().node("minutes").on_columns
    return seconds


def measure(rounds: int) -> list[Result]:
    with TemporaryDirectory() as folder:
        file = Files(folder, sized(2_000_000, quick=200_000)).file("events.parquet")
        pairs = [(seconds_of(file, has_rules=False), seconds_of(file, has_rules=True)) for _ in range(rounds + 1)]
    plain, checked = map(min, zip(*pairs, strict=True))
    return [Result("rules", "three rules on columns add", 100 * (checked / plain - 1), "%", bar=20)]
