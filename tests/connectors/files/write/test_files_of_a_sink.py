"""Which files each copy of a file sink answers for, and what it tells the engine about them."""

import errno
from datetime import date
from io import BytesIO
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connectors import CSV, ArrowFile, CSVFile, JSONLines, JSONLinesFile, ParquetFile
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.own_files import OwnFiles
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.placement import Placement, placed
from streamweave_lab.testing import Drive
from tests.connectors.files.write.power_cut import failing, names_in
from tests.connectors.on_worker import OnWorker
from tests.messages import wording

ROW = {"k": "a", "n": 1}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows"


@pytest.mark.parametrize("sink", [ParquetFile, ArrowFile, CSVFile, JSONLinesFile])
def test_a_path_that_ends_in_a_slash_needs_partitions(path, sink):
    with pytest.raises(GraphError, match=wording("names a folder; name a file in it")):
        sink("out", f"{path}/")
    Drive(sink("out", f"{path}/", partition_by="k")).batch([ROW]).finish()
    assert (path / "k=a").is_dir()


def on(sink, shard, *others):
    return placed(sink, Placement(shard, frozenset({shard, *others}), 0))


def run(sink, rows=(ROW,)):
    """Write the rows as a whole run does, and return its events."""
    drive = Drive(sink).batch(list(rows))
    drive.node.finished()
    if sink._placement:
        drive.node.committed(drive.node.snapshot())
    drive.finish()
    return drive.events


def publish(sink, name):
    """Leave a part and its proof."""
    file = sink.path.with_name(name)
    OwnFiles(sink).note(file, BytesIO(b"1\n"))
    file.write_bytes(b"1\n")


def files_left(folder, names):
    return ("data.files_left", wording("files without proof stay", names=names, folder=folder), "warning")


# --- Making one ---


def test_a_sink_has_its_settings_and_declares_its_file_and_the_fields_that_it_reads(path):
    plain = CSVFile("out", path, max_bytes=5, max_seconds="2m")
    assert (plain.path, plain.mode, plain.max_bytes, plain.max_seconds) == (path, "new", 5, 120)
    assert (facts_of(plain).file, facts_of(plain).reads) == (path, ())
    parted = CSVFile("out", path.with_name("{k}") / "a.csv", partition_by="k")
    assert (parted.path, parted.partition_by) == (path.with_name("{k}_a.csv"), ("k",))
    assert [tuple(read.fields) for read in facts_of(parted).reads] == [("k",)]


def test_wrong_settings_and_a_missing_folder_are_refused_and_braces_get_a_warning(path):
    for name, value in (("mode", "add"), ("max_bytes", 0), ("max_seconds", 0)):
        with pytest.raises(GraphError, match=name):
            JSONLinesFile("out", path, **{name: value})
    with pytest.raises(FileNotFoundError, match="no folder"):
        JSONLinesFile("out", path / "rows")
    with pytest.warns(RuntimeWarning, match="partition_by='k'"):
        JSONLinesFile("out", path.with_name("{k}"))


def test_a_relative_path_stays_in_the_folder_in_which_the_sink_was_made(path, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sink = JSONLinesFile("out", "rows")
    (tmp_path / "other").mkdir()
    monkeypatch.chdir("other")
    run(sink)
    assert path.exists()


def test_a_path_that_is_changed_later_is_the_one_to_which_the_mode_applies(path):
    sink = JSONLinesFile("out", path.with_name("first"))
    sink.path = path
    path.write_text("old\n")
    assert "already holds" in sink.in_the_way()


def test_copies_for_shards_leave_the_sink_as_it_is(path):
    sink = JSONLinesFile("out", path)
    sink.among_shards(frozenset({0, 1}))
    assert sink.on_shard(1).path == path.with_name("rows.shard-1")
    Drive(sink).batch([ROW]).finish()
    assert path.read_text() == '{"k":"a","n":1}\n'  # on a shard, the row would wait for a commit


def test_a_sink_keeps_its_shard_and_epoch_when_it_learns_of_the_others(path):
    sink = JSONLinesFile("out", path)
    assert sink.on_epoch(2, 7).among_shards(frozenset({1, 2}))._placement == (2, {1, 2}, 7)


# --- The files of other shards ---

DUTIES = [
    (lambda sink: sink, ["rows", "rows.shard-0", "rows.shard-1", "rows.shard-2"]),
    (lambda sink: on(sink, 2), ["rows", "rows.shard-0", "rows.shard-1", "rows.shard-2"]),
    (lambda sink: on(sink, 1, 2), ["rows.shard-1", "rows", "rows.shard-0"]),
    (lambda sink: on(sink, 2, 1), ["rows.shard-2"]),
]


def leave_files_of_shards(path):
    path.write_text("1\n")
    for shard in range(3):
        publish(JSONLinesFile("out", path).on_shard(shard), f"rows.shard-{shard}")


@pytest.mark.parametrize("copy_of", [copy_of for copy_of, _ in DUTIES])
def test_the_first_copy_that_has_a_row_replaces_the_files_of_all(path, copy_of):
    leave_files_of_shards(path)
    files = sorted(path.parent.glob("rows*"))
    assert run(copy_of(JSONLinesFile("out", path, mode="replace"))) == []
    assert [file.name for file in files if file.exists() and file.read_text() == "1\n"] == []


@pytest.mark.parametrize(("kind", "name"), [(JSONLinesFile, "rows"), (CSVFile, "rows"), (CSVFile, "rows.gz")])
def test_the_mode_applies_to_the_numbered_files_of_a_shard_also_if_the_path_names_no_format(tmp_path, kind, name):
    def sink(mode):
        return on(kind("out", tmp_path / name, mode=mode, max_bytes=1), 1, 2)

    run(sink("new"), [ROW] * 3)
    assert "already holds" in sink("new").in_the_way()
    run(sink("replace"))
    assert len([*tmp_path.glob("rows*")]) == 1


@pytest.mark.parametrize(("copy_of", "names"), [*DUTIES, (lambda sink: sink.on_shard(1), ["rows.shard-1"])])
def test_a_rollback_covers_the_same_copies_and_adds_up_their_results(path, copy_of, names):
    leave_files_of_shards(path)
    taken = copy_of(JSONLinesFile("out", path))._take_back_with(lambda each: TakenBack(10, [each.path.name]))
    assert (taken.rows, taken.kept) == (10 * len(names), names)


def test_a_rollback_that_fails_names_the_file(path):
    with pytest.raises(PermissionError, match="rows cannot be written"):
        JSONLinesFile("out", path)._take_back_with(failing(errno.EACCES))


# --- What is in the way ---


@pytest.mark.parametrize("partition_by", [None, "k"])
def test_only_the_mode_new_refuses_old_output_and_only_append_adds_to_it(path, partition_by):
    new, *others = (CSVFile("out", path, mode=mode, partition_by=partition_by) for mode in ("new", "append", "replace"))
    new._check_before_replacing()
    run(new)
    assert [sink.in_the_way() for sink in others] == ["", ""]
    with pytest.raises(FileExistsError, match="already holds"):
        new._check_before_replacing()
    assert [sink._adds_rows() for sink in (new, *others)] == [False, True, False]


def test_rows_that_a_running_graph_has_yet_to_publish_are_in_the_way_of_its_successor(path):
    JSONLinesFile("out", path)._check_before_replacing()
    running = Drive(CSVFile("out", path)).batch([ROW])
    CSVFile("out", path, mode="append")._check_before_replacing()
    with pytest.raises(FileExistsError, match="running graph has rows"):
        CSVFile("out", path)._check_before_replacing()
    running.finish()


def test_files_without_proof_are_in_the_way_only_if_an_earlier_release_has_written_here(path):
    for number in range(1, 6):
        path.with_name(f"rows-00000{number}").write_text("1\n")
    assert CSVFile("out", path).in_the_way() == ""
    Counts(path).raise_to("old", 5)
    names = "rows-000001, rows-000002, rows-000003 and 2 more"
    assert CSVFile("out", path).in_the_way() == wording("files without proof stay", names=names, folder=path.parent)


@pytest.mark.parametrize(("own_number", "named"), [(1, "rows-009999"), (10_002, "rows-009999, rows-010000")])
def test_a_number_from_10000_on_is_taken_for_a_date_unless_the_sink_has_got_so_far(path, own_number, named):
    sink = JSONLinesFile("out", path, mode="replace")
    publish(sink, f"rows-{own_number:06}")
    others = ["rows-009999", "rows-010000", "rows-010003"]
    for name in others:
        path.with_name(name).write_text("theirs\n")
    assert run(sink) == [files_left(path.parent, named)]
    assert sorted(file.name for file in path.parent.glob("rows-*")) == others


def test_the_name_of_a_replaced_file_of_an_earlier_release_proves_nothing_later(path):
    """The records of former shards stay when their files go."""
    former, part = path.with_name("rows.shard-5.csv"), path.with_name("rows.shard-5-000001.csv")
    Ledger(former).add("old", 1)
    for content, stays in (("ours\n", False), ("theirs\n", True)):
        part.write_text(content)
        run(CSVFile("out", path.with_suffix(".csv"), mode="replace"))
        assert part.exists() == stays


@pytest.mark.parametrize(
    ("copy_of", "warns"),
    [
        (lambda sink: sink, 1),
        (lambda sink: on(sink, 2), 1),
        (lambda sink: on(sink, 1, 2), 0),  # it joins the start of shard 2
        (lambda sink: on(sink, 2, 1), 1),
    ],
)
def test_one_copy_warns_of_the_files_among_the_partitions_that_no_copy_has_written(path, copy_of, warns):
    sink = CSVFile("out", path, mode="replace", partition_by="k")
    run(on(sink, 2, 1))
    (path / "k=a" / "folder.csv").mkdir()
    for name in "caedb":
        (path / "k=a" / f"{name}.csv").write_text("theirs\n")
    assert run(copy_of(sink)) == [files_left(path / "k=a", "a.csv, b.csv, c.csv and 2 more")] * warns


def test_a_file_that_another_shard_is_just_replacing_gets_no_warning(path, monkeypatch):
    sink = CSVFile("out", path, mode="replace", partition_by="k")
    run(on(sink, 2, 1))
    [file] = path.rglob("*.csv")
    content = file.read_bytes()
    file.write_text("not yet proven\n")
    real, looks = Path.is_file, iter([None, content])

    def is_file(self):
        if self == file and (proven := next(looks, None)):
            file.write_bytes(proven)
        return real(self)

    monkeypatch.setattr(Path, "is_file", is_file)
    assert run(on(sink, 1, 2)) == []


# --- Other nodes of the graph ---


def conflicts(*nodes):
    return [problem for node in nodes for problem in node._conflicts_with(nodes)]


def test_sinks_with_one_file_are_reported_once_also_behind_a_link(path):
    path.with_name("link").symlink_to(path)
    one, two, apart = CSVFile("one", path), CSVFile("two", path.with_name("link")), CSVFile("apart", f"{path}2")
    assert conflicts(sw.Count("n"), one, apart) == []
    assert conflicts(apart, one, two) == [wording("two sinks with one file", one=repr(one), two=repr(two), path=path)]


@pytest.mark.parametrize("kind", [CSV, JSONLines])
def test_a_sink_may_not_replace_a_file_that_a_source_reads(tmp_path, kind):
    sink = JSONLinesFile("out", tmp_path / "rows.txt", mode="replace")
    for name in ("rows-000001.txt", "rows-000002.txt"):
        publish(sink, name)
    (tmp_path / "rows-000000.txt").write_text("theirs\n")
    source, other = kind("in", tmp_path / "rows-*.txt"), kind("other", tmp_path / "rows-000000.txt")
    first = (tmp_path / "rows-000001.txt").resolve()
    assert conflicts(other, source, sink) == [
        wording("a sink would replace its input", sink=repr(sink), source=repr(source), path=first)
    ]
    assert conflicts(source, JSONLinesFile("out", sink.path, mode="append")) == []


# --- Resuming ---


@pytest.mark.parametrize("driver", [Drive, OnWorker])
def test_a_resume_needs_the_partitions_of_its_checkpoint(path, driver):
    def resumed(names, state):
        drive = driver(JSONLinesFile("out", path, partition_by=names))
        drive.node.restore(state)
        return drive

    first = driver(JSONLinesFile("out", path, partition_by="k")).batch([ROW])
    state = first.node.snapshot()
    first.node.closed()
    for names in (None, "n"):
        with pytest.raises(StateError, match="another partition_by="):
            resumed(names, state)
    last = resumed("k", state).batch([ROW]).finish()
    if driver is OnWorker:
        last.commit()
    assert sum(file.read_text().count("\n") for file in path.rglob("*.jsonl")) == 2


def test_other_partitions_or_another_path_are_another_place(path):
    def place(where=path, **settings):
        return str(CSVFile("out", where, **settings)._place_of_rows())

    assert len({place(), place(f"{path}2"), place(partition_by="k"), place(partition_by="n")}) == 4
    assert place(partition_by="k") == place(partition_by=["k"], mode="append")


@pytest.mark.parametrize(
    ("kind", "written", "was_continued"),
    [
        (CSVFile, {"next": 0}, True),
        (CSVFile, {}, False),
        (CSVFile, {"former": 0}, False),
        (CSVFile, {"next": 0, "other": 1}, False),
        (JSONLinesFile, {"next": 0}, False),
    ],
)
def test_a_writer_was_finished_by_a_failed_start_if_its_successor_has_written_nothing(
    path, kind, written, was_continued
):
    for writer, count in written.items():
        Counts(path).raise_to(writer, count)
    assert kind("out", path)._was_continued("former") == was_continued


def test_event_time_finishes_the_file_of_a_day_without_a_further_row(path):
    drive = Drive(CSVFile("out", path, partition_by="day")).batch([{"day": date(1970, 1, 1), "n": 1}], [0.0]).sleep(0)
    assert not drive.advance(86_399).sleep(0).node.path.exists()
    drive.advance(86_400).sleep(0)
    assert names_in(path / "day=1970-01-01") == ["part-000001.csv"]
    drive.finish()
    Drive(CSVFile("out", path.with_name("plain"))).advance(86_400).finish()
