"""Expect in runs that end: its counts, its port `broken`, its warning and `strict`."""

import random
import sqlite3
from contextlib import closing
from dataclasses import dataclass

import duckdb
import pandas as pd
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile, SQLiteTable
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.ops.logs.records import message
from streamweave_lab.testing import Drive, check_logic

POSITIVE = sw.col("price") > 0
RULES = {
    "price > 0": POSITIVE,
    "who is not null": sw.col("who").is_not_null(),
    "x is null or x between 0 and 9": sw.col("x").is_null() | sw.col("x").is_between(0, 9),
    "x > 0": sw.col("x") > 0,
}
ODD = [{"who": "a"}, {"who": "b", "price": 1}, {"who": "c", "price": None}, {"who": "d", "price": "ten"}]
FORMS = pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])


@dataclass
class Order:
    price: int


def orders(length):
    dice = random.Random(1)
    prices, users = [None, -1.0, *[2.5] * 30], [None, *"abcdefgh"]
    return [{"n": n, "price": dice.choice(prices), "who": dice.choice(users)} for n in range(length)]


def graph(rows, checks, *sinks, **options):
    side = [checks.broken >> sink for sink in sinks]
    return sw.Graph("shop", sw.Replay("rows", rows) >> checks >> sw.Collect("out"), *side, **options)


@FORMS
def test_counts_and_broken_items_are_those_of_duckdb_and_all_items_pass(form):
    rows = orders(1000)
    run = graph(form(rows), sw.Expect("checks", RULES, at_least=0), sw.Collect("bad")).run_to_end()
    table = duckdb.from_arrow(pa.Table.from_pylist(rows)).project("*, null::int as x")
    node, bad = run.status().node("checks"), run["bad"].to_pandas()
    for rule in node.rules:
        expected = [n for n, *_ in table.filter(f"({rule.name}) is not true").fetchall()]
        assert (rule.checked, rule.broken) == (1000, len(expected))
        assert bad[bad.rule == rule.name].n.tolist() == expected
    assert run["out"].items == rows
    assert form is list or node.columns_note == "It works on columns."


@FORMS
def test_broken_items_keep_their_times_and_can_be_grouped_by_rule(form):
    checks = sw.Expect("checks", even=sw.col("n") % 2 == 0, text=sw.col("who") > 1, at_least=0)
    counts = sw.Window("counts", {"items": sw.count()}, sw.Tumbling(seconds=10), key="rule")
    main = sw.Replay("rows", form(orders(20)), time="n") >> checks >> sw.Count("out")
    run = sw.Graph("shop", main, checks.broken >> counts >> sw.Collect("bad")).run_to_end()
    assert sorted((row["rule"], row["items"]) for row in run["bad"].items) == [("even", 5)] * 2 + [("text", 10)] * 2


@pytest.mark.parametrize("nulls", ["mask", "encode"])
def test_missing_texts_are_found_in_a_dictionary_and_behind_a_filter(nulls):
    table = pa.table({"n": range(600), "who": pa.array(["a", None, ""] * 200).dictionary_encode(nulls)})
    rows = sw.Replay("rows", table) >> sw.Filter("some", sw.col("n") % 3 != 0)
    checks = sw.Expect("checks", known=sw.col("who").is_not_null(), at_least=0)
    (rule,) = sw.Graph("shop", rows >> checks >> sw.Count("out")).run_to_end().status().node("checks").rules
    assert (rule.checked, rule.broken) == (400, 200)


def test_a_short_script_gets_one_warning_and_each_example_has_its_reason():
    with pytest.warns(RuntimeWarning, match="'positive' held for 25%") as caught:
        run = graph(ODD, sw.Expect("checks", positive=POSITIVE, again=POSITIVE, at_least=0.99)).run_to_end()
    error, missing, absent = run.status().node("checks").rules[0].examples
    assert len(caught) == 1
    assert "TypeError" in error.reason
    assert "{'price': None}" in missing.reason
    assert "no field 'price'" in absent.reason
    (event,) = [each for each in run.events if each.event == "data.broken_rule"]
    assert ["'ten'" in message(event, items=items) for items in (True, False)] == [True, False]


@pytest.mark.parametrize("strict", [False, True])
def test_a_share_that_is_just_enough_neither_warns_nor_fails(strict):
    assert graph(range(10), sw.Expect("checks", some=bool, at_least=0.9, strict=strict)).run_to_end()["out"].items


def test_any_item_can_be_checked_and_any_result_but_a_true_one_breaks_a_rule():
    checks = sw.Expect("checks", {"strict": sw.col("x")["y"].is_null()}, name=POSITIVE)
    assert Drive(checks).batch([Order(1), Order(0), 7, {"rule": 1, "x": {}}]).out["broken"] == [
        {"rule": "name", "price": 0, "x": None},
        {"rule": "name", "item": 7, "price": None, "x": None},
        {"rule": "name", "rule_": 1, "price": None, "x": {}},
    ]
    results = [1, True, 0, None, float("nan"), pd.NA, pd.Series([1, 2]), (n for n in ())]
    broken = Drive(sw.Expect("checks", own=lambda n: results[n])).batch([*range(9)]).out["broken"]
    assert [row["item"] for row in broken] == [*range(2, 9)]


def test_files_and_tables_take_broken_items_whose_field_is_lost_or_retyped(tmp_path):
    csv, lines, database = (tmp_path / name for name in ("bad.csv", "bad.jsonl", "bad.db"))
    sinks = [CSVFile("csv", csv), JSONLinesFile("lines", lines), SQLiteTable("table", database, "bad")]
    graph(ODD, sw.Expect("checks", positive=POSITIVE, at_least=0), *sinks).run_to_end(store=tmp_path / "store")
    with closing(sqlite3.connect(database)) as connection:
        table = pd.read_sql("select * from bad", connection)
    for frame in table, pd.read_csv(csv), pd.read_json(lines, lines=True):
        assert list(zip(frame.rule, frame.who, strict=True)) == [("positive", who) for who in "acd"]


def test_examples_obey_redact_and_are_short():
    checks = sw.Expect("checks", positive=sw.col("price").cast(int) > 0)
    rows = [{"price": "private"}, {"price": -987_654_321}]
    with pytest.warns(RuntimeWarning):
        status = graph(rows, checks, redact=lambda _, item: "x" * 9000).run_to_end().status()
    assert not any(text in status.model_dump_json() for text in ("private", "-987654321", "x" * 600))


@FORMS
@pytest.mark.parametrize("capacity", [7, 5000])
@pytest.mark.parametrize(("at_least", "length", "place"), [(1, 2500, 0), (0.99, 2500, 100), (0.99, 200, 0)])
def test_strict_fails_with_the_same_item_whatever_the_batches(form, capacity, at_least, length, place):
    rows = orders(length)
    n = [row["n"] for row in rows if row["price"] != 2.5][place]
    checks = sw.Expect("checks", positive=POSITIVE, at_least=at_least, strict=True)
    with pytest.raises(RunFailedError, match=f"'n': {n},.*'positive'.*%"):
        sw.Graph("shop", (sw.Replay("rows", form(rows)) >> checks).capacity(capacity) >> sw.Count("out")).run_to_end()


@pytest.mark.parametrize("options", [{}, {"strict": True}])
def test_a_failed_strict_run_continues_with_other_rules_and_loses_no_item(options, tmp_path):
    rows = orders(2500)
    with pytest.raises(RunFailedError):
        graph(rows, sw.Expect("checks", positive=POSITIVE, at_least=0.99, strict=True)).run_to_end(store=tmp_path)
    edited = sw.Expect("checks", known=sw.col("price").is_not_null(), at_least=0.9, **options)
    assert graph(rows, edited).run_to_end(store=tmp_path, resume=True)["out"].items == rows


@pytest.mark.parametrize("strict", [False, True])
def test_batches_and_snapshots_change_nothing(strict):
    check_logic(sw.Expect("checks", positive=POSITIVE, at_least=0.5, strict=strict), orders(40), rounds=5)


def test_only_an_expect_may_leave_a_port_broken_open_also_in_a_part():
    checks = sw.Expect("second", some=bool)
    part = sw.Part("part", sw.Expect("first", some=bool) >> checks, outputs={"good": checks})
    assert graph([1], part).run_to_end()["out"].items == [1]
    route = sw.Route("route", broken=bool)
    with pytest.raises(GraphError, match=r"route\.broken"):
        sw.Graph("shop", sw.Replay("rows", [1]) >> route, route.rest >> sw.Count("out"))


@pytest.mark.parametrize(
    ("by_name", "keywords", "named"),
    [
        (None, {}, "rules"),
        (POSITIVE, {}, "names"),
        ({1: POSITIVE}, {}, "names"),
        ({"a": POSITIVE}, {"a": POSITIVE}, "'a'"),
        (None, {"strict": POSITIVE}, "dict"),
        (RULES, {"atleast": 0.9}, "atleast="),
        *((RULES, {"at_least": each}, "at_least=") for each in (99, -1, "99%", True, float("nan"), POSITIVE)),
    ],
)
def test_wrong_arguments_are_named(by_name, keywords, named):
    with pytest.raises(GraphError, match=named):
        sw.Expect("checks", by_name, **keywords)


@pytest.mark.parametrize(
    "rule",
    [lambda row: row["price"] > 0, lambda row: row["price"] / 0, (sw.col("note") == "") | (sw.col("price") > 0)],
)
def test_the_example_of_a_wide_item_has_the_field_that_the_rule_reads(rule):
    row = {"note": "x" * 600, "price": -3}
    with pytest.warns(RuntimeWarning, match="with {'price': -3"):
        graph([row] * 50, sw.Expect("checks", positive=rule)).run_to_end()


def test_a_field_that_raises_when_it_is_read_for_an_example_does_not_fail_the_run():
    class Order:
        @property
        def price(self):
            raise OSError

    with pytest.warns(RuntimeWarning, match="the rule raised OSError"):
        graph([Order()] * 50, sw.Expect("checks", positive=lambda order: order.price > 0)).run_to_end()
