"""A plugin that keeps the first command of `tests/run` short, by leaving the costly tests to `tests/run systems`.

The functions in `costly.txt` get the mark `costly`. `--note-costs` measures the selected tests, and corrects their
lines in that list. A test that the list lacks, such as a new or renamed one, is in the first command.
"""

import os
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

LIST = "tests/suites/costly.txt"
MOST_FOR_A_CASE, MOST_FOR_ALL_CASES = 0.1, 1.0
"""Seconds of processor time."""
_HEAD = "# `pytest --note-costs` writes this list; see costs.py.\n"


def read(root: Path) -> set[str]:
    """Return the costly functions, each as FILE::NAME."""
    found, file = set(), ""
    for line in (root / LIST).read_text(encoding="utf-8").splitlines() if (root / LIST).exists() else ():
        if line.startswith(" "):
            found.add(f"{file}::{line.strip()}")
        else:
            file = line
    return found


def _write(root: Path, functions: Iterable[str]) -> None:
    lines, last_file = [_HEAD], ""
    for file, name in sorted(function.split("::", 1) for function in functions):
        if (root / file).exists() and f"def {name.rpartition('::')[2]}(" in (root / file).read_text(encoding="utf-8"):
            lines += [f"{file}\n"] * (file != last_file) + [f"    {name}\n"]
            last_file = file
    (root / LIST).write_text("".join(lines), encoding="utf-8")


def correct(root: Path, costs: Mapping[str, list[float]]) -> None:
    """Decide anew about the functions whose cases have these costs."""
    costly = {
        name for name, cases in costs.items() if sum(cases) > min(MOST_FOR_ALL_CASES, MOST_FOR_A_CASE * len(cases))
    }
    _write(root, read(root) - costs.keys() | costly)


def _function_of(item: pytest.Item) -> str:
    return f"{item.parent.nodeid}::{getattr(item, 'originalname', item.name)}"


def _processor_seconds() -> float:
    return sum(os.times()[:4])  # with the processes that have ended


class _Measuring:
    """With `-n`, the costs travel to the first process in the reports."""

    def __init__(self) -> None:
        self._costs: dict[str, list[float]] = defaultdict(list)
        self._began = 0.0

    def pytest_runtest_logstart(self) -> None:
        self._began = _processor_seconds()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Any:
        report = yield
        if report.when == "teardown" and not any(map(item.get_closest_marker, ("systems", "long"))):
            report.cost = [_function_of(item), _processor_seconds() - self._began]
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "cost"):
            self._costs[report.cost[0]].append(report.cost[1])

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if not hasattr(session.config, "workerinput"):
            correct(session.config.rootpath, self._costs)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--note-costs", action="store_true", help=f"measure the selected tests, and correct {LIST}")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("note_costs"):
        config.pluginmanager.register(_Measuring())


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    costly = read(config.rootpath)
    for item in items:
        if _function_of(item) in costly:
            item.add_marker(pytest.mark.costly)
