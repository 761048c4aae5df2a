"""What the text of a CSV cell stands for in plain Python, and what the warnings about its type name."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import date, datetime
from typing import Any, NamedTuple

OF_TYPES = ("data.types_shared", "data.texts_merged", "data.numbers_as_text")
"""The warnings that a CSV column has a type on which earlier programs rely."""

_WORDS = {"": None, "na": None, "nan": None, "null": None, "true": True, "false": False}
_READERS = (
    lambda text: _WORDS[text.lower()],
    int,
    float,
    lambda text: float(text.replace(".", "").replace(",", ".")),
    date.fromisoformat,
    datetime.fromisoformat,
    lambda text: datetime.strptime(text, "%d.%m.%Y").date(),
    lambda text: datetime.strptime(text, "%d.%m.%Y %H:%M:%S"),
)


def values_of(text: str) -> list[Any]:
    """Return all that a cell may mean in the files that the judge writes. The last is the text itself."""
    values = []
    for read in _READERS:
        with suppress(KeyError, ValueError):
            values.append(read(text))
    return [*values, text]


def spells(text: Any, value: Any) -> bool:
    """Return whether the one is a text, and the other the number, time, truth value or None that it stands for."""
    return isinstance(text, str) and not isinstance(value, str) and value in values_of(text)


class TypeWarning(NamedTuple):
    node: str | None
    """The node that gets the cells, or else the one that warns."""
    columns: set[str]
    is_of_labels: bool
    """Whether it says that the file has both 1.1 and 1.10, which it does only if some node looks at the column."""


def type_warnings(node: str | None, sentences: str) -> list[TypeWarning]:
    """Return what each warning of a node names. One without a remedy names nothing."""
    found = []
    for sentence in sentences.splitlines():
        receiver = re.search(r"the node (\w+) gets", sentence)
        columns = re.findall(r"'(\w+)'", sentence) if re.search(r"types=|\.cast\(", sentence) else ()
        found.append(TypeWarning(receiver[1] if receiver else node, set(columns), "1.10" in sentence))
    return found
