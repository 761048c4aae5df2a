"""PooledFile: lets a source read thousands of files in turns, although a process may open only some hundred."""

from __future__ import annotations

import errno
import io
import os
from pathlib import Path
from threading import BoundedSemaphore
from typing import Any

from streamweave_lab.state.system_files import open_to_read

MOST_OPEN = 48
"""How many such files of the whole process stay open. The others are opened for each read."""

_HEAD = 1024
_SLOTS = BoundedSemaphore(MOST_OPEN)


class PooledFile(io.RawIOBase):
    """A regular file to read. A read raises FileNotFoundError if the file was removed or replaced while it was shut."""

    _file: io.FileIO | None = None

    def __init__(self, path: Path) -> None:
        self.name, self._offset = path, 0
        self._known: tuple[os.stat_result, bytes] | None = None
        self._shut(self._open())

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
        start = self.stat().st_size if whence == os.SEEK_END else self._offset if whence == os.SEEK_CUR else 0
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
            self._shut(file)
        self._offset += len(data)
        return data

    def readinto(self, buffer: Any) -> int:
        """Fill a buffer, and return how many bytes it got."""
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def stat(self) -> os.stat_result:
        """Return the facts of the file."""
        file = self._file or self._open()
        try:
            return os.fstat(file.fileno())
        finally:
            self._shut(file)

    def close(self) -> None:
        """Close the file."""
        file, self._file = self._file, None
        if file is not None:
            file.close()
            _SLOTS.release()
        super().close()

    def _open(self) -> io.FileIO:
        if self.closed:
            raise ValueError(f"{self.name} is closed")
        file = open_to_read(self.name)
        try:
            self._check(file)
        except BaseException:
            file.close()
            raise
        if _SLOTS.acquire(blocking=False):
            self._file = file
        return file

    def _shut(self, file: io.FileIO) -> None:
        if file is not self._file:
            file.close()

    def _check(self, file: io.FileIO) -> None:
        """Compare the beginning too, because a new file may get the inode of a deleted one."""
        now = os.fstat(file.fileno())
        if self._known is None:
            self._known = now, file.read(_HEAD)
            return
        before, head = self._known
        is_touched = (now.st_size, now.st_mtime_ns) != (before.st_size, before.st_mtime_ns)
        if not os.path.samestat(before, now) or (is_touched and file.read(len(head)) != head):
            raise FileNotFoundError(f"{self.name} was replaced while it was being read")
