"""Run the working tree's benchmarks on its own package ("now") and on that of another commit ("before"), in turn.

The other package gets a folder with a copy of `tests` beside it. Subprocesses, kernels, workers and JupyterLab find the
package by the working directory, by PYTHONPATH or by the place of `tests`, and all three lead to that folder.
"""

from __future__ import annotations

import compileall
import io
import json
import os
import shutil
import subprocess
import sys
import zipfile
from dataclasses import asdict, dataclass, replace
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

from tests.benchmarks import groups
from tests.benchmarks.report import REPOSITORY, Result, median, number, table

PACKAGE = "streamweave_lab"
TOLERANCE = 0.10
"""The share by which a figure may be worse before it counts as a loss."""


@dataclass(frozen=True)
class Pair:
    """A result of the working tree, and its value on the other commit if there is one."""

    now: Result
    before: float | None

    @property
    def group(self) -> str:
        """The heading of the row."""
        return self.now.group

    @property
    def is_loss(self) -> bool:
        """Whether the figure got worse by more than the tolerance, and by more than its own noise."""
        if self.before is None:
            return False
        worse_by = self.before - self.now.value if self.now.at_least else self.now.value - self.before
        return self.now.noise is not None and worse_by > max(TOLERANCE * abs(self.before), self.now.noise)

    def line(self) -> str:
        """Return the row of the table."""
        now, before = self.now, self.before
        ratio = f"{now.value / before:.2f}" if before is not None and before > 0 and now.value >= 0 else "-"
        figures = f"{'-' if before is None else number(before):>10}{number(now.value):>10} {now.unit:<10}{ratio:>6}"
        return f"  {now.what:<66}{figures} {'LOSS' if self.is_loss else '':<6}{now.verdict()}".rstrip()


@dataclass(frozen=True)
class Comparison:
    """One benchmark on both packages. `errors` says why it could not run "before" or "now"."""

    name: str
    pairs: list[Pair]
    errors: dict[str, str]
    seconds: float

    @property
    def has_loss(self) -> bool:
        """Whether any figure is a loss."""
        return any(pair.is_loss for pair in self.pairs)

    def table(self) -> str:
        """Return the rows, the errors and the time taken."""
        where = {"before": "cannot run on the other commit", "now": "FAILED in the working tree"}
        errors = [f"  {self.name} {where[side]}: {error}" for side, error in self.errors.items()]
        return "\n".join([table(self.pairs), *errors, f"  ({self.name} took {self.seconds:.0f} s)"])

    def as_dict(self) -> dict[str, Any]:
        """Return the same for machines."""
        rows = [asdict(p.now) | {"met": p.now.met, "before": p.before, "loss": p.is_loss} for p in self.pairs]
        return {"name": self.name, "results": rows, "errors": self.errors, "seconds": self.seconds}


def check_out(repository: Path, commit: str, folder: Path) -> None:
    """Put the package of `commit` and the working tree's tests into `folder`. Raises: ValueError if git has none."""
    command = ["git", "archive", "--format=zip", "--end-of-options", commit, PACKAGE]
    done = subprocess.run(command, cwd=repository, capture_output=True, check=False)
    if done.returncode:
        said = done.stderr.decode(errors="replace").strip()
        raise ValueError(f"--against needs a commit that has {PACKAGE}, not {commit!r}; git says: {said}")
    with zipfile.ZipFile(io.BytesIO(done.stdout)) as archive:
        archive.extractall(folder)
    shutil.copytree(repository / "tests", folder / "tests", ignore=shutil.ignore_patterns("__pycache__"))
    for root in (folder, repository):  # otherwise the first run of one side would include compiling
        compileall.compile_dir(root / PACKAGE, quiet=2)


def compare(name: str, rounds: int, before: Path, now: Path) -> Comparison:
    """Return the medians of a benchmark in both folders. They take turns at going first."""
    began, sides = perf_counter(), [("before", before), ("now", now)]
    found: dict[str, dict[tuple[str, str], list[Result]]] = {"before": {}, "now": {}}
    errors: dict[str, str] = {}
    for _ in range(1 if name in groups.ONCE else rounds):
        for side, root in sides:
            answer = [] if side in errors else _run_round(name, root)
            if isinstance(answer, str):
                errors[side] = answer
                continue
            for result in answer:
                found[side].setdefault((result.group, result.what), []).append(result)
        sides.reverse()
    old = {row: _middle(results).value for row, results in found["before"].items()}
    pairs = [Pair(_middle(results), old.get(row)) for row, results in found["now"].items()]
    return Comparison(name, pairs, errors, perf_counter() - began)


def heading(commit: str) -> str:
    """Return the names of the columns."""
    return f"{commit:>78}{'now':>10}{'ratio':>17}"


def summary(done: list[Comparison]) -> str:
    """Return which benchmarks need another look, as the options that run them again."""
    kinds = {
        f"Losses of more than {TOLERANCE * 100:.0f} %": [each for each in done if each.has_loss],
        "Bars not met": [each for each in done if any(pair.now.met is False for pair in each.pairs)],
        "Cannot run on the other commit": [each for each in done if "before" in each.errors],
        "Failed in the working tree": [each for each in done if "now" in each.errors],
    }
    options = {kind: " ".join(f"--only {each.name}" for each in some) for kind, some in kinds.items()}
    return "".join(f"\n{kind}: {names or 'none'}" for kind, names in options.items())


def _middle(results: list[Result]) -> Result:
    return replace(results[0], value=median([result.value for result in results]))


def _run_round(name: str, root: Path) -> list[Result] | str:
    """Return the results of one round with the package in `root`, or why there are none."""
    path = os.pathsep.join(filter(None, [str(root), os.environ.get("PYTHONPATH")]))
    with TemporaryDirectory() as folder:
        file = Path(folder, "answer.json")
        command = [sys.executable, "-m", "tests.benchmarks.against", name, str(file)]
        done = subprocess.run(command, cwd=root, env=os.environ | {"PYTHONPATH": path}, check=False)
        answer = json.loads(file.read_text()) if file.exists() else f"its process ended with {done.returncode}"
    return answer if isinstance(answer, str) else [Result(**row) for row in answer]


def _measure_here(name: str) -> list[dict[str, Any]] | str:
    spec = find_spec(PACKAGE)
    origin = spec.origin if spec else None
    if origin is None or Path(origin).resolve().parents[1] != REPOSITORY.resolve():
        return f"Python finds {PACKAGE} at {origin}, and not in {REPOSITORY}"
    try:
        return [asdict(result) for result in groups.measure(name, 1, peers=False)]
    except Exception as error:
        return f"{type(error).__name__}: {error}".strip()


if __name__ == "__main__":
    Path(sys.argv[2]).write_text(json.dumps(_measure_here(sys.argv[1])))
