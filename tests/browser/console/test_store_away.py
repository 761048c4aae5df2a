"""While S3 is away, the notebook goes on, and the console has an incident that names the sink."""

import pytest
from playwright.sync_api import expect

from tests.browser.cells import live
from tests.browser.lab import Lab
from tests.systems.servers.seaweed import s3, s3_relay
from tests.waiting import wait_until

__all__ = ["s3", "s3_relay"]
pytestmark = pytest.mark.browser

LOAD = """
import streamweave_lab as sw
from streamweave_lab import connectors as c

url, options = {url!r}, {options!r}
orders = sw.Replay("orders", [{{"id": n, "shop": "abc"[n % 3]}} for n in range(200_000)], every=0.005)
table = c.DeltaTable("table", url, partition_by="shop", max_seconds=1, storage_options=options)
run = sw.Graph("shop", orders >> table).start(store="lake.db")
run
"""
COUNT = """
import polars as pl
print(sorted(pl.read_delta(url, storage_options=options)["id"]) == [*range(run["orders"].position)])
"""


@pytest.mark.long
def test_a_store_that_is_away_is_an_incident_and_a_drain_afterwards_has_each_row_once(lab: Lab, s3, s3_relay) -> None:
    book = lab.open([LOAD.format(url=(url := s3.new_url()), options=s3_relay.delta_options), "1 + 1", COUNT])
    book.run(0)
    console = live(book)
    wait_until(lambda: any(name.endswith("1.json") for name in s3.keys(url)))
    book.screenshot("lake")
    s3_relay.refuse()
    expect(console).to_contain_text(f"{url} cannot be reached")
    book.run(1)
    book.show(0)
    expect(console).not_to_contain_text(s3.secret)
    book.screenshot("store-away")
    s3_relay.mend()
    expect(console).not_to_contain_text("table waits:")
    console.locator("button[data-do='drain']").click()
    console.locator("button[data-do='drain-now']").click()
    console.locator(".sw-matter", has_text="nothing dropped").wait_for()
    book.run(2)
    assert book.text(2) == "True"
    assert book.problems == []
    book.shut_down()
