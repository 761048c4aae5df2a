"""Gauge: counts by how much the items of one node are late, and keeps a few of them as text."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain, compress, repeat, starmap
from math import inf, isfinite, ulp
from operator import ne
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.core.event_time.lateness.trail import Piece, Trail, by_value, in_order
from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.status.lateness.figures import SAMPLES, STEPS, LateFigures, LateItem
from streamweave_lab.status.losses import Loss

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.runners.source import SourceRunner


class _Runs(NamedTuple):
    pairs: list[tuple[float, int]]
    """Watermarks, each with the number of items in a row that came behind it."""


class Way(NamedTuple):
    """How items come to one input of a node."""

    source: SourceRunner | None
    """None if they come from several sources, or from another shard."""
    between: tuple[NodeRunner, ...] = ()
    is_direct: bool = False
    """Whether items and watermarks keep their order, and items their times."""
    may_be_whole: bool = False
    """Whether items are told apart by their places, as long as no node on the way drops one."""
    merged: tuple[SourceRunner, ...] = ()
    """If they come from several sources of this shard: those sources."""
    keeps_times: bool = False
    """Whether the items of `merged` keep their times, by which the source of a late one is found."""


class Gauge:
    """The histogram of one node."""

    def __init__(self, state: NodeRunner, rule: LateRule, lags: dict[str, float], *, is_mixed: bool) -> None:
        self._state, self._rule, self._lags, self._is_mixed = state, rule, lags, is_mixed
        self.ways: dict[Channel, Way] = {}
        """The inputs whose items are measured here. The others come from shards, which have measured them."""
        self.write: Callable[[str, Any], str] | None = None
        """Returns the redacted text of an item at a port."""
        self.is_for_others = False
        """Whether the node sends items to the shards that judge them."""
        self._counts = [0] * (len(STEPS) + 1)
        self._steps_of: dict[str, tuple[float, ...]] = {}
        self._late = self._partly_late = 0
        self.partly_late_earlier = 0
        """The partly late items that a shard had counted before it was taken over."""
        self._samples: tuple[LateItem, ...] = ()
        self._sample_due = -inf
        self._measured_earlier = 0

    def count_from_here(self) -> None:
        """Leave out the items that the node's counters have taken over from an earlier run or worker."""
        self._measured_earlier = sum(channel.received for channel in self.ways)

    def late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has found late."""
        self._late += len(items)
        self._note(items, times)

    def partly_late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has used, but too late for some results. Warn of the first ones."""
        state = self._state
        if "partly_late" not in state.dropped_by:
            state.dropped_by = state.dropped_by | {"partly_late": 0}  # a new dict, because Statuses have the old one
            state.tell("node.partly_late", Loss(state.node.name, "partly_late", 0).advice, "warning")
        self._partly_late += len(items)
        self._note(items, times)

    @property
    def partly_late_items(self) -> int:
        """How many items were partly late. From any thread."""
        return self.partly_late_earlier + self._partly_late

    def _note(self, items: Sequence[Any], times: Sequence[float]) -> None:
        if (way := self.ways.get(self._state.reading)) is not None:
            self._measure(way, times)
        if self.write is not None and (
            len(self._samples) < SAMPLES or self._state.core.clock.now() >= self._sample_due
        ):
            self._keep_samples(self.write, items, times)

    def foresee(self, process: Callable[[str, Batch], None], port: str, batch: Batch) -> None:
        """Measure the items that other shards may find late, and then `process` the batch.

        They may be in time there if another sender holds the frontier back. But a second run cannot count on that.
        """
        frontier, closes, times = self._state.frontier, self._rule.closes, batch.times
        with suppress(TypeError, ValueError, ArithmeticError):  # the receiver refuses items without a usable time
            if times and (earliest := min(times)) <= frontier and closes(earliest)[0] <= frontier:
                ordered = sorted(times)
                latest = ordered[bisect_right(ordered, frontier, key=lambda time: closes(time)[0]) - 1]
                self._measure(self.ways[self._state.reading], [time for time in times if time <= latest])
        process(port, batch)

    def figures(self) -> LateFigures | None:
        """Return what was counted; None if a source has an infinite lag, which JSON cannot hold. From any thread."""
        if inf in self._lags.values():
            return None
        state, late, counts = self._state, self._late, self._counts.copy()
        items = sum(state.items_in.values()) - state.taken_earlier
        return LateFigures(
            items=0 if self.is_for_others else items,
            late=late,
            partly_late=self._partly_late,
            measured=sum(channel.received for channel in self.ways) - self._measured_earlier,
            counts=tuple([each for each in zip(STEPS, counts, strict=False) if each[1]]) if any(counts) else (),
            beyond=counts[-1],
            lags=self._lags,
            step=self._rule.step,
            is_mixed=self._is_mixed,
            samples=self._samples,
            steps_of=self._steps_of,
        )

    def _keep_samples(self, write: Callable[[str, Any], str], items: Sequence[Any], times: Sequence[float]) -> None:
        """Keep the first items, and after that one a second, because writing them is slow."""
        state = self._state
        clock, wanted = state.core.clock, SAMPLES - len(self._samples) or 1
        port = f"{state.node.name}.{state.reading.port}"
        new = [
            LateItem(write(port, item), float(time), clock.wall())
            for item, time in zip(items[:wanted], times[:wanted], strict=True)
        ]
        self._samples, self._sample_due = (*reversed(new), *self._samples)[:SAMPLES], clock.now() + 1

    # The watermark before each item

    def _measure(self, way: Way, times: Sequence[float]) -> None:
        if len(self._lags) < 2:
            self._add_to_histogram(way, times)
            return
        if way.keeps_times:
            times = self._measure_by_own_watermarks(way, times)
        if len(times):
            sources = way.merged if way.source is None else (way.source,)
            with self._sent_by([each.node.name for each in sources] or self._lags):
                self._add_to_histogram(way, times)

    def _measure_by_own_watermarks(self, way: Way, times: Sequence[float]) -> list[float]:
        """Measure merged items against the watermarks of their sources. Return those whose source is not known.

        The merged watermark is the earliest of all, so it says too little about the lag that one source needs.
        """
        heard = self._state.reading.watermark
        behind = {each.node.name: each.trail.behind(heard) for each in way.merged if each.trail is not None}
        by_senders: dict[tuple[str, ...], list[float]] = {}
        for time in times:
            senders = tuple(name for name, sent in behind.items() if sent.get(time, -inf) >= heard)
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
        steps = set(compress(STEPS, map(ne, before, self._counts)))
        for source in sources:
            if not steps.issubset(known := self._steps_of.get(source, ())):
                # A new dict, because other threads read the old one.
                self._steps_of = {**self._steps_of, source: tuple(sorted(steps.union(known)))}

    def _add_to_histogram(self, way: Way, times: Sequence[float], watermarks: list[float] | None = None) -> None:
        try:
            if type(times) is list:
                latest = max(times)
                self._count(times, latest, watermarks or self._watermarks(way, times, latest))
            else:
                self._count_columns(times, self._watermarks(way, times, inf))
        except (ValueError, ArithmeticError):  # a time so large that it has no window
            self._counts[-1] += len(times)

    def _watermarks(self, way: Way, times: Any, latest: float) -> Any:
        """Return one watermark for all of these late items, one for each, or Runs. None is before the true one."""
        state, source = self._state, way.source
        if (carried := _carried(times) if state.rows_behind else None) is not None:
            return carried
        heard = max(state.frontier, state.reading.watermark)
        if source is None or (trail := source.trail) is None:
            return self._next_exact(heard)
        newest = source.watermarker.newest - trail.lag
        if newest <= heard:  # it is less after a resume with a greater lag, or if the source was idle
            return heard if self._is_mixed else newest
        if not way.is_direct or heard < trail.forgotten:
            return self._searched(trail, times, heard, min(newest, self._next_exact(heard)))
        piece = trail.moving(heard)
        return heard if piece is None else self._looked_up(way, piece, trail.lag, times, latest)

    def _next_exact(self, heard: float) -> float:
        """Return the next watermark that would have come before an item behind it."""
        core = self._state.core
        if self._state.node.judges_rows and self._state in core.row_judging_windows:
            return inf
        return heard if core.grid is None or not isfinite(heard) else core.grid.at(core.grid.passed(heard) + 1)

    def _looked_up(self, way: Way, piece: Piece, lag: float, times: Sequence[float], latest: float) -> Any:
        is_whole = way.may_be_whole and all(each.items_out["out"] == each.items_in["in"] for each in way.between)
        is_whole = is_whole and not self._partly_late  # else these are only some of the items up to `latest`
        start = self._state.reading.received - self._state.taken - piece.first
        if type(piece.times) is not list or type(times) is not list:
            from streamweave_lab.engine.core.event_time.lateness.on_columns import watermarks_before  # it imports NumPy

            found = watermarks_before(piece, lag, times, is_whole=is_whole and start == 0)
            return found.tolist() if type(times) is list else found
        if is_whole and start >= 0 and (runs := in_order(piece, lag, start, latest, len(times))) is not None:
            return _Runs(runs)
        before = by_value(piece, lag, latest)
        return [before.get(time, piece.before) for time in times]

    def _searched(self, trail: Trail, times: Sequence[float], heard: float, most: float) -> list[float] | float:
        pieces = trail.between(heard, most) if heard >= trail.forgotten and trail.keeps_all else []
        if not pieces or type(times) is not list:
            return most
        before, latest = dict[float, float](), max(times)
        for piece in pieces:
            before |= by_value(piece, trail.lag, latest)
        return [max(heard, min(most, before.get(time, most))) for time in times]

    # The histogram

    def _count(self, times: list[float], latest: float, watermarks: float | list[float] | _Runs) -> None:
        counts, margin = self._counts, _margin(latest)
        if not isinstance(watermarks, list | _Runs):
            watermarks = _Runs([(watermarks, len(times))])
        closes, until = self._rule.closes(min(times))
        if latest < until:
            for watermark, count in watermarks.pairs if isinstance(watermarks, _Runs) else zip(watermarks, repeat(1)):
                counts[bisect_right(STEPS, watermark - closes + margin)] += count
            return
        if isinstance(watermarks, _Runs):
            watermarks = list(chain.from_iterable(starmap(repeat, watermarks.pairs)))
        for time, watermark in sorted(zip(times, watermarks, strict=True)):
            if time >= until:
                closes, until = self._rule.closes(time)
            counts[bisect_right(STEPS, watermark - closes + margin)] += 1

    def _count_columns(self, times: Sequence[float], watermarks: Any) -> None:
        from streamweave_lab.engine.core.event_time.lateness.on_columns import counted  # it imports NumPy

        for step, count in counted(self._rule, times, watermarks, _margin(times[0])):
            self._counts[step] += count


def _carried(times: Any) -> Any:
    """Return the watermarks that late items have brought from their source; None unless all have one."""
    if type(times) is not list:
        return times.watermarks
    if all(type(time) is BehindTime for time in times):
        return [time.watermark for time in times]
    return None


def _margin(time: float) -> float:
    """Return more seconds than a second run can gain or lose by rounding."""
    return 1e-9 + 8 * ulp(time)
