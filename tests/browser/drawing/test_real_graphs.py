"""Graphs of a real size can be read at once, and parts and chains fold without hiding trouble."""

from functools import partial

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from tests.browser.axe import findings
from tests.browser.cells import MODES, PIXELS, go_back_to, switch_to
from tests.browser.drawing.reading import read
from tests.graph.drawing import samples
from tests.jupyter.incidents import incident

pytestmark = pytest.mark.browser

GRAPHS = {each.__name__: each for each in (samples.regions, samples.chain, samples.fan, samples.detour)}
GRAPHS |= {f"random_{seed}": partial(samples.random_graph, seed) for seed in range(20)}
USUAL = ("regions", "chain", "random_0", "random_2")
_PLACES = "all => all.map(each => each.getAttribute('transform') ?? each.getAttribute('d'))"


def shown(page, status, width=850, height=4000):
    page.page.set_viewport_size({"width": width + 16, "height": height})  # with the margins of the page
    page.open(status)
    return page.find(".sw-drawing")


def places(drawing):
    return drawing.locator(".sw-node, .sw-line").evaluate_all(_PLACES)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in USUAL else pytest.mark.long) for name in GRAPHS]
)
def test_the_first_view_has_every_name_and_rate_clear_and_where_the_picture_of_the_graph_has_it(page, name):
    graph = GRAPHS[name]()
    status = graph.run_to_end().status()
    queues = tuple(edge.model_copy(update={"queued": 1024}) for edge in status.edges)
    for width in (450, 850):
        drawing = shown(page, status.model_copy(update={"edges": queues}), width)
        assert read(drawing) == (sorted(node.name for node in graph), [])
    picture = graph.svg()
    assert [place for place in places(drawing) if f'"{place}"' not in picture] == []


def test_a_part_folds_by_pointer_and_keys_into_a_card_with_its_rates(page):
    drawing = shown(page, samples.regions().run_to_end().status())
    before = places(drawing)
    drawing.locator(".sw-part-title").first.click()
    card = drawing.locator("[data-role='group']")
    assert card.locator(".sw-kind, .sw-speed").all_text_contents() == ["3 nodes", "3 → 3"]
    assert (read(drawing)[1], findings(page.page, ".sw-graph")) == ([], [])
    page.page.keyboard.press("c")
    assert places(drawing) == before
    page.page.keyboard.press("c")
    expect(card).to_be_focused()
    assert card.locator(".sw-kind").text_content() == "2 nodes"


def test_a_fold_names_the_node_that_drops_late_items(page):
    part = sw.Part("sums", sw.Map("parse", int) >> sw.Window("hourly", sw.count(), sw.Tumbling(seconds=10)))
    graph = sw.Graph("g", sw.Replay("rows", [1, 50, 2, 3], time=float) >> part >> sw.Count("end"))
    drawing = shown(page, graph.run_to_end().status())
    drawing.locator(".sw-part-title").click()
    assert drawing.locator("[data-role=group] :is(.sw-refusals, .sw-inside)").all_text_contents() == [
        "2 late",
        "hourly",
    ]


def test_a_large_graph_begins_folded_shows_trouble_in_place_and_a_link_leads_to_it(page):
    status = samples.plant().run_to_end().status().model_copy(update={"state": "running", "ended_at": None})
    drawing = shown(page, status)
    names, flaws = read(drawing)
    assert (len(names), flaws) == (26, [])
    before = places(drawing)
    nodes = [
        node.model_copy(update={"state": "failed"}) if node.name == "line2_step4" else node for node in status.nodes
    ]
    page.show(status.model_copy(update={"bottleneck_node": "line9_step6", "nodes": tuple(nodes)}))
    troubles = drawing.locator(":is([data-trouble], [data-marked]) :is(.sw-kind, .sw-inside)")
    assert troubles.all_text_contents() == ["failed", "line2_step4", "bottleneck", "line9_step6"]
    assert places(drawing) == before
    page.find(".sw-legend").get_by_role("link", name="line9_step6").click()
    expect(drawing.locator("[data-name='line9_step6']")).to_be_in_viewport()
    page.page.keyboard.press("Escape")
    expect(page.find(".sw-drawer")).to_be_hidden()

    page.page.set_viewport_size({"width": 866, "height": 768})
    page.find("button", has_text="Fold all").click()
    page.find("button", has_text="Unfold all").click()
    paper = drawing.bounding_box()
    assert page.find(".sw-overview").bounding_box()["x"] >= paper["x"] + paper["width"]
    page.find("button", has_text="Fit").click()
    expect(drawing.locator(".sw-name:visible")).to_have_count(153)


def in_trouble(status, node, second):
    found = (incident("refused items", node, f"{node} refuses items"),) if node else ()
    working = {"state": "running", "ended_at": None, "uptime": status.uptime + second}
    return status.model_copy(update={**working, "taken_at": status.taken_at + second, "incidents": found})


def root_of(page):
    return page.find(".sw-node[data-trouble] .sw-card").last


@pytest.mark.parametrize(("width", "height"), [(450, 1000), (900, 768)])
@pytest.mark.parametrize("make", [samples.regions, samples.plant])
def test_the_root_of_the_worst_incident_is_in_view_wherever_it_is(page, make, width, height):
    status = make().run_to_end().status()
    drawing = shown(page, in_trouble(status, None, 0), width, height)
    before = places(drawing)
    for second, node in enumerate([status.nodes[-1], *status.nodes[:: len(status.nodes) // 4]], 1):
        page.show(in_trouble(status, node.name, second))
        expect(root_of(page)).to_be_in_viewport(ratio=0.99)
        assert node.name in page.find(".sw-node[data-trouble]").text_content()
        assert min(drawing.locator(".sw-name:visible").evaluate_all(PIXELS)) > 10.99
    box = drawing.bounding_box()
    assert box["y"] + box["height"] <= height - 170, "JupyterLab needs the rest"
    assert places(drawing) == before


def test_a_view_that_the_user_has_moved_stays_until_a_link_is_followed(page):
    status = samples.plant().run_to_end().status()
    drawing = shown(page, in_trouble(status, None, 0), 450, height=1000)
    drawing.locator(".sw-node").first.press("Shift+ArrowDown")
    page.show(in_trouble(status, status.nodes[-1].name, 1))
    expect(root_of(page)).not_to_be_in_viewport()
    page.find(".sw-incident").get_by_role("link", name=status.nodes[-1].name).first.click()
    expect(root_of(page)).to_be_in_viewport()


def test_a_moment_of_the_past_is_shown_at_the_root_of_its_incident(page):
    status = samples.plant().run_to_end().status()
    drawing = shown(page, in_trouble(status, None, 0), 450, height=1000)
    drawing.locator(".sw-node").first.press("Shift+ArrowDown")
    for second in range(1, 6):
        page.show(in_trouble(status, status.nodes[-1].name if second < 4 else None, second))
    go_back_to(page.find(".sw-strip"), status.taken_at + 2)
    expect(root_of(page)).to_be_in_viewport(ratio=0.99)


def test_fit_shows_all_of_a_high_graph_and_then_its_window_again(page):
    drawing = shown(page, samples.plant().run_to_end().status(), height=768)
    window, fit = drawing.bounding_box()["height"], page.find("button", has_text="Fit")
    fit.click()
    assert (len(read(drawing)[0]), fit.get_attribute("aria-pressed")) == (26, "true")
    fit.click()
    assert drawing.bounding_box()["height"] == window
    expect(page.find(".sw-overview")).to_be_visible()


@pytest.mark.parametrize("width", [450, 850])
def test_no_mode_moves_a_card_clips_a_text_or_looks_like_trouble(page, width):
    status = samples.regions().run_to_end().status()
    figures = {"state_bytes": 123_000_000, "state_keys": 45_678, "state_growth": 2e9, "frontier": 1.7e9}
    nodes = tuple(node.model_copy(update={**figures, "newest": 1.7e9 + 4000}) for node in status.nodes)
    drawing = shown(page, in_trouble(status, None, 1).model_copy(update={"nodes": nodes}), width)
    drawing.locator(".sw-part-title").first.click()
    before = places(drawing)
    for mode in MODES:
        switch_to(page.find(".sw-stage"), mode)
        assert (places(drawing), read(drawing)[1]) == (before, [])
        assert drawing.locator("[data-trouble], [data-alarms]").count() == 0
    assert drawing.locator("[data-role=group] .sw-speed").text_content() == "369\u202fMB", "of its three nodes"
