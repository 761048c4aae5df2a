"""Lookup, Assign and Select on columns: the shop's monthly totals, judged by pandas, and random chains."""

from __future__ import annotations

import asyncio
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.columns import lookup
from streamweave_lab.testing.loop import run_virtual
from tests.columns.jobs import random_number, random_table
from tests.columns.test_same_as_rows import on_rows, outcome
from tests.examples import examples

DICE = np.random.default_rng(0)
SALES = pd.DataFrame({
    "at": pd.date_range("2024-02-20", "2024-04-10", periods=900, tz="UTC").floor("s"),
    "sku": DICE.choice(["a", "b", "c", "unknown"], 900),
    "qty": DICE.integers(1, 9, 900),
    "note": "not needed",
})  # fmt: skip
PRODUCTS = pd.DataFrame({"sku": ["a", "b", "c"], "kind": ["tea", "cake", "tea"], "price": [3, 4, 5]})
UNMATCHED = (SALES["sku"] == "unknown").sum()


def shop(sales: Any = None, *more: Any) -> sw.Graph:
    path = (sales or sw.Replay("sales", SALES, time="at")) >> sw.Lookup("named", PRODUCTS, on="sku")
    for node in (sw.Assign("worth", total=sw.col("qty") * sw.col("price")), *more):
        path = path >> node
    months = sw.Window("months", {"total": sw.sum("total")}, sw.Calendar("month", zone="Europe/Berlin"), key="kind")
    return sw.Graph("shop", path >> months >> sw.Collect("out"))


def check_totals(run: Any) -> None:
    joined = SALES.merge(PRODUCTS, how="left").fillna({"kind": "none"})
    month = joined["at"].dt.tz_convert("Europe/Berlin").dt.month
    expected = (joined["qty"] * joined["price"]).groupby([joined["kind"], month]).sum()
    found = [((row["kind"] or "none", row["start"].month), row["total"]) for row in run["out"].items]
    assert sorted(found) == sorted(expected.items())
    assert run["named"].unmatched == run.status().node("named").unmatched == UNMATCHED


def on_columns(run: Any) -> list[str]:
    return [node.name for node in run.status().nodes if node.on_columns]


@pytest.mark.parametrize("kind", ["frame", "parquet", "csv"])
def test_the_shop_stays_on_columns_and_asks_its_source_only_for_its_own_fields(kind: str, tmp_path: Path):
    SALES.to_parquet(tmp_path / "sales.parquet")
    SALES.to_csv(tmp_path / "sales.csv", index=False)
    sources = {
        "frame": sw.Replay("sales", SALES, time="at"),
        "parquet": sw.connectors.Parquet("sales", tmp_path / "sales.parquet", time="at"),
        "csv": sw.connectors.CSV("sales", tmp_path / "sales.csv", time="at"),
    }
    run = shop(sources[kind], sw.Select("brief", "kind", "total", remark="note")).run_to_end()
    check_totals(run)
    assert {node.columns_note for node in run.status().nodes if node.name != "out"} == {"It works on columns."}
    assert run["sales"]._columns_wanted.fields == {"at", "sku", "qty"}


def test_a_renamed_column_is_read_under_its_first_name():
    run = shop(None, sw.Select("brief", "total", kind="note")).run_to_end()
    assert run["sales"]._columns_wanted.fields == {"at", "sku", "qty", "note"}
    assert {row["kind"] for row in run["out"].items} == {"not needed"}


def test_a_function_is_named_as_the_reason_for_rows():
    run = shop(None, sw.Assign("marked", mark=lambda row: 1)).run_to_end()
    check_totals(run)
    assert run.status().node("months").columns_note == "Rows begin at marked: mark= is a function instead of sw.col."


def test_a_large_table_gives_the_same(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(lookup, "_SMALL", 1)
    check_totals(shop().run_to_end())


def test_a_run_that_is_stopped_after_its_checkpoint_resumes_to_the_same_result(tmp_path: Path):
    async def stop_halfway() -> None:
        run = shop().start(store=tmp_path)
        await run.pause()
        await run.step(300)
        await run.suspend()
        run = shop().start(store=tmp_path, resume=True)
        await run.pause()
        await run.step(200)
        assert 0 < run["named"].unmatched < UNMATCHED
        await run.stop()

    run_virtual(stop_halfway())
    run = shop().run_to_end(store=tmp_path, resume=True)
    check_totals(run)
    assert run.status().node("named").items_in["in"] < len(SALES)
    assert on_columns(run) == ["sales", "named", "worth", "months"]


@pytest.mark.long
def test_the_shards_count_together_and_share_one_table(tmp_path: Path):
    for first in range(0, len(SALES), 300):
        SALES[first : first + 300].to_parquet(tmp_path / f"{first}.parquet")
    graph = shop(sw.connectors.Parquet("sales", tmp_path / "*.parquet", time="at"))
    run = graph.run_to_end(shards=3)
    check_totals(run)
    assert f"{UNMATCHED} without a match" in str(run.status())
    assert run["named"]._table is graph["named"]._table


def test_on_shards_the_nodes_on_both_sides_of_the_exchange_stay_on_columns():
    run = shop().run_to_end(shards=3)
    check_totals(run)
    assert on_columns(run) == ["sales", "named", "worth", "months"]


@pytest.mark.systems
@pytest.mark.long
def test_the_shop_moves_from_one_loop_to_workers(tmp_path: Path):
    store = sw.SqliteStore(tmp_path / "state.db")
    shop(sw.Replay("sales", SALES[:300], time="at")).run_to_end(store=store, at_end="suspend")

    async def main() -> None:
        run = shop().start(workers=2, shards=3, store=store, resume=True)
        await run.done()
        check_totals(run)
        assert on_columns(run) == ["sales", "named", "worth", "months"]

    asyncio.run(main())


def random_chain(seed: int) -> sw.Graph:
    dice = Random(seed)
    source = sw.Replay("rows", random_table(dice), time="at", zone="UTC", lag=900)
    keys = {"sensor": ["a", "é", ""], "n": [1, 2.0, -7], "flag": [True], "day": [date(2024, 1, 2)], "y": [0.5, -3]}
    on = dice.sample(sorted(keys), dice.choice((1, 1, 2)))
    cells = dice.choice((
        [1, None, 3], [0.5, float("nan"), 2.0], ["u", None, "v"], [1, 2.5, True], [None] * 3, [True, False, None],
        [Decimal("1.5"), None, Decimal(2)], [datetime(2024, 1, day, tzinfo=UTC) for day in (1, 2, 3)], [2**70, 1, 2],
    ))  # fmt: skip
    known = zip(*(keys[name] for name in on), cells, strict=False)
    table = [dict(zip([*on, "found"], row, strict=True)) for row in known]
    steps = [
        sw.Lookup("named", table, on=on),
        sw.Filter("some", ~sw.col("x").is_null()),
        sw.Assign(
            "more", z=random_number(dice), n=sw.col("z") + 1, fixed=dice.choice((1, "a", None, date(2024, 1, 1)))
        ),
    ]
    dice.shuffle(steps)
    steps.append(sw.Select("brief", "found", "fixed", "when", value=dice.choice(("z", "n")), z="sensor"))
    aggregates = {"sum": sw.sum("value"), "first": sw.first("found"), "best": sw.max_by("value"), "t": sw.max("when")}
    window = sw.Window("window", aggregates, sw.Tumbling("10min"), key=dice.choice(("found", "fixed", "z")))
    nodes = [source, *steps, window]
    edges = [one >> other for one, other in zip(nodes, [*nodes[1:], sw.Collect("out")], strict=True)]
    errors = [node.error >> sw.Collect(f"{node.name}_errors") for node in nodes]
    return sw.Graph("chain", *edges, *errors, dice.choice(steps) >> sw.Collect("between"))


@pytest.mark.one_case_in(4)
@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@pytest.mark.parametrize("seed", range(examples(24)))
def test_columns_give_the_very_rows_that_rows_give(seed: int):
    one, other = random_chain(seed).run_to_end(), on_rows(random_chain(seed).run_to_end)
    assert one.status().node("window").on_columns
    assert outcome(one) == outcome(other)
    assert one["named"].unmatched == other["named"].unmatched
