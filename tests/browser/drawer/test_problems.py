"""The drawer's tab Problems: what goes wrong at a node now, and what is over."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from streamweave_lab.jupyter.incidents import ended_rows
from streamweave_lab.status.document import RefusalStatus, RefusedItem
from tests.browser.cells import open_drawer_tab
from tests.browser.console.test_any_status import START
from tests.browser.console.test_incidents import SILENT, having

pytestmark = pytest.mark.browser


class Night:
    """Shows a run whose node `parse` refuses items, and answers the drawer as the kernel would."""

    def __init__(self, page):
        self.page, self.second, self.kinds = page, 0, {}
        graph = sw.Graph("g", sw.Replay("rows", [1]) >> sw.Map("parse", abs) >> sw.Count("out"))
        self.first = graph.run_to_end().status().model_copy(update={"state": "running", "ended_at": None})
        page.open(self.first)

    def passes(self, seconds, **errors_a_second):
        for _ in range(seconds):
            self.second += 1
            now = self.first.taken_at + self.second
            for kind, rate in errors_a_second.items():
                before = self.kinds.get(kind, RefusalStatus(kind=kind, place="shop.py:3", count=0))
                examples = (RefusedItem(at=now, item="<b>", error=kind), *before.examples)[:5]
                self.kinds[kind] = before.model_copy(update={"count": before.count + rate, "examples": examples})
            # Those of the sink go on, so that a frame is sent each second.
            errors = {"rows": 0, "parse": sum(each.count for each in self.kinds.values()), "out": self.second}
            nodes = [each.model_copy(update={"errors": errors[each.name]}) for each in self.first.nodes]
            self.tell_kinds()
            later = {"taken_at": now, "uptime": self.first.uptime + self.second, "nodes": tuple(nodes)}
            self.page.show(self.first.model_copy(update=later))

    def tell_kinds(self):
        asked = self.page.page.evaluate("() => globalThis.wish = globalThis.asked?.refusers ? asked : globalThis.wish")
        if asked:
            kinds = [{"node": "parse", **each.model_dump()} for each in self.kinds.values()]
            self.page.tell({"drawer": {asked["view"]: {"turn": asked["turn"], "refusals": kinds}}})


def test_each_kind_of_error_has_its_recent_rate_and_those_that_are_over_come_last(page):
    night = Night(page)
    night.passes(4, TypeError=1000)
    page.find(".sw-node[data-name=parse]").click()
    expect(page.find(".sw-drawer [aria-selected=true]")).to_have_text("Problems")
    night.passes(12, KeyError=70, ValueError=20)
    heads = [
        text.replace("\u202f", " ").split("\n") for text in page.find(".sw-drawer-kinds .sw-row").all_inner_texts()
    ]
    assert [(kind, rate, count) for kind, _, rate, count in heads] == [
        ("KeyError", "70/s", "840 in all"),
        ("ValueError", "20/s", "240 in all"),
        ("TypeError", "last 12 s ago", "4,000 in all"),
    ]


def test_errors_that_are_over_do_not_open_the_drawer_at_problems_but_are_found_there(page):
    night = Night(page)
    night.passes(4, TypeError=1000)
    night.passes(12)
    page.find(".sw-node[data-name=parse]").click()
    expect(page.find(".sw-drawer [aria-selected=true]")).to_have_text("Items")
    expect(open_drawer_tab(page.find(":scope"), "Problems")).to_contain_text("parse refused 4,000 items in all")


def test_a_drawer_has_at_most_six_tabs_and_says_in_one_line_that_all_is_well(page):
    Night(page)
    for node, tabs in ("parse", "Items Data Problems State Speed Code"), ("rows", "Items Data Problems Speed Code"):
        page.find(f".sw-node[data-name={node}]").click()
        expect(page.find(".sw-drawer [role=tab]:visible")).to_have_text(tabs.split())
    assert (
        open_drawer_tab(page.find(":scope"), "Problems").inner_text() == "rows has had no incident, error or late item."
    )


def test_a_node_lists_the_incidents_that_have_reached_it_and_those_that_have_ended(page):
    page.open(having(SILENT))
    page.find(".sw-node[data-name=count]").click()
    problems = page.find(".sw-drawer section[aria-label=Problems]")
    expect(problems).to_contain_text(f"count gets <i>nothing</i>. Cause: {SILENT.sentence}.")
    assert problems.locator("[data-tone=warning]").count() == 0, "only the root is orange"
    page.show(having(second=6))
    page.tell({"ended_incidents": ended_rows([replace(SILENT, ended=START + 5)])})
    expect(problems.locator("[data-section=Incidents]")).to_be_hidden()
    expect(problems.locator("[data-section=Ended]")).to_contain_text("for 5")
