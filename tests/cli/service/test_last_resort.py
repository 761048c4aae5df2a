"""The command ends in time, whatever the user's code does, and the next start loses nothing."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.cli.conftest import Start
from tests.waiting import wait_until

pytestmark = pytest.mark.systems

SCRIPT = """
import asyncio, ctypes, os, pathlib, sqlite3, time
import streamweave_lab as sw; from streamweave_lab.connectors import JSONLinesFile

def hangs(n):
    if n == 30 and not os.path.exists("mended"):
        pathlib.Path("hanging").touch()
        return True

def sleeping(n):
    while hangs(n):
        try:
            time.sleep(0.2)
        except BaseException:
            pass
    return {"n": n}

def outside_python(n):
    if hangs(n):
        (holder := sqlite3.connect("locked")).execute("begin exclusive")  # a busy loop could be starved instead
        sqlite3.connect("locked", timeout=3600).execute("begin exclusive")

def holding_the_gil(n):
    while hangs(n):
        ctypes.PyDLL(None).sleep(3600)

async def blocking(n):
    return sleeping(n)

async def swallowing(n):
    while hangs(n):
        try:
            await asyncio.sleep(0.2)
        except BaseException:
            pass

async def in_a_thread(n):
    return await asyncio.to_thread(sleeping, n)

f = globals()[os.environ["FUNCTION"]]
call = sw.MapAsync("call", f, concurrency=1) if asyncio.iscoroutinefunction(f) else sw.Map("call", f)
graph = sw.Graph("shop", sw.Replay("orders", range(40), every=0.01) >> call >> JSONLinesFile("rows", "rows.jsonl"))
"""

Hung = Callable[..., subprocess.Popen[str]]
KEPT = ("--checkpoint", "state.db", "--checkpoint-every", "0.1")


@pytest.fixture
def hung(start: Start, tmp_path: Path) -> Iterator[Hung]:
    """Start the command with one of the functions, and return it when that hangs."""
    here, begun = tmp_path / "here", []

    def begin(function: str, *options: str) -> subprocess.Popen[str]:
        (here / "flow.py").write_text(SCRIPT)
        environ = {"FUNCTION": function, "STREAMWEAVE_LOG": "info:log"}
        begun.append(process := start("run", "flow.py:graph", *options, environ=environ))
        wait_until((here / "hanging").exists, during=process)
        return process

    yield begin
    for process in begun:
        process.kill()
        process.communicate()


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("on_term", ["suspend", "drain"])
def test_the_timeout_holds_while_the_loop_is_blocked_and_nothing_is_lost(
    hung: Hung, tmp_path: Path, on_term: str
) -> None:
    here, options = tmp_path / "here", (*KEPT, "--on-term", on_term, "--drain-timeout", "0.5")
    process = hung("sleeping", *options)
    process.terminate()
    said = process.communicate(timeout=60)[1]
    last = json.loads((here / "log").read_text().splitlines()[-1])
    assert (process.returncode, last["event"]) == (3, "run.ended_by_force")
    assert "node call blocks the event loop at flow.py, line 13, in sleeping" in said
    (here / "mended").touch()
    assert hung("sleeping", *options).wait(60) == 0
    assert [json.loads(line)["n"] for line in (here / "rows.jsonl").read_text().splitlines()] == list(range(40))


@pytest.mark.long
@pytest.mark.parametrize(
    ("function", "code", "words"),
    [
        ("outside_python", 3, "node call blocks the event loop at flow.py, line 21, in outside_python"),
        ("blocking", 3, "node call blocks the event loop at flow.py, line 13, in sleeping"),
        ("swallowing", 3, "does not wait for a call of node call at flow.py, line 33, in swallowing"),
        ("in_a_thread", 3, "does not wait for the thread asyncio_0 at flow.py, line"),
        ("holding_the_gil", 1, "in holding_the_gil"),
    ],
)
def test_a_second_signal_ends_the_command(hung: Hung, function: str, code: int, words: str) -> None:
    process = hung(function, "--drain-timeout", "600")
    process.terminate()
    with suppress(subprocess.TimeoutExpired):
        process.wait(0.5)
    assert process.returncode is None
    process.send_signal(signal.SIGINT)
    said = process.communicate(timeout=60)[1]
    assert (process.returncode, words in said) == (code, True), said


@pytest.mark.long
def test_the_timeout_holds_while_a_worker_is_blocked(hung: Hung, tmp_path: Path) -> None:
    here, options = tmp_path / "here", (*KEPT, "--workers", "1", "--shards", "1", "--drain-timeout", "1")
    process = hung("sleeping", *options)
    process.terminate()
    said = process.communicate(timeout=60)[1]
    assert (process.returncode, "node call at flow.py, line 13" in said) == (3, True), said
    assert "nothing was dropped" not in said
    (here / "mended").touch()
    assert hung("sleeping", *options).wait(120) == 0
    rows = [line for file in here.rglob("rows*.jsonl") for line in file.read_text().splitlines()]
    assert sorted(json.loads(line)["n"] for line in rows) == list(range(40))
