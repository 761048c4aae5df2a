"""What people who know pandas write first gives their result, or says what to write."""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError

NOON = datetime(2024, 3, 1, 12)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (NOON, "2024-03-01 12:00"),
        (pd.Timestamp(NOON), "2024-03-01T12:00:00"),
        (NOON.replace(tzinfo=ZoneInfo("Europe/Berlin")), "2024-03-01 12:00"),
        (NOON.replace(tzinfo=UTC), "2024-03-01T13:00+01:00"),
        (date(2024, 3, 1), "2024-03-01"),
        ("2024-03-01", "2024-03-01"),
    ],
)
def test_iso_text_stands_for_a_time_in_the_zone_of_the_value(value: Any, text: str) -> None:
    row = {"at": value}
    assert ((sw.col("at") == text)(row), (sw.col("at") > text)(row), (sw.col("at") < "2025-01-01")(row)) == (
        True,
        False,
        True,
    )


@pytest.mark.parametrize(
    ("value", "constant"), [("5", 5), (5, "5"), (NOON, NOON.replace(tzinfo=UTC)), (NOON, "2024-03-01T12:00Z")]
)
def test_values_that_look_alike_and_are_never_equal_are_refused(value: Any, constant: Any) -> None:
    with pytest.raises(TypeError, match=r"text of a number|has a zone"):
        (sw.col("x") == constant)({"x": value})
    assert (sw.col("x") == 5)({"x": "n/a"}) is False


def test_a_number_of_numpy_is_a_plain_constant_that_columns_can_take() -> None:
    graph = sw.Graph(
        "g",
        sw.Replay("rows", pd.DataFrame({"x": [1, 3]})) >> sw.Filter("f", sw.col("x") > np.float64(2)) >> sw.Count("n"),
    )
    run = graph.run_to_end()
    assert (run["n"].count, "Some batches" in (run.status().node("f").columns_note or "")) == (1, False)


def test_names_of_pandas_get_ours() -> None:
    with pytest.raises(AttributeError, match=r"write \.is_in"):
        sw.col("x").isin([1])
    with pytest.raises(AttributeError, match=r"write sw\.quantiles"):
        sw.median("x")


@pytest.mark.parametrize("is_series", [False, True])
def test_an_index_without_a_name_is_the_time_called_index(is_series: bool) -> None:
    series = pd.Series([1.0], index=pd.DatetimeIndex([NOON]), name="temp")
    rows = sw.Replay("rows", series if is_series else series.to_frame(), time="index", zone="UTC")
    assert sw.Graph("g", rows >> sw.Collect("out")).run_to_end()["out"].items == [{"index": NOON, "temp": 1.0}]
    assert series.index.name is None


@pytest.mark.parametrize(("items", "remedy"), [(pl.LazyFrame(), r"\.collect\(\)"), ("a.csv", "connectors.CSV")])
def test_replay_refuses_the_plan_or_the_path_of_a_table(items: Any, remedy: str) -> None:
    with pytest.raises(GraphError, match=remedy):
        sw.Replay("rows", items, time="at")


def test_top_k_by_name_skips_missing_values() -> None:
    rows = sw.Replay("rows", [{"x": 1.0}, {"x": float("nan")}, {"x": None}])
    run = sw.Graph("g", rows >> sw.TopK("top", 2, "x") >> sw.Collect("out")).run_to_end()
    assert [ranking.items for ranking in run["out"].items] == [({"x": 1.0},)]


@pytest.mark.parametrize(
    "step", [sw.Filter("f", sw.col("at") > "2000-01-01"), sw.Map("f", dict)], ids=["columns", "rows"]
)
@pytest.mark.parametrize(
    ("begin", "every", "warnings"), [("2024-10-27", "min", 1), ("2024-03-31", "min", 0), ("2024-01-01", "D", 0)]
)
def test_local_times_in_the_hour_that_the_clocks_repeat_get_one_warning(
    begin: str, every: str, warnings: int, step: Any
) -> None:
    frame = pd.DataFrame({"at": pd.date_range(begin, periods=600, freq=every)})
    rows = sw.Replay("rows", frame, time="at", zone="Europe/Berlin")
    events = sw.Graph("g", rows >> step >> sw.Count("n")).run_to_end().status().events
    said = [event.message for event in events if event.event == "source.repeated_hour"]
    assert len(said) == warnings
    assert all("2024-10-27 02:00 came twice in Europe/Berlin" in each for each in said)
