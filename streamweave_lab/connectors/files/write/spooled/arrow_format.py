"""The `RowFormat`s of ArrowFile and ParquetFile: turn items into staged rows, and staged rows into a finished file.

Rows first wait in a *spool*, a hidden staging file that can be truncated after a crash. There each row is four bytes of
length, followed by the list of its cells in MessagePack. `write` makes an Arrow or Parquet file of a spool. `read_back`
does the reverse, for a resumed run that must continue a file which was finished after its checkpoint.

Checkpoints save the `schema`, which is a pair: the serialised Arrow schema, and the text of the one that the user gave
("" if none). They differ because types that were not given are learned from the items; until then they are `null`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import IO, Any

import pyarrow as pa
import pyarrow.parquet as pq
from msgspec import msgpack

from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK
from streamweave_lab.connectors.formats.arrow.cells import Convert, UnknownTypeError, from_extension, record_converter
from streamweave_lab.connectors.formats.arrow.types import completed, given_schema

_BATCH_ROWS = 2_000
"""How many rows are Python objects at a time."""
_GROUP_BYTES = 16 * BLOCK
"""The size in memory at which rows are written together, as one row group. `BLOCK` is 1 MiB."""
_LENGTH_BYTES = 4
"""How many bytes before a row give its length."""


class ArrowFormat:
    """Writes Arrow IPC files. `given` is the sink's `schema=`, or None."""

    def __init__(self, given: Any, compression: str | None) -> None:
        self._compression = compression
        self._given_text = ""
        self._to_cells: Convert | None = None
        """Turns an item into its list of cells; made when it is first needed."""
        self.schema: Any = None
        """The pair (serialised Arrow schema, text of the given one); None until the columns are known."""
        if given is not None:
            columns = given_schema(given)
            record_converter(columns)  # refuses types that cannot be written
            self._given_text = str(pa.struct(columns))
            self.schema = columns.serialize().to_pybytes(), self._given_text

    def row(self, item: Any) -> bytes:
        """Return an item as a spool keeps it, and learn types from it. Raises an exception if it does not fit."""
        if self.schema:
            self._to_cells = self._to_cells or record_converter(_columns(self.schema))
            with suppress(UnknownTypeError):  # the item has the first value for a type that is still `null`
                return _packed(self._to_cells(item))
        # Some types are still unknown, so learn them from this item.
        row_fields(item)  # refuses an item without fields
        known = _columns(self.schema)
        known_type = pa.struct(known) if self.schema else pa.null()
        columns = pa.schema(list(completed(known_type, item)), known.metadata)  # with the types that the item shows
        to_cells = record_converter(columns)
        row = _packed(to_cells(item))  # first, so that a refused item does not change the schema
        self._to_cells = to_cells
        self.schema = columns.serialize().to_pybytes(), self._given_text
        return row

    def continues(self, schema: Any) -> bool:
        """Return whether a run may resume with a checkpoint's `schema`: the user gave none, or one that agrees."""
        _, given_then = schema
        if self._given_text in ("", str(pa.struct(_columns(schema)))):  # none is given, or just the saved columns
            return True
        # Otherwise it must be what the user gave then. Earlier releases saved `null` for some columns that are maps.
        pattern = re.escape(given_then).replace("null", "(?:null|map<.+>)")
        return bool(re.fullmatch(pattern, self._given_text))

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file, one row group at a time."""
        columns = _columns(schema)
        group = []
        size = 0
        with self._writer(file, columns) as writer:
            while rows := _next_rows(spool):
                cells_by_column = zip(*rows, strict=True)
                arrays = [pa.array(cells, kind) for cells, kind in zip(cells_by_column, columns.types, strict=True)]
                group.append(pa.record_batch(arrays, schema=columns))
                size += group[-1].nbytes + len(rows)  # a byte more for each row, because nulls may take no room
                if size >= _GROUP_BYTES:
                    writer.write_table(pa.Table.from_batches(group))
                    group = []
                    size = 0
            if group:
                writer.write_table(pa.Table.from_batches(group))

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield the rows of a file as its spool had them."""
        to_cells = record_converter(_columns(schema))
        for batch in self._batches(file):
            yield from (_packed(to_cells(row)) for row in batch.to_pylist())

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

    def _writer(self, file: IO[bytes], columns: Any) -> Any:
        return pa.ipc.new_file(file, columns, options=pa.ipc.IpcWriteOptions(compression=self._compression))

    def _batches(self, file: IO[bytes]) -> Iterator[Any]:
        reader = pa.ipc.open_file(file)
        return map(reader.get_batch, range(reader.num_record_batches))


class ParquetFormat(ArrowFormat):
    """Writes the same rows as Parquet."""

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""
        return int(pq.ParquetFile(file).metadata.num_rows)

    def _writer(self, file: IO[bytes], columns: Any) -> Any:
        return pq.ParquetWriter(file, columns, compression=self._compression or "none")

    def _batches(self, file: IO[bytes]) -> Iterator[Any]:
        reader = pq.ParquetFile(file)
        for group in range(reader.num_row_groups):
            yield from reader.iter_batches(_BATCH_ROWS, [group], use_threads=False)


def _columns(schema: Any) -> Any:
    """Return the `pyarrow.Schema` in a saved schema; an empty one for None."""
    return pa.ipc.read_schema(pa.py_buffer(schema[0])) if schema else pa.schema([])


def _packed(cells: list[Any]) -> bytes:
    data = msgpack.encode(cells)
    return len(data).to_bytes(_LENGTH_BYTES) + data


def _next_rows(spool: IO[bytes]) -> list[Any]:
    """Read the next batch of rows from a spool, each as its list of cells. Return [] at the end."""
    rows: list[Any] = []
    decode = msgpack.Decoder(ext_hook=from_extension).decode
    size = 0
    while len(rows) < _BATCH_ROWS and size < BLOCK:
        length = int.from_bytes(spool.read(_LENGTH_BYTES))
        if not length:
            break
        rows.append(decode(spool.read(length)))
        size += length
    return rows
