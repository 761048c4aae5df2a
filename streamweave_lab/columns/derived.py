"""The output of nodes that add, drop or rename the fields of a batch that is held as columns.

That output is a `DerivedBlock`, which copies nothing. For each field it knows the batch that has its values: that of
the source, or a `VectorBlock` that a node has calculated. It never refers to another DerivedBlock, so a long chain of
nodes needs no deep calls, and rows are made of only the fields that are left.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import date
from functools import partial
from types import NoneType
from typing import Any, NamedTuple

from streamweave_lab.columns.arrays import array_of, without_nan
from streamweave_lab.columns.batch import Block, Cells, Columns, places_of
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import Array, Vector, all_missing
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.missing import is_missing

_DEEPEST = 30
"""Python's times are calculated from those of the step before. A longer chain of such steps needs rows."""


class NewColumn(NamedTuple):
    """A column that a node adds. Both forms are made on demand."""

    vector: Callable[[], Vector]
    cells: Callable[[Sequence[int]], list[Any]]
    """Returns the Python values of the rows with these indexes."""

    @classmethod
    def of(cls, vector: Vector) -> NewColumn:
        """Return the column for a Vector of numbers or labels."""
        return cls(lambda: vector, lambda indexes: vector.at(places_of(indexes)).tolist())


class VectorBlock(Block):
    """A table of new columns."""

    def __init__(self, length: int, columns: Mapping[str, NewColumn]) -> None:
        super().__init__(length, lambda _: None, names=tuple(columns), cells=partial(_new_cells, columns))
        self._columns = columns

    def _make_vector(self, name: str) -> Vector:
        return self._columns[name].vector() if name in self._columns else super()._make_vector(name)

    def array(self, name: str, places: slice | Array) -> Any:
        """Return some rows of a column as an Arrow array. Raises: NeedsRows."""
        return array_of(name, self.vector(name).at(places))


class Field(NamedTuple):
    """Where the values of a field are."""

    columns: Columns
    name: str
    is_read: bool = False
    """Whether a node has read it by name, which turns every kind of missing value into None."""
    is_settled: bool = False
    """Whether an expression has given its times a fixed offset in the hour that the clocks repeat."""


class DerivedBlock(Block):
    """A table of these fields, in this order. All their batches have `length` rows."""

    def __init__(self, length: int, fields: Mapping[str, Field]) -> None:
        super().__init__(length, lambda _: None, names=tuple(fields), cells=partial(_cells, fields))
        self.fields = fields
        self.settled = [name for name, field in fields.items() if field.is_settled]

    def has_texts(self, name: str) -> bool:
        """Return whether a column is held as Arrow's texts, whose Vector may be slow to make. Raises: NeedsRows."""
        field = _field(self.fields, name)
        return field.columns.block.has_texts(field.name)

    def has_more_texts(self, name: str, than: int) -> bool:
        """Return whether the dictionary or the first rows of a column have more different texts. Raises: NeedsRows."""
        field = _field(self.fields, name)
        return field.columns.block.has_more_texts(field.name, than)

    def coded_texts(self, name: str, places: slice | Array) -> tuple[Any, Any | None]:
        """Return some rows of a column that `has_texts`, without decoding a dictionary. Raises: NeedsRows."""
        field = _field(self.fields, name)
        rows = field.columns.at(places)
        return rows.block.coded_texts(field.name, rows.places)

    def _make_vector(self, name: str) -> Vector:
        field = _field(self.fields, name)
        return field.columns.vector(field.name)

    def array(self, name: str, places: slice | Array) -> Any:
        """Return some rows of a column as an Arrow array. Raises: NeedsRows."""
        field = _field(self.fields, name)
        array = field.columns.at(places).array(field.name)
        return without_nan(array) if field.is_read else array


def fields_of(columns: Columns) -> dict[str, Field]:
    """Return all fields of a batch. Raises: NeedsRows."""
    block = columns.block
    if not isinstance(block, DerivedBlock):
        names = columns.names if block.has_dicts else fields_or_none(columns[0]) or ()
        return {name: Field(columns, name, is_settled=name in block.settled) for name in names}
    if isinstance(places := columns.places, slice) and len(columns) == block.length:
        return dict(block.fields)
    narrowed = {each: each.at(places) for each in {field.columns for field in block.fields.values()}}
    return {name: Field(narrowed[field.columns], *field[1:]) for name, field in block.fields.items()}


def with_columns(columns: Columns, new: Mapping[str, NewColumn]) -> Columns:
    """Return a batch with further columns. One that it has already is replaced in its place. Raises: NeedsRows."""
    added = Columns(VectorBlock(len(columns), new))
    return Columns(DerivedBlock(len(columns), fields_of(columns) | fields_of(added)))


def assigned(columns: Columns, expressions: Mapping[str, Expression]) -> Columns:
    """Return the output of Assign. An expression may use the fields that are assigned before it. Raises: NeedsRows."""
    fields = fields_of(columns)
    for name, expression in expressions.items():
        fields[name] = _calculated(name, expression, fields, len(columns))
    return Columns(DerivedBlock(len(columns), fields))


def selected(columns: Columns, sources: Mapping[str, str]) -> Columns:
    """Return the output of Select. `sources` maps each output field to an input field. Raises: NeedsRows."""
    fields = fields_of(columns)
    chosen = {name: _field(fields, source)._replace(is_read=True) for name, source in sources.items()}
    return Columns(DerivedBlock(len(columns), chosen))


def _field(fields: Mapping[str, Field], name: str) -> Field:
    if name not in fields:
        raise NeedsRows(f"the table has no column {name!r}")
    return fields[name]


def _calculated(name: str, expression: Expression, fields: Mapping[str, Field], length: int) -> Field:
    if expression._is_field:
        return _field(fields, expression.operands[0])._replace(is_read=True, is_settled=True)
    read = {each: _field(fields, each) for each in expression.fields}
    operands = Columns(DerivedBlock(length, read))
    by_rows = partial(_by_rows, expression, operands)
    depth = 0
    if expression._is_constant:  # it cannot fail, so it can wait
        constant = expression.operands[0]
        make = partial(all_missing, length) if is_missing(constant) else partial(values_of, expression, operands)
        column = NewColumn(make, by_rows)
    else:  # a row for which it fails must leave by the port `error` of this node, not by that of a later one
        vector = values_of(expression, operands)
        column = NewColumn.of(vector)
        if vector.kind in ("instant", "local time"):  # a Vector lacks their class
            column = column._replace(cells=by_rows)
            depth = 1 + max((each.columns.block.depth for each in read.values()), default=0)
    if depth > _DEEPEST:
        raise AllNeedRows(f"more than {_DEEPEST} steps in a row calculate the times in {name!r}")
    block = VectorBlock(length, {name: column})
    block.depth = depth
    return Field(Columns(block), name, is_settled=depth > 0)


def _by_rows(expression: Expression, operands: Columns, indexes: Sequence[int]) -> list[Any]:
    return list(map(expression.function, as_dicts(operands.block.cells(operands.names, indexes), len(indexes))))


def _new_cells(columns: Mapping[str, NewColumn], names: Collection[str], indexes: Sequence[int]) -> Cells:
    return {name: columns[name].cells(indexes) for name in names}


def _cells(fields: Mapping[str, Field], names: Collection[str], indexes: Sequence[int]) -> Cells:
    wanted = {name: fields[name] for name in names}
    names_by_batch: dict[Columns, set[str]] = {}
    for field in wanted.values():
        names_by_batch.setdefault(field.columns, set()).add(field.name)
    places = places_of(indexes)
    found = {columns: columns.at(places).cells(its_names) for columns, its_names in names_by_batch.items()}
    return {name: _as_read(field, found[field.columns][field.name]) for name, field in wanted.items()}


def _as_read(field: Field, values: list[Any]) -> list[Any]:
    """Return values as `field_reader` gives them, if a node has read their field."""
    if not field.is_read:
        return values
    kinds = set(map(type, values)) - {NoneType, bool, int, str, date}
    if kinds == {float}:
        return [each if each == each else None for each in values]
    if not kinds:
        return values
    values = [None if is_missing(each) else each for each in values]
    return list(map(disambiguate_time, values)) if field.is_settled else values
