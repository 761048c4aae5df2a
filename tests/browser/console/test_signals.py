"""The console shows how slow, how old and how full a run is."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from streamweave_lab.jupyter.panels.questions import QuestionService
from streamweave_lab.status.document import CheckpointStatus
from streamweave_lab.status.signals.figures import CheckpointRecord, Limit, ProcessStatus
from streamweave_lab.testing.loop import run_virtual
from tests.browser.axe import findings
from tests.browser.cells import go_back_to
from tests.browser.console.test_any_status import START, drawn, seen
from tests.browser.console.test_small_screen import changed
from tests.jupyter.incidents import incident

pytestmark = pytest.mark.browser


def ended(graph):
    """It runs in another thread, because playwright has an event loop in this one."""

    async def main():
        run = graph.start()
        await run.done()
        return run

    with ThreadPoolExecutor(1) as pool:
        return pool.submit(run_virtual, main()).result()


def seconds_in(text):
    return [float(number) / (1000 if milli else 1) for number, milli in re.findall(r"([\d.]+)\s(m?)s\b", text)]


def test_the_median_and_the_tail_of_planted_calls_are_shown_within_a_quarter_and_traced_to_their_node(page):
    async def call(n):
        await asyncio.sleep(2.0 if n % 30 == 7 else 0.147)
        return n

    run = ended(sw.Graph("g", sw.Replay("rows", range(100), every=0.4) >> sw.Call("api", call) >> sw.Count("out")))
    page.open(run.status())
    assert seconds_in(page.text("[data-tile^=Latency]")) == pytest.approx([2.0, 0.147], rel=0.25)
    page.tab("Latency")
    assert seconds_in(page.text("tr", has_text="api")) == pytest.approx([0.147, 2.0], rel=0.25)
    page.find("[data-do=why-latency]").click()
    page.find(".sw-latency").wait_for()
    QuestionService(run, None, page.tell).handle(page.page.evaluate("asked"))
    expect(page.find(".sw-latency")).to_contain_text("of the time is spent in api")
    assert page.find(".sw-latency tbody th").all_inner_texts() == ["api", "rows", "out"]


def leaking(second):
    used = 100_000_000 * second
    found = (incident("growing state", "count", "count grows"), incident("old data", "count", "it is old"))
    saved = (CheckpointRecord(START + second, 0.25, "committed", second, used // 4, "count", used // 5),)
    kept = CheckpointStatus(
        every=1,
        committed=second,
        failed=0,
        last_id=second,
        last_at=None,
        problem=None,
        resumed_from=None,
        history=saved,
    )
    status = seen(
        second,
        100 * second,
        processes=(ProcessStatus("here:1", used, 0.0),),
        limits=(Limit("memory", used, 2 * 10**9, "byte", seconds_left=6 * 3600),),
        incidents=found if second > 3 else (),
        checkpoint=kept,
        times=(START - 3600 * second, START),
    )
    return changed(status, "count", state_keys=second, state_bytes=used // 2, state_growth=1e8, data_age=3600 * second)


def test_incidents_mark_their_node_and_lead_to_its_state_and_the_timeline_shows_the_time_before_them(page):
    page.open(leaking(1))
    for second in range(2, 6):
        page.show(leaking(second))
    assert page.text(".sw-pill") == "Ready, 2 incidents"
    assert page.text("[data-tile=Memory][data-found]").strip() == "Memory\n500\nMB of 2 GB\nfull in about 6 h"
    assert page.text("[data-tile=Frontier][data-found] .sw-note").startswith("5 h old")
    expect(page.find(".sw-node[data-trouble] .sw-kind")).to_have_text("250 MB, grows")
    cells = page.tab("State").locator("tr:has(td[data-trouble]) td")
    expect(cells).to_contain_text(["250 MB", "5 keys", "↗ 100 MB/h"])
    go_back_to(page.find(".sw-strip"), START + 3)
    assert page.tab("Checkpoints").locator("tbody td:nth-child(2)").all_inner_texts() == ["3", "2", "1"]
    assert (page.text(".sw-pill"), page.text("[data-tile=Memory] .sw-big")) == ("Ready", "300")
    page.tab("History").locator("[aria-label^=Memory][data-points]").wait_for()
    assert drawn(page, "Event time") == 3
    assert drawn(page, "Memory") == drawn(page, "Data age") == 4, "they keep the span of the timeline"
    page.find("[data-do=live]").click()
    page.find("button", has_text="Show its state").click()
    expect(page.find(".sw-drawer [aria-selected=true]")).to_have_text("State")
    assert findings(page.page, ".sw-strip") == []


def test_a_slow_feed_has_a_rate_between_its_items(page):
    page.open(seen(0, 1))
    for second in range(1, 11):
        page.show(seen(second, 1 + second // 4))
    assert re.fullmatch(r"Throughput\n15\nitems/min\n3 items in\nlast item \d+ s ago", page.text(".sw-tile"))
    assert page.find(".sw-speed").all_text_contents() == ["15/min", "15/min"]


def test_the_card_of_a_join_has_its_matches_and_counts_only_what_leaves_by_an_edge(page):
    paid = sw.IntervalJoin("paid", on="id", within=(0, 1))
    left, right = (sw.Replay(f"from{k}", [{"id": n} for n in range(k, k + 20)], time="id") for k in (0, 15))
    page.open(ended(sw.Graph("g", left >> paid.left, right >> paid.right, paid >> sw.Count("out"))).status())
    assert page.find("[data-name=paid] :is(.sw-kind, .sw-speed)").all_text_contents() == ["25\u202f% match", "5"]
