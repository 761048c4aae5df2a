"""Concatenate batches that are held as columns, for a source that merges several files by event time.

A `Block` is a table that makes its Arrow columns and its Python rows on demand, by two functions. A `Columns` is a
selection of a block's rows: `places` has their indexes in its `block`. Nothing is copied until it is asked for.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import plain_array
from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.on_columns import AllNeedRows


class JoinedBlock(Block):
    """The rows of `parts`, one after the other.

    Making Python rows is slower here than in the parts. So whenever rows are made, `on_rows` is told how many.
    """

    def __init__(self, parts: Sequence[Columns], on_rows: Callable[[int], None]) -> None:
        reader = _PartReader(parts, on_rows)  # an object of its own, so that no cycle keeps the columns alive
        names = parts[0].block.names
        have_same_names = all(part.block.names == names for part in parts)
        super().__init__(sum(map(len, parts)), reader.column, reader.rows, names if have_same_names else None)
        self.has_one_zone = parts[0].block.has_one_zone  # columns with different zones cannot be joined
        self.has_dicts = parts[0].block.has_dicts
        self._parts = parts
        # `seconds` are the event times of a block's rows. Keep them if all parts have calculated theirs.
        known_times = [part.block.seconds[part.places] for part in parts if part.block.seconds is not None]
        if len(known_times) == len(parts):
            self.seconds = np.concatenate(known_times)

    def array(self, name: str, places: slice | Array) -> Any:
        """Return some rows of a column as an Arrow array. Raises: NeedsRows."""
        return plain_array(_concatenated(name, [part.array(name) for part in self._parts]), places)


class _PartReader:
    """Makes the columns and the rows of a JoinedBlock from its parts."""

    def __init__(self, parts: Sequence[Columns], on_rows: Callable[[int], None]) -> None:
        self._parts = parts
        self._on_rows = on_rows
        self._starts = np.cumsum([0, *map(len, parts)])
        """The index of each part's first row in the joined block, followed by the number of all rows."""

    def column(self, name: str) -> Any | None:
        """Return one Arrow array for a field; None if a part lacks it. Raises: NeedsRows if the types differ."""
        arrays = []
        for part in self._parts:
            if (whole := part.block._column(name)) is None:  # the raw Arrow array of the part's whole block
                return None
            array = whole[part.places]
            arrays.append(array.combine_chunks() if isinstance(array, pa.ChunkedArray) else array)
        if len({each.type for each in arrays}) > 1 or not all(map(_is_quick_to_join, arrays)):
            arrays = [each.dictionary_decode() if pa.types.is_dictionary(each.type) else each for each in arrays]
        return _concatenated(name, arrays)

    def rows(self, indexes: Sequence[int]) -> list[Any]:
        """Return the rows with these indexes, which are ascending and have no repeats."""
        self._on_rows(len(indexes))
        ascending = np.asarray(indexes)
        result: list[Any] = []
        # For each part, `ascending[first:end]` are the indexes that fall into it.
        spans = pairwise(ascending.searchsorted(self._starts).tolist())
        for part, start, (first, end) in zip(self._parts, self._starts, spans, strict=False):
            if first < end:
                low, high = ascending[[first, end - 1]] - start  # the first and the last, as indexes into the part
                are_consecutive = high - low == end - 1 - first
                chosen = part[low : high + 1] if are_consecutive else part.at(ascending[first:end] - start)
                result += chosen.tolist()
        return result


def _concatenated(name: str, arrays: list[Any]) -> Any:
    try:
        return pa.concat_arrays(arrays)
    except pa.ArrowException:
        raise AllNeedRows(f"{name!r} has different types in files that overlap in time") from None


def _is_quick_to_join(array: Any) -> bool:
    """Return False for an array whose dictionary is longer than itself: decoding is then quicker than merging."""
    return not pa.types.is_dictionary(array.type) or len(array.dictionary) <= len(array)
