"""What `types="guess"` makes of a column, and of the cells of a column that is empty at first."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from functools import partial
from typing import Any

from streamweave_lab.connectors.formats import cell_values as values
from streamweave_lab.connectors.formats.columns import Column, Spelling, bare
from streamweave_lab.connectors.formats.record_types import Field

KINDS: dict[str, Any] = {kind.__name__: kind for kind in (str, int, float, bool, date, datetime)}
BY_CELL = "by cell"
"""Stands for the kind of a column that has no value in the first rows."""


def guess_kind(texts: set[str], spelling: Spelling) -> str:
    """Return the name of the kind that all texts of a column have; "" if it has none."""
    if not texts:
        return ""
    if spelling.date_format:
        with suppress(ValueError):
            for text in texts:
                datetime.strptime(text, spelling.date_format)
            return "datetime" if any(code in spelling.date_format for code in ("%H", "%I", "%X", "%c")) else "date"
    shapes = values.number_shapes(texts)
    if all(map(values.is_number, shapes)) and not any(map(values.is_code, shapes)):
        return "int" if all(text.lstrip("+-−").isdecimal() for text in shapes) else "float"
    if all(map(values.is_date, texts)):
        return "datetime" if any(":" in text for text in texts) else "date"
    return "bool" if all(text.lower() in ("true", "false") for text in texts) else "str"


def given_types_problem(given: Mapping[Any, Any]) -> str | None:
    """Return what is wrong with a mapping of column names to types."""
    for name, kind in given.items():
        if not isinstance(name, str):
            return f"the keys of types= must be the names of columns, not {name!r}"
        plain, _, is_annotated = bare(kind)
        if is_annotated or plain not in KINDS.values():
            return f"types= has {kind!r} for {name!r}; give one of the types {', '.join(KINDS)}, or a class as types="
    return None


class UndecidedColumn(Column):
    """Guesses each cell by itself. So a value depends neither on the rows before it, nor on blocks or a resume."""

    def __init__(self, index: int, field: Field, spelling: Spelling, types: Any, on_comma: Callable[[], Any]) -> None:
        super().__init__(index, field._replace(kind=Any), spelling, types, on_comma)
        self._as_kind = partial(Column, index, spelling=spelling, types=types, on_comma=on_comma)
        self._readers: dict[str, Column] = {}
        self._absent = spelling.absent
        self._remember()

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the value of each cell."""
        return list(map(self.read, cells))

    def _read(self, cell: str) -> Any:
        if (text := cell.strip()) in self._absent:
            return None
        if (kind := guess_kind({text}, self.spelling)) == "str":
            return str(cell)
        if kind not in self._readers:
            self._readers[kind] = self._as_kind(self.field._replace(kind=KINDS[kind]))
        try:
            return self._readers[kind].read(cell)
        except values.AmbiguousError:
            raise
        except ValueError:  # such as a note that begins with a date
            return str(cell)
