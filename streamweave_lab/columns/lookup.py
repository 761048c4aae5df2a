"""Look the keys of a batch up in a table: once for each distinct key, and not for each row."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import date, datetime
from functools import partial
from itertools import repeat
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.batch import BLOCK_ROWS, Columns
from streamweave_lab.columns.derived import DerivedBlock, names_in
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.vector import Array, Vector, vector_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.equality import join_key

_SMALL = 4 * BLOCK_ROWS
"""Rows of a table whose columns are converted whole. That would hold the loop up for a larger one."""


class Found(NamedTuple):
    """The result for one batch."""

    columns: Columns
    unmatched: int
    """How many rows have no match."""
    unmatched_keys: list[Any]
    """The key of one of these rows, unless all their keys are missing. The keys of a batch are of one kind."""


class ColumnLookup:
    """`places` has the row of each `join_key`, and `added` the cells of the table. The row `nowhere` has only None."""

    def __init__(
        self, key: Expression, places: Mapping[Any, int], added: Mapping[str, Sequence[Any]], nowhere: int
    ) -> None:
        self._key, self._places, self._added, self._nowhere = key, places, added, nowhere
        self._whole: dict[str, Vector | str] = {}
        """The columns of a small table that were asked for, or why they cannot be given."""
        self._last_keys: Sequence[Any] | None = None
        self._last_places = np.empty(0, int)

    def look_up(self, columns: Columns) -> Found:
        """Return the rows with the table's columns. Raises: NeedsRows, also if they have one of these already."""
        names = names_in(columns)
        if not self._added.keys().isdisjoint(names):
            raise NeedsRows("the items have a column of the table")
        keys, codes, missing = self._distinct_keys(columns)
        places = self._places_of(keys).take(codes)
        if missing is not None:
            places[missing] = self._nowhere
        is_unmatched = places == self._nowhere
        unmatched, examples = int(np.count_nonzero(is_unmatched)), []
        if unmatched:
            with_key = is_unmatched if missing is None else is_unmatched & ~missing
            first = with_key.argmax()
            examples = [keys[codes[first]]] if with_key[first] else []
        made = {name: partial(self._vector, name, places, is_unmatched if unmatched else None) for name in self._added}
        block = DerivedBlock(columns, [*names, *made], made, partial(self._new_rows, places))
        return Found(Columns(block), unmatched, examples)

    def _distinct_keys(self, columns: Columns) -> tuple[Sequence[Any], Array, Array | None]:
        """Return some keys, the index of each row's key among them, and the rows whose key is missing."""
        vectors = [columns.vector(name) for name in self._key.fields]
        masks = [each.missing for each in vectors if each.missing is not None]
        missing, first = np.logical_or.reduce(masks) if masks else None, vectors[0]
        if self._key.symbol == "field" and first.labels is not None and len(first.labels) <= _SMALL:
            return first.labels, first.values, missing
        if self._key.symbol == "field" and first.kind == "int":
            # Rounded, so that the next batch probably has the same range.
            low, high = int(first.values.min()) // 256 * 256, (int(first.values.max()) // 256 + 1) * 256
            if high - low <= len(columns):
                return range(low, high), first.values - low, missing
        groups, keys = by_code_and_key(np.zeros(len(columns), int), 1, self._key, columns)
        return keys, groups.of_row, missing

    def _places_of(self, keys: Sequence[Any]) -> Array:
        is_known = keys is self._last_keys or (isinstance(keys, range) and keys == self._last_keys)
        if not is_known:
            self._last_keys, self._last_places = keys, np.empty(0, int)
        if new := keys[len(self._last_places) :]:  # a list of labels grows
            joinable = new if {str, int}.issuperset(map(type, new)) else map(join_key, new)
            places = np.fromiter(map(self._places.get, joinable, repeat(self._nowhere)), int, len(new))
            self._last_places = np.concatenate((self._last_places, places))
        return self._last_places

    def _vector(self, name: str, places: Array, is_unmatched: Array | None) -> Vector:
        cells = self._added[name]
        if len(cells) > _SMALL:
            return _vector_of_cells(name, list(map(cells.__getitem__, places.tolist())))
        if name not in self._whole:
            try:
                self._whole[name] = _whole_column(name, cells)
            except NeedsRows as reason:
                self._whole[name] = str(reason)
        if isinstance(whole := self._whole[name], str):
            raise NeedsRows(whole)
        vector = whole.at(places)
        return vector._replace(missing=is_unmatched) if whole.missing is None else vector

    def _new_rows(self, places: Array, rows: list[Any], indexes: Sequence[int]) -> list[Any]:
        made = [dict(row) for row in rows]
        chosen = places[indexes].tolist()
        for name, cells in self._added.items():
            for row, place in zip(made, chosen, strict=True):
                row[name] = cells[place]
        return made


def _whole_column(name: str, cells: Sequence[Any]) -> Vector:
    """Return a column of the table. If only its last cell is missing, leave that unmarked: it saves a pass a batch."""
    vector = _vector_of_cells(name, cells)
    has_gaps = vector.missing is not None and vector.missing[:-1].any()
    return vector if has_gaps else vector._replace(missing=None)


def _vector_of_cells(name: str, cells: Sequence[Any]) -> Vector:
    """Return Python values as a Vector. Raises: NeedsRows if that would change the type of one."""
    kinds = set(map(type, cells)) - {type(None)}
    if len(kinds) > 1:
        raise NeedsRows(f"{name!r} of the table has values of several types")
    kind = kinds.pop() if kinds else float
    if issubclass(kind, datetime):
        if len({each.tzinfo is None for each in cells if each is not None}) > 1:
            raise NeedsRows(f"{name!r} of the table has times with and without a zone")
        if any(getattr(each, "nanosecond", 0) for each in cells):
            raise NeedsRows(f"{name!r} of the table has times with nanoseconds")
    elif kind not in (bool, int, float, str, date):
        raise NeedsRows(f"{name!r} of the table has values of the type {kind.__name__}")
    try:
        return vector_of(name, pa.array(cells))
    except (pa.ArrowException, ArithmeticError, TypeError, ValueError):
        raise NeedsRows(f"Arrow has no type for the values of {name!r}") from None
