"""What sw.col calculates, also with missing values, and what it refuses."""

import inspect
import math
import pickle
import sqlite3
from collections import namedtuple
from contextlib import closing
from dataclasses import dataclass
from itertools import product
from types import MappingProxyType

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, NoSuchFieldError

a, b = sw.col("a"), sw.col("b")


@dataclass
class Reading:
    sensor: str
    temp: float


@pytest.mark.parametrize(
    ("expression", "sql"),
    [
        (a & b, "a AND b"), (a | b, "a OR b"), (~a, "NOT a"), (~(a & b), "NOT (a AND b)"), (a == b, "a = b"),
        (a != b, "a != b"), (a < b, "a < b"), (a >= 1, "a >= 1"), (~(a > 0), "NOT a > 0"), (a + b * 2, "a + b * 2"),
        (5 - a, "5 - a"), (-a, "-a"), (abs(a - b), "abs(a - b)"), (a.is_in([1, 2]), "a IN (1, 2)"),
        (~a.is_in([1]), "a NOT IN (1)"), (a.is_null() | (b > 0), "a IS NULL OR b > 0"),
    ],
    ids=str,
)  # fmt: skip
def test_missing_values_behave_as_in_sql(expression, sql):
    with closing(sqlite3.connect(":memory:")) as database:
        for one, other in product([0, 1, None], repeat=2):
            query = f"SELECT {sql} FROM (SELECT ? AS a, ? AS b)"
            assert expression({"a": one, "b": other}) == database.execute(query, (one, other)).fetchone()[0]


@pytest.mark.parametrize("missing", [None, math.nan, np.float32("nan"), pd.NA, pd.NaT, np.datetime64("NaT", "s")])
def test_every_kind_of_missing_value_is_null(missing):
    assert (a.is_null()({"a": missing}), (a > 0)({"a": missing})) == (True, None)


def test_division_and_powers_are_those_of_python():
    assert [each({"a": 7}) for each in (a / 2, a // 2, a % 2, a**2, 14 / a, np.int64(2) * a)] == [3.5, 3, 1, 49, 2, 14]


def test_a_filter_keeps_what_is_true_and_refuses_what_cannot_be_compared():
    warm = sw.Filter("warm", a > 0)
    path = sw.Replay("rows", [{"a": 1}, {"a": -1}, {"a": None}, {"a": "2"}]) >> warm >> sw.Collect("out")
    run = sw.Graph("filter", path, warm.error >> sw.Collect("refused")).run_to_end()
    assert run["out"].items == [{"a": 1}]
    (failure,) = run["refused"].items
    assert "types=" in str(failure.error)


def row_of_sqlite():
    with closing(sqlite3.connect(":memory:")) as database:
        database.row_factory = sqlite3.Row
        return database.execute("SELECT 's' AS sensor, 21.5 AS temp").fetchone()


ITEMS = [
    {"sensor": "s", "temp": 21.5},
    MappingProxyType({"sensor": "s", "temp": 21.5}),
    Reading("s", 21.5),
    pd.Series({"sensor": "s", "temp": 21.5}),
    row_of_sqlite(),
    namedtuple("Row", "sensor temp")("s", 21.5),
]


@pytest.mark.parametrize("item", ITEMS, ids=lambda item: type(item).__name__)
def test_a_field_is_a_key_or_an_attribute_and_a_misspelt_one_gets_the_nearest(item):
    assert sw.col("temp")(item) == 21.5
    with pytest.raises(NoSuchFieldError, match=r"has no field 'Tmep'; did you mean 'temp'\?$"):
        sw.col("Tmep")(item)
    with pytest.raises(NoSuchFieldError, match=r"has no field 'count'; it has 'sensor', 'temp'$"):
        sw.col("count")(item)


def test_an_item_without_fields_needs_a_function():
    with pytest.raises(NoSuchFieldError, match="give a function instead"):
        a((1, 2))


@pytest.mark.parametrize(
    ("mistake", "remedy"),
    [
        (lambda: (a > 0) and (b > 0), r"\(a\) & \(b\) for `and`"),
        (lambda: 0 < a < 5, "each comparison in brackets"),
        (lambda: a > 0 & b > 0, "each comparison in brackets"),
        (lambda: a in (1, 2), "is_in"),
        (lambda: a == [1, 2], "is_in"),
        (lambda: a == math.nan, "is_null"),
        (lambda: a.is_in("ab"), "needs plain values"),
        (lambda: a.is_in([1, None]), "is_null"),
        (lambda: sw.col(0), "needs the name of a field"),
        (lambda: sum([a] * 200), "may nest 100"),
    ],
)
def test_a_mistake_is_refused_at_once_with_its_remedy(mistake, remedy):
    with pytest.raises(GraphError, match=remedy):
        mistake()


def test_an_expression_can_be_written_pickled_and_inspected():
    condition = ((a + 1) > 2) & ~b.is_in(["x"])
    assert condition({"a": 2, "b": "y"})
    assert repr(condition) == "((col('a') + 1) > 2) & (~col('b').is_in(['x']))"
    assert repr(pickle.loads(pickle.dumps(condition))) == repr(condition)
    assert list(inspect.signature(condition).parameters) == ["item"]
