"""pandas, pyarrow, Polars and DuckDB read what a sink holds."""

import asyncio
import sys
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from math import nan
from typing import NamedTuple

import duckdb
import msgspec
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from pydantic import BaseModel

import streamweave_lab as sw
from streamweave_lab.errors import MissingExtraError, NotRunningError
from streamweave_lab.operators import Ranking
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual

EPOCH, SECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(seconds=1)
READINGS = [{"sensor": "ab"[n % 2], "at": 30.0 * n, "temp": float(n)} for n in range(4)]


@dataclass
class Data:
    sensor: str
    temp: float | None


class Named(NamedTuple):
    sensor: str
    temp: float | None


class Packed(msgspec.Struct):
    sensor: str
    temp: float | None


class Model(BaseModel):
    sensor: str
    temp: float | None


class Colour(Enum):
    RED = "red"


def holding(items, node=None):
    return Drive(node or sw.Collect("out")).batch(items).node


def columns_of(node):
    """Return the columns, which must be the same for pandas and for Arrow."""
    frame, table = node.to_pandas(), pa.table(node).to_pydict()
    assert [*frame.astype(object).where(frame.notna(), None).to_dict("list").items()] == [*table.items()]
    return table


def sensors():
    stats = sw.Window("stats", {"mean": sw.mean("temp"), "n": sw.count()}, sw.Tumbling("1min"), key="sensor")
    return stats, sw.Graph("g", sw.Replay("rows", READINGS, time="at") >> stats >> sw.Collect("out"))


@pytest.mark.parametrize("kind", [dict, Data, Named, Packed, Model])
def test_each_field_is_a_column(kind):
    out = holding([kind(sensor="a", temp=None), kind(sensor="b", temp=2.5)])
    assert columns_of(out) == {"sensor": ["a", "b"], "temp": [None, 2.5]}
    assert out.to_pandas()["temp"].dtype == float


@pytest.mark.parametrize(
    ("items", "columns"),
    [
        ([1, 2], {"value": [1, 2]}),
        ([("a", 1)], {"0": ["a"], "1": [1]}),
        ([{"a": 1}, {"b": "x"}, 3], {"a": [1, None, None], "b": [None, "x", None], "value": [None, None, 3]}),
        ([sw.WindowResult("a", 0.0, 1.0, 7)], {"key": ["a"], "start": [EPOCH], "end": [EPOCH + SECOND], "value": [7]}),
        ([sw.WindowResult(None, nan, nan, 7)], {"start": [None], "end": [None], "value": [7]}),
        ([Ranking("a", (5, 3)), Ranking("b", (4,))], {"key": ["a", "a", "b"], "rank": [1, 2, 1], "value": [5, 3, 4]}),
        ([Ranking(None, ({"rank": "major"},))], {"rank_": [1], "rank": ["major"]}),
    ],
)
def test_items_of_other_shapes(items, columns):
    assert [*columns_of(holding(items)).items()] == [*columns.items()]


def test_a_failure_has_its_item_error_and_time():
    error = ValueError("no")
    out = holding([sw.Failure("parse", {"a": 1}, error, 1.0)])
    row = {"node": "parse", "item": {"a": 1}, "error": error, "time": EPOCH + SECOND}
    row |= {"error_type": "ValueError", "a": 1}
    assert out.to_pandas().to_dict("records") == [row]
    assert pa.table(out).to_pylist() == [row | {"error": "ValueError('no')"}]


def test_keys_have_a_column_unless_the_items_have_it():
    assert columns_of(holding(READINGS, sw.Latest("out", key=lambda row: row["sensor"].upper()))) == {
        "key": ["A", "B"], "sensor": ["a", "b"], "at": [60.0, 90.0], "temp": [2.0, 3.0]
    }  # fmt: skip
    assert [*columns_of(holding(READINGS, sw.Latest("out", key=sw.col("sensor"))))] == ["sensor", "at", "temp"]
    assert [*columns_of(holding([{"key": 1}], sw.Latest("out", key=lambda row: row["key"])))] == ["key"]
    assert [*columns_of(holding([{"key": 1}], sw.Latest("out", key=lambda row: -row["key"])))] == ["key_", "key"]


def test_a_top_k_has_a_row_for_each_item_and_a_count_has_one():
    top = holding([1, 2, 3, 4, 5], sw.TopK("top", 2, abs, key=lambda n: n % 2))
    assert columns_of(top) == {"key": [1, 1, 0, 0], "rank": [1, 2, 1, 2], "value": [5, 3, 4, 2]}
    assert columns_of(holding([1, 2], sw.Count("n"))) == {"count": [2]}


@pytest.mark.parametrize(
    ("values", "cells"),
    [
        ([1, 2.5, None], [1.0, 2.5, None]),
        ([np.int8(1), pd.NA], [1, None]),
        (["a", nan], ["a", None]),
        ([pd.Timestamp(0, tz="UTC"), pd.NaT, EPOCH], [EPOCH, None, EPOCH]),
        ([Decimal("1.5"), 2], [Decimal("1.5"), 2]),
        ([Colour.RED], ["red"]),
        ([Data("a", 1.0)], [{"sensor": "a", "temp": 1.0}]),
        ([(1, 2), {3}], [[1, 2], [3]]),
        ([1, "a", None], ["1", "a", None]),
        ([True, 2], ["True", "2"]),
        ([2**70], [str(2**70)]),
        ([1j], ["1j"]),
        (["\ud800"], ["\\ud800"]),
        ([date(1970, 1, 1), EPOCH], ["1970-01-01", "1970-01-01 00:00:00+00:00"]),
        ([EPOCH.replace(tzinfo=None), EPOCH], ["1970-01-01 00:00:00", "1970-01-01 00:00:00+00:00"]),
    ],
)
def test_an_arrow_column_holds_its_values_or_else_their_text(values, cells):
    assert pa.table(holding([{"x": value} for value in values]))["x"].to_pylist() == cells


@pytest.mark.parametrize("large", [2**60, -(2**60), 2**70])
def test_large_whole_numbers_beside_a_missing_one_stay_exact_in_pandas(large):
    column = holding([{"id": large + 1}, {"id": large + 2}, {"id": None}]).to_pandas()["id"]
    assert (column.dropna().tolist(), column.isna().tolist()) == ([large + 1, large + 2], [False, False, True])


def test_times_on_both_sides_of_a_clock_change_are_in_utc_for_arrow_too():
    times = [datetime.fromisoformat(text) for text in ("2024-10-26T23:30+02:00", "2024-10-28T23:30+01:00")]
    column = pa.table(holding([{"at": at} for at in times]))["at"]
    assert (column.type.tz, column.to_pylist()) == ("UTC", times)


def test_times_of_several_zones_are_one_column_of_times():
    out = holding([EPOCH.astimezone(timezone(timedelta(hours=2))), EPOCH])
    assert str(out.to_pandas()["value"].dt.tz) == "UTC"
    assert pl.DataFrame(out)["value"].to_list() == [EPOCH, EPOCH]


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
def test_pandas_polars_and_duckdb_read_the_rows_of_a_window(options):
    out = sensors()[1].run_to_end(**options)["out"]
    frame = out.to_pandas()
    assert list(frame) == ["sensor", "start", "end", "mean", "n"]
    assert (frame["end"] - frame["start"]).dt.total_seconds().tolist() == [60] * 4
    assert pl.DataFrame(out).to_dicts() == out.items
    assert duckdb.sql("select sensor, sum(mean) from out group by 1 order by 1").fetchall() == [("a", 2), ("b", 4)]


def test_a_frame_has_the_rows_so_far_and_their_columns_before_the_first():
    stats, _ = sensors()

    async def main():
        run = sw.Graph("g", sw.Replay("rows", READINGS, time="at", speed=1) >> stats >> sw.Collect("out")).start()
        await asyncio.sleep(1)
        before = run["out"].to_pandas()
        await asyncio.sleep(70)
        during = run["out"].to_pandas()
        await run.done()
        return before, during, run["out"].to_pandas()

    frames = run_virtual(main())
    assert [frame.shape for frame in frames] == [(0, 5), (2, 5), (4, 5)]


@pytest.mark.parametrize("node", [sw.Collect("out"), sw.Latest("out"), sw.TopK("out", 1, abs)], ids=repr)
def test_an_empty_sink_gives_an_empty_table_and_a_drawing_gives_none(node):
    with pytest.raises(NotRunningError):
        node.to_pandas()
    out = Drive(node).node
    assert len(out.to_pandas()) == len(pl.DataFrame(out)) == len(duckdb.sql("select * from out").fetchall()) == 0


def test_without_pyarrow_the_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(MissingExtraError, match="tables"):
        holding([1]).__arrow_c_stream__()
