"""Append to the record of a graph, and keep that record within its size limit.

The record is the history of a graph's runs: snapshots of their Status, their events, and heartbeats that say how a run
stands. These entries are stored in segments, which are append-only files. Runs are numbered, and each has its own
segments. The RecordWriter is the only caller, from one thread.

When the record is full, old segments are thinned: two neighbours are merged into one with half of their entries. The
`level` of a segment counts how often that has happened, so the further back one looks, the less detail there is.
"""

from __future__ import annotations

from collections.abc import Sequence

from streamweave_lab.helpers.grouping import totals
from streamweave_lab.recording.entries import (
    VERSION,
    RecordEntry,
    Segment,
    last_heartbeat,
    last_memory,
    pack_entries,
    read_entries,
    segments_in,
)
from streamweave_lab.recording.starts import starts_in
from streamweave_lab.recording.thinning import thin_by_half
from streamweave_lab.state.lease import file_name_for
from streamweave_lab.state.record_storage import RecordStorage
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.run_end import RunEnd, as_killed

MAX_RUNS = 200
FIRST_OF_LOOP = 3
LAST_OF_LOOP = 20
"""Of a crash loop (runs in a row that fail or are killed), only so many of the first and the last runs are kept."""
_SEGMENTS_IN_LIMIT = 80
"""The size limit is divided into about so many segments."""
_MAX_SEGMENT_BYTES = 1_000_000
_LAST_LEVEL = 12
"""A segment that has been thinned so often is deleted instead."""


class SegmentLog:
    """The segments of a graph, opened for a new run. Opening changes nothing. Errors of the storage are passed on."""

    def __init__(self, storage: RecordStorage, graph: str, max_bytes: int) -> None:
        self._storage = storage
        self._graph = graph
        self._max_bytes = max_bytes
        self._segment_bytes = min(max_bytes // _SEGMENTS_IN_LIMIT, _MAX_SEGMENT_BYTES)
        self._sizes = segments_in(storage.sizes(), graph)
        """The bytes in each segment of the graph. Earlier runs come first."""
        last_run = max((segment.run for segment in self._sizes), default=0)
        self.previous = self._read_end(last_run)
        """How the run before ended; None if there was none, or its record cannot be read."""
        self.memory = self._read_memory()
        """The judge's memory from earlier runs."""
        self._current = Segment(key=file_name_for(graph), run=last_run + 1, number=1)
        """The segment that is being appended to."""
        self.run = self._current.run
        """The number of the new run."""

    def add(self, entries: Sequence[RecordEntry]) -> None:
        """Append entries of the new run. Begin a new segment if they do not fit into the current one."""
        data = pack_entries(entries)
        if self._current in self._sizes and self._sizes[self._current] + len(data) > self._segment_bytes:
            self._current = self._current._replace(number=self._current.number + 1)
        self._append(self._current, data)

    def is_untouched(self) -> bool:
        """Return whether this run has written its current segment, and nobody has changed it since.

        If somebody has, another run may have taken the same run number.
        """
        return (
            self._current in self._sizes and self._storage.sizes().get(self._current.name) == self._sizes[self._current]
        )

    def delete_old_runs(self, bad_before: int) -> None:
        """Delete the middle of a crash loop, and the oldest runs if there are too many.

        `bad_before` is the number of runs in a row that have failed or been killed just before this one.
        """
        loop_start = self.run - bad_before
        middle_of_loop = range(loop_start + FIRST_OF_LOOP, self.run - LAST_OF_LOOP)
        other_runs = sorted({segment.run for segment in self._sizes if segment.run not in middle_of_loop})
        kept_runs = other_runs[-MAX_RUNS:]
        for segment in list(self._sizes):
            if segment.run not in kept_runs:
                self._delete(segment)

    def delete_start_notes(self) -> None:
        """Delete the notes that processes have left while starting. Now that a run records, they are not needed."""
        for segment in starts_in(self._storage, self._graph):
            self._storage.delete(segment)

    def make_room(self) -> None:
        """Thin old segments until there is room for the current segment and one more.

        Each step thins the oldest segment of the level that has the most bytes. So all levels get about the same room,
        and each covers twice the time of the one below.
        """
        while sum(self._sizes.values()) > self._max_bytes - 2 * self._segment_bytes:
            closed = sorted(segment for segment in self._sizes if segment != self._current)
            if not closed:
                return
            bytes_by_level = totals((segment.level, self._sizes[segment]) for segment in closed)
            level = max(bytes_by_level, key=bytes_by_level.__getitem__)
            index, oldest = next((i, segment) for i, segment in enumerate(closed) if segment.level == level)
            if level >= _LAST_LEVEL or oldest.version != VERSION:  # another format cannot be read, and so not thinned
                self._delete(oldest)
            else:
                with_next = closed[index : index + 2]  # the next one joins in only if it has the same run and level
                self._thin([each for each in with_next if each.run == oldest.run and each.level == level])

    def _thin(self, segments: Sequence[Segment]) -> None:
        """Replace one or two segments with one that has half of their entries. A crash may duplicate entries."""
        data = pack_entries(
            thin_by_half(
                [entry for segment in segments for entry in read_entries(self._storage, segment.name)],
                self._segment_bytes,
            )
        )
        thinner = segments[0]._replace(level=segments[0].level + 1)
        if data:
            self._append(thinner, data)
        for segment in segments:
            self._delete(segment)

    def _append(self, segment: Segment, data: bytes) -> None:
        self._storage.append(segment.name, data)
        self._sizes[segment] = self._sizes.get(segment, 0) + len(data)

    def _delete(self, segment: Segment) -> None:
        self._storage.delete(segment.name)
        del self._sizes[segment]

    def _read_memory(self) -> Memory:
        """Return the newest Memory. What was open in it has ended with the run before, at the latest."""
        readable = (segment for segment in reversed(self._sizes) if segment.version == VERSION)
        found = (last_memory(read_entries(self._storage, segment.name)) for segment in readable)
        memory = next(filter(None, found), Memory())
        return memory.closed((self.previous and self.previous.heard_at) or memory.at)

    def _read_end(self, run: int) -> RunEnd | None:
        """Return how a run ended, from its last readable heartbeat; None if it has none."""
        for segment in reversed(self._sizes):
            if (
                segment.run == run
                and segment.version == VERSION
                and (end := last_heartbeat(read_entries(self._storage, segment.name)))
            ):
                # Only one run writes at a time. So an earlier one that last said "running" has been killed.
                return as_killed(end)
        return None
