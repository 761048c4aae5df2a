"""Recovery: what a resume on one loop does with the spools and files from after its checkpoint."""

from __future__ import annotations

import lzma
import os
import zlib
from collections.abc import Generator, Iterable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from streamweave_lab.connector_base.destination import begun_anew
from streamweave_lab.connectors.files.write.file_names import numbered_file
from streamweave_lab.connectors.files.write.growing_file import replace_durably
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK, Part, Spools
from streamweave_lab.errors import StateError

if TYPE_CHECKING:
    from streamweave_lab.connector_base.undoable import Mark
    from streamweave_lab.graph.node import Node

_UNREADABLE = (ValueError, EOFError, lzma.LZMAError, zlib.error)


class Recovery:
    """Continues from `mark`. Making one changes no file, and a crash at any step leaves enough to do it again.

    Raises: StateError if the sink has other columns now, or a later run has begun to write here.
    """

    def __init__(self, sink: Node, spools: Spools, mark: Mark, *, last_file: int | None = None) -> None:
        """With the number of its `last_file`, the writer need not be the last one to have begun here."""
        self._sink, self._spools, self._writer = sink, spools, mark["writer"]
        self.part = Part(**mark["part"])
        """The file with which the run continues."""
        spools.restore_schema(mark["schema"])
        if last_file is None and spools.counts.is_taken_from(self._writer):
            raise begun_anew(sink, spools.path)
        self._last_file = spools.counts.read().get(self._writer, -1) if last_file is None else last_file
        self._last_schema = spools.saved_schema(self._writer) or spools.format.schema

    def check(self) -> None:
        """Raise StateError if the rows of the checkpoint are in a file that has changed. This changes nothing."""
        if self.part.rows and not self._spool_has_part() and self._file(self.part.number).exists():
            with closing(self._read_back()) as blocks:
                if not self._begins_with_part(blocks):
                    raise self._changed()

    def take_back(self) -> int:
        """Remove all rows after the checkpoint, and return their number."""
        spools, writer, number, later = self._spools, self._writer, self.part.number, self._later_rows()
        if self.part.rows and not self._cut_spool():
            self._take_back_file()
        first_unwanted = self.part.number if number or not self.part.rows else 1
        for each in range(first_unwanted, self._last_file + 1):
            self._file(each).unlink(missing_ok=True)
        for each in spools.numbers(writer):
            if each < number:
                spools.finish(writer, each, spools.format.schema)
            elif each > number or not self.part.rows:
                spools.discard(writer, each)
        return later

    def keep(self) -> int:
        """Continue after all whole rows that were written, and return how many came after the checkpoint."""
        spools, writer, number, later = self._spools, self._writer, self.part.number, self._later_rows()
        if not later and self._last_file < max(1, number):
            return self.take_back()
        numbers = spools.numbers(writer)
        if self._last_schema is None and later:
            self._set_aside(numbers)
            return later
        spools.restore_schema(self._last_schema)
        if last := max(number, self._last_file, *numbers):
            for each in numbers:
                if self._cut_torn_row(each).rows:
                    spools.finish(writer, each, self._last_schema)
                else:
                    spools.discard(writer, each)
            self.part = Part(last + 1)
            return later
        if not numbers:  # the file stays until one with its rows and the next ones replaces it
            with self._file(0).open("rb") as file:
                replace_durably(self._spool(0), spools.format.read_back(file, self._last_schema))
        self.part = self._cut_torn_row(0)
        return later

    # --- Look ---

    def _file(self, number: int) -> Path:
        return numbered_file(self._spools.path, number)

    def _spool(self, number: int) -> Path:
        return self._spools.spool(self._writer, number)

    def _later_rows(self) -> int:
        first = self.part.number
        last = max(first, self._last_file, *self._spools.numbers(self._writer))
        return max(0, self._rows_in(first) - self.part.rows) + sum(map(self._rows_in, range(first + 1, last + 1)))

    def _rows_in(self, number: int) -> int:
        """Return how many rows a spool has, or else its file; 0 if that was moved away or cannot be read."""
        with suppress(FileNotFoundError), self._spool(number).open("rb") as spool:
            return sum(1 for _ in self._spools.format.whole_rows(spool))
        if number <= self._last_file:
            with suppress(FileNotFoundError, *_UNREADABLE), self._file(number).open("rb") as file:
                return self._spools.format.count(file)
        return 0

    def _spool_has_part(self) -> bool:
        with suppress(FileNotFoundError), self._spool(self.part.number).open("rb") as spool:
            return self._begins_with_part(iter(partial(spool.read, BLOCK), b""))
        return False

    def _read_back(self) -> Generator[bytes, None, None]:
        """Yield the rows of the checkpoint's file as its spool had them, and perhaps some later ones."""
        row_format, size = self._spools.format, 0
        # A later row may not fit the types of the checkpoint. The checksum finds real damage.
        with self._file(self.part.number).open("rb") as file, suppress(*_UNREADABLE):
            for data in row_format.read_back(file, row_format.schema):
                yield data
                if (size := size + len(data)) >= self.part.size:
                    return

    def _begins_with_part(self, blocks: Iterable[bytes]) -> bool:
        left, checksum = self.part.size, 0
        for block in blocks:
            checksum = zlib.crc32(block[:left], checksum)
            left -= len(block)
            if left <= 0:
                return self.part.checksum in (None, checksum)
        return False

    def _changed(self) -> StateError:
        path = self._file(self.part.number)
        return StateError(f"{self._sink!r}: {path} has changed since the checkpoint; restore it, or move it away")

    # --- Change ---

    def _cut_spool(self) -> bool:
        """Cut the spool back to the checkpoint. Return False if it does not have those rows."""
        if fits := self._spool_has_part():
            _cut(self._spool(self.part.number), self.part.size)
        return fits

    def _cut_torn_row(self, number: int) -> Part:
        """Remove the half row that a crash may have left at the end of a spool, and return what it has then."""
        part, path = Part(number, since=self.part.since), self._spool(number)
        with path.open("rb") as spool:
            for row in self._spools.format.whole_rows(spool):
                part.size, part.rows, part.checksum = (
                    part.size + len(row),
                    part.rows + 1,
                    zlib.crc32(row, part.checksum or 0),
                )
        if path.stat().st_size > part.size:
            _cut(path, part.size)
            self._warn(f"a crash has left half a row for {self._file(number)}, which was removed")
        return part

    def _take_back_file(self) -> None:
        """Make the spool again from its file, which was finished after the checkpoint."""
        number = self.part.number
        if not (path := self._file(number)).exists():
            self._warn(
                f"{path} was moved or deleted; if it has rows from after the checkpoint, these are written again"
            )
            self.part = Part(number + 1 if number else 0)
            return
        self._spools.discard(self._writer, number)
        if number and self._rows_in(number) == self.part.rows:  # as after a suspend: it stays as its readers know it
            self.part = Part(number + 1)
            return
        replace_durably(self._spool(number), self._read_back())
        if not self._cut_spool():
            self._spools.discard(self._writer, number)
            raise self._changed()

    def _set_aside(self, numbers: list[int]) -> None:
        """Continue in a new file, and save the rows of a version that did not keep their columns next to them."""
        for each in numbers:
            place = self._spool(each).rename(self._spool(each).with_suffix(".rows"))
            self._warn(f"the columns of the rows after the checkpoint are not known, so these stay in {place}")
        if (last := max(self.part.number, self._last_file, *numbers)) or self._file(0).exists():
            self.part = Part(last + 1)

    def _warn(self, text: str) -> None:
        self._sink.tell("sink.file_changed", text, "warning")


def _cut(path: Path, size: int) -> None:
    with path.open("r+b") as file:
        file.truncate(size)
        os.fsync(file.fileno())
