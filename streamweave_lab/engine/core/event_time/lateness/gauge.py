"""Gauge: a histogram of how late the items of one node are, from which a run advises a greater `lag` for its sources.

A source's watermark is its newest event time minus its lag. An item is late if the watermark before it had reached the
time at which its window closes, and the difference is the extra lag that would have kept it. The histogram counts these
differences in the buckets `STEPS`. Items on time cost nothing.

The hard part is to find the watermark before an item, because the node receives watermarks only between batches. Either
the item's time carries it (`BehindTime`), or it is reconstructed from the source's `Trail` of recent batches. Where it
cannot be found exactly, a later one is used, so that the advised lag is never too small. Times are lists of seconds, or
arrays for nodes that work on columns.

A source's lag may be tuned. A new histogram begins then, and the earlier ones are converted to the new lag. After a
raise the watermark *stands* for a while, and makes items late that the new lag would have kept. These count under the
extra lag 0. So do the late items that were on their way at the raise, because no trail has them any more.

The node's *runner* is the engine's wrapper around it. Its `frontier` is the watermark of all inputs together, and
`reading` is the input channel of the batch in progress. In a cluster, each *shard* (a copy of the graph) has a Gauge.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import chain, compress, repeat, starmap
from math import inf, isfinite, ulp
from operator import ne
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.core.event_time.lateness.trail import (
    SentBatch,
    Trail,
    watermarks_by_position,
    watermarks_by_time,
)
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.graph.batch import Batch, BehindTime, watermarks_of
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.status.lateness.figures import SAMPLES, STEPS, LateFigures, LateItem, merged_figures, under_lags
from streamweave_lab.status.losses import Loss

if TYPE_CHECKING:
    from streamweave_lab.config.tuning import Arguments
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.engine.core.event_time.stamping import StampingRunner
    from streamweave_lab.engine.core.runners.node import NodeRunner


class _WatermarkRuns(NamedTuple):
    """The watermarks before some items, run-length encoded."""

    pairs: list[tuple[float, int]]
    """Watermarks, each with the number of items in a row that came behind it."""


class SourcePath(NamedTuple):
    """The path by which items come from the sources to one input of a node."""

    source: StampingRunner | None
    """None if they come from several sources, or from another shard."""
    between: tuple[NodeRunner, ...] = ()
    """The nodes between that source and this node."""
    is_direct: bool = False
    """Whether items and watermarks keep their order, and items their times."""
    keeps_positions: bool = False
    """Whether an item can be found in the source's batch by its position, as long as no node has dropped one."""
    merged: tuple[StampingRunner, ...] = ()
    """If they come from several sources of this shard: those sources."""
    keeps_times: bool = False
    """Whether the items of `merged` keep their times, by which the source of a late one is found."""

    @property
    def traced(self) -> tuple[StampingRunner, ...]:
        """The sources in whose trails the late items are looked up."""
        if self.source is not None:
            return (self.source,)
        return self.merged if self.keeps_times else ()

    @property
    def trails(self) -> dict[str, Trail]:
        """Their trails, by the name of the source."""
        return {each.node.name: each.trail for each in self.traced if each.trail is not None}


class Gauge(Watcher):
    """The histogram of one node, with a few late items as samples."""

    def __init__(self, state: NodeRunner, rule: LateRule, lags: dict[str, float], *, is_mixed: bool) -> None:
        self._runner = state
        self._rule = rule
        """Its `closes(time)` returns when that time's window closes, and the time from which that answer differs."""
        self._lags_in_code = lags
        self._lags = lags
        """The lag of each source upstream, by name."""
        self._may_stand_until = -inf
        """For ways without a trail: up to this watermark, a smaller lag may have promised it."""
        self._histograms_before: dict[tuple[float, ...], LateFigures] = {}
        """What was measured before the last change of a lag, by the lags of that time."""
        self._carried: LateFigures | None = None
        """What those histograms say about the present lags; None until a lag changes during the run."""
        self._is_mixed = is_mixed
        """Whether streams meet on the way, so that timing has a part in which items are late."""
        self.ways: dict[Channel, SourcePath] = {}
        """The inputs whose items are measured here. The others come from shards, which have measured them."""
        self.write: Callable[[str, Any], str] | None = None
        """Returns the redacted text of an item at a port. While this is None, no samples are kept."""
        self.is_for_others = False
        """Whether the node only sends items on to other shards, which decide whether they are late."""
        self._counts = [0] * (len(STEPS) + 1)
        """Items by bucket. The last entry counts those beyond all `STEPS`."""
        self._steps_of: dict[str, tuple[float, ...]] = {}
        """By source: the entries of `STEPS` whose buckets have items that it may have sent."""
        self._late = 0
        self._partly_late = 0
        self.partly_late_earlier = 0
        """The partly late items that a shard had counted before it was taken over."""
        self._samples: tuple[LateItem, ...] = ()
        self._sample_due = -inf
        """When the next sample may be taken."""
        self._measured_earlier = 0
        """Items that the inputs had counted before this histogram."""

    def count_from_here(self) -> None:
        """Leave out the items that the node's counters have taken over from an earlier run or worker."""
        self._measured_earlier = sum(channel.received for channel in self.ways)

    def take_tuning(self, tuning: Mapping[str, Arguments]) -> None:
        """Begin a new histogram if this tuning of nodes changes a lag."""
        tuned = {name: tuning.get(name, {}).get("lag") for name in self._lags}
        lags = {name: self._lags_in_code[name] if lag is None else float(lag) for name, lag in tuned.items()}
        if lags == self._lags:
            return
        runner = self._runner
        raised_by = max(0.0 if lag == self._lags[name] else lag - self._lags[name] for name, lag in lags.items())
        if raised_by > 0 and runner.frontier > -inf:
            # The watermark at which the source stands may still be on its way from another shard. So allow for more.
            self._may_stand_until = runner.frontier + raised_by
        else:
            self._may_stand_until = min(self._may_stand_until, runner.frontier)
        if runner.core.sources_open:
            self._put_histogram_aside(lags)
        self._lags = lags

    def _put_histogram_aside(self, lags: dict[str, float]) -> None:
        """Keep the histogram as it is, for an undo, and work out what all those that are kept say about `lags`."""
        before, key = self._histograms_before, tuple(self._lags.values())
        own = self._histogram()
        before[key] = merged_figures([own, before.get(key)]) or own
        carried = merged_figures(under_lags(each, lags) for each in before.values()) or own
        self._counts = [0] * len(self._counts)
        self._steps_of = {}
        self.count_from_here()
        self._carried = replace(carried, lag_changed_at=self._runner.core.clock.wall())

    def late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has found late."""
        self._late += len(items)
        self._note(items, times)

    def partly_late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has used, but too late for some results. Warn of the first ones."""
        runner = self._runner
        if "partly_late" not in runner.dropped_by:  # by cause; an entry of 0 marks that the warning was given
            runner.note_loss("partly_late")
            runner.tell("node.partly_late", Loss(runner.node.name, "partly_late", 0).advice, "warning")
        self._partly_late += len(items)
        self._note(items, times)

    @property
    def partly_late_items(self) -> int:
        """How many items were partly late. From any thread."""
        return self.partly_late_earlier + self._partly_late

    def _note(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Measure late items, and keep some as samples."""
        if (way := self.ways.get(self._runner.reading)) is not None:
            self._measure(way, times)
        if self.write is None:
            return
        if len(self._samples) < SAMPLES or self._runner.core.clock.now() >= self._sample_due:
            self._keep_samples(self.write, items, times)

    def foresee(self, process: Callable[[str, Batch], None], port: str, batch: Batch) -> None:
        """Measure the items that other shards of a cluster may find late, and then `process` the batch.

        This is for a node that sends items to those shards. The items may be in time there if another sender holds the
        watermark back, but a second run cannot count on that.
        """
        frontier, closes, times = self._runner.frontier, self._rule.closes, batch.times
        with suppress(TypeError, ValueError, ArithmeticError):  # the receiver refuses items without a usable time
            if times and self._runner.rows_behind:
                pairs = zip(times, map(max, watermarks_of(times), repeat(frontier)), strict=True)
                if late := [time for time, before in pairs if time <= before and closes(time)[0] <= before]:
                    self._measure(self.ways[self._runner.reading], late)
            elif times and (earliest := min(times)) <= frontier and closes(earliest)[0] <= frontier:
                ordered = sorted(times)
                late_count = bisect_right(ordered, frontier, key=lambda time: closes(time)[0])  # of closed windows
                latest = ordered[late_count - 1]
                self._measure(self.ways[self._runner.reading], [time for time in times if time <= latest])
        process(port, batch)

    def figures(self) -> LateFigures | None:
        """Return what was counted; None if a source has an infinite lag, which JSON cannot hold. From any thread."""
        if inf in self._lags.values():
            return None
        runner = self._runner
        late = self._late
        histogram = self._histogram()
        if self._carried is not None:
            histogram = merged_figures([histogram, self._carried]) or histogram
        items = sum(runner.items_in.values()) - runner.taken_earlier  # without those of an earlier worker
        stands = any(self._stands(channel) for channel in self.ways if not channel.idle and not channel.ended)
        return replace(
            histogram,
            items=0 if self.is_for_others else items,
            late=late,
            partly_late=self._partly_late,
            samples=self._samples,
            watermark_stands=stands,
        )

    def _histogram(self) -> LateFigures:
        """Return what was measured since the last change of a lag."""
        counts = self._counts.copy()
        filled: tuple[tuple[float, int], ...] = ()
        if any(counts):
            filled = tuple([(step, count) for step, count in zip(STEPS, counts, strict=False) if count])
        return LateFigures(
            measured=sum(channel.received for channel in self.ways) - self._measured_earlier,
            counts=filled,
            beyond=counts[-1],
            lags=self._lags,
            step=self._rule.step,
            is_mixed=self._is_mixed,
            steps_of=self._steps_of,
        )

    def _keep_samples(self, write: Callable[[str, Any], str], items: Sequence[Any], times: Sequence[float]) -> None:
        """Keep the first items, and after that one a second, because writing them is slow."""
        runner = self._runner
        clock = runner.core.clock
        wanted = max(1, SAMPLES - len(self._samples))
        port = f"{runner.node.name}.{runner.reading.port}"
        new = [
            LateItem(write(port, item), float(time), clock.wall())
            for item, time in zip(items[:wanted], times[:wanted], strict=True)
        ]
        self._samples = (*reversed(new), *self._samples)[:SAMPLES]
        self._sample_due = clock.now() + 1

    # The watermark before each item

    def _measure(self, way: SourcePath, times: Sequence[float]) -> None:
        """Add late items to the histogram. With several sources, also note which of them need the greater lag."""
        if self._stands(self._runner.reading):
            # The present lag would have kept the items that were not behind its own watermark.
            kept = self._measure_by_own_watermarks(way, times)
            self._counts[0] += len(kept)
            return
        if len(self._lags) < 2:
            self._add_to_histogram(way, times)
            return
        if way.keeps_times:
            times = self._measure_by_own_watermarks(way, times)
        if len(times):
            sources = way.merged if way.source is None else (way.source,)
            names = [each.node.name for each in sources]
            with self._sent_by(names or self._lags):  # if the sources are not known, it may be any
                self._add_to_histogram(way, times)

    def _stands(self, channel: Channel) -> bool:
        """Return whether the watermark of an input may be one that a smaller lag has promised. From any thread."""
        until = max((trail.stands_at for trail in self.ways[channel].trails.values()), default=self._may_stand_until)
        return -inf < channel.watermark <= until and self._runner.frontier <= until

    def _measure_by_own_watermarks(self, way: SourcePath, times: Sequence[float]) -> list[float]:
        """Measure items against the watermarks of their sources. Return those whose source is not known.

        A merged watermark is the earliest of all, so it says too little about the lag that one source needs. One that
        stands says too much.
        """
        received = self._runner.reading.watermark
        # By source: the times of items that it sent behind its own watermark, each with that watermark.
        behind = {name: trail.items_behind(received) for name, trail in way.trails.items()}
        standing = {name for name, trail in way.trails.items() if received <= trail.stands_at}
        by_senders: dict[tuple[str, ...], list[float]] = {}
        for time in times:
            senders = tuple(
                name for name, sent in behind.items() if time in sent and (sent[time] >= received or name in standing)
            )
            by_senders.setdefault(senders, []).append(time)
        unknown = by_senders.pop((), [])
        for senders, own in by_senders.items():
            with self._sent_by(senders):
                self._add_to_histogram(way, own, [max(behind[name][time] for name in senders) for time in own])
        return unknown

    @contextmanager
    def _sent_by(self, sources: Iterable[str]) -> Iterator[None]:
        """Note that these sources may have sent the items which this block adds to the histogram."""
        before = self._counts.copy()
        yield
        if len(self._lags) < 2:  # a single source has sent them all
            return
        steps = set(compress(STEPS, map(ne, before, self._counts)))  # the buckets whose counts have changed
        for source in sources:
            if not steps.issubset(known := self._steps_of.get(source, ())):
                # A new dict, because other threads read the old one.
                self._steps_of = {**self._steps_of, source: tuple(sorted(steps.union(known)))}

    def _add_to_histogram(self, way: SourcePath, times: Sequence[float], watermarks: list[float] | None = None) -> None:
        """Count late items. `watermarks` has the watermark before each, if the caller knows them."""
        try:
            if type(times) is list:
                latest = max(times)
                self._count(times, latest, watermarks or self._watermarks(way, times, latest))
            else:
                self._count_columns(times, self._watermarks(way, times, inf))
        except (ValueError, ArithmeticError):  # a time so large that it has no window
            self._counts[-1] += len(times)

    def _watermarks(self, way: SourcePath, times: Any, latest: float) -> Any:
        """Return the watermarks before these late items: one number for all, one for each, or `_WatermarkRuns`.

        They are never earlier than the true ones. `latest` is the highest of `times`.
        """
        runner, source = self._runner, way.source
        if runner.rows_behind and (carried := _carried_watermarks(times)) is not None:  # the times are BehindTimes
            return carried
        received = max(runner.frontier, runner.reading.watermark)
        if source is None or (trail := source.trail) is None:
            return self._upper_bound(received)
        at_source = source.watermarker.newest - trail.lag  # the source's watermark now
        if at_source <= received:  # it is less if the source was idle
            return received if self._is_mixed else at_source
        if not way.is_direct or received < trail.forgotten:  # the trail has dropped its batches up to `forgotten`
            return self._watermarks_in_trail(trail, times, received, min(at_source, self._upper_bound(received)))
        batch = trail.batch_that_moved(received)  # the one within which the source's watermark passed `received`
        return received if batch is None else self._watermarks_in_batch(way, batch, trail.lag, times, latest)

    def _upper_bound(self, received: float) -> float:
        """Return an upper bound for the true watermark, if the node has received this one.

        Sources send a watermark at each possible end of a window, so the true one is before the next such end.
        `core.grid` numbers these ends. Windows that judge each row by its BehindTime are not in it, and have no bound.
        """
        core = self._runner.core
        if self._runner in core.row_judging_windows:
            return inf
        if core.grid is None or not isfinite(received):
            return received
        last_end_number = core.grid.passed(received)
        return core.grid.at(last_end_number + 1)

    def _watermarks_in_batch(
        self, way: SourcePath, batch: SentBatch, lag: float, times: Sequence[float], latest: float
    ) -> Any:
        """Return the watermarks before late items that all come from this batch of the source."""
        # Items can be found quickly by position if no node on the way has dropped any; otherwise by their times.
        has_all_items = way.keeps_positions and all(
            each.items_out["out"] == each.items_in["in"] for each in way.between
        )
        has_all_items = has_all_items and not self._partly_late  # else these are only some of the items up to `latest`
        # The index, within the source's batch, of the first item that the node is processing. `received` counts
        # all items of this input, `taken` those in progress, and `batch.first` those that the source had sent before.
        start = self._runner.reading.received - self._runner.taken - batch.first
        if type(batch.times) is not list or type(times) is not list:
            from streamweave_lab.engine.core.event_time.lateness.on_columns import watermarks_before  # it imports NumPy

            taken = range(start, start + self._runner.taken) if has_all_items and start >= 0 else None
            watermarks = watermarks_before(batch, lag, times, taken)
            return watermarks.tolist() if type(times) is list else watermarks
        if (
            has_all_items
            and start >= 0
            and (runs := watermarks_by_position(batch, lag, start, latest, len(times))) is not None
        ):
            return _WatermarkRuns(runs)
        before = watermarks_by_time(batch, lag, latest)
        return [before.get(time, batch.before) for time in times]

    def _watermarks_in_trail(
        self, trail: Trail, times: Sequence[float], received: float, upper_bound: float
    ) -> list[float] | float:
        """Return the watermarks before late items that may come from any recent batch, within the two bounds."""
        if received < trail.forgotten or not trail.keeps_all:  # the trail may lack their batches
            return upper_bound
        batches = trail.between(received, upper_bound)
        if not batches or type(times) is not list:
            return upper_bound
        before: dict[float, float] = {}  # by an item's time, the watermark before it
        latest = max(times)
        for batch in batches:
            before |= watermarks_by_time(batch, trail.lag, latest)
        return [max(received, min(upper_bound, before.get(time, upper_bound))) for time in times]

    # The histogram

    def _count(self, times: list[float], latest: float, watermarks: float | list[float] | _WatermarkRuns) -> None:
        """Add each item to the bucket for the distance from the closing of its window to its watermark."""
        counts, margin = self._counts, _margin(latest)
        if not isinstance(watermarks, list | _WatermarkRuns):
            watermarks = _WatermarkRuns([(watermarks, len(times))])
        closes, until = self._rule.closes(min(times))
        if latest < until:  # all items belong to one window
            pairs = watermarks.pairs if isinstance(watermarks, _WatermarkRuns) else zip(watermarks, repeat(1))
            for watermark, count in pairs:
                counts[bisect_right(STEPS, watermark - closes + margin)] += count
            return
        if isinstance(watermarks, _WatermarkRuns):
            watermarks = list(chain.from_iterable(starmap(repeat, watermarks.pairs)))
        for time, watermark in sorted(zip(times, watermarks, strict=True)):
            if time >= until:
                closes, until = self._rule.closes(time)
            counts[bisect_right(STEPS, watermark - closes + margin)] += 1

    def _count_columns(self, times: Sequence[float], watermarks: Any) -> None:
        """Do as `_count` does, for an array of times."""
        from streamweave_lab.engine.core.event_time.lateness.on_columns import count_by_step  # it imports NumPy

        for step, count in count_by_step(self._rule, times, watermarks, _margin(times[0])):
            self._counts[step] += count


def _carried_watermarks(times: Any) -> Any:
    """Return the watermarks that late items have brought from their source; None unless all have one."""
    if type(times) is not list:
        return times.watermarks
    if all(type(time) is BehindTime for time in times):
        return [time.watermark for time in times]
    return None


def _margin(time: float) -> float:
    """Return seconds to add to a difference, so that rounding near `time` cannot make the advised lag too small."""
    return 1e-9 + 8 * ulp(time)
