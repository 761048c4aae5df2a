"""Sample the Status of a run about once a second, for the record that explains a crash afterwards.

A Recorder samples in a thread of its own, so it also sees an event loop that is blocked. It makes three things: moments
(snapshots of the Status), entries for the run's events, and a heartbeat (a RunEnd that says how the run stands, or how
it ended). It keeps the last ten minutes in memory for consoles. If the run has a store, it also hands new entries to a
Writer: every few seconds, and at once after a warning or a change of state.

While nothing changes, the run is idle: no moments are recorded, and only a heartbeat is written once a minute. The
owner calls `begin`, passes on each event of the run, and calls `end`.
"""

from __future__ import annotations

import os
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from math import inf
from threading import Lock

from streamweave_lab.helpers.actor import SIGNAL_BY_ACTOR
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.background import Pauses, Wakeup, keep_working
from streamweave_lab.recording.entries import EVENT, HEARTBEAT, MEMORY, MOMENT, PIN, ROUTINE, RecordEntry
from streamweave_lab.recording.in_memory import RecordInMemory
from streamweave_lab.recording.moments import history_of, shortened
from streamweave_lab.recording.points import PointMaker
from streamweave_lab.recording.thinning import thin_by_half
from streamweave_lab.recording.writer import RecordWriter
from streamweave_lab.status.document import ROUTINE_EVENTS, EventStatus, Status
from streamweave_lab.status.ending import ENDED, run_end_of
from streamweave_lab.status.findings import is_by_hand
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.figures import CheckpointRecord
from streamweave_lab.status.signals.process import granted_bytes, this_process

SAMPLE_SECONDS = 1.0
"""The shortest regular time between two samples."""
BEHIND_SECONDS = 4.0
"""The longest time between two samples, and between two writes while something changes."""
IDLE_SECONDS = 60.0
"""The time between two heartbeats of a run in which nothing changes."""
RECENT_SECONDS = 600.0
"""For how long entries are kept in memory."""
_USUAL_SHARE = 0.004
"""The share of processor time that sampling aims at. For this, pauses grow up to BEHIND_SECONDS."""
_LARGEST_SHARE = 0.015
"""The share that sampling never exceeds. For this, pauses grow further, which only a very large graph needs."""
_RECENT_BYTES = 4_000_000
_MAX_NEW_EVENTS = 1000
_MEMORY_STEP = 1.1
"""If the process's memory has grown by this factor since the last write, that is written at once."""
_MEMORY_SHARE = 0.05
"""The judge's memory is shortened if it would take more of the record."""
_ENDING_EVENTS = ("run.draining", "run.suspending", "run.stopped")


class Recorder:
    """Records a run. `status` returns its Status from any thread, or None once the run is gone.

    `after_sample` is called in the thread after each sample.
    """

    def __init__(self, status: Callable[[], Status | None], after_sample: Callable[[], None] = lambda: None) -> None:
        self._get_status = status
        self._after_sample = after_sample
        self.writer: RecordWriter | None = None
        """Set by the owner if the run has a store."""
        self.in_memory: RecordInMemory | None = None
        """Set by the owner. It gets the entries while there is no writer."""
        self.memory: Callable[[], Memory | None] = lambda: None
        """Returns the judge's memory, once that has what the runs before have left. Set by the owner."""
        self._recorded_memory: tuple[Memory | None, object] = None, None
        self.signal: str | None = None
        """The last signal that asked the run to end. A signal handler may set it."""
        self.has_begun = False
        self.is_over = False
        self._may_write = False
        self._lock = Lock()
        self._wake = Wakeup()
        """Makes the thread sample now."""
        self._new_events: deque[EventStatus] = deque(maxlen=_MAX_NEW_EVENTS)
        self._latest_routine: dict[tuple[str, str | None], EventStatus] = {}
        """Of the ROUTINE_EVENTS since the last write, only the latest for each name and node."""
        self._recent: list[RecordEntry] = []
        self._unwritten_memory: list[RecordEntry] = []
        self._unwritten: list[RecordEntry] | None = None
        """The entries since the last write. None before the first write, which takes `_recent` instead."""
        self._heartbeat = RunEnd("running", process=f"{socket.gethostname()}:{os.getpid()}")
        self._last_activity: object = None
        """Compared with the next sample, to find out whether anything has changed."""
        self._recorded_history: tuple[CheckpointRecord, ...] = ()
        self._points = PointMaker()
        self._recorded_incidents: set[object] = set()
        self._not_in_memory: list[RecordEntry] = []
        self._is_idle = False
        self._idle_status: Status | None = None
        """The latest sample while idle. It is recorded when activity returns, so that rates rise at the right time."""
        self._changed_at = -inf
        self._written_at = -inf
        """When the run last changed, and when the last write was, by the monotonic clock; -inf for never."""
        self._written_memory = 0
        """The bytes of process memory in the last heartbeat that was written."""

    def add_event(self, event: EventStatus) -> None:
        """Queue an event of the run for the next sample. This is cheap. A warning or an ending causes a sample now."""
        if event.event in ROUTINE_EVENTS:
            self._latest_routine[event.event, event.node] = event
            return
        self._new_events.append(event)
        if event.event in _ENDING_EVENTS and event.by in SIGNAL_BY_ACTOR:
            self.signal = SIGNAL_BY_ACTOR[event.by]
        if event.level != "info" or event.event in (*_ENDING_EVENTS, "incident.muted"):
            self._wake.set()

    def begin(self, *, writes: bool) -> None:
        """Take the first sample, and start the thread. The writer gets nothing before a call with `writes=True`."""
        with self._lock:
            is_first = not self.has_begun
            self.has_begun = True
            self._may_write |= writes
            if is_first:
                used = this_process().memory_bytes
                limit = granted_bytes(this_process())
                self._heartbeat = replace(self._heartbeat, first_memory_bytes=used, memory_limit_bytes=limit)
                self._wake.clear()
        if is_first or writes:
            self.sample(is_urgent=True)
        if is_first:
            with suppress(RuntimeError):  # the system allows no more threads: the end is still recorded
                keep_working(self._sample_until_over(), "streamweave recorder")

    def end(self) -> None:
        """Take the last sample, and stop the thread and the writer."""
        if self.has_begun:
            self.sample(is_urgent=True)
        with self._lock:
            self.is_over = True
            self._idle_status = None
        self._wake.set()
        if self.writer is not None:
            self.writer.close()

    def end_by_force(self, message: str) -> None:
        """Record that the process is about to exit although its run could not end in time."""
        with self._lock:
            if self.is_over or self._heartbeat.how != "running":
                return
            self.is_over = True
            now = SYSTEM_CLOCK.wall()
            self._write(
                replace(
                    self._heartbeat, how="timed_out", heard_at=now, signal=self.signal, summary=f"timed out: {message}"
                )
            )
        if self.writer is not None:
            self.writer.close()

    def recent(self) -> list[RecordEntry]:
        """Return the entries of the last ten minutes up to now, and a heartbeat."""
        self.sample()
        with self._lock:
            idle_moments = _moment_entries(self._idle_status)
            idle_point = self._idle_status and self._points.up_to(self._idle_status)
            routine = [RecordEntry.of(ROUTINE, event.at, event) for event in self._latest_routine.copy().values()]
            return [
                *self._recent,
                *routine,
                *idle_moments,
                *([idle_point.entry()] if idle_point else []),
                RecordEntry.of(HEARTBEAT, self._heartbeat.heard_at or 0.0, self._heartbeat),
            ]

    def sample(self, *, is_urgent: bool = False, pause: float = SAMPLE_SECONDS) -> bool:
        """Record the run as it is now. Return False if the run is gone or the recording is over.

        `is_urgent` writes at once. `pause` is the number of seconds until the next sample.
        """
        with suppress(Exception):  # a Status that cannot be made now costs one moment, and must not harm the run
            if self.is_over or (status := self._get_status()) is None:
                return False
            with self._lock:
                # Another thread may have recorded the end meanwhile, and an older Status must not follow that.
                is_running = self._heartbeat.how == "running"
                has_last_events = bool(self._new_events) and status.state in ENDED  # they come after the final state
                if not self.is_over and (is_running or has_last_events):
                    self._record_sample(status, is_urgent or has_last_events, pause)
        return True

    def _sample_until_over(self) -> Pauses:
        pause = SAMPLE_SECONDS
        while True:
            yield self._wake, max(pause, BEHIND_SECONDS) if self._is_idle else pause
            is_urgent = self._wake.is_set()
            self._wake.clear()
            began = SYSTEM_CLOCK.used_by_thread()
            if not self.sample(is_urgent=is_urgent, pause=pause):
                break
            cost = SYSTEM_CLOCK.used_by_thread() - began  # seconds of processor time
            usual_pause = min(cost / _USUAL_SHARE, BEHIND_SECONDS)
            pause = max(SAMPLE_SECONDS, usual_pause, cost / _LARGEST_SHARE)
            self._after_sample()
            if is_urgent:  # a storm of warnings must not make it sample all the time
                yield Wakeup(), min(SAMPLE_SECONDS, cost / _LARGEST_SHARE)  # a plain sleep
        if self.writer is not None:
            self.writer.close()

    def _record_sample(self, status: Status, is_urgent: bool, pause: float) -> None:
        """Update the heartbeat, record the Status and new events unless the run is idle, and write if that is due."""
        now = SYSTEM_CLOCK.now()
        activity = (_activity_of(status), self.signal, [each.id for each in status.incidents])
        is_urgent |= status.state != self._heartbeat.state  # also the end, after which there is no other sample
        heartbeat = self._make_heartbeat(status)
        self._heartbeat = heartbeat
        events = [self._new_events.popleft() for _ in range(len(self._new_events))]
        has_grown = (heartbeat.memory_bytes or 0) > _MEMORY_STEP * self._written_memory
        needs_write_now = is_urgent or has_grown
        self._add_memory(status)
        if activity != self._last_activity or events or needs_write_now:
            self._changed_at = now
        # One sample without a change is not enough to be idle, because it may have fallen into a slow call.
        was_idle = self._is_idle
        self._is_idle = now - self._changed_at >= BEHIND_SECONDS
        waited = now - self._written_at
        if self._is_idle:
            self._idle_status = status
            next_sample_is_too_late = waited + BEHIND_SECONDS >= IDLE_SECONDS
        else:
            moments = _moment_entries(self._idle_status, status, known=self._recorded_history)
            self._recorded_history = history_of(status)
            points = [each.entry() for each in self._points.follow(filter(None, (self._idle_status, status)))]
            happened = [RecordEntry.of(EVENT, event.at, event) for event in events]
            self._add_entries([*happened, *moments, *points, *self._pins(status, events)], status.taken_at)
            self._last_activity = activity
            self._idle_status = None
            next_sample_is_too_late = waited + pause > BEHIND_SECONDS
        if needs_write_now or next_sample_is_too_late or was_idle != self._is_idle:
            # Say how soon the next write is due, from which a reader can tell when a killed run died.
            next_within = IDLE_SECONDS if self._is_idle else max(pause, BEHIND_SECONDS) + 1
            self._write(replace(heartbeat, silent_seconds=next_within))

    def _pins(self, status: Status, events: list[EventStatus]) -> list[RecordEntry]:
        """Pin each edit or repair, and this moment if it is the first after one or shows an incident in a new form."""
        before, self._recorded_incidents = (
            self._recorded_incidents,
            {(each.id, each.cause, each.node, each.severity) for each in status.incidents},
        )
        times = [event.at for event in events if is_by_hand(event)]
        if times or self._recorded_incidents - before:
            times.append(status.taken_at)
        return [RecordEntry(PIN, at, b"") for at in times]

    def _add_memory(self, status: Status) -> None:
        """Have the judge's memory written, if that or the open incidents have changed."""
        memory, shown = self.memory(), [(each.id, each.cause) for each in status.incidents]
        before, shown_before = self._recorded_memory
        if memory is None or self.writer is None or (memory is before and shown == shown_before):
            return
        self._recorded_memory = memory, shown
        memory = memory.with_open(status.incidents)
        entry = RecordEntry.of(MEMORY, status.taken_at, memory)
        if len(entry.content) > self.writer.max_bytes * _MEMORY_SHARE:
            entry = RecordEntry.of(MEMORY, status.taken_at, memory.shortened())
        self._unwritten_memory = [entry]

    def _write(self, heartbeat: RunEnd) -> None:
        """Hand the unwritten entries and a heartbeat to the writer once writing has begun, or keep them in memory."""
        routine = [self._latest_routine.pop(key) for key in list(self._latest_routine)]
        self._add_entries([RecordEntry.of(ROUTINE, event.at, event) for event in routine], heartbeat.heard_at or 0.0)
        self._written_at = SYSTEM_CLOCK.now()
        self._written_memory = heartbeat.memory_bytes or 0
        if self._may_write and self.writer is not None:
            entries = self._recent if self._unwritten is None else self._unwritten
            self.writer.add([*entries, *self._unwritten_memory], heartbeat)
            self._unwritten, self._unwritten_memory = [], []
        elif self.writer is None and self.in_memory is not None:
            self.in_memory.add(self._not_in_memory, heartbeat)
        self._not_in_memory = []

    def _add_entries(self, entries: list[RecordEntry], wall: float) -> None:
        """Add entries to the unwritten and the recent ones. Drop recent ones that are too old at the time `wall`."""
        if self._unwritten is not None:
            self._unwritten += entries
        self._not_in_memory += entries
        recent = [entry for entry in self._recent if entry.at >= wall - RECENT_SECONDS] + entries
        is_full = sum(len(entry.content) for entry in recent) > _RECENT_BYTES
        self._recent = thin_by_half(recent, _RECENT_BYTES) if is_full else recent

    def _make_heartbeat(self, status: Status) -> RunEnd:
        stalled = status.loop.stalled_seconds
        heartbeat = replace(
            self._heartbeat,
            heard_at=SYSTEM_CLOCK.wall(),
            signal=self.signal,
            memory_bytes=this_process().memory_bytes,
            blocked_seconds=stalled,
            blocked_by=status.loop.blocked_by if stalled else None,
            blocked_in=status.loop.blocked_in,
            # Shards commit by themselves, and may go on doing so after this process has died.
            saved_at=status.checkpoint.last_at if status.checkpoint and status.cluster is None else None,
        )
        return run_end_of(status, heartbeat)


def _moment_entries(*statuses: Status | None, known: tuple[CheckpointRecord, ...] = ()) -> list[RecordEntry]:
    entries = []
    for status in filter(None, statuses):
        with suppress(TypeError, ValueError):  # figures that cannot be written must not cost the run's events and end
            entries.append(RecordEntry.of(MOMENT, status.taken_at, shortened(status, known)))
    return entries


def _activity_of(status: Status) -> object:
    """Return a value that stays equal while a run is idle. It omits clocks, rates and checkpoints, which go on."""
    # By `bit_length`, a node's oldest item counts as a change only when its age doubles.
    nodes = [
        (n.items_in, n.items_out, n.dropped, n.held, n.restarts, n.backlog, int(n.oldest_seconds or 0).bit_length())
        for n in status.nodes
    ]
    checkpoint_problem = status.checkpoint.problem if status.checkpoint else None
    shards = [shard.state for shard in status.shards]
    parts = status.cluster and status.cluster.parts
    away = [node.name for node in status.nodes if node.is_away]
    return status.state, status.causes, status.loop.stalled_seconds, checkpoint_problem, nodes, shards, parts, away
