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
