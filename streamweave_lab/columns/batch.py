"""A batch of items that is held as table columns. Its rows become Python objects only if somebody asks for them.

A source reads some thousand rows into a `Block`, and sends a `Columns` (a selection of the block's rows) in place of a
list. A node that can work on columns asks it for a `Vector`, the NumPy form of one field. Any other node iterates over
it, and gets ordinary rows. `NeedsRows` tells the engine to give the node this batch as rows instead.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from operator import attrgetter, itemgetter
from typing import Any, overload

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import plain_array
from streamweave_lab.columns.vector import Array, KnownLabels, Vector, vector_of
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.on_columns import AllNeedRows, InColumns, NeedsRows

Cells = dict[str, list[Any]]
"""The Python values of some rows, by field."""

BLOCK_ROWS = 8192
"""A good number of rows for a Block: fixed costs are small then, and a column is converted within a millisecond."""


class Block:
    """Consecutive rows that a source has read as a table. None of them is one that the source would refuse.

    The source gives two functions, which must still work after it has read on or was closed:

    - `column(name)` returns one field of all rows as an Arrow array. If it cannot, it returns None or raises NeedsRows.
    - `rows(indexes)` returns some rows exactly as the source would have given them without columns. The indexes are a
      range or a list, ascending.

    In the place of `rows` it may give `cells(names, indexes)`, which returns the values of some fields of those rows.
    `names` are all fields of the rows, if they are known without making a row.
    """

    has_dicts = True
    """False if the rows are objects of a class."""
    has_one_zone = True
    """Whether the times of a column all have the zone of its Arrow type. In a text file, each has its own."""
    settled: Collection[str] = ()
    """The fields whose times have a fixed offset in the hour that the clocks repeat."""
    depth = 0
    """How many calculations must be repeated, one inside the other, to make its Python values."""

    def __init__(
        self,
        length: int,
        column: Callable[[str], Any | None],
        rows: Callable[[Sequence[int]], list[Any]] | None = None,
        names: Collection[str] | None = None,
        cells: Callable[[Collection[str], Sequence[int]], Cells] | None = None,
    ) -> None:
        self.length = length
        self.rows = rows or partial(_rows_of_cells, cells, names)
        self.cells = cells or partial(_cells_of_rows, rows)
        self.names = names
        self._column = column
        self._arrays: dict[str, Any] = {}
        self._vector_or_reason: dict[str, Vector | str] = {}
        """A cache by field name: the converted column, or the message of the NeedsRows that it raised."""
        self.seconds: Array | None = None
        """The event times of all rows, once computed. A source that merges files does that before the engine."""
        self.known_labels: KnownLabels = {}
        """A cache of the texts and dates in each column. A source shares it among its blocks, to convert each once."""

    def vector(self, name: str) -> Vector:
        """Return a whole column. Raises: NeedsRows."""
        return cached_vector(self._vector_or_reason, name, self._make_vector)

    def array(self, name: str, places: slice | Array) -> Any:
        """Return some rows of a column as `Columns.array` does. Raises: NeedsRows."""
        return plain_array(self._existing_column(name), places)

    def has_texts(self, name: str) -> bool:
        """Return whether a column is held as Arrow's texts, whose Vector may be slow to make. Raises: NeedsRows."""
        kind = getattr(self._cached_column(name), "type", None)
        return getattr(kind, "value_type", kind) in (pa.string(), pa.large_string(), pa.string_view())

    def has_more_texts(self, name: str, than: int) -> bool:
        """Return whether the dictionary or the first rows of a column have more different texts. Raises: NeedsRows."""
        known = self.known_labels.get(name)  # those of the source's latest block, which spare a new look
        if (known is not None and len(known.values) <= than) or not self.has_texts(name):
            return False
        column = self._existing_column(name)
        return len(column.dictionary if isinstance(column, pa.DictionaryArray) else column[: 2 * than].unique()) > than

    def coded_texts(self, name: str, places: slice | Array) -> tuple[Any, Any | None]:
        """Return some rows of a column that `has_texts`, without decoding a dictionary. Raises: NeedsRows.

        The result is a plain array of texts, and an array of each row's index in it; or None if each row has its own.
        """
        column = self._cached_column(name)
        if isinstance(column, pa.DictionaryArray) and not column.dictionary.null_count:
            return plain_array(column.dictionary), plain_array(column.indices, places)
        return self.array(name, places), None

    def _make_vector(self, name: str) -> Vector:
        vector = vector_of(name, self._existing_column(name), self.known_labels)
        return vector if self.has_one_zone else vector._replace(zone=None)

    def _cached_column(self, name: str) -> Any | None:
        if name not in self._arrays:  # each batch of this block asks again, and the source may have to convert it
            self._arrays[name] = self._column(name)
        return self._arrays[name]

    def _existing_column(self, name: str) -> Any:
        if (column := self._cached_column(name)) is None:
            raise NeedsRows(f"the table has no column {name!r}")
        return column


def _rows_of_cells(cells: Any, names: Any, indexes: Sequence[int]) -> list[Any]:
    return as_dicts(cells(names, indexes), len(indexes))


def _cells_of_rows(make_rows: Any, names: Collection[str], indexes: Sequence[int]) -> Cells:
    rows = make_rows(indexes)
    getter: Any = itemgetter if type(rows[0]) is dict else attrgetter
    return {name: list(map(getter(name), rows)) for name in names}


def places_of(indexes: Sequence[int] | Array) -> slice | Array:
    """Return indexes in the form that selects from an array most quickly: a slice if they are consecutive."""
    if isinstance(indexes, range) and indexes.step == 1 and len(indexes):
        return slice(indexes.start, indexes.stop)
    return np.asarray(indexes, int)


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
            distinct, arrange = self._ascending()
            self._rows = arrange(self.block.rows(distinct)) if distinct else []
        return self._rows

    def cells(self, names: Collection[str]) -> Cells:
        """Return the values that the rows have in some of their fields, without making the others."""
        distinct, arrange = self._ascending()
        if not distinct:
            return {name: [] for name in names}
        return {name: arrange(values) for name, values in self.block.cells(names, distinct).items()}

    def _ascending(self) -> tuple[Sequence[int], Callable[[list[Any]], list[Any]]]:
        """Return the indexes as a Block wants them, and the function that puts its answers into this batch's order."""
        indexes = self._indexes
        if isinstance(indexes, range) and indexes.step == 1:
            return indexes, lambda values: values
        indexes = np.asarray(indexes)
        if (indexes[1:] > indexes[:-1]).all():
            return indexes.tolist(), lambda values: values
        distinct, positions = np.unique(indexes, return_inverse=True)
        order = positions.tolist()
        return distinct.tolist(), lambda values: list(map(values.__getitem__, order))

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all fields. Raises: NeedsRows."""
        if self.block.names is None:
            raise NeedsRows("files that overlap in time have different columns")
        return tuple(self.block.names)

    def array(self, name: str) -> Any:
        """Return a field as an Arrow array with the values of the rows, with their NaN and their zone.

        Its type is plain, as `arrays.py` describes, if such a type holds the values. It may share the source's memory.
        Raises: NeedsRows.
        """
        return self.block.array(name, self.places)

    def example(self, name: str) -> Any:
        """Return the first value of a field that is not null, as its row has it. There must be one."""
        (first,) = self[:1].cells([name])[name]
        if first is not None:
            return first
        index = pa.compute.indices_nonzero(self.array(name).is_valid())[0].as_py()
        return self[index:].example(name)

    def table(self, names: Sequence[str] | None = None) -> Any:
        """Return the `array` of these fields, or of all, as an Arrow record batch. Raises: NeedsRows."""
        names = self.names if names is None else names
        if not self.block.has_dicts or set(map(type, names)) != {str}:
            raise AllNeedRows("its items are not dicts with texts as keys")
        return pa.RecordBatch.from_arrays([self.array(name) for name in names], names=list(names))

    def at(self, indexes: slice | Array) -> Columns:
        """Return the rows with these indexes, which count from the first row of this batch."""
        if isinstance(indexes, slice):
            return self[indexes]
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
        return places_of(self._indexes)
