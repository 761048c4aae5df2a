"""A batch of items that is held as table columns. Its rows become Python objects only if somebody asks for them.

A source reads some thousand rows into a `Block`, and sends a `Columns` (a selection of the block's rows) in place of a
list. A node that can work on columns asks it for a `Vector`, the NumPy form of one field. Any other node iterates over
it, and gets ordinary rows. `NeedsRows` tells the engine to give the node this batch as rows instead.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, overload

import numpy as np

from streamweave_lab.columns.vector import Array, KnownLabels, Vector, vector_of
from streamweave_lab.graph.on_columns import InColumns, NeedsRows

BLOCK_ROWS = 8192
"""A good number of rows for a Block: fixed costs are small then, and a column is converted within a millisecond."""


class Block:
    """Consecutive rows that a source has read as a table. None of them is one that the source would refuse.

    The source gives two functions, which must still work after it has read on or was closed:

    - `column(name)` returns one field of all rows as an Arrow array. If it cannot, it returns None or raises NeedsRows.
    - `rows(indexes)` returns some rows exactly as the source would have given them without columns. The indexes are a
      range or a list, ascending.

    `names` are all fields of the rows, if they are known without making a row.
    """

    with_one_zone: Collection[str] = ()
    """The fields whose datetimes are known to have the same zone in all rows. In a text file, each has its own."""

    def __init__(
        self,
        length: int,
        column: Callable[[str], Any | None],
        rows: Callable[[Sequence[int]], list[Any]],
        names: Collection[str] | None = None,
    ) -> None:
        self.length = length
        self.rows = rows
        self.names = names
        self._column = column
        self._vector_or_reason: dict[str, Vector | str] = {}
        """A cache by field name: the converted column, or the message of the NeedsRows that it raised."""
        self.seconds: Array | None = None
        """The event times of all rows, once computed. A source that merges files does that before the engine."""
        self.known_labels: KnownLabels = {}
        """A cache of the texts and dates in each column. A source shares it among its blocks, to convert each once."""

    def vector(self, name: str) -> Vector:
        """Return a whole column. Raises: NeedsRows."""
        return cached_vector(self._vector_or_reason, name, self._make_vector)

    def _make_vector(self, name: str) -> Vector:
        if (column := self._column(name)) is None:
            raise NeedsRows(f"the table has no column {name!r}")
        return vector_of(name, column, self.known_labels)


def cached_vector(cache: dict[str, Vector | str], name: str, make: Callable[[str], Vector]) -> Vector:
    """Return `make(name)`, which is called only once. If it raises NeedsRows, the cache keeps the reason instead."""
    if name not in cache:
        try:
            cache[name] = make(name)
        except NeedsRows as reason:
            cache[name] = str(reason)
    if isinstance(vector := cache[name], str):
        raise NeedsRows(vector)
    return vector


class Columns(InColumns, Sequence[Any]):
    """Rows of a Block in the place of a list of items. Slices cost nothing; indexing and iterating make rows.

    `at` selects the rows by their indexes in the block; the default is all of them.
    """

    __slots__ = ("_indexes", "_rows", "block")

    def __init__(self, block: Block, at: range | Array | None = None) -> None:
        self.block = block
        self._indexes = range(block.length) if at is None else at
        """The rows of the block that are selected. An array may have them in any order, and more than once."""
        self._rows: list[Any] | None = None
        """The result of `tolist`, once it has been called."""

    def __len__(self) -> int:
        return len(self._indexes)

    @overload
    def __getitem__(self, index: int) -> Any: ...
    @overload
    def __getitem__(self, index: slice) -> Columns: ...
    def __getitem__(self, index: int | slice) -> Any:
        if isinstance(index, slice):
            return Columns(self.block, self._indexes[index])
        return self.block.rows([int(self._indexes[index])])[0]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.tolist())

    def __repr__(self) -> str:
        return f"<{len(self)} rows as columns>"

    def tolist(self) -> list[Any]:
        """Return the rows. Each call returns the same list, so that branches of a graph share their items."""
        if self._rows is None:
            indexes = self._indexes
            if not len(indexes):
                self._rows = []
            elif isinstance(indexes, range) and indexes.step == 1:
                self._rows = self.block.rows(indexes)
            else:  # the block wants ascending indexes without repeats
                distinct, positions = np.unique(np.asarray(indexes), return_inverse=True)
                distinct_rows = self.block.rows(distinct.tolist())
                self._rows = list(map(distinct_rows.__getitem__, positions.tolist()))
        return self._rows

    def at(self, indexes: Array) -> Columns:
        """Return the rows with these indexes, which count from the first row of this batch."""
        selected = self._indexes
        if not isinstance(selected, range):
            return Columns(self.block, selected[indexes])
        is_from_first = selected.start == 0 and selected.step == 1
        return Columns(self.block, indexes if is_from_first else indexes * selected.step + selected.start)

    def vector(self, name: str) -> Vector:
        """Return a field of these rows. Raises: NeedsRows."""
        return self.block.vector(name).at(self.places)

    @property
    def places(self) -> slice | Array:
        """The indexes of these rows in their Block, for indexing NumPy arrays: a slice if they are consecutive."""
        selected = self._indexes
        if isinstance(selected, range) and selected.step == 1 and len(selected):
            return slice(selected[0], selected[0] + len(selected))
        return np.asarray(selected, int)
