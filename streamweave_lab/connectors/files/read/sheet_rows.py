"""SheetRows: turns the rows below the header of an Excel sheet into items.

The source `XLSX` makes one for each sheet, and calls `begins_with_units`, `learn`, `look_ahead` and `items`.
To find types, units and totals, it reuses the code for CSV files, which works on texts. So cells are turned into text;
the subclass `Exact` of str marks a text that came from a stored number or date.

With `types=`, all cells are converted from those texts. Without it, cells stay as they are stored, except for texts in
the columns that the graph calculates with.

A sheet may begin with a row of *units*, such as "kg", and end with a row of *totals*. Neither becomes an item.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import date
from decimal import Decimal
from itertools import islice, zip_longest
from typing import Any

from streamweave_lab.connectors.files.read.records.batches import bad_record
from streamweave_lab.connectors.formats.cell_values import Exact, is_iso, is_likely_serial, is_number
from streamweave_lab.connectors.formats.column_types import RowTypes, Spelling
from streamweave_lab.connectors.formats.extra_rows import Totals
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.uses import FieldUses, Use

NumberedRow = tuple[int, list[Any]]
"""The number of a row, and its values."""
_CELLS_AHEAD = 200_000
"""How many cells are held in memory while a column waits for its first values."""


class SheetRows:
    """The rows of one sheet.

    - `place` names the sheet in messages. The table has the columns `names`, and begins after `margin` empty columns.
    - `types` is a class, "guess" or None, and `given_types` has the types that the user gave for single columns.
    - `spelling` says how numbers, dates and missing values are written in text cells.
    - `added` has the columns that come from the file's path.
    - `findings` has what the source's other files have shown, and `uses` says how the graph uses each column.
    """

    def __init__(
        self,
        place: str,
        names: list[str],
        margin: int,
        types: Any,
        given_types: Mapping[str, Any] | None,
        spelling: Spelling,
        added: Mapping[str, Any],
        findings: TableFindings,
        uses: FieldUses,
    ) -> None:
        self._place = place
        self._names = names
        self._margin = margin
        self._findings = findings
        self._is_typed = types is not None
        # `is_table` would convert the texts of all columns. But a workbook has types, so its texts are meant as texts.
        uses = uses.changed(lambda each: replace(each, is_table=False))
        converted = added if self._is_typed else {}  # without types, `_item` adds these columns itself
        self._types = RowTypes(types, names, spelling, added=converted, others=findings, given=given_types, uses=uses)
        self._added = {name: value for name, value in added.items() if name not in names}
        self._index_by_needed_name = {name: index for index, name in enumerate(names) if uses.needs_values(name)}
        """The index of each column in which the graph needs numbers or dates, by name."""
        self._time_columns = {name for name in self._index_by_needed_name if Use.TIME in uses.of(name)}
        self._has_date_format = bool(spelling.date_format)
        self._has_zone = spelling.has_zone
        self._stored_names = [name for name in names if not uses.needs_values(name)]
        self._totals: Totals | None = None
        """Recognises a row of totals; None if none is looked for."""
        self._totals_row: bool | None = None
        """The user's option: whether the last row has totals. None means to detect that."""

    def _texts(self, row: list[Any]) -> list[str]:
        return texts_of(row[self._margin :], len(self._names))

    def begins_with_units(self, rows: list[NumberedRow], units_row: bool | None) -> bool:
        """Return whether the first of these rows has units, and is left out. `units_row=None` means to detect it."""
        # `has_values`: some column may be more than text. Only then can units or totals be told from data.
        if not (rows and (units_row or self._types.has_values)):
            return False
        return self._findings.leaves_out_units(units_row, [self._texts(row) for _, row in rows], f"row {rows[0][0]}")

    def learn(self, sample: list[NumberedRow], totals_row: bool | None, *, is_whole: bool) -> None:
        """Find the types of the columns in the first rows, and what a row of totals would look like.

        `totals_row` is the user's option, or None to detect such a row. `is_whole` says that the sample has all rows.
        """
        self._totals_row = totals_row
        rows = [self._texts(row) for _, row in sample]
        if totals_row or (totals_row is None and self._types.has_values):
            self._totals = Totals.of(rows, len(self._names), is_whole=is_whole)
        data_rows = self._totals.without_totals(rows, is_sure=bool(totals_row)) if self._totals else rows
        self._types.learn(data_rows)

    def look_ahead(self, rows: Iterator[NumberedRow]) -> list[NumberedRow]:
        """Take and return as many of the next rows as the columns that begin empty need for their types."""
        taken: list[NumberedRow] = []
        while (
            self._types.lacking and len(taken) * len(self._names) < _CELLS_AHEAD and (more := list(islice(rows, 200)))
        ):
            taken += more
            self._types.look_ahead(list(zip(*(self._texts(row) for _, row in more), strict=True)))
        self._types.learn_ahead()
        return taken

    def items(self, rows: Iterator[NumberedRow]) -> Iterator[Any]:
        """Yield an item for each row, except for a last one with totals."""
        if (last := next(rows, None)) is None:
            return
        for following in rows:
            yield self._item(*last)
            last = following
        number, row = last
        texts, place = self._texts(row), f"row {number}"
        if self._totals is None or not self._findings.leaves_out_totals(self._totals_row, self._totals, texts, place):
            yield self._item(*last)

    def _item(self, number: int, row: list[Any]) -> Any:
        """Return the item of a row, or a bad record that leaves by the port `error`."""
        names, margin = self._names, self._margin
        try:
            if len(row) > margin + len(names) or any(cell is not None for cell in row[:margin]):
                raise ValueError(f"a cell is outside the {len(names)} columns; give its column a name")
            if self._is_typed:
                return self._types.convert(self._texts(row))
            return self._parse_needed_cells(dict(zip_longest(names, row[margin:]), **self._added))
        except ValueError as error:
            return bad_record(row, f"{self._place}, row {number}: {error}")

    def _parse_needed_cells(self, item: dict[str, Any]) -> dict[str, Any]:
        """Parse the text cells in the columns where the graph needs values. Other cells stay as they are stored."""
        for name in self._stored_names:  # Excel stores 10115 as a number, and 01067 as text
            if type(cell := item[name]) in (int, float) or (type(cell) is str and is_number(cell)):
                self._types.watch.note_cell(name, type(cell).__name__)
        if to_parse := [name for name in self._index_by_needed_name if self._needs_parsing(name, item[name])]:
            cells = [""] * len(self._names)  # `convert` takes a whole row
            for name in to_parse:
                cells[self._index_by_needed_name[name]] = _text(item[name])
            values = self._types.convert(cells, only=to_parse)
            item.update({name: values[name] for name in to_parse})
        return item

    def _needs_parsing(self, name: str, value: Any) -> bool:
        """Return whether a cell must be parsed. A number in a time column must, if it stands for a date."""
        if name not in self._time_columns:
            return isinstance(value, str)
        if isinstance(value, str):
            return not is_iso(value)  # ISO text stays, because `time=` reads it, and functions may expect it
        is_serial = self._has_zone and is_likely_serial(str(value))
        return isinstance(value, int | float) and (self._has_date_format or is_serial)


def texts_of(row: list[Any], width: int) -> list[str]:
    """Return the values of a row as the cells of a CSV file with so many columns."""
    return [*map(_text, row[:width]), *[""] * (width - len(row))]


def _text(value: Any) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    if isinstance(value, date):
        return Exact(value.isoformat())
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e19:  # 3.0 becomes "3"
        return Exact(int(Decimal(repr(value))))
    return Exact(value)
