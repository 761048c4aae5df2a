"""Which columns, types and partitions a lake table gets, and which items it refuses."""

import json
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from math import nan
from pathlib import Path

import deltalake
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from pyiceberg import transforms

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import GraphError, RunFailedError
from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput, without_empty
from tests.connectors.lakes.runs import by_id, paced, refusals, said, sales, write

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

NOON = datetime(2024, 3, 1, 12, 0, 0, 123456)
ROW = {
    "id": 1,
    "a text": "ü/=%",
    "flag": True,
    "share": 0.1,
    "day": date(2024, 3, 1),
    "local": NOON,
    "instant": NOON.replace(tzinfo=timezone(timedelta(hours=2))),
    "money": Decimal("1.25"),
    "raw": b"\x00\xff",
    "tags": ["x", "y"],
    "place": {"city": "Oslo", "zip": 1},
}


def test_every_usual_type_comes_back_as_it_was(lake, tmp_path):
    assert not refusals(write(lake.make(tmp_path), [ROW]))
    assert lake.read(tmp_path) == lake.read_by_polars(tmp_path) == [ROW]


@pytest.mark.parametrize("column", ["a text", "flag", "share", "day", "local", "instant", "money"])
def test_each_type_can_be_a_partition_and_may_be_missing(lake, tmp_path, column):
    rows = [{"id": 1, column: None}, {"id": 2, column: ROW[column]}, {"id": 4}, {"id": 3, column: ROW[column]}]
    write(lake.make(tmp_path, partition_by=column), rows)
    assert by_id(lake.read(tmp_path)) == by_id(lake.read_by_polars(tmp_path)) == by_id(without_empty(rows))
    assert [file.isascii() for file in lake.files(tmp_path)] == [True, True]


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
@pytest.mark.parametrize(
    "options", [{"partition_by": "dya"}, {"partition_by": "dya", "key": "id"}, {"key": "dya"}], ids=str
)
def test_a_misspelt_partition_or_key_creates_no_table(tmp_path, form, options):
    graph = sw.Graph("g", sw.Replay("rows", form(sales(0, 300))) >> c.DeltaTable("out", tmp_path / "table", **options))
    with pytest.raises((RunFailedError, GraphError), match="did you mean"):
        graph.run_to_end()
    assert not (tmp_path / "table").exists()


def test_rows_that_replace_a_partitioned_table_need_its_partition(tmp_path):
    write((delta := DeltaOutput()).make(tmp_path, partition_by="day"), sales(0, 2))
    with pytest.raises(RunFailedError, match="is partitioned by 'day'; add that to schema="):
        write(delta.make(tmp_path, schema={"id": int}), [{"id": 1}])
    assert "no field 'day'" in refusals(write(delta.make(tmp_path), [{"id": 1}, {"id": 2, "day": "a"}]))[0]
    assert delta.read(tmp_path) == [{"id": 2, "day": "a"}]


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
def test_nan_and_none_are_different_partitions(tmp_path, form):
    delta = DeltaOutput()
    write(delta.make(tmp_path, partition_by="x"), form([{"id": n, "x": [1.5, nan, None][n % 3]} for n in range(300)]))
    assert repr([row.get("x") for row in by_id(delta.read(tmp_path))]) == repr([1.5, nan, None] * 100)


@pytest.mark.parametrize("partition_by", [None, "day"])
def test_a_table_stays_on_columns_and_gets_the_types_of_a_lake(lake, tmp_path, partition_by):
    frame = pd.DataFrame(sales(0, 600)).astype({"price": "uint8"})
    frame["at"] = pd.Series([NOON] * 600, dtype="datetime64[ns]")
    run = write(lake.make(tmp_path, partition_by=partition_by), frame)
    assert by_id(lake.read(tmp_path)) == frame.to_dict("records")
    assert run.status().node("out").on_columns
    assert len(lake.files(tmp_path)) == (2 if partition_by else 1)


@pytest.mark.parametrize(
    ("odd", "why"),
    [
        ({"id": 2, "wait": timedelta(seconds=1)}, "has no type for duration"),
        ({"id": 2, "at": pd.Timestamp("2024-03-01 00:00:00.000000001")}, "cannot hold this Timestamp exactly"),
        ({"id": 2, "ID": 3}, "differ only in case"),
    ],
)
def test_an_item_that_the_table_cannot_hold_is_refused_and_does_not_decide_the_columns(lake, tmp_path, odd, why):
    run = write(lake.make(tmp_path), [odd, {"id": 1}])
    assert [why in each for each in refusals(run)] == [True]
    assert lake.read(tmp_path) == [{"id": 1}]


def test_only_iceberg_takes_a_time_of_day_and_an_empty_partition(tmp_path):
    rows = [{"id": 1, "day": "", "at": None}, {"id": 2, "day": "a", "at": time(12)}]
    write((iceberg := IcebergOutput("partitioned")).make(tmp_path), rows)
    assert by_id(iceberg.read(tmp_path)) == without_empty(rows)
    empty, of_time = refusals(write(c.DeltaTable("out", tmp_path / "delta", partition_by="day"), rows))
    assert "reads the empty text in the partition 'day' as missing" in empty
    assert "no type for time" in of_time


def test_an_existing_table_keeps_its_types_and_partitions_and_gets_further_columns(lake, tmp_path):
    write(lake.make(tmp_path, partition_by="day"), sales(0, 2))
    later = [{"price": 3.0, "id": 2, "day": "a", "note": "new"}, {"id": 3, "day": "b", "price": 3.7}]
    run = write(lake.make(tmp_path, mode="append"), later)
    assert ["'price' has the type int64" in each for each in refusals(run)] == [True]
    assert by_id(lake.read(tmp_path)) == [*sales(0, 2), later[0]]
    assert all("/day=" in file for file in lake.files(tmp_path))


def test_a_given_schema_adds_its_columns_to_those_of_the_table(lake, tmp_path):
    write(lake.make(tmp_path), sales(0, 1))
    write(lake.make(tmp_path, mode="append", schema={"note": str, "id": int}), [{"id": 1, "price": 5, "note": "x"}])
    assert by_id(lake.read(tmp_path)) == [*sales(0, 1), {"id": 1, "price": 5, "note": "x"}]


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"schema": {"price": str}}, "its column 'price' is int64"),
        ({"partition_by": "price"}, "is partitioned by nothing"),
    ],
)
def test_settings_that_contradict_the_table_are_refused_before_any_row(lake, tmp_path, options, why):
    write(lake.make(tmp_path), sales(0, 2))
    with pytest.raises(RunFailedError, match=why):
        write(lake.make(tmp_path, mode="append", **options), sales(2, 3))
    assert by_id(lake.read(tmp_path)) == sales(0, 2)


def test_a_required_column_refuses_an_item_without_it(lake, tmp_path):
    write(lake.make(tmp_path, schema=pa.schema([pa.field("id", pa.int64(), nullable=False), ("x", pa.int64())])), [])
    assert len(refusals(write(lake.make(tmp_path, mode="append"), [{"x": 1}, {"id": 1}]))) == 1
    assert lake.read(tmp_path) == [{"id": 1}]


def test_a_column_without_a_value_is_added_when_one_comes(lake, tmp_path):
    rows = [{"id": n, "late": 7 if n == 5 else None, "tags": []} for n in range(6)]
    run = paced(lake.make(tmp_path, max_seconds=2), rows).run_to_end()
    assert by_id(lake.read(tmp_path)) == without_empty(rows)
    lacking, as_text = sorted(said(run, "sink.type_unknown"))
    assert "tags, which therefore gets the type text" in as_text
    assert "late, which therefore has no column yet" in lacking


@pytest.mark.parametrize("first", [2, "2", {"a": 1}])
def test_staged_rows_are_not_bent_to_a_type_that_another_writer_has_chosen(lake, tmp_path, first):
    own = {2: 2.5, "2": 2}.get(str(first) if isinstance(first, dict) else first, {"a": 1, "b": 2})

    def let_another_begin(row):
        write(lake.make(tmp_path, mode="append"), [{"id": 0, "x": first}])
        return row

    graph = sw.Graph(
        "late",
        sw.Replay("rows", [{"id": 1, "x": own}])
        >> sw.Map("m", let_another_begin)
        >> lake.make(tmp_path, mode="append"),
    )
    with pytest.raises(RunFailedError, match=r"the column 'x' of .* cannot hold"):
        graph.run_to_end()
    assert lake.read(tmp_path) == [{"id": 0, "x": first}]


def test_replacing_a_delta_table_replaces_its_columns(tmp_path):
    delta = DeltaOutput()
    write(delta.make(tmp_path), sales(0, 2))
    write(delta.make(tmp_path), rows := [{"id": "one", "at": NOON}])
    assert delta.read(tmp_path) == delta.read_by_polars(tmp_path) == rows
    assert "timestampNtz" in delta.table(tmp_path).protocol().reader_features


def test_deltas_log_has_bounds_that_include_every_value(tmp_path):
    delta = DeltaOutput()
    write(delta.make(tmp_path), [ROW, {"id": 5, "a text": "a"}])
    commit = Path(delta.place(tmp_path), "_delta_log", f"{1:020}.json").read_text().splitlines()
    stats = next(json.loads(action["add"]["stats"]) for action in map(json.loads, commit) if "add" in action)
    least = {
        "id": 1,
        "a text": "a",
        "day": "2024-03-01",
        "local": "2024-03-01T12:00:00.123",
        "instant": "2024-03-01T10:00:00.123Z",
    }
    most = least | {
        "id": 5,
        "a text": "ü/=%",
        "local": "2024-03-01T12:00:00.124",
        "instant": "2024-03-01T10:00:00.124Z",
    }
    assert (stats["numRecords"], stats["minValues"], stats["maxValues"]) == (2, least, most)
    assert (stats["nullCount"]["id"], stats["nullCount"]["day"]) == (0, 1)
    assert pl.scan_delta(delta.place(tmp_path)).filter(pl.col("local") >= NOON).collect()["id"].to_list() == [1]


def test_a_delta_table_with_a_constraint_is_only_merged(tmp_path):
    delta = DeltaOutput()
    deltalake.write_deltalake(delta.place(tmp_path), pa.Table.from_pylist(sales(0, 1)))
    delta.table(tmp_path).alter.add_constraint({"cheap": "price < 100"})
    with pytest.raises(RunFailedError, match=r"has delta\.constraints\.cheap, which appended files would not obey"):
        write(delta.make(tmp_path, mode="append"), sales(1, 2))
    write(delta.make(tmp_path, mode="append", key="id"), sales(1, 2))
    assert by_id(delta.read(tmp_path)) == sales(0, 2)
    with pytest.raises(RunFailedError, match="drop that constraint and resume"):
        write(delta.make(tmp_path, mode="append", key="id"), sales(100, 101))


def hidden_partitions(folder):
    iceberg = IcebergOutput()
    catalog = iceberg.catalog(folder)
    catalog.create_namespace("shop")
    columns = pa.schema({"id": pa.int64(), "at": pa.timestamp("us", "UTC"), "money": pa.decimal128(9, 2)})
    with catalog.create_table("shop.sales", columns).update_spec() as spec:
        spec.add_field("at", transforms.DayTransform(), "at_day").add_field(
            "id", transforms.BucketTransform(2), "id_bucket"
        )
    start = datetime(2024, 3, 1, tzinfo=UTC)
    return iceberg, [{"id": n, "at": start + timedelta(minutes=12 * n), "money": Decimal(n)} for n in range(300)]


@pytest.mark.parametrize(
    "form", [list, lambda rows: pa.Table.from_pylist(rows).drop_columns("money")], ids=["rows", "columns"]
)
def test_iceberg_rows_go_to_the_hidden_partitions_of_their_table(tmp_path, form):
    iceberg, rows = hidden_partitions(tmp_path)
    write(iceberg.make(tmp_path, mode="append"), form(rows))
    assert len(iceberg.files(tmp_path)) == 6
    table = iceberg.table(tmp_path)
    second_day = table.scan("at >= '2024-03-02T00:00:00+00:00' and at < '2024-03-03T00:00:00+00:00'")
    assert sorted(second_day.to_arrow()["id"].to_pylist()) == [*range(120, 240)]
    assert [table.scan(f"id = {n}").to_arrow().num_rows for n in range(8)] == [1] * 8
    write(iceberg.make(tmp_path), rows[:1])
    assert iceberg.read(tmp_path) == rows[:1]


def test_rows_are_not_committed_to_partitions_that_have_changed_meanwhile(tmp_path):
    iceberg, rows = hidden_partitions(tmp_path)

    def evolve(row):
        iceberg.table(tmp_path).update_spec().add_identity("money").commit()
        return row

    graph = sw.Graph("g", sw.Replay("rows", rows[:1]) >> sw.Map("m", evolve) >> iceberg.make(tmp_path))
    with pytest.raises(RunFailedError, match=r"the partitions of .* have changed"):
        graph.run_to_end()


@pytest.mark.parametrize(
    ("make", "why"),
    [
        (lambda: c.DeltaTable("out", "https://host.invalid/sales"), "give a local path, or an object store"),
        (lambda: c.DeltaTable("out", "s3://key:word@bucket/sales"), "pass credentials in storage_options="),
        (lambda: c.DeltaTable("out", "t", mode="replace partitions"), "needs a file sink"),
        (lambda: c.DeltaTable("out", "t", max_seconds=0), "max_seconds must be more than 0"),
        (lambda: c.DeltaTable("out", "t", key=[]), "key= must name"),
        (lambda: c.DeltaTable("out", "t", key=len), "key= must name"),
        (lambda: c.DeltaTable("out", "t", {"id": int}, key="di"), "'di' is not in its schema"),
        (lambda: c.DeltaTable("out", "t", {"wait": timedelta}), "the schema cannot be used"),
        (lambda: c.IcebergTable("out", 3, "shop.sales"), "needs a catalog"),
        (lambda: c.IcebergTable("out", "default", "sales"), "with a namespace"),
    ],
)
def test_a_setting_that_cannot_work_is_refused_when_the_node_is_made(make, why):
    with pytest.raises(GraphError, match=why) as raised:
        make()
    assert "word" not in str(raised.value)
