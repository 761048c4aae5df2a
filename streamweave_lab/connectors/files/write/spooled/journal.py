"""SpoolJournal: how a CSV, Parquet or Arrow sink writes outside a cluster.

Each row is appended at once to a *spool*, a hidden staging file. When that is full, or the run ends, it is converted
into the real file. The conversion is slow, so it is a *chore*: the sink's driver, which calls all public methods here,
gets it from `next_chore`, runs it in a thread, and meanwhile holds back further rows. The driver first calls `check`,
then `begin` for a new run or `go_back` for a resumed one.

A checkpoint saves a *mark*: the `writer` (the name of this sink in this run), the columns, and the `Part`, which says
which file is being filled and how far. A crash may leave rows and whole files from after the mark. `Recovery` removes
or keeps them.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from dataclasses import asdict
from typing import Any
from zlib import crc32

from streamweave_lab.connector_base.destination import Gone, Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, new_writer
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import GrowingFile
from streamweave_lab.connectors.files.write.replacement import Replacement
from streamweave_lab.connectors.files.write.spooled.destination import SpoolWriter
from streamweave_lab.connectors.files.write.spooled.recovery import Recovery
from streamweave_lab.connectors.files.write.spooled.spools import Part
from streamweave_lab.connectors.files.write.spooled.taking_back import return_writer, take_back_files
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.state.file_errors import explain_errors

MUCH_BYTES = 1 << 21
"""The event loop does not convert more rows than fill so many bytes of spools."""


class LockedSpools(Undoable):
    """The base class of both journals. It checks the files, holds the lock and saves the schema."""

    def __init__(self, sink: FileSink, destination: SpoolWriter) -> None:
        self._sink = sink
        self._destination = destination
        self._spools = destination.spools
        self._writer = new_writer(sink)
        self._lock_file: GrowingFile | None = None
        """An empty file whose lock keeps other runs out; None while it is not held."""
        self._schema: Any = None
        """The schema that is saved next to the spool. It fits all rows that were appended."""
        self._has_begun = False
        self._is_abandoned = False
        self._ends_well = False

    def check(self, mark: Mark | None) -> None:
        """Raise an exception if the files cannot be written, are in use, or do not fit the sink's `mode` or `mark`."""
        if mark is None:
            self._destination.check()  # a new run needs the same checks as in a cluster
        else:
            self._spools.check_access(self._sink.name)
            with explain_errors(self._spools.path, "read"):
                self._check_mark(mark)

    def rows_gone(self, mark: Mark) -> Gone | None:
        """Return which rows of a checkpoint the spools and files lack."""
        return self._destination.rows_gone_since(mark)

    def suspend(self) -> None:
        """Have `close` replace old files even if there are no rows."""
        self._ends_well = True

    def abandon(self) -> None:
        """Have `close` leave the rows in their spools that would replace old files."""
        self._is_abandoned = True

    def check_taking_back(self, mark: Mark) -> None:
        """Adopt the columns of a savepoint's `mark`. Raises: StateError if the sink was given others."""
        self._spools.restore_schema(mark["schema"])

    def close(self) -> None:
        """Make a file of the rows so far, because this run may never be resumed, and release the files."""
        try:
            if self._has_begun:
                self._finish_all()
                self._replace_without_rows()
        finally:
            self._has_begun = False  # so that a second call writes nothing
            self._release()

    @property
    def _replacement(self) -> Replacement:
        return self._spools.replacement(self._writer)

    def _must_replace_without_rows(self) -> bool:
        return self._ends_well and self._replacement.owes_all

    def _replace_without_rows(self) -> None:
        if self._must_replace_without_rows():
            with explain_errors(self._spools.path, "written"):
                self._replacement.end_without_rows()

    def _tell_of_rows_held_back(self, rows: int) -> None:
        if rows:
            text = (
                f"{self._sink.name} keeps the old files of {self._spools.path} and does not publish "
                f"{how_many(rows, 'new row')}, because the run has not ended well"
            )
            self._sink.tell("sink.old_output_kept", text, "warning")

    def _acquire_lock(self) -> None:
        if self._lock_file is None:
            with explain_errors(self._spools.path, "written"):
                self._spools.counts.folder.mkdir(exist_ok=True)  # the sink's hidden folder
            self._lock_file = GrowingFile(self._spools.lock, self._sink.name)

    def _release(self) -> None:
        lock = self._lock_file
        self._lock_file = None
        if lock is not None:
            lock.close()

    def _save_schema(self) -> None:
        if (schema := self._spools.format.schema) is not self._schema:
            self._spools.save_schema(self._writer, schema)
            self._schema = schema

    @abstractmethod
    def _check_mark(self, mark: Mark) -> None:
        """Raise StateError if the files do not fit the mark of a checkpoint."""

    @abstractmethod
    def _finish_all(self) -> None:
        """Make files of all rows."""


class SpoolJournal(LockedSpools):
    """Appends rows to a spool at once. Making a file of a full spool is a chore.

    `spools` knows the paths, the format and the size limits of the sink's files, and converts a spool into a file.
    Files are numbered from 1. The number 0 stands for the single file of a sink without limits, whose name has none.
    """

    def __init__(self, sink: FileSink, destination: SpoolWriter) -> None:
        super().__init__(sink, destination)
        self._part = Part(0)  # `begin` or `go_back` sets the real one
        self._spool_file: GrowingFile | None = None
        """The spool of `_part`; None until it is needed."""
        self._overflow: list[bytes] = []
        """Appended rows that wait for the next spool."""
        self._is_full = False
        """Whether the spool must become a file before any further row is written."""
        self._has_ended = False

    def begin(self) -> None:
        """Begin a new run. The sink's `mode` says whether the files of earlier runs are kept or replaced."""
        self._acquire_lock()
        with explain_errors(self._spools.path, "written"):
            self._part = self._spools.first_part()
            self._spools.begin(self._writer)
        self._has_begun = True

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Take back or keep the rows and files from after `mark`. Return the number of rows."""
        self._acquire_lock()
        with explain_errors(self._spools.path, "written"):
            recovery = Recovery(self._sink, self._spools, mark)
            rows = recovery.keep() if keep else recovery.take_back()
        self._writer = mark["writer"]
        self._part = recovery.part
        self._has_begun = True
        self._set_deadline()
        return rows

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Roll back to a savepoint: remove the later rows of this sink, and of shards on which it no longer runs."""
        # `given_up` describes the savepoint. The lambda is called for this sink, and for its copy on each such shard.
        return self._sink._take_back_with(lambda sink: take_back_files(sink, given_up, return_writer))

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write the rows that fit into the present file. The chore that finishes that file writes the others.

        No row is refused, so the result is empty. Only other kinds of Undoable need `is_wanted`.
        """
        self._save_schema()
        fitting = self._fill(pending.rows, start=0)
        self._overflow = pending.rows[fitting:] if fitting < len(pending.rows) else []
        return Written()

    def look(self) -> None:
        """Count the present file as full if it is old enough. The driver calls this at the time `due`."""
        if self.due is not None and self._sink.clock.now() >= self.due:
            self._is_full = True

    def next_chore(self) -> Callable[[], None] | None:
        """Return the work of finishing a full file, for the sink's thread; None if there is none."""
        if self._is_full:
            return self._finish_files
        return self._replace_without_rows if self._has_ended and self._must_replace_without_rows() else None

    def has_much_work(self, mark: Mark | None) -> bool:
        """Return whether a large file must be read back or finished."""
        size = mark["part"]["size"] if mark and not self._has_begun else self._part.size
        is_finished = self._has_ended and not self._is_full
        return size > MUCH_BYTES and not is_finished

    def mark(self) -> Mark:
        """Return the columns, the present file, and how many of its rows belong to the run so far."""
        return {"writer": self._writer, "part": asdict(self._part), "schema": self._spools.format.schema}

    def sync(self) -> None:
        """Wait until all rows are on the disk. Earlier spools were synced when they were closed."""
        if file := self._spool_file:
            file.make_durable()

    def finish(self) -> None:
        """Count the last file as full, at the end of the input. File 0 is written even if it has no rows."""
        self._ends_well = True
        if not self._has_ended:
            self._has_ended = True
            self._is_full = self._part.rows > 0 or self._part.number == 0

    def _check_mark(self, mark: Mark) -> None:
        Recovery(self._sink, self._spools, mark).check()

    def _finish_all(self) -> None:
        if self._is_abandoned and self._replacement.owes_all:
            self._tell_of_rows_held_back(self._part.rows + len(self._overflow))
            return
        self._finish_files()  # the full ones
        if self._part.rows or self._must_replace_without_rows():  # the last one, which is partly filled
            self.finish()
            self._finish_files()
        self._spools.drop_schema(self._writer)

    def _release(self) -> None:
        try:
            self._close_spool()
        finally:
            super()._release()

    def _open_spool(self) -> GrowingFile:
        if self._spool_file is None:
            self._spool_file = GrowingFile(self._spools.spool(self._writer, self._part.number), self._sink.name)
        return self._spool_file

    def _close_spool(self) -> None:
        try:
            if self._spool_file is not None:
                self._spool_file.close()
        finally:
            self._spool_file = None

    def _fill(self, rows: list[bytes], start: int) -> int:
        """Write the rows from the index `start` that fit into the present file. Return the index after them."""
        part = Part(**vars(self._part))  # a copy, so that a failed write counts nothing
        end, is_full, data = part.fill(rows, start, self._spools.limits, self._sink.clock.wall())
        self._open_spool().append(data)
        part.checksum = crc32(data, part.checksum or 0)
        self._part = part
        self._is_full = is_full
        self._set_deadline()
        return end

    def _finish_files(self) -> None:
        """Finish each full file, and write the rows that wait. After an error, the next call does the rest."""
        done = 0
        try:
            while self._is_full or done < len(self._overflow):
                if self._is_full:
                    self._finish_file()
                else:
                    done = self._fill(self._overflow, done)
        finally:
            del self._overflow[:done]
        self._spools.format.table.compare()

    def _finish_file(self) -> None:
        number = self._part.number
        if not self._part.rows:  # otherwise a spool that somebody has deleted would become a file without its rows
            self._open_spool()  # creates it
        self._close_spool()
        self._spools.finish(self._writer, number, self._schema or self._spools.format.schema)
        self._is_full = False
        self.due = None
        # Go on to the next file, except after the end with file 0: a resumed run continues that, so the mark names it.
        if number != 0 or not self._has_ended:
            self._part = Part(number + 1)

    def _set_deadline(self) -> None:
        """Set `due`, at which the driver calls `look`, to the time when the file reaches `max_seconds`."""
        max_seconds = self._spools.limits.seconds
        clock = self._sink.clock
        if max_seconds and self._part.rows and self.due is None:
            age = max(0.0, clock.wall() - self._part.since)  # in wall time, because it may span a restart
            self.due = clock.now() + max_seconds - min(age, max_seconds)
