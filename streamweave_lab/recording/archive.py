"""Answer a console's questions about the past of a run: from its store, or without one from a day in memory."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import replace
from threading import Lock
from typing import Protocol

from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.recording.in_memory import RecordInMemory
from streamweave_lab.recording.past import PastRun
from streamweave_lab.recording.reading import Record, RecordedRun, read_from_storage
from streamweave_lab.recording.timeline import Timeline, moment_in, timeline_of
from streamweave_lab.state.record_storage import RecordStorage

_THREAD = "streamweave timeline"


class Archive(Protocol):
    """What a console can ask about the past of a run. It does not keep the run alive. From any thread."""

    def timeline(self) -> Future[Timeline]:
        """Return the last week."""

    def moment(self, at: float, incident: str | None) -> Future[PastRun]:
        """Return what `moment_in` does."""


class RecordArchive:
    """The Archive of a record that was read."""

    def __init__(self, record: Record) -> None:
        self._record = record

    def timeline(self) -> Future[Timeline]:
        """Return the last week."""
        return in_thread(lambda: timeline_of(self.record()), _THREAD)

    def moment(self, at: float, incident: str | None) -> Future[PastRun]:
        """Return what `moment_in` does."""
        return in_thread(lambda: moment_in(self.record(), at, incident), _THREAD)

    def record(self) -> Record:
        """Return all that is recorded."""
        return self._record


class RunArchive(RecordArchive):
    """The Archive of a run in this process, also after its end. `recent` returns the minutes that it has in memory."""

    def __init__(self, graph: str, recent: Callable[[], RecordedRun | None]) -> None:
        super().__init__(Record(graph, "memory", ()))
        self.recent = recent
        self.in_memory = RecordInMemory(graph)
        self.stored: RecordStorage | None = None
        """Set if the run has a store. Nobody else may use this object."""
        self._lock = Lock()

    def record(self) -> Record:
        """Return the runs up to this one, as far as they can be read now. This may block."""
        if (recent := self.recent()) is None:
            return self._record
        runs: Sequence[RecordedRun] = ()
        # The last minutes are worth showing alone.
        with self._lock, suppress(Exception), closing(self.stored or self.in_memory.storage) as storage:
            runs = read_from_storage(storage, self._record.graph).runs
        own = next((each._continued_by(recent) for each in runs if each.end.number == recent.end.number), recent)
        return replace(self._record, runs=(*(each for each in runs if each.end.number < own.end.number), own))
