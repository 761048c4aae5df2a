"""One source for all files of a folder or a pattern: read in order, resumed exactly, and divided among shards."""

import gzip
import json

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONLines, Lines
from streamweave_lab.connectors.files import file_set
from streamweave_lab.errors import GraphError, RunFailedError
from tests.messages import wording


@pytest.fixture
def folder(tmp_path):
    """Three files of lines, of which the last line has no end; a hidden one; and a folder."""
    for name, first in {"b.txt": 10, "a.txt": 0, "c.txt": 20}.items():
        (tmp_path / name).write_text("\n".join(str(first + n) for n in range(10)))
    (tmp_path / ".hidden").write_text("hidden\n")
    (tmp_path / "inner").mkdir()
    return tmp_path


ALL = [str(n) for n in range(30)]


def test_the_files_of_a_folder_or_a_pattern_are_read_in_the_order_of_their_names(folder, polled):
    assert polled(Lines("lines", folder)).to_end(limit=3) == ALL
    assert polled(Lines("lines", folder / "*.txt")).to_end() == ALL
    assert polled(Lines("lines", folder / "[ac].txt")).to_end() == ALL[:10] + ALL[20:]
    (folder / "inner" / "d.txt").write_text("deep\n")
    assert polled(Lines("lines", str(folder / "**" / "*.txt"))).to_end() == [*ALL, "deep"]


def test_a_file_whose_own_name_looks_like_a_pattern_is_that_file(folder, polled):
    (folder / "[ab].txt").write_text("mine\n")
    assert polled(Lines("lines", folder / "[ab].txt")).to_end() == ["mine"]


def test_each_file_has_its_own_columns_compression_and_line_numbers(tmp_path, polled):
    (tmp_path / "1.csv").write_text('a,b\n1,2\n3,"open')
    with gzip.open(tmp_path / "2.csv.gz", "wt") as file:
        file.write("b,a\n5,4\n6\n")
    drive = polled(CSV("rows", tmp_path))
    assert drive.to_end() == [{"a": "1", "b": "2"}, {"b": "5", "a": "4"}]
    errors = [str(failure.error) for failure in drive.failures]
    assert errors[0].startswith(f"{tmp_path}/1.csv, line 3: ")
    assert errors[1].startswith(f"{tmp_path}/2.csv.gz, line 3: ")


@pytest.mark.parametrize("taken", [0, 3, 9, 10, 11, 29, 30])
def test_a_resumed_run_continues_at_the_item_and_reads_new_files_last(folder, polled, taken):
    before = polled(Lines("lines", folder))
    seen = []
    while len(seen) < taken:
        seen += before.node.poll(taken - len(seen))
    state = json.loads(json.dumps(before.node.snapshot()))
    before.node.closed()
    (folder / "aa.txt").write_text("new\n")
    after = polled(Lines("lines", folder))
    after.node.restore(state)
    assert after.node.position == taken
    assert seen + after.to_end(limit=4) == [*ALL, "new"]


def test_a_run_that_is_resumed_without_state_skips_over_whole_files(folder, polled):
    drive = polled(Lines("lines", folder))
    drive.node.seek(17)
    assert drive.to_end() == ALL[17:]


def test_on_shards_each_file_is_read_once_and_stays_with_its_part(folder):
    for n in range(20):
        (folder / f"more{n}.txt").write_text(f"{n}\n")
    parts = Lines("lines", folder).parts(4)
    read = [{file.name for file in part.files} for part in parts]
    assert sorted(name for names in read for name in names) == sorted(file.name for file in folder.glob("*.txt"))
    assert sum(map(bool, read)) >= 3
    (folder / "another.txt").write_text("")
    assert all(names <= {file.name for file in part.files} for names, part in zip(read, parts, strict=True))


def test_a_graph_on_shards_reads_what_it_reads_on_one_loop(folder):
    total = sw.Reduce("total", lambda total, line: total + int(line), initial=0, key=len)
    graph = sw.Graph("files", Lines("lines", folder) >> total >> sw.Latest("totals", key=lambda n: n <= 45))
    alone = graph.run_to_end()["totals"].items
    assert max(alone.values()) == sum(range(10, 30))
    assert max(graph.run_to_end(shards=3)["totals"].items.values()) == sum(range(10, 30))
    counted = sw.Graph("count", Lines("lines", folder) >> sw.Collect("all"))
    assert sorted(counted.run_to_end(shards=3)["all"].items, key=int) == ALL


def test_impossible_requests_are_refused_with_the_remedy(folder, monkeypatch):
    with pytest.raises(FileNotFoundError, match=wording("no file matches")):
        Lines("lines", folder / "*.json")
    with pytest.raises(FileNotFoundError, match=wording("no file is in")):
        Lines("lines", folder / "inner")
    with pytest.raises(FileNotFoundError, match="nowhere"):
        Lines("lines", folder / "nowhere" / "*", follow=True)
    monkeypatch.setattr(file_set, "MAX_FILES", 2)
    with pytest.raises(GraphError, match=wording("join small files")):
        Lines("lines", folder)


def test_a_file_that_is_removed_before_its_turn_is_named(folder):
    graph = sw.Graph("gone", JSONLines("lines", folder) >> sw.ForEach("remove", lambda _: (folder / "c.txt").unlink()))
    with pytest.raises(RunFailedError, match=r"c\.txt"):
        graph.run_to_end()
