"""CSVFile turns items into lines, lines into files, and files back into the same lines."""

import gzip
import io
import sys
from dataclasses import dataclass
from datetime import date, datetime

import pandas as pd
import pyarrow as pa
import pytest

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.connectors import CSVFile
from streamweave_lab.connectors.files.write.spooled import csv_file
from streamweave_lab.errors import GraphError, MissingExtraError
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.testing import Drive


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def opened(name="rows.csv", **settings):
    """Return the `RowFormat` of a sink, and the list of its events."""
    drive = Drive(CSVFile("rows", name, **settings))
    return drive.node.destination().spools.format, drive.events


def format_of(name="rows.csv", **settings):
    return opened(name, **settings)[0]


def widened(before, now, **settings):
    row_format = format_of(columns=now, **settings)
    row_format.schema = row_format.continued(format_of(columns=before, **settings).schema)
    return row_format


def file_of(row_format, spool):
    row_format.write(io.BytesIO(spool), file := io.BytesIO(), row_format.schema)
    return file.getvalue()


def spool_of(row_format, file):
    return b"".join(row_format.read_back(io.BytesIO(file), row_format.schema))


def by_rows(row_format, items):
    return [*map(row_format.row, items)]


def by_columns(row_format, items):
    arrays = {name: pa.chunked_array([[item[name] for item in items]]) for name in items[0]}
    return row_format.rows_of_columns(Columns(ArrowBlock(len(items), arrays, {})))


either_way = pytest.mark.parametrize("encode", [by_rows, by_columns])

# --- Settings ---


@dataclass
class Point:
    x: int
    y: int


@pytest.mark.parametrize(
    ("name", "settings", "content"),
    [
        ("rows.csv", {}, b"y,x\r\n2,1\r\n"),
        ("rows.TSV", {}, b"y\tx\r\n2\t1\r\n"),
        ("rows.tsv", {"delimiter": ";"}, b"y;x\r\n2;1\r\n"),
        ("rows.csv", {"columns": Point}, b"x,y\r\n1,2\r\n"),
        ("rows.csv", {"columns": ["x", "z", "y"], "header": False}, b"1,,2\r\n"),
        ("rows.csv", {"encoding": "utf-16"}, "y,x\r\n2,1\r\n".encode("utf-16")),
    ],
)
def test_the_name_and_the_settings_decide_the_form_of_the_file(tmp_path, name, settings, content):
    Drive(CSVFile("rows", name, **settings)).batch([{"y": 2, "x": 1}]).finish()
    assert (tmp_path / name).read_bytes() == content


@pytest.mark.parametrize(
    ("name", "settings", "message"),
    [
        *(("rows.csv", {"delimiter": each}, "one character") for each in ("", ";;", '"', "\n")),
        ("rows.csv", {"columns": "ab"}, r"such as \['ab'\]"),
        ("rows.csv", {"columns": ["a", "a"]}, "check columns="),
        ("rows.csv", {"columns": ["é"], "encoding": "ascii"}, "check columns= and encoding="),
        ("rows.csv", {"delimiter": "§", "encoding": "ascii"}, "check columns= and encoding="),
        ("rows.csv", {"max_rows": 0}, "max_rows"),
        ("rows.csv.zip", {}, r"use \.gz"),
        ("-", {}, "is not a regular file"),
        ("folder", {}, "is not a regular file"),
    ],
)
def test_a_setting_that_cannot_work_is_refused_at_once(tmp_path, name, settings, message):
    (tmp_path / "folder").mkdir()
    with pytest.raises(GraphError, match=message):
        CSVFile("rows", name, **settings)


def test_partitions_may_go_into_a_folder_that_exists(tmp_path):
    (tmp_path / "folder").mkdir()
    Drive(CSVFile("rows", "folder", partition_by="k")).batch([{"k": 1}]).finish()
    assert (tmp_path / "folder/k=1/part-000001.csv").read_bytes() == b"k\r\n1\r\n"


@pytest.mark.skipif(sys.version_info >= (3, 14), reason="Python itself has Zstandard")
def test_only_a_zst_file_needs_the_extra_and_says_so_at_once(monkeypatch):
    monkeypatch.setitem(sys.modules, "backports.zstd", None)
    CSVFile("rows", "rows.csv.gz")
    with pytest.raises(MissingExtraError, match="files"):
        CSVFile("rows", "rows.csv.zst")


# --- From items to lines ---


@pytest.mark.parametrize(
    ("value", "cell"),
    [
        (datetime(2024, 3, 1), b"2024-03-01T00:00:00.000000"),
        (pd.Timestamp("2024-03-01T00:00:00.000000007"), b"2024-03-01T00:00:00.000000007"),
        (pd.Timestamp("2024-03-01").to_datetime64(), b"2024-03-01T00:00:00.000000"),
        (date(2024, 3, 1), b"2024-03-01"),
        ([1, float("nan")], b'"[1,NaN]"'),
        ({"a": None}, b'"{""a"":null}"'),
        (float("inf"), b"inf"),
    ],
)
def test_times_are_written_as_iso_text_and_collections_as_json(value, cell):
    assert format_of().row({"a": value, "b": None}) == cell + b",\r\n"


@either_way
def test_a_row_of_empty_cells_is_no_empty_line(encode):
    items = [{"a": "", "b": ""}, {"a": "", "b": "x"}]
    assert encode(format_of(delimiter=";"), items) == [b'"";""\r\n', b";x\r\n"]


@pytest.mark.parametrize(
    ("encode", "encoding", "item", "error"),
    [
        (by_rows, "ascii", {"a": "é"}, UnicodeEncodeError),
        (by_rows, "ascii", {"é": "a"}, UnicodeEncodeError),
        (by_rows, "shift_jis", {"a": "¥"}, ValueError),  # it would come back as a backslash
        (by_columns, "ascii", {"a": "é"}, NeedsRows),
        (by_columns, "ascii", {"é": "a"}, AllNeedRows),
    ],
)
def test_text_that_the_encoding_lacks_is_refused_and_does_not_decide_the_columns(encode, encoding, item, error):
    row_format = format_of(encoding=encoding)
    with pytest.raises(error):
        encode(row_format, [item])
    assert file_of(row_format, *encode(row_format, [{"b": "x"}])) == b"b\r\nx\r\n"


@pytest.mark.parametrize(("encode", "error"), [(by_rows, ValueError), (by_columns, AllNeedRows)])
def test_the_first_item_decides_the_columns(encode, error):
    row_format = format_of()
    encode(row_format, [{"a": 1, "b": 2}])
    assert encode(row_format, [{"b": 3}]) == [b",3\r\n"]
    with pytest.raises(error, match="no column"):
        encode(row_format, [{"a": 1, "c": 2}])


@either_way
@pytest.mark.parametrize(
    ("name", "settings", "warnings"),
    [
        ("=a", {}, 1),
        ("a", {}, 0),
        ("=a", {"header": False}, 0),
        ("=a", {"escape_formulas": True}, 0),
        ("=a", {"escape_formulas": False}, 0),
    ],
)
def test_a_formula_in_the_header_gives_one_warning_unless_the_user_has_chosen(encode, name, settings, warnings):
    row_format, events = opened(**settings)
    for _ in range(2):
        encode(row_format, [{name: 1}])
    assert [event for event, _, _ in events] == ["sink.formula"] * warnings


# --- From lines to files, and back ---

LINES = ['é,"a\r\n""b"",\r\n"\r\n'.encode(), b'"",""\r\n', b"1,2\r\n"]


@pytest.mark.parametrize("block", [1, 5, 1000])
@pytest.mark.parametrize("settings", [{}, {"header": False}, {"encoding": "utf-16"}])
def test_a_file_gives_back_its_lines_and_their_number_wherever_its_blocks_end(monkeypatch, block, settings):
    monkeypatch.setattr(csv_file, "BLOCK", block)
    row_format = format_of(columns=["first\nname", "b"], **settings)
    file = file_of(row_format, b"".join(LINES))
    assert (spool_of(row_format, file), row_format.count(io.BytesIO(file))) == (b"".join(LINES), 3)


@pytest.mark.parametrize(("columns", "content"), [(None, b""), (["a"], b"a\r\n")])
def test_a_file_without_rows_has_a_header_if_its_columns_are_known(columns, content):
    row_format = format_of(columns=columns)
    assert (file_of(row_format, b""), row_format.count(io.BytesIO(content))) == (content, 0)


def test_only_whole_rows_are_read_from_a_spool_that_ends_anywhere():
    spool, row_format = b"".join(LINES), format_of()
    for size in range(len(spool) + 1):
        whole = [line for index, line in enumerate(LINES) if len(b"".join(LINES[: index + 1])) <= size]
        assert [*row_format.whole_rows(io.BytesIO(spool[:size]))] == whole


def test_a_gzip_file_has_no_time_in_it():
    with gzip.GzipFile(fileobj=io.BytesIO(file_of(format_of("rows.csv.GZ", columns=["a"]), b"1\r\n"))) as file:
        assert (file.read(), file.mtime) == (b"a\r\n1\r\n", 0)


# --- A resume ---


@pytest.mark.parametrize(
    ("before", "now", "header"),
    [
        ({}, {"columns": None}, b"=a,b\r\n"),
        ({}, {"escape_formulas": True}, b"=a,b\r\n"),
        ({"escape_formulas": True}, {}, b"'=a,b\r\n"),
        ({"header": False}, {"header": False}, b""),
        ({}, {"columns": ["d", "b", "c", "=a"]}, b"=a,b,d,c\r\n"),
        ({}, {"columns": ["b", "=a"]}, None),
        ({}, {"columns": ["=a", "c", "d"]}, None),
        ({}, {"delimiter": ";"}, None),
        ({}, {"encoding": "latin-1"}, None),
        ({}, {"header": False}, None),
        ({"header": False}, {}, None),
    ],
)
def test_a_resume_may_only_add_columns_and_keeps_its_header(before, now, header):
    settings = {"columns": ["=a", "b"]}
    row_format = format_of(**settings | now)
    row_format.schema = row_format.continued(format_of(**settings | before).schema)
    assert (row_format.schema and file_of(row_format, b"")) == header


def test_after_columns_were_added_a_resume_may_name_them_in_any_order_but_drop_none():
    saved = widened(["a"], ["b", "a"]).schema
    assert format_of(columns=["b", "a"]).continued(saved) == saved
    assert format_of(columns=["a"]).continued(saved) is None


@either_way
def test_a_row_is_staged_as_before_if_its_added_columns_are_empty(encode):
    row_format = format_of(columns=[*"abcd"])
    row_format.schema = row_format.continued(widened([*"ab"], [*"abc"]).schema)
    items = [dict(zip("abcd", cells, strict=True)) for cells in (("x,y", "", "", ""), ("", "", "z", ""))]
    assert encode(row_format, items) == [b'"x,y",\r\n', b",,z\r\n"]


@pytest.mark.parametrize("header", [True, False])
def test_files_from_before_and_after_columns_were_added_give_back_the_same_lines(header):
    spool, row_format = b'"a,\r\n","b,"\r\n1,\r\n', widened([*"ab"], [*"abcd"], header=header)
    narrow, wide = file_of(format_of(columns=[*"ab"], header=header), spool), file_of(row_format, spool)
    assert wide == b"a,b,c,d\r\n" * header + b'"a,\r\n","b,",,\r\n1,,,\r\n'
    assert spool_of(row_format, narrow) == spool_of(row_format, wide) == spool
