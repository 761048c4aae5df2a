"""The console in a real JupyterLab: themes, drawings, choices and charts."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.cells import REFUSING, STEADY, live, number_of, open_tab, wait_for_more
from tests.browser.pauses import watch_that_nothing_happens

if TYPE_CHECKING:
    from playwright.sync_api import Locator

    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser


@pytest.mark.long
def test_words_can_be_read_in_every_theme(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    open_tab(console, "Nodes")
    for theme in ("dark", "contrast", "light"):
        book.theme(theme)
        book.screenshot(f"console-{theme}", of=console)
        for part in [".sw-facts", ".sw-big", ".sw-tile .sw-note", "thead th", "tbody th", "[role=tab]", ".sw-button"]:
            assert contrast(console.locator(part).first) >= 4.5, (theme, part)
    book.shut_down()


def contrast(element: Locator) -> float:
    """The contrast of an element's text with what is painted behind it, after WCAG 2."""
    ratio: float = element.evaluate(
        """element => {
            const rgb = (named, over) => {
                const paper = new OffscreenCanvas(1, 1).getContext("2d");
                for (const colour of [over, named]) { paper.fillStyle = colour; paper.fillRect(0, 0, 1, 1); }
                return [...paper.getImageData(0, 0, 1, 1).data].slice(0, 3);
            };
            const layers = [];
            for (let e = element; e; e = e.parentElement) layers.unshift(getComputedStyle(e).backgroundColor);
            const ground = layers.reduce((under, layer) => `rgb(${rgb(layer, under)})`, "white");
            const light = colour => {
                const part = c => (c /= 255) <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4;
                const [r, g, b] = colour.map(part);
                return 0.2126 * r + 0.7152 * g + 0.0722 * b;
            };
            const ink = light(rgb(getComputedStyle(element).color, ground));
            const paper = light(rgb(ground, ground));
            return (Math.max(ink, paper) + 0.05) / (Math.min(ink, paper) + 0.05);
        }"""
    )
    return ratio


@pytest.mark.long
def test_a_node_is_chosen_by_key_and_found_in_the_tables(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    node = console.locator(".sw-node").nth(1)
    node.focus()
    node.press("Enter")
    console.locator(".sw-node[aria-pressed='true']").wait_for()
    for mode in ("Throughput", "Progress", "Backpressure"):
        expect(open_tab(console, mode).locator("tr[aria-current] th")).to_have_text(["double Map"])
    open_tab(console, "Graph")
    node.press("Enter")
    console.locator(".sw-node[aria-pressed='true']").wait_for(state="detached")
    book.shut_down()


@pytest.mark.long
def test_a_laptop_shows_state_graph_and_busiest_edge_at_once_beside_the_file_browser(lab: Lab) -> None:
    flights = "from streamweave_lab.examples.flights import *\nrun = flights_graph().start(FlightsConfig())\nrun"
    book = lab.open([flights])
    book.page.set_viewport_size({"width": 1280, "height": 720})
    book.page.evaluate("() => window.jupyterapp.shell.expandLeft()")
    book.run(0)
    console = live(book)
    console.locator(".sw-tile", has_text="Frontier").get_by_text("behind").wait_for(timeout=120_000)
    console.locator(".sw-strip").evaluate("element => element.closest('.jp-Cell').scrollIntoView()")
    book.screenshot("console-laptop")
    for part in console.locator(".sw-pill, .sw-tile, .sw-legend, .sw-node").all():
        expect(part).to_be_in_viewport(ratio=0.97)  # the legend may lose half a pixel to rounding
    console.locator(".sw-legend", has_text="Busiest edge: ").wait_for()
    for table in console.locator(".sw-scroll:visible").all():
        assert table.evaluate("element => element.scrollWidth <= element.clientWidth")
    book.shut_down()


def test_drain_asks_first_and_escape_calls_it_off(lab: Lab) -> None:
    book = lab.open([STEADY, "print(run.status().state)"])
    book.run(0)
    console = live(book)
    console.locator("button[data-do='drain']").click()
    console.get_by_text("It cannot be resumed").wait_for()
    console.get_by_text("what is left is dropped and counted").wait_for()
    book.page.keyboard.press("Escape")
    console.get_by_text("It cannot be resumed").wait_for(state="detached")
    book.run(1)
    assert book.text(1) == "running"
    book.shut_down()


def test_what_items_and_errors_say_is_never_markup(lab: Lab) -> None:
    hostile = STEADY.replace("lambda n: 2 * n", "spoil").replace(
        "ticks =", "def spoil(n):\n    raise ValueError('<img src=x onerror=boom()>')\n\nticks ="
    )
    hostile = hostile.replace(
        'ticks >> sw.Map("double", spoil) >>', '(d := sw.Map("double", spoil)).error >> sw.Count("bad"), ticks >> d >>'
    )
    book = lab.open([hostile])
    book.run(0)
    console = live(book)
    events = open_tab(console, "All events")
    events.get_by_text("ValueError('<img src=x onerror=boom()>')", exact=True).click(timeout=120_000)
    events.locator(".sw-message").wait_for()
    assert console.locator("img").count() == 0
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_refused_items_are_all_counted_in_the_events_and_push_out_no_other(lab: Lab) -> None:
    book = lab.open([REFUSING, "print(run.status().node('parse').errors)"])
    book.run(0)
    book.run(1)
    events = open_tab(book.cell(0), "All events")
    times = events.locator("tr", has_text="node.item_refused").locator(".sw-number")
    assert number_of(times.inner_text()) == int(book.text(1)) > 100
    assert events.get_by_text("run.started").is_visible()
    book.shut_down()


def test_a_kernel_that_is_gone_is_told_of(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    book.restart_kernel()
    console.get_by_text("The kernel is gone").wait_for(timeout=120_000)
    assert not console.locator("button[data-do='drain']").is_visible()
    book.shut_down()


@pytest.mark.long
def test_the_heap_stays_flat(lab: Lab) -> None:
    book = lab.open([STEADY], fresh=True)
    book.run(0)
    console = live(book)
    session = book.page.context.new_cdp_session(book.page)

    def heap() -> float:
        session.send("HeapProfiler.collectGarbage")
        used: float = session.send("Runtime.getHeapUsage")["usedSize"]
        return used / 1e6

    wait_for_more(book, console, 1000)  # the first frames fill caches
    before = heap()
    watch_that_nothing_happens(book.page, 20)
    assert heap() - before < 1.0  # MB; a minute of frames is a quarter of that
    book.shut_down()
