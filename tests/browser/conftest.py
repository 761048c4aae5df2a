"""One browser and one JupyterLab for all tests here; screenshots in the folder `artifacts` of the repository.

They are closed before the first test of another folder: playwright keeps an event loop running as long as it lives,
which no other test could bear.
"""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.bare import BarePage
from tests.browser.lab import REPOSITORY, Lab, a_browser

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Browser

expect.set_options(timeout=120_000)  # a busy machine can stand still for longer than the default of 5 s

_opened = ExitStack()
_browsers: list[Browser] = []
_labs: list[Lab] = []


@pytest.fixture
def browser() -> Browser:
    if not _browsers:
        _browsers.append(_opened.enter_context(a_browser()))
    return _browsers[0]


@pytest.fixture
def lab(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    if not _labs:
        folder = tmp_path_factory.mktemp("lab")
        _labs.append(_opened.enter_context(Lab(folder, Path(REPOSITORY, "artifacts"), browser)))
    yield _labs[0]
    _labs[0].tidy()


@pytest.fixture
def page(browser: Browser) -> Iterator[BarePage]:
    with BarePage(Path(REPOSITORY, "artifacts"), browser) as bare:
        yield bare
        assert bare.problems == []


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem: pytest.Item | None) -> None:
    if nextitem is None or Path(__file__).parent not in nextitem.path.parents:
        _browsers.clear()
        _labs.clear()
        _opened.close()
