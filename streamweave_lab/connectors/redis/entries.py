"""Turn items into the entries of a Redis stream (`entry_of`), and entries back into items (`EntryValues`).

An entry is a flat list of names and values, all bytes. So that other values come back as they were, the sink writes
them as JSON, and lists their names in a last field, `_json`. An item without named fields is JSON in the field `_item`:

    {"user": "ada", "n": 3}    user ada n 3 _json ["n"]
    [1, 2]                     _item [1,2]

Entries of other producers have only texts, which are converted like the cells of a CSV file if the user asks for types.
For speed, entries with the same "layout" (the same names and `_json`) are converted together, column by column.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from itertools import chain
from math import isfinite
from typing import Any

import msgspec

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.formats.column_types import RowTypes
from streamweave_lab.connectors.formats.columns import Spelling
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.guessing import BY_CELL, UsedTexts
from streamweave_lab.connectors.formats.json_rows import ERRORS
from streamweave_lab.connectors.formats.record_types import fields_of
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.graph.fields.uses import NO_USES, FieldUses
from streamweave_lab.graph.items.dict_rows import dict_builder
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show

Fields = list[bytes]
"""Names and values in turn."""

_JSON = b"_json"
_ITEM = b"_item"
_REMEMBERED_LAYOUTS = 256
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder().decode
_decode_names = msgspec.json.Decoder(list[str]).decode


def entry_of(item: Any) -> Fields:
    """Return the entry that is read back as this item. Raises: ValueError or TypeError if JSON cannot hold a value."""
    try:
        value_by_name: dict[Any, Any] = row_fields(item)
    except TypeError:
        value_by_name = {}
    entry: Fields = []
    json_names = []
    for name, value in value_by_name.items():
        kind = type(value)
        if kind is str:
            text = value.encode()
        elif kind is int or (kind is float and isfinite(value)):
            text = _encode(value)
            json_names.append(name)
        elif isinstance(value, bytes | bytearray):
            text = bytes(value)
        elif isinstance(plain := to_jsonable(value), str):  # such as a date
            text = plain.encode()
        else:
            text = to_json_line(plain).encode()
            json_names.append(name)
        # A name must be text. Bytes will do too, but not beside JSON values, whose names are listed as text.
        if not isinstance(name, str) and (type(name) is not bytes or json_names):
            break  # the entry lacks a field now, so the item is written whole below
        entry += (name.encode() if isinstance(name, str) else name, text)

    has_all_fields = 0 < len(entry) == 2 * len(value_by_name)
    # The item's own field "_item" or "_json" must not be taken for ours when the entry is read.
    clashes_with_item = len(value_by_name) == 1 and "_item" in value_by_name
    # Its "_json" does harm if we add ours too, or if its value looks like a list of the other names.
    clashes_with_json = has_all_fields and "_json" in value_by_name and (json_names or _json_names(*_layout_of(entry)))
    if not has_all_fields or clashes_with_item or clashes_with_json:
        return [_ITEM, to_json_line(item).encode()]
    return [*entry, _JSON, _encode(json_names)] if json_names else entry


def field_value(fields: Fields, name: bytes) -> bytes:
    """Return the value of one field. Raises: ValueError unless the entry has it once."""
    names = fields[::2]
    if names.count(name) != 1:
        raise ValueError(
            f"it must have one field {_text_or_bytes(name)!r}, and has {show([*map(_text_or_bytes, names)])}"
        )
    return fields[2 * names.index(name) + 1]


def as_dict(fields: Fields) -> dict[str | bytes, Any]:
    """Return an entry as a dict, to be sent on the port `error`. A repeated name has the list of its values."""
    texts = [_text_or_bytes(each) for each in fields]
    values = grouped(zip(texts[::2], texts[1::2], strict=True))
    return {name: each if len(each) > 1 else each[0] for name, each in values.items()}


class EntryValues:
    """Converts whole entries to items.

    `types` is None (texts stay texts), "guess", or a class for the items. `given` has types for single fields, by name.
    `uses` says which fields later nodes calculate with; without `types`, only those texts are converted.
    `findings` gets the warnings about that.
    """

    def __init__(
        self, types: Any, given: Mapping[str, Any], uses: FieldUses = NO_USES, findings: Findings | None = None
    ) -> None:
        converts_used_texts = types is None and any(map(uses.needs_values, uses.by_name))
        remedy = "give the source types= to decide it"
        self._used_texts = UsedTexts(uses, findings or Findings(), remedy) if converts_used_texts else None
        new_converter = partial(_LayoutConverter, types=types, given=given, findings=findings or Findings())
        self._converter_for = lru_cache(_REMEMBERED_LAYOUTS)(new_converter)

    def convert(self, entries: Sequence[Fields]) -> list[Any]:
        """Return an item for each entry. Raises: ValueError or another of ERRORS if one of them does not fit."""
        items = self._convert_if_alike(entries)
        if items is not None:
            return items
        indexes_by_layout = grouped((_layout_of(fields), index) for index, fields in enumerate(entries))
        items = [None] * len(entries)
        for indexes in indexes_by_layout.values():
            group_items = self.convert([entries[index] for index in indexes])
            for index, item in zip(indexes, group_items, strict=True):
                items[index] = item
        return items

    def _convert_if_alike(self, entries: Sequence[Fields]) -> list[Any] | None:
        """Return the items if all entries have one layout, and else None. For speed, it uses slices and no loop."""
        if len(set(map(len, entries))) != 1:
            return None
        names, json_list = _layout_of(entries[0])
        width = len(entries[0])
        flat = list(chain.from_iterable(entries))
        if flat[::2] != [*names] * len(entries):  # the names differ
            return None
        columns = [flat[index::width] for index in range(1, width, 2)]
        if json_list is not None and set(columns[-1]) != {json_list}:  # the values of `_json` differ
            return None
        items = self._converter_for(names, json_list).convert(columns)
        if self._used_texts is None or json_list:  # our sink's entries say themselves what is not text
            return items
        return list(map(self._used_texts.convert, items))


def _layout_of(fields: Fields) -> tuple[tuple[bytes, ...], bytes | None]:
    """Return the names of an entry, and the value of its last field if that is `_json`."""
    json_list = fields[-1] if fields[-2] == _JSON else None
    return tuple(fields[::2]), json_list


def _json_names(names: tuple[bytes, ...], json_list: bytes | None) -> set[str]:
    """Return the names that the field `_json` lists. A value that is not a list of the other names is plain data."""
    if json_list is None:
        return set()
    with suppress(*ERRORS):
        listed = set(_decode_names(json_list))
        if listed <= set(map(_text_or_bytes, names[:-1])):
            return listed
    return set()


class _LayoutConverter:
    """Converts the entries that have the same names, and JSON in the same fields."""

    def __init__(
        self,
        names: tuple[bytes, ...],
        json_list: bytes | None,
        *,
        types: Any,
        given: Mapping[str, Any],
        findings: Findings,
    ) -> None:
        if len(set(names)) < len(names):
            raise ValueError("it has the same field more than once, so a dict cannot hold it")
        self._is_whole_item = names == (_ITEM,)
        self._names = list(map(_text_or_bytes, names))
        self._json_fields = {"_item"} if self._is_whole_item else _json_names(names, json_list)
        if self._json_fields and not self._is_whole_item:
            self._names.pop()  # `_json` itself is not a field of the item
        self._build_dicts = dict_builder(self._names)
        self._types = types
        self._others = TableFindings(findings, path="")
        self._given = {name: kind for name, kind in given.items() if name in self._names}
        self._typed_rows = None
        """Makes objects of the class `types` from values that have their types already."""
        if self._json_fields and isinstance(types, type):
            self._typed_rows = TypedRows(types, {}, lambda value: value)
        self._cell_types: RowTypes | None = None
        """Converts texts as those of a CSV file. It is made when it is first needed."""

    def convert(self, columns: list[list[bytes]]) -> list[Any]:
        """Return the items, given a list of values for each field."""
        column_by_name = dict(zip(self._names, columns, strict=False))  # leaves out the column of `_json`
        if self._types is not None and not self._json_fields:
            return self._convert_as_cells(column_by_name)
        decoded_columns = [
            list(map(_decode, column)) if name in self._json_fields else _texts_or_bytes(column)
            for name, column in column_by_name.items()
        ]
        items = decoded_columns[0] if self._is_whole_item else self._build_dicts(decoded_columns)
        if self._typed_rows is not None:
            try:
                return list(map(self._typed_rows.convert, items))
            except ValueError:
                # Only a single entry falls back to cells, so that a bad entry does not change how the others are
                # read. The source retries a failed batch entry by entry.
                if self._is_whole_item or len(items) > 1:
                    raise
                return self._convert_as_cells(column_by_name)  # its texts may stand for numbers
        if self._given:
            given_fields = self._convert_as_cells({name: column_by_name[name] for name in self._given})
            return list(map(dict.__or__, items, given_fields))  # item | fields, for each item
        return items

    def _convert_as_cells(self, column_by_name: dict[Any, list[bytes]]) -> list[Any]:
        """Convert the values as the cells of a CSV file."""
        if self._cell_types is None:
            self._cell_types = self._new_cell_types(list(column_by_name))
        cell_types = self._cell_types
        used_indexes = {column.index for column in cell_types.columns}
        text_columns = []
        for index, (name, column) in enumerate(column_by_name.items()):
            if index not in used_indexes:  # the items do not get this field, so it need not be UTF-8
                text_columns.append([""] * len(column))
                continue
            cells = column
            if name in self._json_fields:  # CSV writes a missing value as an empty cell
                cells = [b"" if cell == b"null" else cell for cell in column]
            try:
                text_columns.append(_decode_utf8(cells))
            except UnicodeDecodeError:
                raise ValueError(f'the field {name!r} is not UTF-8; give types="text" to get it as bytes') from None
        items = cell_types.convert_columns(text_columns)
        if not items:  # the fast way does not fit these cells, so convert row by row
            items = list(map(cell_types.convert, zip(*text_columns, strict=True)))
        return items

    def _new_cell_types(self, names: list[Any]) -> RowTypes:
        try:
            cell_types = RowTypes(
                self._types, list(map(str, names)), Spelling(), others=self._others, given=self._given or None
            )
        except ValueError:  # its message has a remedy for files
            wanted = [field.column for field in fields_of(self._types) if field.required]
            raise ValueError(f"it has the fields {show(names)}, and types= needs each of {wanted} once") from None
        # A file's first rows decide the type of each column. A stream has none, so let each cell be judged by itself.
        # `restore` takes [kind, decimal mark, whether the day comes first] for each column; None is unknown.
        cell_types.restore({index: [BY_CELL, None, None] for index in range(len(names))})
        return cell_types


def _text_or_bytes(value: bytes) -> Any:
    """Return the bytes as text, or unchanged if they are not UTF-8."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value


def _texts_or_bytes(values: list[bytes]) -> list[Any]:
    with suppress(UnicodeDecodeError):
        return _decode_utf8(values)
    return list(map(_text_or_bytes, values))


def _decode_utf8(values: list[bytes]) -> list[str]:
    """Decode all at once, which is quicker. Raises: UnicodeDecodeError."""
    texts = b"\0".join(values).decode().split("\0")
    if len(texts) == len(values):
        return texts
    return list(map(bytes.decode, values))  # a value has a zero byte of its own
