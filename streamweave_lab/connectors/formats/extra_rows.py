"""Recognise two kinds of rows in a CSV file or a sheet that are not data: units, and totals at the end.

    shop,  weight
    ,      kg        <- `is_units_row`
    North, 2
    South, 3
    Total, 5         <- `Totals.judge`

The "label" of a row is its first cell that is not empty, if that begins with a word such as "Total".
`kind_of` classifies a cell as "number", "date", "address" or "text", or "" if it is missing.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from math import isclose
from typing import Literal, NamedTuple

from streamweave_lab.connectors.formats.cell_values import decimal_marks, plain_number
from streamweave_lab.connectors.formats.headers import kind_of

Row = Sequence[str]

_ROWS_COMPARED = 20
"""How many rows show which columns have numbers or dates."""
_ROWS_ADDED_UP = 100
"""How many rows are added up in a table whose end is not known yet."""
_MAX_COLUMNS = 200
"""Further columns are not looked at."""

_UNIT_SYMBOL = (
    r"[kmcdnuµμMG]?(?:m|g|s|l|L|W|Wh|V|A|Ah|J|N|Pa|Hz|B|bar|mol)|hPa|ha|t|h|d|K|C|F|min|sec|ft|in|mi|lbs?|oz|psi|mph|kn|"
    r"kts?|rpm|bpm|ppm|ppb|dB|lx|lux|kcal|mmHg|[KMG]iB|EUR|USD|GBP|CHF|JPY|UTC|GMT|CET|"
    r"(?i:deg(?:rees?)? ?[CF]?|celsius|percent|pct|pcs|pieces|units?|count|(?:second|minute|hour|day|year|gram|"
    r"met(?:er|re)|lit(?:er|re)|euro|dollar)s?)"
)
_UNIT = re.compile(
    rf"(?:in )?(?:{_UNIT_SYMBOL})\^?[23]?(?:[/*·](?:{_UNIT_SYMBOL})\^?[23]?)*|"  # kg, in EUR, m/s^2
    r"[^\d#]{0,10}[°%‰€$£¥²³Ω][^\d]{0,10}|"  # °C, % of sales
    r"(?i:(?:yyyy|yy|mm|dd|hh|ss)(?:[-./: T]?(?:yyyy|yy|mm|dd|hh|ss))+)"  # dd.mm.yyyy
)
_IN_BRACKETS = re.compile(r"\[(.*)\]|\((.*)\)")
_NO_UNIT = re.compile(r"|[-–]+|units?:?|text|string|name|id|date|time", re.IGNORECASE)
"""What a row of units has above a column of texts."""
_TOTAL_WORD = r"(?:grand |sub-?)?totals?|sum|summe|gesamt(?:summe|ergebnis)?|insgesamt|totaal|totale|somme|suma"
_LABEL = re.compile(rf"(?:{_TOTAL_WORD})\b", re.IGNORECASE)
_ONLY_LABEL = re.compile(rf"(?:{_TOTAL_WORD})(?: \d{{4}}| general| général)? ?:?", re.IGNORECASE)
"""Matches "Total:" and "Total 2024", but not "Total Energies"."""
_LINE_WITH_LABEL = re.compile(rf"\W*(?:{_TOTAL_WORD})\b", re.IGNORECASE)


def is_units_row(row: Row, below: Sequence[Row]) -> bool:
    """Return whether a row has a known unit above the numbers or dates `below`, and nothing that data would have."""
    cells = [cell.strip() for cell in row[:_MAX_COLUMNS]]
    if any(kind_of(cell) not in ("", "text") for cell in cells):
        return False
    with_values = _value_columns(below, len(cells))
    others = [cell for index, cell in enumerate(cells) if index not in with_values]
    if not all(_NO_UNIT.fullmatch(cell) or _IN_BRACKETS.fullmatch(cell) for cell in others):
        return False
    return any(_UNIT.fullmatch(cells[index].strip("[]() ")) for index in with_values)


def may_be_totals(line: str) -> bool:
    """Return whether a line of text begins with a word such as "Total"."""
    return bool(_LINE_WITH_LABEL.match(line))


class Totals(NamedTuple):
    """A summary of a table's first rows, by which its last row is judged. Checkpoints save it as a list."""

    width: int
    value_columns: list[int]
    """The columns of numbers or dates."""
    sums: list[tuple[int, str, float, float]]
    """For each column of numbers: its index, its decimal mark, its sum, and the sum without signs."""
    rows: int
    """How many rows were added up."""
    is_whole: bool
    """Whether those were all."""
    labels: list[str]
    """The labels that rows of data have too, so that they prove nothing."""

    @classmethod
    def of(cls, rows: Sequence[Row], width: int, *, is_whole: bool) -> Totals:
        """Return the summary of a table's first rows. `is_whole` says that it has no more."""
        if rows and _label_of(rows[-1]):  # it may be the totals, so add up all rows above it
            rows = rows[:-1]
            summed = rows
        else:
            summed = [] if is_whole else rows[:_ROWS_ADDED_UP]
        if is_whole and not summed:  # the last row has no label, or no rows above it
            return cls(width, value_columns=[], sums=[], rows=0, is_whole=is_whole, labels=[])
        columns = _value_columns(summed, width)
        sums = [_sums(summed, index) for index, kind in columns.items() if kind == "number"]
        labels = {text for _, text in filter(None, map(_label_of, rows)) if _ONLY_LABEL.fullmatch(text)}
        return cls(width, list(columns), sums, len(summed), is_whole, sorted(labels))

    def without_totals(self, rows: Sequence[Row], *, is_sure: bool) -> Sequence[Row]:
        """Return `rows` without the last one if that has totals.

        `is_sure` means that the user has said that there are totals. Then a label is proof enough.
        """
        if not rows:
            return rows
        has_totals = has_label(rows[-1]) if is_sure else self.judge(rows[-1]) == "totals"
        return rows[:-1] if has_totals else rows

    def judge(self, row: Row) -> Literal["totals", "data", "unclear"]:
        """Return what the last row is. A shop may be called Total, so the word alone proves nothing."""
        if (label := _label_of(row)) is None:
            return "data"
        label_index, word = label
        # A row of data would not have a word in a column of numbers or dates, nor too few cells.
        if label_index in self.value_columns or len(row) < self.width:
            return "totals"
        others = row[label_index + 1 :]
        if word in self.labels or "date" in map(kind_of, others):
            return "data"
        has_words = any(kind_of(cell) == "text" and any(map(str.isalpha, cell)) for cell in others)
        # "Bare": the row has no words but a label such as "Total:".
        is_bare_label = not has_words and _ONLY_LABEL.fullmatch(word)
        numbers = [(_number_or_zero(row[index], mark), total, unsigned) for index, mark, total, unsigned in self.sums]
        # Does a number equal the sum of its column, apart from rounding?
        if any(total and isclose(number, total, rel_tol=1e-3, abs_tol=0.011) for number, total, _ in numbers):
            return "totals" if is_bare_label else "unclear"
        if self.is_whole or not is_bare_label:
            return "data"
        # Only the first rows were added up. A number that is as large as all of them together must be a total.
        is_huge = self.rows >= _ROWS_COMPARED and any(abs(number) >= unsigned > 0 for number, _, unsigned in numbers)
        return "totals" if is_huge else "unclear"


def has_label(row: Row) -> bool:
    """Return whether the first cell of a row that is not empty begins with a word such as "Total"."""
    return _label_of(row) is not None


def _label_of(row: Row) -> tuple[int, str] | None:
    """Return the index and the text of a row's label; None if it has none."""
    for index, cell in enumerate(row):
        if text := cell.strip():
            return (index, text) if _LABEL.match(text) else None
    return None


def _value_columns(rows: Sequence[Row], width: int) -> dict[int, str]:
    """Return "number" or "date" for each column that has mostly those."""
    columns = {}
    for index in range(min(width, _MAX_COLUMNS)):
        kinds = Counter(kind for row in rows[:_ROWS_COMPARED] if index < len(row) and (kind := kind_of(row[index])))
        if kinds and (usual := kinds.most_common(1)[0][0]) in ("number", "date"):
            columns[index] = usual
    return columns


def _sums(rows: Sequence[Row], index: int) -> tuple[int, str, float, float]:
    """Return the entry of `Totals.sums` for a column."""
    cells = [row[index].strip() for row in rows if index < len(row)]
    mark = "," if "," in decimal_marks(cells) else "."
    numbers = [_number_or_zero(cell, mark) for cell in cells]
    return index, mark, sum(numbers), sum(map(abs, numbers))


def _number_or_zero(cell: str, mark: str) -> float:
    """Return the number in a cell; 0 if it has none, or one so huge that a sum could overflow."""
    with suppress(ValueError):
        number = float(plain_number(cell.strip(), mark, prefer_point=True))
        return number if abs(number) < 1e300 else 0.0
    return 0.0
