"""RecordFile: reads one Parquet, Arrow, XLSX or JSON array file, beginning after the records that were read before.

`RecordReader` calls it, usually in a background thread. The format's own parser is passed in as a `ReadRecords`. To
continue a file, the last record that was read is parsed again, and its checksum shows whether the file is still the
same one.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Generator
from contextlib import closing, suppress
from pathlib import Path
from threading import Event
from typing import NamedTuple

from streamweave_lab.connectors.files.places import Content, check_stop
from streamweave_lab.connectors.files.read.records.batches import Records
from streamweave_lab.connectors.files.urls import Url

ReadRecords = Callable[[Content, str, int, Event], Generator[Records, None, None]]
"""A parser. It gets the content, the file's name, how many records it may skip, and the event that stops it."""


class Progress(NamedTuple):
    """How far one file was read."""

    taken: int = 0
    """How many records were read."""
    checksum: int = 0
    """The checksum of the last of them."""
    version: str | None = None
    """None until the file has been read to its end. Then its `version_of` at that time, or "" if that is unknown."""


class OtherFileError(Exception):
    """The file is not the one of which some records were read."""


class ReadResult(NamedTuple):
    """The result of one read."""

    batches: list[Records]
    has_ended: bool
    error: Exception | None = None
    """The error that came after these batches."""


class Peek(NamedTuple):
    """The result of a brief read at the start of a file, to learn its first event time.

    Thousands of files may wait like this for their turn in a merge by time. So the records after the first are kept
    pickled, which takes about a tenth of the memory.
    """

    first: ReadResult
    """Has only the first record, if there is one."""
    pickled_others: bytes = b""
    """A ReadResult with the records after the first; empty if they were not kept."""

    def others(self) -> ReadResult:
        """Return the records after the first. Call this only if `pickled_others` is not empty."""
        result: ReadResult = pickle.loads(self.pickled_others)  # noqa: S301 - this process has pickled them
        return result


class RecordFile:
    """The records of a file after `progress`."""

    def __init__(self, read: ReadRecords, content: Content, name: str, progress: Progress, stop: Event) -> None:
        self.content = content
        may_skip = max(0, progress.taken - 1)  # all but the last record that was read, whose checksum is needed
        self._batches = self._batches_after(read(content, name, may_skip, stop), progress, stop)

    def read(self, min_records: int, max_batch_records: int) -> ReadResult:
        """Read batches until they have at least `min_records` records, or the file ends.

        The parser is asked to keep each batch to `max_batch_records`. Its error is returned, and not raised.
        """
        self.content.max_records_at_once = max_batch_records
        batches = []
        count = 0
        try:
            for batch in self._batches:
                batches.append(batch)
                count += len(batch.items)
                if count >= min_records:
                    return ReadResult(batches, has_ended=False)
        except Exception as error:  # the records before it are sent first
            return ReadResult(batches, has_ended=True, error=error)
        return ReadResult(batches, has_ended=True)

    def peek(self, min_records: int) -> Peek:
        """Read about `min_records` records and close the file. If they are all it has, it need not be opened again."""
        with closing(self):
            result = self.read(min_records, min_records)
        batches = [batch for batch in result.batches if batch.items]
        if not batches:
            return Peek(result)
        head = batches[0]
        first = ReadResult([head._replace(items=list(head.items[:1]), checksums=head.checksums[:1])], has_ended=False)
        are_rows = all(isinstance(each.items, list) for each in batches)  # and not arrays of columns
        if min_records > 1 and result.error is None and are_rows:
            with suppress(Exception):  # a user's class may refuse to be pickled
                others = result._replace(batches=[head.after(1), *batches[1:]])
                return Peek(first, pickle.dumps(others, pickle.HIGHEST_PROTOCOL))
        return Peek(first)  # the other records will be read again

    def close(self) -> None:
        """Close the file."""
        self._batches.close()

    def _batches_after(
        self, batches: Generator[Records, None, None], progress: Progress, stop: Event
    ) -> Generator[Records, None, None]:
        """Yield the records that follow `progress`. Raises: OtherFileError if the last one before them differs."""
        is_verified = progress.taken == 0
        with closing(batches):
            for records in batches:
                check_stop(stop)
                if not is_verified:
                    already_read = progress.taken - records.first  # `first` is the batch's index in the file
                    if already_read > len(records.items):
                        continue
                    if records.checksums[already_read - 1] != progress.checksum:
                        break
                    is_verified = True
                    records = records.after(already_read)
                if compression := self.content.compression:
                    records = records._replace(detected={**records.detected, "compression": compression})
                yield records
        if not is_verified:
            raise OtherFileError


def version_of(place: Path | Url) -> str:
    """Return a text that changes when a file does; "" if there is none."""
    if isinstance(place, Url):
        return place.version
    try:
        status = place.stat()
    except OSError:  # its reader reports that
        return ""
    return f"{status.st_size}:{status.st_mtime_ns}"
