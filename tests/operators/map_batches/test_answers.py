"""A MapBatches delivers what its function answers for a table, or says why not."""

import asyncio
import json
from collections import OrderedDict

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from tests.warned import warnings_among

FORMS = pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
DAYS = [{"text": f"{day:02}/03/2024"} for day in range(1, 32)]
NESTED = [
    {"extra": {"qty": 1}},
    {"extra": {"coupon": "SPRING", "qty": 2.5}},
    {"extra": [1, 2.5, "a", {"x": (1, None)}]},
    {"extra": {}},
    {"extra": None},
    {"extra": "text"},
]


def graph(rows, f, *, time=None, **options):
    step = sw.MapBatches("step", f, **options)
    return sw.Graph(
        "job", sw.Replay("rows", rows, time=time) >> step >> sw.Collect("out"), step.error >> sw.Collect("bad")
    )


def parse(frame):
    return frame.assign(at=pd.to_datetime(frame["text"]))


@FORMS
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("rows", [DAYS, [*DAYS[:12], {"text": "no"}, *DAYS[12:23]]], ids=["alone", "beside a bad row"])
def test_an_error_that_no_row_has_alone_refuses_all_rows_of_the_call(form, rows):
    run = graph(form(rows), parse).run_to_end()
    assert (run["out"].items, [each.item for each in run["bad"].items]) == ([], rows)
    assert "none of them alone" in str(run["bad"].items[0].error)
    assert type(run["bad"].items[0].error.__cause__) is ValueError


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_without_an_error_port_such_an_error_fails_the_run():
    with pytest.raises(RunFailedError, match="ValueError for 31 rows together"):
        sw.Graph("job", sw.Replay("rows", DAYS) >> sw.MapBatches("step", parse) >> sw.Count("out")).run_to_end()


@FORMS
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_good_rows_get_the_answer_for_all_of_them_together(form):
    good = [DAYS[20], *DAYS[:9]]
    run = graph(form([*good[:3], {"text": "no"}, *good[3:]]), parse).run_to_end()
    assert run["out"].items == parse(pd.DataFrame(good)).to_dict("records")
    assert [each.item for each in run["bad"].items] == [{"text": "no"}]


def failing_twice():
    calls = []

    def step(frame):
        if len(frame) == 1:
            return frame
        calls.append(len(frame))
        return 1 / 0 if len(calls) in (1, 5) else frame

    return step


def test_an_error_that_does_not_come_again_gets_one_warning():
    with pytest.warns(RuntimeWarning, match="step: its function raised ZeroDivisionError, and then") as caught:
        assert graph(DAYS, failing_twice(), batch=16).run_to_end()["out"].items == DAYS
    assert len(caught) == 1


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
def test_the_thread_of_a_started_run_leaves_that_warning_too():
    async def main():
        run = graph(DAYS * 9, failing_twice()).start()
        await run.done()
        return [each.event for each in warnings_among(run.events)]

    assert asyncio.run(main()) == ["data.error_vanished"]


def test_nested_values_reach_pandas_and_leave_it_as_they_were():
    def step(frame):
        return frame.assign(text=frame["extra"].map(repr), copy=frame["extra"])

    expected = [row | {"text": repr(row["extra"]), "copy": row["extra"]} for row in NESTED]
    assert repr(graph(NESTED, step).run_to_end()["out"].items) == repr(expected)


@FORMS
def test_new_nested_values_keep_their_own_keys_and_get_pythons_numbers(form):
    made = [{"a": np.int64(1)}, OrderedDict(b=[np.float32(0.5)], c=np.arange(2)), np.nan]
    run = graph(form([{"n": 0}] * 3), lambda frame: frame.assign(made=made)).run_to_end()
    assert json.dumps([row["made"] for row in run["out"].items]) == '[{"a": 1}, {"b": [0.5], "c": [0, 1]}, null]'


def test_a_function_that_changes_a_nested_value_changes_only_its_result():
    def step(frame):
        frame["extra"][0]["sizes"][0] = 1.0
        return frame

    rows = [{"extra": {"sizes": [1]}}, {}]
    assert repr(graph(rows, step).run_to_end()["out"].items) == "[{'extra': {'sizes': [1.0]}}, {'extra': None}]"
    assert repr(rows) == "[{'extra': {'sizes': [1]}}, {}]"


@pytest.mark.parametrize("library", ["pandas", "polars", "arrow"])
def test_a_nested_column_that_the_function_leaves_alone_goes_on_as_it_came(library):
    rows = [*NESTED[:2], {}]
    assert repr(graph(rows, lambda table: table, format=library).run_to_end()["out"].items) == repr(rows)


SALES = [{"at": 10 * n, "shop": "a", "amount": amount} for n, amount in enumerate([5, 3, 9, 1, 3])]


@FORMS
@pytest.mark.parametrize(
    ("library", "f"),
    [
        ("pandas", lambda frame: frame.sort_values("amount", ignore_index=True).drop(columns="at")),
        ("pandas", lambda frame: frame.sort_values("amount", ignore_index=True)),
        ("polars", lambda frame: frame.sort("amount").select("amount")),
        ("polars", lambda frame: frame.sort("amount").select(paid="amount")),
        ("polars", lambda frame: frame.with_columns(pl.col("amount") * 2).sort("amount")),
        ("arrow", lambda table: table.sort_by([("at", "descending")]).drop_columns("at")),
    ],
)
def test_a_function_that_sorts_timed_rows_gets_a_warning(form, library, f):
    with pytest.warns(RuntimeWarning, match="seems to sort"):
        graph(form(SALES), f, time="at", format=library).run_to_end()


def test_values_of_one_column_may_turn_into_each_other():
    rows = [{"at": n, "flag": n % 2 == 0} for n in range(20)]
    days = [{"at": n, "day": n % 7} for n in range(14)]
    events = graph(days, lambda frame: (frame[["day"]] + 1) % 7, time="at").run_to_end().events
    assert "data.rows_reordered" not in [each.event for each in events]
    run = graph(rows, lambda frame: ~frame[["flag"]], time="at").run_to_end()
    assert run["out"].items == [{"flag": not row["flag"]} for row in rows]


@pytest.mark.filterwarnings("error::RuntimeWarning")
@pytest.mark.parametrize(
    ("f", "time"),
    [
        (lambda frame: frame.assign(amount=frame["amount"] * 2), "at"),
        (lambda frame: frame[["amount"]] * 2, "at"),
        (lambda frame: frame[["amount"]].rename(columns={"amount": "paid"}), "at"),
        (lambda frame: frame.sort_values("amount")[["amount"]], "at"),
        (lambda frame: frame.replace({5: 9, 9: 5}), "at"),
        (lambda frame: frame.sort_values("amount", ignore_index=True), None),
    ],
)
def test_a_function_that_mixes_up_no_times_gets_each_row_once_and_no_warning(f, time):
    sizes = []
    run = graph(SALES, lambda frame: sizes.append(len(frame)) or f(frame), time=time).run_to_end()
    assert (len(run["out"].items), sizes) == (5, [5])
