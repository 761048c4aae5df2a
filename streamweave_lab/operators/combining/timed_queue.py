"""TimedQueue: the queue in which the items of one input of a Zip node wait for their partners from the other.

Zip must know the earliest event time of all waiting items, and these are not sorted by time. Searching them after each
batch would be slow. So the queue stores whole batches ("parts"), each with its minimum, and keeps a second, monotonic
queue of the parts that can still become the earliest. That is the usual algorithm for a sliding minimum.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sequence
from itertools import accumulate
from typing import Any

from streamweave_lab.graph.batch import Batch


class TimedQueue:
    """A first-in, first-out queue of items with event times (seconds, or None), which knows the earliest of them."""

    def __init__(self, rows: Sequence[tuple[Any, float | None]] = ()) -> None:
        self._parts: deque[_QueuedBatch] = deque()
        self._candidates: deque[_QueuedBatch] = deque()
        """The parts after which no part has an earlier time. Their `min_time` ascends."""
        self._length = 0
        items = [item for item, _ in rows]
        times = [time for _, time in rows]
        self.add(Batch(items, times))  # type: ignore[arg-type]  # None may be among the times

    def __len__(self) -> int:
        return self._length

    def add(self, batch: Batch) -> None:
        """Append a batch."""
        if not batch.items:
            return
        part = _QueuedBatch(batch)
        candidates = self._candidates
        self._parts.append(part)
        self._length += len(batch)
        while candidates and candidates[-1].min_time > part.min_time:
            candidates.pop()
        candidates.append(part)

    def take(self, n: int) -> Batch:
        """Remove and return the first `n` items. They have no times if one of their batches has none."""
        self._length -= n
        items: list[Any] = []
        times: list[float] | None = []
        while n:
            part = self._parts[0]
            batch, start = part.batch, part.taken
            end = min(start + n, len(batch))
            part.taken = end
            n -= end - start
            items += batch.items[start:end]
            if batch.times is None or times is None:
                times = None
            else:
                times += batch.times[start:end]
            if end == len(batch):
                self._parts.popleft()
                if self._candidates[0] is part:
                    self._candidates.popleft()
        return Batch(items, times)

    def rows(self) -> list[tuple[Any, float | None]]:
        """Return all items with their times."""
        rows: list[tuple[Any, float | None]] = []
        for part in self._parts:
            batch = part.batch
            times = [None] * len(batch) if batch.times is None else batch.times
            rows += list(zip(batch.items, times, strict=True))[part.taken :]
        return rows

    @property
    def earliest(self) -> float:
        """The earliest time in the queue; infinity if there is none."""
        if not self._candidates:
            return math.inf
        earliest = self._candidates[0].earliest()
        if len(self._candidates) > 1:  # the first candidate may have lost its earliest items
            return min(earliest, self._candidates[1].min_time)
        return earliest


class _QueuedBatch:
    """A batch in a TimedQueue, of which the first items may have been taken."""

    __slots__ = ("batch", "min_time", "suffix_minima", "taken")

    def __init__(self, batch: Batch) -> None:
        self.batch = batch
        self.taken = 0
        """How many items at its start have left the queue."""
        self.min_time = _min_time(batch.times)
        """The earliest time of the whole batch."""
        self.suffix_minima: list[float] | None = None
        """The earliest time of the last item, the last two items, and so on; made when it is first needed."""

    def earliest(self) -> float:
        """Return the earliest time of the items that are left."""
        if not self.taken or self.batch.times is None:
            return self.min_time
        if self.suffix_minima is None:
            times = [math.inf if time is None else time for time in self.batch.times]
            self.suffix_minima = list(accumulate(reversed(times), min))
        return self.suffix_minima[len(self.suffix_minima) - self.taken - 1]


def _min_time(times: Any) -> float:
    """Return the earliest time of a batch; infinity if it has none.

    `times` is None, or a list that may contain None.
    """
    try:
        min_time: float | None = min(times or (math.inf,))
    except TypeError:  # a time is None
        min_time = min(time for time in (*times, math.inf) if time is not None)
    return math.inf if min_time is None else min_time
