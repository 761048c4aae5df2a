"""Records: a batch of consecutive records, as the parsers of Parquet, Arrow, XLSX and JSON array files yield it.

Each record has a checksum. A checkpoint saves that of the last record that was sent, and a resumed run compares it, to
notice a file that has been replaced. A record that cannot become an item stays in its batch as an `UndecodedInput`,
which later leaves the source by the port `error`.
"""

from __future__ import annotations

import os
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Any, NamedTuple

from streamweave_lab.connector_base.splits.split import UndecodedInput
from streamweave_lab.connectors.files.compression import CHUNK_BYTES


def bad_record(raw: Any, reason: str) -> UndecodedInput:
    """Return the stand-in for a record that could not become an item."""
    return UndecodedInput(raw, ValueError(reason))


class Repeated(Sequence[int]):
    """A sequence that has the same checksum `count` times, without the memory of a list."""

    def __init__(self, checksum: int, count: int) -> None:
        self._checksum = checksum
        self._indexes = range(count)

    def __len__(self) -> int:
        return len(self._indexes)

    def __getitem__(self, index: Any) -> Any:
        selected = self._indexes[index]
        return Repeated(self._checksum, len(selected)) if isinstance(selected, range) else self._checksum


class Records(NamedTuple):
    """Some records that follow each other in a file."""

    first: int
    """How many records of the file are before them."""
    items: Any
    """A list, or a `Columns`, which holds the same rows as arrays."""
    checksums: Sequence[int]
    """For each record, a checksum that changes if the file's content up to that record does."""
    detected: Mapping[str, str]
    """The findings about the format, such as the encoding, for the run's status."""

    def after(self, count: int) -> Records:
        """Return the records without the first `count`."""
        return Records(self.first + count, self.items[count:], self.checksums[count:], self.detected)


def identify(file: IO[bytes]) -> tuple[bytes, bytes, int]:
    """Return the first bytes of a file, its last bytes, and a checksum of both and of its size.

    This identifies a file whose format has its index at the end. The file must be at its beginning, and is left there.
    """
    head, size = file.read(CHUNK_BYTES), file.seek(0, os.SEEK_END)
    file.seek(max(0, size - CHUNK_BYTES))
    tail = file.read(CHUNK_BYTES)
    file.seek(0)
    return head, tail, zlib.crc32(b"%d %b%b" % (size, head, tail))


def with_types(records: Records, convert: Callable[[Any], Any] | None, place: str) -> Records:
    """Convert the items in place, and refuse those that do not fit.

    `place` begins the error message, before the record's number, as in "a.parquet, row".
    """
    if convert is not None:
        for index, item in enumerate(records.items):
            try:
                records.items[index] = item if type(item) is UndecodedInput else convert(item)
            except ValueError as error:
                records.items[index] = bad_record(item, f"{place} {records.first + index + 1}: {error}")
    return records
