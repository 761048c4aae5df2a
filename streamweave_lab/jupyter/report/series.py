"""Turn the frames that a console has kept into the lines of a report's charts.

A *frame* is a snapshot of all counters of a run, as an array of floats: a header, then the numbers of each node, then
those of each edge. The difference between two frames gives a rate.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby, pairwise
from math import isnan, nan

from streamweave_lab.jupyter.frames import frame, layout
from streamweave_lab.status.document import Status

_SHORTEST_SECONDS = 0.5
"""Over a shorter time, one batch looks like a high rate."""
_LONG_SPAN = 120
"""From so many seconds on, lines are smoothed, as in the console."""
_WINDOWS = 16
_WINDOW_SECONDS = (5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400)
LEVELS = {
    "Latency, 99th percentile in ms": ("latency p99", "", 1e3),
    "Data age in seconds": ("data age", "", 1.0),
    "Memory of the largest process, and state of nodes, in MB": ("state bytes", "memory", 1e-6),
}
"""By the title of a chart: the number in a frame that it draws of nodes, that of the process, and the unit's factor."""


@dataclass(frozen=True)
class Series:
    """Lines over time, by the name of a node or edge. A rate is the mean since the time before."""

    times: list[float]
    """Wall time in seconds."""
    rates: dict[str, list[float]]
    """Items per second that a source sends, or another node receives."""
    refused: dict[str, list[float]]
    """Items per second on which a node fails."""
    queued: dict[str, list[float]]
    """Items that wait on an edge."""
    levels: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    """The lines of each of the `LEVELS`. A number that is not known is NaN."""


def joined(runs: Sequence[Series]) -> Series:
    """Return the lines of several runs as one Series, oldest run first.

    A NaN between two runs makes a gap in each line. A run that lacks a node or an edge has NaN throughout.
    """
    runs = [run for run in runs if run.times]
    # Each run gets a gap before it, at its first time. The gap before the first run is cut off.
    times = [at for run in runs for at in (run.times[0], *run.times)][1:]

    def join_lines(by_run: list[dict[str, list[float]]]) -> dict[str, list[float]]:
        lines: dict[str, list[float]] = {name: [] for own in reversed(by_run) for name in own}
        for name, line in lines.items():
            for run, own in zip(runs, by_run, strict=True):
                line.extend([nan, *own.get(name, [nan] * len(run.times))])
        return {name: line[1:] for name, line in lines.items()}

    return Series(
        times,
        rates=join_lines([run.rates for run in runs]),
        refused=join_lines([run.refused for run in runs]),
        queued=join_lines([run.queued for run in runs]),
        levels={title: join_lines([run.levels[title] for run in runs]) for title in LEVELS},
    )


def window_for(runs: Sequence[Series]) -> int:
    """Return over how many seconds the lines of these runs are smoothed; 0 if they are too short for that."""
    span = sum(run.times[-1] - run.times[0] for run in runs if run.times)
    return max(each for each in _WINDOW_SECONDS if each <= span / _WINDOWS) if span >= _LONG_SPAN else 0


def smoothed(times: Sequence[float], values: Sequence[float], seconds: float) -> list[float]:
    """Return the mean over `seconds` around each value. It narrows towards gaps and ends, so a rise stays straight."""
    means: list[float] = []
    for _, stretch in groupby(values, key=isnan):
        start, end = len(means), len(means) + len([*stretch])
        for i in range(start, end):
            before = i - bisect_left(times, times[i] - seconds / 2, start, i)
            after = bisect_right(times, times[i] + seconds / 2, i + 1, end) - i - 1
            reach = min(before, after)
            means.append(sum(values[i - reach : i + reach + 1]) / (2 * reach + 1))
    return means


def series_of(status: Status, frames: Sequence[bytes]) -> Series:
    """Return the lines from the oldest of `frames` up to `status`."""
    now = frame(status)
    place_of = layout(status)
    uptime = place_of[("uptime",)]
    rows = [array("d", now)]
    for row in (array("d", each) for each in reversed(frames) if len(each) == len(now)):  # others have another layout
        if rows[-1][uptime] - row[uptime] >= _SHORTEST_SECONDS:
            rows.append(row)
    rows.reverse()

    def rate(places: list[int]) -> list[float]:
        """Return the growth per second of the sum of these counters. Never negative, even if counters go back."""
        return [
            max(0.0, sum(newer[place] - older[place] for place in places)) / (newer[uptime] - older[uptime])
            for older, newer in pairwise(rows)
        ]

    # The start is calculated from the uptime, because the wall clock may have been set meanwhile.
    began = (status.ended_at or status.taken_at) - status.uptime
    series = Series(times=[began + row[uptime] for row in rows[1:]], rates={}, refused={}, queued={})
    for node in status.nodes:
        ports, counter = (node.items_out, "sent") if node.role == "source" else (node.items_in, "received")
        series.rates[node.name] = rate([place_of[node.name, port, counter] for port in ports])
        series.refused[node.name] = rate([place_of[node.name, "errors"]])
    for name in (f"{edge.source} → {edge.target}" for edge in status.edges):
        series.queued[name] = [row[place_of[name, "queued"]] for row in rows[1:]]
    for title, (of_nodes, of_process, factor) in LEVELS.items():
        keys = {"(process)": (of_process,), **{node.name: (node.name, of_nodes) for node in status.nodes}}
        places = {name: place_of[key] for name, key in keys.items() if key in place_of}
        series.levels[title] = {name: [factor * row[place] for row in rows[1:]] for name, place in places.items()}
    return series
