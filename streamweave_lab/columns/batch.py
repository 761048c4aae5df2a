"""Columns: some rows of a table, which become Python objects only if somebody asks for them."""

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

    `column(name)` returns an Arrow array of the values that the rows have in that field; None, or NeedsRows, if it
    cannot. `rows(indexes)` returns these rows exactly as the source would have given them without columns. The indexes
    are a range or a list, ascending. Both may be called after the source has gone on or was closed.
    `names` are all fields of the rows, if they are known without making a row.
    """

    def __init__(
        self,
        length: int,
        column: Callable[[str], Any | None],
        rows: Callable[[Sequence[int]], list[Any]],
        names: Collection[str] | None = None,
    ) -> None:
        self.length, self.rows, self._column, self.names = length, rows, column, names
        self._vectors: dict[str, Vector | str] = {}
        """The columns that were asked for, or why they cannot be given."""
        self.seconds: Array | None = None
        """The event times of all rows, once they are known. A source that merges files needs them before the engine."""
        self.known_labels: KnownLabels = {}
        """The blocks of a source share this, so that a label becomes a Python value only once."""

    def vector(self, name: str) -> Vector:
        """Return a whole column. Raises: NeedsRows."""
        if name not in self._vectors:
            try:
                if (column := self._column(name)) is None:
                    raise NeedsRows(f"the table has no column {name!r}")
                self._vectors[name] = vector_of(name, column, self.known_labels)
            except NeedsRows as reason:
                self._vectors[name] = str(reason)
        if isinstance(vector := self._vectors[name], str):
            raise NeedsRows(vector)
        return vector


class Columns(InColumns, Sequence[Any]):
    """Rows of a Block in the place of a list of items. Slices cost nothing; indexing and iterating make rows."""

    __slots__ = ("_at", "_rows", "block")

    def __init__(self, block: Block, at: range | Array | None = None) -> None:
        self.block = block
        self._at = range(block.length) if at is None else at
        self._rows: list[Any] | None = None

    def __len__(self) -> int:
        return len(self._at)

    @overload
    def __getitem__(self, index: int) -> Any: ...
    @overload
    def __getitem__(self, index: slice) -> Columns: ...
    def __getitem__(self, index: int | slice) -> Any:
        if isinstance(index, slice):
            return Columns(self.block, self._at[index])
        return self.block.rows([int(self._at[index])])[0]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.tolist())

    def __repr__(self) -> str:
        return f"<{len(self)} rows as columns>"

    def tolist(self) -> list[Any]:
        """Return the rows. Each call returns the same list, so that branches of a graph share their items."""
        if self._rows is None:
            at, rows = self._at, self.block.rows
            if not len(at) or (isinstance(at, range) and at.step == 1):
                self._rows = rows(at) if isinstance(at, range) and at else []
            else:
                distinct, places = np.unique(np.asarray(at), return_inverse=True)
                self._rows = list(map(rows(distinct.tolist()).__getitem__, places.tolist()))
        return self._rows

    def at(self, indexes: Array) -> Columns:
        """Return the rows with these indexes."""
        at = self._at
        if not isinstance(at, range):
            return Columns(self.block, at[indexes])
        is_from_first = at.start == 0 and at.step == 1
        return Columns(self.block, indexes if is_from_first else indexes * at.step + at.start)

    def vector(self, name: str) -> Vector:
        """Return a field of these rows. Raises: NeedsRows."""
        return self.block.vector(name).at(self.places)

    @property
    def places(self) -> slice | Array:
        """Where these rows are in their Block."""
        at = self._at
        is_slice = isinstance(at, range) and at.step == 1
        return slice(at[0], at[0] + len(at)) if is_slice and len(at) else np.asarray(at, int)
