"""A command and its log work even if standard error fails."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from streamweave_lab.ops.logs.sinks import FileSink, SafeStream, make_stderr_safe, open_sink

ROOT = Path(__file__).parents[3]

GRAPH = """
import streamweave_lab as sw
graph = sw.Graph("numbers", sw.Replay("n", range(100)) >> sw.Count("count"))
"""


def run(folder: Path, stderr: int, *arguments: str) -> int:
    (folder / "flow.py").write_text(GRAPH)
    command = [sys.executable, "-m", "streamweave_lab.cli.main", "run", "flow.py:graph", *arguments]
    environ = os.environ | {"PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=folder, env=environ, stderr=stderr, timeout=120).returncode


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("arguments", [(), ("--log", "info")])
def test_a_command_finishes_without_a_reader_of_its_output(tmp_path: Path, arguments: tuple[str, ...]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    assert run(tmp_path, writing, *arguments) == 0
    os.close(writing)


def test_a_log_on_standard_error_is_json_from_its_first_line(tmp_path: Path) -> None:
    with (tmp_path / "stderr").open("w") as stderr:
        assert run(tmp_path, stderr.fileno(), "--log", "info,otel") == 0
    lines = (tmp_path / "stderr").read_text().splitlines()
    assert [json.loads(line)["EventName"] for line in lines[:3]] == ["run.started", "source.ended", "run.stopped"]


def test_a_safe_stream_drops_text_when_its_reader_is_gone() -> None:
    reading, writing = os.pipe()
    with io.TextIOWrapper(io.FileIO(writing, "w"), encoding="ascii") as stream:
        steady = SafeStream(stream)
        assert print("grün", file=steady) is None
        assert os.read(reading, 100) == b"gr\\xfcn\n"
        os.close(reading)
        assert steady.write("lost") == 4
        os.close(steady.fileno())


def test_a_log_to_a_safe_stream_writes_to_the_original_stream(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with (tmp_path / "stderr").open("w") as stream:
        monkeypatch.setattr(sys, "stderr", stream)
        monkeypatch.setattr(sys, "__stderr__", stream)
        make_stderr_safe()
        assert isinstance(sys.stderr, SafeStream)
        lines = open_sink(sys.stderr)
        assert isinstance(lines, FileSink)
        lines.write("whole")
        lines.close()
        os.close(sys.stderr.fileno())
    assert (tmp_path / "stderr").read_text() == "whole\n"


def test_a_stream_that_is_not_a_file_is_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    ours = io.StringIO()
    monkeypatch.setattr(sys, "stderr", ours)
    make_stderr_safe()
    assert sys.stderr is ours
