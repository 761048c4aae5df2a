"""Apply the charset that a web server declares for a text file, or warn that the text contradicts it.

The readers of text files guess the encoding by themselves, but only among UTF-8, UTF-16, UTF-32 and cp1252. So a
download in any other declared charset, such as Shift JIS, is converted to UTF-8 here before they see it. Many servers
declare one charset for all their files, so bytes that are recognisably Unicode win over the declaration.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable, Iterator
from itertools import chain

from streamweave_lab.connectors.formats.encodings import detect_encoding

_SAMPLE_BYTES = 16 * 1024
_WIDE_CODECS = ("utf-16", "utf-32")
_WESTERN_CODECS = ("iso8859-1", "cp1252")
"""Browsers read both as cp1252, which the readers find by themselves."""


def apply_declared_charset(
    blocks: Iterator[bytes], content_type: str, name: str, warn: Callable[[str], None]
) -> Iterator[bytes]:
    """Yield the bytes of the file `name`, converted to UTF-8 if `content_type` has a charset that is never guessed.

    Raises: ValueError if the text does not fit such a charset.
    """
    match = re.search(r"""charset\s*=\s*["']?([\w.:-]+)""", content_type, re.I)
    if match is None:
        yield from blocks
        return
    charset = match[1]
    declared = _python_codec(charset)

    # Leading ASCII tells nothing and needs no conversion. But in UTF-16 and UTF-32 (the wide encodings) and in
    # ISO 2022, such bytes may mean other characters.
    sample = next(blocks, b"")
    is_wide = detect_encoding(sample).startswith(_WIDE_CODECS)
    if not is_wide and not declared.startswith((*_WIDE_CODECS, "iso2022")):
        while sample and sample.isascii():
            yield sample
            sample = next(blocks, b"")
    if not sample:
        return
    sample = _extend_sample(sample, blocks)
    remaining = chain([sample], blocks)

    detected = detect_encoding(sample) if is_wide else _detect_utf8(sample)  # "" unless it is Unicode
    needs_conversion = declared not in ("", "ascii", "utf-8", *_WESTERN_CODECS)
    if needs_conversion and not detected:
        yield from _as_utf8(remaining, declared, f"{name} is not {charset}, as its server says; give encoding=")
        return
    if not _agree(declared, detected):
        if detected:
            outcome = f"it is read as {detected}, which its bytes are"
        else:
            outcome = "its encoding is guessed, as that does not fit"
        warn(f"the server says that {name} is {charset}, but {outcome}; to choose, give encoding=")
    yield from remaining


def _extend_sample(sample: bytes, blocks: Iterator[bytes]) -> bytes:
    """Add further blocks until the sample is large enough to judge, or ends with a line, or the file ends."""
    while len(sample) < _SAMPLE_BYTES and not sample.endswith(b"\n"):
        block = next(blocks, b"")
        if not block:
            break
        sample += block
    return sample


def _agree(declared: str, detected: str) -> bool:
    """Return whether the readers will use the declared codec. `detected` is "" if the bytes are not Unicode."""
    if not detected:
        return declared in _WESTERN_CODECS
    return declared != "" and detected.startswith(declared)


def _python_codec(charset: str) -> str:
    """Return Python's name for a charset; "" if it has none."""
    try:
        "a".encode(charset)  # unlike `lookup`, this refuses codecs that are not for text, such as base64
    except (LookupError, UnicodeError):
        return ""
    return codecs.lookup(charset).name.removesuffix("-sig")


def _detect_utf8(sample: bytes) -> str:
    """Return "utf-8" if the sample is valid UTF-8 with characters beyond ASCII; otherwise ""."""
    try:
        text = codecs.getincrementaldecoder("utf-8")().decode(sample)
    except UnicodeError:
        return ""
    return "" if text.isascii() else "utf-8"


def _as_utf8(blocks: Iterator[bytes], charset: str, error_message: str) -> Iterator[bytes]:
    try:
        for text in codecs.iterdecode(blocks, charset):
            yield text.encode()
    except UnicodeError:
        raise ValueError(error_message) from None
