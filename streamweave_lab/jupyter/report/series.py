"""Turn the frames that a console has kept into the lines of a report's charts.

A *frame* is a snapshot of all counters of a run, as an array of floats: a header, then the numbers of each node, then
those of each edge. The difference between two frames gives a rate.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import nan

from streamweave_lab.jupyter.frames import frame
from streamweave_lab.status.document import Status

_SHORTEST_SECONDS = 0.5
"""Over a shorter time, one batch looks like a high rate."""

# The layout of a frame, as `frames.frame` writes it.
_UPTIME = 1
"""The index of the run's uptime in the header."""
_HEADER_SIZE = 5
_BEFORE_PORTS = 3
"""A node has its frontier, errors and late items; then a count for each input and output port; then four more."""
_ERRORS = 1
"""The index of the errors among the numbers of a node."""
_AFTER_PORTS = 4
_EDGE_SIZE = 5
"""The numbers of an edge, of which the first is its queued items."""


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


def joined(runs: Sequence[Series]) -> Series:
    """Return the lines of several runs as one Series, oldest run first.

    A NaN between two runs makes a gap in each line. A run that lacks a node or an edge has NaN throughout.
    """
    runs = [run for run in runs if run.times]
    times: list[float] = []
    for run in runs:
        if times:
            times.append(run.times[0])  # the time of the gap
        times += run.times

    def join_lines(lines_of: Callable[[Series], dict[str, list[float]]]) -> dict[str, list[float]]:
        lines: dict[str, list[float]] = {name: [] for run in reversed(runs) for name in lines_of(run)}
        for name, line in lines.items():
            for run in runs:
                if line:
                    line.append(nan)
                line.extend(lines_of(run).get(name, [nan] * len(run.times)))
        return lines

    return Series(
        times,
        rates=join_lines(lambda run: run.rates),
        refused=join_lines(lambda run: run.refused),
        queued=join_lines(lambda run: run.queued),
    )


def series_of(status: Status, frames: Sequence[bytes]) -> Series:
    """Return the lines from the oldest of `frames` up to `status`."""
    now = frame(status)
    rows = [array("d", now)]
    for row in (array("d", each) for each in reversed(frames) if len(each) == len(now)):  # others have another layout
        if rows[-1][_UPTIME] - row[_UPTIME] >= _SHORTEST_SECONDS:
            rows.append(row)
    rows.reverse()

    def rate(start: int, stop: int) -> list[float]:
        """Return the growth per second of the sum of these counters. Never negative, even if counters go back."""
        return [
            max(0.0, sum(newer[start:stop]) - sum(older[start:stop])) / (newer[_UPTIME] - older[_UPTIME])
            for older, newer in pairwise(rows)
        ]

    # The start is calculated from the uptime, because the wall clock may have been set meanwhile.
    began = (status.ended_at or status.taken_at) - status.uptime
    series = Series(times=[began + row[_UPTIME] for row in rows[1:]], rates={}, refused={}, queued={})
    offset = _HEADER_SIZE
    for node in status.nodes:
        inputs = offset + _BEFORE_PORTS
        outputs = inputs + len(node.items_in)
        end = outputs + len(node.items_out)
        series.rates[node.name] = rate(outputs, end) if node.role == "source" else rate(inputs, outputs)
        series.refused[node.name] = rate(offset + _ERRORS, offset + _ERRORS + 1)
        offset = end + _AFTER_PORTS
    for i, edge in enumerate(status.edges):
        series.queued[f"{edge.source} → {edge.target}"] = [row[offset + i * _EDGE_SIZE] for row in rows[1:]]
    return series
