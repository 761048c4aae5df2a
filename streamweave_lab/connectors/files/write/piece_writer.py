"""PieceWriter: write numbered bytes at a fixed place in a file, and count them.

A checkpoint says at which byte of which file each piece belongs. A stale worker can only write the same bytes there
again, so no lock is needed, and no file is ever shortened or renamed.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import IO

from streamweave_lab.connector_base.destination import begun_anew
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import sync_folder


class PieceWriter:
    """Writes one writer's numbered pieces, in order, to the files of the sink at `path`."""

    def __init__(self, sink: object, path: Path, writer: str) -> None:
        self._sink, self._path, self._writer = sink, path, writer
        self._counts = Counts(path)

    def has(self, number: int) -> bool:
        """Return whether a piece is counted as written. Raises: StateError if the files belong to a later run."""
        counts = self._counts.read()
        if self._writer not in counts and self._counts.is_taken_from(self._writer):
            raise begun_anew(self._sink, self._path)
        return counts.get(self._writer, 0) >= number

    def write(
        self, number: int, place: Path, offset: int, data: bytes, before: Callable[[IO[bytes]], object] = bool
    ) -> bool:
        """Call `before`, and write a piece durably. Return False instead if that would leave a gap or change a byte."""
        with explain_errors(place, "written"):
            with _open(place) as file:
                fits = _fits(file, offset, data)
                if self.has(number):  # this worker has hung since it last looked, and may have opened a later file
                    return True
                if not fits:
                    return False
                before(file)
                _write_at(file, offset, data)
            if not offset:
                sync_folder(place.parent)
        return True

    def count(self, number: int) -> None:
        """Note durably that a piece and all before it are written."""
        self._counts.raise_to(self._writer, number)


def _open(path: Path) -> IO[bytes]:
    return os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | getattr(os, "O_BINARY", 0), 0o666), "r+b")


def _fits(file: IO[bytes], offset: int, data: bytes) -> bool:
    if file.seek(0, os.SEEK_END) < offset:
        return False
    file.seek(offset)
    return data.startswith(file.read(len(data)))


def _write_at(file: IO[bytes], offset: int, data: bytes) -> None:
    file.seek(offset)
    file.write(data)
    file.flush()
    os.fsync(file.fileno())
