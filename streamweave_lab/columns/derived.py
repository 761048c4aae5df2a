"""DerivedBlock: the rows of a batch with other columns, as Assign, Select and Lookup make them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, NoReturn

import numpy as np

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import Vector
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.missing import is_missing

NewRow = Callable[[Any], Any]


class DerivedBlock(Block):
    """The rows of `parent` with the fields `names`. A column is made only when somebody asks for it.

    `made` has a function for each column that is not the parent's own. `new_rows(rows, indexes)` turns these rows of
    the parent into rows of this block.
    """

    def __init__(
        self,
        parent: Columns,
        names: Collection[str],
        made: Mapping[str, Callable[[], Vector]],
        new_rows: Callable[[list[Any], Sequence[int]], list[Any]],
    ) -> None:
        super().__init__(len(parent), _no_array, partial(_rows, parent, new_rows), tuple(names))
        self._parent, self._made = parent, made
        self._known: dict[str, Vector] = {}

    def vector(self, name: str) -> Vector:
        """Return a whole column. Raises: NeedsRows."""
        if name not in self._known:
            if name not in (self.names or ()):
                raise NeedsRows(f"the table has no column {name!r}")
            self._known[name] = self._made[name]() if name in self._made else self._parent.vector(name)
        return self._known[name]


def names_in(columns: Columns) -> Collection[str]:
    """Return the names of all fields that the rows have. Raises: NeedsRows."""
    if columns.block.names is None:
        raise NeedsRows("files that overlap in time have different columns")
    return columns.block.names


def assigned(columns: Columns, expressions: Mapping[str, Expression], new_row: NewRow) -> Columns:
    """Return the rows with the values of expressions, each of which sees those before it. Raises: NeedsRows."""
    parent, made = columns, dict[str, Callable[[], Vector]]()
    names, new_rows = dict.fromkeys(names_in(parent)), partial(_each, new_row)
    last = list(expressions)[-1]
    for name, expression in expressions.items():
        made = made | {name: _calculated(expression, columns)}
        names = names | {name: None}
        if expression.symbol == "fill_null" and made[name]().kind == "float":
            new_rows = partial(_with_floats, new_rows, name)
        columns = Columns(DerivedBlock(parent, names, made, new_rows if name == last else _not_yet))
    return columns


def selected(columns: Columns, sources: Mapping[str, str], new_row: NewRow) -> Columns:
    """Return the rows with only these columns, each from a field of the old rows. Raises: NeedsRows."""
    made = {name: _copied(field, columns) for name, field in sources.items()}
    return Columns(DerivedBlock(columns, sources.keys(), made, partial(_each, new_row)))


def all_missing(length: int) -> Vector:
    """Return a column without a value."""
    return Vector("float", np.zeros(length), np.ones(length, bool))


def _calculated(expression: Expression, columns: Columns) -> Callable[[], Vector]:
    if expression.symbol == "field":
        return _copied(expression.operands[0], columns)
    if expression.symbol == "value":
        is_empty = is_missing(expression.operands[0])
        return partial(all_missing, len(columns)) if is_empty else partial(values_of, expression, columns)
    vector = values_of(expression, columns)  # now, because a row for which it fails must leave by this node's `error`
    return lambda: vector


def _copied(field: str, columns: Columns) -> Callable[[], Vector]:
    if field not in names_in(columns):
        raise NeedsRows(f"the table has no column {field!r}")
    return partial(columns.vector, field)


def _rows(parent: Columns, new_rows: Callable[..., list[Any]], indexes: Sequence[int]) -> list[Any]:
    if len(indexes) == len(parent):
        return new_rows(parent.tolist(), indexes)  # another branch may have made them already
    some = parent[indexes.start : indexes.stop] if isinstance(indexes, range) else parent.at(np.asarray(indexes, int))
    return new_rows(some.tolist(), indexes)


def _each(new_row: NewRow, rows: list[Any], _indexes: Sequence[int]) -> list[Any]:
    return list(map(new_row, rows))


def _with_floats(new_rows: Callable[..., list[Any]], name: str, rows: list[Any], indexes: Sequence[int]) -> list[Any]:
    """Give a whole number that fills a gap the type of its column, because sinks take types from the first row."""
    made = new_rows(rows, indexes)
    for row in made:
        if type(row[name]) is int:
            row[name] = float(row[name])
    return made


def _not_yet(_rows: list[Any], _indexes: Sequence[int]) -> NoReturn:
    raise NeedsRows("an expression needs the rows of the columns that are assigned before it")


def _no_array(name: str) -> NoReturn:
    raise NeedsRows(f"{name!r} is needed as an Arrow array after its table has got other columns")
