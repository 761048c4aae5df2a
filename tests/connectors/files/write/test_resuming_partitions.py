"""Partitions have each row once after crashes, and no run removes a file that the sink has not written."""

import asyncio
import errno
import random
import signal
import subprocess
import sys

import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile, ParquetFile
from streamweave_lab.connectors.files.write.partitioned import journal, spools
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing import Drive
from tests.cluster.forked import forked_workers
from tests.connectors import on_worker
from tests.connectors.driven import kill
from tests.connectors.files.test_on_real_workers import Slow, cause
from tests.connectors.files.write.test_partitions import files_in
from tests.connectors.files.write.test_starting_and_resuming_files import resumed, said, saved, sink
from tests.waiting import until

READERS = {".csv": pl.read_csv, ".parquet": pl.read_parquet, ".jsonl": pl.read_ndjson}
every_layout = pytest.mark.parametrize(
    ("name", "limits"),
    [("a.parquet", {}), ("{k}.parquet", {}), ("a.csv", {"max_rows": 3}), ("{k}/a.jsonl", {"max_bytes": 50})],
)


def keyed(*span):
    return [{"n": n, "k": n % 3 + n // 20} for n in range(*span)]


def numbers(folder):
    return sorted(
        n
        for suffix, read in READERS.items()
        for file in folder.rglob(f"*{suffix}")
        if file.is_file()
        for n in read(file)["n"]
    )


@every_layout
@pytest.mark.parametrize("keep", [False, True])
def test_a_run_resumes_from_any_earlier_checkpoint(tmp_path, name, limits, keep):
    chance, position, states = random.Random(2), 0, []
    drive = Drive(sink(tmp_path / name, partition_by="k", **limits))
    for _ in range(10):
        for _ in range(3):
            states.append((saved(drive), position))
            drive.node.make_durable()
            drive.batch(keyed(position, position := position + chance.randrange(1, 6)))
        kill(drive) if chance.random() < 0.5 else drive.node.closed()
        del states[len(states) - chance.randrange(3) :]
        position = position if keep else states[-1][1]
        drive = resumed(tmp_path / name, states[-1][0], keep=keep, partition_by="k", **limits)
        assert not said(drive, "sink.file_changed")
    drive.finish()
    assert numbers(tmp_path) == list(range(position))
    if name == "{k}.parquet" and not keep:
        assert set(files_in(tmp_path)) == {name.format(**row) for row in keyed(position)}


@every_layout
def test_workers_that_die_or_hang_write_each_row_once(tmp_path, name, limits, monkeypatch):
    monkeypatch.setattr(on_worker, "numbered", keyed)
    out = sink(tmp_path / name, partition_by="k", **limits)
    assert not on_worker.through_failures(out, 1, 60, lambda: numbers(tmp_path))
    assert numbers(tmp_path) == list(range(60))


@pytest.mark.parametrize(("first", "then"), [({}, {}), ({"shards": 3}, {}), ({}, {"shards": 2})])
def test_mode_applies_to_the_files_of_all_earlier_runs(tmp_path, first, then):
    def write(rows, how, **mode):
        spread = sw.Replay("rows", rows) >> sw.Reduce("newest", lambda _, row: row, initial=None, key="n")
        sw.Graph("g", spread >> CSVFile("out", tmp_path / "a", partition_by="k", **mode)).run_to_end(**how)
        return numbers(tmp_path)

    write(keyed(30), first)
    with pytest.raises((RunFailedError, FileExistsError), match="already holds"):
        write(keyed(1), then)
    assert write(keyed(30, 40), then, mode="append") == list(range(40))
    assert write(keyed(1), then, mode="replace") == [0]


def test_files_of_others_and_changed_ones_stay_with_a_warning(tmp_path):
    path = tmp_path / "{k}.csv"
    Drive(sink(path, partition_by="k")).batch(keyed(2)).finish()
    for name in ("1.csv", "2.csv", "2-000003.csv"):
        (tmp_path / name).write_text("n\n99\n")
    drive = Drive(sink(path, partition_by="k", mode="replace"))
    state = saved(drive)
    assert said(drive.batch(keyed(3)).finish(), "data.files_left")
    assert numbers(tmp_path) == [0, 1, 2, 99, 99, 99]
    resumed(path, state, partition_by="k").finish()
    assert numbers(tmp_path) == [99, 99, 99]


def test_a_second_writer_is_refused_and_so_is_a_run_that_would_lose_or_double_rows(tmp_path):
    path = tmp_path / "a.jsonl"
    first = Drive(sink(path, partition_by="k")).batch(keyed(2))
    with pytest.raises(StateError):
        Drive(sink(path, partition_by="k", mode="replace")).sleep(0)
    state = saved(first)
    kill(first)
    with pytest.raises(FileExistsError):
        Drive(sink(path, partition_by="k", mode="append")).sleep(0)
    for names in (None, "n"):
        with pytest.raises(StateError, match="partition_by"):
            Drive(sink(path, partition_by=names)).node.restore(state)
    Drive(sink(path, partition_by="k", mode="replace")).finish()
    with pytest.raises(StateError, match="another run"):
        resumed(path, state, partition_by="k")


def test_a_write_that_fails_leaves_none_of_its_rows(tmp_path, monkeypatch):
    def fill_disk(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    drive = Drive(JSONLinesFile("out", tmp_path / "a", partition_by="k")).batch(keyed(1))
    with monkeypatch.context() as patch:
        patch.setattr(journal, "add_line", fill_disk)
        with pytest.raises(OSError, match="space"):
            drive.batch(keyed(3, 6))
    drive.batch(keyed(1, 3)).finish()
    assert numbers(tmp_path) == [0, 1, 2]


def test_the_notes_of_files_that_were_moved_away_do_not_pile_up(tmp_path, monkeypatch):
    monkeypatch.setattr(spools, "_MAX_GONE", 3)
    drive = Drive(CSVFile("out", tmp_path / "{k}.csv", partition_by="k", max_rows=1))
    for row in keyed(20):
        drive.batch([row])
        next(tmp_path.glob("*.csv")).unlink()
    drive.finish()
    assert len([*tmp_path.rglob("*.note")]) < 8


KILLED = """
import asyncio, os, signal, sys
import streamweave_lab as sw
from streamweave_lab import connectors as c

steps = int(sys.argv[1])

def die(event, arguments):
    global steps
    if event in ("os.rename", "os.remove") and "out/" in str(arguments[0]):
        steps -= 1
        if not steps:
            os.kill(os.getpid(), signal.SIGKILL)

async def main():
    rows = c.Parquet("rows", "in", time="at")
    hive = c.ParquetFile("hive", "out/hive", partition_by=["day", "k"], max_rows=900)
    graph = sw.Graph("killed", rows >> hive, rows >> c.CSVFile("days", "out/days/{day}.csv", partition_by="day"))
    await graph.start(store=sw.SqliteStore("state.db"), resume=True, checkpoint_every=0.01).done()

sys.addaudithook(die)
asyncio.run(main())
"""


@pytest.mark.systems
def test_each_row_is_there_once_after_sigkill_and_resume(tmp_path):
    at = pl.from_epoch(1_709_251_200 + pl.col("n") * 30).dt.replace_time_zone("UTC")
    rows = pl.DataFrame({"n": range(57_600)}).with_columns(at=at, day=at.dt.date(), k=pl.col("n") % 2)
    rows.write_parquet(tmp_path / "in")
    (tmp_path / "out/days").mkdir(parents=True)
    for step in (40, 3, 62, 51, 0):
        ended = subprocess.run([sys.executable, "-c", KILLED, str(step)], cwd=tmp_path, timeout=300, check=False)
        assert ended.returncode == (-signal.SIGKILL if step else 0)
    assert pl.read_parquet(tmp_path / "out/hive").sort("n").equals(rows)
    assert numbers(tmp_path / "out/days") == list(range(len(rows)))
    assert len(files_in(tmp_path / "out/days")) == 20


@pytest.mark.systems
@forked_workers()
def test_each_row_is_there_once_after_a_worker_was_killed(tmp_path):
    for file in range(12):
        (tmp_path / f"{file}.in").write_text("".join(f'{{"n": {n}, "k": {n % 5}}}\n' for n in range(file, 12_000, 12)))
    source = Slow("numbers", tmp_path / "*.in")
    source.hurry = tmp_path / "hurry"

    async def main():
        graph = sw.Graph("spread", source >> ParquetFile("out", tmp_path / "a", partition_by="k", max_seconds=0.5))
        run = graph.start(workers=2, shards=4, store=sw.SqliteStore(tmp_path / "state.db"))
        try:
            await until(lambda: len([*tmp_path.glob("a/*/*")]) > 6, during=run)
            await cause(run, "kill", None)
        finally:
            source.hurry.touch()
        await asyncio.wait_for(run.done(), 120)

    asyncio.run(main())
    assert pl.read_parquet(tmp_path / "a").sort("n").rows() == [(n, n % 5) for n in range(12_000)]
