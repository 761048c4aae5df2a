"""CSVFile: a sink that writes each item as a row of a CSV file.

The base `TableFile` collects the rows in a *spool*, a hidden staging file that can be truncated after a crash.
`_CSVFormat` does all that is special to CSV: it turns an item into a line for the spool, and a full spool into the
finished file, with header, encoding and compression. For a resumed run it can also read such a file back.
A file may have further columns and another order than its spool, so that it fits the sink's `Table`.
"""

from __future__ import annotations

import bz2
import csv
import gzip
import lzma
import os
import re
import sys
from codecs import getincrementaldecoder, getincrementalencoder, lookup
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from datetime import datetime
from functools import partial
from importlib import import_module
from io import StringIO, TextIOWrapper
from types import SimpleNamespace
from typing import IO, Any

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.connector_base.output_paths import Mode, check_suffix, shown_path
from streamweave_lab.connector_base.row_fields import check_no_others, checked_names, names_in, row_fields
from streamweave_lab.connectors.files.write.formulas import escaped, has_formula
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK, RowFormat
from streamweave_lab.connectors.files.write.spooled.table_file import TableFile
from streamweave_lab.connectors.files.write.table import Shape, Table
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, nanoseconds_of, to_plain
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing

_HEADER = 2
"""The index of the header line in the schema of `_CSVFormat`."""
_HEADER_BYTES = 1 << 17
"""How much of a file is read to find its header."""
_FIRST_WIDTH = 4
"""The index of the number of columns with which the run began. A schema has it only if a resume has added some."""


class CSVFile(TableFile):
    """Writes every item as a row of a CSV file, effectively once. The file appears when it is whole.

    **Items** are mappings, NamedTuples, dataclasses, Structs or pydantic models. The `columns` are names or a class; by
    default they are the fields of the first item. None and a missing field become an empty cell, times ISO 8601 text,
    and lists and dicts JSON. A Decimal keeps all its digits. An item with a further field, or with text that `encoding`
    lacks, leaves by the port `error`. A resumed run may name further `columns`, which are added after the others.
    A run that keeps old files writes their columns first, in their order, and `sink.files_differ` warns of a new one.

    **Spreadsheets** run text such as `=1+1` as a formula. With `escape_formulas=True`, cells and names that begin like
    one get an apostrophe in front; numbers, also as text, never do. That is the default with `encoding="utf-8-sig"`,
    which Excel expects. Otherwise text is unchanged, and the first such cell causes the warning `sink.formula`, unless
    `escape_formulas` is False. Programs that read the file see the apostrophe too. The protection holds only if the
    spreadsheet splits the lines at your `delimiter`.

    **Files.** A path that ends in .gz, .bz2, .xz or .zst is compressed. With `max_rows`, `max_bytes` (of rows, before
    compression) or `max_seconds` the files are `rows-000001.csv` and so on, each with a header. Without them the file
    appears at the end of the run. Each shard has its own files, such as `rows.shard-3.csv`.

    **Partitions.** With `partition_by`, each value of these fields has its own files, as for `ParquetFile`. The rows
    keep these fields. A folder such as "sales.csv.gz" gets compressed files.

    `mode` says what a run that is not resumed does with the sink's own files: "new" refuses them, "append" adds
    numbered files next to them, and "replace" deletes them when its first file is finished, or when the run ends well.
    An earlier failure or stop keeps them. "replace partitions" does that for each partition that gets rows, and keeps
    the others. Other files with similar names stay.

    **Object stores** and `storage_options` are as for `ParquetFile`.

    Raises: FileNotFoundError if the folder does not exist; GraphError for a setting that cannot work.
    """

    _usual_suffix = ".csv"

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        columns: Sequence[str] | type | None = None,
        *,
        delimiter: str | None = None,
        header: bool = True,
        encoding: str = "utf-8",
        escape_formulas: bool | None = None,
        mode: Mode = "new",
        max_rows: int | None = None,
        max_bytes: int | None = None,
        max_seconds: Duration | None = None,
        partition_by: str | Sequence[str] | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_rows, max_seconds, partition_by, storage_options)
        check_suffix(self, self.path, (".gz", ".bz2", ".xz", ".zst"), "use .gz, .bz2, .xz or .zst")
        if delimiter is None:
            delimiter = "\t" if ".tsv" in map(str.lower, self.path.suffixes) else ","
        if len(delimiter) != 1 or delimiter in '"\r\n':
            raise GraphError(f"{self!r}: delimiter must be one character, and not a quote or a line end")
        if isinstance(columns, str):
            raise GraphError(f"{self!r}: columns must be a list of names, such as [{columns!r}]")
        self.delimiter = delimiter
        self.header = header
        self.encoding = encoding
        self.escape_formulas = escape_formulas
        try:
            names = names_in(columns) if isinstance(columns, type) else columns
            self.columns = None if names is None else checked_names(names)
            "".join((delimiter, *(self.columns or ()))).encode(encoding)  # raises if the encoding cannot write them
        except (ValueError, LookupError) as error:
            raise GraphError(f"{self!r}: check columns= and encoding=: {error}") from None
        self._format()  # raises now if the package for the compression is not installed

    def _format(self) -> RowFormat:
        """Return the format with which the base class makes spools and files."""
        return _CSVFormat(self)


class _CSVFormat:
    """The `RowFormat` of a CSVFile. A spool has the lines in UTF-8, without a header.

    The `schema` is (column names, delimiter, header line or "", encoding), or None until the columns are known. It is a
    plain tuple because checkpoints save it.
    """

    advice = (
        "Declare all columns with columns= to prevent this. To read these files in DuckDB, use "
        "read_csv(files, union_by_name=true); "
        'in Polars, pl.concat([pl.scan_csv(f) for f in files], how="diagonal_relaxed"); '
        "in pandas, pd.concat(pd.read_csv(f) for f in files); "
        "in Spark, read each file and combine them with unionByName(allowMissingColumns=True)"
    )

    def __init__(self, sink: CSVFile) -> None:
        self._sink = sink
        self.table = Table(sink if sink.header else None, self)  # only a header tells the columns of a file
        self._open_compressed = _opener(sink.path.suffix.lower())
        # writerow returns what `write` returns, here the line itself.
        self._to_line = csv.writer(SimpleNamespace(write=str), delimiter=sink.delimiter).writerow
        is_for_excel = lookup(sink.encoding).name == "utf-8-sig"
        self._escapes = is_for_excel if sink.escape_formulas is None else sink.escape_formulas
        self._seeks_formulas = self._escapes or sink.escape_formulas is None
        """Whether to look for formulas, to escape them or to warn. One warning is enough."""
        self._has_rows = False
        self.schema: Any = sink.columns and self._schema_for(sink.columns)  # None without `columns`

    def row(self, item: Any) -> bytes:
        """Return the line of an item for the spool. Without `columns`, the first item gives the schema."""
        fields = row_fields(item)
        schema = self.schema or self._first_schema(fields)
        names, delimiter, header, encoding = schema[:_FIRST_WIDTH]
        cells: Collection[Any] = fields.values()
        if tuple(fields) != names:
            check_no_others(fields, set(names), "columns")  # raises if a field has no column
            cells = [*map(fields.get, names)]
        if not PLAIN_TYPES.issuperset(map(type, cells)):
            cells = [each if type(each) in PLAIN_TYPES else _cell(each) for each in cells]
        row_has_formula = self._seeks_formulas and has_formula(cells)
        line: str = self._to_line(escaped(cells) if row_has_formula and self._escapes else cells)
        if len(line) == len(names) + 1:  # only delimiters and the line end, which readers skip as an empty line
            line = delimiter.join(['""'] * len(names)) + "\r\n"
        if encoding != "utf-8" and line.encode(encoding).decode(encoding) != line:
            raise ValueError(f'{encoding} would change a character of this row; use encoding="utf-8"')
        row = line.encode()
        if self._seeks_formulas and not self._escapes:
            header_has_formula = not self._has_rows and header and has_formula(names)  # checked with the first row
            if row_has_formula or header_has_formula:
                self._warn_of_formula()
        self.schema = schema  # only now, so that a refused item does not decide the columns
        self._has_rows = True
        return _trimmed(row, schema) if len(schema) > _FIRST_WIDTH else row

    def rows_of_columns(self, columns: Any) -> list[bytes]:
        """Return what `row` would for each row. Raises: NeedsRows."""
        from streamweave_lab.connectors.files.write.on_columns.texts import csv_lines

        try:
            schema = self.schema or self._first_schema(columns.names)
            names, delimiter, header, encoding = schema[:_FIRST_WIDTH]
            check_no_others(columns.names, set(names), "columns")
        except ValueError:
            raise AllNeedRows("the file has no column for one of its fields") from None
        rows = csv_lines(columns, names, delimiter, _cell, seeks_formulas=self._seeks_formulas)
        if encoding != "utf-8":
            text = b"".join(rows).decode()
            if text.encode(encoding, "replace").decode(encoding, "replace") != text:
                raise NeedsRows(f"{encoding} lacks a character")
        may_warn = self._seeks_formulas and not self._escapes
        if may_warn and header and has_formula(names):
            self._warn_of_formula()
        self.schema = schema
        self._has_rows = True
        return [_trimmed(row, schema) for row in rows] if len(schema) > _FIRST_WIDTH else rows

    def continued(self, schema: Any) -> Any | None:
        """Return the `schema` of a checkpoint with any further columns; None if the sink's settings differ."""
        self.table.is_resumed = True
        names, delimiter, header, encoding = self._schema_for(schema[0])
        # A run keeps the header with which it has begun, whatever `escape_formulas` says now.
        headers = (self._to_line(names), self._to_line(escaped(names))) if header else ("",)
        if not any(schema[:_FIRST_WIDTH] == (names, delimiter, each, encoding) for each in headers):
            return None
        given = self._sink.columns or names
        first_width = schema[_FIRST_WIDTH:]
        if set(given) > set(names):
            return self._schema_for(tuple(dict.fromkeys(names + given))) + (first_width or (len(names),))
        is_same = set(given) == set(names) if first_width else given == names
        return schema if is_same else None

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file: the header, and the lines of a spool."""
        decode = getincrementaldecoder("utf-8")().decode
        encode = getincrementalencoder(self._sink.encoding)().encode
        blocks: Iterable[bytes] = iter(partial(spool.read, BLOCK), b"")
        own, _, header = schema[: _HEADER + 1] if schema else ((), "", "")
        names = self._after(self.table.others(schema), own) if own else own
        if names != own:
            header = self._schema_for(names)[_HEADER]
        if names != own or len(schema or ()) > _FIRST_WIDTH:
            blocks = _rearranged(self.whole_rows(spool), own, names, self._sink.delimiter)
        with self._open_compressed(file, "wb") as target:
            target.write(encode(header))
            for block in blocks:
                target.write(encode(decode(block)))
            target.write(encode("", final=True))
        self.table.note(names)

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield the bytes of the spool from which a file was written."""
        names = self._own_spelling(self.shape_in(file), schema[0]) or schema[0]
        file.seek(0)
        if names != schema[0] or len(schema) > _FIRST_WIDTH:  # it may also be from before columns were added
            encoding = self._sink.encoding
            with self._open_compressed(file, "rb") as source, TextIOWrapper(source, encoding, newline="\n") as lines:
                rows = self.whole_rows(map(str.encode, lines))
                if schema[_HEADER]:
                    next(rows, None)
                if names != schema[0]:
                    rows = _rearranged(rows, names, schema[0], self._sink.delimiter)
                yield from (_trimmed(row, schema) for row in rows) if len(schema) > _FIRST_WIDTH else rows
            return
        to_skip = len(schema[_HEADER])  # the header, which may span several blocks
        for text in self._read_text(file):
            yield text[to_skip:].encode()
            to_skip = max(0, to_skip - len(text))

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has. A newline inside quotes ends no row."""
        lines = 0
        quotes = 0
        for text in self._read_text(file):
            segments = text.split('"')  # these lie outside and inside quotes in turn
            first_outside = quotes % 2
            lines += sum(segment.count("\n") for segment in segments[first_outside::2])
            quotes += len(segments) - 1
        return max(0, lines - 1) if self._sink.header else lines

    def whole_rows(self, spool: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the rows of a spool, without a last one that a crash has left incomplete."""
        lines: list[bytes] = []
        quotes = 0
        for line in spool:
            lines.append(line)
            quotes += line.count(b'"')
            if not quotes % 2 and line.endswith(b"\n"):
                yield b"".join(lines)
                lines.clear()

    def conflict(self) -> None:
        """Return None, because a CSV file has no types."""

    def schema_with(self, shape: Shape) -> Any:
        """Return the `schema`, which is whole from the first row on."""
        return self.schema

    def shape_in(self, file: IO[bytes]) -> Shape:
        """Return the place of each name in a file's header; nothing if the sink cannot read that."""
        if self._sink.header:
            with suppress(Exception):  # each compression has errors of its own
                text = next(self._read_text(file, _HEADER_BYTES), "").removeprefix("\ufeff")
                names = next(csv.reader(StringIO(text, newline=""), delimiter=self._sink.delimiter), ())
                return self.shape_of([checked_names(names)])
        return {}

    def shape_of(self, schema: Any) -> Shape:
        """Return the place of each column of a schema."""
        return {name: f"number {place}" for place, name in enumerate(schema[0], 1)}

    def stored_shape(self, columns: Any) -> Shape:
        """Return the place of each name as a header has it."""
        return self.shape_of([escaped(columns) if self._escapes else columns])

    def is_known(self, kind: Any) -> bool:
        """Return whether a column has a place."""
        return kind is not None

    def _first_schema(self, fields: Iterable[str]) -> tuple[Any, ...]:
        return self._schema_for(self._after(self.table.old, checked_names(fields)))

    def _after(self, shapes: list[Shape], own: tuple[str, ...]) -> tuple[str, ...]:
        """Return the columns of these shapes, and then the further ones of `own`."""
        headers = (self._own_spelling(shape, own) for shape in shapes)
        # A line without any of the names has another delimiter, or is no header.
        known = [name for header in headers if not set(header).isdisjoint(own) for name in header]
        return tuple(dict.fromkeys((*known, *own)))

    def _own_spelling(self, header: Iterable[str], own: tuple[str, ...]) -> tuple[str, ...]:
        """Return the names of a header, but as `own` has them if they were escaped there."""
        spelling = dict(zip(escaped(own), own, strict=True)) | dict(zip(own, own, strict=True))
        return tuple(spelling.get(name, name) for name in header)

    def _read_text(self, file: IO[bytes], size: int = 0) -> Iterator[str]:
        decode = getincrementaldecoder(self._sink.encoding)().decode
        with self._open_compressed(file, "rb") as source:
            while block := source.read(size or BLOCK):
                yield decode(block)

    def _warn_of_formula(self) -> None:
        self._seeks_formulas = False
        text = (
            f"{shown_path(self._sink.path)} gets text that a spreadsheet would run as a formula; pass "
            f"escape_formulas=True to keep it text there, or escape_formulas=False if no spreadsheet opens this file"
        )
        self._sink.tell("sink.formula", text, "warning")

    def _schema_for(self, names: tuple[str, ...]) -> tuple[Any, ...]:
        header = ""
        if self._sink.header:
            header = self._to_line(escaped(names) if self._escapes else names)
        header.encode(self._sink.encoding)  # refuses the item now, instead of the whole file later
        return names, self._sink.delimiter, header, self._sink.encoding


def _width(row: bytes, delimiter: bytes) -> int:
    return 1 + sum(unquoted.count(delimiter) for unquoted in row.split(b'"')[::2])


def _trimmed(row: bytes, schema: Any) -> bytes:
    """Return a line without the empty cells at its end that belong to added columns."""
    delimiter = schema[1].encode()
    cells = row.removesuffix(b"\r\n")
    for _ in range(_width(row, delimiter) - schema[_FIRST_WIDTH]):
        cells = cells.removesuffix(delimiter)
    return cells + b"\r\n"


def _rearranged(rows: Iterable[bytes], names: Sequence[str], wanted: Sequence[str], delimiter: str) -> Iterator[bytes]:
    """Yield lines that have the columns `names`, or the first of them, with the columns `wanted`. Quotes stay."""
    separator = delimiter.encode()
    cells_in = re.compile(b'("[^"]*(?:""[^"]*)*"|.*?)%b' % re.escape(separator), re.DOTALL).findall
    for row in rows:
        cells = dict(zip(names, cells_in(row.removesuffix(b"\r\n") + separator), strict=False))
        yield separator.join([cells.get(name, b"") for name in wanted]) + b"\r\n"


def _cell(value: Any) -> Any:
    """Return the cell for a value that is not None, a number or a text."""
    value = to_plain(value)
    if isinstance(value, datetime) and not nanoseconds_of(value):
        return value.isoformat(timespec="microseconds")  # pandas parses a column only if all cells have one format
    value = to_jsonable(value)
    return to_json_line(value, allow_nan=True) if isinstance(value, dict | list) else value


def _opener(suffix: str) -> Callable[..., Any]:
    """Return a function that wraps an open file in the compression of `suffix`, and leaves it open."""
    openers: dict[str, Callable[..., Any]] = {
        # Without a name and a time in the gzip header, the same rows always give the same bytes.
        ".gz": lambda file, mode: gzip.GzipFile("", mode, compresslevel=6, fileobj=file, mtime=0),
        ".bz2": bz2.open,
        ".xz": lzma.open,
    }
    if suffix == ".zst":
        with needing("A .zst file", "files"):
            module = "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
            openers[suffix] = import_module(module).open
    return openers.get(suffix, lambda file, _: nullcontext(file))
