"""ParquetFile and ArrowFile turn items into staged rows, those into files, and files back into the same rows."""

import io
import sys
from decimal import Decimal

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.connectors import ArrowFile, ParquetFile
from streamweave_lab.connectors.files.write.spooled import arrow_format
from streamweave_lab.connectors.files.write.spooled.arrow_format import ArrowFormat, ParquetFormat
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.testing import Drive
from tests.messages import wording


def parquet(schema=None, left_out=()):
    return ParquetFormat(schema, None, left_out)


def continued(saved, schema):
    row_format = parquet(schema)
    row_format.schema = row_format.continued(saved.schema)
    return row_format


def file_of(row_format, rows):
    row_format.write(io.BytesIO(b"".join(rows)), file := io.BytesIO(), row_format.schema)
    return io.BytesIO(file.getvalue())


def table_of(row_format, rows):
    return pq.ParquetFile(file_of(row_format, rows)).read(use_threads=False)


def by_rows(row_format, items):
    return [*map(row_format.row, items)]


def by_columns(row_format, items):
    arrays = {name: pa.chunked_array([[item[name] for item in items]]) for name in items[0]}
    return [*row_format.rows_of_columns(Columns(ArrowBlock(len(items), arrays, {})))]


either_way = pytest.mark.parametrize("encode", [by_rows, by_columns])

# --- Settings ---


@pytest.mark.parametrize(
    ("name", "settings", "message"),
    [
        ("rows.parquet.gz", {}, "compressed inside the file"),
        ("rows", {"compression": "zip"}, "compression must be one of"),
        ("rows", {"schema": {"a": pa.float16()}}, "the schema cannot be used"),
        ("rows", {"schema": {"k": int}, "partition_by": "k"}, "all fields are in partition_by="),
    ],
)
def test_a_setting_that_cannot_work_is_refused_at_once(tmp_path, name, settings, message):
    with pytest.raises(GraphError, match=message):
        ParquetFile("rows", tmp_path / name, **settings)


@pytest.mark.parametrize(("compression", "codec"), [("gzip", "GZIP"), (None, "UNCOMPRESSED")])
def test_a_partition_has_the_given_compression_and_types_without_the_field_of_its_folder(tmp_path, compression, codec):
    sink = ParquetFile("rows", tmp_path / "rows", {"k": int, "n": "int8"}, compression=compression, partition_by="k")
    Drive(sink).batch([{"k": 1, "n": 2}]).finish()
    with pq.ParquetFile(tmp_path / "rows/k=1/part-000001.parquet") as file:
        assert file.schema_arrow == pa.schema({"n": pa.int8()})
        assert file.metadata.row_group(0).column(0).compression == codec


@pytest.mark.parametrize("compression", ["lz4", None])
def test_an_arrow_file_is_compressed_unless_the_user_says_no(tmp_path, compression):
    Drive(ArrowFile("rows", tmp_path / "rows", compression=compression)).batch([{"a": "x" * 999}]).finish()
    assert (b"x" * 999 in (tmp_path / "rows").read_bytes()) == (compression is None)


# --- From items to staged rows ---


@either_way
def test_a_column_gets_the_type_of_its_first_value_and_fields_of_folders_get_none(encode):
    row_format = parquet(left_out=["k"])
    items = [{"k": 1, "a": None, "b": None}, {"k": 1, "a": 1, "b": None}, {"k": 1, "b": "x"}]
    rows = [row for item in items for row in encode(row_format, [item])]
    assert table_of(row_format, rows) == pa.table({"a": [None, 1, None], "b": [None, None, "x"]})


@either_way
def test_a_file_has_its_columns_although_they_have_no_value(encode):
    row_format = parquet()
    assert table_of(row_format, encode(row_format, [{"a": None}])) == pa.table({"a": [None]})


def test_a_type_that_was_learned_from_columns_holds_for_later_items():
    row_format = parquet()
    rows = by_rows(row_format, [{"a": None}]) + by_columns(row_format, [{"a": 1.5}]) + by_rows(row_format, [{"a": 2}])
    assert table_of(row_format, rows) == pa.table({"a": [None, 1.5, 2.0]})


@pytest.mark.parametrize(
    ("encode", "item", "error", "message"),
    [
        (by_rows, {"a": 1, "b": "x"}, ValueError, "cannot hold"),
        (by_rows, {"a": 1, "c": 1}, ValueError, "no column"),
        (by_columns, {"a": 1, "c": 1}, AllNeedRows, "no column"),
    ],
)
def test_a_refused_item_teaches_no_type(encode, item, error, message):
    row_format = parquet()
    rows = by_rows(row_format, [{"a": None, "b": 1}])
    with pytest.raises(error, match=message):
        encode(row_format, [item])
    rows += by_rows(row_format, [{"a": "x"}])
    assert table_of(row_format, rows) == pa.table({"a": [None, "x"], "b": [1, None]})


def test_a_first_item_without_fields_is_refused_as_a_later_one_is():
    errors = []
    for row_format in (parquet(), parquet({"a": int})):
        with pytest.raises((TypeError, ValueError)) as caught:
            row_format.row(5)
        errors.append(repr(caught.value))
    assert errors[0] == errors[1]


# --- From staged rows to files, and back ---

ITEMS = [{"n": n, "text": "x" * (n % 7)} for n in range(11)]


@pytest.mark.parametrize("kind", [ArrowFormat, ParquetFormat])
def test_a_long_file_is_written_in_groups_and_gives_back_its_rows_and_their_number(monkeypatch, kind):
    monkeypatch.setattr(arrow_format, "_BATCH_ROWS", 2)
    monkeypatch.setattr(arrow_format, "_GROUP_BYTES", 30)
    row_format = kind(None, None)
    rows = by_rows(row_format, [{"n": n} for n in range(11)])
    file = file_of(row_format, rows)
    assert ([*row_format.read_back(file, row_format.schema)], row_format.count(file)) == (rows, 11)


@pytest.mark.parametrize(("value", "limit"), [(1, 36), (None, 4)])
def test_a_row_group_ends_at_its_size_even_if_its_rows_take_no_room(monkeypatch, value, limit):
    monkeypatch.setattr(arrow_format, "_BATCH_ROWS", 1)
    monkeypatch.setattr(arrow_format, "_GROUP_BYTES", limit)
    row_format = parquet()
    metadata = pq.read_metadata(file_of(row_format, by_rows(row_format, [{"n": value}] * 12)))
    assert [metadata.row_group(group).num_rows for group in range(metadata.num_row_groups)] == [4, 4, 4]


@pytest.mark.parametrize("has_numpy", [True, False])
@pytest.mark.parametrize("block", [5, 16, 17, 18, 19, 20, 1000])
def test_rows_may_cross_the_blocks_in_which_a_spool_is_read(monkeypatch, block, has_numpy):
    monkeypatch.setattr(arrow_format, "BLOCK", block)
    monkeypatch.setattr(arrow_format, "_FEWEST_IN_COLUMNS", 2)
    if not has_numpy:
        monkeypatch.setitem(sys.modules, "streamweave_lab.connectors.files.write.on_columns.packed", None)
    row_format = parquet()
    assert table_of(row_format, by_rows(row_format, ITEMS)).to_pylist() == ITEMS


@pytest.mark.parametrize("more", [{}, {"list": [1]}, {"sum": Decimal(1)}])
def test_many_rows_keep_their_values_whatever_their_types_are(more):
    row_format, items = parquet(), [{"n": n} | more for n in range(250)]
    assert table_of(row_format, by_rows(row_format, items)).to_pylist() == items


def test_only_whole_rows_are_read_from_a_spool_that_ends_anywhere():
    row_format = parquet()
    rows = by_rows(row_format, ITEMS[:3])
    for size in range(len(b"".join(rows)) + 1):
        whole = [row for index, row in enumerate(rows) if len(b"".join(rows[: index + 1])) <= size]
        assert [*row_format.whole_rows(io.BytesIO(b"".join(rows)[:size]))] == whole


def test_the_zeros_that_a_power_failure_leaves_at_the_end_of_a_spool_are_no_rows():
    row_format = parquet()
    rows = by_rows(row_format, ITEMS)
    assert [*row_format.whole_rows(io.BytesIO(b"".join(rows) + bytes(20)))] == rows
    assert table_of(row_format, [*rows, bytes(20)]).to_pylist() == ITEMS


@pytest.mark.parametrize("missing", [1, 3])
def test_a_spool_that_ends_in_a_row_gives_no_file(tmp_path, missing):
    row_format = parquet()
    (spool := tmp_path / "spool").write_bytes(b"".join(by_rows(row_format, ITEMS[:1] * 2))[:-missing])
    with spool.open("rb") as file, pytest.raises(ValueError, match=wording("a spool ends in a row", spool=spool)):
        row_format.write(file, io.BytesIO(), row_format.schema)


@pytest.mark.parametrize(
    ("values", "has_dictionary"),
    [
        (range(400), False),
        (range(399), True),  # too few to judge
        ([n % 300 for n in range(400)], True),
        ([n // 2 for n in range(400)], True),
        ([None] * 390 + [*range(10)], True),
    ],
)
def test_a_column_has_a_dictionary_unless_its_values_are_seen_to_differ(monkeypatch, values, has_dictionary):
    monkeypatch.setattr(arrow_format, "_BATCH_ROWS", 400)
    row_format = parquet()
    file = file_of(row_format, by_rows(row_format, [{"a": value} for value in values]))
    assert pq.read_metadata(file).row_group(0).column(0).has_dictionary_page == has_dictionary


def test_the_values_in_a_list_have_a_dictionary_too(monkeypatch):
    monkeypatch.setattr(arrow_format, "_BATCH_ROWS", 400)
    row_format = parquet()
    file = file_of(row_format, by_rows(row_format, [{"a": [1], "b": n} for n in range(400)]))
    assert pq.read_metadata(file).row_group(0).column(0).has_dictionary_page


@pytest.mark.skipif(pa.cpp_version_info.major < 22, reason="older releases cannot write decimal32 to Parquet")
def test_values_that_arrow_cannot_compare_have_a_dictionary(monkeypatch):
    monkeypatch.setattr(arrow_format, "_BATCH_ROWS", 2)
    row_format = parquet({"a": pa.decimal32(8, 2)})
    file = file_of(row_format, by_rows(row_format, [{"a": 1}] * 2))
    assert pq.read_metadata(file).row_group(0).column(0).has_dictionary_page


# --- A resume ---

REQUIRED = pa.schema({"a": pa.int64(), "b": pa.string(), "c": pa.int64()}).append(pa.field("d", pa.int64(), False))


@pytest.mark.parametrize(
    ("before", "now", "types"),
    [
        ({"a": int, "b": str}, None, ["int64", "string"]),
        (None, {"a": int, "b": str}, ["int64", "string"]),
        ({"a": int, "b": object}, {"a": int, "b": object}, ["int64", "string"]),
        (None, {"c": float, "b": object, "a": int}, ["int64", "string", "double"]),
        (None, {"b": str, "a": int}, None),
        (None, {"a": int, "c": float}, None),
        (None, {"a": float, "b": str, "c": float}, None),
        (None, REQUIRED, None),
    ],
)
def test_a_resume_keeps_the_learned_types_and_may_only_add_columns_that_can_be_empty(before, now, types):
    saved = parquet(before)
    saved.row({"a": 1, "b": "x"})
    row_format = continued(saved, now)
    assert (row_format.schema and [*map(str, table_of(row_format, []).schema.types)]) == types


def test_a_run_resumes_whose_maps_an_earlier_release_has_saved_without_a_type():
    saved = parquet({"a": object})
    saved.row({"a": {"x": 1}})
    assert parquet({"a": dict[str, int]}).continued(saved.schema) == saved.schema


def test_a_row_is_staged_as_before_if_its_added_columns_are_empty():
    first = parquet({"a": int, "b": int})
    second = continued(first, {"a": int, "b": int, "c": int})
    third = continued(second, {"a": int, "b": int, "c": int, "d": object})
    items = [{"a": 1}, {"c": 2}, {"d": 3}, {"a": 1}] * 60
    rows = by_rows(third, items)
    assert (rows[0], rows[1], rows[3]) == (first.row(items[0]), second.row(items[1]), rows[0])
    assert table_of(third, rows).to_pylist() == [dict.fromkeys("abcd") | item for item in items]
    assert table_of(third, rows[:1]).to_pylist() == [{"a": 1, "b": None, "c": None, "d": None}]
    assert [*third.read_back(file_of(first, rows[:1]), third.schema)] == rows[:1]
    with pytest.raises(AllNeedRows, match="added columns"):
        by_columns(third, items[:1])


def test_nanoseconds_after_a_whole_microsecond_are_refused_with_a_remedy_that_works():
    items = [{"at": pd.Timestamp(10**18 + n, tz="UTC")} for n in (0, 1)]
    with pytest.raises(ValueError, match=wording("it has nanoseconds")):
        by_rows(parquet(), items)
    declared = parquet({"at": pa.timestamp("ns", "UTC")})
    assert table_of(declared, by_rows(declared, items)).to_pylist() == items
