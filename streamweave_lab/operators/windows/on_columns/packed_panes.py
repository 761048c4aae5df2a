"""The panes of tumbling windows with many keys, as packed accumulators.

The value of a packed key in `window.panes` is its *slot*: the number of its row in the window's matrix.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise, repeat
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups
from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.windows.on_columns.folding import picked, rows_by_group
from streamweave_lab.operators.windows.on_columns.packed_keys import CHANGING, PackedKeys
from streamweave_lab.operators.windows.on_columns.packing import Packed, Packing, make_room, split_stored
from streamweave_lab.operators.windows.open_windows import OpenWindow


class PackedPanes(PackedKeys):
    """The packed panes of one window."""

    def __init__(self, panes: dict[Any, Any], packing: Packing) -> None:
        super().__init__(panes)
        self._packing = packing
        self._matrix = np.empty((0, len(packing.initial)))
        self.keys: list[Any] = []
        """The key of each slot. It may have been unpacked since."""

    def _values_at(self, places: list[int]) -> list[Any]:
        return self._packing.unpacked(self._matrix[places])

    def _packed_keys(self) -> list[Any]:
        return self.keys

    def unpacking(self) -> Iterator[None]:
        """Unpack all keys, and use their slots again."""
        yield from super().unpacking()
        self.keys = []

    def accumulators(self, stored: list[Any]) -> Sequence[Any]:
        """Return the accumulators for some values of the dictionary."""
        slots, usual = split_stored(stored)
        if not usual:
            return Packed(self._packing, self._matrix.take(slots, 0))
        unpacked = iter(self._values_at(slots[slots >= 0].tolist()))
        return [next(unpacked) if type(each) is int else each for each in stored]

    def read(self, keys: list[Any]) -> tuple[Array, Array]:
        """Return the slot of each key, or -1, and its packed accumulator. Raises: NeedsRows."""
        slots, usual = split_stored(list(map(self.by_key.get, keys, repeat(-1))))
        matrix = np.empty((len(keys), self._matrix.shape[1]))
        matrix[:] = self._packing.initial
        matrix[slots >= 0] = self._matrix.take(slots[slots >= 0], 0)
        matrix[[*usual]] = self._packing.packed([*usual.values()])
        return slots, matrix

    def write(self, keys: list[Any], slots: Array, matrix: Array) -> None:
        """Store the accumulators of keys. `slots` are from `read`."""
        new = np.flatnonzero(slots < 0)
        new_keys, first = picked(keys, new), len(self.keys)
        slots[new] = np.arange(first, first + len(new))
        with CHANGING:
            make_room(first + len(new), self._matrix)
            self._matrix[slots] = matrix
            self.keys += new_keys
            self.by_key.update(zip(new_keys, range(first, len(self.keys)), strict=True))


def fold_packed(
    packing: Packing, columns: Columns, groups: Groups, keys: list[Any], of_group: Array, windows: dict[int, OpenWindow]
) -> None:
    """Add the rows of each group to its pane. `of_group` has the number of its window. Raises: NeedsRows."""
    order = rows_by_group(of_group, max(windows) + 1)
    numbers = sorted(windows)
    before = np.empty((len(keys), len(packing.initial)))
    shares = []
    for number, limits in zip(numbers, pairwise([*of_group[order].searchsorted(numbers), len(keys)]), strict=True):
        window, own = windows[number], order[slice(*limits)]
        window.packed = window.packed or PackedPanes(window.panes, packing)
        own_keys = picked(keys, own) if len(windows) > 1 else keys
        window.touch(own_keys)  # marks them as changed for the next checkpoint
        slots, before[own] = window.packed.read(own_keys)
        shares.append((window.packed, own_keys, slots, own))
    after = packing.folded(before, groups, columns)
    for packed, own_keys, slots, own in shares:
        packed.write(own_keys, slots, after[own])
