"""A rule that holds without testing anything gets one warning, and a healthy one gets none."""

import asyncio
import re
from dataclasses import dataclass
from datetime import date

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual

ROWS = [
    {"id": n + 1, "price": 2.5, "who": "ab", "flag": 1, "day": date(2024, 3, 1), "ship": {"city": "Oslo"}}
    for n in range(30)
]
prise, coupon, town = sw.col("prise"), sw.col("coupon"), sw.col("ship")["cty"]
FORMS = pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


def graph(rows, rule, **options):
    checks = sw.Expect("checks", rule=rule, at_least=0)
    return sw.Graph("shop", sw.Replay("rows", rows, **options) >> checks >> sw.Count("out"))


def warnings_of(run):
    return [each.message for each in run.events if each.event == "data.idle_rule"]


@FORMS
@pytest.mark.parametrize(
    ("rule", "words"),
    [
        ("id", "type int instead of True or False"),
        ("day", "type date"),
        (sw.col("who").str.len_chars(), "type int"),
        (lambda row: (row["price"] > 0, "too low"), "type tuple"),
        (lambda row: row["who"] == "x" or "y", "type str"),
        (lambda row: row["who"].isalpha, "type builtin_function_or_method"),
        (prise.is_null() | (prise > 0), "did you mean 'price'"),
        (prise.fill_null(1) > 0, "'prise'"),
        (coupon.is_null() | (coupon == "SPRING"), "'coupon', which no item has had; it has 'id'"),
        (town.is_null() | (town == "Rome"), "did you mean 'city'"),
        (lambda row: row.get("prise", 1) > 0, "did you mean 'price'"),
        (lambda row: "prise" not in row or row["prise"] > 0, "did you mean 'price'"),
        (sw.lit(True), "reads no field"),
        (lambda _: True, "reads no field"),
    ],
)
def test_a_rule_that_tests_nothing_gets_one_warning(form, rule, words):
    (warning,) = warnings_of(graph(form(ROWS), rule).run_to_end())
    assert warning.startswith("checks: the rule 'rule' ")
    assert words in warning


@FORMS
@pytest.mark.parametrize(
    "rule",
    [
        sw.col("price") > 0,
        sw.col("price").is_null() | (sw.col("price") > 0),
        sw.col("ship")["city"] == "Oslo",
        sw.col("password").is_null(),
        sw.setting("is_open", True),
        "flag",
        lambda row: row.get("price", 0) > 0 and "error" not in row and 7 not in row,
        lambda row: re.fullmatch("[a-z]+", row["who"]),
        lambda row: type(row) is dict,
        lambda row: row["id"] - 1,  # it has broken once
        prise > 0,  # it is reported as broken
    ],
)
def test_a_healthy_rule_gets_none(form, rule):
    assert warnings_of(graph(form(ROWS), rule).run_to_end()) == []


def test_a_rare_field_counts_wherever_it_comes():
    rows = [*ROWS * 50, {"prise": 1}]
    for rule in prise.is_null() | (prise > 0), lambda row: row.get("prise", 1) > 0:
        assert warnings_of(graph(rows, rule).run_to_end()) == []


def test_the_fields_of_objects_are_known_too():
    @dataclass
    class Order:
        price: int

    assert [len(warnings_of(graph([Order(1)], each.is_null()).run_to_end())) for each in (prise, sw.col("price"))] == [
        1,
        0,
    ]


@pytest.mark.parametrize(("name", "every", "seconds"), [("prise", 0.1, 5), ("prise", 1, 19), ("coupon", 0.01, 10)])
def test_a_run_that_goes_on_warns_after_some_seconds_and_items(name, every, seconds):
    async def main():
        run = graph(ROWS * 100, sw.col(name).is_null() | (sw.col(name) > 0), every=every).start()
        counts = []
        for wait in seconds - 1, 2, 9:
            await asyncio.sleep(wait)
            counts.append(len(warnings_of(run)))
        await run.stop()
        return counts

    assert run_virtual(main()) == [0, 1, 1]
