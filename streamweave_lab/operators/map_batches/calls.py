"""Call the function of a MapBatches, and find the rows on which it fails by halving their table."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, islice, repeat
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import is_plain, without_nan
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock, copy_of
from streamweave_lab.columns.derived import DerivedBlock, fields_of
from streamweave_lab.columns.python_values import python_values
from streamweave_lab.columns.vector import vector_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.on_columns import NeedsRows, items_at
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.graph.walks import time_origins
from streamweave_lab.operators.calls.attempts import WrongResultsError
from streamweave_lab.operators.function_base import Failed
from streamweave_lab.operators.map_batches.formats import (
    NestedCells,
    array_of_cells,
    arrays_in,
    as_format,
    nested_cells,
)
from streamweave_lab.operators.map_batches.order import Arrays, doubt_about_order
from streamweave_lab.operators.reshaping.base import Row, row_of

if TYPE_CHECKING:
    from streamweave_lab.operators.map_batches.node import MapBatches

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
        core = getattr(node._outbox, "core", None)
        origins = time_origins(core.graph._whole or core.graph, node.name) if core else ()
        self._has_times = any(each.time is not None for each in origins)
        self.doubts: dict[str, str] = {}
        """The sentence of each warning, by its event. The node reports them, because a thread cannot."""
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
            part, given = items[span.start : span.stop], None
            try:
                results.append(self._call(f, part, given := self._arrays(part)))
            except user_failure() as error:
                if given is None and len(span) > 1:  # no table holds these rows together
                    todo += _halves(span)
                    continue
                out, errors = self._without_bad_rows(f, part, error, ends_at_error=ends_at_error)
                results += out
                failed += [(span.start + index, each) for index, each in errors]
                if failed and ends_at_error:
                    return _joined(results), failed[:1]
        return _joined(results), failed

    def _without_bad_rows(
        self, f: Callable[[Any], Any], items: Any, error: BaseException, *, ends_at_error: bool
    ) -> tuple[list[Any], Failed]:
        """Return the answer for the good rows of a call that has failed, in a list if there is one, and the others.

        The answers for the halves only show which rows are bad. A function that guesses, as at a format of dates, may
        guess differently in each.
        """
        bad = dict(islice(self._bad_rows(f, items, range(len(items)), error), 1 if ends_at_error else None))
        good = [index for index in range(min(bad) if bad and ends_at_error else len(items)) if index not in bad]
        if self.is_stopped or not good:
            return [], [] if self.is_stopped else [*bad.items()]
        rest = items.at(np.array(good)) if isinstance(items, Columns) else items_at(items, good)
        try:
            out = self._call(f, rest, self._arrays(rest))
        except user_failure() as again:
            refusal = WrongResultsError(
                f"the function of {self._name} raised {type(again).__name__} for {len(good):,} rows together, but for "
                f"none of them alone, so its answers depend on which rows it gets; let it treat each row by itself, "
                f'as with pd.to_datetime(…, format="%d/%m/%Y"), or lower batch= if they are too many'
            )
            refusal.__cause__ = again
            return [], [(index, bad.get(index, refusal)) for index in range(len(items))]
        if not bad:
            self.doubts["data.error_vanished"] = (
                f"its function raised {type(error).__name__}, and then succeeded for the same rows, so it has got "
                f"them several times; catch that error in the function, or use sw.Call for a service that may fail"
            )
        return [out], [*bad.items()]

    def _bad_rows(
        self, f: Callable[[Any], Any], items: Any, span: range, error: BaseException
    ) -> Iterator[tuple[int, BaseException]]:
        """Yield the index and error of each row that fails alone, among some that have failed together."""
        # Halving would hide a wrong number of rows: an aggregate of one row has one row.
        if len(span) == 1 or isinstance(error, WrongResultsError):
            self._note_refusals(len(span), error)
            yield from zip(span, repeat(error))
            return
        for half in _halves(span)[::-1]:
            if self.is_stopped:
                return
            try:
                self._call(f, part := items[half.start : half.stop], self._arrays(part))
            except user_failure() as its_error:
                failure = its_error
            else:
                continue
            yield from self._bad_rows(f, items, half, failure)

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

    def _call(self, f: Callable[[Any], Any], items: Any, given: Arrays) -> Sequence[Any]:
        for name, array in given.items():
            if array.null_count == len(array) and name in self._types:
                given[name] = pa.nulls(len(array), self._types[name])
        types = {name: array.type for name, array in given.items() if not pa.types.is_null(array.type)}
        if len(self._types) < _MOST_FIELDS:
            self._types = types | self._types  # an odd value changes a known type only if the function accepts it
        table, given = as_format(given, self._format)
        arrays = arrays_in(f(table), len(items), self._name)
        if doubt := doubt_about_order(given, arrays, self._name, has_times=self._has_times):
            self.doubts["data.rows_reordered"] = doubt
        self._types |= types
        self._accepted |= dict.fromkeys(given)
        # The other columns keep the values that have come, of which Arrow may have lost the class or the zone.
        changed = {name: array for name, array in arrays.items() if not _is_same(given.get(name), array)}
        if isinstance(items, Columns):
            with suppress(NeedsRows):
                return _as_columns(items, [*arrays], changed)
        return _as_rows([*map(row_of, items)], [*arrays], changed)

    def _arrays(self, items: Any) -> Arrays:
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
        columns = ((name, [row.get(name) for row in rows]) for name in names)
        keeps_nested = self._format == "pandas"
        return {name: (keeps_nested and nested_cells(cells)) or array_of_cells(name, cells) for name, cells in columns}


def _halves(span: range) -> tuple[range, range]:
    """Return the second half and the first."""
    return span[len(span) // 2 :], span[: len(span) // 2]


def _is_same(given: Any, returned: Any) -> bool:
    if given is None:
        return False
    is_alike = (type(given) is NestedCells) == (type(returned) is NestedCells)
    return bool(given.null_count == returned.null_count == len(given) or (is_alike and given.equals(returned)))


def _joined(parts: Sequence[Any]) -> Any:
    """Return some batches as one: as columns if all are columns of the same types, and otherwise as a list."""
    if len(parts) == 1:
        return parts[0]
    if parts and all(isinstance(part, Columns) for part in parts):
        with suppress(NeedsRows):
            return copy_of(*parts)
    return [*chain.from_iterable(parts)]


def _as_columns(items: Columns, names: list[str], changed: Arrays) -> Columns:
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


def _as_rows(rows: list[Row], names: list[str], changed: Arrays) -> list[Row]:
    """Return the result as rows. A field that a row lacks stays absent, unless the function has changed its column."""
    cells = {name: each if type(each) is NestedCells else python_values(each) for name, each in changed.items()}
    new_cells = as_dicts(cells, len(rows))
    merged = map(dict.__or__, rows, new_cells)
    return [{name: row[name] for name in names if name in row} for row in merged]
