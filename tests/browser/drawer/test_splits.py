"""The splits of a source in JupyterLab."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import live, open_tab
from tests.systems.servers.redis import RedisProcess

if TYPE_CHECKING:
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

CELL = """
import os, pathlib, tempfile

import streamweave_lab as sw
from streamweave_lab.connectors import Lines

NOON, scratch = 1_700_000_000, tempfile.TemporaryDirectory()
logs = pathlib.Path(scratch.name)
(logs / "old.log").write_text(f"{NOON}\\n")
for name in ("web-1.log", "<img src=x>" + "-a-very-long-name" * 12 + "-web-2.log"):
    (logs / name).write_text("".join(f"{NOON + second}\\n" for second in range(10_000)))
for day in range(1, 31):
    (archive := logs / f"october-{day:02}.log").write_text(f"{NOON - (45 - day) * 86400}\\n")
    os.utime(archive, (NOON, NOON))
source = Lines("logs", logs, follow=True, time=float, idle_after=600)
minutes = sw.Window("minutes", sw.count(), sw.Tumbling(seconds=60))
run = sw.Graph("visits", source >> minutes >> sw.Count("done")).start()
run
"""
FITS = "element => element.scrollWidth <= element.clientWidth"


def test_the_drawer_lists_splits_and_progress_names_the_one_that_holds_the_frontier(lab: Lab) -> None:
    book = lab.open([CELL], height=1100)
    book.run(0)
    console = live(book)
    progress = open_tab(console, "Progress")
    expect(progress).to_contain_text("The split 'old.log' holds back the event time of logs: it is quiet")
    expect(progress).to_contain_text("2 other splits wait for it; it stops counting after at most 600 s")
    expect(progress).to_contain_text("behind the newest item; logs holds it back")
    book.screenshot("splits-progress", of=console)

    console.locator("[data-do='why-standstill']").click()
    splits = console.locator(".sw-drawer [data-section=Splits]")
    expect(splits.locator("tbody")).to_have_count(20)
    expect(splits.locator("[data-holds]")).to_contain_text("old.log")
    expect(splits.locator("[data-holds]")).to_contain_text("2023-11-14 22:13:20")
    expect(splits).to_contain_text("and 13 more: 13 idle")
    expect(splits).to_contain_text("<img src=x>")
    assert splits.evaluate(FITS)
    for theme in ("dark", "light"):
        book.theme(theme)
        book.screenshot(f"splits-{theme}", of=console)
        assert findings(book.page, ".sw-console") == []

    open_tab(console, "Graph")
    console.locator(".sw-drawing [data-name='minutes']").press("Enter")
    expect(console.locator(".sw-drawer-head strong")).to_have_text("minutes")
    console.locator(".sw-drawer [data-tab=State]").click()
    expect(console.locator(".sw-drawer .sw-state")).to_be_visible()
    expect(splits).to_be_hidden()
    console.locator(".sw-drawer [data-tab=Speed]").click()
    expect(console.locator(".sw-drawer-frontier")).to_be_visible()
    expect(console.locator(".sw-drawer [data-note='columns']")).to_be_hidden()  # for so few rows it does not matter
    book.add("await run.stop()")
    book.show(0)
    expect(open_tab(console, "Progress").get_by_text("holds back the event time")).to_have_count(0)
    open_tab(console, "Graph")
    console.locator(".sw-drawing [data-name='logs']").press("Enter")
    expect(splits.locator("tbody")).to_have_count(20)
    assert book.problems == []
    book.shut_down()


BEHIND = """
import asyncio

import streamweave_lab as sw
from streamweave_lab.connectors import Redis

async def slow(item):
    return await asyncio.sleep(0.2, item)

clicks = Redis("clicks", ADDRESS, [f"<b>{number}" for number in range(24)])
run = sw.Graph("site", clicks >> sw.MapAsync("slow", slow, concurrency=1) >> sw.Count("done")).start()
run
"""


@pytest.mark.long
def test_the_console_shows_the_lag_of_all_partitions_and_a_server_that_goes_away(lab: Lab) -> None:
    with RedisProcess(durable=False) as server:
        for number in range(24):
            server.add(f"<b>{number}", [{"n": n} for n in range(100)])
        book = lab.open([BEHIND.replace("ADDRESS", repr(server.address))], height=1100)
        book.run(0)
        console = live(book)
        servers = open_tab(console, "Nodes")
        servers.locator("[data-do=open-rows]").click()
        expect(servers).to_contain_text("reachable")
        expect(servers).to_contain_text("the run has no store")
        open_tab(console, "Graph")
        console.locator(".sw-drawing [data-name='clicks']").press("Enter")
        expect(console.locator("[data-note='server']")).to_contain_text("behind")
        lags = console.get_by_role("table", name="Lag of all splits of clicks")
        expect(lags).to_have_attribute("aria-rowcount", "25")
        expect(lags).to_contain_text("<b>")
    expect(open_tab(console, "Nodes")).to_contain_text("away")
    open_tab(console, "Graph")
    expect(console.locator(".sw-drawing [data-name='clicks']")).to_contain_text("server away")
    assert findings(book.page, ".sw-console") == []
    book.add("await run.stop()")
    assert book.problems == []
    book.shut_down()
