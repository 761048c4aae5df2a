"""Notes: what the writers of a folder or table have done, as the names of empty files in its hidden folder.

One listing reads them all, readers such as Polars skip them, and no writer overwrites those of another. A name is
`notes/<run>.<writer>.<kind>.<value>`, with these kinds:

    begun    the writer has begun to publish its rows up to this number, or with 0 to stage rows
    done     it has published so many rows; a table keeps that count in its own log instead
    ended    another writer has taken over, so this one must publish nothing more
    empty    its shard has ended without rows
    plain    it has written a file under a name of the user's choice; see `object_files.py`
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from streamweave_lab.connectors.files.objects import ObjectFolder


class WriterNote(NamedTuple):
    """One note."""

    run: str
    writer: str
    kind: str
    value: str


class Notes:
    """The notes in the folder `hidden`, as they were when this object was made, and those added through it."""

    def __init__(self, folder: ObjectFolder | None, hidden: str) -> None:
        self._folder = folder
        self._place = f"{hidden}/notes"
        names = [name.rpartition("/")[2].split(".") for name in folder.versions(self._place)] if folder else []
        self.all = {WriterNote(*parts) for parts in names if len(parts) == len(WriterNote._fields)}

    @property
    def writers(self) -> set[str]:
        """All writers that have a note."""
        return {note.writer for note in self.all}

    def of(self, writer: str, kind: str) -> list[WriterNote]:
        """Return a writer's notes of one kind."""
        return [note for note in self.all if (note.writer, note.kind) == (writer, kind)]

    def count(self, writer: str, kind: str) -> int:
        """Return the highest value of a kind; 0 without a note."""
        return max((int(note.value) for note in self.of(writer, kind)), default=0)

    def add(self, run: str, writer: str, kind: str, value: object = 0) -> None:
        """Write a note, unless it exists. Without a folder, there is no output to note anything about."""
        note = WriterNote(run, writer, kind, str(value))
        if self._folder is not None and note not in self.all:
            self._folder.touch(f"{self._place}/{'.'.join(note)}")
            self.all.add(note)

    def set_count(self, run: str, writer: str, kind: str, value: int) -> None:
        """Write a note in place of the known ones of its kind."""
        self.add(run, writer, kind, value)
        self.remove([note for note in self.of(writer, kind) if note.value != str(value)])

    def remove(self, notes: Collection[WriterNote]) -> None:
        """Delete notes."""
        if self._folder is not None:
            self._folder.delete(f"{self._place}/{'.'.join(note)}" for note in notes)
        self.all.difference_update(notes)
