"""The node Lookup for a batch that is held as columns: it adds the columns of a fixed table to the rows, by key.

Each distinct key of a batch is looked up once. NumPy then gives every row of the batch the index of its table row.
The added columns (`Vector`s) and the Python rows are made from these indexes only if a later node asks for them.
`NeedsRows` tells the engine to handle the batch row by row instead.

A Vector has an array of `values`, and a mask `missing` for the rows without a value; the mask is None if all have one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import repeat
from typing import Any, NamedTuple

import numpy as np

from streamweave_lab.columns.batch import BLOCK_ROWS, Columns, cached_vector, places_of
from streamweave_lab.columns.derived import NewColumn, with_columns
from streamweave_lab.columns.evaluation import missing_in_any
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.listed import vector_of_cells
from streamweave_lab.columns.vector import Array, Vector
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.equality import join_key

_SMALL = 4 * BLOCK_ROWS
"""Up to this many cells of a table, or distinct keys, are converted at once. More would block the event loop."""


class LookupResult(NamedTuple):
    """The result for one batch."""

    columns: Columns
    unmatched: int
    """How many rows have no match."""
    unmatched_keys: list[Any]
    """The key of the first such row that has one, if any. One example will do: a batch's keys are of one kind."""


class ColumnLookup:
    """Looks up the batches of one node.

    `row_by_key` has the index of the table row for each key, as `join_key` normalises it. `table_columns` has the cells
    of the columns to add. Each ends with an extra None, at the index `no_match_row`, for the keys without a match.
    """

    def __init__(
        self,
        key: Expression,
        row_by_key: Mapping[Any, int],
        table_columns: Mapping[str, Sequence[Any]],
        no_match_row: int,
    ) -> None:
        self._key = key
        self._row_by_key = row_by_key
        self._table_columns = table_columns
        self._no_match_row = no_match_row
        self._vector_or_reason: dict[str, Vector | str] = {}
        """A cache for a small table: each converted column, or the message of the NeedsRows that it raised."""
        self._last_keys: Sequence[Any] | None = None
        """The distinct keys of the last batch. The next batch often has the same."""
        self._last_table_rows = np.empty(0, int)
        """The table row of each of `_last_keys`."""

    def look_up(self, columns: Columns) -> LookupResult:
        """Return the rows with the table's columns. Raises: NeedsRows, also if they have one of these already."""
        if not self._table_columns.keys().isdisjoint(columns.names):
            raise NeedsRows("the items have a column of the table")
        keys, codes, missing = self._distinct_keys(columns)
        table_rows = self._table_rows_of(keys).take(codes)
        if missing is not None:
            table_rows[missing] = self._no_match_row
        is_unmatched = table_rows == self._no_match_row
        unmatched = int(np.count_nonzero(is_unmatched))
        sample_keys = []
        if unmatched:
            with_key = is_unmatched if missing is None else is_unmatched & ~missing
            first = with_key.argmax()  # the first True, or 0 if there is none
            sample_keys = [keys[codes[first]]] if with_key[first] else []
        unmatched_mask = is_unmatched if unmatched else None
        added = {
            name: NewColumn(
                partial(self._matched_column, name, table_rows, unmatched_mask), partial(_matched, cells, table_rows)
            )
            for name, cells in self._table_columns.items()
        }
        return LookupResult(with_columns(columns, added), unmatched, sample_keys)

    def _distinct_keys(self, columns: Columns) -> tuple[Sequence[Any], Array, Array | None]:
        """Return a list of distinct keys, each row's index in it (its code), and the mask of rows without a key.

        The list may also have keys that no row of the batch has.
        """
        vectors = [columns.vector(name) for name in self._key.fields]
        missing = missing_in_any(*vectors)
        first = vectors[0]
        # A column of texts is held as indexes into a list of its distinct values, `labels`.
        if self._key._is_field and first.labels is not None and len(first.labels) <= _SMALL:
            return first.labels, first.values, missing
        if self._key._is_field and first.kind == "int":
            # Take all numbers of a narrow range. Its ends are rounded, so that the next batch probably has the same.
            low = int(first.values.min()) // 256 * 256
            high = (int(first.values.max()) // 256 + 1) * 256
            if high - low <= len(columns):
                return range(low, high), first.values - low, missing
        # Any other key: group the rows by it. All get the code 0, so that only the key tells the groups apart.
        groups, keys = by_code_and_key(codes=np.zeros(len(columns), int), bound=1, key=self._key, columns=columns)
        return keys, groups.of_row, missing

    def _table_rows_of(self, keys: Sequence[Any]) -> Array:
        """Return the table row of each key. Only those that the last batch did not have are looked up."""
        is_known = keys is self._last_keys or (isinstance(keys, range) and keys == self._last_keys)
        if not is_known:
            self._last_keys, self._last_table_rows = keys, np.empty(0, int)
        if new := keys[len(self._last_table_rows) :]:  # batches share a list of labels, which grows at its end
            # `join_key` would not change a str or an int, so spare the calls.
            joinable = new if {str, int}.issuperset(map(type, new)) else map(join_key, new)
            table_rows = np.fromiter(map(self._row_by_key.get, joinable, repeat(self._no_match_row)), int, len(new))
            self._last_table_rows = np.concatenate((self._last_table_rows, table_rows))
        return self._last_table_rows

    def _matched_column(self, name: str, table_rows: Array, is_unmatched: Array | None) -> Vector:
        """Return a column of the table, with one value for each row of the batch."""
        cells = self._table_columns[name]
        if len(cells) > _SMALL:
            return vector_of_cells(name, list(map(cells.__getitem__, table_rows.tolist())))
        whole = cached_vector(self._vector_or_reason, name, partial(_whole_column, cells=cells))
        vector = whole.at(table_rows)
        # `_whole_column` leaves out the mask if only the rows without a match lack a value.
        return vector._replace(missing=is_unmatched) if whole.missing is None else vector


def _matched(cells: Sequence[Any], table_rows: Array, indexes: Sequence[int]) -> list[Any]:
    """Return the cells of a column of the table for some rows of the batch."""
    return list(map(cells.__getitem__, table_rows[places_of(indexes)].tolist()))


def _whole_column(name: str, cells: Sequence[Any]) -> Vector:
    """Return a column of the table. It has no mask if only its extra None is missing, which is faster to use."""
    vector = vector_of_cells(name, cells)
    has_gaps = vector.missing is not None and vector.missing[:-1].any()
    return vector if has_gaps else vector._replace(missing=None)
