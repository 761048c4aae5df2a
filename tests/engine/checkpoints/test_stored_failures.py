"""A failure with any exception passes every place that stores or sends it. Checkpoints that keep failing are shown."""

import asyncio
import json
import threading
import warnings
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.cluster.local_workers import LocalWorkers
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.forked import forked_workers
from tests.state.real_errors import NAMES, SECRET, fail, real_error, text_of


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as opened:
        yield opened


def refusing(names=NAMES, **options):
    """Return the path to a node that raises the error of each name, and that node's port `error`."""
    step = sw.Map("step", fail, **options)
    return sw.Replay("names", names) >> step >> sw.Count("out"), step.error


def assert_are_all(failures):
    assert sorted((each.item, text_of(each.error)) for each in failures) == sorted(
        (name, text_of(real_error(name))) for name in NAMES
    )


def assert_no_secret_in(folder):
    assert [file.name for file in folder.rglob("*") if file.is_file() and SECRET.encode() in file.read_bytes()] == []


def kept_by_key():
    return sw.Latest("bad", key=lambda failure: failure.item)


@pytest.mark.systems
def test_sinks_keep_their_failures_over_two_resumes(store, tmp_path):
    for count in (10, 20, len(NAMES), len(NAMES)):
        path, errors = refusing(NAMES[:count])
        graph = sw.Graph("g", path, errors >> sw.Collect("all"), errors >> kept_by_key())
        run = graph.run_to_end(store=store, resume=True)
    assert_are_all(run["all"].items)
    assert_are_all(run["bad"].items.values())
    assert run["all"].to_pandas()["error_type"].tolist() == [text_of(real_error(name))[0] for name in NAMES]
    assert_no_secret_in(tmp_path)


@pytest.mark.systems
def test_failures_wait_in_the_checkpoints_of_two_failed_runs(store, tmp_path):
    def graph(fails_at):
        path, errors = refusing()
        handle = sw.Map("handle", lambda failure: 1 / 0 if failure.item == fails_at else failure)
        return sw.Graph("g", path, errors >> handle >> sw.Collect("all"))

    for name in NAMES[:2]:
        with pytest.raises(sw.errors.RunFailedError, match="ZeroDivisionError"):
            graph(name).run_to_end(store=store, resume=True)
    run = graph(None).run_to_end(store=store, resume=True)
    assert run.status().node("step").errors == 0
    assert_are_all(run["all"].items)
    assert_no_secret_in(tmp_path)


@pytest.mark.systems
def test_failures_wait_before_a_call_over_two_suspends(store, tmp_path):
    async def report(failure):
        await asyncio.sleep(1000)
        return failure

    async def main():
        path, errors = refusing()
        graph = sw.Graph("g", path, errors >> sw.Call("report", report, concurrency=100) >> sw.Collect("all"))
        for _ in range(2):
            run = graph.start(store=store, resume=True)
            await asyncio.sleep(1)
            await run.suspend()
            assert (run["all"].items, run.status().checkpoint.failed) == ([], 0)
        run = graph.start(store=store, resume=True)
        await run.done()
        return run

    assert_are_all(run_virtual(main())["all"].items)
    assert_no_secret_in(tmp_path)


@pytest.mark.systems
def test_files_and_tables_get_a_row_for_each_failure_and_no_secret(store, tmp_path):
    for count in (10, len(NAMES)):
        path, errors = refusing(NAMES[:count])
        sinks = (
            c.JSONLinesFile("lines", tmp_path / "bad.jsonl"),
            c.CSVFile("csv", tmp_path / "bad.csv"),
            c.ParquetFile("parquet", tmp_path / "bad.parquet"),
            c.SQLiteTable("table", tmp_path / "bad.db", "bad", ["node", "item", "error"]),
        )
        run = sw.Graph("g", path, *(errors >> sink for sink in sinks)).run_to_end(store=store, resume=True)
    assert [run.status().node(sink.name).errors for sink in sinks] == [0] * 4
    rows = [json.loads(line) for line in (tmp_path / "bad.jsonl").read_text(encoding="utf-8").splitlines()]
    assert [row["item"] for row in rows] == NAMES
    assert [row["item"] for row in rows if type(row["error"]) is not str] == []
    assert "403" in rows[NAMES.index("aiohttp status")]["error"]
    assert_no_secret_in(tmp_path)


@pytest.mark.systems
def test_failures_pass_between_shards():
    path, errors = refusing()
    assert_are_all(sw.Graph("g", path, errors >> kept_by_key()).run_to_end(shards=4)["bad"].items.values())


def comparable(failure):
    """Return what is the same in every process: the ports of servers and the addresses of objects are not."""
    return failure.item, type(failure.error).__name__, text_of(failure.error)[1] is None


@pytest.mark.systems
def test_failures_come_back_from_the_processes_of_a_map():
    names = [name for name in NAMES if name != "huge"]
    path, errors = refusing(names, workers=1)
    failures = sw.Graph("g", path, errors >> sw.Collect("all")).run_to_end()["all"].items
    assert [*map(comparable, failures)] == [comparable(sw.Failure("", name, real_error(name))) for name in names]
    by_name = {each.item: each.error for each in failures}
    assert isinstance(by_name["httpx status"], type(real_error("httpx status")))
    assert str(by_name["doubling"]) == "refused: twice"


@pytest.mark.systems
@forked_workers()
def test_failures_go_to_real_workers_pass_between_them_and_are_resumed(store, tmp_path):
    failures = [sw.Failure("step", name, real_error(name)) for name in NAMES]

    async def main():
        for count in (10, len(NAMES)):
            graph = sw.Graph("g", sw.Replay("failures", failures[:count]) >> kept_by_key())
            run = graph.start(cluster=workers.address(), shards=2, store=store, resume=True)
            await run.done()
            assert len(run["bad"].items) == count
        return run["bad"].items.values()

    with closing(LocalWorkers(2)) as workers:
        assert_are_all(asyncio.run(main()))
    assert_no_secret_in(tmp_path)


def test_a_script_is_warned_once_when_checkpoints_keep_failing(store):
    async def main():
        locks = sw.Replay("rows", [threading.Lock()] * 100, every=60)
        run = sw.Graph("g", locks >> sw.Collect("all")).start(store=store, checkpoint_every=30)
        await asyncio.sleep(75)
        assert not heard
        await asyncio.sleep(200)
        shown = str(run.status()), str(run.explain())
        await run.stop()
        return shown

    with warnings.catch_warnings(record=True) as heard:
        warnings.simplefilter("always")
        shown = run_virtual(main())
    (warning,) = heard
    assert "3 checkpoints in a row have failed" in str(warning.message)
    for text in (*shown, str(warning.message)):
        assert "lock cannot be stored" in text
