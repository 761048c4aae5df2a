"""Write the record of one run, its history of Statuses and events, to the record storage of its store.

A RecordWriter works in a thread of its own, so that a storage that fails or hangs holds up nothing else. It first reads
how the previous run ended. Then it writes the entries that `add` queues. Each write ends with a heartbeat: a RunEnd
that says how the run stands, and is its last word if the process is killed. After a failure the entries stay queued,
`problem` says why, and the thread tries again.

It writes only while the run has the lease, the lock that lets one run at a time write a graph's state to the store. The
one exception is the run's end.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass, replace
from threading import Condition, Thread
from weakref import WeakSet

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import byte_size, show_error, show_text
from streamweave_lab.recording.entries import HEARTBEAT, RecordEntry
from streamweave_lab.recording.segments import SegmentLog
from streamweave_lab.recording.thinning import thin_by_half
from streamweave_lab.state.file_errors import error_text
from streamweave_lab.state.record_storage import RecordStorage
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.run_end import RunEnd

FIRST_SECONDS = 1.0
"""The longest that the sources of a run wait for its first write. A healthy storage needs milliseconds."""
LAST_SECONDS = 2.0
"""The longest that anybody waits for the last write of a run."""
RETRY_SECONDS = 5.0
HANG_SECONDS = 10.0
"""After so long without an answer, the storage is reported as hanging."""
SETTLED_SECONDS = 600.0
"""A run that has lasted so long is no part of a crash loop."""
SPARE_BYTES = 20_000_000
"""Room on the disk that is left to checkpoints, beyond twice their size."""
_LEAST_SPARE_BYTES = 200_000
"""The room that the first write leaves instead, so that a run on a nearly full disk is recorded at all."""
_MAX_WAITING_BYTES = 2_000_000
_CLOSE_SECONDS = 10.0
"""After so long without a write, the connection to the storage is closed."""
_MAX_FIRST_BAD_CHARACTERS = 400
"""The longest description of how the first run of a crash loop ended."""

_CLOSED_WRITERS: WeakSet[RecordWriter] = WeakSet()


@dataclass(frozen=True)
class RecordTarget:
    """Where and on what terms a run keeps its record. The functions are called in the writer's thread."""

    storage: RecordStorage
    graph: str
    max_bytes: int
    """The size limit of the graph's whole record."""
    has_lease: Callable[[], bool]
    checkpoint_bytes: Callable[[], int] = lambda: 0
    """Returns the size of the run's last checkpoint."""


class RecordWriter:
    """The writing thread of one run. It calls `notify` when it has read `previous`, and at its first `problem`."""

    def __init__(self, target: RecordTarget, notify: Callable[[], None]) -> None:
        self._target = target
        self._notify = notify
        self.previous: RunEnd | None = None
        """How the run before ended; None if there was none, or that is not known."""
        self.memory: Memory | None = None
        """The judge's memory from earlier runs; None until the storage has been read."""
        self.max_bytes = target.max_bytes
        self.number = 0
        """The number of this run; 0 until the storage has been read."""
        self.first: Future[None] = Future()
        """Done after the first attempt to write, or as soon as the storage has failed."""
        self.done: Future[None] = Future()
        """Done when the thread has ended."""
        for future in (self.first, self.done):
            future.set_running_or_notify_cancel()  # so that nobody who waits can cancel it
        self._log: SegmentLog | None = None
        """The graph's record in the storage; None until it has been read."""
        self._changed = Condition()
        self._waiting: list[RecordEntry] = []
        self._heartbeat: RunEnd | None = None
        """The newest heartbeat if it is still to be written; None if there is nothing to write."""
        self._problem = ""
        self._busy_since: float | None = SYSTEM_CLOCK.now()
        """When the current call of the storage began; None between calls."""
        self._is_failing = False
        """Whether the last attempt has failed or found no lease."""
        self._is_closed = False
        self._has_written = False

    def start(self) -> None:
        """Begin to read. Nothing is written before the first `add`."""
        try:
            Thread(target=self._run_thread, name="streamweave record writer", daemon=True).start()
        except RuntimeError as error:  # the system allows no more threads
            self._problem = str(error)
            self._is_failing = True
            self.first.set_result(None)
            self.done.set_result(None)

    def add(self, entries: Sequence[RecordEntry], heartbeat: RunEnd) -> None:
        """Queue entries, and the heartbeat that is to follow them. If too much waits, drop about half of it."""
        with self._changed:
            self._waiting += entries
            # One write may take a tenth of the record. Thinning spares events unless they fill half of `segment_bytes`.
            max_waiting_bytes = min(_MAX_WAITING_BYTES, self._target.max_bytes // 10)
            if sum(len(entry.content) for entry in self._waiting) > max_waiting_bytes:
                self._waiting = thin_by_half(self._waiting, segment_bytes=self._target.max_bytes // 40)
            self._heartbeat = heartbeat
            self._changed.notify_all()

    def close(self) -> None:
        """Let the thread end after one more attempt to write. This does not wait; `done` tells when it has ended."""
        _CLOSED_WRITERS.add(self)
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def is_slow(self, seconds: float) -> bool:
        """Return whether the storage has not answered for so long."""
        return (since := self._busy_since) is not None and SYSTEM_CLOCK.now() - since >= seconds

    @property
    def problem(self) -> str:
        """Why the record could not be written, when that last happened; "" if it never did."""
        if self.is_slow(HANG_SECONDS):
            return f"{self._target.storage} has not answered for {HANG_SECONDS:g} s"
        return self._problem

    # --- In the thread ---

    def _run_thread(self) -> None:
        wait_for_last_writes()  # of a run that this one replaces
        self._attempt(self._open_log)
        is_last = False
        while not is_last:
            if (self._is_failing or self._has_written) and not self.first.done():
                self.first.set_result(None)
            with self._changed:
                if self._is_failing:  # pause before the next attempt, unless the run ends
                    self._changed.wait_for(lambda: self._is_closed, RETRY_SECONDS)
                has_work = self._changed.wait_for(lambda: self._is_closed or self._heartbeat, _CLOSE_SECONDS)
                is_last = self._is_closed
            if self._heartbeat is not None:
                self._attempt(self._write)
            if is_last or not has_work:  # no connection stays open while the run is idle
                with suppress(Exception):  # everything is written, or has been reported
                    self._target.storage.close()
        if not self.first.done():
            self.first.set_result(None)
        self.done.set_result(None)

    def _attempt(self, work: Callable[[], object]) -> None:
        """Call `work`, and keep any error as `problem` instead of raising it."""
        self._busy_since = SYSTEM_CLOCK.now()
        problem = ""
        number_before = self.number
        try:
            work()
        except StateError as error:
            problem = show_text(error, 1000)
        except OSError as error:
            problem = error_text(self._target.storage, "written", error)
        except Exception as error:  # a storage may be the user's own
            problem = f"{self._target.storage}: {show_error(error)}"
        has_read_previous = self.number != number_before
        is_first_problem = bool(problem) and not self._problem
        self._problem = problem or self._problem
        self._busy_since = None
        self._is_failing = bool(problem) or not self._target.has_lease()
        if has_read_previous or is_first_problem:
            self._notify()

    def _open_log(self) -> SegmentLog | None:
        """Return the graph's log; None while the run has no lease, because then another may be writing there."""
        target = self._target
        if not target.has_lease():
            return None
        if self._log is None:
            self._log = SegmentLog(target.storage, target.graph, target.max_bytes)
            self.previous = self._log.previous
            self.memory = self._log.memory
            self.number = self._log.run
        return self._log

    def _write(self) -> None:
        """Write the queue and the heartbeat, or put them back if that fails. Then delete or thin old entries."""
        with self._changed:
            entries = self._waiting
            heartbeat = self._heartbeat
            self._waiting = []
            self._heartbeat = None
        assert heartbeat is not None  # noqa: S101 - it is why this was called
        is_written = False
        is_first = not self._has_written
        try:
            log = self._open_log()
            has_lease = log is not None
            has_ended = heartbeat.how != "running"
            # Without its end, a run that has lost its lease would seem to have been killed. So the end is still
            # written, unless another run has changed this run's part of the log.
            if not has_lease and has_ended and self._log is not None and self._log.is_untouched():
                log = self._log
            if log is None:
                return
            self._check_room()
            complete = self._with_crash_loop(replace(heartbeat, number=log.run))
            log.add([*entries, RecordEntry.of(HEARTBEAT, complete.heard_at or 0.0, complete)])
            is_written = True
            self._has_written = True
        finally:
            if not is_written:
                with self._changed:
                    self._waiting = entries + self._waiting
                    self._heartbeat = self._heartbeat or heartbeat  # a newer one may have come
        if is_first:
            log.delete_start_notes()  # processes leave these while they start, before a run can record
        if has_lease and (is_first or not self._is_closed):  # after its end the run has no lease
            log.delete_old_runs(complete.bad_before)
            log.make_room()

    def _check_room(self) -> None:
        """Raise StateError if the disk has too little room left for checkpoints. After the run's end they need none."""
        target = self._target
        spare = SPARE_BYTES + 2 * target.checkpoint_bytes() if self._has_written else _LEAST_SPARE_BYTES
        if not self._is_closed and (free := target.storage.free_bytes()) is not None and free < spare:
            raise StateError(
                f"the disk of {target.storage} has only {byte_size(free)} free, which is left to the checkpoints; "
                f"free space there"
            )

    def _with_crash_loop(self, heartbeat: RunEnd) -> RunEnd:
        """Add to a heartbeat how many runs in a row before this one failed or were killed, and how the first ended."""
        before = self.previous
        uptime = (heartbeat.heard_at or 0) - (heartbeat.started_at or 0)
        if before is None or not before.is_bad or uptime > SETTLED_SECONDS:
            return heartbeat
        first = before.first_bad or show_text(before.without_data().sentence, _MAX_FIRST_BAD_CHARACTERS)
        return replace(heartbeat, bad_before=before.bad_before + 1, first_bad=first)


def wait_for_last_writes() -> None:
    """Wait briefly until the ended runs of this process have written their last heartbeats."""
    with suppress(RuntimeError):  # the set has changed meanwhile
        # A writer that has never had anything to write is not waited for.
        ending = [writer for writer in _CLOSED_WRITERS if writer._heartbeat or writer._has_written]
        wait([writer.done for writer in ending if not writer.is_slow(LAST_SECONDS)], LAST_SECONDS)
