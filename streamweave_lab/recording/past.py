"""Choose the part of a graph's recorded history that a console and a report get at once.

The record may have hundreds of runs and many thousands of moments (a moment is a snapshot of a run's Status). That is
too much to decode and send, so this picks some runs and some moments of each. It prefers what explains a crash: the
newest runs, the longest ones, and the moments just before each end.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from pydantic import AfterValidator

from streamweave_lab.recording.reading import Record, RecordedRun
from streamweave_lab.status.document import Status
from streamweave_lab.status.older import completed
from streamweave_lab.status.run_end import RunEnd

MAX_RUNS = 20
_LIVE_MOMENTS = 400
"""How many moments the console of a live run gets."""
_USUAL_NODES = 10
"""A graph with more nodes has larger moments, so it gets proportionally fewer."""
_MIN_MOMENTS = 60
"""Even the largest graph gets this many."""

# The coarseness is the gap between two chosen moments, as a share of their distance from the run's end or start.
_FIRST_COARSENESS = 1 / 600
_MAX_COARSENESS = 20
_COARSENESS_GROWTH = 1.3
_MIN_GAP_SECONDS = 0.9
"""Moments are recorded about once a second. This is a little less, so that jitter skips none."""
_START_WEIGHT = 4
"""Gaps widen so many times faster after the start of a run than before its end, which matters more."""
_MAX_DISTANCE_DIVISOR = 20
"""Gaps stop widening at a distance of the total recorded time divided by this."""


@dataclass(frozen=True)
class PastRun:
    """One run, up to its last recorded Status."""

    # An older server may have sent these.
    end: Annotated[RunEnd, AfterValidator(completed)]
    last: Annotated[Status, AfterValidator(completed)]
    """Its last Status, with events. That of a killed run says "running"; `end` is the truth."""
    moments: tuple[Annotated[Status, AfterValidator(completed)], ...] = ()
    """Earlier than `last`, oldest first, and without events."""


@dataclass(frozen=True)
class PastRuns:
    """Runs of one graph, oldest first."""

    runs: tuple[PastRun, ...] = ()
    left_out: int = 0
    """How many runs of the record are not among these."""


def past_in(runs: Sequence[RecordedRun], moments: int) -> PastRuns:
    """Return the newest and the longest of these runs, with about so many `moments` in all."""
    chosen = [runs[i] for i in choose_runs([_duration(run.times) for run in runs])]
    readable = [(run, last) for run in chosen if (last := run.last_status()) is not None]
    node_count = max([_USUAL_NODES, *(len(last.nodes) for _, last in readable)])
    max_moments = max(_MIN_MOMENTS, moments * _USUAL_NODES // node_count)
    indexes_by_run = choose_moments([run.times for run, _ in readable], max_moments)
    past_runs = []
    for (run, last), indexes in zip(readable, indexes_by_run, strict=True):
        statuses = (run.moment(index) for index in indexes)  # None for one that cannot be read
        earlier = (status for status in statuses if status is not None and status.uptime < last.uptime)
        past_runs.append(PastRun(run.end, last, tuple(earlier)))
    return PastRuns(tuple(past_runs), left_out=len(runs) - len(past_runs))


def recent_past_in(record: Record | None) -> PastRuns:
    """Return what the console of a live run shows of its record, if it has one."""
    return PastRuns() if record is None else past_in(record.runs, _LIVE_MOMENTS)


def _duration(times: Sequence[float]) -> float:
    return times[-1] - times[0] if times else 0.0


def choose_runs(uptimes: Sequence[float], max_runs: int = MAX_RUNS) -> list[int]:
    """Return the rising indexes of the runs to show: half are the newest, and half the longest of the others.

    So the many short runs of a crash loop do not hide the long one whose end began it.
    """
    newest_count = max_runs // 2
    first_of_newest = max(0, len(uptimes) - newest_count)
    longest_first = sorted(range(first_of_newest), key=lambda i: (uptimes[i], i), reverse=True)
    longest = longest_first[: max_runs - newest_count]
    return [*sorted(longest), *range(first_of_newest, len(uptimes))]


def choose_moments(times_by_run: Sequence[Sequence[float]], max_moments: int) -> list[list[int]]:
    """Return the indexes of the moments to show of each run, about `max_moments` in all, given their rising times.

    They are closest together before the end of each run and after its start. The first and the last are always there.
    """
    max_distance = sum(map(_duration, times_by_run)) / _MAX_DISTANCE_DIVISOR
    coarseness = _FIRST_COARSENESS
    while True:  # widen the gaps until few enough moments remain
        chosen = [_choose_in_run(times, coarseness, max_distance) for times in times_by_run]
        if sum(map(len, chosen)) <= max_moments or coarseness > _MAX_COARSENESS:
            return chosen
        coarseness *= _COARSENESS_GROWTH


def _choose_in_run(times: Sequence[float], coarseness: float, max_distance: float) -> list[int]:
    """Walk back from the last moment to the first, and return the indexes of those visited, oldest first.

    Each step is `coarseness` times the distance in seconds from the run's end or start.
    """
    if not times:
        return []
    index = len(times) - 1
    chosen = [index]
    while index > 0:
        to_end = times[-1] - times[index]
        from_start = times[index] - times[0]
        distance = min(to_end, _START_WEIGHT * from_start, max_distance)
        gap = max(_MIN_GAP_SECONDS, coarseness * distance)
        newest_before_gap = bisect_right(times, times[index] - gap, hi=index) - 1
        index = max(0, newest_before_gap)
        chosen.append(index)
    return chosen[::-1]
