"""Compare items that may contain arrays or tables, for which `==` does not give one answer."""

from __future__ import annotations

from typing import Any

from streamweave_lab.state.codec.codec import encode


def are_equal(one: Any, other: Any) -> bool:
    """Return whether two items are equal. Arrays and tables are equal if a checkpoint stores them alike."""
    try:
        return one is other or bool(one == other)
    except (TypeError, ValueError):  # `==` compared element by element, and `bool` refused the result
        return encode(one, any_class=True) == encode(other, any_class=True)
