"""The sizes of cards and texts. Widths are estimated, so that a graph has the same layout with every font."""

from __future__ import annotations

import re
from math import ceil
from typing import NamedTuple


class Style(NamedTuple):
    """The size of names, the limits of the width of cards, and how many lines a node has below its name."""

    font: int
    narrowest: int
    widest: int
    padding: int
    notes: int


ROOMY = Style(font=13, narrowest=140, widest=176, padding=10, notes=2)
COMPACT = Style(font=12, narrowest=112, widest=124, padding=7, notes=1)
WIDE = COMPACT._replace(widest=168)
SMALL = Style(font=11, narrowest=96, widest=96, padding=6, notes=1)

NOTE_SIZE = 11
"""The size of all other texts, and the least at which a name is shown."""
LINE = 14
TAG_HEIGHT = 17
_MOST_LINES = 3

_LETTERS = {"ijlIJ.,:;|!' /": 36, "frt_-()[]": 48, "csz": 60, "mwMW@%…→": 102, "ABCDGHKNOQRUVX": 80}
"""Of bold letters in DejaVu Sans, the widest of the usual fonts, in hundredths of its size."""
_WIDTHS = {letter: width for letters, width in _LETTERS.items() for letter in letters}


def text_width(text: str, size: int = NOTE_SIZE, bold: bool = False) -> int:
    """Return roughly how many pixels `text` needs. East Asian letters are wide."""
    total = sum(_WIDTHS.get(letter, 112 if letter > "\u2e7f" else 70) for letter in text)
    return ceil(total * size * (10 if bold else 9) / 1000)


def shortened(text: str, longest: int = 24) -> str:
    """Leave out the middle of a long text, because similar names differ at either end."""
    return text if len(text) <= longest else f"{text[: longest // 2]}…{text[1 - longest // 2 :]}"


def words_of(name: str) -> list[str]:
    """Split a name after each separator, and before a capital that begins a word."""
    return re.split(r"(?<=[_\-./ ])|(?<=[a-z])(?=[A-Z])", name)


def lines_of(name: str, font: int, room: int) -> list[str]:
    """Break a name into at most three lines. A longer one loses its middle."""
    lines = [""]
    for word in words_of(name):
        pieces = [word] if text_width(word, font, bold=True) <= room else list(word)
        for piece in pieces:
            if text_width(lines[-1] + piece, font, bold=True) > room:
                lines.append("")
            lines[-1] += piece
    return lines if len(lines) <= _MOST_LINES else [lines[0], f"{lines[1][:-2]}…", lines[-1]]
