"""Ledger: hidden notes on where each writer has put its rows, for going back to a savepoint."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

from streamweave_lab.connectors.files.write.growing_file import replace_durably
from streamweave_lab.state.system_files import patiently, sync_folder

_KEPT = 1_000
"""How many notes stay while the graph has no savepoint."""


class Ledger:
    """The numbered notes of all writers of the files at `path`. Each is on the disk before the rows that it is about.

    A note is a file of its own, so a stale worker can only write the same one again.
    """

    def __init__(self, path: Path, keeps_all: Callable[[], bool] = bool) -> None:
        self._folder, self._keeps_all = path.with_name(f".{path.name}.commits") / "ledger-1", keeps_all
        self._added = 0

    def numbers(self) -> dict[str, list[int]]:
        """Return the numbers of each writer's notes, in order."""
        found: dict[str, list[int]] = {}
        for file in self._folder.glob("*.note"):
            writer, _, number = file.stem.partition(".")
            found.setdefault(writer, []).append(int(number))
        return {writer: sorted(numbers) for writer, numbers in found.items()}

    def read(self, writer: str, number: int) -> bytes:
        """Return a note."""
        return self._file(writer, number).read_bytes()

    def add(self, writer: str, number: int, note: bytes = b"") -> None:
        """Write or replace a note durably."""
        if not self._folder.exists():
            self._folder.mkdir(parents=True, exist_ok=True)
            sync_folder(self._folder.parent)
        file = self._file(writer, number)
        if note or file.exists():
            draft = self._folder / f"{uuid4().hex}.draft"  # two workers may write the same note at once
            replace_durably(draft, [note])
            patiently(draft.replace, file)
        else:
            file.touch()
        sync_folder(self._folder)
        if self._added % _KEPT == 0:
            self._forget_oldest()
        self._added += 1

    def remove(self, writer: str, number: int) -> None:
        """Remove a note durably."""
        self._file(writer, number).unlink(missing_ok=True)
        sync_folder(self._folder)

    def move_to(self, bin_: Path) -> None:
        """Remove all notes, because their files are replaced."""
        with suppress(FileNotFoundError):
            self._folder.rename(bin_ / self._folder.name)

    def clear(self) -> None:
        """Delete all notes, where no other worker can be writing."""
        with suppress(FileNotFoundError):
            shutil.rmtree(self._folder)

    def _forget_oldest(self) -> None:
        files = [*self._folder.glob("*.note")]
        if len(files) > _KEPT and not self._keeps_all():
            with suppress(FileNotFoundError):
                for file in sorted(files, key=lambda file: file.stat().st_mtime_ns)[:-_KEPT]:
                    file.unlink()

    def _file(self, writer: str, number: int) -> Path:
        return self._folder / f"{writer}.{number}.note"
