"""A file sink changes only files that it can prove to be its own, however much another one is named like them."""

import csv
import gzip
import json
import os
import random
import shutil

import pyarrow.feather
import pyarrow.parquet
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import ArrowFile, CSVFile, JSONLinesFile, Lines, ParquetFile
from streamweave_lab.connectors.files.write import own_files
from streamweave_lab.testing import Drive
from tests.cluster.resuming.conftest import site  # noqa: F401 - a fixture
from tests.cluster.resuming.words import ask, one_more
from tests.connectors.driven import kill
from tests.connectors.files.write.test_starting_and_resuming_files import resumed, said, saved
from tests.connectors.on_worker import OnWorker, numbered, through_failures
from tests.waiting import wait_until

KINDS = {
    ".jsonl": (JSONLinesFile, lambda file: map(json.loads, file.read_text().splitlines())),
    ".csv": (CSVFile, lambda file: csv.DictReader(file.read_text().splitlines())),
    ".csv.gz": (CSVFile, lambda file: csv.DictReader(gzip.decompress(file.read_bytes()).decode().splitlines())),
    ".parquet": (ParquetFile, lambda file: pyarrow.parquet.ParquetFile(file).read(use_threads=False).to_pylist()),
    ".arrow": (ArrowFile, lambda file: pyarrow.feather.read_table(file, use_threads=False).to_pylist()),
}
SHARDS = ["", "", "", ".shard-0", ".shard-1", ".shard-2", ".shard-12", ".shard-01"]
ENDINGS = ["", "-010324", "-20240101", "-240101", "-1", "-0001", "-0000002", "-000000", "-1a2b3c4d-line-0", "-old"]
NEXT_PARTS = [f"-{number:06}" for number in range(1, 12)]


class Folder:
    """The folder of a sink, in which other people keep files with similar names."""

    def __init__(self, folder, suffix, seed=0):
        folder.mkdir(exist_ok=True)
        self.path, self.suffix, self.chance = folder / f"rows{suffix}", suffix, random.Random(seed)
        self.others = {}

    def sink(self, name="rows", **settings):
        return KINDS[self.suffix][0](name, self.path, **settings)

    def part(self, ending):
        return self.path.with_name(f"rows{ending}{self.suffix}")

    def put(self, file, content=b'{"n":-1}\n'):
        file.write_bytes(content)
        os.utime(file, (1e9, 1e9))
        self.others[file] = content

    def litter(self, files=6):
        choice = self.chance.choice
        for _ in range(files):
            name = self.part(choice(SHARDS) + choice(choice([ENDINGS, NEXT_PARTS, [""]]))).name
            file = self.path.with_name(choice([*["{}"] * 9, "{}.new", "{}.tmp", "{}.1", ".{}.new", "{}~"]).format(name))
            if file != self.path and not file.exists():
                self.put(file, choice([b'{"n":-1}\n', b"n\r\n-1\r\n", b"no line end"]))

    def numbers(self):
        """Return the rows in the sink's files, after checking that the others are untouched."""
        assert {file: (file.read_bytes(), file.stat().st_mtime) for file in self.others} == {
            file: (content, 1e9) for file, content in self.others.items()
        }
        files = set(self.path.parent.glob("rows*")) - set(self.others)
        return sorted(int(row["n"]) for file in files for row in KINDS[self.suffix][1](file))


@pytest.fixture(params=[".jsonl", ".csv"])
def folder(request, tmp_path):
    return Folder(tmp_path, request.param)


def drawn(tmp_path, seed):
    """Return a folder with other files, and the settings of its sink. Thirty seeds in a row have each combination."""
    folder = Folder(tmp_path / "out", [*KINDS][seed % 5], seed)
    folder.litter(12)
    return folder, {"mode": ["new", "append", "replace"][seed % 3], "max_bytes": [None, 30][seed % 2]}


def forget_notes(folder):
    """Leave the hidden files as an earlier release has written them."""
    for notes in folder.path.parent.glob(".*.commits/files-1"):
        shutil.rmtree(notes)


# --- Whatever lies beside the sink ---


@pytest.mark.filterwarnings("ignore:.*cannot prove that it wrote")
@pytest.mark.one_case_in(13)
@pytest.mark.parametrize("seed", range(60))
def test_runs_that_follow_each_other_leave_other_files_unchanged(tmp_path, seed):
    folder, settings = drawn(tmp_path, seed)
    how, expected = {"shards": 3} if seed >= 30 else {}, []
    for run, mode in enumerate([settings["mode"], "append", "replace"]):
        rows = numbered(run * 10, run * 10 + 10)
        path = sw.Replay("numbers", rows) >> sw.Reduce("newest", lambda _, row: row, initial=None, key="n")
        sw.Graph("g", path >> folder.sink(**settings | {"mode": mode})).run_to_end(**how)
        expected = [*(expected if mode == "append" else ()), *(row["n"] for row in rows)]
        assert folder.numbers() == expected
        folder.litter()


@pytest.mark.filterwarnings("ignore:.*cannot prove that it wrote")
@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("seed", range(10))
def test_the_mode_of_a_run_on_one_loop_applies_to_the_files_of_earlier_shards(tmp_path, seed):
    folder, settings = drawn(tmp_path, seed)

    def graph(rows, mode):
        path = sw.Replay("numbers", rows) >> sw.Reduce("newest", lambda _, row: row, initial=None, key="n")
        return sw.Graph("g", path >> folder.sink(**settings | {"mode": mode}))

    graph(numbered(10), "new").run_to_end(shards=3)
    with pytest.raises(sw.errors.RunFailedError, match=r"rows\.shard-"):
        graph(numbered(10, 20), "new").run_to_end()
    graph(numbered(20, 30), "replace").run_to_end()
    assert folder.numbers() == [*range(20, 30)]


@pytest.mark.one_case_in(23)
@pytest.mark.parametrize("seed", range(120))
def test_crashes_and_resumes_leave_files_unchanged_that_appear_at_any_time(tmp_path, seed):
    folder, settings = drawn(tmp_path, seed)
    chance, drive, end = folder.chance, Drive(folder.sink(**settings)), 0
    states = [(saved(drive), 0)]
    for _ in range(5):
        for _ in range(chance.randrange(4)):
            drive.batch(numbered(end, end := end + chance.randrange(1, 6)))
            folder.litter(2)
            if chance.random() < 0.4:
                states.append((saved(drive), end))
        chance.choice([kill, lambda drive: drive.node.closed()])(drive)
        folder.litter(2)
        keep = chance.random() < 0.3
        drive = resumed(folder.path, states[-1][0], keep=keep, **settings)
        end = end if keep else states[-1][1]
        if keep:
            states.append((saved(drive), end))
        folder.litter(2)
    drive.batch(numbered(end, end + 1)).finish()
    assert folder.numbers() == list(range(end + 1))


@pytest.mark.one_case_in(23)
@pytest.mark.parametrize("seed", range(90))
def test_workers_that_die_or_hang_leave_files_unchanged_that_appear_at_any_time(tmp_path, seed):
    folder, settings = drawn(tmp_path, seed)

    def read():
        folder.litter(2)
        return folder.numbers()

    through_failures(folder.sink(**settings).among_shards(frozenset({0, 1})).on_shard(0), seed, 25, read)
    assert folder.numbers() == list(range(25))


@pytest.mark.systems
@pytest.mark.one_case_in(12)
@pytest.mark.parametrize("seed", range(12))
def test_going_back_across_resizes_leaves_other_files_unchanged(site, seed):  # noqa: F811 - the fixture
    chance = random.Random(seed)
    folders = [Folder(site.folder / str(each), suffix, seed) for each, suffix in enumerate([*KINDS] * 2)]
    mode = ["new", "append", "replace"][seed % 3]

    def run(**options):
        for folder in folders:
            folder.litter(8)
        words = Lines("lines", site.folder / "in.txt", follow=True)
        rows = words >> sw.Reduce("count", one_more, initial=("", 0), key=str) >> sw.Map("row", as_number)
        sinks = [each.sink(f"s{n}", mode=mode, max_bytes=[None, 30][n % 2]) for n, each in enumerate(folders)]
        graph = sw.Graph("site", rows >> sw.Count("seen"), *(rows >> sink for sink in sinks))
        return site.work(site.start(graph, chance.choice([0, 0, 1, 2, 3]), **options))

    first = run()
    ask(first, "savepoint", "before")
    ask(site.work(first), "suspend")
    ask(run(), "suspend")
    assert ask(run(resume="before"), "drain").complete
    for folder in folders:
        assert folder.numbers() == sorted(as_number(row)["n"] for row in site.expected()), folder.path


@pytest.mark.systems
def test_going_back_keeps_a_file_that_is_named_after_a_shard_without_rows(site):  # noqa: F811 - the fixture
    folder = Folder(site.folder / "out", ".csv")
    first = site.work(site.start(site.graph(sink=folder.sink()), 3), lines=1)
    ask(first, "savepoint", "before")
    for shard in range(3):
        folder.put(folder.part(f".shard-{shard}"), b"n\r\n-1\r\n")
    ask(first, "suspend")
    assert ask(site.start(site.graph(sink=folder.sink()), 0, resume="before"), "drain").complete
    assert {file: file.read_bytes() for file in folder.others} == folder.others


def as_number(change):
    return {"n": int(change[0][1:]) * 1000 + change[1]}


# --- What is no proof ---


def test_a_date_in_a_name_is_neither_continued_nor_deleted_nor_mentioned(folder):
    for ending in ("-010324", "-20240101"):
        folder.put(folder.part(ending))
    for mode in ("new", "replace", "append"):
        assert not Drive(folder.sink(mode=mode, max_bytes=1)).batch(numbered(2)).finish().events
    assert folder.numbers() == [0, 0, 1, 1]
    assert folder.part("-000003").exists()


def test_replace_keeps_a_part_that_was_overwritten_renamed_or_moved_and_says_what_to_do(folder):
    Drive(folder.sink(max_bytes=1)).batch(numbered(5)).finish()
    folder.put(folder.part("-000001"))
    (archive := folder.path.with_name("archive")).mkdir()
    for number, place in ((2, folder.part("-010324")), (3, archive / folder.part("-000003").name)):
        folder.put(place, folder.part(f"-00000{number}").rename(place).read_bytes())
    drive = Drive(folder.sink(mode="replace")).batch(numbered(7, 8)).finish()
    assert folder.numbers() == [7]
    [text] = said(drive, "data.files_left")
    assert folder.part("-000001").name in text
    assert "delete what is old output yourself" in text


def test_a_resume_keeps_a_file_that_has_taken_the_place_of_a_later_part(folder):
    drive = Drive(folder.sink(max_bytes=1)).batch(numbered(1))
    state = saved(drive)
    kill(drive.batch(numbered(1, 5)))
    folder.put(folder.part("-000003"))
    resumed(folder.path, state, max_bytes=1).batch(numbered(1, 5)).finish()
    assert folder.numbers() == list(range(5))


def test_a_sink_does_not_take_the_files_of_one_whose_path_is_named_like_a_part(folder):
    for ending in ("-000001", ".shard-5"):
        Drive(KINDS[folder.suffix][0]("other", folder.part(ending), max_bytes=1)).batch(numbered(3)).finish()
    for file in folder.path.parent.glob("rows*"):
        folder.put(file, file.read_bytes())
    worker = OnWorker(folder.sink(mode="replace").among_shards(frozenset({0})))
    worker.commit(numbered(1))
    worker.finish().commit()
    assert folder.numbers() == [0]


@pytest.mark.parametrize("is_ours", [False, True])
def test_an_inode_does_not_prove_that_a_file_was_the_empty_one_of_a_checkpoint(tmp_path, is_ours):
    folder = Folder(tmp_path, ".jsonl")
    folder.path.touch()
    drive = Drive(folder.sink())
    state = saved(drive)
    kill(drive.batch(numbered(2)))
    moved = folder.path.rename(folder.part("-20240101"))
    if not is_ours:
        folder.put(moved)  # as if it was deleted, and a new file got its inode
    resumed(folder.path, state).batch(numbered(2)).finish()
    assert folder.numbers() == [0, 1]


def test_parts_of_an_earlier_release_without_proof_stay_and_are_named(tmp_path):
    folder = Folder(tmp_path, ".csv")
    Drive(folder.sink(max_rows=1)).batch(numbered(2)).finish()
    forget_notes(folder)
    with pytest.raises(FileExistsError, match=r"rows-000001\.csv, rows-000002\.csv.*delete"):
        Drive(folder.sink(max_rows=1)).sleep(0)
    with pytest.warns(RuntimeWarning, match=r"rows-000001\.csv, rows-000002\.csv.*delete"):
        sw.Graph("g", sw.Replay("numbers", numbered(2, 3)) >> folder.sink(max_rows=1, mode="replace")).run_to_end()
    assert folder.numbers() == [0, 1, 2]


# --- What is proof ---


@pytest.mark.filterwarnings("ignore:.*begins anew")
@pytest.mark.parametrize("shards", [0, pytest.param(2, marks=pytest.mark.systems)])
def test_the_records_of_an_earlier_run_with_a_store_prove_its_parts(folder, site, shards):  # noqa: F811 - the fixture
    def run(rows, **settings):
        path = sw.Replay("numbers", rows) >> sw.Reduce("newest", lambda _, row: row, initial=None, key="n")
        started = site.start(sw.Graph("g", path >> folder.sink(max_bytes=10, **settings)), shards, resume=False)
        wait_until(lambda: started.settled)

    run(numbered(9))
    forget_notes(folder)
    run(numbered(1), mode="replace")
    assert folder.numbers() == [0]


def test_a_copy_of_the_whole_folder_keeps_its_proof(folder, tmp_path_factory):
    Drive(folder.sink(max_bytes=1)).batch(numbered(3)).finish()
    copy = Folder(shutil.copytree(folder.path.parent, tmp_path_factory.mktemp("copy") / "out"), folder.suffix)
    Drive(copy.sink(mode="replace")).batch(numbered(1)).finish()
    assert copy.numbers() == [0]


def test_a_search_through_all_folders_finds_no_note(folder):
    Drive(folder.sink(max_bytes=1)).batch(numbered(3)).finish()
    for pattern in ("rows*", f"*{folder.suffix}"):
        assert {file.parent for file in folder.path.parent.rglob(pattern)} == {folder.path.parent}


def test_notes_do_not_pile_up_while_finished_files_are_taken_away(folder, monkeypatch):
    monkeypatch.setattr(own_files, "_MAX_GONE", 3)
    monkeypatch.setattr(own_files, "_MAX_VERSIONS", 3)
    drive = Drive(folder.sink(max_bytes=1))
    for row in numbered(20):
        drive.batch([row])
        for file in folder.path.parent.glob("rows-*"):
            file.unlink()
    drive.finish()
    assert 0 < sum(len(note.read_text().split()) // 2 for note in folder.path.parent.glob(".*/files-1/*")) <= 7
