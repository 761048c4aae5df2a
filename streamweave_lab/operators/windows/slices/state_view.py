"""SlicesView: shows the state of sliding windows to the user as windows, although it is stored as slices.

A slice has the accumulators, by key, of a short interval of event time, and a window is merged from consecutive slices
only when it is sent. The table of a node in a notebook should still have a row for each key and open window: an item in
one slice of 1 min appears in 60 windows of an hour. So this view merges copies of the slices when it is read. Like
every `StateView`, it changes nothing and may be read from any thread.

The rows are pairs `(key, (window bounds, Entry))`, where an Entry is `(arrival number, accumulator)`. If
merging has raised, it is `(FAILED, the error)`. A slice keeps its Entries in the dict `panes`, by key. Slices and
windows are numbered along event time, and `Slices.grid` converts between these numbers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from math import inf
from typing import Any

from streamweave_lab.graph.items.redaction import Remark
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.slices import Pairs
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.copies import at_once
from streamweave_lab.operators.windows.slices.merging import FAILED, Merging
from streamweave_lab.operators.windows.slices.slice import Entry, Slices
from streamweave_lab.operators.windows.slices.stacks import Stacks, in_chunks

_Bounds = tuple[float, float]


class SlicesView(StateView):
    """The windows from number `first` on. `describe` turns bounds and an accumulator into a value to show."""

    def __init__(
        self, slices: Slices, first: float, merging: Merging, describe: Callable[[_Bounds, Any], Held]
    ) -> None:
        super().__init__(by_key={}, describe=self._described)  # no dict has the rows; the methods below make them
        self._slices = slices
        self._first_window = first
        self._merging = merging
        self._describe = describe

    def is_empty(self) -> bool:
        """Return whether no slice has items."""
        return not self._slices.all()

    def parts(self) -> Iterable[StateView]:
        """Return a plain view of each slice, from which the size of the state is estimated without merging."""
        return [StateView(time_slice.panes) for time_slice in self._slices.all()]

    def count(self) -> int:
        """Return the number of rows, without merging: for each key, the windows that contain one of its slices."""
        grid = self._slices.grid
        count = 0
        counted_until: dict[Any, float] = {}  # by key, the first window that was not counted yet
        for time_slice in self._slices.all():
            first = max(self._first_window, grid.first_window(time_slice.number))
            until = grid.last_window(time_slice.number) + 1
            for key in [*time_slice.panes]:  # a copy, as the node may add keys meanwhile
                first_uncounted = max(first, counted_until.get(key, -inf))
                count += max(0, int(until - first_uncounted))
                counted_until[key] = until
        return count

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield the rows in short lists. The name is inherited, and does not mean slices of time."""
        copied = self._slices.copy(select=dict.copy)  # `select` makes the panes of each copied slice
        for pairs in self._rows_by_window(copied, backwards=backwards):
            yield from map(list, in_chunks(pairs[::-1] if backwards else pairs))

    def look_up(self, key: Any) -> Iterator[Held]:
        """Yield the value of a key in each window that has items of it."""
        slices_of_key = self._slices.copy(lambda panes: {key: entry} if (entry := panes.get(key)) else {})
        # The inherited `describe` is `_described`.
        return (self.describe(stored) for pairs in self._rows_by_window(slices_of_key) for _, stored in pairs)

    def _rows_by_window(self, slices: Slices, *, backwards: bool = False) -> Iterator[Pairs]:
        """Merge `slices`, and yield the rows of each window."""
        stacks = Stacks(slices, self._merging.merge)  # reuses merges from one window to the next
        windows = slices.windows(self._first_window)
        if backwards:
            windows = reversed([*windows])
        for window in windows:
            bounds = slices.grid.window_bounds(window)
            entries = at_once(stacks.merging(window))  # runs the generator without its pauses
            yield [(key, (bounds, self._detached(entry))) for key, entry in entries]

    def _detached(self, entry: Entry) -> Entry:
        """Return an Entry that stays as it is while other windows are merged."""
        copy = self._merging.copy
        arrival, accumulator = entry
        if copy is None or arrival == FAILED:  # without `copy`, accumulators never change in place; nor do errors
            return entry
        return arrival, copy(accumulator)

    def _described(self, stored: tuple[_Bounds, Entry]) -> Held:
        """Return the value to show for a row."""
        bounds, (arrival, accumulator) = stored
        if arrival == FAILED:
            return Held(Remark(f"<the fold raised {type(accumulator).__name__}>"), bounds)
        return self._describe(bounds, accumulator)
