"""The progress of a run and its time left, for the console, `top` and the commands."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import NamedTuple

from streamweave_lab.showing import duration, how_many
from streamweave_lab.status.document import ProgressStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.work import Input, Stage, Work, inputs_in, stages_in, work_done

_SECONDS_BETWEEN_POINTS = 0.2
_FEWEST_POINTS = 4
_SHORTEST_SECONDS, _ENOUGH_ITEMS, _LONGEST_SECONDS = 10.0, 300, 60.0
"""A pace is measured over ten seconds, or for up to a minute until so many items even out slow and fast calls."""


class _Point(NamedTuple):
    seconds: float
    done: float


class _Pace:
    """The recent speed of some work, measured from advance to advance, because work comes in bursts."""

    def __init__(self, start: _Point) -> None:
        self._start = start
        self._points: tuple[_Point, ...] = ()
        """Replaced as a whole, because any thread may ask for a Status."""

    def measure(self, now: _Point) -> tuple[float, float]:
        """Return items a second, and how many seconds of work on the next burst have passed."""
        points = self._points
        while points and points[-1].done > now.done:  # a node has made more work, or a shard repeats some
            points = points[:-1]
        if now.done < self._start.done:
            self._start = now
        last = points[-1] if points else self._start
        if now.done > last.done:
            if now.seconds - last.seconds >= _SECONDS_BETWEEN_POINTS:
                points = (*points, now)
            last = now
        while len(points) > _FEWEST_POINTS and _is_enough(points[1], last):
            points = points[1:]
        self._points = points
        # The time until the first item is done says little about the others.
        first, steps = (points[0], len(points) - 1) if len(points) >= _FEWEST_POINTS else (self._start, len(points))
        seconds, waited = last.seconds - first.seconds, now.seconds - last.seconds
        if seconds <= 0:
            return 0.0, 0.0
        gap = seconds / max(1, steps)
        if waited > max(_SHORTEST_SECONDS, 5 * gap):
            return 0.0, 0.0
        return (last.done - first.done) / (seconds + max(0.0, waited - gap)), min(waited, gap)


def _is_enough(first: _Point, last: _Point) -> bool:
    has_many = last.done - first.done >= _ENOUGH_ITEMS
    return last.seconds - first.seconds >= (_SHORTEST_SECONDS if has_many else _LONGEST_SECONDS)


class ProgressMeter:
    """Follows the work of one run. It learns the pace whenever it is asked, and so needs no timer."""

    def __init__(self) -> None:
        self._starts: dict[str, _Point] = {}
        """By source: where measuring began."""
        self._queues: dict[str, str] = {}
        self._paces: dict[tuple[str, ...], _Pace] = {}
        self._setup: object = None
        self._uptime = self._seconds = 0.0
        self._was_waiting = False

    def measure(
        self,
        inputs: Mapping[str, Input],
        stages: Iterable[Stage],
        seconds: float,
        state: str,
        setup: object,
        *,
        counts_earlier_runs: bool = False,
    ) -> ProgressStatus:
        """Return the progress after `seconds` without pauses. The pace is measured anew when `setup` changes."""
        work = work_done(inputs, stages, seconds)
        if not self._starts and not counts_earlier_runs:
            self._starts = {name: _Point(0.0, each.read - each.counted) for name, each in inputs.items()}
        elif not self._starts or setup != self._setup:
            self._starts, self._paces = {name: _Point(seconds, each.done) for name, each in work.items()}, {}
        self._setup = setup
        queues: list[tuple[float, float]] = []
        for names, pace in self._paces_for(work).items():
            done = sum(work[name].done for name in names)
            expected = sum(inf if (items := inputs[name].expected) is None else items for name in names)
            if done < expected:
                speed, waited = pace.measure(_Point(seconds, done))
                queues.append((max(0.0, expected - done - speed * waited), speed))
        known = [each.expected for each in inputs.values() if each.expected is not None]
        total = sum(known) if len(known) == len(inputs) else None
        rate, left = sum(speed for _, speed in queues), None
        if state in ENDED or not queues:
            own = sum(work[name].done - each.read + each.counted for name, each in inputs.items())
            rate = own / seconds if seconds > 0 and not counts_earlier_runs else 0.0
        elif state == "running" and total is not None and all(speed > 0 for _, speed in queues):
            left = max(items / speed for items, speed in queues)
        return ProgressStatus(
            done=int(sum(each.done for each in work.values()) + 1e-6),
            total=total,
            estimated=total is not None and any(each.is_estimate for each in inputs.values()),
            rate=rate or None,
            seconds_left=left,
        )

    def _paces_for(self, work: Mapping[str, Work]) -> dict[tuple[str, ...], _Pace]:
        """Return one pace for all sources that have waited for the same node, because they share its speed."""
        self._queues = {name: each.queue or self._queues.get(name, name) for name, each in work.items()}
        groups: dict[str, tuple[str, ...]] = {}
        for name, queue in self._queues.items():
            groups[queue] = (*groups.get(queue, ()), name)
        paces = {}
        for names in groups.values():
            start = _Point(self._starts[names[0]].seconds, sum(self._starts[name].done for name in names))
            paces[names] = self._paces.get(names) or _Pace(start)
        self._paces = paces
        return paces

    def follow(self, status: Status) -> ProgressStatus:
        """Return the progress in the next Status that has none: a sum of shards, or that of an older release."""
        inputs, is_waiting = inputs_in(status), status.state in ("starting", "paused")
        if status.uptime < self._uptime or inputs.keys() != self._starts.keys():  # another run
            self._starts, self._paces, self._seconds = {}, {}, status.uptime
        elif not (is_waiting or self._was_waiting):
            self._seconds += status.uptime - self._uptime
        self._uptime, self._was_waiting = status.uptime, is_waiting
        is_resumed = bool(status.cluster and status.checkpoint and status.checkpoint.resumed_from)
        answering = sum(bool(shard.nodes) for shard in status.shards)  # the sums jump when one more answers
        setup = status.config and status.config.version, answering
        return self.measure(
            inputs, stages_in(status), self._seconds, status.state, setup, counts_earlier_runs=is_resumed
        )


def progress_of(status: Status) -> ProgressStatus:
    """Return the progress of a run, also from the Status of an older release."""
    return status.progress or ProgressMeter().follow(status)


def percent_done(progress: ProgressStatus) -> int | None:
    """Return the share that is done, rounded down so that 100 means all; None if the total is unknown."""
    return None if progress.total is None else 100 * progress.done // progress.total if progress.total else 100


def progress_text(progress: ProgressStatus) -> str:
    """Return a text such as "150 of about 5,000 items, 10/s, 8:05 left"."""
    said = how_many(progress.done, "item")
    if progress.total is not None:
        said = f"{progress.done:,} of {'about ' * progress.estimated}{how_many(progress.total, 'item')}"
    if progress.rate is not None:
        said += f", {progress.rate:,.0f}/s" if progress.rate >= 10 else f", {progress.rate:.2g}/s"
    return said if progress.seconds_left is None else f"{said}, {duration(progress.seconds_left)} left"
