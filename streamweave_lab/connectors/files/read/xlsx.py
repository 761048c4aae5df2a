"""XLSX: a source for the rows of a sheet in an Excel workbook.

This module opens a workbook with openpyxl, chooses the sheet, and finds the table in a sample of its first rows, with
the same header detection as for CSV files. `SheetRows` then turns the rows into items. All of this runs in the source's
background thread, once for each file.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from functools import cache
from importlib import import_module
from itertools import chain, islice
from threading import Event
from typing import IO, Any, Literal

from streamweave_lab.connectors.files.file_kinds import wrong_format
from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.records.batches import Records, bad_record, identify
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.files.read.sheet_rows import SheetRows, texts_of
from streamweave_lab.connectors.formats.cell_values import is_continental
from streamweave_lab.connectors.formats.column_types import Spelling
from streamweave_lab.connectors.formats.guessing import given_types_problem, values_for_rules
from streamweave_lab.connectors.formats.headers import HeaderOptions, as_named, find_header, trimmed
from streamweave_lab.connectors.formats.json_dates import expects_dates
from streamweave_lab.connectors.formats.record_types import check_types, field_names
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.fields.uses import CellOrigin, FieldUses, GivesTexts, Use
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing

_SAMPLE_ROWS = 200
"""How many rows are used to find the header and to guess types."""
_BATCH_ROWS = 128
_ESCAPED = re.compile(r"_x([0-9A-Fa-f]{4})_")
"""How a workbook spells a character that XML cannot hold, and the underscore of a text that looks like this."""


class XLSX(RecordSource, GivesTexts):
    """Reads the rows of an Excel sheet as dicts of numbers, texts, dates and None. Needs the extra "tables".

    - `path` is a file, folder, pattern or URL; .xls, .xlsb and .ods files are refused. With `follow`, new files are
      read as they arrive.
    - `sheet` is a name, or a number from 0; by default the first visible sheet is read. If there are others, it must
      have some column that the graph names.
    - The header and title rows are detected as for `CSV`, and `header`, `columns`, `skip_rows`, `units_row`,
      `totals_row` and `types` mean the same.
    - `decimal`, `date_format` and `missing` describe values that are stored as text. Without `types`, such texts are
      read as values only in `time` and where the graph calculates or orders by name. In such a column, a stray text
      makes its row leave by `error`.
    - Lists of paths, `time`, `file_column` and `partitions` are as for `Lines`.

    A cell gives its value as it is stored; a datetime has no zone. An empty cell is None, and so is one that a merged
    cell covers. A formula gives its saved result, or None if no spreadsheet program has calculated the file. An error
    gives its text, such as "#DIV/0!". `data.types_mixed` warns of a column that stores 10115 as a number and "01067" as
    text; `types` gives it one type.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        sheet: str | int | None = None,
        header: bool | None = None,
        columns: Sequence[str] | None = None,
        skip_rows: int | None = None,
        units_row: bool | None = None,
        totals_row: bool | None = None,
        decimal: Literal[".", ","] | None = None,
        date_format: str | None = None,
        missing: Collection[str] | None = None,
        types: type | Literal["guess"] | Mapping[str, Any] | None = None,
        follow: bool = False,
        time: Callable[[Any], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(
            name,
            path,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        self._given_types: dict[str, Any] | None = None
        if isinstance(types, Mapping):
            self._given_types = dict(types)
            types = "guess"  # for the columns that the mapping leaves out
        check_types(self, types)
        names = columns if columns is None or isinstance(columns, str) else list(map(str, columns))
        table = HeaderOptions(
            columns=names, skip_rows=skip_rows, fields=field_names(types), units_row=units_row, totals_row=totals_row
        )
        self._spelling = Spelling(decimal, date_format, missing)  # how values are written in cells that hold text
        if (
            problem := table.problem()
            or self._spelling.problem(types="guess")  # unlike in CSV, these options are allowed without `types`
            or given_types_problem(self._given_types or {})
        ):
            raise GraphError(f"{self!r}: {problem}")
        # With this flag, the reader first looks at the first few files, so that all files get the same column types.
        self._samples_first_files = types is not None
        self.sheet = sheet
        self.header = header
        self.skip_rows = skip_rows
        self.types = types
        self._set_date_format(date_format, zone)
        self.columns = None if columns is None else list(columns)
        self._header_options = table._replace(header=header, columns=self.columns)
        with needing("connectors.XLSX", "tables", "defusedxml", "openpyxl"):
            import_module("defusedxml")  # with it, openpyxl refuses XML that expands without a bound
            import_module("openpyxl")  # a missing extra is reported when the graph is drawn

    def _keeps_text(self, name: str) -> bool | None:
        """Return whether the options say that a column stays text. No option of this source does."""
        return False

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        return values_for_rules(self, self._spelling, name, use, cells)

    def _cell_origin(self, name: str, uses: FieldUses) -> CellOrigin | None:
        if isinstance(self.types, type) or name in (self._given_types or ()):  # the user has said what the cells are
            return None
        return CellOrigin(self.name, has_empty_texts=self.types == "guess" and self._given_types is None)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        """Yield the rows of one workbook in batches. The caller drops the first `start`, which were sent before.

        A batch is `Records(number of its first row, rows, a checksum for each row, findings for the run's status)`.
        A resumed run compares a checksum to notice a replaced file. Here all rows have that of the whole file.
        """
        with content.seekable(stop) as file:
            head, _, checksum = identify(file)
            if not head.startswith(b"PK\x03\x04"):  # a workbook is a zip file
                raise wrong_format(content.name, head, "an Excel workbook", "XLSX")
            with _explain_damage(content.name):
                book = _load(file)
            with closing(book):
                sheet = self._sheet_of(book.worksheets, content.name)
                place = f"{content.name}, sheet {sheet.title!r}"
                detected = {"sheet": sheet.title}
                if other_sheets := [each.title for each in book.worksheets if each is not sheet]:
                    detected["other sheets"] = ", ".join(other_sheets)
                sheet_hint = ""
                if other_sheets and self.sheet is None:
                    sheet_hint = f"give sheet= one of {', '.join(map(repr, other_sheets))}"
                content.estimated_records = sheet.max_row
                with closing(_rows(sheet, place)) as rows:
                    first_number, items = self._items(rows, place, content.added_columns, detected, sheet_hint)
                    # The checkpoint of an earlier release may point above the data. It needs a checksum to compare.
                    if start < first_number:
                        yield Records(start + 1, [], [checksum], detected)
                    first = first_number
                    while batch := list(islice(items, _BATCH_ROWS)):
                        count = len(batch)  # the caller empties the list
                        yield Records(first, batch, [checksum] * count, detected)
                        first += count
                is_empty = first == first_number
                if is_empty and sheet_hint:
                    raise ValueError(f"{place} has no rows; {sheet_hint}")

    def _sheet_of(self, sheets: list[Any], name: str) -> Any:
        for number, sheet in enumerate(sheets):
            if self.sheet in (number, sheet.title) or (self.sheet is None and sheet.sheet_state == "visible"):
                return sheet
        wanted = "visible sheet" if self.sheet is None else f"sheet {self.sheet!r}"
        raise ValueError(f"{name} has no {wanted}; give sheet= one of {', '.join(repr(s.title) for s in sheets)}")

    def _items(
        self,
        cells: Iterator[list[Any]],
        place: str,
        added: Mapping[str, Any],
        detected: dict[str, str],
        sheet_hint: str,
    ) -> tuple[int, Iterator[Any]]:
        """Find the table in a sheet. Return the number of its first item, and an item for each row that is not empty.

        That number is usually 0; see `_legacy_rows_above`.

        `place` names the sheet in messages, and `added` has the columns from the file's path. The rows of the header
        and of the units are noted in `detected`. `sheet_hint` names the other sheets, if the user has chosen none.
        """
        elsewhere = f"; if the data is on another sheet, {sheet_hint}" if sheet_hint else ""
        rows = ((number, row) for number, row in islice(enumerate(cells, 1), self.skip_rows, None) if row)
        if not (sample := _with_gaps(islice(rows, _SAMPLE_ROWS))):
            return 0, iter(())
        margin = min(_leading_empty_cells(row) for _, row in sample if row)  # empty columns left of the table
        width = max(len(row) for _, row in sample) - margin
        numbers = [number for number, _ in sample]
        texts = [texts_of(row[margin:], width) for _, row in sample]
        findings = TableFindings(self._findings, place)  # what was detected, shared with the source's other files
        uses = self._uses.with_time(self.time)  # how the graph uses each column
        # The header that other files have may help to find this one. It is used only with `types`, because only then
        # all shards (copies of the graph) have sampled the same files, and so come to the same result.
        known = findings.header if self.types is not None else ()
        try:
            found_header = find_header(
                texts, numbers, self._header_options, added=added, known=known, warn=findings.doubt_header
            )
            if found_header.present and self.columns is None:
                # Strip the spaces around those names that the graph uses, or around all if a table node gets the rows.
                named = {*uses.by_name, *filter(None, uses.seen), *(self._given_types or ())}
                names = trimmed(found_header.names, named, always=uses.is_table)
                found_header = found_header._replace(names=as_named(names, named - uses.behind_joins, uses.texts))
            # `found_header.start` is the index of the first row of data. In "continental" data, 1.234 may mean 1234.
            spelling = self._spelling._replace(
                prefer_point=not is_continental(texts[found_header.start :]), has_zone=expects_dates(self.time)
            )
            body = SheetRows(
                place, found_header.names, margin, self.types, self._given_types, spelling, added, findings, uses
            )
            data = [(number, row) for number, row in sample[found_header.start :] if row]
            nonempty_rows = [row for row, (_, values) in zip(texts, sample, strict=True) if values]
            first_number = self._legacy_rows_above(nonempty_rows, len(data))
            if found_header.present and body.begins_with_units(data, self._header_options.units_row):
                units_number, _ = data.pop(0)
                detected["units"] = f"row {units_number}"
                first_number += 1  # earlier releases have counted it
            body.learn(data, self._header_options.totals_row, is_whole=len(nonempty_rows) < _SAMPLE_ROWS)
            data += body.look_ahead(rows)
        except ValueError as error:
            raise ValueError(f"{place}: {error}{elsewhere}") from None
        findings.note_header(found_header, texts)
        detected["header"] = f"row {numbers[found_header.start - 1]}" if found_header.present else "none"
        items = body.items(chain(data, rows))
        if sheet_hint and not isinstance(self.types, type):  # a class has its own names, which were checked above
            present = {*found_header.names, *added}
            if absent := sorted(FieldUses().with_time(self.time).by_name.keys() - present):
                items = (
                    bad_record(item, f"{place} has no column {absent[0]!r} for time={elsewhere}") for item in items
                )
            elif uses.by_name and present.isdisjoint(uses.by_name):
                raise ValueError(f"{place} has no column that the graph names{elsewhere}, or else this one")
        return first_number, items

    def _legacy_rows_above(self, nonempty_rows: list[list[str]], data_rows: int) -> int:
        """Return how many rows above the data earlier releases sent as items, because they ignored empty rows.

        Those rows still count in the numbers of the items, so that the checkpoints of those releases stay valid.
        """
        try:
            legacy_header = find_header(nonempty_rows, range(len(nonempty_rows)), self._header_options)
        except ValueError:
            return 0
        legacy_data_rows = len(nonempty_rows) - legacy_header.start
        return max(0, legacy_data_rows - data_rows)


def _load(file: IO[bytes]) -> Any:
    """Open a workbook, and leave the escapes such as _x000D_ in its texts, for `_unescaped`.

    openpyxl's own `read_strings` removes one kind of escape and obscures the rest, so a subclass replaces it.
    """
    # Import the package first. Threads that began with different submodules could see half-imported modules.
    import_module("openpyxl")
    from openpyxl.cell.text import Text
    from openpyxl.reader.excel import ExcelReader
    from openpyxl.xml.constants import SHARED_STRINGS, SHEET_MAIN_NS
    from openpyxl.xml.functions import iterparse

    class RawTextReader(ExcelReader):  # type: ignore[misc]  # openpyxl has no type hints
        def read_strings(self) -> None:
            part = self.package.find(SHARED_STRINGS)
            if part is None:
                return
            with self.archive.open(part.PartName[1:]) as source:
                for _, node in iterparse(source):
                    if node.tag == f"{{{SHEET_MAIN_NS}}}si":  # a "string item"
                        self.shared_strings.append(Text.from_tree(node).content)
                        node.clear()

    reader = RawTextReader(file, read_only=True, data_only=True, keep_links=False)
    reader.read()
    return reader.wb


def _leading_empty_cells(row: list[Any]) -> int:
    return next(index for index, cell in enumerate(row) if cell is not None)


def _with_gaps(rows: Iterable[tuple[int, list[Any]]]) -> list[tuple[int, list[Any]]]:
    """Return numbered rows with one empty row in each gap between them, because that sets a title apart."""
    spaced: list[tuple[int, list[Any]]] = []
    for number, row in rows:
        if spaced and spaced[-1][0] < number - 1:
            spaced.append((number - 1, []))
        spaced.append((number, row))
    return spaced


def _rows(sheet: Any, place: str) -> Generator[list[Any], None, None]:
    """Yield the values of each row, without the empty cells at its end."""
    from openpyxl.styles.numbers import is_datetime

    kind_of_format = cache(is_datetime)
    sheet.reset_dimensions()  # some programs save a wrong size, which would hide rows
    with _explain_damage(place):
        for cells in sheet.iter_rows():
            row = []
            for cell in cells:
                value = cell.value
                if isinstance(value, str):
                    value = _unescaped(value) if "_x" in value else value
                elif isinstance(value, datetime) and value.time() == datetime.min.time():  # perhaps only a date
                    value = value.date() if kind_of_format(cell.number_format.lower()) == "date" else value
                row.append(None if value == "" else value)
            while row and row[-1] is None:
                row.pop()
            yield row


def _unescaped(text: str) -> str:
    """Replace the escapes of a workbook. Each is a UTF-16 code unit, so two may make one character."""
    units = _ESCAPED.sub(lambda found: chr(int(found[1], 16)), text)
    return units.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


@contextmanager
def _explain_damage(place: str) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # openpyxl passes on the errors of zip, XML and its own checks
        raise OSError(
            f"{place} cannot be read ({error}); open it in a spreadsheet program and save it again"
        ) from error
