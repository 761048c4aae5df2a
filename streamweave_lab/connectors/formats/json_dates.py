"""JSONDates: reads the dates in JSON objects that are not in ISO 8601, as CSV reads them."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date, datetime, time
from typing import Any

from streamweave_lab.connectors.formats import cell_values as values
from streamweave_lab.connectors.formats.adapters import members_of
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.record_types import fields_of
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.graph.fields.uses import NO_USES, Use

_ENOUGH_IN_ISO = 20
"""After so many objects without other dates, no more are looked at."""


class JSONDates:
    """Writes the dates of one file in ISO 8601: those in the fields of `time=`, and where `types` wants a date."""

    def __init__(self, types: Any = None, time_function: object = None, date_format: str | None = None) -> None:
        uses = NO_USES.with_time(time_function).by_name
        names = [name for name, use in uses.items() if Use.TIME in use]
        self._kinds: dict[str, type] = {}
        self._is_typed = isinstance(types, type) and types is not list
        if self._is_typed:
            for field in fields_of(types):
                members = members_of(field.kind)
                if str not in members and (datetime in members or date in members):
                    self._kinds[field.column] = datetime if datetime in members else date
        else:
            self._kinds = dict.fromkeys(names[:1], datetime)  # a second part is the time of day
        self._format = date_format
        self.day_first: bool | None = None
        self.is_needed = bool(date_format and self._kinds)
        """Whether each object needs `in_iso`. If not, it is for those that are refused as they are."""

    @property
    def has_fields(self) -> bool:
        """Whether any field may have a date."""
        return bool(self._kinds)

    def learn(self, objects: Iterable[dict[str, Any]], findings: Findings, path: str) -> None:
        """Find in the first objects of a file whether they have such dates, and whether the day comes first."""
        texts: set[str] = set()
        for number, each in enumerate(objects, 1):
            cells = [each.get(name) for name in self._kinds]
            texts.update(cell.strip() for cell in cells if type(cell) is str and not values.is_iso(cell))
            if number >= _ENOUGH_IN_ISO and not texts and None not in cells:
                break
        if not self._is_typed:  # a class may have a validator that wants the text as it is
            self.is_needed |= any(map(values.is_date, texts))
        others, proven = TableFindings(findings, path), set[bool]()
        for separator, own in values.date_orders(texts).items():
            in_files = others.date_orders(separator, own)
            proven |= own or in_files
        self.day_first = proven.pop() if len(proven) == 1 else None

    def in_iso(self, value: Any) -> Any:
        """Change the dates of an object in place, and return it. Raises: ValueError, which names the field."""
        if type(value) is dict:
            for name, kind in self._kinds.items():
                if (text := self._text_of(value.get(name))) is not None:
                    try:
                        moment = values.read_moment(text, self._format, self.day_first)
                    except ValueError as error:
                        raise ValueError(f"field {name!r}: {text[:80]!r} {error}") from None
                    is_day = moment.timetz() == time() and (kind is date or not (self._is_typed or ":" in text))
                    value[name] = (moment.date() if is_day else moment).isoformat()
        return value

    def _text_of(self, cell: object) -> str | None:
        """Return the text of a value that should be read as a date; None for one that stays as it is."""
        if self._format and type(cell) in (str, int, float):
            return str(cell).strip() or None
        if type(cell) is not str or not values.is_date(text := cell.strip()):
            return None
        return text if self._is_typed or not values.is_iso(text) else None
