"""Which tests reach which lines. coverage.py measures that, and a folder keeps it for each test file.

This module is also the plugin that measures. It sees threads, but not the processes that a test starts.
"""

import hashlib
import json
import sys
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import coverage
import pytest

from tests.suites.areas import file_of
from tests.suites.mutants.bugs import Bug


class Reach:
    """The measurements in `folder` that are still true for these source files of the project in `root`."""

    def __init__(self, folder: Path, root: Path, sources: Iterable[str]) -> None:
        self._folder, self._root = folder, root
        self._versions = {source: _version(root / source) for source in sources}
        self._tests: dict[tuple[str, int], list[str]] = defaultdict(list)
        self.seconds: dict[str, float] = {}
        self.failing: list[str] = []
        """These tests fail without a bug, and so can catch none."""
        self.modules: dict[str, None] = {}
        """The modules that the tests have imported when they ran, in that order."""

    def load(self, test_file: str) -> bool:
        """Add the tests of a file. Return False if it must be measured first."""
        path = _place(self._folder, test_file)
        noted = json.loads(path.read_bytes()) if path.exists() else {"versions": {}}
        needed = self._versions | {test_file: _version(self._root / test_file)}
        if not needed.items() <= noted["versions"].items():
            return False
        self.seconds |= noted["seconds"]
        self.failing += noted["failing"]
        self.modules |= dict.fromkeys(noted["modules"])
        tests = [*noted["seconds"]]
        for source in self._versions:
            for line, numbers in noted["lines"].get(source, {}).items():
                self._tests[source, int(line)] += [tests[number] for number in numbers]
        return True

    def tests_for(self, bug: Bug) -> list[str]:
        """Return the tests that run the bug's line. Python does not report every line of a long statement."""
        for line in range(bug.line, bug.statement_line - 1, -1):
            if (bug.file, line) in self._tests:
                return self._tests[bug.file, line]
        return self._tests.get((bug.file, bug.line + 1), []) if "\n" in bug.old else []


def _version(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()[:16]


def _place(folder: Path, test_file: str) -> Path:
    return folder / f"{test_file.replace('/', '.')}.json"


class _Measuring:
    """Measures the tests of one process, which runs whole files."""

    def __init__(self, root: Path, folder: Path, sources: list[str]) -> None:
        self._root, self._folder, self._sources = root, folder, sources
        self._collected: set[str] = set()
        self._seconds: dict[str, float] = defaultdict(float)
        self._failing: set[str] = set()
        self._imported_before: set[str] = set()
        self._coverage = coverage.Coverage(None, config_file=False, include=[str(root / file) for file in sources])
        self._coverage.set_option("run:core", "ctrace")  # the default of Python 3.14 cannot tell tests apart
        self._coverage.set_option("run:disable_warnings", ["no-data-collected", "trace-changed", "already-imported"])

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        self._collected.add(file_of(item.nodeid))

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Note the files that have only long tests too, or they would be measured each time."""
        self._imported_before = {*sys.modules}
        for file in self._collected - {file_of(item.nodeid) for item in session.items}:
            self._write(file, [], {})

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Any:
        self._coverage.start()
        self._coverage.switch_context(item.nodeid)
        try:
            return (yield)
        finally:
            self._coverage.stop()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration
        if report.failed:
            self._failing.add(report.nodeid)

    def pytest_sessionfinish(self) -> None:
        passed: dict[str, list[str]] = {file_of(test): [] for test in self._seconds}
        numbers = {}
        for test in self._seconds:
            if test not in self._failing:
                numbers[test] = len(passed[file_of(test)])
                passed[file_of(test)].append(test)
        lines = defaultdict(lambda: defaultdict(lambda: defaultdict(list)))
        data = self._coverage.get_data()
        for source in self._sources:
            for line, tests in data.contexts_by_lineno(str(self._root / source)).items():
                for test in numbers.keys() & tests:
                    lines[file_of(test)][source][line].append(numbers[test])
        for file, tests in passed.items():
            self._write(file, tests, lines[file])

    def _write(self, file: str, passed: list[str], lines: dict[str, Any]) -> None:
        noted = {
            "versions": {each: _version(self._root / each) for each in [file, *self._sources]},
            "seconds": {test: round(self._seconds[test], 3) for test in passed},
            "failing": sorted(test for test in self._failing if file_of(test) == file),
            "lines": lines,
            "modules": [
                name for name in [*sys.modules] if name not in self._imported_before and "__main__" not in name
            ],
        }
        _place(self._folder, file).write_text(json.dumps(noted))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--reach-into", type=Path, metavar="FOLDER", help="keep the measurements there")
    parser.addoption("--reach-of", action="append", metavar="FILE", help="measure this source file")


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput") or not config.getoption("numprocesses"):
        sources = config.getoption("reach_of")
        config.pluginmanager.register(_Measuring(config.rootpath, config.getoption("reach_into"), sources))
