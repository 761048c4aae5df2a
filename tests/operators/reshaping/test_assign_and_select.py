"""Assign and Select, judged by pandas and by rows written out."""

from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.messages.message import Message
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.testing import check_logic

SALES = [{"at": 1, "qty": 2, "price": 1.5}, {"at": 2, "qty": 0, "price": 4.0}, {"at": 3, "qty": 5, "price": 0.25}]
TOTAL = sw.col("qty") * sw.col("price")
as_rows_and_columns = pytest.mark.parametrize("form", [list, pd.DataFrame])


def through(node: Any, items: Any) -> list[Any]:
    return sw.Graph("shop", sw.Replay("sales", items) >> node >> sw.Collect("out")).run_to_end()["out"].items


@dataclass
class Sale:
    qty: int
    price: float

    @property
    def total(self) -> float:
        return self.qty * self.price


class Pair(NamedTuple):
    qty: int
    price: float


@as_rows_and_columns
def test_assign_gives_the_columns_of_pandas_in_their_order(form: Any):
    node = sw.Assign("worth", total=TOTAL, qty=sw.col("qty") + 1, again=TOTAL - sw.col("total"), currency="EUR")
    expected = pd.DataFrame(SALES).assign(
        total=lambda t: t.qty * t.price, qty=lambda t: t.qty + 1, again=lambda t: t.price, currency="EUR"
    )
    assert repr(through(node, form(SALES))) == repr(expected.to_dict("records"))


@as_rows_and_columns
def test_select_keeps_renames_and_swaps_in_the_given_order(form: Any):
    found = through(sw.Select("brief", "at", qty="price", price="qty", copy="at"), form(SALES[:1]))
    assert repr(found) == repr([{"at": 1, "qty": 1.5, "price": 2, "copy": 1}])


def test_a_column_may_have_the_name_of_an_argument():
    names = {"name": "qty", "self": "qty", "cls": "qty", "columns": "qty"}
    assert through(sw.Select("brief", **names), SALES[:1]) == [dict.fromkeys(names, 2)]
    assert through(sw.Assign("more", **names), [{}]) == [names]


@as_rows_and_columns
def test_constants_keep_their_value(form: Any):
    node = sw.Assign("more", nothing=None, number=np.int32(3), text=np.str_("a"))
    assert repr(through(node, form([{"a": 1}]))) == repr([{"a": 1, "nothing": None, "number": 3, "text": "a"}])


@pytest.mark.parametrize("item", [Sale(2, 1.5), Pair(2, 1.5), SimpleNamespace(qty=2, price=1.5)])
def test_objects_become_dicts_and_functions_read_them_either_way(item: Any):
    node = sw.Assign("worth", a=TOTAL, b=lambda sale: sale.qty + sale.a, c=lambda sale: sale["b"])
    assert through(node, [item]) == [{"qty": 2, "price": 1.5, "a": 3.0, "b": 5.0, "c": 5.0}]
    assert through(sw.Select("brief", n="qty"), [item]) == [{"n": 2}]


def test_properties_and_the_fields_inside_a_message_can_be_read():
    assert through(sw.Assign("worth", twice=sw.col("total") * 2), [Sale(2, 1.5)])[0]["twice"] == 6.0
    row = through(sw.Assign("worth", total=TOTAL), [Message({"qty": 2, "price": 1.5}, "sales")])[0]
    assert (row["qty"], row["topic"], row["total"]) == (2, "sales", 3.0)


def test_select_gives_none_for_a_field_that_only_some_rows_have_and_reports_a_misspelt_one():
    assert through(sw.Select("brief", "a"), iter([{"a": 1}, {"b": 2}])) == [{"a": 1}, {"a": None}]
    for items in (SALES, pd.DataFrame(SALES)):
        with pytest.raises(RunFailedError, match="no field 'prize'; did you mean 'price'"):
            through(sw.Select("brief", "prize"), items)


def test_a_function_cannot_change_the_row():
    assert through(sw.Assign("more", n=lambda row: row.pop("qty")), [{"qty": 2}]) == [{"qty": 2, "n": 2}]


@as_rows_and_columns
def test_a_row_that_fails_leaves_by_error_although_nobody_reads_its_column(form: Any):
    each = sw.Assign("each", each=sw.col("price") / sw.col("qty"))
    counts = sw.Window("counts", {"n": sw.count()}, sw.Tumbling("1s"))
    sales = sw.Replay("sales", form(SALES), time="at")
    run = sw.Graph("shop", sales >> each >> counts >> sw.Collect("out"), each.error >> sw.Collect("bad")).run_to_end()
    assert [row["start"].timestamp() for row in run["out"].items] == [1, 3]
    assert [(failure.item, failure.time) for failure in run["bad"].items] == [(SALES[1], 2)]


@pytest.mark.parametrize("node", [sw.Assign("worth", each=1 / sw.col("qty")), sw.Select("brief", n="qty")])
def test_the_nodes_keep_the_promises_of_every_node(node: Any):
    check_logic(node, [*SALES, 7], [1, 2, 3, 4], all_leave=True, rounds=3)


def test_an_item_without_fields_is_refused_with_a_remedy():
    with pytest.raises(RunFailedError, match="the int has no named fields; draw a Map"):
        through(sw.Assign("more", a=1), [7])


async def awaited(row: Any) -> int:
    return 1


@pytest.mark.parametrize(
    ("draw", "said"),
    [
        (lambda: sw.Assign("more"), "needs at least one column"),
        (lambda: sw.Assign("more", a=pd.Series([1])), "a= needs the value for one row, not a Series of pandas"),
        (lambda: sw.Assign("more", a=awaited), "awaited"),
        (lambda: sw.Select("qty"), "needs the columns to keep after its own name"),
        (lambda: sw.Select("brief", "qty", qty="price"), "has the column 'qty' twice"),
        (lambda: sw.Select("brief", ["qty"]), r"put \* before a list"),
        (lambda: sw.Select("brief", total=TOTAL), "to calculate a column, use sw.Assign"),
    ],
)
def test_bad_arguments_are_refused_with_a_remedy(draw: Any, said: str):
    with pytest.raises(GraphError, match=said):
        draw()


def test_an_edit_changes_the_mark_of_the_code():
    edits = [
        sw.Assign("node", a=TOTAL),
        sw.Assign("node", a=TOTAL + 1),
        sw.Assign("node", a=lambda row: row["qty"]),
        sw.Assign("node", a=lambda row: row["price"]),
        sw.Select("node", a="qty"),
        sw.Select("node", a="price"),
    ]
    assert len({Definitions([node]).fingerprints()["node"] for node in edits}) == len(edits)
