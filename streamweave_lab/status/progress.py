"""Estimate the progress of a run and its time left, for the console and the commands.

Progress is counted in items of the sources. `work_done` says how many of each source's items the whole graph has
finished with. A `ProgressMeter` samples these counts each time a Status is made, and derives speeds from the samples.
Sources whose items wait for the same slow node share its speed, so they form a group with one `_Pace`. The time left is
that of the group which needs longest.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import NamedTuple

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import duration, how_many
from streamweave_lab.status.document import ProgressStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.work import Input, Stage, Work, inputs_in, stages_in, work_done

_SECONDS_BETWEEN_POINTS = 0.2
"""The least time between two samples that are kept."""
_FEWEST_POINTS = 4
"""So many samples are kept, however old they are."""
# A speed is measured over ten seconds. With too few items to even out slow and fast calls, over up to a minute.
_SHORTEST_SECONDS = 10.0
_LONGEST_SECONDS = 60.0
_ENOUGH_ITEMS = 300
_STALLED_AFTER_GAPS = 5
"""Work has stalled after this many times its usual gap between two advances, but not before `_SHORTEST_SECONDS`."""


class _Point(NamedTuple):
    """A sample: after `seconds` of running, `done` items were finished."""

    seconds: float
    done: float


class _Pace:
    """The recent speed of a group of sources. Work comes in bursts, so only samples that show an advance count."""

    def __init__(self, start: _Point) -> None:
        self._start = start
        self._points: tuple[_Point, ...] = ()
        """Replaced as a whole, because any thread may ask for a Status."""

    def measure(self, now: _Point) -> tuple[float, float]:
        """Add a sample. Return the speed in items a second, and the seconds since the last advance.

        Those seconds, at most one usual gap, have gone into work that the counts do not show yet. Both numbers are 0
        if the speed is not known yet, or the work has stalled.
        """
        points = self._points
        # The count can fall, when a node has made more work or a shard repeats some. Forget the higher samples.
        while points and points[-1].done > now.done:
            points = points[:-1]
        if now.done < self._start.done:
            self._start = now
        last = points[-1] if points else self._start  # the last advance
        if now.done > last.done:
            if now.seconds - last.seconds >= _SECONDS_BETWEEN_POINTS:
                points = (*points, now)
            last = now
        while len(points) > _FEWEST_POINTS and _is_enough(points[1], last):
            points = points[1:]
        self._points = points
        if len(points) >= _FEWEST_POINTS:  # leave the start out: the time until the first item says little
            first, gaps = points[0], len(points) - 1
        else:
            first, gaps = self._start, len(points)
        seconds = last.seconds - first.seconds
        if seconds <= 0:
            return 0.0, 0.0
        usual_gap = seconds / max(1, gaps)
        since_advance = now.seconds - last.seconds
        if since_advance > max(_SHORTEST_SECONDS, _STALLED_AFTER_GAPS * usual_gap):
            return 0.0, 0.0
        overdue = max(0.0, since_advance - usual_gap)  # a burst that is overdue lowers the speed
        speed = (last.done - first.done) / (seconds + overdue)
        return speed, min(since_advance, usual_gap)


def _is_enough(first: _Point, last: _Point) -> bool:
    """Return whether two samples are far enough apart that older ones are not needed."""
    has_many = last.done - first.done >= _ENOUGH_ITEMS
    return last.seconds - first.seconds >= (_SHORTEST_SECONDS if has_many else _LONGEST_SECONDS)


class ProgressMeter:
    """Follows the work of one run. It learns the pace whenever it is asked, and so needs no timer."""

    def __init__(self, *, has_taken_over: bool = False) -> None:
        self._has_taken_over = has_taken_over
        self._starts: dict[str, _Point] = {}
        """By source: where measuring began."""
        self._awaited_nodes: dict[str, str] = {}
        """By source: the node for which its items last waited, or else its own name."""
        self._paces: dict[tuple[str, ...], _Pace] = {}
        """By the names of a group of sources."""
        self._setup: object = None
        """The argument `setup` of the last `measure`."""
        # Only `follow` uses these, to keep a clock that stands still while the run starts or is paused.
        self._last_uptime = 0.0
        self._working_seconds = 0.0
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
        """Return the progress of a run in `state` that has worked for `seconds`, not counting pauses.

        `inputs` has the counters of the sources, and `stages` those of the other nodes. `setup` is any value that
        changes when the speed may have changed, such as the version of the configuration; measuring then begins anew.
        `counts_earlier_runs` says that the counters include items from before a resume, which say nothing about the
        speed.
        """
        work = work_done(inputs, stages, seconds)
        # A source has `read` items in all runs, and `counted` of them in this one. `expected` is its total, if known.
        if not self._starts and not counts_earlier_runs:  # the first call: measure from the start of this run
            self._starts = {name: _Point(0.0, each.read - each.counted) for name, each in inputs.items()}
        elif not self._starts or setup != self._setup:
            self._starts = {name: _Point(seconds, each.done) for name, each in work.items()}
            self._paces = {}
        self._setup = setup
        unfinished_groups: list[tuple[float, float]] = []  # the items left, and the speed
        for names, pace in self._paces_for(work).items():
            done = sum(work[name].done for name in names)
            expected = sum(inf if (items := inputs[name].expected) is None else items for name in names)
            if done < expected:
                speed, seconds_into_burst = pace.measure(_Point(seconds, done))
                items_left = max(0.0, expected - done - speed * seconds_into_burst)
                unfinished_groups.append((items_left, speed))
        known = [each.expected for each in inputs.values() if each.expected is not None]
        total = sum(known) if len(known) == len(inputs) else None
        rate = sum(speed for _, speed in unfinished_groups)
        seconds_left = None
        if state in ENDED or not unfinished_groups:  # report the average instead of the recent speed
            done_in_this_run = sum(work[name].done - each.read + each.counted for name, each in inputs.items())
            rate = done_in_this_run / seconds if seconds > 0 and not counts_earlier_runs else 0.0
        elif state == "running" and total is not None and all(speed > 0 for _, speed in unfinished_groups):
            seconds_left = max(items / speed for items, speed in unfinished_groups)
        return ProgressStatus(
            done=int(sum(each.done for each in work.values()) + 1e-6),  # a rounding error must not cost an item
            total=total,
            estimated=total is not None and any(each.is_estimate for each in inputs.values()),
            rate=rate or None,
            seconds_left=seconds_left,
        )

    def _paces_for(self, work: Mapping[str, Work]) -> dict[tuple[str, ...], _Pace]:
        """Return one pace for all sources that have waited for the same node, because they share its speed."""
        # `queue` names the busy node before which most of a source's items wait, or is "".
        self._awaited_nodes = {name: each.queue or self._awaited_nodes.get(name, name) for name, each in work.items()}
        groups = grouped((awaited_node, name) for name, awaited_node in self._awaited_nodes.items())
        paces = {}
        for names in map(tuple, groups.values()):
            start = _Point(self._starts[names[0]].seconds, sum(self._starts[name].done for name in names))
            paces[names] = self._paces.get(names) or _Pace(start)
        self._paces = paces
        return paces

    def follow(self, status: Status) -> ProgressStatus:
        """Measure the progress from a run's latest Status, for a Status that does not bring its own.

        Such a Status sums up the parallel copies (shards) of a graph, or comes from an older release.
        """
        inputs = inputs_in(status)
        is_waiting = status.state in ("starting", "paused")
        if status.uptime < self._last_uptime or inputs.keys() != self._starts.keys():  # another run
            self._starts = {}
            self._paces = {}
            self._working_seconds = status.uptime
        elif not (is_waiting or self._was_waiting):
            self._working_seconds += status.uptime - self._last_uptime
        self._last_uptime = status.uptime
        self._was_waiting = is_waiting
        # Only a cluster that was resumed or taken over has counters that include earlier runs.
        is_resumed = self._has_taken_over or bool(
            status.cluster and status.checkpoint and status.checkpoint.resumed_from
        )
        answering = sum(1 for shard in status.shards if shard.nodes)  # the sums jump when one more answers
        config_version = status.config.version if status.config else None
        setup = (config_version, answering)
        return self.measure(
            inputs, stages_in(status), self._working_seconds, status.state, setup, counts_earlier_runs=is_resumed
        )


def progress_of(status: Status) -> ProgressStatus:
    """Return the progress of a run, also from the Status of an older release."""
    return status.progress or ProgressMeter().follow(status)


def percent_done(progress: ProgressStatus) -> int | None:
    """Return the share that is done, rounded down so that 100 means all; None if the total is unknown."""
    if progress.total is None:
        return None
    if progress.total == 0:
        return 100
    return 100 * progress.done // progress.total


def progress_text(progress: ProgressStatus) -> str:
    """Return a text such as "150 of about 5,000 items, 10/s, 8:05 left"."""
    text = how_many(progress.done, "item")
    if progress.total is not None:
        about = "about " if progress.estimated else ""
        text = f"{progress.done:,} of {about}{how_many(progress.total, 'item')}"
    if progress.rate is not None:
        text += f", {progress.rate:,.0f}/s" if progress.rate >= 10 else f", {progress.rate:.2g}/s"
    return text if progress.seconds_left is None else f"{text}, {duration(progress.seconds_left)} left"
