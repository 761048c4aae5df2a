"""Single widgets in JupyterLab and in Voilà, and all our widgets in the boxes of ipywidgets."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from ephemeral_port_reserve import reserve
from playwright.sync_api import Locator, Page, expect

from tests.browser import axe
from tests.browser.lab import Lab, _notebook
from tests.browser.pauses import until_quiet, watch_that_nothing_happens
from tests.browser.traffic import Traffic
from tests.http.helpers import Process
from tests.manual.blocks import blocks_of

pytestmark = pytest.mark.browser

START = """
import streamweave_lab as sw
from ipywidgets import *
class Limits(sw.Config):
    limit: int = sw.live(10)
w = sw.widgets
def graph(items=100_000):
    rows = sw.Replay("rows", range(items), every=0.05, time=float)
    return sw.Graph("numbers", rows >> sw.Map("square", lambda n: {"x": n, "y": n * n}) >> sw.Collect("out"))
run = graph().start(Limits())
"""
EIGHT = """
figures = HBox([w.Throughput(run), w.Backpressure(run), w.Frontier(run)])
VBox([HBox([w.Readiness(run), w.Controls(run)]), figures, w.Diagram(run), w.Nodes(run), w.Settings(run)])
"""
BOXES = """
def in_output(widget):
    output = Output()
    with output:
        display(widget)
    return output

def boxes(one):
    return [
        HBox([IntSlider(), one]),
        HBox([VBox([one]), one]),
        HBox([in_output(one), in_output(one), one]),
        Box([one]),
        VBox([one], layout={"align_items": "center"}),
        GridBox([one] * 3, layout={"grid_template_columns": "auto 1fr 1fr"}),
        HBox([Tab([one]), Accordion([one], selected_index=0)]),
        AppLayout(left_sidebar=one, center=one),
    ]
"""
SPANS = "all => all.map(each => each.getBoundingClientRect()).map(({ width, right }) => [width, right])"


def single(place: Locator | Page, name: str) -> Locator:
    return place.locator(f"[data-single='{name}']")


def goes_on(throughput: Locator) -> None:
    note = throughput.locator(".sw-note")
    expect(note).to_contain_text(" in")
    expect(note).not_to_have_text(note.inner_text())


def test_eight_widgets_are_live_share_a_selection_and_control_their_run(lab: Lab) -> None:
    book = lab.open([START + EIGHT], height=2200)
    book.run(0)
    cell = book.cell(0)
    goes_on(single(cell, "Throughput"))
    widths = [width for width, _ in cell.locator(".sw-single").evaluate_all(SPANS)]
    assert len(widths) == 8
    assert min(widths) > 250
    single(cell, "Nodes").get_by_text("square").click()
    expect(single(cell, "Diagram").locator(".sw-drawer")).to_contain_text("square")
    single(cell, "Controls").locator("[data-do=drain]").click()
    cell.locator("[data-do=drain-now]").click()
    expect(cell.locator(".sw-pill")).to_have_text("Drained")
    expect(single(cell, "Throughput")).to_contain_text("Drained")
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_widgets_outlast_a_rerun_a_cleared_console_a_successor_and_a_reload(lab: Lab) -> None:
    cells = [START, EIGHT, "run", "w.Frontier(run, table=True)"]
    book = lab.open(cells, height=3200, fresh=True)
    for index in range(4):
        book.run(index)
    cell = book.cell(1)
    throughput = single(cell, "Throughput")
    goes_on(throughput)
    book.run(1)
    goes_on(throughput)
    book.run(2)
    book.page.evaluate("() => window.jupyterapp.commands.execute('notebook:clear-cell-output')")
    expect(book.cell(2).locator(".sw-console")).to_have_count(0)
    goes_on(throughput)
    assert axe.findings(book.page) == []

    controls = single(cell, "Controls")
    controls.locator("[data-do=reload]").click()
    controls.get_by_role("button", name=re.compile("settings", re.IGNORECASE)).click()
    expect(controls.locator(".sw-settings")).to_contain_text("limit")
    controls.locator("[data-do=close-settings]").click()

    book.add("run = graph().start(Limits(limit=77), resume=True)\nawait run.started()\nawait run.pause()")
    expect(cell.locator(".sw-facts")).to_contain_text("paused")
    assert book.text(book.add("len(sw.console(run).followers.widgets)")) == "9"  # not those from before the rerun
    controls.locator("[data-do=pause]").click()
    goes_on(throughput)
    book.add("sw.console(run).close()")
    goes_on(throughput)

    book.save()
    assert "square" in lab.file(book.file)["cells"][3]["outputs"][0]["metadata"]["streamweave"]["picture"]
    book.reload()
    goes_on(throughput)
    book.add("await run.drain()")
    book.save()
    book.reload()
    expect(cell.locator(".sw-pill")).to_have_text("Drained")
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_click_on_a_name_scrolls_to_a_diagram_below_the_screen(lab: Lab) -> None:
    book = lab.open([START + 'VBox([w.Nodes(run), Box(layout={"height": "3000px"}), w.Diagram(run)])'])
    book.run(0)
    book.cell(0).get_by_role("link", name="square").click()
    expect(single(book.cell(0), "Diagram")).to_be_in_viewport()
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_widget_has_the_size_of_its_layout_and_gets_no_frames_in_a_closed_tab(lab: Lab) -> None:
    tab = 'Tab([Label("empty"), w.Throughput(run, layout={"width": "250px", "height": "300px"})], titles=["A", "B"])'
    traffic = Traffic()
    book = lab.open([START + tab], traffic=traffic, fresh=True)
    book.run(0)
    cell = book.cell(0)
    cell.locator(".sw-single").wait_for(state="attached")
    until_quiet(book.page, traffic, 1, most=0)  # the messages of the start pass
    traffic.clear()
    watch_that_nothing_happens(book.page, 3)  # longer than the time between two heartbeats
    assert traffic.received == []
    cell.get_by_role("tab", name="B").click()
    goes_on(cell)
    assert cell.locator(".sw-widget").evaluate("each => [each.offsetWidth, each.offsetHeight]") == [250, 300]
    book.shut_down()


@pytest.mark.long
@pytest.mark.parametrize(
    "widget", ["sw.console(run)", "w.Diagram(run)", "run['out'].table()", "run['out'].plot()", "graph(3).trace()"]
)
def test_a_widget_has_room_in_each_kind_of_box_and_stays_inside_its_cell(lab: Lab, widget: str) -> None:
    as_widget = "one if isinstance(one, Widget) else in_output(one)"
    book = lab.open([f"{START}{BOXES}await run.drain()\none = {widget}\nVBox(boxes({as_widget}))"])
    book.run(0)
    assert "Error" not in book.text(0)
    shown = book.cell(0).locator(".sw-console, .sw-sink")
    expect(shown).to_have_count(15)
    ((_, edge),) = book.cell(0).evaluate_all(SPANS)
    assert [(width, right) for width, right in shown.evaluate_all(SPANS) if width < 200 or right > edge] == []
    book.shut_down()


@contextmanager
def wall_display(lab: Lab, urls: list[str], token_file: Path) -> Iterator[Page]:
    """Show the recipe of the manual in Voilà."""
    recipe = re.sub(r"urls = .*", f"urls = {urls}", blocks_of("docs/explore/widgets.md")[-1].code)
    file, port = lab.root / "wall.ipynb", reserve()
    file.write_text(json.dumps(_notebook([recipe])))
    options = ["--theme=dark", "--no-browser", "--Voila.ip=127.0.0.1", f"--port={port}"]
    command = [sys.executable, "-m", "voila", str(file), *options]
    variables = lab._surroundings() | {"STREAMWEAVE_TOKEN_FILE": str(token_file)}
    with subprocess.Popen(command, env=variables, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            assert any("is running at" in line for line in server.stderr)
            with lab.browser.new_context(viewport={"width": 1920, "height": 1080}) as context:
                page = context.new_page()
                page.goto(f"http://127.0.0.1:{port}", timeout=120_000)
                yield page
        finally:
            server.terminate()


@pytest.mark.long
def test_the_wall_display_shows_which_of_three_services_was_killed_and_that_it_is_back(
    lab: Lab, tmp_path: Path
) -> None:
    services = [Process(tmp_path) for _ in range(3)]
    with ExitStack() as stack:
        for service in services:
            service.start()
            stack.callback(service.kill)
        page = stack.enter_context(wall_display(lab, [each.url for each in services], services[0].token_file))
        pills, second = page.locator(".sw-pill"), single(page, "Throughput").nth(1)
        expect(pills).to_have_text(["Ready"] * 3)
        services[1].kill()
        expect(pills).to_have_text(["Ready", "No news", "Ready"])
        expect(second).to_contain_text("No news")
        services[1].start()
        expect(pills).to_have_text(["Ready"] * 3)
        goes_on(second)
