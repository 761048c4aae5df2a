"""Cells with graphs, and what several tests of the console do with it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Locator

    from tests.browser.notebook import Notebook

STEADY = """
import asyncio
import streamweave_lab as sw

async def steady():
    for n in range(10**9):
        yield n
        await asyncio.sleep(0.01)

ticks = sw.Replay("ticks", steady(), time=float)
graph = sw.Graph("steady", ticks >> sw.Map("double", lambda n: 2 * n) >> sw.Count("count"))
run = graph.start()
run
"""
STILL = """
import streamweave_lab as sw

class Quiet(sw.Source):
    def poll(self, limit):
        return sw.Wait(0.1)

run = sw.Graph("still", Quiet("quiet") >> sw.Count("count")).start()
run
"""
SLOW = """
import time
from itertools import count
import streamweave_lab as sw

def slowly(n):
    time.sleep(0.002)
    return n

run = sw.Graph("slow", sw.Replay("nums", count(1)) >> sw.Map("m", slowly) >> sw.Count("c")).start()
run
"""
REFUSING = """
import streamweave_lab as sw
from streamweave_lab.connectors import NYCFlights, parse_flight

parse = sw.Map("parse", parse_flight)
january = NYCFlights("departures", speed=86400, limit=20_000)
run = sw.Graph("cancelled", january >> parse >> sw.Count("left"), parse.error >> sw.Count("cancelled")).run_to_end()
run
"""
CONFIGURED = """
import asyncio
from pathlib import Path
import streamweave_lab as sw

class Settings(sw.Config):
    limit: int = sw.live(10)

Path("paused.toml").write_text("schema_version = 1\\nlimit = 10\\n")

async def slowly(n):
    await asyncio.sleep(0.02)
    return n

path = (sw.Replay("ticks", range(10_000)) >> sw.MapAsync("work", slowly, concurrency=1)).capacity(8)
run = sw.Graph("paused", path >> sw.Count("count")).start(Settings.load("paused.toml"))
Path("paused.toml").write_text("schema_version = 1\\nlimit = 20\\n")
run
"""
MODES = ("Throughput", "Backpressure", "Progress", "Latency", "State")
LISTS = ("Incidents and edits", "All events", "Checkpoints")
PIXELS = """texts => texts.filter(text => text.textContent).map(
    text => parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().a)"""
SEEN = """element => {
    const [box, paper] = [element, element.closest('.sw-paper')].map(each => each.getBoundingClientRect());
    return box.left >= paper.left && box.right <= paper.right + 1;
}"""
DRAWN = "() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))"
LAST_DRAWN = "element => element.querySelector('.sw-tile .sw-stroke').getAttribute('d') ?? ''"


def live(book: Notebook, cell: int = 0, timeout: float = 120_000) -> Locator:
    """The console under a cell, when it says that the run is ready."""
    console = book.cell(cell).locator(".sw-console")
    console.get_by_text("Ready", exact=True).wait_for(timeout=timeout)
    return console


def open_tab(console: Locator, name: str) -> Locator:
    """Open a tab of the console, a mode of Nodes, or a list of History. Return what the tab shows."""
    tab = "Nodes" if name in MODES else "History" if name in LISTS else name
    console.locator(f".sw-tabrow [data-tab='{tab}']").first.click()
    sheet = console.locator(f".sw-tabs > section[aria-label='{tab}']").first
    sheet.wait_for()
    if tab != name:
        switch_to(console, name)
    sheet.evaluate(DRAWN)
    return sheet


def open_drawer_tab(console: Locator, name: str) -> Locator:
    """Open a tab of the drawer, and return what it shows."""
    drawer = console.locator(".sw-drawer")
    drawer.locator(f".sw-tabrow [data-tab='{name}']").click()
    drawer.evaluate(DRAWN)
    return drawer.locator(f".sw-tabs > section[aria-label='{name}']")


def switch_to(console: Locator, choice: str) -> None:
    """Move a switch, such as that of the modes. The open tab stays."""
    console.locator(f".sw-switch [data-choice='{choice}']").click()
    console.evaluate(DRAWN)


def go_back_to(console: Locator, wall: float) -> None:
    """Walk back along the timeline to the moment of this wall time, which is one of the last minute."""
    track = console.locator(".sw-timeline-track")
    time_of_day = track.evaluate("(_, wall) => new Date(1000 * wall).toTimeString().slice(0, 8)", wall)
    for _ in range(60):
        track.press("ArrowLeft")
        track.evaluate(DRAWN)
        if (track.get_attribute("aria-valuetext") or "").endswith(time_of_day):
            return
    raise AssertionError(f"the timeline has no moment at {time_of_day}")


def choose(console: Locator, verb: str) -> None:
    """Choose a verb in the menu More."""
    console.locator("button[data-do='more']").click()
    console.locator(f"[role=menuitem][data-do='{verb}']").click()


def number_of(text: str) -> int:
    return int(re.sub(r"\D", "", text))


def items_in(console: Locator) -> int:
    # `inner_text` is empty while the browser skips the layout of a cell that is, or just was, out of sight.
    return number_of(console.locator(".sw-tile .sw-note").first.text_content() or "")


def wait_for_more(book: Notebook, console: Locator, items: int) -> None:
    note = console.locator(".sw-tile .sw-note").first.element_handle()
    book.page.wait_for_function(
        "([note, items]) => Number(note.textContent.replace(/\\D/g, '')) > items", arg=[note, items], timeout=120_000
    )


WIDGET = "application/vnd.jupyter.widget-view+json"


def selector_for(text: str) -> str:
    """Return what the page shows for a widget with this plain text."""
    if text.startswith("run of") or " recorded run" in text:
        return ".sw-console"
    if text.startswith("Trace of"):
        return ".sw-trace"
    if "<chart of" in text:
        return ".sw-chart"
    return ".sw-sink:not(.sw-chart)"


def is_warning(output: dict[str, object]) -> bool:
    return output.get("name") == "stderr"


def look_at_widgets(book: Notebook, widgets: list[tuple[int, str]], name: str, *, must_move: bool) -> list[str]:
    """Wait until each widget is drawn in its cell, and keep a screenshot. Return the states of the consoles."""
    states = []
    for index, text in widgets:
        book.show(index)
        kind = selector_for(text)
        shown = book.cell(index).locator(kind).first
        shown.scroll_into_view_if_needed(timeout=120_000)
        if kind in (".sw-chart", ".sw-trace"):
            shown.locator("canvas").last.wait_for(timeout=120_000)  # a single series has no legend
        elif kind != ".sw-console":
            shown.locator("tbody tr").first.wait_for(timeout=120_000)
        else:
            shown.locator(".sw-node").first.wait_for()
            states.append(shown.locator(".sw-pill").inner_text())
            if must_move and "Ready" in states[-1]:
                wait_for_more(book, shown, items_in(shown))
        book.screenshot(f"{name}-{index}", of=book.cell(index).locator(".jp-OutputArea"))
    return states
