"""Write keys as people would type them, and find the keys that a typed text may mean.

A user who looks up a key in the console or on the command line can only type text. `meanings_of` turns that text into
candidates, which the caller looks up in the node's state: `7` gives the number 7 and the text "7", and `a, 1` gives
tuples such as `("a", 1)`. `key_text` goes the other way. Keys that no text produces, such as enums and dataclasses, are
found by comparing their `key_text` with what was typed.
"""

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
from streamweave_lab.graph.items.redaction import Remark
from streamweave_lab.helpers.showing import show, show_text

LONGEST_KEY = 2000
"""The most characters that the text of a key may have."""

_TYPABLE = (str, bytes, int, float, type(None), date, time, Decimal, UUID)
_MAX_MEANINGS = 32
_MAX_DEPTH = 4
"""How deeply tuples may be nested in a key."""
_MAX_PARTS = 20
"""How many parts a tuple may have."""
_TOKENS = re.compile(r"""(?<!\w)b?'(?:\\.|[^'\\])*'|(?<!\w)b?"(?:\\.|[^"\\])*"|.""", re.DOTALL)
"""Matches a whole quoted text or bytes literal, or else any single character."""


def key_text(key: Any, limit: int = LONGEST_KEY, depth: int = _MAX_DEPTH) -> str:
    """Return a key as text, each part cut to `limit` characters. `meanings_of` understands it if `can_be_typed`."""
    if isinstance(key, Remark):  # a note in the place of a redacted key
        return str(key)
    if isinstance(key, Enum):
        return f"{type(key).__name__}.{key.name}"
    if isinstance(key, tuple) and depth and len(key) <= _MAX_PARTS:
        parts = [key_text(part, limit, depth - 1) for part in key]
        comma = "," if len(parts) == 1 else ""
        return f"({', '.join(parts)}{comma})"
    if isinstance(key, date | time | Decimal | UUID):
        return show_text(key, limit)
    if isinstance(key, str):
        return show(str.__getitem__(key, slice(limit)), limit)  # a plain `str`, also of a subclass such as NumPy's
    if isinstance(key, Integral | float) and not isinstance(key, bool):
        return show(float(key) if isinstance(key, float) else int(key), limit)
    return show(key, limit)


def can_be_typed(key: Any, depth: int = _MAX_DEPTH) -> bool:
    """Return whether `meanings_of` can produce this key. Other keys must be searched for by their texts."""
    if isinstance(key, tuple):
        if not depth or len(key) > _MAX_PARTS:
            return False
        return all(can_be_typed(part, depth - 1) for part in key)
    # A pandas time may have nanoseconds, which a parsed datetime cannot have.
    return isinstance(key, _TYPABLE) and not isinstance(key, Enum) and not nanoseconds_of(key)


def meanings_of(text: str) -> list[Any]:
    """Return the keys that a text may mean, the likeliest first: `7` is a number or else a text, and `'7'` a text."""
    return [*dict.fromkeys(islice(_meanings(text, _MAX_DEPTH), _MAX_MEANINGS))]  # equal ones count once


def _meanings(typed: str, depth: int) -> Iterator[Any]:
    """Yield every key that a text may mean. `depth` is how many more levels of tuples to consider."""
    text = typed.strip()
    literals = _parsed_or_nothing(_literal, text)
    yield from literals
    if literals and isinstance(literals[0], str | bytes):  # quotes leave no doubt
        return
    yield from _times(text)
    yield from _parsed_or_nothing(UUID, text)
    yield typed  # as a string, with its outer spaces
    if text != typed:
        yield text
    if re.fullmatch(r"-?(\d+\.\d+|\d+(\.\d+)?E[-+]\d{1,3})", text):  # such as 1.50 or 1E+3
        yield Decimal(text)
    if text in ("inf", "-inf"):
        yield float(text)
    if text in ("none", "true", "false"):
        yield _literal(text.title())
    if depth and (parts := _tuple_parts(text)):
        meanings_by_part = [islice(_meanings(part.strip(), depth - 1), _MAX_MEANINGS) for part in parts]
        yield from product(*meanings_by_part)


def _literal(text: str) -> Any:
    """Return the value of a Python literal."""
    with warnings.catch_warnings(action="ignore"):  # such as of an unknown escape
        value = literal_eval(text)
    hash(value)  # raises TypeError for a value that cannot be a key, such as a list
    return value


def _times(text: str) -> Iterator[Any]:
    """Yield the dates and times that a text may mean. Without a zone it may be in UTC."""
    if re.match(r"\d{4}-\d\d-\d\d", text):
        yield from _parsed_or_nothing(date.fromisoformat, text)
        for moment in _parsed_or_nothing(datetime.fromisoformat, text.replace(" UTC", "Z")):
            yield moment
            if not moment.tzinfo:
                yield moment.replace(tzinfo=UTC)
    elif re.match(r"\d\d:\d\d", text):
        yield from _parsed_or_nothing(time.fromisoformat, text)


def _tuple_parts(text: str) -> list[str]:
    """Split a typed tuple at its commas. Parentheses are optional. Any other text has no parts."""
    candidates = [text]  # the whole text first: in "(a), (b)" the outer brackets are no pair
    if text[:1] + text[-1:] in ("()", "[]"):
        candidates.append(text[1:-1])
    for candidate in candidates:
        parts = _split_at_outer_commas(candidate)
        if 1 < len(parts) <= _MAX_PARTS + 1:  # a trailing comma adds an empty part
            return parts if parts[-1].strip() else parts[:-1]
    return []


def _split_at_outer_commas(text: str) -> list[str]:
    """Split a text at the commas that are outside all quotes and brackets."""
    parts = [""]
    depth = 0
    for lexeme in _TOKENS.findall(text):
        if lexeme in ("(", "["):
            depth += 1
        elif lexeme in (")", "]"):
            depth -= 1
        if lexeme == "," and not depth:
            parts.append("")
        else:
            parts[-1] += lexeme
    return parts


def _parsed_or_nothing(parse: Callable[[str], Any], text: str) -> list[Any]:
    """Return `[parse(text)]`, or an empty list if the text cannot be parsed that way."""
    with suppress(ValueError, SyntaxError, TypeError, MemoryError, RecursionError, OverflowError):
        return [parse(text)]
    return []
