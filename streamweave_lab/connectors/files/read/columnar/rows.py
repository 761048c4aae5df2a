"""ColumnarRows: turns the record batches of one Parquet or Arrow file into dicts. It needs pyarrow."""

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

_CELLS = 4096
"""How many cells become Python objects at once. The event loop cannot run meanwhile."""
_FEWEST_ROWS = 16
"""So many rows come first, for a reader that only wants a look, and at least so many in each step."""


class Column(NamedTuple):
    """One column of a batch."""

    name: str
    values: Values
    """Gives the values of equal slices of `arrays`."""
    arrays: list[Any]
    """Arrow arrays; or one range; or one list that repeats a value."""


class ColumnarRows:
    """The rows of an open file."""

    _in_large_batches = False

    def __init__(self, file: ColumnarFile, content: Content) -> None:
        self._file, self._content, self._name = file, content, content.name
        self._fields = dict(zip(unique_names(file.schema.names), file.schema, strict=True))
        # A program that filters or divides a table keeps its metadata, whose numbers are then those of other rows.
        indexes = range_indexes(file.schema)
        count = file.count_rows() if indexes else None
        self._indexes = {name: numbers for name, numbers in indexes.items() if count in (None, len(numbers))}
        self.names = [*self._fields, *self._indexes]
        """The names of the columns. One that comes again has a number."""
        self._step = _FEWEST_ROWS

    def keys(self) -> str:
        """Return all names, also the nested ones, each in double quotes."""
        nested = (each.name for field in self._fields.values() for each in fields_in(field))
        return "".join(f'"{name}"' for name in (*self.names, *nested))

    def read(self, names: Sequence[str], same: Mapping[str, Any], start: int) -> Generator[Records, None, None]:
        """Yield the rows after `start` with the columns `names`. Those in `same` have that value in each row."""
        stored = {name: values_for(self._fields[name]) for name in names if name in self._fields}
        has_repeats = len(set(self._file.schema.names)) < len(self._fields)
        wanted = None if has_repeats or len(stored) == len(self._fields) else list(stored)
        with closing(self._file.batches(wanted, start, self._in_large_batches)) as batches:
            for batch in batches:
                if (at := max(0, start - batch.first)) < batch.rows.num_rows:
                    yield from self._records(batch, list(self._columns(batch, names, stored, same)), at)
                    start = batch.first + batch.rows.num_rows  # a decoder that begins again may cut them elsewhere

    def _records(self, batch: Batch, columns: list[Column], at: int) -> Iterator[Records]:
        """Yield the rows of a batch from the index `at` on."""
        while count := min(self._step, batch.rows.num_rows - at):
            yield Records(batch.first + at, self._rows(columns, batch.first, at, count), [batch.checksum] * count, {})
            at += count
            self._step = max(_FEWEST_ROWS, min(_CELLS // max(4, len(columns)), self._content.room))

    def _columns(
        self, batch: Batch, names: Sequence[str], stored: Mapping[str, Values], same: Mapping[str, Any]
    ) -> Iterator[Column]:
        arrays, finer = _by_name(batch.rows), {} if batch.finer is None else _by_name(batch.finer)
        count = batch.rows.num_rows
        for name in names:
            if name in same:
                yield Column(name, list, [[same[name]] * count])
            elif name in self._indexes:
                if len(numbers := self._indexes[name][batch.first : batch.first + count]) == count:
                    yield Column(name, list, [numbers])
            elif name in finer:
                yield Column(name, partial(int96_values, stored[name]), [arrays[name], finer[name]])
            else:
                yield Column(name, stored[name], [arrays[name]])

    def _rows(self, columns: list[Column], first: int, at: int, count: int) -> list[Any]:
        """Return rows as dicts. A row with a value that Python cannot hold, such as the year 10000, is refused."""
        cells, problems = {}, {}
        for name, values, arrays in columns:
            try:
                cells[name] = values(*(array[at : at + count] for array in arrays))
            except (ValueError, OverflowError):
                cells[name] = [None] * count
                for index in range(count):
                    try:
                        [cells[name][index]] = values(*(array[at + index : at + index + 1] for array in arrays))
                    except (ValueError, OverflowError) as error:
                        problems[index] = f"the value of {name!r} cannot be read ({error}); leave it out with columns="
        rows = as_dicts(cells, count)
        for index, problem in problems.items():
            rows[index] = bad_record(rows[index], f"{self._name}, row {first + at + index + 1}: {problem}")
        return rows


def _by_name(batch: Any) -> dict[str, Any]:
    return dict(zip(unique_names(batch.schema.names), batch.columns, strict=True))


__all__ = ["Column", "ColumnarRows"]
