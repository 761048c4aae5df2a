"""Buffer encoded state in a temporary file instead of memory, while a store writes or reads it.

A `Spool` is a sequence of bytes that only grows, and a `SpoolSpan` stands for a part of it. The file has no name, and
disappears with the last of them, or with the process. Few bytes need no file. Nothing depends on it either: without a
writable folder or enough room, the bytes stay in memory.
"""

from __future__ import annotations

import os
from _thread import start_new_thread
from contextlib import suppress
from dataclasses import dataclass
from io import FileIO
from threading import Lock
from weakref import WeakSet, finalize

from streamweave_lab.errors import StateError

IN_MEMORY_BYTES = 500_000
"""So many bytes are gathered before they go to the file."""
_FREE_BYTES = 200_000_000
"""A spool leaves this much room on its disk, and twice its own size, because the store may be there too."""
_FOLDER_ON_DISK = "/var/tmp"  # noqa: S108 - the file is private
_MOST_FILES = 100
"""A process may open few files, on macOS 256, and its store and connectors need some too."""
_WITH_FILES: WeakSet[Spool] = WeakSet()


class Spool:
    """Bytes of which the first are in a file, and the rest in memory. For any thread; its methods may block."""

    def __init__(self) -> None:
        self.size = 0
        self._file: FileIO | None = None
        self._rest = bytearray()
        self._lock = Lock()

    def write(self, data: bytes | memoryview) -> None:
        """Append bytes."""
        with self._lock:
            self._rest += data
            self.size += len(data)
            if len(self._rest) >= IN_MEMORY_BYTES:
                with suppress(OSError, MemoryError):  # the bytes are kept, so the caller must not bring them again
                    self._move_to_file()

    def read(self, start: int, end: int) -> bytes:
        """Return the bytes between two offsets. Raises: StateError."""
        with self._lock:
            in_file = self.size - len(self._rest)
            try:
                parts = self._read_file(start, min(end, in_file))
            except OSError as error:
                raise StateError(
                    f"a temporary file with state in {_folder()} cannot be read: {error}; set TMPDIR to another folder"
                ) from error
            if end > in_file:
                parts.append(bytes(self._rest[max(0, start - in_file) : end - in_file]))
        return b"".join(parts)

    def _read_file(self, start: int, end: int) -> list[bytes]:
        parts = []
        while self._file is not None and start < end:
            parts.append(_read_at(self._file, start, end - start))
            if not parts[-1]:
                raise OSError("its end is missing")
            start += len(parts[-1])
        return parts

    def _move_to_file(self) -> None:
        from shutil import disk_usage
        from tempfile import TemporaryFile

        folder = _folder()
        if disk_usage(folder).free < _FREE_BYTES + 2 * self.size:
            return
        if self._file is None:
            if len(_WITH_FILES) >= _MOST_FILES:
                return
            self._file = TemporaryFile(buffering=0, prefix="streamweave-", dir=folder)  # noqa: SIM115 - see `finalize`
            finalize(self, _close_soon, self._file).atexit = False  # a run may still be suspended at the exit
            _WITH_FILES.add(self)
        self._file.seek(self.size - len(self._rest))
        written = self._file.write(self._rest)
        del self._rest[:written]


@dataclass(frozen=True, slots=True)
class SpoolSpan:
    """A part of a spool. Like a memoryview, it has a length and slices, and `bytes(span)` reads it."""

    spool: Spool
    start: int
    end: int

    def __len__(self) -> int:
        return self.end - self.start

    def __getitem__(self, part: slice) -> SpoolSpan:
        start, end, _ = part.indices(len(self))
        return SpoolSpan(self.spool, self.start + start, self.start + end)

    def __bytes__(self) -> bytes:
        return self.spool.read(self.start, self.end)


def _read_at(file: FileIO, start: int, size: int) -> bytes:
    """Read up to `size` bytes. A forked process shares the file's position, so use that only where nothing forks."""
    if hasattr(os, "pread"):
        return os.pread(file.fileno(), min(size, 2**30), start)  # macOS refuses 2 GB
    file.seek(start)
    return file.read(size)


def _folder() -> str:
    """Return the folder for the files. Unless the user has chosen one, avoid /tmp, which is often in memory."""
    from tempfile import gettempdir

    if "TMPDIR" not in os.environ and os.access(_FOLDER_ON_DISK, os.W_OK):
        return _FOLDER_ON_DISK
    return gettempdir()


def _close_soon(file: FileIO) -> None:
    """Close a file in a thread, because freeing a large one would block the event loop."""
    try:
        start_new_thread(file.close, ())  # a `Thread` takes locks, which a finalizer must not
    except RuntimeError:  # Python is ending, or may have no more threads
        file.close()
