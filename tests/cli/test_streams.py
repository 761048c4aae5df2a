"""Standard streams that are closed, full or no longer read; and code that ends the process on its own account."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.cli.conftest import Start
from tests.messages import wording

pytestmark = pytest.mark.systems

GRAPHS = """
import argparse, sys
import streamweave_lab as sw

def show_help(item):
    argparse.ArgumentParser().parse_args(["--help"])

async def leaving():
    yield 1
    sys.exit(0)

class Settings(sw.Config):
    limit: int = 1

    def model_post_init(self, context):
        if self.limit == 2:
            sys.exit(0)

class Limited(sw.Step):
    config: Settings

numbers = sw.Replay("numbers", range(1_000))
quiet = sw.Graph("quiet", numbers >> sw.Count("count"))
loud = sw.Graph("loud", sw.Replay("few", range(3)) >> sw.ForEach("print", print))
helps = sw.Graph("helps", numbers >> sw.ForEach("help", show_help))
leaves = sw.Graph("leaves", sw.Replay("leaving", leaving()) >> sw.Count("count"))

def configured(config: Settings):
    return quiet
"""
CLOSED = "import os, sys; [os.close(int(each)) for each in sys.argv[1].split(',')]; os.execv(sys.argv[2], sys.argv[2:])"

Ended = tuple[int, str]


@pytest.fixture
def ask(start: Start, tmp_path: Path) -> Callable[..., Ended]:
    """Run `streamweave-lab`; its exit code, and what it wrote to stderr."""
    (tmp_path / "here" / "flow.py").write_text(GRAPHS)

    def asked(*arguments: str, **streams: Any) -> Ended:
        process = start(*arguments, **streams)
        _, said = process.communicate(timeout=120)
        return process.returncode, said or ""

    return asked


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("closed", "graph"), [("2", "quiet"), ("1", "loud"), ("0,1,2", "loud")])
def test_a_run_works_where_standard_streams_are_closed(start: Start, tmp_path: Path, closed: str, graph: str) -> None:
    here = tmp_path / "here"
    (here / "flow.py").write_text(GRAPHS)
    command = [closed, sys.executable, "-m", "streamweave_lab.cli.main", "run", f"flow.py:{graph}"]
    process = start(*command, "--checkpoint", "state.db", program=["-c", CLOSED])
    process.communicate(timeout=120)
    assert process.returncode == 0
    assert (here / "state.db").read_bytes()[:15] == b"SQLite format 3", "nothing is printed into files of the run"


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("arguments", [("draw", "flow.py:quiet"), ("--help",), ("run", "--help"), ("--version",)])
def test_output_for_which_the_disk_has_no_room_is_told_with_75(ask: Callable[..., Ended], arguments: Any) -> None:
    with Path("/dev/full").open("w") as full:
        code, said = ask(*arguments, stdout=full)
    assert (code, said) == (75, wording("standard output is full"))


@pytest.mark.long
def test_lost_lines_of_a_pipe_are_reported_without_a_log(start: Start, tmp_path: Path) -> None:
    (tmp_path / "here" / "flow.py").write_text(
        "import signal, streamweave_lab as sw\n"
        "end = sw.ForEach('end', lambda _: signal.raise_signal(signal.SIGTERM))\n"
        "graph = sw.Graph('piped', sw.connectors.Lines('lines', 'pipe') >> end)\n"
    )
    os.mkfifo(pipe := tmp_path / "here" / "pipe")
    with pipe.open("r+b", buffering=0) as writer:
        writer.write(b"whole\nhal")
        _, said = start("run", "flow.py:graph").communicate(timeout=120)
    assert "were not sent" in said
    assert "was drained; at least 1 item dropped (1 from the pipe of lines)" in said


@pytest.mark.long
def test_a_full_disk_behind_a_node_that_prints_fails_the_run(ask: Callable[..., Ended]) -> None:
    with Path("/dev/full").open("w") as full:
        code, said = ask("run", "flow.py:loud", stdout=full, environ={"PYTHONUNBUFFERED": "1"})
    assert code == 70
    assert "No space left on device" in said


@pytest.mark.long
def test_printed_lines_that_are_lost_at_the_very_end_are_no_success(ask: Callable[..., Ended]) -> None:
    with Path("/dev/full").open("w") as full:
        code, said = ask("run", "flow.py:loud", stdout=full, environ={"PYTHONUNBUFFERED": ""})
    assert code in (70, 75), "whether the node or the last flush writes is Python's choice"
    assert "No space left on device" in said


def test_a_reader_that_has_gone_away_ends_a_command_quietly(ask: Callable[..., Ended]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    assert ask("draw", "flow.py:quiet", stdout=writing) == (128 + signal.SIGPIPE, "")
    os.close(writing)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("arguments", [("run", "--no-such-option"), ("draw",)])
def test_a_usage_error_keeps_its_code_where_nobody_can_read_it(ask: Callable[..., Ended], arguments: Any) -> None:
    with Path("/dev/full").open("w") as full:
        assert ask(*arguments, stderr=full)[0] == 2


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("arguments", "expected"),
    [(("flow.py:helps",), 70), (("flow.py:leaves",), 70), (("flow.py:configured", "--config", "two.toml"), 78)],
)
def test_code_that_calls_sys_exit_does_not_make_a_run_a_success(
    ask: Callable[..., Ended], tmp_path: Path, arguments: tuple[str, ...], expected: int
) -> None:
    (tmp_path / "here" / "two.toml").write_text("schema_version = 1\nlimit = 2\n")
    code, said = ask("run", *arguments, stdout=subprocess.DEVNULL)
    assert code == expected
    assert "SystemExit" in said or "sys.exit" in said
