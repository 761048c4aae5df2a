"""On a small screen, what the user needs is in view and stays in its place."""

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from tests.browser.cells import live
from tests.browser.test_lab_extension import EXECUTE

pytestmark = pytest.mark.browser


@pytest.fixture
def bare(page):
    page.page.set_viewport_size({"width": 850, "height": 560})
    return page


DEEP = """
from itertools import count
import streamweave_lab as sw

broken = []

def check(n):
    if broken:
        raise KeyError("amount")
    return n

path = sw.Replay("cards", count(), every=0.02)
for n in range(27):
    step = sw.Map("check_amount", check) if n == 20 else sw.Map(f"step_{n}", abs)
    path = path >> step
    if n == 20:
        refused = step.error >> sw.Count("dead_letters")
run = sw.Graph("payments", path >> sw.Count("ledger"), refused).start()
"""


@pytest.mark.long
def test_a_laptop_shows_all_down_to_the_root_of_the_worst_incident_without_scrolling(lab):
    book = lab.open(["run"])
    book.page.set_viewport_size({"width": 1366, "height": 768})
    book.page.evaluate("() => window.jupyterapp.shell.expandLeft()")
    book.page.evaluate(EXECUTE, [book.file, DEEP])
    book.run(0)
    console = live(book)
    book.page.evaluate(EXECUTE, [book.file, "broken.append(True)"])
    expect(console.locator(".sw-incident")).to_contain_text("check_amount")
    expect(console.locator(".sw-tile")).to_have_count(5)
    parts = ".sw-pill, .sw-buttons, .sw-tile, .sw-timeline, .sw-incident, .sw-node[data-name=check_amount]"
    expect(console.locator(parts)).to_have_count(10)
    for part in [book.cell(0).locator(".jp-InputArea-editor"), *console.locator(parts).all()]:
        expect(part).to_be_in_viewport(ratio=0.99)
    assert book.page.locator(".jp-WindowedPanel-outer:visible").evaluate("notebook => notebook.scrollTop") == 0
    book.screenshot("first-screen")
    assert book.problems == []
    book.shut_down()


def windows():
    parse = sw.Map("parse", int)
    hourly = sw.Window("hourly", sw.count(), sw.Tumbling(seconds=10))
    rows = sw.Replay("rows", [1, 50, 2, 3], time=float)
    sides = parse.error >> sw.Count("bad"), hourly.late >> sw.Count("too_late")
    graph = sw.Graph("g", rows >> parse >> hourly >> sw.Count("good"), hourly >> sw.Count("more"), *sides)
    return graph.run_to_end().status()


def changed(status, name, **values):
    nodes = [node.model_copy(update=values) if node.name == name else node for node in status.nodes]
    return status.model_copy(update={"nodes": tuple(nodes)})


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("width", [380, 650, 850])
def test_the_answer_to_a_step_moves_no_button(bare, width):
    bare.page.set_viewport_size({"width": width, "height": 560})
    bare.open(windows().model_copy(update={"state": "paused"}))
    step = bare.find("[data-do='step']")
    before = step.bounding_box()
    step.click()
    report = {"items": 1, "flowed": {"rows.out -> parse.in": 1, "parse.out -> hourly.in": 1}}
    bare.tell({"answer": bare.page.evaluate("asked.id"), "stage": "done", "report": report})
    assert bare.text(".sw-outcome") == "The step processed 1 item."
    assert step.bounding_box() == before
    bare.screenshot("step")


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("width", [420, 600, 1000])
def test_the_state_is_whole_and_no_state_moves_a_button(bare, width):
    bare.page.set_viewport_size({"width": width, "height": 560})
    status = windows().model_copy(update={"graph": "a_long_name_" * 9})
    places = []
    for state in ("running", "paused", "draining"):
        bare.open(status.model_copy(update={"state": state}))
        places.append([bare.find(f"[data-do='{verb}']").bounding_box() for verb in ("pause", "reload", "more")])
        assert bare.find(".sw-header").evaluate("header => header.scrollWidth <= header.clientWidth")
    assert places[0] == places[1] == places[2]
    assert bare.find(".sw-buttons > button:visible").first.inner_text() == "Stop now"


def test_the_menu_closes_at_a_click_elsewhere_and_reload_without_a_file_leads_to_the_settings(bare):
    bare.open(windows().model_copy(update={"state": "running"}))
    more, menu = bare.find("[data-do='more']"), bare.find("[role=menu]")
    for elsewhere in (more, bare.find(".sw-pill")):
        more.click()
        expect(menu).to_be_in_viewport(ratio=1)
        elsewhere.click()
        assert (menu.is_visible(), more.get_attribute("aria-expanded")) == (False, "false")
    bare.find("[data-do='reload']").click()
    bare.find("[data-do='open-settings']").click()
    expect(bare.find(".sw-settings")).to_be_in_viewport()


def test_a_failed_node_is_seen_next_to_the_collapsed_equal_branches(bare):
    rows = sw.Replay("rows", [1])
    equal = [rows >> sw.Map(f"a{n}", abs) >> sw.Count(f"b{n}") for n in range(99)]
    status = sw.Graph("g", *equal, rows >> sw.Count("rest")).run_to_end().status()
    bare.open(status)
    assert set(bare.find(".sw-node .sw-name").all_text_contents()) == {"rows", "99 branches", "rest"}
    bare.open(changed(status, "a57", state="failed"))
    assert set(bare.find(".sw-node .sw-name").all_text_contents()) == {"rows", "98 branches", "a57", "b57", "rest"}
    expect(bare.find(".sw-node[data-name='a57']")).to_be_in_viewport(timeout=60_000)
    bare.screenshot("failed")


def test_a_graph_that_nearly_fits_has_no_map_and_its_drawer_tells_of_late_items_in_view(bare):
    bare.page.set_viewport_size({"width": 376, "height": 720})
    bare.open(changed(windows(), "hourly", late=2))
    assert bare.find(".sw-overview").is_hidden()
    bare.find(".sw-node[data-name='hourly']").click()
    expect(bare.find(".sw-drawer")).to_be_in_viewport(ratio=0.99, timeout=60_000)
    bare.find("[data-tab='Problems']").click()
    bare.find("p", has_text="hourly got 2 late items in all, and sent them to too_late.").wait_for()
    bare.screenshot("late")
