"""LakeFormat: the `RowFormat` of a lake table. It refuses an item at once if the table could not hold it later.

The columns are those of the table, if it exists, and the further ones of `schema=` or of the first item.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, MutableSequence, Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa

from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.files.write.spooled.arrow_format import (
    InexactError,
    ParquetFormat,
    batches_in,
    cast_batch,
    columns_of,
    first_width,
)
from streamweave_lab.connectors.formats.arrow.cells import Convert, record_converter
from streamweave_lab.connectors.formats.arrow.values import fields_in
from streamweave_lab.connectors.formats.arrow.widening import common_type, filled
from streamweave_lab.errors import StateError
from streamweave_lab.graph.fields.fields import no_field_error
from streamweave_lab.graph.on_columns import AllNeedRows

_REMEDY = "convert or round the value, or give a new table another type with schema="


class LakeFormat(ParquetFormat):
    """`given` is the sink's `schema=`. `lacks` says whether tables of this kind lack a type."""

    def __init__(self, given: Any, lacks: Callable[[Any], bool]) -> None:
        self.partition_names: Sequence[str] = ()
        """The columns from which the table's partitions are made."""
        self._lacks = lacks
        self._existing = pa.schema([])
        super().__init__(given, "zstd")

    @property
    def columns(self) -> Any:
        """The columns so far."""
        return self._columns_with({})

    def start_from(self, existing: Any) -> None:
        """Use the columns of the table. Raises: ValueError or TypeError if it has others than the sink can write."""
        record_converter(existing)
        for field in self._given:
            if field.name in existing.names and not _fits(field.type, kind := existing.field(field.name).type):
                raise ValueError(f"its column {field.name!r} is {kind}, but schema= has {field.type}")
        self._existing = existing
        if self._given_text and not self.table.is_resumed:
            self.set_columns(pa.schema([*existing, *(each for each in self._given if each.name not in existing.names)]))

    def set_columns(self, columns: Any) -> None:
        """Continue with these columns, which begin with the present ones."""
        width = first_width(self.schema)
        if self.schema and not width and len(columns) > len(self.columns):
            width = (len(self.columns),)  # the rows that are staged have only so many cells
        self.schema = columns.serialize().to_pybytes(), self._given_text, *width
        self._to_cells = None

    def needed_field(self, item: Any, name: str) -> Any:
        """Return a field of the key or a partition. An item may lack it only if its column is known already."""
        fields = row_fields(item)
        if name not in fields and name not in self.columns.names:
            raise no_field_error(item, name)
        return fields.get(name)

    def rows_of_columns(self, columns: Any) -> MutableSequence[bytes]:
        """Return what `row` would for each row. Raises: NeedsRows."""
        if not set(self.partition_names) <= set(columns.names):
            raise AllNeedRows("it lacks a field of the table's partitions")
        before = self.schema
        rows = super().rows_of_columns(columns)
        if self.schema is before:
            return rows
        learned, self.schema = self.columns, before
        try:
            self.set_columns(self._kept(learned))
        except ValueError as error:
            raise AllNeedRows(str(error)) from None
        return rows if self.columns == learned else super().rows_of_columns(columns)

    def _columns_with(self, shape: Any) -> Any:
        return filled(columns_of(self.schema), shape) if self.schema else self._existing

    def _converter(self, columns: Any) -> Convert:
        return record_converter(columns, remedy=_REMEDY)

    def _kept(self, columns: Any) -> Any:
        """Return columns with the types that a table has for them. Raises: ValueError."""
        if len({name.lower() for name in columns.names}) < len(columns):
            raise ValueError("two fields differ only in case, which a table cannot tell apart; rename one")

        def stored(field: Any) -> Any:
            if self._lacks(field.type):
                raise ValueError(
                    f"the table has no type for {field.type} in {field.name!r}; convert it, as to a number"
                )
            if pa.types.is_timestamp(field.type):
                return pa.timestamp("us", field.type.tz and "UTC")
            return pa.int64() if pa.types.is_unsigned_integer(field.type) else field.type

        return pa.schema([_with_leaves(field, stored) for field in columns], columns.metadata)

    def batches(self, spool: Path, schema: Any, wanted: Any, table: object) -> Iterator[Any]:
        """Yield the rows of a spool with the columns `wanted`. Raises: StateError if that would change a value."""
        own = columns_of(schema)
        odd = [each for each in own if each.name in wanted.names and not _fits(each.type, wanted.field(each.name).type)]
        try:
            with spool.open("rb") as rows:
                for batch in batches_in(rows, own, are_trimmed=bool(first_width(schema))):
                    if odd:
                        raise InexactError
                    yield batch if batch.schema.equals(wanted, check_metadata=True) else cast_batch(wanted, batch)
        except InexactError:
            pairs = [(each, wanted.field(each.name).type) for each in odd or own if each.name in wanted.names]
            field, kind = next(pair for pair in pairs if pair[0].type not in (pair[1], pa.null()))
            raise StateError(
                f"the column {field.name!r} of {table} has got the type {kind}, which cannot hold the {field.type} of "
                f"the staged rows; widen that column and resume, or start anew with its type in schema="
            ) from None

    def write_file(self, batches: Iterator[Any], file: Path, columns: Any) -> None:
        """Write a Parquet file."""
        with file.open("wb") as content:
            self._write_batches(batches, content, columns)


def with_text_for_unknown(columns: Any, needed: Collection[str]) -> Any:
    """Return columns with text for the types that are unknown and cannot be added later.

    Those are the types inside lists and structs, and those of the `needed` columns. A table needs at least one column.
    """
    has_none = all(map(pa.types.is_null, columns.types))

    def known(field: Any) -> Any:
        return pa.string() if pa.types.is_null(field.type) else field.type

    def can_wait(field: Any) -> bool:
        return pa.types.is_null(field.type) and field.name not in needed and not has_none

    return pa.schema([field if can_wait(field) else _with_leaves(field, known) for field in columns], columns.metadata)


def _with_leaves(field: Any, choose: Callable[[Any], Any]) -> Any:
    """Return a field in which each type that is not nested is the one that `choose` returns for its field."""
    kind = field.type
    if pa.types.is_struct(kind):
        return field.with_type(pa.struct([_with_leaves(each, choose) for each in kind]))
    if pa.types.is_map(kind):
        return field.with_type(pa.map_(_with_leaves(kind.key_field, choose), _with_leaves(kind.item_field, choose)))
    if pa.types.is_list(kind) or pa.types.is_large_list(kind):
        return field.with_type(pa.list_(_with_leaves(kind.value_field, choose)))
    return field.with_type(choose(field))


def _fits(own: Any, other: Any) -> bool:
    """Return whether a cast to `other` either keeps a value or fails. It would parse texts, and drop struct fields."""
    own_names, names = (
        {inner.name for each in fields_in(pa.field("", kind)) if pa.types.is_struct(each.type) for inner in each.type}
        for kind in (own, other)
    )
    return common_type([own, other]) is not None and own_names <= names
