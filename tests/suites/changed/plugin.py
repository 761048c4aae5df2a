"""A plugin for `--choice FILE`, which leaves out the tests that `tests/run changed` has not chosen."""

from collections import Counter, defaultdict
from pathlib import Path

import pytest

from tests.suites.areas import file_of, is_under
from tests.suites.changed.choice import Choice

CASES_OF_COSTLY, CASES_OF_SYSTEMS = 3, 1
_LEFT_OUT = pytest.StashKey[Counter[str]]()


def _left_out(choice: Choice, items: list[pytest.Item]) -> set[pytest.Item]:
    """Return the tests that the choice does not have. A notebook is never divided."""
    resting = [path for paths in choice.resting.values() for path in paths]
    others, cases = set(), defaultdict(list)
    for item in items:
        if is_under(file_of(item.nodeid), choice.whole):
            continue
        if is_under(file_of(item.nodeid), resting):
            others.add(item)
        elif isinstance(item, pytest.Function):
            cases[item.parent.nodeid, item.originalname].append(item)
    for function in cases.values():
        function.sort(key=lambda item: choice.lot(item.name))
        is_slow = any(item.get_closest_marker("systems") for item in function)
        others.update(function[CASES_OF_SYSTEMS if is_slow else CASES_OF_COSTLY :])
    return others


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--choice", metavar="FILE", help="run only what `tests/run changed` has chosen")


@pytest.hookimpl(trylast=True)  # after -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not (file := config.getoption("choice")):
        return
    others = _left_out(Choice.read(Path(file)), items)
    config.stash[_LEFT_OUT] = Counter("/".join(file_of(item.nodeid).split("/")[:2]) for item in others)
    config.hook.pytest_deselected(items=[item for item in items if item in others])
    items[:] = [item for item in items if item not in others]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if left_out := config.stash.get(_LEFT_OUT, None):
        places = ", ".join(f"{count} in {place}" for place, count in sorted(left_out.items()))
        terminalreporter.write_line(f"Left out {left_out.total()} cases: {places}.")
