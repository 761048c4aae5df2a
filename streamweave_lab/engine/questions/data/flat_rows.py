"""Turn any item into a *flat row*: a small dict of values that can be counted, shown, and sent to another process.

A nested field gets a name such as "user.city". Each value is None, a finite number, a short text, or an `Other`. The
graph's `redact` and the masking of secrets are applied here, so later steps see nothing that may not be shown.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from itertools import islice
from numbers import Integral
from typing import Any, NamedTuple
from zlib import crc32

from msgspec import Struct

from streamweave_lab.engine.events.item_cells import LONGEST_CELL
from streamweave_lab.engine.events.item_texts import LONGEST_SECRET, ItemTexts
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.changes.row_change import RowChange, newest_row
from streamweave_lab.graph.items.item_fields import fields_of
from streamweave_lab.graph.items.redaction import redact_item, show_item
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.masking.hiding import MASK
from streamweave_lab.helpers.showing import cut_to, how_many, instant, printable_line, show_briefly, show_text
from streamweave_lab.status.data.description import NUMERIC_TEXT
from streamweave_lab.tables_and_charts.cells import EventTime, amount, is_number, is_split, values_of

MOST_FIELDS = 1000
_MOST_WITH_NESTED = 900
"""Leaves room for an item's own fields, if a nested dict has ever new keys."""
DEEPEST = 6
_READ_CHARACTERS = LONGEST_CELL + LONGEST_SECRET
_HASHED_CHARACTERS = 100_000
"""Long texts are told apart by their length, and by this many characters at each end."""
_NUMERAL = re.compile(r"-?(0|[1-9][0-9]{0,14})(\.[0-9]+)?([eE][+-][0-9]{1,2})?")
"""Digits with a leading zero, or more than a float holds, are a code."""
LONG_NUMBER = 10**11
"""A smaller number in the environment does not count as a secret."""

Path = tuple[str | int, ...]
FlatRow = dict[str, Any]


class Other(NamedTuple):
    """A value that is neither a number nor a text. Those of one type sort as the real values do."""

    type: str
    order: float
    text: str
    """Empty for a record, whose fields are in the row by themselves."""


class FromDecimal(float):
    """The nearest float to a Decimal."""


class Numeral(str):
    """A number that is written as text, as in a CSV file. It gets the figures of a number."""

    __slots__ = ()


NUMBERS = {int: "int", float: "float", FromDecimal: "Decimal", Numeral: NUMERIC_TEXT}
"""The classes of the values that have figures, with the names of the types that they stand for."""


def type_of(value: Any) -> str:
    """Return the name of the type that a value of a flat row stands for."""
    kind = type(value)
    return str(value.type) if kind is Other else NUMBERS.get(kind, kind.__name__)


def text_of(value: Any) -> str:
    """Return a value of a flat row as one short line. Texts are quoted, and equal numbers look the same."""
    if type(value) is Other:
        return printable_line(cut_to(value.text, LONGEST_CELL))
    return repr(cut_to(value, LONGEST_CELL)) if type(value) is str else repr(value).removesuffix(".0")


@dataclass
class _Field:
    name: str
    path: Path | None
    depth: int = 0
    inner: dict[Any, _Field] = field(default_factory=dict)

    def descendants(self) -> Iterator[_Field]:
        for inner in self.inner.values():
            yield inner
            yield from inner.descendants()


class Flattener:
    """Makes the flat rows of one port's items, and remembers their fields."""

    def __init__(self, port: str, texts: ItemTexts, *, has_cells: bool) -> None:
        self._empty_text = None if has_cells else ""
        """An empty cell of a CSV file is missing, as it is to expressions."""
        self._port = port
        self._texts = texts
        self._root = _Field("", ())
        self._known_fields = 0
        self._masked_short = lru_cache(maxsize=8192)(self._masked)
        self.has_more_fields = False
        """Whether some field was left out."""

    def __call__(self, item: Any) -> FlatRow:
        """Return the flat row of an item. Never raises."""
        try:
            return self._row(item)
        except user_failure():  # such as a proxy whose `__class__` raises
            return {"value": Other(type(item).__name__, 0, "<cannot be read>")}

    def paths(self) -> dict[str, Path | None]:
        """Return the way to each field so far. Nested fields come directly after their record."""
        paths = {each.name: each.path for each in self._root.descendants()}
        paths.setdefault("value", ())
        return paths

    def _row(self, item: Any) -> FlatRow:
        texts = self._texts
        if type(item) is RowChange:
            item = newest_row(item)
        if texts.redact is not show_item:
            item = redact_item(texts.redact, self._port, item)
            if not (texts.may_split(item) or is_number(item)):
                item = show_text(item, _READ_CHARACTERS)
        if not is_record(item):
            return {"value": self._plain("value", item)}
        row: FlatRow = {}
        unmasked_below = 0 if texts.secrets.any else LONG_NUMBER
        records = [(self._root, item)]
        for outer, record in records:  # it grows meanwhile, so that outer fields come first
            for key, value in members_of(record):
                inner = outer.inner.get(key) or self._add_field(outer, record, key)
                if inner is None:
                    continue
                name, kind = inner.name, type(value)
                if (kind is int or kind is float) and -unmasked_below < value < unmasked_below:
                    row[name] = value
                elif kind is str or not is_record(value):
                    row[name] = self._plain(name, value)
                elif not (type(record) is Failure and key == "item" and is_split(value)):  # it has these fields itself
                    row[name] = Other(kind.__name__, 0, "")
                    records.append((inner, value))
        return row

    def _add_field(self, outer: _Field, record: Any, key: Any) -> _Field | None:
        room = _MOST_WITH_NESTED if outer.depth else MOST_FIELDS
        if self._known_fields >= room or outer.depth == DEEPEST:
            self.has_more_fields = True
            return None
        word = printable_line(cut_to(self._texts.secrets.hide(show_text(key, _READ_CHARACTERS)), LONGEST_CELL))
        is_named = word == key and (isinstance(record, Mapping) or _is_attribute(record, key))
        is_reachable = is_named or type(record) is tuple
        path = (*outer.path, key) if outer.path is not None and is_reachable else None
        added = outer.inner[key] = _Field(f"{outer.name}.{word}" if outer.depth else word, path, outer.depth + 1)
        self._known_fields += 1
        return added

    def _plain(self, name: str, value: Any) -> Any:
        """Return the value of the field `name` as a flat row has it."""
        if type(value) is str:
            if not value:
                return self._empty_text
            return self._masked_short(name, value) if len(value) <= LONGEST_CELL else self._masked(name, value)
        if is_missing(value):
            return None
        if time := _as_time(value):
            return time
        if isinstance(value, str) and type(value).__module__ == "numpy":  # another subclass may hide its text
            return self._plain(name, str(value))
        if is_number(value) and not isinstance(value, Enum):
            return self._number(name, value)
        kind = type(value).__name__
        if isinstance(value, list | set | frozenset | deque) or getattr(value, "ndim", None):
            return Other(kind, len(value), how_many(len(value), "element"))
        text = self._texts.error(value) if isinstance(value, BaseException) else show_briefly(value, _READ_CHARACTERS)
        return Other(kind, 0, str(self._plain(name, text)))

    def _number(self, name: str, value: Any) -> Any:
        number = amount(value)
        if number is None:
            return Other("infinity", 0, show_briefly(value, LONGEST_CELL))
        if number.is_integer() and self._masked_short(name, str(int(value))) == MASK:
            return MASK
        if isinstance(value, Decimal):
            return FromDecimal(number)
        return int(value) if isinstance(value, Integral) else number

    def _masked(self, name: str, text: str) -> str:
        """Return a text without secrets. A long one is cut, and ends with a checksum that is never shown."""
        # Only its name tells that the value of a field such as "Authorization" is a secret.
        masked = self._texts.secrets.hide(f"{name}: {text[:_READ_CHARACTERS]}").removeprefix(f"{name}: ")
        if len(masked) <= LONGEST_CELL:
            return Numeral(masked) if _NUMERAL.fullmatch(masked) else masked
        ends = text[:_HASHED_CHARACTERS] + text[-_HASHED_CHARACTERS:]
        return f"{masked[:LONGEST_CELL]}…{crc32(ends.encode(errors='replace'), len(text))}"


def is_record(value: Any) -> bool:
    """Return whether a value has fields that may be shown."""
    kind: Any = type(value)
    return kind is dict or is_split(value) or kind.__repr__ is Struct.__repr__


def members_of(record: Any) -> Iterable[tuple[Any, Any]]:
    """Return the fields that a table would show, but more of them."""
    if type(record) is tuple:
        return enumerate(record[: MOST_FIELDS + 1])
    if type(record) is not dict and not isinstance(record, Mapping):
        record = fields_of(record) if isinstance(record, Struct) else values_of(record)
    return islice(record.items(), MOST_FIELDS + 1)


def _is_attribute(record: Any, name: str) -> bool:
    """Return False for the columns that tables add to a window's result or a Failure."""
    return hasattr(record, name) and not callable(getattr(record, name))


def _as_time(value: Any) -> Other | None:
    if isinstance(value, datetime):
        if value.tzinfo is None:
            return Other("datetime", 0, str(value))
        return Other("datetime with zone", value.timestamp(), str(value))
    if isinstance(value, date):
        return Other("date", 0, str(value))
    if isinstance(value, timedelta):
        return Other("timedelta", value.total_seconds(), str(value))
    return Other("time", float(value), instant(value)) if isinstance(value, EventTime) else None
