"""The console shows items that came too late for some results, and items for which a Lookup had no row."""

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from tests.status.test_counters import ROWS, disordered

pytestmark = pytest.mark.browser


def test_partly_late_and_unmatched_items_are_counted_and_lead_to_their_node(page):
    rows = sw.Replay("rows", [{"at": at, "k": at % 2} for at in (1, 25, 16, 18, 40)], time="at")
    named = sw.Lookup("named", [{"k": 0, "name": "even"}], on="k")
    recent = sw.Window("recent", sw.count(), sw.Sliding(seconds=30, every=10))
    with pytest.warns(RuntimeWarning, match="too late for some results of recent"):
        page.open(sw.Graph("g", rows >> named >> recent >> sw.Count("out")).run_to_end().status())
    expect(page.find("[data-tile=Errors][data-trouble]")).to_contain_text("2 partly late")
    page.find("[data-do='why-late']").click()
    expect(page.find(".sw-drawer-head")).to_contain_text("2 partly late")
    expect(page.find(".sw-drawer [data-tab='Problems']")).to_have_attribute("aria-selected", "true")
    page.screenshot("partly-late")
    page.find(".sw-node[data-name='named']").click()
    expect(page.find(".sw-drawer-head")).to_contain_text("2 without a match")


def test_disorder_at_a_keyed_step_is_counted_and_the_option_is_named(page):
    page.open(disordered(sw.Replay("rows", ROWS, time="at", lag=60)).run_to_end().status())
    page.find(".sw-node[data-name='last']").click()
    expect(page.find(".sw-drawer-head")).to_contain_text("4 out of order (see in_order=True)")
    page.screenshot("out-of-order")
