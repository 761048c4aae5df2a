"""Finds the encoding of a text file: UTF-8, UTF-16, UTF-32 or cp1252.

Other encodings are not guessed. Statistical detectors take a table with a few Western names for cp1250 or cp775, and
a wrong guess changes letters without an error.
"""

from __future__ import annotations

import codecs
import re
from typing import Any, TypeVar

from streamweave_lab.connectors.formats.text_parser import BadText, TextParser

T = TypeVar("T")

_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),  # before UTF-16, whose mark it begins with
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
    (codecs.BOM_UTF8, "utf-8"),
)
_ZEROS = {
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


def detect_encoding(sample: bytes) -> str:
    """Return the encoding of a file that begins with `sample`, which may end inside a character.

    The result is "utf-8", "cp1252", "utf-16-le", "utf-16-be", "utf-32-le" or "utf-32-be"; the caller removes a byte
    order mark. It is "utf-8" if none fits, so that the lines that cannot be decoded are refused.
    """
    for mark, encoding in _MARKS:
        if sample.startswith(mark):
            return encoding
    head = sample[:4096]
    zeros = tuple(head[start::4].count(0) * 8 > len(head) for start in range(4))
    for pattern, encoding in _ZEROS.items():
        if zeros == pattern and "\n" in sample.decode(encoding, "replace"):
            return encoding
    if sample.isascii():
        return "utf-8"
    lines = [line for line in sample.splitlines(keepends=True) if not line.isascii()]
    others = [line for line in lines if not _begins_utf8(line)]
    if 2 * len(others) > len(lines) and sum(map(_is_western, others)) >= 0.9 * len(others):
        return "cp1252"
    return "utf-8"


def _begins_utf8(data: bytes) -> bool:
    try:
        codecs.getincrementaldecoder("utf-8")().decode(data)
    except UnicodeError:
        return False
    return True


def _is_western(line: bytes) -> bool:
    return not _NOT_WESTERN.search(line.decode("cp1252", "replace"))


class GuessingParser(TextParser[T]):
    """A parser for files that may be cp1252 although their beginning is ASCII.

    With `guess`, the first line that is not ASCII decides. Lines that are valid UTF-8 are always read as that, so one
    damaged line cannot spoil the rest of a file.
    """

    sample_size = 16 * 1024

    def __init__(self, *, guess: bool) -> None:
        self._guess = self._undecided = guess

    def begin(self, sample: str, *, complete: bool) -> None:
        """Keep the encoding that the source found, unless the sample is ASCII."""
        self._undecided = self._guess and sample.isascii()

    def parse_bytes(self, data: bytes, line: int) -> list[T | BadText]:
        """Decode a block and parse it."""
        return self._parse_mixed(data, line) if self._may_be_mixed(data) else super().parse_bytes(data, line)

    def _may_be_mixed(self, data: bytes) -> bool:
        """Decide the encoding if that is still open. Return whether some lines may be UTF-8 although it is cp1252."""
        if not self._guess or data.isascii():
            return False
        if self._undecided:
            self._undecided = False
            first = next(raw for raw in data.splitlines(keepends=True) if not raw.isascii())
            if not _begins_utf8(first) and _is_western(first):
                self.encoding = "cp1252"
        return self.encoding == "cp1252" and not data.decode("utf-8", "ignore").isascii()

    def _in_utf8(self, data: bytes) -> bytes | None:
        """Return a block in UTF-8; None unless all its lines are in the file's encoding."""
        if self.encoding == "utf-8" and data.isascii():
            return data
        try:
            return None if self._may_be_mixed(data) else data.decode(self.encoding).encode()
        except UnicodeError:
            return None

    def _parse_mixed(self, data: bytes, line: int) -> list[T | BadText]:
        items: list[T | BadText] = []
        for number, raw in enumerate(data.split(b"\n")[:-1], line):
            whole = raw + b"\n"
            items += self.parse(whole.decode(), number) if _begins_utf8(whole) else super().parse_bytes(whole, number)
        return items

    def undecodable(self, raw: bytes, line: int) -> list[T | BadText]:
        """Refuse a line that cannot be decoded."""
        return [self.refuse(raw, line, self._not_decoded)]

    @property
    def _not_decoded(self) -> str:
        return f"this is not {self.encoding}; if the file has another encoding, give encoding="

    def snapshot(self) -> dict[str, Any]:
        """Return whether all lines so far were ASCII."""
        return {"ascii": self._undecided}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot."""
        self._undecided = self._guess and state.get("ascii", False)
