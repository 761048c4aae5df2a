"""Slices: the intervals of event time between the starts and ends of sliding windows.

Time is cut wherever a window starts or ends, so each window is a run of whole slices. `SlicedState` adds an item only
to its slice, and merges slices to get a window. Windows of 50 s that begin every 20 s give:

    time       0    10   20   30   40   50   60   70
    slice      | 0  | 1  | 2  | 3  | 4  | 5  | 6  |
    window 0   |------------------------|              width = 5 slices
    window 1             |------------------------|    stride = 2 slices

The *step* is the time from one start to the next. If a window's length is a multiple of it, windows end where
others start, and the stride is 1. `SliceGrid` calculates these numbers. A `Slice` has its *panes*: for each key the
accumulator, such as a running sum, of its items. `Slices` keeps the slices that are in use.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from math import inf, isfinite
from typing import Any

from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.windows.sizes import Sliding

Entry = tuple[int, Any]
"""`(arrival number, accumulator)` of a key. The number orders the keys by the arrival of their first items."""


class SliceGrid:
    """Numbers the windows of a size, and their slices. Window 0 begins with slice 0."""

    def __init__(self, size: Sliding) -> None:
        # Lengths here are whole numbers of cells. A cell is the greatest common divisor of a window's length and step.
        self._length, self._step = size._in_cells
        self._time_of_cell = size._grid.at
        """Returns the time at which a cell starts."""
        self._cell_at = size._cell_number
        """Returns the number of the cell of a time."""
        steps = self._length // self._step
        self._end_offset = self._length % self._step
        """How many cells after the start of a window another one ends; 0 if they coincide."""
        self.stride = 2 if self._end_offset else 1
        """The number of slices from one start to the next: two if a window ends in between."""
        self.width = steps * self.stride + (1 if self._end_offset else 0)
        """The number of slices in a window."""

    def slice_at(self, time: float) -> int:
        """Return the slice of an instant. Raises: ValueError if that is not finite."""
        steps, cells_into_step = divmod(self._cell_at(time), self._step)
        first = steps * self.stride
        # If a window ends within the step, a second slice begins there.
        return first + 1 if 0 < self._end_offset <= cells_into_step else first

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

    def slices_of(self, window: int) -> tuple[int, int, int]:
        """Return a window's first slice, the next multiple of `width` from there on, and the slice after its last."""
        low = window * self.stride
        return low, low + (-low) % self.width, low + self.width

    def window_bounds(self, window: int) -> tuple[float, float]:
        """Return the start and the end of a window."""
        start = window * self._step
        return self._time_of_cell(start), self._time_of_cell(start + self._length)

    def first_after(self, time: float) -> float:
        """Return the first window that ends after `time`; an infinite number if the time is infinite."""
        if not isfinite(time):
            return time
        return (self._cell_at(time) - self._length) // self._step + 1

    def _start_of(self, number: int) -> float:
        steps, is_second = divmod(number, self.stride)
        cell = steps * self._step
        return self._time_of_cell(cell + self._end_offset if is_second else cell)


@dataclass(eq=False, slots=True)
class Slice:
    """The items of one slice of time."""

    number: int
    panes: dict[Any, Entry] = field(default_factory=dict)
    item_count: int = 0
    table: KeyedTable | None = None
    """Tracks the changed panes for checkpoints; None until one needs it."""
    packed: list[Any] | None = None
    """A copy of the panes in arrays, for `on_columns/packed_slices.py`; None if it has none that is up to date."""

    def as_table(self, save: Callable[[Any], Any] | None) -> KeyedTable:
        """Return the table of the panes. `save` turns an accumulator into plain data, if that is needed."""
        if self.table is None:
            save_entry = None if save is None else lambda entry: (entry[0], save(entry[1]))
            self.table = KeyedTable(self.panes, save=save_entry)
        return self.table


class Slices:
    """The slices that have items, in the order of time."""

    def __init__(self, grid: SliceGrid) -> None:
        self.grid = grid
        self._by_number: dict[int, Slice] = {}
        self._numbers: list[int] = []
        """The keys of `_by_number`, sorted."""

    def open(self, number: int) -> Slice:
        """Return a slice, and make it if necessary."""
        time_slice = self._by_number.get(number)
        if time_slice is None:
            time_slice = self._by_number[number] = Slice(number)
            insort(self._numbers, number)
        return time_slice

    def all(self) -> list[Slice]:
        """Return the slices that are not empty. From any thread."""
        slices = map(self._by_number.get, self._numbers.copy())  # None for one that the node removes meanwhile
        return [each for each in slices if each is not None and each.panes]

    def between(self, low: float, high: float) -> list[Slice]:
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
        # Find the next slice from the start of window `first` on, and skip to the first window that has it.
        while (index := bisect_left(numbers, first * grid.stride)) < len(numbers):
            window = int(max(first, grid.first_window(numbers[index])))
            if window >= until:
                return
            yield window
            first = window + 1

    def copy(self, select: Callable[[dict[Any, Entry]], dict[Any, Entry]]) -> Slices:
        """Return slices with what `select` makes of the panes of each. From any thread."""
        copied = Slices(self.grid)
        for each in self.all():
            if panes := select(each.panes):
                copied.open(each.number).panes = panes
        return copied
