"""Turn values into the text that PostgreSQL reads.

That takes two steps, because rows are made on the event loop, where the types of the table's columns are not known. A
**cell** is None, a bool, a number or a text; or else a triple of a text, a kind of column, and what that kind gets
instead of the text.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta, tzinfo
from decimal import Decimal
from enum import Enum
from itertools import chain
from math import isfinite
from typing import Any
from uuid import UUID

import msgspec

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, to_plain

ARRAY, INTERVAL, JSON, LOCAL_TIME = "array", "interval", "json", "local time"
KINDS = {"interval": INTERVAL, "json": JSON, "jsonb": JSON} | dict.fromkeys(("timestamp", "date", "time"), LOCAL_TIME)
"""The kinds of columns by the names of their types. That of an array is `ARRAY`, a space, and that of its elements."""

_TYPES = {
    bool: "BOOLEAN", int: "BIGINT", float: "DOUBLE PRECISION", Decimal: "NUMERIC", date: "DATE", UUID: "UUID",
    bytes | bytearray | memoryview: "BYTEA", dict | list | tuple: "JSONB",
}  # fmt: skip
"""The types of new columns by those of their first values. All others are TEXT."""
_TABS = bytes.maketrans(b",", b"\t")
_NOT_FINITE = re.compile(rb"\xcb[\x7f\xff][\xf0-\xff]")
"""How such a float begins in MessagePack. Other values rarely have these bytes."""
_BACKSLASH, _QUOTE = b"\1", b"\2"
"""Stand for these characters inside a text. JSON has no control characters."""


def kind_of(name: str) -> str:
    """Return the kind of a column whose type has this name, such as "timestamp" or "array jsonb"."""
    array, space, element = name.rpartition(" ")
    return array + space + KINDS.get(element, "")


def type_of(value: Any) -> str:
    """Return the SQL type of a new column for this value; "" for None."""
    value = value.value if isinstance(value, Enum) else value
    if isinstance(value, datetime):
        return "TIMESTAMP" if value.utcoffset() is None else "TIMESTAMPTZ"
    return "" if value is None else next((name for kind, name in _TYPES.items() if isinstance(value, kind)), "TEXT")


def to_cell(value: Any) -> Any:
    """Return the cell of a value. Raises: ValueError or TypeError if there is none."""
    if type(value := to_plain(value)) in PLAIN_TYPES:
        return value
    if isinstance(value, datetime):
        text, offset = value.isoformat(), value.utcoffset()
        return text if offset is None else (text if offset else text.removesuffix("+00:00") + "Z", LOCAL_TIME, None)
    if isinstance(value, bytes | bytearray | memoryview):
        return rf"\x{value.hex()}"
    if isinstance(value, timedelta):  # ISO 8601 would count 365 days as a year, and PostgreSQL reads no sign there
        return to_jsonable(value), INTERVAL, f"{value.days} days +{value.seconds}.{value.microseconds:06} seconds"
    if isinstance(value, list | tuple | set | frozenset) and not hasattr(value, "_fields"):
        return to_json_line(value, allow_nan=True), ARRAY, tuple(map(to_cell, value))
    plain = to_jsonable(value)
    return to_cell(plain) if not isinstance(plain, dict) else to_json_line(plain, allow_nan=True)


def from_json(value: Any) -> Any:
    """Return the cell of a value that 769be4a has saved as JSON. A text was a JSON string to a column of that type."""
    return (value, JSON, json.dumps(value)) if isinstance(value, str) else to_cell(value)


def shown(cell: Any) -> Any:
    """Return what stands for a cell in a `Failure`."""
    if not isinstance(cell, tuple):
        return cell
    return json.loads(cell[0]) if cell[1] == ARRAY else cell[0]


def copy_text(rows: Sequence[Row], kinds: Sequence[str], zone: tzinfo) -> bytes:
    """Return rows in the text format of COPY. Raises: ValueError for a value that PostgreSQL cannot hold.

    `kinds` are those of the columns, and `zone` is the time zone of the session.
    """
    if tuple not in map(type, rows[0]) and (text := _through_json(rows)):
        return text
    columns = [_plain(cells, kind, zone) for cells, kind in zip(zip(*rows, strict=True), kinds, strict=True)]
    if text := _through_json(list(zip(*columns, strict=True))):
        return text
    raise ValueError("the row has a value that cannot be written as text for COPY")


def values_text(lines: Iterable[bytes]) -> bytes:
    """Return lines of `copy_text` as a list for VALUES. Its constants have no type, so they are read as COPY does."""
    text = b"\n".join(lines).replace(b"'", b"''").replace(b"\t", b"',E'").replace(b"\n", b"'),(E'")
    # Strings that begin with E have the escapes of COPY. In a value every backslash is doubled, so this finds none.
    return (b"(E'" + text + b"')").replace(rb"E'\N'", b"NULL")


def _through_json(rows: Sequence[Row]) -> bytes:
    """Return rows for COPY, or nothing if they have triples or floats that are not finite.

    JSON has nearly the escapes of COPY, and making it from JSON needs no Python for each value.
    """
    text = msgspec.json.Encoder().encode_lines(rows)
    if has_escapes := b"\\" in text:
        text = text.replace(rb"\\", _BACKSLASH).replace(rb"\"", _QUOTE)
        if rb"\u0000" in text:
            raise ValueError("PostgreSQL cannot store the character NUL in a text; remove it, or send bytes")
    if text.count(b",") == len(rows) * (len(rows[0]) - 1) and text.count(b"[") == len(rows) == text.count(b"]"):
        nulls = text.count(b"null")
        text = text.replace(b",null", rb",\N").replace(b"[null", rb"[\N") if nulls else text
        text = text.translate(_TABS, b'[]"')
    else:  # texts have these characters too
        parts = text.split(b'"')
        between = b'"'.join(parts[::2])
        if between.count(b"[") > len(rows):
            return b""
        nulls = between.count(b"null")
        parts[::2] = between.translate(_TABS, b"[]").replace(b"null", rb"\N").split(b'"')
        text = b"".join(parts)
    if nulls and _has_float_that_is_not_finite(rows):  # JSON has made it null
        return b""
    return text.replace(rb"\u00", rb"\x").replace(_QUOTE, b'"').replace(_BACKSLASH, rb"\\") if has_escapes else text


def _has_float_that_is_not_finite(rows: Sequence[Row]) -> bool:
    with suppress(OverflowError):  # an integer that MessagePack cannot hold
        if not _NOT_FINITE.search(msgspec.msgpack.encode(rows)):
            return False
    return not all(isfinite(cell) for cell in chain.from_iterable(rows) if type(cell) is float)


def _plain(cells: Sequence[Any], kind: str, zone: tzinfo) -> Sequence[Any]:
    """Return the cells of a column as values that JSON keeps."""
    types = set(map(type, cells))
    if tuple in types:
        cells = [_text(cell, kind, zone) if type(cell) is tuple else cell for cell in cells]
    if float in types:
        cells = [str(cell) if type(cell) is float and not isfinite(cell) else cell for cell in cells]
    return cells


def _text(cell: Any, kind: str, zone: tzinfo) -> str | None:
    if type(cell) is not tuple:
        return None if cell is None else str(cell).lower() if type(cell) is bool else str(cell)
    text, own_kind, instead = cell
    if own_kind == ARRAY and kind.startswith(ARRAY):
        return _array(instead, kind.removeprefix(f"{ARRAY} "), zone)
    if own_kind != kind:
        return str(text)
    if kind == LOCAL_TIME:  # as INSERT does; COPY would drop the offset
        return datetime.fromisoformat(text).astimezone(zone).replace(tzinfo=None).isoformat(" ")
    return str(instead)


def _array(cells: Sequence[Any], kind: str, zone: tzinfo) -> str:
    elements = []
    for cell in cells:
        if type(cell) is tuple and cell[1] == ARRAY and kind != JSON:
            elements.append(_array(cell[2], kind, zone))
        else:
            text = _text(cell, kind, zone)
            elements.append("NULL" if text is None else '"' + text.replace("\\", r"\\").replace('"', r"\"") + '"')
    return "{" + ",".join(elements) + "}"
