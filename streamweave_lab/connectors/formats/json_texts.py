"""Read the numbers that JSON has as texts, such as "12.5", and words for missing ones, such as "n/a".

JSON says itself what is text. So only those fields change that must have numbers: by `types=`, or because the graph
calculates with them or orders them, and the first objects of the file show numbers. They are read as the cells of CSV.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from itertools import islice
from typing import Any

from streamweave_lab.connectors.formats import cell_values
from streamweave_lab.connectors.formats.columns import NUMBERS, Column, MissingError, Spelling, bare
from streamweave_lab.connectors.formats.findings import NAME_THE_TYPES, Findings
from streamweave_lab.connectors.formats.guessing import (
    UsedTexts,
    given_types_problem,
    guess_among_strays,
    values_for_rules,
)
from streamweave_lab.connectors.formats.json_dates import DATE_KINDS, JSONDates
from streamweave_lab.connectors.formats.record_types import Field, fields_of, is_model
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use

_SAMPLED = 100
"""How many objects show which fields have numbers."""
_STAND_INS = {int: "1", float: "1e-1"}
"""Texts for numbers without quotes. They show no decimal mark, because those prove nothing about the quoted ones."""


class GivesJSON(GivesTexts):
    """A base of the sources of JSON files, which has their options for values."""

    _has_cells = False
    """An empty text is a value, unlike an empty cell."""

    def _take_options(self, types: Any, spelling: Spelling) -> Any:
        """Keep the options, and return `types` unless it is a mapping. Raises: GraphError."""
        given = dict(types) if isinstance(types, Mapping) else {}
        self._date_types = {name: kind for name, kind in given.items() if kind in DATE_KINDS}
        self._given_types = {name: kind for name, kind in given.items() if name not in self._date_types}
        self._spelling = spelling
        if any(bare(kind)[0] is Decimal for kind in given.values()):  # the digits of a number are gone by then
            raise GraphError(f"{self!r}: types= has a Decimal, which JSON reads only with a class as types=")
        if problem := spelling.problem("guess") or given_types_problem(given | dict.fromkeys(self._date_types, str)):
            raise GraphError(f"{self!r}: {problem}")
        return None if isinstance(types, Mapping) else types

    def _keeps_text(self, name: str) -> bool | None:
        """Return True, because no comparison or join makes a number of a key that the file has as text."""
        return True

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        is_read = Use.CALCULATED in use and name not in self._given_types
        return values_for_rules(self, self._spelling, name, use, cells) if is_read else cells

    def _converters(self: Any, types: Any) -> tuple[JSONDates, JSONTexts]:
        """Return the converters for one file."""
        dates = JSONDates(types, self.time, self.date_format, self._date_types)
        return dates, JSONTexts(types, self._given_types, self._spelling, self._uses.with_time(self.time))


class JSONTexts:
    """Converts the texts of one file. `types` is the class of the items, if any; `given` has types by field."""

    def __init__(self, types: Any, given: Mapping[str, Any], spelling: Spelling, uses: FieldUses) -> None:
        self._spelling = spelling
        self._uses = uses
        self._is_model = is_model(types)
        self._is_typed = isinstance(types, type)
        fields = [Field(name, name, kind | None) for name, kind in given.items()]
        if self._is_typed and types is not list:
            fields = [field for field in fields_of(types) if bare(field.kind)[0] in (*NUMBERS, bool)]
        self._declared = {field.column: field for field in fields}
        self._used = (
            [] if self._is_typed else [name for name in uses.by_name if name not in given and self._needs(name)]
        )
        self.marks: dict[str, str | None] = {}
        """The fields that are converted, each with its decimal mark if that is known."""
        self._columns: dict[str, Column] = {}
        self._used_texts: UsedTexts | None = None

    def _needs(self, name: str) -> bool:
        use = self._uses.of(name)
        is_read_elsewhere = Use.TIME in use or name in self._uses.casts
        return bool(use & (Use.CALCULATED | Use.ORDERED)) and self._uses.needs_values(name) and not is_read_elsewhere

    def learn(self, objects: Iterable[dict[str, Any]], findings: Findings) -> None:
        """Find in the first objects of a file which fields have numbers."""
        if findings.is_from_earlier_release:  # its state has the texts
            self._used = []
        names = [*self._declared, *self._used]
        sample = list(islice(objects, _SAMPLED if names else 0))
        texts = {name: self._texts_in(sample, name) for name in names}
        kinds = {name: guess_among_strays(texts[name], self._spelling, self._uses.of(name)) for name in self._used}
        numeric = {name for name in kinds if self._has_numbers(name, kinds, sample)}
        for name in filter(texts.__getitem__, kinds):  # another file may have decided otherwise
            if Use.CALCULATED not in self._uses.of(name):
                findings.note_cell(name, "int" if name in numeric else "str", NAME_THE_TYPES.format(name=name))
                findings.note_texts(name, () if name in numeric else texts[name], self._spelling.absent)
        converted = [*self._declared, *sorted(numeric)]
        in_file = cell_values.decimal_marks(text for name in converted for text in texts[name]) - {""}
        self.restore(dict.fromkeys(converted, min(in_file) if len(in_file) == 1 else None), findings)

    def _has_numbers(self, name: str, kinds: Mapping[str, str], sample: list[dict[str, Any]]) -> bool:
        """Return whether the texts in a field stand for numbers. `kinds` has the guessed kinds of the used fields."""
        is_calculated = Use.CALCULATED in self._uses.of(name)
        pairs = {each for pair in self._uses.pairs if name in pair for each in pair}
        pair_kinds = {kinds.get(each) for each in pairs or [name]}
        if not pair_kinds <= {"int", "float"}:  # without any value, only a calculation shows what the field has
            return is_calculated and not pairs and not kinds[name]
        cells = {repr(item.get(each)) for item in sample for each in pairs or [name]} - {"None"}
        shapes = {re.sub("[0-9]", "0", cell) for cell in cells}
        if not is_calculated and len(shapes) == 1 and re.fullmatch(r"'[0.]+'", min(shapes)):  # such texts sort rightly
            return False
        # `+` also joins texts, as "20" and "24". So whole numbers are added only if the file has some without quotes.
        may_be_joined = pairs and is_calculated and pair_kinds == {"int"}
        return not may_be_joined or any(type(item.get(each)) is int for item in sample for each in pairs)

    def _texts_in(self, sample: list[dict[str, Any]], name: str) -> Counter[str]:
        """Return how often a field has each text or number, apart from the words for a missing value."""
        values = (each.get(name) for each in sample)
        cells = (each.strip() if type(each) is str else _STAND_INS.get(type(each), "") for each in values)
        absent = self._spelling.absent
        return Counter(cell for cell in cells if cell not in absent)

    def restore(self, marks: Mapping[str, str | None], findings: Findings) -> None:
        """Continue with the `marks` of an earlier `learn`."""
        self.marks = dict(marks)
        spelling = self._spelling
        spellings = {name: spelling._replace(decimal=spelling.decimal or mark) for name, mark in marks.items()}
        self._columns = {
            name: Column(0, field, spellings.get(name, spelling), None, lambda: None)
            for name, field in self._declared.items()
        }
        used = {name: spellings[name] for name in self._used if name in spellings}
        self._used_texts = UsedTexts(self._uses, findings, NAME_THE_TYPES, used) if used else None

    def convert_all(self, items: list[Any]) -> list[Any]:
        """Convert items in place, unless they are of a class, and return them. Raises: ValueError."""
        if (words := self._spelling.missing) and not self._is_typed:
            for item in filter(lambda each: type(each) is dict, items):
                item |= {name: None for name, value in item.items() if type(value) is str and value in words}
        if self._columns and not self._is_typed:
            items = list(map(self.as_declared, items))
        return self._used_texts.convert_all(items) if self._used_texts else items

    def as_declared(self, item: Any) -> Any:
        """Give the fields of a dict their declared types, in place. Raises: ValueError, which names the field."""
        if type(item) is not dict:
            return item
        for name, column in self._columns.items():
            cell = item.get(name)
            if type(cell) is column.kind or type(cell) not in (str, int, float):
                continue
            if self._is_typed and type(cell) is not str and column.kind is not int:  # only 3.0 needs our help
                continue
            if self._is_model and str(cell).strip() not in self._spelling.absent:  # it has its own rules for the others
                continue
            try:
                item[name] = column.read(cell if type(cell) is str else cell_values.Exact(cell))
            except ValueError as error:
                if column.field.required or not isinstance(error, MissingError):
                    raise ValueError(f"field {name!r}: {str(cell)[:80]!r} {error}") from None
                del item[name]  # so it gets its default
        return item
