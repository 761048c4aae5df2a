"""Slices: the intervals of event time between the starts and ends of sliding windows."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from math import inf, isfinite
from typing import Any

from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.windows.sizes import Sliding

Entry = tuple[int, Any]
"""A number that says when a key's first item arrived, compared with other keys; and the accumulator of its items."""


class SliceGrid:
    """Numbers the windows of a size, and their slices. Window 0 begins with slice 0."""

    def __init__(self, size: Sliding) -> None:
        self._length, self._step = size._in_grains
        self._at, self._cell = size._grid.at, size._cell_number
        steps, self._rest = divmod(self._length, self._step)
        self.stride = 2 if self._rest else 1
        """The slices from one start to the next. They are two if a window ends in between."""
        self.width = steps * self.stride + bool(self._rest)
        """The slices of a window."""

    def slice_at(self, time: float) -> int:
        """Return the slice of an instant. Raises: ValueError if that is not finite."""
        steps, into = divmod(self._cell(time), self._step)
        return steps * self.stride + (0 < self._rest <= into)

    def slice_bounds(self, number: int) -> tuple[float, float]:
        """Return the start and the end of a slice."""
        return self._start_of(number), self._start_of(number + 1)

    def around(self, time: float) -> tuple[float, float]:
        """Return the start and the end of the slice of an instant."""
        return self.slice_bounds(self.slice_at(time))

    def first_window(self, number: int) -> int:
        """Return the first window that has this slice."""
        return (number - self.width) // self.stride + 1

    def last_window(self, number: int) -> int:
        """Return the last window that has this slice."""
        return number // self.stride

    def window_bounds(self, window: int) -> tuple[float, float]:
        """Return the start and the end of a window."""
        start = window * self._step
        return self._at(start), self._at(start + self._length)

    def first_after(self, time: float) -> float:
        """Return the first window that ends after `time`; an infinite number if the time is infinite."""
        return (self._cell(time) - self._length) // self._step + 1 if isfinite(time) else time

    def _start_of(self, number: int) -> float:
        steps, is_second = divmod(number, self.stride)
        return self._at(steps * self._step + is_second * self._rest)


class Slice:
    """The items of one slice of time."""

    __slots__ = ("held", "number", "panes", "table")

    def __init__(self, number: int, panes: dict[Any, Entry] | None = None) -> None:
        self.number = number
        self.panes = {} if panes is None else panes
        self.held = 0
        """How many items it has."""
        self.table: KeyedTable | None = None
        """The table of the panes, once a snapshot has needed it."""

    def as_table(self, save: Callable[[Any], Any] | None) -> KeyedTable:
        """Return the table of the panes. `save` is that of the fold."""
        if self.table is None:
            self.table = KeyedTable(self.panes, save=save and (lambda entry: (entry[0], save(entry[1]))))
        return self.table


class Slices:
    """The slices that have items, in the order of time."""

    def __init__(self, grid: SliceGrid) -> None:
        self.grid = grid
        self._by_number: dict[int, Slice] = {}
        self._numbers: list[int] = []

    def open(self, number: int) -> Slice:
        """Return a slice, and make it if necessary."""
        found = self._by_number.get(number)
        if found is None:
            found = self._by_number[number] = Slice(number)
            insort(self._numbers, number)
        return found

    def all(self) -> list[Slice]:
        """Return the slices that are not empty. From any thread."""
        return [each for each in map(self._by_number.get, self._numbers.copy()) if each is not None and each.panes]

    def between(self, low: int, high: int) -> list[Slice]:
        """Return the slices from number `low` to before `high`."""
        numbers = self._numbers
        return [self._by_number[n] for n in numbers[bisect_left(numbers, low) : bisect_left(numbers, high)]]

    def remove_before(self, number: int) -> list[Slice]:
        """Remove and return the slices before this one."""
        count = bisect_left(self._numbers, number)
        removed = self._numbers[:count]
        del self._numbers[:count]
        return [self._by_number.pop(each) for each in removed]

    def windows(self, first: float, until: float = inf) -> Iterator[int]:
        """Yield the windows from `first` to before `until` that have a slice. Slices may be removed meanwhile."""
        grid, numbers = self.grid, self._numbers
        while (index := bisect_left(numbers, first * grid.stride)) < len(numbers):
            window = int(max(first, grid.first_window(numbers[index])))
            if window >= until:
                return
            yield window
            first = window + 1

    def copy(self, keep: Callable[[dict[Any, Entry]], dict[Any, Entry]]) -> Slices:
        """Return slices with what `keep` makes of the panes of each. From any thread."""
        copied = Slices(self.grid)
        for each in self.all():
            if panes := keep(each.panes):
                copied.open(each.number).panes = panes
        return copied
