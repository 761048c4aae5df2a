"""Regular expressions for the CSV cells that Arrow's reader and our own row parser read alike, and neither refuses.

A block of lines is handed to Arrow, which is much faster, only if all its cells match: "12.5" does, "1,234.5" does not.
The `…_problem` functions say why a whole source or file cannot go that way. A `Column` is the row parser's reader of a
field, with its type in `kind`; an `UndecidedColumn` has no type, because it was empty in the first rows.

A `Dialect` has a file's delimiter and quote. A `Spelling` says how the file writes numbers, dates and missing values.

The patterns are for bytes in UTF-8, and mean the same to Arrow's regex engine RE2 and to `re`. Arrow compiles a pattern
anew for each block, so they are short, and leave it to `has_huge_number` to count digits.
"""

from __future__ import annotations

import re
from datetime import date, datetime
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.formats.cell_values import TRUTH
from streamweave_lab.connectors.formats.columns import bare
from streamweave_lab.connectors.formats.guessing import UndecidedColumn
from streamweave_lab.connectors.formats.record_types import fields_of, keeps_values

if TYPE_CHECKING:
    from streamweave_lab.connectors.formats.columns import Column, Spelling
    from streamweave_lab.connectors.formats.csv.records import Dialect

TRUTHS = {spell(word): truth for word, truth in TRUTH.items() for spell in (str.lower, str.title, str.upper)}
"""The words that Arrow shall read as truth values, such as yes, Yes and YES."""
MOST_DIGITS = 200
"""From so many digits in a row on, a number counts as huge. With an exponent of up to 99, fewer always fit a float."""

_TO_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_PLAIN_TYPES = (str, Any, int, float, bool, date, datetime)
_INTEGER = r"-?(?:0|[1-9]\d*)"
_LEAP_YEAR = r"(?:[1-8]\d(?:0[48]|[2468][048]|[13579][26])|(?:[2468][048]|[1357][26])00)"
_MONTH_AND_DAY = r"(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)"
_DATE = rf"(?:[1-9]\d\d\d-{_MONTH_AND_DAY}|{_LEAP_YEAR}-02-29)"
"""A date in ISO 8601 that exists: 2024-02-29, but not 2023-02-29."""
_HOUR = r"(?:[01]\d|2[0-3])"
_MOMENT = rf"{_DATE}(?:[T ]{_HOUR}:[0-5]\d(?::[0-5]\d(?:\.\d+)?)?(?:Z|[-+]{_HOUR}(?::?[0-5]\d)?)?)?"
_CHARACTER_OF_VALUES = re.compile(r"[\w.+:-]", re.ASCII)


def types_problem(types: Any, spelling: Spelling) -> str | None:
    """Return why Arrow can read no file with these options of a source, as the end of a sentence; else None."""
    if spelling.date_format:
        return "it has date_format="
    if not isinstance(types, type):  # only a class for the items can be an obstacle
        return None
    if not keeps_values(types):
        return f"the class {types.__name__} may check or change its values"
    for field in fields_of(types):
        kind, _, is_constrained = bare(field.kind)
        if is_constrained or kind not in _PLAIN_TYPES:
            return f"the field {field.name!r} of {types.__name__} is not a plain text, number, truth value or time"
    return None


def dialect_problem(dialect: Dialect) -> str | None:
    """Return why the patterns cannot describe a file of this dialect."""
    if dialect.skip_spaces:
        return "the file has spaces after its delimiters"
    if len(dialect.delimiter) > 1:
        return "the file's delimiter has several characters"
    marks = dialect.delimiter + dialect.quote
    if not marks.isascii() or " " in marks or "\0" in marks or _CHARACTER_OF_VALUES.search(marks):
        return "the file's delimiter or quote can be a part of a value"
    return None


def missing_words(column: Column, dialect: Dialect) -> list[str]:
    """Return the texts that are None in a column of numbers, truth values or times, with or without quotes."""
    special = {dialect.delimiter, dialect.quote, "\r", "\n"}
    return sorted(word for word in column.spelling.absent if word == word.strip() and special.isdisjoint(word))


def cell_pattern(column: Column | None, dialect: Dialect, *, has_quotes: bool, is_short: bool) -> str | None:
    """Return the pattern for the cells of a column, or None if there is none. `column` is None if no field reads it.

    `has_quotes` says whether the block has any. A pattern that `is_short` compiles faster: it has no words for missing
    values, and quotes only around texts.
    """
    quote = literal(dialect.quote)
    ends = rf"{literal(dialect.delimiter)}\r\n\x00"  # the characters that an unquoted cell cannot have
    if isinstance(column, UndecidedColumn):  # Arrow never converts it, so it is enough that no cell is refused
        # A word, a number, a time, or nothing.
        plain = rf"[A-Za-z][^{ends}]*|{_value_pattern(column, dialect)}|{_MOMENT}|"
        quoted = rf"{quote}(?:[A-Za-z](?:[^{quote}\r\n\x00]|{quote}{quote})*)?{quote}"
        return f"(?:{quoted}|{plain})" if has_quotes else f"(?:{plain})"
    if column is None or column.kind in (str, Any):
        if column is not None and column.is_optional and any(column.spelling.missing or ()):
            return None  # Arrow would keep the user's words for missing values as texts
        quoted = rf"{quote}(?:[^{quote}\r\n\x00]|{quote}{quote})*{quote}"
        return f"(?:[^{quote}{ends}][^{ends}]*|{quoted}|)" if has_quotes else f"[^{ends}]*"
    value = _value_pattern(column, dialect)
    words = missing_words(column, dialect)
    if column.is_optional:
        value = "|".join([value, *map(literal, [""] if is_short else words)])
    elif any(re.fullmatch(value, word, re.ASCII) for word in words):  # Arrow would accept a missing -999 as a number
        return None
    return f"(?:{value}|{quote}(?:{value}){quote})" if has_quotes and not is_short else f"(?:{value})"


def has_huge_number(data: bytes) -> bool:
    """Return whether there are so many digits in a row that a float might not hold them."""
    return b"0" * MOST_DIGITS in data.translate(_TO_ZEROS)


def literal(text: str) -> str:
    """Return the pattern that matches a text."""
    return "".join(rf"\x{byte:02x}" for byte in text.encode("utf-8", "surrogatepass"))


def _value_pattern(column: Column, dialect: Dialect) -> str:
    """Return the pattern for a truth value, a time or a number, without quotes or missing values."""
    if column.kind is bool:
        return "|".join(TRUTHS)
    if column.kind in (date, datetime):
        return _DATE if column.kind is date else _MOMENT
    decimal = column.spelling.decimal
    if decimal == dialect.delimiter or decimal == dialect.quote or (column.kind is int and not column.is_guessed):
        return _INTEGER
    # Where nothing proves the decimal mark, 1.234 may be 1234. So a fraction of exactly three digits is left out.
    digits = r"\d+" if decimal or column.spelling.prefer_point else r"(?:\d\d?|\d{4,})"
    fraction = literal(decimal or ".") + digits
    if column.kind is int:  # a fraction becomes a float. Arrow refuses it, but only in a column that is needed.
        return f"{_INTEGER}(?:{fraction})?"
    # Left out are 1e5, which may be an identifier, and -0, whose sign Arrow would keep.
    return rf"0|-?[1-9]\d*|{_INTEGER}(?:{fraction}(?:[eE][-+]?\d\d?)?|[eE][-+]\d\d?)|nan|NaN|-?inf"
