"""Rewrite the dates in JSON objects to ISO 8601, so that the JSON sources accept the same dates as CSV.

`{"at": "31.12.2026 17:00"}` becomes `{"at": "2026-12-31T17:00:00"}`. A source calls `learn` with the first objects of
a file, and then `in_iso` for each object that needs it, before the object is converted to the user's class. If
the class still refuses it, `as_cells` reads the rarer forms.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import date, datetime, time
from typing import Any

from streamweave_lab.connectors.formats import cell_values
from streamweave_lab.connectors.formats.adapters import members_of
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.record_types import fields_of
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.fields.uses import NO_USES, Use
from streamweave_lab.graph.values.time_parser import parse_clock

_MIN_ISO_OBJECTS = 20
"""`learn` stops after this many objects if none has a date in another form."""
DATE_KINDS = (datetime, date, time)


def expects_dates(time_function: object) -> bool:
    """Return whether a source's `time=` names one field and has a `zone=`, which means nothing for seconds."""
    named = named_time_of(time_function)
    return named is not None and named.zone is not None and named.expression._is_field


class JSONDates:
    """Rewrites the dates of one file.

    If `types` is a class, its fields of type date or datetime are rewritten. Without a class, only the field of the
    event time is rewritten: the one that the source's `time=` names. `time_function` is that argument. The fields
    in `given` come from a mapping in `types=`, and become objects of their types.
    """

    def __init__(
        self,
        types: Any = None,
        time_function: object = None,
        date_format: str | None = None,
        given: Mapping[str, type] | None = None,
    ) -> None:
        # Find the names of the fields from which `time_function` reads a date or time.
        use_by_field = NO_USES.with_time(time_function).by_name
        time_fields = [name for name, use in use_by_field.items() if Use.TIME in use]
        self._kind_by_field: dict[str, type] = {}
        """The fields that `in_iso` rewrites."""
        self._declared = dict(given or {})
        """The fields that the user has declared as dates or times."""
        self._is_typed = isinstance(types, type) and types is not list  # `list` has no fields
        if self._is_typed:
            for field in fields_of(types):
                members = members_of(field.kind)  # the types that the annotation allows
                if str not in members and (kinds := [kind for kind in DATE_KINDS if kind in members]):
                    self._declared[field.column] = kinds[0]
        else:
            # `time=` may name two fields; the second has the time of day.
            self._kind_by_field = dict.fromkeys(time_fields[:1], datetime)
        self._kind_by_field |= {name: kind for name, kind in self._declared.items() if kind is not time}
        self._date_format = date_format
        self._serial_fields = self._kind_by_field.keys() & {
            *self._declared,
            *(time_fields if expects_dates(time_function) else ()),
        }
        """The fields in which a number such as 45352 is one of Excel's serial dates."""
        self.day_first: bool | None = None
        """Whether 01/02/2026 begins with the day; None if nothing proves either order."""
        self.is_needed = bool(given or (date_format and self._kind_by_field))
        """Whether each object needs `in_iso`. If False, it is tried only for an object that the class has refused."""

    @property
    def has_fields(self) -> bool:
        """Whether any field may have a date."""
        return bool(self._kind_by_field or self._declared)

    def learn(self, objects: Iterable[dict[str, Any]], findings: Findings, path: str) -> None:
        """Find in the first objects of a file whether they have dates that are not ISO, and whether the day is first.

        `findings` has what all files of the source have shown so far. The date orders of the file `path` are added.
        """
        texts: set[str] = set()  # the values of date fields that are not ISO
        sample = []
        for number, each in enumerate(objects, 1):
            sample.append(each)
            cells = [each.get(name) for name in self._kind_by_field]
            texts.update(cell.strip() for cell in cells if type(cell) is str and not cell_values.is_iso(cell))
            if number >= _MIN_ISO_OBJECTS and not texts and None not in cells:
                break
        if not self._is_typed:  # a class may have a validator that wants the text as it is
            self.is_needed |= any(map(cell_values.is_date, texts))
        for name in self._serial_fields:
            if cells := [str(each[name]) for each in sample if each.get(name) is not None]:
                self.is_needed |= all(map(cell_values.is_likely_serial, cells))
        # This file's own dates decide the order of day and month. If they prove none, the source's other files do,
        # and at last the other fields.
        other_files = TableFindings(findings, path)
        proven: set[bool] = set()  # True stands for day first, and False for month first
        for separator, in_this_file in cell_values.date_orders(texts).items():
            in_all_files = other_files.date_orders(separator, in_this_file)
            proven |= in_this_file or in_all_files or _orders_in(sample, separator)
        self.day_first = proven.pop() if len(proven) == 1 else None

    def in_iso(self, value: Any) -> Any:
        """Change the dates of an object in place, and return it. Raises: ValueError, which names the field."""
        if type(value) is dict:
            for name, kind in self._kind_by_field.items():
                if (text := self._text_of(value.get(name), name)) is not None:
                    try:
                        moment = cell_values.read_moment(text, self._date_format, self.day_first)
                    except ValueError as error:
                        raise ValueError(f"field {name!r}: {text[:80]!r} {error}") from None
                    # Without a class, the text itself shows whether it has a time of day.
                    wants_date = kind is date if self._is_typed else ":" not in text
                    is_day = wants_date and moment.timetz() == time()  # midnight, without a zone
                    value[name] = (moment.date() if is_day else moment).isoformat()
        return value

    def as_cells(self, value: Any) -> Any:
        """Read the declared fields in place as CSV would, after `in_iso`. Raises: ValueError, which names the field."""
        for name, kind in self._declared.items():
            if type(value) is dict and (cell := value.get(name)) is not None:
                try:
                    value[name] = self._cell_value(cell, kind)
                except ValueError as error:
                    raise ValueError(f"field {name!r}: {str(cell)[:80]!r} {error}") from None
        return value

    def _cell_value(self, cell: object, kind: type) -> object:
        """Return the date or time in a field, or None for a missing one. A class gets it as ISO text."""
        if self._is_typed and type(cell) is not str:  # the class decides what a number means
            return cell
        if (text := str(cell).strip()) in cell_values.MISSING:
            return None
        found: date | time
        found = parse_clock(text) if kind is time else cell_values.read_moment(text, None, self.day_first)
        if kind is date and isinstance(found, datetime):
            if found.time() != time():
                raise ValueError("has a time of day, but the field is a date")
            found = found.date()
        return found.isoformat() if self._is_typed else found

    def _text_of(self, cell: object, name: str) -> str | None:
        """Return the text of a value that should be read as a date; None for one that stays as it is."""
        if self._date_format and type(cell) in (str, int, float):
            text = str(cell).strip()
            return None if text in cell_values.MISSING else text
        if name in self._serial_fields and cell_values.is_likely_serial(str(cell)):
            return str(cell)
        if type(cell) is not str or not cell_values.is_date(text := cell.strip()):
            return None
        return text if self._is_typed or not cell_values.is_iso(text) else None


def _orders_in(objects: list[dict[str, Any]], separator: str) -> set[bool]:
    """Return the orders of day and month that the dates in all fields prove."""
    if separator == ".":  # such dates begin with the day, unless their own field proves otherwise
        return set()
    texts = {cell.strip() for each in objects for cell in each.values() if type(cell) is str}
    return cell_values.date_orders(texts).get(separator, set())
