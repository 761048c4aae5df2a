"""Open Parquet and Arrow files, and read their record batches from any row on. Both need pyarrow."""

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

from streamweave_lab.connectors.files.compression import PIECE, CutOffError
from streamweave_lab.connectors.files.file_kinds import wrong_format
from streamweave_lab.connectors.files.places import Content, is_pipe, spooled
from streamweave_lab.connectors.files.read.records.batches import identify

_PARQUET_ROWS = 1024
_PARQUET_BYTES = 512 * 1024
"""A batch of Parquet has fewer rows if these would have more bytes."""
_GROWTH, _LARGE_BYTES = 128, 8 * 2**20
"""How many times as many rows a batch may have if they stay columns, and how many bytes at most."""
_DICTIONARY_ROWS = 4096
"""From so many rows on, dictionaries save more than a second reader costs."""
_LARGE_READ = 512 * 1024
"""The bytes of one read for such batches. Each read of a Python file must wait for the GIL, and switches threads."""
_COLUMN_BYTES = 2 * 2**20
"""What the decoder of a large column holds: a page and a dictionary, which writers keep to 1 MiB each."""
_DECODER_BUDGET = 24 * 2**20
"""What the decoders of all open Parquet files of a process may hold. A source may have hundreds open."""
_SMALL_FILE = 16 * 1024
_MOST_PARTS = 32
_decoders: dict[object, int] = {}


class Batch(NamedTuple):
    """Some rows of a file."""

    first: int
    """How many rows are before them."""
    rows: Any
    checksum: int
    """Of the file up to their end."""
    finer: Any = None
    """The columns with INT96 times again, in nanoseconds."""


class ColumnarFile(NamedTuple):
    """An open file."""

    schema: Any
    count_rows: Callable[[], int | None]
    """Returns the number of rows, which may take long; None for a stream."""
    batches: Callable[[list[str] | None, int, bool], Generator[Batch, None, None]]
    """Yields at least the given columns, by default all, and at least the rows after the given number.

    With True as the third argument, batches may be large, and texts may come as dictionaries.
    """


@contextmanager
def open_parquet(content: Content, stop: Event) -> Iterator[ColumnarFile]:
    """Give a Parquet file. Raises: ValueError for another format; CutOffError; OSError."""
    with content.seekable(stop) as file:
        checksum = _checksum(content, file, b"PAR1", partial(wrong_format, wanted="a Parquet file", own="Parquet"))
        with _explain_damage(content):
            if file.seek(0, os.SEEK_END) < _SMALL_FILE:  # pyarrow is slow to call a Python file
                file.seek(0)
                opened = partial(parquet.ParquetFile, pa.BufferReader(file.read()), pre_buffer=False)
            else:
                opened = partial(parquet.ParquetFile, file, buffer_size=PIECE, pre_buffer=False)
            stored = _ParquetFile(content, opened, checksum)
            content.records = stored.rows
        yield ColumnarFile(stored.schema, lambda: stored.rows, stored.batches)


class _ParquetFile:
    def __init__(self, content: Content, opened: Callable[..., Any], checksum: int) -> None:
        self._content, self._checksum = content, checksum
        self._reader = reader = opened(coerce_int96_timestamp_unit="us")
        self._again = partial(opened, metadata=reader.metadata)
        self.schema, self.rows = reader.schema_arrow, reader.metadata.num_rows
        self._leaves = list(map(reader.schema.column, range(len(reader.schema))))
        self._fine: Any = self._again() if any(each.physical_type == "INT96" for each in self._leaves) else None
        self._row_bytes = inf
        """What a row of the last batch took in memory. The file tells only its encoded size."""

    def batches(self, columns: list[str] | None, start: int, may_grow: bool = False) -> Generator[Batch, None, None]:
        first = 0
        with _explain_damage(self._content):
            for number in range(self._reader.num_row_groups):
                group = self._reader.metadata.row_group(number)
                if first + group.num_rows > start:
                    size = max(8, min(_PARQUET_ROWS, _PARQUET_BYTES * group.num_rows // max(1, group.total_byte_size)))
                    width = len(columns) if columns else group.num_columns
                    is_large = may_grow and group.num_rows >= _DICTIONARY_ROWS
                    buffers = min(group.total_byte_size, _LARGE_READ * width) if is_large else 0
                    held = min(group.total_byte_size + PIECE * width, _COLUMN_BYTES * width) + buffers
                    part = max(4, group.num_rows // size // _MOST_PARTS)
                    reader = self._for_large_batches(group) if is_large else self._reader
                    decode = partial(self._decode, reader, columns, number, first, size)
                    yield from _within_budget(decode, start, held, part, may_grow=may_grow)
                first += group.num_rows

    def _decode(
        self, reader: Any, columns: list[str] | None, group: int, first: int, least: int, start: int, may_grow: bool
    ) -> Iterator[Batch]:
        twice, size = self._with_int96(columns), self._grown(least) if may_grow else least
        readers = [reader, self._fine] if twice else [reader]
        finer = readers[1].iter_batches(size, [group], twice, use_threads=False) if twice else None
        ahead: Any = None
        for rows in reader.iter_batches(size, [group], columns, use_threads=False):
            if finer and not ahead:
                ahead = next(finer)
            if first + rows.num_rows > start:
                yield Batch(first, rows, self._checksum, ahead and ahead[: rows.num_rows])
            first, ahead = first + rows.num_rows, ahead and ahead[rows.num_rows :]  # other columns may cut it short
            if may_grow and not ahead:
                self._row_bytes = (1 + rows.get_total_buffer_size()) / max(1, rows.num_rows)
                for each in readers:
                    each.reader.set_batch_size(self._grown(least))

    def _grown(self, least: int) -> int:
        return max(least, min(_GROWTH * least, int(_LARGE_BYTES / self._row_bytes), 2 * self._content.room))

    def _with_int96(self, columns: list[str] | None) -> list[str]:
        pairs = () if self._fine is None else zip(self.schema, self._fine.schema_arrow, strict=True)
        names = (one.name for one, other in pairs if one != other)
        return list(dict.fromkeys(name for name in names if columns is None or name in columns))

    def _for_large_batches(self, group: Any) -> Any:
        """Return a reader that leaves the texts of a row group as numbers where it has few different ones."""
        texts = {each.name for each in self.schema if each.type in (pa.string(), pa.large_string())}
        stored = (index for index, leaf in enumerate(self._leaves) if leaf.name == leaf.path and leaf.name in texts)
        chunks = ((index, group.column(index)) for index in stored)
        few = [
            i for i, each in chunks if each.has_dictionary_page and each.total_uncompressed_size < 3 * group.num_rows
        ]
        return self._again(coerce_int96_timestamp_unit="us", read_dictionary=few or None, buffer_size=_LARGE_READ)


def _within_budget(
    decode: Callable[[int, bool], Iterator[Batch]], start: int, held: int, part: int, *, may_grow: bool
) -> Iterator[Batch]:
    """Yield the batches of a row group from the row `start` on. Its decoder holds about `held` bytes.

    While other files have used up the budget, `part` batches are decoded at once and the decoder is dropped. That takes
    more time, because Parquet can only be decoded from the beginning of a row group.
    """
    while _decoders and sum(_decoders.copy().values()) + held > _DECODER_BUDGET:
        if not (batches := list(islice(decode(start, False), part))):
            return
        start = batches[-1].first + batches[-1].rows.num_rows
        yield from batches
        if len(batches) < part:
            return
    _decoders[key := object()] = held
    try:
        yield from decode(start, may_grow)
    finally:
        del _decoders[key]


@contextmanager
def open_arrow(content: Content, stop: Event) -> Iterator[ColumnarFile]:
    """Give an Arrow file or stream. Raises: as `open_parquet`."""
    with ExitStack() as stack:
        pieces = stack.enter_context(closing(content.pieces(stop)))
        stream = _Stream(pieces)
        refusal = partial(wrong_format, wanted="an Arrow file or stream", own="Arrow")
        if stream.peek(8).startswith(b"\xff" * 4):
            with _explain_end(content, stream):
                reader = ipc.open_stream(stream, options=ipc.IpcReadOptions(use_threads=False))
            yield ColumnarFile(reader.schema, lambda: None, lambda *_: _stream_batches(content, reader, stream))
            return
        if not stream.peek(8).startswith(b"ARROW1"):
            raise refusal(content.name, stream.peek(8))
        if isinstance(content.place, Path) and not is_pipe(content.place):
            pieces.close()
            file = stack.enter_context(content.seekable(stop))
        else:
            file = stack.enter_context(spooled(iter(lambda: stream.read(PIECE), b""), stop))
        opened = _ArrowFile(content, file, _checksum(content, file, b"ARROW1", refusal))
        yield ColumnarFile(opened.schema, opened.count, opened.batches)


class _ArrowFile:
    def __init__(self, content: Content, file: IO[bytes], checksum: int) -> None:
        self._content, self._file, self._checksum = content, file, checksum
        with _explain_damage(content):
            self.schema = self._reader(None).schema
            self._narrow = self._reader([0] if len(self.schema) else None)
            """The index of the file does not say how many rows a batch has, but one column does."""

    def _reader(self, fields: list[int] | None) -> Any:
        return ipc.open_file(self._file, options=ipc.IpcReadOptions(use_threads=False, included_fields=fields))

    def _rows_in(self, number: int) -> int:
        return int(self._narrow.get_batch(number).num_rows)

    def count(self) -> int:
        with _explain_damage(self._content):
            return sum(map(self._rows_in, range(self._narrow.num_record_batches)))

    def batches(self, columns: list[str] | None, start: int, _: bool) -> Generator[Batch, None, None]:
        with _explain_damage(self._content):
            reader = self._reader(None if columns is None else [*map(self.schema.get_field_index, columns)] or [0])
            first, rest, last = 0, 0, reader.num_record_batches - 1
            with suppress(Exception):  # damage is reported when that batch is read
                rest = self._rows_in(last) if last > 0 else 0  # the others mostly have one size
            for number in range(last + 1):
                if first < start and first + (count := self._rows_in(number)) <= start:
                    first += count
                    continue
                rows = reader.get_batch(number)
                rows.validate(full=True)  # a damaged offset would crash the process
                count = rows.num_rows
                self._content.records = first + count + (count * (last - number - 1) + rest) * (number < last)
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
    """Pieces as a file for pyarrow, with a checksum of the bytes that were read."""

    closed = False

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces, self._held = pieces, bytearray()
        self.checksum, self.offset, self.ended = 0, 0, False

    def peek(self, least: int) -> bytes:
        while len(self._held) < least and not self.ended:
            piece = next(self._pieces, b"")
            self._held += piece
            self.ended = not piece
        return bytes(self._held)

    def read(self, size: int) -> bytes:
        data = self.peek(size)[:size]
        del self._held[:size]
        self.offset += len(data)
        self.checksum = zlib.crc32(data, self.checksum)
        return data


def _checksum(content: Content, file: IO[bytes], mark: bytes, refusal: Callable[[str, bytes], Exception]) -> int:
    """Check that a file begins and ends with the mark of its format, and return what identifies it."""
    head, tail, checksum = identify(file)
    if not head.startswith(mark):
        raise refusal(content.name, head)
    if not tail[len(mark) :].endswith(mark):
        raise _cut_off(content)
    return checksum


def _cut_off(content: Content) -> CutOffError:
    return CutOffError(f"{content.name} is cut off before its end; wait until it is written, or copy it again")


@contextmanager
def _explain_end(content: Content, stream: _Stream) -> Iterator[None]:
    try:
        with _explain_damage(content):
            yield
    except OSError as error:
        if stream.ended:
            raise _cut_off(content) from error
        raise


@contextmanager
def _explain_damage(content: Content) -> Iterator[None]:
    try:
        yield
    except (pa.ArrowException, OSError, UnicodeError) as error:
        if str(error).startswith(content.name):
            raise
        raise OSError(
            f"{content.name} cannot be read: {str(error).strip()}; if it is damaged, copy it again"
        ) from error


__all__ = ["Batch", "ColumnarFile", "open_arrow", "open_parquet"]
