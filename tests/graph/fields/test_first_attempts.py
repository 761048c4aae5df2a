"""What people who know pandas write first gives their result, or says what to write."""

from __future__ import annotations

from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError, StateError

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
    assert (sw.col("at").is_in([text, "2020-01-01"])(row), sw.col("at").is_in(["2020-01-01"])(row)) == (True, False)
    assert ((sw.col("at") == text)(row), (sw.col("at") > text)(row), (sw.col("at") < "2025-01-01")(row)) == (
        True,
        False,
        True,
    )


@pytest.mark.parametrize(
    ("value", "constant"), [("5", 5), (NOON, NOON.replace(tzinfo=UTC)), (NOON, "2024-03-01T12:00Z")]
)
def test_values_that_look_alike_and_are_never_equal_are_refused(value: Any, constant: Any) -> None:
    with pytest.raises(TypeError, match=r"text of a number|has a zone"):
        (sw.col("x") == constant)({"x": value})
    with pytest.raises(TypeError, match=r"is_in.*(text of a number|has a zone)"):
        sw.col("x").is_in([constant])({"x": value})
    assert (sw.col("x") == 5)({"x": "n/a"}) is False


def test_is_in_takes_values_of_changing_types_if_some_constant_fits_them() -> None:
    values = [7, "7", 8, "8", "n/a", NOON, NOON.replace(tzinfo=UTC), NOON.date()]
    is_in = sw.col("x").is_in([7, "7", "2024-03-01 12:00"])
    assert [is_in({"x": value}) for value in values] == [True, True, False, False, False, True, True, False]


def test_is_in_finds_days_in_a_table_and_refuses_the_texts_of_numbers() -> None:
    frame = pd.DataFrame({"day": pd.date_range("2024-01-01", periods=3), "store": ["1", "2", "3"]})

    def count(condition: Any) -> int:
        graph = sw.Graph("g", sw.Replay("rows", frame) >> sw.Filter("f", condition) >> sw.Count("n"))
        return graph.run_to_end()["n"].count

    assert count(sw.col("day").is_in(["2024-01-01", "2024-01-03"])) == 2
    with pytest.raises(RunFailedError, match="text of a number"):
        count(sw.col("store").is_in([1, 2]))


@pytest.mark.parametrize("rows", [3, 30_000], ids=["rows", "columns"])
@pytest.mark.parametrize(
    ("types", "share"), [(None, 2), ({"who": str | None}, 2), ({"who": str}, 3), ("guess", 2), ("text", 3)]
)
def test_an_empty_text_of_a_csv_file_is_missing_unless_its_type_says_otherwise(
    tmp_path: Path, rows: int, types: Any, share: int
) -> None:
    pd.DataFrame({"at": NOON, "who": ["a", None, "NA"] * (rows // 3)}).to_csv(tmp_path / "who.csv", index=False)
    source = sw.connectors.CSV("rows", tmp_path / "who.csv", time="at", zone="UTC", types=types)
    stats = sw.Window("stats", {"n": sw.count("who"), "kinds": sw.count_distinct("who")}, sw.Tumbling("1h"))
    [row] = sw.Graph("g", source >> stats >> sw.Collect("out")).run_to_end()["out"].items
    assert (row["n"], row["kinds"]) == (share * rows // 3, share)


def test_replay_warns_that_it_takes_the_name_of_a_file_for_characters() -> None:
    with pytest.warns(UserWarning, match=r"characters of 'orders\.csv'; for a file, use sw\.connectors\.CSV") as caught:
        sw.Replay("rows", "orders.csv")
    assert [warning.filename for warning in caught] == [__file__]


def test_a_word_for_the_newest_checkpoint_as_resume_is_refused_with_what_to_write() -> None:
    with pytest.raises(StateError, match=r"resume= needs True for the newest checkpoint, .* not 'latest'"):
        sw.Graph("g", sw.Replay("rows", [1]) >> sw.Count("n")).run_to_end(resume="latest")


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
