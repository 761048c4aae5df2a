"""ColumnarBlocks: passes on the batches of a Parquet or Arrow file as arrays, without making a dict of each row.

A source uses it when the following nodes can calculate on whole columns. They get `Columns`, a sequence of rows that is
backed by a `Block`. The block has two functions: one returns a column as an Arrow array, and the other makes dicts of
some rows when a node does need them.

Where arrays could give another result than rows, or would be slower, this falls back to the dicts of the base class,
and notes why in the source's `_columns_problem`. It needs NumPy and pyarrow.

The base class reads the file, and calls `_records` with each batch and a `Column` for each of its columns. A Column is
`(name, values, arrays)`, where `values(*arrays)` makes Python values. `arrays[0]` has the data: an Arrow array, a range
(a pandas index), or a list that repeats one constant. Only Parquet's old INT96 times have a second array, with the same
times in nanoseconds.
"""

from __future__ import annotations

from collections.abc import Collection, Generator, Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import from_numpy
from streamweave_lab.columns.batch import BLOCK_ROWS, Block, Cells, Columns
from streamweave_lab.columns.times import keep_event_seconds
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.columnar.files import Batch, ColumnarFile
from streamweave_lab.connectors.files.read.columnar.rows import Column, ColumnarRows
from streamweave_lab.connectors.files.read.records.batches import Records, Repeated
from streamweave_lab.connectors.formats.arrow.readable import doubt_about, is_always_readable
from streamweave_lab.connectors.formats.arrow.values import int96_has_nanoseconds
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.source import ahead_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.read.columnar.sources import _ColumnarSource

_TEXT_TYPES = (pa.string(), pa.large_string())
_FEWEST_ROWS = 500
"""Smaller batches are quicker as rows. As columns, each of very many such files would be opened twice."""
_BLOCK_BYTES = 4 * 2**20
"""About the most data in one Block."""
_LARGE_BLOCK_FACTOR = 4
"""A Block is so many times larger if the event loop has little to do for each of its rows."""
_ALWAYS_ALLOWED_ROWS = 1024
"""The limit for many open files never makes a Block smaller than this, as their batches are in memory anyway."""


class ColumnarBlocks(ColumnarRows):
    """The rows of an open file, as Columns wherever those give exactly the same."""

    _in_large_batches = True  # the base class then decodes more rows at a time

    def __init__(self, file: ColumnarFile, content: Content, source: _ColumnarSource) -> None:
        super().__init__(file, content)
        self._source = source
        self._risky_names = {name for name, field in self._fields.items() if not is_always_readable(field)}
        """The columns whose type allows values that Python cannot hold, such as a date after the year 9999."""
        has_several_files = source._has_several
        self._is_merged = source.time is not None and has_several_files
        """Whether the rows are merged with those of other files, by event time."""
        self._is_small = has_several_files
        """Whether the previous batch was small. Only two small batches in a row cause a fallback to rows.

        So a single small file, and the short last batch of a large file, stay columns. With several files this starts
        as True, so that a small first batch is enough.
        """

    def read(self, names: Sequence[str], constants: Mapping[str, Any], start: int) -> Generator[Records, None, None]:
        """Yield the rows after the first `start`, without the numbers and texts that nobody can see."""
        only = (wanted := self._source._columns_wanted) and wanted.only
        if only and only.issubset(names):  # otherwise the error shall name the columns that there are
            # A valid file can have times that Python cannot hold. Their rows are refused wherever the graph runs.
            checked = {name for name in self._risky_names if self._fields[name].type not in _TEXT_TYPES}
            names = [name for name in names if name in only or name in checked]
        return super().read(names, constants, start)

    def _records(self, batch: Batch, columns: list[Column], start: int) -> Iterator[Records]:
        """Yield the rows of a batch from the index `start` on, in blocks of columns where possible."""
        count = batch.rows.num_rows
        was_small = self._is_small
        self._is_small = count < _FEWEST_ROWS
        if was_small and self._is_small:
            self._source._columns_problem = f"its files or their batches have fewer than {_FEWEST_ROWS} rows"
            yield from super()._records(batch, columns, start)
            return
        is_readable = self._why_unreadable(columns, 0, count) is None
        max_rows = BLOCK_ROWS * (_LARGE_BLOCK_FACTOR if is_readable and self._is_cheap_on_loop(columns) else 1)
        rows_that_fit = _BLOCK_BYTES * count // max(1, batch.rows.get_total_buffer_size())
        max_rows = max(1, min(max_rows, rows_that_fit))
        while start < count:
            # The reader lowers `max_records_at_once` while many files are open, so that they fit in memory.
            allowed_rows = max(_ALWAYS_ALLOWED_ROWS, 2 * self._content.max_records_at_once)
            end = min(count, start + min(max_rows, allowed_rows))
            items = _columns_of(columns, start, end - start)
            problem = None if is_readable else self._why_unreadable(columns, start, end)
            problem = problem or self._why_no_event_times(items)
            if problem:
                self._source._columns_problem = problem
                yield from super()._records(batch._replace(rows=batch.rows[:end]), columns, start)
            else:
                yield Records(batch.first + start, items, checksums=Repeated(batch.checksum, end - start), detected={})
            start = end

    def _is_cheap_on_loop(self, columns: list[Column]) -> bool:
        """Return whether rows cost the event loop little: no files are merged, and all used columns are cheap."""
        wanted = self._source._columns_wanted  # what the following nodes read
        used = None if wanted is None else wanted.fields - wanted.tested
        used_arrays = (each.arrays[0] for each in columns if used is None or each.name in used)
        return not self._is_merged and all(map(_is_cheap, used_arrays))

    def _why_unreadable(self, columns: list[Column], start: int, end: int) -> str | None:
        """Return why a row from `start` to `end` might have a value that Python cannot hold; None if no row has."""
        for name, _, arrays in columns:
            if name in self._risky_names and isinstance(arrays[0], pa.Array):
                array, *in_nanoseconds = (each[start:end] for each in arrays)
                if in_nanoseconds and int96_has_nanoseconds(array, in_nanoseconds[0]):
                    return f"{name!r} has INT96 times with nanoseconds"
                if reason := doubt_about(self._fields[name], array):
                    return f"{name!r} {reason}"
        return None

    def _why_no_event_times(self, items: Columns) -> str | None:
        """Return why the event times for a merge of files cannot be computed from these columns; None if they can.

        Without those times, the merge would make the rows on the event loop. It is better to make them here, in the
        reading thread.
        """
        source = self._source
        if source.time is not None and self._is_merged:
            try:
                keep_event_seconds(items, source.time, ahead_of(source))
            except NeedsRows as problem:
                return str(problem)
        return None


def _is_cheap(values: Any) -> bool:
    """Return whether a column is cheap to work with: it has plain numbers or times, or few different values."""
    if isinstance(values, pa.DictionaryArray):
        return len(values.dictionary) <= BLOCK_ROWS
    return not isinstance(values, pa.Array) or bool(pa.types.is_primitive(values.type))


def _columns_of(columns: list[Column], start: int, count: int) -> Columns:
    """Return `count` rows from the index `start` on, as Columns."""
    by_name = {each.name: each for each in columns}
    column = partial(_column, by_name, slice(start, start + count))
    return Columns(Block(count, column, names=tuple(by_name), cells=partial(_cells, by_name, start)))


def _column(columns: Mapping[str, Column], rows: slice, name: str) -> Any | None:
    """Return a slice of the column `name` as an Arrow array; None if there is no such column."""
    if name not in columns:
        return None
    values = columns[name].arrays[0][rows]
    if isinstance(values, range):  # a pandas index
        return _integers(np.arange(len(values)) * values.step + values.start)
    if not isinstance(values, list):
        return values
    # A list repeats one value, such as the name of the file.
    if values[0] is None:
        return pa.nulls(len(values))
    if not isinstance(values[0], str):  # the number or date in the name of a folder
        return _repeated(values[0], len(values))
    try:
        text = values[0].encode()
    except UnicodeError:
        raise NeedsRows(f"{name!r} is not valid text") from None
    # A dictionary of one text, to which all rows point. It is built from buffers, since `pa.array` imports pandas.
    dictionary = pa.LargeStringArray.from_buffers(1, _integers([0, len(text)]).buffers()[1], pa.py_buffer(text))
    return pa.DictionaryArray.from_arrays(_integers(np.zeros(len(values))), dictionary)


def _repeated(value: Any, count: int) -> Any:
    """Return an Arrow array that repeats a value. `pa.repeat` would import pandas."""
    if isinstance(value, bool):
        return _integers(np.full(count, value)).cast(pa.bool_())
    types_by_class = {
        int: ("int64", pa.int64()),
        float: ("float64", pa.float64()),
        datetime: ("M8[us]", pa.timestamp("us")),
    }
    numpy_type, arrow_type = types_by_class.get(type(value), ("M8[D]", pa.date32()))  # the only other type is date
    numbers = np.full(count, value, numpy_type)
    numbers = numbers.astype(np.int32) if arrow_type == pa.date32() else numbers.view(np.int64)
    return pa.Array.from_buffers(arrow_type, count, [None, pa.py_buffer(numbers)])


def _cells(columns: Mapping[str, Column], start: int, names: Collection[str], indexes: Sequence[int]) -> Cells:
    """Return some fields of the rows at `indexes`, which count from `start`."""
    chosen = map(columns.__getitem__, names)
    if isinstance(indexes, range) or len(indexes) == 1:
        span = slice(start + indexes[0], start + indexes[-1] + 1)
        return {name: values(*(each[span] for each in arrays)) for name, values, arrays in chosen}
    rows = _integers(np.asarray(indexes) + start)
    return {name: values(*(_take(each, rows) for each in arrays)) for name, values, arrays in chosen}


def _take(values: Any, rows: Any) -> Any:
    """Return the values of a column at the indexes in the Arrow array `rows`."""
    if isinstance(values, list):  # they are all the same
        return values[: len(rows)]
    if isinstance(values, range):
        return [values[row] for row in rows.to_pylist()]
    try:
        return values.take(rows)
    except pa.ArrowNotImplementedError:  # Arrow has no `take` for string views
        return pa.concat_arrays([values.slice(row, 1) for row in rows.to_pylist()])


def _integers(numbers: Any) -> Any:
    """Return an Arrow array of int64. `pa.array` would import pandas."""
    return from_numpy(np.asarray(numbers, np.int64))
