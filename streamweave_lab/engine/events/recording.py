"""Connect a run to its record: say how the run before ended, and record this one from its first item to its end."""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import closing, suppress
from contextvars import Context
from dataclasses import replace
from typing import Any, Protocol
from weakref import ref

from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.lifecycle import Lifecycle
from streamweave_lab.recording.entries import last_pulse
from streamweave_lab.recording.reading import Record, RecordedRun, read_shelf
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.recording.writer import FIRST_SECONDS, LAST_SECONDS, Keeping, Writer
from streamweave_lab.showing import byte_size, printable, show
from streamweave_lab.state.record_storage import shelf_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.run_end import RunEnd

RECORD_BYTES = 20_000_000
_LEAST_BYTES = 100_000
_SIZE = re.compile(r"(\d+(?:\.\d+)?) ?(kb|mb|gb|kib|mib|gib)", re.IGNORECASE)
_UNITS = {"kb": 10**3, "mb": 10**6, "gb": 10**9, "kib": 2**10, "mib": 2**20, "gib": 2**30}


def record_bytes(record: object, *, has_store: bool = True) -> int:
    """Return the size that `record=` asks for; 0 for no record. Raises: ValueError."""
    if isinstance(record, bool):
        return RECORD_BYTES if record else 0
    found = _SIZE.fullmatch(record.strip()) if isinstance(record, str) else None
    size = int(float(found[1]) * _UNITS[found[2].lower()]) if found else record
    if not isinstance(size, int) or size < _LEAST_BYTES:
        least = byte_size(_LEAST_BYTES)
        raise ValueError(f'record= needs False, or a size of at least {least} such as "50MB", not {show(record)}')
    if not has_store:
        raise ValueError("record= needs a store=, such as sw.SqliteStore(path), to keep the record in")
    return size


class _Parts(Protocol):
    """What a run on one loop and the coordinator of a run on workers have in common."""

    name: str
    events: Events
    lifecycle: Lifecycle


class Recording:
    """The record of a run in real time. Without a store that keeps one, it does nothing before `keep_recent`.

    `status` returns the Status of `run`, to which this refers only weakly. Call the methods on the run's `loop`.
    """

    def __init__(
        self, run: _Parts, status: Callable[[Any], Status], loop: asyncio.AbstractEventLoop | None = None
    ) -> None:
        self._run, self._status, self._loop = ref(run), status, loop
        self.previous: RunEnd | None = None
        """How the run before ended, once that is known."""
        self.store: Store | None = None
        self._writer: Writer | None = None
        self._recorder: Recorder | None = None
        self._has_warned = self._is_slow = False
        self._lock = threading.Lock()

    def keep_in(
        self, store: Store, limit: int, has_lease: Callable[[], bool], checkpoint_bytes: Callable[[], int] = int
    ) -> None:
        """Say where the record is kept, and in at most how many bytes; with 0 it is not."""
        self.store, self._terms = store if limit else None, (limit, has_lease, checkpoint_bytes)

    def open(self) -> None:
        """Begin to read how the run before ended. This changes nothing in the store."""
        run = self._run()
        try:
            shelf = shelf_of(self.store)
        except Exception as error:  # of a user's own store
            self._warn(f"record_shelf() has raised {type(error).__name__}")
            return
        if shelf is None or run is None:
            return
        writer = Writer(Keeping(shelf, run.name, *self._terms), self._tell_soon)
        with self._lock:
            self._writer = writer
            self._hearing(run).writer = writer
        writer.start()

    @property
    def is_written(self) -> bool:
        """Whether the run keeps a record in its store."""
        return self._writer is not None

    async def begin(self) -> None:
        """Begin to write, now that the start can no longer be refused.

        This waits briefly for the first write, so that even a crash at the first item is known afterwards.
        """
        if self._recorder is not None and self._writer is not None and not self._recorder.is_over:
            self._recorder.begin(writes=True)
            await self._wait_for(self._writer.first, FIRST_SECONDS)
            self.tell()

    def keep_recent(self) -> None:
        """Keep the last ten minutes in memory from now on, also without a store. From any thread."""
        with self._lock:
            if (run := self._run()) is None or run.lifecycle.over:
                return
            recorder = self._hearing(run)
        recorder.begin(writes=False)

    def note_signal(self, name: str) -> None:
        """Note a signal that asks the run to end. A signal handler may call this."""
        if self._recorder is not None:
            self._recorder.signal = name

    def end_by_force(self, said: str) -> None:
        """Record that the process exits because its run cannot end, and wait briefly for the write. From any thread."""
        if self._recorder is not None and self._writer is not None:
            self._recorder.end_by_force(said)
            wait([self._writer.done], FIRST_SECONDS / 2)

    def end(self) -> None:
        """Record how the run ended."""
        if self._recorder is not None:
            self._recorder.end()
        self._is_slow = self._writer is not None and self._writer.is_slow(FIRST_SECONDS)

    async def written(self) -> None:
        """After the end, wait briefly for the last write, unless the shelf hangs."""
        if self._writer is not None and not self._is_slow:
            await self._wait_for(self._writer.done, LAST_SECONDS)
            self._is_slow = True

    def tell(self) -> None:
        """Add the events about the run before and about a record that cannot be written, each at most once."""
        run, writer = self._run(), self._writer
        if run is None or writer is None or run.lifecycle.over:
            return
        if self.previous is None and (before := writer.previous) is not None and self._mentions(before):
            self.previous = before
            level = "warning" if before.is_bad else "info"
            quotes = printable(before.error) if before.node and before.error else None  # a log leaves it out
            run.events.add("run.previous", f"the run before {replace(before, item=None)}", level=level, quotes=quotes)
        if writer.problem:
            self._warn(writer.problem)

    def past(self) -> Record | None:
        """Return the earlier runs from the store, if it can be read, and this one from memory. This may block."""
        recent, run = self.recent(), self._run()
        if recent is None or run is None:
            return None
        earlier: list[RecordedRun] = []
        with suppress(Exception):  # the present is worth showing alone
            if self.store is not None and (shelf := shelf_of(self.store)) is not None:
                with closing(shelf):
                    earlier = [each for each in read_shelf(shelf, run.name).runs if each.end.number < recent.end.number]
        return Record(run.name, "memory", (*earlier, recent))

    def recent(self) -> RecordedRun | None:
        """Return the last ten minutes of this run; None if they are not kept. From any thread."""
        if self._recorder is None or not self._recorder.has_begun:
            return None
        entries = self._recorder.recent()
        end = last_pulse(entries) or RunEnd("unknown")
        return RecordedRun(entries, replace(end, number=(self._writer and self._writer.number) or 1))

    def _hearing(self, run: _Parts) -> Recorder:
        if self._recorder is None:
            self._recorder = Recorder(self._look, self._check)
            for event in reversed(run.events.newest):
                self._hear(event)
            run.events.observe(self._hear)
        return self._recorder

    def _hear(self, event: EventStatus) -> None:
        if self._recorder is not None:
            self._recorder.hear(event)

    def _mentions(self, before: RunEnd) -> bool:
        return True

    async def _wait_for(self, future: Future[None], seconds: float) -> None:
        if not future.done():
            await asyncio.wait([asyncio.wrap_future(future)], timeout=seconds)

    def _look(self) -> Status | None:
        run, is_closed = self._run(), self._loop is not None and self._loop.is_closed()
        return None if run is None or (is_closed and not run.lifecycle.over) else self._status(run)

    def _check(self) -> None:
        if self._writer is not None and self._writer.problem and not self._has_warned:
            self._tell_soon()

    def _tell_soon(self) -> None:
        with suppress(RuntimeError):  # the loop is closed
            if self._loop is not None:  # else the run asks at its beginning and its end
                self._loop.call_soon_threadsafe(self.tell, context=Context())

    def _warn(self, problem: str) -> None:
        if not self._has_warned and (run := self._run()) is not None:
            self._has_warned = True
            said = f"the record is not being written; the run is not affected, and tries again: {problem}"
            run.events.add("record.failed", said, level="warning")


def _recording_of(run: object) -> Recording | None:
    return getattr(getattr(run, "_parts", None), "recording", None)


def keep_recent(run: object) -> None:
    """Have a run of this process keep its last ten minutes in memory, because others may attach to it."""
    if (recording := _recording_of(run)) is not None:
        recording.keep_recent()


def note_signal(run: object, name: str) -> None:
    """Note in the record of a run that a signal has asked it to end, even if its loop is blocked."""
    if (recording := _recording_of(run)) is not None:
        recording.note_signal(name)


def note_forced_end(run: object, said: str) -> None:
    """Note in the record of a run that its process exits now, although its loop is blocked."""
    if (recording := _recording_of(run)) is not None:
        recording.end_by_force(said)


def past_of(run: object) -> Record | None:
    """Return the earlier runs in the store, and the last ten minutes of this run if they are kept. This may block."""
    return None if (recording := _recording_of(run)) is None else recording.past()
