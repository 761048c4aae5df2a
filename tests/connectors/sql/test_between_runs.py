"""Old rows go only when new ones take their place, and a resume notices if the rows of its checkpoint are gone."""

import asyncio
import sqlite3
from contextlib import closing
from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.connectors import SQLiteTable
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.testing import Drive
from tests.connectors.on_worker import OnWorker, numbered
from tests.connectors.tables import Table, checkpoint, table_for, warnings_of
from tests.messages import mentions
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until
from tests.warned import warnings_among

OLD = [-2, -1]
LONG = pytest.mark.long
PLACES = pytest.mark.parametrize("shards", [0, pytest.param(2, marks=LONG)])
MOVES = [(0, 0, None), *(pytest.param(*each, marks=LONG) for each in [(0, 2, "n"), (2, 0, None), (2, 2, "n")])]
KEYS = pytest.mark.parametrize("key", [None, "n"])


@pytest.fixture(params=["sqlite", "postgres"])
def table(request, tmp_path):
    return table_for(request, tmp_path)


@pytest.fixture
def sqlite(tmp_path):
    return Table(SQLiteTable, tmp_path / "rows.db")


JOBS = []
"""The job that runs. A worker in this process finds it here."""


def checked(row):
    [job] = JOBS
    if row["n"] == job.bad:
        raise ValueError("bad")
    job.seen.append(row["n"])
    return row


class Job:
    """Sends the numbers below `count` to a table."""

    def __init__(self, table, store, **options):
        self.table, self.store, self.options = table, store, options
        self.bad = None
        """The number at which a step before the table fails."""
        self.seen = []

    def graph(self, count):
        rows = sw.Replay("rows", numbered(count), time="n")
        JOBS[:] = [self]
        return sw.Graph("g", rows >> sw.Map("check", checked) >> self.table.sink(**self.options))

    def run(self, count, shards=0, **how):
        how = {"store": self.store, "resume": True} | how
        if not shards:
            return self.graph(count).run_to_end(at_end="suspend", **how)

        async def on_workers():
            run = self.graph(count).start(workers=1, shards=shards, **how)
            await run.done()
            return run

        return asyncio.run(on_workers())


@pytest.fixture
def job_for(tmp_path, monkeypatch):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    return lambda table, **options: Job(table, sw.SqliteStore(tmp_path / "state.db"), **options)


def with_old_rows(table):
    table.execute("CREATE TABLE t (n INTEGER CHECK (n <> 99) UNIQUE)")
    table.execute("INSERT INTO t VALUES (-2), (-1)")
    return table


def warned(run):
    return [each.event for each in warnings_among(run.events)]


def lost(run):
    return [loss.items for loss in run.status().losses if loss.cause == "output"]


# --- mode="replace" ---


@pytest.mark.parametrize(("first", "then", "key"), MOVES)
def test_a_failure_at_the_first_row_keeps_the_old_rows_and_a_resume_replaces_them_once(
    table, job_for, first, then, key
):
    job = job_for(with_old_rows(table), mode="replace", key=key)
    job.bad = 0
    with pytest.raises(StreamweaveError, match="bad"):
        job.run(3, first)
    assert table.numbers() == OLD
    job.bad = None
    job.run(3, then)
    job.run(5, first)
    assert table.numbers() == [*range(5)]


@PLACES
def test_a_run_that_ends_well_without_rows_deletes_the_old_ones_once(table, job_for, shards):
    job = job_for(with_old_rows(table), mode="replace")
    job.run(0, shards)
    assert table.numbers() == []
    table.execute("INSERT INTO t VALUES (7)")
    job.run(1, shards)
    assert table.numbers() == [0, 7]


@pytest.mark.parametrize("on_worker", [False, True])
@pytest.mark.parametrize("end", ["finish", "suspend", "stop"])
def test_without_rows_only_a_good_end_deletes_the_old_ones(table, end, on_worker):
    sink = with_old_rows(table).sink(mode="replace")
    node = (OnWorker(sink) if on_worker else Drive(sink)).node
    node.committed(node.snapshot())
    if end != "stop":
        getattr(node._driver, end)()
    state = node.snapshot()
    node.closed()
    node.committed(state)
    assert table.numbers() == OLD * (end == "stop")


def test_rows_that_the_table_refuses_replace_nothing(table):
    with_old_rows(table)
    drive, worker = table.driven(mode="replace"), OnWorker(table.sink(mode="replace"))
    checkpoint(drive.batch([{"n": 99}]))
    worker.commit([{"n": 99}])
    assert (table.numbers(), len(drive.failures), len(worker.failures)) == (OLD, 1, 1)
    drive.batch([{"n": 99}, {"n": -1}]).finish()
    assert table.numbers() == [-1]
    worker.node.closed()


def test_the_database_knows_of_a_replacement_that_the_checkpoint_does_not(table):
    drive = with_old_rows(table).driven(mode="replace")
    start = checkpoint(drive)
    checkpoint(drive.batch(numbered(2)))
    drive.node.closed()
    table.execute("INSERT INTO t VALUES (7)")
    table.driven(mode="replace", state=start).batch(numbered(3)).finish()
    assert table.numbers() == [0, 1, 2, 7]


@pytest.mark.parametrize("change", ["mode", "release"])
def test_a_resume_deletes_nothing_with_another_mode_or_after_an_earlier_release(table, change):
    drive = with_old_rows(table).driven(mode="replace")
    start = checkpoint(drive)
    drive.node.closed()
    if change == "release":
        del start["claim"]
    table.driven(mode="append" if change == "mode" else "replace", state=start).batch(numbered(1)).finish()
    assert table.numbers() == [*OLD, 0]


@pytest.mark.parametrize(("has_store", "is_too_much"), [(False, False), (True, False), (True, True)])
@pytest.mark.parametrize("options", [{}, {"key": "n", "newest": "event_time"}])
def test_sqlite_keeps_the_old_rows_at_a_failure_before_its_first_commit_and_a_resume_has_all_new_ones(
    sqlite, job_for, has_store, is_too_much, options, monkeypatch
):
    monkeypatch.setattr("streamweave_lab.connectors.sql.sqlite.undoable._MAX_UNSHOWN_ROWS", 2 if is_too_much else 6)
    job = job_for(with_old_rows(sqlite), mode="replace", **options)
    how = {"store": job.store, "checkpoint_every": inf} if has_store else {}

    async def main():
        for job.bad in (3, 6):
            run = job.graph(8).start(resume=job.bad > 3, **how)
            with pytest.raises(StreamweaveError, match="bad"):
                await run.done()
            assert sqlite.numbers() == OLD
            assert "sink.rows_given_up" in warned(run)
        job.bad = None
        await job.graph(8).start(resume=True, **how).done()

    asyncio.run(main())
    assert sqlite.numbers() == [*range(8)]
    assert (job.seen == [*range(8)]) != is_too_much


@LONG
def test_the_uncommitted_rows_of_a_failed_run_come_along_to_shards(sqlite, job_for):
    job = job_for(with_old_rows(sqlite), mode="replace")
    job.bad = 3
    with pytest.raises(StreamweaveError, match="bad"):
        job.run(5)
    assert sqlite.numbers() == OLD
    job.bad = None
    job.run(5, shards=2)
    assert sqlite.numbers() == [*range(5)]


def test_sqlite_keeps_the_old_rows_at_a_stop_and_says_how_many_it_gives_up(sqlite, job_for):
    job = job_for(with_old_rows(sqlite), mode="replace")

    async def main():
        run = job.graph(5).start(store=job.store, checkpoint_every=inf)
        await run.pause(when=sw.col("n") == 2, at="rows.out")
        await run.breakpoint_hit()
        await until(lambda: run.status().node("sink").items_in.get("in") == 2)
        await run.stop()
        return run

    said = [each.message for each in asyncio.run(main()).events]
    assert sqlite.numbers() == OLD
    assert mentions(said, "old rows are kept, and new ones given up", rows=2)
    job.run(5)
    assert sqlite.numbers() == [*range(5)]


# --- Rows that are gone ---

CHANGES = {
    "was dropped": ["DROP TABLE t"],
    "was emptied": ["DELETE FROM t"],
    "created again": ["DROP TABLE t", "CREATE TABLE t (n INTEGER UNIQUE)", "INSERT INTO t VALUES (-1)"],
    "another run has replaced": [],
}


@pytest.mark.parametrize(("first", "then", "key"), MOVES)
@pytest.mark.parametrize("change", CHANGES)
def test_a_resume_is_refused_until_the_user_accepts_the_loss(table, job_for, change, first, then, key):
    job = job_for(table, key=key)
    job.run(3, first)
    for statement in CHANGES[change]:
        table.execute(statement)
    if not CHANGES[change]:
        table.driven(key=key, mode="replace").batch(numbered(-5, 0)).finish()
    with pytest.raises(StreamweaveError, match=f"{change}.*lacks 3 rows"):
        job.run(5, then)
    assert lost(job.run(3, then, allow_changed=True)) == [3]
    assert warned(job.run(5, then)) == []
    assert [n for n in table.numbers() if n >= 0] == [3, 4]


@PLACES
def test_a_table_that_lacks_some_rows_or_has_got_a_copy_of_all_is_no_loss(table, job_for, shards):
    job = job_for(table)
    job.run(3, shards)
    for statement in ("CREATE TABLE u AS SELECT * FROM t", "DROP TABLE t", "ALTER TABLE u RENAME TO t"):
        table.execute(statement)
    job.run(4, shards)
    table.execute("DELETE FROM t WHERE n < 3")
    assert (warned(job.run(5, shards)), table.numbers()) == ([], [3, 4])


def gone(table, state, **options):
    sink = table.sink(**options)
    with closing(sink._undoable(sink.destination())) as undoable:
        return undoable.rows_gone(state)


@pytest.mark.parametrize("is_another_run", [False, True])
def test_a_table_that_deletions_have_emptied_after_the_checkpoint_is_no_loss(table, is_another_run):
    options = {"key": "n", "delete": lambda row: "gone" in row}
    drive = table.driven(**options)
    state = checkpoint(drive.batch(numbered(1)))
    if is_another_run:
        drive.finish()
        drive = table.driven(**options)
    drive.batch([{"n": 0, "gone": True}]).finish()
    assert (table.numbers(), gone(table, state, **options)) == ([], None)


def test_a_drop_that_the_run_has_reported_is_no_news_to_its_resume(table):
    drive = table.driven()
    state = checkpoint(drive.batch(numbered(2)))
    table.execute("DROP TABLE t")
    assert len(warnings_of(drive.batch(numbered(2, 3)).finish())) == 1
    for _ in range(2):  # a resume removes the only row
        assert gone(table, state) is None
        table.driven(state=state).finish()


def test_a_table_that_another_program_empties_during_the_run_may_be_empty_at_a_resume(table):
    drive = table.driven()
    for n in range(2):
        state = checkpoint(drive.batch([{"n": n}]))
        table.execute("DELETE FROM t")
    drive.finish()
    assert gone(table, state) is None


def test_a_checkpoint_from_before_the_first_row_misses_nothing(table):
    drive = table.driven(["n"])
    state = checkpoint(drive)
    drive.batch(numbered(2)).finish()
    table.execute("DROP TABLE t")
    assert gone(table, state) is None
    sink = table.sink()
    sink.tell = lambda *event: said.append(event[0])
    with closing(sink._undoable(sink.destination())) as undoable:
        said = []
        undoable.go_back(state, keep=True)
    assert said == ["sink.rows_lost"], "the later rows do not come again"


def test_a_table_that_a_new_run_has_filled_again_lacks_the_rows(table):
    drive = table.driven()
    state = checkpoint(drive.batch(numbered(2)))
    drive.finish()
    table.execute("DELETE FROM t")
    table.driven(mode="new").batch(numbered(5)).finish()
    assert "another run" in gone(table, state).why


@PLACES
@KEYS
@pytest.mark.parametrize("is_older_copy", [False, True])
def test_a_database_that_was_deleted_or_set_back_is_refused(sqlite, job_for, shards, key, is_older_copy):
    job = job_for(sqlite, key=key)
    job.run(2, shards)
    with closing(sqlite3.connect(sqlite.where)) as db:
        copy = db.serialize()
    job.run(4, shards)
    job.run(4, shards)
    if is_older_copy:
        sqlite.where.write_bytes(copy)
    else:
        sqlite.where.unlink()
    with pytest.raises(StreamweaveError, match="deleted or set back"):
        job.run(6, shards)
    assert sqlite.where.exists() == is_older_copy
    assert warned(job.run(4, shards, allow_changed=True)) == ["sink.rows_lost"]
    assert warned(job.run(6, shards)) == []


@KEYS
def test_a_database_that_was_renamed_has_its_rows(sqlite, job_for, key):
    job = job_for(sqlite, key=key)
    job.run(2)
    sqlite.where.rename(sqlite.where.with_name("archive.db"))
    assert (warned(job.run(2)), warned(job.run(3)), sqlite.numbers()) == (["sink.file_changed"], [], [2])


@pytest.mark.parametrize("statement", ["DROP TABLE t", "DELETE FROM t"])
def test_a_resume_without_a_store_looks_at_its_table_too(table, job_for, statement):
    job = job_for(table, commit="batch") if table.kind is SQLiteTable else job_for(table)

    async def main():
        job.bad = 2
        with pytest.raises(StreamweaveError, match="bad"):
            await job.graph(4).start().done()
        table.execute(statement)
        job.bad = None
        with pytest.raises(StreamweaveError, match="the output lacks"):
            await job.graph(4).start(resume=True).done()
        await job.graph(4).start(resume=True, allow_changed=True).done()

    asyncio.run(main())
    assert table.numbers() in ([1, 2, 3], [2, 3]), "an item may have waited for the sink"


@pytest.mark.parametrize("item", [{"n": 1, "more": 2}, {"n": 1.5}, {"n": "one"}])
def test_an_item_of_a_new_shape_is_stored_exactly_or_refused(table, item):
    drive = table.driven()
    state = checkpoint(drive.batch(numbered(1)))
    drive.finish()
    resumed = table.driven(state=state)
    try:
        is_refused = bool(resumed.batch([item]).failures)
    except StreamweaveError:
        is_refused = True
    resumed.node.closed()
    assert table.execute("SELECT * FROM t") == [(0,), *[tuple(item.values())] * (not is_refused)]


def test_an_edit_of_the_graph_is_not_taken_for_a_crash_of_the_server(table, job_for):
    job = job_for(table, key="n")
    job.run(2)
    graph = sw.Graph("g", sw.Replay("rows", numbered(4), time="n") >> table.sink(key="n"))
    assert warned(graph.run_to_end(store=job.store, resume=True)) == []
