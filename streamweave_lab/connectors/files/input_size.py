"""Estimate how many records local files have left, from their sizes and small samples."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO

from streamweave_lab.connectors.files.compression import HEAD, compression_of, unpack
from streamweave_lab.errors import StreamweaveError

_SAMPLE = 4096
_STRIPES = 32
_UNPACKED_SAMPLE = 2**20


class FileSize:
    """Samples of one regular file. They are taken when they are first needed, and an error leaves them unknown."""

    def __init__(self, path: Path) -> None:
        self._path = path

    @cached_property
    def unpacked(self) -> float | None:
        """About how many bytes the file has after unpacking."""
        with suppress(OSError, StreamweaveError), self._path.open("rb") as file:
            size, kind = self._path.stat().st_size, compression_of(file.read(HEAD))
            file.seek(0)
            return size if kind is None else _unzipped_size(file) if kind == "zip" else size * _ratio(file, kind)
        return None

    def lines_after(self, offset: int, lines_before: int) -> float | None:
        """Return about how many lines follow the first `offset` unpacked bytes."""
        if (size := self.unpacked) is None:
            return None
        if any(lines for _, _, lines in self._stripes):
            return sum(lines * max(0, end - max(start, offset)) for start, end, lines in self._stripes)
        return lines_before * max(0.0, size / offset - 1) if offset else None

    @cached_property
    def _stripes(self) -> list[tuple[int, int, float]]:
        """The start, end and lines per byte of each part, because lines may get longer. Empty for a compressed file."""
        stripes = []
        with suppress(OSError), self._path.open("rb", buffering=0) as file:
            size = 0 if compression_of(file.read(HEAD)) else self._path.stat().st_size
            step = max(_SAMPLE, size // _STRIPES + 1)
            for start in range(0, size, step):
                end = min(size, start + step)
                file.seek(max(start, (start + end - _SAMPLE) // 2))
                if sample := file.read(_SAMPLE):
                    stripes.append((start, end, sample.count(b"\n") / len(sample)))
        return stripes


def _unzipped_size(file: IO[bytes]) -> int | None:
    import zipfile

    with suppress(zipfile.BadZipFile), zipfile.ZipFile(file) as archive:
        return max((each.file_size for each in archive.infolist()), default=0)
    return None


def _ratio(file: IO[bytes], kind: str) -> float:
    """Return how many bytes each byte at the beginning of a compressed file unpacks to."""
    unpacked = 0

    def packed() -> Iterator[bytes]:
        while unpacked < _UNPACKED_SAMPLE and (piece := file.read(_SAMPLE // 4)):
            yield piece

    with suppress(OSError):  # the sample ends before the file does
        for piece in unpack(packed(), kind, file.name):
            unpacked += len(piece)
            if unpacked > 8 * _UNPACKED_SAMPLE:
                break
    return unpacked / max(1, file.tell())


class InputSize:
    """Local files. Those that have not been read are taken to have as many records per byte as the others."""

    def __init__(self, paths: Mapping[str, object]) -> None:
        self._paths = paths
        self._noted: dict[str, float] = {}
        self._sums = 0.0, 0
        """The records and the bytes of the files that were noted."""

    def note(self, name: str, records: float) -> None:
        """Note about how many records a file has."""
        self._sums = self._sums_with({name: records})
        self._noted[name] = records

    def records(self, estimates: Mapping[str, float]) -> float | None:
        """Return about how many records all files have, given `estimates` for some. From any thread."""
        records, size = self._sums_with(estimates)
        if len(self._noted) + sum(name not in self._noted for name in estimates) >= len(self._paths):
            return records
        return records / size * self._bytes if size else None

    def _sums_with(self, estimates: Mapping[str, float]) -> tuple[float, int]:
        records, size = self._sums
        for name, estimate in estimates.items():
            records += estimate - self._noted.get(name, 0)
            size += 0 if name in self._noted else _size_of(self._paths[name])
        return records, size

    @cached_property
    def _bytes(self) -> int:
        return sum(map(_size_of, self._paths.values()))


def _size_of(path: object) -> int:
    try:
        return path.stat().st_size if isinstance(path, Path) else 0
    except OSError:  # its reader reports that
        return 0
