"""A breakpoint is set, followed and removed in JupyterLab without typing code."""

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

START = """
import streamweave_lab as sw
rows = [{"n": n, "price": -1 if n % 10 == 0 else 5, "user": {"city": "<b>Ulm</b>"}} for n in range(40_000)]
sw.Graph("shop", sw.Replay("rows", rows, every=0.02) >> sw.Map("parse", dict) >> sw.Collect("out")).start()
"""


def test_a_breakpoint_from_the_drawer_shows_its_item_and_the_ways_on(lab: Lab) -> None:
    book = lab.open([START], height=1300)
    book.run(0)
    console = book.cell(0).locator(".sw-console")
    bar, field = console.locator(".sw-breakpoint"), console.get_by_label("Field", exact=True)
    console.locator(".sw-node[data-name=parse]").click()
    console.get_by_role("button", name="Breakpoint", exact=True).click()
    expect(console.locator("datalist [value=price]")).to_be_attached()
    console.get_by_label("Comparison").select_option("<")
    console.get_by_label("Value", exact=True).fill("0")
    for name, shown in (("prize", "did you mean 'price'"), ("price", "'price': -1, 'user': {'city': '<b>Ulm</b>'}")):
        field.fill(name)
        field.press("Enter")
        expect(bar).to_contain_text(shown)
    expect(bar).to_contain_text("parse.out → out.in")
    assert findings(book.page) == []
    bar.get_by_role("button", name="Step").click()
    expect(console).to_contain_text("The step processed 1 item.")
    bar.get_by_role("button", name="Continue").click()
    expect(bar).to_contain_text("2 hits")
    bar.get_by_role("button", name="Remove breakpoint").click()
    expect(bar).to_be_hidden()
    book.shut_down()
