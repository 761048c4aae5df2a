"""A whole run with a Rolling, beside a loop with a deque that makes the same rows. It is a part of `windows`."""

from __future__ import annotations

import gc
import sys
from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from random import Random
from time import process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, median, sized

ROWS = sized(100_000, quick=5_000)
KEYS = 100
OVER = 20
SECONDS = OVER * KEYS
BAR = 4.0

Rows = list[dict[str, Any]]


def last_rows_by_hand(rows: Rows) -> Rows:
    recent: dict[str, deque[float]] = defaultdict(lambda: deque(maxlen=OVER))
    out = []
    for row in rows:
        temps = recent[row["sensor"]]
        before = temps[-1] if temps else None
        temps.append(row["temp"])
        out.append({**row, "mean": sum(temps) / len(temps), "before": before})
    return out


def last_seconds_by_hand(rows: Rows) -> Rows:
    recent: dict[str, tuple[deque[float], deque[float]]] = defaultdict(lambda: (deque(), deque()))
    out = []
    for row in rows:
        times, temps = recent[row["sensor"]]
        before = temps[-1] if temps else None
        times.append(row["at"])
        temps.append(row["temp"])
        while times[0] < row["at"] - SECONDS:
            times.popleft()
            temps.popleft()
        out.append({**row, "mean": sum(temps) / len(temps), "before": before})
    return out


def built_in(over: int | str, time: str | None, rows: Rows) -> Rows:
    recent = sw.Rolling("recent", {"mean": sw.mean("temp"), "before": sw.previous("temp")}, over, key="sensor")
    graph = sw.Graph("rolling", sw.Replay("readings", rows, time=time) >> recent >> sw.Collect("out"))
    out: Rows = graph.run_to_end(deterministic=False)["out"].items
    return out


PAIRS = {
    "20 rows, by arrival": (partial(built_in, OVER, None), last_rows_by_hand),
    "20 rows, by event time": (partial(built_in, OVER, "at"), last_rows_by_hand),
    "a duration with about 20 rows": (partial(built_in, f"{SECONDS}s", "at"), last_seconds_by_hand),
}


def _seconds(work: Callable[[Rows], Rows], rows: Rows) -> float:
    gc.collect()
    began = process_time()
    _kept = work(rows)  # so that neither is timed while it frees its rows
    return process_time() - began


def measured(rounds: int) -> dict[str, float]:
    """The two take turns, so that they meet the same noise. Sums of quarters are exact, so their rows are equal."""
    dice = Random(1)
    rows = [
        {"at": 1.7e9 + n, "sensor": f"s{dice.randrange(KEYS)}", "temp": dice.randrange(99) / 4} for n in range(ROWS)
    ]
    assert all(ours(rows) == by_hand(rows) for ours, by_hand in PAIRS.values())
    return {
        name: median([_seconds(ours, rows) / _seconds(by_hand, rows) for _ in range(rounds)])
        for name, (ours, by_hand) in PAIRS.items()
    }


def measure(rounds: int) -> list[Result]:
    """All of them."""
    group = "CPU time of a Rolling with a mean and the previous value / a loop with a deque"
    return [Result(group, name, ratio, "×", BAR) for name, ratio in alone("rolling", rounds).items()]


if __name__ == "__main__":
    answer(measured(int(sys.argv[1])))
