"""The drawing of the console in JupyterLab: it fits, can be walked by keys, and shows the way of a step."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import live

if TYPE_CHECKING:
    from playwright.sync_api import Locator

    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

LONG = "a_name_that_is_much_too_long_for_any_card"
SLOW = f"""
import streamweave_lab as sw
parse = sw.Map("parse", int)
texts = sw.Replay("texts", ["1", "x", "3", "4"], every=3600)
main = texts >> parse >> sw.Map("{LONG}", abs) >> sw.Count("good")
sw.Graph("slow", main, parse.error >> sw.Count("bad")).start()
"""
WIDE = """
import streamweave_lab as sw
ticks, end = sw.Replay("ticks", range(10**6), every=0.5), sw.Count("end")
sw.Graph("wide", *(ticks >> sw.Map(f"a{n}", abs) >> sw.Map(f"b{n}", abs) >> end for n in range(149))).start()
"""
_ALL_READABLE = """() => [...document.querySelectorAll(".sw-node")].every(node => {
    const [box, paper] = [node, node.closest(".sw-paper")].map(each => each.getBoundingClientRect());
    return box.left >= paper.left && box.right <= paper.right && box.bottom <= paper.bottom && node.getCTM().a > 0.77;
})"""
_WHEEL_IS_LEFT_ALONE = """(drawing, ctrlKey) =>
    drawing.dispatchEvent(new WheelEvent("wheel", { deltaY: -100, ctrlKey, bubbles: true, cancelable: true }))"""


def figure(console: Locator, name: str) -> Locator:
    return console.locator(f".sw-drawing [data-name='{name}']")


def test_a_small_graph_fits_shows_each_step_and_is_walked_by_keys(lab: Lab) -> None:
    book = lab.open([SLOW])
    book.run(0)
    console, page = live(book), book.page
    expect(figure(console, LONG).locator(".sw-name")).to_have_text(LONG)
    expect(figure(console, LONG).locator("title")).to_contain_text(LONG)
    console.locator("button[data-do='pause']").click()
    for way in ("texts, parse, bad", f"texts, parse, {LONG}, good"):
        console.locator("button[data-do='step']").click()
        console.locator(".sw-legend", has_text=way).wait_for()
        assert console.locator(".sw-edge[data-step]").count() == way.count(",")
    assert console.locator(".sw-node[data-trouble]").count() == 0
    book.screenshot("drawing-step")
    figure(console, "texts").focus()
    for name in ("texts.out", "texts.out -> parse.in", "parse.in", "parse"):
        page.keyboard.press("ArrowRight")
        expect(figure(console, name)).to_be_focused()
    page.keyboard.press("Enter")
    figure(console, "parse").and_(console.locator("[aria-pressed='true']")).wait_for()
    for name in ("parse.error", "parse.error -> bad.in"):
        page.wait_for_function(_ALL_READABLE)
        figure(console, name).locator(".sw-halo, .sw-port").click()
        figure(console, name).and_(console.locator("[aria-pressed='true']")).wait_for()
    book.screenshot("drawing-chosen")
    console.evaluate("element => { element.style.width = '480px'; }")
    console.locator(".sw-drawing[data-direction='down']").wait_for()
    page.wait_for_function(_ALL_READABLE)
    expect(figure(console, "parse.error -> bad.in")).to_be_focused()
    assert findings(page, ".sw-graph") == []
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_node_is_found_among_300_and_the_view_is_moved(lab: Lab) -> None:
    book = lab.open([WIDE])
    book.run(0)
    console, page = live(book), book.page
    expect(console.locator(".sw-node .sw-name")).to_have_text(["ticks", "149 branches", "end"])
    console.get_by_role("button", name="Unfold all").click()
    console.get_by_label("Find a node").fill("B77")
    page.keyboard.press("Enter")
    found, drawing = figure(console, "b77"), console.locator(".sw-drawing")
    found.and_(console.locator("[aria-pressed='true']")).wait_for()
    expect(found).to_be_in_viewport(timeout=60_000)
    book.screenshot("drawing-found")
    found.hover()
    before = found.bounding_box()
    assert before is not None
    page.mouse.down()
    page.mouse.move(before["x"] - 30, before["y"] - 30, steps=3)
    page.mouse.up()
    assert found.bounding_box() != before
    assert found.get_attribute("aria-pressed") == "true", "a drag is no click"
    scale = found.evaluate("node => node.getCTM().a")
    assert [drawing.evaluate(_WHEEL_IS_LEFT_ALONE, ctrl) for ctrl in (False, True)] == [True, False]
    assert found.evaluate("node => node.getCTM().a") > scale
    console.locator(".sw-overview").click(position={"x": 6, "y": 6})
    expect(found).not_to_be_in_viewport()
    console.get_by_label("Fit the whole graph").click()
    expect(console.locator(".sw-overview")).to_be_hidden()
    found.press("c")
    expect(console.locator(".sw-node[data-role='group']")).to_be_focused()
    assert book.problems == []
    book.shut_down()
