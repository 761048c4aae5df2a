"""CSVBlocks: reads lines of a CSV file as Arrow columns, if that gives exactly what the row parser would.

One pattern proves it for all cells of a block. So Arrow converts only the columns that the graph needs.
"""

from __future__ import annotations

import codecs
import re
from datetime import date, datetime
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.connectors.formats.columns import AddedColumn
from streamweave_lab.connectors.formats.csv import plain_cells
from streamweave_lab.connectors.formats.guessing import UndecidedColumn
from streamweave_lab.graph.on_columns import NeedsRows

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from streamweave_lab.columns.vector import Array
    from streamweave_lab.connectors.formats.column_types import RowTypes
    from streamweave_lab.connectors.formats.columns import Column
    from streamweave_lab.connectors.formats.csv.records import Dialect

FEWEST_ROWS = 200
"""Fewer lines are parsed sooner as rows."""
_MOST_COLUMNS = 100
"""With more, RE2 would hold up the loop while it prepares the pattern."""

_LOCAL, _ZONED = pa.timestamp("us"), pa.timestamp("us", "UTC")
_TYPES = {int: pa.int64(), float: pa.float64(), bool: pa.bool_(), date: pa.date32(), datetime: _LOCAL}
_HAS_ZONE = re.compile(r":\d\d[.\d]*[-+Z]")


class CSVBlocks:
    """Reads the blocks of one file. Raises: NeedsRows if none of them can be columns."""

    def __init__(self, dialect: Dialect, names: Sequence[str], types: RowTypes, wanted: Collection[str]) -> None:
        self._dialect, self._names, self._types = dialect, names, types
        self._fields = {column.field.name: column for column in types.columns}
        self._own = {column.index: column for column in types.columns if not isinstance(column, AddedColumn)}
        if problem := plain_cells.dialect_problem(dialect) or self._fields_problem(wanted):
            raise NeedsRows(problem)
        self._wanted = [column for column in self._own.values() if column.field.name in wanted]
        self._cells = {(a, b): self._patterns(has_quotes=a, is_short=b) for a in (False, True) for b in (False, True)}
        self._is_short = True
        """Whether the short patterns have been enough so far."""
        self._zoned: set[int] = set()
        """The columns whose times had zones when they were last looked at."""

    def _fields_problem(self, wanted: Collection[str]) -> str | None:
        if len(self._names) > _MOST_COLUMNS:
            return f"the file has more than {_MOST_COLUMNS} columns"
        for name, column in self._fields.items():
            if isinstance(column, UndecidedColumn) and name in wanted:
                return _undecided(name)
            if isinstance(column, AddedColumn):
                try:
                    column.read("")
                except ValueError:
                    return f"the file's path has no value that fits the field {name!r}"
        lacking = sorted(name for name in wanted if name not in self._fields)
        return f"the file has no column {lacking[0]!r}" if lacking else None

    def _patterns(self, *, has_quotes: bool, is_short: bool) -> list[str]:
        patterns = []
        for index, name in enumerate(self._names):
            pattern = plain_cells.cell_pattern(
                self._own.get(index), self._dialect, has_quotes=has_quotes, is_short=is_short
            )
            if pattern is None:
                raise NeedsRows(f"a word of missing= could be a value of {name!r}")
            patterns.append(pattern)
        return patterns

    def read(self, data: bytes, line: int) -> Columns | None:
        """Return whole lines in UTF-8 as columns; None if they are few. `line` is the number of the first.

        Raises: NeedsRows.
        """
        starts = np.concatenate(([0], np.flatnonzero(np.frombuffer(data, np.uint8) == ord("\n")) + 1))
        if (length := len(starts) - 1) < FEWEST_ROWS:
            return None
        self._check(data, starts, line)
        arrays = self._arrays(data, starts, self._wanted)
        column = partial(self._column, data, starts, arrays)
        return Columns(Block(length, column, partial(self._rows, data, starts), tuple(self._fields)))

    # --- The proof ---

    def _check(self, data: bytes, starts: Array, line: int) -> None:
        dialect = self._dialect
        if dialect.escape and dialect.escape.encode() in data:
            raise NeedsRows("some rows have escapes")
        if data.startswith(codecs.BOM_UTF8):  # Arrow would drop it
            raise NeedsRows(f"line {line:,} begins with a byte order mark")
        lengths = np.diff(starts)
        if lengths.max() > plain_cells.MOST_DIGITS and plain_cells.has_huge_number(data):
            raise NeedsRows(f"some cell has {plain_cells.MOST_DIGITS} digits or more")
        for index in np.flatnonzero(lengths <= len(self._names) + 1).tolist():
            if not data[starts[index] : starts[index + 1]].strip(f"{dialect.delimiter}\r\n".encode()):
                raise NeedsRows(f"line {line + index:,} is empty")
        has_quotes = bool(dialect.quote) and dialect.quote.encode() in data
        for is_short in (True, False) if self._is_short else (False,):
            row = plain_cells.literal(dialect.delimiter).join(self._cells[has_quotes, is_short]) + r"\r?\n"
            if pc.match_substring_regex(_texts(data, starts[[0, -1]]), f"^(?:{row})*$")[0].as_py():
                self._is_short = is_short
                return
        index = pc.match_substring_regex(_texts(data, starts), f"^{row}$").to_pylist().index(False)
        raise NeedsRows(f"line {line + index:,} {self._oddity(data[starts[index] : starts[index + 1]])}")

    def _oddity(self, line: bytes) -> str:
        """Return what keeps a line from matching. The words go into the Status, so they have none of its values."""
        between, at = plain_cells.literal(self._dialect.delimiter), 0
        cells = self._dialect.columns(line.decode())
        if cells is not None and len(cells) != len(self._names):
            return f"does not have {len(self._names)} fields"
        for name, pattern in zip(self._names, self._cells[bool(self._dialect.quote), False], strict=True):
            if (found := re.compile(rf"{pattern}(?:{between}|\r?\n)".encode()).match(line, at)) is None:
                return f"has an unusual cell in the column {name!r}"
            at = found.end()
        return "is unusual"

    # --- Columns ---

    def _column(self, data: bytes, starts: Array, arrays: dict[str, Any], name: str) -> Any | None:
        if name in arrays or (column := self._fields.get(name)) is None:
            return arrays.get(name)
        if isinstance(column, UndecidedColumn):
            raise NeedsRows(_undecided(name))
        if not isinstance(column, AddedColumn):
            return self._arrays(data, starts, [column])[name]
        try:
            return pa.repeat(column.read(""), len(starts) - 1)
        except (ValueError, OverflowError):
            raise NeedsRows(f"Arrow cannot hold the value of {name!r}") from None

    def _arrays(self, data: bytes, starts: Array, columns: list[Column]) -> dict[str, Any]:
        if not columns:
            return {}
        try:
            batch = self._batch(data, columns)
        except pa.ArrowInvalid:
            self._find_zones(data, starts, columns)
            batch = self._batch_or_reason(data, columns)
        if batch.num_rows != len(starts) - 1:
            raise NeedsRows("Arrow divides some lines in another way")
        arrays = zip(columns, batch.columns, strict=True)
        return {each.field.name: _without_empty(array) if each.is_optional else array for each, array in arrays}

    def _find_zones(self, data: bytes, starts: Array, columns: list[Column]) -> None:
        """Arrow must be told whether the times of a column have zones. A few lines show it."""
        cells = self._dialect.columns(_lines(data, starts, range(0, len(starts) - 1, len(starts) // 50 + 1))) or ()
        for column in columns:
            self._zoned.discard(column.index)
            if column.kind is datetime and any(map(_HAS_ZONE.search, cells[column.index])):
                self._zoned.add(column.index)

    def _batch_or_reason(self, data: bytes, columns: list[Column]) -> Any:
        try:
            return self._batch(data, columns)
        except pa.ArrowInvalid as error:  # its text has the value
            found = re.match(r"In CSV column #(\d+)", str(error))
            which = f"the column {self._names[int(found[1])]!r}" if found else "a column"
            raise NeedsRows(f"{which} has values that no single Arrow type holds exactly") from None

    def _batch(self, data: bytes, columns: list[Column]) -> Any:
        dialect = self._dialect
        # Arrow's own memory, because its thread for input would need the GIL to free ours, even while Python ends.
        buffer = pa.allocate_buffer(len(data))
        memoryview(buffer).cast("B")[:] = data
        names = list(map(str, range(len(self._names))))
        types = {names[each.index]: self._type_of(each) for each in columns}
        converting = csv.ConvertOptions(
            check_utf8=False,
            column_types=types,
            include_columns=list(types),
            null_values=plain_cells.missing_words(columns[0], dialect),
            true_values=[word for word, truth in plain_cells.TRUTHS.items() if truth],
            false_values=[word for word, truth in plain_cells.TRUTHS.items() if not truth],
            decimal_point="," if any(each.kind is float and each.spelling.decimal == "," for each in columns) else ".",
        )
        reading = csv.ReadOptions(use_threads=False, block_size=len(data) + 1, column_names=names)
        parsing = csv.ParseOptions(delimiter=dialect.delimiter, quote_char=dialect.quote or False)
        # `read_csv` would install signal handlers.
        return csv.open_csv(buffer, reading, parsing, converting).read_next_batch()

    def _type_of(self, column: Column) -> Any:
        return _ZONED if column.index in self._zoned else _TYPES.get(column.kind, pa.string())

    # --- Rows ---

    def _rows(self, data: bytes, starts: Array, indexes: Sequence[int]) -> list[Any]:
        if not indexes:
            return []
        cells = self._dialect.columns(_lines(data, starts, indexes))
        items = None if cells is None else self._types.convert_columns(cells)
        if items is None:
            raise AssertionError("the row parser has refused a line that matches the pattern")
        return items


def _undecided(name: str) -> str:
    return f"the column {name!r} is empty in the first rows; give its type, as in types={{{name!r}: float}}"


def _lines(data: bytes, starts: Array, indexes: Sequence[int]) -> str:
    if isinstance(indexes, range) and indexes.step == 1:
        return data[starts[indexes.start] : starts[indexes.stop]].decode()
    at = np.asarray(indexes)
    return b"".join([data[a:b] for a, b in zip(starts[at].tolist(), starts[at + 1].tolist(), strict=True)]).decode()


def _texts(data: bytes, starts: Array) -> Any:
    """Return parts of `data` as an Arrow array. `pa.array` would copy them, and import pandas."""
    buffers = [None, pa.py_buffer(starts.astype(np.int32)), pa.py_buffer(data)]
    return pa.Array.from_buffers(pa.binary(), len(starts) - 1, buffers)


def _without_empty(array: Any) -> Any:
    """Return a column of texts with nulls for the empty ones, and any other column as it is."""
    if array.type != pa.string():
        return array
    has_text = pc.binary_length(array).cast(pa.bool_())
    return pa.Array.from_buffers(array.type, len(array), [has_text.buffers()[1], *array.buffers()[1:]])
