"""Shelves: where a store keeps the record of its runs, apart from the checkpoints and without their locks."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from streamweave_lab.state.stores.folder_files import RemoteFiles
from streamweave_lab.state.system_files import patiently


class Shelf(Protocol):
    """Pages of bytes under plain file names. All methods may block and raise; one thread at a time calls them.

    A store of your own keeps a record if its class has a method `record_shelf()` that returns a Shelf without
    blocking. `str(shelf)` names the place in messages, so it must not show a password.
    """

    def sizes(self) -> dict[str, int]:
        """Return the size in bytes of every page, by name. This creates nothing."""

    def read(self, name: str) -> bytes | None:
        """Return a page; None if there is none."""

    def append(self, name: str, data: bytes) -> None:
        """Add bytes to the end of a page, which is created if it is missing."""

    def delete(self, name: str) -> None:
        """Delete a page, if it exists."""

    def free_bytes(self) -> int | None:
        """Return how much room is left on the disk that the checkpoints use too; None if that is not known."""

    def close(self) -> None:
        """Close what is open. The next call opens it again."""


def shelf_of(store: object) -> Shelf | None:
    """Return a new shelf of a store; None if it keeps no record. This never blocks."""
    # Ask the class, because a user's wrapper may pass on every attribute of one of our stores.
    if not hasattr(type(store), "record_shelf"):
        return None
    shelf: Shelf | None = store.record_shelf()  # type: ignore[attr-defined]  # its class has it
    return shelf


class FolderShelf:
    """A Shelf whose pages are the files of a folder on this machine. The folder above it must exist.

    With `as_private_as`, only those who may read that file may enter the folder.
    """

    def __init__(self, folder: str | os.PathLike[str], *, as_private_as: Path | None = None) -> None:
        self._folder, self._model = Path(folder).absolute(), as_private_as

    def __str__(self) -> str:
        return str(self._folder)

    def sizes(self) -> dict[str, int]:
        """Return the size of every file; see `Shelf`."""
        sizes = {}
        with suppress(FileNotFoundError, NotADirectoryError), os.scandir(self._folder) as entries:
            for entry in entries:
                with suppress(FileNotFoundError):  # its writer has just deleted it
                    sizes[entry.name] = entry.stat().st_size
        return sizes

    def read(self, name: str) -> bytes | None:
        """Return the content of a file; see `Shelf`."""
        with suppress(FileNotFoundError):
            return (self._folder / name).read_bytes()
        return None

    def append(self, name: str, data: bytes) -> None:
        """Add to a file. This does not wait for the disk, which would hold up the checkpoints that do."""
        if not self._folder.is_dir():
            self._folder.mkdir(self._mode(), exist_ok=True)
        with (self._folder / name).open("ab") as file:
            file.write(data)

    def delete(self, name: str) -> None:
        """Delete a file; see `Shelf`."""
        with suppress(FileNotFoundError):
            patiently((self._folder / name).unlink)

    def free_bytes(self) -> int | None:
        """Return the room on the folder's disk; None if the disk does not tell its size."""
        disk = shutil.disk_usage(self._folder.parent)
        return disk.free if disk.total else None

    def close(self) -> None:
        """Do nothing: no file stays open."""

    def _mode(self) -> int:
        with suppress(FileNotFoundError):
            if self._model is not None:
                mode = self._model.stat().st_mode & 0o666
                return 0o700 | mode | (mode & 0o444) >> 2
        return 0o777


class RemoteShelf:
    """A Shelf in a folder behind a URL. Such files cannot grow, so a page is written whole each time."""

    def __init__(self, files: RemoteFiles, folder: str, base: str) -> None:
        self._files, self._folder, self._base = files, folder, base
        self._last = ("", b"")
        """The name and content of the page that was written last."""

    def __str__(self) -> str:
        return f"{self._base.rstrip('/')}/{self._folder}"

    def sizes(self) -> dict[str, int]:
        """Return the size of every file; see `Shelf`."""
        return self._files.sizes(self._folder)

    def read(self, name: str) -> bytes | None:
        """Return the content of a file; see `Shelf`."""
        return self._files.read(f"{self._folder}/{name}")

    def append(self, name: str, data: bytes) -> None:
        """Write a file again, with more at its end."""
        whole = (self._last[1] if self._last[0] == name else self.read(name) or b"") + data
        self._files.add_files(self._folder, [(name, whole)])
        self._last = (name, whole)

    def delete(self, name: str) -> None:
        """Delete a file; see `Shelf`."""
        self._files.delete(f"{self._folder}/{name}")

    def free_bytes(self) -> None:
        """Return None: such filesystems do not tell."""

    def close(self) -> None:
        """Do nothing: no file stays open."""
