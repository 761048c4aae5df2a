"""Choose from a record what a console shows: some runs, how each ended, and some of their moments."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from streamweave_lab.recording.reading import Record, RecordedRun
from streamweave_lab.status.document import Status
from streamweave_lab.status.run_end import RunEnd

MOST_RUNS = 20
_LIVE_MOMENTS = 400
_NODES_IN_MOMENTS, _FEWEST_MOMENTS = 10, 60
"""Of a graph with more nodes, there are fewer moments."""


@dataclass(frozen=True)
class PastRun:
    """One run, up to when it was last heard of."""

    end: RunEnd
    last: Status
    """Its last Status, with events. That of a killed run says "running"; `end` is the truth."""
    moments: tuple[Status, ...] = ()
    """Earlier than `last`, oldest first, and without events."""


@dataclass(frozen=True)
class Past:
    """Runs of one graph, oldest first."""

    runs: tuple[PastRun, ...] = ()
    left_out: int = 0
    """How many more runs the record has before the newest."""


def past_in(runs: Sequence[RecordedRun], moments: int) -> Past:
    """Return the newest and the longest of these runs, with about so many moments in all."""
    chosen = [runs[i] for i in choose_runs([_span(run.times) for run in runs])]
    readable = [(run, last) for run in chosen if (last := run.last_status()) is not None]
    nodes = max([_NODES_IN_MOMENTS, *(len(last.nodes) for _, last in readable)])
    most = max(_FEWEST_MOMENTS, moments * _NODES_IN_MOMENTS // nodes)
    found = []
    for (run, last), indexes in zip(readable, choose_moments([run.times for run, _ in readable], most), strict=True):
        earlier = (each for each in map(run.moment, indexes) if each is not None and each.uptime < last.uptime)
        found.append(PastRun(run.end, last, tuple(earlier)))
    return Past(tuple(found), len(runs) - len(found))


def recent_past_in(record: Record | None) -> Past:
    """Return what the console of a live run shows of its record, if it has one."""
    return Past() if record is None else past_in(record.runs, _LIVE_MOMENTS)


def _span(times: Sequence[float]) -> float:
    return times[-1] - times[0] if times else 0.0


def choose_runs(uptimes: Sequence[float], most: int = MOST_RUNS) -> list[int]:
    """Return the indexes of the newest runs and of the longest, so that a loop of crashes does not hide its cause."""
    first = max(0, len(uptimes) - most // 2)
    longest = sorted(range(first), key=lambda i: (-uptimes[i], -i))[: most - most // 2]
    return [*sorted(longest), *range(first, len(uptimes))]


def choose_moments(runs: Sequence[Sequence[float]], most: int) -> list[list[int]]:
    """Return the indexes of about `most` moments, given their rising times in each run.

    They are closest together before the end of each run and after its start. The first and the last are always there.
    """
    farthest = sum(times[-1] - times[0] for times in runs if times) / 20
    coarseness = 1 / 600
    while True:
        chosen = [_spread(times, coarseness, farthest) for times in runs]
        if sum(map(len, chosen)) <= most or coarseness > 20:
            return chosen
        coarseness *= 1.3


def _spread(times: Sequence[float], coarseness: float, farthest: float) -> list[int]:
    chosen = [len(times) - 1] if times else []
    while chosen and (at := chosen[-1]):
        distance = min(times[-1] - times[at], 4 * (times[at] - times[0]), farthest)
        chosen.append(max(0, bisect_right(times, times[at] - max(0.9, coarseness * distance), hi=at) - 1))
    return chosen[::-1]
