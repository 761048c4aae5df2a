"""The rows of several batches as one batch. Nothing is read or copied until it is asked for."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from itertools import accumulate, pairwise
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Block, Cells, Columns
from streamweave_lab.columns.copied import copy_of
from streamweave_lab.columns.derived import DerivedBlock, Field
from streamweave_lab.columns.vector import Array, Vector

_FEW_ROWS = 2048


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
            self._whole = self._whole or GatheredBlock(list(map(Columns, self._starts)))
            return Columns(self._whole, np.concatenate([_indexes(part) + self._starts[part.block] for part in parts]))
        self._starts = dict(zip(blocks, accumulate((block.length for block in blocks), initial=0), strict=False))
        self._whole = None
        return Columns(GatheredBlock(parts))


def _indexes(part: Columns) -> Array:
    places = part.places
    return np.arange(places.start, places.stop) if isinstance(places, slice) else places


class GatheredBlock(Block):
    """The rows of `parts`, one after the other. All are dicts with the same fields, but may have different sources."""

    def __init__(self, parts: Sequence[Columns]) -> None:
        super().__init__(
            sum(map(len, parts)), partial(_column, parts), names=parts[0].names, cells=partial(_cells, parts)
        )
        self.settled = [*dict.fromkeys(name for part in parts for name in part.block.settled)]
        self._parts = parts

    def _make_vector(self, name: str) -> Vector:
        vectors = [part.vector(name) for part in self._parts]
        if len({(each.kind, id(each.labels), each.is_cut, each.zone) for each in vectors}) > 1:
            return super()._make_vector(name)
        missing = np.concatenate(list(map(_missing, vectors)))
        values = np.concatenate([each.values for each in vectors])
        return vectors[0]._replace(values=values, missing=missing if missing.any() else None)


def _missing(vector: Vector) -> Array:
    return np.zeros(len(vector.values), bool) if vector.missing is None else vector.missing


def _column(parts: Sequence[Columns], name: str) -> Any:
    """Return a field of all parts as one Arrow array. Raises: NeedsRows if their types differ."""
    alone = [Columns(DerivedBlock(len(part), {name: Field(part, name)})) for part in parts]
    return copy_of(*alone).array(name)


def _cells(parts: Sequence[Columns], names: Collection[str], indexes: Sequence[int]) -> Cells:
    ascending = np.asarray(indexes)
    starts = np.cumsum([0, *map(len, parts)])
    cells: Cells = {name: [] for name in names}
    for part, start, (first, end) in zip(parts, starts, pairwise(ascending.searchsorted(starts)), strict=False):
        for name, values in part.at(ascending[first:end] - start).cells(names).items():
            cells[name] += values
    return cells
