"""The fast way to read CSV: Arrow reads a block of lines as columns, and no Python rows are made unless needed.

The result must be exactly that of our own row parser. So one regular expression first proves that each cell of the
block is one that both read alike. Arrow then converts only the columns that the graph needs. If the proof fails,
`NeedsRows` makes the caller parse the block as rows; its message is shown in the run's status.

Throughout, `data` is the block in UTF-8, and `line_starts` has the offset of each line and, at last, of the end.
"""

from __future__ import annotations

import codecs
import re
from datetime import date, datetime
from functools import cache, partial
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from streamweave_lab.columns.batch import BLOCK_ROWS, Block, Columns
from streamweave_lab.connectors.formats.columns import AddedColumn
from streamweave_lab.connectors.formats.csv import plain_cells
from streamweave_lab.connectors.formats.guessing import UndecidedColumn
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows, WantedColumns

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from streamweave_lab.columns.vector import Array
    from streamweave_lab.connectors.formats.column_types import RowTypes
    from streamweave_lab.connectors.formats.columns import Column
    from streamweave_lab.connectors.formats.csv.records import Dialect

FEWEST_ROWS = 200
"""Fewer lines are parsed faster as rows."""
_MAX_COLUMNS = 100
"""With more, Arrow's regex engine would block the event loop while it compiles the pattern."""

_LOCAL, _ZONED = pa.timestamp("us"), pa.timestamp("us", "UTC")
_ARROW_TYPES = {int: pa.int64(), float: pa.float64(), bool: pa.bool_(), date: pa.date32(), datetime: _LOCAL}
_OFFSET = re.compile(r"(Z|[-+]\d\d(:?\d\d)?)$")
_HAS_ZONE = re.compile(r":\d\d[.\d]*[-+Z]")


class _TextBlock(Block):
    """Lines of a file, in which each time has its own offset."""

    has_one_zone = False
    zone_of: Callable[[str], str]

    def array(self, name: str, places: slice | Array) -> Any:
        array = super().array(name, places)
        return array.view(pa.timestamp("us", self.zone_of(name))) if array.type == _ZONED else array


class CSVBlocks:
    """Reads the blocks of one file. Raises: NeedsRows if none of them can be columns.

    `names` are the file's columns, and `needs` has the fields that the graph uses. `types` converts cells for the row
    parser, with one `Column` for each field. An `AddedColumn` has one value from the file's path, and an
    `UndecidedColumn` has no type, because it was empty in the first rows.
    """

    def __init__(self, dialect: Dialect, names: Sequence[str], types: RowTypes, needs: WantedColumns) -> None:
        self._dialect = dialect
        self._names = names
        self._types = types
        self._column_by_field = {column.field.name: column for column in types.columns}
        self._column_by_index = {
            column.index: column for column in types.columns if not isinstance(column, AddedColumn)
        }
        self._stored = frozenset(self._column_by_field) if needs.stored is None else needs.stored
        wanted = needs.fields | self._stored
        if problem := plain_cells.dialect_problem(dialect) or self._fields_problem(wanted):
            raise NeedsRows(problem)
        self._wanted_columns = [column for column in self._column_by_index.values() if column.field.name in wanted]
        self._cells = {
            (has_quotes, is_short): self._patterns(has_quotes=has_quotes, is_short=is_short)
            for has_quotes in (False, True)
            for is_short in (False, True)
        }
        """Four variants of the list that has a regular expression for each column's cells.

        The short variants compile faster, but do not accept words such as NA, or quoted numbers.
        """
        self._lines_read = 0
        self._rows_made = 0
        """How many of those a node has needed as rows after all, so that they were parsed twice."""
        self._short_patterns_suffice = True
        """Whether the short patterns have matched every block so far."""
        self._indexes_with_zone: set[int] = set()
        """The columns whose times had zones when they were last looked at."""

    def _fields_problem(self, wanted: Collection[str]) -> str | None:
        """Return why the file's fields cannot be read as columns; None if they can."""
        if len(self._names) > _MAX_COLUMNS:
            return f"the file has more than {_MAX_COLUMNS} columns"
        for name, column in self._column_by_field.items():
            if isinstance(column, UndecidedColumn) and name in wanted:
                return _undecided_reason(name)
            if isinstance(column, AddedColumn):
                try:
                    column.read("")  # it ignores the cell, and converts its own value
                except ValueError:
                    return f"the file's path has no value that fits the field {name!r}"
        lacking = sorted(name for name in wanted if name not in self._column_by_field)
        return f"the file has no column {lacking[0]!r}" if lacking else None

    def _patterns(self, *, has_quotes: bool, is_short: bool) -> list[str]:
        """Return for each column a regular expression for the cells that both parsers read alike. Raises: NeedsRows."""
        patterns = []
        for index, name in enumerate(self._names):
            pattern = plain_cells.cell_pattern(
                self._column_by_index.get(index), self._dialect, has_quotes=has_quotes, is_short=is_short
            )
            if pattern is None:
                raise NeedsRows(f"a word of missing= could be a value of {name!r}")
            patterns.append(pattern)
        return patterns

    def read(self, data: bytes, line: int) -> Columns | None:
        """Return a block of whole lines as columns; None if it has too few. `line` is the number of its first line.

        Raises: NeedsRows.
        """
        line_starts = np.concatenate(([0], np.flatnonzero(np.frombuffer(data, np.uint8) == ord("\n")) + 1))
        if (length := len(line_starts) - 1) < FEWEST_ROWS:
            return None
        if self._rows_made > BLOCK_ROWS + self._lines_read // 2:
            raise NeedsRows("later nodes need most of its items as rows")
        self._check_all_cells(data, line_starts, line)
        self._lines_read += length
        arrays = self._arrays(data, line_starts, self._wanted_columns)
        column = partial(self._column, data, line_starts, arrays)
        block = _TextBlock(length, column, partial(self._rows, data, line_starts), tuple(self._column_by_field))
        block.has_dicts = self._types.has_dicts
        block.zone_of = cache(partial(self._only_offset, data))
        for name in self._stored:
            if name in arrays and arrays[name].type == _ZONED:
                block.zone_of(name)  # now, in the reading thread
        return Columns(block)

    # --- The proof ---

    def _check_all_cells(self, data: bytes, line_starts: Array, line: int) -> None:
        """Raise NeedsRows unless Arrow and the row parser would read the block alike."""
        dialect = self._dialect
        if dialect.escape and dialect.escape.encode() in data:
            raise NeedsRows("some rows have escapes")
        if data.startswith(codecs.BOM_UTF8):  # Arrow would drop it
            raise NeedsRows(f"line {line:,} begins with a byte order mark")
        lengths = np.diff(line_starts)
        # A float might not hold such a number. Only a long line can have one, so most blocks need no search.
        if lengths.max() > plain_cells.MOST_DIGITS and plain_cells.has_huge_number(data):
            raise NeedsRows(f"some cell has {plain_cells.MOST_DIGITS} digits or more")
        # The row parser skips a line that has only delimiters. With "\r\n", that has one byte more than columns.
        for index in np.flatnonzero(lengths <= len(self._names) + 1).tolist():
            if not data[line_starts[index] : line_starts[index + 1]].strip(f"{dialect.delimiter}\r\n".encode()):
                raise NeedsRows(f"line {line + index:,} is empty")
        has_quotes = bool(dialect.quote) and dialect.quote.encode() in data
        attempts = (True, False) if self._short_patterns_suffice else (False,)
        for is_short in attempts:
            row = plain_cells.literal(dialect.delimiter).join(self._cells[has_quotes, is_short]) + r"\r?\n"
            whole_block = _as_binary_array(data, line_starts[[0, -1]])
            if pc.match_substring_regex(whole_block, f"^(?:{row})*$")[0].as_py():
                self._short_patterns_suffice = is_short
                return
        # Find the first line that does not match, for the message.
        index = pc.match_substring_regex(_as_binary_array(data, line_starts), f"^{row}$").to_pylist().index(False)
        reason = self._why_no_match(data[line_starts[index] : line_starts[index + 1]])
        raise NeedsRows(f"line {line + index:,} {reason}")

    def _why_no_match(self, line: bytes) -> str:
        """Return why a line does not match. The words go into the run's status, so they have none of its values."""
        between = plain_cells.literal(self._dialect.delimiter)
        position = 0
        cells = self._dialect.columns(line.decode())
        if cells is not None and len(cells) != len(self._names):
            return f"does not have {len(self._names)} fields"
        full_patterns = self._cells[bool(self._dialect.quote), False]  # not the short variant
        for name, pattern in zip(self._names, full_patterns, strict=True):
            if (match := re.compile(rf"{pattern}(?:{between}|\r?\n)".encode()).match(line, position)) is None:
                return f"has an unusual cell in the column {name!r}"
            position = match.end()
        return "is unusual"

    # --- Columns ---

    def _column(self, data: bytes, line_starts: Array, arrays: dict[str, Any], name: str) -> Any | None:
        """Return a field as an Arrow array; None if there is no such field. `arrays` has those that were read ahead."""
        if name in arrays or (column := self._column_by_field.get(name)) is None:
            return arrays.get(name)
        if isinstance(column, UndecidedColumn):
            raise NeedsRows(_undecided_reason(name))
        if not isinstance(column, AddedColumn):
            return self._arrays(data, line_starts, [column])[name]
        try:
            return pa.repeat(column.read(""), len(line_starts) - 1)
        except (ValueError, OverflowError):
            raise NeedsRows(f"Arrow cannot hold the value of {name!r}") from None

    def _arrays(self, data: bytes, line_starts: Array, columns: list[Column]) -> dict[str, Any]:
        """Return these columns as Arrow arrays, by the names of their fields. Raises: NeedsRows."""
        if not columns:
            return {}
        try:
            batch = self._read_with_arrow(data, columns)
        except pa.ArrowInvalid:  # perhaps because times have, or no longer have, a zone
            self._find_zones(data, line_starts, columns)
            batch = self._read_or_explain(data, columns)
        if batch.num_rows != len(line_starts) - 1:
            raise NeedsRows("Arrow divides some lines in another way")
        if watched := [each for each in columns if each.field.name in self._types.watch.names]:
            texts = zip(watched, self._read_with_arrow(data, watched, as_texts=True).columns, strict=True)
            self._types.watch.look({each.field.name: array.unique().to_pylist() for each, array in texts})
        arrays = zip(columns, batch.columns, strict=True)
        return {each.field.name: _without_empty(array) if each.is_optional else array for each, array in arrays}

    def _find_zones(self, data: bytes, line_starts: Array, columns: list[Column]) -> None:
        """Note which columns have times with zones, which Arrow must be told. About 50 lines are sampled."""
        sample = range(0, len(line_starts) - 1, len(line_starts) // 50 + 1)
        cells = self._dialect.columns(_lines(data, line_starts, sample)) or ()
        for column in columns:
            self._indexes_with_zone.discard(column.index)
            if column.kind is datetime and any(map(_HAS_ZONE.search, cells[column.index])):
                self._indexes_with_zone.add(column.index)

    def _only_offset(self, data: bytes, name: str) -> str:
        """Return Arrow's name for the offset that all times of a column have. Raises: NeedsRows."""
        column = self._column_by_field[name]
        if not isinstance(column, AddedColumn):
            texts = self._read_with_arrow(data, [column], as_texts=True).column(0)
            texts = texts.filter(pc.match_substring(texts, ":"))  # the others are missing
            ending = _OFFSET.search(texts[0].as_py()) if len(texts) else None
            if ending and pc.all(pc.ends_with(texts, ending[0])).as_py():
                return str(pa.lib.tzinfo_to_string(datetime.fromisoformat(f"2000-01-01T00:00{ending[0]}").tzinfo))
        raise AllNeedRows(f"the times in {name!r} have no common offset")

    def _read_or_explain(self, data: bytes, columns: list[Column]) -> Any:
        """Read as `_read_with_arrow` does, but turn Arrow's error into a NeedsRows that names the column."""
        try:
            return self._read_with_arrow(data, columns)
        except pa.ArrowInvalid as error:  # its text has the cell's value, which must not go into the status
            match = re.match(r"In CSV column #(\d+)", str(error))
            which = f"the column {self._names[int(match[1])]!r}" if match else "a column"
            raise NeedsRows(f"{which} has values that no single Arrow type holds exactly") from None

    def _read_with_arrow(self, data: bytes, columns: list[Column], *, as_texts: bool = False) -> Any:
        """Return these columns of the block as an Arrow record batch. Raises: ArrowInvalid."""
        dialect = self._dialect
        # Copy into Arrow's memory. Its input thread would need the GIL to free Python's, even while Python exits.
        buffer = pa.allocate_buffer(len(data))
        memoryview(buffer).cast("B")[:] = data
        names = list(map(str, range(len(self._names))))  # Arrow knows each column by its index
        types = {names[each.index]: pa.string() if as_texts else self._type_of(each) for each in columns}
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
        return _ZONED if column.index in self._indexes_with_zone else _ARROW_TYPES.get(column.kind, pa.string())

    # --- Rows ---

    def _rows(self, data: bytes, line_starts: Array, indexes: Sequence[int]) -> list[Any]:
        """Return the items for some lines, made by the row parser."""
        if not indexes:
            return []
        self._rows_made += len(indexes)
        cells = self._dialect.columns(_lines(data, line_starts, indexes))
        items = None if cells is None else self._types.convert_columns(cells)
        if items is None:
            raise AssertionError("the row parser has refused a line that matches the pattern")
        return items


def _undecided_reason(name: str) -> str:
    return f"the column {name!r} is empty in the first rows; give its type, as in types={{{name!r}: float}}"


def _lines(data: bytes, line_starts: Array, indexes: Sequence[int]) -> str:
    """Return the text of the lines with these indexes."""
    if isinstance(indexes, range) and indexes.step == 1:
        return data[line_starts[indexes.start] : line_starts[indexes.stop]].decode()
    at = np.asarray(indexes)
    spans = zip(line_starts[at].tolist(), line_starts[at + 1].tolist(), strict=True)
    return b"".join([data[start:end] for start, end in spans]).decode()


def _as_binary_array(data: bytes, line_starts: Array) -> Any:
    """Return the parts of `data` between these offsets as an array. `pa.array` would copy them, and import pandas."""
    buffers = [None, pa.py_buffer(line_starts.astype(np.int32)), pa.py_buffer(data)]
    return pa.Array.from_buffers(pa.binary(), len(line_starts) - 1, buffers)


def _without_empty(array: Any) -> Any:
    """Return a column of texts with nulls for the empty ones, and any other column as it is."""
    if array.type != pa.string():
        return array
    has_text = pc.binary_length(array).cast(pa.bool_())
    # The bits of `has_text` become the array's validity bitmap.
    return pa.Array.from_buffers(array.type, len(array), [has_text.buffers()[1], *array.buffers()[1:]])
