"""The output of the nodes Assign, Select and Lookup for a batch that is held as columns.

These nodes add, drop or rename fields. Their output is a `DerivedBlock`, which copies nothing. It refers to the input
batch, and can give its contents in two forms, each made only on demand:

- one column, as a `Vector` (a NumPy array with a mask of missing values), for a later node that works on columns;
- ordinary rows, for any other node. For these it makes the input rows, and applies the node's own function for rows.

`NeedsRows` tells the engine that columns cannot give the exact result, so that it hands the batch over as rows.
"""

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
"""Turns one input row into a new output row."""
ConvertRows = Callable[[list[Any], Sequence[int]], list[Any]]
"""Turns input rows into output rows. It also gets their indexes in the batch, by which Lookup finds their matches."""
ColumnFactory = Callable[[], Vector]


class DerivedBlock(Block):
    """A table with the fields `names`, and one row for each row of the input batch `parent`.

    `column_factories` makes the new columns. Any other column is the parent's. A Block holds the data, and a `Columns`
    is a batch that selects some or all rows of a Block.
    """

    def __init__(
        self,
        parent: Columns,
        names: Collection[str],
        column_factories: Mapping[str, ColumnFactory],
        convert_rows: ConvertRows,
    ) -> None:
        super().__init__(
            length=len(parent),
            column=_refuse_arrow_array,
            rows=partial(_output_rows, parent, convert_rows),
            names=tuple(names),
        )
        self.with_one_zone = parent.block.with_one_zone - column_factories.keys()
        self._parent = parent
        self._column_factories = column_factories

    def _make_vector(self, name: str) -> Vector:
        """Return a whole column. Raises: NeedsRows."""
        if name not in (self.names or ()):  # only other Blocks may have None
            raise NeedsRows(f"the table has no column {name!r}")
        if name in self._column_factories:
            return self._column_factories[name]()
        return self._parent.vector(name)


def names_in(columns: Columns) -> Collection[str]:
    """Return the names of all fields that the rows have. Raises: NeedsRows."""
    if columns.block.names is None:  # the batch was merged from files with different fields
        raise NeedsRows("files that overlap in time have different columns")
    return columns.block.names


def assigned(columns: Columns, expressions: Mapping[str, Expression], new_row: NewRow) -> Columns:
    """Return the output of Assign: the batch with one more field for each expression. Raises: NeedsRows.

    An expression may use the fields assigned before it, as in `{"net": col("gross") / 1.2, "half": col("net") / 2}`.
    So each is calculated on an intermediate batch that has those. `new_row` assigns all fields of a row at once.
    """
    names = dict.fromkeys(names_in(columns))  # an ordered set
    factories: dict[str, ColumnFactory] = {}
    convert_rows: ConvertRows = partial(_convert_each, new_row)
    last_name = list(expressions)[-1]
    batch_so_far = columns
    for name, expression in expressions.items():
        # New dicts, because the intermediate batches must keep the old ones.
        factories = factories | {name: _expression_factory(expression, batch_so_far)}
        names = names | {name: None}
        # `symbol` is the expression's outermost operation. The rows must have floats where the column has them.
        if expression.symbol == "fill_null" and factories[name]().kind == "float":
            convert_rows = partial(_convert_with_float_field, convert_rows, name)
        block = DerivedBlock(columns, names, factories, convert_rows if name == last_name else _refuse_rows)
        batch_so_far = Columns(block)
    return batch_so_far


def selected(columns: Columns, sources: Mapping[str, str], new_row: NewRow) -> Columns:
    """Return the output of Select. `sources` maps each output field to an input field. Raises: NeedsRows."""
    factories = {name: _field_factory(field, columns) for name, field in sources.items()}
    return Columns(DerivedBlock(columns, sources.keys(), factories, partial(_convert_each, new_row)))


def all_missing(length: int) -> Vector:
    """Return a column in which every value is missing."""
    return Vector("float", values=np.zeros(length), missing=np.ones(length, bool))


def _expression_factory(expression: Expression, columns: Columns) -> ColumnFactory:
    """Return the factory of an expression's column. It is lazy only for fields and constants: they cannot fail."""
    if expression.symbol == "field":  # such as col("temp")
        return _field_factory(expression.operands[0], columns)
    if expression.symbol == "value":  # a constant
        if is_missing(expression.operands[0]):
            return partial(all_missing, len(columns))
        return partial(values_of, expression, columns)
    # Calculate now: a row for which it fails must leave by the port `error` of this node, not by that of a later one.
    vector = values_of(expression, columns)
    return lambda: vector


def _field_factory(field: str, columns: Columns) -> ColumnFactory:
    if field not in names_in(columns):
        raise NeedsRows(f"the table has no column {field!r}")
    return partial(columns.vector, field)


def _output_rows(parent: Columns, convert_rows: ConvertRows, indexes: Sequence[int]) -> list[Any]:
    """Return the rows of a DerivedBlock at these indexes, which are ascending and have no repeats."""
    if len(indexes) == len(parent):
        inputs = parent  # it caches its rows, which another branch of the graph may have made already
    elif isinstance(indexes, range):
        inputs = parent[indexes.start : indexes.stop]
    else:
        inputs = parent.at(np.asarray(indexes, int))
    return convert_rows(inputs.tolist(), indexes)


def _convert_each(new_row: NewRow, rows: list[Any], _indexes: Sequence[int]) -> list[Any]:
    return list(map(new_row, rows))


def _convert_with_float_field(convert: ConvertRows, name: str, rows: list[Any], indexes: Sequence[int]) -> list[Any]:
    """Convert rows, and turn an int in the field `name` into a float.

    `fill_null(0)` puts an int into a column of floats, and a sink would take the column's type from such a first row.
    """
    output_rows = convert(rows, indexes)
    for row in output_rows:
        if type(row[name]) is int:
            row[name] = float(row[name])
    return output_rows


def _refuse_rows(_rows: list[Any], _indexes: Sequence[int]) -> NoReturn:
    """Stand in for the rows of an intermediate batch of Assign: there is no function that assigns only some fields."""
    raise NeedsRows("an expression needs the rows of the columns that are assigned before it")


def _refuse_arrow_array(name: str) -> NoReturn:
    """Stand in for the function that gives a Block's raw Arrow arrays. A DerivedBlock has only Vectors."""
    raise NeedsRows(f"{name!r} is needed as an Arrow array after its table has got other columns")
