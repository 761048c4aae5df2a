"""Staged: the driver of a sink that stages files, and publishes them after the commit of a checkpoint.

Unlike `AfterCommit`, it hands each batch to the destination at once, so a snapshot has the names of staged files in
place of rows. It asks for a checkpoint only when files are finished. The destination is a `StagedDestination`; see
`connectors/files/write/staged/`.

A resumed writer goes on unless its output is ahead of its state, as after a return to a savepoint. Then its output is
brought to that state, and a new writer continues.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.connector_base.destination import Destination, Gone, Pending
from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.connector_base.driver.at_once import tell_of_later_rows
from streamweave_lab.connector_base.driver.gone_rows import loss_message
from streamweave_lab.connector_base.driver.handover import tell_of_rollback
from streamweave_lab.connector_base.lineage import GivenUp, writer_of_line
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink


class Staged(AfterCommit):
    """Stages rows on the event loop. The sink's thread uploads and publishes them."""

    def __init__(self, sink: DestinationSink, destination: Destination) -> None:
        super().__init__(sink, destination)
        self.cuts_output = sink._placement is None
        self._files = cast(Any, destination)
        self._files.begin_as(self._waiting.writer)
        self._state: dict[str, Any] = {}
        """The snapshot from which the run continues."""
        self._has_moved = False
        """Whether the sink was given another place, which has nothing of its earlier rows."""

    # --- The start ---

    def _restore(self, state: dict[str, Any]) -> None:
        super()._restore(state)
        self._state = state

    def check_output(self, *, accepts_loss: bool, former_place: str = "") -> None:
        """Also raise StateError if later rows cannot be removed, unless the run `accepts_loss`."""
        super().check_output(accepts_loss=accepts_loss, former_place=former_place)
        if former_place and (rows := self._call_and_wait(self._files.rows_left_behind)) is not None:
            self._leave_behind(rows, accepts_loss=accepts_loss)
            return
        rollbacks = self._sink._handover.rollbacks if self._sink._handover else []
        if self._state and self._sink._placement is None:
            rollbacks = [*rollbacks, self._given_up(keeps_rows=not self._sink._removes_rows())]
        for given_up in rollbacks:
            if not (accepts_loss or given_up.keeps_rows):
                self._call_and_wait(partial(self._files.check_taking_back, given_up))

    def _leave_behind(self, rows: int, *, accepts_loss: bool) -> None:
        """Plan to begin anew in another place. Raises: StateError if that loses `rows`, unless it `accepts_loss`."""
        if rows and not accepts_loss:
            raise StateError(
                f"{self._sink!r} has not yet published {how_many(rows, 'row')} in {self._former_place}; resume with "
                f"that place and suspend the run first, or pass allow_changed=True to count them as lost"
            )
        self._gone = Gone(f"they were staged for {self._former_place}", rows) if rows else None
        self._restored = None
        self._has_moved = True

    def accept_loss(self) -> Gone | None:
        """Warn of the rows that are gone or left behind, and return them."""
        gone = super().accept_loss()
        if self._has_moved and (gone := self._gone) is not None:
            self._sink.tell("sink.rows_lost", loss_message(self._sink.name, gone), "warning")
        return gone

    def check(self) -> None:
        """Raise an exception if the sink cannot start. This changes nothing."""
        self._call_and_wait(partial(self._files.prepare, is_new=not self.is_resumed))

    def begin(self) -> None:
        """Start a sink that is not resumed."""
        self._call_and_wait(self._files.begin)
        super().begin()

    def go_back(self, unreplayable_sources: Sequence[str]) -> None:
        """Continue with the staged files of the checkpoint; or remove later rows, unless they would not come again."""
        sink = self._sink
        is_on_shard = sink._placement is not None
        given_up = self._given_up(keeps_rows=bool(unreplayable_sources) or is_on_shard or not sink._removes_rows())
        can_start_again = is_on_shard and sink._can_change_writer()
        if can_start_again and self._call_and_wait(partial(self._files.is_ahead_of, self._resumed)):
            raise WentBackError(f"{sink.name} has rows of checkpoints that the store has lost")
        if not self._has_moved and self._call_and_wait(partial(self._files.can_continue, given_up)):
            self._call_and_wait(self._files.load)
        else:
            taken = self._call_and_wait(partial(self._files.take_back, given_up, only_later=self._has_moved))
            if not given_up.keeps_rows:
                tell_of_rollback(sink, taken)
            elif unreplayable_sources and sink._removes_rows():
                tell_of_later_rows(sink, taken.rows, unreplayable_sources)
            self._continue_as(writer_of_line(given_up.line))
        super().go_back(unreplayable_sources)
        self._wake()

    def _continue_as(self, writer: str) -> None:
        self._waiting.writer = writer
        self._waiting.first = self._secured_end = self._snapshot_end = 0
        self._files.begin_as(writer)
        self._sink.ask_for_checkpoint()

    def _given_up(self, *, keeps_rows: bool) -> GivenUp:
        return GivenUp.of_one_writer(None, self._state, keeps_rows=keeps_rows, is_alone=self._sink._placement is None)

    def check_not_ahead(self) -> None:
        """Do nothing, because `go_back` has dealt with later rows."""

    def write_anew(self) -> None:
        """Do nothing, because `go_back` chooses a new writer if that is needed."""

    # --- The hooks of the sink ---

    def work(self) -> None:
        """Stage the new rows, and ask for a checkpoint if files are finished."""
        waiting, files = self._waiting, self._files
        self._process_results()
        if waiting.rows:
            files.add(waiting.rows)
            waiting.first, waiting.rows = waiting.end, []
        if self._is_started:
            files.release_due()
            if files.has_unsaved_releases:
                self._request_checkpoint()
            if (deadline := files.deadline) < inf:
                clock = self._sink.clock
                self._wake_at(clock.now() + max(deadline - clock.wall(), 0.001))
        self._update_holds()

    def look_soon(self) -> None:
        """Release the files whose partitions event time has passed."""
        self._wake_at(self._sink.clock.now())

    def sync(self) -> None:
        """Upload the rows of the last snapshot. From any thread."""
        self._call_and_wait(self._files.sync)

    def committed(self, state: Any) -> None:
        """Publish the finished files of a committed checkpoint. `go_back` does that for the one of the resume."""
        if self._is_started:
            super().committed(state)

    def suspend(self) -> None:
        """Finish all files with the next commit."""
        super().suspend()
        self._files.suspend()

    def _update_holds(self) -> None:
        # Without a store, a row is safe only once it is published.
        safe = self._secured_end if self._files.is_durable else self._files.published
        self._sink.holds = max(0, self._waiting.end - safe)

    def _write(self, pending: Pending) -> Any:
        try:
            return super()._write(pending)
        finally:
            self._update_holds()

    # --- Questions of the engine ---

    @property
    def has_room(self) -> bool:
        """Whether the sink takes more items."""
        return bool(self._files.has_room)

    @property
    def room_needed(self) -> None:
        """None, because rows are staged in the node's turns."""
        return None

    def waiting_since(self, began: float) -> float:
        """Return since when the store has not answered. Time spent on a large file does not count."""
        return float(self._files.target.waiting_since)
