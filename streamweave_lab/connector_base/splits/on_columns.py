"""Merge the splits of a source by event time without turning their columns into rows.

A split is one timeline of a source; here it is a file. Readers of formats such as Parquet deliver `Columns`: batches
that are stored column by column. Building a Python object (a row) for each item is slow, so `Split` and `Splits` leave
two jobs to `ColumnWork`, which does them with NumPy:

- Find the sort *key* of each item, which is the newest event time of its split up to that item.
- Make a `MergedSplits`, the next items of several splits in the order of their keys. Splits that do not overlap in time
  are sent piece by piece. Splits that overlap are interleaved as columns if that pays, and as rows otherwise.

Only a source that gives columns imports this module, because it needs NumPy.
"""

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
from streamweave_lab.connector_base.splits.merge import MergedSplits
from streamweave_lab.connector_base.splits.mixed_items import MixedItems
from streamweave_lab.connector_base.splits.split import Split, Steps
from streamweave_lab.graph.on_columns import GivesColumns, NeedsRows

_MAX_INTERLEAVED = 32
"""The columns of up to this many splits are interleaved. With more, each has too few items in a merge."""
_MAX_INTERLEAVED_IF_ROWS_NEEDED = 4
"""The same limit if some later node needs rows, which are slow to collect from the columns of many splits."""
_SCALE_ON_SHARDS = 4
"""No cell or click waits for the event loop of a worker, so its steps may be longer, which saves their fixed costs."""
_STEP_BYTES = 256 * 1024
"""Columns become rows in short steps, so that the event loop stays responsive. The rows of a step take this much."""
_MIN_STEP_ROWS = 16
_EFFICIENT_STEP_ROWS = 128
"""From this many rows on, the fixed cost of a step is small."""

_Parts = Sequence[tuple[Split, int]]
"""Splits, each with the number of its first items that go into a merge."""


class ColumnWork:
    """Finds keys and makes merges for the splits of one source.

    `time` is the source's function for event times, and `ahead` says how many seconds they may lie in the future.
    Whenever rows are needed after all, the reason is put into the source's `_columns_problem`, for the user to see.
    """

    merge_size = BLOCK_ROWS
    """About how many items a merge of a few splits has, at a `scale` of 1."""

    def __init__(self, source: GivesColumns, time: Any, ahead: float | None, *, is_on_shard: bool = False) -> None:
        self._source = source
        self._time = time
        self._ahead = ahead
        self.are_kept = source._columns_wanted is not None and not source._columns_wanted.becomes_rows
        """Whether the later nodes need no rows, as planned at the start."""
        self.scale = _SCALE_ON_SHARDS if is_on_shard and self.are_kept else 1
        """Blocks and merges may be so many times as large as usual."""
        self._interleaved_count = 0
        """How many items were interleaved as columns."""
        self._needed_as_rows_count = 0
        """How many of those a later node has turned into rows anyway."""

    def keys_and_times(self, columns: Any, previous_key: float) -> tuple[list[float], list[float]] | None:
        """Return the keys and the event times of a split's next items; the same list twice if they are equal.

        `previous_key` is the key of the item before them. Return None if event times can only be found from rows.
        """
        try:
            times = keep_event_seconds(columns, self._time, self._ahead)  # an array, which the columns also cache
            if previous_key >= EXACT:  # 2**53, from where floats skip whole numbers
                raise NeedsRows("an event time is too large for a float")
        except NeedsRows as problem:
            self._source._columns_problem = str(problem)
            return None
        time_list = times.tolist()
        if time_list[0] >= previous_key and (times[1:] >= times[:-1]).all():
            return time_list, time_list
        running_max = np.maximum.accumulate(times)
        older_count = int(running_max.searchsorted(previous_key))
        keys = running_max.tolist()
        keys[:older_count] = [previous_key] * older_count
        return keys, time_list

    def merge(self, parts: _Parts) -> Steps[MergedSplits]:
        """Return the merge of these parts. This is a generator, because it may first turn columns into rows."""
        nonempty = [(split, count) for split, count in parts if count]
        pieces = [piece for split, count in nonempty for piece in _first_pieces(split, count)]
        if all(isinstance(piece, list) for piece in pieces):
            return MergedSplits(parts)
        if not _overlap_in_time(nonempty):
            return _PieceByPiece(parts, pieces)
        columns = [piece for piece in pieces if isinstance(piece, Columns)]
        if len(nonempty) > _MAX_INTERLEAVED:
            self._source._columns_problem = f"more than {_MAX_INTERLEAVED} files overlap in time"
        elif self._are_rows_needed(len(nonempty)):
            self._source._columns_problem = "the files overlap in time, and many of their items are needed as rows"
        elif len(columns) == len(pieces) and _keys_fit_floats(nonempty):
            self._interleaved_count += sum(map(len, columns))
            return _Interleaved(parts, self._joined(columns))
        yield from _convert_to_rows(nonempty)
        return MergedSplits(parts)

    def _joined(self, pieces: Sequence[Columns]) -> JoinedBlock:
        """Return the pieces as one block, which keeps their event times if all have calculated theirs."""
        block = JoinedBlock(pieces, "files that overlap in time", self._count_needed_rows)
        if any(piece.block.names != block.names for piece in pieces):
            block.names = None
        known_times = [piece.block.seconds[piece.places] for piece in pieces if piece.block.seconds is not None]
        block.seconds = np.concatenate(known_times) if len(known_times) == len(pieces) else None
        return block

    def _are_rows_needed(self, split_count: int) -> bool:
        """Return whether later nodes need so many rows that interleaving columns would be slower than merging rows."""
        if not self.are_kept and split_count > _MAX_INTERLEAVED_IF_ROWS_NEEDED:
            return True
        # Otherwise go by experience: more than a quarter so far, after an allowance of one block.
        return self._needed_as_rows_count > BLOCK_ROWS + self._interleaved_count // 4

    def _count_needed_rows(self, rows: int) -> None:
        self._needed_as_rows_count += rows


def _first_pieces(split: Split, count: int) -> list[Sequence[Any]]:
    """Return the lists and Columns that hold the first `count` items of a split."""
    return split.items.first_pieces(count) if isinstance(split.items, MixedItems) else [split.items[:count]]


def _overlap_in_time(parts: _Parts) -> bool:
    """Return whether the last key of some part lies after the first key of the next part."""
    return any(split.keys[count - 1] > following.keys[0] for (split, count), (following, _) in pairwise(parts))


def _keys_fit_floats(parts: _Parts) -> bool:
    """Return whether NumPy can sort the keys as floats, without rounding whole numbers."""
    return all(split.keys[count - 1] < EXACT for split, count in parts)


def _convert_to_rows(parts: _Parts) -> Steps[None]:
    """Turn the items of these parts into rows, in their splits."""
    for split, count in parts:
        # Converting more than `count` items leaves rows over, which force the next merge to use rows too. With very
        # many splits that merge uses rows anyway, so there the more efficient step is allowed.
        limit = max(count, _EFFICIENT_STEP_ROWS) if len(parts) > _MAX_INTERLEAVED else count
        step_size = max(_MIN_STEP_ROWS, min(limit, _STEP_BYTES // split.item_bytes))
        while isinstance(split.items, MixedItems) and split.items.convert_some_to_rows(count, step_size, limit):
            yield 0  # the seconds to wait before the next step


class _PieceByPiece(MergedSplits):
    """A merge of lists and Columns that are in the right order already. `take` returns a slice of one of them.

    As in the base class, `sent` and `left` count the items, and `_pick_last` finds the last ones' event times.
    """

    def __init__(self, parts: _Parts, pieces: Sequence[Sequence[Any]]) -> None:
        super().__init__(parts)
        self._pieces = deque(pieces)

    def _concatenate_items(self, parts: _Parts) -> list[Any]:
        return []  # a list of all items would turn the columns into rows

    def take(self, limit: int) -> Any:
        if not self.left:
            return []
        piece = self._pieces.popleft()
        if len(piece) > limit:
            self._pieces.appendleft(piece[limit:])
        start, count = self.sent, min(limit, len(piece))
        self.sent = start + count
        self.left -= count
        self._pick_last = itemgetter(slice(start, start + count))
        return piece[:count]


class _Interleaved(_PieceByPiece):
    """A merge of columns that overlap in time. Its only piece is a view of all of them, sorted by key."""

    def __init__(self, parts: _Parts, block: JoinedBlock) -> None:
        super().__init__(parts, ())
        self._pieces.append(Columns(block, np.asarray(self._order)))  # `_order`: the indexes, sorted by key

    def _indexes_by_key(self) -> Any:
        """Sort with NumPy. The base class calls this to make `_order`; `_keys` has the keys of all parts."""
        return np.fromiter(self._keys, float, len(self._keys)).argsort(kind="stable")

    def _taken_indexes(self) -> Any:
        """Return the indexes of the items that were taken so far, ascending."""
        return np.sort(self._order[: self.sent])

    def last_times(self) -> None:
        return None  # the engine takes them from the columns
