"""Show slices as the windows that they will become."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from math import inf
from typing import Any

from streamweave_lab.operators.contents.facts import Held, Remark
from streamweave_lab.operators.contents.slices import Pairs
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.values.copies import at_once
from streamweave_lab.operators.windows.slices.merging import FAILED, Merging
from streamweave_lab.operators.windows.slices.slice import Entry, Slices
from streamweave_lab.operators.windows.slices.stacks import Stacks, in_pieces

_Bounds = tuple[float, float]


class SlicesView(StateView):
    """The windows from number `first` on. They are merged from copies when they are read."""

    def __init__(
        self, slices: Slices, first: float, merging: Merging, describe: Callable[[_Bounds, Any], Held]
    ) -> None:
        super().__init__({}, self._described)
        self._slices, self._first, self._merging, self._describe = slices, first, merging, describe

    def is_empty(self) -> bool:
        """See `StateView`."""
        return not self._slices.all()

    def parts(self) -> Iterable[StateView]:
        """See `StateView`."""
        return [StateView(each.panes) for each in self._slices.all()]

    def count(self) -> int:
        """See `StateView`."""
        grid, count, counted_until = self._slices.grid, 0, dict[Any, float]()
        for each in self._slices.all():
            first, until = max(self._first, grid.first_window(each.number)), grid.last_window(each.number) + 1
            for key in [*each.panes]:
                count += max(0, int(until - max(first, counted_until.get(key, -inf))))
                counted_until[key] = until
        return count

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """See `StateView`."""
        for pairs in self._windows(self._slices.copy(dict.copy), backwards=backwards):
            yield from map(list, in_pieces(pairs[::-1] if backwards else pairs))

    def look_up(self, key: Any) -> Iterator[Held]:
        """See `StateView`."""
        own = self._slices.copy(lambda panes: {key: entry} if (entry := panes.get(key)) else {})
        return (self.describe(stored) for pairs in self._windows(own) for _, stored in pairs)

    def _windows(self, slices: Slices, *, backwards: bool = False) -> Iterator[Pairs]:
        stacks, windows = Stacks(slices, self._merging.merge), slices.windows(self._first)
        for window in reversed([*windows]) if backwards else windows:
            bounds = slices.grid.window_bounds(window)
            yield [(key, (bounds, self._kept(entry))) for key, entry in at_once(stacks.merging(window))]

    def _kept(self, entry: Entry) -> Entry:
        """Return an Entry that stays as it is while other windows are merged."""
        copy = self._merging.copy
        return entry if copy is None or entry[0] == FAILED else (entry[0], copy(entry[1]))

    def _described(self, stored: tuple[_Bounds, Entry]) -> Held:
        bounds, (number, seen) = stored
        if number == FAILED:
            return Held(Remark(f"<the fold raised {type(seen).__name__}>"), bounds)
        return self._describe(bounds, seen)
