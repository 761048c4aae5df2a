"""Making a savepoint of a run, and going back to it."""

import asyncio
import csv
import json
import sqlite3
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile, PostgresTable, SQLiteTable
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StateError
from streamweave_lab.state.savepoints_offline import restore_savepoint, save_newest
from streamweave_lab.testing.loop import run_virtual
from tests.postgres import postgres, postgres_server  # noqa: F401 - fixtures


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db", keep=2)) as made:
        yield made


def version(name, sink, rows=40):
    """One row a second, which says which version has made it."""
    numbers = sw.Replay("numbers", range(rows), time=float, speed=1)
    return sw.Graph("g", numbers >> sw.Map("mark", lambda n: {"n": n, "by": name}) >> sink)


def work(graph, store, seconds, savepoint=None, **options):
    """Run with a checkpoint every second, perhaps make a savepoint in the middle, and stop as a crash would."""

    async def main():
        run = graph.start(store=store, checkpoint_every=1, **options)
        await asyncio.sleep(seconds / 2)
        if savepoint:
            await run.savepoint(savepoint)
        await asyncio.sleep(seconds / 2)
        await run.stop()
        return run

    return run_virtual(main())


def events(run):
    return [event.event for event in reversed(run.events)]


def said(run, node):
    return next(event.message for event in run.events if event.event.endswith(".going_back") and event.node == node)


def in_files(folder, pattern, read):
    texts = [file.read_text().splitlines() for file in folder.glob(pattern)]
    return sorted((int(row["n"]), row["by"]) for lines in texts for row in read(lines))


def in_sqlite(path):
    with closing(sqlite3.connect(path)) as db:
        return sorted(db.execute('SELECT n, "by" FROM t'))


def in_postgres(url):
    import psycopg

    with psycopg.connect(url) as db:
        return sorted(db.execute('SELECT n, "by" FROM t').fetchall())


@pytest.fixture
def output(request, tmp_path, monkeypatch):
    """A sink whose journal reaches two checkpoints or files back, and a function that reads its rows."""
    monkeypatch.setattr("streamweave_lab.connectors.sql.sqlite.journal._SNAPSHOTS_KEPT", 2)
    monkeypatch.setattr("streamweave_lab.connectors.files.write.lines.record._MAX_ENTRIES", 2)
    match getattr(request, "param", "sqlite"):
        case "lines":
            sink = JSONLinesFile("out", tmp_path / "out.jsonl", max_bytes=50)
            return sink, lambda: in_files(tmp_path, "out*.jsonl", lambda lines: map(json.loads, lines))
        case "csv":
            sink = CSVFile("out", tmp_path / "out.csv", max_rows=4)
            return sink, lambda: in_files(tmp_path, "out*.csv", csv.DictReader)
        case "postgres":
            monkeypatch.setattr("streamweave_lab.connectors.sql.postgres.journal.SNAPSHOTS_KEPT", 2)
            url = request.getfixturevalue("postgres")
            return PostgresTable("out", url, "t"), lambda: in_postgres(url)
    return SQLiteTable("out", tmp_path / "out.db", "t"), lambda: in_sqlite(tmp_path / "out.db")


ALL_OLD = [(n, "old") for n in range(40)]


# --- The verb ---


def test_a_savepoint_of_a_paused_run_takes_no_item_and_leaves_it_paused(store):
    async def main():
        run = version("old", sw.Collect("out")).start(store=store)
        await asyncio.sleep(4.5)
        await run.pause()
        saved = await asyncio.wait_for(run.savepoint("paused"), 60)
        await asyncio.sleep(5)
        assert (run.status().state, len(run["out"].items)) == ("paused", 5)
        await run.resume()
        await run.done()
        assert len(run["out"].items) == 40
        return saved

    assert (run_virtual(main()),) == sw.list_savepoints(store, "g")
    run = version("new", sw.Collect("out")).run_to_end(store=store, resume="paused")
    assert [row["by"] for row in run["out"].items] == ["old"] * 5 + ["new"] * 35


def test_of_two_savepoints_with_one_name_one_is_refused_and_so_are_others_that_cannot_be(store):
    async def main():
        run = version("old", sw.Count("out")).start(store=store)
        first, second = await asyncio.gather(run.savepoint("s"), run.savepoint("s"), return_exceptions=True)
        assert (first.name, "choose another name" in str(second)) == ("s", True)
        with pytest.raises(StateError, match="'before-12'"):
            await run.savepoint("12")
        await run.drain()
        with pytest.raises(IllegalMoveError, match="is stopped"):
            await run.savepoint("late")
        run = version("old", sw.Count("out")).start()
        with pytest.raises(StateError, match="pass store="):
            await run.savepoint("s")
        await run.stop()

    run_virtual(main())


def test_a_draining_run_refuses_a_savepoint_and_still_says_if_its_name_is_wrong(store):
    async def slowly(_):
        await asyncio.sleep(10)

    async def main():
        run = version("old", sw.ForEach("out", slowly)).start(store=store)
        await asyncio.sleep(0.5)
        drained = asyncio.ensure_future(run.drain())
        await asyncio.sleep(0.5)
        with pytest.raises(IllegalMoveError, match="is draining"):
            await run.savepoint("late")
        with pytest.raises(StateError, match="'before-12'"):
            await run.savepoint("12")
        await drained

    run_virtual(main())


# --- Going back ---


@pytest.mark.parametrize("output", ["sqlite", "lines", "csv", "postgres"], indirect=True)
def test_going_back_after_later_runs_and_more_than_a_journal_holds_leaves_each_row_once(store, output):
    sink, rows = output
    work(version("old", sink), store, 11, savepoint="before")
    for _ in range(2):
        work(version("new", sink), store, 8, resume=True)
    assert "new" in dict(rows()).values()
    run = work(version("old", sink), store, 3, resume="before")
    order = events(run)
    assert order.index("sink.going_back") < order.index("sink.rows_removed")
    assert said(run, "out").startswith("out removes")
    run = version("old", sink).run_to_end(store=store, resume=True)
    assert "run.going_back" not in events(run)
    assert rows() == ALL_OLD


@pytest.mark.parametrize("output", ["sqlite", "lines"], indirect=True)
def test_without_a_savepoint_a_journal_forgets_and_an_old_checkpoint_is_refused(store, output):
    sink, rows = output
    work(version("old", sink), store, 3)
    old = store.latest("g")
    work(version("new", sink), store, 20, resume=True, go_back=False)
    before = rows()
    with pytest.raises(StateError, match="too old"):
        version("old", sink).run_to_end(store=store, resume=old)
    assert rows() == before


def test_no_row_is_removed_if_the_savepoint_cannot_become_the_newest_state(store, output, monkeypatch):
    sink, rows = output
    work(version("old", sink), store, 10, savepoint="before")
    before = rows()

    def full(*_):
        raise StateError("the disk is full")

    monkeypatch.setattr(store, "write", full)
    with pytest.raises((StateError, RunFailedError), match="has changed nothing: the disk is full"):
        version("old", sink).run_to_end(store=store, resume="before")
    assert rows() == before


def test_a_state_whose_rows_were_removed_by_going_back_is_refused(store, output):
    sink, _ = output
    work(version("old", sink), store, 4, savepoint="before")
    work(version("new", sink), store, 10, savepoint="bad", resume=True)
    bad = store.latest("g")
    work(version("old", sink), store, 2, savepoint="after", resume="before")
    for state in ("bad", bad):
        with pytest.raises(StateError, match="given up by going back to savepoint 'before', so rows of out would"):
            version("new", sink).run_to_end(store=store, resume=state)
    assert not sw.rehearse(version("new", sink), "bad", store=store).ready
    assert sw.rehearse(version("old", sink), "after", store=store).ready
    again = version("old", sink).run_to_end(store=store, resume="before")
    assert any(event.message.startswith("going back again") for event in again.events)


def test_a_restored_savepoint_is_gone_back_to_by_the_next_start_only(store, output):
    sink, rows = output
    work(version("old", sink), store, 5)
    save_newest(store, "g", "before")
    work(version("new", sink), store, 10, resume=True)
    restore_savepoint(store, "g", "before")
    first = work(version("old", sink), store, 2, resume=True)
    assert any(event.message.startswith("going back to savepoint 'before'") for event in first.events)
    assert "run.going_back" not in events(version("old", sink).run_to_end(store=store, resume=True))
    assert rows() == ALL_OLD


class Counted:
    """A destination that skips the rows which it has counted."""

    def __init__(self):
        self.counts, self.stored = {}, []

    def row(self, item):
        return item

    def write(self, pending):
        count = self.counts.get(pending.writer, 0)
        self.stored += [(row["n"], row["by"]) for _, row in pending.since(count)]
        self.counts[pending.writer] = max(count, pending.end)

    def close(self):
        pass


def test_a_sink_that_cannot_take_rows_back_keeps_them_and_skips_none(store):
    place = Counted()

    class Own(sw.DestinationSink):
        def destination(self):
            return place

    work(version("old", Own("out")), store, 4, savepoint="before")
    work(version("new", Own("out")), store, 10, resume=True)
    run = version("old", Own("out")).run_to_end(store=store, resume="before")
    assert said(run, "out").endswith("those that come again are there twice")
    assert set(ALL_OLD) < set(place.stored)


class Live(sw.Source):
    """A source without `seek`."""

    def poll(self, limit):
        return sw.END


def test_a_rehearsal_and_the_start_say_the_same_of_each_source_and_sink(store, tmp_path):
    def graph(*more):
        rows, live = sw.Replay("rows", [{"n": 1}]), Live("live")
        return sw.Graph(
            "g", rows >> JSONLinesFile("file", tmp_path / "a.jsonl"), rows >> sw.ForEach("mail", str),
            rows >> SQLiteTable("keyed", tmp_path / "a.db", "t", key="n"), rows >> sw.Count("count"),
            live >> JSONLinesFile("of_live", tmp_path / "b.jsonl"), *(rows >> sink for sink in more),
        )  # fmt: skip

    graph().run_to_end(store=store)
    save_newest(store, "g", "before")
    graph(sw.Count("added")).run_to_end(store=store, resume=True, allow_changed=True)
    told = sw.rehearse(graph(), "before", store=store).going_back
    expected = {
        "rows": "goes back", "live": "cannot go back", "file": "removes", "mail": "cannot take back",
        "keyed": "when its key (n) comes again", "count": "holds what it held", "added": "only in the newer version",
        "of_live": "because live cannot go back",
    }  # fmt: skip
    assert {node: words for node, words in expected.items() if words in told[node]} == expected
    run = graph().run_to_end(store=store, resume="before")
    assert {node: said(run, node) for node in told} == told


def test_a_savepoint_that_is_missing_or_does_not_fit_is_named_and_nothing_changes(store):
    work(version("old", sw.Count("out")), store, 2, savepoint="before")
    newest = store.latest("g")
    with pytest.raises(StateError, match=r"no savepoint 'befor' in .*; there are: 'before'"):
        version("old", sw.Count("out")).run_to_end(store=store, resume="befor")
    with pytest.raises(StateError, match="savepoint 'before' of 'g' does not fit the graph"):
        version("old", sw.Count("other")).run_to_end(store=store, resume="before")
    with pytest.raises(StateError, match="needs a store="):
        version("old", sw.Count("out")).run_to_end(resume="before")
    assert store.latest("g") == newest
