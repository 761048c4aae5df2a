"""A plugin that tries bugs, one after another, in a copy of the project.

pytest collects the tests once. Each trial is a fork of that process, and so starts in milliseconds.
A test has caught a bug only if it fails with the bug, and passes without it.
"""

import gc
import importlib.util
import json
import os
import resource
import signal
import warnings
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from itertools import accumulate, zip_longest
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from types import CodeType, FunctionType

import pytest

from tests.processes import fork
from tests.suites.areas import file_of
from tests.suites.mutants.bugs import Bug
from tests.suites.mutants.reach import Reach

_MOST_BYTES = 6 << 30
"""A bug may make an endless loop that fills the memory."""


class _Trials:
    def __init__(self, session: pytest.Session, reach: Reach, seconds: float) -> None:
        self._session, self._reach, self._seconds = session, reach, seconds
        self._root = session.config.rootpath
        self._functions = _functions_by_file()
        self._items = {item.nodeid: item for item in session.items}
        self._caught_at: dict[tuple[str, str], list[int]] = defaultdict(list)
        """The lines at which a test has caught bugs of a file."""
        self._passes: dict[str, bool] = {}

    def try_bug(self, bug: Bug) -> dict[str, object]:
        """Return the test that has caught the bug, if any, how many have passed, and those that fail without it."""
        tests = self._likeliest_first(bug)
        broken: list[str] = []
        passed, result = 0, {"name": bug.name, "reaching": len(tests), "caught_by": None, "broken": broken}
        # The measured times decide, so that a busy machine runs the same tests.
        begins = accumulate((self._reach.seconds[test] for test in tests), initial=0)
        tests = tests[: bisect_left([*begins], self._seconds)]
        while tests:
            count, failed = self._run(tests, bug)
            passed += count
            if failed and self._is_due_to(bug, failed, was_alone=count == 0):
                self._caught_at[bug.file, failed].append(bug.line)
                return result | {"passed": passed, "caught_by": failed}
            if failed and not self._passes[failed]:
                broken.append(failed)
            tests = tests[count + 1 :]
        return result | {"passed": passed}

    def _likeliest_first(self, bug: Bug) -> list[str]:
        """Prefer tests that have caught bugs nearby, then cheap and near ones, and only then further cases."""
        words = {*Path(bug.file).with_suffix("").parts[1:]}
        cases_before, costs = Counter[str](), {}
        for test in sorted(self._reach.tests_for(bug)):
            if test not in self._items or self._passes.get(test) is False:
                continue
            function = test.partition("[")[0]
            cases_before[function] += 1
            shared_words = sum(word in file_of(test) for word in words)
            start = 0.3 if self._items[test].get_closest_marker("systems") else 0.03
            nearness = sum(1 / (1 + abs(line - bug.line)) for line in self._caught_at.get((bug.file, test), ()))
            chance = 3**shared_words * (1 + 100 * nearness) / cases_before[function] ** 0.5
            costs[test] = (self._reach.seconds[test] + start) / chance
        return sorted(costs, key=costs.get)

    def _is_due_to(self, bug: Bug, test: str, was_alone: bool) -> bool:
        if test not in self._passes:
            self._passes[test] = self._run([test], None)[1] is None
        return self._passes[test] and (was_alone or self._run([test], bug)[1] is not None)

    def _run(self, tests: Sequence[str], bug: Bug | None) -> tuple[int, str | None]:
        """Run tests in a fork until one fails. Return how many passed, and the one that failed."""
        heard, said = Pipe(duplex=False)
        with _planted_on_disk(self._root, bug) if bug else nullcontext(), heard:
            child = fork()
            if not child:
                try:
                    os.setsid()
                    if bug:
                        self._reload_functions(self._root / bug.file)
                    self._run_in_the_fork(tests, said)
                finally:
                    os._exit(0)
            said.close()
            try:
                for passed, test in enumerate(tests):
                    # pytest-timeout comes first, because it lets the fixtures end their servers.
                    if not _has_passed(heard, 3 * self._limit(test)):
                        return passed, test
                return len(tests), None
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(child, signal.SIGKILL)
                os.waitpid(child, 0)

    def _reload_functions(self, path: Path) -> None:
        """Give the functions that are already imported the code that their file has now."""
        edited = _code_by_place(compile(path.read_bytes(), str(path), "exec", dont_inherit=True))
        for function in self._functions[str(path)]:
            code = function.__code__
            function.__code__ = edited.get((code.co_qualname, code.co_firstlineno), code)

    def _run_in_the_fork(self, tests: Sequence[str], said: Connection) -> None:
        resource.setrlimit(resource.RLIMIT_DATA, (_MOST_BYTES, _MOST_BYTES))
        for test, following in zip_longest(tests, tests[1:]):
            item = self._items[test]
            item.add_marker(pytest.mark.timeout(self._limit(test)), append=False)
            item.config.hook.pytest_runtest_protocol(item=item, nextitem=self._items.get(following))
            said.send(not self._session.testsfailed)
            if self._session.testsfailed:
                return

    def _limit(self, test: str) -> float:
        return 6 + 3 * self._reach.seconds[test]


def _has_passed(heard: Connection, seconds: float) -> bool:
    try:
        return heard.poll(seconds) and heard.recv()
    except EOFError:
        return False


@contextmanager
def _planted_on_disk(root: Path, bug: Bug) -> Iterator[None]:
    """Edit the file, for later imports and for the processes that tests start."""
    before = (root / bug.file).read_bytes()
    _write_source(root / bug.file, bug.plant(before))
    try:
        yield
    finally:
        _write_source(root / bug.file, before)


def _write_source(path: Path, source: bytes) -> None:
    path.write_bytes(source)
    # Python trusts its bytecode if the file has the same size, and was written in the same second.
    Path(importlib.util.cache_from_source(str(path))).unlink(missing_ok=True)


def _code_by_place(code: CodeType) -> dict[tuple[str, int], CodeType]:
    """Return the code of all named functions in this code."""
    found = {} if code.co_name.startswith("<") else {(code.co_qualname, code.co_firstlineno): code}
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            found |= _code_by_place(inner)
    return found


def _functions_by_file() -> dict[str, list[FunctionType]]:
    functions = defaultdict(list)
    gc.unfreeze()  # conftest.py hides all that is imported
    for each in gc.get_objects():
        if type(each) is FunctionType:
            functions[each.__code__.co_filename].append(each)
    gc.freeze()
    return functions


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--trials", type=Path, metavar="FILE", help="the plan of the trials, as JSON")


def pytest_runtestloop(session: pytest.Session) -> bool:
    """Try each bug of the plan that no other process has begun, and write its result into the plan's folder."""
    plan_file = session.config.getoption("trials")
    plan = json.loads(plan_file.read_bytes())
    bugs = [Bug(**bug) for bug in plan["bugs"]]
    reach = Reach(Path(plan["reach"]), session.config.rootpath, {bug.file for bug in bugs})
    for file in plan["test_files"]:
        reach.load(file)
    with warnings.catch_warnings(action="ignore"):
        for module in reach.modules:  # or each fork would import them
            with suppress(Exception):  # some tests make modules of their own
                importlib.import_module(module)
    session.config.option.maxfail = 1  # so pytest ends all fixtures after a failure
    trials = _Trials(session, reach, plan["seconds"])
    for bug in bugs:
        try:
            plan_file.with_name(f"{bug.name}.begun").touch(exist_ok=False)
        except FileExistsError:
            continue
        with plan_file.with_name("results").open("a") as results:
            results.write(json.dumps(trials.try_bug(bug)) + "\n")
    return True
