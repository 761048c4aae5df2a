"""Durations: a histogram of seconds. Its buckets are fixed, so that those of several shards add up.

Each factor of ten has ten buckets. So a percentile from their middles is within 14 % of the true one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import pairwise
from math import sqrt

from streamweave_lab.helpers.grouping import totals

_STEPS = (1, 1.25, 1.6, 2, 2.5, 3.15, 4, 5, 6.3, 8)
BOUNDS = tuple(float(f"{step}e{power}") for power in range(-9, 7) for step in _STEPS)
"""Bucket n has the durations above bound n - 1, up to bound n. Statuses name buckets by n, so this must not change."""


@dataclass(frozen=True)
class Durations:
    """How long something took, in seconds. "Recent" is the last minute, or the last before the run ended.

    In a record and in `Status.shards`, it has only its percentiles.
    """

    counts: dict[int, int]
    """Since the start: how many durations are in each bucket of `BOUNDS`. Empty buckets are left out."""
    seconds: float
    """Their sum."""
    recent: dict[int, int]
    """The recent part of `counts`."""
    median: float | None
    """Of the recent durations; None if there are none."""
    p99: float | None
    """Likewise the 99th percentile."""


def durations_of(counts: dict[int, int], seconds: float, recent: dict[int, int]) -> Durations:
    """Return a histogram with its percentiles."""
    return Durations(counts, seconds, recent, percentile(recent, 0.5), percentile(recent, 0.99))


def added_durations(parts: Iterable[Durations]) -> Durations:
    """Return one histogram for several shards or sinks."""
    parts = list(parts)
    counts = totals(pair for each in parts for pair in each.counts.items())
    recent = totals(pair for each in parts for pair in each.recent.items())
    return durations_of(counts, sum(each.seconds for each in parts), recent)


def continued_durations(earlier: Durations | None, later: Durations | None) -> Durations | None:
    """Return the histogram of a shard that was taken over. Only the new worker's durations count as recent."""
    return added_durations([replace(earlier, recent={}), later]) if earlier and later else later


def percentile(counts: Mapping[int, int], share: float) -> float | None:
    """Return the seconds that this share of the durations did not exceed; None if there are none."""
    left = share * sum(counts.values())
    for bucket in sorted(counts):
        left -= counts[bucket]
        if left <= 0 < counts[bucket]:
            return _MIDDLES[bucket]
    return None


_MIDDLES = (0.0, *(float(f"{sqrt(low * high):.3g}") for low, high in pairwise(BOUNDS)), BOUNDS[-1])
