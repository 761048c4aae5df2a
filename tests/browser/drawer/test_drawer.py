"""The drawer in JupyterLab on the graph of the quickstart, and its place in a tall drawing."""

from __future__ import annotations

import re
from itertools import pairwise
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from tests.browser.axe import findings
from tests.browser.cells import DRAWN, live

if TYPE_CHECKING:
    from tests.browser.bare import BarePage
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

CELL = """
from streamweave_lab.examples.flights import FlightsConfig, flights_graph
run = flights_graph().start(config=FlightsConfig(speed=12 * 3600))  # so the year outlasts the test's time limit
run
"""
UNWATCHED = """
import asyncio
while run.execution.core.listeners:
    await asyncio.sleep(0.05)
"""
IN_A_NOTEBOOK = "main { height: 600px; width: 850px; margin-top: 50px; overflow: auto }"
PLACES = """() => {
    const { x, y } = document.querySelector(".sw-stage").getBoundingClientRect();
    const boxes = [...document.querySelectorAll(".sw-node .sw-name")].map((name) => name.getBoundingClientRect());
    return boxes.map((box) => [Math.round(box.x - x), Math.round(box.y - y)]);
}"""


def test_the_drawer_opens_in_view_and_neither_covers_the_chosen_node_nor_moves_any(page: BarePage) -> None:
    nodes = [sw.Replay("rows", [1]), *(sw.Map(f"step{n}", abs) for n in range(20)), sw.Count("all")]
    page.open(sw.Graph("tall", *(a >> b for a, b in pairwise(nodes))).run_to_end().status())
    page.page.evaluate("style => document.body.firstChild.append(style)", IN_A_NOTEBOOK)
    page.page.evaluate(DRAWN)
    drawer, places = page.find(".sw-drawer"), page.page.evaluate(PLACES)
    for name, block in ("rows", "end"), ("step9", "start"), ("step9", "center"), ("step15", "end"), ("all", "end"):
        node = page.find(f".sw-node[data-name={name}]")
        node.evaluate("(node, block) => node.scrollIntoView({ block })", block)
        node.click()
        expect(drawer).to_be_in_viewport(ratio=0.99)
        expect(node).to_be_in_viewport(ratio=0.9)
        upper, lower = sorted(filter(None, (node.bounding_box(), drawer.bounding_box())), key=lambda box: box["y"])
        assert upper["y"] + upper["height"] <= lower["y"]
        assert page.page.evaluate(PLACES) == places
        drawer.get_by_role("button", name="Close").click()
        drawer.wait_for(state="hidden")
    assert page.problems == []


def test_the_drawer_shows_refusals_items_steps_and_settings(lab: Lab) -> None:
    book = lab.open([CELL, UNWATCHED, "#\n" * 150, UNWATCHED], height=1100)
    book.run(0)
    console = live(book)
    drawer = console.locator(".sw-drawer")
    rows = drawer.locator(".sw-drawer-items .sw-item")

    def choose(name: str) -> None:
        console.locator(f".sw-drawing [data-name='{name}']").press("Enter")

    def sees(pattern: str, picture: str = "") -> None:
        drawer.get_by_text(re.compile(pattern)).first.wait_for(timeout=60_000)
        if picture:
            book.screenshot(f"drawer-{picture}", of=console)
            assert findings(book.page, ".sw-drawer") == []

    console.locator(".sw-drawing").get_by_text(re.compile(r"^[\d,.]+ errors/")).first.click(force=True)
    sees("parse refused .* to cancelled")
    drawer.get_by_text("Traceback of the first").click()
    sees("in parse_flight", "refused")

    choose("delayed")
    sees("A sample", "items")
    drawer.get_by_role("searchbox").press_sequentially("hnl")  # two flights a day
    drawer.locator("mark").first.wait_for(timeout=60_000)
    sees("found in")
    assert all("HNL" in row for row in rows.all_inner_texts())
    drawer.get_by_role("columnheader", name="carrier").wait_for()
    rows.first.click()  # this pauses the list
    sees("'HNL'", "whole")
    newest = rows.first.text_content() or ""
    book.run(1)
    book.show(0)
    drawer.get_by_text("Go live").click()
    expect(rows.first).not_to_have_text(newest)
    book.show(3)  # the console is out of sight
    book.run(3)
    book.show(0)
    drawer.get_by_role("tab", name="Speed").click()
    sees("holds it back", "flow")
    drawer.get_by_role("tab", name="Code").click()
    sees("least_delay", "arguments")
    choose("so_far")
    drawer.get_by_role("tab", name="State").click()
    sees(r"so_far holds \d+ keys", "state")
    drawer.get_by_role("searchbox").fill("UA")
    sees("holds this key")
    assert drawer.locator(".sw-state-key .sw-drawer-code").all_inner_texts() == ["'UA'"]
    drawer.get_by_role("button", name="Its items").click()
    drawer.locator("mark", has_text="UA").first.wait_for()
    drawer.get_by_role("tab", name="State").click()
    choose("parse")
    drawer.get_by_role("tab", name="Speed").click()
    drawer.get_by_role("button", name="Profile").click()
    sees("parse (was busy for|did too little)", "profile")
    book.page.keyboard.press("Escape")
    drawer.wait_for(state="hidden")

    console.locator("[data-do='why-late']").click(timeout=60_000)
    sees(r"lag=\d+ on departures would keep", "late")
    sees("Some late items")

    console.locator("[data-do='pause']").click()
    console.locator("[data-do='step']").click()
    choose("departures.out -> parse.in")
    rows.first.wait_for()
    stepped = rows.count()
    console.locator("[data-do='step']").click()
    rows.nth(stepped).wait_for()

    book.add("await run.stop()")
    book.show(0)
    sees("The run has ended")
    choose("cancelled")
    sees("Recent items")
    assert book.problems == []
    book.shut_down()
