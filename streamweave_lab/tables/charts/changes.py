"""Find which marks a view must remove and add. The id of a mark is its hash, wherever its item is in the node."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.tables.charts.values import Floats

Ids = NDArray[np.uint64]

_MIXER = np.uint64(0x9E3779B97F4A7C15)
"""An odd number whose bits have no pattern."""
_HALF = np.uint64(32)
_SLOTS = 1 << 16
_FEW = 200
_NOTHING = np.empty(0), np.empty((0, 5))


class Shown:
    """The marks that one view has."""

    def __init__(self) -> None:
        self._marks: Floats = np.empty((4, 0))
        self._ids: Ids = np.empty(0, np.uint64)

    def change_to(self, marks: Floats) -> tuple[Floats, Floats]:
        """Return the ids to remove, and for each mark to add its id, series, x, y and width."""
        if marks is self._marks:
            return _NOTHING
        bits, common = marks.view(np.uint64), min(marks.shape[1], self._marks.shape[1])
        differs = np.append((bits[:, :common] != self._marks.view(np.uint64)[:, :common]).any(axis=0), True)
        same = int(differs.argmax())  # a line changes only at its end
        ids = np.concatenate([self._ids[:same], _hashes(bits[:, same:])])
        gone = self._ids[same:]
        removed, new = gone[_lacking(gone, ids)], same + _lacking(ids[same:], self._ids)
        self._marks, self._ids = marks, ids
        return removed.astype(np.float64), np.vstack([ids[new], marks[:, new]]).T


def _hashes(bits: Ids) -> Ids:
    ids = np.zeros(bits.shape[1], dtype=np.uint64)
    for row in bits:
        ids ^= row
        ids ^= ids >> _HALF
        ids *= _MIXER
    ids ^= ids >> _HALF
    return (ids * _MIXER) >> np.uint64(11)  # JavaScript's numbers have 53 bits


def _lacking(ids: Ids, others: Ids) -> NDArray[np.intp]:
    """Return the places of the ids that are not among the others. This is several times faster than `np.isin`."""
    unsure = np.arange(len(ids))
    if not len(ids) or not len(others):
        return unsure
    slots, other_slots = ids.view(np.int64) & (_SLOTS - 1), others.view(np.int64) & (_SLOTS - 1)
    if len(ids) > _FEW:
        table = np.zeros(_SLOTS, dtype=np.uint16)
        table[other_slots] = np.arange(len(others))
        unsure = np.flatnonzero(others[table[slots]] != ids)  # it is lacking, or another id has taken its slot
    contested = np.zeros(_SLOTS, dtype=bool)
    contested[slots[unsure]] = True
    rivals = set(others[contested[other_slots]].tolist())
    return unsure[[each not in rivals for each in ids[unsure].tolist()]] if len(unsure) else unsure
