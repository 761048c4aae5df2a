"""The columns that a lake table gets for the declared types of PostgreSQL, so that no first value decides them."""

from __future__ import annotations

from typing import Any

import pyarrow as pa

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable

_ARRAY = "array "
_TYPES = {
    "bool": pa.bool_(),
    **dict.fromkeys(("int2", "int4", "int8", "oid"), pa.int64()),
    **dict.fromkeys(("float4", "float8"), pa.float64()),
    "numeric": pa.decimal128(38, 18),
    "bytea": pa.binary(),
    "date": pa.date32(),
    "timestamp": pa.timestamp("us"),
    "timestamptz": pa.timestamp("us", "UTC"),
}
"""All others become text."""
_JSON = ("json", "jsonb")
_LACKED = ("time", "timetz", "interval")


def column_type(declared: str) -> Any:
    """Return the Arrow type for a type such as "int4" or "array text"."""
    element = declared.removeprefix(_ARRAY)
    if element == declared:
        return _TYPES.get(declared, pa.string())
    return pa.list_(pa.string() if element == "bytea" else column_type(element))  # the source sends those as text


def needs_text(declared: str) -> bool:
    """Return whether the values of a type go through `as_text`."""
    return declared.removeprefix(_ARRAY) in (*_JSON, *_LACKED)


def as_text(declared: str, value: Any) -> Any:
    """Return JSON as its text, and a time of day or an interval in ISO 8601. A value that comes as text stays."""
    if value is None or isinstance(value, str):
        return value
    if declared.startswith(_ARRAY):
        return [as_text(declared.removeprefix(_ARRAY), each) for each in value]
    return to_json_line(value) if declared in _JSON else to_jsonable(value)
