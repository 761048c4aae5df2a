"""PartitionDestination: gives rows their keys, and writes them on a shard as `SpoolDestination` does without keys.

Before a checkpoint, `layout` puts the pieces of all new rows into a numbered *step*. After the commit, `write` writes
the pieces of each step, finishes their files, and counts the step. Doing a step again makes the same files.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.driver.gone_rows import WRITTEN
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.partitioned.inspection import PartitionInspection
from streamweave_lab.connectors.files.write.partitioned.keys import Keys
from streamweave_lab.connectors.files.write.partitioned.notes import add_line
from streamweave_lab.connectors.files.write.partitioned.open_parts import (
    OpenParts,
    Piece,
    Row,
    parts_in,
    time_spans,
    with_bytes,
)
from streamweave_lab.connectors.files.write.partitioned.spools import PartitionSpools
from streamweave_lab.connectors.files.write.piece_writer import PieceWriter
from streamweave_lab.connectors.files.write.spooled.destination import SpoolWriter
from streamweave_lab.connectors.files.write.spooled.inspection import Expected, Inspection
from streamweave_lab.connectors.files.write.spooled.spools import Part
from streamweave_lab.graph.fields.fields import field_reader
from streamweave_lab.state.file_errors import explain_errors

_MANY_PARTS = 10_000


class PartitionDestination(SpoolWriter):
    """Writes the files of one shard. On one event loop, `PartitionJournal` writes its rows instead."""

    spools: PartitionSpools

    def __init__(self, sink: FileSink, spools: PartitionSpools) -> None:
        super().__init__(sink, spools)
        self.parts = OpenParts(spools.partitioning, spools.limits)
        self.keys = Keys(sink, spools.partitioning)
        self._readers = [*map(field_reader, spools.partitioning.names)]
        self._steps: list[tuple[int, int, int, list[Any]]] = []
        """For each step that may not be written yet: its number, the start and end of its rows, and its pieces."""
        self._placed_steps = 0
        self._written_steps = 0
        self._has_warned = False

    def row(self, item: Any) -> Row:
        """Return the key of an item, and the item as a spool keeps it."""
        return self.keys.key_of(*[read(item) for read in self._readers]), self.spools.format.row(item)

    def rows_of_columns(self, columns: Any) -> Sequence[Row]:
        """Return what `row` would for each row. Raises: NeedsRows."""
        from streamweave_lab.connectors.files.write.on_columns.keys import keyed_rows

        return keyed_rows(columns, self.keys, self.spools.format)

    def _rows_taken(self, rows: Sequence[Row], times: Any) -> None:
        """Note the event times of new rows, if they have any."""
        if times:
            self.parts.periods.note(time_spans(rows, times))
        if len(self.parts.by_key) > _MANY_PARTS and not self._has_warned:
            self._has_warned = True
            text = (
                f"{self._sink.name} fills more than {_MANY_PARTS:,} files at once, which is slow to write and to "
                f"read; give partition_by= fields with fewer values"
            )
            self._sink.tell("data.many_partitions", text, "warning")

    def layout(self, pending: Pending) -> dict[str, Any]:
        """Give the new rows their places. Return what a checkpoint saves: all steps, and the state after them."""
        parts = self.parts
        self._announce(pending)
        now = self._sink.clock.wall()
        self._ends_without_rows = self._has_ended and not pending.end
        with explain_errors(self.spools.path, "written"):
            parts.next_number = parts.next_number or self.spools.first_number()
        plan = parts.plan(pending.rows[self._placed_rows - pending.first :], now)
        for part, _ in plan.values():
            part.checksum = None
        parts.accept(plan)
        ended = parts.end(parts.by_key) if self._has_ended else parts.end_passed() + parts.end_old(now)
        self._steps = [step for step in self._steps if step[0] > self._written_steps]
        if pieces := [tuple(piece) for piece in (*plan, *ended)]:
            self._placed_steps += 1
            self._steps.append((self._placed_steps, self._placed_rows, pending.end, pieces))
        self._placed_rows = pending.end
        return parts.state() | {"schema": self.spools.format.schema, "steps": self._steps, "placed": self._placed_steps}

    def is_commit_due(self) -> bool:
        """Return whether a file is old enough to be finished. A new frontier leads to a commit anyway."""
        return self._sink.clock.wall() >= self.parts.deadline()

    def restore(self, pending: Pending) -> None:
        """Continue after the rows of a checkpoint."""
        self.spools.restore_schema(pending.layout["schema"])
        self.parts.restore(pending.layout)
        self._steps = pending.layout["steps"]
        self.keys.continue_with([*self.parts.by_key, *(piece[0] for step in self._steps for piece in step[-1])])
        self._placed_steps = pending.layout["placed"]
        self._placed_rows = pending.end

    def is_ahead_of(self, pending: Pending) -> bool:
        """Return whether the files have more steps of this writer than `pending` has placed."""
        return bool(self.spools.counts.read().get(pending.writer, 0) > pending.layout["placed"])

    def write(self, pending: Pending) -> Written:
        """Do the steps that are not counted yet. Raises: OSError, StateError."""
        piece_writer = self._begin_writing(pending)
        for step, start, end, saved_pieces in pending.layout["steps"]:
            pieces = [*map(Piece._make, saved_pieces)]
            if not piece_writer.has(step):
                for piece, data in with_bytes(pieces, pending.rows[start - pending.first : end - pending.first]):
                    self._write_piece(piece_writer, pending, step, piece, data)
                piece_writer.count(step)
            for piece in pieces:
                if piece.is_last:
                    self.spools.discard(pending.writer, piece.number)
            self._written_steps = max(self._written_steps, step)
        self.spools.format.table.compare(is_last=self._has_ended and not self.spools.numbers(pending.writer))
        return Written()

    def _inspect(self, state: Mapping[str, Any]) -> Inspection:
        writer = state["writer"]
        saved = state["layout"] if "first" in state else state
        parts = {part.number: (key, part) for key, part in parts_in(saved).items()}
        count = self.spools.counts.read().get(writer, 0)
        unwritten = [step for step in saved.get("steps", ()) if step[0] > count]
        for *_, pieces in reversed(unwritten):
            for piece in map(Piece._make, reversed(pieces)):
                rows = parts[piece.number][1].rows - piece.rows if piece.number in parts else 0
                parts[piece.number] = piece.key, Part(piece.number, piece.offset, max(0, rows), checksum=None)
        staged = [part for _, part in parts.values()]
        written = state["first"] if "first" in state else state.get(WRITTEN, sum(part.rows for part in staged))
        progress = unwritten[0][0] - 1 if unwritten else saved.get("placed", 0)
        keys = {number: key for number, (key, _) in parts.items()}
        return PartitionInspection(self.spools, Expected(writer, staged, written, progress, keys))

    def _write_piece(self, piece_writer: PieceWriter, pending: Pending, step: int, piece: Piece, data: bytes) -> None:
        spool = self.spools.spool(pending.writer, piece.number)
        if not piece.offset:
            with explain_errors(self.spools.path, "written"):
                add_line(spool.with_suffix(".note"), [piece.key], is_durable=True)
        self._write_at(piece_writer, step, spool, piece.offset, data)
        if piece.is_last:
            self.spools.publish(pending.writer, piece.number, pending.layout["schema"], partial(piece_writer.has, step))
