"""The part of a run's Status about late items: a histogram of how late they came, and a few examples.

An item is late if it arrives after its time window has closed. The `lag=` of a source says how many seconds windows
wait. For each late item, a window or join counts how much more lag would have kept it, rounded up to one of `STEPS`.
`run.lateness()` advises a lag from these counts. If the graph runs as several parallel copies (shards), each has its
own figures, and `merged_figures` adds them up.

A lag can be tuned during a run. The histogram is relative to the present lags, and `under_lags` converts an older one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from streamweave_lab.helpers.durations import DAY, HOUR
from streamweave_lab.helpers.grouping import totals

_MINUTE = 60
_YEAR = 365 * DAY
_TO_TEN = (1, 1.5, 2, 3, 4, 5, 6, 8)  # round numbers below ten
_TO_SIXTY = (*_TO_TEN, 10, 12, 15, 20, 25, 30, 40, 50)

STEPS: tuple[float, ...] = (
    0.0,
    *(n / divisor for divisor in (1000, 100, 10) for n in _TO_TEN),  # 1 ms to 0.8 s
    *(float(n * unit) for unit in (1, _MINUTE) for n in _TO_SIXTY),
    *(float(n * HOUR) for n in (*_TO_TEN, 10, 12, 15, 20)),
    *(float(n * DAY) for n in (*_TO_TEN, 10, 14, 21, 30, 45, 60, 90, 120, 180, 270)),
    *(float(n * _YEAR) for n in (*_TO_TEN, 10)),
)
"""The bounds of the histogram, in seconds: round numbers, each at most one and a half times the one before."""

SAMPLES = 5
"""How many late items are kept for each node."""

FEW = 0.003
"""A smaller share of late items is a few outliers. The advised lag itself leaves a share of 0.001."""


@dataclass(frozen=True)
class LateItem:
    """A late item as text, as far as the graph's privacy setting `redact` allows."""

    item: str
    time: float
    """Its event time."""
    at: float
    """When it arrived, in seconds of wall time."""


@dataclass(frozen=True)
class LateFigures:
    """How late the items of a node came, since the run began or resumed, or since their shard moved."""

    items: int = 0
    """All items that came to the node."""
    late: int = 0
    """Those of them that were too late for all of their results."""
    measured: int = 0
    """How many items were examined for the histogram, late or not. It may differ from `items`, because an item for
    another shard is examined by the shard that sends it, and because items that came under other lags may say nothing
    about the present ones."""
    counts: tuple[tuple[float, int], ...] = ()
    """The histogram, ascending: pairs of a bound from `STEPS`, and how many items needed up to that much more lag.

    The bound 0 has the items that the present lags would have kept. An earlier, smaller lag has made them late.
    """
    beyond: int = 0
    """Items that were later than the last step, ten years."""
    lags: dict[str, float] = field(default_factory=dict)
    """The lag of each source before the node."""
    step: float = 0.0
    """The seconds from the end of one window to that of the next. It has nothing to do with `STEPS`."""
    is_mixed: bool = False
    """Whether streams meet at the node or before it, so that it depends on timing which items are late."""
    samples: tuple[LateItem, ...] = ()
    """Newest first."""
    steps_of: dict[str, tuple[float, ...]] = field(default_factory=dict)
    """For each source that may have sent late items: the bounds in `counts` under which its items fall, ascending.

    If this is empty, any source may have sent any of them.
    """
    partly_late: int = 0
    """Items that were used, but came too late for some results. They are in `counts`, and not in `late`."""
    lag_changed_at: float | None = None
    """When one of `lags` was last tuned during the run, in seconds of wall time; None if none was."""
    watermark_stands: bool = False
    """Whether the watermark is still the one that a smaller lag has promised, which still makes items late."""

    @property
    def missed(self) -> int:
        """How many items came too late for some or all of their results."""
        return self.late + self.partly_late

    @property
    def still_missed(self) -> int:
        """How many of the `measured` items are too late under the present lags."""
        return self.beyond + sum(count for bound, count in self.counts if bound)

    @property
    def is_cured(self) -> bool:
        """Whether items came late mostly under an earlier lag, and the present ones keep all but a few outliers."""
        if self.lag_changed_at is None:
            return False
        return self.still_missed < min(FEW * self.measured, self.missed / 2)


def merged_figures(parts: Iterable[LateFigures | None]) -> LateFigures | None:
    """Return the figures of several shards as one; None if there are none."""
    shards = [each for each in parts if each is not None]
    if not shards:
        return None
    lag_changed_at = max((each.lag_changed_at for each in shards if each.lag_changed_at is not None), default=None)
    # Shards take a new lag at different moments, and one that has ended takes none. The latest change counts.
    lags: dict[str, float] = {}
    for each in sorted(shards, key=lambda each: (each.lag_changed_at is not None, each.lag_changed_at)):
        lags |= each.lags
    shards = [under_lags(each, lags) for each in shards]
    counts = totals(bucket for each in shards for bucket in each.counts)
    bounds_by_source: dict[str, set[float]] = {}
    for each in shards:
        for source, bounds in steps_by_source(each).items():
            bounds_by_source.setdefault(source, set()).update(bounds)
    samples = sorted((sample for each in shards for sample in each.samples), key=lambda sample: -sample.at)
    return LateFigures(
        items=sum(each.items for each in shards),
        late=sum(each.late for each in shards),
        partly_late=sum(each.partly_late for each in shards),
        measured=sum(each.measured for each in shards),
        counts=tuple(sorted(counts.items())),
        beyond=sum(each.beyond for each in shards),
        lags=lags,
        step=shards[0].step,
        is_mixed=any(each.is_mixed for each in shards),
        samples=tuple(samples[:SAMPLES]),
        steps_of={source: tuple(sorted(each)) for source, each in bounds_by_source.items()},
        lag_changed_at=lag_changed_at,
        watermark_stands=any(each.watermark_stands for each in shards),
    )


def without_spared_items(figures: LateFigures) -> LateFigures:
    """Return the figures of all shards with only as many items in the histogram as have really come too late.

    A sending shard counts each item that is behind its own watermark. The receiver still takes it if another sender
    is slower. The least late items are left out, so each bound that remains says what its lag keeps at any speed.
    """
    room = figures.missed - figures.beyond
    counts: list[tuple[float, int]] = []
    for bound, count in reversed(figures.counts):
        if room > 0:
            counts.insert(0, (bound, min(count, room)))
        room -= count
    return replace(figures, counts=tuple(counts), beyond=min(figures.beyond, figures.missed))


def under_lags(figures: LateFigures, lags: dict[str, float]) -> LateFigures:
    """Return the figures with the histogram that the same items would have given under `lags`.

    It is empty if that cannot be known: a smaller lag loses items that were in time, and were not measured.
    """
    raised_by = {source: lags[source] - lag for source, lag in figures.lags.items() if lags[source] != lag}
    if not raised_by:
        return figures
    unknown = replace(figures, lags=lags, measured=0, counts=(), beyond=0, steps_of={})
    if min(raised_by.values()) < 0:
        return unknown
    bounds_of = steps_by_source(figures)
    counts = Counter[float]()
    is_loss_sure = bool(figures.beyond)
    for bound, count in figures.counts:
        senders = [source for source, bounds in bounds_of.items() if bound in bounds]
        least_raise = min((raised_by.get(source, 0.0) for source in senders), default=0.0)
        counts[_bound_after(bound, least_raise)] += count
        is_loss_sure |= bound > 0 and least_raise <= STEPS[STEPS.index(bound) - 1]
    if any(counts) and not is_loss_sure:  # the new lag lies within the last bucket, and may well keep all of it
        return unknown
    steps_of = {
        source: tuple(sorted({_bound_after(bound, raised_by.get(source, 0.0)) for bound in bounds}))
        for source, bounds in figures.steps_of.items()
    }
    return replace(figures, lags=lags, counts=tuple(sorted(counts.items())), steps_of=steps_of)


def _bound_after(bound: float, raised_by: float) -> float:
    """Return under which bound the items of a bucket fall once their source has so many seconds more lag."""
    return STEPS[bisect_left(STEPS, round(bound - raised_by, 9))]  # without the noise of subtracting floats


def steps_by_source(figures: LateFigures) -> dict[str, tuple[float, ...]]:
    """Return `figures.steps_of`. If that is empty, return all bounds of the histogram for every source."""
    if figures.steps_of or not figures.counts:
        return figures.steps_of
    return dict.fromkeys(figures.lags, tuple(bound for bound, _ in figures.counts))
