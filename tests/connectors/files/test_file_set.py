"""Which files a source reads, and which columns they add, is the same for all formats and places."""

import os
from contextlib import chdir
from dataclasses import dataclass

import fsspec
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Lines
from streamweave_lab.connectors.files import pooled_file
from streamweave_lab.errors import GraphError, RunFailedError
from tests.connectors.folders import FORMATS, ids, time_of

each_form = pytest.mark.parametrize("form", FORMATS.values(), ids=FORMATS)
SOME = ["csv", "json", "parquet"]
some_forms = pytest.mark.parametrize("form", [FORMATS[name] for name in SOME], ids=SOME)
NOT_DATA = [
    "_SUCCESS", "_committed_42", "_started_42", "_metadata", "_temporary/0/day=1/part", "_spark_metadata/0",
    ".hidden", "~$book", "part.tmp", "part.PART", "part._COPYING_", "day=1/part.crdownload", "day=1_$folder$",
    "Thumbs.db", "day=1/.part.crc",
]  # fmt: skip


def row(number):
    return [{"t": number, "id": number}]


def run_of(source, **options):
    return sw.Graph("read", source >> sw.Collect("all")).run_to_end(**options)


def read(source, **options):
    return run_of(source, **options)["all"].items


def in_bucket(folder):
    for path in folder.rglob("*"):
        if path.is_file():
            fsspec.filesystem("memory").pipe(f"/{folder.name}/{path.relative_to(folder)}", path.read_bytes())
    return f"memory://{folder.name}/"


@some_forms
@pytest.mark.parametrize("pattern", ["", "**/*"])
@pytest.mark.parametrize("where", ["local", "bucket", "followed"])
def test_bookkeeping_and_unfinished_copies_are_not_read(tmp_path, polled, form, pattern, where):
    data = form.put(tmp_path, "day=1/part", row(1)).read_bytes()
    form.put(tmp_path, "_own", row(2))
    for name in NOT_DATA:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(data)
    place = in_bucket(tmp_path) if where == "bucket" else f"{tmp_path}/"
    drive = polled(form.source("in", place + pattern, follow=where == "followed"))
    assert ids(drive.now() if where == "followed" else drive.to_end()) == [2, 1]
    assert [event for event, _, _ in drive.events if "column" not in event] == ["source.file_left_out"] * (
        where != "followed"
    )


@some_forms
@pytest.mark.parametrize("path", ["a.tmp", "*.tmp", "_temporary", "_temporary/*", "_temp*/b", ["a.tmp"]])
def test_what_a_path_names_outright_is_read(tmp_path, form, path):
    form.put(tmp_path, "a", row(1)).rename(tmp_path / "a.tmp")
    form.put(tmp_path, "_temporary/b", row(1)).rename(tmp_path / "_temporary/b")
    with chdir(tmp_path):
        if path == "_temp*/b":
            with pytest.raises((FileNotFoundError, RunFailedError), match="no file matches"):
                read(form.source("in", path))
        else:
            assert ids(read(form.source("in", path))) == [1]


def test_a_folder_of_unfinished_copies_says_why_it_has_no_file(tmp_path):
    (tmp_path / "a.part").write_text("1\n")
    with pytest.raises(FileNotFoundError, match=r"except unfinished copies such as a\.part"):
        Lines("in", tmp_path)


@some_forms
def test_the_log_of_a_delta_table_is_never_read_as_rows(tmp_path, form):
    form.put(tmp_path, "part", row(1))
    form.put(tmp_path, "_delta_log/0", row(2))
    (tmp_path / "_delta_log" / f"{0:020}.json").write_text("{}\n")
    if form.source is sw.connectors.Parquet:
        with pytest.raises(RunFailedError, match="Delta table"):
            read(form.source("in", tmp_path))
    else:
        assert ids(read(form.source("in", tmp_path))) == [1]


@each_form
@pytest.mark.parametrize("where", ["local", "bucket", "followed"])
def test_a_row_carries_the_name_of_its_file_and_the_columns_of_its_folders(tmp_path, polled, form, where):
    form.put(tmp_path, "month=7/city=S%C3%A3o Paulo/a", row(1))
    form.put(tmp_path, "month=8/city=__HIVE_DEFAULT_PARTITION__/b", row(2))
    place = in_bucket(tmp_path) if where == "bucket" else tmp_path
    drive = polled(form.source("in", place, file_column="file", follow=where == "followed"))
    rows = drive.now() if where == "followed" else drive.to_end()
    kind = str if form is FORMATS["csv"] else int  # without types=, all cells of CSV are text
    assert [(each["month"], each["city"], each["file"]) for each in rows] == [
        (kind(7), "São Paulo", f"month=7/city=S%C3%A3o Paulo/a{form.suffix}"),
        (kind(8), None, f"month=8/city=__HIVE_DEFAULT_PARTITION__/b{form.suffix}"),
    ]


@dataclass
class Typed:
    id: int
    month: int
    file: str


@some_forms
def test_partitions_can_be_typed_asked_for_and_left_out(tmp_path, form):
    path = form.put(tmp_path, "month=07/a", row(1))
    form.put(tmp_path, "archive/b", row(2))
    source = form.source("in", path, types=Typed, partitions=True, file_column="file")
    assert read(source) == [Typed(1, 7, path.name)]
    rows = read(form.source("in", tmp_path, partitions=False))
    assert [set(each) for each in rows] == [{"t", "id"}] * (2 if form.source is sw.connectors.Parquet else 1)


@some_forms
@pytest.mark.parametrize("shards", [{}, {"shards": 3}])
def test_a_list_may_have_files_folders_patterns_and_urls_and_keeps_its_order(tmp_path, form, shards):
    for number, name in enumerate(["z/a", "y/a", "y/b", "data [old]/a", "remote/a"]):
        form.put(tmp_path, name, row(number))
    paths = [f"z/a{form.suffix}", "y", "y/a*", "data [old]/*", in_bucket(tmp_path) + "remote/"]
    with chdir(tmp_path):
        rows = read(form.source("in", paths, file_column="file"), **shards)
    assert (sorted if shards else list)(ids(rows)) == [0, 1, 2, 3, 4]
    assert {each["file"] for each in rows} >= {f"{name}{form.suffix}" for name in ("z/a", "y/a", "data [old]/a")}


def test_a_list_of_logs_can_be_followed(tmp_path, polled):
    logs = [tmp_path / host / "app.log" for host in "ab"]
    for number, log in enumerate(logs):
        log.parent.mkdir()
        log.write_text(f"{number}\n")
    (tmp_path / "a" / "other.log").write_text("no\n")
    drive = polled(Lines("in", logs, follow=True, file_column="from"))
    assert drive.now() == [{"line": "0", "from": "a/app.log"}, {"line": "1", "from": "b/app.log"}]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"path": []}, "list of one or more"),
        ({"path": [3]}, "list of one or more"),
        ({"path": ["-"]}, "is a pipe"),
        ({"file_column": True}, "name of a column"),
        ({"partitions": "hive"}, "True or False"),
    ],
)
def test_wrong_paths_and_options_are_refused(options, words):
    with pytest.raises(GraphError, match=words):
        Lines("in", **{"path": __file__} | options)


@some_forms
def test_a_file_that_is_removed_before_its_turn_is_reported_and_the_others_are_read(tmp_path, polled, form):
    paths = [form.put(tmp_path, number, row(number)) for number in range(9)]
    drive = polled(form.source("in", tmp_path))
    while not isinstance(first := drive.node.poll(1), list) or not first:
        pass
    paths[7].unlink()
    assert ids(first + drive.to_end()) == [0, 1, 2, 3, 4, 5, 6, 8]
    assert [(event, paths[7].name in message) for event, message, _ in drive.events] == [("source.file_removed", True)]


def test_a_file_that_is_replaced_while_it_is_shut_is_not_read_on(tmp_path, polled, monkeypatch):
    monkeypatch.setattr(pooled_file, "_SLOTS", pooled_file.BoundedSemaphore(0))
    form = FORMATS["jsonl"]
    paths = [form.put(tmp_path, name, [{"t": time, "id": 1} for time in range(20_000)]) for name in "ab"]
    drive = polled(form.source("in", tmp_path, time=time_of))
    while not isinstance(first := drive.node.poll(1), list) or not first:
        pass
    paths[0].write_text(paths[0].read_text().replace('"id": 1', '"id": 2'))
    os.utime(paths[0], (1, 1))
    assert set(ids(drive.to_end())) == {1}
    assert [event for event, _, _ in drive.events] == ["source.file_removed"]


def test_a_folder_or_pattern_without_files_is_named_also_in_a_list(tmp_path):
    log = FORMATS["jsonl"].put(tmp_path, "done/a", row(1))
    with pytest.raises(FileNotFoundError, match="put aside such as done/; to read those, give a pattern"):
        Lines("in", tmp_path)
    with pytest.raises(FileNotFoundError, match=r"no file matches .*\*\.txt"):
        Lines("in", [log, tmp_path / "*.txt"])


def test_a_name_that_is_not_utf_8_becomes_text_that_can_be_written(tmp_path):
    (tmp_path / os.fsdecode(b"caf\xe9")).write_text("1\n")
    assert read(Lines("in", tmp_path, file_column="file")) == [{"line": "1", "file": r"caf\xe9"}]


@some_forms
def test_a_resume_warns_of_a_file_that_was_read_and_has_been_rotated(tmp_path, polled, form):
    path = form.put(tmp_path, "a", row(1))
    (before := polled(form.source("in", tmp_path))).to_end()
    path.rename(f"{path}.1")
    (after := polled(form.source("in", tmp_path))).node.restore(before.node.snapshot())
    assert (ids(after.to_end()), [event for event, _, _ in after.events]) == ([1], ["source.file_renamed"])
