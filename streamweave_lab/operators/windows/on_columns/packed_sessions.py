"""The open sessions of many keys as the rows of a matrix, with packed accumulators. None of them was sent.

The value of a packed key in the state's dictionary is its *number*. Its sessions are consecutive rows, the earliest
first. When they change, they are written anew after the last row; gaps are closed when they fill half of it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, islice, repeat
from typing import Any

import numpy as np

from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.folding import members_of, picked
from streamweave_lab.operators.windows.on_columns.packed_keys import CHANGING, PackedKeys
from streamweave_lab.operators.windows.on_columns.packing import Packed, Packing, make_room
from streamweave_lab.operators.windows.sessions.session_list import OpenSession
from streamweave_lab.operators.windows.window_state import PANES_AT_ONCE, DuePanes

OWNER, SERIAL, START, IS_WHOLE, END, UNSENT_ITEMS, ACCUMULATOR = range(7)
"""The cells of a row. The owner is the key's number, `IS_WHOLE` says that the start is an `int`, and the accumulator
has all further cells."""


class PackedSessions(PackedKeys):
    """The packed sessions of a state. `adopt(key, sessions)` gives the state those of a key that is unpacked."""

    def __init__(self, by_key: dict[Any, Any], packing: Packing, adopt: Callable[[Any, Any], None]) -> None:
        super().__init__(by_key)
        self.packing = packing
        self._adopt = adopt
        self._matrix = np.empty((0, ACCUMULATOR + len(packing.initial)))
        self._ends = np.empty(0)
        """The end of each row's session; NaN in a gap."""
        self._used = 0
        """The number of rows, with gaps."""
        self._keys, self._firsts, self._counts = np.empty(0, object), np.empty(0, int), np.empty(0, int)
        """By the number of a key: the key, its first row, and how many rows it has."""
        self._numbers_used = 0
        self._free_numbers: list[int] = []

    @property
    def key_count(self) -> int:
        """How many keys are packed."""
        return self._numbers_used - len(self._free_numbers)

    def counts_of(self, numbers: Array) -> Array:
        """Return how many sessions each of these keys has."""
        return self._counts.take(numbers)

    def sessions_of(self, numbers: Array) -> Array:
        """Return the sessions of these keys, key by key."""
        return self._matrix.take(self._rows_of(numbers), 0)

    def _rows_of(self, numbers: Array) -> Array:
        counts = self.counts_of(numbers)
        shifts = self._firsts.take(numbers) - (counts.cumsum() - counts)
        rows: Array = shifts.repeat(counts) + np.arange(counts.sum())
        return rows

    def packed(self, sessions: list[OpenSession]) -> Array:
        """Return sessions as rows without an owner. Raises: NeedsRows."""
        serials, starts, ends, are_sent, unsent, accumulators = members_of(sessions, 6)
        if any(are_sent):
            raise NeedsRows("a session was sent before the run resumed")
        cells = [[0] * len(serials), serials, starts, [type(each) is int for each in starts], ends, unsent]
        return np.hstack((np.array(cells, float).T, self.packing.packed(accumulators)))

    def unpacked(self, matrix: Array) -> list[OpenSession]:
        """Return the session of each row."""
        serials, unsent = matrix.T[[SERIAL, UNSENT_ITEMS]].astype(int).tolist()
        accumulators = self.packing.unpacked(matrix[:, ACCUMULATOR:])
        return list(zip(serials, _starts(matrix), matrix[:, END].tolist(), repeat(False), unsent, accumulators))

    def _values_at(self, places: list[int]) -> list[Any]:
        numbers = np.array(places, int)
        sessions = iter(self.unpacked(self.sessions_of(numbers)))
        return [tuple(islice(sessions, count)) for count in self.counts_of(numbers).tolist()]

    def _packed_keys(self) -> Array:
        return self._keys[np.flatnonzero(self._counts[: self._numbers_used])]

    def _replace(self, keys: list[Any], places: list[int]) -> None:
        deque(map(self._adopt, keys, self._values_at(places)), maxlen=0)
        numbers = np.array(places)
        self._ends[self._rows_of(numbers)] = np.nan
        self._release(numbers)

    def _release(self, numbers: Array) -> None:
        self._counts[numbers] = 0
        self._keys[numbers] = None
        self._free_numbers += numbers.tolist()

    def write(self, keys: list[Any], numbers: Array, matrix: Array) -> None:
        """Replace the sessions of keys. `numbers` has -1 for one that is not packed. Owners are indexes of `keys`."""
        owners = matrix[:, OWNER].astype(int)
        counts = np.bincount(owners, minlength=len(keys))
        with CHANGING:
            self._ends[self._rows_of(numbers[numbers >= 0])] = np.nan
            self._counts[numbers[numbers >= 0]] = 0
            numbers[numbers < 0] = self._numbered(picked(keys, np.flatnonzero(numbers < 0)))
            if self._used + len(matrix) > len(self._matrix):
                self._close_gaps()
                make_room(self._used + len(matrix), self._matrix, self._ends)
            rows = slice(self._used, self._used + len(matrix))
            self._matrix[rows], self._ends[rows] = matrix, matrix[:, END]
            self._matrix[rows, OWNER] = numbers[owners]
            self._firsts[numbers], self._counts[numbers] = self._used + counts.cumsum() - counts, counts
            self._used = rows.stop

    def try_to_pack(self, keys: list[Any]) -> bool:
        """Pack keys that have their usual sessions, and return whether that was possible."""
        of_keys = [self.by_key[key] for key in keys]
        try:
            matrix = self.packed([*chain(*of_keys)])
        except NeedsRows:
            return False
        matrix[:, OWNER] = np.arange(len(keys)).repeat(list(map(len, of_keys)))
        self.write(keys, np.full(len(keys), -1), matrix)
        return True

    def _numbered(self, keys: list[Any]) -> list[int]:
        """Give these keys numbers, and return them."""
        free = self._free_numbers
        first = self._numbers_used
        self._numbers_used += max(0, len(keys) - len(free))
        free += range(first, self._numbers_used)
        numbers = free[len(free) - len(keys) :]
        del free[len(free) - len(keys) :]
        make_room(self._numbers_used, self._keys, self._firsts, self._counts)
        self._keys[numbers] = np.fromiter(keys, object, len(keys))
        self._counts[numbers] = 0
        self.by_key.update(zip(keys, numbers, strict=True))
        return numbers

    def _close_gaps(self) -> None:
        """Move all sessions to the front, if half of the rows are gaps."""
        is_session = ~np.isnan(self._ends[: self._used])
        rows = np.flatnonzero(is_session)
        if 2 * len(rows) >= self._used:
            return
        self._firsts[:] = (is_session.cumsum() - 1).take(self._firsts, mode="clip")
        for start in range(0, len(rows), PANES_AT_ONCE):  # one large copy would need new memory, which is slow
            part = rows[start : start + PANES_AT_ONCE]
            self._matrix[start : start + len(part)] = self._matrix.take(part, 0)
        self._ends[: len(rows)] = self._ends.take(rows)
        self._used = len(rows)

    def removing(self, until: float) -> Iterator[tuple[list[Any], list[float], Array]]:
        """Remove the sessions that end by `until`. Yield their keys, ends and rows in parts, the earliest first."""
        rows = np.flatnonzero(self._ends[: self._used] <= until)
        for part in _in_order(self._matrix, rows, (END, START, SERIAL)):
            if not self.key_count:  # a snapshot between two parts has unpacked the rest
                return
            matrix = self._matrix.take(part, 0)
            owners = matrix[:, OWNER].astype(int)
            keys = self._keys.take(owners).tolist()
            with CHANGING:
                self._ends[part] = np.nan
                np.add.at(self._firsts, owners, 1)
                np.subtract.at(self._counts, owners, 1)
                gone = np.unique(owners[self.counts_of(owners) == 0])
                deque(map(self.by_key.__delitem__, self._keys.take(gone).tolist()), maxlen=0)
                self._release(gone)
            yield keys, matrix[:, END].tolist(), matrix

    def as_panes(self, keys: list[Any], matrix: Array) -> tuple[DuePanes, int]:
        """Return removed sessions as panes to send, and the number of their items."""
        accumulators = Packed(self.packing, matrix[:, ACCUMULATOR:])
        return DuePanes(keys, _starts(matrix), matrix[:, END].tolist(), accumulators), int(
            matrix[:, UNSENT_ITEMS].sum()
        )


def _starts(matrix: Array) -> list[float]:
    starts = matrix[:, START].astype(object)
    is_whole = matrix[:, IS_WHOLE] != 0
    starts[is_whole] = matrix[is_whole, START].astype(int)
    return list(starts.tolist())


def _in_order(matrix: Array, rows: Array, cells: Sequence[int]) -> Iterator[Array]:
    """Yield rows in short parts, sorted by these cells. Many are first divided, as one sort would block the loop."""
    if len(rows) <= 8 * PANES_AT_ONCE:
        rows = rows[np.lexsort([matrix[rows, cell] for cell in reversed(cells)])]
        yield from (rows[start : start + PANES_AT_ONCE] for start in range(0, len(rows), PANES_AT_ONCE))
        return
    values = matrix[rows, cells[0]]
    middle = np.median(values[:: 1 + len(rows) // 100])
    earlier, equal, later = rows[values < middle], rows[values == middle], rows[values > middle]
    for part, its_cells in (earlier, cells), (equal, cells[1:] or cells), (later, cells):
        yield rows[:0]  # a chance to pause
        yield from _in_order(matrix, part, its_cells)
