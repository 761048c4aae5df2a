"""OvertakingRunner: lets a checkpoint or a suspend pass items that must wait long, as for a server's Retry-After.

The items before the barrier then go into the snapshot as unread input, with the results that they have, as they do
after a failure. That makes the snapshot larger, so a barrier overtakes only while the node `is_stuck`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from itertools import takewhile
from types import MappingProxyType
from typing import Any

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.async_node import _AsyncSlot
from streamweave_lab.engine.core.runners.calls.keeping import KeepingRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.unread import UNREAD, entry_of, items_in, with_originals
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Barrier, Watermark
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.state.codec.codec import encode


class OvertakingRunner(KeepingRunner):
    """Runs an ordered node without state. Barriers overtake only if its items can be saved."""

    _overtaken: Mapping[str, int] = MappingProxyType({})
    """While a barrier overtakes: the number of items before it, by edge."""
    _refused: Barrier | None = None
    """The barrier that has to wait, because the items before it cannot be saved."""
    _done_when_overtaken = 0
    """How many items were done when the last barrier overtook."""

    @property
    def is_stuck(self) -> bool:
        """Whether a barrier should not wait for the items before it."""
        raise NotImplementedError  # the subclass knows the waits

    # Several inputs

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Go on reading the other inputs after a barrier, because it can overtake only when all have brought it."""
        if not (isinstance(mark, Barrier) and self.slots and self._inputs_before_barrier() - {channel}):
            super().mark(channel, mark)
        elif mark.last:
            self._append_mark(_AsyncSlot(None, None, (channel, mark)))
        else:  # this only holds the input
            NodeRunner.mark(self, channel, mark)

    def _barrier_has_passed(self) -> None:
        super()._barrier_has_passed()
        self._waits_for_barrier &= not self._inputs_before_barrier()

    def _inputs_before_barrier(self) -> set[Channel]:
        reached = {channel for channel, _ in self._barriers()}
        return {channel for channel in self.ins if not (channel.is_at_barrier or channel.ended or channel in reached)}

    def _barriers(self) -> list[tuple[Channel, Barrier]]:
        marks = (slot.mark for slot in self.slots if slot.mark)
        return [(channel, mark) for channel, mark in marks if isinstance(mark, Barrier)]

    # Overtaking

    def _has_results(self) -> bool:
        return super()._has_results() or self._due_to_overtake() is not None

    def _send_results(self) -> None:
        super()._send_results()
        if (barrier := self._due_to_overtake()) is not None:
            self._overtake(barrier)

    @property
    def taken_behind_barrier(self) -> Counter[str]:
        """Items that were taken in, and that a resume from the present barrier will take in again, by edge."""
        return super().taken_behind_barrier + Counter(self._overtaken)

    def _due_to_overtake(self) -> Barrier | None:
        """Return the barrier that overtakes now. A suspend first lets the calls end, so that they are not repeated."""
        barrier = self._overtaking()
        if barrier is None or (barrier.last and self.slots_used) or self._has_unrecorded_calls():
            return None
        return barrier

    @property
    def _expects_barrier(self) -> bool:
        """Whether the node is stuck, and the run waits for it to pass a barrier."""
        return (self.index in self.core.missing or self.core.suspension is not None) and self.is_stuck

    def _overtaking(self) -> Barrier | None:
        """Return the barrier that can overtake, if there is one."""
        has_barrier = self._waits_for_barrier or self._before_checkpoint is not None
        if not (has_barrier and self._expects_barrier) or self.stopper.has_stopped:
            return None
        core = self.core
        barrier = self.alignment.barrier if self.alignment else None
        barrier = barrier or next((each for _, each in self._barriers() if not each.last), None)
        if barrier is None:  # after the end of the input, no edge brings further barriers
            barrier = core.awaited if self.index in core.missing else core.suspension
        if barrier is None or barrier is self._refused or barrier.config is not None:
            return None
        is_saved = core.needs_final_snapshots if barrier.last else barrier.snapshot
        return barrier if is_saved else None

    def _overtake(self, barrier: Barrier) -> None:
        """Pass a barrier on, with all that is before it in the node's snapshot."""
        before = [*takewhile(lambda slot: barrier.last or not slot.mark or slot.mark[1] != barrier, self.slots)]
        unread = self._as_unread(before)
        if not self._can_save(unread):
            self._refused = barrier
            self.wake()
            return
        marks = self._marks_with(before) | {UNREAD: copy_state(unread)}
        if barrier.last:
            self._give_items_back()
        elif len(before) < len(self.slots):
            del self.slots[len(before)]
        self._overtaken = {edge: items_in(entries) for edge, entries in unread.items()}
        self._meet_ahead(barrier)
        self._overtaken = {}
        self._done_when_overtaken = self.done
        self._barrier_has_passed()
        snapshots = self.core.final_snapshots if barrier.last else self.core.newest_snapshots
        snapshots[self.node.name].marks.update(marks)

    def _as_unread(self, slots: list[_AsyncSlot]) -> dict[str, list[Any]]:
        originals = self.originals()
        waiting = (slot.mark or (slot.channel, self._batch_of(slot)) for slot in slots)
        return grouped(
            (channel.name, entry_of(with_originals(entry, originals)))
            for channel, entry in waiting
            if not isinstance(entry, Barrier)
        )

    def _can_save(self, unread: dict[str, list[Any]]) -> bool:
        try:
            return self.core.may_hand_over or bool(encode(unread))  # memory holds any item
        except StateError:
            return False

    def _meet_ahead(self, barrier: Barrier) -> None:
        for channel in self.ins:
            channel.ended |= barrier.last
        if self.alignment is not None:
            self.alignment.release()
        self.read_at = ()
        self.marking = True  # a failure now must end the run
        self.meet(barrier)
        self.marking = False
