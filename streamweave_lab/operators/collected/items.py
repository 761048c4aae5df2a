"""The items of a Collect. Its run adds to them, while any thread may read them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Generator, Sequence
from itertools import chain
from threading import Lock
from typing import Any

from streamweave_lab.operators.keyed.table import GrowingList

_FEWEST_ROWS = 128
"""A smaller batch takes less time and memory as rows."""
_ROWS_AT_ONCE = 512
"""So many rows are made in about a millisecond."""


class CollectedItems(Sequence[Any]):
    """A list of the first items, followed by parts that are not in it yet. Indexing makes only the rows nearby."""

    def __init__(self, items: list[Any]) -> None:
        self._list = items
        self._parts: list[Sequence[Any]] = []
        self._starts: list[int] = []
        """The index of each part's first item. The list may have the beginning of the first part already."""
        self._page: tuple[int, list[Any]] = 0, []
        """The rows that indexing has made last, after the index of the first."""
        self._is_handed_out = False
        """Whether somebody has the list, and so expects new items there."""
        self._lock = Lock()

    def __reduce__(self) -> tuple[Any, ...]:
        return CollectedItems, (self.as_list(),)

    def __len__(self) -> int:
        with self._lock:
            return self._length()

    def _length(self) -> int:
        return self._starts[-1] + len(self._parts[-1]) if self._parts else len(self._list)

    def __getitem__(self, index: Any) -> Any:
        if not self._parts:
            return self._list[index]
        places = range(len(self))[index]
        return [*map(self._item, places)] if isinstance(places, range) else self._item(places)

    def _item(self, index: int) -> Any:
        first, rows = self._page
        if not first <= index < first + len(rows):
            with self._lock:
                if index < len(self._list):
                    return self._list[index]
                first, rows = self._page = self._page_at(index)
        return rows[index - first]

    def _page_at(self, index: int) -> tuple[int, list[Any]]:
        number = bisect_right(self._starts, index) - 1
        offset = (index - self._starts[number]) // _ROWS_AT_ONCE * _ROWS_AT_ONCE
        return self._starts[number] + offset, list(self._parts[number][offset : offset + _ROWS_AT_ONCE])

    def copy(self) -> list[Any]:
        """Return the items as a new list, and leave the columns as they are."""
        return [*chain.from_iterable(self.parts())]

    def extend(self, items: list[Any]) -> None:
        """Add some items."""
        if self._parts:
            self._add_part(list(items))
        else:  # only the calling thread adds parts, so this needs no lock
            self._list.extend(items)

    def add_columns(self, columns: Any) -> None:
        """Add a batch of columns. Raises: NeedsRows."""
        from streamweave_lab.columns.copied import copy_of

        if self._is_handed_out or len(columns) < _FEWEST_ROWS:
            self.extend(columns.tolist())
        else:
            self._add_part(copy_of(columns))

    def _add_part(self, part: Sequence[Any]) -> None:
        with self._lock:
            if self._is_handed_out and not self._parts:
                self._list.extend(part)
            elif self._parts and isinstance(last := self._parts[-1], list) and isinstance(part, list):
                last.extend(part)
            else:
                self._starts.append(self._length())
                self._parts.append(part)

    def parts(self) -> list[Sequence[Any]]:
        """Return all items, as new lists and batches of columns."""
        with self._lock:
            skipped = (max(0, len(self._list) - start) for start in self._starts)
            return [self._list.copy(), *(part[count:] for part, count in zip(self._parts, skipped, strict=True))]

    def as_list(self) -> list[Any]:
        """Return the list with all items. Later items are added to it."""
        while self._move_to_list():
            pass
        return self._list

    def _move_to_list(self) -> bool:
        """Turn a few more items into rows of the list. Return False if it has all of them."""
        with self._lock:
            self._is_handed_out = True
            if not self._parts:
                return False
            done = len(self._list) - self._starts[0]
            self._list.extend(self._parts[0][done : done + _ROWS_AT_ONCE])
            if done + _ROWS_AT_ONCE >= len(self._parts[0]):
                del self._parts[0], self._starts[0]
            return True


class CollectedTable(GrowingList):
    """The items as state. With a store a Collect takes no columns, so only a whole snapshot can meet any."""

    __slots__ = ("items",)

    def __init__(self, items: CollectedItems) -> None:
        super().__init__(items._list)
        self.items = items

    def as_snapshot(self) -> Generator[None, None, Any]:
        """Return the list, and yield for pauses while its rows are made."""
        while self.items._move_to_list():
            yield
        return self.values
