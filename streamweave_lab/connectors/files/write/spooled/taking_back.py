"""Roll the files of a CSV, Parquet or Arrow sink back to a savepoint, by removing all rows that were written after it.

A *writer* is the name of the sink in one run, or on one shard of a cluster. Each output file has a number and belongs
to one writer, as the hidden *ledger* records. Rows of unfinished files are in *spools*, hidden staging files. The
hidden *counts* have an entry for each writer that may write there now, which says how far it has come.

A writer that began after the savepoint loses all its files. A writer of the savepoint returns to its *mark*: the number
of the file that it was filling then, and how far (a `Part`). `Recovery` does both, as for a resume. The ledger's notes
are removed last, so after a crash the rollback can be repeated.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from itertools import takewhile
from typing import Any, cast

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, writer_in
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.spooled.destination import SpoolDestination
from streamweave_lab.connectors.files.write.spooled.recovery import Recovery
from streamweave_lab.connectors.files.write.spooled.spools import Part, Spools

ReturnWriter = Callable[[FileSink, str, dict[str, Any] | None, bool], int]
"""A function like `return_writer`."""


def take_back_files(sink: FileSink, given_up: GivenUp, undo: ReturnWriter) -> TakenBack:
    """Roll back the files of one shard. Raises: OSError, StateError.

    `given_up` describes the rollback: it has the savepoint's state for each shard, and can tell when a writer began.
    The result has the number of rows removed and, as `kept`, the reasons why some could not be.
    """
    spools = _spools_of(sink)
    current_writers = spools.counts.read()
    files_by_writer = spools.files_by_writer()
    later_writers = given_up.later([*files_by_writer, *current_writers])  # began after the savepoint; the newest first
    saved_states = [state for shard, state in given_up.states if shard == sink._shard]
    if any(map(given_up.is_present, current_writers)):  # one began after this rollback, so that is done already
        return TakenBack(rows=0)
    if not all(map(given_up.is_ours, current_writers)):  # an unrelated run owns the files now
        reasons = [f"another run has written to {spools.path} since"] if later_writers or saved_states else []
        return TakenBack(rows=0, kept=reasons)
    rows = sum(undo(sink, writer, None, False) for writer in later_writers)
    rows += sum(undo(sink, writer_in(state), state, given_up.keeps_rows) for state in saved_states)
    # Stop old workers that may still be alive. `line` stands for the writers that begin after this rollback.
    spools.counts.end([*later_writers, *map(writer_in, saved_states)], successor=given_up.line)
    return TakenBack(rows)


def return_writer(sink: FileSink, writer: str, state: dict[str, Any] | None, keep: bool) -> int:
    """Remove or `keep` a writer's rows after its saved `state`; with None, all. Return how many were removed."""
    if state is not None:
        # A shard saves a `Pending`, the rows that it has yet to write; only that has the key "first". Any other writer
        # saves a mark.
        return _return_to(sink, _complete_pending(sink, Pending(**state)) if "first" in state else state, keep=keep)
    spools = _spools_of(sink)
    numbers = [*spools.files_by_writer().get(writer, ()), *spools.numbers(writer)]
    if not numbers:
        return 0
    # Return to the moment at which its first file was still empty.
    return _return_to(sink, {"writer": writer, "part": asdict(Part(number=min(numbers))), "schema": None})


def _complete_pending(sink: FileSink, pending: Pending) -> dict[str, Any]:
    """Write a shard's rows from the savepoint, if a crash has prevented that. Return the mark after them."""
    _, schema, part, chunks_due = pending.layout  # as `SpoolDestination.layout` has returned it
    spools = _spools_of(sink)
    chunks_written = spools.counts.read().get(pending.writer)  # None if another writer has followed it
    if chunks_written is not None and chunks_written < chunks_due:
        SpoolDestination(sink, spools).write(pending._replace(begun=True))  # its count shows that it has written before
    part_fields = asdict(Part(*part)) | {"checksum": None}  # a shard keeps no checksum
    return {"writer": pending.writer, "part": part_fields, "schema": schema}


def _return_to(sink: FileSink, mark: dict[str, Any], *, keep: bool = False) -> int:
    """Remove or `keep` a writer's rows after `mark`, and finish its files. Return how many were removed."""
    spools = _spools_of(sink)
    writer = mark["writer"]
    numbers = spools.ledger.numbers().get(writer, [])
    last_file = max(numbers, default=-1)
    # The first releases kept no ledger, and their writers have no "_" in their names. On one loop, the count of such a
    # writer is the number of its last file.
    if not numbers and "_" not in writer and writer in (counts := spools.counts.read()):
        last_file = counts[writer]
        if mark["part"].get("checksum", 0) is None:  # a shard counts pieces, of which each file has at least one
            first = mark["part"]["number"]
            most_files = counts[writer] if first else min(1, counts[writer])  # file 0 is a writer's only one
            finished = range(first, min(spools.numbers(writer), default=first + most_files))
            last_file = max(takewhile(lambda number: spools.file(writer, number).exists(), finished), default=-1)
    recovery = Recovery(sink, spools, mark, last_file=last_file)
    rows = recovery.keep() if keep else recovery.take_back()
    part = recovery.part  # the spool with which the writer would go on
    first_removed = part.number
    if part.rows:  # this writer will not continue, so its last spool becomes a file
        spools.publish(writer, part.number, spools.format.schema)
        spools.discard(writer, part.number)
        first_removed += 1
    for number in reversed(numbers):
        if number >= first_removed:
            spools.ledger.remove(writer, number)
    return 0 if keep else rows


def _spools_of(sink: Any) -> Spools:
    """Return a new `Spools`. One cannot be reused, because it keeps the columns of the writer that it last served."""
    return cast("Spools", sink.destination().spools)
