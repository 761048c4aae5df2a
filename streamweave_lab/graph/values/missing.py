"""Which values are missing."""

from __future__ import annotations

from typing import Any


def is_missing(value: Any) -> bool:
    """Return whether a value is None, NaN, NaT or pandas' NA."""
    if value is None or type(value).__name__ == "NAType":
        return True
    if isinstance(value, list | tuple | dict) or getattr(value, "ndim", None):
        return False
    try:
        return bool(value != value)
    except (ArithmeticError, TypeError, ValueError):
        return False
