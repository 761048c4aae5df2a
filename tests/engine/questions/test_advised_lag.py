"""The advised lag is tested by running again with it."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import product
from typing import Any

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.status.lateness.figures import STEPS

DELAYS: dict[str, Callable[[random.Random, int], float]] = {
    "uniform": lambda chance, _: chance.uniform(0, 40),
    "exponential": lambda chance, _: chance.expovariate(1 / 8),
    "long tail": lambda chance, _: chance.paretovariate(1.2),
    "tunnel": lambda _, n: 100 if 200 <= n < 260 else 0,
    "whole seconds": lambda chance, _: chance.choice([0, 0, 0, 10, 20, 30]),
}
SIZES: dict[str, dict[str, Any]] = {
    "tumbling": {"size": sw.Tumbling(seconds=10)},
    "short": {"size": sw.Tumbling(seconds=0.3)},
    "corrected": {"size": sw.Tumbling(seconds=10), "allowed_lateness": 4},
    "sliding": {"size": sw.Sliding(seconds=9, every=2)},
    "session": {"size": sw.Session(gap=3)},
}
WAYS = ("direct", "map", "filter", "one by one", "small edges", "async", "columns", "shards")


def rows_of(delays: str, seed: int, count: int = 600) -> list[dict[str, Any]]:
    chance = random.Random(seed)
    start, every = chance.choice([0, 1_700_000_000]), chance.choice([0.5, 1] if count < 2000 else [0.02])
    arrivals = [(n * every + DELAYS[delays](chance, n), n) for n in range(count)]
    return [{"at": start + n * every, "key": n % 7} for _, n in sorted(arrivals)]


async def same(row: Any) -> Any:
    return row


def run_with(rows: list[dict[str, Any]], lag: float, size: str, way: str) -> Any:
    items = pd.DataFrame(rows) if way == "columns" else rows
    path: Any = sw.Replay("rows", items, time="at", lag=lag, **({"every": 1} if way == "one by one" else {}))
    if way == "map":
        path >>= sw.Map("copy", dict)
    elif way == "filter":
        path >>= sw.Filter("some", lambda row: row["key"] != 3)
    elif way == "async":
        path >>= sw.MapAsync("same", same, concurrency=4)
    elif way == "small edges":
        path = (path >> sw.Map("copy", dict)).capacity(7)
    window = sw.Window("counts", sw.count(), key="key", **SIZES[size])
    graph = sw.Graph("g", path >> window >> sw.Count("results"), window.late >> sw.Count("late"))
    return graph.run_to_end(shards=3) if way == "shards" else graph.run_to_end()


def kept(run: Any) -> float:
    node = run.status().node("counts")
    return float(1 - (node.late + node.partly_late) / node.items_in["in"])


def check_advice(delays: str, size: str, way: str, seed: int, count: int = 600) -> None:
    rows, lag = rows_of(delays, seed, count), random.Random(seed).choice([0, 0, 1.5])
    first = run_with(rows, lag, size, way)
    advice = first.lateness()
    assert advice.now.share == pytest.approx(kept(first))
    if not advice.late:
        return
    assert advice.share > advice.now.share
    assert kept(run_with(rows, advice.lag, size, way)) >= advice.share - 1e-12
    other = random.Random(seed).choice(advice.choices)
    assert kept(run_with(rows, other.lag, size, way)) >= other.share - 1e-12
    if size != "session" and way not in ("async", "shards"):  # there the advice may be more than is needed
        less = STEPS[max(0, STEPS.index(advice.delay) - 2)]
        assert kept(run_with(rows, lag + less, size, way)) < advice.share


def some_cases(seed: int) -> list[tuple[str, str, str, int]]:
    chance = random.Random(seed)
    return [(chance.choice(list(DELAYS)), *each, chance.randrange(1000)) for each in product(SIZES, WAYS)]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("delays", "size", "way", "seed"), some_cases(1))
def test_a_run_with_the_advised_lag_keeps_the_promised_share(delays: str, size: str, way: str, seed: int) -> None:
    check_advice(delays, size, way, seed)


@pytest.mark.long
@pytest.mark.parametrize(("delays", "size", "way", "seed"), some_cases(2))
def test_the_advice_holds_for_large_batches(delays: str, size: str, way: str, seed: int) -> None:
    check_advice(delays, size, way, seed, count=6000)
