"""The columns that folders such as `month=9` add to rows, and their types."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import date, datetime
from typing import Any
from urllib.parse import unquote

from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.showing import show

_WHOLE, _DAY = r"(?:0|-?[1-9][0-9]{0,17})", r"[0-9]{4}-[0-9]{2}-[0-9]{2}"


def _float(text: str) -> float:
    if text not in (repr(number := float(text)), f"{number:.0f}"):  # the versions 1.1 and 1.10 must stay apart
        raise ValueError(text)
    return number


_KINDS: dict[str, tuple[str, Callable[[str], Any]]] = {
    "int": (_WHOLE, int),
    "float": (rf"{_WHOLE}|-?(?:0|[1-9][0-9]*)\.[0-9]+", _float),
    "bool": ("(?i)true|false", lambda text: text.lower() == "true"),
    "date": (_DAY, date.fromisoformat),
    "datetime": (_DAY + r"(?:[T ][0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]{1,6}0*)?)?)?", datetime.fromisoformat),
}
"""A column has the first kind that fits all its values, or else is text. Checkpoints have these names."""
_TEXT = "str"


def as_text(name: str) -> str:
    """Escape the bytes of a name that are not UTF-8, because sinks cannot write them."""
    return name.encode(errors="surrogateescape").decode(errors="backslashreplace")


def texts_of_folders(path: str) -> dict[str, str | None]:
    """Return the columns that the folders of a file's path stand for."""
    folders = as_text(path.replace(os.sep, "/")).split("/")[:-1]
    pairs = (folder.split("=", 1) for folder in folders if "=" in folder)
    return {unquote(key): None if text == "__HIVE_DEFAULT_PARTITION__" else unquote(text) for key, text in pairs}


class PartitionTypes:
    """Gives each such column one type for all files, from the files that are there when it is first seen.

    `texts_in_code` has the constants of the graph's functions.
    """

    def __init__(self, known: Mapping[str, str], findings: Findings, texts_in_code: Collection[str]) -> None:
        self.known = dict(known)
        """The kind of each column. It is replaced and never changed, because another thread may save it."""
        self._findings, self._texts_in_code = findings, texts_in_code

    def learn(self, paths: Iterable[str]) -> None:
        """Choose the types of the columns that are new in these paths."""
        found: defaultdict[str, set[str]] = defaultdict(set)
        for path in paths:
            if "=" in path:
                for column, text in texts_of_folders(path).items():
                    if text is not None and column not in self.known:
                        found[column].add(text)
        self.known = self.known | {column: self._kind_of(column, texts) for column, texts in found.items()}

    def has_new_column(self, path: str) -> bool:
        """Return whether `learn` would find something in a path."""
        return any(text is not None and column not in self.known for column, text in texts_of_folders(path).items())

    def values(self, texts: Mapping[str, str | None]) -> dict[str, Any]:
        """Return the values for the texts of one file's folders."""
        return {column: None if text is None else self._value(column, text) for column, text in texts.items()}

    def _kind_of(self, column: str, texts: set[str]) -> str:
        fitting = (kind for kind in _KINDS if all(_parsed(kind, text) is not None for text in texts))
        kind = next(fitting, _TEXT)
        if kind == _TEXT:
            return kind
        # These columns were once always text, and Python finds 9 and "9" unequal without a word.
        if column in self._texts_in_code and (compared := sorted(texts.intersection(self._texts_in_code))):
            said = (
                f"the column {column!r} from the names of folders stays text, because a function of the graph has the "
                f"text {compared[0]!r}; to get the type {kind}, write {_parsed(kind, compared[0])!r} there"
            )
            self._findings.warn("source.partition_type", said)
            return _TEXT
        return kind

    def _value(self, column: str, text: str) -> Any:
        kind = self.known.get(column, _TEXT)
        if kind == _TEXT:
            return text
        if (value := _parsed(kind, text)) is not None:
            return value
        said = (
            f"a new folder gives the column {column!r} the value {show(text, 80)}, which stays text although the "
            f"earlier folders have the type {kind}; rename the folder, or name the column's type with types="
        )
        self._findings.warn("source.partition_type", said, about=column)
        return text


def _parsed(kind: str, text: str) -> Any:
    """Return the value of this kind that a text stands for; None if there is none."""
    pattern, parse = _KINDS[kind]
    try:
        return parse(text) if re.fullmatch(pattern, text) else None
    except ValueError:
        return None
