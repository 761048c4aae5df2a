"""GrowingFile: a file that one writer appends to, and that can be cut back. It notices changes by other programs."""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from io import FileIO
from pathlib import Path
from threading import Lock
from typing import Any, Literal

from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explained
from streamweave_lab.state.system_files import lock, patiently, sync_folder

_DISK_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
TAIL = 1024
"""How many bytes before a position identify a file."""

Change = Literal["", "deleted", "moved", "replaced", "cut", "longer"]
"""What another program has done to a file: deleted or renamed it, put another file at its path, shortened it, or
appended to it."""


class GrowingFile:
    """The file at `path`, which is created if it does not exist. Everything is written to its end.

    Raises: StateError, naming `node`, if another writer has it; OSError that names the file.
    """

    def __init__(self, path: Path, node: str) -> None:
        self.path, self._node = path, node
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | getattr(os, "O_BINARY", 0)
        try:
            # Without Python's buffer: if the disk is full, that would write its content again when the file is closed.
            self._file = FileIO(os.open(path, flags, 0o666), "r+")
        except OSError as error:
            raise explained(path, "written", error) from error
        _lock(self._file, path, node)
        self._number = os.fstat(self._file.fileno()).st_ino
        self.size = self._file.seek(0, os.SEEK_END)
        """Its size in bytes, as far as this writer knows."""
        self.tail = self.read(max(0, self.size - TAIL))
        """Its last bytes."""
        self._is_durable = False
        self._sync_lock = Lock()
        try:
            sync_folder(path.parent)
        except BaseException:  # the error keeps this object, and with it the lock
            self._file.close()
            raise

    # --- Write ---

    def append(self, data: bytes) -> int:
        """Write all of `data`, or nothing. Return the byte at which it begins. Raises: OSError that names the file."""
        rest, before = memoryview(data), self.size
        self._is_durable = False
        while rest:
            try:
                written = self._file.write(rest)
            except OSError as error:
                with suppress(OSError):
                    self.cut(before)
                raise self._write_error(error) from error
            self.size += written
            rest = rest[written:]
        self.tail = data[-TAIL:] if len(data) >= TAIL else (self.tail + data)[-TAIL:]
        self.size = self._file.tell()  # another program may just have emptied it
        return self.size - len(data)

    def end_line(self) -> None:
        """End the last line, if it has no end."""
        if self.tail and not self.tail.endswith(b"\n"):
            self.append(b"\n")

    def cut(self, size: int) -> None:
        """Keep only the first `size` bytes."""
        self._file.truncate(size)
        self.look_again()

    def make_durable(self) -> None:
        """Wait until everything that was written is on the disk. Can be called from any thread.

        Raises: OSError if it is not, or if the file was closed before.
        """
        with self._sync_lock:
            if self._is_durable:
                return
            self._is_durable = True  # set before the sync, which may miss what is written during it
            try:
                os.fsync(self._file.fileno())
            except (OSError, ValueError) as error:
                self._is_durable = False
                raise OSError(f"{self._node}: {self.path} is not on the disk: {error}") from error

    def close(self) -> None:
        """Make everything durable, and release the file for another writer."""
        try:
            self.make_durable()
        finally:
            self._file.close()

    # --- Look ---

    @property
    def is_closed(self) -> bool:
        """Whether it was closed."""
        return self._file.closed

    def change(self) -> Change:
        """Return what another program has done to the file since the last write."""
        here = os.fstat(self._file.fileno())
        try:
            if not os.path.samestat(here, self.path.stat()):
                return "replaced"
        except (FileNotFoundError, NotADirectoryError):
            return "moved" if here.st_nlink else "deleted"
        return "" if here.st_size == self.size else "cut" if here.st_size < self.size else "longer"

    def look_again(self) -> None:
        """Accept the file as it is now."""
        self.size = self._file.seek(0, os.SEEK_END)
        self.tail = self.read(max(0, self.size - TAIL))

    def mark(self) -> dict[str, Any]:
        """Return what identifies the file later: its number on the disk, its size, and a digest of its last bytes."""
        return self._mark(self.size, self.tail)

    def mark_at(self, size: int) -> dict[str, Any]:
        """Return the mark that the file had when it had `size` bytes."""
        start = max(0, size - TAIL)
        mark = self._mark(size, self.read(start)[: size - start])
        self._file.seek(0, os.SEEK_END)
        return mark

    def folder(self) -> Path:
        """Return the folder in which the file is now, or at least was."""
        try:
            return Path(f"/proc/self/fd/{self._file.fileno()}").readlink().parent
        except (OSError, ValueError):  # this is not Linux, or the file is closed
            return self.path.parent

    def ends_line(self, size: int) -> bool:
        """Return whether a line ends after exactly `size` bytes."""
        if not 0 < size <= self.size:
            return not size
        self._file.seek(size - 1)
        return self._file.read(1) == b"\n"

    def read(self, start: int) -> bytes:
        """Return everything from the byte `start` on."""
        self._file.seek(start)
        return self._file.readall()

    # --- Internal ---

    def _mark(self, size: int, tail: bytes) -> dict[str, Any]:
        return {"file": self._number, "bytes": size, "tail": digest(tail)}

    def _write_error(self, error: OSError) -> OSError:
        if error.errno not in _DISK_FULL:
            return explained(self.path, "written", error)
        full = type(error)(f"{self.path} cannot be written: {error.strerror}; free space there, and start again")
        full.errno = error.errno
        return full


def _lock(file: FileIO, path: Path, node: str, *, only_to_look: bool = False) -> None:
    try:
        lock(file.fileno(), shared=only_to_look)
    except BlockingIOError as error:
        file.close()
        raise StateError(
            f"{node}: another sink or process is writing {path}; wait until it ends, or draw several edges to one "
            f"sink to write them to one file"
        ) from error  # this cause shows that trying again later may help


def check_free(path: Path, node: str) -> None:
    """Raise the error with which a `GrowingFile` would refuse an existing file. This changes nothing."""
    try:
        file = FileIO(os.open(path, os.O_RDWR), "r+")
    except FileNotFoundError:
        return
    except OSError as error:
        raise explained(path, "written", error) from error
    with file:
        _lock(file, path, node, only_to_look=True)


def check_can_create(path: Path, folder: Path) -> None:
    """Raise OSError, naming `path`, unless files can be made in `folder`. This changes nothing."""
    if not folder.is_dir():
        number = errno.ENOTDIR if folder.exists() else errno.ENOENT
    elif os.access(folder, os.W_OK | os.X_OK):
        return
    else:
        number = errno.EROFS if sys.platform != "win32" and os.statvfs(folder).f_flag & os.ST_RDONLY else errno.EACCES
    raise explained(path, "written", OSError(number, os.strerror(number)))


def replace_durably(path: Path, blocks: Iterable[bytes]) -> None:
    """Give a file this content in one step."""
    new = path.with_name(f"{path.name}.new")
    with new.open("wb") as file:
        file.writelines(blocks)
        file.flush()
        os.fsync(file.fileno())
    patiently(new.replace, path)
    sync_folder(path.parent)


def digest(tail: bytes) -> str:
    """Return a short text that identifies some bytes."""
    return sha256(tail).hexdigest()[:32]
