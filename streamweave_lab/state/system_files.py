"""What Windows does differently with files: locks, folders on the disk, and files that are open.

Windows refuses to rename, replace or delete a file that a program has open, unless that program has allowed it.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable
from io import FileIO
from pathlib import Path
from threading import Event

_PAUSE = 0.02
_TRIES = 50
"""Virus scanners and other readers have a new file open for a moment, so a move waits up to a second for them."""
_ACCESS_DENIED, _SHARING_VIOLATION = 5, 32
"""The codes of Windows for an open file: if it is to be replaced or is in the folder; if it is to be moved."""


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
            Event().wait(_PAUSE)
        else:
            return
    move(*arguments)


def move_own_file(move: Callable[[], object], close: Callable[[], object]) -> None:
    """Rename or delete a file that the caller has open. It stays open, and so locked, if the system allows that."""
    try:
        move()
    except PermissionError:
        close()
        move()


if sys.platform == "win32":
    import ctypes
    import msvcrt
    from ctypes import wintypes

    _FAR = 1 << 42
    """Nobody else can read a locked byte, so the lock is far behind the content."""
    _GENERIC_READ, _SHARE_EVERYTHING, _OPEN_EXISTING = 0x80000000, 7, 3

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
        os.lseek(descriptor, _FAR, os.SEEK_SET)
        try:
            while not _try_to_lock(descriptor):
                if not wait:
                    raise BlockingIOError(errno.EAGAIN, "it is locked")
                Event().wait(_PAUSE)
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
        if handle == wintypes.HANDLE(-1).value:
            error = ctypes.WinError(ctypes.get_last_error())
            error.filename = os.fspath(path)
            raise error
        return msvcrt.open_osfhandle(handle, os.O_RDONLY | os.O_NOINHERIT)

else:
    import fcntl

    def lock(descriptor: int, *, shared: bool = False, wait: bool = False) -> None:
        """Lock a file until it is closed. Raises: BlockingIOError if another has the lock, unless it may `wait`."""
        fcntl.flock(descriptor, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | (0 if wait else fcntl.LOCK_NB))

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
