"""Advice has a button: the page with rows that a test chooses, and whole cures with the mouse in real JupyterLab."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import open_tab
from tests.jupyter.runs import HOSTILE
from tests.jupyter.slow import slow

if TYPE_CHECKING:
    from playwright.sync_api import Locator

    from tests.browser.bare import BarePage
    from tests.browser.lab import Lab
    from tests.browser.notebook import Notebook

pytestmark = pytest.mark.browser

ROW = {"row": 1, "cause": "slots", "node": "api", "tuning": {"api": {"concurrency": 16}}}
OFFER = ROW | {"stage": "offer", "label": "Raise concurrency to 16", "price": HOSTILE, "why": "api is slow"}
OFFER["warning"] = "connect api.error"
RESULT = ROW | {
    "stage": "failed",
    "verdict": "did not help",
    "figure": "10 → 10",
    "code": HOSTILE,
    "file": "[tune.api]",
}

SLOW_API = """
import asyncio, random
import streamweave_lab as sw

places = asyncio.Semaphore({places})

async def tax(order):
    async with places:
        await asyncio.sleep(0.1)
    return order

orders = sw.Replay("orders", range(10**6), every=0.01)
run = sw.Graph("orders", orders >> sw.MapAsync("tax", tax, concurrency=4) >> sw.Count("taxed")).start()
run
"""
LATE_ROWS = """
import random
import streamweave_lab as sw

draw = random.Random(1)
data = [{"at": n / 5 - (draw.uniform(0, 65) if draw.random() < 0.2 else 0)} for n in range(200_000)]
rows = sw.Replay("rows", data, time="at", lag=5, speed=60)
run = sw.Graph("sensors", rows >> sw.Window("stats", sw.count(), sw.Tumbling("30s")) >> sw.Count("out")).start()
run
"""


def test_an_offer_holds_still_under_the_mouse_and_a_press_sends_what_it_shows(page: BarePage) -> None:
    with ThreadPoolExecutor() as thread:  # playwright has an event loop in this one
        first, *later = thread.submit(slow).result()
    page.open(first)
    for status in later:
        page.show(status)
    drain = page.find("[data-do=drain]").bounding_box()
    page.tell({"advice": [OFFER]})
    take = page.find("[data-do=take-advice]")
    expect(page.find(".sw-advice")).to_contain_text(f"Price: {HOSTILE}")
    expect(page.find(".sw-advice-sentence")).to_have_text("Warning: connect api.error")
    assert page.find("[data-do=drain]").bounding_box() == drain

    take.hover()
    page.tell({"advice": [OFFER | {"label": "Raise concurrency to 32", "tuning": {"api": {"concurrency": 32}}}]})
    expect(take).to_have_text("Raise concurrency to 16")
    take.dblclick()
    asked = page.page.evaluate("asked")
    assert (asked["do"], asked["tuning"], asked["id"][-2:]) == (
        "advice-apply",
        ROW["tuning"],
        "-2",
    )  # 1 is the timeline
    page.tell({"answer": asked["id"], "stage": "refused", "reason": "the run is paused"})
    expect(page.find(".sw-advice [role=alert]")).to_have_text("Nothing was changed: the run is paused.")

    page.tell({"advice": [RESULT]})
    expect(page.find(".sw-advice [role=status]")).to_have_text("Did not help 10 → 10")
    expect(page.find(".sw-advice-row")).to_be_focused()  # not the notebook, and not Undo
    expect(page.find(".sw-advice-keep")).to_be_hidden()
    page.tell({"advice": [RESULT | {"stage": "helped"}]})
    expect(page.find(".sw-advice-keep")).to_be_visible()
    assert page.text(".sw-advice code") == HOSTILE
    assert findings(page.page, ".sw-advice") == []

    undo, slider = page.find("[data-do=undo-advice]"), page.page.get_by_role("slider", name="Moment shown")
    place = slider.bounding_box()
    slider.press("ArrowLeft")
    expect(undo).to_be_hidden()
    assert slider.bounding_box() == place
    slider.press("End")
    undo.hover()
    page.tell({"advice": []})
    expect(undo).to_be_disabled()
    page.page.mouse.move(0, 0)
    expect(page.find(".sw-advice")).to_be_hidden()


def shown(lab: Lab, cell: str) -> tuple[Notebook, Locator]:
    book = lab.open([cell])
    book.run(0)
    book.show(0)
    return book, book.cell(0).locator(".sw-console")


@pytest.mark.long
def test_a_slow_api_is_cured_while_a_cell_awaits_and_every_page_has_the_result(lab: Lab) -> None:
    book, console = shown(lab, SLOW_API.format(places=1000))
    chart = open_tab(console, "History").locator(".sw-plot").first
    waiting = book.add("while run.config is None: await asyncio.sleep(0.1)", wait=False)
    console.get_by_role("button", name="Raise concurrency to").click()
    book.wait(waiting)
    expect(console.locator("[data-stage=helped]")).to_contain_text("items a second")
    expect(chart).to_have_attribute("aria-label", re.compile(r"tax\.concurrency: 4 → "))
    book.save()
    second = lab.look(book)
    second.wait_for_restored_console()
    expect(second.cell(0).locator("[data-stage=helped]")).to_be_visible()
    second.close()

    book.add("await run.stop()")
    expect(console.get_by_role("button", name="Undo")).to_have_count(0)
    expect(console.locator(".sw-advice code").first).to_contain_text('MapAsync("tax", ..., concurrency=')
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_change_that_does_not_help_says_so_and_is_undone(lab: Lab) -> None:
    book, console = shown(lab, SLOW_API.format(places=4))
    console.get_by_role("button", name="Raise concurrency to").click()
    expect(console.locator("[data-stage=failed]")).to_contain_text("Did not help")
    console.get_by_role("button", name="Undo").click()
    expect(console.locator("[data-stage=undone]")).to_be_visible()
    assert book.text(book.add("run.status().tunable['tax']['concurrency']")) == "4"
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_late_rows_are_cured_in_the_tab_late(lab: Lab) -> None:
    book, console = shown(lab, LATE_ROWS)
    console.get_by_role("button", name="Late?").click()
    console.page.mouse.move(0, 0)  # an offer holds still under the mouse
    # The first 500 rows suggest 55 s, with which some later ones are still late.
    console.locator(".sw-late").get_by_role("button", name="Raise lag to 65 s").click()
    expect(console.locator(".sw-strip [data-stage=helped]")).to_contain_text("late items")
    expect(console.locator(".sw-reasons")).to_be_hidden()  # it no longer says to raise the lag
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_the_lag_of_a_set_time_is_raised_in_the_tab_late(lab: Lab) -> None:
    timed = 'every=1 / 300) >> sw.SetTime("timed", time="at", lag=5)'
    book, console = shown(lab, LATE_ROWS.replace('time="at", lag=5, speed=60)', timed))
    console.get_by_role("button", name="Late?").click()
    console.page.mouse.move(0, 0)
    console.locator(".sw-late").get_by_role("button", name="Raise lag to 65 s").click()
    expect(console.locator(".sw-strip [data-stage=helped]")).to_contain_text("late items")
    expect(console.locator(".sw-advice code").first).to_contain_text('SetTime("timed"')
    book.screenshot("set-time-late", console)
    book.shut_down()
