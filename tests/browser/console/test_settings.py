"""Settings are edited in real JupyterLab, and reports are opened without a network."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import live, open_tab
from tests.browser.lab import REPOSITORY
from tests.browser.notebook import TAKES_SCREENSHOTS
from tests.jupyter.plant import SECRET
from tests.jupyter.runs import HOSTILE, Limits, sieve

if TYPE_CHECKING:
    from pathlib import Path

    from playwright.sync_api import Browser

    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

PLANT = (REPOSITORY / "tests" / "jupyter" / "plant.py").read_text(encoding="utf-8")
LONG = 60_000
SHOP = """
import asyncio, itertools
import streamweave_lab as sw

async def tax(row):
    await asyncio.sleep(0.1)
    return row

rows = sw.Replay("rows", ({"at": n, "temp": n % 40} for n in itertools.count()), time="at", lag="2min")
valid = sw.Filter("valid", sw.col("temp") > sw.setting("least", -50, ge=-100, le=50))
run = sw.Graph("shop", rows >> valid >> sw.MapAsync("tax", tax, concurrency=4, timeout=30) >> sw.Count("out")).start()
run
"""


def read_report(browser: Browser, file: Path, picture: str) -> str:
    """Return the text of a report, which must draw all its charts with no request and no error."""
    problems: list[object] = []
    with browser.new_page(offline=True) as page:
        page.on("pageerror", lambda error: problems.append(error))
        page.on("console", lambda said: said.type == "error" and problems.append(said.text))
        page.on("request", lambda asked: asked.url.startswith("http") and problems.append(asked.url))
        page.goto(file.as_uri())
        expect(page.locator(".bk-Figure")).to_have_count(page.locator("figure").count(), timeout=LONG)
        if TAKES_SCREENSHOTS:
            page.screenshot(path=REPOSITORY / "artifacts" / f"{picture}.png", full_page=True)
        page.evaluate((REPOSITORY / "frontend/node_modules/axe-core/axe.min.js").read_text(encoding="utf-8"))
        assert [*problems, *findings(page, "html")] == []
        for key in page.locator(".keys button").all()[:1]:
            key.click()
            hidden = "Bokeh.documents[0].roots()[0].renderers.find(line => !line.visible).name"
            assert page.evaluate(hidden) == key.inner_text()
        return page.inner_text("body")


def test_a_report_needs_no_network_and_shows_markup_as_text(browser: Browser, tmp_path: Path) -> None:
    with ThreadPoolExecutor() as thread:  # playwright has an event loop in this one
        run = thread.submit(sieve().run_to_end, Limits(place=HOSTILE)).result()
    text = read_report(browser, run.report(tmp_path / "run.html"), "report_ended")
    assert HOSTILE in text
    assert "Items of each node" in text


@pytest.mark.long
def test_a_node_is_tuned_in_its_drawer_and_with_a_setting_in_the_tab(lab: Lab) -> None:
    book = lab.open([SHOP], height=1700)
    book.run(0)
    console = live(book)
    console.locator(".sw-node[data-name='tax']").click()
    drawer, tab = console.locator(".sw-drawer"), open_tab(console, "Settings")
    drawer.get_by_role("button", name="concurrency 4").click()
    expect(drawer.get_by_role("textbox", name="concurrency")).to_be_focused()
    drawer.get_by_role("textbox", name="concurrency").fill("16")
    drawer.get_by_role("button", name="Apply").click()
    drawer.get_by_role("button", name="concurrency 16 tuned").wait_for()
    expect(drawer).to_be_focused()  # Apply is gone, and keys must not reach the notebook
    expect(drawer).to_contain_text("in the code: 4")
    expect(drawer).to_contain_text("of 16 slots")
    drawer.get_by_text("Version 2 is in force").wait_for()

    expect(tab.get_by_role("textbox", name="concurrency")).to_have_value("16")
    tab.get_by_role("slider", name="least").press("ArrowRight")
    tab.get_by_role("textbox", name="lag").fill("70s")
    tab.get_by_role("textbox", name="timeout").fill("")
    tab.get_by_role("button", name="Apply").click()
    newest = tab.locator(".sw-set-history li").first
    for change in ("least: -50 → -49", "tune.rows.lag: 2min → 70s", "tune.tax.timeout: 30s → not set"):
        expect(newest).to_contain_text(change)
    tab.get_by_text("Version 3 is in force").wait_for()
    assert findings(book.page, ".sw-console") == []
    drawer.get_by_role("button", name="Undo").click()
    expect(tab.get_by_role("textbox", name="lag")).to_have_value("2min")
    open_tab(console, "Graph")
    console.locator(".sw-node[data-name='valid']").click()
    drawer.get_by_role("button", name="least -50").wait_for()
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_setting_is_changed_verified_undone_and_rolled_back(lab: Lab, browser: Browser, tmp_path: Path) -> None:
    book = lab.open([PLANT, "run = plant().start(Plant())\nrun"], height=1500)
    book.run(0)
    book.run(1)
    book.show(1)
    book.cell(1).get_by_role("tab", name="Settings").click()
    panel = book.page.locator(".sw-settings")
    limit, tags = panel.get_by_role("textbox", name="limit"), panel.get_by_role("textbox", name="tags")

    def press(name: str) -> None:
        panel.get_by_role("button", name=name, exact=True).click()

    def says(text: str, where: str = ".sw-set-outcome") -> None:
        expect(panel.locator(where)).to_contain_text(text, timeout=LONG)

    limit.fill("500")
    says("Must be 1 to 100", "[data-setting=limit]")
    panel.get_by_role("slider", name="limit").press("ArrowLeft")
    says("limit: 50 → 99", ".sw-set-review")
    panel.get_by_label("mode").select_option(label="exact")
    panel.get_by_label("loud").check()
    panel.get_by_label("share not set").uncheck()
    panel.get_by_label("Verify").select_option("60")
    panel.get_by_label("Reason").press_sequentially("add <b>\n")  # in the notebook, "d d" deletes the cell
    says("Verifying version 2")
    says("add <b>", ".sw-set-history")
    book.screenshot("settings_verifying", panel)
    press("Undo")
    says("Version 3 is in force, with the values of version 1")
    expect(limit).to_have_value("50")

    tags.fill("a\na")
    book.add("await run.configure(limit=70, tags=['z'])")
    book.show(1)
    expect(limit).to_have_value("70", timeout=LONG)
    expect(tags).to_have_value("a\na")
    press("Apply")
    says("must name each tag once", "[data-setting=tags]")
    press("Discard")
    limit.fill("71")
    panel.get_by_label("Verify").select_option("5")
    press("Apply")
    says("The run did no worse for 5 s")
    press("Restore version 4")
    says("with the values of version 4")
    panel.get_by_label("Verify").select_option("60")
    limit.fill("1")
    press("Apply")
    says("check refuses")
    says("Rolled back")

    limit.fill("x")
    says("<b>not bold</b>", "[data-setting=loud]")
    assert SECRET not in panel.inner_html()
    for theme, width in (("dark", 800), ("contrast", 480), ("light", 2200)):
        book.theme(theme)
        book.page.set_viewport_size({"width": width, "height": 1500})
        book.screenshot(f"settings_{theme}", panel)
        assert findings(book.page, ".sw-settings") == []

    book.add(f"await run.drain()\nrun.report({str(tmp_path / 'cell.html')!r})")
    book.show(1)
    expect(limit).to_be_disabled(timeout=LONG)
    expect(limit).to_have_value("70")
    assert "Refused items per second" in (tmp_path / "cell.html").read_text(encoding="utf-8")
    with book.page.expect_download(timeout=LONG) as download:
        book.cell(1).get_by_role("button", name="Report").click()
    download.value.save_as(tmp_path / "run.html")
    assert book.problems == []
    book.shut_down()
    assert "Refused items per second" in read_report(browser, tmp_path / "run.html", "report")
