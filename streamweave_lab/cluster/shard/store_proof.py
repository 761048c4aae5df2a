"""A worker proves that it can write to the store. Only such a worker gets shards, and keeps them.

The commits of its shards are proof enough. Without recent ones, the worker writes its note on the board. It also does
that while no orders come, so that the coordinator can tell a dead worker from one that has only lost the scheduler.
"""

from __future__ import annotations

from math import inf
from threading import Event, Thread
from typing import TYPE_CHECKING

from streamweave_lab.cluster.board import NOTE_SECONDS, ProcessNote, write_note
from streamweave_lab.cluster.messages import StoreLink, machine
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import SILENT_SECONDS, problem_code

if TYPE_CHECKING:
    from streamweave_lab.cluster.worker import HostedJob

_RECENT_SECONDS = 3.0
"""A commit or an order counts for this long. An idle shard confirms its commit more often."""


class StoreProof:
    """Watches one job's link to the store, from the first call of `link` until `close`. Any thread may use it."""

    def __init__(self, host: HostedJob) -> None:
        self._host = host
        self._written_at = -inf
        """The wall time at which the last note that has arrived was sent."""
        self._writing_since = inf
        self._error: StateError | None = None
        self._closed = Event()
        self._thread = Thread(target=self._watch, name="streamweave store proof", daemon=True)

    def link(self) -> StoreLink:
        """Return how the worker reaches the store now."""
        if self._thread.ident is None:  # not sooner, because the coordinator makes the board before its first orders
            self._thread.start()
        age = SYSTEM_CLOCK.wall() - max(self._written_at, self._committed_at())
        if (error := self._error) is not None:
            return StoreLink(age, str(error), may_pass=is_outage(error))
        # With shards, the note may only be waiting behind large commits. Their reader then notices a silence.
        if not self._writers() and SYSTEM_CLOCK.now() - self._writing_since > SILENT_SECONDS:
            return StoreLink(age, f"the store has not answered within {SILENT_SECONDS:g} s")
        failures = (each.problem for each in self._writers() if each.problem_code == "away")
        return StoreLink(age, next(filter(None, failures), self._host.reader.problem))

    def close(self) -> None:
        """Write no more notes."""
        self._closed.set()

    def _writers(self) -> list[CheckpointWriter]:
        runs = (shard.run for shard in self._host.shards.copy().values())
        return [run.checkpoints for run in runs if run is not None and run.checkpoints and not run.settled]

    def _committed_at(self) -> float:
        return max((each.last_at or -inf for each in self._writers()), default=-inf)

    def _watch(self) -> None:
        self._write_note()
        while not self._closed.wait(NOTE_SECONDS):
            has_orders = SYSTEM_CLOCK.now() - self._host.heard_at < _RECENT_SECONDS
            has_commits = SYSTEM_CLOCK.wall() - self._committed_at() < _RECENT_SECONDS
            if self._error is not None or not (has_orders and has_commits):
                self._write_note()

    def _write_note(self) -> None:
        note = ProcessNote(role="worker")
        self._writing_since = SYSTEM_CLOCK.now()
        try:
            with self._host.store.transaction(alone=False) as db:
                write_note(db, self._host.job.plan.graph.name, str(machine()), note)
            self._written_at, self._error = note.written_at, None
        except StateError as error:
            # Moving shards would not help with these: they hold up all workers alike.
            self._error = None if problem_code(error) in ("locked", "disk_full") else error
        self._writing_since = inf
