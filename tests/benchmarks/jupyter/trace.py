"""How much processor time it takes to trace a graph and to make its picture, for 1,000 and for 10,000 items."""

from __future__ import annotations

import sys
from collections.abc import Callable
from time import process_time
from typing import Any

import streamweave_lab as sw
from streamweave_lab.examples.sensors import sensor_readings
from tests.benchmarks.report import Result, alone, answer, median, told

BARS = {1_000: 1.0, 10_000: 5.0}
"""Seconds, by the number of items."""
FOLDS = {"mean": sw.mean("temp"), "max": sw.max("temp"), "n": sw.count()}


def _rows(name: str = "rows") -> Any:
    import pandas as pd

    first = sensor_readings()
    second = first.assign(at=first["at"] + (first["at"].max() - first["at"].min()))
    return sw.Replay(name, pd.concat([first, second], ignore_index=True), time="at", zone="UTC", lag="2min")


def _through(step: Any) -> sw.Graph:
    return sw.Graph("traced", _rows() >> sw.Filter("valid", sw.col("temp") > -50) >> step >> sw.Collect("out"))


def _joined() -> sw.Graph:
    join: Any = sw.IntervalJoin("join", "sensor", "sensor", within=(0, 30))
    return sw.Graph("traced", _rows() >> join.left, _rows("others") >> join.right, join >> sw.Collect("out"))


GRAPHS: dict[str, Callable[[], sw.Graph]] = {
    "the README's graph": lambda: _through(sw.Window("stats", FOLDS, sw.Tumbling("5min"), key="sensor")),
    "12 sliding windows": lambda: _through(sw.Window("stats", FOLDS, sw.Sliding("1h", every="5min"), key="sensor")),
    "a join": _joined,
    "a Reduce": lambda: _through(sw.Reduce("count", sw.count(), key="sensor")),
}


def _measured(name: str) -> dict[str, float]:
    graph = GRAPHS[name]()
    graph.trace(items=10).plot()  # imports what is needed
    seconds = {}
    for items in BARS:
        began = process_time()
        trace = graph.trace(items=items)
        traced = process_time()
        trace._repr_mimebundle_()
        seconds |= {f"traced {items}": traced - began, f"drawn {items}": process_time() - began}
    return seconds


def measure(rounds: int) -> list[Result]:
    """Each graph in a process of its own."""
    results = []
    for name in GRAPHS:
        told(f"trace: {name}")
        runs = [alone("trace", name) for _ in range(min(rounds, 3))]
        for items, bar in BARS.items():
            traced, drawn = (median([run[f"{what} {items}"] for run in runs]) for what in ("traced", "drawn"))
            results.append(Result(f"A trace of {name}", f"{items:,} items, traced", traced, "s"))
            results.append(Result(f"A trace of {name}", f"{items:,} items, traced and drawn", drawn, "s", bar))
    return results


if __name__ == "__main__":
    answer(_measured(sys.argv[1]))
