"""WriteAtOnce: the sink driver that writes rows as they come, without waiting for a checkpoint.

It is used in two cases. With an `Undoable` destination, such as a file or a table on one event loop, a checkpoint saves
a *mark* that says how much is written, and a resumed run removes the rows after that mark. With a plain destination,
nothing is removed: either the run has no checkpoints, or the sink may repeat rows.

The work is done in *jobs*, one at a time: a write, the destination's upkeep, or a step of the end. A job that fails
because the destination is locked or unreachable is tried again later. Jobs run in the sink's thread, unless the
destination is *quick*, which means that it never waits. Then they run on the event loop, except for its *chores*: slow
work that a quick destination hands over. A checkpoint waits until no job is left.

From the base class `Driver` come `_waiting`, the buffer of numbered rows; `_size`, which adapts the rows per write;
`_write`; and `_outage`, which chooses the pauses between failed attempts, and shows the user why the sink waits.
`_is_virtual` says that the run's clock is simulated. `_link` is the sink's connection to its run; without one the sink
is used *standalone*. `_wake` and `_wake_at` have the engine call `work`, soon or at a given time.
"""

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
    Gone,
    Pending,
    Written,
    optional_method,
)
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connector_base.driver.gone_rows import WRITTEN
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.outages import SILENT_SECONDS

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.undoable import Mark, Undoable


Job = Callable[[], object]

_PAUSE_BETWEEN_WRITES = 0.001
"""Seconds. If many rows have piled up, this lets the event loop do other work between two writes."""


class WriteAtOnce(Driver):
    """Writes to `undoable`, or to the plain `destination` if that is None."""

    def __init__(self, sink: DestinationSink, destination: Destination, undoable: Undoable | None) -> None:
        is_quick = undoable is not None and undoable.is_quick
        # A quick destination writes on the event loop, so its writes must be short.
        size = WriteSize(first_rows=1, max_rows=20_000, target_seconds=0.005 if is_quick else 0.2, max_growth=4)
        super().__init__(sink, destination, size, is_quick=is_quick)
        self._undoable = undoable
        self._running_job: tuple[Job, Future[Any]] | None = None
        self._priority_job: Job | None = None
        """The job that must come next: one that has failed, or a chore."""
        self._chore: Job | None = None
        """The latest chore, so that `_begin_job` can tell it from other jobs."""
        self._final_jobs: deque[Job] = deque()
        """The jobs that end the sink, after its last row."""
        self._mark: Mark | None = None
        """The last mark, or the one to go back to."""
        self._earlier_rows = 0
        """How many rows the output has from the runs that this one continues."""
        self._retry_at = -inf
        """No job begins before this time; -inf if jobs need not wait."""
        self._job_began_at = 0.0
        self._must_look = False
        """Whether the destination should check its file, as `look_soon` requests."""
        self._must_sync = False
        """Whether the last mark is not durable yet."""
        self._ends_well = False
        self._weigh_work()

    # --- The start ---

    def _restore(self, state: dict[str, Any]) -> None:
        is_mark = "first" not in state  # otherwise it has numbered rows, and "first" is the number of the first
        if self._undoable is not None and is_mark:
            self._mark = state
            self._earlier_rows = state.get(WRITTEN, 0)
        else:  # numbered rows, as a run on workers saves them; only the plain destination can continue from those
            self._undoable = None
            self.is_quick = False
            self.writes_in_thread = not self._is_virtual
            super()._restore(state)
        self._weigh_work()

    def _weigh_work(self) -> None:
        """Decide whether the start or the close that comes next needs the sink's thread."""
        has_loop = not self._is_virtual and self._link is not None and self._link.loop_goes_on()
        self.has_much_work = has_loop and self._undoable is not None and self._undoable.has_much_work(self._mark)

    def check(self) -> None:
        """Raise an exception if the sink cannot start. This changes nothing."""
        if self._undoable is None:
            super().check()
        else:
            self._call_and_wait(partial(self._undoable.check, self._mark))

    def begin(self) -> None:
        """Start a sink that is not resumed. The Undoable keeps or replaces old rows, as the sink's `mode` says."""
        if self._undoable is not None:
            self._call_and_wait(self._undoable.begin)
        super().begin()

    def go_back(self, unreplayable_sources: Sequence[str]) -> None:
        """Remove the rows from after the checkpoint, or keep them if some sources cannot send their items again."""
        if self._undoable is not None and self._mark is not None:
            rows = self._call_and_wait(partial(self._undoable.go_back, self._mark, keep=bool(unreplayable_sources)))
            tell_of_later_rows(self._sink, rows, unreplayable_sources)
            self._earlier_rows += rows if unreplayable_sources else 0
        super().go_back(unreplayable_sources)

    def accept_loss(self) -> Gone | None:
        """Warn of the rows that are gone, and return them. Later marks do not count them."""
        if self._gone is not None:
            self._earlier_rows = max(0, self._earlier_rows - (self._gone.rows or 0))
        return super().accept_loss()

    # --- The hooks of the sink ---

    def work(self) -> None:
        """Process the finished writes, and begin the next jobs."""
        self._process_results()
        while self._may_begin_job() and (job := self._next_job()) is not None:
            self._begin_job(job)
        self._update_holds()  # tells the sink how many items a stop would lose now

    def look_soon(self) -> None:
        """Have the destination check soon whether its file was moved, as by log rotation."""
        self._must_look = self._undoable is not None
        self._wake_at(self._sink.clock.now())

    def snapshot(self) -> dict[str, Any]:
        """Return the mark of the Undoable; without one, the number of the next row."""
        if not self._is_closed:
            self._start_if_standalone()
            self._flush_if_standalone()
        if self._undoable is None:
            return self._waiting.pending()._asdict()
        if self._is_started and (self.is_quick or not self._is_closed):  # only a quick one has a mark after `close`
            self._mark = self._undoable.mark() | {WRITTEN: self._earlier_rows + self._waiting.first}
            self._must_sync = True
        return dict(self._mark or {})

    def sync(self) -> None:
        """Make the last mark durable. From any thread."""
        # The first checkpoint of a resumed run comes before `go_back`, and has the mark of the earlier run.
        if self._undoable is not None and self._is_started and (self._must_sync or self._sink._may_lose_rows):
            self._must_sync = False
            try:
                self._call_and_wait(self._undoable.sync)
            except BaseException:
                self._must_sync = True
                raise
            self._retry_at = -inf  # rows may have waited for this
            if self._waiting.rows:
                self._wake()

    def finish(self) -> None:
        """Finish the destination after the last rows."""
        self._start_if_standalone()
        self._ends_well = True
        if self._undoable is not None:
            self._final_jobs.append(self._undoable.finish)
        elif (end := optional_method(self._destination, "end")) is not None:
            end()  # tells the destination that the next write, even without rows, is the last
            self._final_jobs.append(lambda: self._write(self._waiting.pending()))
        if self.writes_in_thread:  # so that the run does not end before the destination is closed
            self._final_jobs.append(self._close)
        self.work()
        self._flush_if_standalone()

    def suspend(self) -> None:
        """Tell the Undoable, after the last row, that the run ends well."""
        self._ends_well = True
        if self._undoable is not None:
            self._final_jobs.append(self._undoable.suspend)

    def close(self) -> None:
        """Release the destination. Work that takes long is left to the sink's thread."""
        is_starting_there = self.has_much_work and not self._is_started
        if not is_starting_there and not self._is_closed:
            self._weigh_work()
        super().close()

    def reopened(self) -> None:
        """Try again at once what has failed."""
        self._retry_at = -inf
        super().reopened()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether to try again after this error."""
        return super().may_pass(error) if self._undoable is None else self._undoable.may_pass(error)

    # --- Questions of the engine ---

    def rows_allow_barrier(self, *, ends: bool) -> bool:
        """Return whether all rows are written. Only then may a barrier, the signal for a checkpoint, pass."""
        self.work()
        return not self.is_busy

    @property
    def is_busy(self) -> bool:
        """Whether rows or jobs are left."""
        if self._waiting.rows or self.holds_items:  # held items cannot become rows until a server answers
            return True
        return bool(self._running_job or self._priority_job or self._final_jobs)

    @property
    def room_needed(self) -> int | None:
        """How many items the run should keep on their way to the sink: two writes in its thread. Otherwise None."""
        return 2 * self._size.rows if self.writes_in_thread else None

    # --- Jobs ---

    def _after_batch(self) -> None:
        """Begin to write the rows of a batch that the base class has just put into `_waiting`."""
        if not self._append_directly():
            self.work()

    def _may_begin_job(self) -> bool:
        """Return whether the next job may begin. Raises: the error of the last job, unless a retry may help."""
        if self._running_job is not None:
            job, future = self._running_job
            if not future.done():
                self._watch_running_job()
                return False
            self._running_job = None
            self._end_job(job, future.exception())
        if self._sink.clock.now() < self._retry_at:
            self._wake_at(self._retry_at)
            return False
        return self._is_started

    def _end_job(self, job: Job, error: BaseException | None) -> None:
        """Process the outcome of a job, and decide when the next one may begin."""
        now = self._sink.clock.now()
        was_write_on_loop = job == self._write_on_loop
        if error is None:
            self._retry_at = -inf
            self._outage.passed(now)
            self._process_results()
            if was_write_on_loop and self._waiting.rows:
                self._retry_at = now + _PAUSE_BETWEEN_WRITES
            return
        # The rows of a failed write on the loop are still waiting, so `_next_job` comes back to them anyway.
        self._priority_job = None if was_write_on_loop else job
        if not self.may_pass(error):
            raise error
        self._retry_at = now + self._outage.failed(error, now, is_virtual=self._is_virtual)

    def _watch_running_job(self) -> None:
        """Report an outage if the running job takes too long."""
        now, due = self._sink.clock.now(), self._job_began_at + SILENT_SECONDS
        if now < due:
            self._wake_at(due)
        elif self.writes_in_thread:
            self._outage.silent("its destination", SILENT_SECONDS, now)

    def _next_job(self) -> Job | None:
        """Return the most urgent job; None if there is nothing to do now."""
        undoable, waiting = self._undoable, self._waiting
        if self._priority_job is not None:
            job, self._priority_job = self._priority_job, None
            return job
        if undoable is not None:
            if (chore := undoable.next_chore()) is not None:
                self._chore = chore
                return chore
            # `look` is the destination's upkeep, and `due` the time for which it has asked.
            if self._must_look or (undoable.due is not None and undoable.due <= self._sink.clock.now()):
                self._must_look = False
                return undoable.look
        if waiting.rows and not self.writes_in_thread:
            return self._write_on_loop
        needs_first_write = undoable is None and not waiting.is_begun  # it prepares the destination, even without rows
        if waiting.rows or needs_first_write:
            return partial(self._write, waiting.pending(self._size.rows, with_layout=undoable is None))
        if undoable is not None and undoable.due is not None:
            self._wake_at(undoable.due)
        return self._final_jobs.popleft() if self._final_jobs and not self.holds_items else None

    def _begin_job(self, job: Job) -> None:
        """Start a job in the thread, or do it right here. Either way, `_may_begin_job` collects its outcome."""
        if self.writes_in_thread or (job is self._chore and not self._is_virtual):
            self._job_began_at = self._sink.clock.now()
            future = self._thread.submit(job)
            self._running_job = job, future
            future.add_done_callback(lambda _: self._wake())
        else:
            self._running_job = job, outcome_of(job)

    def _append_directly(self) -> bool:
        """Write the new rows right now, if the destination is quick and free. Return whether no other work is left.

        This is a shortcut for speed: a job costs more than writing a small batch does.
        """
        undoable, waiting = self._undoable, self._waiting
        has_no_job = self._running_job is None and self._priority_job is None
        is_free = self._is_started and has_no_job and self._retry_at == -inf
        if undoable is None or not (self.is_quick and is_free and waiting.rows):
            return False
        if (chore := undoable.next_chore()) is not None:
            self._priority_job = self._chore = chore
            return False
        try:
            # Here `begun` is True, and `layout` is None. `append` asks the function whether the rows are still
            # wanted. They always are, because nothing can stop the run during this call.
            written = undoable.append(Pending(waiting.writer, True, waiting.first, waiting.rows, None), lambda: True)
        except Exception as error:
            if self.may_pass(error):
                return False
            raise
        if waiting.can_refuse:  # drop the rows, and send the items of refused ones to the port `error`
            waiting.written(waiting.end, written.refused)
        else:  # only drop the rows
            waiting.first = waiting.end
            waiting.rows = []
        for warning in written.warnings:
            self._sink.tell("sink.file_changed", warning, "warning")
        if undoable.due is not None:
            self._wake_at(undoable.due)
        self._priority_job = self._chore = undoable.next_chore()
        return self._priority_job is None

    def _write_on_loop(self) -> None:
        """Write as many rows as the event loop has time for. With a simulated clock, write all."""
        max_rows = None if self._is_virtual else self._size.rows
        self._write(self._waiting.pending(max_rows, with_layout=self._undoable is None))

    def _flush_if_standalone(self) -> None:
        """Outside a run, write all rows now, because no engine will wake the sink."""
        while self._link is None and self.is_busy:
            self.sync()
            self._retry_at = -inf
            self.work()

    def _write_to_destination(self, pending: Pending) -> Written:
        if self._undoable is None:
            return super()._write_to_destination(pending)
        try:
            # The destination calls this function just before its commit, and writes nothing if the run has stopped.
            return self._undoable.append(pending, partial(self._count_as_written, pending.end))
        except BaseException:  # the rows may have been counted as written just before their commit failed
            self._secured_end = pending.first  # only the rows before this number count as written
            self._update_holds()
            raise

    def _close(self) -> None:
        if self._running_job is not None and not self.writes_in_thread:  # a chore runs in the thread; wait for it
            with suppress(Exception):  # the destination's `close` tries the chore again, and reports its error
                self._running_job[1].result()
        if self._undoable is not None and not self._ends_well:
            self._undoable.abandon()
        (self._undoable or self._destination).close()


def tell_of_later_rows(sink: DestinationSink, rows: int, unreplayable_sources: Sequence[str]) -> None:
    """Report the rows from after the checkpoint: removed, or kept because some sources cannot send them again."""
    if rows and unreplayable_sources:
        sink.tell("sink.rows_kept", _rows_kept_message(sink.name, rows, unreplayable_sources), "warning")
    elif rows:
        message = f"{sink.name} removed {how_many(rows, 'row')} from after the checkpoint, to write again"
        sink.tell("sink.rows_removed", message)


def _rows_kept_message(sink: str, rows: int, unreplayable_sources: Sequence[str]) -> str:
    sources = ", ".join(unreplayable_sources)
    return (
        f"{sink} keeps {how_many(rows, 'row')} from after the checkpoint, because {sources} cannot go back; "
        f"rows that do come again, from other sources, waiting items or open windows, will be there twice"
    )
