"""Select: keeps some columns of each row, and renames them."""

from __future__ import annotations

from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.fields.fields import field_reader
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.operators.reshaping.base import Row, RowStep
from streamweave_lab.showing import show


class Select(RowStep):
    """Sends a new dict for every item, with only these columns and in this order.

        sw.Select("brief", "at", "sku", amount="total")  # "total" is called "amount" from here on

    Items may be dicts or objects with fields. Every kind of missing value becomes None. To calculate a column, use
    `Assign`.

    Raises: GraphError without a column, if one is given twice, or for anything but a name.
    """

    def __init__(self, name: str, /, *names: str, **renamed: str) -> None:
        super().__init__(name)
        self._names, self._renamed = names or None, renamed or None
        self._sources: dict[str, str] = {}
        """For each column that is sent, the field that it comes from."""
        pairs = [(self._field(each), each) for each in names]
        for column, field in (*pairs, *renamed.items()):
            if column in self._sources:
                raise GraphError(f"{self!r} has the column {show(column, 80)} twice; give each name once")
            self._sources[column] = self._field(field)
        if not self._sources:
            raise GraphError(f'{self!r} needs the columns to keep after its own name: Select("brief", "at", "sku")')
        self._readers = [(column, field_reader(field, settle=False)) for column, field in self._sources.items()]
        self._arguments = (name, *map(col, self._sources.values())), {}  # an edit is seen in expressions, not in texts

    def _field(self, given: Any) -> str:
        if isinstance(given, str):
            return given
        if (names := names_of(given)) is not None and len(names) == 1:
            return names[0]
        is_list = isinstance(given, list | tuple)
        remedy = "put * before a list of names" if is_list else "to calculate a column, use sw.Assign"
        raise GraphError(f"{self!r} needs names of columns, not {show(given, 80)}; {remedy}")

    def _new_row(self, item: Any) -> Row:
        return {column: read(item) for column, read in self._readers}

    def _fields_needed(self) -> frozenset[str] | str:
        return frozenset()

    def _fields_before(self, later: frozenset[str]) -> frozenset[str]:
        return frozenset(field for column, field in self._sources.items() if column in later)

    def _new_columns(self, columns: Any) -> Any:
        from streamweave_lab.columns.derived import selected

        return selected(columns, self._sources, self._new_row)
