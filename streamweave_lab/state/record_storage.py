"""Record storage: where a store keeps the record, which is the history of its runs' Statuses and events.

The record is a flat set of named, append-only files. It lies apart from the checkpoints and shares no lock with them,
so it can never hold them up. This module has the protocol, and its implementations for memory, a local folder and
a folder behind a URL. A store hands out its record storage by the public method `record_shelf()`.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from streamweave_lab.state.stores.folder_files import RemoteFiles
from streamweave_lab.state.system_files import as_private_as_folder, patiently


class RecordStorage(Protocol):
    """Append-only files under plain names. All methods may block and raise; one thread at a time calls them.

    A store of your own keeps a record if its class has a method `record_shelf()` that returns such an object without
    blocking. Its `str()` names the place in messages, so it must not show a password.
    """

    def sizes(self) -> dict[str, int]:
        """Return the size in bytes of every file, by name. This creates nothing."""

    def read(self, name: str) -> bytes | None:
        """Return a file; None if there is none."""

    def append(self, name: str, data: bytes) -> None:
        """Add bytes to the end of a file, which is created if it is missing."""

    def delete(self, name: str) -> None:
        """Delete a file, if it exists."""

    def free_bytes(self) -> int | None:
        """Return how much room is left on the disk that the checkpoints use too; None if that is not known."""

    def close(self) -> None:
        """Close what is open. The next call opens it again."""


Shelf = RecordStorage
"""The name of the protocol in earlier releases."""


def record_storage_of(store: object) -> RecordStorage | None:
    """Return a new record storage of a store; None if the store keeps no record. This never blocks."""
    # Ask the class, because a user's wrapper may pass on every attribute of one of our stores.
    if not hasattr(type(store), "record_shelf"):
        return None
    storage: RecordStorage | None = store.record_shelf()  # type: ignore[attr-defined]  # its class has it
    return storage


class MemoryRecordStorage:
    """Record storage in this process. One thread may write while others read."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}

    def sizes(self) -> dict[str, int]:
        """Return the size in bytes of every file, by name."""
        return {name: len(data) for name, data in self.files.copy().items()}

    def read(self, name: str) -> bytes | None:
        """Return a file; None if there is none."""
        return self.files.get(name)

    def append(self, name: str, data: bytes) -> None:
        """Add bytes to the end of a file."""
        self.files[name] = self.files.get(name, b"") + data

    def delete(self, name: str) -> None:
        """Delete a file, if it exists."""
        self.files.pop(name, None)

    def free_bytes(self) -> None:
        """Return None, because no disk is used."""

    def close(self) -> None:
        """Do nothing."""


class FolderRecordStorage:
    """Record storage in a folder on this machine. The folder above it must exist.

    `mode` returns the permissions with which the folder is created. By default it is for its owner alone.
    """

    def __init__(self, folder: str | os.PathLike[str], mode: Callable[[], int] = lambda: 0o700) -> None:
        self._folder = Path(folder).absolute()
        self._mode = mode

    def __str__(self) -> str:
        return str(self._folder)

    def sizes(self) -> dict[str, int]:
        """Return the size of every file."""
        sizes = {}
        with suppress(FileNotFoundError, NotADirectoryError), os.scandir(self._folder) as entries:
            for entry in entries:
                with suppress(FileNotFoundError):  # its writer has just deleted it
                    sizes[entry.name] = entry.stat().st_size
        return sizes

    def read(self, name: str) -> bytes | None:
        """Return the content of a file."""
        with suppress(FileNotFoundError):
            return (self._folder / name).read_bytes()
        return None

    def append(self, name: str, data: bytes) -> None:
        """Add to a file. This does not wait for the disk, which would hold up the checkpoints that do."""
        if not self._folder.is_dir():
            self._folder.mkdir(self._mode(), exist_ok=True)
        with open(self._folder / name, "ab", opener=as_private_as_folder) as file:
            file.write(data)

    def delete(self, name: str) -> None:
        """Delete a file."""
        with suppress(FileNotFoundError):
            patiently((self._folder / name).unlink)  # on Windows, this waits for programs that have it open

    def free_bytes(self) -> int | None:
        """Return the room on the folder's disk; None if the disk does not tell its size."""
        disk = shutil.disk_usage(self._folder.parent)
        return disk.free if disk.total else None

    def close(self) -> None:
        """Do nothing: no file stays open."""


class RemoteRecordStorage:
    """Record storage in `folder` under the URL `base`. Such files cannot grow, so each append rewrites the file."""

    def __init__(self, files: RemoteFiles, folder: str, base: str) -> None:
        self._files = files
        self._folder = folder
        self._base = base
        self._last_name = ""
        self._last_content = b""
        """The file that was written last, so that the next append need not download it."""

    def __str__(self) -> str:
        return f"{self._base.rstrip('/')}/{self._folder}"

    def sizes(self) -> dict[str, int]:
        """Return the size of every file."""
        return self._files.sizes(self._folder)

    def read(self, name: str) -> bytes | None:
        """Return the content of a file."""
        return self._files.read(f"{self._folder}/{name}")

    def append(self, name: str, data: bytes) -> None:
        """Write a file again, with more at its end."""
        earlier = self._last_content if name == self._last_name else self.read(name)
        whole = (earlier or b"") + data
        self._files.add_files(self._folder, [(name, whole)])
        self._last_name = name
        self._last_content = whole

    def delete(self, name: str) -> None:
        """Delete a file."""
        self._files.delete(f"{self._folder}/{name}")

    def free_bytes(self) -> None:
        """Return None: such filesystems do not tell."""

    def close(self) -> None:
        """Do nothing: no file stays open."""
