"""Charts, tables and buttons in real kernels before ipykernel 7.4, for a page that uses no subshells."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.jupyter.conftest import Kernel
from tests.jupyter.old_versions import use_old_kernel

OLD = ["6.17.1", "6.29.5", "6.31.0", "7.0.1", "7.1.0", "7.2.0", "7.3.0"]
START = """
import threading
import streamweave_lab as sw

crashes = []
threading.excepthook = crashes.append
rows = sw.Replay("rows", ({"x": n, "y": n % 7} for n in range(10**6)), every=0.01)
run = sw.Graph("g", rows >> sw.Collect("out")).start()
chart, table, console = run["out"].plot(x="x", y="y"), run["out"].table(), sw.console(run)
heard = []
console.on_msg(lambda widget, message, buffers: heard.append(message["do"]))
print(chart.model_id, table.model_id, console.model_id)
"""
IN_A_THREAD = """
thread = threading.Thread(target=lambda: run["out"].plot(x="x", y="y").send({}))
thread.start()
thread.join()
"""

pytestmark = pytest.mark.systems


@pytest.fixture
def kernel(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Kernel]:
    """A kernel of the version that is asked for. For None, the installed one is treated as an old one."""
    if (version := request.param) is not None:
        wanted = [f"ipykernel=={version}", "nest-asyncio", "nest-asyncio2"]
        use_old_kernel(wanted, tmp_path / "old", monkeypatch)
    with closing(Kernel(tmp_path)) as driven:
        if version is None:
            driven.cell("from streamweave_lab.jupyter import old_kernels\nold_kernels._DELIVERS_DURING_AWAIT = (99, 0)")
        else:
            assert driven.cell("import ipykernel\nprint(ipykernel.__version__)").printed.strip() == version
        yield driven


def tell(kernel: Kernel, widget: str, **content: Any) -> None:
    message = {"comm_id": widget, "data": {"method": "custom", "content": content}}
    kernel.client.shell_channel.send(kernel.client.session.msg("comm_msg", message))


def wait_for(kernel: Kernel, widget: str, fits: Callable[[dict[str, Any]], object]) -> None:
    while True:
        content = kernel.client.get_iopub_msg(timeout=60)["content"]
        if content.get("comm_id") == widget and fits(content["data"].get("content", {})):
            return


@pytest.mark.parametrize("kernel", [None, *(pytest.param(each, marks=pytest.mark.long) for each in OLD)], indirect=True)
def test_views_fill_and_drain_ends_a_cell_that_awaits_the_run(kernel: Kernel) -> None:
    chart, table, console = kernel.cell(START).printed.split()
    kernel.begin("await run.done()")
    queued = kernel.client.execute("pass")  # as after Run All, more cells wait before the messages of the page

    tell(kernel, chart, do="see", view="v", query={"zoom": None, "asked": 0})
    wait_for(kernel, chart, lambda said: said.get("rows"))
    tell(kernel, table, do="see", view="v", query={"sort": None, "bars": None, "start": 0, "descending": False})
    wait_for(kernel, table, lambda said: said.get("page", {}).get("total"))
    tell(kernel, console, do="see", page="p", visible=True)
    wait_for(kernel, console, lambda said: said.get("frame"))
    tell(kernel, console, do="report", id="1")  # it is written in a thread
    wait_for(kernel, console, lambda said: (said.get("answer"), said.get("stage")) == ("1", "done"))
    tell(kernel, console, do="drain", id="2")
    wait_for(kernel, console, lambda said: (said.get("answer"), said.get("stage")) == ("2", "done"))

    # ipykernel 7.0 to 7.3 can overlook a request that arrives while a reply leaves: ipython/ipykernel#1554.
    assert kernel.reply_to(queued)["status"] == "ok"
    assert kernel.cell(IN_A_THREAD).status == "ok"
    told = kernel.cell("print(run.status().state, crashes, heard)")
    assert told.printed == "stopped [] ['see', 'report', 'drain']\n"


@pytest.mark.long
@pytest.mark.parametrize("kernel", ["6.31.0", "7.0.1"], indirect=True)
def test_other_messages_still_reach_the_kernel_in_their_order(kernel: Kernel) -> None:
    kernel.cell(START)
    other = kernel.cell("import ipywidgets\nslider = ipywidgets.IntSlider()\nprint(slider.model_id)").printed.strip()
    update = {"comm_id": other, "data": {"method": "update", "state": {"value": 7}}}
    for content in ({}, {"comm_id": "unknown", "data": {}}, update):
        kernel.client.shell_channel.send(kernel.client.session.msg("comm_msg", content))
    assert kernel.cell("print(slider.value)").printed == "7\n"
