"""The part of a run's Status about late items: a histogram of how late they came, and a few examples.

An item is late if it arrives after its time window has closed. The `lag=` of a source says how many seconds windows
wait. For each late item, a window or join counts how much more lag would have kept it, rounded up to one of `STEPS`.
`run.lateness()` advises a lag from these counts. If the graph runs as several parallel copies (shards), each has its
own figures, and `merged_figures` adds them up.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

_MINUTE = 60
_HOUR = 3600
_DAY = 86_400
_YEAR = 365 * _DAY
_TO_TEN = (1, 1.5, 2, 3, 4, 5, 6, 8)  # round numbers below ten
_TO_SIXTY = (*_TO_TEN, 10, 12, 15, 20, 25, 30, 40, 50)

STEPS: tuple[float, ...] = (
    0.0,
    *(n / divisor for divisor in (1000, 100, 10) for n in _TO_TEN),  # 1 ms to 0.8 s
    *(float(n * unit) for unit in (1, _MINUTE) for n in _TO_SIXTY),
    *(float(n * _HOUR) for n in (*_TO_TEN, 10, 12, 15, 20)),
    *(float(n * _DAY) for n in (*_TO_TEN, 10, 14, 21, 30, 45, 60, 90, 120, 180, 270)),
    *(float(n * _YEAR) for n in (*_TO_TEN, 10)),
)
"""The bounds of the histogram, in seconds: round numbers, each at most one and a half times the one before."""

SAMPLES = 5
"""How many late items are kept for each node."""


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
    another shard is examined by the shard that sends it."""
    counts: tuple[tuple[float, int], ...] = ()
    """The histogram, ascending: pairs of a bound from `STEPS`, and how many items needed up to that much more lag."""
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

    @property
    def missed(self) -> int:
        """How many items came too late for some or all of their results."""
        return self.late + self.partly_late


def merged_figures(parts: Iterable[LateFigures | None]) -> LateFigures | None:
    """Return the figures of several shards as one; None if there are none."""
    shards = [each for each in parts if each is not None]
    if not shards:
        return None
    counts = Counter[float]()
    bounds_by_source: dict[str, set[float]] = {}
    for each in shards:
        counts.update(dict(each.counts))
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
        lags={source: lag for each in shards for source, lag in each.lags.items()},
        step=shards[0].step,
        is_mixed=any(each.is_mixed for each in shards),
        samples=tuple(samples[:SAMPLES]),
        steps_of={source: tuple(sorted(each)) for source, each in bounds_by_source.items()},
    )


def steps_by_source(figures: LateFigures) -> dict[str, tuple[float, ...]]:
    """Return `figures.steps_of`. If that is empty, return all bounds of the histogram for every source."""
    if figures.steps_of or not figures.counts:
        return figures.steps_of
    return dict.fromkeys(figures.lags, tuple(bound for bound, _ in figures.counts))
