"""Which nodes work on columns, and what the Status says about the others."""

from __future__ import annotations

import random
import subprocess
import sys
from decimal import Decimal
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError

FRAME = pd.DataFrame({
    "at": pd.date_range("2024-03-01", periods=600, freq="s"),
    "sensor": ["a", "b"] * 300,
    "temp": [20.0, None, -99.0] * 200,
})  # fmt: skip


def rows(table: Any = FRAME, **how: Any) -> Any:
    return sw.Replay("rows", table, **{"time": "at", "zone": "UTC"} | how)


def valid() -> Any:
    return sw.Filter("valid", sw.col("temp") > -50)


def stats(how: Any = None, size: Any = None, key: Any = "sensor") -> Any:
    return sw.Window("stats", how or {"n": sw.count()}, size or sw.Tumbling("5min"), key=key)


def notes(path: Any, **how: Any) -> dict[str, str]:
    status = sw.Graph("g", path >> sw.Collect("out")).run_to_end(**how).status()
    assert all(node.on_columns == (node.columns_note or "").startswith("It works on") for node in status.nodes)
    return {node.name: node.columns_note for node in status.nodes if node.columns_note}


@pytest.mark.parametrize("table_of", [pd.DataFrame, pl.from_pandas, pa.table, pa.record_batch])
def test_a_graph_with_names_runs_on_columns_without_being_asked(table_of: Any) -> None:
    run = sw.Graph("g", rows(table_of(FRAME)) >> valid() >> stats() >> sw.Collect("out")).run_to_end()
    assert [row["n"] for row in run["out"].items] == [50] * 4
    assert [node.on_columns for node in run.status().nodes] == [True] * 4


def test_rows_begin_at_the_first_node_that_needs_them_and_later_nodes_say_so() -> None:
    said = "Rows begin at copy: Map takes only rows."
    assert notes(rows() >> valid() >> sw.Map("copy", dict) >> stats()) == {
        "rows": "It works on columns.",
        "valid": f"It works on columns. {said}",
        "copy": said,
        "stats": said,
    }


@pytest.mark.parametrize(
    ("window", "reason"),
    [
        (stats(key=lambda row: row["sensor"]), "key= is a function"),
        (stats({"hot": sw.max(lambda row: row["temp"])}), "sw.max has a function"),
        (stats(sw.fold(0, lambda n, _: n + 1)), "sw.fold takes only rows"),
        (stats(lambda pane: len(pane.items)), "the items of each pane"),
        (stats(sw.first("temp"), sw.Session(gap="1min")), "Session windows keep their items"),
        (stats(sw.max_by("temp"), sw.Counting(5)), "sw.max_by keeps whole items"),
    ],
)
def test_a_window_says_which_argument_needs_rows(window: Any, reason: str) -> None:
    assert reason in notes(rows() >> valid() >> window)["stats"]


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (rows(time=lambda row: row["at"]), "time= is not the name of one column"),
        (rows(speed=60), "speed= and every="),
        (rows(FRAME.to_dict("records")), "single items, not a table"),
        (type("Mine", (sw.Replay,), {"poll": sw.Replay.poll})("rows", FRAME, time="at", zone="UTC"), "a subclass"),
    ],
)
def test_a_source_says_why_it_gives_rows(source: Any, reason: str) -> None:
    said = notes(source >> stats())
    assert said["rows"] == said["stats"]
    assert said["rows"].startswith("Items are handled one by one from the source on, not as faster columns: ")
    assert reason in said["rows"]


def test_a_table_names_the_node_for_which_it_gives_rows_and_a_list_says_nothing() -> None:
    assert notes(rows() >> sw.Filter("all", bool)) == {
        "rows": "It gives rows, which all needs: it has a function instead of sw.col."
    }
    assert notes(sw.Replay("rows", [1]) >> sw.Filter("all", bool)) == {}


def test_on_shards_rows_begin_where_whole_items_go_to_the_shard_of_their_key() -> None:
    said = notes(rows() >> valid() >> stats(sw.max_by("temp")), shards=2)
    assert said["valid"].endswith("Rows begin after valid: stats keeps or sends whole items.")
    assert (
        said["stats"]
        == "Items are handled one by one at stats, not as faster columns: stats keeps or sends whole items."
    )


def test_one_odd_row_makes_only_its_neighbours_rows_and_is_refused_as_on_rows(monkeypatch: Any) -> None:
    frame = pd.DataFrame({"n": np.ones(8000, int)})
    frame.loc[5000, "n"] = 0
    sizes: list[int] = []
    on_batch = sw.Filter.on_batch
    monkeypatch.setattr(sw.Filter, "on_batch", lambda *given: (sizes.append(len(given[2])), on_batch(*given))[1])
    some = sw.Filter("some", 1 / sw.col("n") > 2)
    run = sw.Graph("g", sw.Replay("rows", frame) >> some >> sw.Count("n"), some.error >> sw.Collect("bad")).run_to_end()
    (failure,) = run["bad"].items
    assert (failure.item, type(failure.error), failure.error.__context__) == ({"n": 0}, ZeroDivisionError, None)
    assert sizes == [256]
    note = run.status().node("some").columns_note or ""
    assert "Some batches were rows: 1 / col('n') must be calculated row by row" in note


def test_a_misspelt_column_gets_the_nearest_name() -> None:
    with pytest.raises(RunFailedError, match="no field 'tmep'; did you mean 'temp'"):
        notes(rows() >> stats({"mean": sw.mean("tmep")}))


def test_a_table_with_two_columns_of_one_name_is_refused() -> None:
    with pytest.raises(GraphError, match="the Table has several columns named 'a'; rename them"):
        sw.Replay("rows", pa.table([[1], [2]], names=["a", "a"]))


@pytest.mark.systems
def test_without_pyarrow_the_same_graph_runs_on_rows() -> None:
    program = """
import sys
sys.modules["pyarrow"] = None
import pandas as pd, streamweave_lab as sw
rows = sw.Replay("rows", pd.DataFrame({"temp": [1.0, None, -99.0]}))
run = sw.Graph("g", rows >> sw.Filter("valid", sw.col("temp") > -50) >> sw.Collect("out")).run_to_end()
print(run["out"].items, run.status().node("valid").columns_note)
"""
    said = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    assert said.startswith("[{'temp': 1.0}] Items are handled one by one from the source on")
    assert "pyarrow cannot be imported" in said


def advice_for(source: Any, step: Any) -> list[str]:
    run = sw.Graph("g", source >> step >> sw.Count("out")).run_to_end()
    return [each.sentence for each in run.explain().of("rows")]


def test_explain_says_where_many_rows_begin_and_what_to_write_instead() -> None:
    many = pa.table({"n": range(60_000)})
    (sentence,) = advice_for(sw.Replay("rows", many), sw.Assign("more", odd=lambda row: row["n"] % 2))
    assert sentence.startswith("rows begin at more")
    assert all(words in sentence for words in ("odd= is a function", "sw.when", "sw.MapBatches"))
    decimals = many.cast(pa.schema({"n": pa.decimal128(20)}))
    (sentence,) = advice_for(sw.Replay("rows", decimals), sw.Filter("some", sw.col("n") > 5))
    assert "many batches become rows at some" in sentence
    assert "'n' has the type decimal" in sentence


@pytest.mark.parametrize(
    "step",
    [
        sw.Reduce("keyed", {"total": sw.sum("price")}, key="shop"),
        sw.Deduplicate("keyed", "price", float("inf")),
        sw.TopK("keyed", 3, by="price"),
        sw.Window("keyed", {"total": sw.sum("price")}, sw.Sliding("10min", every="5min"), key="shop"),
    ],
    ids=repr,
)
def test_explain_names_a_node_with_keys_that_makes_rows_of_its_columns(step: Any) -> None:
    sales = pa.table({"at": np.arange(60_000) / 50, "shop": np.zeros(60_000, int), "price": np.ones(60_000, int)})
    assert not advice_for(sw.Replay("rows", sales, time="at"), step)
    decimals = sales.cast(pa.schema({"at": pa.float64(), "shop": pa.int64(), "price": pa.decimal128(20)}))
    (sentence,) = advice_for(sw.Replay("rows", decimals, time="at"), step)
    assert "many batches become rows at keyed" in sentence
    assert "'price' has the type decimal" in sentence


@pytest.mark.parametrize("kind", [pa.decimal128(12, 2), pa.decimal128(38, 30), pa.decimal256(60, 5)], ids=str)
def test_decimals_of_a_file_are_cast_on_columns_to_the_floats_of_python(kind: Any, tmp_path: Any) -> None:
    dice = random.Random(1)
    limits = (10 ** dice.randint(0, kind.precision) for _ in range(2000))
    prices = [Decimal(f"{dice.randrange(1 - limit, limit)}E-{kind.scale}") for limit in limits]
    pq.write_table(pa.table({"price": pa.array([None, *prices], kind)}), tmp_path / "prices.parquet")
    source = sw.connectors.Parquet("rows", tmp_path / "prices.parquet")
    run = sw.Graph(
        "g", source >> sw.Assign("cast", price=sw.col("price").cast(float)) >> sw.Collect("out")
    ).run_to_end()
    assert run["out"].to_pandas()["price"].tolist()[1:] == [*map(float, prices)]
    assert [row["price"] for row in run["out"].items] == [None, *map(float, prices)]
    assert run.status().node("cast").columns_note == "It works on columns."


def test_explain_is_silent_about_columns_few_rows_slow_rows_and_lists() -> None:
    many = pa.table({"n": range(60_000)})
    assert not advice_for(sw.Replay("rows", many), sw.Filter("some", sw.col("n") > 5))
    assert not advice_for(sw.Replay("rows", many[:1000]), sw.Map("copy", dict))
    assert not advice_for(sw.Replay("rows", many), sw.Delay("wait", "1min"))
    assert not advice_for(sw.Replay("rows", range(60_000)), sw.Map("copy", int))
