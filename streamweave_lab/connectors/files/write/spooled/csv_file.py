"""CSVFile: a sink that writes each item as a row of a CSV file."""

from __future__ import annotations

import bz2
import csv
import gzip
import lzma
import os
import sys
from codecs import getincrementaldecoder, getincrementalencoder, lookup
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import nullcontext
from datetime import datetime
from importlib import import_module
from types import SimpleNamespace
from typing import IO, Any

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.connector_base.output_paths import Mode, check_suffix
from streamweave_lab.connector_base.row_fields import check_no_others, checked_names, names_in, row_fields
from streamweave_lab.connectors.files.write.spooled.formulas import escaped, has_formula
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK, RowFormat
from streamweave_lab.connectors.files.write.spooled.table_file import TableFile
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, nanoseconds_of, to_plain


class CSVFile(TableFile):
    """Writes every item as a row of a CSV file, effectively once. The file appears when it is whole.

    **Items** are mappings, NamedTuples, dataclasses, Structs or pydantic models. The `columns` are names or a class; by
    default they are the fields of the first item. None and a missing field become an empty cell, times ISO 8601 text,
    and lists and dicts JSON. An item with a further field, or with text that `encoding` lacks, leaves by `error`.

    **Spreadsheets** run text such as `=1+1` as a formula. With `escape_formulas=True`, cells and names that begin like
    one get an apostrophe in front; numbers, also as text, never do. That is the default with `encoding="utf-8-sig"`,
    which Excel expects. Otherwise text is unchanged, and the first such cell causes a warning unless it is False.

    **Files.** A path that ends in .gz, .bz2, .xz or .zst is compressed. With `max_rows`, `max_bytes` (of rows, before
    compression) or `max_seconds` the files are `rows-000001.csv` and so on, each with a header. Without them the file
    appears at the end of the run. Each shard has its own files, such as `rows.shard-3.csv`.

    `mode` says what a run that is not resumed does with existing files: "new" refuses them, "append" adds numbered
    files next to them, and "replace" deletes them.

    Raises: FileNotFoundError if the folder does not exist; GraphError for a URL or a setting that cannot work.
    """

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
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_rows, max_seconds)
        check_suffix(self, self.path, (".gz", ".bz2", ".xz", ".zst"), "use .gz, .bz2, .xz or .zst")
        if delimiter is None:
            delimiter = "\t" if ".tsv" in map(str.lower, self.path.suffixes) else ","
        if len(delimiter) != 1 or delimiter in '"\r\n':
            raise GraphError(f"{self!r}: delimiter must be one character, and not a quote or a line end")
        if isinstance(columns, str):
            raise GraphError(f"{self!r}: columns must be a list of names, such as [{columns!r}]")
        self.delimiter, self.header, self.encoding = delimiter, header, encoding
        self.escape_formulas = escape_formulas
        try:
            names = names_in(columns) if isinstance(columns, type) else columns
            self.columns = None if names is None else checked_names(names)
            "".join((delimiter, *(self.columns or ()))).encode(encoding)
        except (ValueError, LookupError) as error:
            raise GraphError(f"{self!r}: check columns= and encoding=: {error}") from None
        self._format()  # reports a missing extra now

    def _format(self) -> RowFormat:
        return _CSVFormat(self)


class _CSVFormat:
    """Keeps rows as lines in UTF-8. The schema is the names, the delimiter, the header line and the encoding."""

    def __init__(self, sink: CSVFile) -> None:
        self._sink, self._open = sink, _opener(sink.path.suffix.lower())
        # writerow returns what `write` returns, here the line itself.
        self._line = csv.writer(SimpleNamespace(write=str), delimiter=sink.delimiter).writerow
        is_for_excel = lookup(sink.encoding).name == "utf-8-sig"
        self._escapes = is_for_excel if sink.escape_formulas is None else sink.escape_formulas
        self._looks = self._escapes or sink.escape_formulas is None
        """Whether to look for formulas. One warning is enough."""
        self._has_rows = False
        self.schema: Any = sink.columns and self._schema_for(sink.columns)

    def row(self, item: Any) -> bytes:
        named = row_fields(item)
        schema = self.schema or self._schema_for(checked_names(named))
        names, delimiter, _, encoding = schema
        cells: Collection[Any] = named.values()
        if tuple(named) != names:
            check_no_others(named, set(names), "columns")
            cells = [*map(named.get, names)]
        if not PLAIN_TYPES.issuperset(map(type, cells)):
            cells = [each if type(each) in PLAIN_TYPES else _cell(each) for each in cells]
        is_risky = self._looks and has_formula(cells)
        line: str = self._line(escaped(cells) if is_risky and self._escapes else cells)
        if len(line) == len(names) + 1:  # only delimiters and the line end, which readers skip as an empty line
            line = delimiter.join(['""'] * len(names)) + "\r\n"
        if encoding != "utf-8" and line.encode(encoding).decode(encoding) != line:
            raise ValueError(f'{encoding} would change a character of this row; use encoding="utf-8"')
        row = line.encode()
        if (
            self._looks
            and not self._escapes
            and (is_risky or (not self._has_rows and schema[2] and has_formula(names)))
        ):
            self._warn()
        self.schema, self._has_rows = schema, True
        return row

    def continues(self, schema: Any) -> bool:
        names, delimiter, header, encoding = self._schema_for(self._sink.columns or schema[0])
        # A run keeps the header with which it has begun, whatever `escape_formulas` says now.
        headers = (self._line(names), self._line(escaped(names))) if header else ("",)
        return any(schema == (names, delimiter, each, encoding) for each in headers)

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        decode, encode = getincrementaldecoder("utf-8")().decode, getincrementalencoder(self._sink.encoding)().encode
        with self._open(file, "wb") as target:
            target.write(encode(schema[2] if schema else ""))
            while block := spool.read(BLOCK):
                target.write(encode(decode(block)))
            target.write(encode("", final=True))

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        to_skip = len(schema[2])
        for text in self._texts(file):
            yield text[to_skip:].encode()
            to_skip = max(0, to_skip - len(text))

    def count(self, file: IO[bytes]) -> int:
        lines = is_quoted = 0
        for text in self._texts(file):
            stretches = text.split('"')
            lines += sum(each.count("\n") for each in stretches[is_quoted::2])
            is_quoted = (is_quoted + len(stretches) - 1) % 2
        return max(0, lines - bool(self._sink.header))

    def whole_rows(self, spool: IO[bytes]) -> Iterator[bytes]:
        lines: list[bytes] = []
        quotes = 0
        for line in spool:
            lines.append(line)
            quotes += line.count(b'"')
            if not quotes % 2 and line.endswith(b"\n"):
                yield b"".join(lines)
                lines.clear()

    def _texts(self, file: IO[bytes]) -> Iterator[str]:
        decode = getincrementaldecoder(self._sink.encoding)().decode
        with self._open(file, "rb") as source:
            while block := source.read(BLOCK):
                yield decode(block)

    def _warn(self) -> None:
        self._looks = False
        text = (
            f"{self._sink.path} gets text that a spreadsheet would run as a formula; pass escape_formulas=True to keep "
            f"it text there, or escape_formulas=False if no spreadsheet opens this file"
        )
        self._sink.tell("sink.formula", text, "warning")

    def _schema_for(self, names: tuple[str, ...]) -> tuple[Any, ...]:
        header = self._line(escaped(names) if self._escapes else names) if self._sink.header else ""
        header.encode(self._sink.encoding)  # refuses the item now, instead of the whole file later
        return names, self._sink.delimiter, header, self._sink.encoding


def _cell(value: Any) -> Any:
    value = to_plain(value)
    if isinstance(value, datetime) and not nanoseconds_of(value):
        return value.isoformat(timespec="microseconds")  # pandas parses a column only if all cells have one format
    value = to_jsonable(value)
    return to_json_line(value, allow_nan=True) if isinstance(value, dict | list) else value


def _opener(suffix: str) -> Callable[..., Any]:
    """Return a function that wraps an open file in the compression of `suffix`, and leaves it open."""
    openers: dict[str, Callable[..., Any]] = {
        ".gz": lambda file, mode: gzip.GzipFile("", mode, 6, file, mtime=0),
        ".bz2": bz2.open,
        ".xz": lzma.open,
    }
    if suffix == ".zst":
        with needing("A .zst file", "files"):
            openers[suffix] = import_module(
                "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
            ).open
    return openers.get(suffix, lambda file, _: nullcontext(file))
