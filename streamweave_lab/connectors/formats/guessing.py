"""What `types="guess"` makes of a column, and of the cells of a column that is empty at first."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from typing import Any

from streamweave_lab.connectors.formats import cell_values as values
from streamweave_lab.connectors.formats.columns import Column, Spelling, bare
from streamweave_lab.connectors.formats.record_types import Field
from streamweave_lab.graph.fields.uses import FieldUses, Use

KINDS: dict[str, Any] = {kind.__name__: kind for kind in (str, int, float, bool, date, datetime)}
GIVEN_KINDS = KINDS | {"Decimal": Decimal}
"""The types that a mapping may give a column."""
BY_CELL = "by cell"
"""Stands for the kind of a column that has no value in the first rows."""
UNREAD = "text"
"""Stands for the kind of a column that was not looked at, because the graph needs no values in it."""
NEEDS_VALUES = Use.CALCULATED | Use.TIME | Use.ORDERED | Use.TRUTH
"""The uses that go wrong with text."""

_FAMILY = {"int": "number", "float": "number", "date": "time", "datetime": "time", "bool": "bool"}
_PLACEHOLDER = re.compile(r"#[A-Z_ÄÜ/0.]+[!?]?|Err:\d+|[-–—?.*#]+|n\.?/?a\.?|null|none|nil|error|err", re.IGNORECASE)
"""What spreadsheets and people write where they have no value."""
_ONE_STRAY_IN = 20
"""How rare other texts must be among the values of a column that the graph does not name, to count as mistakes."""
_FEWEST_WORDS = 3
"""So many words without any value show that a column is text, although the graph calculates with it."""


def guess_kind(texts: set[str], spelling: Spelling, use: Use = Use.NONE) -> str:
    """Return the name of the kind that all texts of a column have; "" if it has none."""
    if not texts:
        return ""
    if (form := spelling.date_format) and values.fit_format(texts, form, is_time=Use.TIME in use):
        has_clock = form == values.EXCEL or any(code in form for code in ("%H", "%I", "%X", "%c"))
        return "datetime" if has_clock else "date"
    shapes = values.number_shapes(texts)
    if all(map(values.is_number, shapes)) and (Use.CALCULATED in use or not any(map(values.is_code, shapes))):
        return "int" if all(text.strip("+-−()").isdecimal() for text in shapes) else "float"
    if all(map(values.is_date, texts)):
        return "datetime" if any(":" in text for text in texts) else "date"
    truths = values.TRUTH if Use.TRUTH in use else ("true", "false")
    return "bool" if all(text.lower() in truths for text in texts) else "str"


def guess_among_strays(counts: Mapping[str, int], spelling: Spelling, use: Use) -> str:
    """Return the kind of a column in spite of a few texts such as "#DIV/0!", whose rows will be refused.

    `counts` says how often each text is there. The more the graph needs values, the more strays there may be.
    """
    is_calculated = bool(use & (Use.CALCULATED | Use.TIME))
    is_needed = bool(use & NEEDS_VALUES)
    if not is_needed and use & (Use.KEY | Use.TEXT):
        return "str"
    total = sum(counts.values())
    most_strays = total // 2 if is_needed else total // _ONE_STRAY_IN
    families: dict[str, Counter[str]] = defaultdict(Counter)
    with_codes = use | Use.CALCULATED
    words = placeholders = 0
    for text, count in counts.items():
        if _PLACEHOLDER.fullmatch(text):
            placeholders += count
            continue
        family = _FAMILY.get(guess_kind({text}, spelling, with_codes), "")
        families[family][text] = count
        words += 0 if family else count
        if words > most_strays:
            return "" if is_calculated and total < _FEWEST_WORDS else "str"
    usual = max((each for family, each in families.items() if family), key=Counter.total, default=None)
    if usual is None:
        return "" if is_needed else "str"
    others = total - placeholders - usual.total()
    if others > most_strays or (not is_needed and others + placeholders > max(1, most_strays)):
        return "str"
    kind = guess_kind(set(usual), spelling, use)
    strays = (text for each in families.values() if each is not usual for text in each)
    are_codes = kind == "int" and any(character.isdigit() for text in strays for character in text)  # 12, 13, 14A
    return "str" if are_codes and not is_calculated else kind


def words_among(texts: set[str], spelling: Spelling) -> set[str]:
    """Return the texts that are neither values nor errors of a spreadsheet."""
    others = {text for text in texts if guess_kind({text}, spelling, Use.CALCULATED) == "str"}
    return {text for text in others if not _is_spreadsheet_error(text)}


def _is_spreadsheet_error(text: str) -> bool:
    return text.startswith(("#", "Err:")) and _PLACEHOLDER.fullmatch(text) is not None


def given_types_problem(given: Mapping[Any, Any]) -> str | None:
    """Return what is wrong with a mapping of column names to types."""
    for name, kind in given.items():
        if not isinstance(name, str):
            return f"the keys of types= must be the names of columns, not {name!r}"
        plain, _, is_annotated = bare(kind)
        if is_annotated or plain not in GIVEN_KINDS.values():
            known = ", ".join(GIVEN_KINDS)
            return f"types= has {kind!r} for {name!r}; give one of the types {known}, or a class as types="
    return None


class UndecidedColumn(Column):
    """Guesses each cell by itself. So a value depends neither on the rows before it, nor on blocks or a resume."""

    def __init__(
        self, index: int, field: Field, spelling: Spelling, types: Any, on_comma: Callable[[], Any], use: Use = Use.NONE
    ) -> None:
        super().__init__(index, field._replace(kind=Any), spelling, types, on_comma, use)
        self._as_kind = partial(Column, index, spelling=spelling, types=types, on_comma=on_comma, use=use)
        self._readers: dict[str, Column] = {}
        self._absent = spelling.absent
        self._remember()

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the value of each cell."""
        return list(map(self.read, cells))

    def _read(self, cell: str) -> Any:
        if (text := cell.strip()) in self._absent:
            return None
        if (kind := guess_kind({text}, self.spelling, self._use)) == "str":
            if Use.CALCULATED in self._use and _is_spreadsheet_error(text):
                raise ValueError("is an error of a spreadsheet")
            return str(cell)
        if kind not in self._readers:
            self._readers[kind] = self._as_kind(self.field._replace(kind=KINDS[kind]))
        try:
            return self._readers[kind].read(cell)
        except values.AmbiguousError:
            raise
        except ValueError:  # such as a note that begins with a date
            return str(cell)


class UsedTexts:
    """Converts the texts in dicts that the graph calculates with or orders, where no first rows decide a type."""

    def __init__(self, uses: FieldUses) -> None:
        self._columns = {
            name: UndecidedColumn(0, Field(name, name, Any), Spelling(), "guess", lambda: None, use)
            for name, use in uses.by_name.items()
            if uses.needs_values(name)
        }

    def convert(self, item: dict[str, Any]) -> dict[str, Any]:
        """Change a dict in place, and return it. Raises: ValueError, which names the field and the text."""
        if type(item) is dict:
            for name, column in self._columns.items():
                if type(text := item.get(name)) is str:
                    try:
                        item[name] = column.read(text)
                    except ValueError as error:
                        raise ValueError(f"field {name!r}: {text[:80]!r} {error}") from None
        return item
