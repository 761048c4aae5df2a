"""Look at a run regularly from a thread, keep its last ten minutes in memory, and hand what is new to its writer."""

from __future__ import annotations

import os
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from math import inf
from threading import Event, Lock, Thread

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.recording import vitals
from streamweave_lab.recording.entries import EVENT, MOMENT, PULSE, ROUTINE, Entry
from streamweave_lab.recording.segments import halved
from streamweave_lab.recording.writer import Writer
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ended_text, failure_of, how_ended
from streamweave_lab.status.run_end import RunEnd

LOOK_SECONDS = 1.0
BEHIND_SECONDS = 4.0
"""The longest time between two looks, and between two writes while something changes."""
IDLE_SECONDS = 60.0
"""The time between two pulses of a run in which nothing changes."""
RECENT_SECONDS = 600.0
ROUTINE_EVENTS = {"checkpoint.committed": 1, "node.item_refused": 10, "node.item_skipped": 10}
"""Events that may come every second, and how many of them a Status has for each node."""
_USUAL_SHARE, _LARGEST_SHARE = 0.004, 0.015
"""Of the time, for looking. Only the second makes the record of a very large graph fall further behind."""
_RECENT_BYTES = 4_000_000
_MOST_EVENTS = 1000
_MEMORY_STEP = 1.1
_ENDING_EVENTS = ("run.draining", "run.suspending", "run.stopped")


class Recorder:
    """Records a run. `status` returns its Status from any thread, or None once the run is gone.

    `after_look` is called in the thread after each look.
    """

    def __init__(self, status: Callable[[], Status | None], after_look: Callable[[], None] = lambda: None) -> None:
        self._status, self._after_look = status, after_look
        self.writer: Writer | None = None
        self.signal: str | None = None
        """The last signal that asked the run to end. A signal handler may set it."""
        self._lock, self._wake = Lock(), Event()
        self._heard: deque[EventStatus] = deque(maxlen=_MOST_EVENTS)
        self._routine: dict[tuple[str, str | None], EventStatus] = {}
        self._recent: list[Entry] = []
        self._unwritten: list[Entry] | None = None
        """None before the first write, which takes the recent entries."""
        self._pulse = RunEnd("running", process=f"{socket.gethostname()}:{os.getpid()}")
        self._seen: object = None
        self._quiet: Status | None = None
        """The last look of an idle time. It is kept when that ends, so that rates begin to rise at the right time."""
        self._written_at = self._changed_at = -inf
        self._written_memory = 0
        self._is_idle = self.is_over = self._writes = self.has_begun = False

    def hear(self, event: EventStatus) -> None:
        """Note an event. This is cheap."""
        if event.event in ROUTINE_EVENTS:
            self._routine[event.event, event.node] = event
            return
        self._heard.append(event)
        if event.event in _ENDING_EVENTS and (event.by or "").startswith("signal "):
            self.signal = (event.by or "").removeprefix("signal ")
        if event.level != "info" or event.event in _ENDING_EVENTS:
            self._wake.set()

    def begin(self, *, writes: bool) -> None:
        """Record a moment, and go on in a thread. The writer gets nothing before a call with `writes`."""
        with self._lock:
            is_first, self.has_begun = not self.has_begun, True
            self._writes |= writes
            if is_first:
                used, limit = vitals.memory_bytes(), vitals.memory_limit_bytes()
                self._pulse = replace(self._pulse, first_memory_bytes=used, memory_limit_bytes=limit)
                self._wake.clear()
        if is_first or writes:
            self.look(is_urgent=True)
        if is_first:
            with suppress(RuntimeError):  # the system allows no more threads: the end is still recorded
                Thread(target=self._live, name="streamweave recorder", daemon=True).start()

    def end(self) -> None:
        """Record the last moment, and let the run go."""
        if self.has_begun:
            self.look(is_urgent=True)
        with self._lock:
            self.is_over, self._quiet = True, None
        self._wake.set()
        if self.writer is not None:
            self.writer.close()

    def end_by_force(self, said: str) -> None:
        """Record that the process is about to exit although its run could not end in time."""
        with self._lock:
            if self.is_over or self._pulse.how != "running":
                return
            self.is_over, now = True, SYSTEM_CLOCK.wall()
            self._write(
                replace(self._pulse, how="timed_out", heard_at=now, signal=self.signal, summary=f"timed out: {said}")
            )
        if self.writer is not None:
            self.writer.close()

    def recent(self) -> list[Entry]:
        """Return the entries of the last ten minutes up to now, and a pulse."""
        self.look()
        with self._lock:
            quiet = _moments(self._quiet)
            routine = [Entry.of(ROUTINE, event.at, event) for event in self._routine.copy().values()]
            return [*self._recent, *routine, *quiet, Entry.of(PULSE, self._pulse.heard_at or 0.0, self._pulse)]

    def look(self, *, is_urgent: bool = False, pause: float = LOOK_SECONDS) -> bool:
        """Record the run as it is now. Return False if it is gone. The next look comes after `pause` seconds."""
        try:
            if self.is_over or (status := self._status()) is None:
                return False
            with self._lock:
                if not self.is_over and self._pulse.how == "running":  # else a later look was faster
                    self._take(status, is_urgent, pause)
        except Exception:  # noqa: S110 - a Status that cannot be made now costs one moment, and must not harm the run
            pass
        return True

    def _live(self) -> None:
        pause = LOOK_SECONDS
        while True:
            is_urgent = self._wake.wait(max(pause, BEHIND_SECONDS) if self._is_idle else pause)
            self._wake.clear()
            began = SYSTEM_CLOCK.used_by_thread()
            if not self.look(is_urgent=is_urgent, pause=pause):
                break
            cost = SYSTEM_CLOCK.used_by_thread() - began
            pause = max(LOOK_SECONDS, min(cost / _USUAL_SHARE, BEHIND_SECONDS), cost / _LARGEST_SHARE)
            self._after_look()
            if is_urgent:  # a storm of warnings must not make it look all the time
                Event().wait(min(LOOK_SECONDS, cost / _LARGEST_SHARE))
        if self.writer is not None:
            self.writer.close()

    def _take(self, status: Status, is_urgent: bool, pause: float) -> None:
        now, seen = SYSTEM_CLOCK.now(), (_activity(status), self.signal)
        is_urgent |= status.state != self._pulse.state  # also the end, after which there is no other look
        self._pulse = pulse = self._pulse_of(status)
        events = [self._heard.popleft() for _ in range(len(self._heard))]
        has_grown = (pulse.memory_bytes or 0) > _MEMORY_STEP * self._written_memory
        if seen != self._seen or events or is_urgent or has_grown:
            self._changed_at = now
        # One look without a change may have fallen into a slow call.
        was_idle, self._is_idle = self._is_idle, now - self._changed_at >= BEHIND_SECONDS
        if self._is_idle:
            self._quiet = status
        else:
            moments = _moments(self._quiet, status)
            self._keep([*(Entry.of(EVENT, event.at, event) for event in events), *moments], status.taken_at)
            self._seen, self._quiet = seen, None
        waited = now - self._written_at
        if self._is_idle:
            is_due = not was_idle or waited + BEHIND_SECONDS >= IDLE_SECONDS
        else:
            is_due = is_urgent or was_idle or has_grown or waited + pause > BEHIND_SECONDS
        if is_due:
            self._write(
                replace(pulse, silent_seconds=IDLE_SECONDS if self._is_idle else max(pause, BEHIND_SECONDS) + 1)
            )

    def _write(self, pulse: RunEnd) -> None:
        routine = [self._routine.pop(key) for key in list(self._routine)]
        self._keep([Entry.of(ROUTINE, event.at, event) for event in routine], pulse.heard_at or 0.0)
        self._written_at, self._written_memory = SYSTEM_CLOCK.now(), pulse.memory_bytes or 0
        if self._writes and self.writer is not None:
            self.writer.add(self._recent if self._unwritten is None else self._unwritten, pulse)
            self._unwritten = []

    def _keep(self, entries: list[Entry], wall: float) -> None:
        if self._unwritten is not None:
            self._unwritten += entries
        recent = [entry for entry in self._recent if entry.at >= wall - RECENT_SECONDS] + entries
        is_full = sum(len(entry.content) for entry in recent) > _RECENT_BYTES
        self._recent = halved(recent, _RECENT_BYTES) if is_full else recent

    def _pulse_of(self, status: Status) -> RunEnd:
        how, stalled = how_ended(status), status.loop.stalled_seconds
        pulse = replace(
            self._pulse,
            how=how or "running",
            graph=status.graph,
            started_at=status.started_at,
            state=status.state,
            heard_at=status.ended_at or SYSTEM_CLOCK.wall(),
            signal=self.signal,
            memory_bytes=vitals.memory_bytes(),
            summary=ended_text(status) if how else "",
            blocked_seconds=stalled,
            blocked_by=status.loop.blocked_by if stalled else None,
            blocked_in=status.loop.blocked_in,
            saved_at=status.checkpoint.last_at if status.checkpoint else None,
        )
        if how == "failed" and (failed := failure_of(status)) is not None:
            return replace(pulse, node=failed.node, error=failed.error or failed.message, item=failed.item)
        return pulse


def _moments(*looks: Status | None) -> list[Entry]:
    entries = []
    for status in filter(None, looks):
        with suppress(TypeError, ValueError):  # figures that cannot be written must not cost the run's events and end
            entries.append(Entry.of(MOMENT, status.taken_at, vars(status) | {"events": ()}))
    return entries


def _activity(status: Status) -> object:
    """Return what stays the same while a run is idle. Clocks, rates and checkpoints go on even then."""
    nodes = [
        (n.items_in, n.items_out, n.dropped, n.held, n.restarts, n.backlog, int(n.oldest_seconds or 0).bit_length())
        for n in status.nodes
    ]
    kept, shards = status.checkpoint, [shard.state for shard in status.shards]
    away = [node.name for node in status.nodes if node.is_away]
    return status.state, status.causes, status.loop.stalled_seconds, kept and kept.problem, nodes, shards, away
