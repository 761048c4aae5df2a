"""The extension of Jupyter's server, with real kernels and without a browser."""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest
from jupyter_client.blocking.client import BlockingKernelClient

from streamweave_lab.jupyter.lab.channel import Listener, address, ask
from tests.browser.lab import Lab
from tests.http.helpers import Process
from tests.waiting import wait_until

pytestmark = pytest.mark.systems

IMPORTS = "import os, time, streamweave_lab as sw; from tests.jupyter.runs import *\n"


class Kernel:
    """A kernel of the server."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.id = lab, lab.api("api/kernels", {})["id"]
        self.client = BlockingKernelClient()
        self.client.load_connection_file(str(lab.root.parent / "runtime" / f"kernel-{self.id}.json"))
        self.client.start_channels(hb=False)
        self.client.wait_for_ready(timeout=120)

    def cell(self, code: str) -> list[dict[str, Any]]:
        said: list[Any] = []
        reply = self.client.execute_interactive(code, timeout=120, output_hook=said.append)
        assert reply["content"]["status"] == "ok", reply["content"]
        return [m["content"] | {"output_type": m["msg_type"]} for m in said if m["msg_type"] == "execute_result"]

    def rows(self) -> dict[str, Any]:
        def listed() -> Any:
            own = next((k for k in self.lab.api("streamweave/runs")["kernels"] if k["id"] == self.id), {"runs": []})
            return "runs" in own and own  # on a loaded machine it may be late

        return {row["name"]: row for row in wait_until(listed)["runs"]}

    def row(self, name: str, word: str) -> Any:
        return wait_until(lambda: (row := self.rows().get(name)) and row["word"] == word and row)

    def ask(self, **question: Any) -> Any:
        return self.lab.api(f"streamweave/kernels/{self.id}", question)

    def press(self, row: dict[str, Any], verb: str) -> Any:
        return self.ask(do="press", run=row["key"], verb=verb)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    folder = tmp_path_factory.mktemp("server")
    with Lab(folder, folder, None) as served:  # type: ignore[arg-type]
        yield served
    assert not list(folder.glob("runtime/streamweave-*")), "the server removes its addresses and pictures"


@pytest.fixture
def kernel(lab: Lab) -> Iterator[Kernel]:
    started = Kernel(lab)
    yield started
    started.client.stop_channels()
    lab.api(f"api/kernels/{started.id}", method="DELETE")


def test_listing_runs_is_no_activity_of_a_kernel_or_of_the_server(lab: Lab, kernel: Kernel) -> None:
    def activity() -> Any:
        return lab.api(f"api/kernels/{kernel.id}?no_track_activity=1"), lab.api("api/status")

    assert kernel.rows() == {}
    kernel.cell("import sys; assert 'streamweave_lab' not in sys.modules")
    kernel.cell(IMPORTS + "run = waiting().start()")
    kernel.row("waiting", "Running")
    before = wait_until(lambda: (now := activity())[0]["execution_state"] == "idle" and now)
    for _ in range(5):
        assert list(kernel.rows()) == ["waiting"]
    assert activity() == before
    assert before[0]["connections"] == 0


def test_a_button_reaches_only_its_own_run_and_waits_for_a_cell_that_blocks(lab: Lab, kernel: Kernel) -> None:
    kernel.cell(IMPORTS + "old = waiting().start()")
    old = kernel.row("waiting", "Running")
    kernel.cell(
        "run = waiting().start(); sw.Graph('bad', sw.Replay('r', ['x']) >> sw.Map('m', abs) >> sw.Count('c')).start();"
    )
    row = kernel.row("waiting", "Running")
    assert "TypeError" in kernel.row("bad", "Failed")["why"]
    assert "replaced" in kernel.press(old, "drain")["refused"]
    assert "'suspend'" in kernel.press(row, "suspend")["refused"]
    assert "refused" in kernel.ask(do="dance")
    assert "model" in kernel.ask(do="open", run=kernel.row("bad", "Failed")["key"])

    kernel.client.execute("os.mkdir('blocks')\nwhile os.path.exists('blocks'): time.sleep(0.02)")
    wait_until((lab.root / "blocks").exists)
    assert kernel.press(row, "pause") == {}
    assert "pause" in kernel.rows()["waiting"]["note"]
    (lab.root / "blocks").rmdir()
    assert kernel.row("waiting", "Paused")["verbs"] == ["resume", "drain"]


def test_only_an_ended_run_is_dismissed_and_it_stays_away_when_it_is_released(kernel: Kernel) -> None:
    kernel.cell(IMPORTS + "run = waiting().start()")
    key = kernel.row("waiting", "Running")["key"]
    assert "running" in kernel.ask(do="dismiss", run=key)["refused"]
    kernel.cell("await run.stop();")
    assert kernel.ask(do="dismiss", run=key) == kernel.ask(do="dismiss", run=key) == {}
    assert kernel.rows() == {}
    kernel.cell("import gc; del run; gc.collect(); assert not isinstance(sw.runs()['waiting'], sw.LocalRun)")
    assert kernel.rows() == {}
    kernel.cell("run = waiting().start()")
    assert "replaced" in kernel.ask(do="dismiss", run=key)["refused"]
    assert list(kernel.rows()) == ["waiting"]


@pytest.mark.long
def test_runs_in_other_processes_and_on_workers_are_listed_and_drained(kernel: Kernel, tmp_path: Path) -> None:
    process = Process(tmp_path)
    process.start()
    try:
        kernel.cell(IMPORTS + f"far = sw.attach({process.url!r}, token_file={str(process.token_file)!r}, timeout=100)")
        assert list(kernel.rows()) == ["ticking"]
        kernel.cell(
            "class Seeking(Idle):\n    def seek(self, position): pass\n"
            "sw.Graph('spread', Seeking('s') >> sw.Count('c')).start()\n"
            "run = sw.Graph('spread', Seeking('s') >> sw.Count('c')).start(workers=1, shards=2)"
        )
        kernel.press(kernel.row("spread", "Running"), "suspend")
        wait_until(lambda: "store=" in kernel.rows()["spread"]["note"])
        for name, place in (("ticking", process.url), ("spread", "on workers")):
            row = kernel.row(name, "Running")
            assert place in row["facts"]
            kernel.press(row, "drain")
            assert kernel.row(name, "Drained")["verbs"] == []
            kernel.ask(do="dismiss", run=row["key"])
        assert kernel.rows() == {}, "the run that the workers replaced has no row either"
    finally:
        process.kill()


def test_a_saved_picture_changes_nothing_that_nbval_compares_and_outlives_its_kernel(lab: Lab, kernel: Kernel) -> None:
    outputs = kernel.cell(IMPORTS + "run = waiting().start(); run")
    cell = {"cell_type": "code", "source": "", "execution_count": 1, "metadata": {}, "outputs": outputs}
    notebook = {"cells": [cell], "metadata": {}, "nbformat": 4, "nbformat_minor": 4}

    def saved() -> str:
        lab.api("api/contents/saved.ipynb", {"type": "notebook", "content": notebook}, "PUT")
        (output,) = lab.api("api/contents/saved.ipynb")["content"]["cells"][0]["outputs"]
        assert output["data"] == outputs[0]["data"]
        return str(output["metadata"])

    wait_until(lambda: "was running at" in saved())
    kernel.client.execute("os._exit(1)")
    wait_until(lambda: kernel.rows() == {})
    assert "<table" in saved()
    assert "ended" in kernel.ask(do="list")["refused"]


def test_the_course_is_copied_without_replacing_a_lesson_and_only_inside_the_server(lab: Lab) -> None:
    lab.api("streamweave/quickstart", {"folder": ""})
    (mine := lab.root / "streamweave-course/notebooks/teach/01_quickstart.ipynb").write_text("mine")
    lab.api("streamweave/quickstart", {"folder": ""})
    assert mine.read_text() == "mine"
    assert (lab.root / "streamweave-course/notebooks/glossary.md").read_text().startswith("# Glossary")
    with pytest.raises(HTTPError, match="404") as refused:
        lab.api("streamweave/quickstart", {"folder": ".."})
    refused.value.close()


@pytest.mark.parametrize("route", ["runs", "quickstart", f"pictures/{'0' * 32}", "kernels/any"])
def test_every_route_needs_the_token_of_the_server(lab: Lab, route: str) -> None:
    with pytest.raises(HTTPError, match="403") as refused:
        urllib.request.urlopen(f"{lab.url}/streamweave/{route}", b"{}" if "kernels" in route else None)
    refused.value.close()


def test_server_and_kernel_only_talk_if_each_knows_its_secret(tmp_path: Path) -> None:
    asked: list[Any] = []
    Listener(tmp_path, lambda question: asked.append(question) or question).announce("kernel")
    right = json.loads(str(address(tmp_path, "kernel")))
    assert ask(json.dumps(right | {"server": "0" * 64}), {"n": 1}, 120) is None
    assert asked == []
    assert ask(json.dumps(right | {"kernel": "0" * 64}), {"n": 2}, 120) is None
    assert ask(json.dumps(right), {"n": 3}, 120) == {"n": 3}
