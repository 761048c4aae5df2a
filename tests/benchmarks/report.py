"""What was measured, beside the bar it has to meet."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Protocol, TypeVar

T = TypeVar("T")

REPOSITORY = Path(__file__).parents[2]
QUICK = "BENCHMARKS_QUICK"
"""The environment variable by which `--quick` reaches every process."""
_SET_CHILD_SUBREAPER = 36


def sized(full: T, *, quick: T) -> T:
    """Return the size or duration to use: `quick` with the option `--quick`, otherwise `full`."""
    return quick if os.environ.get(QUICK) else full


@dataclass(frozen=True)
class Result:
    """One number. `at_least` says that more is better."""

    group: str
    what: str
    value: float
    unit: str = ""
    bar: float | None = None
    at_least: bool = False

    @property
    def met(self) -> bool | None:
        """Whether the bar is met; None without one."""
        if self.bar is None:
            return None
        return self.value >= self.bar if self.at_least else self.value <= self.bar

    def verdict(self) -> str:
        """The bar and whether it is met; empty without one."""
        if self.bar is None:
            return ""
        return f"{'≥' if self.at_least else '≤'} {self.bar:<8g}{'met' if self.met else 'NOT MET'}"

    def line(self) -> str:
        """The row of the table."""
        return f"  {self.what:<66}{number(self.value):>10} {self.unit:<10}{self.verdict()}".rstrip()


class Row(Protocol):
    """A row of a table, under the heading `group`."""

    @property
    def group(self) -> str: ...

    def line(self) -> str: ...


def table(results: Sequence[Row]) -> str:
    """All results, by group."""
    lines: list[str] = []
    group = ""
    for result in results:
        if result.group != group:
            group = result.group
            lines += ["", group]
        lines.append(result.line())
    return "\n".join(lines)


def as_json(results: list[Result]) -> str:
    """All results, for machines."""
    return json.dumps([asdict(result) | {"met": result.met} for result in results], indent=1)


def module_of(name: str) -> str:
    """Return the full name of the module `name`, in whichever folder of the benchmarks it is."""
    (file,) = Path(__file__).parent.glob(f"*/{name}.py")
    return f"tests.benchmarks.{file.parent.name}.{name}"


def alone(module: str, *args: object) -> dict[str, Any]:
    """Return what a module of the benchmarks prints for `args`: a measurement in a process of its own."""
    command = [sys.executable, "-m", module_of(module), *map(str, args)]
    # Compiled once and kept, as every start of Python but the first finds it.
    environ = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=900, env=environ)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command[1:])} failed:\n{done.stderr[-2000:]}")
    found: dict[str, Any] = json.loads(done.stdout.strip().splitlines()[-1])
    return found


def alone_with_cost(module: str, *args: object) -> dict[str, Any]:
    """Return what `alone` does, the processor time of all its processes, and the memory of the largest.

    This needs Linux, and a process that has had no other children.
    """
    import ctypes
    import resource

    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # so that workers count who outlive their parent
    found = alone(module, *args)
    with suppress(ChildProcessError):
        while True:
            os.wait()
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return found | {"used": used.ru_utime + used.ru_stime, "megabytes": used.ru_maxrss / 1000}


def answer(found: dict[str, Any]) -> None:
    """Print for `alone`."""
    sys.stdout.write(json.dumps(found) + "\n")


def told(text: str) -> None:
    """Say what is being done; a long silence looks like a hang."""
    sys.stderr.write(f"\r\033[K{text}")
    sys.stderr.flush()


def show(text: str) -> None:
    """Print at once, in place of what was told last."""
    told("")
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def percentile(numbers: list[float], share: float) -> float:
    """The smallest number that `share` of all are not above."""
    return sorted(numbers)[max(0, int(len(numbers) * share) - 1)]


def median(numbers: list[float]) -> float:
    """The middle one."""
    return statistics.median(numbers)


def number(value: float) -> str:
    """Write a figure for a table."""
    if abs(value) >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}"
