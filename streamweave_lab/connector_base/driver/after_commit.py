"""Save rows in the checkpoint, and write them when that is committed.

So nothing is ever undone. Rows are numbered, and their destination knows how many it has. Any process may therefore
write a committed checkpoint at any time: the one that took it, the next one, or one that hung and wakes up.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from streamweave_lab.connector_base.destination import (
    Destination,
    Pending,
    optional_method,
)
from streamweave_lab.connector_base.driver import common
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.connector_base.lineage import new_writer
from streamweave_lab.errors import StateError
from streamweave_lab.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink


class AfterCommit(Driver):
    """Asks for checkpoints, and writes their rows when the run calls `committed`."""

    def __init__(self, sink: DestinationSink, destination: Destination) -> None:
        size = WriteSize(first=1_000, most=common.MOST_KEPT // 2, seconds=1.0, growth=50)
        super().__init__(sink, destination, size, is_quick=False)
        self._waiting.writer = new_writer(sink)
        self._snapshot_end = 0
        """The rows before this number are in a snapshot."""
        self._ask_at = inf
        self._has_asked = self._has_finished = False

    def _restore(self, state: dict[str, Any]) -> None:
        super()._restore(state)
        self._snapshot_end = self._waiting.end

    def write_anew(self) -> None:
        """See `Driver`."""
        if self._sink._can_write_anew():
            self._waiting.writer, self._waiting.first = uuid4().hex, 0
            self._safe_end = self._snapshot_end = self._waiting.end

    def work(self) -> None:
        """Look at what was written, and ask for a checkpoint if one is due."""
        self._take_results()
        self._ask_if_due()
        self._count()

    def snapshot(self) -> dict[str, Any]:
        """Return the rows that are not known to be written."""
        if not self._is_closed:
            self._start_alone()
        self._snapshot_end, self._ask_at, self._has_asked = self._waiting.end, inf, False
        return self._waiting.pending()._asdict()

    def committed(self, state: Any) -> None:
        """Write the rows of a committed checkpoint. From any thread.

        Raises: StateError if rows are refused after the sink's end, when they cannot leave by `error` any more.
        """
        if (pending := _pending_in(state)) is None:
            raise StateError(f"{self._sink!r}: its snapshot() must contain what super().snapshot() returns")
        self._safe_end = max(self._safe_end, pending.end)
        self._count()
        if pending.begun and not pending.rows and optional_method(self._destination, "end") is None:
            if self._is_closed:
                self._call(bool)  # the run must not end before the destination is closed
            return
        refused = self._call(partial(self._write, pending)).refused
        if self._has_finished and self._is_closed and (left := [*filter(self._waiting.has, refused)]):
            raise StateError(
                f"{self._sink!r}: {how_many(len(left), 'row')} of the last were refused "
                f"({type(refused[left[0]]).__name__}); start the run with resume=True to send them to the port error"
            )
        self._wake()

    def finish(self) -> None:
        """Have the destination finish with the next commit."""
        self._start_alone()
        self._has_finished = True
        if (end := optional_method(self._destination, "end")) is not None:
            end()
        self.work()

    def is_ready(self, *, ends: bool) -> bool:
        """Return False for the last barrier while rows may be refused, because the port `error` must stay open."""
        if not (ends and self._waiting.can_refuse and self._waiting.rows):
            return True
        if self._waiting.end > self._snapshot_end or self._snapshot_end <= self._safe_end:
            self._ask()
        return False

    @property
    def is_busy(self) -> bool:
        """Whether rows are being written, or the sink is full."""
        return self._working_since < inf or not self.has_room

    @property
    def room_needed(self) -> int:
        """See `Driver`."""
        return 2 * self._write_size

    @property
    def _write_size(self) -> int:
        """How many rows to gather for a write. In virtual time that must not depend on the real speed."""
        return self._size.rows if self.is_apart else common.MOST_KEPT // 2

    def _ask_if_due(self) -> None:
        """Ask for a checkpoint when enough rows wait for one, or when they have waited long enough."""
        new, now = self._waiting.end - self._snapshot_end, self._sink.clock.now()
        if self._link is None or not new:
            return
        self._ask_at = min(self._ask_at, now + self._link.longest_wait)
        if new >= self._write_size or now >= self._ask_at:
            self._ask()
        else:
            self._wake_at(self._ask_at)

    def _ask(self) -> None:
        if not self._has_asked:
            self._has_asked = True
            self._sink.ask_for_checkpoint()


def _pending_in(state: Any) -> Pending | None:
    """Find the driver's part of a snapshot, to which a subclass may have added."""
    if isinstance(state, dict) and all(name in state for name in Pending._fields):
        return Pending(*(state[name] for name in Pending._fields))
    parts = state.values() if isinstance(state, dict) else state if isinstance(state, list | tuple) else ()
    return next((found for part in parts if (found := _pending_in(part)) is not None), None)
