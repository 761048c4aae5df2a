"""Split: one timeline of a source, such as a file or a partition, with the items that were read and not sent yet.

A reader calls `put` with each chunk of items. `Splits` merges the buffers of all splits, and `drop_sent` then removes
what was sent. For a checkpoint, `unsent` tells the reader where it would have to continue.

The merge sorts by *key*. An item's key is the newest event time of its split up to that item:

    event times   3  5  4  8
    keys          3  5  5  8

So the items of a split keep their order, and merging makes no item late that would be on time with its split alone.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Mapping, Sequence
from gc import get_referents
from itertools import accumulate
from math import inf
from sys import getsizeof
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connector_base.splits.mixed_items import MixedItems

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

T = TypeVar("T")

Steps = Generator[float, None, T]
"""Work in short steps, between which the event loop can run. Each yields how many seconds to wait; mostly 0."""

Timing = Callable[[list[Any]], tuple[list[Any], Mapping[int, BaseException]]]
"""A function that returns the event time of each item, and by index the errors of those whose time is None."""

_BUFFER_BYTES = 72 * 2**20
"""How much memory all splits of a source may fill together, if each reads one chunk."""
_MIN_CHUNK_ITEMS = 8


class UndecodedInput:
    """Stands in a list of items for input that could not be decoded. It leaves the source by the port `error`."""

    __slots__ = ("error", "raw")

    def __init__(self, raw: Any, error: Exception) -> None:
        self.raw = raw
        self.error = error


class Split:
    """The buffer and the progress of one split.

    `timing` is None if the splits are not merged by event time; then there are no keys. `columns` is None unless the
    reader may deliver a `Columns`, which is a batch that is stored column by column.
    """

    def __init__(self, name: str, rank: int, timing: Timing | None, columns: ColumnWork | None = None) -> None:
        self.name = name
        self.rank = rank
        """Of two items with the same key, that of the split with the lower rank is sent first."""
        self._timing = timing
        self._columns = columns

        # The reader sets these.
        self.steps: Steps[None] | None = None
        """A generator that reads on and calls `put`. `Splits` runs it. It ends when the split has no more for now."""
        self.put_aside: Callable[[], None] | None = None
        """Called once the first event time is known. The reader may free memory until its turn, and call `forget`."""
        self.has_ended = False
        """Whether nothing more will be put in."""
        self.is_continuation = False
        """Whether this split continues another one, as the next file of a rotated log does."""
        self.idle_at = inf
        """From this clock time on, the split does not hold back the source's event time while it is empty."""
        self.quiet_since = inf
        """When the wait for `idle_at` began, by the same clock; infinity while items wait to be read."""
        self.backlog: int | None = None
        """How many items wait on the server; None if that is not known."""
        self.caught_up_at: float | None = None
        """Everything that the server had received by this wall time was read; None if that is not known."""

        # How much the reader should read at a time.
        self.portion = 1.0
        """This split's share of the memory: 1 / the number of splits that are read in turns; 0 if one item will do."""
        self.item_bytes = 500
        """About how much memory one item takes. This is a guess until an item is measured."""

        # What was sent.
        self.sent = 0
        """How many items were sent."""
        self.first: float | None = None
        """The split's first event time; None until it is read."""
        self.newest = -inf
        """The key of the last item that was sent."""

        # The buffer. `items`, `keys` and `times` are parallel lists.
        self.items: list[Any] | MixedItems = []
        """A MixedItems acts as a list, and can hold a `Columns` without making rows of it."""
        self.keys: list[float] = []
        self.times: list[float] | None = None
        """The event times; None while they are the same as the keys."""
        self.is_clean = True
        """Whether no entry of `items` is an `UndecodedInput`, or lacks an event time that the source needs."""
        self._chunks: deque[tuple[Any, int, tuple[float, float] | None]] = deque()
        """(start, number of items, written_at) for each `put` that still has items in the buffer."""
        self._sent_of_oldest_chunk = 0
        self._key_before_forget = -inf
        """The key of the next item when `forget` last emptied the buffer."""

    @property
    def key(self) -> float:
        """The key of the next item if it is known, or else a lower bound for it."""
        next_keys = self.keys[:1]  # a slice, because another thread may ask while the list is emptied
        return next_keys[0] if next_keys else max(self.newest, self._key_before_forget)

    @property
    def room(self) -> int:
        """How many items the next step should read, so that those of all splits fit in memory."""
        return max(_MIN_CHUNK_ITEMS, int(self.portion * _BUFFER_BYTES / self.item_bytes))

    def seconds_behind(self, wall_time: float, also_sent: int = 0) -> float | None:
        """Return how long ago the oldest unsent item reached the server; None if unknown. Any thread may call this.

        The first `also_sent` items of the buffer count as sent.
        """
        index = self._sent_of_oldest_chunk + also_sent
        for _, size, written_at in list(self._chunks):
            if index < size:
                if written_at is None:
                    return None
                first, last = written_at
                after_first = (last - first) * index / max(1, size - 1)  # as if they had come evenly
                return max(0.0, wall_time - first - after_first)
            index -= size
        if self.backlog == 0:
            return 0.0
        if self.backlog is None or self.caught_up_at is None:
            return None
        return max(0.0, wall_time - self.caught_up_at)

    def put(
        self,
        items: Sequence[Any],
        start: Any,
        *,
        has_refused: bool = False,
        written_at: tuple[float, float] | None = None,
    ) -> None:
        """Add the next items, as a list or a Columns.

        `start` is the reader's position before them, in any form. `has_refused` says whether some are a
        `UndecodedInput`. `written_at` has the wall times at which the first and the last of them reached the server.
        """
        if not items:
            return
        if not self.items:  # an empty buffer begins anew as a plain list
            self.items = []
            self.times = None
            self.is_clean = True
        if has_refused:
            self.is_clean = False
        stays_columns = not isinstance(items, list) and self._prepare_for_columns(items)
        if not stays_columns:
            items = items if isinstance(items, list) else list(items)
            if self._timing is not None:
                if self.first is None or not self.keys:  # measure one item whenever the buffer begins to fill
                    self.item_bytes = _estimate_bytes(items[-1])
                self._add_keys_of_rows(self._timing, items, has_refused=has_refused)
        self._chunks.append((start, len(items), written_at))
        self.items.extend(items)

    def _prepare_for_columns(self, columns: Sequence[Any]) -> bool:
        """Add the keys of a Columns, and let `items` hold it. Return False if it must become a list of rows."""
        if self._columns is None:
            return False
        if self._timing is not None:
            previous_key = self.keys[-1] if self.keys else self.newest
            keys_and_times = self._columns.keys_and_times(columns, previous_key)
            if keys_and_times is None:  # the event times cannot be found on columns
                return False
            if self.first is None:
                self.item_bytes = _estimate_bytes(columns[-1])
            self._add_keys(*keys_and_times)
        if isinstance(self.items, list):
            self.items = MixedItems(self.items)
        return True

    def _add_keys_of_rows(self, timing: Timing, items: list[Any], *, has_refused: bool) -> None:
        """Find the event times of these items, and extend `keys` and `times`."""
        if has_refused:
            times_of_valid, errors = timing([item for item in items if type(item) is not UndecodedInput])
            remaining = iter(times_of_valid)
            times: list[Any] = [None if type(item) is UndecodedInput else next(remaining) for item in items]
        else:
            times, errors = timing(items)
        if errors or has_refused:
            # An item without a time keeps its place. The engine rejects it later, unless a subclass's `poll` mends it.
            times = [-inf if time is None else time for time in times]
            self.is_clean = False
        previous_key = self.keys[-1] if self.keys else self.newest
        if previous_key == times[0] == -inf:  # a split begins without a time: use its first time as the key
            previous_key = next((time for time in times if time > -inf), -inf)
        if times[0] < previous_key or sorted(times) != times:
            keys = list(accumulate(times, max, initial=previous_key))[1:]  # the running maximum
        else:
            keys = times
        self._add_keys(keys, times)

    def _add_keys(self, keys: list[float], times: list[float]) -> None:
        """Extend `keys` and `times`. Pass the same list twice if they are equal."""
        if keys is not times and self.times is None:
            self.times = self.keys[:]
        if self.first is None and keys[-1] > -inf:
            self.first = next(key for key in keys if key > -inf)
        self.keys += keys
        if self.times is not None:
            self.times += times

    def drop_sent(self, count: int) -> None:
        """Remove the first `count` items from the buffer, because they were sent."""
        if count and self.keys:
            self.newest = self.keys[count - 1]
            del self.keys[:count]
            if self.times is not None:
                del self.times[:count]
        del self.items[:count]
        self.sent += count
        self._sent_of_oldest_chunk += count
        while self._chunks:
            _, size, _ = self._chunks[0]
            if self._sent_of_oldest_chunk < size:
                break
            self._chunks.popleft()
            self._sent_of_oldest_chunk -= size

    def unsent(self) -> tuple[Any, int] | None:
        """Return the `start` of the oldest chunk in the buffer, and how many of its items were sent; None if empty."""
        if not self._chunks:
            return None
        start, _, _ = self._chunks[0]
        return start, self._sent_of_oldest_chunk

    def forget(self) -> None:
        """Empty the buffer to free memory. The reader will put the same items in again."""
        self._key_before_forget = self.key
        self._sent_of_oldest_chunk = 0
        self.items = []
        self.keys = []
        self._chunks.clear()

    def stop(self) -> None:
        """Close the generator `steps`."""
        steps, self.steps = self.steps, None
        if steps is not None:
            steps.close()

    def marks(self) -> list[Any]:
        """Return this split's progress for a checkpoint: [sent], or with event times [sent, first, newest]."""
        if self.newest == -inf or self.first is None:
            return [self.sent]
        return [self.sent, float(self.first), float(self.newest)]

    def restore(self, marks: Sequence[Any]) -> None:
        """Continue from a result of `marks`."""
        self.sent, *event_times = marks
        if event_times:
            self.first, self.newest = event_times


def _estimate_bytes(item: Any) -> int:
    """Return about how much memory an item takes, with the objects in it down to two levels below."""
    size = 48  # its event time, and its entries in the buffer's lists
    level = [item]
    for _ in range(3):
        size += sum(map(getsizeof, level))
        level = [each for each in get_referents(*level[:1000]) if not isinstance(each, type)]
    return size
