"""AfterCommit: the sink driver that saves rows in a checkpoint first, and writes them when that is committed.

So no written row ever has to be undone. The rows are numbered, and the destination (a table, file or server) remembers
how many it has. Any process may therefore write the rows of a committed checkpoint at any time without doubling them:
the process that took it, the next one, or one that hung and wakes up.

    row numbers:  0 ... committed ... | ... in a snapshot ... | ... new ... |
                               _secured_end            _snapshot_end   _waiting.end

The driver asks the run for a checkpoint when enough rows are new, or when they have waited for about a second.

From the base class `Driver` come `_waiting`, the buffer of numbered rows; `_size`, which adapts the rows per write;
`_write`; and `_link`, the connection to the run. A snapshot is a `Pending`: the buffered rows, with their numbers.
`_update_holds` tells the sink how many rows a crash would lose, and `_wake` has the run wake the sink.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from streamweave_lab.connector_base.destination import (
    Destination,
    Pending,
    is_ahead,
    optional_method,
)
from streamweave_lab.connector_base.driver import common
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.connector_base.lineage import new_writer
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink


class AfterCommit(Driver):
    """Asks for checkpoints, and writes their rows when the run calls `committed`."""

    cuts_output = False

    def __init__(self, sink: DestinationSink, destination: Destination) -> None:
        # At most half of the buffer goes into a write, so that the other half can fill meanwhile.
        size = WriteSize(first_rows=1_000, max_rows=common.MAX_WAITING_ROWS // 2, target_seconds=1.0, max_growth=50)
        super().__init__(sink, destination, size, is_quick=False)  # so it is not called on the event loop
        self._waiting.writer = new_writer(sink)  # the name under which the destination counts these rows
        self._snapshot_end = 0
        """The rows before this number are in a snapshot."""
        self._request_checkpoint_at = inf
        """When the oldest new row has waited long enough; infinity if there is none."""
        self._has_requested_checkpoint = False
        self._has_finished = False
        """Whether the sink's input has ended."""
        self._is_suspended = False

    def _restore(self, state: dict[str, Any]) -> None:
        super()._restore(state)
        self._snapshot_end = self._waiting.end
        self._resumed = Pending(**state)._replace(first=self._waiting.end, rows=[])

    def check_not_ahead(self) -> None:
        """Notice rows from after the newest checkpoint, which show that the store has lost later ones. From any thread.

        Raises: WentBackError on a shard, which then starts again with a new writer.
        """
        sink = self._sink
        if self._call_and_wait(partial(is_ahead, self._destination, self._resumed)):
            ahead = f"{sink.name} has rows of checkpoints that the store has lost"
            if sink._placement is not None and sink._can_change_writer():
                raise WentBackError(ahead)
            skips = "it skips as many of the next ones, which is right only if the same rows come in the same order"
            sink.tell("sink.rows_skipped", f"{ahead}; {skips}", "warning")

    def write_anew(self) -> None:
        """Number the rows from 0 as a new writer, so that none is skipped after a return to an old checkpoint."""
        if self._sink._can_write_anew():  # not if the destination places rows by their numbers
            self._waiting.writer = uuid4().hex
            self._waiting.first = 0
            self._secured_end = self._snapshot_end = self._waiting.end

    def work(self) -> None:
        """Process the finished writes, and ask for a checkpoint if one is due."""
        self._process_results()
        self._request_checkpoint_if_due()
        self._update_holds()

    def snapshot(self) -> dict[str, Any]:
        """Return the rows that are not known to be written."""
        if not self._is_closed:
            self._start_if_standalone()  # outside a run, no engine starts the driver
        self._snapshot_end = self._waiting.end
        self._request_checkpoint_at = inf
        self._has_requested_checkpoint = False
        return self._waiting.pending()._asdict()

    def committed(self, state: Any) -> None:
        """Write the rows of a committed checkpoint. From any thread.

        Raises: StateError if the destination refuses rows when the sink has ended, and its port `error` is closed.
        """
        if (pending := _find_pending(state)) is None:
            raise StateError(f"{self._sink!r}: its snapshot() must contain what super().snapshot() returns")
        self._secured_end = max(self._secured_end, pending.end)
        self._update_holds()
        self._write_committed(pending)
        is_last = (self._has_finished or self._is_suspended) and self._is_closed and pending.end == self._waiting.end
        if is_last and (run_ended := optional_method(self._destination, "_run_ended")) is not None:
            self._call_and_wait(partial(run_ended, pending))  # old output goes now, even without new rows

    def _write_committed(self, pending: Pending) -> None:
        # Skip a write without rows, unless it must prepare the destination (`begun` says that an earlier write has
        # done so), or the destination defines `end`.
        is_needless = pending.begun and not pending.rows and optional_method(self._destination, "end") is None
        must_check_rows = self._is_closed and self._sink._may_lose_rows  # no later write would notice a loss
        if is_needless and not must_check_rows:
            if self._is_closed:  # wait for the sink's thread: the run must not end before the destination is closed
                self._call_and_wait(lambda: None)
            return
        refused = self._call_and_wait(partial(self._write, pending)).refused  # errors by row number
        if self._has_finished and self._is_closed:  # refused rows can no longer leave by the port `error`
            unreported = [number for number in refused if self._waiting.has(number)]
            if unreported:
                error = refused[unreported[0]]
                raise StateError(
                    f"{self._sink!r}: {how_many(len(unreported), 'row')} of the last were refused "
                    f"({type(error).__name__}); start the run with resume=True to send them to the port error"
                )
        self._wake()

    def finish(self) -> None:
        """Have the destination finish with the next commit."""
        self._start_if_standalone()
        self._has_finished = True
        if (end := optional_method(self._destination, "end")) is not None:
            end()
        self.work()

    def suspend(self) -> None:
        """Note that the next commit is the last of a run that ends well."""
        self._is_suspended = True

    def rows_allow_barrier(self, *, ends: bool) -> bool:
        """Return whether a barrier, the signal for a checkpoint, may pass. With `ends`, it is the run's last one.

        The last barrier closes the port `error`. So it waits while there are rows that the destination may refuse.
        """
        if not (ends and self._waiting.can_refuse and self._waiting.rows):
            return True
        has_new_rows = self._waiting.end > self._snapshot_end
        is_commit_coming = self._snapshot_end > self._secured_end
        if has_new_rows or not is_commit_coming:
            self._request_checkpoint()
        return False

    @property
    def is_busy(self) -> bool:
        """Whether rows are being written, or the sink is full."""
        is_writing = self.writing_since < inf  # it is infinity between writes
        return is_writing or not self.has_room

    @property
    def room_needed(self) -> int | None:
        """How many items the run should keep on their way to the sink: enough for two writes."""
        return 2 * self._write_size

    @property
    def _write_size(self) -> int:
        """How many rows to gather for a write. It is fixed in virtual time, which has no writing thread."""
        return self._size.rows if self.writes_in_thread else common.MAX_WAITING_ROWS // 2

    def _request_checkpoint_if_due(self) -> None:
        """Ask for a checkpoint when enough rows wait for one, or when they have waited long enough."""
        new_rows = self._waiting.end - self._snapshot_end
        now = self._sink.clock.now()
        if self._link is None or not new_rows:
            return
        self._request_checkpoint_at = min(self._request_checkpoint_at, now + self._link.longest_wait)
        if new_rows >= self._write_size or now >= self._request_checkpoint_at:
            self._request_checkpoint()
        else:
            self._wake_at(self._request_checkpoint_at)

    def _request_checkpoint(self) -> None:
        if not self._has_requested_checkpoint:
            self._has_requested_checkpoint = True
            self._sink.ask_for_checkpoint()


def _find_pending(state: Any) -> Pending | None:
    """Find the driver's rows in a snapshot. A subclass of the sink may have nested them in its own dicts or lists."""
    if isinstance(state, dict) and all(name in state for name in Pending._fields):
        return Pending(*(state[name] for name in Pending._fields))
    if isinstance(state, dict):
        state = list(state.values())
    if isinstance(state, list | tuple):
        for part in state:
            if (pending := _find_pending(part)) is not None:
                return pending
    return None
