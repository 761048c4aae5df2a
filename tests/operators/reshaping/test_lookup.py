"""Lookup, judged by DuckDB's LEFT JOIN and by rows written out."""

from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, NotRunningError, RunFailedError
from streamweave_lab.testing import check_logic

PRODUCTS = [{"sku": "a", "stock": 3}, {"sku": "b", "stock": None}, {"sku": None, "stock": 9}, {"sku": None, "stock": 8}]
SALES = [{"n": n, "sku": sku} for n, sku in enumerate(["a", "x", None, "b", "a"])]
as_rows_and_columns = pytest.mark.parametrize("form", [list, pa.Table.from_pylist])


def shop(sales: Any, table: Any, on: Any = "sku", **options: Any) -> sw.Graph:
    named = sw.Lookup("named", table, on=on, **options)
    return sw.Graph("shop", sw.Replay("sales", sales) >> named >> sw.Collect("out"))


def left_join(sales: list[Any], table: list[Any], using: str) -> list[Any]:
    with duckdb.connect(config={"threads": 1}) as db:
        db.register("s", pa.Table.from_pylist(sales))
        db.register("t", pa.Table.from_pylist(table))
        found = db.execute(f"select * from s left join t using ({using}) order by n")
        return [dict(zip([each[0] for each in found.description], row, strict=True)) for row in found.fetchall()]


@as_rows_and_columns
def test_each_kind_of_table_gives_the_left_join_of_sql_and_counts_what_has_no_match(form: Any):
    expected = left_join(SALES, PRODUCTS, "sku")
    frame = pd.DataFrame(PRODUCTS).astype({"stock": "Int64"})
    for table in (PRODUCTS, frame, frame.set_index("sku"), pl.DataFrame(PRODUCTS), pa.Table.from_pylist(PRODUCTS)):
        run = shop(form(SALES), table).run_to_end()
        assert repr(run["out"].items) == repr(expected)
        assert run["named"].unmatched == 2
        assert run.status().node("named").on_columns == (form is not list)


@as_rows_and_columns
@pytest.mark.parametrize(
    ("keys", "known"),
    [
        ([7, 8, None, -(2**40)], [7.0, 8.5, None]),
        ([*range(-3, 600), None], [0, -2, 599]),
        ([7.0, 19.99, float("nan")], [Decimal("7.00"), Decimal("19.99")]),
        ([date(2024, 3, 1), date(2024, 3, 2)], [datetime(2024, 3, 1), datetime(2024, 3, 2, 1)]),
        ([datetime(2024, 3, 1), None], [date(2024, 3, 1)]),
    ],
)
def test_keys_of_related_types_match_as_in_sql(form: Any, keys: list[Any], known: list[Any]):
    sales = [{"n": n, "sku": key} for n, key in enumerate(keys)]
    table = [{"sku": key, "place": place} for place, key in enumerate(known)]
    found = shop(form(sales), table).run_to_end()["out"].items
    assert [row["place"] for row in found] == [row["place"] for row in left_join(sales, table, "sku")]


@as_rows_and_columns
def test_a_key_of_several_columns_matches_only_if_no_part_is_missing(form: Any):
    keys = [("a", 1), ("a", None), ("b", 1), ("a", 2)]
    sales = [{"n": n, "sku": sku, "size": size} for n, (sku, size) in enumerate(keys)]
    table = [{"sku": sku, "size": size, "place": place} for place, (sku, size) in enumerate(keys[:3])]
    assert shop(form(sales), table, ["sku", "size"]).run_to_end()["out"].items == left_join(sales, table, "sku, size")


def test_the_table_may_have_another_name_for_the_key():
    run = shop(SALES[:1], [{"n": "a", "stock": 3}], table_on="n").run_to_end()
    assert run["out"].items == [{"n": 0, "sku": "a", "stock": 3}]


@as_rows_and_columns
def test_an_empty_table_matches_nothing(form: Any):
    run = shop(form(SALES), pd.DataFrame(PRODUCTS)[:0]).run_to_end()
    assert run["out"].items == [sale | {"stock": None} for sale in SALES]
    assert shop(form(SALES), []).run_to_end()["named"].unmatched == len(SALES)


def test_later_changes_to_the_table_have_no_effect():
    frame, rows = pd.DataFrame({"sku": ["a"], "stock": [3]}), [{"sku": "a", "stock": 3}]
    graphs = [shop(SALES[:1], frame), shop(SALES[:1], rows)]
    frame.loc[0, "stock"] = rows[0]["stock"] = 4
    assert [graph.run_to_end()["out"].items[0]["stock"] for graph in graphs] == [3, 3]


@as_rows_and_columns
def test_keys_that_can_never_match_get_one_warning(form: Any):
    graph = shop(form([{"sku": None}, {"sku": 7}, {"sku": 8}]), [{"code": "7", "stock": 3}], table_on="code")
    with pytest.warns(RuntimeWarning, match="'sku' of an item cannot match 'code' of the table.*text.*cast"):
        run = graph.run_to_end()
    assert [event.level for event in run.events].count("warning") == 1


@as_rows_and_columns
def test_a_clash_of_names_is_refused_with_a_remedy(form: Any):
    with pytest.raises(RunFailedError, match=r"both the items and the table have 'n'; rename .* sw\.Select"):
        shop(form(SALES), [{"sku": "a", "n": 1}]).run_to_end()


@pytest.mark.parametrize(
    ("table", "options", "said"),
    [
        ([{"sku": 7}, {"sku": 8}, {"sku": 7.0}], {}, r"key 7 more than once in 'sku' \(rows 1 and 3\); keep one row"),
        ([{"SKU": 7}], {}, "has no column 'sku'; did you mean 'SKU'.*table_on="),
        ([{"sku": [7]}], {}, "'sku' of the table cannot be a key"),
        ([{"id": 7, "sku": 1}], {"table_on": "id"}, "both the items and the table have 'sku'"),
        (PRODUCTS, {"table_on": ["sku", "stock"]}, "need equally many names"),
        (PRODUCTS, {"on": len}, "on= needs the name of a column"),
        ("products.csv", {}, "reads no file"),
        ({"a": 3}, {}, "or a list of dicts, not a dict"),
        ([7], {}, "row 1 is int"),
        (sw.Replay("products", PRODUCTS), {}, "use sw.Enrich"),
    ],
)
def test_bad_arguments_are_refused_with_a_remedy(table: Any, options: dict[str, Any], said: str):
    with pytest.raises(GraphError, match=said):
        shop(SALES, table, **options)


def test_a_drawing_has_no_count():
    with pytest.raises(NotRunningError):
        _ = sw.Lookup("named", PRODUCTS, on="sku").unmatched


def test_it_keeps_the_promises_of_every_node():
    check_logic(sw.Lookup("named", PRODUCTS, on="sku"), [*SALES, 7], range(6), all_leave=True, rounds=3)


def test_a_resumed_run_counts_on_and_accepts_the_same_table_in_another_form(tmp_path: Path):
    shop(SALES[:2], PRODUCTS).run_to_end(store=tmp_path, at_end="suspend")
    same = pl.DataFrame(PRODUCTS[::-1]).select("stock", "sku")
    assert shop(SALES, same).run_to_end(store=tmp_path, resume=True)["named"].unmatched == 2


def test_a_resumed_run_warns_of_a_changed_table_and_uses_it(tmp_path: Path):
    shop(SALES[:2], PRODUCTS).run_to_end(store=tmp_path, at_end="suspend")
    with pytest.warns(RuntimeWarning, match="named: its table has changed since the checkpoint"):
        run = shop(SALES, [{"sku": "a", "stock": 4}, *PRODUCTS[1:]]).run_to_end(store=tmp_path, resume=True)
    assert [row["stock"] for row in run["out"].items] == [3, None, None, None, 4]
