"""The names that a file sink makes up, and those that it recognises."""

from pathlib import Path

import pytest

from streamweave_lab.connectors.files.write import file_names
from tests.messages import wording


@pytest.mark.parametrize(("stem", "suffix"), [("a", ""), ("a.b", ".csv"), ("a.b", ".csv.gz"), ("a", ".CSV.GZ")])
def test_a_part_keeps_the_suffixes_of_format_and_compression(stem, suffix):
    path = Path("out", stem + suffix)
    parts = {
        "": file_names.numbered_file(path, 0),
        "-000012": file_names.numbered_file(path, 12),
        ".shard-3": file_names.file_of_shard(path, 3),
        "-000002-1a2b3c4d": file_names.spare_for_number(path, "1a2b3c4d5e", 2),
        "-1a2b3c4d-line-500": file_names.spare_file(path, "1a2b3c4d5e", 500),
    }
    assert parts == {ending: Path("out", stem + ending + suffix) for ending in parts}


@pytest.mark.parametrize(
    ("name", "number"),
    [("a-000012.csv", 12), ("a-1234567.csv", 1234567)]
    + [(name, 0) for name in ("a.csv", "a-12.csv", "a-0000012.csv", "a-000012", "000012.csv", "b-000012.csv")],
)
def test_only_a_name_that_the_sink_would_make_has_a_number(name, number):
    assert file_names.number_of(Path("a.csv"), Path(name)) == number


def test_files_that_are_named_like_parts_are_listed_in_order_with_their_shards(tmp_path):
    alike = {
        "a+-000001-1a2b3c4d.csv": None,
        "a+-000001.csv": None,
        "a+-1a2b3c4d-line-0.csv": None,
        "a+.csv": None,
        "a+.shard-0.csv": 0,
        "a+.shard-12-000001.csv": 12,
    }
    for name in [*[*alike][::2], *[*alike][1::2], "aa.csv", "a+-1.csv", "a+.csv.new", "a+.shard-.csv", "a+_csv"]:
        (tmp_path / name).touch()
    (tmp_path / "a+-000002.csv").mkdir()
    found = file_names.files_by_shard(tmp_path / "a+.csv")
    assert [(file.name, shard) for file, shard in found.items()] == [*alike.items()]


def test_shards_are_known_by_their_hidden_folders(tmp_path):
    for name in [*(f"a.shard-{shard}.csv" for shard in (2, 10, 0, 7, 1)), "a.csv", "b.shard-3.csv", "a.shard-4.tsv"]:
        (tmp_path / f".{name}.commits").mkdir()
    assert file_names.shards_with_notes(tmp_path / "a.csv") == [0, 1, 2, 7, 10]


def test_only_a_file_with_content_is_in_the_way(tmp_path):
    (empty := tmp_path / "empty").touch()
    (full := tmp_path / "full").write_text("abc")
    harmless = [tmp_path / "missing", tmp_path, empty]
    assert file_names.check_all_empty(harmless) == ""
    assert f"rows: {file_names.check_all_empty([*harmless, full])}" == wording("the file has bytes already", rows=full)
