"""RowTypes: turns the text cells of a table into items with typed fields."""

from __future__ import annotations

from collections import Counter
from datetime import date, datetime
from difflib import get_close_matches
from functools import cache
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.formats import cell_values as values
from streamweave_lab.connectors.formats.cell_values import Exact
from streamweave_lab.connectors.formats.columns import (
    NUMBERS,
    SIMPLE,
    AddedColumn,
    Column,
    MissingError,
    Spelling,
    bare,
)
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.guessing import (
    BY_CELL,
    GIVEN_KINDS,
    KINDS,
    NEEDS_VALUES,
    UNREAD,
    UndecidedColumn,
    guess_among_strays,
    guess_kind,
    words_among,
)
from streamweave_lab.connectors.formats.headers import simplified
from streamweave_lab.connectors.formats.record_types import Field, builder, fields_of, is_model
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.uses import NO_USES, FieldUses, Use

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["RowTypes", "Spelling"]

_GUESSED = {name: kind | None for name, kind in KINDS.items() if kind is not str}
_NAMES_SHOWN = 50
_UNDECIDED = ""
"""Stands for the decimal mark where some values prove the one and some the other."""


class RowTypes:
    """Converts the rows of one table. Call `learn` or `restore` first, or else the first row decides.

    Each row also gets those columns of `added` that the table lacks. `others` has what other files have shown.
    `given` has the types of the columns that "guess" shall not guess. With it, an empty guessed text is None.
    `uses` says what the graph does with the columns. Without `types`, those in which it needs values are guessed.
    Raises: ValueError if a required field or a given type has no column, or if several columns fit a field.
    """

    def __init__(
        self,
        types: Any,
        names: Sequence[str],
        spelling: Spelling,
        *,
        added: Mapping[str, Any] | None = None,
        others: TableFindings | None = None,
        given: Mapping[str, Any] | None = None,
        uses: FieldUses = NO_USES,
    ) -> None:
        self._types, self._spelling, self._others = types, spelling, others or TableFindings(Findings(), "")
        own, self._width = set(names), len(names)
        self._added = {name: value for name, value in (added or {}).items() if name not in own}
        self._names = [*names, *self._added]
        self._given, self._has_missing_texts = given or {}, given is not None
        _check_given(self._given, self._names)
        self._uses, self._is_by_use = uses, types is None
        self._unread: set[str] = set()
        """The columns that stay text because the graph needs no values in them."""
        if self._is_by_use:
            self._unread = {name for name in self._names if not uses.needs_values(name)}
            self._unread |= {name for pair in uses.pairs if self._unread.intersection(pair) for name in pair}
            self._types = None if self._unread.issuperset(self._names) else "guess"
        if isinstance(types, type):
            self._fields = self._match(types)
        else:
            self._fields = [(index, Field(name, name, str)) for index, name in enumerate(self._names)]
        self._build = builder(types, [field.name for _, field in self._fields])
        self._learned: list[list[Any]] = []
        """For each field: the guessed kind, the decimal mark, and whether the day comes first."""
        self._columns: list[Column] = []
        self._are_cells_values = self._types is None and not (self._added or any(map(uses.needs_missing, names)))
        """Whether each cell is sent as it is. Then a very wide table needs no Column for each."""
        self._assumes_point = False

    @property
    def has_values(self) -> bool:
        """Whether some column may be more than text."""
        return self._types is not None

    def _match(self, types: type) -> list[tuple[int, Field]]:
        """Return the fields of the class that have a column, each with its index."""
        places: dict[str, list[int]] = {}
        for index, name in enumerate(self._names):
            if index < self._width or simplified(name) not in places:
                places.setdefault(simplified(name), []).append(index)
        fields = [(self._column_of(field, name, places), field) for name, field in _named_fields(types).items()]
        if not (found := [(index, field) for index, field in fields if index is not None]):
            raise ValueError(
                f"none of the columns {_listed(self._names)} is a field of types=; name them with columns="
            )
        as_fields = {index: field.column for index, field in found}
        self._others.note_defaults(types, [as_fields.get(index, name) for index, name in enumerate(self._names)])
        return found

    def _column_of(self, field: Field, attribute: str, places: dict[str, list[int]]) -> int | None:
        # Our sinks name a column after the attribute, also if the class gives it another name in files.
        name = field.column if simplified(field.column) in places else attribute
        alike = places.get(simplified(name), [])
        alike = [index for index in alike if self._names[index] == name] or alike
        if len(alike) > 1 or (field.required and not alike):
            names = _listed([self._names[index] for index in alike] or self._names)
            raise ValueError(
                f"{'more than one' if alike else 'none'} of the columns {names} fits the field "
                f"{field.column!r}; name the columns with columns=[...], and add header=True if the file has a header"
            )
        return alike[0] if alike else None

    def learn(self, rows: Sequence[Sequence[str]]) -> None:
        """Find decimal marks, the order of dates and, for "guess", the kinds of the columns in some rows.

        What a column does not prove is taken from the other columns, and then from the other files.
        """
        if not rows:
            return
        if self._types is None:
            self._learned = [[UNREAD, None, None]] * len(self._fields)
            return
        cells = [[] if field.name in self._unread else self._cells(rows, index) for index, field in self._fields]
        absent = self._spelling.absent
        spelled = [{cell.strip() for cell in set(each)} - absent for each in map(_spelled, cells)]
        if isinstance(self._types, type):
            kinds = [bare(field.kind)[0] for _, field in self._fields]
            names = [getattr(kind, "__name__", "") for kind in kinds]
        else:
            names = self._guessed_kinds(cells)
            kinds = [BY_CELL if name == BY_CELL else GIVEN_KINDS.get(name, str) for name in names]
        pairs = list(zip(kinds, spelled, strict=True))
        marks = self._decimal_marks([texts if kind in (*NUMBERS, BY_CELL) else None for kind, texts in pairs])
        orders = self._date_orders([texts if kind in (date, datetime, BY_CELL) else None for kind, texts in pairs])
        learned = zip(self._fields, names, marks, orders, strict=True)
        self.restore({index: list(each) for (index, _), *each in learned})

    def _guessed_kinds(self, columns: list[list[str]]) -> list[str]:
        """Return the name of the kind of each column."""
        known = dict.fromkeys(self._unread, UNREAD) | {
            name: bare(kind)[0].__name__ for name, kind in self._given.items()
        }
        cells = dict(zip(self._names, columns, strict=True))
        own = {name: self._guessed_kind(name, cells[name], self._uses.of(name)) for name in cells if name not in known}
        for pair in self._uses.pairs:
            if any(own.get(name) in ("str", "") and any(cells[name]) for name in pair):  # such as "A" + "07"
                for name in filter(own.__contains__, pair):
                    own[name] = "str" if self._is_by_use else self._guessed_kind(name, cells[name], Use.TEXT)
        found = (self._others.kinds(own) if own else {}) | known
        return [found[name] or BY_CELL for name in self._names]

    def _guessed_kind(self, name: str, cells: list[str], use: Use) -> str:
        absent = self._spelling.absent
        texts = {cell.strip() for cell in set(cells)} - absent
        kind = guess_kind(texts, self._spelling, use)
        if kind != "str" or not (use or self._uses.shows_all):  # a cell that nothing reads must not cost its row
            return kind
        counts = Counter(map(str.strip, cells))
        for text in absent:
            counts.pop(text, None)
        kind = guess_among_strays(counts, self._spelling, use)
        if kind == "str" or use & NEEDS_VALUES:
            return kind
        # The graph works with this column as text too, so a word in it may be data.
        words = words_among(texts, self._spelling)
        is_read, is_expected = name in self._uses.function_texts, bool(words & self._uses.function_texts)
        return kind if not words or (is_read and not is_expected) else "str"

    def _cells(self, rows: Sequence[Sequence[str]], index: int) -> list[str]:
        if index < self._width:
            return [row[index] for row in rows if index < len(row)]
        value = self._added[self._names[index]]
        return [] if value is None else [Exact(value)]

    def _decimal_marks(self, columns: list[set[str] | None]) -> list[str | None]:
        """Return the decimal mark for each column. Those that do not hold numbers are None."""
        if self._spelling.decimal or not any(each is not None for each in columns):
            return [self._spelling.decimal] * len(columns)
        found = [values.decimal_marks(texts) if texts else set() for texts in columns]
        in_file = set[str]().union(*found) - {""}
        in_files = self._others.decimal_marks(in_file)
        # A comma as the delimiter is itself a sign of the decimal point.
        doubts = self._others.style != "," and self._others.has_decimal_comma
        common = in_file or in_files or ({".", ","} if doubts else set())
        self._assumes_point = not common and self._spelling.prefer_point and any(found)
        proven = (marks - {""} or common for marks in found)
        return [_UNDECIDED if len(marks) > 1 else min(marks, default=None) for marks in proven]

    def _date_orders(self, columns: list[set[str] | None]) -> list[bool | None]:
        """Return for each column whether its dates begin with the day."""
        found = [values.date_orders(texts) if texts else {} for texts in columns]
        in_file = {mark: set[bool]().union(*(each.get(mark, ()) for each in found)) for mark in "/-."}
        in_files = {mark: self._others.date_orders(mark, own) for mark, own in in_file.items()}
        orders: list[bool | None] = []
        for texts, own in zip(columns, found, strict=True):
            marks = "/-." if texts == set() else own  # an empty column may get any dates
            common = {each for mark in marks for each in in_file[mark] or in_files[mark]}
            proven = set[bool]().union(*own.values()) or common
            orders.append(proven.pop() if len(proven) == 1 else None)
        return orders

    def snapshot(self) -> dict[Any, list[Any]]:
        """Return the findings of `learn`, by the index of the column."""
        return {str(index): each for (index, _), each in zip(self._fields, self._learned, strict=False)}

    def restore(self, state: dict[Any, list[Any]] | None) -> None:
        """Continue from a snapshot, also if the class has other fields now."""
        if not state:
            return
        known = {int(index): each for index, each in state.items()}
        self._learned, self._columns = [known.get(index, ["str", None, None]) for index, _ in self._fields], []

    @property
    def columns(self) -> list[Column]:
        """The reader of each field; none before `learn` or `restore`."""
        if self._learned and not self._columns:
            spelled = cache(self._spelling_with)
            pairs = zip(self._fields, self._learned, strict=True)
            self._columns = [self._new_column(*field, kind, spelled(*found)) for field, (kind, *found) in pairs]
        return self._columns

    def _spelling_with(self, decimal: str | None, day_first: bool | None) -> Spelling:
        given = self._spelling
        prefer_point = given.prefer_point and decimal != _UNDECIDED
        return Spelling(given.decimal or decimal or None, *given[1:3], prefer_point, day_first)

    def _new_column(self, index: int, field: Field, guessed: str, spelling: Spelling) -> Column:
        types, make, use = self._types, Column, self._uses.of(field.name)
        if (kind := self._given.get(field.name)) is not None:
            types, field = None, field._replace(kind=kind if kind is str else kind | None)
        elif field.name in self._unread:
            types, field = None, field._replace(kind=self._kind_of_text(field.name))
        elif types == "guess":
            field = field._replace(kind=_GUESSED.get(guessed) or self._kind_of_text(field.name))
            # A column was UNREAD if a run has resumed with a graph that uses it in a new way.
            make = UndecidedColumn if guessed in (BY_CELL, UNREAD) else Column
        if index < self._width:
            return make(index, field, spelling, types, self._note_comma, use)
        value = self._added[self._names[index]]
        if value is None and not isinstance(self._types, type):
            field = field._replace(kind=Any)
        column = AddedColumn(0, field, spelling, types, self._note_comma, use)
        column.value = value
        return column

    def _kind_of_text(self, name: str) -> Any:
        has_missing = self._uses.needs_missing(name) if self._is_by_use else self._has_missing_texts
        return str | None if has_missing else str

    def _note_comma(self) -> None:
        self._others.decimal_marks(",")

    @property
    def detected_format(self) -> dict[str, str]:
        """The findings, for the Status."""
        found = {"decimal": " and ".join(sorted({mark for _, mark, _ in self._learned if mark}))}
        orders = {"day first" if first else "month first" for _, _, first in self._learned if first is not None}
        found["dates"] = " and ".join(sorted(orders))
        if self._types == "guess":
            pairs = zip(self._names, self._learned, strict=False)
            found["types"] = ", ".join(f"{name}: {learned[0]}" for name, learned in pairs)
        return {key: text for key, text in found.items() if text}

    def _begin(self, row: Sequence[str]) -> None:
        if not self._learned:
            self.learn([row])
        self.note_reading()

    def note_reading(self) -> None:
        """Note that rows are read with the findings so far."""
        if self._assumes_point:  # only now, because a later file may still settle it while no row is read
            self._assumes_point = False
            self._others.assume_point()

    def convert(self, cells: Sequence[str]) -> Any:
        """Return the item of one row. Raises: ValueError, which names the column and the value."""
        if self._assumes_point or not self._learned:
            self._begin(cells)
        if self._are_cells_values:
            return dict(zip(self._names, map(str, cells), strict=False))
        fields = {}
        for column in self.columns:
            try:
                fields[column.field.name] = column.read(cells[column.index])
            except ValueError as error:
                if column.field.required or not isinstance(error, MissingError):
                    raise ValueError(self._refusal(column, cells, error)) from None
        return self._types(**fields) if isinstance(self._types, type) else fields

    def _refusal(self, column: Column, cells: Sequence[str], error: ValueError) -> str:
        name = self._names[self._fields[self.columns.index(column)][0]]
        cell = (column.value or "") if isinstance(column, AddedColumn) else cells[column.index]
        hint = ""
        if column.is_guessed and "date_format" in str(error) and not any(map(str.isdigit, cell)):
            error = ValueError("is not a date")
        if column.is_guessed and "=" not in str(error):
            hint = (
                f"; correct the cell, or give missing=[{cell.strip()[:80]!r}] if it stands for no value, "
                f"or types={{{name!r}: str}} if the column is text"
            )
        return f"column {name!r}: {cell[:80]!r} {error}{hint}"

    def convert_columns(self, columns: Sequence[Sequence[str]]) -> list[Any] | None:
        """Return the items of many rows, given as columns; None if some row needs `convert`."""
        if self._assumes_point or not self._learned:
            self._begin([column[0] for column in columns])
        if self._are_cells_values:
            return self._build(columns[: self._width])
        try:
            return self._build([column.read_all(columns[column.index]) for column in self.columns])
        except ValueError:
            return None


def _check_given(given: Mapping[str, Any], names: Sequence[str]) -> None:
    for name in given:
        if name not in names:
            close = get_close_matches(name, names, n=1)
            remedy = f"did you mean {close[0]!r}?" if close else "leave it out, or name the columns with columns="
            raise ValueError(f"types= has {name!r}, which is none of the columns {_listed(names)}; {remedy}")


def _named_fields(types: Any) -> dict[str, Field]:
    """Return the fields of a class by the names of their attributes."""
    fields = fields_of(types)
    if not is_model(types):
        return {field.name: field for field in fields}
    named = dict(zip(types.model_fields, fields, strict=True))
    validators = types.__pydantic_decorators__.model_validators.values()
    wants_raw = any(each.info.mode != "after" for each in validators)
    for name, info in types.model_fields.items():
        kind, is_optional, _ = bare(named[name].kind)
        # Such a model decodes the text itself.
        if any(type(each).__name__ == "Json" for each in info.metadata) or (wants_raw and kind not in (*SIMPLE, str)):
            named[name] = named[name]._replace(kind=str | None if is_optional else Any)
    return named


def _spelled(cells: list[str]) -> list[str]:
    return [cell for cell in cells if type(cell) is not Exact]


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN:,} more" if len(names) > _NAMES_SHOWN else ""
    return f"{list(names[:_NAMES_SHOWN])}{more}"
