"""JoinBuffer: the items that one side of an IntervalJoin keeps while a partner from the other side can still come.

The join gives each item a serial number. The buffer stores the item under that number, and keeps two indexes of `(event
time, number)`: a sorted list for each key, to find partners, and one heap, to forget the oldest items.

Checkpoints write only what has changed, so each number that is added or removed must be "touched" in its `KeyedTable`.

A `TimeBound` is a number of seconds. Its `allows(a, b)` says exactly whether `b` is at most that much later than `a`.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterator
from heapq import heappop, heappush
from typing import Any

from streamweave_lab.operators.deep_copies.restoring import used_up
from streamweave_lab.operators.exact_time import TimeBound
from streamweave_lab.operators.keyed.table import KeyedTable

_Row = tuple[float, Any, Any]
"""Event time in seconds, key, item."""


class JoinBuffer:
    """The items of one side of an IntervalJoin that can still have a match, by number."""

    def __init__(self) -> None:
        self.rows: dict[int, _Row] = {}
        self.row_table = KeyedTable(self.rows)
        self._matched: dict[int, bool] = {}
        """The numbers of the items that had a match. It is a dict only because a KeyedTable needs one."""
        self._matched_table = KeyedTable(self._matched, "keys")
        self.tables = self.row_table, self._matched_table
        """The parts that a snapshot has. The indexes are rebuilt from them."""
        self._by_key: dict[Any, list[tuple[float, int]]] = {}
        """The time and number of each key's items, the earliest first."""
        self._skipped_by_key: dict[Any, int] = {}
        """How many entries at the start of a key's list are forgotten. They are deleted in bulk, which is faster."""
        self._by_time: list[tuple[float, int]] = []
        """A heap of the time and number of all items."""

    def __len__(self) -> int:
        return len(self.rows)

    def add(self, number: int, row: _Row) -> None:
        """Keep an item. The caller touches its number in `row_table`, for a whole batch at once.

        Raises: TypeError if its key cannot be hashed.
        """
        time, key, _ = row
        entry = (time, number)
        entries = self._by_key.get(key)
        if entries is None:
            self._by_key[key] = [entry]
        elif entries[-1] < entry:
            entries.append(entry)
        else:
            entries.insert(bisect_left(entries, entry, self._skipped_by_key.get(key, 0)), entry)
        self.rows[number] = row
        heappush(self._by_time, entry)

    def note_matches(self, numbers: Collection[int]) -> None:
        """Note that these items had a match."""
        for number in numbers:
            self._matched[number] = True
        self._matched_table.touch(numbers)

    def has_match(self, number: int) -> bool:
        """Return whether an item had a match."""
        return number in self._matched

    def between(self, key: Any, time: float, before: TimeBound, after: TimeBound) -> list[tuple[float, int]]:
        """Return `(event time, number)` of the items of `key` that are near `time`, the earliest first.

        `before` limits how much earlier an item may be, and `after` how much later.
        """
        entries = self._by_key.get(key)
        if entries is None:
            return []
        # First find a range that is a little too wide, with floats; -1 and inf sort before and after any serial number.
        # Then trim its ends by the exact comparison.
        start = bisect_left(entries, (before.earliest(time), -1), self._skipped_by_key.get(key, 0))
        end = bisect_right(entries, (after.latest(time), math.inf), start)
        while start < end and not before.allows(entries[start][0], time):
            start += 1
        while start < end and not after.allows(time, entries[end - 1][0]):
            end -= 1
        return entries[start:end]

    def key_count(self) -> int:
        """Return how many keys have items."""
        return len(self._by_key)

    def first_of(self, key: Any, max_items: int) -> tuple[int, list[Any]]:
        """Return how many items a key has, and the earliest `max_items` of them."""
        entries = self._by_key.get(key, [])
        start = self._skipped_by_key.get(key, 0)
        items = [self.rows[number][2] for _, number in entries[start : start + max_items]]
        return len(entries) - start, items

    def forget(self, after: TimeBound, reached: float) -> Iterator[tuple[_Row, bool]]:
        """Remove the items that are too old to match an item at the event time `reached` or later.

        Yield the row of each, the earliest first, and whether it had a match.
        """
        touch_row = self.row_table.toucher()  # None if changes need not be noted now
        touch_matched = self._matched_table.toucher()
        while self._by_time and not after.allows(self._by_time[0][0], reached):
            _, number = heappop(self._by_time)
            row = self.rows.pop(number)
            _, key, _ = row
            self._forget_first(key)
            matched = self._matched.pop(number, False)
            if touch_row:
                touch_row(number)
            if touch_matched and matched:
                touch_matched(number)
            yield row, matched

    def _forget_first(self, key: Any) -> None:
        """Skip the earliest entry in the list of a key, and shorten the list once half of it is skipped."""
        entries = self._by_key[key]
        skipped = self._skipped_by_key.pop(key, 0) + 1
        if skipped == len(entries):
            del self._by_key[key]
        elif 2 * skipped >= len(entries):
            del entries[:skipped]
        else:
            self._skipped_by_key[key] = skipped

    @classmethod
    def restored(cls, state: Any, convert_key: Callable[[Any], Any]) -> JoinBuffer:
        """Return a buffer made from the snapshot of `tables`. `convert_key` gives each saved key its current form."""
        rows, matched = state
        buffer = cls()
        for number, (time, key, item) in used_up(rows):
            buffer.add(number, (time, convert_key(key), item))
        buffer.note_matches(matched)
        return buffer
