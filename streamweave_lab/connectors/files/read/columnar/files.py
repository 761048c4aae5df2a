"""Open Parquet and Arrow files with pyarrow, and read their record batches from any row on.

`open_parquet` and `open_arrow` both give a `ColumnarFile`, which hides the difference between Parquet, Arrow files and
Arrow streams. The sources of these formats call them in a background thread; `stop` ends a wait for input. A `Content`
gives the bytes of one local or remote file, and is told how many records the file is estimated to have.

A source that merges files by event time may have hundreds open at once. So Parquet is decoded in small batches, and all
decoders of the process share a memory budget. A file that ends too early raises CutOffError, because it may still be
being written.
"""

from __future__ import annotations

import os
import zlib
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from itertools import islice
from math import inf
from pathlib import Path
from threading import Event
from typing import IO, Any, NamedTuple

import pyarrow as pa
from pyarrow import ipc, parquet

from streamweave_lab.connectors.files.compression import CHUNK_BYTES, CutOffError
from streamweave_lab.connectors.files.file_kinds import wrong_format
from streamweave_lab.connectors.files.places import Content, is_pipe, temporary_copy
from streamweave_lab.connectors.files.read.records.batches import identify

_PARQUET_ROWS = 1024
"""The most rows in a normal batch of Parquet."""
_PARQUET_BYTES = 512 * 1024
"""About the most bytes in such a batch."""
_GROWTH = 128
"""How many times as many rows a large batch may have. Batches are large if the graph takes columns, not dicts."""
_LARGE_BYTES = 8 * 2**20
"""How many bytes a large batch may have."""
_DICTIONARY_ROWS = 4096
"""From so many rows in a row group on, reading texts dictionary-encoded saves more than a second reader costs."""
_LARGE_READ_BYTES = 512 * 1024
"""The bytes of one read for large batches. Each read of a Python file must wait for the GIL, and switches threads."""
_COLUMN_BYTES = 2 * 2**20
"""How many bytes the decoder of a large column holds: a page and a dictionary, which writers keep to 1 MiB each."""
_DECODER_BUDGET = 24 * 2**20
"""How many bytes the decoders of all open Parquet files of a process may hold."""
_FEW_FILES_FACTOR = 8
"""The budget is so many times larger for a file whose source reads few at a time, as each shard of a worker does."""
_SMALL_FILE_BYTES = 16 * 1024
"""A file with fewer bytes is read into memory at once."""
_MAX_PASSES = 32
"""In about how many passes a row group is decoded at most, while the budget is used up."""
_STREAM_MAGIC = b"\xff" * 4
"""The first bytes of an Arrow stream."""
_bytes_by_decoder: dict[object, int] = {}
"""The bytes that each active decoder holds."""


class Batch(NamedTuple):
    """Some rows of a file."""

    first: int
    """How many rows are before them."""
    rows: Any
    """A pyarrow RecordBatch."""
    checksum: int
    """Identifies the file; for a stream, the bytes up to the end of these rows."""
    in_nanoseconds: Any = None
    """The columns of Parquet's old INT96 times, in nanoseconds; None if there are none. `rows` has microseconds."""


class ColumnarFile(NamedTuple):
    """An open file."""

    schema: Any
    count_rows: Callable[[], int | None]
    """Returns the number of rows, which may take long; None for a stream."""
    batches: Callable[[list[str] | None, int, bool], Generator[Batch, None, None]]
    """`batches(columns, start, may_grow)` yields at least these columns (None for all) and the rows after `start`.

    With `may_grow`, batches may be large, and texts may be dictionary-encoded.
    """


@contextmanager
def open_parquet(content: Content, stop: Event) -> Iterator[ColumnarFile]:
    """Give a Parquet file. Raises: ValueError for another format; CutOffError; OSError."""
    with content.seekable(stop) as file:
        checksum = _checksum(
            content, file, b"PAR1", partial(wrong_format, wanted="a Parquet file", own_source="Parquet")
        )
        with _explain_damage(content):
            if file.seek(0, os.SEEK_END) < _SMALL_FILE_BYTES:  # pyarrow is slow to call a Python file
                file.seek(0)
                new_reader = partial(parquet.ParquetFile, pa.BufferReader(file.read()), pre_buffer=False)
            else:
                new_reader = partial(parquet.ParquetFile, file, buffer_size=CHUNK_BYTES, pre_buffer=False)
            parquet_file = _ParquetFile(content, new_reader, checksum)
            content.estimated_records = parquet_file.rows
        yield ColumnarFile(parquet_file.schema, lambda: parquet_file.rows, parquet_file.batches)


class _ParquetFile:
    """An open Parquet file. `new_reader` makes a pyarrow ParquetFile for it, with the options that it is given."""

    def __init__(self, content: Content, new_reader: Callable[..., Any], checksum: int) -> None:
        self._content = content
        self._checksum = checksum
        self._reader = reader = new_reader(coerce_int96_timestamp_unit="us")
        self._new_reader = partial(new_reader, metadata=reader.metadata)
        """Makes another reader, without parsing the metadata again."""
        self.schema = reader.schema_arrow
        self.rows = reader.metadata.num_rows
        self._leaves = list(map(reader.schema.column, range(len(reader.schema))))
        """The columns as Parquet stores them, with nested ones taken apart."""
        has_int96 = any(each.physical_type == "INT96" for each in self._leaves)
        self._nanosecond_reader: Any = self._new_reader() if has_int96 else None
        self._row_bytes = inf
        """The memory of one row of the last batch; inf before the first. The file tells only the encoded size."""

    def batches(self, columns: list[str] | None, start: int, may_grow: bool = False) -> Generator[Batch, None, None]:
        """Yield the batches of all row groups that have rows after the first `start`."""
        first = 0
        with _explain_damage(self._content):
            for number in range(self._reader.num_row_groups):
                group = self._reader.metadata.row_group(number)
                if first + group.num_rows > start:
                    rows_that_fit = _PARQUET_BYTES * group.num_rows // max(1, group.total_byte_size)
                    batch_rows = max(8, min(_PARQUET_ROWS, rows_that_fit))
                    column_count = len(columns) if columns else group.num_columns
                    is_large = may_grow and group.num_rows >= _DICTIONARY_ROWS
                    # Estimate the memory of a decoder for this row group.
                    decoder_bytes = min(
                        group.total_byte_size + CHUNK_BYTES * column_count, _COLUMN_BYTES * column_count
                    )
                    if is_large:  # its read buffers
                        decoder_bytes += min(group.total_byte_size, _LARGE_READ_BYTES * column_count)
                    batches_per_pass = max(4, group.num_rows // batch_rows // _MAX_PASSES)
                    reader = self._for_large_batches(group) if is_large else self._reader
                    decode = partial(self._decode, reader, columns, number, first, batch_rows)
                    yield from _within_budget(
                        self._content, decode, start, decoder_bytes, batches_per_pass, may_grow=may_grow
                    )
                first += group.num_rows

    def _decode(
        self, reader: Any, columns: list[str] | None, group: int, first: int, min_rows: int, start: int, may_grow: bool
    ) -> Iterator[Batch]:
        """Yield the batches of one row group, which begins at row `first` of the file, from the row `start` on.

        A batch has `min_rows` rows, or more if it `may_grow`. A second reader reads the INT96 columns in nanoseconds.
        `reader` is a pyarrow ParquetFile, and `group` the number of the row group.
        """
        int96_columns = self._int96_columns(columns)
        batch_rows = self._large_batch_rows(min_rows) if may_grow else min_rows
        readers = [reader, self._nanosecond_reader] if int96_columns else [reader]
        nanosecond_batches = (
            readers[1].iter_batches(batch_rows, [group], int96_columns, use_threads=False) if int96_columns else None
        )
        # The two readers may cut their batches differently, so this has the rows by which the second one is ahead.
        ahead: Any = None
        for rows in reader.iter_batches(batch_rows, [group], columns, use_threads=False):
            if nanosecond_batches and not ahead:
                ahead = next(nanosecond_batches)
            if first + rows.num_rows > start:
                yield Batch(first, rows, self._checksum, ahead and ahead[: rows.num_rows])
            first += rows.num_rows
            if ahead:
                ahead = ahead[rows.num_rows :]
            if may_grow and not ahead:
                self._row_bytes = (1 + rows.get_total_buffer_size()) / max(1, rows.num_rows)
                for each in readers:  # pyarrow lets the size change between two batches
                    each.reader.set_batch_size(self._large_batch_rows(min_rows))

    def _large_batch_rows(self, min_rows: int) -> int:
        """Return the rows of the next large batch, judging by the memory that the last one took."""
        return max(
            min_rows,
            min(_GROWTH * min_rows, int(_LARGE_BYTES / self._row_bytes), 2 * self._content.max_records_at_once),
        )

    def _int96_columns(self, columns: list[str] | None) -> list[str]:
        """Return the names of those of `columns` (None for all) that have INT96 times."""
        if self._nanosecond_reader is None:
            return []
        # Only those columns have different types in the two readers.
        pairs = zip(self.schema, self._nanosecond_reader.schema_arrow, strict=True)
        names = (one.name for one, other in pairs if one != other)
        return list(dict.fromkeys(name for name in names if columns is None or name in columns))

    def _for_large_batches(self, group: Any) -> Any:
        """Return a reader that keeps the text columns of a row group dictionary-encoded, where they have few values."""
        text_columns = {each.name for each in self.schema if each.type in (pa.string(), pa.large_string())}
        dictionary_columns = []
        for index, leaf in enumerate(self._leaves):
            if leaf.name == leaf.path and leaf.name in text_columns:  # not nested
                column = group.column(index)
                # Under 3 bytes for a row means that the dictionary is small, and most rows only point into it.
                if column.has_dictionary_page and column.total_uncompressed_size < 3 * group.num_rows:
                    dictionary_columns.append(index)
        return self._new_reader(
            coerce_int96_timestamp_unit="us", read_dictionary=dictionary_columns or None, buffer_size=_LARGE_READ_BYTES
        )


def _within_budget(
    content: Content,
    decode: Callable[[int, bool], Iterator[Batch]],
    start: int,
    decoder_bytes: int,
    batches_per_pass: int,
    *,
    may_grow: bool,
) -> Iterator[Batch]:
    """Yield the batches of a row group from the row `start` on. Its decoder holds about `decoder_bytes` bytes.

    While other files have used up the budget, `batches_per_pass` batches are decoded at once and the decoder is
    dropped. That takes more time, because Parquet can only be decoded from the beginning of a row group.
    """
    while not _has_room(content, decoder_bytes):
        batches = list(islice(decode(start, False), batches_per_pass))  # these may not grow
        if not batches:
            return
        start = batches[-1].first + batches[-1].rows.num_rows
        yield from batches
        if len(batches) < batches_per_pass:
            return
    key = object()
    _bytes_by_decoder[key] = decoder_bytes
    try:
        yield from decode(start, may_grow)
    finally:
        del _bytes_by_decoder[key]


def _has_room(content: Content, decoder_bytes: int) -> bool:
    budget = _DECODER_BUDGET * (_FEW_FILES_FACTOR if content.is_among_few else 1)
    return not _bytes_by_decoder or sum(_bytes_by_decoder.copy().values()) + decoder_bytes <= budget


@contextmanager
def open_arrow(content: Content, stop: Event) -> Iterator[ColumnarFile]:
    """Give an Arrow file or stream. Raises: as `open_parquet`."""
    with ExitStack() as stack:
        chunks = stack.enter_context(closing(content.chunks(stop)))
        stream = _Stream(chunks)
        format_error = partial(wrong_format, wanted="an Arrow file or stream", own_source="Arrow")
        # A stream is read once from its beginning. A file has its index at its end, so it must be able to seek.
        if stream.peek(8).startswith(_STREAM_MAGIC):
            with _explain_end(content, stream):
                reader = ipc.open_stream(stream, options=ipc.IpcReadOptions(use_threads=False))
            yield ColumnarFile(reader.schema, lambda: None, lambda *_: _stream_batches(content, reader, stream))
            return
        if not stream.peek(8).startswith(b"ARROW1"):
            raise format_error(content.name, stream.peek(8))
        if isinstance(content.place, Path) and not is_pipe(content.place):
            chunks.close()
            file = stack.enter_context(content.seekable(stop))
        else:
            file = stack.enter_context(temporary_copy(iter(lambda: stream.read(CHUNK_BYTES), b""), stop))
        opened = _ArrowFile(content, file, _checksum(content, file, b"ARROW1", format_error))
        yield ColumnarFile(opened.schema, opened.count, opened.batches)


class _ArrowFile:
    """An open Arrow IPC file, whose batches can be read in any order."""

    def __init__(self, content: Content, file: IO[bytes], checksum: int) -> None:
        self._content = content
        self._file = file
        self._checksum = checksum
        with _explain_damage(content):
            self.schema = self._reader(None).schema
            self._first_column_reader = self._reader([0] if len(self.schema) else None)
            """Reads only the first column. That is the cheapest way to learn how many rows a batch has."""

    def _reader(self, fields: list[int] | None) -> Any:
        """Return a pyarrow reader for the columns with these indexes; None means all."""
        return ipc.open_file(self._file, options=ipc.IpcReadOptions(use_threads=False, included_fields=fields))

    def _rows_in(self, number: int) -> int:
        return int(self._first_column_reader.get_batch(number).num_rows)

    def count(self) -> int:
        with _explain_damage(self._content):
            return sum(map(self._rows_in, range(self._first_column_reader.num_record_batches)))

    def batches(self, columns: list[str] | None, start: int, _may_grow: bool) -> Generator[Batch, None, None]:
        with _explain_damage(self._content):
            fields = None
            if columns is not None:
                fields = [self.schema.get_field_index(name) for name in columns]
                if not fields:
                    fields = [0]  # for pyarrow, an empty list means all columns
            reader = self._reader(fields)
            last = reader.num_record_batches - 1
            first = 0  # how many rows are before the current batch
            rows_in_last = 0
            with suppress(Exception):  # damage is reported when that batch is read
                rows_in_last = self._rows_in(last) if last > 0 else 0  # for the estimate: it is often shorter
            for number in range(last + 1):
                # Skip a batch that lies wholly before `start`.
                if first < start and first + (count := self._rows_in(number)) <= start:
                    first += count
                    continue
                rows = reader.get_batch(number)
                rows.validate(full=True)  # a damaged offset would crash the process
                count = rows.num_rows
                rows_to_come = count * (last - number - 1) + rows_in_last if number < last else 0
                self._content.estimated_records = first + count + rows_to_come
                yield Batch(first, rows, self._checksum)
                first += count


def _stream_batches(content: Content, reader: Any, stream: _Stream) -> Generator[Batch, None, None]:
    first = 0
    with _explain_end(content, stream):
        for rows in reader:
            rows.validate(full=True)
            content.estimate_records(first + rows.num_rows, stream.offset)
            yield Batch(first, rows, stream.checksum)
            first += rows.num_rows
    if stream.peek(1):
        raise ValueError(f"{content.name} has more bytes after its Arrow stream; put each stream in a file of its own")


class _Stream:
    """Wraps an iterator of byte chunks as a file for pyarrow, and keeps a checksum of the bytes that were read."""

    closed = False

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._buffer = bytearray()
        self.checksum = 0
        self.offset = 0
        self.ended = False

    def peek(self, min_bytes: int) -> bytes:
        """Return the buffered bytes without consuming them: `min_bytes` or more, unless the stream ends."""
        while len(self._buffer) < min_bytes and not self.ended:
            chunk = next(self._chunks, b"")
            self._buffer += chunk
            self.ended = not chunk
        return bytes(self._buffer)

    def read(self, size: int) -> bytes:
        data = self.peek(size)[:size]
        del self._buffer[:size]
        self.offset += len(data)
        self.checksum = zlib.crc32(data, self.checksum)
        return data


def _checksum(content: Content, file: IO[bytes], magic: bytes, format_error: Callable[[str, bytes], Exception]) -> int:
    """Check that a file begins and ends with the magic bytes of its format, and return its checksum."""
    head, tail, checksum = identify(file)
    if not head.startswith(magic):
        raise format_error(content.name, head)
    if not tail[len(magic) :].endswith(magic):  # in a tiny file, the opening bytes must not count as the closing ones
        raise _cut_off(content)
    return checksum


def _cut_off(content: Content) -> CutOffError:
    return CutOffError(f"{content.name} is cut off before its end; wait until it is written, or copy it again")


@contextmanager
def _explain_end(content: Content, stream: _Stream) -> Iterator[None]:
    """Like `_explain_damage`, but an error at the end of the stream becomes a CutOffError."""
    try:
        with _explain_damage(content):
            yield
    except OSError as error:
        if stream.ended:
            raise _cut_off(content) from error
        raise


@contextmanager
def _explain_damage(content: Content) -> Iterator[None]:
    """Turn pyarrow's errors into an OSError that names the file."""
    try:
        yield
    except (pa.ArrowException, OSError, UnicodeError) as error:
        if str(error).startswith(content.name):  # it is explained already
            raise
        raise OSError(
            f"{content.name} cannot be read: {str(error).strip()}; if it is damaged, copy it again"
        ) from error
