"""Write keys as people would type them, and find the keys that a typed text may mean."""

from __future__ import annotations

import re
import warnings
from ast import literal_eval
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal
from enum import Enum
from itertools import islice, product
from numbers import Integral
from typing import Any
from uuid import UUID

from streamweave_lab.graph.items.plain_values import nanoseconds_of
from streamweave_lab.operators.contents.facts import Remark
from streamweave_lab.showing import show, show_text

LONGEST_KEY = 2000
"""Characters of a key that can be typed."""

_TYPED = (str, bytes, int, float, type(None), date, time, Decimal, UUID)
_MOST_MEANINGS = 32
_DEEPEST = 4
_PIECES = re.compile(r"""(?<!\w)b?'(?:\\.|[^'\\])*'|(?<!\w)b?"(?:\\.|[^"\\])*"|.""", re.DOTALL)


def key_text(key: Any, limit: int = LONGEST_KEY, depth: int = _DEEPEST) -> str:
    """Return a key as text that `meanings_of` understands, if `can_be_typed`."""
    if isinstance(key, Remark):
        return str(key)
    if isinstance(key, Enum):
        return f"{type(key).__name__}.{key.name}"
    if isinstance(key, tuple) and depth and len(key) <= 20:
        parts = [key_text(part, limit, depth - 1) for part in key]
        return f"({', '.join(parts)}{',' * (len(parts) == 1)})"
    if isinstance(key, date | time | Decimal | UUID):
        return show_text(key, limit)
    if isinstance(key, str):  # also those of numpy
        return show(str.__getitem__(key, slice(limit)), limit)
    if isinstance(key, Integral | float) and not isinstance(key, bool):
        return show(float(key) if isinstance(key, float) else int(key), limit)
    return show(key, limit)


def can_be_typed(key: Any, depth: int = _DEEPEST) -> bool:
    """Return whether `meanings_of` makes such a key. Others must be searched for by their texts."""
    if isinstance(key, tuple):
        return bool(depth) and len(key) <= 20 and all(can_be_typed(part, depth - 1) for part in key)
    return isinstance(key, _TYPED) and not isinstance(key, Enum) and not nanoseconds_of(key)


def meanings_of(text: str) -> list[Any]:
    """Return the keys that a text may mean, the likeliest first: `7` is a number or else a text, and `'7'` a text."""
    return [*islice(_meanings(text, _DEEPEST), _MOST_MEANINGS)]


def _meanings(typed: str, depth: int) -> Iterator[Any]:
    text = typed.strip()
    literals = _tried(_literal, text)
    yield from literals
    if literals and isinstance(literals[0], str | bytes):
        return
    yield from _times(text)
    yield from _tried(UUID, text)
    yield from dict.fromkeys((typed, text))
    if re.fullmatch(r"-?(\d+\.\d+|\d+(\.\d+)?E[-+]\d{1,3})", text):
        yield Decimal(text)
    if text in ("inf", "-inf"):
        yield float(text)
    if text in ("none", "true", "false"):
        yield _literal(text.title())
    if depth and (parts := _parts(text)):
        yield from product(*(islice(_meanings(part.strip(), depth - 1), _MOST_MEANINGS) for part in parts))


def _literal(text: str) -> Any:
    with warnings.catch_warnings(action="ignore"):  # such as of an unknown escape
        value = literal_eval(text)
    hash(value)
    return value


def _times(text: str) -> Iterator[Any]:
    """Yield the dates and times that a text may mean. Without a zone it may be in UTC."""
    if re.match(r"\d{4}-\d\d-\d\d", text):
        yield from _tried(date.fromisoformat, text)
        for moment in _tried(datetime.fromisoformat, text.replace(" UTC", "Z")):
            yield from (moment,) if moment.tzinfo else (moment, moment.replace(tzinfo=UTC))
    elif re.match(r"\d\d:\d\d", text):
        yield from _tried(time.fromisoformat, text)


def _parts(text: str) -> list[str]:
    """Split a typed tuple at its commas. Parentheses are optional. Any other text has no parts."""
    for inner in (text, text[1:-1] if text[:1] + text[-1:] in ("()", "[]") else ""):
        parts, depth = [""], 0
        for piece in _PIECES.findall(inner):
            depth += (piece in "([") - (piece in ")]")
            if piece == "," and not depth:
                parts.append("")
            else:
                parts[-1] += piece
        if 1 < len(parts) <= 21:
            return parts if parts[-1].strip() else parts[:-1]
    return []


def _tried(read: Callable[[str], Any], text: str) -> list[Any]:
    with suppress(ValueError, SyntaxError, TypeError, MemoryError, RecursionError, OverflowError):
        return [read(text)]
    return []
