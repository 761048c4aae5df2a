"""The one rule for which values count as missing, like NULL in SQL."""

from __future__ import annotations

from typing import Any


def is_missing(value: Any) -> bool:
    """Return whether a value is None, NaN, NaT or pandas' NA."""
    if value is None or type(value).__name__ == "NAType":
        return True
    if isinstance(value, list | tuple | dict) or getattr(value, "ndim", None):  # containers and arrays
        return False
    try:
        return bool(value != value)  # only NaN and NaT differ from themselves
    except (ArithmeticError, TypeError, ValueError):
        return False
