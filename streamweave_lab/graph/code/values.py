"""Write immutable values as texts that are the same in every process, and hash such texts.

Fingerprints of the user's code use this for constants and defaults. They are stored, so the texts must not change.
"""

from __future__ import annotations

from datetime import date, time, timedelta
from enum import Enum
from hashlib import sha256
from numbers import Number
from pathlib import PurePath
from re import Pattern
from typing import Any

_TYPES_WITH_STABLE_REPR = (type(None), bool, float, str, bytes, range, slice, type(...))
_MAX_ELEMENTS = 10_000
"""A larger collection is data, and only its size counts."""
_MAX_DEPTH = 8


def digest(description: object) -> str:
    """Return 16 hexadecimal digits for texts and numbers, or for lists and tuples of them."""
    return sha256(ascii(description).encode()).hexdigest()[:16]


def plain_text(value: Any, depth: int = _MAX_DEPTH) -> str | None:
    """Return a text that identifies a value; None if the value can change, or its type is unknown.

    Collections that are very large, or nested more than `depth` deep, are described only by their size.
    """
    kind = type(value)
    if kind in _TYPES_WITH_STABLE_REPR:
        return repr(value)
    if kind is int:
        return hex(value)  # Python refuses to write a very large number in decimal
    if issubclass(kind, Enum):
        return f"{kind.__name__}.{value.name}"
    if issubclass(kind, Number | date | time | timedelta | PurePath):
        return f"{kind.__name__}({value})"
    if kind is Pattern:
        return repr((value.pattern, value.flags))
    if issubclass(kind, tuple | frozenset):
        return _collection_text(value, depth)
    return None


def _collection_text(values: tuple[Any, ...] | frozenset[Any], depth: int) -> str:
    if len(values) > _MAX_ELEMENTS or depth == 0:
        return f"{len(values)} values"
    texts = [plain_text(each, depth - 1) or "?" for each in values]
    if isinstance(values, frozenset):  # each process orders a set in another way
        return f"{{{', '.join(sorted(texts))}}}"
    return f"({', '.join(texts)})"
