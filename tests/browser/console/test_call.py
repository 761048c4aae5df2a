"""In real JupyterLab, the console shows the failed attempts and the rate of a Call, and changes that rate."""

import re

import pytest
from playwright.sync_api import expect

from tests.browser.cells import open_tab
from tests.browser.console.test_advice import shown

pytestmark = pytest.mark.browser

CELL = """
import streamweave_lab as sw

refusals = [OSError("503")] * 2

def ask(n):
    if refusals:
        raise refusals.pop()
    return {"at": n, "sensor": "ab"[n % 2], "temp": n % 7}

label = sw.Call("label", ask, concurrency=16, rate="300/min", attempts=5, delay=0.1)
recent = sw.Rolling("recent", {"mean": sw.mean("temp"), "before": sw.previous("temp")}, over=20, key="sensor")
path = sw.Replay("rows", range(10**5)) >> label >> sw.SetTime("timed", time="at", lag=2) >> recent >> sw.Count("out")
run = sw.Graph("labels", path).start()
run
"""


def test_the_console_names_the_rate_as_the_limit_and_tunes_it(lab):
    book, console = shown(lab, CELL)
    console.locator("[data-tile=Bottleneck]").get_by_role("link", name="label").click(timeout=120_000)
    expect(console.locator(".sw-drawer")).to_contain_text("its rate of 300/min is the limit")
    book.page.keyboard.press("Escape")
    expect(console.locator("[data-tile=Errors]")).to_contain_text("2 attempts failed")
    drawer = console.locator(".sw-drawer")
    for node, words in ("label", "waiting for a call"), ("recent", "2 keys"):
        console.locator(f".sw-node[data-name='{node}']").click()
        drawer.locator("[data-tab='State']").click()
        expect(drawer).to_contain_text(words)
        book.screenshot(f"call-{node}", console)
    settings = open_tab(console, "Settings")
    rate = settings.get_by_role("textbox", name="rate")
    expect(rate).to_have_value("300/min")
    rate.fill("100/min")
    settings.get_by_role("button", name="Apply").click()
    expect(console.locator("[data-tile=Bottleneck]")).to_have_attribute("title", re.compile("100/min is the limit"))
    book.screenshot("call-tuned", console)
    book.shut_down()
