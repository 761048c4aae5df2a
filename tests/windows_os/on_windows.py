"""Tests for a process on Windows. `test_imitated.py` runs them in the imitation; on Windows, give pytest this file."""

import asyncio
import json
import os
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.cli.load_graph import Spec
from streamweave_lab.connectors import CSVFile, JSONLinesFile, Lines
from streamweave_lab.errors import ConfigError, RunFailedError, StateError, StoreHeldError, StreamweaveError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state import system_files
from streamweave_lab.testing import Drive
from tests.waiting import until

ROWS = [{"n": n} for n in range(100)]
STORES = {"folder": lambda folder: sw.FolderStore(folder / "state"), "SQLite": lambda f: sw.SqliteStore(f / "state.db")}
APP = """
import streamweave_lab as sw
graph = sw.Graph("g", sw.Replay("words", ["Łódź → 東京"]) >> sw.ForEach("say", print))
"""


class Settings(sw.Config):
    limit: int = sw.live(1)


def numbers_in(folder):
    lines = [line for file in folder.glob("rows*") for line in file.read_text().splitlines() if line != "n"]
    return sorted(json.loads(line)["n"] if line.startswith("{") else int(line) for line in lines)


def command(folder, *words):
    program = [sys.executable, "-m", "streamweave_lab.cli.main", *words]
    return subprocess.run(program, cwd=folder, capture_output=True, encoding="utf-8", timeout=120)


def waiting_graph():
    return sw.Graph("g", sw.Queue("in") >> sw.Count("count"))


def test_this_is_windows(tmp_path):
    assert system_files.sys.platform == "win32"
    with (tmp_path / "file").open("w"), pytest.raises(PermissionError):
        (tmp_path / "file").rename(tmp_path / "other")


# --- Time ---


def test_the_clock_measures_less_than_a_time_slice():
    readings = sorted({SYSTEM_CLOCK.now() for _ in range(1000)})
    assert len(readings) > 100


def test_a_paced_source_continues_although_a_busy_loop_calls_its_timers_early():
    async def main():
        run = sw.Graph("g", sw.Replay("numbers", range(10), every=0.005) >> sw.Collect("out")).start()
        await until(lambda: run.settled, every=0)  # this is what keeps the loop busy
        return run["out"].items

    assert asyncio.run(main()) == [*range(10)]


# --- Files ---


@pytest.mark.parametrize("kind", STORES)
@pytest.mark.parametrize(
    ("sink", "name", "limit"),
    [(JSONLinesFile, "rows.jsonl", {"max_bytes": 200}), (CSVFile, "rows.csv", {"max_rows": 20})],
)
def test_a_sink_with_a_limit_resumes_from_an_older_checkpoint_and_leaves_no_file_open(
    tmp_path, kind, sink, name, limit
):
    store = STORES[kind](tmp_path)

    def run(rows, **options):
        graph = sw.Graph("g", sw.Replay("rows", rows) >> sink("out", tmp_path / name, **limit))
        graph.run_to_end(store=store, at_end="suspend", **options)

    run(ROWS[:30])
    older = store.latest("g")
    run(ROWS[:70], resume=older)
    run(ROWS, resume=older)
    assert numbers_in(tmp_path) == [*range(100)]
    assert len([*tmp_path.glob("rows*")]) >= 5
    assert not [*tmp_path.rglob("*held*")]
    tmp_path.rename(tmp_path.with_suffix(".moved"))


def test_a_full_file_that_a_reader_has_open_grows_until_that_closes_it(tmp_path):
    path = tmp_path / "rows.jsonl"
    drive = Drive(JSONLinesFile("out", path, max_bytes=50))
    drive.batch(ROWS[:2])
    with path.open():
        drive.batch(ROWS[2:20])
        drive.sleep(2)
        drive.batch(ROWS[20:30])
        assert [*tmp_path.glob("rows*")] == [path]
    drive.sleep(2)
    drive.batch(ROWS[30:32])
    drive.finish()
    assert path.read_text() == '{"n":30}\n{"n":31}\n'
    assert numbers_in(tmp_path) == [*range(32)]
    [(_, said, level)] = drive.events
    assert level == "warning"
    assert "cannot be renamed while another program has it open" in said


def test_a_file_that_is_open_elsewhere_is_not_replaced_and_the_error_says_why(tmp_path, monkeypatch):
    monkeypatch.setattr(system_files, "_TRIES", 1)
    path = tmp_path / "rows.csv"
    path.write_text("n\n7\n")
    graph = sw.Graph("g", sw.Replay("rows", ROWS) >> CSVFile("out", path, mode="replace"))
    with path.open(), pytest.raises(RunFailedError, match="if another program has it open, close it there"):
        graph.run_to_end()
    assert numbers_in(tmp_path) == [7]


def test_a_move_waits_for_a_reader_that_closes_the_file_soon(tmp_path):
    path = tmp_path / "file"
    with path.open("w") as reader:

        def move():
            try:
                path.rename(tmp_path / "moved")
            finally:
                reader.close()

        system_files.patiently(move)
    assert [file.name for file in tmp_path.iterdir()] == ["moved"]


def test_a_second_sink_for_a_file_is_refused(tmp_path):
    first = Drive(JSONLinesFile("first", tmp_path / "rows.jsonl"))
    first.batch(ROWS[:1])
    with pytest.raises(StateError, match="another sink or process is writing"):
        Drive(JSONLinesFile("second", tmp_path / "rows.jsonl", mode="append")).batch(ROWS[1:2])
    first.finish()
    assert numbers_in(tmp_path) == [0]


def test_the_writer_of_a_followed_log_can_rotate_it(tmp_path):
    log = tmp_path / "app.log"
    log.write_text("one\n")

    async def main():
        run = sw.Graph("g", Lines("log", log, follow=True) >> sw.Collect("out")).start()

        await until(lambda: len(run["out"].items) >= 1)
        with log.open("a") as file:
            file.write("two\n")
        log.rename(tmp_path / "app.log.1")
        log.write_text("three\n")
        await until(lambda: len(run["out"].items) >= 3)
        await run.drain()
        return run["out"].items

    assert asyncio.run(main()) == ["one", "two", "three"]


# --- Stores and journals ---


@pytest.mark.parametrize("kind", STORES)
def test_a_store_that_is_in_use_names_its_owner(tmp_path, kind):
    async def main():
        run = waiting_graph().start(store=STORES[kind](tmp_path))
        await run.checkpoint()
        try:
            with pytest.raises(StoreHeldError, match="another run in this process"):
                STORES[kind](tmp_path).hold("g")
        finally:
            await run.drain()

    asyncio.run(main())


def test_a_history_is_continued_and_a_damaged_one_is_set_aside(tmp_path):
    journal = tmp_path / "history.jsonl"

    async def versions(settings):
        run = waiting_graph().start(settings)
        run.keep_history(journal)
        await run.drain()
        return len(run.history)

    assert [asyncio.run(versions(Settings(limit=limit))) for limit in (1, 2)] == [1, 2]
    journal.write_bytes(journal.read_bytes().replace(b'"limit"', b'"limes"', 1))
    assert asyncio.run(versions(Settings())) == 1
    assert (tmp_path / "history.jsonl.damaged-1").exists()


# --- Commands ---


def test_a_command_runs_a_graph_and_writes_utf_8_into_a_pipe(tmp_path):
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    ended = command(tmp_path, "run", str(tmp_path / "app.py"), "--checkpoint", "state.db")
    assert (ended.returncode, ended.stdout) == (0, "Łódź → 東京\n"), ended.stderr


def test_every_command_can_be_loaded():
    commands = import_module("streamweave_lab.cli.main").COMMANDS
    for name, entry in commands.items():
        module, function = entry.import_path.split(":")
        assert getattr(import_module(module), function).name == name


@pytest.mark.parametrize(("text", "name"), [(r"C:\graphs\app.py", ""), (r"C:\graphs\app.py:graph", "graph")])
def test_the_colon_of_a_drive_does_not_begin_the_name_of_a_graph(text, name):
    assert Spec.parse(text) == Spec(r"C:\graphs\app.py", name)


def test_what_needs_systemd_is_refused(tmp_path):
    from click.testing import CliRunner

    from streamweave_lab.cli.main import main
    from streamweave_lab.ops.systemd import NotifySocket

    ended = CliRunner().invoke(main, ["deploy", "systemd", "app.py:graph", "--to", os.fspath(tmp_path)])
    assert ended.exit_code == 2
    assert "Windows has no systemd" in ended.output
    with pytest.raises(ConfigError, match="systemd, which Windows does not have"):
        NotifySocket(os.fspath(Path(tmp_path, "socket")))


def test_the_runbooks_are_refused():
    from streamweave_lab.runbooks import FireDrill, Incident

    for make in (FireDrill, lambda: Incident("")):
        with pytest.raises(StreamweaveError, match="open them on Linux, macOS or in WSL"):
            make()
