"""Reduce, Deduplicate, TopK, Take, quantiles, and windows that make rows of only the fields that they read."""

from __future__ import annotations

import math
from collections.abc import Iterator
from decimal import Decimal
from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.engine.core.columns import runners
from streamweave_lab.errors import RunFailedError
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.windows.on_columns import few_rows
from tests.columns.jobs import NUMBERS, random_aggregate, random_number, random_table
from tests.columns.test_same_as_rows import on_rows, outcome, written
from tests.examples import examples

pytestmark = pytest.mark.filterwarnings("ignore:.*dropped:RuntimeWarning")


def readings(keys: int, length: int = 3000) -> Any:
    dice = np.random.default_rng(keys)
    return pa.table({
        "at": np.arange(length) + dice.integers(0, 20, length),
        "sensor": [f"s{n}" for n in dice.zipf(1.3, length) % keys],
        "temp": pa.array(dice.normal(20, 5, length), mask=dice.random(length) < 0.1),
        "n": dice.integers(-5, 9, length),
    })  # fmt: skip


@pytest.fixture(autouse=True)
def whole_rows(monkeypatch: Any) -> list[int]:
    """Make several batches of each table, and return the sizes of those that become whole rows."""
    sizes: list[int] = []
    tolist = Columns.tolist
    monkeypatch.setattr(runners, "LARGEST_OF_COLUMNS", 500)
    monkeypatch.setattr(Columns, "tolist", lambda self: (sizes.append(len(self)), tolist(self))[1])
    return sizes


def results(table: Any, node: Any) -> list[Any]:
    run = sw.Graph("g", sw.Replay("rows", table, time="at", lag=20) >> node >> sw.Collect("out")).run_to_end()
    status = run.status().node(node.name)
    assert status.on_columns
    assert "Some batches were rows" not in status.columns_note
    return run["out"].items


@pytest.mark.parametrize("keys", [3, 200])
def test_running_aggregates_are_those_of_pandas(keys: int) -> None:
    table, names = readings(keys), ["count", "sum", "mean", "std", "min", "max"]
    node = sw.Reduce("so_far", {name: getattr(sw, name)("temp") for name in names}, key="sensor")
    ours = pd.DataFrame(results(table, node)).sort_values("sensor", kind="stable")
    expanding = table.to_pandas().groupby("sensor")["temp"].expanding(0)
    for name in names:
        np.testing.assert_allclose(ours[name], getattr(expanding, name)(), atol=1e-9)


@pytest.mark.parametrize("within", [math.inf, 600])
def test_deduplicate_sends_what_a_plain_loop_does(within: float) -> None:
    def new_rows() -> Iterator[Any]:
        ends: dict[str, float] = {}
        for row in readings(200).to_pylist():
            if row["at"] >= ends.get(row["sensor"], 0):
                ends[row["sensor"]] = row["at"] + within
                yield row

    ours = results(readings(200), sw.Deduplicate("new", "sensor", within))
    assert sorted(ours, key=repr) == sorted(new_rows(), key=repr)


def test_deduplicate_refuses_more_keys_than_it_may_hold() -> None:
    with pytest.raises(RunFailedError, match="hold="):
        results(readings(200), sw.Deduplicate("new", "sensor", math.inf, hold=20))


@pytest.mark.parametrize("node", [sw.Deduplicate("n", "sensor", math.inf), sw.Reduce("n", sw.count(), key="sensor")])
def test_each_changed_key_is_noted_for_the_next_checkpoint(node: Any, monkeypatch: Any) -> None:
    touched: set[str] = set()
    monkeypatch.setattr(KeyedTable, "still_touched", lambda _: touched)
    results(readings(200), node)
    assert touched == set(readings(200)["sensor"].to_pylist())


def test_top_k_keeps_the_earlier_of_equal_rows() -> None:
    rows = sorted(readings(3).to_pylist(), key=lambda row: -row["n"])
    best = dict(results(readings(3), sw.TopK("best", 4, "n", key="sensor")))
    assert best == {key: tuple(row for row in rows if row["sensor"] == key)[:4] for key in ("s0", "s1", "s2")}


def test_take_sends_the_first_rows() -> None:
    table = readings(3, 11_000)
    assert results(table, sw.Take("first", 10_700)) == table[:10_700].to_pylist()


def test_the_median_of_a_small_pane_is_that_of_pandas() -> None:
    frame = readings(3).to_pandas()
    ours = results(frame, sw.Window("w", sw.quantiles("temp", 0.5), sw.Tumbling(seconds=400), key="sensor"))
    theirs = frame.groupby(["sensor", frame["at"] // 400 * 400])["temp"].median()
    assert {(each.key, each.start): each.value[0] for each in ours} == pytest.approx(theirs.to_dict())


@pytest.mark.parametrize("size", [sw.Tumbling("1h"), sw.Sliding("1h", every="30min")])
def test_estimated_quantiles_are_exactly_those_of_rows(size: Any) -> None:
    window = sw.Window("w", {"q": sw.quantiles("temp", 0.1, 0.5)}, size)
    rows = sw.Replay("rows", readings(3).to_pylist(), time="at", lag=20)
    assert results(readings(3), window) == sw.Graph("g", rows >> window >> sw.Collect("out")).run_to_end()["out"].items


@pytest.mark.parametrize(
    "node",
    [
        sw.Window("node", {"mean": sw.mean("temp")}, sw.Session(gap=30), key="sensor"),
        sw.Window("node", sw.last("temp"), sw.Counting(7)),
        sw.Window("node", sw.count_distinct(["n", "sensor"]), sw.Tumbling("1h")),
        sw.Reduce("node", sw.count_distinct("n")),
        sw.TopK("node", 3, "temp"),
    ],
)
def test_few_whole_rows_are_made(node: Any, whole_rows: list[int]) -> None:
    run = sw.Graph("g", sw.Replay("rows", readings(3), time="at", lag=20) >> node >> sw.Count("n")).run_to_end()
    assert run.status().node("node").on_columns
    assert sum(whole_rows) < 100


@pytest.mark.parametrize("size", [sw.Session(gap=30), sw.Counting(5000), sw.ProcessingTime(60), None])
def test_a_failed_run_continues_with_whole_rows(size: Any, tmp_path: Any) -> None:
    table = pa.table({"at": range(400), "name": ["a"] * 400, "n": [1] * 200 + [0, 1] * 100})
    how = {"total": sw.sum(1 / sw.col("n"))}
    node = sw.Window("node", how, size) if size else sw.Reduce("node", how)
    path, store = sw.Replay("rows", table, time="at") >> node >> sw.Collect("out"), sw.FolderStore(tmp_path)
    with pytest.raises(RunFailedError, match="'name': 'a'"):
        sw.Graph("g", path).run_to_end(store=store)
    run = sw.Graph("g", path, node.error >> sw.Collect("bad")).run_to_end(store=store, resume=True, allow_changed=True)
    assert [each.item for each in run["bad"].items] == table.to_pylist()[200::2]
    assert run["out"].items[-1]["total"] == 300


@pytest.mark.parametrize("value", [2**62, Decimal("0.1"), 1e308])
def test_totals_that_numpy_cannot_hold_are_those_of_python(value: Any) -> None:
    rows = sw.Replay("rows", pa.table({"n": [value] * 200}))
    run = sw.Graph("g", rows >> sw.Reduce("total", sw.sum("n")) >> sw.Collect("out")).run_to_end()
    assert run["out"].items[-1] == {"value": 200 * value}


def random_keyed_graph(seed: int) -> sw.Graph:
    dice = Random(seed)
    rows = sw.Replay("rows", random_table(dice), time="at", zone="UTC", lag=dice.choice((0, 10)))
    key: Any = dice.choice(("sensor", "sensor", ["sensor", "n"], "x", "flag", ["day"], sw.col("n") % 2, "when"))
    options: Any = {"key": dice.choice((key, key, None)), "expire_after": dice.choice((None, "1h"))}
    makers: Any = dice.sample((sw.count, sw.sum, sw.mean, sw.std, sw.min, sw.max, sw.first, sw.last), 3)
    running = {make.__name__: make(random_number(dice, 1)) for make in makers}
    others = {"a": random_aggregate(dice), "q": sw.quantiles(dice.choice((*NUMBERS, "sensor")), 0.5)}
    size = dice.choice((sw.Session(gap=300), sw.Counting(9), sw.Tumbling("5min"), sw.Sliding("10min", every="5min")))
    nodes: list[Any] = [
        sw.Reduce("running", running, **options),
        sw.Reduce("other", {"a": random_aggregate(dice), "rows": sw.count()}, **options),
        sw.TopK("best", 2, dice.choice((*NUMBERS, "when", "misspelt")), **options),
        sw.Deduplicate("new", key, dice.choice((math.inf, 300)), expire_after=options["expire_after"]),
        sw.Window("window", others, size, key=options["key"]),
    ]
    ports = [getattr(node, port) for node in nodes for port in node.outputs]
    sinks = [port >> sw.Collect(f"{port.node.name}_{port.name}") for port in (*ports, rows.error)]
    return sw.Graph("random", *(rows >> node for node in nodes), *sinks)


def outcome_and_state(seed: int) -> dict[str, Any]:
    run = random_keyed_graph(seed).run_to_end()
    states = {name: written(run[name]._key_table.values) for name in ("running", "other", "best")}
    ages = [list(each.ages.values) for name in (*states, "new") if (each := run[name]._key_expiry)]
    return outcome(run) | states | {"ages": ages, "new": list(run["new"]._last.items())}


@pytest.mark.parametrize("seed", range(examples(10)))
def test_results_state_and_late_and_refused_items_are_exactly_those_of_rows(seed: int, monkeypatch: Any) -> None:
    monkeypatch.setattr(few_rows, "FEWEST_ROWS", (1, 15)[seed % 2])
    monkeypatch.setattr(runners, "LARGEST_OF_COLUMNS", 128)
    ours, theirs = outcome_and_state(seed), on_rows(lambda: outcome_and_state(seed))
    for name in theirs:
        assert ours[name] == theirs[name], name
