"""The console draws any Status: odd event times, a clock that is set, many reasons, long texts, single items."""

from __future__ import annotations

import re
from math import inf
from typing import Any

import pytest
from playwright.sync_api import expect

from streamweave_lab import Status
from streamweave_lab.status.document import CheckpointStatus, EdgeStatus, EventStatus, NodeStatus
from tests.browser.bare import BarePage

pytestmark = pytest.mark.browser

START = 1_700_000_000.0

SAID = """all => all.flatMap(
    e => [e.getAttribute("title"), e.getAttribute("aria-label"), e.children.length ? "" : e.textContent]).join("\\n")"""
"""All that elements say, tips included."""
TOO_WIDE = """all => all
    .filter(e => e.getBoundingClientRect().right > innerWidth + 1 && !e.closest(".sw-scroll, .sw-paper"))
    .filter(e => getComputedStyle(e.parentElement).textOverflow !== "ellipsis")
    .map(e => e.className)"""


def seen(
    uptime: float = 5.0, items: int = 100, *, times: tuple[float | None, float | None] = (None, None), **more: Any
) -> Status:
    """A run of a source and a sink that has been up so long. `times`: its frontier and its newest event time."""
    frontier, newest = times
    name, queued, refused = more.pop("name", "ticks"), more.pop("queued", 0), more.pop("refused", 0)
    nodes = (
        NodeStatus(
            name=name,
            kind="Replay",
            role="source",
            state="busy",
            items_in={},
            items_out={"out": items},
            newest=newest,
            frontier=newest,
        ),
        NodeStatus(
            name="count",
            kind="Count",
            role="sink",
            state="idle",
            items_in={"in": items - queued},
            items_out={},
            frontier=frontier,
            errors=refused,
        ),
    )
    edge = EdgeStatus(
        source=f"{name}.out",
        target="count.in",
        queued=queued,
        capacity=64,
        peak=queued,
        sent=items,
        received=items - queued,
    )
    given = {
        "graph": "any", "state": "running", "ready": True, "reasons": (), "host": "loop", "started_at": START,
        "taken_at": START + uptime, "uptime": uptime, "frontier": frontier,
    }  # fmt: skip
    return Status(**{**given, **more}, nodes=nodes, edges=(edge,))


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("newest", "shown"),
    [
        (1_700_000_000.0, "2023-11-14 22:13:20"),
        (1.7e12, "1.700e12 s"),  # milliseconds
        (1.7e15, "1.700e15 s"),
        (1.7e18, "1.700e18 s"),  # pandas' Timestamp.value
        (1e300, "1.000e300 s"),
        (-5.5, "-5.5 s"),
        (-1.7e12, "-1.700e12 s"),
        (0.0, "0 s"),
        (253_402_300_799.0, "9999-12-31 23:59:59"),
        (253_402_300_800.0, "2.534e11 s"),
        (inf, "the end"),
    ],
)
def test_all_is_drawn_whatever_the_event_times_are(page: BarePage, newest: float, shown: str) -> None:
    page.open(seen(times=(newest, newest)))
    page.show(seen(6.0, 150, times=(newest, newest)))
    day, time = (page.text(f"[data-tile=Frontier] {part}") for part in (".sw-unit", ".sw-big"))
    assert f"{day} {time}".strip() == shown
    assert page.text(".sw-tile .sw-note") == "150 items in", "the other tiles are drawn too"
    page.tab("Progress")
    assert page.text(".sw-nodes .sw-sentence").startswith(f"Complete up to {shown}")
    assert page.problems == []


def test_a_frontier_far_behind_is_told_in_years(page: BarePage) -> None:
    page.open(seen(times=(0.0, 1.7e12)))
    assert "53,870 years behind" in page.text(".sw-tiles")
    assert page.problems == []


def test_numbers_stay_live_when_the_wall_clock_is_set_back(page: BarePage) -> None:
    page.open(seen(5.0, 100))
    for second in range(1, 5):
        page.show(seen(5.0 + second, 100 + 50 * second, taken_at=START - 3600 + second))
    assert page.text(".sw-tile .sw-note") == "300 items in"
    assert page.text(".sw-tile .sw-big") == "50"
    assert re.match(r"running · up 9(\.\d)? s", page.text(".sw-facts"))


def test_a_clock_that_jumps_ahead_changes_no_rate(page: BarePage) -> None:
    page.open(seen(5.0, 100))
    for second in range(1, 5):
        page.show(seen(5.0 + second, 100 + 50 * second, taken_at=START + 86_400 + second))
    assert page.text(".sw-tile .sw-big") == "50"


def test_after_a_pause_the_time_left_is_right_though_the_clock_was_set_back(page: BarePage) -> None:
    def run(uptime: float, items: int, **more: Any) -> Status:
        status = seen(uptime, items, taken_at=START - 7200 + uptime, **more)
        source = status.nodes[0].model_copy(update={"total": 1000})
        return status.model_copy(update={"nodes": (source, status.nodes[1])})

    page.open(run(1.0, 0))
    for second in range(2, 60):
        page.show(run(float(second), 10, state="paused", ready=False, reasons=("paused",)))
    resumed = EventStatus(at=START - 7200 + 60, event="run.resumed", level="info", message="flowing again")
    for second in range(10):
        page.show(run(60.0 + second, 10 + 10 * second, events=(resumed,)))
    assert page.text("[data-tile=Input]").endswith(("90 s left", "2 min left"))


def test_the_input_states_its_size_and_leaves_the_count_of_read_items_to_the_throughput(page: BarePage) -> None:
    status = seen(5.0, 250)
    source = status.nodes[0].model_copy(update={"total": 1000})
    page.open(status.model_copy(update={"nodes": (source, status.nodes[1])}))
    assert "250 items in" in page.text("[data-tile=Throughput]")
    assert page.text("[data-tile=Input]").startswith("25 % of 1,000")


def test_a_process_that_is_started_again_is_shown_from_its_start(page: BarePage) -> None:
    page.open(seen(5000.0, 9000))
    page.show(seen(1.0, 10, started_at=START + 6000, taken_at=START + 6001))
    page.show(seen(2.0, 30, started_at=START + 6000, taken_at=START + 6002))
    assert page.text(".sw-tile .sw-note") == "30 items in"
    assert page.text(".sw-tile .sw-big") == "20"
    assert re.match(r"running · up 2(\.\d)? s", page.text(".sw-facts"))


@pytest.mark.parametrize(
    ("state", "reasons"),
    [
        ("starting", ("starting: the run it replaces has not ended",)),
        ("running", ("running edges are full", "nothing can move: ticks.out -> count.in wait for each other")),
        ("paused", ("paused", "ticks falls behind", "paused for long")),
        ("draining", ("draining: waits for count",)),
    ],
)
def test_every_reason_is_shown(page: BarePage, state: str, reasons: tuple[str, ...]) -> None:
    page.open(seen(state=state, ready=False, reasons=reasons))
    shown = page.text(".sw-header").lower()
    for reason in reasons:
        assert reason in shown
    assert "not ready" in shown


def test_a_reason_keeps_the_name_of_a_node_as_it_is(page: BarePage) -> None:
    page.open(seen(state="paused", ready=False, reasons=("paused", "ticks falls behind"), causes=("state", "pause")))
    assert page.text(".sw-reasons") == "ticks falls behind"


def test_one_item_is_not_told_as_many(page: BarePage) -> None:
    page.open(seen(items=1, queued=1, refused=1))
    page.show(seen(6.0, 1, queued=1, refused=1))
    said = page.find("*").evaluate_all(SAID)
    assert "1 item" in said
    assert not [
        line for line in said.splitlines() if line.startswith("1 items") or " 1 items" in line or "1 errors" in line
    ]


def test_long_names_and_errors_leave_the_console_in_its_width(page: BarePage) -> None:
    name, error = "a_node_with_a_very_long_name." * 8 + "end", "ValueError('" + "x" * 5000 + "')"
    failed = EventStatus(at=START, event="node.item_refused", level="warning", message=f"{name}: {error}", node=name)
    status = seen(
        name=name,
        graph="g" * 300,
        events=(failed,),
        state="paused",
        ready=False,
        reasons=("paused", f"{name} falls behind", error),
    )
    for width in (480, 900, 1600):
        page.page.set_viewport_size({"width": width, "height": 1400})
        page.open(status)
        page.tab("All events").locator("tbody th").click()
        assert page.text(".sw-events .sw-message").endswith(error), "a click shows all of it"
        assert page.text("h2") == status.graph
        assert page.find("*").evaluate_all(TOO_WIDE) == [], width
        page.screenshot(f"long-{width}")
    page.page.set_viewport_size({"width": 1200, "height": 1400})
    assert page.problems == []


def test_refused_items_are_counted_in_the_events_as_in_the_tables(page: BarePage) -> None:
    refused = EventStatus(
        at=START,
        event="node.item_refused",
        level="warning",
        message="count: ValueError('no')",
        node="count",
        error="ValueError('no')",
    )
    page.open(seen(refused=1, events=(refused,)))
    cells = page.tab("All events").locator("tbody td")
    assert cells.all_inner_texts()[-2] == "1"
    page.show(seen(6.0, refused=30, events=(refused,)))
    assert cells.all_inner_texts()[-3:] == ["count", "30", "ValueError('no')"]


def test_why_a_checkpoint_failed_is_shown(page: BarePage) -> None:
    kept = CheckpointStatus(
        every=30.0,
        committed=1,
        failed=1,
        last_id=1,
        last_at=START,
        problem="no space left on device",
        resumed_from=None,
    )
    page.open(seen(checkpoint=kept))
    assert page.text(".sw-incident p").startswith("The last checkpoint was not written: no space left on device.")


def test_a_run_that_cannot_be_read_is_not_shown_as_live(page: BarePage) -> None:
    page.open(seen())
    page.tell({"unreadable": "OSError('the queue is away')"})
    assert page.text(".sw-notice").startswith("The run cannot be read: OSError('the queue is away').")
    assert page.text(".sw-pill") == "No news"
    page.show(seen(6.0, 150))
    assert page.text(".sw-pill") == "Ready"


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("newest", [START, 1.7e12, 1.7e18, -1.7e12, 1e300, inf])
def test_charts_are_drawn_whatever_the_event_times_are(page: BarePage, newest: float) -> None:
    page.open(seen(times=(newest, newest)))
    for second in range(1, 4):
        page.show(seen(5.0 + second, 100 + 50 * second, times=(newest, newest)))
    page.tab("History")
    for second in range(4, 7):
        page.show(seen(5.0 + second, 100 + 50 * second, times=(newest, newest)))
    assert drawn(page, "Event time") == 7
    assert page.problems == []


def test_a_chart_goes_on_when_a_date_is_followed_by_nanoseconds(page: BarePage) -> None:
    page.open(seen(times=(START, START)))
    page.show(seen(6.0, 150, times=(START, START)))
    page.tab("History")
    for second in range(2, 6):
        page.show(seen(5.0 + second, 100 + 50 * second, times=(START * 1e9, START * 1e9)))
    assert drawn(page, "Event time") == 6
    assert page.problems == []


def test_a_chart_never_runs_backwards_when_the_wall_clock_is_set_back(page: BarePage) -> None:
    page.open(seen(5.0))
    page.show(seen(6.0, 150))
    page.tab("History")
    for second in range(2, 6):
        page.show(seen(5.0 + second, 100 + 50 * second, taken_at=START - 3600 + second))
    span = page.find(".sw-plot").first.get_attribute("aria-label") or ""
    (minute, first), (same_minute, last) = re.findall(r"(\d\d:\d\d):(\d\d)", span)
    assert (minute, first, last) == (same_minute, "26", "30")


def drawn(page: BarePage, name: str) -> int:
    """How many points that chart has."""
    return int(page.find(f".sw-plot[aria-label^='{name}']").get_attribute("data-points") or 0)


def test_items_that_come_in_bursts_show_their_mean_rate_also_between_the_bursts(page: BarePage) -> None:
    page.open(seen(1.0, 0))
    tile = page.find(".sw-tile").filter(has_text="Throughput")
    for second in range(2, 16):  # 1,000 items every fourth second, which are finished within two
        bursts, since = divmod(second + 2, 4)
        page.show(seen(float(second), 1000 * bursts, queued=5 if since < 2 else 0))
        if bursts > 1:
            expect(tile.locator(".sw-big")).to_have_text("250", timeout=60_000)
