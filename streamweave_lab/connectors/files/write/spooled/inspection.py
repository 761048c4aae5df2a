"""Inspection: look whether the spools and files of a sink still have the rows that a checkpoint counts.

Rows are *gone* if they waited in a spool that is lost, if the only file of a sink is missing, or if its whole folder or
its hidden notes went together with the files. A resume is then refused, unless the user insists.

Other finished files may be missing for a good reason, because readers move them to an archive or upload and delete
them. A resume only warns of those.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

from streamweave_lab.connector_base.destination import Gone
from streamweave_lab.connectors.files.write.spooled.spools import Part, Spools
from streamweave_lab.helpers.showing import how_many, some_of

_MAX_FILES = 1_000
"""For how many of the newest numbered files to look."""


class Expected(NamedTuple):
    """What a checkpoint says of a writer, which is the name of a sink in one run, or on one shard."""

    writer: str
    staged: list[Part]
    """How far its spools were filled."""
    written: int
    """How many rows it had written in all."""
    progress: int
    """What `Counts` should have for it."""
    keys: Mapping[int, str] = MappingProxyType({})
    """The partition of each spool."""


class Inspection(ABC):
    """Compares the spools and files with what is `expected`."""

    def __init__(self, spools: Spools, expected: Expected) -> None:
        self._spools = spools
        self._expected = expected
        self._writer = expected.writer
        self._staged = [part for part in expected.staged if part.size]
        self._written = expected.written
        self._has_notes = bool(spools.counts.read())

    def rows_gone(self) -> Gone | None:
        """Return which rows are gone. Warn of finished files that a reader may have taken."""
        lost = self._lost_parts()
        intact_rows = sum(part.rows for part in self._staged if self._is_staged(part))
        if why := self._why_files_are_gone():
            return Gone(why, max(0, self._written - intact_rows))
        if lost and not self._spools.counts.is_taken_from(self._writer):  # otherwise the check names the other run
            why = f"the unfinished files of {self._spools.path} in {self._spools.counts.folder} were deleted or cut"
            return Gone(why, sum(part.rows for part in lost))
        if missing := self._missing_files():
            names = some_of([str(file.relative_to(self._spools.path.parent)) for file in missing], 3)
            self._spools.warn(
                f"{how_many(len(missing), 'finished file')} of {self._spools.path} went missing ({names}); a resume "
                f"does not write those rows again, so unless a reader has taken them, start without resume="
            )
        return None

    def give_up(self) -> None:
        """Let the writer continue without the missing rows."""
        spools = self._spools
        lost = self._lost_parts()
        spools.folder.mkdir(parents=True, exist_ok=True)
        for part in lost:
            spools.give_up(self._writer, part, self._expected.keys.get(part.number))
        self._forget_files()
        if not self._has_notes:
            spools.own_files().begin()
            spools.counts.raise_to(self._writer, self._expected.progress)

    def _is_staged(self, part: Part) -> bool:
        spool = self._spools.spool(self._writer, part.number)
        size = spool.stat().st_size if spool.exists() else 0
        return size + self._spools.bytes_given_up(spool) >= part.size

    def _lost_parts(self) -> list[Part]:
        return [part for part in self._staged if not self._is_staged(part) and not self._was_finished(part.number)]

    @abstractmethod
    def _was_finished(self, number: int) -> bool:
        """Return whether a spool has become a file."""

    @abstractmethod
    def _why_files_are_gone(self) -> str:
        """Return a clause if finished files are missing in a way that no reader explains; otherwise ""."""

    @abstractmethod
    def _missing_files(self) -> list[Path]:
        """Return the finished files that are not in their places."""

    @abstractmethod
    def _forget_files(self) -> None:
        """Make `_why_files_are_gone` accept the files as they are."""


class FileInspection(Inspection):
    """Inspects a sink without partitions. `has_gone_on` says that it has finished the spool of the checkpoint."""

    def __init__(self, spools: Spools, expected: Expected, *, has_gone_on: bool) -> None:
        super().__init__(spools, expected)
        (self._current,) = expected.staged
        self._has_gone_on = has_gone_on and self._has_notes
        self._has_files = not spools.replacement(self._writer).owes_all

    def _was_finished(self, number: int) -> bool:
        return self._has_files and (self._is_there(number) or (number > 0 and self._has_gone_on))

    def _is_there(self, number: int) -> bool:
        file = self._spools.file(self._writer, number)
        return file.exists() and (file.stat().st_size > 0 or not self._written)

    def _why_files_are_gone(self) -> str:
        spools, current = self._spools, self._current
        if current.number:  # only a shard goes on to numbered files after file 0
            had_only_file = 0 in spools.files_by_writer().get(self._writer, ())
        else:
            had_only_file = bool(self._lost_parts()) and self._has_files
        if had_only_file and not self._is_there(0):
            return f"{spools.path} was moved, deleted or emptied"
        has_finished_rows = self._written > current.rows
        if has_finished_rows and not self._has_notes and not any(map(Path.exists, self._finished_files())):
            return f"the files of {spools.path} were moved or deleted"
        return ""

    def _finished_files(self) -> list[Path]:
        numbers = range(max(0, self._current.number - _MAX_FILES), self._current.number)
        return [self._spools.file(self._writer, number) for number in numbers]

    def _missing_files(self) -> list[Path]:
        own = self._spools.own_files()
        return [file for file in self._finished_files() if self._has_files and own.has_lost(file)]

    def _forget_files(self) -> None:
        if self._has_files and not self._is_there(self._current.number):
            self._spools.file(self._writer, self._current.number).unlink(missing_ok=True)  # if anything, it is empty
        if 0 in self._spools.files_by_writer().get(self._writer, ()) and self._why_files_are_gone():
            self._spools.ledger.remove(self._writer, 0)
