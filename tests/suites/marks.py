"""A plugin that says which command of `tests/run` has a test, and in which order and process it runs.

The first of the marks `soak`, `long` and `systems` that a test has names its suite, and `costly` counts as `systems`.
A test with none of them is in the first command. So no test can be left out.
"""

from typing import Any

import pytest

_FOLDERS_WITH_SERVERS = (
    "notebooks/runbooks/",
    "tests/connectors/sql/following/",
    "tests/systems/kafka/",
    "tests/systems/lakes/",
    "tests/systems/mqtt/",
    "tests/systems/redis/",
)
_RUNBOOK_WITHOUT_SERVER = "notebooks/runbooks/01_operate_a_process.ipynb"
_SLOWEST_GROUPS = (
    "browser",
    "kafka",
    "notebooks/",
    "s3",
    "tests/test_reference.py",
    "tests/cluster/hosts/",
    "tests/random_graphs/",
    "tests/systems/life/",
    "tests/troubles/",
    "tests/typing/",
    "tests/verbs/",
)
_POSTGRES = ("postgres", "postgres_server", "pgbouncer", "pgbouncer_in_session_mode")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark each test with its suite and its group. The slowest come first, so that all processes end together."""
    for item in items:
        if _needs_more_than_python(item):
            item.add_marker(pytest.mark.systems)
        if item.get_closest_marker("soak"):
            item.add_marker(pytest.mark.long)
        if item.nodeid.startswith("tests/systems/services/"):  # an emulated machine needs both cores
            item.add_marker(pytest.mark.alone)
        item.add_marker(pytest.mark.xdist_group(_group(item)))
    items.sort(key=lambda item: not _group(item).startswith(_SLOWEST_GROUPS))


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem() -> Any:
    cases = yield
    if isinstance(cases, list):
        _keep_representatives(cases)
    return cases


def _keep_representatives(cases: list[pytest.Item]) -> None:
    """Of a test with `one_case_in(n)`, keep the first case and every n-th after it. Mark the others as `long`."""
    for number, case in enumerate(cases):
        mark = case.get_closest_marker("one_case_in")
        if mark is not None and number % mark.args[0]:
            case.add_marker(pytest.mark.long)


def _needs_more_than_python(item: pytest.Item) -> bool:
    if item.get_closest_marker("browser") or "s3" in getattr(item, "fixturenames", ()):
        return True
    if item.nodeid.startswith(_FOLDERS_WITH_SERVERS):
        return not item.nodeid.startswith(_RUNBOOK_WITHOUT_SERVER)
    # Tests of several stores have the name of the fixture as a parameter.
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    names = [*getattr(item, "fixturenames", ()), *parameters]
    # A Wording is a str too, but under --reword it takes on whatever it is compared with.
    return any(type(name) is str and name in _POSTGRES for name in names)


def _group(item: pytest.Item) -> str:
    """Return a name that is the same for tests which share a browser, a server or the fixtures of their file."""
    if item.nodeid.startswith("tests/browser/"):
        return "browser"
    if "kafka" in getattr(item, "fixturenames", ()):
        return "kafka"
    if "s3" in getattr(item, "fixturenames", ()):
        return "s3"
    return item.nodeid.partition("::")[0]
