"""A plugin that adapts pytest-timeout. A timeout ends a test that hangs, and never judges its speed."""

import signal
from typing import Any

import pytest

from tests.examples import ARE_ALWAYS_THE_SAME

_HOUR = 3600
_SECONDS_BETWEEN_ALARMS = 30


@pytest.hookimpl(trylast=True)  # after all other marks
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Give long tests and soaks more time than pyproject.toml does, unless the command or the test says how much."""
    if config.getoption("timeout") is not None:
        return
    for item in items:
        if item.get_closest_marker("timeout"):
            continue
        if item.get_closest_marker("soak"):
            item.add_marker(pytest.mark.timeout(3 * _HOUR))
        elif item.get_closest_marker("long") or not ARE_ALWAYS_THE_SAME:
            item.add_marker(pytest.mark.timeout(_HOUR))


@pytest.hookimpl(wrapper=True, optionalhook=True)
def pytest_timeout_set_timer(settings: Any) -> Any:
    """Repeat the alarm, because asyncio only logs the error of a callback, and Hypothesis tries its example again."""
    result = yield
    if settings.method == "signal":
        seconds_left, _ = signal.getitimer(signal.ITIMER_REAL)
        signal.setitimer(signal.ITIMER_REAL, seconds_left, min(seconds_left, _SECONDS_BETWEEN_ALARMS))
    return result


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Stop the alarms of a test that has failed. One that came while pytest describes it would end the session."""
    if call.excinfo is not None:
        item.config.hook.pytest_timeout_cancel_timer(item=item)
