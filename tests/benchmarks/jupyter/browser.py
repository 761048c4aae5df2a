"""What the console costs the browser: main-thread time a frame with 8 and with 300 nodes, and the heap."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.benchmarks.jupyter.console import CELL, LARGE, SMALL
from tests.benchmarks.report import Result, sized, told
from tests.browser.cells import live, open_tab

if TYPE_CHECKING:
    from playwright.sync_api import CDPSession

    from tests.browser.lab import Lab
    from tests.browser.notebook import Notebook

GROUP = "The console in Chromium, 4 frames a second"
SECONDS = sized(20, quick=3)
WITH_HEAP = sized(True, quick=False)
HEAP_MINUTES = 5
FRAMES = 4.0
"""A second; that so many come is measured by the group `console`."""
HISTORY_SECONDS = 610
"""Until the ten minutes that a page keeps are full, a heap must grow."""

_TIMED = 'type("Timed", (Paced,), {"time": staticmethod(lambda _: __import__("time").time())})("numbers")'
"""The source of the measurement of frames, with event times, so that all charts have something to draw."""


def measure(rounds: int) -> list[Result]:
    """Measure both graphs, and the heap with the small one."""
    from tests.browser.lab import Lab, a_browser

    with (
        tempfile.TemporaryDirectory() as folder,
        a_browser() as browser,
        Lab(Path(folder), Path(folder), browser) as lab,
    ):
        return [*_watched(lab, "300 nodes", LARGE, 30.0), *_watched(lab, "8 nodes", SMALL, 20.0, heap=WITH_HEAP)]


def _watched(lab: Lab, name: str, graph: dict[str, object], most: float, *, heap: bool = False) -> list[Result]:
    """Measure one page. JupyterLab's own work, before it shows the console, is taken off."""
    book = lab.open([CELL.format(**graph | {"source": _TIMED}), "run"], height=2600)
    session = book.page.context.new_cdp_session(book.page)
    session.send("Performance.enable", {"timeDomain": "threadTicks"})  # other processes do not count
    book.run(0)
    alone = busy_ms(book, session)
    book.run(1)
    console, group, results = live(book, 1), f"{GROUP}, {name}", []
    for tab in ("Graph", "Nodes", "History"):
        told(f"browser: {name}, {tab}")
        open_tab(console, tab)
        spent = (busy_ms(book, session) - alone) / FRAMES
        results.append(Result(group, f"main thread a frame, tab {tab}", spent, "ms", most))
    if heap:
        told(f"browser: the heap over {HEAP_MINUTES} minutes")
        growth = _heap_growth(book, session)
        results.append(Result(group, f"heap growth over {HEAP_MINUTES} minutes", growth, "MB", 1.0))
    book.shut_down()
    return results


def busy_ms(book: Notebook, session: CDPSession) -> float:
    """Milliseconds a second that the main thread is busy."""
    book.page.wait_for_timeout(3000)
    before = _metrics(session)
    book.page.wait_for_timeout(SECONDS * 1000)
    after = _metrics(session)
    busy: float = (after["TaskDuration"] - before["TaskDuration"]) / (after["Timestamp"] - before["Timestamp"])
    return busy * 1000


def _heap_growth(book: Notebook, session: CDPSession) -> float:
    book.page.wait_for_timeout(HISTORY_SECONDS * 1000)
    before = _heap(session)
    book.page.wait_for_timeout(HEAP_MINUTES * 60_000)
    return (_heap(session) - before) / 2**20


def _heap(session: CDPSession) -> float:
    """Bytes that are still needed."""
    for _ in range(3):
        session.send("HeapProfiler.collectGarbage")
    used: float = _metrics(session)["JSHeapUsedSize"]
    return used


def _metrics(session: CDPSession) -> dict[str, Any]:
    return {metric["name"]: metric["value"] for metric in session.send("Performance.getMetrics")["metrics"]}
