"""TableContent: one Parquet file of a Delta table, opened so that it has the columns and types of the table.

A data file lacks the partition columns, whose values are in the log, and the columns that were added after it was
written. Its writer may also have chosen other types, as Spark does for times. `Delta` opens it in its reading thread.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from functools import partial
from io import RawIOBase
from pathlib import Path
from threading import Event
from typing import IO, TYPE_CHECKING, Any, cast

import pyarrow as pa
from deltalake import Schema

from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.columnar.files import Batch, ColumnarFile, open_parquet

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.file_set import File
    from streamweave_lab.connectors.files.objects import ObjectFolder
    from streamweave_lab.connectors.lakes.delta_read_log import DataFile, Version

_BLOCK_BYTES = 2**20
"""How many bytes one request fetches."""
_KEPT_BLOCKS = 32
"""How many blocks a file keeps, because its columns are read in turns. One of many open files keeps two."""


class TableContent(Content):
    """The bytes and the rows of a data file. `file.name` is its path from the table's `folder`."""

    def __init__(self, folder: ObjectFolder, file: File, logged: DataFile, version: Version) -> None:
        super().__init__(file.place)
        self.is_pooled = True
        self._folder = folder
        self._file_name = file.name
        self._logged = logged
        self._version = version

    @contextmanager
    def seekable(self, stop: Event) -> Iterator[IO[bytes]]:
        """Give the bytes as a file. In an object store, its reads raise AwayError while that is away."""
        if isinstance(self.place, Path):
            with super().seekable(stop) as file:
                yield file
        else:
            with _RemoteFile(self, self._logged.size) as remote:
                yield cast("IO[bytes]", remote)

    def fetch(self, start: int, end: int) -> bytes:
        """Return a range of the bytes from the object store."""
        with self._folder.asking() as system:
            data: bytes = system.cat_file(self._folder.path_of(self._file_name), start=start, end=end)
        return data

    @contextmanager
    def as_in_table(self, stop: Event) -> Iterator[ColumnarFile]:
        """Give the file with the table's schema. Raises: as `open_parquet`."""
        schema = pa.schema(Schema.from_json(self._version.schema).to_arrow())
        with open_parquet(self, stop) as file:
            yield ColumnarFile(schema, file.count_rows, partial(self._batches, file, schema))

    def _batches(
        self, file: ColumnarFile, schema: Any, columns: list[str] | None, start: int, may_grow: bool
    ) -> Generator[Batch, None, None]:
        """Yield the batches of `file` with these columns of the table. The arguments are as for `file.batches`."""
        fields = [field for field in schema if columns is None or field.name in columns]
        spellings = {name.lower(): name for name in file.schema.names}  # Delta ignores the case of names
        stored = {
            field.name: spellings[field.name.lower()]
            for field in fields
            if field.name.lower() in spellings and field.name not in self._version.partitioned_by
        }
        with closing(file.batches(list(stored.values()), start, may_grow)) as batches:
            for batch in batches:
                arrays = {field.name: self._array(field, batch.rows, stored.get(field.name)) for field in fields}
                yield Batch(batch.first, pa.RecordBatch.from_pydict(arrays), batch.checksum)

    def _array(self, field: Any, rows: Any, stored_name: str | None) -> Any:
        """Return a column of a batch in the type of the table's `field`."""
        try:
            if stored_name is None:
                return _repeated(self._logged.partition.get(field.name), field.type, rows.num_rows)
            array = rows.column(stored_name)
            is_coded_text = pa.types.is_dictionary(array.type) and array.type.value_type == field.type == pa.string()
            return array if is_coded_text or array.type == field.type else array.cast(field.type)
        except (pa.ArrowException, ValueError) as error:
            raise ValueError(
                f"{self.name}: the column {field.name!r} does not fit the table's type {field.type} ({error}); "
                "leave it out with columns="
            ) from None


def _repeated(value: Any, kind: Any, count: int) -> Any:
    """Return an array of the type `kind` that repeats the value of a partition column."""
    if isinstance(value, pa.Scalar):
        return pa.repeat(value.cast(kind), count)
    if not value:  # by Delta's protocol, an empty text is a missing value too
        return pa.nulls(count, kind)
    if pa.types.is_timestamp(kind) and kind.tz and datetime.fromisoformat(value).tzinfo is None:
        value += "Z"  # as Spark writes it
    text = value.encode()  # the array is built from buffers, because `pa.scalar` would import pandas
    texts = pa.StringArray.from_buffers(1, pa.py_buffer(struct.pack("2i", 0, len(text))), pa.py_buffer(text))
    return pa.repeat(texts.cast(kind)[0], count)


class _RemoteFile(RawIOBase):
    """A file in an object store, fetched in blocks. The log knows its size, so a small one takes one request."""

    def __init__(self, content: TableContent, size: int) -> None:
        self._content = content
        self._size = size
        self._offset = 0
        self._block_by_start: dict[int, bytes] = {}
        """The one that was used last comes last."""

    def readable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._offset = offset + (0, self._offset, self._size)[whence]
        return self._offset

    def read(self, size: int = -1) -> bytes:
        first = self._offset
        end = self._size if size < 0 else min(self._size, first + size)
        starts = range(first - first % _BLOCK_BYTES, end, _BLOCK_BYTES)
        data = b"".join(self._block(start)[max(0, first - start) : end - start] for start in starts)
        self._offset += len(data)
        return data

    def _block(self, start: int) -> bytes:
        blocks = self._block_by_start
        blocks[start] = blocks.pop(start, b"") or self._content.fetch(start, min(self._size, start + _BLOCK_BYTES))
        while len(blocks) > (_KEPT_BLOCKS if self._content.is_among_few else 2):
            del blocks[next(iter(blocks))]
        return blocks[start]
