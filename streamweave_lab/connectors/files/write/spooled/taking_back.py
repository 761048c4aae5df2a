"""Remove the rows and files that were written after a state, on one loop and on shards in any order.

The ledger has a note for each file of a writer. No two writers share a file.
"""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, writer_in
from streamweave_lab.connectors.files.write.file_names import next_number
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.spooled.destination import SpoolDestination
from streamweave_lab.connectors.files.write.spooled.recovery import Recovery
from streamweave_lab.connectors.files.write.spooled.spools import Part, Spools


def take_back_files(sink: FileSink, given_up: GivenUp) -> TakenBack:
    """Remove the rows of one shard. A crash at any step leaves enough to do it again. Raises: OSError, StateError."""
    spools = _spools_of(sink)
    present, noted = spools.counts.read(), spools.ledger.numbers()
    later = given_up.later([*noted, *present])
    saved = [state for shard, state in given_up.states if shard == sink._shard]
    if any(map(given_up.is_present, present)):
        return TakenBack(0)
    if not all(map(given_up.is_ours, present)):
        return TakenBack(0, [f"another run has written to {spools.path} since"] if later or saved else [])
    rows = 0
    for writer in later:
        if numbers := [*noted.get(writer, ()), *spools.numbers(writer)]:
            rows += _return_to(sink, {"writer": writer, "part": asdict(Part(min(numbers))), "schema": None})
    for state in saved:
        rows += _return_to(sink, _mark_after(sink, Pending(**state)) if "first" in state else state)
    spools.counts.end([*later, *map(writer_in, saved)], given_up.line)
    return TakenBack(rows)


def _mark_after(sink: FileSink, pending: Pending) -> dict[str, Any]:
    """Write what a shard still owed, and return how far it had come then. A shard keeps no checksum."""
    _, schema, part, pieces = pending.layout
    spools = _spools_of(sink)
    if spools.counts.read().get(pending.writer, pieces) < pieces:
        SpoolDestination(sink, spools).write(pending._replace(begun=True))
    return {"writer": pending.writer, "part": asdict(Part(*part)) | {"checksum": None}, "schema": schema}


def _return_to(sink: FileSink, mark: dict[str, Any]) -> int:
    """Leave a writer with the rows of a mark, all in finished files. Return how many were removed."""
    spools, writer = _spools_of(sink), mark["writer"]
    numbers = spools.ledger.numbers().get(writer, [])
    last = max(numbers, default=-1)
    if not numbers and writer in spools.counts.read() and "_" not in writer:  # earlier releases kept no ledger
        last = next_number(spools.path) - 1
    recovery = Recovery(sink, spools, mark, last_file=last)
    rows, part = recovery.take_back(), recovery.part
    if part.rows:
        spools.publish(writer, part.number, spools.format.schema)
        spools.discard(writer, part.number)
    for number in reversed(numbers):
        if number >= part.number + bool(part.rows):
            spools.ledger.remove(writer, number)
    return rows


def _spools_of(sink: Any) -> Spools:
    """Return new ones, because they keep the columns of the writer that they were last used for."""
    spools: Spools = sink.destination().spools
    return spools
