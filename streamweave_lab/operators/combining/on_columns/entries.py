"""The rows that a join holds as columns, made into Python rows for checkpoints and for users who inspect its state."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from functools import cached_property
from typing import Any

import numpy as np

from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.combining.matching.buffering import HeldItem
from streamweave_lab.operators.combining.on_columns.ranges import CODE, KEY, NUMBER
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays
from streamweave_lab.operators.contents.facts import MOST_ITEMS, Held, Items, Parts
from streamweave_lab.operators.contents.joins import describe_in_window, describe_timed
from streamweave_lab.operators.contents.slices import Pairs
from streamweave_lab.operators.contents.state_views import StateView

_MADE_AT_ONCE = 256
_COMPARED_AT_ONCE = 32_768


class Entries:
    """Some runs, each with its input. Any thread may read them."""

    def __init__(self, runs: Sequence[tuple[str, RowsWithArrays]]) -> None:
        self.runs = runs

    def __len__(self) -> int:
        return sum(len(run) for _, run in self.runs)

    def joined(self, array: int) -> Array:
        """Return one of the `arrays` of all runs."""
        return np.concatenate([run.arrays[array] for _, run in self.runs] or [np.empty(0, int)])

    @cached_property
    def _by_arrival(self) -> Array:
        return self.joined(NUMBER).argsort()

    def chunks(self, *, backwards: bool = False) -> Iterator[list[HeldItem]]:
        """Yield the entries in the order of their arrival, some at a time."""
        order = self._by_arrival[::-1] if backwards else self._by_arrival
        for start in range(0, len(order), _MADE_AT_ONCE):
            yield self.at(order[start : start + _MADE_AT_ONCE])

    def at(self, indexes: Array) -> list[HeldItem]:
        """Return the entries with these indexes, which count through all runs."""
        starts = np.cumsum([0, *(len(run) for _, run in self.runs)])
        run_of_entry = starts.searchsorted(indexes, "right") - 1
        made: dict[int, Iterator[HeldItem]] = {}
        for number in np.unique(run_of_entry).tolist():
            port, run = self.runs[number]
            rows = run.at(indexes[run_of_entry == number] - starts[number]).entries()
            made[number] = iter([HeldItem(port, at, n, key, item, matched) for at, n, _, key, matched, item in rows])
        return [next(made[number]) for number in run_of_entry.tolist()]

    def of_key(self, key: Any) -> Generator[None, None, Entries]:
        """Return the entries of one key, and yield for pauses meanwhile."""
        wanted = np.fromiter([key], object)  # NumPy would take a tuple for several keys
        found = []
        for port, run in self.runs:
            for start in range(0, len(run), _COMPARED_AT_ONCE):
                part = run.at(slice(start, start + _COMPARED_AT_ONCE))
                found.append((port, part.at((part.arrays[KEY] == wanted).nonzero()[0])))
                yield
        return Entries(found)

    def first_items(self, port: str) -> Items:
        """Return the first items of an input, by time and arrival."""
        own = Entries([each for each in self.runs if each[0] == port])
        firsts = np.lexsort((own.joined(NUMBER), own.joined(0)))[:MOST_ITEMS]
        return Items(port, [entry.item for entry in own.at(firsts)])


class _ColumnsView(StateView):
    """Shows entries as the view of the same rows in `contents/joins.py` does."""

    def __init__(self, entries: Entries) -> None:
        super().__init__({})
        self._entries = entries

    def _stored(self, entry: HeldItem) -> Any:
        raise NotImplementedError  # each view defines it

    def is_empty(self) -> bool:
        """Return whether there are no entries."""
        return not self._entries

    def count(self) -> int:
        """Return the number of entries."""
        return len(self._entries)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield the key and what the node would have stored for each entry, a few at a time."""
        for chunk in self._entries.chunks(backwards=backwards):
            yield [(entry.key, self._stored(entry)) for entry in chunk]

    def sample(self) -> Iterator[Pairs]:
        """Yield all pairs. The runs stay as they are while the node goes on."""
        return self.slices()


class SideOfColumns(_ColumnsView):
    """The rows that an IntervalJoin keeps of one side."""

    def __init__(self, port: str, runs: Sequence[RowsWithArrays]) -> None:
        super().__init__(Entries([(port, run) for run in runs]))
        self._port = port
        self.describe = lambda row: describe_timed(port, row)

    def _stored(self, entry: HeldItem) -> Any:
        return entry.time, entry.key, entry.item

    def least_keys(self) -> int:
        """Return how many keys have rows."""
        return int(np.count_nonzero(np.diff(np.sort(self._entries.joined(CODE)), prepend=-1)))

    def look_up(self, key: Any) -> Iterator[Held | None]:
        """Yield None for each pause in the search, and at the end the earliest rows of the key, if it has any."""
        if found := (yield from self._entries.of_key(key)):
            yield Held(Parts({self._port: found.first_items(self._port)}), items=len(found))


class WindowOfColumns(_ColumnsView):
    """The rows in one window of a WindowJoin."""

    def __init__(self, entries: Entries, bounds: tuple[float, float]) -> None:
        super().__init__(entries)
        self._bounds = bounds
        self.describe = lambda entry: describe_in_window(bounds, entry)

    def _stored(self, entry: HeldItem) -> Any:
        return entry.port == "left", entry.key, entry.item

    def look_up(self, key: Any) -> Iterator[Held | None]:
        """Yield None for each pause in the search, and at the end the first rows of the key, if it has any."""
        if found := (yield from self._entries.of_key(key)):
            yield Held(
                Parts(left=found.first_items("left"), right=found.first_items("right")), self._bounds, len(found)
            )
