"""PieceWriter: write a shard's rows to a file so that writing them a second time changes nothing.

In a cluster, each shard (a parallel copy of the graph) has its own copy of a file sink. The sink first saves its rows
in a checkpoint, divided into *pieces*: numbered chunks of bytes, each with the file and offset where it belongs. After
the checkpoint's commit, the sink does this for each piece:

    if not piece_writer.has(number):
        piece_writer.write(number, file, offset, data)
        piece_writer.count(number)

A crash may leave a piece half written, or written but not counted. The next worker then writes the same bytes to the
same offset. A worker that was thought dead can only do the same, so no lock is needed.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import IO

from streamweave_lab.connector_base.destination import begun_anew
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import sync_file, sync_folder


class PieceWriter:
    """Writes pieces in order, for the sink at `path`. `writer` names its run and shard; `sink` is only for messages."""

    def __init__(self, sink: object, path: Path, writer: str) -> None:
        self._sink = sink
        self._path = path
        self._writer = writer
        self._counts = Counts(path)
        """The number of each writer's last written piece, kept in a hidden folder."""

    def has(self, number: int) -> bool:
        """Return whether a piece is counted as written. Raises: StateError if the files belong to a later run."""
        counts = self._counts.read()
        if self._writer not in counts and self._counts.is_taken_from(self._writer):
            raise begun_anew(self._sink, self._path)
        return counts.get(self._writer, 0) >= number

    def write(
        self,
        number: int,
        target: Path,
        offset: int,
        data: bytes,
        before_writing: Callable[[IO[bytes]], object] = lambda _: None,
    ) -> bool:
        """Write a piece durably. Return False instead if that would leave a gap in `target`, or change a byte of it.

        `before_writing` gets the open file, if the piece is really about to be written.
        """
        with explain_errors(target, "written"):
            with _open(target) as file:
                fits = _fits(file, offset, data)
                # Call `has` again, now that the file is open. If this worker has hung since the caller's check, another
                # may have written the piece, and `target` may be a later file of the same name by now.
                if self.has(number):
                    return True
                if not fits:
                    return False
                before_writing(file)
                _write_at(file, offset, data)
            if offset == 0:  # the file may be new
                sync_folder(target.parent)
        return True

    def count(self, number: int) -> None:
        """Note durably that a piece and all before it are written."""
        self._counts.raise_to(self._writer, number)


def _open(path: Path) -> IO[bytes]:
    """Open a file to write at any offset. No mode of `open` both creates a file and keeps its bytes for that."""
    return os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | getattr(os, "O_BINARY", 0), 0o666), "r+b")


def _fits(file: IO[bytes], offset: int, data: bytes) -> bool:
    """Return whether the file reaches `offset`, and any bytes that it has in the place of `data` are the same."""
    if file.seek(0, os.SEEK_END) < offset:
        return False
    file.seek(offset)
    return data.startswith(file.read(len(data)))


def _write_at(file: IO[bytes], offset: int, data: bytes) -> None:
    file.seek(offset)
    file.write(data)
    sync_file(file)
