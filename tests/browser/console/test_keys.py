"""Keys pressed in the console work there, and never reach the notebook, where "d d" deletes the cell."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.console.test_console import STEADY, live
from tests.browser.pauses import watch_that_nothing_happens
from tests.examples import few_or_many

if TYPE_CHECKING:
    from tests.browser.lab import Lab
    from tests.browser.notebook import Notebook

pytestmark = pytest.mark.browser

SHORTCUTS = [
    *("d", "d", "a", "b", "x", "c", "v", "z", "0", "0", "i", "i", "m", "y", "r", "l", "Shift+m", "Shift+ArrowDown"),
    *("Escape", "ArrowUp", "ArrowDown", "ArrowLeft", "ArrowRight", "j", "k", "Control+a", "Control+Shift+ArrowUp"),
]
"""What a notebook takes in command mode; pressed one after the other."""
PRESSING = ["Enter", "Shift+Enter", "Control+Enter", "Alt+Enter", "Space"]
"""The same, but a button is pressed by them."""
PLACES = [
    *(".sw-node", ".sw-tile", ".sw-switch button", ".sw-nodes td", ".sw-nodes thead button"),
    *(".sw-opener", ".sw-nodes [type=search]"),
    *(".sw-timeline-track", "[data-tab='History']", ".sw-charts .sw-plot"),
]
"""Where a user clicks before the keys are pressed."""

_NOTEBOOK = """() => {
    const { widgets, activeCellIndex, mode } = window.jupyterapp.shell.currentWidget.content;
    const cells = widgets.map(({ model: m }) => [m.id, m.type, m.sharedModel.getSource(), m.executionCount]);
    return JSON.stringify([cells, activeCellIndex, mode, document.querySelectorAll(".jp-Dialog").length]);
}"""
_NOTE_THE_SAVE = """() => {
    globalThis.hasSaved = false;
    window.jupyterapp.commands.commandExecuted.connect((_, { id, result }) => {
        if (id === "docmanager:save") result.then(() => { globalThis.hasSaved = true; });
    });
}"""


def press(book: Notebook, keys: list[str]) -> None:
    """Press real keys, and find the notebook as it was."""
    before = book.page.evaluate(_NOTEBOOK)
    for key in keys:
        book.page.keyboard.press(key)
    watch_that_nothing_happens(book.page, 0.3)  # commands are carried out later
    assert book.page.evaluate(_NOTEBOOK) == before


def tab_of(place: str) -> str:
    """The keys that were pressed before may have opened another tab."""
    tab = "Nodes" if place.startswith((".sw-nodes", ".sw-opener")) else "History" if "charts" in place else "Graph"
    return f"[data-tab='{tab}']"


@few_or_many("places", 3, len(PLACES))
def test_no_key_pressed_in_the_console_reaches_the_notebook(lab: Lab, places: int) -> None:
    book = lab.open(["a = 1", STEADY, "b = 2"], height=1700)
    book.run(0)
    book.run(1)
    console = live(book, 1)
    for place in PLACES[:places]:
        console.locator(tab_of(place)).click()
        console.locator(place).first.click()
        press(book, [*SHORTCUTS, *PRESSING])
    for tag in ["select", "textarea"]:  # whichever part makes them
        console.evaluate("(console, tag) => console.appendChild(document.createElement(tag)).focus()", tag)
        press(book, [*SHORTCUTS, *PRESSING, "Escape"])
    for button in ["more", "pause", "drain"]:
        console.locator(f"button[data-do='{button}']").click()
        press(book, [key for key in SHORTCUTS if key != "Escape"])
    seconds = console.get_by_label("seconds")
    seconds.click()
    seconds.fill("")
    press(book, ["d", "d", "x", "0", "0", "1", "2", "Shift+Enter"])
    assert seconds.input_value() == "0012"
    console.locator("button[data-do='drain-now']").focus()
    press(book, ["Enter"])
    console.get_by_text("Drained", exact=True).first.wait_for()
    press(book, [*SHORTCUTS, *PRESSING])
    assert book.problems == []
    book.shut_down()


def test_the_keys_of_the_console_work(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    node = console.locator(".sw-node").first
    node.click()
    for key, pressed in [("Enter", "false"), ("Space", "true")]:
        book.page.keyboard.press(key)
        expect(node).to_have_attribute("aria-pressed", pressed)
    console.locator("button[data-do='pause']").focus()
    book.page.keyboard.press("Enter")
    console.get_by_text("paused · up").wait_for()
    book.page.keyboard.press("Shift+Tab")
    assert book.page.evaluate("() => document.activeElement.dataset.do") == "step"
    console.locator("button[data-do='drain']").focus()
    book.page.keyboard.press("Space")
    console.get_by_text("It cannot be resumed").wait_for()
    book.page.keyboard.press("Escape")
    console.get_by_text("It cannot be resumed").wait_for(state="detached")
    assert book.page.evaluate("() => document.activeElement.dataset.do") == "drain"
    menu = console.get_by_role("menu")
    for keys, focused, is_open in [
        (["Tab", "Enter"], "checkpoint", True),
        (["ArrowUp"], "report-so-far", True),
        (["s", "s", "Enter"], "suspend", True),  # it needs a store
        (["Escape"], "more", False),
        (["ArrowDown", "End", "ArrowDown"], "checkpoint", True),
        (["Shift+Tab"], "drain", False),
    ]:
        for key in keys:
            book.page.keyboard.press(key)
        assert (book.page.evaluate("() => document.activeElement.dataset.do"), menu.is_visible()) == (focused, is_open)
    book.shut_down()


@pytest.mark.long
def test_beside_the_console_the_notebook_has_its_keys(lab: Lab) -> None:
    book = lab.open([STEADY, "b = 2"])
    book.run(0)
    live(book).locator(".sw-tile").first.click()
    book.cell(1).locator(".jp-InputPrompt").click()
    book.page.keyboard.press("b")
    book.cell(2).wait_for()
    book.shut_down()


@pytest.mark.long
def test_the_key_for_saving_works_in_the_console_and_in_the_table_of_a_sink(lab: Lab) -> None:
    table = (
        "import streamweave_lab as sw\nsw.Graph('few', sw.Replay('n', range(5)) >> sw.Collect('all')).start()['all']"
    )
    book = lab.open([STEADY, table], height=1700)
    book.run(0)
    book.run(1)
    for place in [live(book).locator(".sw-tabs [type=search]"), book.cell(1).locator("thead button")]:
        place.first.click()
        book.page.evaluate(_NOTE_THE_SAVE)
        with book.page.expect_response(lambda answer: answer.request.method == "PUT" and "/contents/" in answer.url):
            book.page.keyboard.press("ControlOrMeta+s")
        expect(place.first).to_be_focused()
        book.page.wait_for_function("() => globalThis.hasSaved")  # JupyterLab ignores the key while it is still saving
    book.shut_down()
