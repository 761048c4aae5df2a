"""axe-core finds nothing in the whole console, with its drawer and each tab, in each theme of JupyterLab."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.browser.axe import findings
from tests.browser.cells import live, open_tab
from tests.browser.console.test_shards import START, seen
from tests.status.example import on_cluster

if TYPE_CHECKING:
    from tests.browser.bare import BarePage
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

FLIGHTS = "from streamweave_lab.examples.flights import *\nrun = flights_graph().start(FlightsConfig())\nrun"
TABS = {
    "Nodes": "td",
    "Ports": "td",
    "Backpressure": "td",
    "Progress": "td",
    "Events": "td",
    "Charts": "canvas",
    "Settings": "input",
}
"""The tabs, and what each has once it is drawn."""


@pytest.mark.long
def test_the_console_of_the_quickstart_has_no_findings(lab: Lab) -> None:
    book = lab.open([FLIGHTS], height=1400)
    book.run(0)
    console = live(book)
    console.locator(".sw-node[data-name='parse']").click()
    console.locator(".sw-drawer").wait_for()
    found = []
    for theme in ("dark", "contrast", "light"):
        book.theme(theme)
        for tab, drawn in TABS.items():
            open_tab(console, tab).locator(f"{drawn}:visible").first.wait_for()
            checked = ".sw-console" if tab == "Nodes" else ".sw-tabs"  # the rest stays as it is
            found += [(theme, tab, finding) for finding in findings(book.page, checked)]
            book.screenshot(f"whole-{theme}-{tab.lower()}")
    assert found == []
    assert book.problems == []
    book.shut_down()


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("theme", "width"), [("light", 480), ("dark", 800), ("dark-high-contrast", 2200)])
def test_a_cluster_in_trouble_with_an_open_dialog_has_no_findings(page: BarePage, theme: str, width: int) -> None:
    broken = on_cluster("running", "missing", "starting", versions=(3, 3, 2), heard_at=START + 160)
    themes = Path(sys.prefix, "share", "jupyter", "lab", "themes", "@jupyterlab")
    page.page.set_viewport_size({"width": width, "height": 900})
    page.page.add_style_tag(path=themes / f"theme-{theme}-extension" / "index.css")
    page.open(seen(ready=False, reasons=("quorum lost",), causes=("quorum",), **broken))
    page.find("[data-do='drain']").click()
    page.tab("Shards").locator("tr[data-trouble]").wait_for()
    page.find("[data-do='more']").click()
    page.screenshot(f"trouble-{theme}")
    assert findings(page.page) == []
