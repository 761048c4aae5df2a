"""The rows of several batches as one batch. Nothing is read or copied until it is asked for.

Nodes join the batches that have waited in them, and a source joins those of the files that it merges by event time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial, reduce
from itertools import accumulate, pairwise
from operator import iadd
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import rows_of
from streamweave_lab.columns.batch import Block, Cells, Columns
from streamweave_lab.columns.copied import joined_array
from streamweave_lab.columns.vector import Array, Vector, joined_vector

_FEW_ROWS = 2048


class JoinedBlock(Block):
    """The rows of `parts`, one after the other, with the `names` of the first. Messages say `called` for the parts.

    This block makes Python rows more slowly than its parts do. So it calls `on_rows` with the number that it makes.
    """

    def __init__(
        self, parts: Sequence[Columns], called: str = "its batches", on_rows: Callable[[int], None] | None = None
    ) -> None:
        first = parts[0].block
        # Bound methods would make a reference cycle, which would keep the columns alive.
        pieces = partial(_pieces, parts, [*accumulate(map(len, parts), initial=0)], on_rows)
        super().__init__(
            length=sum(map(len, parts)),
            column=partial(_column, parts, called),
            rows=partial(_rows, pieces),
            names=first.names,
            cells=partial(_cells, pieces),
        )
        self.has_dicts = first.has_dicts
        self.settled = {name for part in parts for name in part.block.settled}
        self._parts = parts

    def has_texts(self, name: str) -> bool:
        """Return whether a column is held as Arrow's texts, whose Vector may be slow to make. Raises: NeedsRows."""
        return any(part.block.has_texts(name) for part in self._parts) and super().has_texts(name)

    def _make_vector(self, name: str) -> Vector:
        have_own_labels = len({id(part.block.known_labels) for part in self._parts}) > 1
        if have_own_labels and _stored_texts(self._parts, name):  # converting each part would be in vain
            return super()._make_vector(name)
        vectors = [part.vector(name) for part in self._parts]
        if len({(each.kind, id(each.labels), each.zone) for each in vectors}) > 1:
            return super()._make_vector(name)
        return joined_vector(vectors)


def _stored_texts(parts: Sequence[Columns], name: str) -> list[Any]:
    """Return the whole column of each part's block if all hold it as Arrow's texts; otherwise an empty list."""
    if any(isinstance(part.block, JoinedBlock) or not part.block.has_texts(name) for part in parts):
        return []
    wholes = [part.block._cached_column(name) for part in parts]
    return [] if any(whole is None for whole in wholes) else wholes


def _column(parts: Sequence[Columns], called: str, name: str) -> Any:
    """Return a field of all parts as one Arrow array. Raises: NeedsRows, also if their types differ."""
    wholes = [each.combine_chunks() if type(each) is pa.ChunkedArray else each for each in _stored_texts(parts, name)]
    if wholes and all(map(_has_short_dictionary, wholes, parts)):
        with suppress(pa.ArrowException):  # their indexes have different types, or too few bits
            return pa.concat_arrays([rows_of(whole, part.places) for whole, part in zip(wholes, parts, strict=True)])
    array, _ = joined_array(parts, name, called)
    return array


def _has_short_dictionary(column: Any, part: Columns) -> bool:
    """Return whether merging a column's dictionary with others is quicker than decoding the part's rows."""
    return isinstance(column, pa.DictionaryArray) and len(column.dictionary) <= len(part)


def _pieces(
    parts: Sequence[Columns], starts: Sequence[int], on_rows: Callable[[int], None] | None, indexes: Sequence[int]
) -> Iterator[Columns]:
    """Yield the rows of each part that are among these ascending indexes. `starts` has the first index of each part."""
    if on_rows is not None:
        on_rows(len(indexes))
    ascending = np.asarray(indexes)
    spans = pairwise(ascending.searchsorted(starts).tolist())
    for part, start, (first, end) in zip(parts, starts, spans, strict=False):
        if first < end:
            low, high = indexes[first] - start, indexes[end - 1] - start
            are_consecutive = high - low == end - 1 - first
            yield part[low : high + 1] if are_consecutive else part.at(ascending[first:end] - start)


def _rows(pieces: Callable[[Sequence[int]], Iterator[Columns]], indexes: Sequence[int]) -> list[Any]:
    return reduce(iadd, (piece.tolist() for piece in pieces(indexes)), [])


def _cells(
    pieces: Callable[[Sequence[int]], Iterator[Columns]], names: Collection[str], indexes: Sequence[int]
) -> Cells:
    found = [piece.cells(names) for piece in pieces(indexes)]
    return {name: reduce(iadd, (each[name] for each in found), []) for name in names}


class Gatherer:
    """Joins batches again and again. If few rows come from the same blocks as before, it joins those blocks once."""

    def __init__(self) -> None:
        self._starts: dict[Block, int] = {}
        """The blocks of the last call, each with the index of its first row in `_whole`."""
        self._whole: Block | None = None

    def joined(self, *parts: Columns) -> Columns:
        """Return the rows of `parts`, one after the other."""
        blocks = dict.fromkeys(part.block for part in parts)
        if len(blocks) == 1:
            return Columns(parts[0].block, np.concatenate(list(map(_indexes, parts)))) if parts[1:] else parts[0]
        if blocks.keys() <= self._starts.keys() and sum(map(len, parts)) <= _FEW_ROWS:
            self._whole = self._whole or JoinedBlock(list(map(Columns, self._starts)))
            return Columns(self._whole, np.concatenate([_indexes(part) + self._starts[part.block] for part in parts]))
        self._starts = dict(zip(blocks, accumulate((block.length for block in blocks), initial=0), strict=False))
        self._whole = None
        return Columns(JoinedBlock(parts))


def _indexes(part: Columns) -> Array:
    places = part.places
    return np.arange(places.start, places.stop) if isinstance(places, slice) else places
