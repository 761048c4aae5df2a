"""Estimate how many records local files have, from their sizes and small samples.

The readers of file sources use this to show the progress of a run without reading their input twice. `FileSize` samples
one file, and `InputSize` extrapolates from the files that are known to all files.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO, NamedTuple

from streamweave_lab.connectors.files.compression import SIGNATURE_BYTES, compression_of, unpack
from streamweave_lab.errors import StreamweaveError

_SAMPLE_BYTES = 4096
_MAX_STRIPES = 32
_UNPACKED_SAMPLE_BYTES = 2**20
"""How many bytes are unpacked to measure the compression ratio."""


class _Stripe(NamedTuple):
    """A range of bytes in a file."""

    start: int
    end: int
    lines_per_byte: float


class FileSize:
    """Samples of one regular file. They are taken when they are first needed, and an error leaves them unknown."""

    def __init__(self, path: Path) -> None:
        self._path = path

    @cached_property
    def unpacked(self) -> float | None:
        """About how many bytes the file has after unpacking."""
        with suppress(OSError, StreamweaveError), self._path.open("rb") as file:
            size = self._path.stat().st_size
            kind = compression_of(file.read(SIGNATURE_BYTES))
            file.seek(0)
            if kind is None:
                return size
            if kind == "zip":
                return _unzipped_size(file)
            return size * _compression_ratio(file, kind)
        return None

    def lines_after(self, offset: int, lines_before: int) -> float | None:
        """Estimate how many lines follow the first `offset` unpacked bytes, which have `lines_before` lines."""
        if (size := self.unpacked) is None:
            return None
        if any(stripe.lines_per_byte for stripe in self._stripes):
            return sum(per_byte * max(0, end - max(start, offset)) for start, end, per_byte in self._stripes)
        # Without samples, assume that the rest has as many lines per byte as the part that was read.
        return lines_before * max(0.0, size / offset - 1) if offset else None

    @cached_property
    def _stripes(self) -> list[_Stripe]:
        """Equal parts of the file, each sampled by itself, since lines may get longer. Empty if it is compressed."""
        stripes = []
        with suppress(OSError), self._path.open("rb", buffering=0) as file:
            size = 0 if compression_of(file.read(SIGNATURE_BYTES)) else self._path.stat().st_size
            step = max(_SAMPLE_BYTES, size // _MAX_STRIPES + 1)
            for start in range(0, size, step):
                end = min(size, start + step)
                file.seek(max(start, (start + end - _SAMPLE_BYTES) // 2))  # sample the middle of the stripe
                if sample := file.read(_SAMPLE_BYTES):
                    stripes.append(_Stripe(start, end, sample.count(b"\n") / len(sample)))
        return stripes


def _unzipped_size(file: IO[bytes]) -> int | None:
    """Return the size of the largest file in a zip file; None if it is damaged."""
    import zipfile

    with suppress(zipfile.BadZipFile), zipfile.ZipFile(file) as archive:
        return max((each.file_size for each in archive.infolist()), default=0)
    return None


def _compression_ratio(file: IO[bytes], kind: str) -> float:
    """Return how many bytes each byte at the beginning of a compressed file unpacks to."""
    unpacked = 0

    def packed() -> Iterator[bytes]:
        while unpacked < _UNPACKED_SAMPLE_BYTES and (chunk := file.read(_SAMPLE_BYTES // 4)):
            yield chunk

    with suppress(OSError):  # the sample ends before the file does
        for chunk in unpack(packed(), kind, file.name):
            unpacked += len(chunk)
            if unpacked > 8 * _UNPACKED_SAMPLE_BYTES:  # one chunk may unpack to very much
                break
    return unpacked / max(1, file.tell())


class InputSize:
    """The files of a source. A file without an estimate is assumed to have as many records per byte as the others."""

    def __init__(self, paths: Mapping[str, object]) -> None:
        self._paths = paths
        """The Path of each file, by name. Anything else, such as a URL, counts as 0 bytes."""
        self._records_by_name: dict[str, float] = {}
        self._sums = 0.0, 0
        """The records and the bytes of the files that were noted. One tuple, so that threads see them together."""

    def note(self, name: str, records: float) -> None:
        """Note about how many records a file has."""
        self._sums = self._sums_with({name: records})
        self._records_by_name[name] = records

    def records(self, estimates: Mapping[str, float]) -> float | None:
        """Estimate the records of all files; None if unknown. Any thread may call this.

        `estimates` has the records of files that are being read, by name. They are not remembered.
        """
        records, size = self._sums_with(estimates)
        estimated_files = len(self._records_by_name) + len(
            [name for name in estimates if name not in self._records_by_name]
        )
        if estimated_files >= len(self._paths):
            return records
        return records / size * self._total_bytes if size else None

    def _sums_with(self, estimates: Mapping[str, float]) -> tuple[float, int]:
        """Return `_sums` as they would be if `estimates` were noted too."""
        records, size = self._sums
        for name, estimate in estimates.items():
            records += estimate - self._records_by_name.get(name, 0)
            if name not in self._records_by_name:
                size += _size_of(self._paths[name])
        return records, size

    @cached_property
    def _total_bytes(self) -> int:
        return sum(map(_size_of, self._paths.values()))


def _size_of(path: object) -> int:
    try:
        return path.stat().st_size if isinstance(path, Path) else 0
    except OSError:  # its reader reports that
        return 0
