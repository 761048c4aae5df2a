"""Recognises the rows of a table that are not data: units under the header, and totals at the end."""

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

_COMPARED = 20
"""How many rows show which columns have numbers or dates."""
_ADDED_UP = 100
"""How many rows are added up in a table whose end is not known yet."""
_MOST_COLUMNS = 200

_SYMBOL = (
    r"[kmcdnuµμMG]?(?:m|g|s|l|L|W|Wh|V|A|Ah|J|N|Pa|Hz|B|bar|mol)|hPa|ha|t|h|d|K|C|F|min|sec|ft|in|mi|lbs?|oz|psi|mph|kn|"
    r"kts?|rpm|bpm|ppm|ppb|dB|lx|lux|kcal|mmHg|[KMG]iB|EUR|USD|GBP|CHF|JPY|UTC|GMT|CET|"
    r"(?i:deg(?:rees?)? ?[CF]?|celsius|percent|pct|pcs|pieces|units?|count|(?:second|minute|hour|day|year|gram|"
    r"met(?:er|re)|lit(?:er|re)|euro|dollar)s?)"
)
_UNIT = re.compile(
    rf"(?:in )?(?:{_SYMBOL})\^?[23]?(?:[/*·](?:{_SYMBOL})\^?[23]?)*|[^\d#]{{0,10}}[°%‰€$£¥²³Ω][^\d]{{0,10}}|"
    r"(?i:(?:yyyy|yy|mm|dd|hh|ss)(?:[-./: T]?(?:yyyy|yy|mm|dd|hh|ss))+)"
)
_IN_BRACKETS = re.compile(r"\[(.*)\]|\((.*)\)")
_NO_UNIT = re.compile(r"|[-–]+|units?:?|text|string|name|id|date|time", re.IGNORECASE)
"""What a row of units has above a column of texts."""
_WORD = r"(?:grand |sub-?)?totals?|sum|summe|gesamt(?:summe|ergebnis)?|insgesamt|totaal|totale|somme|suma"
_LABEL = re.compile(rf"(?:{_WORD})\b", re.IGNORECASE)
_ONLY_LABEL = re.compile(rf"(?:{_WORD})(?: \d{{4}}| general| général)? ?:?", re.IGNORECASE)
_LINE_WITH_LABEL = re.compile(rf"\W*(?:{_WORD})\b", re.IGNORECASE)


def is_units_row(row: Row, below: Sequence[Row]) -> bool:
    """Return whether a row has a known unit above numbers or dates, and nothing that data would have."""
    cells = [cell.strip() for cell in row[:_MOST_COLUMNS]]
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
    """What the first rows of a table say about a last row that begins with a word such as "Total". JSON can hold it."""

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
    """The words for totals that are also in the data."""

    @classmethod
    def of(cls, rows: Sequence[Row], width: int, *, is_whole: bool) -> Totals:
        """Look at the first rows of a table. `is_whole` says that it has no more."""
        if rows and _label_of(rows[-1]):
            rows = added = rows[:-1]
        else:
            added = [] if is_whole else rows[:_ADDED_UP]
        if is_whole and not added:
            return cls(width, [], [], 0, is_whole, [])
        columns = _value_columns(added, width)
        sums = [_sums(added, index) for index, kind in columns.items() if kind == "number"]
        labels = {label[1] for label in map(_label_of, rows) if label and _ONLY_LABEL.fullmatch(label[1])}
        return cls(width, list(columns), sums, len(added), is_whole, sorted(labels))

    def without_totals(self, rows: Sequence[Row], *, is_sure: bool) -> Sequence[Row]:
        """Return the first rows without a last one that has totals. With `is_sure`, its word is proof enough."""
        has_totals = rows and (has_label(rows[-1]) if is_sure else self.judge(rows[-1]) == "totals")
        return rows[:-1] if has_totals else rows

    def judge(self, row: Row) -> Literal["totals", "data", "unclear"]:
        """Return what the last row is. A shop may be called Total, so the word alone proves nothing."""
        if (label := _label_of(row)) is None:
            return "data"
        place, word = label
        if place in self.value_columns or len(row) < self.width:
            return "totals"
        others = row[place + 1 :]
        if word in self.labels or "date" in map(kind_of, others):
            return "data"
        has_words = any(kind_of(cell) == "text" and any(map(str.isalpha, cell)) for cell in others)
        is_plain = not has_words and _ONLY_LABEL.fullmatch(word)
        numbers = [(_number(row[index], mark), total, size) for index, mark, total, size in self.sums]
        if any(total and isclose(number, total, rel_tol=1e-3, abs_tol=0.011) for number, total, _ in numbers):
            return "totals" if is_plain else "unclear"
        if self.is_whole or not is_plain:
            return "data"
        is_huge = self.rows >= _COMPARED and any(abs(number) >= size > 0 for number, _, size in numbers)
        return "totals" if is_huge else "unclear"


def has_label(row: Row) -> bool:
    """Return whether the first cell of a row that is not empty begins with a word such as "Total"."""
    return _label_of(row) is not None


def _label_of(row: Row) -> tuple[int, str] | None:
    for index, cell in enumerate(row):
        if text := cell.strip():
            return (index, text) if _LABEL.match(text) else None
    return None


def _value_columns(rows: Sequence[Row], width: int) -> dict[int, str]:
    """Return "number" or "date" for each column that has mostly those."""
    columns = {}
    for index in range(min(width, _MOST_COLUMNS)):
        kinds = Counter(kind for row in rows[:_COMPARED] if index < len(row) and (kind := kind_of(row[index])))
        if kinds and (usual := kinds.most_common(1)[0][0]) in ("number", "date"):
            columns[index] = usual
    return columns


def _sums(rows: Sequence[Row], index: int) -> tuple[int, str, float, float]:
    cells = [row[index].strip() for row in rows if index < len(row)]
    mark = "," if "," in decimal_marks(cells) else "."
    numbers = [_number(cell, mark) for cell in cells]
    return index, mark, sum(numbers), sum(map(abs, numbers))


def _number(cell: str, mark: str) -> float:
    """Return the number in a cell; 0 if it has none, or a huge one."""
    with suppress(ValueError):
        number = float(plain_number(cell.strip(), mark, prefer_point=True))
        return number if abs(number) < 1e300 else 0.0
    return 0.0
