"""`run.describe` equals DuckDB on real tables, stays bounded on odd items, and shows nothing that is hidden."""

import asyncio
import json
import sys
from dataclasses import dataclass, field
from datetime import date, timedelta
from decimal import Decimal
from itertools import count, islice
from math import inf, nan
from random import Random
from typing import NamedTuple

import duckdb
import msgspec
import numpy as np
import pandas as pd
import pytest
from pydantic import BaseModel, SecretStr

import streamweave_lab as sw
from streamweave_lab.connectors.samples.nycflights import find_data
from streamweave_lab.engine.core.runners.fusion import Chain
from streamweave_lab.engine.questions.base import adapter
from streamweave_lab.engine.questions.data.describe import DescribeQuestion, ExamplesQuestion
from streamweave_lab.engine.questions.data.looking import FORGET_SECONDS, MOST_LOOKS
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.status.data.description import Description
from streamweave_lab.testing.loop import run_virtual
from tests.engine.questions.data.feeds import described, orders
from tests.sketches import needs_sketches


@needs_sketches
@pytest.mark.costly
@pytest.mark.parametrize("file", ["planes.csv", "weather.csv", pytest.param("flights.csv.zip", marks=pytest.mark.long)])
def test_a_full_look_equals_the_summary_of_duckdb(file):
    table = pd.read_csv(find_data("test", file))
    found = described(table, full=True)
    database = duckdb.connect().register("t", table)
    assert (found.seen, found.is_sample, [*found.to_pandas().index]) == (len(table), False, [*table])
    for right in database.sql("summarize t").df().itertuples():
        ours, column = found[right.column_name], table[right.column_name].dropna()
        kind = str if right.column_type == "VARCHAR" else float
        assert (ours.min, ours.max) == (kind(right.min), kind(right.max))
        assert 100 * ours.missing == pytest.approx(right.null_percentage, abs=0.005)
        assert ours.distinct == pytest.approx(column.nunique(), rel=0.03)  # DuckDB's own estimate is rougher
        if kind is float:
            assert (ours.mean, ours.std) == pytest.approx((float(right.avg), float(right.std)), abs=1e-8)
            assert [*ours.percentiles[25:76:25]] == [*np.percentile(column, [25, 50, 75], method="inverted_cdf")]


@needs_sketches
@pytest.mark.costly
def test_very_many_values_are_estimated_and_keep_their_exact_range_and_mean():
    dice = Random(1)
    numbers = [7 if dice.random() < 0.2 else dice.gauss(1e9, 1) for _ in range(60_000)]
    found = described(numbers, full=True)
    ours = found["value"]
    assert "estimates" in found.summary
    assert (ours.min, ours.max) == (7, max(numbers))
    assert (ours.mean, ours.std) == pytest.approx((np.mean(numbers), np.std(numbers, ddof=1)), rel=1e-9)
    assert ours.distinct == pytest.approx(len(set(numbers)), rel=0.03)
    assert ours.commonest["7"] == pytest.approx(numbers.count(7) / 60_000)
    assert np.mean(np.array(numbers) < ours.percentiles[60]) == pytest.approx(0.6, abs=0.02)


def test_without_sketches_a_full_look_names_the_extra_and_the_run_goes_on(monkeypatch):
    monkeypatch.setitem(sys.modules, "datasketches", None)

    async def look():
        run = sw.Graph("g", sw.Replay("rows", range(6000)) >> sw.Count("all")).start()
        with pytest.raises(ValueError, match="sketches"):
            await run.describe("rows", full=True)
        return (await run.done()).node("all").items_in

    assert run_virtual(look()) == {"in": 6000}


def test_a_sample_says_so_and_stands_for_early_and_late_items_alike():
    found = described(["early"] * 8000 + ["late"] * 24_000)
    assert found.is_sample
    assert found.summary.startswith(f"A sample: {found.seen:,} of 32,000 items")
    assert found["value"].commonest == pytest.approx({"'late'": 0.75, "'early'": 0.25}, abs=0.03)


def test_a_costly_look_takes_a_small_share_of_the_time_and_weighs_each_sender_by_its_items():
    async def look():
        clock = asyncio.get_running_loop().clock
        calls = count()

        def slow(_port, item):
            next(calls)
            clock.move_to(clock.now() + 0.0002)
            return item

        sink = sw.Count("all")
        bulk = sw.Replay("bulk", [["bulk"] * 90] * 999, every=0.05) >> sw.FlatMap("flat", iter) >> sink
        run = sw.Graph("g", bulk, sw.Replay("drip", ["drip"] * 9999, every=0.005) >> sink, redact=slow).start()
        found = await run.describe("all", "10s")
        assert run.core.listeners == 0
        await run.stop()
        return found, next(calls) * 0.0002

    found, seconds = run_virtual(look())
    assert seconds < 1.55
    assert found["value"].commonest == pytest.approx({"'bulk'": 0.9, "'drip'": 0.1}, abs=0.02)


@dataclass
class Login:
    n: int
    word: str = field(default="hunter2", repr=False)


class Pair(NamedTuple):
    n: int


class Model(BaseModel):
    n: int


class Packed(msgspec.Struct):
    n: int


def test_all_kinds_of_records_are_split_into_the_fields_that_they_show():
    found = described([{"user": each} for each in (Login(1), Pair(2), Model(n=3), Packed(4), {"n": 5}, None, {}, {})])
    assert [each.name for each in found.fields] == ["user", "user.n"]
    assert (found["user.n"].range, found["user.n"].missing, found["user"].missing) == ("1 to 5", 3 / 8, 1 / 8)
    with pytest.raises(KeyError, match="did you mean 'user'"):
        found["usr"]


class Unreadable:
    def __repr__(self):
        raise RuntimeError


@pytest.mark.parametrize(
    ("values", "kind", "span", "distinct"),
    [
        ([1, 1.0, True, 2], "int (50 %), float (25 %), bool (25 %)", "1 to 2", 3),
        ([None, nan, pd.NaT, pd.NA], "", "", 0),
        ([1.5, 2.5, 3.5, -inf], "float (75 %), infinity (25 %)", "1.5 to 3.5", 4),
        ([1.7e308 * (n / 10) for n in range(-10, 11)], "float", "-1.7e+308 to 1.7e+308", 21),
        ([2**70 + n for n in range(12)], "int", f"{2**70} to {2**70 + 11}", 12),
        ([np.int32(3), np.uint8(4)], "int", "3 to 4", 2),
        ([Decimal("1.50"), Decimal(2)], "Decimal", "1.5 to 2", 2),
        ([date(2024, 3, 1), date(2023, 1, 1)], "date", "2023-01-01 to 2024-03-01", 2),
        ([timedelta(hours=9), timedelta(hours=10)], "timedelta", "9:00:00 to 10:00:00", 2),
        ([[0] * 9, [0] * 10], "list", "9 elements to 10 elements", 2),
        (["<b>\n", "\ud800"], "str", r"'<b> ' to '\ud800'", 2),
        ([Unreadable()], "Unreadable", None, 1),
    ],
)
def test_odd_values_get_their_type_and_range_and_survive_json(values, kind, span, distinct):
    found = described(values)
    ours = found["value"]
    assert (ours.type, span and ours.range, ours.distinct) == (kind, span, distinct)
    assert adapter(Description).validate_python(json.loads(adapter(Description).dump_json(found))) == found
    assert "<b>" not in found._repr_html_()


def test_wide_deep_and_huge_items_get_a_bounded_answer_that_says_what_is_left_out():
    wide = described([dict.fromkeys(map(str, range(500)), 1)] * 3)
    assert len(wide.to_pandas()) == 500
    assert "60 of 500 fields" in repr(wide)
    assert "fields are left out" not in wide.summary
    circle = {}
    circle["again"] = circle
    found = described([{"by_id": dict.fromkeys(range(9999)), "c": circle, "t": "x" * 10**7 + end} for end in "ab"])
    assert "fields are left out" in found.summary
    assert len(found.fields) <= 1000
    assert (found["t"].distinct, len(found["t"].max) < 110) == (2, True)
    assert len(described([circle]).fields) == 6


class Keys(sw.Config):
    key: SecretStr = SecretStr("open-sesame")
    pin: SecretStr = SecretStr("918273")


def test_no_secret_is_in_a_name_a_value_or_a_figure(monkeypatch):
    monkeypatch.setenv("SHOP_API_KEY", "sk4f9a8b7c6d5e")
    item = {"open-sesame": 1, "a": "x" * 92 + "open-sesame", "pin": 918273, "b": b"open-sesame", "c": "sk4f9a8b7c6d5e"}
    found = described([item | {"headers": {"Authorization": "Bearer abcdefgh12345678xyz"}}] * 30, config=Keys())
    text = adapter(Description).dump_json(found).decode() + found.as_expect()
    assert len(found.fields) == 7
    assert [part for part in ("open-s", "918273", "sk4f", "abcdefgh") if part in text] == []


@pytest.mark.parametrize(
    ("redact", "names"),
    [
        (lambda _, row: {"n": row["n"]}, ["n"]),
        (lambda *_: "a row", ["value"]),
        (lambda _, row: int(row["mail"]), ["value"]),
    ],
)
def test_only_what_redact_returns_is_described(redact, names):
    found = described([{"n": 1, "mail": "ann@example.org"}], redact=redact)
    assert [each.name for each in found.fields] == names
    assert "ann@" not in adapter(Description).dump_json(found).decode()


def live():
    return sw.Graph("g", sw.Replay("rows", islice(orders(), 9999), every=0.1) >> sw.Count("all")).start()


def test_a_reader_gets_the_last_seconds_and_their_items_and_is_forgotten_when_it_stops_asking():
    async def look():
        run, question = live(), DescribeQuestion("rows.out", reader="me")
        for _ in range(8):
            found = await answer_of(run, question)
            await asyncio.sleep(5)
        assert found["id"].min > 100
        rows = [*islice(orders(), found["id"].min, found["id"].max + 1)]
        for where, fits in [
            ({"field": "ship.city", "value": "'Oslo'"}, lambda row: row["ship"]["city"] == "Oslo"),
            ({"field": "user", "type": "NoneType"}, lambda row: row["user"] is None),
            ({"field": "qty", "low": 2, "high": 3}, lambda row: row["qty"] == 2),
        ]:
            listed = await answer_of(run, ExamplesQuestion("rows.out", "me", **where))
            assert [int(item.cells[1].text) for item in listed.items] == [row["id"] for row in rows if fits(row)][-25:]
        await asyncio.sleep(FORGET_SECONDS)
        assert (len(run.core.by_name["rows"].outs["out"]), run.execution.looks.leases) == (1, {})
        await run.stop()

    run_virtual(look())


def test_wrong_arguments_too_many_looks_a_pause_and_the_end_get_clear_answers():
    async def look():
        run = live()
        with pytest.raises(KeyError, match=r"did you mean 'rows\.out'"):
            await run.describe("row.out")
        for seconds in 0, nan, "1h":
            with pytest.raises(ValueError, match="at most 600"):
                await run.describe("rows", seconds)
        looks = [asyncio.create_task(run.describe("rows")) for _ in range(MOST_LOOKS)]
        await asyncio.sleep(0.1)
        with pytest.raises(ValueError, match="32 others already look"):
            await run.describe("rows")
        for each in looks:
            each.cancel()
        await asyncio.wait(looks)
        await run.pause()
        assert repr(await run.describe("rows")).startswith("No item has passed in 2")
        await run.stop()
        ended = await run.describe("rows")
        assert (ended.summary[:17], ended.to_pandas().empty) == ("The run has ended", True)

    run_virtual(look())


def test_a_look_at_a_resumed_run_counts_only_its_own_items(tmp_path):
    async def look():
        graph = sw.Graph("g", sw.Replay("rows", range(50), every=1) >> sw.Count("all"))
        first = graph.start(store=tmp_path)
        await asyncio.sleep(19.5)
        await first.suspend()
        found = await graph.start(store=tmp_path, resume=True).describe("rows", 600)
        assert found.passed == found.seen == 50 - found["value"].min < 50

    run_virtual(look())


@pytest.mark.parametrize("one_in", [2, 50, 5000])
def test_a_look_into_a_fused_chain_misses_no_item_and_leaves_it_fused_if_few_pass(one_in, monkeypatch):
    fused = []
    ran = Chain.ran
    monkeypatch.setattr(Chain, "ran", lambda chain, *turn: (fused.append(turn), ran(chain, *turn)))

    async def look():
        bursts = sw.Replay("rows", [range(5000)] * 7, every=1) >> sw.FlatMap("flat", iter) >> sw.Map("a", abs)
        run = sw.Graph(
            "g", bursts >> sw.Filter("b", lambda n: n % one_in == 0) >> sw.Map("c", abs) >> sw.Count("all")
        ).start()
        await asyncio.sleep(1.5)
        assert fused
        fused.clear()
        found = await run.describe("b", 3)
        assert (found.seen, found.passed, bool(fused)) == (15_000 // one_in, 15_000 // one_in, one_in > 10)
        assert (await run.done()).node("c").sent == 35_000 // one_in
        assert fused

    run_virtual(look())
