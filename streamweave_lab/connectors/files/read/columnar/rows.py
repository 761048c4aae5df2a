"""ColumnarRows: turns the record batches of one Parquet or Arrow file into dicts. It needs pyarrow.

The sources `Parquet` and `Arrow` make one for each file, and call `read` in their background thread. Besides the stored
columns, a row may get constants (such as the file's name), and a pandas RangeIndex, which a file has only as start,
stop and step in its metadata.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import closing
from functools import partial
from typing import Any, NamedTuple

from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.columnar.files import Batch, ColumnarFile
from streamweave_lab.connectors.files.read.records.batches import Records, bad_record
from streamweave_lab.connectors.formats.arrow.pandas_metadata import range_indexes
from streamweave_lab.connectors.formats.arrow.values import Values, fields_in, int96_values, values_for
from streamweave_lab.connectors.formats.headers import unique_names
from streamweave_lab.graph.items.dict_rows import as_dicts

_CELLS_PER_STEP = 4096
"""How many cells become Python objects at once. The event loop cannot run meanwhile."""
_FEWEST_ROWS = 16
"""The fewest rows that are converted at once. The first step has no more, since a merge may only need one row."""


class Column(NamedTuple):
    """One column of a batch."""

    name: str
    values: Values
    """Converts to Python values. It is called with the same slice of each of `arrays`."""
    arrays: list[Any]
    """One Arrow array; or two for INT96 times (in micro- and nanoseconds); or a range; or a list of one constant."""


class ColumnarRows:
    """The rows of an open file. `content` has the file's name, and the limit on records per step."""

    _in_large_batches = False
    """Whether to decode large batches, which pays only for a subclass that keeps the columns."""

    def __init__(self, file: ColumnarFile, content: Content) -> None:
        self._file = file
        self._content = content
        self._name = content.name
        self._fields = dict(zip(unique_names(file.schema.names), file.schema, strict=True))
        # A program that filters a table may keep its metadata. So an index of the wrong length is stale, and ignored.
        indexes = range_indexes(file.schema)
        count = file.count_rows() if indexes else None
        self._range_indexes = {name: numbers for name, numbers in indexes.items() if count in (None, len(numbers))}
        self.names = [*self._fields, *self._range_indexes]
        """The names of the columns. A repeated name gets a number as a suffix."""
        self._rows_per_step = _FEWEST_ROWS
        """How many rows to convert next."""

    def keys(self) -> str:
        """Return all field names, also nested ones, as one text that can be searched for `"name"` as JSON can."""
        nested = (each.name for field in self._fields.values() for each in fields_in(field))
        return "".join(f'"{name}"' for name in (*self.names, *nested))

    def read(self, names: Sequence[str], constants: Mapping[str, Any], start: int) -> Generator[Records, None, None]:
        """Yield the rows after the first `start`, with the columns `names`. `constants` has the constant ones."""
        converters = {name: values_for(self._fields[name]) for name in names if name in self._fields}
        has_repeats = len(set(self._file.schema.names)) < len(self._fields)  # then names cannot select columns
        reads_all = has_repeats or len(converters) == len(self._fields)
        wanted = None if reads_all else list(converters)  # None for all columns
        with closing(self._file.batches(wanted, start, self._in_large_batches)) as batches:
            for batch in batches:
                offset = max(0, start - batch.first)  # `first` is the number of rows before the batch
                if offset < batch.rows.num_rows:
                    yield from self._records(batch, list(self._columns(batch, names, converters, constants)), offset)
                    start = batch.first + batch.rows.num_rows  # the next batch may overlap this one

    def _records(self, batch: Batch, columns: list[Column], offset: int) -> Iterator[Records]:
        """Yield the rows of a batch from the index `offset` on."""
        while count := min(self._rows_per_step, batch.rows.num_rows - offset):
            rows = self._rows(columns, batch.first, offset, count)
            yield Records(first=batch.first + offset, items=rows, checksums=[batch.checksum] * count, detected={})
            offset += count
            rows_that_fit = _CELLS_PER_STEP // max(4, len(columns))  # a narrow row counts as 4 cells
            self._rows_per_step = max(_FEWEST_ROWS, min(rows_that_fit, self._content.max_records_at_once))

    def _columns(
        self, batch: Batch, names: Sequence[str], converters: Mapping[str, Values], constants: Mapping[str, Any]
    ) -> Iterator[Column]:
        """Yield a Column for each of `names`. `converters` has the function that converts each stored column."""
        arrays = _by_name(batch.rows)
        # Parquet's old INT96 times are read twice: `arrays` has them in microseconds, and this in nanoseconds.
        in_nanoseconds = {} if batch.in_nanoseconds is None else _by_name(batch.in_nanoseconds)
        count = batch.rows.num_rows
        for name in names:
            if name in constants:
                yield Column(name, list, [[constants[name]] * count])
            elif name in self._range_indexes:
                numbers = self._range_indexes[name][batch.first : batch.first + count]
                if len(numbers) == count:  # else the index is too short for the file, and is left out
                    yield Column(name, list, [numbers])
            elif name in in_nanoseconds:
                yield Column(name, partial(int96_values, converters[name]), [arrays[name], in_nanoseconds[name]])
            else:
                yield Column(name, converters[name], [arrays[name]])

    def _rows(self, columns: list[Column], first: int, offset: int, count: int) -> list[Any]:
        """Return `count` rows as dicts, from the index `offset` on, of a batch that begins at row `first` of the file.

        A row with a value that Python cannot hold, such as the year 10000, becomes a bad record.
        """
        cells, problems = {}, {}
        for name, values, arrays in columns:
            try:
                cells[name] = values(*(array[offset : offset + count] for array in arrays))
            except (ValueError, OverflowError):  # convert the cells one by one, to find the bad ones
                cells[name] = [None] * count
                for index in range(count):
                    try:
                        [cells[name][index]] = values(*(array[offset + index : offset + index + 1] for array in arrays))
                    except (ValueError, OverflowError) as error:
                        problems[index] = f"the value of {name!r} cannot be read ({error}); leave it out with columns="
        rows = as_dicts(cells, count)
        for index, problem in problems.items():
            rows[index] = bad_record(rows[index], f"{self._name}, row {first + offset + index + 1}: {problem}")
        return rows


def _by_name(batch: Any) -> dict[str, Any]:
    return dict(zip(unique_names(batch.schema.names), batch.columns, strict=True))
