"""Turn Python values into the text that PostgreSQL reads with COPY or INSERT, for a PostgresTable.

That takes two steps, because rows are made on the event loop, where the types of the table's columns are not known:

1. `to_cell` turns a value into a *cell*: plain data that a checkpoint can save.
2. `copy_text` turns rows of cells into text, in the sink's thread, when the types are known.

Most cells are None, a bool, a number or a string. If the text depends on the column, the cell is a *triple*:
(default text, kind of column, alternative for that kind). The list [1, 2] becomes `("[1,2]", ARRAY, (1, 2))`, so an
array column gets `{"1","2"}` and any other gets the JSON. A *kind* is a group of column types that are written alike.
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

ARRAY = "array"
INTERVAL = "interval"
JSON = "json"
LOCAL_TIME = "local time"
KINDS = {"interval": INTERVAL, "json": JSON, "jsonb": JSON} | dict.fromkeys(("timestamp", "date", "time"), LOCAL_TIME)
"""The kind of a column by the name of its type. An array's kind includes that of its elements, as in "array json"."""

_SQL_TYPES = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE PRECISION",
    Decimal: "NUMERIC",
    date: "DATE",
    UUID: "UUID",
    bytes | bytearray | memoryview: "BYTEA",
    dict | list | tuple: "JSONB",
}
"""The SQL type of a new column by the Python type of its first value. Any other gives TEXT."""
_COMMAS_TO_TABS = bytes.maketrans(b",", b"\t")
_NOT_FINITE = re.compile(rb"\xcb[\x7f\xff][\xf0-\xff]")
"""How NaN and infinity begin in MessagePack. Other values rarely have these bytes."""
# Placeholders for an escaped backslash and an escaped quote. They are safe because JSON has no raw control characters.
_BACKSLASH = b"\1"
_QUOTE = b"\2"


def kind_of(name: str) -> str:
    """Return the kind of a column whose type has this name, such as "timestamp" or "array jsonb"; "" if it has none."""
    array, space, element = name.rpartition(" ")
    return array + space + KINDS.get(element, "")


def type_of(value: Any) -> str:
    """Return the SQL type of a new column for this value; "" for None."""
    value = value.value if isinstance(value, Enum) else value
    if isinstance(value, datetime):
        return "TIMESTAMP" if value.utcoffset() is None else "TIMESTAMPTZ"
    if value is None:
        return ""
    return next((sql_type for python_type, sql_type in _SQL_TYPES.items() if isinstance(value, python_type)), "TEXT")


def to_cell(value: Any) -> Any:
    """Return the cell of a value. Raises: ValueError or TypeError if there is none."""
    value = to_plain(value)
    if type(value) in PLAIN_TYPES:
        return value
    if isinstance(value, datetime):
        text = value.isoformat()
        offset = value.utcoffset()
        if offset is None:
            return text
        if not offset:
            text = text.removesuffix("+00:00") + "Z"
        return text, LOCAL_TIME, None  # `_text` computes the alternative, because it needs the session's time zone
    if isinstance(value, bytes | bytearray | memoryview):
        return rf"\x{value.hex()}"
    if isinstance(value, timedelta):
        # The default text is ISO 8601. It does not suit an interval column: it counts 365 days as a year, and
        # PostgreSQL does not read its sign.
        return to_jsonable(value), INTERVAL, f"{value.days} days +{value.seconds}.{value.microseconds:06} seconds"
    if isinstance(value, list | tuple | set | frozenset) and not hasattr(value, "_fields"):  # but no NamedTuple
        return to_json_line(value, allow_nan=True), ARRAY, tuple(map(to_cell, value))
    plain = to_jsonable(value)
    return to_json_line(plain, allow_nan=True) if isinstance(plain, dict) else to_cell(plain)


def from_json(value: Any) -> Any:
    """Return the cell of a value that an earlier release has saved as JSON.

    A string becomes a triple, because a JSON column must get it in quotes.
    """
    return (value, JSON, json.dumps(value)) if isinstance(value, str) else to_cell(value)


def shown(cell: Any) -> Any:
    """Return the value that represents a cell in the report of a refused row."""
    if not isinstance(cell, tuple):
        return cell
    text, kind, _ = cell
    return json.loads(text) if kind == ARRAY else text


def copy_text(rows: Sequence[Row], kinds: Sequence[str], zone: tzinfo) -> bytes:
    """Return rows in the text format of COPY. Raises: ValueError for a value that PostgreSQL cannot hold.

    `kinds` are those of the columns, and `zone` is the time zone of the session.
    """
    # Most batches have only plain cells. If the first row has no triple, try them as they are.
    if tuple not in map(type, rows[0]) and (text := _through_json(rows)):
        return text
    cells_by_column = zip(*rows, strict=True)
    columns = [_plain_column(cells, kind, zone) for cells, kind in zip(cells_by_column, kinds, strict=True)]
    if text := _through_json(list(zip(*columns, strict=True))):
        return text
    raise ValueError("the row has a value that cannot be written as text for COPY")


def values_text(lines: Iterable[bytes]) -> bytes:
    """Return lines of `copy_text` as a list for VALUES, such as `(E'1',E'a'),(E'2',NULL)`.

    These constants have no type, so the server reads them as COPY does. Strings that begin with E have COPY's escapes.
    """
    text = b"\n".join(lines).replace(b"'", b"''").replace(b"\t", b"',E'").replace(b"\n", b"'),(E'")
    # \N is COPY's null. This cannot match inside a value, where every backslash is doubled.
    return (b"(E'" + text + b"')").replace(rb"E'\N'", b"NULL")


def _through_json(rows: Sequence[Row]) -> bytes:
    """Return rows in the format of COPY, or b"" if they have triples or floats that are not finite.

    For speed, this encodes each row as a JSON array and edits the bytes, which needs no Python for each value. JSON has
    nearly the escapes of COPY, so mainly the brackets and quotes must go, and the commas become tabs.
    """
    text = msgspec.json.Encoder().encode_lines(rows)
    has_escapes = b"\\" in text
    if has_escapes:  # hide escaped quotes, so that every remaining quote begins or ends a string
        text = text.replace(rb"\\", _BACKSLASH).replace(rb"\"", _QUOTE)
        if rb"\u0000" in text:
            raise ValueError("PostgreSQL cannot store the character NUL in a text; remove it, or send bytes")
    separators = len(rows) * (len(rows[0]) - 1)
    if text.count(b",") == separators and text.count(b"[") == len(rows) == text.count(b"]"):
        # Only the rows' own commas and brackets occur, and none in a string. So all can be replaced blindly.
        nulls = text.count(b"null")
        if nulls:
            text = text.replace(b",null", rb",\N").replace(b"[null", rb"[\N")
        text = text.translate(_COMMAS_TO_TABS, b'[]"')
    else:
        parts = text.split(b'"')  # those with an even index lie outside the strings, and only they may change
        outside = b'"'.join(parts[::2])
        if outside.count(b"[") > len(rows):  # a nested array, which is a triple
            return b""
        nulls = outside.count(b"null")
        parts[::2] = outside.translate(_COMMAS_TO_TABS, b"[]").replace(b"null", rb"\N").split(b'"')
        text = b"".join(parts)
    if nulls and _has_float_that_is_not_finite(rows):  # JSON has made it null
        return b""
    if has_escapes:  # COPY writes control characters in hex
        text = text.replace(rb"\u00", rb"\x").replace(_QUOTE, b'"').replace(_BACKSLASH, rb"\\")
    return text


def _has_float_that_is_not_finite(rows: Sequence[Row]) -> bool:
    # A search in the rows as MessagePack is faster than a look at each cell, and mostly finds nothing.
    with suppress(OverflowError):  # an integer that MessagePack cannot hold
        if not _NOT_FINITE.search(msgspec.msgpack.encode(rows)):
            return False
    return not all(isfinite(cell) for cell in chain.from_iterable(rows) if type(cell) is float)


def _plain_column(cells: Sequence[Any], kind: str, zone: tzinfo) -> Sequence[Any]:
    """Return the cells of a column with triples, NaN and infinity turned into text, so that `_through_json` works."""
    types = set(map(type, cells))
    if tuple in types:
        cells = [_text(cell, kind, zone) if type(cell) is tuple else cell for cell in cells]
    if float in types:
        cells = [str(cell) if type(cell) is float and not isfinite(cell) else cell for cell in cells]
    return cells


def _text(cell: Any, kind: str, zone: tzinfo) -> str | None:
    """Return the text of a cell for a column of this kind; None for NULL."""
    if type(cell) is not tuple:
        if cell is None:
            return None
        return str(cell).lower() if type(cell) is bool else str(cell)
    default_text, cell_kind, alternative = cell
    if cell_kind == ARRAY and kind.startswith(ARRAY):
        return _array(alternative, kind.removeprefix(f"{ARRAY} "), zone)
    if cell_kind != kind:
        return str(default_text)
    if kind == LOCAL_TIME:  # convert to the session's zone, as INSERT does; COPY would drop the offset
        return datetime.fromisoformat(default_text).astimezone(zone).replace(tzinfo=None).isoformat(" ")
    return str(alternative)


def _array(cells: Sequence[Any], kind: str, zone: tzinfo) -> str:
    """Return an array literal whose elements have this kind. A nested list adds a dimension, unless they are JSON."""
    elements = []
    for cell in cells:
        if type(cell) is tuple and cell[1] == ARRAY and kind != JSON:  # the triple of a list; cell[2] has its elements
            elements.append(_array(cell[2], kind, zone))
        else:
            text = _text(cell, kind, zone)
            elements.append("NULL" if text is None else '"' + text.replace("\\", r"\\").replace('"', r"\"") + '"')
    return "{" + ",".join(elements) + "}"
