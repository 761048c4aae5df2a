"""Keep the record of a run that has no store in memory. It is thinned like a stored one, and reaches back a day."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from threading import Lock

from streamweave_lab.recording.entries import HEARTBEAT, RecordEntry, unpack_entries
from streamweave_lab.recording.segments import SegmentLog
from streamweave_lab.state.record_storage import MemoryRecordStorage
from streamweave_lab.status.run_end import RunEnd

MEMORY_BYTES = 6_000_000


class RecordInMemory:
    """The record of one run, after those of the runs that it has resumed from. From any thread."""

    def __init__(self, graph: str) -> None:
        self._graph = graph
        self._lock = Lock()
        self.storage = MemoryRecordStorage()
        self._log = SegmentLog(self.storage, graph, MEMORY_BYTES)

    @property
    def number(self) -> int:
        """The number of the run, counted from 1."""
        return self._log.run

    def add(self, entries: Sequence[RecordEntry], heartbeat: RunEnd) -> None:
        """Keep entries and a heartbeat, as a RecordWriter does."""
        with self._lock:
            numbered = replace(heartbeat, number=self.number)
            self._log.add([*entries, RecordEntry.of(HEARTBEAT, heartbeat.heard_at or 0.0, numbered)])
            self._log.delete_old_runs(0)
            self._log.make_room()

    def follow(self, earlier: RecordInMemory) -> None:
        """Put the record of an ended run before this one. Both then share their room."""
        with self._lock:
            if self.storage is not earlier.storage:
                own = [each for _, data in sorted(self.storage.files.items()) for each in unpack_entries(data)[0]]
                self.storage = earlier.storage
                self._log = SegmentLog(self.storage, self._graph, MEMORY_BYTES)
                self._log.add([each for each in own if each.kind != HEARTBEAT])  # those have the old number
