"""Guess the type of a text column from its first cells, for `types="guess"` of CSV and similar sources.

A "kind" is the name of a type: "int", "float", "bool", "date", "datetime" or "str". `guess_kind` wants all cells to
agree. `guess_among_strays` tolerates a few "strays", such as "#DIV/0!" among numbers. Both take a `Use`, the flags for
what the graph does with the column: the postal code 01067 stays text, unless the graph calculates with it.
`Spelling` has the user's options for dates and missing values. Where no cells decide in advance, `UndecidedColumn`
guesses each cell alone, and warns if that gives two types.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from functools import cache, partial
from itertools import product, repeat
from typing import Any

from streamweave_lab.connectors.formats import cell_values
from streamweave_lab.connectors.formats.columns import Column, Spelling, bare
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.record_types import Field
from streamweave_lab.connectors.formats.shared_types import TypeWatch
from streamweave_lab.graph.fields.uses import FieldUses, Use
from streamweave_lab.graph.items.number_dates import EXCEL
from streamweave_lab.graph.values.time_parser import plain_formats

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
"""How rare other texts must be among the values of a column that may stay text, to count as mistakes."""
_MIN_WORDS = 3
"""A column that the graph calculates with needs this many cells to count as text. With fewer it stays undecided."""


def guess_kind(texts: set[str], spelling: Spelling, use: Use = Use.NONE) -> str:
    """Return the name of the kind that all texts of a column have; "" if it has none."""
    if not texts:
        return ""
    if (date_format := spelling.date_format) and cell_values.fit_format(texts, date_format, is_time=Use.TIME in use):
        has_clock = date_format == EXCEL or any(f"%{code}" in plain_formats(date_format)[0] for code in "HIXc")
        return "datetime" if has_clock else "date"
    if spelling.has_zone and Use.TIME in use and all(map(cell_values.is_likely_serial, texts)):
        return "datetime"
    shapes = cell_values.number_shapes(texts)  # "23.5" and "47.9" both become "11.1", which leaves few to check
    # A "code" is a number such as 01067 that would lose characters if it were converted.
    if all(map(cell_values.is_number, shapes)) and (Use.CALCULATED in use or not any(map(cell_values.is_code, shapes))):
        return "int" if all(text.strip("+-−()").isdecimal() for text in shapes) else "float"
    # As texts, "$9" would be more than "$10". A guessed column of numbers refuses them, and says how to read them.
    if use & (Use.CALCULATED | Use.ORDERED) == Use.ORDERED and all(map(cell_values.is_amount, shapes)):
        return "float"
    if all(map(cell_values.is_date, texts)):
        return "datetime" if any(":" in text for text in texts) else "date"
    if date_format and Use.TIME in use:  # ISO 8601 is read beside any format
        others = [text for text in texts if not cell_values.is_iso(text)]
        if others and cell_values.fit_format(others, date_format, is_time=True):
            return "datetime"
    # Further words, such as "yes", count only if the graph takes the column as true or false.
    truths = cell_values.TRUTH if Use.TRUTH in use else ("true", "false")
    return "bool" if all(text.lower() in truths for text in texts) else "str"


def guess_among_strays(counts: Mapping[str, int], spelling: Spelling, use: Use) -> str:
    """Return the kind of a column in spite of a few texts such as "#DIV/0!", whose rows will be refused.

    `counts` says how often each text is there. Half of the cells may be strays if the graph needs values, and else one
    in twenty. The result "" leaves the kind undecided.
    """
    is_calculated = bool(use & (Use.CALCULATED | Use.TIME))
    needs_values = bool(use & NEEDS_VALUES)
    if not needs_values and use & (Use.KEY | Use.TEXT):
        return "str"
    total = sum(counts.values())
    max_strays = total // 2 if needs_values else total // _ONE_STRAY_IN
    families: dict[str, Counter[str]] = defaultdict(Counter)  # the texts by "number", "time", "bool"; "" for words
    with_codes = use | Use.CALCULATED  # so that 007 counts as a number here
    words = 0
    placeholders = 0
    for text, count in counts.items():
        if _PLACEHOLDER.fullmatch(text):
            placeholders += count
            continue
        family = _FAMILY.get(guess_kind({text}, spelling, with_codes), "")
        families[family][text] = count
        if not family:
            words += count
        if words > max_strays:  # a column of text
            return "" if is_calculated and total < _MIN_WORDS else "str"
    main_family = max((each for family, each in families.items() if family), key=Counter.total, default=None)
    if main_family is None:
        return "" if needs_values else "str"
    strays_except_placeholders = total - placeholders - main_family.total()
    if strays_except_placeholders > max_strays:
        return "str"
    # Placeholders count only if the graph could work with text too. Then a single one is always tolerated.
    if not needs_values and strays_except_placeholders + placeholders > max(1, max_strays):
        return "str"
    kind = guess_kind(set(main_family), spelling, use)
    strays = (text for each in families.values() if each is not main_family for text in each)
    # Whole numbers among strays with digits are codes, such as the house numbers 12, 13 and 14A.
    are_codes = kind == "int" and any(character.isdigit() for text in strays for character in text)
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
    """Reads a column of unknown kind, by guessing each cell alone and handing it to a `Column` of that kind.

    So a value does not depend on the rows before it, and is the same after a restart. The inherited `read` calls
    `_read` through a cache. `watch` warns if the kinds differ.
    """

    def __init__(
        self,
        index: int,
        field: Field,
        spelling: Spelling,
        types: Any,
        on_comma: Callable[[], Any],
        use: Use = Use.NONE,
        *,
        watch: TypeWatch | None = None,
    ) -> None:
        super().__init__(index, field._replace(kind=Any), spelling, types, on_comma, use)
        self._watch = watch
        self._new_reader = partial(Column, index, spelling=spelling, types=types, on_comma=on_comma, use=use)
        self._reader_by_kind: dict[str, Column] = {}
        self._missing_texts = spelling.absent
        self._enable_cache()

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the value of each cell."""
        return list(map(self.read, cells))

    def _read(self, cell: str) -> Any:
        if (value := self._value_of(cell)) is not None and self._watch:
            self._watch.note_cell(self.field.name, type(value).__name__)
        return value

    def _value_of(self, cell: str) -> Any:
        if (text := cell.strip()) in self._missing_texts:
            return None
        if (kind := guess_kind({text}, self.spelling, self._use)) == "str":
            if Use.CALCULATED in self._use and _is_spreadsheet_error(text):
                raise ValueError("is an error of a spreadsheet")
            return str(cell)
        if kind not in self._reader_by_kind:
            self._reader_by_kind[kind] = self._new_reader(self.field._replace(kind=KINDS[kind]))
        try:
            return self._reader_by_kind[kind].read(cell)
        except cell_values.AmbiguousError:  # it may be two different numbers or dates, so the user must choose
            raise
        except ValueError:  # such as a note that begins with a date
            return str(cell)


def _lone_column(spelling: Spelling, use: Use, name: str = "", watch: TypeWatch | None = None) -> UndecidedColumn:
    return UndecidedColumn(0, Field(name, name, Any), spelling, "guess", lambda: None, use, watch=watch)


_unproven_column = cache(partial(_lone_column, Spelling(prefer_point=False)))


def clear_value(cell: str, use: Use) -> Any:
    """Return the number or time that a cell shows in every locale, or None for a missing one; else the cell itself."""
    return _value_or_cell(_unproven_column(use), cell)


def _value_or_cell(column: Column, cell: str) -> Any:
    try:
        return column.read(cell)
    except ValueError:
        return cell


def values_for_rules(source: object, options: Spelling, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
    """Do `GivesTexts._values_for_rules`, by the options of a source and what its files have shown so far."""
    findings = getattr(source, "_findings", None) or Findings()  # a source that does not run here has none
    facts = {*findings.known.get("for rules", {}).get(name, ())}
    if facts & {"str", UNREAD} and not use & (Use.CALCULATED | Use.JOINED):
        return cells
    marks, orders = facts & {".", ","}, facts & {"day", "month"}
    spelling = options._replace(
        decimal=options.decimal or (min(marks) if len(marks) == 1 else None),
        prefer_point=len(marks) < 2 and "continental" not in facts,
        day_first="day" in orders if len(orders) == 1 else None,
    )
    if facts & {"int", "float"}:
        use |= Use.CALCULATED  # 01067 is a number too
        numbers = Field("", "", float | None if "float" in facts else int | None)
        with suppress(ValueError):  # this is only quicker
            return Column(0, numbers, spelling, "guess", lambda: None, use).read_all(cells)
    return [*map(partial(_value_or_cell, _lone_column(spelling, use)), cells)]


def is_value(text: str) -> bool:
    """Return whether a text may be a number, a time or a truth value in a file."""
    return text.lstrip("+-")[:1].isdigit() or text.lower() in ("true", "false")


class UsedTexts:
    """Converts those texts in dicts that the graph needs as values, for input without columns, such as logs.

    `findings` gets the warning if a node gets a value that only another one needs, and `remedy` ends that warning.
    With `spellings`, only the fields that it names are converted, and only to numbers or None.
    """

    def __init__(
        self, uses: FieldUses, findings: Findings, remedy: str, spellings: Mapping[str, Spelling] | None = None
    ) -> None:
        self._only_numbers = spellings is not None
        if findings.is_from_earlier_release:
            uses = uses.with_rules or uses
        if spellings is None:
            spellings = dict.fromkeys(filter(uses.needs_values, uses.by_name), Spelling())
        self._watch = TypeWatch(uses, findings, cell_values.MISSING, remedy)
        self._columns = {name: _lone_column(each, uses.of(name), name, self._watch) for name, each in spellings.items()}
        for name, view in product(self._columns, uses.views):
            if name not in view.uses.by_name or not view.uses.needs_values(name):
                self._watch.expect_other_kind(name, view)
        for name in self._columns:
            self._watch.expect_compared_texts(name, is_value)

    def convert_all(self, items: list[Any]) -> list[Any]:
        """Do what `convert` does for each item, but faster if none has a text in these fields."""
        with suppress(TypeError):  # some item is not a dict
            if not any(str in set(map(type, map(dict.get, items, repeat(name)))) for name in self._columns):
                return items
        return list(map(self.convert, items))

    def _may_convert(self, text: str, column: Column) -> bool:
        return not self._only_numbers or cell_values.is_number(text) or text in column.spelling.absent

    def convert(self, item: dict[str, Any]) -> dict[str, Any]:
        """Change a dict in place, and return it. Raises: ValueError, which names the field and the text."""
        if type(item) is dict:
            for name, column in self._columns.items():
                if type(text := item.get(name)) is str and self._may_convert(text.strip(), column):
                    try:
                        item[name] = column.read(text)
                    except ValueError as error:
                        raise ValueError(f"field {name!r}: {text[:80]!r} {error}") from None
                    if self._watch.names and type(item[name]) is not str:
                        self._watch.look({name: [text]})
        return item
