"""Which command of `tests/run` has a test, and in which order and process it runs.

A test with the mark `long` is in the long suite. Of the others, those with the mark `systems` are in that suite, and
all the rest are in the first command. So no test can be left out.
"""

import pytest

_FOLDERS_WITH_SERVERS = ("notebooks/runbooks/", "tests/systems/kafka/", "tests/systems/mqtt/", "tests/systems/redis/")
_RUNBOOK_WITHOUT_SERVER = "notebooks/runbooks/01_operate_a_process.ipynb"
_POSTGRES = ("postgres", "postgres_server", "pgbouncer", "pgbouncer_in_session_mode")


def arrange(items: list[pytest.Item]) -> None:
    """Mark each test with its suite and its group. The longest come first, so that all processes end together."""
    for item in items:
        if _needs_more_than_python(item):
            item.add_marker(pytest.mark.systems)
        if _is_represented_by_another(item):
            item.add_marker(pytest.mark.long)
        item.add_marker(pytest.mark.xdist_group(_group(item)))
    items.sort(key=lambda item: (_group(item) not in ("browser", "kafka"), item.path.suffix != ".ipynb"))


def check_representatives(cases: list[pytest.Item]) -> None:
    """Fail if `represented_by` names a case that one test does not have, since nothing would then stay behind."""
    if mark := cases[0].get_closest_marker("represented_by"):
        known = [case.callspec.id for case in cases]
        if unknown := [name for name in mark.args if name not in known]:
            pytest.fail(f"{cases[0].originalname} is represented by {unknown}, but its cases are {known}", False)


def _needs_more_than_python(item: pytest.Item) -> bool:
    if item.get_closest_marker("browser"):
        return True
    if item.nodeid.startswith(_FOLDERS_WITH_SERVERS):
        return not item.nodeid.startswith(_RUNBOOK_WITHOUT_SERVER)
    # Tests of several stores have the name of the fixture as a parameter.
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    names = [*getattr(item, "fixturenames", ()), *parameters]
    return any(isinstance(name, str) and name in _POSTGRES for name in names)


def _is_represented_by_another(item: pytest.Item) -> bool:
    mark = item.get_closest_marker("represented_by")
    return mark is not None and item.callspec.id not in mark.args


def _group(item: pytest.Item) -> str:
    """Return a name that is the same for tests which share a browser, a broker or the fixtures of their file."""
    if item.nodeid.startswith("tests/browser/"):
        return "browser"
    if "kafka" in getattr(item, "fixturenames", ()):
        return "kafka"
    return item.nodeid.partition("::")[0]
