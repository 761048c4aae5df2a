"""Call the function of a MapBatches, and find the rows on which it fails by halving their table."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from streamweave_lab.columns.arrays import is_plain, without_nan
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock, copy_of
from streamweave_lab.columns.derived import DerivedBlock, fields_of
from streamweave_lab.columns.python_values import python_values
from streamweave_lab.columns.vector import vector_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.operators.calls.attempts import WrongResultsError
from streamweave_lab.operators.frames.formats import array_of_cells, arrays_in, as_format, check_order
from streamweave_lab.operators.function_base import Failed
from streamweave_lab.operators.reshaping.base import Row, row_of

if TYPE_CHECKING:
    from streamweave_lab.operators.frames.map_batches import MapBatches

_Arrays = dict[str, Any]
_MOST_PYTHON_ROWS = 4096
"""Arrow keeps the event loop waiting while it converts a column of Python values."""
_MANY_REFUSED = 100
_MOST_FIELDS = 10_000
"""With more, the names of the fields are probably data, and a table of them would be huge."""


class TableCalls:
    """The calls of one node in one run. Only one thread uses this at a time."""

    def __init__(self, node: MapBatches) -> None:
        self._name = node.name
        self._format = node.format
        self._most_rows = node.batch
        self._types: dict[str, Any] = {}
        """The latest type of each field. It keeps that in a batch in which it has no value."""
        self._accepted: dict[str, None] = {}
        """The fields of the calls that have succeeded. Each has a column, also if no row of a batch has it."""
        self._refused = 0
        self.is_stopped = False
        """Set from any thread, to have no further call begin."""

    def outcome(
        self, f: Callable[[Any], Any], parts: Sequence[Sequence[Any]], *, ends_at_error: bool
    ) -> tuple[Any, Failed]:
        """Return the results for some batches, as a list or columns, and the index and error of each bad row."""
        items = _joined(parts)
        results = []
        failed: Failed = []
        everything = range(len(items))
        size = self._most_rows if isinstance(items, Columns) else min(self._most_rows, _MOST_PYTHON_ROWS)
        todo = [everything[start : start + size] for start in everything[::size]][::-1]
        while todo and not self.is_stopped:
            span = todo.pop()
            try:
                results.append(self._call(f, items[span.start : span.stop]))
            except user_failure() as error:
                # Halving would hide a wrong number of rows: an aggregate of one row has one row.
                if len(span) > 1 and not isinstance(error, WrongResultsError):
                    todo += span[len(span) // 2 :], span[: len(span) // 2]
                elif ends_at_error:
                    return _joined(results), [(span.start, error)]
                else:
                    failed += [(index, error) for index in span]
                    self._note_refusals(len(span), error)
        return _joined(results), failed

    def _note_refusals(self, rows: int, error: BaseException) -> None:
        """Warn in `run_to_end()`, which shows nothing meanwhile, if the function itself seems to be wrong."""
        before = self._refused
        self._refused += rows
        if before < _MANY_REFUSED <= self._refused and not self._accepted:
            warn_once(
                "data.all_refused",
                f"its function has failed for each of the first {_MANY_REFUSED} rows, with {type(error).__name__}, and "
                f'the search for bad rows is slow; check the function and format="{self._format}", and disconnect the '
                f"port error to see the traceback",
            )

    def _call(self, f: Callable[[Any], Any], items: Any) -> Sequence[Any]:
        given = self._arrays(items)
        for name, array in given.items():
            if array.null_count == len(array) and name in self._types:
                given[name] = pa.nulls(len(array), self._types[name])
        types = {name: array.type for name, array in given.items() if not pa.types.is_null(array.type)}
        if len(self._types) < _MOST_FIELDS:
            self._types = types | self._types  # an odd value changes a known type only if the function accepts it
        table, given = as_format(given, self._format)
        arrays = arrays_in(f(table), len(items), self._name)
        check_order(given, arrays, self._name)
        self._types |= types
        self._accepted |= dict.fromkeys(given)
        # The other columns keep the values that have come, of which Arrow may have lost the class or the zone.
        changed = {name: array for name, array in arrays.items() if not _is_same(given.get(name), array)}
        if isinstance(items, Columns):
            with suppress(NeedsRows):
                return _as_columns(items, [*arrays], changed)
        return _as_rows([*map(row_of, items)], [*arrays], changed)

    def _arrays(self, items: Any) -> _Arrays:
        if isinstance(items, Columns):
            with suppress(NeedsRows):
                table = items.table()
                return dict(zip(table.schema.names, map(without_nan, table.columns), strict=True))
        rows = [item if type(item) is dict else row_of(item) for item in items]
        names = dict.fromkeys(chain(self._accepted, *rows))
        if len(names) > _MOST_FIELDS or not {str}.issuperset(map(type, names)):
            raise ValueError(
                f"a table can have up to {_MOST_FIELDS:,} fields, whose names are texts; "
                f"choose them with a sw.Select or sw.Map before {self._name}"
            )
        return {name: array_of_cells(name, [row.get(name) for row in rows]) for name in names}


def _is_same(given: Any, returned: Any) -> bool:
    if given is None:
        return False
    return bool(given.null_count == returned.null_count == len(given) or given.equals(returned))


def _joined(parts: Sequence[Any]) -> Any:
    """Return some batches as one: as columns if all are columns of the same types, and otherwise as a list."""
    if len(parts) == 1:
        return parts[0]
    if parts and all(isinstance(part, Columns) for part in parts):
        with suppress(NeedsRows):
            return copy_of(*parts)
    return [*chain.from_iterable(parts)]


def _as_columns(items: Columns, names: list[str], changed: _Arrays) -> Columns:
    """Return the result as columns. Raises: NeedsRows unless Python is sure to hold all its values."""
    for name, array in changed.items():
        if not is_plain(array.type):
            raise NeedsRows
        if pa.types.is_temporal(array.type):
            vector_of(name, array)
    copies = {name: pa.concat_arrays([array]) for name, array in changed.items()}  # the function may reuse its arrays
    fields = fields_of(items) | fields_of(Columns(ArrowBlock(len(items), copies, {})))
    if not fields.keys() >= {*names}:  # it has a field of earlier batches
        raise NeedsRows
    return Columns(DerivedBlock(len(items), {name: fields[name] for name in names}))


def _as_rows(rows: list[Row], names: list[str], changed: _Arrays) -> list[Row]:
    """Return the result as rows. A field that a row lacks stays absent, unless the function has changed its column."""
    new_cells = as_dicts({name: python_values(array) for name, array in changed.items()}, len(rows))
    merged = map(dict.__or__, rows, new_cells)
    return [{name: row[name] for name in names if name in row} for row in merged]
