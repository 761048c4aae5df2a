"""The console shows the cause when a run is slow, and warns before a drain drops items."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.bare import BarePage
from tests.browser.cells import live, open_tab
from tests.jupyter.slow import silent, slow

if TYPE_CHECKING:
    from collections.abc import Sequence

    from streamweave_lab import Status
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

SHOP = "from tests.jupyter.slow import shop\nrun = shop({}).start()\nrun"
MARKED = ".sw-node[data-marked] :is(.sw-name, .sw-kind)"


@pytest.fixture(scope="module")
def seen() -> dict[str, list[Status]]:
    """Made in another thread, because playwright has an event loop in this one."""
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(lambda: {"slow": slow(), "late": slow(500, drain=30)}).result()


def play(page: BarePage, statuses: Sequence[Status]) -> None:
    page.open(statuses[0])
    for status in statuses:
        page.show(status)


def test_with_default_edges_the_tile_and_the_drawing_name_the_slow_node_and_a_drain_drops_nothing(lab: Lab) -> None:
    book = lab.open([SHOP.format("")])
    book.run(0)
    console = live(book)
    expect(console.locator("[data-tile=Bottleneck]")).to_have_text("bottleneck: api")
    expect(console.locator("[data-tile=Bottleneck]")).to_have_attribute("title", "its 4 slots are in use")
    expect(console.locator(MARKED)).to_have_text(["api", "bottleneck"])
    open_tab(console, "Backpressure").get_by_text("Sources wait for it").wait_for()
    assert "full" not in console.inner_text().lower()
    console.locator("button[data-do='drain']").click()
    assert console.locator(".sw-warning[data-trouble]:visible").count() == 0
    console.locator("button[data-do='drain-now']").click()
    console.locator(".sw-matter", has_text="nothing dropped").wait_for()
    open_tab(console, "Graph")
    expect(console.locator(MARKED)).to_have_count(0)
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_both_drain_dialogs_warn_before_items_are_dropped_and_offer_enough_time(lab: Lab) -> None:
    book = lab.open([SHOP.format(500), "print(run.status().drain.timeout > 50)\nawait run.stop();"])
    book.run(0)
    console = live(book)
    console.locator("button[data-do='drain']").click()
    warning = console.locator(".sw-warning:visible")
    expect(warning).to_contain_text(re.compile(r"items would be dropped\. api needs about [45]\d"))
    assert findings(book.page, ".sw-console") == []
    console.locator("button[data-do='allow-time']").click()
    expect(warning).not_to_contain_text("dropped")

    book.page.locator(".sw-lab-light").click()
    row = book.page.locator(".sw-lab-kernel", has_text=book.file)
    row.get_by_text(re.compile(r"up ([4-9]\.|\d\d)")).wait_for()
    row.get_by_role("button", name="Drain", exact=True).click()
    expect(book.page.locator(".sw-lab-warning")).to_contain_text("Items will be dropped after 30 s")
    book.page.get_by_role("button", name="Drain, and allow").click()
    expect(console.locator(".sw-waiting:not([data-tone])")).to_contain_text("The drain waits at api")
    book.run(1)
    assert book.text(1) == "True"
    assert book.problems == []
    book.shut_down()


def test_a_drain_that_will_run_out_of_time_says_so_and_marks_its_node(
    page: BarePage, seen: dict[str, list[Status]]
) -> None:
    play(page, seen["late"])
    assert re.fullmatch(r"The drain waits at api, .* will be dropped\.", page.text(".sw-waiting[data-tone='short']"))
    expect(page.find(MARKED)).to_have_text(["api", re.compile(r"bottleneck · \d\d")])
    assert page.problems == []


def test_a_silent_source_is_named_before_there_is_a_frontier_and_the_slider_shows_the_earlier_bottleneck(
    page: BarePage, seen: dict[str, list[Status]]
) -> None:
    *earlier, last = seen["slow"]
    play(page, [*earlier, silent(last)])
    assert page.find("[data-tile=Bottleneck]").is_hidden(), "the page does not judge, and keeps no old judgement"
    assert page.text("[data-tile=Frontier] .sw-note") == "orders: silent"
    expect(page.find(MARKED)).to_have_text(["orders", "silent"])
    page.find("button[data-do='why-standstill']").click()
    expect(page.find(".sw-drawer-found")).to_have_text("orders has not sent an item yet.")
    for _ in range(2):
        page.page.get_by_role("slider", name="Moment shown").press("ArrowLeft")
    expect(page.find(MARKED)).to_have_text(["api", "bottleneck"])
    assert page.problems == []
