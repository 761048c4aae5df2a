"""The picture of a trace, in a saved page and in real JupyterLab."""

import json
import re
from base64 import b64encode
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

import streamweave_lab as sw
from streamweave_lab.jupyter import assets
from tests.browser.axe import findings
from tests.browser.lab import Lab
from tests.engine.tracing.marked_graphs import draw_graph

pytestmark = pytest.mark.browser

NAME = "</script><img src=x onerror=alert(1)>$$a$$@x"
START = f"""
import streamweave_lab as sw
def traced(lag=0, start=0):
    rows = zip(["a", "b", "a", {NAME!r}, "a", "b"], [1, 7, 12, 3, 25, 8])
    source = sw.Replay("rows", [{{"name": name, "at": start + at}} for name, at in rows], time="at", lag=lag)
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"), key="name")
    return sw.Graph("demo", source >> tens >> sw.Collect("out")).trace()
"""
ANSWERS = """async ([module, scenes, isDrawn]) => {
    const { show } = await import(`data:text/javascript;base64,${module}`);
    const answers = [];
    for (const each of scenes) {
        const parent = document.body.appendChild(document.createElement("div"));
        const close = show(parent, each, isDrawn ? Promise.resolve(Bokeh) : new Promise(() => {}));
        const { panel } = parent.querySelector(".sw-chart-area");
        while (isDrawn && !panel.drawn) await new Promise(requestAnimationFrame);
        answers.push(panel.scene.marks.map((mark) => {
            panel.choose([mark]);
            if (isDrawn) panel.draw();
            const lit = [...panel.state.answer.steps].filter((step) => step.n).map((step) => step.n);
            return [mark.isResult, mark.n, panel.answer.textContent, lit, panel.state.answer.closer];
        }));
        for (let tick = 0; isDrawn && tick < panel.scene.last; tick++) {
            panel.stage.tick = tick;
            panel.draw();
        }
        close();
        parent.remove();
    }
    return answers;
}"""


def aside(work: Callable[[], Any]) -> Any:
    with ThreadPoolExecutor() as other:  # Playwright has the event loop of this thread
        return other.submit(work).result()


def traced(**options: float) -> Any:
    names: dict[str, Any] = {}
    exec(START, names)
    return aside(lambda: names["traced"](**options))


@contextmanager
def opened(browser: Browser, file: Path) -> Iterator[Page]:
    problems: list[object] = []
    with browser.new_context(offline=True, viewport={"width": 800, "height": 800}) as context:
        page = context.new_page()
        page.on("pageerror", lambda error: problems.append(error))
        page.on("dialog", lambda dialog: problems.append(dialog.dismiss()))
        page.goto(file.as_uri())
        yield page
    assert problems == []


def until(area: Locator, condition: str) -> None:
    """Wait until a condition on `panel`, or on the columns of one of its layers in BokehJS, holds."""
    layer = "(name) => panel.figure.plot.document.get_model_by_id(name).data"
    script = f"({{ panel }}) => {{ const layer = {layer}; return panel.drawn && ({condition}) }}"
    area.page.wait_for_function(script, arg=area.element_handle())


def click(area: Locator, arrival: float, time: float) -> None:
    until(area, "true")
    area.scroll_into_view_if_needed()
    script = """({ panel: { figure: { view } } }, [x, y]) => {
        const { left, top } = view.el.getBoundingClientRect();
        return [left + view.frame.x_scale.compute(x), top + view.frame.y_scale.compute(y)];
    }"""
    area.page.mouse.click(*area.evaluate(script, [arrival, time]))


def check_answers(page: Page, traces: list[Any], *, is_drawn: bool) -> None:
    module = b64encode(assets.module("trace").encode()).decode()
    found = page.evaluate(ANSWERS, [module, [trace.plot()._scenes for trace in traces], is_drawn])
    for trace, answers in zip(traces, found, strict=True):
        assert len(answers) >= len(trace.items)
        for is_result, n, text, lit, closer in answers:
            answer = trace.why(n=n) if is_result else trace.follow(n=n)
            assert text == answer.text
            assert lit == (answer.numbers if is_result else [n])
            assert closer == (answer.closed_by.n if answer.closed_by else 0)


def test_a_saved_page_plays_answers_clicks_and_follows_the_theme_without_a_network(
    browser: Browser, tmp_path: Path
) -> None:
    trace = traced()
    with opened(browser, trace.save(tmp_path / "trace.html")) as page:
        area, answer, story = (page.locator(f".sw-{name}") for name in ("chart-area", "trace-answer", "trace-story"))
        click(area, 4, 3)
        expect(answer).to_have_text(trace.follow(n=4).text)
        expect(answer).to_contain_text(NAME)
        until(area, "layer('labels').text.includes('a, 12 (closed the window)')")
        for n in (1, 2, 1):  # the results of both keys lie at one point
            click(area, 3.4, 5)
            expect(answer).to_have_text(trace.why(n=n).text)

        page.keyboard.press("Home")
        until(area, "['marks', 'labels'].every((name) => !layer(name).x.length) && !layer('bands').top.length")
        for _ in range(3):
            page.keyboard.press("ArrowRight")
        expect(story).to_have_text(re.compile(r"Item 3 of rows arrives.*moves to 12 s.*Result 1 at out", re.DOTALL))
        until(area, "Math.max(...layer('marks').x, ...layer('bands').right, ...layer('lines').xs.flat()) === 3.4")
        page.get_by_role("button", name="Play").click()
        expect(page.locator('[data-look="late"]')).to_be_enabled()

        page.emulate_media(color_scheme="dark")
        until(area, "panel.figure.plot.background_fill_color === 'rgb(27, 27, 27)'")
        others = aside(lambda: [draw_graph(seed).graph.trace(items=25) for seed in range(5)])
        others.append(aside(lambda: sw.Graph("g", sw.Replay("a", []) >> sw.Count("n")).trace(inputs={"a": [1]})))
        check_answers(page, [traced(start=1.7e9), *others], is_drawn=False)


@pytest.mark.long
def test_any_graph_is_drawn_at_each_arrival_and_its_answers_are_those_of_python(
    browser: Browser, tmp_path: Path
) -> None:
    traces = aside(lambda: [draw_graph(seed).graph.trace(items=10 + seed % 40) for seed in range(200)])
    with opened(browser, traced().save(tmp_path / "trace.html")) as page:
        check_answers(page, traces, is_drawn=False)
        check_answers(page, traces[::10], is_drawn=True)


@pytest.mark.long
def test_a_late_item_among_many_is_reached_from_the_legend_and_labelled_after_a_zoom(
    browser: Browser, tmp_path: Path
) -> None:
    seconds = sw.Replay("seconds", [*range(700), 650, *range(700, 2000)], time=float)
    graph = sw.Graph("many", seconds >> sw.Window("tens", sw.count(), sw.Tumbling("10s")) >> sw.Collect("out"))
    trace = aside(lambda: graph.trace(items=3000))
    with opened(browser, trace.plot(beside=trace).save(tmp_path / "trace.html")) as page:
        left, right = page.locator(".sw-chart-area").all()
        until(left, "!layer('labels').x.length && layer('marks').x.length < 600")
        page.locator('[data-look="late"]').first.click()
        expect(page.locator(".sw-trace-answer").first).to_have_text(trace.follow(n=701).text)
        expect(page.locator(".sw-trace-answer").last).to_have_text(trace.follow(n=701).text)
        page.get_by_role("button", name="Zoom to it").first.click()
        until(left, "layer('labels').text.includes('650')")
        until(right, "panel.figure.plot.x_range.start > 600")
        page.get_by_role("button", name="Show all").click()
        until(right, "panel.figure.plot.x_range.start < 1")


@pytest.mark.long
def test_in_jupyterlab_a_trace_answers_follows_the_theme_and_leaves_a_picture(lab: Lab) -> None:
    book = lab.open([START + "traced()", "traced().plot(beside=traced(lag=10))\nprint('after')"])
    book.run_all()
    area = book.cell(0).locator(".sw-chart-area")
    click(area, 4, 3)
    expect(book.cell(0).locator(".sw-trace-answer")).to_have_text(traced().follow(n=4).text)
    expect(book.cell(1).locator(".sw-chart-figure")).to_have_count(2)
    assert findings(book.page, ".sw-trace") == []
    book.screenshot("trace-light")
    light = area.evaluate("({ panel }) => panel.figure.plot.background_fill_color")
    try:
        book.theme("dark")
        until(area, f"panel.figure.plot.background_fill_color !== '{light}' && layer('marks').x.length")
        book.screenshot("trace-dark")
    finally:
        book.theme("light")
    book.cell(0).get_by_role("slider").press("ArrowLeft")
    expect(book.cell(0)).to_contain_text("Item 6 of rows arrives")
    book.save()
    assert len(json.dumps(lab.file(book.file))) < 40_000
    assert book.problems == []

    book.restart_kernel()
    book.reload()
    expect(book.cell(0).get_by_alt_text("Event time against arrival")).to_be_visible()
    book.shut_down()
