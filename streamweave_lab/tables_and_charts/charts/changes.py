"""Find which marks (points or bars) a browser must remove and add, so that a live chart sends only the difference.

Marks are an array with four rows (series, x, y, width) and a column for each mark. The id of a mark is a hash of these
four numbers. So a mark keeps its id when others come or go, and a mark that changes is removed and added again.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.tables_and_charts.charts.values import Floats

Ids = NDArray[np.uint64]

_MIXER = np.uint64(0x9E3779B97F4A7C15)
"""An odd number whose bits have no pattern."""
_HALF = np.uint64(32)
"""Half the bits of a hash."""
_SLOTS = 1 << 16
"""The size of the hash tables in `_indexes_of_missing`. A chart has far fewer marks."""
_FEW = 200
"""For so few ids, filling a hash table does not pay."""
_NO_CHANGE = np.empty(0), np.empty((0, 5))


class SentMarks:
    """Remembers the marks that one view of a chart was sent."""

    def __init__(self) -> None:
        self._marks: Floats = np.empty((4, 0))
        self._ids: Ids = np.empty(0, np.uint64)

    def change_to(self, marks: Floats) -> tuple[Floats, Floats]:
        """Note `marks` as sent. Return the ids to remove, and a row (id, series, x, y, width) for each mark to add."""
        if marks is self._marks:
            return _NO_CHANGE
        # A line changes only at its end, so the marks that are equal from the beginning are not hashed again.
        bits = marks.view(np.uint64)  # compared as bits, NaN equals NaN
        common = min(marks.shape[1], self._marks.shape[1])
        differs = (bits[:, :common] != self._marks.view(np.uint64)[:, :common]).any(axis=0)
        first_change = int(np.append(differs, True).argmax())  # `common` if none differs
        ids = np.concatenate([self._ids[:first_change], _hashes(bits[:, first_change:])])
        old_tail = self._ids[first_change:]
        removed_ids = old_tail[_indexes_of_missing(old_tail, ids)]
        added = first_change + _indexes_of_missing(ids[first_change:], self._ids)
        self._marks, self._ids = marks, ids
        return removed_ids.astype(np.float64), np.vstack([ids[added], marks[:, added]]).T


def _hashes(bits: Ids) -> Ids:
    """Return a hash of each column. It is short enough for a float to hold it exactly."""
    ids = np.zeros(bits.shape[1], dtype=np.uint64)
    for row in bits:
        ids ^= row
        ids ^= ids >> _HALF
        ids *= _MIXER
    ids ^= ids >> _HALF
    return (ids * _MIXER) >> np.uint64(11)  # JavaScript's numbers have 53 bits


def _indexes_of_missing(ids: Ids, others: Ids) -> NDArray[np.intp]:
    """Return the indexes of the ids that are not among the others. This is several times faster than `np.isin`.

    The low bits of an id are its slot in a hash table, which finds most ids at once. Only the rest are looked up in a
    set, and that set has only the others that share a slot with one of them.
    """
    unsure = np.arange(len(ids))  # the indexes of the ids that were not found yet
    if not len(ids) or not len(others):
        return unsure
    slots, other_slots = ids.view(np.int64) & (_SLOTS - 1), others.view(np.int64) & (_SLOTS - 1)
    if len(ids) > _FEW:
        table = np.zeros(_SLOTS, dtype=np.uint16)
        table[other_slots] = np.arange(len(others))  # for each slot, the index of one of the others in it
        unsure = np.flatnonzero(others[table[slots]] != ids)  # the id is missing, or another id has taken its slot
    contested = np.zeros(_SLOTS, dtype=bool)
    contested[slots[unsure]] = True
    rivals = set(others[contested[other_slots]].tolist())
    return unsure[[each not in rivals for each in ids[unsure].tolist()]] if len(unsure) else unsure
