"""The runners of nodes that keep items until a time on the clock: Delay, Batches and Retry.

While such a node holds items, its runner holds back what would overtake them:

- the watermark, the promise that no earlier event time follows, and the signal that the inputs are idle;
- the last barrier, which ends the input, unless the node may send its items early at the end (`cut_short_at_end`).

After each turn the runner checks whether these can go on now. While the last barrier waits, no edge brings the barriers
of checkpoints, configurations and a suspend. The runner then takes those from the core.

The methods override hooks of the base runners: `promise` sends the watermark, and `meet` acts on a barrier that has
arrived on all inputs. `node.holds` is the number of items that wait in the node.
"""

from __future__ import annotations

from math import ceil, inf
from typing import Any, cast

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.async_node import AsyncRunner, _AsyncSlot
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.graph.items.moments import joined
from streamweave_lab.operators.clocked.delay import Delay, WaitingStep
from streamweave_lab.operators.clocked.retry import Retry


class WaitingRunner(SelectiveRunner):
    """Runs a node whose items wait for the clock."""

    node: WaitingStep[Any, Any]

    _pending_end: Barrier | None = None
    """The last barrier, while it waits for the items to leave."""

    def step(self) -> int:
        """Take a turn, and pass on the watermark or the end that the sent items had held back."""
        if (barrier := self._barrier_to_join()) is not None:
            self.marking = True
            self.mark(self.ins[0], barrier)
            self.marking = False
            return 0
        taken = super().step()
        self._release_marks()
        return taken

    def take_from(self, channel: Channel, limit: int) -> Batch:
        """Take a batch, and tell the node what to keep with each item for its latency."""
        batch = super().take_from(channel, limit)
        self.node._stay = (1, self.read_at, self.core.turn_began)
        return batch

    def time_turn(self, taken: int, seconds: float, now: float) -> None:
        """Count only the calls, because the items may stay."""
        self.timing.called(taken, seconds, now)

    def send(self, port: str, items: list[Any], times: list[float] | None = None, may_defer: bool = True) -> None:
        """Send items, whose latency includes their wait."""
        if port == "out" and (stays := [*filter(None, self.node._leaving)]):
            self.node._leaving = []
            self.leaving(joined(stays))
        super().send(port, items, times, may_defer)

    def promise(self, idle: bool) -> None:
        """Send a watermark. The node counts as idle only if its inputs are, and no item waits; `idle` is ignored.

        Receivers do not wait for an idle sender, so its waiting items would be late.
        """
        idle_flags = [channel.idle for channel in self.ins if not channel.ended]
        are_inputs_idle = bool(idle_flags) and all(idle_flags)
        super().promise(are_inputs_idle and not self._has_items())

    def meet(self, barrier: Barrier) -> None:
        """Pass a barrier on; the end of the input only after the waiting items."""
        is_end = barrier.last and not barrier.suspend  # a suspend saves the waiting items instead
        if is_end and not self.node.cut_short_at_end and self._has_items():
            self._pending_end = barrier
        else:
            super().meet(barrier)

    # The engine asks these to decide how many items the sources may bring in. Some arguments go unused here.

    def latency(self, each: float | None) -> float | None:
        """Return how long an item stays in the node: the longest wait of a Delay, and otherwise 0."""
        return cast("Delay[Any]", self.node)._longest if self.facts.seconds_left else 0.0

    def under_way(self, since: float) -> int:
        """Return how many items will leave without further input: those in a Delay."""
        return self.node.holds if self.facts.seconds_left else 0

    def needs_for(self, port: str, items: float, gain: float) -> float:
        """Return how many items the node must take to send `items`. `gain` is the items sent for each one taken.

        Batches needs whole lists. If the source had to wait in the middle of one, the clock would cut that list short.
        """
        size = self.node._list_size  # None if the size varies
        if size and port == "out" and 0 < items < inf:
            return ceil(items) * size - self.node.holds
        return items / gain

    # Waiting items

    def _has_items(self) -> bool:
        return self.node.holds > 0

    def _barrier_to_join(self) -> Barrier | None:
        """Return the barrier that the node must take now, because its inputs have ended and its items still wait."""
        if self._pending_end is None or self.finished or self.long_work:
            return None
        return self._missed_barrier() or self.core.suspension

    def _release_marks(self) -> None:
        """Pass on the watermark and the last barrier, as far as no waiting item holds them back."""
        if self.finished or self.long_work:  # `long_work`: the node is in the middle of work that takes several turns
            return
        self.promise(self.idle)
        if self._pending_end is not None and not self._has_items():
            last = self._pending_end
            self._pending_end = None
            self.meet(last)

    def has_input(self) -> bool:
        """Return whether an input has something to accept, or a barrier can go on."""
        # The waiting items can vanish outside a turn: supervision drops them when the node has failed.
        if self._pending_end is not None and not self._has_items():
            self.wakeup_due = True  # gives the node a turn although no input has anything
        return self._barrier_to_join() is not None or super().has_input()

    def _must_take(self) -> bool:
        """Return whether the node must accept items although it is full: it was stopped, or a barrier is on its way."""
        # `discard`: supervision has stopped the node. Epochs number the barriers: the last met here, and the last sent.
        return self.discard or self._met_epoch < self.core.epoch


class AsyncRetryRunner(AsyncRunner, WaitingRunner):
    """Runs a Retry whose function is awaited. Between its attempts an item is in the node, and takes up no worker.

    A worker is one of the tasks that await the function. A slot is the runner's record of one call.
    """

    node: Retry[Any, Any]

    def begin_attempt(self, item: Any, time: float | None) -> object:
        """Give an item to the workers again, and return an object that stands for this attempt."""
        self.hand_out("in", Batch([item], None if time is None else [time]))
        slot = self.slots[-1]  # `hand_out` has added this record of the call
        if self.node._stay is not None:
            _, (slot.read_at,), slot.first_came = self.node._stay
        return slot

    @property
    def has_half_done_state(self) -> bool:
        """Whether a repeated attempt is under way. Watermarks have passed its item, so it cannot count as unread."""
        return bool(self.node._in_flight)

    def _give_to_workers(self, slots: list[_AsyncSlot]) -> None:
        self._keeps_originals |= self.node._attempts > 1
        super()._give_to_workers(slots)

    def _has_items(self) -> bool:
        # `_in_flight` of the Retry has the items whose repeated attempts are under way.
        return bool(self.node._in_flight) or super()._has_items()

    def _barrier_to_join(self) -> Barrier | None:
        # A barrier that was taken waits for the attempts under way, because no snapshot has their items.
        return None if self._waits_for_barrier else super()._barrier_to_join()

    def _send_results(self) -> None:
        super()._send_results()
        self._release_marks()

    def _send(self, ready: list[_AsyncSlot]) -> None:
        """Send the results of these attempts, except for failures that the node will try again."""
        retries = [slot for slot in ready if slot in self.node._in_flight]
        settled = []
        for slot in ready:
            if slot.error is not None and slot.original is not None:
                slot.item = self.node._item_again(slot.original, is_in_use=slot.is_timed_out)
            self.node._stay = (1, (slot.read_at,), slot.first_came)
            will_retry = self.node._end_attempt(slot, slot.item, slot.time, slot.error)
            if not will_retry:
                settled.append(slot)
        super()._send(settled)
        if self.stopper.has_stopped:  # some are back in `slots`
            self.node._in_flight.update(dict.fromkeys(retries, 0))

    def finish_work(self) -> None:
        """End the attempts. Repeated ones wait in the node again, because watermarks have passed their items."""
        super().finish_work()
        originals = self.originals()
        for slot in [slot for slot in self.slots if slot in self.node._in_flight]:
            self.slots.remove(slot)
            item = originals.get(id(slot.item), slot.item)
            self.node._postpone(self.node._alarm.now(), item, slot.time, self.node._in_flight.pop(slot))
