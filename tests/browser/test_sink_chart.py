"""The live chart of a sink, in real JupyterLab and in Voilà."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from ephemeral_port_reserve import reserve
from playwright.sync_api import Browser, Locator, expect

import streamweave_lab as sw
from tests.browser.axe import findings
from tests.browser.lab import Lab, _notebook
from tests.browser.traffic import Traffic

pytestmark = pytest.mark.browser

NAME = "<img src=x onerror=alert(1)>$$a$$"
START = f"""
import asyncio, ipywidgets, math, streamweave_lab as sw
from datetime import UTC, datetime, timedelta
queue = asyncio.Queue()
def give(minutes, sensors=("a", {NAME!r})):
    for minute in minutes:
        for place, sensor in enumerate(sensors):
            at = datetime(2024, 3, 1, tzinfo=UTC) + timedelta(minutes=minute)
            queue.put_nowait({{"sensor": sensor, "at": at, "temp": 10 * place + math.sin(minute / 9)}})
async def readings():
    while True:
        yield await queue.get()
run = sw.Graph("sensors", sw.Replay("in", readings()) >> sw.Collect("out")).start()
chart = run["out"].plot(x="at", y="temp", by="sensor")
chart
"""
BOX = 'ipywidgets.HBox([run["out"].plot(kind="hist"), run["out"].table(rows=5)])'
SLOW_MODULES = """() => {
    const wait = "await new Promise((go) => setTimeout(go, 3000));";
    window.Blob = class extends Blob {
        constructor(parts, how) { super(how?.type === "text/javascript" ? [wait, ...parts] : parts, how) }
    };
}"""
FIGURE = ".sw-chart-figure:not(.sw-chart-next)"


def until(chart: Locator, condition: str) -> None:
    """Wait until a condition on `plot`, the figure in BokehJS, holds."""
    script = f"chart => {{ const plot = chart.querySelector('{FIGURE}')?.plot; return plot && ({condition}) }}"
    chart.page.wait_for_function(script, arg=chart.element_handle())


def read(chart: Locator, expression: str) -> Any:
    return chart.locator(FIGURE).evaluate(f"({{ plot }}) => {expression}")


def point(chart: Locator, across: float, down: float) -> tuple[float, float]:
    box = chart.locator(".bk-CartesianFrame").bounding_box()
    assert box is not None
    return box["x"] + across * box["width"], box["y"] + down * box["height"]


def zoom_in(chart: Locator, left: float, right: float) -> None:
    """Drag a box. Bokeh would take 300 ms before the first move for a long press, and a busy machine needs as long."""
    gestures = 'bokeh.require("core/ui_gestures").UIGestures'
    chart.page.evaluate(f"[...swBokeh.values()][0].loaded.then((bokeh) => {gestures}.press_threshold = 60_000)")
    mouse, begin, end = chart.page.mouse, point(chart, left, 0.05), point(chart, right, 0.95)
    mouse.move(*begin)
    mouse.down()
    mouse.move(*end, steps=2)
    mouse.up()
    until(chart, "plot.x_range.have_updated_interactively")


def test_a_chart_follows_its_run_keeps_its_zoom_and_leaves_a_picture(lab: Lab) -> None:
    traffic, asked = Traffic(), []
    book = lab.open([START], traffic=traffic)
    book.page.context.on("request", lambda request: asked.append(request.url))
    book.run(0)
    chart = book.cell(0).locator(".sw-chart")
    expect(chart).to_contain_text("no rows yet")
    book.add("give(range(100))")
    until(chart, "plot.renderers[2]?.data_source.data.x.length === 100")
    expect(chart.locator(".bk-Legend").last).to_contain_text(NAME)

    book.page.mouse.move(*point(chart, 0.3, 0.5))
    value = read(chart, "plot.renderers[2].data_source.data.y[28]")
    low, high = read(chart, "[plot.y_range.start, plot.y_range.end]")
    book.page.mouse.move(*point(chart, 0.29, (high - value) / (high - low)), steps=3)
    expect(book.page.locator(".bk-Tooltip").filter(has_text=NAME)).to_contain_text("2024-03-01 00:")

    zoom_in(chart, 0.2, 0.6)
    zoom = read(chart, "[plot.x_range.start, plot.x_range.end]")
    chart.locator(".bk-Legend").get_by_text("a", exact=True).click()
    book.add('give(range(100, 200), "abc"); chart.figure.title.text = "Mine"')
    until(chart, "plot.title.text === 'Mine' && plot.renderers[6]?.data_source.data.x.length === 100")
    light = read(chart, "plot.background_fill_color")
    book.screenshot("chart-light", chart)
    book.theme("dark")
    try:
        until(chart, f"plot.background_fill_color !== '{light}'")
        book.screenshot("chart-dark", chart)
    finally:
        book.theme("light")
    until(chart, f"plot.background_fill_color === '{light}'")
    assert read(chart, "[plot.x_range.start, plot.x_range.end, plot.renderers[0].visible]") == [*zoom, False]
    assert findings(book.page, ".sw-chart") == []

    box = book.cell(book.add(BOX))
    expect(box.locator(FIGURE)).to_be_visible()
    expect(box.locator("tbody tr")).to_have_count(5)
    book.add("await run.drain();")
    expect(chart).to_contain_text("run ended")
    book.add('chart.figure.title.text = "Later"')
    until(chart, "plot.title.text === 'Later'")
    assert sum(size > 500_000 for size in traffic.received) <= 1  # BokehJS, unless the page had it
    assert [url for url in asked if not url.startswith((lab.url, "blob:", "data:"))] == []

    book.save()
    saved = lab.file(book.file)
    pictures = [each["metadata"]["streamweave"]["picture"] for cell in saved["cells"] for each in cell["outputs"]]
    assert [("<img" in each, "<table" in each) for each in pictures] == [(True, False), (True, True)]
    assert len(json.dumps(saved)) < 100_000
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_a_zoom_into_many_rows_shows_them_all_also_after_a_reload(lab: Lab) -> None:
    numbers = 'sw.Replay("in", (n % 97 for n in range(100_000))) >> sw.Collect("out")'
    book = lab.open([f'import streamweave_lab as sw\nrun = sw.Graph("g", {numbers}).start()\nrun["out"].plot()'])
    book.run(0)
    book.save()
    book.reload()
    chart = book.cell(0).locator(".sw-chart")
    expect(chart).to_contain_text("run ended")
    expect(chart).to_contain_text("Zoom in to see more.")
    zoom_in(chart, 0.5, 0.515)
    until(chart, "plot.renderers[0].data_source.data.x.filter((x) => x >= 50_500 && x < 51_000).length === 500")
    expect(chart).not_to_contain_text("highs and lows")
    assert book.problems == []
    book.shut_down()


@pytest.mark.long
def test_all_widgets_work_in_a_page_that_loads_them_too_slowly_for_anywidget(lab: Lab) -> None:
    brief = 'sw.Graph("brief", sw.Replay("in", range(3), every=0.3) >> sw.Count("n")).start()'
    book = lab.open([START, "give(range(9))", BOX, "run", brief], fresh=True, height=3000)
    book.page.evaluate(SLOW_MODULES)
    book.run_all()
    expect(book.cell(0).locator(".sw-chart")).to_contain_text("18 rows")
    expect(book.cell(2).locator("tbody tr")).to_have_count(5)
    expect(book.cell(4).locator(".sw-console")).to_contain_text("3 items in")  # it ended before its module was there
    console = book.cell(3).locator(".sw-console")
    console.locator("[data-do='pause']").click()
    expect(console.locator(".sw-facts")).to_contain_text("paused")
    book.close()


@pytest.mark.long
def test_a_chart_and_a_table_are_live_in_voila(lab: Lab) -> None:
    more = 'button = ipywidgets.Button(description="More")\nbutton.on_click(lambda _: later(give, range(50)))\nbutton'
    file, port = lab.root / "dashboard.ipynb", reserve()
    file.write_text(
        json.dumps(_notebook([START, BOX, f"later = asyncio.get_running_loop().call_soon_threadsafe\n{more}"]))
    )
    command = [sys.executable, "-m", "voila", str(file), "--no-browser", "--Voila.ip=127.0.0.1", f"--port={port}"]
    page = lab.browser.new_context(viewport={"width": 1200, "height": 900}).new_page()
    page.set_default_timeout(120_000)
    with subprocess.Popen(command, env=lab._surroundings(), stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            assert any("is running at" in line for line in server.stderr)
            page.goto(f"http://127.0.0.1:{port}")
            page.get_by_role("button", name="More").click()
            until(page.locator(".sw-chart").first, "plot.renderers[0]?.data_source.data.x.length === 50")
            until(page.locator(".sw-chart").last, "plot.renderers[0]?.data_source.data.x.length > 0")
            expect(page.locator("tbody tr")).to_have_count(5)
            page.screenshot(path=lab.artifacts / "chart-voila.png")
        finally:
            page.context.close()
            server.terminate()


def test_a_saved_chart_shows_its_bars_and_their_values_without_a_network(browser: Browser, tmp_path: Path) -> None:
    rows = [{"sensor": NAME, "temp": 21.5}]
    graph = sw.Graph("g", sw.Replay("in", rows) >> sw.Collect("t"))
    with ThreadPoolExecutor() as other:  # Playwright has the event loop of this thread
        file = other.submit(lambda: graph.run_to_end()["t"].plot("sensor").save(tmp_path / "chart.html")).result()
    with browser.new_context(offline=True) as context:
        page = context.new_page()
        page.goto(file.as_uri())
        page.wait_for_function("window.Bokeh?.documents[0]?.is_idle")
        page.mouse.move(*point(page.locator("body"), 0.5, 0.5), steps=3)
        expect(page.locator(".bk-tooltip-row-value")).to_have_text([NAME, "21.5"])
