"""The methods of `sw.col(…).str` and `.list`, on single values. Their parameters are named as in Polars."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.word_marks import with_marks_as_letters

SPACES = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))
"""Unicode's white space. Python's `strip` would also take four control characters."""
_GROUP = re.compile(r"\$(?:\$|\{(\w+)\}|(\w+))", re.ASCII)
_WHOLE_MATCH = re.compile(r"(?<!\\)((?:\\\\)*)\\0(?!\d)")
"""SQL's way to name the whole match. Python would write a null character."""


def as_text(value: Any) -> str:
    """Return a text as it is. Raises: TypeError for any other value."""
    if isinstance(value, str):
        return value
    convert = '.cast(str) before it, or keep the text of a file with types={"zip": str}'
    remedy = ".list.get(0) for one element" if isinstance(value, list) else convert
    raise TypeError(f".str needs text, not {type(value).__name__}; write {remedy}")


def as_list(value: Any) -> Any:
    """Return a list or a tuple, or the list of an array. Raises: TypeError for any other value."""
    if isinstance(value, list | tuple):
        return value
    if getattr(value, "ndim", 0):
        return value.tolist()
    raise TypeError(f'.list needs a list, not {type(value).__name__}; .str.split(",") makes one of a text')


def strip_chars(text: str, characters: str | None = None) -> str:
    """Remove these characters, or white space, from both ends."""
    return text.strip(SPACES if characters is None else characters)


def strip_chars_start(text: str, characters: str | None = None) -> str:
    """Remove them from the start."""
    return text.lstrip(SPACES if characters is None else characters)


def strip_chars_end(text: str, characters: str | None = None) -> str:
    """Remove them from the end."""
    return text.rstrip(SPACES if characters is None else characters)


def starts_with(text: str, prefix: str) -> bool:
    """Return whether a text begins with another."""
    return text.startswith(prefix)


def ends_with(text: str, suffix: str) -> bool:
    """Return whether a text ends with another."""
    return text.endswith(suffix)


def contains(text: str, pattern: str, literal: bool = False) -> bool:
    """Return whether a pattern matches anywhere."""
    return pattern in text if literal else _compiled_for(text, pattern).search(text) is not None


def sliced(text: str, offset: int, length: int | None = None) -> str:
    """Return `length` characters from `offset` on. Places before the start of the text count too."""
    if length is None:
        return text[offset:]
    if length < 0:
        raise ValueError("length is a number of characters, and cannot be negative")
    return text[offset:] if offset < 0 <= offset + length else text[offset : offset + length]


def replace(text: str, pattern: str, value: str, literal: bool = False, n: int = 1) -> str:
    """Replace the first `n` matches; all if `n` is negative."""
    if literal or not n:
        return text.replace(pattern, value, n)
    return _compiled_for(text, pattern).sub(_template(pattern, value), text, max(n, 0))


def replace_all(text: str, pattern: str, value: str, literal: bool = False) -> str:
    """Replace all matches."""
    return replace(text, pattern, value, literal, -1)


def extract(text: str, pattern: str, group_index: int = 1) -> str | None:
    """Return a group of the first match; None if there is none."""
    compiled = _compiled_for(text, pattern)
    if not 0 <= group_index <= compiled.groups:
        raise ValueError(f"the pattern has no group {group_index}; put the wanted part in (…), or give group_index=0")
    return None if (match := compiled.search(text)) is None else match[group_index]


def split(text: str, by: str) -> list[str]:
    """Return the parts between the separators; the characters if the separator is empty."""
    return text.split(by) if by or not isinstance(by, str) else list(text)


def element(values: Sequence[Any], index: int, null_on_oob: bool = False) -> Any:
    """Return one element of a list. Raises: IndexError."""
    if -len(values) <= index < len(values):
        return None if is_missing(values[index]) else values[index]
    if not null_on_oob:
        raise IndexError(f"a list of {len(values)} has no index {index}; give null_on_oob=True for a missing value")
    return None


def _compiled_for(text: str, pattern: str) -> re.Pattern[str]:
    compiled = _compiled(pattern)
    return compiled if text.isascii() or compiled.flags & re.ASCII else _compiled(with_marks_as_letters(pattern))


@lru_cache(maxsize=1024)
def _compiled(pattern: str) -> re.Pattern[str]:
    if re.search(r"\[:[a-z]+:\].*\]", pattern):  # Python would take it for a set of those letters
        raise ValueError(r"Python's regular expressions have no classes such as [:alpha:]; write [A-Za-z], \d or \s")
    try:
        return re.compile(pattern)
    except re.error as error:
        remedy = "put \\ before a special character, or give literal=True"
        raise ValueError(f"the pattern is no regular expression of Python ({error}); {remedy}") from None


@lru_cache(maxsize=1024)
def _template(pattern: str, value: str) -> str:
    """Translate a replacement with groups such as $1 or ${name} for Python's `re`. Raises: ValueError.

    A backslash is plain text, as in Polars, unless the replacement names its groups only in Python's way.
    """
    compiled = _compiled(pattern)

    def translated(match: re.Match[str]) -> str:
        if (group := match[1] or match[2]) is None:
            return "$"
        if group not in (*compiled.groupindex, *map(str, range(compiled.groups + 1))):
            raise ValueError(f"the pattern has no group {group}; write ${{1}} for a group, and $$ for a dollar sign")
        return rf"\g<{group}>"

    is_pythons = re.search(r"\\(g<\w+>|\d)" if compiled.groups else r"\\(g<0>|0(?!\d))", value)
    if any(match[1] or match[2] for match in _GROUP.finditer(value)):  # it is written for Polars
        is_pythons = None
    escaped = _WHOLE_MATCH.sub(r"\1\\g<0>", value) if is_pythons else value.replace("\\", "\\\\")
    try:
        compiled.sub(template := _GROUP.sub(translated, escaped), "")
    except (re.error, IndexError) as error:
        raise ValueError(f"the replacement is not valid in Python's re ({error}); write \\\\ for a backslash") from None
    return template
