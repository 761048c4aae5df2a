"""A failed console is a place to work: its code is copied, pasted and run, and the views go on with their past."""

from __future__ import annotations

import pytest
from playwright.sync_api import Locator, expect

from tests.browser.axe import findings
from tests.browser.lab import Lab
from tests.browser.notebook import Notebook

pytestmark = pytest.mark.browser

FUNCTION = """
def parse(row):
    return {{"n": row["n"], "price": {}}}  # <b>text</b>
"""
START = """
import streamweave_lab as sw
rows = [{"n": n, "price": "<i>n/a</i>" if n in (30, 40) else str(n % 7)} for n in range(50)]
rows[45]["price"] = "0.5"
shop = sw.Graph(
    "shop",
    sw.Replay("rows", rows, every=0.05)
    >> sw.Map("parse", parse)
    >> sw.Map("cents", cents)
    >> sw.Collect("out"),
)
sales = shop.start()
display(sales["out"].plot(x="n", y="price", height=160), sales["out"].table(rows=3), sales)
"""
CENTS = "def cents(row):\n    assert {}, 'not a whole price'\n    return row"


def paste_and_run(book: Notebook, way: Locator) -> None:
    """Press Copy by keyboard, paste into a new cell, and run that."""
    way.get_by_role("button").press("Enter")
    expect(way.get_by_role("button")).to_have_text("Copied")
    index = book.add("", wait=False)
    book.show(index)
    book.cell(index).locator(".cm-content").press("ControlOrMeta+v")
    expect(book.cell(index).locator(".cm-content")).to_contain_text("resume=True")
    book.run(index)
    book.show(2)


def test_the_copied_code_continues_a_failed_run_twice_and_the_views_keep_their_past(lab: Lab) -> None:
    cells = [FUNCTION.format('float(row["price"])'), CENTS.format('row["price"].is_integer()'), START]
    book = lab.open(cells, height=2000)
    for index in range(3):
        book.run(index)
    console, chart = book.cell(2).locator(".sw-console"), book.cell(2).locator(".sw-chart")
    table, failure = book.cell(2).locator(".sw-sink:not(.sw-chart)"), console.locator(".sw-failure")
    expect(failure.locator("[data-fact=item]")).to_have_text("{'n': 30, 'price': '<i>n/a</i>'}")
    expect(failure.locator("[data-fact=code]")).to_contain_text("# <b>text</b>cell [1], line 2, in parse")
    expect(failure.locator("[data-fact=state]")).to_be_visible()
    expect(failure.get_by_role("group", name="Debug")).to_contain_text("sales.debug()")
    for view in (chart, table):
        expect(view).to_contain_text("run failed")
        expect(view).to_contain_text("30 rows")
    book.screenshot("failure", of=book.cell(2))
    assert findings(book.page) == []

    paste_and_run(book, failure.get_by_role("group", name="Set such items aside"))
    expect(failure.get_by_role("heading").first).to_have_text("cents failed on an item")
    book.screenshot("failure-again", of=book.cell(2))
    book.add(CENTS.format("True"))
    book.show(2)
    paste_and_run(book, failure.get_by_role("group", name="Correct"))
    expect(console.locator(".sw-pill")).to_have_text("Finished")
    expect(failure).to_be_hidden()
    for view in (chart, table):
        expect(view).to_contain_text("48 rows")
    console.get_by_role("tab", name="History").click()
    book.screenshot("failure-continued", of=book.cell(2))
    count = 'print([row["n"] for row in sales["out"].items], [each.item["n"] for each in sales["set_aside"].items])'
    assert book.text(book.add(count)) == f"{[n for n in range(50) if n not in (30, 40)]} [30, 40]"
    assert book.problems == []
    book.shut_down()


def test_the_tile_of_a_resumed_run_counts_the_items_that_were_dropped_before(lab: Lab) -> None:
    draw = """
import streamweave_lab as sw
def graph(check):
    rows = sw.Replay("rows", [1, 25, 2, 3, 4, 31, 32], time=float, every=0.05)
    tens = sw.Window("tens", {"n": sw.count()}, sw.Tumbling("10s"))
    return sw.Graph("counts", rows >> sw.Map("check", check) >> tens >> sw.Collect("out"))
run = graph(lambda n: n // (n - 32)).start()
run
"""
    book = lab.open([draw, "run = graph(lambda n: n).start(resume=True)\nrun"], height=1600)
    book.run(0)
    expect(book.cell(0).locator(".sw-pill")).to_have_text("Failed")
    book.run(1)
    book.show(1)
    expect(book.cell(1).locator(".sw-pill")).to_have_text("Finished")
    tile = book.cell(1).locator("[data-tile=Errors][data-trouble]")
    expect(tile.locator(".sw-big, .sw-losses, .sw-note")).to_have_text(
        ["0", "3 dropped", "3 dropped before the resume"]
    )
    book.screenshot("failure-earlier-losses", of=book.cell(1))
    book.shut_down()
