"""LinesDestination: how a JSONLinesFile writes on shards, after each commit."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import may_go_back
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import next_number, numbered_file, spare_file
from streamweave_lab.connectors.files.write.growing_file import TAIL, check_can_create, check_free, digest
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.lines.record import Entry, Record
from streamweave_lab.connectors.files.write.piece_writer import PieceWriter
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.lines.sink import JSONLinesFile


class _Piece(NamedTuple):
    """The lines from number `start` to before `end`, and their place."""

    start: int
    end: int
    file: int
    offset: int
    lead: bytes
    """A line end, if the file lacks its last one."""


class LinesDestination:
    """The files of one shard as a `Destination`."""

    can_refuse = False

    def __init__(self, sink: JSONLinesFile) -> None:
        self._sink, self.path = sink, sink._full_path()
        self.row, self.rows = sink.line_for, sink._lines_for
        self._counts = Counts(self.path)
        self._pieces: list[_Piece] = []
        self._file = self._size = 0
        """The number of the present file, and its size when all pieces are written."""
        self._since: float | None = None
        """The wall time of its first line."""
        self._has_begun = False
        self._ledger = Ledger(self.path, sink._has_savepoints)
        self._stretch_end: tuple[int, Path, int, int] | None = None
        """The number of the line that would continue the last one, its file, the inode of that, and its offset."""

    def check(self) -> None:
        """Raise an exception if the files cannot be written, are in use, or must be new and are not."""
        self.check_access(needs_folder=True)
        self._sink._check_mode()

    def check_access(self, *, needs_folder: bool) -> None:
        """Raise an exception if the file cannot be written, or is in use. This changes nothing."""
        check_free(self.path, self._sink.name)
        if needs_folder or not self.path.exists():
            check_can_create(self.path, self.path.parent)

    def item(self, row: bytes) -> Any:
        """Return the value in a line."""
        return json.loads(row)

    def close(self) -> None:
        """Do nothing: no file stays open."""

    # --- Give lines their places ---

    def layout(self, pending: Pending) -> tuple[Any, ...]:
        """Give the new lines their places, and return those of all."""
        self._pieces = [piece for piece in self._pieces if piece.start >= pending.first]
        start = self._pieces[-1].end if self._pieces else pending.first
        if start < pending.end:
            with explain_errors(self.path, "written"):
                self._place(pending, start)
        return [tuple(piece) for piece in self._pieces], self._file, self._size, self._since

    def restore(self, pending: Pending) -> None:
        """Continue after the lines of a checkpoint."""
        pieces, self._file, self._size, self._since = pending.layout
        self._pieces = [_Piece(*piece) for piece in pieces]

    def _place(self, pending: Pending, start: int) -> None:
        sink, now, lead = self._sink, self._sink.clock.wall(), b""
        count = self._counts.read().get(pending.writer)
        files_stay = count is not None or pending.begun or sink.mode == "append"
        if not self._file and (sink.max_bytes or sink.max_seconds):
            self._begin_file(next_number(self.path) if files_stay else 1)
        elif sink.max_seconds and self._since is not None and now >= self._since + sink.max_seconds:
            self._begin_file(self._file + 1)
        elif files_stay and max(count or 0, pending.first) >= start:  # another program may have moved the file
            self._size, lead = _end_of(numbered_file(self.path, self._file))
        offset = self._size
        self._size += len(lead)
        for number, line in enumerate(pending.rows[start - pending.first :], start):
            if sink.max_bytes and self._size and self._size + len(line) > sink.max_bytes:
                if number > start:
                    self._pieces.append(_Piece(start, number, self._file, offset, lead))
                self._begin_file(self._file + 1)
                start, offset, lead = number, 0, b""
            self._size += len(line)
        self._pieces.append(_Piece(start, pending.end, self._file, offset, lead))

    def _begin_file(self, number: int) -> None:
        self._file, self._size, self._since = number, 0, self._sink.clock.wall()

    # --- Write them ---

    def write(self, pending: Pending) -> Written:
        """Write the lines that are not in their files yet; see `Destination`. Raises: OSError, StateError."""
        with explain_errors(self.path, "written"):
            if not (pending.begun or self._has_begun):
                self._begin(pending.writer)
                self._has_begun = True
        warnings = [self._write_piece(pending, _Piece(*piece)) for piece in pending.layout[0]]
        return Written(warnings=[warning for warning in warnings if warning])

    def _begin(self, writer: str) -> None:
        sink, record = self._sink, Record(self.path)
        self._counts.begin(writer, sink.mode, sink._old_files, create=not (sink.max_bytes or sink.max_seconds))
        if record.entries and not record.after(writer, 0):  # so that the resume of a run on one loop spares our lines
            unknown, folder = {"file": 0, "bytes": 0, "tail": ""}, str(self.path.parent)
            record.enter(
                Entry(run=writer, part=1, mark=unknown, before=unknown, folder=folder, own=False, takeover=sink.mode)
            )

    def _write_piece(self, pending: Pending, piece: _Piece) -> str:
        """Write a piece unless it is counted as written. Return a warning or ""."""
        pieces = PieceWriter(self._sink, self.path, pending.writer)
        if pieces.has(piece.end):
            return ""
        lines = b"".join(pending.rows[piece.start - pending.first : piece.end - pending.first])
        path, spare = numbered_file(self.path, piece.file), spare_file(self.path, pending.writer, piece.start)

        def write(place: Path, offset: int, lead: bytes) -> bool:
            note = partial(self._note, pending.writer, piece, place, offset, lead, lines)
            return pieces.write(piece.end, place, offset, lead + lines, note)

        fits = not spare.exists() and write(path, piece.offset, piece.lead)
        if not (fits or write(spare, 0, b"")):
            raise StateError(f"{self._sink!r}: another program has changed {spare}; move it away, and resume the run")
        pieces.count(piece.end)
        return "" if fits else f"{path} was moved or changed by another program; the lines of one commit are in {spare}"

    def _note(
        self, writer: str, piece: _Piece, place: Path, offset: int, lead: bytes, lines: bytes, file: IO[bytes]
    ) -> None:
        """Note where lines are about to be written, unless they continue a stretch; see `taking_back`."""
        inode, start = os.fstat(file.fileno()).st_ino, offset + len(lead)
        if may_go_back(self._sink) and self._stretch_end != (piece.start, place, inode, start):
            first = lines[: lines.find(b"\n") + 1]
            before = file.read(offset - file.seek(max(0, offset - TAIL)))
            mark = {"file": inode, "bytes": start + len(first), "tail": digest((before + lead + first)[-TAIL:])}
            note = {"name": place.name, "offset": start, "mark": mark}
            self._ledger.add(writer, piece.start, json.dumps(note).encode())
        self._stretch_end = piece.end, place, inode, start + len(lines)


def _end_of(path: Path) -> tuple[int, bytes]:
    """Return the size of a file, and a line end if its last line has none."""
    with suppress(FileNotFoundError), path.open("rb") as file:
        if size := file.seek(0, os.SEEK_END):
            file.seek(size - 1)
            return size, b"" if file.read(1) == b"\n" else b"\n"
    return 0, b""
