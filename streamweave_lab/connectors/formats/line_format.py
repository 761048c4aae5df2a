"""Find the line ends in the raw bytes of a text file, and normalise its lines for a parser.

A file's reader calls `LineFormat.detect` on the first bytes. For each chunk it then asks `whole_lines` where to cut,
and `block` for the bytes to parse. The "wide" encodings, UTF-16 and UTF-32, are converted to UTF-8 on the way, so that
a parser can split any block at the newline byte.
"""

from __future__ import annotations

import codecs

from streamweave_lab.connectors.formats.encodings import detect_encoding

_WIDE = ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")

# An error handler that decodes invalid bytes to a lone surrogate. That is not valid in UTF-8 either, so the line stays
# invalid after its conversion, and the parser refuses it.
_KEEP_INVALID = "streamweave_lab.keep_invalid"
codecs.register_error(_KEEP_INVALID, lambda error: ("\udcff", getattr(error, "end", 0)))


def is_supported(encoding: str) -> bool:
    """Return whether lines can be found in this encoding. Raises: LookupError if it is unknown."""
    # Either it encodes a newline and a letter as ASCII does, or it is wide.
    return "a\na".encode(encoding)[-2:] == b"\na" or codecs.lookup(encoding).name.startswith(("utf-16", "utf-32"))


class LineFormat:
    r"""The encoding of a file, and whether "\r" alone ends its lines."""

    def __init__(self, encoding: str, cr: bool = False) -> None:
        self.encoding = encoding
        self.cr = cr
        """Whether a carriage return alone ends a line, as on the old Mac OS."""
        self.is_wide = encoding in _WIDE
        self.block_encoding = "utf-8" if self.is_wide else encoding
        ends = ["\n", "\r"] if cr else ["\n"]
        self._line_ends = [end.encode(encoding if self.is_wide else "ascii") for end in ends]

    @classmethod
    def detect(cls, sample: bytes, encoding: str | None, *, complete: bool) -> LineFormat:
        """Return the format of a file that begins with `sample`, or is all of it if `complete`.

        `encoding` is the user's choice, if any.
        """
        encoding = _exact_encoding(sample, encoding)
        text = cls(encoding)._wide_to_utf8(sample)
        if b"\r" not in text:
            return cls(encoding)
        outside_quotes = b"".join(text.split(b'"')[::2])  # a line break in a quoted cell says nothing about line ends
        if not complete:
            # The sample may end inside a character, or between the two characters of "\r\n".
            cut_character = "\udcff".encode(errors="surrogatepass")
            outside_quotes = outside_quotes.removesuffix(cut_character).removesuffix(b"\r")
        return cls(encoding, cr=b"\r" in outside_quotes and b"\n" not in outside_quotes)

    def whole_lines(self, data: bytes | bytearray, start: int = 0) -> int:
        """Return how many bytes of `data` are whole lines, or 0 if no line ends after `start`."""
        length = 0
        for end in self._line_ends:
            position = data.rfind(end, start)
            # In a wide encoding, a match that is not aligned consists of parts of two other characters.
            while position > 0 and position % len(end):
                position = data.rfind(end, start, position + len(end) - 1)
            if position >= 0:
                length = max(length, position + len(end))
        return length

    def ends_in_cr(self, data: bytes) -> bool:
        r"""Return whether a "\n" after `data` would belong to its last line end."""
        return self.cr and data.endswith(self._line_ends[1])  # the encoded "\r"

    def block(self, data: bytes, *, is_first: bool) -> bytes:
        r"""Return lines of the file in `block_encoding`, each with "\n" at its end."""
        data = self._wide_to_utf8(data)
        if is_first:
            data = data.removeprefix(codecs.BOM_UTF8)
        if self.cr:
            data = data.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        return data if not data or data.endswith(b"\n") else data + b"\n"

    def _wide_to_utf8(self, data: bytes) -> bytes:
        return data.decode(self.encoding, _KEEP_INVALID).encode("utf-8", "surrogatepass") if self.is_wide else data


def _exact_encoding(sample: bytes, given: str | None) -> str:
    """Return an encoding in which decoding can begin at any line: "utf-16-le" for "utf-16", "utf-8" for "utf-8-sig"."""
    encoding = given or detect_encoding(sample)
    name = codecs.lookup(encoding).name
    if name in ("utf-16", "utf-32"):
        # A big-endian text begins with its byte order mark, or with the zero byte of an ASCII character.
        is_big_endian = sample.startswith(("\ufeff".encode(f"{name}-be"), b"\0"))
        return f"{name}-be" if is_big_endian else f"{name}-le"
    if name in ("utf-8", "utf-8-sig"):
        return "utf-8"
    return name if name in _WIDE else encoding
