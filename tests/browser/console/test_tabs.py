"""The tabs, the timeline and the colours of the console, in a page without Jupyter."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from streamweave_lab.status.document import EventStatus
from tests.browser.bare import BarePage
from tests.browser.cells import go_back_to
from tests.browser.console.test_any_status import START, seen
from tests.jupyter.runs import finished

pytestmark = pytest.mark.browser

TROUBLE = ":is(.sw-strip, .sw-tabs) :is([data-trouble], .sw-badge:not(:empty))"


def test_a_long_table_is_sorted_filtered_and_walked_by_key_with_few_rows_in_the_page(page: BarePage) -> None:
    paths = [sw.Replay(f"source-{n}", range(n)) >> sw.Count(f"sink-{n}") for n in range(50)]
    page.open(sw.Graph("wide", *paths).run_to_end().status())
    ports = page.tab("Nodes")
    rows = ports.locator("tbody tr")
    assert rows.count() == 16
    ports.get_by_role("button", name="Items in all", exact=True).click()
    expect(rows.first).to_contain_text("source-49")
    rows.first.press("End")
    page.page.keyboard.press("Enter")
    expect(ports.locator("tr[aria-current] th")).to_have_text("sink-0 Count")
    expect(rows.last).to_be_in_viewport()
    page.tab("History")
    page.tab("Nodes").evaluate("panel => panel.scrollIntoView()")
    expect(rows.nth(8)).to_be_in_viewport()
    ports.get_by_label("Filter Nodes").fill("SINK 17")
    assert rows.locator("th").all_inner_texts() == ["sink-17 Count"]


def test_arrow_keys_open_the_tabs_and_only_the_open_one_is_updated(page: BarePage) -> None:
    page.open(seen(5.0, 100))
    ports = page.tab("Nodes")
    page.page.keyboard.press("ArrowRight")
    expect(page.find(".sw-charts")).to_be_visible()
    page.show(seen(6.0, 777))
    assert "777" not in (ports.text_content() or "")
    page.page.keyboard.press("Home")
    expect(page.find("section[aria-label=Graph]")).to_be_visible()
    page.page.keyboard.press("ArrowRight")
    expect(ports).to_contain_text("777")


@pytest.mark.parametrize("reloaded", [False, True])
def test_the_timeline_shows_rates_state_events_and_charts_as_they_were(page: BarePage, reloaded: bool) -> None:
    started = EventStatus(at=START, event="run.started", level="info", message="started")
    events = (EventStatus(at=START + 6, event="run.paused", level="info", message="paused"), started)
    page.open(seen(1.0, 10, events=(started,)))
    for second in range(1, 6):
        page.show(seen(second, 10 * second**2, events=(started,)))
    paused = seen(6.0, 250, state="paused", ready=False, events=events)
    page.show(paused)
    if reloaded:
        page.reload(paused)
    go_back_to(page.find(".sw-strip"), START + 3)
    page.show(seen(7.0, 251, state="paused", ready=False, events=events))
    assert [page.text(part) for part in (".sw-pill", ".sw-big", ".sw-tile .sw-note")] == ["Ready", "50", "90 items in"]
    assert page.text("[data-do='pause']") == "Resume", "buttons act on the present"
    charts = page.tab("History")
    charts.get_by_label("Nodes to draw").fill("tick")
    expect(charts.locator(".sw-plot").last).to_have_attribute("data-points", "2")
    expect(charts.locator(".sw-plot").first).to_have_attribute("data-points", "6")  # it keeps the span of the timeline
    rows = page.tab("All events").locator("tbody tr")
    expect(rows).to_contain_text(["run.started"])
    assert rows.count() == 1
    page.find("[data-do='live']").click()
    expect(rows).to_have_count(2)
    assert page.text(".sw-tile .sw-note") == "251 items in"


def test_a_zoomed_chart_stays_until_it_is_told_to_follow(page: BarePage) -> None:
    page.open(seen(1.0))
    for second in range(2, 30, 9):
        page.show(seen(second, 100 * second))
    charts = page.tab("History").locator(".sw-charts > div").last
    charts.get_by_label("Nodes to draw").fill("tick")
    expect(charts.locator(".sw-key:visible")).to_have_text(["ticks100"])
    plot, follow = charts.locator(".u-over"), charts.get_by_role("button", name="Follow")
    plot.drag_to(plot, source_position={"x": 200, "y": 50}, target_position={"x": 500, "y": 50})
    picture = "canvas => canvas.toDataURL()"
    before = charts.locator("canvas").evaluate(picture)
    page.show(seen(30.0, 3000))
    assert charts.locator("canvas").evaluate(picture) == before
    follow.click()
    expect(follow).to_be_hidden()
    assert charts.locator("canvas").evaluate(picture) != before


def test_refused_items_are_trouble_only_if_no_edge_takes_them(page: BarePage) -> None:
    page.open(finished().status())
    assert "10 in all" in page.tab("Nodes").inner_text()
    assert "10\nin all" in page.text("[data-tile=Errors]")
    assert page.find(TROUBLE).count() == 0
    page.open(seen(refused=3))
    page.tab("Nodes")
    assert page.find(TROUBLE).all_inner_texts() == ["3 in all"]


def test_why_opens_the_node_that_refuses_most(page: BarePage) -> None:
    page.open(finished().status())
    page.find("[data-do='why-refused']").click()
    expect(page.find(".sw-node[aria-pressed='true']")).to_have_attribute("data-name", "check")


def test_the_capacity_of_an_edge_may_change(page: BarePage) -> None:
    page.open(seen(queued=32, host="cluster"))
    cells = page.tab("Backpressure").locator("tbody tr").last.locator("td")
    assert cells.all_inner_texts()[2:4] == ["32", "64"]
    later = seen(6.0, queued=32, host="cluster")
    page.show(later.model_copy(update={"edges": (later.edges[0].model_copy(update={"capacity": 128}),)}))
    assert cells.all_inner_texts()[2:4] == ["32", "128"]
