"""ColumnarBlocks: turns the record batches of one Parquet or Arrow file into Columns. It needs NumPy and pyarrow."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.batch import BLOCK_ROWS, Block, Columns
from streamweave_lab.columns.times import keep_event_seconds
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.columnar.files import Batch, ColumnarFile
from streamweave_lab.connectors.files.read.columnar.rows import Column, ColumnarRows
from streamweave_lab.connectors.files.read.records.batches import Records, Repeated
from streamweave_lab.connectors.formats.arrow.readable import doubt_about, is_always_readable
from streamweave_lab.connectors.formats.arrow.values import int96_has_nanoseconds
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.source import ahead_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.read.columnar.sources import _ColumnarSource

_FEWEST_ROWS = 500
"""Smaller batches are quicker as rows. As columns, each of very many such files would be opened twice."""
_BLOCK_BYTES = 4 * 2**20
_LARGER = 4
"""A Block is so many times larger if the event loop has little to do for each of its rows."""
_LEAST_ROOM = 1024
"""A Block may have so many rows however many files are open. Their batches are in memory anyway."""


class ColumnarBlocks(ColumnarRows):
    """The rows of an open file, as Columns wherever those give exactly the same."""

    _in_large_batches = True

    def __init__(self, file: ColumnarFile, content: Content, source: _ColumnarSource) -> None:
        super().__init__(file, content)
        self._source = source
        self._doubtful = {name for name, field in self._fields.items() if not is_always_readable(field)}
        self._is_merged = source.time is not None and source._has_several
        self._is_small = source._has_several
        """Whether the last batch was small. A small single file and the rest of a large batch stay columns."""

    def _records(self, batch: Batch, columns: list[Column], at: int) -> Iterator[Records]:
        count = batch.rows.num_rows
        was_small, self._is_small = self._is_small, count < _FEWEST_ROWS
        if was_small and self._is_small:
            self._source._columns_problem = f"its files or their batches have fewer than {_FEWEST_ROWS} rows"
            yield from super()._records(batch, columns, at)
            return
        is_readable = self._doubt(columns, 0, count) is None
        most = BLOCK_ROWS * (_LARGER if is_readable and self._are_quick(columns) else 1)
        most = max(1, min(most, _BLOCK_BYTES * count // max(1, batch.rows.get_total_buffer_size())))
        while at < count:
            end = min(count, at + min(most, max(_LEAST_ROOM, 2 * self._content.room)))
            items = _columns_of(columns, at, end - at)
            if problem := (None if is_readable else self._doubt(columns, at, end)) or self._odd_time(items):
                self._source._columns_problem = problem
                yield from super()._records(batch._replace(rows=batch.rows[:end]), columns, at)
            else:
                yield Records(batch.first + at, items, Repeated(batch.checksum, end - at), {})
            at = end

    def _are_quick(self, columns: list[Column]) -> bool:
        """Return whether the rows need no keys for a merge, and the graph reads no column with many texts."""
        wanted = self._source._columns_wanted
        read = (each.arrays[0] for each in columns if wanted is None or each.name in wanted.fields)
        return not self._is_merged and all(map(_is_quick, read))

    def _doubt(self, columns: list[Column], at: int, end: int) -> str | None:
        """Return why one of these rows might be refused; None if none is."""
        for name, _, arrays in columns:
            if name in self._doubtful and isinstance(arrays[0], pa.Array):
                array, *finer = (each[at:end] for each in arrays)
                if finer and int96_has_nanoseconds(array, finer[0]):
                    return f"{name!r} has INT96 times with nanoseconds"
                if doubt := doubt_about(self._fields[name], array):
                    return f"{name!r} {doubt}"
        return None

    def _odd_time(self, items: Columns) -> str | None:
        """Return why these columns cannot be merged with other files. Their split would make the rows on the loop."""
        source = self._source
        if source.time is not None and self._is_merged:
            try:
                keep_event_seconds(items, source.time, ahead_of(source))
            except NeedsRows as problem:
                return str(problem)
        return None


def _is_quick(values: Any) -> bool:
    if isinstance(values, pa.DictionaryArray):
        return len(values.dictionary) <= BLOCK_ROWS
    return not isinstance(values, pa.Array) or bool(pa.types.is_primitive(values.type))


def _columns_of(columns: list[Column], at: int, count: int) -> Columns:
    by_name = {each.name: each for each in columns}
    column = partial(_column, by_name, slice(at, at + count))
    return Columns(Block(count, column, partial(_rows, columns, at), tuple(by_name)))


def _column(columns: Mapping[str, Column], rows: slice, name: str) -> Any | None:
    if name not in columns:
        return None
    values = columns[name].arrays[0][rows]
    if isinstance(values, range):
        return _integers(np.arange(len(values)) * values.step + values.start)
    if not isinstance(values, list):
        return values
    if values[0] is None:
        return pa.nulls(len(values))
    if not isinstance(values[0], str):  # the number or date in the name of a folder
        return _repeated(values[0], len(values))
    try:
        text = values[0].encode()
    except UnicodeError:
        raise NeedsRows(f"{name!r} is not valid text") from None
    only = pa.LargeStringArray.from_buffers(1, _integers([0, len(text)]).buffers()[1], pa.py_buffer(text))
    return pa.DictionaryArray.from_arrays(_integers(np.zeros(len(values))), only)


def _repeated(value: Any, count: int) -> Any:
    """Return an Arrow array that repeats a value. `pa.repeat` would import pandas."""
    if isinstance(value, bool):
        return _integers(np.full(count, value)).cast(pa.bool_())
    kinds = {int: ("int64", pa.int64()), float: ("float64", pa.float64()), datetime: ("M8[us]", pa.timestamp("us"))}
    stored, kind = kinds.get(type(value), ("M8[D]", pa.date32()))
    numbers = np.full(count, value, stored)
    numbers = numbers.astype(np.int32) if kind == pa.date32() else numbers.view(np.int64)
    return pa.Array.from_buffers(kind, count, [None, pa.py_buffer(numbers)])


def _rows(columns: list[Column], at: int, indexes: Sequence[int]) -> list[Any]:
    rows: Any
    if isinstance(indexes, range) or len(indexes) == 1:
        rows = slice(at + indexes[0], at + indexes[-1] + 1)
        cells = {name: values(*(each[rows] for each in arrays)) for name, values, arrays in columns}
    else:
        rows = _integers(np.asarray(indexes) + at)
        cells = {name: values(*(_taken(each, rows) for each in arrays)) for name, values, arrays in columns}
    return as_dicts(cells, len(indexes))


def _taken(values: Any, rows: Any) -> Any:
    if isinstance(values, list):  # they are all the same
        return values[: len(rows)]
    if isinstance(values, range):
        return [values[row] for row in rows.to_pylist()]
    try:
        return values.take(rows)
    except pa.ArrowNotImplementedError:  # views of texts
        return pa.concat_arrays([values.slice(row, 1) for row in rows.to_pylist()])


def _integers(numbers: Any) -> Any:
    """Return an Arrow array. `pa.array` would import pandas."""
    return pa.Array.from_buffers(pa.int64(), len(numbers), [None, pa.py_buffer(np.asarray(numbers, np.int64))])


__all__ = ["ColumnarBlocks"]
