"""A lake table holds each row once: through stops, failed commits, other writers, and returns to a savepoint."""

import asyncio
import random
from pathlib import Path

import pytest
from pyiceberg.exceptions import ForbiddenError, NoSuchNamespaceError

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.cluster import dask
from streamweave_lab.connectors.files.write.staged import stage
from streamweave_lab.connectors.lakes.delta_target import DeltaTarget
from streamweave_lab.connectors.lakes.iceberg_target import IcebergTarget
from streamweave_lab.errors import AwayError, RunFailedError, StateError
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.testing.between_runs import _Numbers
from streamweave_lab.testing.loop import run_virtual
from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput
from tests.connectors.lakes.runs import by_id, paced, said, sales, write
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

ROWS = sales(0, 12)


@pytest.fixture(params=["chunks", "tails"])
def staging(request, monkeypatch):
    """Few rows stay in the checkpoint. This has them uploaded too."""
    if request.param == "chunks":
        monkeypatch.setattr(stage, "TAIL_BYTES", 0)


def chunks_in(folder):
    return [file for file in folder.glob("**/_streamweave/staged/*/*") if file.is_file()]


class Job:
    """Writes row n at second n, with a store."""

    def __init__(self, lake, folder, **options):
        self.lake, self.folder, self.options = lake, folder, {"mode": "append", "partition_by": "day"} | options

    def start(self, **options):
        return paced(self.lake.make(self.folder, **self.options), ROWS).start(store=self.folder / "state.db", **options)

    def stop_after(self, *steps, **options):
        """A number waits so many seconds, None takes a checkpoint, and a text makes a savepoint."""

        async def main():
            run = self.start(**options)
            for step in steps:
                if isinstance(step, float):
                    await asyncio.sleep(step)
                else:
                    await (run.checkpoint() if step is None else run.savepoint(step))
            await run.stop()
            return run

        return run_virtual(main())

    def finish(self, **options):
        async def main():
            await (run := self.start(**options)).done()
            return run

        return run_virtual(main())

    def rows(self):
        return by_id(self.lake.read(self.folder))


def test_checkpoints_make_no_files_and_a_resume_continues_the_staged_ones(lake, tmp_path, staging):
    job = Job(lake, tmp_path)
    run = job.stop_after(2.5, None, 2.0, None, 2.0)
    assert job.rows() == []
    assert [(loss.place, loss.items) for loss in run.status().losses] == [("out", 2)]
    job.stop_after(1.5, None, 1.0, resume=True)
    job.finish(resume=True)
    assert job.rows() == ROWS
    assert len(lake.files(tmp_path)) == 2
    assert chunks_in(tmp_path) == []


def test_a_checkpoint_has_the_names_of_many_rows_and_not_the_rows(tmp_path):
    async def main():
        rows = [{"id": n, "text": random.Random(n).randbytes(5_000)} for n in range(300)]
        run = paced(c.DeltaTable("out", tmp_path / "t"), rows).start(store=tmp_path / "state.db", checkpoint_every=1000)
        await asyncio.sleep(200.5)
        saved = await run.checkpoint()
        await run.stop()
        return saved.bytes

    assert run_virtual(main()) < 20_000
    assert sum(file.stat().st_size for file in chunks_in(tmp_path)) > 1_000_000


@pytest.mark.parametrize(("limit", "commits"), [({"max_seconds": 3.5}, 3), ({"max_bytes": 40}, 3), ({}, 1)])
def test_a_limit_commits_all_partitions_together(lake, tmp_path, limit, commits):
    paced(lake.make(tmp_path, partition_by="day", **limit), ROWS).run_to_end()
    assert by_id(lake.read(tmp_path)) == ROWS
    assert len(lake.files(tmp_path)) == 2 * commits


def test_rows_appear_after_max_seconds_although_no_more_come(lake, tmp_path):
    async def main():
        run = sw.Graph("g", sw.Replay("rows", ROWS, every=15) >> lake.make(tmp_path, max_seconds=10)).start()
        await asyncio.sleep(9)
        assert lake.read(tmp_path) == []
        await asyncio.sleep(2)
        assert lake.read(tmp_path) == ROWS[:1]
        await asyncio.sleep(5)
        await run.stop()
        assert [(loss.place, loss.items) for loss in run.status().losses] == [("out", 1)]

    run_virtual(main())


def break_commits(monkeypatch, lake, around):
    """Have `around(commit)` make each commit of files."""
    kind = DeltaTarget if isinstance(lake, DeltaOutput) else IcebergTarget
    commit = kind.commit
    monkeypatch.setattr(kind, "commit", lambda *arguments: around(lambda: commit(*arguments)))


@pytest.mark.parametrize("has_landed", [False, True])
def test_a_run_that_dies_at_its_commit_is_resumed_exactly(lake, tmp_path, monkeypatch, staging, has_landed):
    def die(commit):
        if has_landed:
            commit()
        raise MemoryError

    job = Job(lake, tmp_path, max_seconds=4.5)
    with monkeypatch.context() as patch:
        break_commits(patch, lake, die)
        with pytest.raises(RunFailedError):
            job.finish()
    job.finish(resume=True)
    assert job.rows() == ROWS
    assert len([*tmp_path.glob("table/**/*.parquet")]) == len(lake.files(tmp_path))


def test_a_commit_whose_answer_is_lost_is_not_made_again(lake, tmp_path, monkeypatch):
    def lose_answer(commit):
        commit()
        raise ConnectionResetError

    break_commits(monkeypatch, lake, lose_answer)
    paced(lake.make(tmp_path, max_seconds=4.5), ROWS).run_to_end()
    assert by_id(lake.read(tmp_path)) == ROWS


def test_the_rows_that_come_while_a_table_is_away_share_one_commit(lake, tmp_path, monkeypatch):
    def answer_late(commit):
        if asyncio.get_running_loop().time() < back:
            raise AwayError("the store is away")
        return commit()

    async def main():
        nonlocal back
        back = asyncio.get_running_loop().time() + 9.5
        await paced(lake.make(tmp_path, max_seconds=1.5), ROWS).start().done()

    back = 0
    break_commits(monkeypatch, lake, answer_late)
    run_virtual(main())
    assert by_id(lake.read(tmp_path)) == ROWS
    assert len(lake.files(tmp_path)) == 3


def test_a_slow_commit_is_followed_by_a_longer_wait(tmp_path, monkeypatch):
    def take_a_second(commit):
        lags.append(1.0)
        return commit()

    lags, delta = [], DeltaOutput()
    wall = VirtualClock.wall
    monkeypatch.setattr(VirtualClock, "wall", lambda clock: wall(clock) + sum(lags))
    break_commits(monkeypatch, delta, take_a_second)
    paced(delta.make(tmp_path, max_seconds=0.5), ROWS).run_to_end()
    assert by_id(delta.read(tmp_path)) == ROWS
    assert len(delta.files(tmp_path)) == 4


def test_a_worker_that_was_thought_dead_cannot_commit_the_same_rows(lake, tmp_path, monkeypatch):
    job = Job(lake, tmp_path, max_seconds=100)
    late = []

    def hang(commit):
        late.append(commit)
        raise MemoryError

    with monkeypatch.context() as patch:
        break_commits(patch, lake, hang)
        with pytest.raises(RunFailedError):
            job.finish()
    job.finish(resume=True)
    assert late[0]() is False
    assert job.rows() == ROWS


def test_another_writer_and_a_compaction_may_come_before_each_commit(lake, tmp_path, monkeypatch):
    others = sales(100, 103)
    todo = [*others]

    def interfere(commit):
        if todo:
            lake.append(tmp_path, [todo.pop()])
            lake.compact(tmp_path)
        return commit()

    break_commits(monkeypatch, lake, interfere)
    paced(lake.make(tmp_path, mode="append", max_seconds=4.5), ROWS).run_to_end()
    assert by_id(lake.read(tmp_path)) == ROWS + others


def test_another_shard_may_create_the_iceberg_namespace_at_the_same_moment(tmp_path, monkeypatch):
    catalog = (lake := IcebergOutput()).catalog(tmp_path)
    catalog.create_namespace("shop")
    exists, outdated = type(catalog).namespace_exists, iter([False])
    monkeypatch.setattr(type(catalog), "namespace_exists", lambda *arguments: next(outdated, exists(*arguments)))
    write(lake.make(tmp_path), ROWS)
    assert by_id(lake.read(tmp_path)) == ROWS
    assert [*outdated] == []


def test_an_iceberg_namespace_that_cannot_be_created_fails_the_run_with_its_own_error(tmp_path, monkeypatch):
    def refuse(*_):
        raise ForbiddenError("only admins create namespaces")

    def miss(*_):
        raise NoSuchNamespaceError("shop")

    kind = type((lake := IcebergOutput()).catalog(tmp_path))
    monkeypatch.setattr(kind, "create_namespace", refuse)
    monkeypatch.setattr(kind, "create_table_transaction", miss)
    with pytest.raises(RunFailedError, match="only admins"):
        write(lake.make(tmp_path), ROWS)


def test_a_table_that_is_dropped_during_the_run_fails_it(lake, tmp_path):
    async def main():
        run = paced(lake.make(tmp_path, max_seconds=2), ROWS).start()
        await asyncio.sleep(3.5)
        lake.drop(tmp_path)
        await run.done()

    with pytest.raises(RunFailedError, match="has lost the rows of this run"):
        run_virtual(main())


# --- A second run ---


def test_a_second_run_appends_with_a_warning_unless_that_was_chosen(lake, tmp_path):
    runs = [write(lake.make(tmp_path, mode=mode), ROWS[:1]) for mode in (None, None, "append")]
    assert [len(said(run, "sink.old_rows")) for run in runs] == [0, 1, 0]
    assert lake.read(tmp_path) == ROWS[:1] * 3
    with pytest.raises(RunFailedError, match="has rows, and the sink would add to them"):
        write(lake.make(tmp_path, mode="new"), ROWS)


def test_replacing_removes_old_rows_only_with_its_first_commit(lake, tmp_path):
    write(lake.make(tmp_path, partition_by="day"), old := sales(50, 52))
    lake.append(tmp_path, others := sales(100, 101))
    job = Job(lake, tmp_path, mode="replace", max_seconds=4.5)
    job.stop_after(2.5, None)
    assert job.rows() == old + others
    job.stop_after(6.5, None, resume=True)
    lake.append(tmp_path, others)
    job.finish(resume=True)
    assert job.rows() == ROWS + others


def test_replacing_with_no_rows_empties_the_table(lake, tmp_path):
    write(lake.make(tmp_path), ROWS)
    write(lake.make(tmp_path), [])
    assert lake.read(tmp_path) == []


def test_a_run_whose_rows_another_has_replaced_cannot_be_resumed(lake, tmp_path):
    job = Job(lake, tmp_path, max_seconds=2)
    job.stop_after(5.5, None)
    write(lake.make(tmp_path), sales(50, 90))
    with pytest.raises((RunFailedError, StateError), match="deleted, replaced or set back"):
        job.finish(resume=True)


def test_a_resume_allows_deleted_rows_but_not_a_table_that_was_set_back(lake, tmp_path):
    job = Job(lake, tmp_path, max_seconds=2.5)
    job.stop_after(6.5, None)
    lake.clear(tmp_path, "id = 0")
    job.stop_after(3.0, None, resume=True)
    table = lake.table(tmp_path)
    if isinstance(lake, DeltaOutput):
        table.restore(1)
    else:
        table.manage_snapshots().rollback_to_snapshot(table.snapshots()[0].snapshot_id).commit()
    with pytest.raises((RunFailedError, StateError), match="overwritten or set back"):
        job.finish(resume=True)


def test_deleted_chunks_refuse_a_resume_or_are_counted(lake, tmp_path, monkeypatch):
    monkeypatch.setattr(stage, "TAIL_BYTES", 0)
    job = Job(lake, tmp_path)
    job.stop_after(2.5, None, 2.0, None)
    chunks_in(tmp_path)[0].unlink()
    with pytest.raises(
        (RunFailedError, StateError), match=r"unfinished files .* were deleted, so the output lacks 5 rows"
    ):
        job.finish(resume=True)
    run = job.finish(resume=True, allow_changed=True)
    assert [(loss.place, loss.items) for loss in run.status().losses] == [("out", 5)]
    assert job.rows() == ROWS[5:]
    assert chunks_in(tmp_path) == []


@pytest.mark.parametrize("is_ended", [False, True])
def test_a_chunk_that_is_cut_short_refuses_the_resume(tmp_path, monkeypatch, is_ended):
    monkeypatch.setattr(stage, "TAIL_BYTES", 0)
    job = Job(DeltaOutput(), tmp_path)
    job.stop_after(2.5, None)
    (chunk := chunks_in(tmp_path)[0]).write_bytes(chunk.read_bytes()[:-1])
    if is_ended:  # as by a move to other shards that was killed
        note = next(tmp_path.glob("**/notes/*"))
        note.with_name(note.name.replace("begun", "ended")).touch()
    with pytest.raises((RunFailedError, StateError), match="are damaged; restore that folder"):
        job.finish(resume=True)


def test_another_path_is_refused_while_rows_are_staged_for_the_former(tmp_path, staging):
    def graph(name):
        return paced(c.DeltaTable("out", tmp_path / name / "table"), ROWS)

    async def main():
        store = tmp_path / "state.db"
        run = graph("a").start(store=store)
        await asyncio.sleep(2.5)
        await run.checkpoint()
        await run.stop()
        with pytest.raises((RunFailedError, StateError), match="has not yet published 3 rows"):
            await graph("b").start(store=store, resume=True).done()
        run = graph("b").start(store=store, resume=True, allow_changed=True)
        await asyncio.sleep(2.5)
        await run.suspend()
        assert [(loss.place, loss.items) for loss in run.status().losses] == [("out", 3)]
        assert "has lost 3 rows" in said(run, "sink.rows_lost")[0]
        await graph("c").start(store=store, resume=True).done()

    run_virtual(main())
    second, third = (by_id(DeltaOutput().read(tmp_path / name)) for name in "bc")
    assert second
    assert second + third == ROWS[3:]


# --- Going back ---


def test_going_back_cuts_files_at_the_savepoint_and_keeps_the_rows_of_others(lake, tmp_path, staging):
    job = Job(lake, tmp_path, max_seconds=4.5)
    job.stop_after(6.5, "good", 4.0)
    lake.append(tmp_path, others := sales(100, 102))
    assert job.rows() == ROWS[:10] + others
    for removed in (3, 5):  # the second return also removes the rows of the writer that the first has begun
        run = job.stop_after(0.1, resume="good")
        assert job.rows() == ROWS[:7] + others
        assert f"removed {removed} rows" in said(run, "sink.rows_removed")[0]
        job.finish(resume=True)
        assert job.rows() == ROWS + others
    assert chunks_in(tmp_path) == []


@pytest.mark.parametrize("last", ["a", "b"])
def test_going_back_to_before_a_change_of_the_path_removes_the_later_rows(tmp_path, last):
    def graph(name):
        return paced(c.DeltaTable("out", tmp_path / name / "table", max_seconds=0.2), ROWS)

    async def main():
        run = graph("a").start(store=(store := tmp_path / "state.db"))
        await asyncio.sleep(2.5)
        await run.savepoint("good")
        await run.suspend()
        run = graph("b").start(store=store, resume=True)
        await asyncio.sleep(2.5)
        await run.suspend()
        for resume in (True, "good"):
            await graph(last).start(store=store, resume=resume).done()

    run_virtual(main())
    assert by_id(DeltaOutput().read(tmp_path / last)) == (ROWS if last == "a" else ROWS[3:])


def test_a_new_writer_without_a_store_counts_only_its_own_rows_as_dropped(tmp_path):
    async def main():
        for name, resume in (("a", False), ("b", True)):
            run = paced(c.DeltaTable("out", tmp_path / name), ROWS).start(resume=resume)
            await asyncio.sleep(2.5)
        await run.stop()
        return [loss.items for loss in run.status().losses], run["rows"].position

    losses, position = run_virtual(main())
    assert losses == [position - 3]


def test_going_back_to_rows_that_are_still_staged_survives_a_resume_in_between(lake, tmp_path, staging):
    job = Job(lake, tmp_path)
    job.stop_after(2.5, "good", 2.0, None)
    job.stop_after(2.5, None, resume=True)
    job.finish(resume="good")
    assert job.rows() == ROWS


@pytest.mark.parametrize("work", ["compaction", "deletion"])
def test_going_back_is_refused_if_it_would_undo_the_work_of_another_program(lake, tmp_path, work):
    job = Job(lake, tmp_path, max_seconds=2.5)
    job.stop_after(3.5, "good", 6.0)
    lake.compact(tmp_path) if work == "compaction" else lake.clear(tmp_path, "id = 6")
    before = job.rows()
    with pytest.raises((RunFailedError, StateError), match="going back would undo that work"):
        job.finish(resume="good")
    assert job.rows() == before
    run = job.finish(resume="good", allow_changed=True)
    assert "there twice" in said(run, "sink.rows_kept")[0]
    assert job.rows() == by_id(before + ROWS[4:])


@pytest.mark.parametrize("shards", [None, pytest.param(2, marks=pytest.mark.costly)])
def test_after_a_refused_return_the_newest_checkpoint_continues_exactly(tmp_path, monkeypatch, shards):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    delta = DeltaOutput()
    options = {"store": tmp_path / "state.db"} | ({"workers": 1, "shards": shards} if shards else {})

    async def until_row(end, **more):
        numbers = _Numbers(end, range(0), ends=end == 12)
        rows = sw.Reduce("spread", lambda _, n: n, initial=0, key=int) >> sw.Map("row", ROWS.__getitem__)
        run = sw.Graph("g", numbers >> rows >> delta.make(tmp_path), rows >> sw.Count("seen")).start(**options, **more)
        await run.started()
        await (run.done() if end == 12 else until(lambda: run["seen"].count == end, during=run))
        return run

    async def main():
        await (run := await until_row(4)).savepoint("good")
        await run.suspend()
        await (await until_row(8, resume=True)).suspend()
        delta.compact(tmp_path)
        with pytest.raises((RunFailedError, StateError), match="going back would undo that work"):
            await until_row(12, resume="good")
        await until_row(12, resume=True)

    asyncio.run(main())
    assert by_id(delta.read(tmp_path)) == ROWS


@pytest.mark.one_case_in(8)
@pytest.mark.parametrize("seed", range(24))
def test_random_stops_and_returns_leave_each_row_once(lake, tmp_path, monkeypatch, seed):
    draw = random.Random(seed)
    monkeypatch.setattr(stage, "TAIL_BYTES", draw.choice([0, 20, 1_000]))
    job = Job(
        lake, tmp_path, mode=draw.choice(["new", "append", "replace"]), max_seconds=draw.choice([1.2, 2.2, 3.2, 50])
    )
    job.stop_after(draw.randrange(4) + 0.5, "good", draw.randrange(4) + 0.1)
    for _ in range(3):
        job.stop_after(draw.random(), None, draw.random() * 2, resume=draw.choice([True, True, "good"]))
    job.finish(resume=draw.choice([True, "good"]))
    assert job.rows() == ROWS


def test_a_file_sink_is_refused_inside_a_table(lake, tmp_path):
    write(lake.make(tmp_path, partition_by="day"), ROWS)
    folder = Path(lake.files(tmp_path)[0].removeprefix("file://")).parent
    for sink in (c.CSVFile("out", folder / "more.csv"), c.ParquetFile("out", folder.parent, partition_by="day")):
        with pytest.raises(
            (RunFailedError, StateError), match=r"would never see these rows; use c\.(Delta|Iceberg)Table"
        ):
            write(sink, ROWS)
