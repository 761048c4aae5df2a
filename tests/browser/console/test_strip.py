"""The figures tell of the present and stay in their place, no text is cut off, names are links, and lines light up."""

import re

import pytest
from playwright.sync_api import expect

from streamweave_lab.status.document import EventStatus
from tests.browser.console.test_any_status import SAID, START, seen
from tests.browser.console.test_incidents import ORANGE
from tests.browser.console.test_signals import leaking
from tests.browser.console.test_small_screen import changed, windows
from tests.jupyter.incidents import incident

pytestmark = pytest.mark.browser

CLIPPED = """strip => {
    const clipped = [];
    const range = new Range();
    for (let width = 450; width <= 1400; width += 10) {
        document.body.style.width = `${width}px`;
        const texts = document.createTreeWalker(strip, NodeFilter.SHOW_TEXT);
        while (texts.nextNode()) {
            range.selectNode(texts.currentNode);
            const text = range.getBoundingClientRect();
            let box = texts.currentNode.parentElement;
            for (; text.width && strip.contains(box); box = box.parentElement) {
                const { left, right, bottom } = box.getBoundingClientRect();
                if (text.left < left - 1 || text.right > right + 1 || text.bottom > bottom + 3)
                    clipped.push(`${width} px: ${texts.currentNode.data}`);
            }
        }
    }
    return clipped;
}"""


def test_no_text_of_a_crowded_strip_is_cut_off_at_any_width(page):
    name = "revenue_per_minute_of_all_other_regions"
    slow = {"bottleneck_node": name, "bottleneck_why": "it needs more of the event loop's time than any other node"}
    full = {field: getattr(leaking(5), field) for field in ("incidents", "limits", "processes", "checkpoint")}
    status = seen(5, 987_654, name=name, graph=name, frontier_held_by=name, times=(START - 99, START), **slow, **full)
    page.open(changed(status, "count", errors=123_456, late=654_321, data_age=99))
    expect(page.find("[data-do=why-late]")).to_be_visible()
    assert page.find(".sw-strip [role=link]").all_inner_texts() == [name, name, "count", "count"]
    page.find("[data-do=more-incidents]").click()
    for part in (".sw-header", ".sw-tiles", ".sw-incidents"):
        assert page.find(part).evaluate(CLIPPED) == []


def test_an_input_without_a_total_shows_only_what_waits(page):
    page.open(seen())
    expect(page.find("[data-tile=Input]")).to_be_hidden()
    page.show(changed(seen(6), "ticks", backlog=7))
    assert page.text("[data-tile=Input]") == "7 wait outside"


def test_a_healthy_console_has_nothing_orange_and_no_line_says_none(page):
    page.open(seen())
    page.show(seen(6, 200))
    assert page.find(".sw-tile > .sw-label > :first-child").all_inner_texts() == [
        *("Throughput", "Latency, p99", "Frontier", "Memory", "Errors")
    ]
    for place in ("Throughput", "Backpressure", "Progress", "Latency", "State", "History", "Graph"):
        page.tab(place)
        assert page.find(f"{ORANGE}, [data-trouble]:visible").count() == 0, place
        assert not re.search(r"\bnone\b", page.find(":visible").evaluate_all(SAID), re.IGNORECASE), place


@pytest.mark.parametrize("width", [450, 960])
def test_a_bottleneck_that_comes_and_goes_moves_nothing(page, width):
    page.page.set_viewport_size({"width": width, "height": 900})
    page.open(seen(name="revenue_per_minute"))
    before = page.find(".sw-strip").bounding_box()
    page.show(seen(6, 200, name="revenue_per_minute", bottleneck_node="revenue_per_minute", bottleneck_why="why"))
    assert page.text("[data-tile=Bottleneck]") == "bottleneck: revenue_per_minute"
    assert page.find(".sw-strip").bounding_box() == before


def test_the_timeline_stays_under_the_pointer_while_it_is_dragged_to_a_moment_with_more_lines(page):
    page.open(seen(1))
    for second in range(2, 21):
        unready = {"ready": False, "reasons": ("count cannot reach its server",)} if second < 10 else {}
        page.show(seen(second, 100 * second, **unready))
    track, mouse = page.page.get_by_role("slider", name="Moment shown"), page.page.mouse
    box = track.bounding_box()
    mouse.move(box["x"] + 0.9 * box["width"], box["y"] + 10)
    mouse.down()
    mouse.move(box["x"] + 0.2 * box["width"], box["y"] + 10, steps=5)
    expect(page.find(".sw-pill")).to_have_text("Not ready")
    assert track.bounding_box()["y"] == box["y"]
    mouse.up()
    expect(page.find(".sw-reasons")).to_be_in_viewport(ratio=0.99)


def refusing(second, field):
    """`parse` refused 300 items in the first seconds, and `hourly` refuses two a second all along."""
    status = windows().model_copy(update={"state": "running", "uptime": second, "taken_at": START + second})
    return changed(changed(status, "parse", **{field: 100 * min(second, 3)}), "hourly", **{field: 2 * second})


@pytest.mark.parametrize(("field", "button"), [("errors", "why-refused"), ("late", "why-late")])
def test_why_opens_the_node_that_refuses_items_now(page, field, button):
    page.open(refusing(0, field))
    for second in range(1, 16):
        page.show(refusing(second, field))
    page.find(f"[data-do={button}]").click()
    expect(page.find(".sw-node[aria-pressed=true]")).to_have_attribute("data-name", "hourly")


def test_errors_are_a_rate_that_falls_to_zero_and_only_an_incident_colours_them(page):
    def said():
        return page.find("[data-tile=Errors] :is(.sw-big, .sw-unit, .sw-note)").all_inner_texts()

    page.open(seen(0, 0))
    for second in range(1, 5):
        page.show(seen(second, 100 * second, refused=20 * second))
    assert (said(), page.find(ORANGE).count()) == (["20", "a second", "80 in all"], 0)
    page.show(seen(5, 500, refused=100, incidents=(incident("refused items", "count", "count refuses items"),)))
    expect(page.find(".sw-tile[data-found]")).to_have_attribute("data-tile", "Errors")
    for second in range(6, 11):
        page.show(seen(second, 100 * second, refused=100))
    assert (said(), page.find(ORANGE).count()) == (["0", "a second", "100 in all"], 0)
    page.find("[data-do=why-refused]").click()
    expect(page.find(".sw-node[aria-pressed=true]")).to_have_attribute("data-name", "count")


def test_names_in_tables_lead_to_their_node_by_mouse_and_by_key(page):
    event = EventStatus(at=START, event="node.failed", level="warning", node="count", message="count lost ticks")
    page.open(seen(events=(event,)))
    page.tab("Backpressure").get_by_role("link", name="ticks").first.click()
    expect(page.find(".sw-drawer-head")).to_contain_text("ticks")
    row = page.tab("All events").locator("tbody tr")
    assert row.get_by_role("link").all_inner_texts() == ["count", "count"]
    row.press("ArrowRight")
    page.page.keyboard.press("Enter")
    page.tab("Graph")
    expect(page.find(".sw-node[aria-pressed=true]")).to_have_attribute("data-name", "count")


def test_a_long_chart_says_that_it_is_smoothed_and_its_lines_light_up(page):
    page.open(seen(0, 0))
    for second in (1, 100, 200):
        page.show(seen(second, 100 * second, queued=50 * second))
    chart = page.tab("History").locator(".sw-chart").first
    expect(chart).to_contain_text("smoothed over 10 s")
    picture = "canvas => canvas.toDataURL()"
    before = chart.locator("canvas").evaluate(picture)
    chart.get_by_text("all sources").hover()
    assert chart.locator("canvas").evaluate(picture) != before
    chart.locator(".u-over").hover()
    expect(chart.locator("[data-lit]")).to_contain_text("all sinks")
