"""Read text files, secrets and variables as editors, shells and containers write them.

Editors on Windows begin a file with a byte-order mark, PowerShell writes UTF-16, and `echo` ends a secret with a line
end that does not belong to it. Configuration files, secrets and the token of the HTTP server are read through these
functions, so that such files work. No error quotes the content of a file, which may be a secret.
"""

from __future__ import annotations

import codecs
import os
from collections.abc import Mapping
from pathlib import Path

LARGEST = 1 << 20
"""The most characters that are read from a file, so that a path such as /dev/zero does not fill the memory."""
_MAX_BYTES = 4 * LARGEST
"""No encoding needs more than four bytes for a character."""

_BOM_ENCODINGS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),  # before UTF-16, because it begins with the same bytes
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
"""Each byte-order mark (BOM), with the encoding that it stands for."""
_BOM = "\ufeff"
"""The byte-order mark as a character of decoded text."""


class UnreadableFileError(ValueError):
    """A file cannot be read. `str()` of the error is the reason, such as "No such file or directory"."""


def read_text(path: str | os.PathLike[str]) -> str:
    r"""Return the text of a file without its byte-order mark, with "\n" at the end of each line.

    Raises: OSError; UnreadableError for a file that is not text, or has more than `LARGEST` characters.
    """
    with Path(path).open("rb") as file:
        content = file.read(_MAX_BYTES + 1)
    text = decode_text(content) if len(content) <= _MAX_BYTES else None
    if text is None or len(text) > LARGEST:
        raise UnreadableFileError(f"it has more than {LARGEST} characters")
    return text


def read_secret(path: str | os.PathLike[str]) -> str:
    """Return the secret in a file, without a byte-order mark and line ends around it; "" for an empty file.

    Raises: UnreadableFileError with the reason, which never quotes the secret.
    """
    try:
        return strip_secret(read_text(path))
    except OSError as error:
        raise UnreadableFileError(reason_of(error)) from None


def strip_secret(secret: str) -> str:
    """Return `secret` without the byte-order mark and line ends that programs have added. Spaces belong to it."""
    return secret.strip(f"{_BOM}\r\n")


def decode_text(content: bytes) -> str:
    r"""Return `content` as text without its byte-order mark, with "\n" at the end of each line.

    Raises: UnreadableFileError if it is not Unicode text.
    """
    encoding, start = _detect_encoding(content)
    try:
        text = content[start:].decode(encoding)
    except UnicodeDecodeError as error:  # not chained, because it quotes the content, which may be a secret
        line = content.count(b"\n", 0, start + error.start) + 1
        where = f" in line {line}" if encoding == "utf-8" else ""  # elsewhere, that byte need not end a line
        family = encoding.removesuffix("-le").removesuffix("-be").upper()
        raise UnreadableFileError(f"it is not {family} text{where}; save it as UTF-8") from None
    return text.lstrip(_BOM).replace("\r\n", "\n").replace("\r", "\n")


def clean_environ(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without the byte-order mark and carriage returns of a file of variables.

    `docker run --env-file` and others read the mark as part of the first name, and a CR as part of a value.
    """
    clean = {name.lstrip(_BOM): value for name, value in environ.items() if name.startswith(_BOM)}
    # A name without the mark wins over the same name with it.
    clean |= {name: value for name, value in environ.items() if not name.startswith(_BOM)}
    # A value that is only a CR keeps it, instead of becoming empty.
    return {name: value.removesuffix("\r") or value for name, value in clean.items()}


def reason_of(error: OSError) -> str:
    """Return the reason of an error of the system in words, because some have no `strerror`."""
    return error.strerror or str(error) or type(error).__name__


def _detect_encoding(content: bytes) -> tuple[str, int]:
    """Return the encoding of `content`, and the length of its byte-order mark, which is 0 if it has none."""
    for mark, encoding in _BOM_ENCODINGS:
        if content.startswith(mark):
            return encoding, len(mark)
    return _encoding_without_mark(content), 0


def _encoding_without_mark(content: bytes) -> str:
    """Return UTF-16 if every second byte is zero and no other is, as in Western text; otherwise UTF-8."""
    if len(content) >= 2 and len(content) % 2 == 0:
        even, odd = content[::2], content[1::2]
        if not odd.strip(b"\0") and b"\0" not in even:
            return "utf-16-le"
        if not even.strip(b"\0") and b"\0" not in odd:
            return "utf-16-be"
    return "utf-8"
