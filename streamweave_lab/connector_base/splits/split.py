"""Split: one timeline of a source, with the items that were read from it and not sent."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Mapping, Sequence
from gc import get_referents
from itertools import accumulate
from math import inf
from sys import getsizeof
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connector_base.splits.mixed_items import Pieces

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

T = TypeVar("T")

Steps = Generator[float, None, T]
"""Work in short steps, between which the event loop can run. Each yields how many seconds to wait; mostly 0."""

Timing = Callable[[list[Any]], tuple[list[Any], Mapping[int, BaseException]]]
"""Returns the event time of each item, and the errors of those whose time is None."""

_IN_TURNS_BYTES, _FEWEST = 72 * 2**20, 8
"""How much memory one step of each split may fill, and how many items it may always read."""


class Refused:
    """Stands in a list of items for input that could not become one. It leaves by the port `error`."""

    __slots__ = ("error", "raw")

    def __init__(self, raw: Any, error: Exception) -> None:
        self.raw, self.error = raw, error


class Split:
    """A reader puts items in, and `Splits` takes them out.

    The key of an item is the newest event time of its split up to that item. Items are sent in the order of their keys,
    so an item is behind the source's watermark exactly if it would be with its split alone.
    """

    def __init__(self, name: str, rank: int, timing: Timing | None, columns: ColumnWork | None = None) -> None:
        self.name = name
        self.rank = rank
        """Of two items with the same key, that of the lower rank is sent first."""
        self.steps: Steps[None] | None = None
        """Reads on and calls `put`. It ends when the split has no more for now. The other splits wait for it."""
        self.portion = 1.0
        """Its share of the memory for items: 1 / the splits that are read in turns; 0 if one item is enough."""
        self.put_aside: Callable[[], None] | None = None
        """Called when the first event time is known and lies ahead. It may free memory, and then calls `forget`."""
        self.has_ended = False
        self.is_sequel = False
        """Whether it continues a certain split, so that its beginning says nothing about the others."""
        self.idle_at = inf
        """From when on it does not hold event time back while it has nothing."""
        self.backlog: int | None = None
        self.caught_up_at: float | None = None
        """The wall time up to which all that its system had was read."""
        self.sent = 0
        self.item_bytes = 500
        self.first: float | None = None
        self.newest = -inf
        """The key of the last item that was sent."""
        self.items: list[Any] | Pieces = []
        self.keys: list[float] = []
        self.times: list[float] | None = None
        """None while they are the same as the keys."""
        self.is_clean = True
        """Whether all `items` are items, and have event times if the source needs them."""
        self._timing, self._columns = timing, columns
        self._chunks: deque[tuple[Any, int, tuple[float, float] | None]] = deque()
        self._sent_of_first = 0
        self._forgotten = -inf

    @property
    def key(self) -> float:
        """No item to come has a lower key."""
        first = self.keys[:1]  # a slice, because the Status asks from another thread
        return first[0] if first else max(self.newest, self._forgotten)

    @property
    def room(self) -> int:
        """How many items the next step should read, so that those of all splits fit in memory."""
        return max(_FEWEST, int(self.portion * _IN_TURNS_BYTES / self.item_bytes))

    def behind(self, now: float, taken: int = 0) -> float | None:
        """Return for how many seconds the oldest item that is not sent has waited; None if unknown. From any thread.

        `now` is wall time, and `taken` more of its items count as sent.
        """
        place = self._sent_of_first + taken
        for _, count, written_at in tuple(self._chunks):
            if place < count:
                if written_at is None:
                    return None
                first, last = written_at
                return max(0.0, now - first - (last - first) * place / max(1, count - 1))
            place -= count
        if self.backlog == 0:
            return 0.0
        return None if self.backlog is None or self.caught_up_at is None else max(0.0, now - self.caught_up_at)

    def put(
        self,
        items: Sequence[Any],
        start: Any,
        *,
        has_refused: bool = False,
        written_at: tuple[float, float] | None = None,
    ) -> None:
        """Add the next items, as a list or a Columns. `start` is the reader's position before them.

        If splits are merged by time, columns whose event times only rows can tell become rows at once.
        """
        if not items:
            return
        if not self.items:
            self.items, self.times, self.is_clean = [], None, True
        self.is_clean &= not has_refused
        if isinstance(items, list) or not self._admit_columns(items):
            items = items if isinstance(items, list) else list(items)
            if self._timing is not None:
                self.item_bytes = _bytes_of(items[-1]) if self.first is None or not self.keys else self.item_bytes
                self._add_times(self._timing, items, has_refused=has_refused)
        self._chunks.append((start, len(items), written_at))
        self.items.extend(items)

    def _admit_columns(self, columns: Sequence[Any]) -> bool:
        """Prepare `items` for columns, and add their keys. Return False if they must become rows."""
        if self._columns is None:
            return False
        if self._timing is not None:
            if (found := self._columns.keys_and_times(columns, self.keys[-1] if self.keys else self.newest)) is None:
                return False
            self.item_bytes = _bytes_of(columns[-1]) if self.first is None else self.item_bytes
            self._add_keys(*found)
        if isinstance(self.items, list):
            self.items = Pieces(self.items)
        return True

    def _add_times(self, timing: Timing, items: list[Any], *, has_refused: bool) -> None:
        times, errors = timing([item for item in items if type(item) is not Refused] if has_refused else items)
        if has_refused:
            found = iter(times)
            times = [None if type(item) is Refused else next(found) for item in items]
        if errors or has_refused:  # the engine rejects an item without a time, unless a subclass's `poll` mends it
            times, self.is_clean = [-inf if time is None else time for time in times], False
        before, keys = self.keys[-1] if self.keys else self.newest, times
        if before == times[0] == -inf:  # items without a time wait for the first that has one
            before = next((time for time in times if time > -inf), -inf)
        if times[0] < before or sorted(times) != times:
            keys = list(accumulate(times, max, initial=before))[1:]
        self._add_keys(keys, times)

    def _add_keys(self, keys: list[float], times: list[float]) -> None:
        if keys is not times:
            self.times = self.keys[:] if self.times is None else self.times
        if self.first is None and keys[-1] > -inf:
            self.first = next(key for key in keys if key > -inf)
        self.keys += keys
        if self.times is not None:
            self.times += times

    def drop_sent(self, count: int) -> None:
        """Note that the first `count` items were sent."""
        if count and self.keys:
            self.newest = self.keys[count - 1]
            del self.keys[:count]
            if self.times is not None:
                del self.times[:count]
        del self.items[:count]
        self.sent += count
        self._sent_of_first += count
        while self._chunks and self._sent_of_first >= self._chunks[0][1]:
            self._sent_of_first -= self._chunks.popleft()[1]

    def unsent(self) -> tuple[Any, int] | None:
        """Return a `start` and how many items were sent since; None if all that was put in was sent."""
        return (self._chunks[0][0], self._sent_of_first) if self._chunks else None

    def forget(self) -> None:
        """Drop the items that were not sent, because the reader will put them in again."""
        self._forgotten, self._sent_of_first = self.key, 0
        self.items, self.keys = [], []
        self._chunks.clear()

    def stop(self) -> None:
        """End `steps`."""
        steps, self.steps = self.steps, None
        if steps is not None:
            steps.close()

    def marks(self) -> list[Any]:
        """Return what a checkpoint keeps beside the reader's position."""
        if self.newest == -inf or self.first is None:
            return [self.sent]
        return [self.sent, float(self.first), float(self.newest)]

    def restore(self, marks: Sequence[Any]) -> None:
        """Continue from `marks`."""
        self.sent = marks[0]
        if marks[1:]:
            self.first, self.newest = marks[1:]


def _bytes_of(item: Any) -> int:
    """Return about how much memory an item takes, with its event time."""
    size, level = 48, [item]
    for _ in range(3):
        size += sum(map(getsizeof, level))
        level = [each for each in get_referents(*level[:1000]) if not isinstance(each, type)]
    return size
