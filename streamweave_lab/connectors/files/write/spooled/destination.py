"""SpoolDestination: how a table file is written on shards, after each commit.

The checkpoint also says where a file ends, so every worker makes the same file of a spool.
"""

from __future__ import annotations

from dataclasses import astuple
from functools import cached_property, partial
from typing import Any, NamedTuple

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.piece_writer import PieceWriter
from streamweave_lab.connectors.files.write.spooled.spools import Part, Spools
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors


class _Piece(NamedTuple):
    """The rows from number `start` to before `end`, and their place."""

    number: int
    start: int
    end: int
    file: int
    offset: int
    is_last: bool


class SpoolDestination:
    """The files of one shard as a `Destination`."""

    can_refuse = False

    def __init__(self, sink: FileSink, spools: Spools) -> None:
        self._sink, self.spools = sink, spools
        self.row = spools.format.row
        """Returns an item as a spool keeps it."""
        self._pieces: list[_Piece] = []
        self._placed_rows = self._placed_pieces = self._written_pieces = 0
        self._has_begun = self._has_ended = False

    @cached_property
    def _part(self) -> Part:
        """The file to which the next row goes."""
        with explain_errors(self.spools.path, "written"):
            return self.spools.first_part()

    def check(self) -> None:
        """Raise an exception if the files cannot be written, are in use, or hold rows that must not be lost."""
        self.spools.check_access(self._sink.name)
        self._sink._check_mode()
        if self._sink._handover is None:  # or such rows become a file before this run begins
            with explain_errors(self.spools.path, "written"):
                self.spools.check_no_rows_left()

    def end(self) -> None:
        """Finish the file with the next commit."""
        self._has_ended = True

    def close(self) -> None:
        """Do nothing: no file stays open."""

    def layout(self, pending: Pending) -> tuple[Any, ...]:
        """Give the new rows their places, and return those of all."""
        now, limits, schema = self._sink.clock.wall(), self.spools.limits, self.spools.format.schema
        self._pieces = [piece for piece in self._pieces if piece.number > self._written_pieces]
        while self._placed_rows < pending.end:
            offset = self._part.size
            end, is_full = self._part.take(pending.rows, self._placed_rows - pending.first, limits, now)
            self._place(pending.first + end, offset, is_last=is_full)
        part = self._part
        if self._is_old(now) or (self._has_ended and (part.rows or (not part.number and schema is not None))):
            self._place(pending.end, part.size, is_last=True)
        return [tuple(piece) for piece in self._pieces], schema, astuple(self._part), self._placed_pieces

    def is_commit_due(self) -> bool:
        """Return whether the file is old enough to be finished, which only a commit does."""
        return bool(self._placed_rows) and self._is_old(self._sink.clock.wall())

    def _is_old(self, now: float) -> bool:
        seconds = self.spools.limits.seconds
        return bool(self._part.rows and seconds and now >= self._part.since + seconds)

    def restore(self, pending: Pending) -> None:
        """Continue after the rows of a checkpoint."""
        pieces, schema, part, self._placed_pieces = pending.layout
        self.spools.restore_schema(schema)
        self._pieces, self._part, self._placed_rows = [_Piece(*piece) for piece in pieces], Part(*part), pending.end

    def write(self, pending: Pending) -> Written:
        """Write the pieces that are not written yet; see `Destination`. Raises: OSError, StateError."""
        spools, writer = self.spools, pending.writer
        pieces, schema, *_ = pending.layout
        written = PieceWriter(self._sink, spools.path, writer)
        if not (pending.begun or self._has_begun):
            with explain_errors(spools.path, "written"):
                spools.begin(writer)
            self._has_begun = True
        for piece in map(_Piece._make, pieces):
            if not written.has(piece.number):
                self._write_rows(written, pending, piece)
                if piece.is_last:
                    spools.publish(writer, piece.file, schema, partial(written.has, piece.number))
                written.count(piece.number)
            if piece.is_last:
                spools.discard(writer, piece.file)
            self._written_pieces = max(self._written_pieces, piece.number)
        return Written()

    def _place(self, end: int, offset: int, *, is_last: bool) -> None:
        self._placed_pieces += 1
        self._pieces.append(_Piece(self._placed_pieces, self._placed_rows, end, self._part.number, offset, is_last))
        self._placed_rows = end
        if is_last:
            self._part = Part(self._part.number + 1)

    def _write_rows(self, written: PieceWriter, pending: Pending, piece: _Piece) -> None:
        spool = self.spools.spool(pending.writer, piece.file)
        rows = b"".join(pending.rows[piece.start - pending.first : piece.end - pending.first])
        if not written.write(piece.number, spool, piece.offset, rows):
            raise StateError(
                f"{self._sink!r}: rows are missing in {spool}; give all workers the same folder, or start the run "
                f"anew if that file was deleted"
            )
