"""The only pauses of browser tests. Playwright hears of a page's events only during its own calls, so none sleeps."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.waiting import wait_until

if TYPE_CHECKING:
    from collections.abc import Callable

    from playwright.sync_api import Page

    from tests.browser.traffic import Traffic


def pumping(page: Page) -> Callable[[float], None]:
    """Return a `pause` for `wait_until` during which the page's events arrive."""
    return lambda seconds: page.wait_for_timeout(seconds * 1000)


def watch_that_nothing_happens(page: Page, seconds: float) -> None:
    """Give something time in which it must not happen. For what must happen, wait until it has."""
    pumping(page)(seconds)


def until_quiet(page: Page, traffic: Traffic, seconds: float, most: int) -> None:
    """Wait until no more messages than that come in such a time: what was on its way has come."""

    def messages() -> int:
        traffic.clear()
        watch_that_nothing_happens(page, seconds)
        return len(traffic.received)

    wait_until(messages, lambda count: count <= most, every=0)
