"""Turn the entries of a stream into items, and items into entries.

An entry has only names and texts. So that other values come back as they were, the sink writes them as JSON, and lists
their names in one more field, `_json`. An item without named fields is written as JSON in the only field, `_item`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import chain
from math import isfinite
from typing import Any

import msgspec

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.formats.column_types import RowTypes
from streamweave_lab.connectors.formats.columns import Spelling
from streamweave_lab.connectors.formats.guessing import BY_CELL, UsedTexts
from streamweave_lab.connectors.formats.json_rows import ERRORS
from streamweave_lab.connectors.formats.record_types import fields_of
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.graph.fields.uses import NO_USES, FieldUses
from streamweave_lab.graph.items.dict_rows import dict_builder
from streamweave_lab.showing import show

Fields = list[bytes]
"""Names and values in turn."""

_JSON, _ITEM = b"_json", b"_item"
_REMEMBERED_LAYOUTS = 256
_encode, _decode = msgspec.json.Encoder().encode, msgspec.json.Decoder().decode
_decode_names = msgspec.json.Decoder(list[str]).decode


def entry_of(item: Any) -> Fields:
    """Return the entry that is read back as this item. Raises: ValueError or TypeError if JSON cannot hold a value."""
    try:
        named: dict[Any, Any] = row_fields(item)
    except TypeError:
        named = {}
    entry: Fields = []
    as_json = []
    for name, value in named.items():
        if (kind := type(value)) is str:
            text = value.encode()
        elif kind is int or (kind is float and isfinite(value)):
            text = _encode(value)
            as_json.append(name)
        elif isinstance(value, bytes | bytearray):
            text = bytes(value)
        elif isinstance(plain := to_jsonable(value), str):  # such as a date
            text = plain.encode()
        else:
            text = to_json_line(plain).encode()
            as_json.append(name)
        if not isinstance(name, str) and (type(name) is not bytes or as_json):
            break
        entry += (name.encode() if isinstance(name, str) else name, text)
    is_misread = "_json" in named and bool(as_json or _json_names(*_layout_of(entry or [b"", b""])))
    if not named or len(entry) < 2 * len(named) or is_misread or (len(named) == 1 and "_item" in named):
        return [_ITEM, to_json_line(item).encode()]
    return [*entry, _JSON, _encode(as_json)] if as_json else entry


def value_in(fields: Fields, name: bytes) -> bytes:
    """Return the value of one field. Raises: ValueError unless the entry has it once."""
    names = fields[::2]
    if names.count(name) != 1:
        raise ValueError(f"it must have one field {_text(name)!r}, and has {show([*map(_text, names)])}")
    return fields[2 * names.index(name) + 1]


def as_dict(fields: Fields) -> dict[str | bytes, Any]:
    """Return an entry for the port `error`. A name that is repeated has the list of its values."""
    values = defaultdict(list)
    for name, value in zip(fields[::2], fields[1::2], strict=True):
        values[_text(name)].append(_text(value))
    return {name: each if each[1:] else each[0] for name, each in values.items()}


class EntryValues:
    """Makes values of whole entries. `types` is None, "guess" or a class; `given` has types that are not guessed."""

    def __init__(self, types: Any, given: Mapping[str, Any], uses: FieldUses = NO_USES) -> None:
        self._used = UsedTexts(uses) if types is None and any(map(uses.needs_values, uses.by_name)) else None
        self._layout = lru_cache(_REMEMBERED_LAYOUTS)(lambda *key: _Layout(*key, types=types, given=given))

    def of(self, entries: Sequence[Fields]) -> list[Any]:
        """Return a value for each entry. Raises: ValueError or another of ERRORS if one of them does not fit."""
        if len(set(map(len, entries))) == 1:
            flat, width = list(chain.from_iterable(entries)), len(entries[0])
            names, marker = _layout_of(entries[0])
            columns = [flat[place::width] for place in range(1, width, 2)]
            if flat[::2] == [*names] * len(entries) and (marker is None or set(columns[-1]) == {marker}):
                items = self._layout(names, marker).values(columns)
                return items if self._used is None or marker else list(map(self._used.convert, items))
        places, values = defaultdict(list), [None] * len(entries)
        for place, fields in enumerate(entries):
            places[_layout_of(fields)].append(place)
        for alike in places.values():
            for place, value in zip(alike, self.of([entries[place] for place in alike]), strict=True):
                values[place] = value
        return values


def _layout_of(fields: Fields) -> tuple[tuple[bytes, ...], bytes | None]:
    return tuple(fields[::2]), fields[-1] if fields[-2] == _JSON else None


def _json_names(names: tuple[bytes, ...], marker: bytes | None) -> set[str]:
    """Return the names that the last field lists, unless it is a producer's own."""
    with suppress(*ERRORS):
        if marker is not None and (listed := set(_decode_names(marker))) <= set(map(_text, names[:-1])):
            return listed
    return set()


class _Layout:
    """Converts the entries that have the same names, and JSON in the same fields."""

    def __init__(self, names: tuple[bytes, ...], marker: bytes | None, *, types: Any, given: Mapping[str, Any]) -> None:
        if len(set(names)) < len(names):
            raise ValueError("it has the same field more than once, so a dict cannot hold it")
        self._is_item, self._names = names == (_ITEM,), list(map(_text, names))
        self._as_json = {"_item"} if self._is_item else _json_names(names, marker)
        if self._as_json and not self._is_item:
            self._names.pop()
        self._dicts, self._types = dict_builder(self._names), types
        self._given = {name: kind for name, kind in given.items() if name in self._names}
        self._typed = TypedRows(types, {}, lambda value: value) if self._as_json and isinstance(types, type) else None
        self._cells: RowTypes | None = None

    def values(self, columns: list[list[bytes]]) -> list[Any]:
        named = dict(zip(self._names, columns, strict=False))
        if self._types is not None and not self._as_json:
            return self._from_cells(named)
        exact = [[*map(_decode, each)] if name in self._as_json else _texts(each) for name, each in named.items()]
        values = exact[0] if self._is_item else self._dicts(exact)
        if self._typed is not None:
            try:
                return list(map(self._typed.convert, values))
            except ValueError:
                if self._is_item or len(values) > 1:  # no entry is read another way because of its neighbour
                    raise
                return self._from_cells(named)  # its texts may stand for numbers
        if self._given:
            return [*map(dict.__or__, values, self._from_cells({name: named[name] for name in self._given}))]
        return values

    def _from_cells(self, named: dict[Any, list[bytes]]) -> list[Any]:
        """Convert texts as those of a CSV file. Each is judged by itself, because a stream has no first rows."""
        if self._cells is None:
            try:
                cells = RowTypes(self._types, list(map(str, named)), Spelling(), given=self._given or None)
            except ValueError:  # its remedy is for files
                wanted = [field.column for field in fields_of(self._types) if field.required]
                raise ValueError(
                    f"it has the fields {show([*named])}, and types= needs each of {wanted} once"
                ) from None
            cells.restore({place: [BY_CELL, None, None] for place in range(len(named))})
            self._cells = cells
        used, columns = {column.index for column in self._cells.columns}, []
        for place, (name, each) in enumerate(named.items()):
            known = [b"" if cell == b"null" else cell for cell in each] if name in self._as_json else each
            try:
                columns.append(_decoded(known) if place in used else [""] * len(known))
            except UnicodeDecodeError:
                raise ValueError(f'the field {name!r} is not UTF-8; give types="text" to get it as bytes') from None
        return self._cells.convert_columns(columns) or [*map(self._cells.convert, zip(*columns, strict=True))]


def _text(value: bytes) -> Any:
    """Return the bytes as text, or unchanged if they are not UTF-8."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value


def _texts(values: list[bytes]) -> list[Any]:
    with suppress(UnicodeDecodeError):
        return _decoded(values)
    return list(map(_text, values))


def _decoded(values: list[bytes]) -> list[str]:
    """Decode all at once, which is quicker. Raises: UnicodeDecodeError."""
    texts = b"\0".join(values).decode().split("\0")
    return texts if len(texts) == len(values) else list(map(bytes.decode, values))
