"""RecordFile: reads one file of records from where it was left. Everything here happens in the source's thread."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Generator
from contextlib import closing, suppress
from pathlib import Path
from threading import Event
from typing import NamedTuple

from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.records.batches import Records
from streamweave_lab.connectors.files.urls import Url

ReadRecords = Callable[[Content, str, int, Event], Generator[Records, None, None]]


class Progress(NamedTuple):
    """How far one file was read."""

    taken: int = 0
    checksum: int = 0
    version: str | None = None
    """The version of the file that was read to its end; "" if that is unknown; None if it was not read to its end."""


class OtherFileError(Exception):
    """The file is not the one of which some records were read."""


class Piece(NamedTuple):
    """The result of one read."""

    batches: list[Records]
    has_ended: bool
    error: Exception | None = None
    """The error that came after these batches."""


class Glance(NamedTuple):
    """The first record of a file whose turn has not come, and some more in a tenth of their memory."""

    first: Piece
    packed: bytes = b""

    def rest(self) -> Piece:
        """Return the other records."""
        piece: Piece = pickle.loads(self.packed)  # noqa: S301 - this process has just packed them
        return piece


class RecordFile:
    """The records of a file after `progress`."""

    def __init__(self, read: ReadRecords, content: Content, name: str, progress: Progress, stop: Event) -> None:
        self.content = content
        self._batches = self._after(read(content, name, max(0, progress.taken - 1), stop), progress, stop)

    def read(self, records: int, room: int) -> Piece:
        """Return batches until they have so many records, or the file ends. Each has at most about `room`."""
        self.content.room, batches = room, []
        try:
            for batch in self._batches:
                batches.append(batch)
                if (records := records - len(batch.items)) <= 0:
                    return Piece(batches, has_ended=False)
        except Exception as error:  # the records before it are sent first
            return Piece(batches, has_ended=True, error=error)
        return Piece(batches, has_ended=True)

    def glance(self, records: int) -> Glance:
        """Read about so many records and close the file. A small file then need not be opened again."""
        with closing(self):
            piece = self.read(records, records)
        batches = [batch for batch in piece.batches if batch.items]
        if not batches:
            return Glance(piece)
        head = batches[0]
        first = Piece([head._replace(items=list(head.items[:1]), checksums=head.checksums[:1])], has_ended=False)
        with suppress(Exception):  # a user's class may refuse it
            if records > 1 and piece.error is None and all(isinstance(each.items, list) for each in batches):
                return Glance(first, pickle.dumps(piece._replace(batches=[head.after(1), *batches[1:]]), -1))
        return Glance(first)

    def close(self) -> None:
        """Close the file."""
        self._batches.close()

    def _after(
        self, batches: Generator[Records, None, None], progress: Progress, stop: Event
    ) -> Generator[Records, None, None]:
        is_same = progress.taken == 0
        with closing(batches):
            for records in batches:
                if stop.is_set():
                    raise InterruptedError("the source was closed")
                if not is_same:
                    if (sent := progress.taken - records.first) > len(records.items):
                        continue
                    if records.checksums[sent - 1] != progress.checksum:
                        break
                    is_same, records = True, records.after(sent)
                if compression := self.content.compression:
                    records = records._replace(detected={**records.detected, "compression": compression})
                yield records
        if not is_same:
            raise OtherFileError


def version_of(place: Path | Url) -> str:
    """Return a text that changes when a file does; "" if there is none."""
    if isinstance(place, Url):
        return place.version
    try:
        facts = place.stat()
    except OSError:  # its reader reports that
        return ""
    return f"{facts.st_size}:{facts.st_mtime_ns}"
