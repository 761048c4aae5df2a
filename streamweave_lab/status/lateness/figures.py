"""The part of a Status about late items: a histogram of how late they came, and a few of them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

_MINUTE, _HOUR, _DAY, _YEAR = 60, 3600, 86_400, 365 * 86_400
_TO_TEN = (1, 1.5, 2, 3, 4, 5, 6, 8)
_TO_SIXTY = (*_TO_TEN, 10, 12, 15, 20, 25, 30, 40, 50)

STEPS: tuple[float, ...] = (
    0.0,
    *(n / parts for parts in (1000, 100, 10) for n in _TO_TEN),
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
    """A late item, as far as the graph's `redact` allows."""

    item: str
    time: float
    """Its event time."""
    at: float
    """When it arrived, in seconds of wall time."""


@dataclass(frozen=True)
class LateFigures:
    """How late the items of a node came, since the run began or resumed, or since their shard moved."""

    items: int = 0
    late: int = 0
    measured: int = 0
    """How many items `counts` and `beyond` are a part of. Items for other shards are measured before they are sent."""
    counts: tuple[tuple[float, int], ...] = ()
    """Pairs of seconds and items, ascending: so much more lag would have kept these items, and the step before not."""
    beyond: int = 0
    """Items that were later than the last step, ten years."""
    lags: dict[str, float] = field(default_factory=dict)
    """The lag of each source before the node."""
    step: float = 0.0
    """The seconds from the end of one window to that of the next."""
    is_mixed: bool = False
    """Whether streams meet at the node or before it, so that timing has a part in which items are late."""
    samples: tuple[LateItem, ...] = ()
    """Newest first."""
    steps_of: dict[str, tuple[float, ...]] = field(default_factory=dict)
    """For each source that may have sent late items: the seconds in `counts` at which they are, ascending.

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
    found = [each for each in parts if each is not None]
    if not found:
        return None
    counts = Counter[float]()
    steps: dict[str, set[float]] = {}
    for each in found:
        counts.update(dict(each.counts))
        for source, own in steps_by_source(each).items():
            steps.setdefault(source, set()).update(own)
    samples = sorted((sample for each in found for sample in each.samples), key=lambda sample: -sample.at)
    return LateFigures(
        items=sum(each.items for each in found),
        late=sum(each.late for each in found),
        partly_late=sum(each.partly_late for each in found),
        measured=sum(each.measured for each in found),
        counts=tuple(sorted(counts.items())),
        beyond=sum(each.beyond for each in found),
        lags={source: lag for each in found for source, lag in each.lags.items()},
        step=found[0].step,
        is_mixed=any(each.is_mixed for each in found),
        samples=tuple(samples[:SAMPLES]),
        steps_of={source: tuple(sorted(each)) for source, each in steps.items()},
    )


def steps_by_source(figures: LateFigures) -> dict[str, tuple[float, ...]]:
    """Return `steps_of`, also where it is empty because every source may have sent any late item."""
    if figures.steps_of or not figures.counts:
        return figures.steps_of
    return dict.fromkeys(figures.lags, tuple(more for more, _ in figures.counts))
