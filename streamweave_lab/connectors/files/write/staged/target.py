"""Target: the folder or table in which a sink publishes its staged files."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from math import inf
from pathlib import Path
from typing import Any, NamedTuple

from streamweave_lab.connectors.files.objects import ObjectFolder
from streamweave_lab.connectors.files.write.partitioned.open_parts import KeyMaker
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.spooled.spools import Limits, RowFormat
from streamweave_lab.connectors.files.write.staged.notes import Notes
from streamweave_lab.connectors.files.write.staged.saved import Claim, PublishedFile, StagedFile
from streamweave_lab.graph.fields.fields import field_reader


class Change(NamedTuple):
    """The files that a writer adds and removes in one step."""

    run: str
    writer: str
    rows: int
    """How many rows the writer has published afterwards."""
    schema: Any
    added: Sequence[tuple[StagedFile, Path]]
    """Each with its spool."""
    removed: Sequence[PublishedFile]
    claim: Claim | None


class Target(ABC):
    """A place for files. Making one opens nothing. Its methods may wait, except `settled` and `reader_of`.

    Each step of the publisher begins with `look`. The other methods answer from what that has found.
    """

    is_table = False
    """Whether all open files are released together, and a release appears in one commit."""
    format: RowFormat
    limits: Limits
    identity: Any = None
    """Plain data that says how the rows are partitioned."""
    keys: KeyMaker | None = None
    partitioning: Partitioning | None = None
    """Set if a file is finished once event time has passed its partition."""
    folder: ObjectFolder | None
    """None while a table does not exist, and so has no location."""
    hidden: str
    """The name in `folder` under which the notes and chunks are."""
    notes: Notes

    def look(self) -> None:
        """Read the present state. This changes nothing."""
        self.notes = Notes(self.folder, self.hidden)

    def reader_of(self, name: str) -> Callable[[Any], object]:
        """Return a function that reads a field of `keys` from an item."""
        return field_reader(name)

    def chunks_of(self, writer: str) -> str:
        """Return the name under which a writer's chunks are."""
        return f"{self.hidden}/staged/{writer}"

    def make_folder(self, schema: Any) -> ObjectFolder:
        """Return the `folder`, and create a table if there is none without it."""
        assert self.folder is not None  # noqa: S101 - a target that may lack it overrides this
        return self.folder

    def settled(self) -> Any:
        """Return the format's `schema` for files that are about to be released."""
        return self.format.schema

    @property
    def waiting_since(self) -> float:
        """Since when the store has not answered a request; infinity if none is under way."""
        return inf if self.folder is None else self.folder.waiting_since

    @abstractmethod
    def prepare(self, claim: Claim | None) -> None:
        """Learn the columns of the output that stays. Raises: StateError if the sink cannot write here."""

    @abstractmethod
    def check_new_run(self, mode: str) -> None:
        """Raise FileExistsError if the `mode` of a run that is not resumed refuses what is there."""

    @abstractmethod
    def published(self, writer: str) -> int:
        """Return how many rows a writer has published."""

    @abstractmethod
    def files_of(self, writer: str) -> list[PublishedFile]:
        """Return the files of a writer that are in the output as it has written them."""

    @abstractmethod
    def why_gone(self, writer: str, rows: int, last: StagedFile) -> str:
        """Return why the `rows` that a writer has published are gone, or "". `last` is its last file."""

    def has_claimed(self, writer: str, name: str) -> bool:
        """Return whether a writer has noted that it writes a file under this name, which lacks its tag."""
        return False

    def empty_files(self) -> list[StagedFile]:
        """Return the files that a run without rows writes."""
        return []

    @abstractmethod
    def apply(self, change: Change) -> bool:
        """Make a change. Return False if another commit has come since `look`, so that nothing was changed."""

    def fetch(self, file: PublishedFile, local: Path) -> None:
        """Copy a published file, with all columns of its rows."""
        self.make_folder(None).get(file.name, local)
