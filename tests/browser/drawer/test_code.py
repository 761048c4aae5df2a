"""The drawer's tab Code in JupyterLab shows what the run executes, also after a cell has defined it again."""

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import live, open_drawer_tab

pytestmark = pytest.mark.browser

CELL = """
%config Completer.use_jedi = False
import asyncio
import streamweave_lab as sw
await asyncio.sleep(0)

def tax(n):
    return n * 19

def gross(n, token="hunter2"):
    return n + tax(n)  # <b>

rows = sw.Replay("rows", range(10**6), every=0.05)
run = sw.Graph("shop", rows >> sw.Map("price", gross) >> sw.Count("out")).start(HOST)
run
"""
EDIT = "def tax(n):\n    return n * 7\n\ndef gross(n):\n    return -n"


@pytest.mark.parametrize(("host", "tax"), [("", "n * 7"), pytest.param("workers=1", "n * 19", marks=pytest.mark.long)])
def test_the_tab_code_shows_what_the_run_executes_after_an_edit(lab, host, tax):
    book = lab.open([CELL.replace("HOST", host), EDIT, "await run.stop()"], height=1500)
    book.run(0)
    console = live(book)
    console.locator(".sw-node[data-name=price]").click()
    code = open_drawer_tab(console, "Code")
    expect(code).to_contain_text("gross cell [1], line ")
    expect(code).to_contain_text('def gross(n, token="**********"):')
    expect(code).to_contain_text("n * 19")
    assert findings(book.page, ".sw-drawer") == []
    book.run(1)
    book.show(0)
    expect(console.locator(".sw-drawer-edited")).to_contain_text("still uses the old code")
    for node in ("out", "price"):  # so the answer is certainly from after the edit
        console.locator(f".sw-node[data-name={node}]").press("Enter")
        expect(console.locator(".sw-drawer-head strong")).to_have_text(node)
    expect(open_drawer_tab(console, "Code")).to_contain_text(tax)  # a helper is looked up at each call
    expect(code).to_contain_text("return n + tax(n)  # <b>")
    book.run(2)
    assert book.problems == []
    book.shut_down()
