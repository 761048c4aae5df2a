"""In real JupyterLab, the console says where a table becomes rows, and shows the items of a MapBatches."""

import pytest
from playwright.sync_api import expect

from tests.browser.console.test_advice import shown

pytestmark = pytest.mark.browser

CELL = """
import numpy as np, pandas as pd, streamweave_lab as sw

sales = sw.Replay("sales", pd.DataFrame({"qty": np.full(200_000_000, 7, "int8")}, copy=False))
score = sw.MapBatches("score", lambda frame: frame.assign(share=frame["qty"] / 8))
label = sw.Assign("label", size=lambda row: "big" if row["qty"] > 5 else "small")
run = sw.Graph("shop", sales >> score >> label >> sw.Count("out")).start()
run
"""


def test_the_console_says_where_rows_begin_and_what_to_write_instead(lab):
    book, console = shown(lab, CELL)
    notice = console.locator(".sw-costly-rows")
    expect(notice).to_contain_text("Rows begin at label")
    expect(notice).to_contain_text("sw.when")
    console.locator(".sw-node[data-name='score']").click()
    drawer = console.locator(".sw-drawer")
    expect(drawer).to_contain_text("0.875")
    drawer.get_by_role("tab", name="Speed").click()
    expect(drawer).to_contain_text("It works on columns.")
    book.screenshot("rows-begin", console)
    console.get_by_role("button", name="Drain").click()
    console.locator("button[data-do='drain-now']").click()
    expect(console).to_contain_text("Drained")
    book.shut_down()


JOIN = """
import time, numpy as np, pyarrow as pa, streamweave_lab as sw

def table(name, field):
    n = np.arange(3_000_000)
    return sw.Replay(name, pa.table({"at": n / 100, "id": n % 20_000, field: n % 9}), time="at")

def slowly(frame):
    time.sleep(len(frame) / 50_000)
    return frame

paid = sw.IntervalJoin("paid", on="id", within=(0, 60), flat=True)
slow = sw.MapBatches("slow", slowly)
fees = sw.Window("fees", {"fee": sw.sum("fee")}, sw.Session(gap="5min"), key="qty")
paths = table("orders", "qty") >> paid.left, table("payments", "fee") >> paid.right
run = sw.Graph("shop", *paths, paid >> slow >> fees >> sw.Count("out"), paid.left_only >> sw.Count("unpaid")).start()
run
"""


def test_the_console_shows_the_results_and_the_state_of_a_join_on_columns(lab):
    book, console = shown(lab, JOIN)
    console.locator(".sw-node[data-name='paid']").click()
    drawer = console.locator(".sw-drawer")
    expect(drawer).to_contain_text("at_right")
    book.screenshot("join-on-columns", console)
    drawer.get_by_role("tab", name="State").click()
    expect(drawer).to_contain_text("largest")
    expect(drawer.locator(".sw-state")).to_contain_text("qty")
    book.screenshot("join-on-columns-state", console)
    drawer.get_by_role("tab", name="Speed").click()
    expect(drawer).to_contain_text("It works on columns.")
    console.get_by_role("button", name="Drain").click()
    console.locator("button[data-do='drain-now']").click()
    expect(console).to_contain_text("Drained")
    book.shut_down()
