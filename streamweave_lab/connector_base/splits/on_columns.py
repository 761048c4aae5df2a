"""How columns pass through the splits of a source. Only a source that gives columns imports this module."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import pairwise
from operator import itemgetter
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import BLOCK_ROWS, Columns
from streamweave_lab.columns.joined import JoinedBlock
from streamweave_lab.columns.times import keep_event_seconds
from streamweave_lab.columns.vector import EXACT
from streamweave_lab.connector_base.splits.merge import Merge
from streamweave_lab.connector_base.splits.mixed_items import Pieces
from streamweave_lab.connector_base.splits.split import Split, Steps
from streamweave_lab.graph.on_columns import GivesColumns, NeedsRows

_MOST_JOINED = 32
"""The columns of up to so many splits are interleaved. With more, each has too few rows in a merge."""
_MOST_JOINED_FOR_ROWS = 4
"""The same if some node needs rows, which are slow to collect from many splits."""
_ROWS_BYTES = 256 * 1024
"""How much memory the rows take that are made in one step."""
_FEWEST_ROWS, _ENOUGH_ROWS = 16, 128
"""How many rows a step may always make, and from how many on the fixed cost of making them is small."""

_Parts = Sequence[tuple[Split, int]]


class ColumnWork:
    """What the splits of a source do differently with columns. `time` and `ahead` are those of the source."""

    merged = BLOCK_ROWS
    """About how many items a merge of a few splits has."""

    def __init__(self, source: GivesColumns, time: Any, ahead: float | None) -> None:
        self._source, self._time, self._ahead = source, time, ahead
        self._joined = self._asked = 0
        """How many rows were interleaved as columns, and how many of those were needed as rows after all."""

    def keys_and_times(self, columns: Any, before: float) -> tuple[list[float], list[float]] | None:
        """Return the keys and times of columns after the key `before`, as one list if they are equal.

        Return None if only rows can tell.
        """
        try:
            times = keep_event_seconds(columns, self._time, self._ahead)
            if before >= EXACT:
                raise NeedsRows("an event time is too large for a float")
        except NeedsRows as problem:
            self._source._columns_problem = str(problem)
            return None
        listed = times.tolist()
        if listed[0] >= before and (times[1:] >= times[:-1]).all():
            return listed, listed
        highest = np.maximum.accumulate(times)
        behind = int(highest.searchsorted(before))
        keys = highest.tolist()
        keys[:behind] = [before] * behind
        return keys, listed

    def merge(self, parts: _Parts) -> Steps[Merge]:
        """Return the merge of these parts. If it cannot have columns, they become rows first, in steps."""
        filled = [(split, count) for split, count in parts if count]
        pieces = [piece for split, count in filled for piece in _pieces_of(split, count)]
        if all(isinstance(piece, list) for piece in pieces):
            return Merge(parts)
        if not any(one.keys[count - 1] > other.keys[0] for (one, count), (other, _) in pairwise(filled)):
            return _InOrder(parts, pieces)
        columns = [piece for piece in pieces if isinstance(piece, Columns)]
        if len(filled) > _MOST_JOINED:
            self._source._columns_problem = f"more than {_MOST_JOINED} files overlap in time"
        elif self._are_rows_needed(len(filled)):
            self._source._columns_problem = "the files overlap in time, and many of their items are needed as rows"
        elif len(columns) == len(pieces) and all(split.keys[count - 1] < EXACT for split, count in filled):
            self._joined += sum(map(len, columns))
            return _Interleaved(parts, JoinedBlock(columns, self._note_asked))
        for split, count in filled:
            # Rows that are left over would turn the next merge into rows too, so only a crowd makes more than needed.
            most = max(count, _ENOUGH_ROWS) if len(filled) > _MOST_JOINED else count
            step = max(_FEWEST_ROWS, min(most, _ROWS_BYTES // split.item_bytes))
            while isinstance(split.items, Pieces) and split.items.make_rows(count, step, most):
                yield 0
        return Merge(parts)

    def _are_rows_needed(self, splits: int) -> bool:
        wanted = self._source._columns_wanted
        is_planned = wanted is not None and wanted.becomes_rows and splits > _MOST_JOINED_FOR_ROWS
        return is_planned or self._asked > BLOCK_ROWS + self._joined // 4

    def _note_asked(self, rows: int) -> None:
        self._asked += rows


def _pieces_of(split: Split, count: int) -> list[Sequence[Any]]:
    return split.items.first(count) if isinstance(split.items, Pieces) else [split.items[:count]]


class _InOrder(Merge):
    """A merge whose pieces follow each other. `take` never goes beyond the end of a piece."""

    def __init__(self, parts: _Parts, pieces: Sequence[Sequence[Any]]) -> None:
        super().__init__(parts)
        self._pieces = deque(pieces)

    def _items_of(self, parts: _Parts) -> list[Any]:
        return []

    def take(self, limit: int) -> Any:
        if not self.left:
            return []
        piece, start = self._pieces.popleft(), self._taken
        if len(piece) > limit:
            self._pieces.appendleft(piece[limit:])
        count = min(limit, len(piece))
        self._taken, self.left = start + count, self.left - count
        self._pick = itemgetter(slice(start, start + count))
        return piece[:count]


class _Interleaved(_InOrder):
    """A merge of columns that overlap in time."""

    def __init__(self, parts: _Parts, block: JoinedBlock) -> None:
        super().__init__(parts, ())
        self._pieces.append(Columns(block, np.asarray(self._order)))

    def _sorted(self) -> Any:
        return np.fromiter(self._keys, float, len(self._keys)).argsort(kind="stable")

    def _taken_in_order(self) -> Any:
        return np.sort(self._order[: self._taken])

    def last_times(self) -> None:
        return None
