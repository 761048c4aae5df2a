"""PartitionSpools: the spools of a sink with `partition_by=`, and the names of the files that they become.

A file has the number of its spool in its name, as in `day=2024-03-01/part-000007.csv`. If the user has named the files
and set no limit, the first file of each key has no number. No name is used twice, or taken from another file.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from streamweave_lab.connectors.files.write.file_names import numbered_file, spare_for_number
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import check_can_create
from streamweave_lab.connectors.files.write.partitioned.notes import (
    FOLDER,
    PartNote,
    add_line,
    folders_of,
    notes_of,
    remove_empty_folders,
)
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.spooled.spools import Limits, Part, RowFormat, Spools
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.system_files import sync_folder

_MAX_GONE = 10_000
"""How many notes stay for files that were moved away."""


class PartitionSpools(Spools):
    """The spools, notes and finished files of one sink on one shard."""

    def __init__(self, sink: FileSink, partitioning: Partitioning, row_format: RowFormat, limits: Limits) -> None:
        super().__init__(sink, row_format, limits)
        self.partitioning = partitioning
        self.folder = self.counts.folder / FOLDER  # apart from the counts, whose folder is listed for each file
        self.has_plain_names = partitioning.names_files and not any(limits)
        self._files_until_tidying = 1
        self._used_names: set[str] | None = None

    def check_access(self, node: str) -> None:
        """Raise an exception if the files cannot be written, or are in use. This changes nothing."""
        if os.path.ismount(self.path):
            raise OSError(
                f"{node}: {self.path} is a disk of its own, but unfinished files wait beside that folder; write to a "
                f"folder inside it, such as {self.path / 'rows'}"
            )
        super().check_access(node)
        if self.path.exists():
            check_can_create(self.path, self.path)

    def begin(self, writer: str) -> None:
        """Keep or refuse the files of earlier runs, or plan to replace them, as `mode` says."""
        old_notes = self._of_others(writer, "*.note") if self.mode == "new" else []
        self.folder.mkdir(parents=True, exist_ok=True)
        super().begin(writer)
        self.forget(PartNote(self._sink, place) for place in old_notes)

    def first_number(self) -> int:
        """Return the number of a new writer's first spool."""
        earlier = self.files_by_writer().values() if self._sink._keeps_old_files() else ()
        return 1 + max((max(numbers) for numbers in earlier), default=0)

    def files_by_writer(self) -> dict[str, list[int]]:
        """Return the numbers of each writer's notes."""
        names = (place.stem.partition("-") for place in self.folder.glob("*.note"))
        return grouped((writer, int(number)) for writer, _, number in names)

    def note(self, writer: str, number: int) -> PartNote:
        """Read the note of a spool."""
        return PartNote(self._sink, self.spool(writer, number).with_suffix(".note"))

    def forget(self, notes: Iterable[PartNote]) -> None:
        """Remove the notes of files that were deleted, and the folders that are empty without those files."""
        for note in notes:
            if note.file is not None:
                remove_empty_folders(self._sink, note.file)
            note.place.unlink(missing_ok=True)
        self._used_names = None
        sync_folder(self.folder)

    def give_up(self, writer: str, part: Part, key: str | None) -> None:
        """Note that the rows of `part` are lost. On a shard its spool goes on, and needs its key."""
        super().give_up(writer, part, key)
        if (spool := self.spool(writer, part.number)).exists():
            add_line(spool.with_suffix(".note"), [key], is_durable=True)

    def _claim_name(self, writer: str, number: int, draft: Path) -> Path:
        note = self.note(writer, number)
        if note.key is None:
            raise StateError(f"{self._sink!r}: {note.place} was deleted; restore it, or start the run anew")
        self._make_room(writer, note.key)
        plain = self.path.parent / self.partitioning.file_of(note.key, self._sink._shard)
        names = [numbered_file(plain, number), spare_for_number(plain, writer, number)]
        if self.has_plain_names and str(plain) not in self._names_used_before(writer):
            names.insert(0, plain)
            self._names_used_before(writer).add(str(plain))
        target = next((name for name in names if not os.path.lexists(name)), None)
        note.read()  # a worker that was thought dead may just have made the file that seemed to be in the way
        if note.file is not None and not note.is_foreign(note.file):
            target = note.file
        if target is None:
            raise StateError(f"{self._sink!r}: another program has changed {names[-1]}; move it away, and resume")
        for folder in reversed(folders_of(self._sink, target)):
            if not folder.is_dir():
                folder.mkdir(exist_ok=True)
                sync_folder(folder.parent)
        note.add_file(target, draft)
        return target

    def _record(self, writer: str, number: int, *, is_counted: bool) -> None:
        """The notes list the files, so the count need only show that there are some."""
        if is_counted and not self.counts.read().get(writer):
            self.counts.raise_to(writer, 1)
        self._files_until_tidying -= 1
        if not self._files_until_tidying:
            self._forget_oldest()

    def _forget_oldest(self) -> None:
        """Delete old notes whose files were moved away, or a service's notes would grow without end."""
        count = sum(map(len, self.files_by_writer().values()))
        notes = notes_of(self._sink) if count > _MAX_GONE else ()
        gone = [note.place for note in notes if note.file and not note.file.exists()]
        with suppress(FileNotFoundError):  # another worker is deleting them too
            for place in sorted(gone, key=lambda place: place.stat().st_mtime_ns)[:-_MAX_GONE]:
                if not place.with_suffix(".spool").exists():
                    place.unlink()
        self._files_until_tidying = max(_MAX_GONE, count - len(gone))

    def _names_used_before(self, writer: str) -> set[str]:
        """Return the names of earlier files that stay. A repeated name could overwrite a file in a reader's archive."""
        if self._used_names is None:
            is_old = self.replacement(writer).is_old
            notes = (note for note in notes_of(self._sink) if not is_old(note.place))
            self._used_names = {str(note.file) for note in notes}
        return self._used_names
