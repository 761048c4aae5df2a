"""A run records how it ended, and the next run says so."""

import asyncio
import io
import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from fractions import Fraction
from pathlib import Path

import numpy as np
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.recording import segments
from streamweave_lab.recording.entries import MOMENT, RecordEntry, unpack_entries
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.status.run_end import RunEnd
from tests.recording.shop import ended, endless, events, pages, price, shop
from tests.waiting import until

ROOT = Path(__file__).parents[2]


def test_the_next_run_says_how_the_last_one_failed(any_store):
    first = ended(shop({"price": 1}, {"cost": 2}), any_store)
    assert first.status().previous_run is None
    run = ended(shop({"price": 1}, {"cost": 2}, read=len), any_store, resume=True)
    before = run.status().previous_run
    assert (before.how, before.number, before.node) == ("failed", 1, "read")
    assert (before.error, before.item) == ("KeyError('price')", "{'cost': 2}")
    assert [(each.level, "KeyError" in each.message) for each in events(run, "run.previous")] == [("warning", True)]
    assert "KeyError('price')" in str(run.explain())
    assert sw.Status.model_validate_json(run.status().model_dump_json()).previous_run == before

    record = sw.read_record(any_store)
    assert ([each.end.how for each in record.runs], record.problems) == (["failed", "finished"], ())
    kept, had = record.runs[0].last_status(), first.status()
    assert [(n.name, n.items_in, n.items_out) for n in kept.nodes] == [
        (n.name, n.items_in, n.items_out) for n in had.nodes
    ]
    assert kept.events == had.events


def test_a_sample_between_the_last_events_costs_none_of_them(store, monkeypatch):
    add_event = Recorder.add_event

    def add_and_sample(recorder, event):
        add_event(recorder, event)
        if event.event == "node.failed":  # its thread wakes at this, and may be quick
            recorder.sample()

    monkeypatch.setattr(Recorder, "add_event", add_and_sample)
    run = ended(shop({"cost": 2}), store)
    (recorded,) = sw.read_record(store).runs
    assert (recorded.end.how, recorded.end.error) == ("failed", "KeyError('price')")
    assert recorded.last_status().events == run.status().events


@pytest.mark.parametrize(("verb", "how"), [("drain", "drained"), ("suspend", "suspended"), ("stop", "stopped")])
def test_the_end_is_on_the_disk_when_a_verb_returns(store, verb, how):
    async def main():
        run = endless().start(store=store)
        await until(lambda: run.core.sources_open)
        assert sw.read_record(store).runs[0].end.how == "running"
        await getattr(run, verb)()
        (page,) = pages(store)
        assert segments.last_heartbeat(unpack_entries(page.read_bytes())[0]).how == how

    asyncio.run(main())
    assert [each.level for each in events(ended(shop(), store), "run.previous")] == ["info"]


async def awaited(row):
    await asyncio.sleep(3600)
    return row["price"]


@pytest.mark.parametrize(
    "read", [sw.Map("read", price), sw.MapAsync("read", awaited, concurrency=1)], ids=["plain", "awaiting"]
)
def test_run_to_end_records_real_times_and_mentions_only_a_bad_end(store, read):
    def job(row):
        return sw.Graph("shop", sw.Replay("rows", [row]) >> read >> sw.Count("out")).run_to_end(store=store).status()

    with pytest.raises(sw.errors.RunFailedError):
        job({})
    second, third = job({"price": 1}), job({"price": 1})
    assert (second.previous_run.error, third.previous_run) == ("KeyError('price')", None)
    assert second.ended_at == third.ended_at
    runs = sw.read_record(store).runs
    assert [run.end.how for run in runs] == ["failed", "finished", "finished"]
    assert min(runs[0].end.started_at, *runs[0].times, *(event.at for event in runs[0].events)) > 1e9
    assert "KeyError" in str(sw.open_record(store, run=1).explain())


KILLED = """
import asyncio, os, sys, streamweave_lab as sw
from streamweave_lab.engine.events import recording as recorded
from streamweave_lab.recording import recorder
recorded.FIRST_SECONDS = 60.0
recorder.SAMPLE_SECONDS, recorder.BEHIND_SECONDS = 0.02, 0.05
def step(n):
    return os.kill(os.getpid(), 9) if sys.argv[2] == "first item" else n
async def main():
    graph = sw.Graph("shop", sw.Replay("rows", range(10**9)) >> sw.Map("read", step) >> sw.Count("out"))
    await graph.start(store=sw.SqliteStore(sys.argv[1])).done()
asyncio.run(main())
"""


def counted(store):
    with suppress(StateError):
        return sw.read_record(store).runs[0].last_status().node("out").items_in["in"]
    return 0


@pytest.mark.parametrize("when", ["first item", "later"])
@pytest.mark.systems
def test_a_process_that_gets_sigkill_leaves_its_figures_and_the_next_run_says_that_it_was_killed(store, when):
    command = [sys.executable, "-c", KILLED, str(store.path), when]
    with subprocess.Popen(command, env=os.environ | {"PYTHONPATH": str(ROOT)}) as process:
        try:
            if when == "later":
                asyncio.run(until(lambda: counted(store)))
                assert sw.read_record(store).runs[0].end.how == "running"
            else:
                process.wait(60)
        finally:
            process.kill()
    assert process.returncode == -signal.SIGKILL
    (killed,) = sw.read_record(store.path).runs
    assert (killed.end.how, killed.end.process.rpartition(":")[2]) == ("killed", str(process.pid))
    assert bool(counted(store)) == (when == "later")
    assert "run.started" in [event.event for event in killed.events]
    assert "was killed or crashed" in str(ended(shop(), store).explain())


@pytest.mark.usefixtures("hurried")
def test_the_record_names_the_line_that_blocks_the_loop_and_the_signal_that_waits(store):
    def blocking(_):
        runs[0]._recording.note_signal("SIGTERM")
        for _ in range(3000):  # not a wait: it is the node's own code
            seen[:] = [end := sw.read_record(store).runs[0].end]
            # A stall that began before this call is laid to other code, until most of it has been spent here.
            if end.signal and end.blocked_by == "node read" and (end.blocked_in or "").endswith("in blocking"):
                assert end.blocked_in[:12] in runs[0].explain().of("blocked")[0].sentence
                break
            threading.Event().wait(0.02)

    async def main():
        runs.append(shop(1, read=blocking).start(store=store))
        await runs[0].done()

    runs, seen = [], []
    asyncio.run(main())
    (end,) = seen
    assert end.blocked_in.startswith("test_ends.py, line ")
    assert (end.blocked_by, end.blocked_in.endswith("in blocking"), end.signal) == ("node read", True, "SIGTERM")


def test_a_crash_loop_keeps_its_first_and_last_runs_and_names_the_first_cause(store, monkeypatch):
    monkeypatch.setattr(segments, "LAST_OF_LOOP", 2)
    ended(shop({"price": 1}), store)
    ended(shop(None), store)
    for _ in range(8):
        run = ended(shop({}), store)
    assert [each.end.number for each in sw.read_record(store).runs] == [1, 2, 3, 4, 8, 9, 10]
    said = str(run.status().previous_run)
    assert "8 runs in a row have ended badly" in said
    assert "read: TypeError;" in said.partition("the first failed")[2]


def test_the_log_names_the_failure_before_without_quoting_the_item(store):
    for _ in range(2):
        ended(shop("private", read=int), store)
    with sw.log_to(written := io.StringIO()):
        ended(shop(), store)
    (line,) = [each for each in map(json.loads, written.getvalue().splitlines()) if each["event"] == "run.previous"]
    assert (line["level"], "read: ValueError" in line["message"]) == ("warning", True)
    assert "private" not in written.getvalue()


class Keyed(sw.Config):
    key: SecretStr = SecretStr("hunter2-hunter2")


def all_text(store):
    """Return everything that is in the record, decompressed."""
    entries = [e for page in pages(store) for e in unpack_entries(page.read_bytes())[0]]
    return repr([entry.value(dict) for entry in entries])


def test_the_record_has_no_secret_and_nothing_that_redact_hides(store):
    secret = Keyed().key.get_secret_value()
    ended(shop(f"with {secret}", read=int), store, Keyed())
    assert ("ValueError" in all_text(store), secret in all_text(store)) == (True, False)
    ended(shop("Ada Lovelace", read=int, redact=lambda port, item: "hidden"), store)
    assert ("hidden" in all_text(store), "Lovelace" in all_text(store)) == (True, False)


def test_the_record_of_a_sqlite_file_is_as_private_as_the_file(store):
    shop().run_to_end(store=store, record=False)
    store.path.chmod(0o600)
    ended(shop(), store)
    assert Path(str(store.record_shelf())).stat().st_mode & 0o777 == 0o700


def test_graphs_in_one_store_have_a_record_each(store):
    ended(shop({}), store)
    other = ended(sw.Graph("Shop.1-2", sw.Replay("rows", [1]) >> sw.Count("out")), store)
    assert other.status().previous_run is None
    assert [sw.read_record(store, name).runs[0].end.how for name in ("shop", "Shop.1-2")] == ["failed", "finished"]
    with pytest.raises(StateError, match="graph="):
        sw.read_record(store)
    with pytest.raises(StateError, match="'shop'"):
        sw.read_record(store, "shp")


def test_no_record_is_kept_if_it_is_turned_off(store, tmp_path):
    ended(shop(), store, record=False)
    shop().run_to_end(store=store, record=False)
    with pytest.raises(StateError, match="record=False"):
        sw.read_record(store)
    with pytest.raises(StateError, match="no store"):
        sw.read_record(tmp_path / "typo.db")
    assert [file.name for file in tmp_path.iterdir() if "record" in file.name or "typo" in file.name] == []


@pytest.mark.parametrize("size", [0, 20, -1, "much", "1kB", 2.5, None])
def test_a_wrong_size_is_refused(store, size):
    with pytest.raises(ValueError, match="50MB"):
        ended(shop(), store, record=size)


def test_a_size_without_a_store_is_refused():
    with pytest.raises(ValueError, match="store="):
        ended(shop(), None, record="50MB")


@pytest.mark.long
def test_a_run_on_workers_keeps_a_record_too(store):
    async def main():
        with pytest.raises(sw.errors.RunFailedError):
            await shop({"price": 1}, {}, read=lambda row: row["price"]).start(store=store, workers=1, shards=2).done()
        run = shop({"price": 1}, {}, read=len).start(store=store, workers=1, resume=True)
        await run.done()
        return run

    assert asyncio.run(main()).status().previous_run.error == "KeyError('price')"
    failed, finished = sw.read_record(store).runs
    assert (failed.end.how, finished.end.how, finished.last_status().node("out").items_in) == (
        "failed", "finished", {"in": 2},
    )  # fmt: skip


@pytest.mark.parametrize("number", [np.float64, np.float32, np.int64, Fraction])
def test_times_and_names_of_other_libraries_are_recorded(store, number):
    source = sw.Replay(np.str_("rows"), [{"t": number(t)} for t in range(30)], time="t")
    ended(
        sw.Graph(np.str_("shop"), source >> sw.Window("tens", sw.count(), sw.Tumbling("10s")) >> sw.Count("out")), store
    )
    (run,) = sw.read_record(store).runs
    assert (run.end.how, run.last_status().node("rows").newest) == ("finished", 29)


def test_the_end_is_recorded_also_if_the_figures_cannot_be(store, monkeypatch):
    def of(kind, at, value):
        return real(kind, at, object() if kind == MOMENT else value)

    real = RecordEntry.of
    monkeypatch.setattr(RecordEntry, "of", of)
    ended(shop({"price": 1}), store)
    assert sw.read_record(store).runs[0].end.how == "finished"


def test_a_killed_run_says_how_much_of_its_work_is_in_no_checkpoint():
    killed = RunEnd("killed", state="running", heard_at=120.0, silent_seconds=5.0, saved_at=100.0)
    assert killed.sentence.endswith("; up to 25 s of its work are in no checkpoint")
