"""CSVFile, ParquetFile and ArrowFile write whole files that have each row once."""

import asyncio
import io
import random
import signal
import subprocess
import sys

import pandas as pd
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.connectors.files.write.spooled.columnar import ArrowFile, ParquetFile
from streamweave_lab.connectors.files.write.spooled.csv_file import CSVFile
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing import Drive
from tests.cluster.forked import forked_workers
from tests.connectors.driven import kill
from tests.connectors.files.test_on_real_workers import Slow, cause
from tests.connectors.on_worker import OnWorker, numbered, through_failures
from tests.messages import wording
from tests.waiting import until

KINDS = {
    ".csv": (CSVFile, pd.read_csv),
    ".parquet": (ParquetFile, pd.read_parquet),
    ".arrow": (ArrowFile, pd.read_feather),
}


class Files:
    """Makes sinks for one path, and reads their files with pandas."""

    def __init__(self, path):
        self.path = path
        self.kind, self.read = KINDS[path.suffixes[0]]

    def sink(self, **settings):
        return self.kind("rows", self.path, **settings)

    def paths(self):
        return sorted(self.path.parent.glob("rows*"))

    def parts(self):
        return [self.read(path)["n"].tolist() for path in self.paths()]

    def numbers(self):
        return sorted(n for part in self.parts() for n in part)

    def resumed(self, state, **settings):
        drive = Drive(self.sink(**settings))
        drive.node.restore(EncodedState.of(state, 1).value())
        return drive


@pytest.fixture(params=["rows.csv.gz", "rows.parquet", "rows.arrow"])
def files(request, tmp_path):
    return Files(tmp_path / request.param)


def test_a_file_appears_only_when_it_is_whole(files):
    drive = Drive(files.sink()).batch(numbered(3))
    assert not files.paths()
    drive.finish()
    assert (files.paths(), files.parts()) == ([files.path], [[0, 1, 2]])


def test_files_are_split_by_rows_and_by_time_while_nothing_comes(files):
    drive = Drive(files.sink(max_rows=2, max_seconds=10)).batch(numbered(3)).sleep(9)
    assert files.parts() == [[0, 1]]
    drive.sleep(2)
    assert files.parts() == [[0, 1], [2]]
    drive.sleep(100).finish()
    assert [path.name for path in files.paths()] == [files.path.name.replace("rows", f"rows-00000{n}") for n in (1, 2)]


def test_a_row_larger_than_max_bytes_has_a_file_of_its_own(files):
    Drive(files.sink(max_bytes=1)).batch(numbered(2)).finish()
    assert files.parts() == [[0], [1]]


def test_a_worker_finishes_an_old_file_while_nothing_comes(files):
    worker = OnWorker(files.sink(max_seconds=10))
    worker.commit(numbered(3))
    assert not files.paths()
    worker.sleep(11).commit()
    assert files.parts() == [[0, 1, 2]]


def test_mode_says_what_happens_to_existing_files(files):
    first = Drive(files.sink()).batch(numbered(2)).finish()
    with pytest.raises(FileExistsError):
        Drive(files.sink()).sleep(0)
    Drive(files.sink(mode="append")).batch(numbered(2, 4)).finish()
    with pytest.raises(StateError, match=wording("a later run has the table file")):
        files.resumed(first.node.snapshot())
    assert files.numbers() == [0, 1, 2, 3]
    Drive(files.sink(mode="replace")).batch(numbered(1)).finish()
    assert files.parts() == [[0]]


def test_a_second_writer_is_refused_and_so_is_a_new_run_that_would_lose_rows(files):
    first = Drive(files.sink()).batch(numbered(2))
    with pytest.raises(StateError):
        Drive(files.sink(mode="replace")).sleep(0)
    kill(first)
    with pytest.raises(FileExistsError, match=wording("rows are left in a spool")):
        Drive(files.sink(mode="append")).sleep(0)


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("limits", [{}, {"max_rows": 7}, {"max_bytes": 40}])
def test_a_run_resumes_from_any_earlier_checkpoint(files, limits):
    chance, drive, position, saved = random.Random(1), Drive(files.sink(**limits)), 0, []
    for _ in range(25):
        for _ in range(3):
            saved.append((drive.node.snapshot(), position))
            drive.batch(numbered(position, position := position + chance.randrange(1, 5)))
        if chance.random() < 0.5:
            kill(drive)
        drive.node.closed()
        del saved[len(saved) - chance.randrange(3) :]
        state, position = saved[-1]
        drive = files.resumed(state, **limits)
    drive.finish()
    assert files.numbers() == list(range(position))


def test_a_resumed_run_leaves_a_changed_file_alone_and_reports_a_missing_one(tmp_path):
    files = Files(tmp_path / "rows.csv")
    state = Drive(files.sink()).batch(numbered(2)).finish().node.snapshot()
    with pytest.raises(StateError, match=wording("a table file resumes with other columns")):
        files.resumed(state, columns=["m"])
    files.path.write_bytes(b"n\r\n7\r\n8\r\n")
    with pytest.raises(StateError, match=wording("a table file has changed")):
        files.resumed(state)
    assert files.numbers() == [7, 8]
    files.path.unlink()
    drive = files.resumed(state).batch(numbered(2, 3)).finish()
    assert (files.numbers(), drive.events[0][0]) == ([2], "sink.file_changed")


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("limits", [{}, {"max_rows": 17}, {"max_seconds": 0.5, "max_bytes": 90}])
@pytest.mark.parametrize("seed", range(2))
def test_workers_that_die_or_hang_write_each_row_once(files, limits, seed):
    assert not through_failures(files.sink(**limits), seed, 60, files.numbers)
    assert files.numbers() == list(range(60))


KILLED = """
import asyncio, os, signal, sys
import streamweave_lab as sw
from streamweave_lab.connectors.files.write.spooled.columnar import ArrowFile, ParquetFile
from streamweave_lab.connectors.files.write.spooled.csv_file import CSVFile

renames = int(sys.argv[1])

def die_at_a_rename(event, arguments):
    global renames
    if event in ("os.rename", "os.remove") and str(arguments[0]).endswith(".draft"):
        renames -= 1
        if not renames:
            os.kill(os.getpid(), signal.SIGKILL)

async def main():
    rows = sw.Replay("numbers", range(30_000)) >> sw.Map("row", lambda n: {"n": n})
    graph = sw.Graph(
        "killed",
        rows >> CSVFile("csv", "csv/rows.csv", max_bytes=15_000),
        rows >> ParquetFile("parquet", "parquet/rows.parquet", max_rows=1_700),
        rows >> ArrowFile("arrow", "arrow/rows.arrow"),
    )
    await graph.start(store=sw.SqliteStore("state.db"), resume=True, checkpoint_every=0.01).done()

sys.addaudithook(die_at_a_rename)
asyncio.run(main())
"""


@pytest.fixture
def each_kind(tmp_path):
    for kind in KINDS:
        (tmp_path / kind[1:]).mkdir()
    return [Files(tmp_path / kind[1:] / f"rows{kind}") for kind in KINDS]


@pytest.mark.systems
@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("kills", [[25], [1, 2, 17, 12, 3, 14, 7]])
def test_each_row_is_there_once_after_sigkill_and_resume(tmp_path, each_kind, kills):
    for step in (*kills, 0):
        ended = subprocess.run([sys.executable, "-c", KILLED, str(step)], cwd=tmp_path, timeout=300, check=False)
        assert ended.returncode == (-signal.SIGKILL if step else 0)
        for files in each_kind:
            found = files.numbers()
            assert found == (sorted(set(found)) if step else list(range(30_000)))


def spread_graph(each_kind, total, **limits):
    rows = sw.Replay("numbers", range(total)) >> sw.Map("row", lambda n: {"n": n})
    return sw.Graph("spread", *(rows >> files.kind(files.kind.__name__, files.path, **limits) for files in each_kind))


@pytest.mark.parametrize("how", [{}, {"shards": 3}])
def test_a_run_to_the_end_writes_each_row_once(each_kind, how):
    spread_graph(each_kind, 500).run_to_end(**how)
    for files in each_kind:
        assert files.numbers() == list(range(500))


@pytest.mark.systems
@forked_workers()
def test_each_row_is_there_once_after_a_worker_was_killed(tmp_path, each_kind):
    for file in range(12):
        (tmp_path / f"{file}.in").write_text("".join(f'{{"n": {n}}}\n' for n in range(file, 12_000, 12)))
    source = Slow("numbers", tmp_path / "*.in")
    source.hurry = tmp_path / "hurry"
    limits = [{"max_seconds": 0.5}, {}, {"max_rows": 500}]
    sinks = [files.kind(files.kind.__name__, files.path, **each) for files, each in zip(each_kind, limits, strict=True)]

    async def main():
        graph = sw.Graph("spread", *(source >> sink for sink in sinks))
        run = graph.start(workers=2, shards=4, store=sw.SqliteStore(tmp_path / "state.db"))
        try:
            await until(lambda: len(each_kind[0].paths()) > 6, during=run)
            await cause(run, "kill", None)
        finally:
            source.hurry.touch()
        await asyncio.wait_for(run.done(), 120)

    asyncio.run(main())
    assert len(each_kind[1].paths()) > 1
    for files in each_kind:
        assert files.numbers() == list(range(12_000))


@pytest.mark.parametrize("kind", [CSVFile, ParquetFile, ArrowFile, JSONLinesFile])
def test_a_path_may_begin_with_a_tilde_or_file_but_has_no_login_and_no_false_promise(kind, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    Drive(kind("rows", "~/rows")).batch(numbered(1)).finish()
    assert (tmp_path / "rows").stat().st_size
    Drive(kind("rows", f"file://{tmp_path}/more")).batch(numbered(1)).finish()
    assert (tmp_path / "more").stat().st_size
    urls = ("s3://me:hush@bucket/rows", "s3://bucket", type(tmp_path)("https://host.invalid/a/rows"), "s3://b/rows.zip")
    for path in (*urls, "~/rows.zip", "~/rows.LZ4"):
        with pytest.raises(GraphError) as refused:
            kind("rows", path)
        assert "hush" not in str(refused.value)


@pytest.mark.parametrize(
    ("suffix", "start"), [("gz", b"\x1f\x8b"), ("bz2", b"BZh"), ("xz", b"\xfd7z"), ("zst", b"(\xb5/")]
)
def test_a_csv_file_is_compressed_as_its_name_says_also_after_a_resume(tmp_path, suffix, start):
    files = Files(tmp_path / f"rows.csv.{suffix}")
    state = Drive(files.sink(encoding="utf-16")).batch(numbered(2)).finish().node.snapshot()
    files.resumed(state, encoding="utf-16").batch(numbered(2, 3)).finish()
    assert files.path.read_bytes().startswith(start)
    source = io.BytesIO(pa.input_stream(files.path).read()) if suffix == "zst" else files.path
    assert pd.read_csv(source, encoding="utf-16")["n"].tolist() == [0, 1, 2]
