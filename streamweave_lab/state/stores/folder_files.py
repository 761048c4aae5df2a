"""The file operations of FolderStore, which keeps each checkpoint as a folder of files.

After a crash, a half-written or half-deleted folder must never pass for a complete one. `Files` is the protocol, and
there are two ways to keep that promise. `LocalFiles` writes a temporary folder and renames it in one step.
`RemoteFiles`, for S3 and the like, cannot: it writes one marker file last and deletes it first.

`patiently(function, *arguments)` makes a call, and on Windows repeats it while another program has the file open.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path, PurePosixPath
from typing import Any, Protocol, cast
from uuid import uuid4

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.platforms import is_other_user
from streamweave_lab.state.system_files import as_private_as_folder, patiently, sync_file, sync_folder

STALE = 3600.0
"""Seconds after which a temporary folder counts as left by a crash."""
_TEMPORARY = re.compile(r"\.(tmp|gone)-.+-[0-9a-f]{32}")
"""The name of a folder that is being written or deleted. It ends in a random token, which no person would choose."""


class Files(Protocol):
    """Folders of files under one base. Their paths are relative to it, with `/` between the parts."""

    atomic: bool
    """Whether a folder always appears with all its files, so that one with a missing file has lost it."""

    def names(self, folder: str = "") -> list[str]:
        """Return the names of what is in a folder; none if it does not exist."""

    def read(self, path: str) -> bytes | None:
        """Return the content of a file; None if there is none."""

    def exists(self, path: str) -> bool:
        """Return whether there is such a file."""

    def add_files(self, folder: str, files: Iterable[tuple[str, bytes]]) -> None:
        """Write files durably to a folder, which is created if it is missing. They replace those of the same names."""

    def create_folder(self, folder: str, files: Mapping[str, bytes]) -> None:
        """Create a folder with these files, durably; the last file is written last.

        Raises: FileExistsError if the folder exists; OSError if it cannot be written, and then it does not exist.
        """

    def delete_folder(self, folder: str, last: str) -> None:
        """Delete a folder, and its parent if that is empty then; `last` is the file that was written last.

        At any moment, also after a crash, the folder is complete, or gone, or without `last`.
        """


class LocalFiles:
    """Folders on this machine's disks. They are fsynced, so that a power cut leaves a folder complete or absent."""

    atomic = True

    def __init__(self, base: Path) -> None:
        self.base = base

    def names(self, folder: str = "") -> list[str]:
        """Return the names of what is in a folder; none if it does not exist."""
        try:
            return [path.name for path in (self.base / folder).iterdir()]
        except (FileNotFoundError, NotADirectoryError):
            return []

    def read(self, path: str) -> bytes | None:
        """Return the content of a file; None if there is none."""
        try:
            return (self.base / path).read_bytes()
        except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
            return None

    def exists(self, path: str) -> bool:
        """Return whether there is such a file."""
        return (self.base / path).is_file()

    def add_files(self, folder: str, files: Iterable[tuple[str, bytes]]) -> None:
        """Write each file under a temporary name, and rename it."""
        target = self.base / folder
        if not target.is_dir():
            self.create_base()
            target.mkdir(self.folder_mode(), parents=True, exist_ok=True)
            for above in Path(folder).parents:
                sync_folder(self.base / above)
        for name, content in files:
            temporary = target / f".tmp-{uuid4().hex}"
            try:
                _write_durably(temporary, content)
                patiently(temporary.replace, target / name)
            except BaseException:
                temporary.unlink(missing_ok=True)
                raise
        sync_folder(target)

    def create_folder(self, folder: str, files: Mapping[str, bytes]) -> None:
        """Write the files to a temporary folder, and rename that."""
        self.create_base()
        self._delete_leftovers()
        target = self.base / folder
        temporary = self.base / f".tmp-{folder.replace('/', '-')}-{uuid4().hex}"
        temporary.mkdir(self.folder_mode())
        try:
            for name, content in files.items():
                _write_durably(temporary / name, content)
            sync_folder(temporary)
            target.parent.mkdir(exist_ok=True)
            _rename(temporary, target)
        except BaseException:
            shutil.rmtree(temporary, ignore_errors=True)
            raise
        for above in {target.parent, self.base}:
            sync_folder(above)

    def delete_folder(self, folder: str, last: str) -> None:
        """Rename the folder, so that it disappears in one step, and delete it."""
        gone = self.base / f".gone-{folder.replace('/', '-')}-{uuid4().hex}"
        with suppress(FileNotFoundError):  # another process has pruned it
            patiently((self.base / folder).rename, gone)
            shutil.rmtree(gone, ignore_errors=True)
        if "/" in folder:  # its parent is not the base; `rmdir` removes that only if it is empty
            with suppress(OSError):
                (self.base / folder).parent.rmdir()

    def folder_mode(self) -> int:
        """Return the permissions for a new folder: those of the checkpoints here, or else for the owner alone."""
        base = self.base.stat()
        if is_other_user(base.st_uid) and not base.st_mode & 0o077:
            return 0o755  # root adds to a service's store, whose user must read that; the base keeps all others out
        for marker in chain(self.base.glob("[0-9]*/COMMITTED"), self.base.glob("[0-9]*/shard_*/COMMITTED")):
            with suppress(FileNotFoundError):  # another process has pruned it
                return marker.parent.stat().st_mode & 0o777 | 0o700
        return 0o700

    def create_base(self) -> None:
        """Create the base for its owner alone, unless it exists."""
        if not self.base.is_dir():
            if self.base.exists():
                raise NotADirectoryError(errno.ENOTDIR, "it is not a folder", str(self.base))
            self.base.mkdir(0o700, parents=True, exist_ok=True)

    def _delete_leftovers(self) -> None:
        """Delete the temporary folders that a crash has left."""
        for path in self.base.glob(".*-*"):
            with suppress(OSError):
                if not _TEMPORARY.fullmatch(path.name):
                    continue
                age = SYSTEM_CLOCK.wall() - path.stat().st_mtime
                if age > STALE:
                    shutil.rmtree(path, ignore_errors=True)
                elif age < -STALE:  # written while the clock was ahead, perhaps still in use: count its age from now
                    os.utime(path)


def _write_durably(path: Path, content: bytes) -> None:
    with open(path, "wb", opener=as_private_as_folder) as file:
        file.write(content)
        sync_file(file)


def _rename(source: Path, target: Path) -> None:
    try:
        patiently(source.rename, target)
    except OSError as error:
        if error.errno in (errno.ENOTEMPTY, errno.EEXIST, errno.ENOTDIR):
            raise FileExistsError(errno.EEXIST, "it exists already", str(target)) from None
        raise


class RemoteFiles:
    """Folders on any filesystem that fsspec knows. All its errors are raised as OSError.

    A folder counts only once its last file is written, because many of these cannot rename a folder in one step.
    """

    atomic = False

    def __init__(self, url: str, options: Mapping[str, Any]) -> None:
        with needing(f"keeping checkpoints at {url}", "folders"):
            import fsspec
        self._files, base = fsspec.core.url_to_fs(url, **options)
        self._base = PurePosixPath(base)

    def names(self, folder: str = "") -> list[str]:
        """Return the names of what is in a folder; none if it does not exist."""
        path = str(self._base / folder)
        with suppress(FileNotFoundError), _as_os_error():
            self._files.invalidate_cache(path)
            return [PurePosixPath(entry).name for entry in self._files.ls(path, detail=False)]
        return []

    def read(self, path: str) -> bytes | None:
        """Return the content of a file; None if there is none."""
        with suppress(FileNotFoundError, NotADirectoryError), _as_os_error():
            return cast("bytes", self._files.cat_file(str(self._base / path)))
        return None

    def exists(self, path: str) -> bool:
        """Return whether there is such a file."""
        with suppress(FileNotFoundError), _as_os_error():
            self._files.invalidate_cache(str(self._base / path))
            self._files.info(str(self._base / path))  # fsspec's own `exists` takes every failure for a no
            return True
        return False

    def add_files(self, folder: str, files: Iterable[tuple[str, bytes]]) -> None:
        """Write the files one after the other."""
        with _as_os_error():
            self._files.makedirs(str(self._base / folder), exist_ok=True)
            for name, content in files:
                self._files.pipe_file(str(self._base / folder / name), content)

    def create_folder(self, folder: str, files: Mapping[str, bytes]) -> None:
        """Write the files one after the other."""
        if self.names(folder):
            raise FileExistsError(errno.EEXIST, "it exists already", folder)
        (first_name, first_content), *others = files.items()
        with _as_os_error():
            self._files.makedirs(str(self._base / folder), exist_ok=True)
            self._create(str(self._base / folder / first_name), first_content)  # this claims the folder
            for name, content in others:
                self._files.pipe_file(str(self._base / folder / name), content)

    def delete_folder(self, folder: str, last: str) -> None:
        """Delete the last file first, and then the rest."""
        self.delete(f"{folder}/{last}")
        with suppress(FileNotFoundError), _as_os_error():
            self._files.rm(str(self._base / folder), recursive=True)

    def sizes(self, folder: str) -> dict[str, int]:
        """Return the size of each file in a folder, by name; none if it does not exist."""
        path = str(self._base / folder)
        with suppress(FileNotFoundError), _as_os_error():
            self._files.invalidate_cache(path)
            return {PurePosixPath(each["name"]).name: each["size"] or 0 for each in self._files.ls(path, detail=True)}
        return {}

    def write(self, path: str, content: bytes) -> None:
        """Write a small file, replacing an existing one."""
        with _as_os_error():
            self._files.makedirs(str(self._base), exist_ok=True)
            self._files.pipe_file(str(self._base / path), content)

    def delete(self, path: str) -> None:
        """Delete a small file, if it exists."""
        with suppress(FileNotFoundError), _as_os_error():
            self._files.rm_file(str(self._base / path))

    def _create(self, path: str, content: bytes) -> None:
        """Write a new file, so that only one of several writers succeeds where the filesystem supports that."""
        try:
            self._files.pipe_file(path, content, mode="create")
        except (NotImplementedError, TypeError, ValueError):
            self._files.pipe_file(path, content)


@contextmanager
def _as_os_error() -> Iterator[None]:
    """Raise every error as an OSError. S3's filesystem has its own for a network failure or missing credentials."""
    try:
        yield
    except OSError:
        raise
    except Exception as error:
        raise OSError(f"{type(error).__name__}: {error}") from error
