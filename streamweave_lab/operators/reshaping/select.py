"""Select: keeps some columns of each row, and renames them.

The base class `RowStep` calls `_new_row` for each item, or `_new_columns` for a batch that arrives as whole columns,
which is faster. The node's facts tell the engine which columns a source has to read.
"""

from __future__ import annotations

from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.fields.fields import field_reader
from streamweave_lab.graph.fields.no_values import refuse_aggregate
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.reshaping.base import Row, RowStep


class Select(RowStep):
    """Sends a new dict for every item, with only these columns and in this order.

        sw.Select("brief", "at", "sku", amount="total")  # "total" is called "amount" from here on

    Items may be dicts or objects with fields. Every kind of missing value becomes None. To calculate a column, use
    `Assign`.

    Raises: GraphError without a column, if one is given twice, or for anything but a name.
    """

    def __init__(self, name: str, /, *names: str, **renamed: str) -> None:
        super().__init__(name)
        # These two are only for the display of the node's settings, which leaves out None.
        self._names = names or None
        self._renamed = renamed or None
        self._sources: dict[str, str] = {}
        """For each column that is sent, the field that it comes from."""
        unrenamed = [(self._field(each), each) for each in names]
        for column, field in (*unrenamed, *renamed.items()):
            if column in self._sources:
                raise GraphError(f"{self!r} has the column {show(column, 80)} twice; give each name once")
            self._sources[column] = self._field(field)
        if not self._sources:
            raise GraphError(f'{self!r} needs the columns to keep after its own name: Select("brief", "at", "sku")')
        # Without `settle`, times are passed on as they are, and not adjusted to serve as keys.
        self._readers = [(column, field_reader(field, settle=False)) for column, field in self._sources.items()]
        # `_arguments` holds the positional and keyword arguments of a node, by which an edited graph is recognised.
        # That comparison ignores texts but not expressions, so the field names are stored as expressions.
        self._arguments = (name, *map(col, self._sources.values())), {}

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=(), sends="rows", picks=self._sources, multiplies=False, depends_on_order=False, lineage="item"
        )
        return self._passing_changes(facts)

    def _field(self, value: Any) -> str:
        """Return the field name that a text or a plain `sw.col` gives. Raises: GraphError for anything else."""
        if isinstance(value, str):
            return value
        if (names := names_of(value)) is not None and len(names) == 1:
            return names[0]
        refuse_aggregate(self, value)
        is_list = isinstance(value, list | tuple)
        remedy = "put * before a list of names" if is_list else "to calculate a column, use sw.Assign"
        raise GraphError(f"{self!r} needs names of columns, not {show(value, 80)}; {remedy}")

    def _new_row(self, item: Any) -> Row:
        return {column: read(item) for column, read in self._readers}

    def _new_columns(self, columns: Any) -> Any:
        from streamweave_lab.columns.derived import selected

        return selected(columns, self._sources)
