"""The console in a real JupyterLab: what it shows while a run works, and what it sends."""

from __future__ import annotations

import re
import time
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from tests.browser.cells import (
    CONFIGURED,
    LAST_DRAWN,
    SLOW,
    STEADY,
    STILL,
    choose,
    items_in,
    live,
    open_tab,
    wait_for_more,
)
from tests.browser.pauses import pumping, until_quiet, watch_that_nothing_happens
from tests.browser.traffic import Traffic
from tests.waiting import wait_until

if TYPE_CHECKING:
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser


def test_all_panels_show_the_run_and_nothing_goes_wrong(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    headings = console.locator(".sw-tabrow [role=tab]:visible").evaluate_all("all => all.map(e => e.dataset.tab)")
    assert headings == ["Graph", "Nodes", "History", "Settings"]
    assert console.locator(".sw-node").count() == 3
    assert console.locator(".sw-edge").count() == 2
    assert open_tab(console, "Nodes").locator("tbody tr:visible").count() == 3
    wait_for_more(book, console, 50)
    assert open_tab(console, "Progress").locator(".sw-sentence").inner_text().startswith("Complete up to ")
    assert "run.started" in open_tab(console, "All events").inner_text()
    assert book.text(0) == "run of graph 'steady': 3 nodes, 2 edges"
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_two_cells_and_a_second_browser_show_the_same_run(lab: Lab) -> None:
    book = lab.open([STEADY, "sw.console(run)", "run.ask('pause').result"], height=2400)
    book.run(0)
    book.run(1)
    first, second = live(book, 0), live(book, 1)
    wait_for_more(book, second, items_in(first))
    book.save()
    other = lab.look(book)
    other.wait_for_restored_console()
    third = live(other)
    wait_for_more(other, third, items_in(first))
    book.run(2)
    for console in (first, second, third):
        console.get_by_text("paused · up").wait_for(timeout=120_000)
    wait_until(lambda: items_in(first) == items_in(second) == items_in(third), pause=pumping(book.page))
    assert book.problems == other.problems == []
    other.close()
    book.shut_down()


@pytest.mark.long
def test_a_reloaded_page_has_the_history_at_once(lab: Lab) -> None:
    book = lab.open([STEADY])
    book.run(0)
    console = live(book)
    wait_for_more(book, console, 500)  # five seconds of them
    before = items_in(console)
    book.save()
    book.reload()
    book.wait_for_restored_console()
    console = live(book)
    assert console.evaluate(LAST_DRAWN).count("L") >= 4
    assert items_in(console) >= before
    wait_for_more(book, console, before + 50)
    console.get_by_label("Moment shown").press("Home")
    console.locator(".sw-past").wait_for()
    assert items_in(console) < before
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_console_that_nobody_has_seen_yet_keeps_its_history(lab: Lab) -> None:
    kept = "while len(shown._feed.history) < 3:\n    await asyncio.sleep(0.1)"
    book = lab.open([STEADY + "shown = sw.console(run)\nshown", kept])
    hidden = book.page.add_style_tag(content=".sw-console { display: none }")
    book.run(0)
    book.run(1)
    hidden.evaluate("style => style.remove()")
    book.show(0)
    expect(live(book).locator(".sw-timeline .sw-stroke")).to_have_attribute("d", re.compile("L.*L"))
    book.shut_down()


def test_a_frame_is_one_small_message_and_none_goes_back(lab: Lab) -> None:
    traffic = Traffic()
    book = lab.open([STEADY], traffic=traffic)
    book.run(0)
    wait_for_more(book, live(book), 50)  # what the page was told when it began to look has come
    traffic.clear()
    began = time.monotonic()
    watch_that_nothing_happens(book.page, 4)  # but the frames
    seconds = time.monotonic() - began  # a busy machine keeps the page waiting longer
    assert seconds <= len(traffic.received) <= 4 * seconds + 4  # four a second, where the machine has time for them
    assert max(traffic.received) <= 2048
    assert traffic.sent == []
    book.shut_down()


@pytest.mark.long
def test_nothing_is_sent_while_it_cannot_be_seen(lab: Lab) -> None:
    traffic = Traffic()
    book = lab.open([STEADY], traffic=traffic)
    book.run(0)
    console = live(book)
    notebook = "window.jupyterapp.shell.currentWidget.content"
    book.page.evaluate(f"() => {notebook}.hide()")  # as when another tab is before it
    console.wait_for(state="hidden")
    until_quiet(book.page, traffic, 1, most=0)
    traffic.clear()
    watch_that_nothing_happens(book.page, 5)
    assert traffic.received == []
    book.page.evaluate(f"() => {notebook}.show()")
    before = items_in(console)
    wait_for_more(book, console, before + 150)  # what was missed has come
    assert console.evaluate(LAST_DRAWN).count("L") >= 3  # what went on meanwhile is drawn too
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_nothing_but_a_sign_of_life_is_sent_while_nothing_changes(lab: Lab) -> None:
    traffic = Traffic()
    book = lab.open([STILL], traffic=traffic)
    book.run(0)
    console = live(book)
    until_quiet(book.page, traffic, 2, most=1)
    traffic.clear()
    began = time.monotonic()
    watch_that_nothing_happens(book.page, 4.5)  # but the signs of life
    assert 1 <= len(traffic.received) <= (time.monotonic() - began) / 2 + 1
    assert not console.locator(".sw-notice").is_visible()  # silence is not mistaken for a busy kernel
    assert "running · up" in console.locator(".sw-facts").inner_text()
    book.shut_down()


def test_a_run_with_a_store_is_checkpointed_stepped_suspended_and_reported_by_its_buttons(lab: Lab) -> None:
    store = "from streamweave_lab.state.stores.sqlite import SqliteStore"
    book = lab.open(
        [f"{store}\n" + STEADY.replace("graph.start()", 'graph.start(store=SqliteStore("kept.db"))')],
        height=1500,
    )
    book.run(0)
    console = live(book)
    wait_for_more(book, console, 20)
    choose(console, "checkpoint")
    console.get_by_text("Checkpoint 2 was written in ").wait_for()
    console.get_by_text("· checkpoint 2").wait_for()
    console.locator("button[data-do='pause']").click()
    console.get_by_text("paused · up").wait_for()
    before = items_in(console)
    console.locator("button[data-do='step']").click()
    wait_for_more(book, console, before)
    assert items_in(console) - before == 1
    choose(console, "savepoint")
    console.get_by_label("Name", exact=True).fill("15")
    console.get_by_label("Name", exact=True).press("Enter")
    console.get_by_text("Not saved: '15' would be taken for the id of a checkpoint").wait_for()
    book.screenshot("console-savepoint", of=console)
    console.get_by_label("Name", exact=True).fill("before-1.5")
    console.locator("button[data-do='savepoint-now']").evaluate("button => { button.click(); button.click(); }")
    console.get_by_text("Savepoint before-1.5 is saved").wait_for()
    choose(console, "suspend")
    book.screenshot("console-suspend", of=console)
    console.locator("button[data-do='suspend-now']").click()
    console.get_by_text("Checkpoint 5 was written in ").wait_for()
    console.get_by_text("Suspended: checkpoint 5", exact=True).wait_for()
    with book.page.expect_download(timeout=120_000) as download:
        console.locator("button[data-do='report']").click()
    assert download.value.suggested_filename.endswith(".html")
    assert "run.started" in download.value.path().read_text()
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_the_question_whether_to_drain_goes_when_the_run_ends_by_other_means(lab: Lab) -> None:
    book = lab.open([STEADY, "await run.drain();"])
    book.run(0)
    console = live(book)
    console.locator("button[data-do='drain']").click()
    console.get_by_text("It cannot be resumed").wait_for()
    book.run(1)
    console.get_by_text("It cannot be resumed").wait_for(state="detached")
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_each_step_of_a_paused_replay_lets_in_an_item(lab: Lab) -> None:
    replay = "import streamweave_lab as sw\ndepartures = sw.connectors.NYCFlights('departures', speed=60)"
    graph = "run = sw.Graph('replay', departures >> sw.Count('count')).start()\nrun"
    book = lab.open([f"{replay}\n{graph}"])
    book.run(0)
    console = live(book)
    console.locator("button[data-do='pause']").click()
    console.get_by_text("paused · up").wait_for()
    for _ in range(3):
        before = items_in(console)
        console.locator("button[data-do='step']").click()
        wait_for_more(book, console, before)
        console.get_by_text("The step processed 1 item.").wait_for()
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_of_a_slow_map_the_console_names_that_node_and_no_other(lab: Lab) -> None:
    book = lab.open([SLOW])
    book.run(0)
    console = live(book)
    tile = console.locator("[data-tile=Bottleneck]")
    expect(tile).to_have_attribute("title", re.compile("more of the event loop's time"))
    assert tile.inner_text() == "bottleneck: m"
    open_tab(console, "Backpressure").get_by_text("m is the bottleneck").wait_for()
    open_tab(console, "Graph")
    console.locator(".sw-node[data-tone='busy-high']").wait_for()
    assert console.locator(".sw-node[data-tone='busy-high'] .sw-name").all_text_contents() == ["m"]
    assert console.locator(".sw-node[data-marked] .sw-name").all_text_contents() == ["m"]
    expect(console.locator(".sw-node").last).to_contain_text("% busy")  # items flow: it is not idle
    book.screenshot("console-slow", of=console)
    console.evaluate("element => { element.style.width = '700px'; }")
    edges = console.evaluate("""element => [element, [...element.querySelectorAll('.sw-tiles > *')].pop()].map(
        each => Math.round(each.getBoundingClientRect().right))""")
    assert abs(edges[0] - edges[1]) <= 14, "the tiles fill their last row"
    book.screenshot("console-slow-700", of=console)
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_paused_run_has_no_time_left_and_its_reload_waits_until_it_is_resumed(lab: Lab) -> None:
    book = lab.open([CONFIGURED])
    book.run(0)
    console = live(book)
    left = console.locator("[data-tile=Input]")
    expect(left).to_contain_text(" left")
    console.locator(".sw-queued", has_text=re.compile(r"^[1-8]$")).first.wait_for()  # items, not a rate
    console.locator("button[data-do='pause']").click()
    console.get_by_text("paused · up").wait_for()
    expect(left).not_to_contain_text(" left")
    console.locator("button[data-do='step']").click()
    console.get_by_text("The step processed ").wait_for()
    assert " left" not in left.inner_text()
    console.locator("button[data-do='reload']").click()
    console.get_by_text("The run is paused; resume it first.").wait_for()
    apply = console.locator("button[data-do='apply']")
    assert apply.is_disabled()
    book.screenshot("console-paused-reload", of=console)
    watch_that_nothing_happens(book.page, 4)  # to the estimate: paused time must not count
    console.locator("button[data-do='pause']").click()
    expect(left).to_contain_text(" left")
    minutes = left.inner_text().removesuffix("\u202fmin left").split()[-1]
    assert 3 <= int(minutes) < 30, "more where the machine is slow"
    assert book.problems == []
    book.shut_down()
