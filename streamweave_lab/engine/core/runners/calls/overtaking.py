"""OvertakingRunner: lets a checkpoint or a suspend pass items that must wait long, as for a server's Retry-After.

The items before the barrier then go into the snapshot as unread input, as they do after a failure. A resume calls the
function for all of them again. So a barrier overtakes only while the node `is_stuck`.
"""

from __future__ import annotations

from itertools import takewhile
from typing import Any

from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.unread import UNREAD, entry_of, items_in, with_originals
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Barrier
from streamweave_lab.operators.values.copies import copy_state


class OvertakingRunner(AsyncRunner):
    """Runs an ordered node without state. Barriers overtake only if it has one input, and its items can be saved."""

    is_stuck = False
    _overtaken = 0
    """While a barrier overtakes: the number of items before it."""
    _refused: Barrier | None = None
    """The barrier that has to wait, because the items before it cannot be saved."""

    def _has_results(self) -> bool:
        return super()._has_results() or self._due_to_overtake() is not None

    def _send_results(self) -> None:
        super()._send_results()
        if (barrier := self._due_to_overtake()) is not None:
            self._overtake(barrier)

    @property
    def taken_behind_barrier(self) -> int:
        """Items that were taken in, and that a resume from the present barrier will take in again."""
        return super().taken_behind_barrier + self._overtaken

    def _due_to_overtake(self) -> Barrier | None:
        """Return the barrier that overtakes now. A suspend first lets the calls end, so that they are not repeated."""
        barrier = self._overtaking()
        if barrier is None or (barrier.last and self.slots_used) or self._has_unrecorded_calls():
            return None
        return barrier

    def _has_unrecorded_calls(self) -> bool:
        """Return whether a call may be changing an item that `originals` lacks, so that it cannot be saved."""
        raise NotImplementedError

    @property
    def _expects_barrier(self) -> bool:
        """Whether the node is stuck, and the run waits for it to pass a barrier."""
        return self.is_stuck and (self.index in self.core.missing or self.core.suspension is not None)

    def _overtaking(self) -> Barrier | None:
        """Return the barrier that can overtake, if there is one."""
        has_barrier = self._waits_for_barrier or self._before_checkpoint is not None
        if not (has_barrier and self._expects_barrier) or len(self.ins) > 1 or self.stopper.has_stopped:
            return None
        core = self.core
        barrier = next((entry for _, entry in self.in_progress() if isinstance(entry, Barrier)), None)
        if barrier is not None and barrier.last:  # after the end of the input, no edge brings further barriers
            barrier = core.awaited if self.index in core.missing else core.suspension
        if barrier is None or barrier is self._refused or barrier.config is not None:
            return None
        is_saved = core.needs_final_snapshots if barrier.last else barrier.snapshot
        return barrier if is_saved else None

    def _overtake(self, barrier: Barrier) -> None:
        """Pass a barrier on, with all that is before it in the node's snapshot."""
        from streamweave_lab.state.codec.codec import encode  # slow to import

        channel = self.ins[0]
        before: Any = takewhile(lambda each: not isinstance(each[1], Barrier), self.in_progress())
        originals = self.originals()
        entries = [entry_of(with_originals(entry, originals)) for _, entry in before]
        try:
            encode(entries)
        except StateError:
            self._refused = barrier
            self.wake()
            return
        if barrier.last:
            self.slots.clear()
        elif self.slots[len(entries)].mark == (channel, barrier):
            del self.slots[len(entries)]
        self._overtaken = items_in(entries)
        self.marking = True  # a failure now must end the run
        NodeRunner.mark(self, channel, barrier)
        self.marking = False
        self._overtaken = 0
        self._barrier_has_passed()
        snapshots = self.core.final_snapshots if barrier.last else self.core.newest_snapshots
        snapshots[self.node.name].marks[UNREAD] = {channel.name: copy_state(entries)}
