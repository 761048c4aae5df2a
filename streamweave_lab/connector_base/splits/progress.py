"""Keep the splits of a source close to each other in event time, also across shards.

A split is one timeline of a source, such as a file or a partition. In a cluster, each shard (a copy of the graph) reads
some of the splits. If one split ran far ahead of the others, open windows would fill the memory. Two things prevent it:

- `ShardProgress` is the report that each shard publishes for the others with its commits.
- `LeadLimit` tells `Splits` when the fast splits must wait for the slowest.

All event times are in seconds.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heappop, heappush
from math import inf
from typing import NamedTuple


class ShardProgress(NamedTuple):
    """How far one shard has come with its splits of a source. The defaults describe a shard without splits."""

    low: float = inf
    """The event time of the shard's slowest split; infinity if no split holds event time back."""
    high: float = -inf
    """The newest event time that the shard has sent."""
    latest_start: float = -inf
    """Each split starts at the event time of its first item. This is the latest of those times."""
    has_ended: bool = True
    """Whether all splits of the shard have ended."""


UNKNOWN = ShardProgress(low=-inf, has_ended=False)
"""Stands for a shard that has not reported yet. It may still send items of any event time."""


def together(reports: Iterable[ShardProgress]) -> ShardProgress:
    """Combine the reports of several shards, as if one shard had all their splits."""
    reports = [ShardProgress(), *reports]  # the defaults are the result if there is no report
    return ShardProgress(
        low=min(report.low for report in reports),
        high=max(report.high for report in reports),
        latest_start=max(report.latest_start for report in reports),
        has_ended=all(report.has_ended for report in reports),
    )


class LeadLimit:
    """Limits how far a source runs ahead of its slowest split.

    The source must wait only if it is far ahead in both ways: by `max_items` items, and by some seconds of event time.
    """

    def __init__(self, max_items: int) -> None:
        self.max_items = max_items
        self._batches_ahead: list[tuple[float, int]] = []
        """A heap of (newest event time, number of items), for the batches that were sent ahead of the slowest split."""
        self._items_ahead = 0
        """The number of items in those batches."""

    def count_batch(self, newest_time: float, item_count: int, slowest_time: float) -> None:
        """Count a batch that was just sent, if it is ahead of the slowest split. Counting stops at the limit."""
        if newest_time > slowest_time and self._items_ahead < self.max_items:
            heappush(self._batches_ahead, (newest_time, item_count))
            self._items_ahead += item_count

    def latest_allowed_time(self, slowest_time: float, max_seconds: float) -> float:
        """Return the event time up to which items may be sent now; infinity if there is no limit yet."""
        while self._batches_ahead and self._batches_ahead[0][0] <= slowest_time:  # the slowest split has caught up
            _, item_count = heappop(self._batches_ahead)
            self._items_ahead -= item_count
        if self._items_ahead < self.max_items or max_seconds == inf:
            return inf
        return slowest_time + max_seconds
