"""In JupyterLab, clicks lead from the finding of an Expect to an item that broke its rule."""

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings

pytestmark = pytest.mark.browser

CELL = """
import streamweave_lab as sw
rows = [{"id": n, "user": "<b>ann</b>", "price": [5, -3, None, "7 €", *[5] * 6][n % 10]} for n in range(40_000)]
checks = sw.Expect("checks", has_user=sw.col("user").is_not_null(), positive=sw.col("price") > 0, at_least=0.99)
run = sw.Graph("shop", sw.Replay("rows", rows, every=0.02) >> checks >> sw.Count("out")).start()
run
"""


def test_a_finding_leads_to_the_offending_item_although_the_port_broken_is_open(lab):
    book = lab.open([CELL], height=1300)
    book.run(0)
    console = book.cell(0).locator(".sw-console")
    console.get_by_text("Show its rules").click(timeout=60_000)
    expect(console.locator("[data-rule=has_user]")).to_contain_text("100% lately")
    console.locator("[data-rule=positive] .sw-item").first.click()
    expect(console.locator(".sw-items-whole")).to_contain_text("'user': '<b>ann</b>'")
    book.screenshot("drawer-rules", of=console)
    assert findings(book.page, ".sw-drawer") == []
    book.shut_down()
