"""The live views work in Notebook 6, which fits Colab's ipywidgets. Colab's own page cannot be run here."""

import re

import nbformat
import pytest
from playwright.sync_api import expect

from tests.browser.lab import REPOSITORY, Lab, a_browser

pytestmark = [pytest.mark.browser, pytest.mark.long]
expect.set_options(timeout=120_000)

START = """
import streamweave_lab as sw
from ipywidgets import HBox
def graph(name):
    rows = sw.Replay("rows", [{"x": n, "y": n % 7} for n in range(20_000)], every=0.05, time="x")
    return sw.Graph(name, rows >> sw.Window("sums", sw.sum("y"), sw.Tumbling(seconds=5)) >> sw.Collect("out"))
"""
VIEWS = """
run = graph("{name}").start()
display(run, HBox([run["out"].table(), run["out"].plot(x="end", y="value")]), sw.widgets.Throughput(run))
"""
# As in googlecolab/colab-cdn-widget-manager, a comm calls all its handlers, and buffers are Uint8Arrays.
COMMS_OF_COLAB = """() => {
    requirejs("services/kernels/comm").Comm.prototype.on_msg = function (handler) {
        (this.handlers ??= []).push(handler);
        this._msg_callback = ({ content, buffers }) => {
            const bytes = buffers?.map((view) => new Uint8Array(view.buffer, view.byteOffset, view.byteLength).slice());
            for (const each of this.handlers) each({ content, buffers: bytes });
        };
    };
}"""
# anywidget gives up on each module at once, as it does on a busy page after 2 s.
TOO_SLOW = """() => {
    AbortSignal.timeout = () => {
        const controller = new AbortController();
        queueMicrotask(() => controller.abort());
        return controller.signal;
    };
}"""
RUN = """code => {
    const cell = Jupyter.notebook.insert_cell_at_bottom("code");
    cell.set_text(code);
    cell.output_area.scroll_state = false;
    cell.execute();
}"""


class Notebook6(Lab):
    python = None

    def _command(self):
        address = ("--ip=127.0.0.1", f"--port={self.url.rsplit(':', 1)[1]}", f"--NotebookApp.token={self._token}")
        return [self.python, "-m", "notebook", "--no-browser", "--allow-root", *address]

    def _surroundings(self):
        ours = ("PYTHONPATH", "JUPYTER_PATH", "JUPYTER_CONFIG_PATH")
        return {name: value for name, value in super()._surroundings().items() if name not in ours}

    def new_page(self):
        nbformat.write(nbformat.v4.new_notebook(), self.root / "new.ipynb")
        page = self.browser.new_page(viewport={"width": 1360, "height": 2300})
        page.set_default_timeout(120_000)
        page.goto(f"{self.url}/notebooks/new.ipynb?token={self._token}")
        page.wait_for_function("Boolean(window.Jupyter?.notebook?.kernel?.widget_manager)")
        page.wait_for_function("Jupyter.notebook.kernel.is_connected()")
        # The page first asks the kernel for its widgets, in two steps. It then redraws outputs, and can lose a new one.
        for _ in range(3):
            page.evaluate("new Promise(answered => Jupyter.notebook.kernel.kernel_info(() => answered()))")
        return page


@pytest.fixture
def page(colab, tmp_path):
    with a_browser() as browser:
        server = Notebook6(tmp_path, REPOSITORY / "artifacts", browser)
        server.python = colab
        with server:
            yield server.new_page()


def output_of(page, code):
    page.evaluate(RUN, code)
    cell = page.locator(".code_cell").last
    expect(cell.locator(".output_area").first).to_be_visible()
    page.locator("#notebook").evaluate("all => { all.style.paddingBottom = '100vh' }")
    cell.evaluate("cell => cell.scrollIntoView()")
    return cell.locator(".output")


def watch_and_drain(output, picture):
    expect(output.locator(".sw-sink tbody tr").nth(7)).to_be_visible()
    figure = output.locator(".sw-chart-figure").element_handle()
    output.page.wait_for_function("({ plot }) => plot?.renderers[0]?.data_source.data.x.length > 7", arg=figure)
    expect(output.locator(".sw-single .sw-note")).to_contain_text(re.compile(r"\d\d items in"))
    output.locator(".sw-drawing .sw-node").nth(1).press("Enter")
    expect(output.locator(".sw-drawer")).to_contain_text("sums")
    output.locator("[data-do=drain]").click()
    output.page.screenshot(path=REPOSITORY / "artifacts" / f"colab-{picture}.png")
    output.locator("[data-do=drain-now]").click()
    expect(output.locator(".sw-pill")).to_have_text("Drained")
    expect(output.locator(".sw-sink")).to_contain_text(["run ended"] * 2)


@pytest.mark.parametrize("scripts", [[], [COMMS_OF_COLAB], [COMMS_OF_COLAB, TOO_SLOW]], ids=["plain", "comms", "slow"])
def test_the_views_are_live_and_drain_works_also_while_a_cell_awaits(page, install, scripts):
    problems = []
    page.on("pageerror", lambda error: problems.append(error.message))
    for script in scripts:
        page.evaluate(script)
    page.evaluate(RUN, install)
    watch_and_drain(output_of(page, START + VIEWS.format(name="idle")), "idle")

    awaiting = output_of(page, VIEWS.format(name="awaited") + "await run.done()\nprint('The cell has ended.')")
    watch_and_drain(awaiting, "awaiting")
    expect(awaiting).to_contain_text("The cell has ended.")

    trace = output_of(page, "graph('traced').trace(items=12)")
    expect(trace.locator(".bk-CartesianFrame")).to_be_visible()
    page.screenshot(path=REPOSITORY / "artifacts" / "colab-trace.png")
    assert set(problems) <= {"[anywidget] Failed to initialize model."}
