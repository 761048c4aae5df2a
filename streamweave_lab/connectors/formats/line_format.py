"""LineFormat: where the lines of a file end, and how they become the blocks that a parser takes."""

from __future__ import annotations

import codecs

from streamweave_lab.connectors.formats.encodings import detect_encoding

# The mark of UTF-32 LE begins with that of UTF-16 LE, so it comes first.
_WIDE = ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")

# A lone surrogate is not valid in UTF-8 either, so the parser refuses the line that has it.
_KEEP_INVALID = "streamweave_lab.keep_invalid"
codecs.register_error(_KEEP_INVALID, lambda error: ("\udcff", getattr(error, "end", 0)))


def is_supported(encoding: str) -> bool:
    """Return whether lines can be found in this encoding. Raises: LookupError if it is unknown."""
    return "a\na".encode(encoding)[-2:] == b"\na" or codecs.lookup(encoding).name.startswith(("utf-16", "utf-32"))


class LineFormat:
    r"""The encoding of a file, and whether "\r" alone ends its lines."""

    def __init__(self, encoding: str, cr: bool = False) -> None:
        self.encoding, self.cr = encoding, cr
        self.is_wide = encoding in _WIDE
        self.block_encoding = "utf-8" if self.is_wide else encoding
        self._ends = [end.encode(encoding if self.is_wide else "ascii") for end in ("\n\r" if cr else "\n")]

    @classmethod
    def detect(cls, sample: bytes, encoding: str | None, *, complete: bool) -> LineFormat:
        """Return the format of a file that begins with `sample`. `encoding` is the user's choice, if any."""
        encoding = _exact_encoding(sample, encoding)
        text = cls(encoding)._narrow(sample)
        if b"\r" not in text:
            return cls(encoding)
        outside_quotes = b"".join(text.split(b'"')[::2])
        if not complete:  # its "\n" may be still to come
            outside_quotes = outside_quotes.removesuffix("\udcff".encode(errors="surrogatepass")).removesuffix(b"\r")
        return cls(encoding, b"\r" in outside_quotes and b"\n" not in outside_quotes)

    def whole_lines(self, data: bytes | bytearray, start: int = 0) -> int:
        """Return how many bytes of `data` are whole lines, or 0 if no line ends after `start`."""
        length = 0
        for end in self._ends:
            at = data.rfind(end, start)
            while at > 0 and at % len(end):  # parts of two other characters
                at = data.rfind(end, start, at + len(end) - 1)
            if at >= 0:
                length = max(length, at + len(end))
        return length

    def ends_in_cr(self, data: bytes) -> bool:
        r"""Return whether a "\n" after `data` would belong to its last line end."""
        return self.cr and data.endswith(self._ends[1])

    def block(self, data: bytes, *, is_first: bool) -> bytes:
        r"""Return lines of the file in `block_encoding`, each with "\n" at its end."""
        data = self._narrow(data)
        if is_first:
            data = data.removeprefix(codecs.BOM_UTF8)
        if self.cr:
            data = data.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        return data if not data or data.endswith(b"\n") else data + b"\n"

    def _narrow(self, data: bytes) -> bytes:
        return data.decode(self.encoding, _KEEP_INVALID).encode("utf-8", "surrogatepass") if self.is_wide else data


def _exact_encoding(sample: bytes, given: str | None) -> str:
    """Return an encoding that can begin at any line: it has a byte order, and does not look for a mark."""
    marked = [name for name in _WIDE if sample.startswith("\ufeff".encode(name))]
    encoding = given or (marked[0] if marked else detect_encoding(sample))
    name = codecs.lookup(encoding).name
    if name in ("utf-16", "utf-32"):
        return f"{name}-be" if f"{name}-be" in marked or sample.startswith(b"\0") else f"{name}-le"
    if name in ("utf-8", "utf-8-sig"):
        return "utf-8"
    return name if name in _WIDE else encoding
