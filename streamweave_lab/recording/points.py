"""Points: the main figures of a run over time, from which a console draws its timeline.

A point is about sixty times smaller than a moment. Old points are merged, not dropped, so no peak is ever lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from struct import Struct
from typing import NamedTuple

from streamweave_lab.recording.entries import POINT, RecordEntry
from streamweave_lab.status.document import Status

UNKNOWN = -1.0
_SHORTEST_SECONDS = 0.9
"""Over a shorter time, one batch would look like a peak."""
_SHORTEST_ON_WORKERS = 4.5
"""Workers report in bursts."""
_LARGEST = 1e30
"""A much larger number would not fit into the stored float."""
_STORED = Struct("<d13f")
"""The fields of a point after `at`, which is in the header of its entry."""


class Point(NamedTuple):
    """The `seconds` before the wall time `at`. Rates are items a second. A figure that is not known is -1."""

    at: float
    peak_at: float
    """When the rate was highest."""
    seconds: float
    rate: float
    """The mean rate at which the sources have read."""
    delivered: float
    """The mean rate at which the sinks have received."""
    errors: float
    peak_rate: float
    """This and all later fields are the highest value in that time."""
    peak_errors: float
    backlog: float
    latency: float
    """The 99th percentile at the slowest sink."""
    median_latency: float
    age: float
    """The data age of the oldest sink."""
    lag: float
    """How far the frontier is behind the newest item."""
    memory: float
    state: float

    def entry(self) -> RecordEntry:
        """Return it as it is stored."""
        return RecordEntry(POINT, self.at, _STORED.pack(*self[1:]))


def points_in(entries: Iterable[RecordEntry]) -> list[Point]:
    """Return the points among these entries. A later release may add fields at the end."""
    whole = (each for each in entries if each.kind == POINT and len(each.content) >= _STORED.size)
    return [Point(each.at, *_STORED.unpack_from(each.content)) for each in whole]


class PointMaker:
    """Makes the points of one run from its Statuses, which must come oldest first."""

    def __init__(self) -> None:
        self._before: tuple[float, tuple[int, int, int]] | None = None
        """The uptime and the counts at the end of the last point."""

    def follow(self, statuses: Iterable[Status]) -> list[Point]:
        """Return a point up to each Status, unless it comes too soon after the last point."""
        points = []
        for status in statuses:
            if (point := self.up_to(status)) or self._before is None:
                self._before = status.uptime, _counts(status)
            points.append(point)
        return [*filter(None, points)]

    def up_to(self, status: Status) -> Point | None:
        """Return the point from the end of the last one up to this Status, and remember nothing."""
        uptime, counts = self._before or (status.uptime, ())
        seconds = status.uptime - uptime
        if seconds < (_SHORTEST_ON_WORKERS if status.shards else _SHORTEST_SECONDS):
            return None
        # A counter falls when a shard starts again.
        rate, delivered, errors = (max(0, a - b) / seconds for a, b in zip(_counts(status), counts, strict=True))
        at = status.taken_at
        return Point(at, at, seconds, rate, delivered, errors, rate, errors, *_levels(status))


def _counts(status: Status) -> tuple[int, int, int]:
    return (
        sum(sum(node.items_out.values()) for node in status.nodes if node.role == "source"),
        sum(sum(node.items_in.values()) for node in status.nodes if node.role == "sink"),
        sum(node.errors for node in status.nodes),
    )


def _levels(status: Status) -> Iterator[float]:
    def known(figures: Iterable[float | None], together: Callable[[list[float]], float] = max) -> float:
        return min(together([each for each in figures if each is not None] or [UNKNOWN]), _LARGEST)

    nodes, frontier = status.nodes, status.frontier
    yield known((node.backlog for node in nodes if node.role == "source"), sum)
    latencies = [node.latency for node in nodes if node.role == "sink" and node.latency]
    yield known(each.p99 for each in latencies)
    yield known(each.median for each in latencies)
    yield known(node.data_age for node in nodes)
    yield known(max(0.0, node.newest - frontier) for node in nodes if frontier is not None and node.newest is not None)
    yield known(each.memory_bytes for each in status.processes)
    yield known((node.state_bytes for node in nodes), sum)


def merged(points: Iterable[Point], widest: Callable[[Point], float]) -> list[Point]:
    """Merge neighbours among the points of one run, as long as the result covers at most `widest(point)` seconds."""
    groups: list[list[Point]] = []
    room = 0.0
    for point in points:
        if point.seconds > room or not groups:
            groups.append([])
            room = widest(point)
        groups[-1].append(point)
        room -= point.seconds
    return [group[0] if len(group) == 1 else _as_one(group) for group in groups]


def _as_one(points: list[Point]) -> Point:
    columns = [*zip(*points, strict=True)]
    seconds = sum(each.seconds for each in points)
    first_mean, first_peak = Point._fields.index("rate"), Point._fields.index("peak_rate")
    means = (
        sum(value * each.seconds for value, each in zip(column, points, strict=True)) / seconds
        for column in columns[first_mean:first_peak]
    )
    peak = max(points, key=lambda each: each.peak_rate)
    return Point(points[-1].at, peak.peak_at, seconds, *means, *map(max, columns[first_peak:]))
