"""Nodes whose items wait for the clock: Delay, Batches and Retry."""

from __future__ import annotations

from math import ceil, inf
from typing import Any

from streamweave_lab.engine.core.runners.async_node import AsyncRunner, SelectiveRunner, _Slot
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.operators.clocked.batches import Batches
from streamweave_lab.operators.clocked.delay import Delay
from streamweave_lab.operators.clocked.retry import Retry


class WaitingRunner(SelectiveRunner):
    """Runs a node whose items wait. Meanwhile it is not idle, and ends only if it may cut the wait short."""

    _last: Barrier | None = None
    """The end of the input, while it waits for the items."""

    def step(self) -> int:
        """Take a turn, and pass on the marks that the sent items had held back."""
        taken = super().step()
        self._catch_up()
        return taken

    def promise(self, idle: bool) -> None:
        """Promise the frontier. Receivers go on without an idle sender, so its waiting items would be late."""
        inputs = [channel.idle for channel in self.ins if not channel.ended]
        super().promise(bool(inputs) and all(inputs) and not self._has_items())

    def meet(self, barrier: Barrier) -> None:
        """Pass a barrier on; the end of the input only after the waiting items."""
        if barrier.last and not barrier.suspend and not self.node.cut_short_at_end and self._has_items():
            self._last = barrier
        else:
            super().meet(barrier)

    def latency(self, each: float | None) -> float | None:
        """Return the seconds of a Delay."""
        return self.node._longest if isinstance(self.node, Delay) else 0.0

    def under_way(self, since: float) -> int:
        """Return the items in a Delay."""
        return self.node.holds if isinstance(self.node, Delay) else 0

    def needs_for(self, port: str, items: float, gain: float) -> float:
        """Return as many items as make whole lists. If the source waited before, the clock would cut a list short."""
        node = self.node
        if isinstance(node, Batches) and port == "out" and 0 < items < inf and (size := node._list_size):
            return ceil(items) * size - node.holds
        return items / gain

    def _has_items(self) -> bool:
        return self.node.holds > 0

    def _catch_up(self) -> None:
        if self.finished or self.long_work:
            return
        self.promise(self.idle)
        if self._last is not None and not self._has_items():
            last, self._last = self._last, None
            self.meet(last)

    def has_input(self) -> bool:
        """Return whether there is an entry to accept, or an end that waited for items which supervision dropped."""
        if self._last is not None and not self._has_items():
            self.wakeup_due = True
        return super().has_input()

    def _must_take(self) -> bool:
        return self.discard or self._met < self.core.epoch


class AsyncRetryRunner(AsyncRunner, WaitingRunner):
    """Runs a Retry whose function is awaited. Between its attempts an item is in the node, and takes up no worker."""

    node: Retry[Any, Any]

    def begin_attempt(self, item: Any, time: float | None) -> object:
        """Give an item to the workers again, and return an object that stands for this attempt."""
        self.hand_out("in", Batch([item], None if time is None else [time]))
        return self.slots[-1]

    def _has_items(self) -> bool:
        return bool(self.node._in_flight) or super()._has_items()

    def _flush(self) -> None:
        super()._flush()
        self._catch_up()

    def _send(self, ready: list[_Slot]) -> None:
        super()._send([slot for slot in ready if not self.node._end_attempt(slot, slot.item, slot.time, slot.error)])
