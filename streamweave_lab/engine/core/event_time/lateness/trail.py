"""Trail: the event times that a source has sent lately, kept to find the exact watermark before a late item.

The watermark is the newest event time so far, minus the source's `lag`. It moves with each item, but is sent only
between batches. A node that finds an item late, and wants to know by how much, therefore replays the source's batch
with the functions here. The source adds each batch, and batches are forgotten when their watermarks have reached all
nodes that measure.

A trail has the watermarks of the present lag, and begins anew when that is tuned. If a smaller lag has promised more,
the watermark that nodes really get *stands* there, and the trail's are earlier for a while.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice, takewhile
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel

_MOST_ITEMS = 500_000
"""A trail keeps the times of about so many items at most."""
_MOST_SEARCHED = 20_000
"""`between` gives up beyond so many items."""
_FEW = 1000
"""So many entries of `_behind` are kept without pruning."""
_MOST_WHILE_STANDING = 100_000
"""While the watermark stands, pruning keeps so many entries of `_behind`, the newest."""


class SentBatch(NamedTuple):
    """A batch as its source sent it."""

    times: Sequence[float]
    first: int
    """How many items the source had sent before."""
    before: float
    """The watermark before the batch."""
    after: float
    """The watermark after it."""


_AFTER = attrgetter("after")


class Trail:
    """The batches of one source whose watermarks have not reached all `readers`."""

    def __init__(self, lag: float) -> None:
        self.lag = lag
        self.stands_at = -inf
        """The watermark that was promised before this trail began, if its own first one was earlier."""
        self.readers: list[Channel] = []
        """The inputs of the nodes that measure this source's items."""
        self.keeps_all = False
        """Whether the source must add every batch, because items may overtake watermarks on their way.

        Otherwise it adds only those that move the watermark.
        """
        self.forgotten = -inf
        """The watermark after the last batch that was dropped for lack of room."""
        self._batches: deque[SentBatch] = deque()
        self._behind: dict[float, float] = {}
        """The cached result of `items_behind`: by an item's time, the watermark that it was behind."""
        self._most_behind = _FEW
        """The size at which `_behind` is pruned next."""
        self._checked = -1
        """The `first` of the last batch that `items_behind` has checked."""

    def begin(self, watermark: float, promised: float) -> None:
        """Begin anew at the `watermark` of the present lag. `promised` is the last one that the source has sent."""
        self._batches.clear()
        self._behind = {}
        self.forgotten = -inf
        self.stands_at = promised if promised > watermark else -inf

    def add(self, times: Sequence[float], first: int, before: float, after: float) -> None:
        """Note a batch with the fields of `SentBatch`, and forget those whose watermarks all readers have passed."""
        if self.lag == inf:  # no greater lag could be advised
            return
        batch = SentBatch(times, first, before, after)
        if -inf < before <= self.stands_at:  # no reader can tell by its watermark whether it has passed this batch
            self._check(batch)
            if len(self._behind) > 2 * _MOST_WHILE_STANDING:
                self._behind = dict(list(self._behind.items())[-_MOST_WHILE_STANDING:])
        batches = self._batches
        if batches:
            arrived = min([channel.watermark for channel in self.readers])
            while batches and batches[0].after < arrived:
                batches.popleft()
            while batches and first - batches[0].first > _MOST_ITEMS:
                self.forgotten = batches.popleft().after
        batches.append(batch)

    def items_behind(self, arrived: float) -> dict[float, float]:
        """Return the times of items that were sent behind the source's watermark, each with that watermark.

        `arrived` is the watermark that the asking node has received; entries with an earlier one may be missing. This
        method needs `keeps_all`, or a watermark that stands. It is called only when items are late, and looks at each
        batch once.
        """
        new = list(takewhile(lambda batch: batch.first > self._checked, reversed(self._batches)))
        for batch in reversed(new):
            self._check(batch)
        if len(self._behind) > self._most_behind and arrived > self.stands_at:
            self._behind = {time: watermark for time, watermark in self._behind.items() if watermark >= arrived}
            self._most_behind = _FEW + 2 * len(self._behind)
        return self._behind

    def _check(self, batch: SentBatch) -> None:
        self._behind.update(_find_behind(batch, self.lag))
        self._checked = batch.first

    def batch_that_moved(self, watermark: float) -> SentBatch | None:
        """Return the batch within which the watermark passed this time; None if there is none.

        A batch of one item may be missing, because the source adds those only with `keeps_all`.
        """
        index = bisect_right(self._batches, watermark, key=_AFTER)
        batch = self._batches[index] if index < len(self._batches) else None
        return batch if batch is not None and batch.before <= watermark else None

    def between(self, low: float, high: float) -> list[SentBatch]:
        """Return the batches during which the watermark was from `low` to before `high`; none if they are too many."""
        result: list[SentBatch] = []
        for batch in islice(self._batches, bisect_left(self._batches, low, key=_AFTER), None):
            if batch.before >= high:
                break
            if result and batch.first - result[0].first > _MOST_SEARCHED:
                return []
            result.append(batch)
        return result


def _find_behind(batch: SentBatch, lag: float) -> Iterator[tuple[float, float]]:
    """Yield the time of each item that was behind the watermark, with that watermark."""
    if type(batch.times) is not list:
        from streamweave_lab.engine.core.event_time.lateness.on_columns import rows_behind  # it imports NumPy

        yield from rows_behind(batch, lag)
        return
    watermark = batch.before
    for time in batch.times:
        if time < watermark:
            yield time, watermark
        elif time - lag > watermark:
            watermark = min(time - lag, batch.after)


def watermarks_by_time(batch: SentBatch, lag: float, latest: float) -> dict[float, float]:
    """Return the watermark before each item whose time is at most `latest`, the newest time among the late items.

    The keys are the items' times. Of several items with the same time, the last one counts.
    """
    result: dict[float, float] = {}
    newest, watermark = -inf, batch.before
    for time in batch.times:
        if time <= latest:
            result[time] = watermark
        elif time > newest:
            newest = time
            watermark = max(watermark, min(time - lag, batch.after))
    return result


def watermarks_by_position(
    batch: SentBatch, lag: float, start: int, latest: float, count: int
) -> list[tuple[float, int]] | None:
    """Return the watermarks before the first `count` late items from index `start` on. Late means at most `latest`.

    Each watermark comes with the number of consecutive late items that it applies to. None means that the batch has too
    few such items. This is faster than `watermarks_by_time`, because it stops after the last late item.
    """
    result: list[tuple[float, int]] = []
    times = iter(batch.times)
    after = batch.after
    seen = 0  # late items since the watermark last moved
    # `newest` is the greatest time so far, so the watermark is `newest - lag`. This line consumes the first `start`
    # times of the iterator.
    newest = max(latest, batch.before + lag, max(islice(times, start), default=-inf))
    for time in times:
        if time <= latest:
            seen += 1
        elif time > newest:
            if seen >= count:
                break
            if seen:
                # `min`, without the cost of a call.
                result.append((newest - lag if newest - lag < after else after, seen))
                count, seen = count - seen, 0
            newest = time
    if seen < count:
        return None
    return [*result, (min(newest - lag, after), count)]
