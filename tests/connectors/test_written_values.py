"""Sinks store values exactly or refuse them, and can write every failure."""

import itertools
import json
import math
import sqlite3
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import NamedTuple

import msgspec
import numpy as np
import pandas as pd
import psycopg
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyarrow import feather
from pydantic import BaseModel

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONLines, JSONLinesFile, PostgresTable, SQLiteTable
from streamweave_lab.connectors.files.write.spooled.columnar import ArrowFile, ParquetFile
from streamweave_lab.connectors.files.write.spooled.csv_file import CSVFile
from streamweave_lab.errors import GraphError
from streamweave_lab.testing import Drive

AT = datetime(2013, 1, 2, 3, 4, 5, tzinfo=UTC)
FINE = pd.Timestamp("1960-01-02T03:04:05.000000007")
TYPED = {
    "i": np.int32(3), "f": np.float32(0.5), "b": np.True_, "s": np.str_("ü"), "na": pd.NA, "nat": pd.NaT,
    "at": pd.Timestamp(AT), "day": np.datetime64("2013-01-02"), "sum": Decimal("1.10"),
}  # fmt: skip
AS_PYTHON = [3, 0.5, True, "ü", None, None, AT, date(2013, 1, 2), Decimal("1.10")]
AS_JSON = [*AS_PYTHON[:6], "2013-01-02T03:04:05Z", "2013-01-02", "1.10"]
READERS = {CSVFile: pd.read_csv, ParquetFile: pd.read_parquet, ArrowFile: pd.read_feather}


@dataclass
class Data:
    x: float


class Named(NamedTuple):
    x: float


class Struct(msgspec.Struct):
    x: float


class Model(BaseModel):
    x: float


class Unspeakable:
    def __repr__(self):
        raise RuntimeError


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows"


def refused_by(sink, items):
    return [failure.item for failure in Drive(sink).batch(items).finish().failures]


@pytest.mark.parametrize("sink", READERS)
@pytest.mark.parametrize("kind", [Data, Named, Struct, Model])
def test_a_class_gives_the_columns(path, sink, kind):
    bad = [5, {"x": 1, "y": 2}, {1: 2}]
    assert refused_by(sink("rows", path), ["no", kind(x=1), *bad, {"x": 2.5}]) == ["no", *bad]
    assert READERS[sink](path).to_dict("list") == {"x": [1, 2.5]}
    Drive(sink("rows", path, kind, mode="replace")).finish()
    assert READERS[sink](path).to_dict("list") == {"x": []}


@pytest.mark.parametrize(("sink", "read"), [(ParquetFile, pq.read_table), (ArrowFile, feather.read_table)])
def test_typed_columns_keep_their_values_through_a_resume(path, sink, read):
    more = {
        "fine": FINE,
        "span": timedelta(-1, 2, 3),
        "ns": pd.Timedelta(-7),
        "time": time(1, 2),
        "raw": b"\xff",
        "in": {"a": [{"b": 1.5}]},
    }
    row = TYPED | more
    drive = Drive(sink("rows", path)).batch([dict.fromkeys(row), row])
    state = drive.node.snapshot()
    drive.batch([{"na": 1}]).finish()
    again = Drive(sink("rows", path))
    again.node.restore(state)
    again.batch([row]).finish()
    expected = [*AS_PYTHON, *more.values()]
    assert [list(each.values()) for each in read(path).to_pylist()] == [[None] * len(row), expected, expected]
    assert READERS[sink](path)["fine"][1] == FINE


@pytest.mark.parametrize(
    ("kind", "good", "bad"),
    [
        (int, 2.0, [1.5, True, "1", 2**63, Decimal("1.5"), math.inf]),
        ("uint8", 255, [256, -1]),
        (float, 1, [2**53 + 1, 10**400, Decimal("0.10000000000000000001"), "1"]),
        ("float32", 0.5, [0.1, 1e300]),
        (str, "a", [b"a", 1, "\ud800"]),
        (date, AT.date(), [AT, 1]),
        (pa.timestamp("s", "Europe/Paris"), AT, [AT.replace(tzinfo=None), AT.replace(microsecond=1), 1]),
        (pa.decimal128(4, 2), Decimal("-0"), [Decimal("0.001"), 100, 0.505, Decimal("NaN")]),
        (Decimal, 0, [Decimal("1e-19")]),
        (list[str], ["a", None], ["ab", [1], {"a": 1}]),
        (dict[str, int], [("a", 1)], [{1: 1}, {None: 1}, ["ab"]]),
        (Data, {"x": 1}, [{"x": 1, "y": 2}, 5]),
    ],
)
def test_a_value_is_never_cut_to_fit_its_column(path, kind, good, bad):
    sink, rows = ParquetFile("rows", path, {"v": kind}), [{"v": value} for value in bad]
    drive = Drive(sink).batch([*rows, {"v": good}]).finish()
    assert [failure.item for failure in drive.failures] == rows
    again = Drive(sink)
    again.node.restore(drive.node.snapshot())
    again.finish()
    assert pq.read_table(path).to_pylist() == [{"v": good}]


def test_a_value_takes_the_type_of_its_column_if_nothing_is_lost(path):
    cases = [
        (int, Decimal("3.00"), 3),
        (int, math.nan, None),
        (str, math.nan, None),
        (float, Decimal("19.99"), 19.99),
        (pa.decimal128(4, 2), 19.99, Decimal("19.99")),
        (date, datetime(2024, 3, 1), date(2024, 3, 1)),
        (pa.timestamp("us"), date(2024, 3, 1), datetime(2024, 3, 1)),
    ]
    kinds, given, stored = (dict(zip("abcdefg", column, strict=True)) for column in zip(*cases, strict=True))
    assert not refused_by(ParquetFile("rows", path, kinds), [given])
    assert pq.read_table(path).to_pylist() == [stored]


@pytest.mark.parametrize(
    ("sink", "settings"),
    [
        *((CSVFile, {"columns": each}) for each in ("ab", [], ["a", "a"], int)),
        *((ParquetFile, {"schema": each}) for each in (["a"], {}, {"a": "number"}, {"a": pa.float16()})),
        (CSVFile, {"delimiter": ";;"}),
        (CSVFile, {"encoding": "none"}),
        (ArrowFile, {"compression": "snappy"}),
        (ArrowFile, {"max_rows": 0}),
    ],
)
def test_a_setting_that_cannot_work_is_refused_by_name(path, sink, settings):
    with pytest.raises(GraphError, match=next(iter(settings))):
        sink("rows", path, **settings)


def test_pandas_reads_the_texts_and_times_of_a_csv_file(path):
    rows = [{"text": text, "at": AT.replace(microsecond=n)} for n, text in enumerate(['a;"b"', "c\rd", "é\n"])]
    sink = CSVFile("rows", path, delimiter=";", encoding="cp1252")
    assert refused_by(sink, [*rows, {"text": "→"}]) == [{"text": "→"}]
    assert pd.read_csv(path, sep=";", encoding="cp1252", parse_dates=["at"]).to_dict("records") == rows


def test_text_files_and_tables_store_values_of_numpy_and_pandas(tmp_path, postgres):
    source = sw.Replay("typed", [TYPED])
    sw.Graph(
        "typed",
        source >> JSONLinesFile("json", tmp_path / "json"),
        source >> CSVFile("csv", tmp_path / "csv", header=False),
        source >> SQLiteTable("sqlite", tmp_path / "db", "t"),
        source >> PostgresTable("postgres", postgres, "t"),
    ).run_to_end()
    assert list(json.loads((tmp_path / "json").read_bytes()).values()) == AS_JSON
    assert (tmp_path / "csv").read_text("utf-8") == "3,0.5,True,ü,,,2013-01-02T03:04:05.000000+00:00,2013-01-02,1.10\n"
    with closing(sqlite3.connect(tmp_path / "db")) as db:
        assert list(db.execute("SELECT * FROM t").fetchone()) == AS_JSON
    with psycopg.connect(postgres) as db:
        assert list(db.execute("SELECT * FROM t").fetchone()) == AS_PYTHON


def test_a_row_of_empty_cells_is_read_again(tmp_path, path):
    rows = [{"a": "1", "b": "2"}, {"a": "", "b": ""}]
    assert not refused_by(CSVFile("rows", path), rows)
    sw.Graph("copy", CSV("rows", path) >> ArrowFile("copy", tmp_path / "copy")).run_to_end()
    assert pd.read_feather(tmp_path / "copy").to_dict("records") == rows


def odd_failures():
    web = [[] for _ in range(20)]
    for each in web:
        each.extend(web)
    deep = []
    for _ in range(5000):
        deep = [deep]
    items = [b"\xff", "\ud800", {"a": math.nan}, {(1, 2): 3}, {1: 1, "1": 2}, FINE.to_numpy(), np.arange(2)]
    items += [web, deep, object(), Unspeakable(), itertools.count(), 10**5000, Data, Named, pd.DataFrame({"a": [1]})]
    return [sw.Failure("node", item, ValueError(item)) for item in items]


def test_every_failure_becomes_a_line_of_json(path):
    assert not len(refused_by(JSONLinesFile("refused", path, allow_nan=False), failures := odd_failures()))
    items = [json.loads(line)["item"] for line in path.read_bytes().splitlines()]
    assert len(items) == len(failures)
    assert items[:7] == [
        r"b'\xff'",
        "\ud800",
        {"a": "nan"},
        {"(1, 2)": 3},
        [["1", 1], ["1", 2]],
        FINE.isoformat(),
        [0, 1],
    ]


@pytest.mark.parametrize("sink", READERS)
def test_every_failure_becomes_a_row(path, sink):
    assert not len(refused_by(sink("refused", path), failures := odd_failures()))
    assert len(READERS[sink](path)) == len(failures)


def test_lines_that_were_read_are_written_as_they_were_and_refused_ones_are_kept(tmp_path, path):
    lines = b'{"a":NaN}\n[-Infinity,"\\ud800",123456789012345678901234567890]\n'
    path.write_bytes(lines + b'"\xe9"\n')
    rows = JSONLines("rows", path)
    sw.Graph(
        "copy", rows >> JSONLinesFile("good", tmp_path / "good"), rows.error >> JSONLinesFile("bad", tmp_path / "bad")
    ).run_to_end()
    assert (tmp_path / "good").read_bytes() == lines
    assert "e9" in json.loads((tmp_path / "bad").read_bytes())["item"]
