"""PooledFile: lets a source read thousands of files in turns, although a process may open only some hundred.

A PooledFile that gets one of the `MAX_OPEN` slots keeps its descriptor until it is closed. The others remember their
offset, open their file for each read, and close it again.
"""

from __future__ import annotations

import errno
import io
import os
from pathlib import Path
from threading import BoundedSemaphore
from typing import Any

from streamweave_lab.state.system_files import open_to_read

MAX_OPEN = 48
"""How many such files of the whole process stay open. The others are opened for each read."""

_HEAD_BYTES = 1024
_SLOTS = BoundedSemaphore(MAX_OPEN)


class PooledFile(io.RawIOBase):
    """A regular file to read. A read raises FileNotFoundError if the file was removed or replaced between reads."""

    _file: io.FileIO | None = None
    """The open file, if this object has a slot."""

    def __init__(self, path: Path) -> None:
        self.name = path
        self._offset = 0
        self._identity: tuple[os.stat_result, bytes] | None = None
        """The stat result and the first bytes that the file had when it was first opened."""
        self._close_unless_kept(self._open())  # a missing file fails now

    def readable(self) -> bool:
        """Return True."""
        return True

    def seekable(self) -> bool:
        """Return True."""
        return True

    def tell(self) -> int:
        """Return the position."""
        return self._offset

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        """Go to a position, and return it."""
        if whence == os.SEEK_END:
            start = self.stat().st_size
        elif whence == os.SEEK_CUR:
            start = self._offset
        else:
            start = 0
        if start + offset < 0:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        self._offset = start + offset
        return self._offset

    def read(self, size: int = -1) -> bytes:
        """Return at most `size` bytes."""
        file = self._file or self._open()
        try:
            file.seek(self._offset)
            data = file.read(size)
        finally:
            self._close_unless_kept(file)
        self._offset += len(data)
        return data

    def readinto(self, buffer: Any) -> int:
        """Fill a buffer, and return how many bytes it got."""
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def stat(self) -> os.stat_result:
        """Return `os.fstat` of the file."""
        file = self._file or self._open()
        try:
            return os.fstat(file.fileno())
        finally:
            self._close_unless_kept(file)

    def close(self) -> None:
        """Close the file."""
        file, self._file = self._file, None
        if file is not None:
            file.close()
            _SLOTS.release()
        super().close()

    def _open(self) -> io.FileIO:
        """Open the file, check that it is still the same one, and keep it open if a slot is free."""
        if self.closed:
            raise ValueError(f"{self.name} is closed")
        file = open_to_read(self.name)
        try:
            self._check_identity(file)
        except BaseException:
            file.close()
            raise
        if _SLOTS.acquire(blocking=False):
            self._file = file
        return file

    def _close_unless_kept(self, file: io.FileIO) -> None:
        if file is not self._file:
            file.close()

    def _check_identity(self, file: io.FileIO) -> None:
        """Remember the file when it is first opened. Later, raise FileNotFoundError if it is another one.

        The first bytes are compared too, because a new file may get the inode of a deleted one.
        """
        now = os.fstat(file.fileno())
        if self._identity is None:
            self._identity = now, file.read(_HEAD_BYTES)
            return
        before, head = self._identity
        is_modified = (now.st_size, now.st_mtime_ns) != (before.st_size, before.st_mtime_ns)
        if not os.path.samestat(before, now) or (is_modified and file.read(len(head)) != head):
            raise FileNotFoundError(f"{self.name} was replaced while it was being read")
