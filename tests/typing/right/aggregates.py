"""Aggregates by name fit any items, and those with functions keep the types of these."""

from typing import Any, assert_type

import streamweave_lab as sw
from streamweave_lab.operators import Fold


class Reading:
    sensor: str = ""
    temp: float = 0.0


def temp_of(reading: Reading) -> float:
    return reading.temp


assert_type(sw.mean(temp_of), Fold[Reading, float])
assert_type(sw.max(temp_of), Fold[Reading, float])
assert_type(sw.max_by(temp_of), Fold[Reading, Reading])
assert_type(sw.mean("temp"), Fold[Any, float | None])

rows, minute, kept = sw.Replay("rows", [Reading()]), sw.Tumbling("1min"), sw.Collect[dict[str, Any]]("kept")
stats = sw.Window("stats", {"mean": sw.mean("temp"), "max": sw.max("temp"), "n": sw.count()}, minute, key="sensor")
mixed = sw.Window("mixed", {"sum": sw.sum(temp_of), "std": sw.std(lambda r: r.temp)}, minute, key=lambda r: r.sensor)
single = sw.Window("single", sw.sum(sw.col("temp") * 2), minute, key=["sensor"])
so_far = sw.Reduce("so_far", {"last": sw.last("temp"), "hot": sw.max_by("temp", pick="sensor")}, key="sensor")

graph = sw.Graph(
    "sensors",
    rows >> stats >> kept,
    rows >> mixed >> kept,
    rows >> so_far >> kept,
    rows >> sw.Reduce("total", sw.sum("temp"), expire_after="1h") >> kept,
    rows >> single >> sw.Collect[sw.WindowResult[Any, float]]("sums"),
)
