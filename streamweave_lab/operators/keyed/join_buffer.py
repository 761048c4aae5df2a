"""The items that one side of an IntervalJoin keeps, found by key and event time."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterator
from heapq import heappop, heappush
from typing import Any

from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.values.exact_time import TimeBound

_Row = tuple[float, Any, Any]
"""Event time in seconds, key, item."""


class JoinBuffer:
    """The items of one side of an IntervalJoin that can still have a match, by number."""

    def __init__(self) -> None:
        self.rows: dict[int, _Row] = {}
        self.row_table = KeyedTable(self.rows)
        self._matched: dict[int, bool] = {}
        """The numbers of the items that had a match."""
        self._matched_table = KeyedTable(self._matched, "keys")
        self.tables = self.row_table, self._matched_table
        """All that a snapshot has. The rest is made from it."""
        self._by_key: dict[Any, list[tuple[float, int]]] = {}
        """The time and number of each key's items, the earliest first."""
        self._forgotten: dict[Any, int] = {}
        """How many entries at the start of a key's list are forgotten. Deleting them one by one would move the rest."""
        self._oldest: list[tuple[float, int]] = []

    def __len__(self) -> int:
        return len(self.rows)

    def add(self, number: int, row: _Row) -> None:
        """Keep an item, whose number the caller touches. Raises: TypeError if its key cannot be hashed."""
        time, key, _ = row
        entry = (time, number)
        known = self._by_key.get(key)
        if known is None:
            self._by_key[key] = [entry]
        elif known[-1] < entry:
            known.append(entry)
        else:
            known.insert(bisect_left(known, entry, self._forgotten.get(key, 0)), entry)
        self.rows[number] = row
        heappush(self._oldest, entry)

    def note_matches(self, numbers: Collection[int]) -> None:
        """Note that these items had a match."""
        for number in numbers:
            self._matched[number] = True
        self._matched_table.touch(numbers)

    def between(self, key: Any, time: float, before: TimeBound, after: TimeBound) -> list[tuple[float, int]]:
        """Return the time and number of the items of `key` that are near enough to `time`, the earliest first."""
        known = self._by_key.get(key)
        if known is None:
            return []
        start = bisect_left(known, (before.earliest(time), -1), self._forgotten.get(key, 0))
        end = bisect_right(known, (after.latest(time), math.inf), start)
        while start < end and not before.allows(known[start][0], time):
            start += 1
        while start < end and not after.allows(time, known[end - 1][0]):
            end -= 1
        return known[start:end]

    def key_count(self) -> int:
        """Return how many keys have items."""
        return len(self._by_key)

    def first_of(self, key: Any, most: int) -> tuple[int, list[Any]]:
        """Return how many items a key has, and the earliest of them."""
        known, start = self._by_key.get(key, []), self._forgotten.get(key, 0)
        return len(known) - start, [self.rows[number][2] for _, number in known[start : start + most]]

    def forget(self, after: TimeBound, reached: float) -> Iterator[tuple[_Row, bool]]:
        """Forget the items too old to match one at `reached`, the earliest first; yield each and whether it matched."""
        touch_row, touch_matched = self.row_table.toucher(), self._matched_table.toucher()
        while self._oldest and not after.allows(self._oldest[0][0], reached):
            _, number = heappop(self._oldest)
            row = self.rows.pop(number)
            self._forget_first(row[1])
            matched = self._matched.pop(number, False)
            if touch_row:
                touch_row(number)
            if touch_matched and matched:
                touch_matched(number)
            yield row, matched

    def _forget_first(self, key: Any) -> None:
        """Forget the first entry of a key. It is the earliest of all, so it is the earliest of its key."""
        known, forgotten = self._by_key[key], self._forgotten.pop(key, 0) + 1
        if forgotten == len(known):
            del self._by_key[key]
        elif 2 * forgotten >= len(known):
            del known[:forgotten]
        else:
            self._forgotten[key] = forgotten

    @classmethod
    def restored(cls, state: Any, convert_key: Callable[[Any], Any]) -> JoinBuffer:
        """Return a buffer with what a snapshot has of `tables`."""
        rows, matched = state
        buffer = cls()
        for number, (time, key, item) in rows.items():
            buffer.add(number, (time, convert_key(key), item))
        buffer.note_matches(matched)
        return buffer
