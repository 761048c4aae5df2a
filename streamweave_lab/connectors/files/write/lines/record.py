"""Record: a hidden file that says, in order, which run has begun to write where."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, NotRequired, TypedDict

from streamweave_lab.connectors.files.write.growing_file import replace_durably
from streamweave_lab.state.system_files import sync_folder

_MOST_ENTRIES = 1_000
"""How many files a resumed run can find again. While its graph has a savepoint, it can find all."""


class Entry(TypedDict):
    """A place at which a run has begun to write."""

    run: str
    part: int
    """Its number among the entries of the run."""
    mark: dict[str, Any]
    """The mark of the file, taken where the run's first line begins."""
    before: dict[str, Any]
    """The mark of the previous file when the run left it."""
    folder: str
    """The folder in which the previous file was then."""
    own: bool
    """Whether the sink itself has moved the previous file."""
    takeover: NotRequired[str]
    """The run's mode, or "resume", if the lines before may be another run's. No resume removes lines before this."""


class Record:
    """The entries for the files at `path`.

    An entry is on the disk before the first line that follows it. So a crash never leaves lines that nobody knows.
    """

    def __init__(self, path: Path, keeps_all: Callable[[], bool] = bool) -> None:
        self._keeps_all = keeps_all
        self._path = path.with_name(f".{path.name}.streamweave")
        self.entries: list[Entry] = []
        self._is_torn = False
        with suppress(FileNotFoundError):
            for line in self._path.read_text("utf-8").splitlines(keepends=True):
                self._is_torn = not line.endswith("\n")
                with suppress(ValueError):  # an incomplete line, which a crash has left
                    self.entries.append(json.loads(line))

    def after(self, run: str, part: int) -> list[Entry]:
        """Return the entries of `run` after its number `part`, in order."""
        return [entry for entry in self.entries if entry["run"] == run and entry["part"] > part]

    def has_forgotten(self, run: str, part: int) -> bool:
        """Return whether entries of `run` after its number `part` were dropped to make room for later ones."""
        oldest = self.entries[0] if len(self.entries) > _MOST_ENTRIES else None
        return oldest is not None and oldest["run"] == run and oldest["part"] > part + 1

    def takeovers_after(self, run: str, part: int) -> list[Entry]:
        """Return the takeovers of all runs since the entry `part` of `run`, in order."""
        found: list[Entry] = []
        for entry in self.entries:
            if entry["run"] == run and entry["part"] <= part:
                found.clear()
            elif "takeover" in entry:
                found.append(entry)
        return found

    def enter(self, entry: Entry) -> None:
        """Add an entry."""
        is_full = len(self.entries) >= 2 * _MOST_ENTRIES and not self._keeps_all()
        if self._is_torn or is_full:
            self.replace([*(self.entries[-_MOST_ENTRIES:] if is_full else self.entries), entry])
            return
        with self._path.open("a", encoding="utf-8") as file:
            file.write(json.dumps(entry) + "\n")
            file.flush()
            os.fsync(file.fileno())
        if not self.entries:
            sync_folder(self._path.parent)
        self.entries.append(entry)

    def replace(self, entries: list[Entry]) -> None:
        """Keep only these entries."""
        if entries == self.entries:
            return
        if entries:
            replace_durably(self._path, ((json.dumps(entry) + "\n").encode() for entry in entries))
        else:
            self._path.unlink(missing_ok=True)
        self.entries, self._is_torn = entries, False
