"""Write the rows of a spool as a Parquet or Arrow file, and read them back."""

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
"""The size of a row group in memory."""
_LENGTH = 4
"""How many bytes before a row give its length."""


class ArrowFormat:
    """Keeps rows as MessagePack. The schema is the present Arrow schema as bytes, and the given one as text."""

    def __init__(self, given: Any, compression: str | None) -> None:
        self._compression, self._given = compression, ""
        self._cells: Convert | None = None
        self.schema: Any = None
        if given is not None:
            columns = given_schema(given)
            record_converter(columns)  # refuses types that cannot be written
            self._given = str(pa.struct(columns))
            self.schema = columns.serialize().to_pybytes(), self._given

    def row(self, item: Any) -> bytes:
        """Return an item as a spool keeps it, and learn types from it. Raises an exception if it does not fit."""
        if self.schema:
            self._cells = self._cells or record_converter(_columns(self.schema))
            with suppress(UnknownTypeError):
                return _packed(self._cells(item))
        row_fields(item)  # refuses an item without fields
        known = _columns(self.schema)
        columns = pa.schema(list(completed(pa.struct(known) if self.schema else pa.null(), item)), known.metadata)
        cells = record_converter(columns)
        row = _packed(cells(item))
        self._cells, self.schema = cells, (columns.serialize().to_pybytes(), self._given)
        return row

    def continues(self, schema: Any) -> bool:
        """Return whether the given schema, if any, is that of a checkpoint."""
        earlier = re.escape(schema[1]).replace("null", "(?:null|map<.+>)")  # earlier releases left some maps open
        return self._given in ("", str(pa.struct(_columns(schema)))) or bool(re.fullmatch(earlier, self._given))

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file, one row group at a time."""
        columns, group, size = _columns(schema), [], 0
        with self._writer(file, columns) as writer:
            while rows := _next_rows(spool):
                pairs = zip(zip(*rows, strict=True), columns.types, strict=True)
                group.append(pa.record_batch([pa.array(cells, kind) for cells, kind in pairs], schema=columns))
                size += group[-1].nbytes + len(rows)
                if size >= _GROUP_BYTES:
                    writer.write_table(pa.Table.from_batches(group))
                    group, size = [], 0
            if group:
                writer.write_table(pa.Table.from_batches(group))

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield the rows of a file as its spool had them."""
        cells = record_converter(_columns(schema))
        for batch in self._batches(file):
            yield from (_packed(cells(row)) for row in batch.to_pylist())

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""
        return sum(batch.num_rows for batch in self._batches(file))

    def whole_rows(self, spool: IO[bytes]) -> Iterator[bytes]:
        """Yield the rows of a spool, without a last one that is incomplete."""
        while length := int.from_bytes(head := spool.read(_LENGTH)):
            if len(row := head + spool.read(length)) < _LENGTH + length:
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
    return pa.ipc.read_schema(pa.py_buffer(schema[0])) if schema else pa.schema([])


def _packed(cells: list[Any]) -> bytes:
    data = msgpack.encode(cells)
    return len(data).to_bytes(_LENGTH) + data


def _next_rows(spool: IO[bytes]) -> list[Any]:
    rows: list[Any] = []
    decode, size = msgpack.Decoder(ext_hook=from_extension).decode, 0
    while len(rows) < _BATCH_ROWS and size < BLOCK and (length := int.from_bytes(spool.read(_LENGTH))):
        rows.append(decode(spool.read(length)))
        size += length
    return rows
