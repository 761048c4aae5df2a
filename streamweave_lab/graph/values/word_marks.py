r"""Marks are parts of words for `\w`, `\W`, `\b` and `\B`, as Unicode and Polars have it.

In Python's `re` they are not. There, `\w+` ends at the first vowel sign in Hindi, or at the dots of a decomposed ü.
"""

from __future__ import annotations

import re
from functools import cache, lru_cache
from itertools import chain, groupby
from unicodedata import category

_PIECE = r"(?s)\\.|\[\^?\]?(?:\\.|[^]\\])*\]"
"""An escape, or a set in brackets."""
_CODES = range(0x300, 0x20000), range(0xE0100, 0xE01F0)
"""Unicode has no marks elsewhere."""


@lru_cache(maxsize=1024)
def with_marks_as_letters(pattern: str) -> str:
    """Return a valid pattern in a form that takes marks for letters. It has the same groups."""
    return re.sub(_PIECE, lambda match: _widened(match[0]), pattern)


def _widened(piece: str) -> str:
    escapes = set(re.findall(r"(?s)\\(.)", piece))
    if piece in (r"\b", r"\B"):
        word = _widened(r"\w")
        boundary = f"(?<={word})(?!{word})|(?<!{word})(?={word})"
        return f"(?:{boundary})" if piece == r"\b" else f"(?!{boundary})"
    if len(escapes & {"w", "W"}) != 1:
        return piece
    has_words = ("w" in escapes) != piece.startswith("[^")
    return f"(?>{piece}|{_marks()})" if has_words else f"(?:(?!{_marks()}){piece})"


@cache
def _marks() -> str:
    """Return the set of all marks, and of the two joiners that Persian and Indic words have."""
    codes = sorted([0x200C, 0x200D, *(code for code in chain(*_CODES) if category(chr(code))[0] == "M")])
    runs = ([code for _, code in run] for _, run in groupby(enumerate(codes), lambda each: each[1] - each[0]))
    return f"[{''.join(f'{chr(run[0])}-{chr(run[-1])}' for run in runs)}]"
