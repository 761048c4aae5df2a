"""Records: what the readers of Parquet, Arrow, XLSX and JSON arrays yield."""

from __future__ import annotations

import os
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Any, NamedTuple

from streamweave_lab.connector_base.splits.split import Refused
from streamweave_lab.connectors.files.compression import PIECE


def bad_record(raw: Any, reason: str) -> Refused:
    """Return the stand-in for a record that could not become an item."""
    return Refused(raw, ValueError(reason))


class Repeated(Sequence[int]):
    """One checksum for many records."""

    def __init__(self, checksum: int, count: int) -> None:
        self._checksum, self._indexes = checksum, range(count)

    def __len__(self) -> int:
        return len(self._indexes)

    def __getitem__(self, index: Any) -> Any:
        found = self._indexes[index]
        return Repeated(self._checksum, len(found)) if isinstance(found, range) else self._checksum


class Records(NamedTuple):
    """Some records that follow each other in a file."""

    first: int
    """How many records of the file are before them."""
    items: Any
    """A list, or a Columns."""
    checksums: Sequence[int]
    """For each record, a number that differs if the file is another one up to there."""
    detected: Mapping[str, str]

    def after(self, count: int) -> Records:
        """Return the records without the first `count`."""
        return Records(self.first + count, self.items[count:], self.checksums[count:], self.detected)


def identify(file: IO[bytes]) -> tuple[bytes, bytes, int]:
    """Return the first and the last bytes of a file that has its index at its end, and a checksum with its size."""
    head, size = file.read(PIECE), file.seek(0, os.SEEK_END)
    file.seek(max(0, size - PIECE))
    tail = file.read(PIECE)
    file.seek(0)
    return head, tail, zlib.crc32(b"%d %b%b" % (size, head, tail))


def with_types(records: Records, convert: Callable[[Any], Any] | None, place: str) -> Records:
    """Convert the items, and refuse those that do not fit. `place` is a text such as "a.parquet, row"."""
    if convert is not None:
        for index, item in enumerate(records.items):
            try:
                records.items[index] = item if type(item) is Refused else convert(item)
            except ValueError as error:
                records.items[index] = bad_record(item, f"{place} {records.first + index + 1}: {error}")
    return records
