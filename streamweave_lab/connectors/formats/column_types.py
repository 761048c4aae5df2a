"""Turn the rows of a table, which are lists of text cells, into items with typed fields. CSV and XLSX use this.

`RowTypes.learn` looks at the first rows and decides for each column its "kind" (the name of its type), its decimal mark
and whether its dates begin with the day. From that it makes one `Column` for each field, which reads the cells. Then
`convert` reads one row, and `convert_columns` many. `snapshot` saves the decisions, so that a resumed run keeps them.

A column that begins empty is decided by later rows, if the source can `look_ahead` before it sends the first.

A guessed kind is "int", "float", "bool", "date", "datetime" or "str"; or BY_CELL if no row has shown a value, so
that each cell is guessed alone; or UNREAD if the column was not examined.

The *graph* is the pipeline that gets the items. It "needs values" in a column if texts would not do, as in a sum.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime
from functools import cache, partial
from itertools import zip_longest
from typing import Any

from streamweave_lab.connectors.formats import cell_values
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
from streamweave_lab.connectors.formats.findings import NAME_THE_TYPES, Findings
from streamweave_lab.connectors.formats.guessing import (
    BY_CELL,
    GIVEN_KINDS,
    KINDS,
    NEEDS_VALUES,
    UNREAD,
    UndecidedColumn,
    guess_among_strays,
    guess_kind,
    is_value,
    words_among,
)
from streamweave_lab.connectors.formats.headers import simplified
from streamweave_lab.connectors.formats.record_types import Field, builder, fields_of, is_model
from streamweave_lab.connectors.formats.shared_types import TypeWatch, merges_texts
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.uses import NO_USES, FieldUses, Use
from streamweave_lab.helpers.showing import did_you_mean

__all__ = ["RowTypes", "Spelling"]

_ANNOTATION_BY_KIND = {name: kind | None for name, kind in KINDS.items() if kind is not str}
"""The annotation of a guessed column. Any of its cells may be missing."""
_NAMES_SHOWN = 50
_LATER_ROWS = 1000
"""From how many values a column that begins empty gets its kind."""
_AS_NUMBERS = NEEDS_VALUES | Use.JOINED
_CONFLICTING_MARKS = ""
"""Stands for the decimal mark where some values prove the one and some the other."""


class RowTypes:
    """Converts the rows of one table. Call `learn` or `restore` first, or else the first row decides.

    `types` is the user's class, or "guess", or None. With None, only those columns are guessed in which the graph needs
    values, as when it calculates with them; `uses` says what the graph does with each column.
    `names` are the table's columns, and `spelling` has the user's options for numbers, dates and missing values.
    `added` has columns from the file's path, which each row gets unless the table has them.
    `others` pools the evidence of the source's files: its methods take what this file shows, and return what all show.
    `given` has the types of the columns that "guess" shall not guess. If it is not None, an empty cell of a column that
    is guessed to be text becomes None.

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
        self._types = types
        """A class, "guess", or None if all columns stay text. None becomes "guess" below if some need values."""
        self._spelling = spelling
        self._other_files = others or TableFindings(Findings(), path="")
        self._width = len(names)
        """How many columns the table itself has. The added ones follow them in `_names`."""
        in_table = set(names)
        self._added = {name: value for name, value in (added or {}).items() if name not in in_table}
        self._names = [*names, *self._added]
        self._given_types = given or {}
        self._empty_text_is_none = given is not None
        _check_given(self._given_types, self._names)
        findings = self._other_files.findings
        if findings.is_from_earlier_release:
            uses = uses.with_rules or uses
        self._uses = uses
        self._guesses_by_use = types is None
        self._text_only = self._text_only_under(uses)
        """The columns that stay text because the graph needs no values in them."""
        self.watch = TypeWatch(uses, findings, spelling.absent, NAME_THE_TYPES)
        self._index_by_name = {name: index for index, name in enumerate(names)}
        if self._guesses_by_use:
            self._types = None if self._text_only.issuperset(self._names) else "guess"
        self._fields: list[tuple[int, Field]]
        """The fields of an item, each with the index of its column."""
        if isinstance(types, type):
            self._fields = self._match_fields(types)
        else:
            self._fields = [(index, Field(name, name, str)) for index, name in enumerate(self._names)]
        self._build_items = builder(types, [field.name for _, field in self._fields])
        self._learned: list[list[Any]] = []
        """For each field [kind, decimal mark, whether the day comes first]; None is unknown. Empty before `learn`."""
        self._columns: list[Column] = []
        has_only_own_texts = self._types is None and not self._added
        self._passes_cells_unchanged = has_only_own_texts and not any(map(uses.needs_missing, names))
        """Whether each cell is sent as it is. Then a very wide table needs no Column for each."""
        self._assumes_point = False
        """Whether 1.250 will be read with an unproven decimal point, and the other files have yet to learn that."""
        self.lacking: dict[int, int] = {}
        """By the index of a guessed column that begins empty: how many more of its values `look_ahead` wants."""
        self._sample: list[Sequence[str]] = []
        """The first rows, as long as they may be needed for `learn_ahead`."""
        self._later_cells: dict[int, list[str]] = {}

    @property
    def has_values(self) -> bool:
        """Whether some column may be more than text."""
        return self._types is not None

    @property
    def has_dicts(self) -> bool:
        """Whether the items are dicts, and not objects of the user's class."""
        return not isinstance(self._types, type) or issubclass(self._types, dict)

    def _text_only_under(self, uses: FieldUses) -> set[str]:
        if not self._guesses_by_use:
            return set()
        names = {name for name in self._names if not uses.needs_values(name)}
        # Of two columns that the graph compares or adds, both must be text if one is.
        return names | {name for pair in uses.pairs if names.intersection(pair) for name in pair}

    def _match_fields(self, types: type) -> list[tuple[int, Field]]:
        """Return the fields of the class that have a column, each with its index. Case and punctuation are ignored."""
        indexes_by_name: dict[str, list[int]] = {}
        for index, name in enumerate(self._names):
            # An added column counts only if no earlier column has its name.
            if index < self._width or simplified(name) not in indexes_by_name:
                indexes_by_name.setdefault(simplified(name), []).append(index)
        fields = [
            (self._column_of(field, name, indexes_by_name), field) for name, field in _named_fields(types).items()
        ]
        matched = [(index, field) for index, field in fields if index is not None]
        if not matched:
            raise ValueError(
                f"none of the columns {_listed(self._names)} is a field of types=; name them with columns="
            )
        # Warn if a field gets its default because its column seems to be renamed.
        field_by_index = {index: field.column for index, field in matched}
        names = [field_by_index.get(index, name) for index, name in enumerate(self._names)]
        self._other_files.note_defaults(types, names)
        return matched

    def _column_of(self, field: Field, attribute: str, indexes_by_name: dict[str, list[int]]) -> int | None:
        """Return the index of a field's column; None if it has none but a default. Raises: ValueError."""
        # Our sinks name a column after the attribute, also if the class gives it another name in files.
        name = field.column if simplified(field.column) in indexes_by_name else attribute
        candidates = indexes_by_name.get(simplified(name), [])
        if exact := [index for index in candidates if self._names[index] == name]:
            candidates = exact
        if len(candidates) > 1 or (field.required and not candidates):
            names = _listed([self._names[index] for index in candidates] or self._names)
            raise ValueError(
                f"{'more than one' if candidates else 'none'} of the columns {names} fits the field "
                f"{field.column!r}; name the columns with columns=[...], and add header=True if the file has a header"
            )
        return candidates[0] if candidates else None

    def learn(self, rows: Sequence[Sequence[str]]) -> None:
        """Find decimal marks, the order of dates and, for "guess", the kinds of the columns in some rows.

        What a column does not prove is taken from the other columns, and then from the other files.
        """
        if not rows:
            return
        self._learn_for_rules(rows)
        if self._types is None:
            self._learned = [[UNREAD, None, None]] * len(self._fields)
            self._set_watch(rows)
            return
        cells = [[] if field.name in self._text_only else self._cells(rows, index) for index, field in self._fields]
        absent = self._spelling.absent  # the texts that stand for a missing value, such as "NA"
        distinct_texts = [{cell.strip() for cell in set(each)} - absent for each in map(_without_exact, cells)]
        if isinstance(self._types, type):
            field_types = [bare(field.kind)[0] for _, field in self._fields]  # such as int for `int | None`
            kinds = [getattr(each, "__name__", "") for each in field_types]
        else:
            kinds = self._guessed_kinds(cells)
            self._note_empty_columns(rows, cells)
            field_types = [BY_CELL if kind == BY_CELL else GIVEN_KINDS.get(kind, str) for kind in kinds]
        pairs = list(zip(field_types, distinct_texts, strict=True))
        marks = self._decimal_marks([texts if each in (*NUMBERS, BY_CELL) else None for each, texts in pairs])
        orders = self._date_orders([texts if each in (date, datetime, BY_CELL) else None for each, texts in pairs])
        learned = zip(self._fields, kinds, marks, orders, strict=True)
        self.restore({index: [kind, mark, day_first] for (index, _), kind, mark, day_first in learned}, rows)

    def _note_empty_columns(self, rows: Sequence[Sequence[str]], cells: list[list[str]]) -> None:
        """Find the guessed columns that have no value in these rows, and whose type the graph could notice."""
        self.lacking = {
            index: _LATER_ROWS
            for name, index in self._index_by_name.items()
            if name not in self._text_only and name not in self._given_types
            if self._uses.of(name) or self._uses.shows_all
            if self._spelling.absent.issuperset(map(str.strip, cells[index]))
        }
        self._sample = list(rows) if self.lacking else []

    def look_ahead(self, columns: Sequence[Sequence[str]]) -> None:
        """Collect the values that later rows, given as columns, have for the columns that are `lacking`."""
        absent = self._spelling.absent
        for index, count in list(self.lacking.items()):
            values = [cell for cell in filter(None, columns[index]) if cell.strip() not in absent][:count]
            self._later_cells.setdefault(index, []).extend(values)
            self.lacking[index] -= len(values)
            if not self.lacking[index]:
                del self.lacking[index]

    def learn_ahead(self) -> None:
        """Learn again, from the first rows and the values that `look_ahead` has found."""
        if any(self._later_cells.values()):
            later = zip_longest(*(self._later_cells.get(index, ()) for index in range(self._width)), fillvalue="")
            self.learn([*self._sample, *later])
        self._sample, self._later_cells = [], {}

    def _learn_for_rules(self, rows: Sequence[Sequence[str]]) -> None:
        """Note how the rules of an Expect shall read cells. That is learned apart, so that it changes no row."""
        if (uses := self._uses.with_rules) is None or isinstance(self._types, type):
            return
        types, names = None if self._guesses_by_use else "guess", self._names[: self._width]
        apart = RowTypes(types, names, self._spelling, added=self._added, given=self._given_types, uses=uses)
        apart.learn(rows)
        for name, learned in zip(self._names, apart._learned, strict=True):
            if uses.of(name):
                self._other_files.note_for_rules(name, *learned, prefer_point=self._spelling.prefer_point)
            if name in self._text_only & self._uses.function_texts and learned[0] not in ("str", UNREAD, BY_CELL):
                problem = f"a function gets the column {name!r} as text, although a rule reads it as values"
                self._other_files.findings.warn(
                    "data.types_shared", f"{problem}; {NAME_THE_TYPES.format(name=name)}", name
                )

    def _guessed_kinds(self, columns: list[list[str]]) -> list[str]:
        """Return the kind of each column, given the cells of each."""
        fixed = dict.fromkeys(self._text_only, UNREAD)
        fixed |= {name: bare(annotation)[0].__name__ for name, annotation in self._given_types.items()}
        cells = dict(zip(self._names, columns, strict=True))
        guessed = self._kinds_under(self._uses, {name: cells[name] for name in cells if name not in fixed})
        for name in (name for name, kind in guessed.items() if kind == "str"):
            self._other_files.findings.note_texts(name, cells[name], self._spelling.absent)
        in_all_files = self._other_files.kinds(guessed) if guessed else {}
        kinds = in_all_files | fixed
        return [kinds[name] or BY_CELL for name in self._names]

    def _kinds_under(self, uses: FieldUses, cells: Mapping[str, list[str]]) -> dict[str, str]:
        """Return the kinds that some columns have for a graph with these uses, given the cells of each."""
        guessed = {name: self._guessed_kind(name, cells[name], uses) for name in cells}
        # If the graph adds or compares two columns and one has texts, the other is used as text too: "A" + "07".
        for pair in uses.pairs:
            if any(guessed.get(name) in ("str", "") and any(cells[name]) for name in pair):
                for name in filter(guessed.__contains__, pair):
                    as_text = replace(uses, by_name={name: Use.TEXT})
                    guessed[name] = "str" if self._guesses_by_use else self._guessed_kind(name, cells[name], as_text)
        return guessed

    def _guessed_kind(self, name: str, cells: list[str], uses: FieldUses) -> str:
        """Return the kind of one column; "" if it has no values. It may ignore a few stray texts, such as "#DIV/0!"."""
        absent = self._spelling.absent
        texts = {cell.strip() for cell in set(cells)} - absent
        use = uses.of(name)
        kind = guess_kind(texts, self._spelling, use)
        may_be_labels = not (use & _AS_NUMBERS or uses.unfollowed & {None, name} or self._spelling.decimal)
        if kind == "float" and may_be_labels and uses.sees(name) and merges_texts(cells, {}):
            if uses is self._uses:
                self.watch.note_labels(name)
            return "str"
        # A row with a stray text is refused, which must not happen because of a column that no node reads.
        may_be_read = use or uses.shows_all  # `shows_all`: whole rows reach a function or a sink
        if kind != "str" or not may_be_read:
            return kind
        counts = Counter(map(str.strip, cells))
        for text in absent:
            counts.pop(text, None)
        kind = guess_among_strays(counts, self._spelling, use)
        if kind == "str" or use & NEEDS_VALUES:
            return kind
        # The graph could work with this column as text, so a word in it, such as "several", may be data. Words are
        # strays only if the strings in the user's functions (`function_texts`) include the column's name, and no word.
        words = words_among(texts, self._spelling)
        function_reads_column = name in uses.function_texts
        function_expects_word = bool(words & uses.function_texts)
        return kind if not words or (function_reads_column and not function_expects_word) else "str"

    def _cells(self, rows: Sequence[Sequence[str]], index: int) -> list[str]:
        """Return the cells of one column. An added column has a single cell, or none if it has no value."""
        if index < self._width:
            return [row[index] for row in rows if index < len(row)]
        value = self._added[self._names[index]]
        return [] if value is None else [Exact(value)]

    def _decimal_marks(self, columns: list[set[str] | None]) -> list[str | None]:
        """Return each column's decimal mark, or None if unknown.

        `columns` has the distinct texts of each column, or None for one that has no numbers.
        """
        if self._spelling.decimal or not any(each is not None for each in columns):
            return [self._spelling.decimal] * len(columns)
        # The marks that each column proves. "" stands for a number such as 1.250, which fits both.
        by_column = [cell_values.decimal_marks(texts) if texts else set() for texts in columns]
        in_file = set[str]().union(*by_column) - {""}
        in_files = self._other_files.decimal_marks(in_file)
        fallback = in_file or in_files
        # A decimal comma in a file with another delimiter makes 1.250 ambiguous here, unless commas are our delimiter.
        # `style` is the delimiter of this file.
        if not fallback and self._other_files.style != "," and self._other_files.has_decimal_comma:
            fallback = {".", ","}
        self._assumes_point = not fallback and self._spelling.prefer_point and any(by_column)
        proven = (marks - {""} or fallback for marks in by_column)
        return [_CONFLICTING_MARKS if len(marks) > 1 else min(marks, default=None) for marks in proven]

    def _date_orders(self, columns: list[set[str] | None]) -> list[bool | None]:
        """Return for each column whether its dates begin with the day, or None if unknown.

        `columns` has the distinct texts of each column, or None for one that has no dates. Evidence counts only among
        dates with the same separator.
        """
        # Each of these three maps a separator to the orders that are proven for it. True is day first.
        by_column = [cell_values.date_orders(texts) if texts else {} for texts in columns]
        in_file = {mark: set[bool]().union(*(each.get(mark, ()) for each in by_column)) for mark in "/-."}
        in_files = {mark: self._other_files.date_orders(mark, own) for mark, own in in_file.items()}
        orders: list[bool | None] = []
        for texts, in_column in zip(columns, by_column, strict=True):
            separators = "/-." if texts == set() else in_column  # an empty column may get any dates
            fallback = {order for mark in separators for order in in_file[mark] or in_files[mark]}
            proven = set[bool]().union(*in_column.values()) or fallback
            orders.append(proven.pop() if len(proven) == 1 else None)
        return orders

    def snapshot(self) -> dict[Any, list[Any]]:
        """Return the findings of `learn`, by the index of the column."""
        return {str(index): each for (index, _), each in zip(self._fields, self._learned, strict=False)}

    def restore(self, state: dict[Any, list[Any]] | None, rows: Sequence[Sequence[str]] = ()) -> None:
        """Continue from a snapshot, also if the class has other fields now. `rows` are the first ones, if known."""
        if not state:
            return
        known = {int(index): each for index, each in state.items()}
        self._learned = [known.get(index, ["str", None, None]) for index, _ in self._fields]
        self._columns = []
        self._set_watch(rows)

    def _set_watch(self, rows: Sequence[Sequence[str]]) -> None:
        """Tell the watch which columns some node would get otherwise if the graph ended there."""
        if isinstance(self._types, type):
            return
        whole = self._uses
        kinds = {name: self._learned[index][0] for name, index in self._index_by_name.items()}
        guessed = [name for name in kinds if name not in self._given_types]
        for name in filter(whole.sees, guessed):
            if kinds[name] in ("float", BY_CELL) and not whole.of(name) & NEEDS_VALUES and not self._spelling.decimal:
                self.watch.may_merge.add(name)
            if kinds[name] not in ("str", UNREAD):
                self.watch.expect_compared_texts(name, is_value)
        for view in whole.views:
            text_only = self._text_only_under(view.uses)
            relevant = guessed if view.needs_all_rows else filter(view.own.sees, guessed)
            for name in relevant:
                is_text = kinds[name] in ("str", UNREAD)
                would_be_text = name in text_only or is_text
                if rows and name not in text_only and view.uses.bearing_on(name) != whole.bearing_on(name):
                    paired = {name}.union(*(pair for pair in view.uses.pairs if name in pair)) & kinds.keys()
                    paired = paired - text_only - self._given_types.keys()
                    cells = {each: self._cells(rows, self._index_by_name[each]) for each in paired}
                    would_be_text = self._kinds_under(view.uses, cells)[name] == "str"
                if would_be_text != is_text:
                    empty_is_none = self._has_missing_texts(name, whole if is_text else view.uses)
                    self.watch.expect_other_kind(name, view, empty_is_none=empty_is_none)
                elif is_text and self._guesses_by_use and view.uses.needs_missing(name) != whole.needs_missing(name):
                    self.watch.expect_other_empty(name, view)

    @property
    def columns(self) -> list[Column]:
        """The reader of each field; none before `learn` or `restore`."""
        if self._learned and not self._columns:
            spelling_with = cache(self._spelling_with)  # columns share equal spellings
            self._columns = [
                self._new_column(index, field, kind, spelling_with(decimal, day_first))
                for (index, field), (kind, decimal, day_first) in zip(self._fields, self._learned, strict=True)
            ]
        return self._columns

    def _spelling_with(self, decimal: str | None, day_first: bool | None) -> Spelling:
        """Return the user's options, completed by what was learned about one column."""
        options = self._spelling
        return options._replace(
            decimal=options.decimal or decimal or None,
            prefer_point=options.prefer_point and decimal != _CONFLICTING_MARKS,
            day_first=day_first,
        )

    def _new_column(self, index: int, field: Field, guessed: str, spelling: Spelling) -> Column:
        """Return the reader of one field. Its type is given by the user, or text, or the `guessed` kind."""
        types = self._types  # becomes None for a column that is not guessed although others are
        column_class: Callable[..., Column] = Column
        use = self._uses.of(field.name)
        if (kind := self._given_types.get(field.name)) is not None:
            types = None
            field = field._replace(kind=kind if kind is str else kind | None)
        elif field.name in self._text_only:
            types = None
            field = field._replace(kind=self._kind_of_text(field.name))
        elif types == "guess":
            field = field._replace(kind=_ANNOTATION_BY_KIND.get(guessed) or self._kind_of_text(field.name))
            # A column was UNREAD if a run has resumed with a graph that uses it in a new way.
            column_class = partial(UndecidedColumn, watch=self.watch) if guessed in (BY_CELL, UNREAD) else Column
        if index < self._width:
            return column_class(index, field, spelling, types, self._note_comma, use)
        value = self._added[self._names[index]]
        if value is None and not isinstance(self._types, type):
            field = field._replace(kind=Any)
        column = AddedColumn(0, field, spelling, types, self._note_comma, use)  # it ignores cells, so any index will do
        column.value = value
        return column

    def _kind_of_text(self, name: str) -> Any:
        """Return the annotation of a text column, which decides whether an empty cell is "" or None."""
        return str | None if self._has_missing_texts(name, self._uses) else str

    def _has_missing_texts(self, name: str, uses: FieldUses) -> bool:
        """Return whether an empty cell of a text column is None for a graph with these uses."""
        return uses.needs_missing(name) if self._guesses_by_use else self._empty_text_is_none

    def _note_comma(self) -> None:
        """Tell the other files that a later row has proven a decimal comma."""
        self._other_files.decimal_marks(",")

    @property
    def detected_format(self) -> dict[str, str]:
        """The decisions of `learn` in words, for the run's status."""
        found = {"decimal": " and ".join(sorted({mark for _, mark, _ in self._learned if mark}))}
        orders = {"day first" if first else "month first" for _, _, first in self._learned if first is not None}
        found["dates"] = " and ".join(sorted(orders))
        if self._types == "guess":
            pairs = zip(self._names, self._learned, strict=False)
            found["types"] = ", ".join(f"{name}: {learned[0]}" for name, learned in pairs)
        return {key: text for key, text in found.items() if text}

    def _before_first_row(self, row: Sequence[str]) -> None:
        if not self._learned:
            self.learn([row])
        self.note_reading()

    def note_reading(self) -> None:
        """Note that rows are now being read. If a decimal point is only assumed, a later comma causes a warning."""
        if self._assumes_point:  # only now, because a later file may still settle it while no row is read
            self._assumes_point = False
            self._other_files.assume_point()

    def convert(self, cells: Sequence[str], only: Collection[str] = ()) -> Any:
        """Return the item of one row. With `only`, the cells of all other columns are stand-ins.

        Raises: ValueError, which names the column and the value.
        """
        if self._assumes_point or not self._learned:
            self._before_first_row(cells)
        self.watch.look({name: [cells[self._index_by_name[name]]] for name in only or self.watch.names})
        if self._passes_cells_unchanged:
            return dict(zip(self._names, map(str, cells), strict=False))
        fields = {}
        for column in self.columns:
            try:
                fields[column.field.name] = column.read(cells[column.index])
            except ValueError as error:
                if column.is_guessed and column.field.name in self._uses.gated:
                    fields[column.field.name] = str(cells[column.index])
                # A missing value is no error if the field has a default.
                elif column.field.required or not isinstance(error, MissingError):
                    self.watch.note_refusal(column.field.name)
                    raise ValueError(self._refusal_message(column, cells, error)) from None
        return self._types(**fields) if isinstance(self._types, type) else fields

    def _refusal_message(self, column: Column, cells: Sequence[str], error: ValueError) -> str:
        """Say which cell could not be read and why, with advice if the type of its column was guessed."""
        name = self._names[self._fields[self.columns.index(column)][0]]
        cell = (column.value or "") if isinstance(column, AddedColumn) else cells[column.index]
        hint = ""
        # A word among guessed dates would not be helped by `date_format=`.
        if column.is_guessed and isinstance(error, cell_values.DateFormatError) and not any(map(str.isdigit, cell)):
            error = ValueError("is not a date")
        if (column.is_guessed or column.is_optional) and not isinstance(error, cell_values.OptionError):
            as_text = f", or types={{{name!r}: str}} if the column is text" if column.is_guessed else ""
            hint = f"; correct the cell, or give missing=[{cell.strip()[:80]!r}] if it stands for no value{as_text}"
        elif column.is_guessed and isinstance(error, cell_values.DateFormatError) and self._spelling.date_format:
            hint = f"; if the given format is for another column, keep this one as text with types={{{name!r}: str}}"
        return f"column {name!r}: {cell[:80]!r} {error}{hint}"

    def convert_columns(self, columns: Sequence[Sequence[str]]) -> list[Any] | None:
        """Return the items of many rows, given as columns; None if some row needs `convert`."""
        if self._assumes_point or not self._learned:
            self._before_first_row([column[0] for column in columns])
        self.watch.look({name: columns[self._index_by_name[name]] for name in self.watch.names})
        if self._passes_cells_unchanged:
            return self._build_items(columns[: self._width])
        try:
            return self._build_items([column.read_all(columns[column.index]) for column in self.columns])
        except ValueError:
            return None


def _check_given(given: Mapping[str, Any], names: Sequence[str]) -> None:
    """Raise ValueError if the mapping in `types=` names a column that the table lacks."""
    for name in given:
        if name not in names:
            remedy = did_you_mean(name, names, "leave it out, or name the columns with columns=", repr)
            raise ValueError(f"types= has {name!r}, which is none of the columns {_listed(names)}; {remedy}")


def _named_fields(types: Any) -> dict[str, Field]:
    """Return the fields of a class by the names of their attributes."""
    fields = fields_of(types)
    if not is_model(types):
        return {field.name: field for field in fields}
    named = dict(zip(types.model_fields, fields, strict=True))
    validators = types.__pydantic_decorators__.model_validators.values()
    wants_raw = any(each.info.mode != "after" for each in validators)  # a pydantic validator sees the unconverted row
    for name, info in types.model_fields.items():
        kind, is_optional, _ = bare(named[name].kind)
        # Pass the cell on as text if the model decodes it: a Json field, or a complex type with such a validator.
        if any(type(each).__name__ == "Json" for each in info.metadata) or (wants_raw and kind not in (*SIMPLE, str)):
            named[name] = named[name]._replace(kind=str | None if is_optional else Any)
    return named


def _without_exact(cells: list[str]) -> list[str]:
    """Drop the cells that a workbook stores as numbers or dates, because they prove nothing about the locale."""
    return [cell for cell in cells if type(cell) is not Exact]


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN:,} more" if len(names) > _NAMES_SHOWN else ""
    return f"{list(names[:_NAMES_SHOWN])}{more}"
