"""The log's thread, with slow, stuck and failing sinks."""

from __future__ import annotations

import json
import threading
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab.engine.events.event_log import announce
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.ops.logs import writer as log_writer
from streamweave_lab.ops.logs.logs import Log, log_to
from streamweave_lab.ops.logs.sinks import FileSink, open_sink
from streamweave_lab.status.document import EventStatus
from tests.messages import mentions, wording


def tell(number: int, **fields: Any) -> None:
    told: dict[str, Any] = {"at": float(number), "event": f"drill.n{number}", "level": "info", "message": str(number)}
    announce("g", EventStatus(**(told | fields)))


class Stuck:
    """A sink that blocks on its first line until it is released."""

    def __init__(self) -> None:
        self.lines: list[dict[str, Any]] = []
        self.entered, self.released = threading.Event(), threading.Event()

    def __call__(self, line: str) -> None:
        self.entered.set()
        self.released.wait(120)
        self.lines.append(json.loads(line))


def test_a_stuck_sink_blocks_no_run_and_lost_lines_are_counted() -> None:
    sink = Stuck()
    log = Log(sink, room=10)
    tell(0)
    assert sink.entered.wait(60)
    began = SYSTEM_CLOCK.now()
    for number in range(1, 31):
        tell(number)
    assert SYSTEM_CLOCK.now() - began < 60
    assert log.lost == 20
    sink.released.set()
    assert log.flush()
    log.close()
    assert [line["message"] for line in sink.lines if line["event"] != "log.lines_lost"] == [str(n) for n in range(11)]
    (lost,) = [line for line in sink.lines if line["event"] == "log.lines_lost"]
    assert (lost["level"], lost["lost"], lost["target"]) == ("warning", 20, "streamweave_lab.log")
    assert mentions(lost["message"], "20 lines are missing here")


def test_closing_a_stuck_sink_ends_and_is_reported_once(
    capfd: pytest.CaptureFixture[str],
) -> None:
    sink = Stuck()
    log = log_to(sink)
    tell(0)
    assert sink.entered.wait(60)
    tell(1)
    assert not log.flush(0.01)
    began = SYSTEM_CLOCK.now()
    log.close(0.05)
    assert SYSTEM_CLOCK.now() - began < 60
    sink.released.set()
    log.close()
    assert mentions(stderr_of(capfd), "the log is stuck")


def stderr_of(capfd: pytest.CaptureFixture[str]) -> str:
    return capfd.readouterr().err


def test_a_failing_sink_is_reported_once_and_its_log_shows_where_lines_are_missing(
    capfd: pytest.CaptureFixture[str],
) -> None:
    full, lines = True, list[str]()

    def disk(line: str) -> None:
        if full:
            raise OSError(28, "No space left on device")
        lines.append(line)

    with log_to(disk) as log:
        tell(0)
        tell(1)
        assert log.flush()
        assert log.lost == 2
        full = False
        tell(2)
    events = [json.loads(line)["event"] for line in lines]
    assert events == ["drill.n2", "log.lines_lost"]
    assert json.loads(lines[-1])["lost"] == 2
    assert stderr_of(capfd).count("No space left on device") == 1


def test_the_sink_is_called_on_its_own_thread_with_one_line_at_a_time() -> None:
    threads: set[str] = set()
    with log_to(lambda _: threads.add(threading.current_thread().name)):
        for number in range(5):
            tell(number)
    (name,) = threads
    assert mentions(name, "streamweave log to")
    assert name not in {thread.name for thread in threading.enumerate()}, "it has ended with the log"


def test_held_back_events_are_logged_when_the_log_is_idle(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(log_writer, "IDLE_SECONDS", 0.01)
    come = threading.Event()
    found: list[int] = []

    def sink(line: str) -> None:
        if suppressed := json.loads(line).get("suppressed"):
            found.append(suppressed)
            come.set()

    with log_to(sink):
        for _ in range(8):
            tell(0)
        assert come.wait(60)
    assert found == [2]


def test_the_level_can_change_at_any_time() -> None:
    lines: list[str] = []
    with log_to(lines.append, "error") as log:
        tell(0)
        log.level = "info"
        tell(1)
        log.level = "off"
        tell(2)
        with pytest.raises(ValueError, match=wording("'loud' is not a level")):
            log.level = "loud"
    assert [json.loads(line)["message"] for line in lines] == ["1"]


def test_lines_of_several_logs_to_one_file_do_not_mix(tmp_path: Path) -> None:
    path = tmp_path / "shared.jsonl"
    with log_to(path), log_to(path):
        for number in range(200):
            tell(number, message="x" * 3000)
    lines = path.read_text().splitlines()
    assert len(lines) == 400
    assert {len(json.loads(line)["message"]) for line in lines} == {3000}


def test_an_incomplete_line_is_ended_before_the_next(tmp_path: Path) -> None:
    lines = open_sink(tmp_path / "log")
    assert isinstance(lines, FileSink)
    lines._has_half_line = True  # as a disk leaves it that takes half a line
    lines.write("whole")
    lines.write("next")
    lines.close()
    assert (tmp_path / "log").read_text() == "\nwhole\nnext\n"


def test_a_moved_file_is_created_again(tmp_path: Path) -> None:
    path = tmp_path / "log"
    with log_to(path) as log:
        tell(0)
        assert log.flush()
        path.rename(tmp_path / "log.1")
        tell(1)
        assert log.flush()
        path.unlink()
        tell(2)
    assert json.loads((tmp_path / "log.1").read_text())["message"] == "0"
    assert json.loads(path.read_text())["message"] == "2"
