"""GrowingFile: a locked file that one sink appends to, and can truncate. Also some checks and helpers for such files.

Other programs, such as logrotate, may rename, delete or empty the file meanwhile; `change` finds that out. So that a
resumed run can recognise the file under any name, a checkpoint saves its *mark*:

    {"file": inode number, "bytes": size, "tail": digest of the last 1,024 bytes}

An `append` that fails removes what it has written. A crash may leave half an append, which a resumed run cuts off.
"""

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
from streamweave_lab.state.system_files import lock, patiently, sync_file, sync_folder

_DISK_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
TAIL = 1024
"""How many of a file's last bytes go into its mark."""

Change = Literal["", "deleted", "moved", "replaced", "cut", "longer"]
"""The ways in which another program can change a file: not at all, delete it, rename it, rename it and put another
file at its path, shorten it, or append to it."""


class GrowingFile:
    """The file at `path`, which is created if it does not exist. Everything is written to its end.

    Raises: StateError, which names the sink `node`, if another writer has locked it; OSError that names the file.
    """

    def __init__(self, path: Path, node: str) -> None:
        self.path = path
        self._node_name = node
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | getattr(os, "O_BINARY", 0)
        try:
            # Without Python's buffer: if the disk is full, that would write its content again when the file is closed.
            self._file = FileIO(os.open(path, flags, 0o666), "r+")
        except OSError as error:
            raise explained(path, "written", error) from error
        _lock(self._file, path, node)
        self._inode = os.fstat(self._file.fileno()).st_ino
        self.size = self._file.seek(0, os.SEEK_END)
        """Its size in bytes, as far as this writer knows."""
        self.tail = self.read(max(0, self.size - TAIL))
        """Its last bytes."""
        self._is_durable = False
        """Whether nothing was appended since the last fsync."""
        self._sync_lock = Lock()
        try:
            sync_folder(path.parent)
        except BaseException:  # else the traceback would keep this object alive, and with it the file's lock
            self._file.close()
            raise

    # --- Write ---

    def append(self, data: bytes) -> int:
        """Write all of `data`, or nothing. Return the byte at which it begins. Raises: OSError that names the file."""
        unwritten = memoryview(data)
        while unwritten:
            try:
                written = self._file.write(unwritten)
            except OSError as error:
                with suppress(OSError):  # counted from the end, because another program may have changed the size
                    self._file.truncate(self._file.seek(0, os.SEEK_END) - (len(data) - len(unwritten)))
                raise self._write_error(error) from error
            self._is_durable = False  # only now, because another thread may have synced just before the write
            unwritten = unwritten[written:]
        self.tail = data[-TAIL:] if len(data) >= TAIL else (self.tail + data)[-TAIL:]
        self.size = self._file.tell()  # not a sum: another program may just have emptied the file
        return self.size - len(data)

    def end_line(self) -> None:
        """Append a newline, unless the file is empty or ends with one."""
        if self.tail and not self.tail.endswith(b"\n"):
            self.append(b"\n")

    def cut(self, size: int) -> None:
        """Keep only the first `size` bytes."""
        self._file.truncate(size)
        self.refresh()

    def make_durable(self) -> None:
        """Wait until everything that was written is on the disk. Can be called from any thread.

        Raises: OSError if that fails, or if the file was closed first.
        """
        with self._sync_lock:
            if self._is_durable:
                return
            self._is_durable = True  # set before the sync, which may miss what is written during it
            try:
                os.fsync(self._file.fileno())
            except (OSError, ValueError) as error:
                self._is_durable = False
                raise OSError(f"{self._node_name}: {self.path} is not on the disk: {error}") from error

    def close(self) -> None:
        """Make everything durable, and release the file for another writer."""
        try:
            self.make_durable()
        finally:
            self._file.close()

    # --- Inspect ---

    @property
    def is_closed(self) -> bool:
        """Whether it was closed."""
        return self._file.closed

    def change(self) -> Change:
        """Return what another program has done to the file since the last write."""
        opened = os.fstat(self._file.fileno())
        try:
            if not os.path.samestat(opened, self.path.stat()):
                return "replaced" if opened.st_nlink else "deleted"
        except (FileNotFoundError, NotADirectoryError):
            return "moved" if opened.st_nlink else "deleted"
        if opened.st_size == self.size:
            return ""
        return "cut" if opened.st_size < self.size else "longer"

    def refresh(self) -> None:
        """Read `size` and `tail` from the disk again, and so accept any change of them."""
        self.size = self._file.seek(0, os.SEEK_END)
        self.tail = self.read(max(0, self.size - TAIL))

    def mark(self) -> dict[str, Any]:
        """Return the mark by which the file, as it is now, can be recognised later."""
        return self._mark(self.size, self.tail)

    def mark_at(self, size: int) -> dict[str, Any]:
        """Return the mark that the file had when it had `size` bytes."""
        start = max(0, size - TAIL)
        return self._mark(size, self.read(start)[: size - start])

    def folder(self) -> Path:
        """Return the folder in which the file is now, or at least was."""
        try:
            return Path(f"/proc/self/fd/{self._file.fileno()}").readlink().parent
        except (OSError, ValueError):  # this is not Linux, or the file is closed
            return self.path.parent

    def ends_line(self, size: int) -> bool:
        """Return whether a line ends after exactly `size` bytes. The start of the file counts as such an end."""
        if not 0 < size <= self.size:
            return size == 0
        self._file.seek(size - 1)
        return self._file.read(1) == b"\n"

    def read(self, start: int) -> bytes:
        """Return everything from the byte `start` on."""
        self._file.seek(start)
        return self._file.readall()

    # --- Internal ---

    def _mark(self, size: int, tail: bytes) -> dict[str, Any]:
        return {"file": self._inode, "bytes": size, "tail": digest(tail)}

    def _write_error(self, error: OSError) -> OSError:
        """Return an error of the same class and code, with a message that names the file."""
        if error.errno not in _DISK_FULL:
            return explained(self.path, "written", error)
        full = type(error)(f"{self.path} cannot be written: {error.strerror}; free space there, and start again")
        full.errno = error.errno
        return full


def _lock(file: FileIO, path: Path, node: str, *, shared: bool = False) -> None:
    """Lock a file without waiting. If another writer has the lock, close the file and raise StateError."""
    try:
        lock(file.fileno(), shared=shared)
    except BlockingIOError as error:
        file.close()
        raise StateError(
            f"{node}: another sink or process is writing {path}; wait until it ends, or draw several edges to one "
            f"sink to write them to one file"
        ) from error  # by this cause, the engine knows that trying again later may help


def check_free(path: Path, node: str) -> None:
    """Raise as `GrowingFile` would if an existing file is locked or cannot be written. This changes nothing."""
    try:
        file = FileIO(os.open(path, os.O_RDWR), "r+")
    except FileNotFoundError:
        return
    except OSError as error:
        raise explained(path, "written", error) from error
    with file:
        _lock(file, path, node, shared=True)


def check_can_create(path: Path, folder: Path) -> None:
    """Raise OSError, naming `path`, unless files can be made in `folder`. This changes nothing."""
    if not folder.is_dir():
        code = errno.ENOTDIR if folder.exists() else errno.ENOENT
    elif os.access(folder, os.W_OK | os.X_OK):
        return
    elif sys.platform != "win32" and os.statvfs(folder).f_flag & os.ST_RDONLY:
        code = errno.EROFS
    else:
        code = errno.EACCES
    raise explained(path, "written", OSError(code, os.strerror(code)))


def replace_durably(path: Path, blocks: Iterable[bytes]) -> None:
    """Give a file this content atomically. A crash leaves the old or the new content, and perhaps `<name>.new`."""
    new = path.with_name(f"{path.name}.new")
    with new.open("wb") as file:
        file.writelines(blocks)
        sync_file(file)
    patiently(new.replace, path)  # retries on Windows while another program has the file open
    sync_folder(path.parent)


def digest(tail: bytes) -> str:
    """Return a short text that identifies some bytes."""
    return sha256(tail).hexdigest()[:32]
