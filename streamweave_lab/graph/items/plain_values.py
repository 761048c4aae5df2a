"""Turn values of NumPy and pandas into Python's own, without importing either for other values."""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import Enum
from importlib import import_module
from pathlib import PurePath
from typing import Any
from uuid import UUID

PLAIN_TYPES = frozenset({bool, int, float, str, type(None)})


def to_plain(value: Any) -> Any:
    """Return the Python equivalent of a NumPy or pandas value, None for NA and NaT, and any other value as it is.

    A time with nanoseconds is returned as a value of pandas, because Python's own types would cut them off.
    """
    kind = type(value)
    if kind in PLAIN_TYPES:
        return value
    package = kind.__module__.partition(".")[0]
    if package == "numpy":
        return _from_numpy(value)
    if package != "pandas" or nanoseconds_of(value):
        return value
    if issubclass(kind, timedelta):
        return value.to_pytimedelta()
    if kind.__name__ in ("NAType", "NaTType"):
        return None
    return value.to_pydatetime() if issubclass(kind, datetime) else value


def to_cell_value(value: Any) -> Any:
    """Return a value for a cell of a file or table: `to_plain` of it, the value of an Enum, a UUID or path as text."""
    if isinstance(value, Enum):
        value = value.value
    return str(value) if isinstance(value, UUID | PurePath) else to_plain(value)


def nanoseconds_of(value: Any) -> int:
    """Return the nanoseconds that a time or duration has beyond its microseconds."""
    found = getattr(value, "nanosecond" if isinstance(value, datetime) else "nanoseconds", 0)
    return found if isinstance(found, int) else 0


def _from_numpy(value: Any) -> Any:
    if not hasattr(value, "tolist"):
        return value
    kind = value.dtype.kind
    if kind not in "Mm":  # NumPy's codes: M is datetime64, and m is timedelta64
        return value.tolist()
    if value.ndim:
        return [_from_numpy(each) for each in value]
    plain = value.item()
    if not isinstance(plain, int):  # NumPy gives a bare count of its unit if Python's types cannot hold the value
        return plain
    if "ns" not in value.dtype.name:
        raise ValueError(f"Python has no equal of this {value.dtype.name}; convert it to microseconds or to text")
    if plain % 1000 == 0:  # whole microseconds
        return value.astype(f"{kind}8[us]").item()
    pandas = import_module("pandas")
    return pandas.Timestamp(plain) if kind == "M" else pandas.Timedelta(plain)
