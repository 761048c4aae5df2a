"""Write rows as they come, one job after the other, and try again while the destination is locked or away."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination import (
    Destination,
    Pending,
    Written,
    optional_method,
)
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.showing import how_many
from streamweave_lab.state.outages import SILENT_SECONDS
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.undoable import Mark, Undoable


Job = Callable[[], object]

_PAUSE = 0.001
"""Seconds between two writes on the event loop of rows that have had to wait."""


class AtOnce(Driver):
    """Writes to an `Undoable`, or to a plain destination in a run that saves no checkpoints."""

    def __init__(self, sink: DestinationSink, destination: Destination, undoable: Undoable | None) -> None:
        is_quick = undoable is not None and undoable.is_quick
        size = WriteSize(first=1, most=20_000, seconds=0.005 if is_quick else 0.2, growth=4)
        super().__init__(sink, destination, size, is_quick=is_quick)
        self._undoable = undoable
        self._job: tuple[Job, Future[Any]] | None = None
        self._again: Job | None = None
        """A job that has failed."""
        self._chore: Job | None = None
        """The last job that was too slow for the event loop."""
        self._last_jobs: deque[Job] = deque()
        self._mark: Mark | None = None
        """The last mark, or the one to go back to."""
        self._retry_at, self._job_began = -inf, 0.0
        self._must_look = self._must_sync = False

    # --- The start ---

    def _restore(self, state: dict[str, Any]) -> None:
        if self._undoable is not None and "first" not in state:
            self._mark = state
        else:  # the state of a shard, whose rows no journal knows
            self._undoable, self.is_quick, self.is_apart = None, False, not self._is_virtual
            super()._restore(state)

    def check(self) -> None:
        """See `Driver`."""
        super().check() if self._undoable is None else self._call(partial(self._undoable.check, self._mark))

    def begin(self) -> None:
        """Do what `mode` says."""
        if self._undoable is not None:
            self._call(self._undoable.begin)
        super().begin()

    def go_back(self, lost: Sequence[str]) -> None:
        """Remove or keep the rows after the checkpoint, and report their number."""
        if self._undoable is not None and self._mark is not None:
            rows = self._call(partial(self._undoable.go_back, self._mark, keep=bool(lost)))
            tell_of_later_rows(self._sink, rows, lost)
        super().go_back(lost)

    # --- The hooks of the sink ---

    def work(self) -> None:
        """Look at what was written, and begin the next jobs."""
        self._take_results()
        while self._is_free() and (job := self._next_job()) is not None:
            self._begin_job(job)
        self._count()

    def look_soon(self) -> None:
        """Have the destination look whether its file was moved."""
        self._must_look = self._undoable is not None
        self._wake_at(self._sink.clock.now())

    def snapshot(self) -> dict[str, Any]:
        """Return the mark of the Undoable; without one, the number of the next row."""
        if not self._is_closed:
            self._start_alone()
            self._settle_alone()
        if self._undoable is None:
            return self._waiting.pending()._asdict()
        if self._is_started and (self.is_quick or not self._is_closed):
            self._mark, self._must_sync = self._undoable.mark(), True
        return dict(self._mark or {})

    def sync(self) -> None:
        """Make the last mark durable. From any thread."""
        if self._undoable is not None and self._must_sync:
            self._must_sync = False
            try:
                self._call(self._undoable.sync)
            except BaseException:
                self._must_sync = True
                raise
            self._retry_at = -inf  # rows may have waited for this
            if self._waiting.rows:
                self._wake()

    def finish(self) -> None:
        """Finish the destination after the last rows."""
        self._start_alone()
        if self._undoable is not None:
            self._last_jobs.append(self._undoable.finish)
        elif (end := optional_method(self._destination, "end")) is not None:
            end()
            self._last_jobs.append(lambda: self._write(self._waiting.pending()))
        if self.is_apart:  # so that the run does not end before the destination is closed
            self._last_jobs.append(self._close)
        self.work()
        self._settle_alone()

    def reopened(self) -> None:
        """Try again at once what has failed."""
        self._retry_at = -inf
        super().reopened()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether to try again after this error."""
        return super().may_pass(error) if self._undoable is None else self._undoable.may_pass(error)

    # --- What the engine asks ---

    def is_ready(self, *, ends: bool) -> bool:
        """Return whether all rows are written."""
        self.work()
        return not self.is_busy

    @property
    def is_busy(self) -> bool:
        """Whether rows or jobs are left."""
        return bool(self._waiting.rows or self.holds_items or self._job or self._again or self._last_jobs)

    @property
    def room_needed(self) -> int | None:
        """See `Driver`."""
        return 2 * self._size.rows if self.is_apart else None

    # --- Jobs ---

    def _after_batch(self) -> None:
        if not self._append_directly():
            self.work()

    def _is_free(self) -> bool:
        """Return whether the next job may begin. Raises: the error of the last one, unless that may pass."""
        if self._job is not None:
            job, future = self._job
            if not future.done():
                self._watch_for_silence()
                return False
            self._job, now = None, self._sink.clock.now()
            if (error := future.exception()) is None:
                self._retry_at = -inf
                self._outage.passed(now)
                self._take_results()
                if job == self._append_here and self._waiting.rows:
                    self._retry_at = now + _PAUSE
            else:
                self._again = None if job == self._append_here else job
                if not self.may_pass(error):
                    raise error
                self._retry_at = now + self._outage.failed(error, now, is_virtual=self._is_virtual)
        if self._sink.clock.now() < self._retry_at:
            self._wake_at(self._retry_at)
            return False
        return self._is_started

    def _watch_for_silence(self) -> None:
        now, due = self._sink.clock.now(), self._job_began + SILENT_SECONDS
        if now < due:
            self._wake_at(due)
        elif self.is_apart:
            self._outage.silent("its destination", SILENT_SECONDS, now)

    def _next_job(self) -> Job | None:
        undoable, waiting = self._undoable, self._waiting
        if self._again is not None:
            job, self._again = self._again, None
            return job
        if undoable is not None:
            if (chore := undoable.next_chore()) is not None:
                self._chore = chore
                return chore
            if self._must_look or (undoable.due is not None and undoable.due <= self._sink.clock.now()):
                self._must_look = False
                return undoable.look
        if waiting.rows and not self.is_apart:
            return self._append_here
        if waiting.rows or (undoable is None and not waiting.is_begun):
            return partial(self._write, waiting.pending(self._size.rows, with_layout=undoable is None))
        if undoable is not None and undoable.due is not None:
            self._wake_at(undoable.due)
        return self._last_jobs.popleft() if self._last_jobs and not self.holds_items else None

    def _begin_job(self, job: Job) -> None:
        if self.is_apart or (job is self._chore and not self._is_virtual):
            self._job_began = self._sink.clock.now()
            self._job = job, (future := self._thread.submit(job))
            future.add_done_callback(lambda _: self._wake())
        else:
            self._job = job, outcome_of(job)

    def _append_directly(self) -> bool:
        """Write rows without a job, which costs more than a small batch does. Return whether no other work is left."""
        undoable, waiting = self._undoable, self._waiting
        is_free = self._is_started and self._job is None and self._again is None and self._retry_at == -inf
        if undoable is None or not (self.is_quick and is_free and waiting.rows):
            return False
        if (chore := undoable.next_chore()) is not None:
            self._again = self._chore = chore
            return False
        try:
            written = undoable.append(Pending(waiting.writer, True, waiting.first, waiting.rows, None), lambda: True)
        except Exception as error:
            if self.may_pass(error):
                return False
            raise
        if waiting.can_refuse:
            waiting.written(waiting.end, written.refused)
        else:
            waiting.first, waiting.rows = waiting.end, []
        for warning in written.warnings:
            self._sink.tell("sink.file_changed", warning, "warning")
        if undoable.due is not None:
            self._wake_at(undoable.due)
        self._again = self._chore = undoable.next_chore()
        return self._again is None

    def _append_here(self) -> None:
        """Write as many rows as fit into a turn of the event loop. In virtual time all do."""
        most = None if self._is_virtual else self._size.rows
        self._write(self._waiting.pending(most, with_layout=self._undoable is None))

    def _settle_alone(self) -> None:
        """Outside a run, write all rows now, because nobody will ask `is_ready`."""
        while self._link is None and self.is_busy:
            self.sync()
            self._retry_at = -inf
            self.work()

    def _store(self, pending: Pending) -> Written:
        if self._undoable is None:
            return super()._store(pending)
        try:
            return self._undoable.append(pending, partial(self._claim, pending.end))
        except BaseException:  # its commit may have failed after the claim
            self._safe_end = pending.first
            raise

    def _close(self) -> None:
        if self._job is not None and not self.is_apart:  # a chore
            with suppress(Exception):  # `close` tries it again, and reports that
                self._job[1].result()
        (self._undoable or self._destination).close()


def tell_of_later_rows(sink: DestinationSink, rows: int, lost: Sequence[str]) -> None:
    """Report the rows from after the checkpoint: they were removed, or kept because of the sources `lost`."""
    if rows and lost:
        sink.tell("sink.rows_kept", _kept_text(sink.name, rows, lost), "warning")
    elif rows:
        said = f"{sink.name} removed {how_many(rows, 'row')} from after the checkpoint, to write again"
        sink.tell("sink.rows_removed", said)


def _kept_text(sink: str, rows: int, lost: Sequence[str]) -> str:
    return (
        f"{sink} keeps {how_many(rows, 'row')} from after the checkpoint, because {', '.join(lost)} cannot go back; "
        f"rows that do come again, from other sources, waiting items or open windows, will be there twice"
    )
