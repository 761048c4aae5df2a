"""Find a file again that was renamed, copied or compressed since a checkpoint, and count or remove its lines."""

from __future__ import annotations

import bz2
import gzip
import lzma
import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain, islice
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, cast

from streamweave_lab.connectors.files.write.growing_file import TAIL, digest

if TYPE_CHECKING:
    from collections.abc import Callable

_COMPRESSED: dict[str, Callable[..., Any]] = {".gz": gzip.open, ".bz2": bz2.open, ".xz": lzma.open}
_BLOCK = 1 << 20
_MOST_FOLDERS = 1_000
"""In how many folders to look for a file that was moved to another folder."""
_CLOCK_DIFFERENCE = 60.0
"""By how many seconds the times of files may differ from the clock of the process."""


def find_file(path: Path, mark: dict[str, Any], folders: set[Path], since: float) -> Path | None:
    """Return where the file with this mark is now, or None if it is gone.

    It may be at `path`, have another name, or be a copy. `mark` is that of a `GrowingFile`. `since` is when the last
    line in question was written, in seconds since 1970-01-01 UTC: older copies do not have that line.
    """
    renamed = _renamed(path, mark["file"], folders)
    if not mark["bytes"] and "head" not in mark:
        # Only its number on the disk is known, which another file can get once this one is deleted.
        renamed = (place for place in renamed if place.name.startswith(path.stem))
    elsewhere = _moved(path, mark["file"]) if mark["bytes"] or "head" in mark else ()
    candidates = chain([path], renamed, _copies(path, folders, since), elsewhere)
    return next((place for place in candidates if _fits(place, mark)), None)


def count_lines(place: Path, start: int, end: int | None = None) -> tuple[int, int]:
    """Return how many whole lines lie from `start` to `end` (None: to the end of the file), and where they end."""
    lines, position, last = 0, start, start
    with open_file(place, "rb") as file:
        file.seek(start)
        while block := file.read(_BLOCK if end is None else max(0, min(_BLOCK, end - position))):
            if found := block.count(b"\n"):
                lines, last = lines + found, position + block.rindex(b"\n") + 1
            position += len(block)
    return lines, last


def mark_in(place: Path, size: int) -> dict[str, Any]:
    """Return the mark that a file had when it had `size` bytes."""
    with open_file(place, "rb") as file:
        start = file.seek(max(0, size - TAIL))
        return {"file": place.stat().st_ino, "bytes": size, "tail": digest(file.read(size - start))}


def remove_bytes(place: Path, start: int, end: int | None = None) -> bool:
    """Remove the bytes from `start` to `end` (None: to the end of the file). Return whether there were any."""
    if start == end:
        return False
    if place.suffix not in _COMPRESSED:
        with place.open("r+b") as file:
            if file.seek(0, os.SEEK_END) <= start:
                return False
            rest = b"" if end is None else _read_from(file, end)
            file.seek(start)
            file.write(rest)
            file.truncate()  # last, so that a crash does not lose the rest
            file.flush()
            os.fsync(file.fileno())
        return True
    with open_file(place, "rb") as file:
        file.seek(start)
        if not file.read(1):
            return False
    _compress_again(place, start, end)
    return True


def _fits(place: Path, mark: dict[str, Any]) -> bool:
    """Return whether the file at `place` is the one with this mark, or a copy of it, perhaps with more lines."""
    size, head = mark["bytes"], mark.get("head")
    try:
        if not size and head is None:  # it had no line yet that could identify it
            return place.suffix not in _COMPRESSED and place.stat().st_ino == mark["file"]
        with open_file(place, "rb") as file:
            if not size:
                return bool(digest(file.read(mark["head_bytes"])) == head)
            start = file.seek(max(0, size - TAIL))
            return bool(digest(file.read(size - start)) == mark["tail"])
    except (OSError, EOFError, lzma.LZMAError):
        return False


def _compress_again(place: Path, start: int, end: int | None) -> None:
    new = place.with_name(f".{place.name}.new")
    with open_file(place, "rb") as file, open_file(new, "wb", place.suffix) as target:
        while start and (piece := file.read(min(start, _BLOCK))):
            target.write(piece)
            start -= len(piece)
        if end is not None:
            target.write(_read_from(file, end))
    shutil.copymode(place, new)
    new.replace(place)


def _read_from(file: IO[bytes], start: int) -> bytes:
    file.seek(start)
    return file.read()


def open_file(place: Path, mode: str, suffix: str | None = None) -> IO[bytes]:
    """Open a file, which may be compressed."""
    return cast("IO[bytes]", _COMPRESSED.get(suffix or place.suffix, open)(place, mode))


def _renamed(path: Path, number: int, folders: set[Path]) -> Iterator[Path]:
    """Yield files with this number on the disk, in the folder of `path` and in `folders`."""
    for entry in _entries(path, folders):
        if entry.inode() == number and entry.is_file():
            yield Path(entry)


def _moved(path: Path, number: int) -> Iterator[Path]:
    """Yield files with this number in folders next to the file, such as an archive, or next to its folder."""
    with suppress(OSError):
        nearby = (
            Path(entry) for each in (path.parent, path.parent.parent) for entry in os.scandir(each) if entry.is_dir()
        )
        yield from _renamed(path, number, {*islice(nearby, _MOST_FOLDERS)})


def _copies(path: Path, folders: set[Path], since: float) -> Iterator[Path]:
    """Yield recent files whose names begin like that of `path`, as the copies of logrotate do."""
    for entry in _entries(path, folders):
        named_alike = entry.name.startswith(path.stem) and entry.is_file()
        if named_alike and entry.stat().st_mtime >= since - _CLOCK_DIFFERENCE:
            yield Path(entry)


def _entries(path: Path, folders: set[Path]) -> Iterator[os.DirEntry[str]]:
    for folder in {path.parent, *folders}:
        with suppress(FileNotFoundError, NotADirectoryError, PermissionError), os.scandir(folder) as entries:
            yield from entries
