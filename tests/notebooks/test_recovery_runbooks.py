"""The runbooks about processes and checkpoints, in the cases that their fire drills do not reach."""

import asyncio
import functools
import json
import os
import resource
import signal
import sys
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.runbooks import FireDrill, Incident
from streamweave_lab.runbooks import incident as incident_module
from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.endings import last_ending, record_in
from streamweave_lab.runbooks.recovery import intact, propose_steps
from tests.notebooks.cells import follow
from tests.recording.shop import ended, shop

GRAPH = "streamweave_lab.runbooks.orders:graph"


@pytest.fixture
def drill():
    with closing(FireDrill()) as made:
        yield made


@pytest.fixture
def incident(tmp_path):
    return Incident("http://127.0.0.1:9464", folder=tmp_path)  # no test connects to it


def in_a_loop(test):
    return functools.wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


@pytest.mark.parametrize("field", ["event", "event.action", "EventName"])
@pytest.mark.parametrize(
    ("events", "has_ended", "kind"),
    [
        ("", True, "unknown"),
        ("run.started", False, "unknown"),
        ("checkpoint.committed", True, "killed"),
        ("run.started run.started", False, "killed"),
        ("run.drained run.started", True, "killed"),
        ("run.started run.drained server.stopped", True, "planned"),
        ("run.started run.drained run.failed", True, "failed"),
        ("run.started node.failed run.failed run.started", False, "node_failed"),
        ("run.started node.failed run.failed run.failed", True, "failed"),
        ("run.started run.drain_timed_out run.stopped", True, "drain_timed_out"),
    ],
)
def test_the_log_says_how_the_last_process_ended(events, has_ended, kind, field):
    lines = [f"May 01 host shop[7]: {json.dumps({field: event})}" for event in events.split()]
    assert last_ending("\n".join(["Started shop.", "{cut off", "{}", *lines]), has_ended=has_ended).kind == kind


@pytest.mark.usefixtures("patient_record")
def test_the_record_says_how_the_last_process_ended_if_the_log_does_not(tmp_path, capsys):
    assert [asyncio.run(record_in(store)) for store in ("", str(tmp_path))] == [None, None]
    assert len(capsys.readouterr().out.splitlines()) == 2
    for rows, kind in [([{}], "node_failed"), ([], "planned")]:
        ended(shop(*rows), sw.FolderStore(tmp_path))
        record = asyncio.run(record_in(str(tmp_path)))
        assert last_ending("", record=record).kind == kind
    assert last_ending(json.dumps({"event": "run.failed"}), record=record).kind == "failed"


def test_a_repair_with_a_missing_command_proposes_none_of_its_steps(incident, capsys):
    assert propose_steps(incident, "Restore it.", stop_command="true", restore_command=" ").commands == ()
    assert "restore_command" in capsys.readouterr().out


@in_a_loop
async def test_a_wrong_path_is_not_taken_for_a_damaged_store(incident, tmp_path):
    (tmp_path / "state.db").write_text("not a database" * 100)
    assert [await intact(incident, store) for store in ("", "damaged/", "state.db")] == ["unknown", "unknown", "none"]


@pytest.mark.long
@in_a_loop
async def test_no_runbook_changes_a_healthy_run(drill, capsys):
    await drill.start(GRAPH, "--checkpoint-every", "10")
    for name in RUNBOOKS:
        await follow(name, drill)
        printed = capsys.readouterr().out
        assert ("It is over: " in printed, "\n$ " in printed) == (True, False), name
    await drill.verify()


@pytest.mark.long
@in_a_loop
async def test_a_wrong_address_or_log_command_gets_no_service_started(drill, capsys, monkeypatch):
    monkeypatch.setattr(incident_module, "WAIT_SECONDS", 0)
    await drill.start()
    # A log holds back repeated events for up to 10 s, so a shorter watch may see no new line.
    wrong = {"url": f"http://127.0.0.1:{drill.reserve_port()}", "steady_seconds": 12, "watch_seconds": 12}
    for name in ("it_starts_again_and_again", "the_service_is_down"):
        await follow(name, drill, **wrong, store="")
        assert "Its log grows" in capsys.readouterr().out
        await follow(name, drill, **wrong)
        assert "Follow the runbook commands_cannot_reach_the_run" in capsys.readouterr().out
    await drill.do(drill.command("stop"))
    await follow("the_service_is_down", drill, log_command="cat misspelt.log")
    assert "log_command has failed" in capsys.readouterr().out


@pytest.mark.long
@in_a_loop
async def test_a_store_with_one_damaged_checkpoint_is_not_replaced(drill):
    await drill.start()
    os.kill(drill.pid(), signal.SIGKILL)
    await drill.exit_code()
    max(drill.folder.glob("checkpoints/*/count.bin"), key=lambda file: int(file.parent.name)).write_bytes(b"")
    assert await intact(drill.incident, drill.store) == "some"
    await follow("a_damaged_checkpoint", drill, start_command=drill.command("start"))
    await drill.verify()


@pytest.mark.long
@in_a_loop
async def test_a_damaged_store_begins_anew_only_if_no_backup_is_named(drill):
    await drill.start()
    await drill.do(drill.command("stop"))
    for file in drill.folder.glob("checkpoints/*/count.bin"):
        file.write_bytes(b"")
    drill.define_service(GRAPH, "--fresh")
    fresh = f"cd '{drill.folder}' && mv rows.jsonl before.jsonl && {drill.command('start')}"
    steps = {"stop_command": drill.command("stop"), "fresh_command": fresh}
    await follow("a_damaged_checkpoint", drill, backup=str(drill.folder / "misspelt"), **steps)
    assert not (drill.folder / "before.jsonl").exists()
    await follow("a_damaged_checkpoint", drill, **steps)
    await drill.verify()


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can change the limits of another process")
@in_a_loop
async def test_a_run_whose_sink_had_no_space_is_restarted(drill):
    drill.write("shop.toml", "schema_version = 1\nper_second = 1000\n")
    await drill.start()
    resource.prlimit(drill.pid(), resource.RLIMIT_FSIZE, (200_000, 200_000))  # the rows reach it before the log does
    assert await drill.exit_code() == 70
    await follow("the_disk_is_full", drill, free_command="true", restart_command=drill.command("restart"))
    await drill.verify()
