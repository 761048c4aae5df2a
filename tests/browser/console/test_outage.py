"""While a table is locked, the notebook goes on, and the console says why the run waits."""

import pytest
from playwright.sync_api import expect

from tests.browser.cells import live
from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

LOAD = """
import psycopg
import streamweave_lab as sw

url = {url!r}
orders = sw.Replay("orders", [{{"id": n}} for n in range(200_000)], every=0.005)
table = sw.connectors.PostgresTable("table", url, "orders")
run = sw.Graph("shop", orders >> table).start(store=sw.PostgresStore(url), resume=True)
run
"""
LOCK = """
import asyncio
while run.status().node("table").items_in["in"] < 50:
    await asyncio.sleep(0.05)
other = psycopg.connect(url)
other.execute("LOCK TABLE orders");
"""
COUNT = """
counts = other.execute("SELECT count(*), count(DISTINCT id) FROM orders").fetchone()
print(counts == (run["orders"].position,) * 2)
"""


@pytest.mark.long
def test_a_locked_table_is_named_cells_still_run_and_a_drain_afterwards_has_each_row_once(lab: Lab, postgres) -> None:
    book = lab.open([LOAD.format(url=postgres), LOCK, "other.rollback()", COUNT])
    book.run(0)
    book.run(1)
    book.show(0)
    console = live(book)
    expect(console).to_contain_text("table waits:")
    expect(console).to_contain_text("lock")
    book.screenshot("outage")
    book.run(2)
    book.show(0)
    expect(console).not_to_contain_text("table waits:")
    console.locator("button[data-do='drain']").click()
    console.locator("button[data-do='drain-now']").click()
    console.locator(".sw-matter", has_text="nothing dropped").wait_for()
    book.run(3)
    assert book.text(3) == "True"
    assert book.problems == []
    book.shut_down()
