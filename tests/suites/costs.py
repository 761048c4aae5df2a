"""A plugin that keeps the first command of `tests/run` short, by leaving the costly tests to `tests/run systems`.

The functions in `costly.txt` get the mark `costly`. `--note-costs` measures the selected tests, and corrects their
lines in that list. A test that the list lacks, such as a new or renamed one, is in the first command.
Every notebook takes seconds, so only the first lesson stays there.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path

import pytest

LIST = "tests/suites/costly.txt"
MOST_FOR_A_CASE, MOST_FOR_ALL_CASES = 0.1, 1.0
"""Seconds."""
_FIRST_LESSON = "01_quickstart.ipynb"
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


def correct(root: Path, seconds_by_test: Mapping[str, float]) -> None:
    """Decide anew about the functions of these tests."""
    costs = defaultdict(list)
    for test, seconds in seconds_by_test.items():
        costs[_function_of(test)].append(seconds)
    costly = {
        name for name, cases in costs.items() if sum(cases) > min(MOST_FOR_ALL_CASES, MOST_FOR_A_CASE * len(cases))
    }
    _write(root, read(root) - costs.keys() | costly)


def _function_of(test: str) -> str:
    """Return the id of a test without its parameters, and without the group that `--dist loadgroup` appends."""
    return re.split(r"[\[@]", test, maxsplit=1)[0]


class _Measuring:
    def __init__(self) -> None:
        self._seconds: dict[str, float] = defaultdict(float)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if "systems" not in report.keywords and "long" not in report.keywords:
            self._seconds[report.nodeid] += report.duration

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if not hasattr(session.config, "workerinput"):  # with `-n`, the first process gets all reports
            correct(session.config.rootpath, self._seconds)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--note-costs", action="store_true", help=f"measure the selected tests, and correct {LIST}")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("note_costs"):
        config.pluginmanager.register(_Measuring())


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    costly = read(config.rootpath)
    for item in items:
        is_costly_notebook = item.path.suffix == ".ipynb" and item.path.name != _FIRST_LESSON
        if is_costly_notebook or _function_of(item.nodeid) in costly:
            item.add_marker(pytest.mark.costly)
