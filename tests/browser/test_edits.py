"""A cell is edited while a run works: the console says so, and the views go on when the run is resumed."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.bare import BarePage
from tests.browser.console.test_any_status import seen
from tests.browser.lab import Lab
from tests.browser.pauses import until_quiet
from tests.browser.traffic import Traffic

pytestmark = pytest.mark.browser

SAID = "<b>tax</b> was edited since the start; this run still uses the old code"
FUNCTION = """
def gross(n):
    return {{"n": n, "gross": n % 10 + {}}}
"""
START = """
import streamweave_lab as sw
numbers = sw.Replay("numbers", range(10**6), every=0.1)
run = sw.Graph("sales", numbers >> sw.Map("add_tax", gross) >> sw.Collect("out")).start(resume=True)
"""
VIEWS = 'display(run["out"].plot(x="n", y="gross", height=220), run["out"].table(rows=3), run)'


def test_an_edited_node_has_a_label_and_its_details_have_the_remedy(page: BarePage) -> None:
    page.open(seen())
    expect(page.find(".sw-edited")).to_have_count(0)
    source, sink = seen().nodes
    nodes = (source, sink.model_copy(update={"edited": SAID}))
    page.show(seen(6).model_copy(update={"nodes": nodes, "with_old_code": (sink.name,)}))
    node = page.find(".sw-node[data-name=count]")
    expect(page.find(".sw-edited")).to_have_text(["edited since the start"])
    node.click()
    for told in (node.locator("title"), page.find(".sw-drawer-edited")):
        expect(told).to_contain_text(SAID)
        expect(told).to_contain_text("draw the graph again and call start(resume=True)")
    page.show(seen(7))
    expect(page.find(".sw-edited")).to_have_count(0)
    expect(page.find(".sw-drawer-edited")).to_be_hidden()


@pytest.mark.long
def test_a_paused_run_shows_an_edit_and_its_views_go_on_with_the_new_code(lab: Lab) -> None:
    traffic = Traffic()
    book = lab.open([FUNCTION.format(0), START, VIEWS, FUNCTION.format(100), START], traffic=traffic)
    for index in range(3):
        book.run(index)
    console, chart = book.cell(2).locator(".sw-console"), book.cell(2).locator(".sw-chart")
    table = book.cell(2).locator(".sw-sink:not(.sw-chart)")
    expect(chart).to_contain_text("live")
    console.locator("button[data-do='pause']").click()
    expect(console.locator(".sw-pill")).to_have_attribute("data-tone", "paused")
    until_quiet(book.page, traffic, 1, most=1)  # the kernel sends no more frames, only signs of life

    book.run(3)
    book.show(2)
    node = console.locator(".sw-node[data-name=add_tax]")
    expect(node).to_contain_text("edited since the start")
    node.click()
    expect(console.locator(".sw-drawer-edited")).to_contain_text("gross was edited since the start")
    for theme in ("dark", "light"):
        book.theme(theme)
        book.screenshot(f"edited-{theme}", of=console)
        assert findings(book.page, ".sw-console") == []

    book.run(4)
    book.show(2)
    expect(table.locator("td:nth-child(3)").first).to_have_text(re.compile(r"10\d"))
    expect(console.locator(".sw-pill")).to_contain_text("Ready")
    expect(console.locator(".sw-edited")).to_have_count(0)
    expect(chart).to_contain_text("live")
    book.screenshot("resumed")

    rows = book.text(book.add('await run.drain()\nprint(len(run["out"].items))'))
    book.show(2)
    for view in (chart, table):
        expect(view).to_contain_text("run ended")
        expect(view).to_contain_text(f"{int(rows):,} rows")
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_the_views_of_a_cell_that_runs_again_do_not_go_on_out_of_sight(lab: Lab) -> None:
    keep = 'views = run["out"].plot(x="n", y="gross"), run["out"].table(), sw.console(run)\ndisplay(*views)'
    book = lab.open([FUNCTION.format(0) + START + keep])
    book.run(0)
    expect(book.cell(0).locator(".sw-sink", has_text="live")).to_have_count(2)
    expect(book.cell(0).locator(".sw-pill")).to_contain_text("Ready")
    ask = "print([view._is_dismissed for view in first])"
    assert book.text(book.add(f"first = views\n{ask}")) == "[False, False, False]"
    book.run(0)
    book.show(0)
    expect(book.cell(0).locator(".sw-sink", has_text="live")).to_have_count(2)
    assert book.text(book.add(ask)) == "[True, True, True]"
    assert book.problems == []
    book.shut_down()
