"""axe-core finds nothing in any tab, mode or tab of the drawer, nor in the past, in each theme of JupyterLab."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.axe import findings
from tests.browser.cells import LISTS, MODES, live, open_drawer_tab, open_tab, switch_to
from tests.browser.console.test_shards import START, seen
from tests.status.example import on_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Locator

    from tests.browser.bare import BarePage
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

FLIGHTS = """
import tempfile
from streamweave_lab.examples.flights import *
scratch = tempfile.TemporaryDirectory()
run = flights_graph().start(FlightsConfig(), store=f"{scratch.name}/state.db")  # so it has checkpoints
run
"""
TABS = {"Graph": ".sw-node", "Nodes": "td", "Settings": "input"}
"""These tabs, and what each has once it is drawn. History is opened by its lists."""
DRAWER = {
    "parse": {"Items": ".sw-item", "Problems": ".sw-drawer-kinds li", "Speed": "canvas", "Code": ".sw-code"},
    "so_far": {"Data": ".sw-hot-keys li", "State": ".sw-state-key"},
}


def everywhere(console: Locator) -> Iterator[tuple[str, str]]:
    """Show each place of the console. Yield its name, and the selector of what has changed."""
    for node, tabs in DRAWER.items():
        open_tab(console, "Graph")
        console.locator(f".sw-node[data-name='{node}']").press("Enter")
        expect(console.locator(".sw-drawer-head strong")).to_have_text(node)
        for tab, drawn in tabs.items():
            open_drawer_tab(console, tab).locator(f"{drawn}:visible").first.wait_for()
            yield f"drawer-{tab}", ".sw-drawer"
    console.get_by_role("button", name="Close").click()
    for tab, drawn in TABS.items():
        open_tab(console, tab).locator(f"{drawn}:visible").first.wait_for()
        for mode in () if tab == "Settings" else MODES[1:]:
            switch_to(console, mode)
            yield f"{tab}-{mode}", ".sw-stage"
        if tab != "Settings":
            switch_to(console, MODES[0])
        yield tab, ".sw-console" if tab == "Graph" else ".sw-stage"
    for name in LISTS:
        open_tab(console, name)
        yield name, ".sw-stage"
    open_tab(console, "Graph")
    console.get_by_role("slider", name="Moment shown").press("ArrowLeft")
    console.locator(".sw-then").wait_for()
    console.locator(".sw-node[data-name='parse']").press("Enter")
    open_drawer_tab(console, "Code").get_by_text("This shows the present").first.wait_for()
    yield "past", ".sw-console"
    console.get_by_role("button", name="Close").click()
    console.locator("[data-do=live]").click()


@pytest.mark.long
@pytest.mark.parametrize("theme", ["light", "dark", "contrast"])
def test_the_console_of_the_quickstart_has_no_findings(lab: Lab, theme: str) -> None:
    book = lab.open([FLIGHTS], height=1400)
    book.run(0)
    console = live(book)
    book.theme(theme)
    found = []
    for place, changed in everywhere(console):
        found += [(place, finding) for finding in findings(book.page, changed)]
        book.screenshot(f"whole-{theme}-{place.lower()}")
    book.theme("light")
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
