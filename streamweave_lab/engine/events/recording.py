"""Connect a run to its *record*: the history of Statuses and events that a store keeps next to the checkpoints.

A RunRecording owns two helpers, each with a thread: a Recorder samples the run's Status, and a RecordWriter writes the
samples to the store. The run calls, in this order:

1. `keep_in` and `open`. The RecordWriter reads how the previous run ended, which becomes the event run.previous.
2. `begin`, when the start can no longer be refused. Only now is anything written.
3. `end` and `written`.

Trouble with the record never fails the run; it causes one warning.
"""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextvars import Context
from dataclasses import replace
from typing import Any, Protocol
from weakref import ref

from pydantic import ByteSize, TypeAdapter

from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.trends import TrendWatch
from streamweave_lab.engine.lifecycle import Lifecycle
from streamweave_lab.helpers.platforms.background import HAS_THREADS
from streamweave_lab.helpers.showing import byte_size, printable, show
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.recording.archive import RunArchive
from streamweave_lab.recording.entries import last_heartbeat
from streamweave_lab.recording.reading import Record, RecordedRun
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.recording.writer import FIRST_SECONDS, LAST_SECONDS, RecordTarget, RecordWriter
from streamweave_lab.state.record_storage import RecordStorage, record_storage_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.run_end import RunEnd

RECORD_BYTES = 20_000_000
"""The size of a record unless `record=` gives another."""
_MIN_RECORD_BYTES = 100_000
_SIZE_TEXT = re.compile(r"\d+(\.\d+)? ?[kmg]i?b", re.IGNORECASE)
"""The spellings that are accepted. ByteSize alone would also take "50m", which may be meant as minutes."""


def record_bytes(record: object, *, has_store: bool = True, needs: str = "record= needs False") -> int:
    """Return the size that the option `record=` asks for; 0 for no record. Raises: ValueError.

    `needs` begins the message: it names the option, and its value for no record.
    """
    if isinstance(record, bool):
        return RECORD_BYTES if record else 0
    size = record
    if isinstance(record, str) and _SIZE_TEXT.fullmatch(record.strip()):
        size = int(TypeAdapter(ByteSize).validate_python(record))
    if not isinstance(size, int) or size < _MIN_RECORD_BYTES:
        least = byte_size(_MIN_RECORD_BYTES)
        raise ValueError(f'{needs}, or a size of at least {least} such as "50MB", not {show(record)}')
    if not has_store:
        raise ValueError("record= needs a store=, such as sw.SqliteStore(path), to keep the record in")
    return size


class _RecordedParts(Protocol):
    """The attributes of the recorded run: an Execution, or the coordinator of a run on workers."""

    name: str
    events: Events
    lifecycle: Lifecycle
    trends: TrendWatch


class RunRecording:
    """Makes the record of one run. If no store keeps a record, nothing is sampled until `keep_recent` is called.

    `status(run)` returns the run's Status. `run` is held only weakly. Call the methods on the run's `loop`.
    """

    def __init__(
        self, run: _RecordedParts, status: Callable[[Any], Status], loop: asyncio.AbstractEventLoop | None = None
    ) -> None:
        self._run = ref(run)
        self._status = status
        self.archive = RunArchive(run.name, self.recent)
        self._loop = loop
        self.previous: RunEnd | None = None
        """How the run before ended, once that is known."""
        self.store: Store | None = None
        """None if no record is written."""
        self._target_in: Callable[[RecordStorage, str], RecordTarget]
        """Says where and when to write, given the storage and the graph. Made by `keep_in`."""
        self._writer: RecordWriter | None = None
        self._recorder: Recorder | None = None
        self._has_warned = False
        self._skips_last_wait = False
        """Whether `written` returns at once: the store hangs, or the last write was waited for already."""
        self._lock = threading.Lock()
        """Held while the recorder is created, which any thread may do."""

    def keep_in(
        self, store: Store, limit: int, has_lease: Callable[[], bool], checkpoint_bytes: Callable[[], int] = lambda: 0
    ) -> None:
        """Keep the record in `store`, in at most `limit` bytes; with 0, keep none.

        `has_lease()` says whether the run may write there now. `checkpoint_bytes()` is the size of its last checkpoint.
        """
        self.store = store if limit and HAS_THREADS else None  # the RecordWriter is a thread
        self._target_in = lambda storage, graph: RecordTarget(storage, graph, limit, has_lease, checkpoint_bytes)

    def open(self) -> None:
        """Begin to read how the run before ended. This changes nothing in the store."""
        run = self._run()
        try:
            storage = record_storage_of(self.store)  # the part of the store for records; None if it has none
            self.archive.stored = record_storage_of(self.store)
        except Exception as error:  # of a user's own store
            self._warn(f"record_shelf() has raised {type(error).__name__}")
            return
        if storage is None or run is None:
            return
        writer = RecordWriter(self._target_in(storage, run.name), notify=self._add_pending_events_soon)
        with self._lock:
            self._writer = writer
            self._ensure_recorder(run).writer = writer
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
            self.add_pending_events()

    def keep_recent(self) -> None:
        """Record from now on, also without a store. From any thread."""
        with self._lock:
            if (run := self._run()) is None or run.lifecycle.over:
                return
            recorder = self._ensure_recorder(run)
        recorder.begin(writes=False)

    def note_signal(self, name: str) -> None:
        """Note a signal that asks the run to end. A signal handler may call this."""
        if self._recorder is not None:
            self._recorder.signal = name

    def end_by_force(self, message: str) -> None:
        """Record that the process exits because its run cannot end, and wait briefly for the write. From any thread."""
        if self._recorder is not None and self._writer is not None:
            self._recorder.end_by_force(message)
            wait([self._writer.done], timeout=FIRST_SECONDS / 2)

    def end(self) -> None:
        """Record how the run ended."""
        if self._recorder is not None:
            if (run := self._run()) is not None and self._writer is not None:
                run.trends.memory()
            self._recorder.end()
        last_minutes = self.recent()
        self.archive.recent = lambda: last_minutes  # or a console would keep the run alive through this object
        self._skips_last_wait = self._writer is not None and self._writer.is_slow(FIRST_SECONDS)

    async def written(self) -> None:
        """After the end, wait briefly for the last write, unless the storage hangs."""
        if self._writer is not None and not self._skips_last_wait:
            await self._wait_for(self._writer.done, LAST_SECONDS)
            self._skips_last_wait = True

    def add_pending_events(self) -> None:
        """Add the events about the run before and about a record that cannot be written, each at most once."""
        run, writer = self._run(), self._writer
        if run is None or writer is None or run.lifecycle.over:
            return
        if writer.memory is not None and self._recorder is not None:
            trends, memory, writer.memory = run.trends, writer.memory, None
            trends.inherit(memory)
            self._recorder.memory = lambda: trends.remembered
        before = writer.previous
        if self.previous is None and before is not None and self._is_worth_mentioning(before):
            self.previous = before
            level = "warning" if before.is_bad else "info"
            # The part of the message that quotes a node's error. It is marked so that a log can leave it out.
            quotes = printable(before.error) if before.node and before.error else None
            run.events.add("run.previous", f"the run before {replace(before, item=None)}", level=level, quotes=quotes)
        if writer.problem:
            self._warn(writer.problem)

    def past(self) -> Record | None:
        """Return the earlier runs, if they can be read, and the last minutes of this one. This may block."""
        whole, recent = self.archive.record(), self.recent()
        return None if recent is None else replace(whole, runs=(*whole.runs[:-1], recent))

    def recent(self) -> RecordedRun | None:
        """Return the last ten minutes of this run; None if they are not kept. From any thread."""
        if self._recorder is None or not self._recorder.has_begun:
            return None
        entries = self._recorder.recent()
        # A heartbeat is the entry that says whether and how the run ended.
        end = last_heartbeat(entries) or RunEnd("unknown")
        # Its place among the runs in the store is 0 until the store has been read.
        number = self.archive.in_memory.number if self._writer is None else self._writer.number
        return RecordedRun(entries, replace(end, number=number or 1))

    def _ensure_recorder(self, run: _RecordedParts) -> Recorder:
        """Return the recorder. A new one gets the events so far, and all later ones. Call this with the lock."""
        if self._recorder is None:
            self._recorder = Recorder(self._read_status, after_sample=self._check_writer)
            self._recorder.in_memory = self.archive.in_memory
            for event in reversed(run.events.newest):
                self._record_event(event)
            run.events.observe(self._record_event)
        return self._recorder

    def _record_event(self, event: EventStatus) -> None:
        if self._recorder is not None:
            self._recorder.add_event(event)

    def _is_worth_mentioning(self, before: RunEnd) -> bool:
        """Return whether this end of the previous run gets an event. A subclass leaves some out."""
        return True

    async def _wait_for(self, future: Future[None], seconds: float) -> None:
        if not future.done():
            await asyncio.wait([asyncio.wrap_future(future)], timeout=seconds)

    def _read_status(self) -> Status | None:
        """Return the run's Status for the recorder's thread; None if the run is gone, or can never end."""
        run = self._run()
        if run is None:
            return None
        if self._loop is not None and self._loop.is_closed() and not run.lifecycle.over:
            return None
        return self._status(run)

    def _check_writer(self) -> None:
        if self._writer is not None and self._writer.problem and not self._has_warned:
            self._add_pending_events_soon()

    def _add_pending_events_soon(self) -> None:
        """Have the run's loop call `add_pending_events`. This is for the two threads."""
        # Without a loop, they are added at the run's beginning and its end.
        soon_on(self._loop, self.add_pending_events, context=Context())

    def _warn(self, problem: str) -> None:
        if not self._has_warned and (run := self._run()) is not None:
            self._has_warned = True
            message = f"the record is not being written; the run is not affected, and tries again: {problem}"
            run.events.add("record.failed", message, level="warning")
