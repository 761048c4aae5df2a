"""The fields and hot keys of the tab Data in JupyterLab, on a feed that goes wrong."""

import re

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import live

pytestmark = pytest.mark.browser

CELL = """
import itertools, random
import streamweave_lab as sw
dice, is_wrong = random.Random(0), False

def parse(n):
    row = {"id": n, "price": round(dice.lognormvariate(3, 0.5), 2), "user": f"u{dice.randrange(500)}"}
    row["ship"] = {"city": dice.choice(["Oslo", "Rome", "<b>Bonn</b>", None])}
    if not is_wrong:
        return row | {"qty": dice.choice([1, 1, 2])}
    return row | {"price": row["price"] * 100, "user": "bot" if n % 5 < 2 else row["user"]}

orders = sw.Replay("orders", itertools.count(), every=0.005) >> sw.Map("parse", parse)
run = sw.Graph("shop", orders >> sw.Reduce("totals", sw.count(), key="user") >> sw.Count("all")).start()
run
"""


def test_the_tab_data_describes_lists_compares_and_writes_rules(lab):
    book = lab.open([CELL, "is_wrong = True"], height=1500)
    book.run(0)
    console = live(book)
    drawer = console.locator(".sw-drawer")

    def open_tab(subject, tab):
        console.locator(f".sw-drawing [data-name='{subject}']").press("Enter")
        drawer.get_by_role("tab", name=tab).click()

    def picture(name):
        book.screenshot(f"data-{name}", of=console)
        assert findings(book.page, ".sw-drawer") == []

    open_tab("parse.out -> totals.in", "Data")
    drawer.get_by_text(re.compile(r"[\d,]{3} items in")).wait_for()
    drawer.locator("[data-field=price] [data-kind=bars] button").last.click()
    expect(drawer.locator(".sw-data-detail")).to_contain_text(re.compile(r"price is [\d.]+ or more: \d"))
    drawer.get_by_role("button", name="Back").click()
    drawer.locator("[data-field='ship.city'] [data-kind=missing] button").click()
    expect(drawer.locator(".sw-data-detail .sw-item td").nth(1)).to_have_text("None")
    picture("items")
    drawer.get_by_role("button", name="Copy as Expect").click()
    expect(drawer.locator("code")).to_contain_text("price_in_range=sw.col('price').is_between(0, ")
    picture("expect")
    drawer.get_by_role("button", name="Back").click()
    drawer.get_by_role("button", name="Compare").click()
    drawer.get_by_text("nothing has changed").wait_for()
    assert drawer.locator("b").count() == 0

    book.run(1)
    open_tab("totals", "Data")
    expect(drawer.locator(".sw-hot-keys li").first).to_contain_text("'bot'", timeout=30_000)
    picture("keys")
    open_tab("parse", "Data")
    expect(drawer.locator("[data-changed] th")).to_have_text(["price", "user", "qty"], timeout=30_000)
    picture("changed")
    drawer.get_by_role("button", name="Stop comparing").click()
    expect(drawer.locator("[data-changed]")).to_have_count(0)
    book.shut_down()


def test_a_console_that_is_shown_before_its_workers_have_started_shows_rules_and_hot_keys(lab):
    checks = 'sw.Expect("checks", priced=sw.col("price") > 0)'
    cell = CELL.replace("orders >>", f"orders >> {checks} >>").replace("start()", "start(workers=2)")
    book = lab.open([cell.replace("itertools.count()", "range(10**6)"), "await run.stop()"], height=1500)
    book.run(0)
    console = live(book)
    for node, tab, text in (("checks", "Problems", "priced"), ("totals", "Data", r"shard \d")):
        console.locator(f".sw-drawing [data-name='{node}']").press("Enter")
        console.locator(".sw-drawer").get_by_role("tab", name=tab).click()
        console.locator(".sw-drawer").get_by_text(re.compile(text)).filter(visible=True).first.wait_for()
    book.run(1)
    book.shut_down()
