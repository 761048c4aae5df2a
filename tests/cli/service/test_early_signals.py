"""Signals that come before there is a run: the command is process 1, as in every container, and is still importing."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.cli.conftest import COMMAND, Start
from tests.messages import mentions

SLOW = """
import threading
import streamweave_lab as sw

def ready():
    print("importing", file=open("importing", "w"), flush=True)

{body}

graph = sw.Graph("late", sw.Replay("numbers", range(3)) >> sw.Count("count"))
"""
WAITS = "ready(); threading.Event().wait(600)"
SWALLOWS = """
try:
    ready(); threading.Event().wait(600)
except BaseException:
    threading.Event().wait(600)
"""
OUTSIDE_PYTHON = """
import sqlite3
ready()
numbers = "with recursive n(x) as (select 1 union all select x + 1 from n limit 100000000000) select count(*) from n"
sqlite3.connect(":memory:").execute(numbers).fetchall()
"""

Begin = Callable[..., "tuple[subprocess.Popen[str], int]"]


def can_unshare() -> bool:
    made = subprocess.run(["unshare", "--pid", "--fork", "true"], capture_output=True, check=False)
    return made.returncode == 0


@pytest.fixture
def importing(start: Start, tmp_path: Path) -> Iterator[Begin]:
    """The command as process 1 of a PID namespace, while it imports a graph; and its id outside."""
    if os.name != "posix" or not can_unshare():
        pytest.skip("this user may not make a PID namespace")
    here, begun = tmp_path / "here", list[subprocess.Popen[str]]()

    def begin(body: str, *arguments: str) -> tuple[subprocess.Popen[str], int]:
        (here / "late.py").write_text(SLOW.format(body=body))
        os.mkfifo(here / "importing")
        unshared = ["--pid", "--fork", "--kill-child", os.sys.executable, *COMMAND]  # type: ignore[attr-defined]
        process = start(*unshared, *arguments, program=["-c", "import os, sys; os.execvp('unshare', sys.argv)"])
        begun.append(process)
        assert (here / "importing").read_text() == "importing\n"
        children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
        return process, int(children[0])

    yield begin
    for process in begun:
        process.kill()
        process.communicate()


@pytest.mark.one_case_in(3)
@pytest.mark.systems
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("body", [WAITS, SWALLOWS, OUTSIDE_PYTHON], ids=["waits", "swallows", "outside Python"])
def test_a_signal_ends_a_graph_that_is_still_being_imported(importing: Begin, body: str, number: int) -> None:
    process, first = importing(body, "run", "late.py:graph")
    os.kill(first, number)
    _, said = process.communicate(timeout=60)
    assert process.returncode == 0
    assert mentions(said, "a signal came before the run began", name=signal.Signals(number).name)


@pytest.mark.systems
def test_a_job_that_has_not_begun_is_not_done(importing: Begin) -> None:
    process, first = importing(WAITS, "run", "--to-end", "late.py:graph")
    os.kill(first, signal.SIGTERM)
    process.communicate(timeout=60)
    assert process.returncode == 75


@pytest.mark.systems
def test_validate_ends_by_a_signal_too(importing: Begin) -> None:
    process, first = importing(WAITS, "validate", "late.py:graph")
    os.kill(first, signal.SIGTERM)
    process.communicate(timeout=60)
    assert process.returncode == 128 + signal.SIGTERM


def test_sighup_during_the_import_asks_for_a_reload_and_the_run_goes_on(start: Start, tmp_path: Path) -> None:
    here = tmp_path / "here"
    (here / "late.py").write_text(SLOW.format(body="ready(); print(open('go').read())"))
    os.mkfifo(here / "importing")
    os.mkfifo(here / "go")
    process = start("run", "late.py:graph")
    assert (here / "importing").read_text() == "importing\n"
    process.send_signal(signal.SIGHUP)
    (here / "go").write_text("on")
    _, said = process.communicate(timeout=60)
    assert process.returncode == 0
    assert mentions(said, "late has ended")
    assert "reload" in said, "its configuration may have been read before the signal came"


def test_the_command_handles_signals_before_it_imports_what_takes_long(tmp_path: Path) -> None:
    script = tmp_path / "streamweave-lab"
    script.write_text(
        "import os, signal, sys\n"
        "class Slow:\n"
        "    def find_spec(self, name, path, target=None):\n"
        "        if name == 'pydantic':\n"
        "            os.kill(os.getpid(), signal.SIGTERM)\n"
        "sys.meta_path.insert(0, Slow())\n"
        "from streamweave_lab.cli.main import main\n"
        "main()\n"
    )
    command = [sys.executable, str(script), "run", "late.py:graph"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert mentions(ended.stderr, "SIGTERM before the run began")
    assert ended.returncode == 0


def test_a_program_that_imports_the_package_keeps_its_signals() -> None:
    program = "import signal, streamweave_lab; assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL"
    subprocess.run([sys.executable, "-c", program], timeout=60, check=True)


@pytest.mark.long
def test_sighup_of_logrotate_is_no_refused_reload_where_there_is_no_configuration_file(
    start: Start, tmp_path: Path
) -> None:
    here = tmp_path / "here"
    (here / "late.py").write_text(SLOW.format(body="ready(); print(open('go').read())"))
    os.mkfifo(here / "importing")
    os.mkfifo(here / "go")
    process = start("run", "late.py:graph", "--log", "info")
    assert (here / "importing").read_text() == "importing\n"
    process.send_signal(signal.SIGHUP)
    (here / "go").write_text("on")
    _, said = process.communicate(timeout=60)
    assert process.returncode == 0
    assert "run.stopped" in said
    assert "config.rejected" not in said
