"""Obey the charset that a web server declares for a text, or say that the text contradicts it."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable, Iterator
from itertools import chain

from streamweave_lab.connectors.formats.encodings import detect_encoding

_SAMPLE = 16 * 1024
_WESTERN = ("iso8859-1", "cp1252")
"""Browsers read both as cp1252, which the readers find by themselves."""


def in_charset(pieces: Iterator[bytes], content_type: str, name: str, warn: Callable[[str], None]) -> Iterator[bytes]:
    """Yield a text for a reader that guesses its encoding: as UTF-8, if it has a charset that is never guessed.

    Many servers declare one charset for all their files. So a byte order mark and valid UTF-8 win, with a warning.

    Raises: ValueError if the text does not fit such a charset.
    """
    named = re.search(r"""charset\s*=\s*["']?([\w.:-]+)""", content_type, re.I)
    if named is None:
        yield from pieces
        return
    declared, sample = _codec(named[1]), next(pieces, b"")
    is_wide = detect_encoding(sample).startswith(("utf-16", "utf-32"))
    if not is_wide and not declared.startswith(("utf-16", "utf-32", "iso2022")):
        while sample and sample.isascii():
            yield sample
            sample = next(pieces, b"")
    while sample and len(sample) < _SAMPLE and not sample.endswith(b"\n") and (more := next(pieces, b"")):
        sample += more
    if not sample:
        return
    found, pieces = detect_encoding(sample) if is_wide else _utf8_or_not(sample), chain([sample], pieces)
    if not found and declared not in ("", "ascii", "utf-8", *_WESTERN):
        yield from _as_utf8(pieces, declared, f"{name} is not {named[1]}, as its server says; give encoding=")
        return
    if not (found.startswith(declared or "?") or (not found and declared in _WESTERN)):
        what = f"is read as {found}, which its bytes are" if found else "its encoding is guessed, as that does not fit"
        warn(
            f"the server says that {name} is {named[1]}, but {'it ' if found else ''}{what}; to choose, give encoding="
        )
    yield from pieces


def _codec(charset: str) -> str:
    """Return Python's name for a charset; "" if it has none."""
    try:
        "a".encode(charset)
    except (LookupError, UnicodeError):
        return ""
    return codecs.lookup(charset).name.removesuffix("-sig")


def _utf8_or_not(sample: bytes) -> str:
    try:
        text = codecs.getincrementaldecoder("utf-8")().decode(sample)
    except UnicodeError:
        return ""
    return "" if text.isascii() else "utf-8"


def _as_utf8(pieces: Iterator[bytes], charset: str, otherwise: str) -> Iterator[bytes]:
    try:
        for text in codecs.iterdecode(pieces, charset):
            yield text.encode()
    except UnicodeError:
        raise ValueError(otherwise) from None


__all__ = ["in_charset"]
