"""Items that a node uses, but too late for some results, are counted, warned of and covered by the advised lag."""

from __future__ import annotations

import random
import warnings
from collections import Counter
from typing import Any

import pandas as pd
import pytest

import streamweave_lab as sw

WAYS = {"rows": {}, "columns": {}, "shards": {"shards": 2}}


def disordered(most: int, count: int = 200) -> list[dict[str, int]]:
    dice = random.Random(most)
    return [{"at": 1000 + 5 * n - dice.randrange(most), "k": n % 3} for n in range(count)]


def run_of(rows: list[dict[str, int]], way: str, lag: float) -> Any:
    recent = sw.Window("recent", sw.count(), sw.Sliding(seconds=100, every=20), key="k")
    source = sw.Replay("rows", pd.DataFrame(rows) if way == "columns" else rows, time="at", lag=lag)
    return sw.Graph("site", source >> recent >> sw.Collect("out")).run_to_end(**WAYS[way])


def missed_windows(rows: list[dict[str, int]]) -> Counter[int]:
    """Return how many rows have missed each number of their five windows, without a lag."""
    newest, missed = 0, Counter[int]()
    for row in rows:
        missed[min(5, max(0, newest // 20 - row["at"] // 20))] += 1
        newest = max(newest, row["at"])
    return missed


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("most", [60, 200])
def test_rows_that_miss_sliding_windows_are_reported_and_the_advised_lag_keeps_them(way: str, most: int) -> None:
    rows = disordered(most)
    missed = missed_windows(rows)
    with pytest.warns(RuntimeWarning, match="items came too late for some results of recent.*lag=") as caught:
        run = run_of(rows, way, lag=0)
    node, advice = run.status().node("recent"), run.lateness()
    assert len(caught) == 1
    assert [each.event for each in run.status().events].count("node.partly_late") == 1
    assert (node.partly_late, node.late, node.dropped) == (len(rows) - missed[0] - missed[5], missed[5], missed[5])
    assert advice.sentence.startswith(f"{len(rows) - missed[0]} of 200 items came too late for some results of recent")
    assert [each.sentence for each in run.explain().of("late")] == [advice.sentence]
    assert advice.lag <= 1.5 * most

    with warnings.catch_warnings():
        warnings.simplefilter("error")
        again = run_of(rows, way, advice.lag)
    expected = Counter((row["k"], row["at"] // 20 * 20 - back) for row in rows for back in range(0, 100, 20))
    assert {(each.key, each.start): each.value for each in again["out"].items} == expected
    assert (again.status().losses, again.status().node("recent").partly_late) == ((), 0)
