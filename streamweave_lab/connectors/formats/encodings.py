"""Find the encoding of a text file: UTF-8, UTF-16, UTF-32 or cp1252, which is that of Windows in Western Europe.

`detect_encoding` judges the first bytes. If these are all ASCII, `GuessingParser` decides later in the file.

Other encodings are not guessed. Statistical detectors take a table with a few Western names for cp1250 or cp775, and
a wrong guess changes letters without an error.
"""

from __future__ import annotations

import codecs
import re
from typing import Any, TypeVar

from streamweave_lab.connectors.formats.text_parser import BadText, TextParser

T = TypeVar("T")

_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),  # before UTF-16, whose mark it begins with
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
    (codecs.BOM_UTF8, "utf-8"),
)
_ENCODING_BY_ZEROS = {
    (False, True, False, True): "utf-16-le",
    (True, False, True, False): "utf-16-be",
    (False, True, True, True): "utf-32-le",
    (True, True, True, False): "utf-32-be",
}
"""Which of every four bytes are mostly zero in a file without a byte order mark."""
_NOT_WESTERN = re.compile(
    r"[\x00\ufffd]"
    r"|[À-ÿ]{4}|(?<![A-Za-zÀ-ÿ])[À-ÿ]{2,}(?![A-Za-zÀ-ÿ])|[^\x00-\x7f]{6}"  # words of another script
    r"|[A-Za-z][‚ƒ„†‡ˆ‰‹˜›¡¢£¤¥¦¨¬¯±³¶¸¹¼¾¿][a-z]|[a-z][ŠŒŽŸ]|Ÿ[a-z]"  # letters of DOS, Mac OS and Central Europe
    r"|(?<![A-Za-z])ÿ|Ã[\xa0-¿]"  # binary data, and damaged UTF-8
)
"""Signs that a text which was decoded as cp1252 has another encoding."""


def detect_encoding(sample: bytes) -> str:
    """Return the encoding of a file that begins with `sample`, which may end inside a character.

    The result is "utf-8", "cp1252", "utf-16-le", "utf-16-be", "utf-32-le" or "utf-32-be"; the caller removes a byte
    order mark. It is "utf-8" if none fits, so that the lines that cannot be decoded are refused.
    """
    for mark, encoding in _BYTE_ORDER_MARKS:
        if sample.startswith(mark):
            return encoding
    head = sample[:4096]
    # For each of the four places in a group of four bytes: whether more than half of the bytes there are zero.
    zeros = tuple(head[start::4].count(0) * 8 > len(head) for start in range(4))
    for pattern, encoding in _ENCODING_BY_ZEROS.items():
        if zeros == pattern and "\n" in sample.decode(encoding, "replace"):
            return encoding
    if sample.isascii():
        return "utf-8"
    not_ascii = [line for line in sample.splitlines(keepends=True) if not line.isascii()]
    not_utf8 = [line for line in not_ascii if not _is_utf8_prefix(line)]
    # It is cp1252 if most of these lines are not UTF-8, and nine in ten of those look like a Western language.
    if 2 * len(not_utf8) > len(not_ascii) and sum(map(_is_western, not_utf8)) >= 0.9 * len(not_utf8):
        return "cp1252"
    return "utf-8"


def _is_utf8_prefix(data: bytes) -> bool:
    """Return whether the bytes are valid UTF-8, except that they may end inside a character."""
    try:
        codecs.getincrementaldecoder("utf-8")().decode(data)
    except UnicodeError:
        return False
    return True


def _is_western(line: bytes) -> bool:
    return not _NOT_WESTERN.search(line.decode("cp1252", "replace"))


class GuessingParser(TextParser[T]):
    """The base of parsers for files that may be cp1252 although their beginning is ASCII.

    The source calls `begin` with a sample and `parse_bytes` with each block of whole lines; a subclass defines `parse`
    for the decoded text. With `guess` (the user gave no encoding), the first line that is not ASCII decides. Lines that
    are valid UTF-8 are always read as that, so one damaged line cannot spoil the rest of a file.

    `encoding` is inherited, and is first set by the source. `line` is always the number of the first line given.
    """

    sample_size = 16 * 1024

    def __init__(self, *, guess: bool) -> None:
        self._may_guess = guess
        self._only_ascii_so_far = guess
        """Whether the encoding is still to be decided."""

    def begin(self, sample: str, *, complete: bool) -> None:
        """Leave the encoding open if the sample is ASCII. Otherwise the one that the source has detected stays."""
        self._only_ascii_so_far = self._may_guess and sample.isascii()

    def parse_bytes(self, data: bytes, line: int) -> list[T | BadText]:
        """Decode a block and parse it."""
        return self._parse_mixed(data, line) if self._may_be_mixed(data) else super().parse_bytes(data, line)

    def _may_be_mixed(self, data: bytes) -> bool:
        """Decide the encoding if that is still open. Return whether some lines may be UTF-8 although it is cp1252."""
        if not self._may_guess or data.isascii():
            return False
        if self._only_ascii_so_far:
            self._only_ascii_so_far = False
            first = next(raw for raw in data.splitlines(keepends=True) if not raw.isascii())
            if not _is_utf8_prefix(first) and _is_western(first):
                self.encoding = "cp1252"
        # Once invalid bytes are dropped, only valid UTF-8 characters can make the text more than ASCII.
        return self.encoding == "cp1252" and not data.decode("utf-8", "ignore").isascii()

    def _in_utf8(self, data: bytes) -> bytes | None:
        """Recode a block to UTF-8, for subclasses that parse bytes; None unless all lines have the file's encoding."""
        if self.encoding == "utf-8" and data.isascii():
            return data
        try:
            return None if self._may_be_mixed(data) else data.decode(self.encoding).encode()
        except UnicodeError:
            return None

    def _parse_mixed(self, data: bytes, line: int) -> list[T | BadText]:
        """Parse a block line by line: as UTF-8 where that is valid, and else in the file's encoding."""
        items: list[T | BadText] = []
        for number, raw in enumerate(data.split(b"\n")[:-1], line):
            whole = raw + b"\n"
            items += (
                self.parse(whole.decode(), number) if _is_utf8_prefix(whole) else super().parse_bytes(whole, number)
            )
        return items

    def undecodable(self, raw: bytes, line: int) -> list[T | BadText]:
        """Refuse a line that cannot be decoded."""
        return [self.refuse(raw, line, self._not_decoded)]

    @property
    def _not_decoded(self) -> str:
        """The reason for refusing a line that cannot be decoded."""
        return f"this is not {self.encoding}; if the file has another encoding, give encoding="

    def snapshot(self) -> dict[str, Any]:
        """Return whether all lines so far were ASCII."""
        return {"ascii": self._only_ascii_so_far}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot."""
        self._only_ascii_so_far = self._may_guess and state.get("ascii", False)
