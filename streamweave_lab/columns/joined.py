"""JoinedBlock: the rows of several blocks as one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.graph.on_columns import NeedsRows


class JoinedBlock(Block):
    """Slices of blocks, one after the other. `on_rows` is told how many rows are made, which is slower here."""

    def __init__(self, parts: Sequence[Columns], on_rows: Callable[[int], None]) -> None:
        joined = _Joined(parts, on_rows)  # an object of its own, so that no cycle keeps the columns alive
        names = parts[0].block.names
        have_same_names = all(part.block.names == names for part in parts)
        super().__init__(sum(map(len, parts)), joined.column, joined.rows, names if have_same_names else None)
        known = [part.block.seconds[part.places] for part in parts if part.block.seconds is not None]
        if len(known) == len(parts):
            self.seconds = np.concatenate(known)


class _Joined:
    def __init__(self, parts: Sequence[Columns], on_rows: Callable[[int], None]) -> None:
        self._parts, self._on_rows = parts, on_rows
        self._starts = np.cumsum([0, *map(len, parts)])

    def column(self, name: str) -> Any | None:
        arrays = []
        for part in self._parts:
            if (whole := part.block._column(name)) is None:
                return None
            array = whole[part.places]
            arrays.append(array.combine_chunks() if isinstance(array, pa.ChunkedArray) else array)
        if len({each.type for each in arrays}) > 1 or not all(map(_is_quick_to_join, arrays)):
            arrays = [each.dictionary_decode() if pa.types.is_dictionary(each.type) else each for each in arrays]
        try:
            return pa.concat_arrays(arrays)
        except pa.ArrowException:
            raise NeedsRows(f"{name!r} has different types in files that overlap in time") from None

    def rows(self, indexes: Sequence[int]) -> list[Any]:
        self._on_rows(len(indexes))
        ascending = np.asarray(indexes)
        made: list[Any] = []
        cuts = pairwise(ascending.searchsorted(self._starts).tolist())
        for part, start, (first, end) in zip(self._parts, self._starts, cuts, strict=False):
            if first < end:
                low, high = ascending[[first, end - 1]] - start
                is_slice = high - low == end - 1 - first
                made += (part[low : high + 1] if is_slice else part.at(ascending[first:end] - start)).tolist()
        return made


def _is_quick_to_join(array: Any) -> bool:
    return not pa.types.is_dictionary(array.type) or len(array.dictionary) <= len(array)
