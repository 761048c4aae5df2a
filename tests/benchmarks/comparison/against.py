"""Compare the working tree's package with that of another commit, and with three bars.

Each round starts a fresh pair of processes, because hash seed and memory layout favour one process for all its life.
A pair gives one ratio for each row that is still undecided.
"""

from __future__ import annotations

import io
import shutil
import subprocess
import zipfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from time import monotonic
from typing import Any

from tests.benchmarks.comparison.pairs import JobError, Side, fresh_sides, on_one_core, together
from tests.benchmarks.comparison.ratios import FEWEST_PAIRS, Verdict, estimate, judge_bar, judge_change
from tests.benchmarks.comparison.short_jobs import Setting, start_kafka, write_tables
from tests.benchmarks.report import told

PACKAGE = "streamweave_lab"
BEFORE, NOW = "a", "b"
"""The folders of the two packages. Paths of different lengths would give them different memory layouts."""
SECONDS = 510
"""No row is begun after this time, so that a comparison ends within ten minutes."""


@dataclass(frozen=True)
class Bar:
    """A limit for our time as a multiple of that of another job. With `at_least`, it is for our share of its rate."""

    job: str
    limit: float
    at_least: bool = False


@dataclass(frozen=True)
class Case:
    """A row to measure. `name` is that of its job in `short_jobs`."""

    name: str
    what: str
    needs: Callable[[Setting], None] | None = None
    bar: Bar | None = None
    turns: int = 3
    most_pairs: int = 18


CASES = (
    Case("W1", "two Maps and a Filter"),
    Case("W2", "word count"),
    Case("W3", "sums in windows"),
    Case("W4", "a Route and a merge"),
    Case("flights", "the quickstart's first flights"),
    Case("import", "import streamweave_lab", turns=1),
    Case("csv", "the README's job from CSV", write_tables),
    Case("parquet", "the README's job from Parquet", write_tables),
    Case("kafka_read", "JSON messages from Kafka", start_kafka),
    Case("kafka_write", "JSON messages to Kafka", start_kafka),
    Case("cell", "a cell beside a busy graph", most_pairs=12),
    Case("click", "a click beside a busy graph", most_pairs=12),
    # Bars come last: their sides do different jobs, and leave different heaps to whatever follows.
    Case("flights_bar", "time / that of the loop", bar=Bar("flights_by_hand", 2.3), turns=1, most_pairs=12),
    Case("W2_bar", "rate / that of the loop", bar=Bar("W2_by_hand", 0.78, at_least=True), turns=1, most_pairs=12),
    Case("import_bar", "time / pydantic with one model", bar=Bar("pydantic", 1.4), turns=1),
)


@dataclass
class Row:
    """A case with a ratio from each pair, or with the reason why it cannot be measured."""

    case: Case
    ratios: list[float] = field(default_factory=list)
    error: str | None = None
    has_failed: bool = False
    """Whether the error is not just one of the other commit."""

    @property
    def group(self) -> str:
        """The heading of the row."""
        kind = "Bars of the working tree" if self.case.bar else "Processor time / that of the other commit"
        return f"{kind}, with intervals of 99 %"

    @property
    def verdict(self) -> Verdict:
        """The verdict of the pairs so far."""
        if not self.ratios:
            return Verdict.UNDECIDED
        if bar := self.case.bar:
            return judge_bar(estimate(self.ratios), bar.limit, at_least=bar.at_least)
        return judge_change(estimate(self.ratios))

    @property
    def needs_pair(self) -> bool:
        """Whether to measure it again."""
        return not self.error and self.verdict is Verdict.UNDECIDED and len(self.ratios) < self.case.most_pairs

    @property
    def is_bad(self) -> bool:
        """Whether it fails the comparison."""
        if self.error:
            return self.has_failed
        return len(self.ratios) < FEWEST_PAIRS or self.verdict in (Verdict.SLOWER, Verdict.NOT_MET)

    def line(self) -> str:
        """Return the row of the table."""
        start = f"  {self.case.name:<13}{self.case.what:<32}"
        if self.error:
            return f"{start}{'FAILED' if self.has_failed else 'cannot run on the other commit'}: {self.error}"
        if len(self.ratios) < FEWEST_PAIRS:
            return f"{start}NO TIME for {FEWEST_PAIRS} pairs; try --only {self.case.name}"
        value, low, high = estimate(self.ratios)
        figures = f"{value:.3f}  {low:.3f} to {high:.3f}  {len(self.ratios):>2} pairs"
        if bar := self.case.bar:
            figures += f"  {'≥' if bar.at_least else '≤'} {bar.limit}"
        return f"{start}{figures}  {self.verdict}"

    def as_dict(self) -> dict[str, Any]:
        """Return the same for machines."""
        return {"name": self.case.name, "ratios": self.ratios, "verdict": self.verdict, "error": self.error}


def check_out(repository: Path, commit: str, folder: Path) -> None:
    """Copy both packages into `folder`, each with today's benchmarks. Raises: ValueError if git has no such commit."""
    command = ["git", "archive", "--format=zip", "--end-of-options", commit, PACKAGE]
    done = subprocess.run(command, cwd=repository, capture_output=True, check=False)
    if done.returncode:
        said = done.stderr.decode(errors="replace").strip()
        raise ValueError(f"--against needs a commit that has {PACKAGE}, not {commit!r}; git says: {said}")
    with zipfile.ZipFile(io.BytesIO(done.stdout)) as archive:
        archive.extractall(folder / BEFORE)
    for side, part in ((NOW, PACKAGE), (NOW, "tests/benchmarks"), (BEFORE, "tests/benchmarks")):
        shutil.copytree(repository / part, folder / side / part, ignore=shutil.ignore_patterns("__pycache__"))


def compare(cases: Sequence[Case], folder: Path, seconds: float = SECONDS) -> list[Row]:
    """Measure the packages that `check_out` has put into `folder`, until all rows are decided or the time is up."""
    deadline, rows = monotonic() + seconds, [Row(case) for case in cases]
    roots = [folder / BEFORE, folder / NOW]
    with on_one_core(), Setting(folder) as setting:
        _make_inputs(rows, setting)
        while (undecided := [row for row in rows if row.needs_pair]) and monotonic() < deadline:
            with fresh_sides(roots, folder) as sides:
                _measure_round(undecided, sides, folder, deadline)
            roots.reverse()  # they take turns at going first
    return rows


def _make_inputs(rows: list[Row], setting: Setting) -> None:
    told("inputs")
    for make in {row.case.needs for row in rows if row.case.needs}:
        try:
            make(setting)
        except Exception as error:
            for row in rows:
                if row.case.needs is make:
                    row.error, row.has_failed = f"{type(error).__name__}: {error}", True


def _measure_round(rows: list[Row], sides: list[Side], folder: Path, deadline: float) -> None:
    for row in rows:
        if monotonic() >= deadline:
            return
        try:
            _add_pair(row, sides, folder)
        except JobError as error:
            row.error, row.has_failed = str(error), error.root.name == NOW
            return  # these processes may be broken


def _add_pair(row: Row, sides: list[Side], folder: Path) -> None:
    case, bar = row.case, row.case.bar
    told(f"pair {len(row.ratios) + 1}: {case.name}")
    names = {NOW: case.name, BEFORE: bar.job if bar else case.name}
    jobs = {side: names[side.root.name] for side in sides}
    together(jobs)  # prepares them
    turns = [together(jobs, long_slices=bar is not None) for _ in range(case.turns)]
    ratio = median(seconds[folder / NOW] / seconds[folder / BEFORE] for seconds in turns)
    row.ratios.append(1 / ratio if bar and bar.at_least else ratio)
