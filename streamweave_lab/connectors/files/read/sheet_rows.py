"""SheetRows: turns the rows below the header of an Excel sheet into items."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import date
from decimal import Decimal
from itertools import zip_longest
from typing import Any

from streamweave_lab.connectors.files.read.records.batches import bad_record
from streamweave_lab.connectors.formats.cell_values import Exact, is_iso
from streamweave_lab.connectors.formats.column_types import RowTypes, Spelling
from streamweave_lab.connectors.formats.extra_rows import Totals
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.uses import FieldUses, Use

Numbered = tuple[int, list[Any]]
"""The number of a row, and its values."""


class SheetRows:
    """The rows of one sheet. The table begins after `margin` columns, and messages call the sheet `place`."""

    def __init__(
        self,
        place: str,
        names: list[str],
        margin: int,
        types: Any,
        given: Mapping[str, Any] | None,
        spelling: Spelling,
        added: Mapping[str, Any],
        others: TableFindings,
        uses: FieldUses,
    ) -> None:
        self._place, self._names, self._margin, self._others = place, names, margin, others
        self._is_typed = types is not None
        uses = replace(uses, is_table=False)  # a workbook has types, so a text is meant unless its use shows otherwise
        converted = added if self._is_typed else {}
        self._types = RowTypes(types, names, spelling, added=converted, others=others, given=given, uses=uses)
        self._added = {name: value for name, value in added.items() if name not in names}
        self._needed = {name: index for index, name in enumerate(names) if uses.needs_values(name)}
        self._times = {name for name in self._needed if Use.TIME in uses.of(name)}
        self._has_format = bool(spelling.date_format)
        self._totals: Totals | None = None
        self._totals_row: bool | None = None

    def _texts(self, row: list[Any]) -> list[str]:
        return texts_of(row[self._margin :], len(self._names))

    def begins_with_units(self, rows: list[Numbered], given: bool | None) -> bool:
        """Return whether the first of these rows is left out. `given` is the option `units_row`."""
        if not (rows and (given or self._types.has_values)):
            return False
        return self._others.leaves_out_units(given, [self._texts(row) for _, row in rows], f"row {rows[0][0]}")

    def learn(self, sample: list[Numbered], totals_row: bool | None, *, is_whole: bool) -> None:
        """Find the types of the columns in the first rows, and what a row of totals would look like."""
        rows, self._totals_row = [self._texts(row) for _, row in sample], totals_row
        if totals_row or (totals_row is None and self._types.has_values):
            self._totals = Totals.of(rows, len(self._names), is_whole=is_whole)
        self._types.learn(self._totals.without_totals(rows, is_sure=bool(totals_row)) if self._totals else rows)

    def items(self, rows: Iterator[Numbered]) -> Iterator[Any]:
        """Yield an item for each row, except for a last one with totals."""
        if (last := next(rows, None)) is None:
            return
        for following in rows:
            yield self._item(*last)
            last = following
        texts, place = self._texts(last[1]), f"row {last[0]}"
        if self._totals is None or not self._others.leaves_out_totals(self._totals_row, self._totals, texts, place):
            yield self._item(*last)

    def _item(self, number: int, row: list[Any]) -> Any:
        names, margin = self._names, self._margin
        try:
            if len(row) > margin + len(names) or any(cell is not None for cell in row[:margin]):
                raise ValueError(f"a cell is outside the {len(names)} columns; give its column a name")
            if self._is_typed:
                return self._types.convert(self._texts(row))
            return self._with_values(dict(zip_longest(names, row[margin:]), **self._added))
        except ValueError as error:
            return bad_record(row, f"{self._place}, row {number}: {error}")

    def _with_values(self, item: dict[str, Any]) -> dict[str, Any]:
        """Read the texts in the columns where the graph needs values. Other cells stay as they are stored."""
        if spelled := [name for name in self._needed if self._is_spelled(name, item[name])]:
            cells = [""] * len(self._names)
            for name in spelled:
                cells[self._needed[name]] = _text(item[name])
            values = self._types.convert(cells)
            item.update({name: values[name] for name in spelled})
        return item

    def _is_spelled(self, name: str, value: Any) -> bool:
        if name not in self._times:
            return isinstance(value, str)
        if isinstance(value, str):
            return not is_iso(value)  # which `time` reads, and functions may expect
        return self._has_format and isinstance(value, int | float)


def texts_of(row: list[Any], width: int) -> list[str]:
    """Return the values of a row as the cells of a CSV file with so many columns."""
    return [*map(_text, row[:width]), *[""] * (width - len(row))]


def _text(value: Any) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    if isinstance(value, date):
        return Exact(value.isoformat())
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e19:
        return Exact(int(Decimal(repr(value))))
    return Exact(value)
