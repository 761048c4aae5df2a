"""The `RowFormat`s of ArrowFile and ParquetFile: turn items into staged rows, and staged rows into a finished file.

Rows first wait in a *spool*, a hidden staging file that can be truncated after a crash. There each row is four bytes of
length, followed by the list of its cells in MessagePack. `write` makes an Arrow or Parquet file of a spool. `read_back`
does the reverse, for a resumed run that must continue a file which was finished after its checkpoint.

Checkpoints save the `schema`, which is a pair: the serialised Arrow schema, and the text of the one that the user gave
("" if none). They differ because types that were not given are learned from the items; until then they are `null`.
If a resume has added columns, a third entry says with how many the run began.

A file may have further columns, another order and wider types than its spool, so that it fits the sink's `Table`.
"""

from __future__ import annotations

import os
import re
from array import array
from collections.abc import Collection, Iterator, MutableSequence
from contextlib import suppress
from functools import cached_property, partial
from io import BytesIO
from itertools import chain, islice, pairwise, zip_longest
from struct import Struct
from typing import IO, TYPE_CHECKING, Any

import pyarrow as pa
import pyarrow.parquet as pq
from msgspec import msgpack

from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK
from streamweave_lab.connectors.files.write.table import Shape, Table
from streamweave_lab.connectors.formats.arrow.cells import Convert, UnknownTypeError, from_extension, record_converter
from streamweave_lab.connectors.formats.arrow.types import completed, given_schema
from streamweave_lab.connectors.formats.arrow.values import fields_in
from streamweave_lab.connectors.formats.arrow.widening import common_shape, common_type, filled, fitted
from streamweave_lab.graph.on_columns import AllNeedRows

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.file_sink import FileSink

_BATCH_ROWS = 2_000
"""How many rows are Python objects at a time."""
_GROUP_BYTES = 16 * BLOCK
"""The size in memory at which rows are written together, as one row group. `BLOCK` is 1 MiB."""
_LENGTH_BYTES = 4
"""How many bytes before a row give its length."""
_length_at = Struct(">I").unpack_from
_PROBES = 200
"""How many values of a column are looked for again, which is quicker than counting all distinct ones."""
_FEWEST_IN_COLUMNS = 400
"""Fewer rows are decoded more quickly one by one."""


class ArrowFormat:
    """Writes Arrow IPC files. `given` is the sink's `schema=`, or None. The fields `left_out` get no column."""

    advice = (
        "Declare all columns with schema= to prevent this. To read these files in Polars, use "
        'pl.concat([pl.scan_ipc(f, hive_partitioning=True) for f in files], how="diagonal_relaxed"); '
        "in pandas, pd.concat(pd.read_feather(f) for f in files)"
    )

    def __init__(
        self, given: Any, compression: str | None, left_out: Collection[str] = (), sink: FileSink | None = None
    ) -> None:
        self.table = Table(sink, self)
        self._left_out = left_out
        self._given = pa.schema([])
        self._compression = compression
        self._given_text = ""
        self._last_fitted: tuple[Any, ...] = ()
        self._to_cells: Convert | None = None
        """Turns an item into its list of cells; made when it is first needed."""
        self.schema: Any = None
        """The pair (serialised Arrow schema, text of the given one); None until the columns are known."""
        if given is not None:
            self._given = columns = self._kept(given_schema(given))
            record_converter(columns)  # refuses types that cannot be written
            self._given_text = str(pa.struct(columns))
            self.schema = columns.serialize().to_pybytes(), self._given_text

    def row(self, item: Any) -> bytes:
        """Return an item as a spool keeps it, and learn types from it. Raises an exception if it does not fit."""
        fields = item
        if self._left_out:
            fields = {name: value for name, value in row_fields(item).items() if name not in self._left_out}
        if self.schema:
            self._to_cells = self._to_cells or self._converter(columns_of(self.schema))
            try:
                return _packed(self._to_cells(fields), self.schema)
            except UnknownTypeError:  # the item has the first value for a type that is still `null`
                pass
        # Some types are still unknown, so learn them from this item.
        row_fields(item)  # refuses an item without fields
        known = self._columns_with(self._old_types)
        kind = completed(pa.struct(known) if known else pa.null(), item, grows=bool(known) and not self.schema)
        columns = self._kept(pa.schema(list(kind), known.metadata))
        to_cells = self._converter(columns)
        row = _packed(to_cells(fields), self.schema)  # first, so that a refused item does not change the schema
        self._to_cells = to_cells
        self.schema = columns.serialize().to_pybytes(), self._given_text, *first_width(self.schema)
        return row

    def rows_of_columns(self, columns: Any) -> MutableSequence[bytes]:
        """Return what `row` would for each row, and learn the same types. Raises: NeedsRows."""
        from streamweave_lab.connectors.files.write.on_columns.packed import learned, packed_rows

        if first_width(self.schema):
            raise AllNeedRows("a resume has added columns to its schema")
        names = [name for name in columns.names if name not in self._left_out]
        arrays = dict(zip(names, columns.table(names).columns, strict=True))
        known = self._columns_with(self._old_types)
        if not self.schema:
            known = pa.schema([*known, *((name, pa.null()) for name in names if name not in known.names)])
        if not set(known.names).issuperset(names):
            raise AllNeedRows("the file has no column for one of its fields")
        schema = pa.schema([learned(field, arrays.get(field.name)) for field in known], known.metadata)
        rows = packed_rows(arrays, schema, len(columns))
        if not self.schema or schema != columns_of(self.schema):
            self._to_cells = None
            self.schema = schema.serialize().to_pybytes(), self._given_text
        return rows

    def continued(self, schema: Any) -> Any | None:
        """Return the `schema` of a checkpoint with any further columns; None if the given one differs otherwise."""
        self.table.is_resumed = True
        if self._agrees_with(schema):
            return schema
        saved = columns_of(schema)
        added = {field.name: field for field in self._given}
        fields = [_common_field(field, added.pop(field.name, None)) for field in saved]
        if not added or any(field is None for field in fields) or not all(each.nullable for each in added.values()):
            return None
        columns = pa.schema([*fields, *added.values()], self._given.metadata)
        return columns.serialize().to_pybytes(), self._given_text, *(first_width(schema) or [len(saved)])

    def conflict(self) -> tuple[str, Any] | None:
        """Return a column whose given type has nothing in common with its types in old files, and one of those."""
        for field in self._given:
            kinds = [shape[field.name] for shape in self.table.old if self.is_known(shape.get(field.name))]
            if kinds and all(common_type([kind, field.type]) is None for kind in kinds):
                return field.name, kinds[-1]
        return None

    def schema_with(self, shape: Shape) -> Any:
        """Return the `schema`, with the types that it lacks taken from a shape."""
        return self._columns_with(shape).serialize().to_pybytes(), self._given_text, *first_width(self.schema)

    def shape_in(self, file: IO[bytes]) -> Shape:
        """Return the types of a file's columns; none if the file is not of this format."""
        with suppress(pa.ArrowException):
            return {field.name: field.type for field in self._columns_in(file) if field.name not in self._left_out}
        return {}

    def shape_of(self, schema: Any) -> Shape:
        """Return the types of the columns in a saved schema."""
        return {field.name: field.type for field in columns_of(schema)}

    def stored_shape(self, columns: Any) -> Shape:
        """Return the types that a reader finds for these columns. Parquet stores some as others."""
        self._write_batches(iter(()), file := BytesIO(), columns)
        return self.shape_in(file)

    def is_known(self, kind: Any) -> bool:
        """Return whether a type has no null type in it."""
        return kind is not None and not any(pa.types.is_null(each.type) for each in fields_in(pa.field("", kind)))

    def _columns_with(self, shape: Shape) -> Any:
        """Return the columns so far. `shape` tells what the run has not learned yet."""
        return filled(columns_of(self.schema), shape) if self.schema else pa.schema(shape)

    @cached_property
    def _old_types(self) -> Shape:
        return common_shape(self.table.old)

    def _converter(self, columns: Any) -> Convert:
        if self._given_text or not self._old_types:
            return record_converter(columns)
        remedy = (
            f"the files {self.table.place} keep their types, so convert the value, or name all columns in schema= and "
            f"give this one a wider type"
        )
        return record_converter(columns, remedy=remedy)

    def _kept(self, columns: Any) -> Any:
        fields = [field for field in columns if field.name not in self._left_out]
        if not fields:
            raise ValueError("all fields are in partition_by=, so the files would have no column; add another field")
        return pa.schema(fields, columns.metadata)

    def _agrees_with(self, schema: Any) -> bool:
        """Return whether the user gave no schema, or the one of a checkpoint."""
        given_then = schema[1]
        if self._given_text in ("", str(pa.struct(columns_of(schema)))):  # none is given, or just the saved columns
            return True
        # Otherwise it must be what the user gave then. Earlier releases saved `null` for some columns that are maps.
        pattern = re.escape(given_then).replace("null", "(?:null|map<.+>)")
        return bool(re.fullmatch(pattern, self._given_text))

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file, with columns that fit the table's other files as far as possible."""
        own = columns = columns_of(schema)
        read = partial(batches_in, spool, own, are_trimmed=bool(first_width(schema)))
        if others := self.table.others(schema) if schema else self.table.shapes_of_files():
            columns = self._fitted(own, others)
        try:
            self._write_batches(read() if columns == own else map(partial(cast_batch, columns), read()), file, columns)
        except InexactError:
            columns = own
            spool.seek(0)
            file.seek(0)
            file.truncate()
            self._write_batches(read(), file, own)
        self.table.note(columns)

    def _fitted(self, own: Any, others: list[Shape]) -> Any:
        """Return `fitted`, and remember it, because a run may finish thousands of files at once."""
        if self._last_fitted[:2] != (own, others):
            self._last_fitted = own, others, fitted(own, others)
        return self._last_fitted[2]

    def _write_batches(self, batches: Iterator[Any], file: IO[bytes], columns: Any) -> None:
        """Write one row group at a time."""
        group = []
        size = 0
        first = [*islice(batches, 1)]
        with self._writer(file, columns, *first) as writer:
            for batch in chain(first, batches):
                group.append(batch)
                size += batch.nbytes + len(batch)  # a byte more for each row, because nulls may take no room
                if size >= _GROUP_BYTES:
                    writer.write_table(pa.Table.from_batches(group))
                    group = []
                    size = 0
            if group:
                writer.write_table(pa.Table.from_batches(group))

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield the rows of a file as its spool had them."""
        columns = columns_of(schema)
        to_cells = record_converter(columns)
        for batch in self._batches(file):
            rows = batch.to_pylist()
            if further := set(batch.schema.names).difference(columns.names):  # `write` has added them empty
                rows = [
                    {name: cell for name, cell in row.items() if cell is not None or name not in further}
                    for row in rows
                ]
            yield from (_packed(to_cells(row), schema) for row in rows)

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""
        return sum(batch.num_rows for batch in self._batches(file))

    def whole_rows(self, spool: IO[bytes]) -> Iterator[bytes]:
        """Yield the rows of a spool, without a last one that is incomplete."""
        while True:
            head = spool.read(_LENGTH_BYTES)
            length = int.from_bytes(head)
            if not length:
                return
            row = head + spool.read(length)
            if len(row) < _LENGTH_BYTES + length:
                return
            yield row

    def _writer(self, file: IO[bytes], columns: Any, sample: Any = None) -> Any:
        return pa.ipc.new_file(file, columns, options=pa.ipc.IpcWriteOptions(compression=self._compression))

    def _columns_in(self, file: IO[bytes]) -> Any:
        return pa.ipc.open_file(file).schema

    def _batches(self, file: IO[bytes]) -> Iterator[Any]:
        reader = pa.ipc.open_file(file)
        return map(reader.get_batch, range(reader.num_record_batches))


class ParquetFormat(ArrowFormat):
    """Writes the same rows as Parquet."""

    advice = (
        "Declare all columns with schema= to prevent this. To read these files in DuckDB, use "
        "read_parquet(files, union_by_name=true); "
        'in Polars, pl.concat([pl.scan_parquet(f, hive_partitioning=True) for f in files], how="diagonal_relaxed"); '
        "in pandas, pd.concat(pd.read_parquet([f]) for f in files); "
        "in Spark, set spark.sql.parquet.reader.respectUnknownTypeAnnotation.enabled, read each file with the option "
        "basePath, and combine them with unionByName(allowMissingColumns=True)"
    )

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""
        return int(pq.ParquetFile(file).metadata.num_rows)

    def _writer(self, file: IO[bytes], columns: Any, sample: Any = None) -> Any:
        repeating: bool | list[str] = True
        if sample is not None and len(sample) >= _BATCH_ROWS and not any(map(pa.types.is_nested, columns.types)):
            # A dictionary of values that hardly repeat takes long to build, and makes the file larger.
            repeating = [name for name in columns.names if _may_repeat(sample[name])]
        return pq.ParquetWriter(file, columns, compression=self._compression or "none", use_dictionary=repeating)

    def _columns_in(self, file: IO[bytes]) -> Any:
        return pq.read_schema(file)

    def _batches(self, file: IO[bytes]) -> Iterator[Any]:
        reader = pq.ParquetFile(file)
        for group in range(reader.num_row_groups):
            yield from reader.iter_batches(_BATCH_ROWS, [group], use_threads=False)


class InexactError(Exception):
    """A wider type would change a value, as a float does with a whole number of 17 digits."""


def cast_batch(columns: Any, batch: Any) -> Any:
    """Return a batch with these columns. Those that it lacks are empty. Raises: InexactError."""
    arrays = dict(zip(batch.schema.names, batch.columns, strict=True))
    try:
        cast = [
            arrays[name].cast(kind) if name in arrays and arrays[name].type != pa.null() else pa.nulls(len(batch), kind)
            for name, kind in zip(columns.names, columns.types, strict=True)
        ]
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
        raise InexactError from None
    return pa.record_batch(cast, schema=columns)


def _may_repeat(column: Any) -> bool:
    """Return False if hardly any of a column's first values comes again."""
    import pyarrow.compute as pc

    with suppress(pa.ArrowNotImplementedError, pa.ArrowTypeError):  # Arrow cannot compare the values of some types
        values = column.drop_null()
        first = values[:_PROBES].unique()
        return len(first) < 0.9 * _PROBES or bool(pc.is_in(values, first).true_count > 1.1 * len(first))
    return True


def columns_of(schema: Any) -> Any:
    """Return the `pyarrow.Schema` in a saved schema; an empty one for None."""
    return pa.ipc.read_schema(pa.py_buffer(schema[0])) if schema else pa.schema([])


def first_width(schema: Any) -> tuple[int, ...]:
    """Return the third entry of a saved schema as a tuple, which is empty unless columns were added."""
    return tuple(schema[2:]) if schema else ()


def _common_field(saved: Any, given: Any | None) -> Any | None:
    """Return the field that has the known type of both; None if they differ, or none is given."""
    if given is not None:
        with suppress(pa.ArrowException):
            return pa.unify_schemas([pa.schema([saved]), pa.schema([given])]).field(0)
    return None


def _packed(cells: list[Any], schema: Any) -> bytes:
    if cells[-1] is None and first_width(schema):
        while len(cells) > schema[2] and cells[-1] is None:
            cells.pop()
    data = msgpack.encode(cells)
    return len(data).to_bytes(_LENGTH_BYTES) + data


def batches_in(spool: IO[bytes], columns: Any, *, are_trimmed: bool) -> Iterator[Any]:
    """Yield the rows of a spool as record batches. If they `are_trimmed`, they may lack their last cells."""
    decode = msgpack.Decoder(ext_hook=from_extension).decode
    for data, bounds in _blocks_in(spool):
        if not are_trimmed and (arrays := _unpacked_at_once(data, bounds[:-1], columns)):
            yield pa.record_batch(arrays, schema=columns)
            continue
        for first in range(0, len(bounds) - 1, _BATCH_ROWS):
            spans = pairwise(bounds[first : first + _BATCH_ROWS + 1])
            rows = [decode(data[start + _LENGTH_BYTES : end]) for start, end in spans]
            arrays = [pa.array(cells, kind) for kind, *cells in zip_longest(columns.types, *rows)]
            yield pa.record_batch(arrays, schema=columns)


def _unpacked_at_once(data: bytes, starts: array[int], columns: Any) -> list[Any] | None:
    """Return the columns of many rows of simple types, if NumPy is installed; otherwise None."""
    if len(starts) >= _FEWEST_IN_COLUMNS:
        with suppress(ImportError):
            from streamweave_lab.connectors.files.write.on_columns.packed import stored_type, unpacked

            if all(stored_type(kind) is not None for kind in columns.types):
                return unpacked(data, starts, columns)
    return None


def _blocks_in(spool: IO[bytes]) -> Iterator[tuple[bytes, array[int]]]:
    """Yield blocks of whole rows, each with the offsets at which its rows begin and the last one ends."""
    while data := spool.read(BLOCK):
        bounds = array("q", [0])
        if len(data) >= BLOCK // 16:
            with suppress(ImportError):  # NumPy is optional
                from streamweave_lab.connectors.files.write.on_columns.packed import first_bounds

                bounds = first_bounds(data)
        end = bounds[-1]
        last_start = len(data) - _LENGTH_BYTES
        while end <= last_start and (length := _length_at(data, end)[0]):
            end += _LENGTH_BYTES + length
            bounds.append(end)
        if not end:
            return
        data += spool.read(max(0, end - len(data)))
        if len(data) < end:
            raise ValueError(f"{spool.name} ends in the middle of a row; restore it, or start the run anew")
        spool.seek(end - len(data), os.SEEK_CUR)
        yield data, bounds
