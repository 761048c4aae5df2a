"""One browser, one JupyterLab and one bare page for all tests here.

They are closed before the first test of another folder: playwright keeps an event loop running as long as it lives,
which no other test could bear. With SCREENSHOTS=1, the tests leave pictures in the repository's folder `artifacts`.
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

    from playwright.sync_api import Browser, Page

expect.set_options(timeout=120_000)  # a busy machine can stand still for longer than the default of 5 s

_HERE = Path(__file__).parent
_UNOPTIMIZED = "--js-flags=--no-turbofan --no-maglev"
"""Optimizing scripts costs a short test more than it saves. Python in a browser, in `lite`, is another matter."""

_opened = ExitStack()
_browsers: list[Browser] = []
_labs: list[Lab] = []
_pages: list[Page] = []


@pytest.fixture
def browser(request: pytest.FixtureRequest) -> Browser:
    if not _browsers:
        flags = [] if _is_lite(request.path) else [_UNOPTIMIZED]
        _browsers.append(_opened.enter_context(a_browser(*flags)))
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
    # A new page is a new process, which takes longer than most of these tests. One that is lost is not passed on.
    kept = _pages.pop() if _pages else browser.new_page()
    with BarePage(Path(REPOSITORY, "artifacts"), kept) as bare:
        yield bare
    _pages.append(kept)
    assert bare.problems == []


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    if nextitem is None or _HERE not in nextitem.path.parents or _is_lite(item.path) != _is_lite(nextitem.path):
        _browsers.clear()
        _labs.clear()
        _pages.clear()
        _opened.close()


def _is_lite(test: Path) -> bool:
    return test.parent == _HERE / "lite"
