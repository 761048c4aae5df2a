"""The panel of shards, in a page without Jupyter: shown only on a cluster, troubles stand out, a node by shard."""

from __future__ import annotations

from typing import Any

import pytest

from streamweave_lab import Status
from streamweave_lab.status.document import HeavyKey, HotShard
from tests.browser.bare import BarePage
from tests.browser.cells import open_drawer_tab
from tests.status.example import CONFIG, EDGES, NODES, on_cluster, with_parts

pytestmark = pytest.mark.browser

START = 1_700_000_000.0
PANEL = "section[aria-label='Shards']"
DARK = """() => {
    const colours = {
        "ui-font-color1": "#e4e6ea", "ui-font-color2": "#a5abb5", "layout-color1": "#16181d", "brand-color1": "#64b5f6",
        "error-color1": "#ef5350", "warn-color1": "#ffb74d", "success-color1": "#81c784",
    };
    const { style } = document.documentElement;
    for (const [name, colour] of Object.entries(colours)) style.setProperty(`--jp-${name}`, colour);
    document.body.style.background = colours["layout-color1"];
}"""


def seen(uptime: float = 200.0, **more: Any) -> Status:
    given: dict[str, Any] = {
        "graph": "flights", "state": "running", "ready": True, "reasons": (), "host": "cluster", "started_at": START,
        "taken_at": START + uptime, "uptime": uptime, "frontier": 1800.0, "config": CONFIG,
    }  # fmt: skip
    return Status(**{**given, **more}, nodes=NODES, edges=EDGES)


def cells(page: BarePage, shard: int) -> list[str]:
    """The row of a shard."""
    row = page.tab("Shards").locator("tbody tr").nth(shard).locator("th, td")
    return [text.replace("\u202f", " ") for text in row.all_inner_texts()]


def test_a_run_without_shards_has_no_panel_until_they_come(page: BarePage) -> None:
    page.open(seen())
    assert not page.find("[data-tab='Shards']").is_visible()
    page.show(seen(201.0, **on_cluster("running", "running")))
    assert page.tab("Shards").is_visible()
    assert page.text(f"{PANEL} .sw-sentence") == "2 shards on 2 workers: 2 running."
    assert page.problems == []


def test_each_shard_says_where_it_runs_how_it_is_and_how_far(page: BarePage) -> None:
    page.open(seen(**on_cluster("running", "running", "paused")))
    *known, committed, heard = cells(page, 0)
    assert known == ["0", "running", "host-0:4100", "1", "3", "1,800 s", "1 min"]
    assert int(committed.removesuffix(" s")) == int(heard.removesuffix(" s")) + 5  # the clock of the page goes on
    assert cells(page, 2)[:2] == ["2", "paused"]
    assert page.find(f"{PANEL} .sw-troubles li").count() == 0


def test_troubles_stand_out_and_say_what_to_do(page: BarePage) -> None:
    page.open(seen(**on_cluster("running", "running", "running", "running")))
    quorum = "quorum lost: 1 of 4 shards is healthy, and at least 3 must be"
    broken = on_cluster("running", "missing", "starting", "missing", versions=(3, 3, 2, 3), heard_at=START + 160)
    page.show(seen(201.0, ready=False, reasons=(quorum,), causes=("quorum",), **broken))
    assert page.text("[data-tab='Shards'] .sw-badge") == "3", "they are seen while the tab is closed"
    told = page.tab("Shards").locator(".sw-troubles li").all_inner_texts()
    assert [text.split(":")[0].split(" still ")[0] for text in told] == [
        "Quorum lost", "Shards 1 and 3 are missing", "Shard 2",
    ]  # fmt: skip
    assert page.find(f"{PANEL} tr[data-trouble]").count() == 2
    assert page.find(f"{PANEL} td[data-trouble]").count() == 5, "one old version, and four old answers"
    page.screenshot("shards-light")
    page.page.evaluate(DARK)
    page.screenshot("shards-dark")
    page.page.evaluate("() => document.documentElement.removeAttribute('style')")
    assert page.problems == []


def test_a_chosen_node_shows_its_numbers_on_each_shard(page: BarePage) -> None:
    page.open(seen(**on_cluster("running", "running")))
    assert not page.find(".sw-chosen").is_visible()
    page.find(".sw-node").nth(1).click()
    open_drawer_tab(page.find(".sw-stage"), "Speed")
    assert page.page.evaluate("() => chosen") == ["parse"]
    page.show(seen(201.0, **on_cluster("running", "running")))
    page.find(".sw-chosen tbody tr").first.wait_for()
    numbers = page.find(".sw-chosen tbody tr").first.locator("th, td").all_inner_texts()
    assert numbers == ["0", "900", "880", "", "20", "0", "0"]
    page.screenshot("shards-node")
    page.find(".sw-node").nth(1).click()
    page.show(seen(202.0, **on_cluster("running", "running")))
    assert not page.find(".sw-chosen").is_visible()


def test_an_ended_run_still_shows_its_nodes_by_shard(page: BarePage) -> None:
    page.open(seen(state="stopped", ready=False, ended_at=START + 200, **on_cluster("stopped", "stopped")))
    assert cells(page, 0)[-2:] == ["–", "–"]
    page.tab("Graph").locator(".sw-node").nth(0).click()
    open_drawer_tab(page.find(".sw-stage"), "Speed")
    page.find(".sw-chosen tbody tr").nth(1).wait_for()


def test_a_hot_shard_is_named_with_its_keys_as_text(page: BarePage) -> None:
    keys = (HeavyKey(key="'<b>bot</b>'", share=0.61), HeavyKey(key="'ORD'", share=0.04))
    hot = HotShard(node="parse", shard=2, shards=4, share=0.72, keys=keys)
    page.open(seen(hot_shards=(hot,), **on_cluster("running", "running", "running", "running")))
    assert page.text("[data-tab='Shards'] .sw-badge") == "1"
    (told,) = page.tab("Shards").locator(".sw-troubles li").all_inner_texts()
    assert told.startswith("Shard 2 gets about 72% of the recent items of parse")
    assert "'<b>bot</b>' (61%), 'ORD' (4%)" in told
    page.screenshot("shards-hot")


def test_a_cut_link_marks_its_worker_and_not_the_store(page: BarePage) -> None:
    others = "coordinator ++, standby ++, worker ??" + ", worker ++" * 14
    page.open(seen(**with_parts(f"{others}, worker -+")))
    assert "host-17:4100" in page.text(".sw-incident"), "it is seen while the tab is closed"
    cards = [" ".join(text.split()) for text in page.tab("Shards").locator(".sw-parts li").all_inner_texts()]
    assert cards[:5] == [
        "Coordinator host-0:4100 store scheduler",
        "Standby host-1:4100 store scheduler",
        "Scheduler tls://dask:8786 reached by 17 of 18",
        "Store postgresql://db/shop reached by 16 of 18",
        "Worker host-2:4100 store unknown scheduler unknown",
    ]
    assert " ".join(page.find("[data-broken]").inner_text().split()) == "Worker host-17:4100 no store scheduler"
    page.screenshot("parts-light")
    page.page.evaluate(DARK)
    page.screenshot("parts-dark")
    page.page.evaluate("() => document.documentElement.removeAttribute('style')")
    page.show(seen(201.0, **with_parts(f"{others}, worker ++")))
    assert page.find("[data-broken]").count() == 0
    assert page.problems == []


def test_a_standby_shows_no_trouble_and_gets_shards_when_it_takes_over(page: BarePage) -> None:
    page.open(seen(**with_parts("standby ++, coordinator ++")))
    assert page.text(".sw-pill") == "Standby"
    assert page.tab("Shards").locator(".sw-parts li").count() == 4
    assert page.find(f"{PANEL} .sw-troubles li").count() == 0
    page.screenshot("parts-standby")
    page.show(seen(201.0, **with_parts("coordinator ++, worker ++")))
    assert (page.text(".sw-pill"), cells(page, 1)[1]) == ("Ready", "running")
