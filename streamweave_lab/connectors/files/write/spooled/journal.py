"""SpoolJournal: how a table file is written on one loop, where a resume takes later rows back."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from typing import Any
from zlib import crc32

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, new_writer
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import GrowingFile
from streamweave_lab.connectors.files.write.spooled.destination import SpoolDestination
from streamweave_lab.connectors.files.write.spooled.recovery import Recovery
from streamweave_lab.connectors.files.write.spooled.spools import Part, Spools
from streamweave_lab.connectors.files.write.spooled.taking_back import take_back_files
from streamweave_lab.state.file_errors import explain_errors


class SpoolJournal(Undoable):
    """Appends rows to a spool at once. Making a file of a full spool is a chore."""

    def __init__(self, sink: FileSink, spools: Spools) -> None:
        self._sink, self._spools = sink, spools
        self._writer, self._part = new_writer(sink), Part(0)
        self._lock: GrowingFile | None = None
        self._file: GrowingFile | None = None
        self._schema: Any = None
        """The schema that is saved next to the spool. It fits all rows that were appended."""
        self._rest: list[bytes] = []
        """Appended rows that wait for the next spool."""
        self._is_full = self._has_begun = self._has_ended = False

    def check(self, mark: Mark | None) -> None:
        """Raise an exception if the files cannot be written, are in use, or do not fit `mode` or `mark`."""
        if mark is None:
            SpoolDestination(self._sink, self._spools).check()
        else:
            self._spools.check_access(self._sink.name)
            with explain_errors(self._spools.path, "read"):
                Recovery(self._sink, self._spools, mark).check()

    def begin(self) -> None:
        """Do with the files of earlier runs what `mode` says."""
        self._hold()
        with explain_errors(self._spools.path, "written"):
            self._part = self._spools.first_part()
            self._spools.begin(self._writer)
        self._has_begun = True

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Take back or keep the rows and files from after `mark`. Return the number of rows."""
        self._hold()
        with explain_errors(self._spools.path, "written"):
            recovery = Recovery(self._sink, self._spools, mark)
            rows = recovery.keep() if keep else recovery.take_back()
        self._writer, self._part, self._has_begun = mark["writer"], recovery.part, True
        self._watch_age()
        return rows

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """See `Undoable`."""
        return self._sink._take_back_with(lambda sink: take_back_files(sink, given_up))

    def check_taking_back(self, mark: Mark) -> None:
        """Raise StateError if the sink has other columns now."""
        self._spools.restore_schema(mark["schema"])

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write the rows that fit into the present file. The chore that finishes it writes the others."""
        if (schema := self._spools.format.schema) is not self._schema:
            self._spools.save_schema(self._writer, schema)
            self._schema = schema
        self._rest = pending.rows[self._fill(pending.rows, 0) :]
        return Written()

    def look(self) -> None:
        """Have the present file finished if it is old enough."""
        if self.due is not None and self._sink.clock.now() >= self.due:
            self._is_full, self.due = True, None

    def next_chore(self) -> Callable[[], None] | None:
        """Hand over the finishing of a file that is full."""
        return self._finish_files if self._is_full else None

    def mark(self) -> Mark:
        """Return the columns, the present file, and how many of its rows belong to the run so far."""
        return {"writer": self._writer, "part": asdict(self._part), "schema": self._spools.format.schema}

    def sync(self) -> None:
        """Wait until all rows are on the disk. Earlier spools were when they were closed."""
        if file := self._file:
            file.make_durable()

    def finish(self) -> None:
        """Have the last file finished. A file without a number is written even if it has no rows."""
        if not self._has_ended:
            self._has_ended, self._is_full = True, bool(self._part.rows or not self._part.number)

    def close(self) -> None:
        """Make a file of the rows so far, because nobody may ever resume this run, and release the files."""
        has_begun, self._has_begun = self._has_begun, False
        try:
            if has_begun:
                self._finish_files()
                if self._part.rows:
                    self.finish()
                    self._finish_files()
        finally:
            self._release()

    def _hold(self) -> None:
        if self._lock is None:
            with explain_errors(self._spools.path, "written"):
                self._spools.counts.folder.mkdir(exist_ok=True)
            self._lock = GrowingFile(self._spools.lock, self._sink.name)

    def _release(self) -> None:
        lock, self._lock = self._lock, None
        try:
            self._close_spool()
        finally:
            if lock is not None:
                lock.close()

    def _spool(self) -> GrowingFile:
        if self._file is None:
            self._file = GrowingFile(self._spools.spool(self._writer, self._part.number), self._sink.name)
        return self._file

    def _close_spool(self) -> None:
        try:
            if self._file is not None:
                self._file.close()
        finally:
            self._file = None

    def _fill(self, rows: list[bytes], start: int) -> int:
        """Write the rows from `start` that fit into the present file, or none. Return where they end."""
        part = Part(**vars(self._part))  # a copy, so that a failed write counts nothing
        end, is_full = part.take(rows, start, self._spools.limits, self._sink.clock.wall())
        data = b"".join(rows[start:end])
        self._spool().append(data)
        part.checksum = crc32(data, part.checksum or 0)
        self._part, self._is_full = part, is_full
        self._watch_age()
        return end

    def _finish_files(self) -> None:
        """Finish each full file, and write the rows that wait. After an error, the next call does the rest."""
        done = 0
        try:
            while self._is_full or done < len(self._rest):
                if self._is_full:
                    self._finish_file()
                else:
                    done = self._fill(self._rest, done)
        finally:
            del self._rest[:done]

    def _finish_file(self) -> None:
        number = self._part.number
        self._spool()
        self._close_spool()
        self._spools.finish(self._writer, number, self._schema or self._spools.format.schema)
        self._is_full, self.due = False, None
        if number or not self._has_ended:  # a resumed run continues the file without a number
            self._part = Part(number + 1)

    def _watch_age(self) -> None:
        seconds, clock = self._spools.limits.seconds, self._sink.clock
        if seconds and self._part.rows and self.due is None:
            self.due = clock.now() + seconds - min(max(0.0, clock.wall() - self._part.since), seconds)
