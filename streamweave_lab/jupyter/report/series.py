"""Turn the frames that a console has kept into the lines of a report's charts."""

from __future__ import annotations

from array import array
from dataclasses import dataclass
from itertools import pairwise
from math import nan
from typing import TYPE_CHECKING

from streamweave_lab.jupyter.frames import frame

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from streamweave_lab.status.document import NodeStatus, Status

_SHORTEST_SECONDS = 0.5
"""Over a shorter time, one batch looks like a high rate."""

# The layout of `frames.frame`.
_UPTIME, _HEAD, _BEFORE_PORTS, _AFTER_PORTS, _EDGE = 1, 5, 3, 4, 5


@dataclass(frozen=True)
class Series:
    """Lines over time, by the name of a node or edge. A rate is the mean since the time before."""

    times: list[float]
    """Wall time in seconds."""
    rates: dict[str, list[float]]
    refused: dict[str, list[float]]
    queued: dict[str, list[float]]


def items_of(node: NodeStatus) -> int:
    """Return how many items a source has sent, or another node has received."""
    return sum((node.items_out if node.role == "source" else node.items_in).values())


def joined(runs: Sequence[Series]) -> Series:
    """Return the lines of runs, oldest first. NaN parts two runs, and stands where a run lacks a node or edge."""
    runs = [run for run in runs if run.times]

    def lines(of: Callable[[Series], dict[str, list[float]]]) -> dict[str, list[float]]:
        names = dict.fromkeys(name for run in reversed(runs) for name in of(run))
        return {
            name: [value for run in runs for value in (nan, *of(run).get(name, [nan] * len(run.times)))][1:]
            for name in names
        }

    times = [at for run in runs for at in (run.times[0], *run.times)][1:]
    return Series(times, lines(lambda run: run.rates), lines(lambda run: run.refused), lines(lambda run: run.queued))


def series_of(status: Status, frames: Sequence[bytes]) -> Series:
    """Return the lines from the oldest of `frames` up to `status`."""
    now = frame(status)
    rows = [array("d", now)]
    for row in (array("d", each) for each in reversed(frames) if len(each) == len(now)):
        if rows[-1][_UPTIME] - row[_UPTIME] >= _SHORTEST_SECONDS:
            rows.append(row)
    rows.reverse()

    def rate(start: int, stop: int) -> list[float]:
        # Counters go back when a shard is taken over.
        return [
            max(0.0, sum(b[start:stop]) - sum(a[start:stop])) / (b[_UPTIME] - a[_UPTIME]) for a, b in pairwise(rows)
        ]

    # Counted back by uptime, because the wall clock may have been set meanwhile.
    began = (status.ended_at or status.taken_at) - status.uptime
    series, at = Series([began + row[_UPTIME] for row in rows[1:]], {}, {}, {}), _HEAD
    for node in status.nodes:
        inputs = at + _BEFORE_PORTS
        outputs = inputs + len(node.items_in)
        end = outputs + len(node.items_out)
        series.rates[node.name] = rate(outputs, end) if node.role == "source" else rate(inputs, outputs)
        series.refused[node.name] = rate(at + 1, at + 2)
        at = end + _AFTER_PORTS
    for i, edge in enumerate(status.edges):
        series.queued[f"{edge.source} → {edge.target}"] = [row[at + i * _EDGE] for row in rows[1:]]
    return series
