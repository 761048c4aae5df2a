"""Find cells of a CSV file that a spreadsheet would run as a formula, and escape them so that they stay text.

The characters that begin a formula are those that OWASP lists for CSV injection.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

_SIGNS = "=+-@\uff1d\uff0b\uff0d\uff20"  # spreadsheets in East Asia also take the full-width forms
_CONTROLS = "\t\r\n\0"
FIRST_CHARACTERS = frozenset(f"{_SIGNS}{_CONTROLS} ")  # a quick test that spares most cells the patterns
_FORMULA = re.compile(f" *[{re.escape(_SIGNS + _CONTROLS)}]")  # some spreadsheets trim spaces first
_NUMBER = re.compile(r" *[+-](?:[0-9.,]+(?:[eE][+-]?[0-9]+)?%?)? *")  # such as "-5", "+1.5e3", "-2%" or "-"


def has_formula(cells: Iterable[Any]) -> bool:
    """Return whether a cell is text that a spreadsheet would run. A number such as "-5", or a lone sign, is not."""
    for cell in cells:  # a generator would cost more than the tests, for every row
        if not (isinstance(cell, str) and cell and cell[0] in FIRST_CHARACTERS):
            continue
        if _FORMULA.match(cell) and not _NUMBER.fullmatch(cell):
            return True
    return False


def escaped(cells: Iterable[Any]) -> list[Any]:
    """Return the cells with an apostrophe before each formula."""
    return ["'" + cell if has_formula((cell,)) else cell for cell in cells]
