"""Find a secret in a text, in all the ways in which programs write it: quoted, escaped, percent-encoded or base64.

Errors of libraries and servers may quote a password inside a URL, an SQL statement or an HTTP header. Before a run
shows such a text, `Secrets.hide` passes it through one `Spellings` for each secret. Quoted and base64 forms are few, so
they are computed in advance. Escapes of URLs and HTML can differ for each character, so a regular expression finds
those.
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress

_ENTITIES = {"&": "amp", "<": "lt", ">": "gt", '"': "quot", "'": "apos"}
_URL_SAFE = str.maketrans("+/", "-_")
_TELLING = 6
"""So many characters of a secret show that it begins here."""


class Spellings:
    """Finds one secret in texts, in a time that is proportional to their length."""

    def __init__(self, secret: str | bytes) -> None:
        text = secret if isinstance(secret, str) else secret.decode("utf-8", "surrogateescape")
        self._text = text
        forms = set(_quoted_forms(text))
        for data in _encodings(text):
            forms.update(_byte_forms(data))
        forms.discard(text)  # `replace` masks the plain text last
        self._forms = sorted(forms, key=lambda form: (-len(form), form))
        """The spellings to search for literally. The longest comes first, because one may be part of another."""
        self._escaped_pattern = re.compile("".join(map(_escape_pattern, text)))
        self._cut_pattern = re.compile("".join(map(_escape_pattern, text[:_TELLING])) + r"""[^\s"'&…]*+(…?)""")

    def replace(self, text: str, mask: str) -> str:
        """Return `text` with `mask` instead of each spelling, and of the secret's beginning where "…" cuts it off."""
        if "…" in text and len(self._text) > _TELLING:
            text = self._cut_pattern.sub(lambda match: f"{mask}…" if match[1] else match[0], text)
        if len(text) < len(self._text):  # no spelling is shorter, and most cells of a table are
            return text
        for form in self._forms:
            text = text.replace(form, mask)
        if "%" in text or "+" in text or "&" in text:  # every escape has one of these
            text = self._escaped_pattern.sub(mask, text)
        return text.replace(self._text, mask)


def _encodings(text: str) -> set[bytes]:
    """Return a text as UTF-8, and as Latin-1, which HTTP headers use."""
    encoded = set()
    for encoding in ("utf-8", "latin-1"):
        with suppress(UnicodeEncodeError):
            encoded.add(text.encode(encoding, "surrogateescape"))
    return encoded


def _quoted_forms(text: str) -> Iterator[str]:
    """Yield a text as Python, JSON, SQL and shells write it between quotes."""
    yield repr(text)[1:-1]  # the slices here cut off the quotes
    yield repr(text + '"')[1:-2]  # as inside a longer text with both kinds of quotes, where ' is escaped
    for written in (json.dumps(text)[1:-1], json.dumps(text, ensure_ascii=False)[1:-1]):
        yield written
        yield written.replace("/", "\\/")  # some JSON writers escape slashes
    # SQL: a standard string, a string in which backslashes escape, and a quoted name
    yield text.replace("'", "''")
    yield text.replace("'", "''").replace("\\", "\\\\")
    yield text.replace('"', '""')
    # Shells: two ways to write it in single quotes, then in double quotes, then without quotes
    yield text.replace("'", "'\"'\"'")
    yield text.replace("'", "'\\''")
    yield re.sub(r'([\\"$`])', r"\\\1", text)
    yield re.sub(r"([^\w@%+=:,./-])", r"\\\1", text)


def _byte_forms(data: bytes) -> Iterator[str]:
    """Yield bytes as Python writes them, and as they appear in base64, also as a part of longer data."""
    yield data.decode("utf-8", "backslashreplace")
    yield repr(data)[2:-1]  # without b' and '
    yield repr(data + b'"')[2:-2]  # with ' escaped, as in `_quoted_forms`
    # Base64 encodes groups of three bytes, so the result depends on whether 0, 1 or 2 bytes of a group come first.
    for offset in range(3):
        encoded = b64encode(bytes(offset) + data).decode()
        # A character has six bits, so those at the edges also depend on the unknown bytes next to the secret.
        first = (8 * offset + 5) // 6  # the first character without bits of earlier bytes: rounded up
        end = 8 * (offset + len(data)) // 6  # after the last one without bits of later bytes: rounded down
        # Three forms: the secret ends the data, with or without padding; or more follows, which is unknown after `end`.
        for form in (encoded[first:], encoded[first:].rstrip("="), encoded[first:end]):
            yield form
            yield form.translate(_URL_SAFE)
            yield form.replace("+", "%2B").replace("/", "%2F").replace("=", "%3D")


def _escape_pattern(character: str) -> str:
    """Return a pattern for a character in a URL or in HTML. Programs differ in which characters they escape."""
    if character.isascii() and character.isalnum():
        return character
    # Percent-encoding; "%25" is the percent sign of a text that was encoded twice.
    escapes = ["".join(f"%(?:25)?{byte:02x}" for byte in data) for data in sorted(_encodings(character))]
    escapes += [f"&#0*{ord(character)};", f"&#x0*{ord(character):x};"]  # HTML, decimal and hexadecimal
    if character in _ENTITIES:
        escapes.append(f"&{_ENTITIES[character]};")
    if character == " ":
        escapes.append(r"\+")
    return f"(?:(?i:{'|'.join(escapes)})|{re.escape(character)})"
