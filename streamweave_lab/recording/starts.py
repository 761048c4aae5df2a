"""Start notes: evidence of a service process that died or was refused before its run began.

A run writes its history, the record, into its store. A process that is killed while it imports its code never gets that
far. So `streamweave-lab run` first leaves a note next to the record, and updates it while it starts. `report` and
`diagnose` read the notes. A run that has begun deletes them.

A note is a RunEnd, which says how a process stands or has ended. Each process appends the versions of its note to a
file of its own, so it needs no lock. The last version counts.
"""

from __future__ import annotations

import os
import re
import socket
from dataclasses import replace
from typing import Any

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.recording.entries import (
    HEARTBEAT,
    VERSION,
    RecordEntry,
    last_heartbeat,
    pack_entries,
    read_entries,
    segments_in,
)
from streamweave_lab.state.record_storage import RecordStorage
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.process import granted_bytes, this_process

MAX_STARTS = 20
"""The most notes that are kept."""
_NOTE_NAME = re.compile(rf"start-\d{{20}}-\d+\.v{VERSION}")
"""The start time in microseconds, padded so that names sort by age, and the process id."""


class StartNote:
    """The note of this process. It is written only if a run has recorded here. Errors of the storage are passed on."""

    def __init__(self, storage: RecordStorage) -> None:
        self._storage = storage
        now = SYSTEM_CLOCK.wall()
        self._file_name = f"start-{int(now * 1e6):020}-{os.getpid()}.v{VERSION}"
        self._note = RunEnd(
            "running", process=f"{socket.gethostname()}:{os.getpid()}", started_at=now, state="starting"
        )

    def begin(self) -> None:
        """Note that the process starts, and delete the oldest notes if there are too many."""
        sizes = self._storage.sizes()  # of all its files, by name
        if segments_in(sizes):  # segments are the files in which runs have recorded
            self._write(memory_limit_bytes=granted_bytes(this_process()))
            earlier_notes = sorted(filter(_NOTE_NAME.fullmatch, sizes))
            room_for_earlier = MAX_STARTS - 1
            for name in earlier_notes[:-room_for_earlier]:
                self._storage.delete(name)

    def update(self, **changes: Any) -> None:
        """Change fields of the note's RunEnd, unless a run has deleted the note."""
        if self._storage.read(self._file_name) is not None:
            self._write(**changes)

    def withdraw(self) -> None:
        """Delete the note."""
        self._storage.delete(self._file_name)

    def close(self) -> None:
        """Close the storage's connection. The next call opens it again."""
        self._storage.close()

    def _write(self, **changes: Any) -> None:
        now = SYSTEM_CLOCK.wall()
        self._note = replace(self._note, heard_at=now, **changes)
        # A note has the same format as a heartbeat, the entry by which a record says how its run stands.
        self._storage.append(self._file_name, pack_entries([RecordEntry.of(HEARTBEAT, now, self._note)]))


def starts_in(storage: RecordStorage, graph: str) -> dict[str, RunEnd]:
    """Return the start notes of a graph by their file names, oldest first.

    A process that ends while it imports its code does not know its graph, so its note has "" for that. Such a note
    counts if the record has no other graph.
    """
    sizes = storage.sizes()
    recorded_graphs = {segment.key for segment in segments_in(sizes)}  # a segment's key stands for its graph
    accepted_graphs = (graph, "") if len(recorded_graphs) == 1 else (graph,)
    notes = {}
    for name in sorted(filter(_NOTE_NAME.fullmatch, sizes)):
        note = last_heartbeat(read_entries(storage, name))
        if note is not None and note.graph in accepted_graphs:
            notes[name] = note
    return notes
