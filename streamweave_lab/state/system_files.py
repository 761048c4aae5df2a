"""File operations that work the same on Windows and on POSIX: locking, syncing, moving and opening.

Stores and file connectors use these. The main difference is that Windows refuses to rename, replace or delete a file
that a program has open, unless that program has allowed it.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable
from io import FileIO
from pathlib import Path
from threading import Event
from typing import IO, Any

from streamweave_lab.helpers.platforms import flock

_PAUSE_SECONDS = 0.02
_TRIES = 50
"""Virus scanners and other readers have a new file open for a moment, so a move waits up to a second for them."""
_ACCESS_DENIED = 5
"""The error of Windows for replacing an open file, or moving a folder that has one."""
_SHARING_VIOLATION = 32
"""The error of Windows for moving an open file."""


def is_file_at(path: Path, handle: int) -> bool:
    """Return whether the open file is still the one at the path, and not deleted or replaced."""
    try:
        return os.path.samestat(os.fstat(handle), path.stat())
    except FileNotFoundError:
        return False


def sync_file(file: IO[Any]) -> None:
    """Wait until all that was written to an open file is on the disk, also what Python has buffered."""
    file.flush()
    os.fsync(file.fileno())


def as_private_as_folder(path: str, flags: int) -> int:
    """Open a file, as an `opener` of `open`. If that creates it, only those who may read its folder may read it."""
    return os.open(path, flags, Path(path).parent.stat().st_mode & 0o666 | 0o600)


def truncate_durably(path: Path, size: int) -> None:
    """Shorten a file to `size` bytes, and wait until that is on the disk."""
    with path.open("r+b") as file:
        file.truncate(size)
        sync_file(file)


def may_be_open(error: BaseException) -> bool:
    """Return whether Windows may have raised an error because a program has a file open."""
    return getattr(error, "winerror", None) in (_ACCESS_DENIED, _SHARING_VIOLATION)


def patiently(move: Callable[..., object], *arguments: object) -> None:
    """Call a function that renames, replaces or deletes. On Windows, wait a little for programs that have the file."""
    for _ in range(_TRIES):
        try:
            move(*arguments)
        except PermissionError as error:
            if not may_be_open(error):
                raise
            Event().wait(_PAUSE_SECONDS)
        else:
            return
    move(*arguments)  # a last attempt, whose error is raised


def move_own_file(move: Callable[[], object], close: Callable[[], object]) -> None:
    """Rename or delete, by `move`, a file that the caller has open. Only if that is refused, `close` it first.

    So the file keeps its lock during the move wherever the system allows that.
    """
    try:
        move()
    except PermissionError:
        close()
        move()


if sys.platform == "win32":
    import ctypes
    import msvcrt
    from ctypes import wintypes

    _LOCK_OFFSET = 1 << 42
    """Windows locks ranges of bytes, which nobody else can read then. So we lock one byte far beyond the content."""
    _GENERIC_READ = 0x80000000
    _SHARE_EVERYTHING = 7  # FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE
    _OPEN_EXISTING = 3

    _create_file = ctypes.WinDLL("kernel32", use_last_error=True).CreateFileW
    _create_file.restype = wintypes.HANDLE
    _create_file.argtypes = [
        wintypes.LPCWSTR,
        wintypes.DWORD,
        wintypes.DWORD,
        wintypes.LPVOID,
        wintypes.DWORD,
        wintypes.DWORD,
        wintypes.HANDLE,
    ]

    def lock(descriptor: int, *, shared: bool = False, wait: bool = False) -> None:  # noqa: ARG001 - one kind of lock
        """Lock a file until it is closed. No lock is shared here. Raises: BlockingIOError, unless it may `wait`."""
        position = os.lseek(descriptor, 0, os.SEEK_CUR)
        os.lseek(descriptor, _LOCK_OFFSET, os.SEEK_SET)
        try:
            while not _try_to_lock(descriptor):
                if not wait:
                    raise BlockingIOError(errno.EAGAIN, "it is locked")
                Event().wait(_PAUSE_SECONDS)
        finally:
            os.lseek(descriptor, position, os.SEEK_SET)

    def _try_to_lock(descriptor: int) -> bool:
        try:
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
        except PermissionError:
            return False
        return True

    def sync_folder(folder: Path) -> None:
        """Do nothing, because Python cannot open a folder here."""

    def open_to_read(path: Path) -> FileIO:
        """Open a file so that its writer can still rename or delete it, as it does to rotate a log."""
        return FileIO(path, opener=_open_shared)

    def _open_shared(path: str, _flags: int) -> int:
        handle = _create_file(os.fspath(path), _GENERIC_READ, _SHARE_EVERYTHING, None, _OPEN_EXISTING, 0, None)
        if handle == wintypes.HANDLE(-1).value:  # INVALID_HANDLE_VALUE
            error = ctypes.WinError(ctypes.get_last_error())
            error.filename = os.fspath(path)
            raise error
        return msvcrt.open_osfhandle(handle, os.O_RDONLY | os.O_NOINHERIT)

else:

    def lock(descriptor: int, *, shared: bool = False, wait: bool = False) -> None:
        """Lock a file until it is closed. Raises: BlockingIOError if another has the lock, unless it may `wait`."""
        flock(descriptor, shared=shared, wait=wait)

    def sync_folder(folder: Path) -> None:
        """Write a folder to the disk. Otherwise a new file in it may be missing after a power failure."""
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def open_to_read(path: Path) -> FileIO:
        """Open a file without a buffer. Its writer can still rename or delete it."""
        return path.open("rb", buffering=0)
