"""SourceRunner: polls a source in its turns, gives the items their event times, and sends watermarks and barriers.

A watermark promises that no item with an earlier event time follows. A barrier carries a checkpoint, a new
configuration or the end of the input; the core has each source `inject` it between two batches.

Admission limits the items in flight by granting each source a *credit* of items. A source that has used them up
is "held" until admission's next review. The *bottleneck* is the node whose pace sets the credit.

The base classes have event time, idleness and silence, the channels and the counters, and these members:

- `_mark_all` sends a watermark or barrier on all outputs. `Watermark(None)` says that the source is idle.
- `newest` is the newest event time so far, and `promised` the last watermark sent. Both begin as -inf.
- `limit` and `cost.largest` bound the size of a batch. `reopening` is set while a restart has the source closed.
- Setting `bit` in `core.changed` has the scheduler check whether the source can take a turn.

A *drill* is a fault that a user causes on purpose.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Any, Protocol, cast

from streamweave_lab.engine.core.backlog_trend import BacklogTrend
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.stamping import SHORTEST_WAIT, StampingRunner
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE, Activity, NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.batch import Barrier, Batch, Failure
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.graph.own_names import declares
from streamweave_lab.graph.source import END, Source, Wait
from streamweave_lab.helpers.showing import show

_ITEM_LISTS = cast("tuple[type[list[Any]], ...]", (list, InColumns))
"""The classes in which a source returns items."""
_LOST_INPUT_EVENTS = ("source.lines_lost", "source.file_removed", "source.gap")
_FEW_WAITING = 8
"""If fewer items wait before the bottleneck, each one that it takes is worth a review of the credit."""
_SILENCE = Wait(3600.0)
"""The answer that stands in for a poll while a drill silences the source."""


class Poller(Protocol):
    """Answers the polls of a source: the source itself, or a wrapper around it."""

    def poll(self, limit: int) -> Any:
        """Return at most `limit` items, `Wait(seconds)` or END."""


class SourceRunner(StampingRunner):
    """Runs a source that is polled in its turn, when its outputs have room and it has not asked to wait."""

    empty_seconds = 0.001
    """Seconds until a source that answered with an empty list is polled again."""

    read_earlier: Sequence[Batch] = ()
    """The items that a failed run had read from this source and not sent. They come first."""

    refuses_between_runs = False
    """Whether a sender gets an error while no run reads this source, so that nothing is missed in silence."""

    source: Source[Any]

    def __init__(self, core: Turns, index: int, node: Source[Any]) -> None:
        super().__init__(core, index, node)
        self.poller: Poller = node
        self.is_silenced = False
        """Whether a drill makes the source seem to have no items."""
        self.requested_wait: float | None = None
        """The seconds that the source asked to wait when it last had no items. Single-stepping resets and reads it."""
        if node.pauses:  # it wants a clock that stands still while the run is paused
            node.clock = core.held_clock
        self.wait_until: float | None = None
        """When to poll the source again; None if it may be polled now."""
        self._empty_polls = 0
        """How many polls in a row have brought no items."""
        self._polls_without_waiting = 0
        self.stampers: list[StampingRunner] = [self]
        """The runners that may give its items event times: this one, and those of the SetTimes after it."""
        self._is_needed = True
        """False once no downstream node wants more items."""
        self.is_exhausted = False
        """Whether the source has said that it has no more items."""
        self.credit = inf
        """How many more items admission lets the source bring in."""
        self._review_below = -inf
        """When the credit falls to this, the source asks for more."""
        self._enough_waiting = _FEW_WAITING
        """With so many items before it, the bottleneck has enough work."""
        self._limited_by: Channel | None = None
        """The edge before the bottleneck that has set the credit."""
        self.held_by: Channel | None = None
        """While the source waits for credit: the edge before the node that has enough work. Barriers still pass."""
        self.is_flowing = True
        """False from an empty poll until the next items. Such a source is never held, so that it can become idle."""
        self._trend = BacklogTrend(node)
        self.waited = 0.0
        """Seconds that an async source took for its last items. Admission grants its next credit that much earlier."""
        # `makes_lists` promises a new list from each poll. It counts only in the class that defines `poll`.
        class_with_poll = next(cls for cls in type(node).__mro__ if "poll" in vars(cls))
        self._copies_lists = not (declares(class_with_poll, "makes_lists") and node.makes_lists)
        """Whether to copy the lists that the source returns, because it may fill them again."""

    # Credit

    def grant(self, credit: float, edge: Channel | None) -> None:
        """Allow the source `credit` items; a fraction counts as one. The receiver of `edge` is the bottleneck."""
        self.credit = credit
        self._review_below = credit / 2 if credit < inf else -inf
        self._limited_by = edge
        self._enough_waiting = max(_FEW_WAITING, self._waiting_at(edge) // 2)
        self._hold(edge if credit <= 0 and self.is_flowing else None)

    def can_wait_for_review(self) -> bool:
        """Return whether the source needs no new credit yet: half is left, or the bottleneck has enough work."""
        if self.held_by is not None:
            return self._waiting_at(self.held_by) >= self._enough_waiting
        return self.finished or self.credit > self._review_below or not self.is_flowing

    def backlog_growth(self, backlog: int | None) -> float | None:
        """Return by how many items a second the backlog has lately grown to its present size. From any thread."""
        return None if self.finished or self.core.halted else self._trend.growth(backlog, self.core.clock.now())

    def _waiting_at(self, edge: Channel | None) -> int:
        """Return how many items wait for the receiver of `edge`, on the edge or inside that node."""
        if edge is None:
            return 0
        receiver: NodeRunner = self.core.runners[edge.receiver]
        return edge.queued + max(0, receiver.unfinished - receiver.slot_count)

    def _spend(self, items: int) -> None:
        """Record that so many items are being sent, and use up credit for them."""
        self._note_delivery()
        self.is_flowing = True
        if self.quiet_since >= self._trend.due:
            self._trend.note(self.quiet_since)
        self._use_credit(items)

    def _use_credit(self, items: int) -> None:
        self.credit -= items
        if self.credit <= self._review_below or self.credit < 1:
            self.core.admission.due = -inf  # ask for new credit at once
            if self.credit < 1:
                self._hold(self._limited_by)

    def _hold(self, edge: Channel | None) -> None:
        """Make the source wait for credit because of the receiver of `edge`; with None, release it."""
        before, core = self.held_by, self.core
        if edge is before:
            return
        self.held_by = edge
        self.quiet_since = now = core.clock.now()  # a source that must wait is not idle
        core.changed |= self.bit
        for channel, change in ((before, -1), (edge, 1)):
            if channel is not None:
                channel.holds_up += change
                channel.account_blocked(now, is_sender_blocked=core.runners[channel.sender].activity is BLOCKED)

    # Turns

    def assess(self) -> Activity:
        """Return what the source is doing: BLOCKED also while it is held."""
        activity = NodeRunner.assess(self)
        if self.held_by and not self.finished:
            can_flush = activity is BUSY and self._can_flush_waiting()  # what was sent already needs no credit
            if not can_flush:
                return BLOCKED
        if self.gate is not None and activity is BUSY and self.gate.hides_input():  # a gate may withhold turns
            return IDLE
        return activity

    def poll_without_waiting(self, polls: int) -> None:
        """Poll again at once, up to so many times in a row, if the source is working and asks for no wait."""
        self._polls_without_waiting = polls

    def has_input(self) -> bool:
        """Return whether there may be items now."""
        return self.wait_until is None and not self.finished

    def expects_items(self) -> bool:
        """Return whether the source has items, and only waits for room or for its turn."""
        return self.activity is not IDLE and self.is_flowing

    def has_backlog(self) -> bool:
        """Return whether items are known to wait outside, although a poll may find none."""
        return False

    def _is_held(self) -> bool:
        return self.held_by is not None

    def _awaits_poll(self) -> bool:
        return self.has_input()

    def opened(self) -> None:
        """Start, and send the items that a failed run has left."""
        super().opened()
        unsent, self.read_earlier = self.read_earlier, ()
        try:
            for batch in unsent:
                self.deliver(batch.items)
        except NodeFailed as failed:
            self.core.fail(failed.failure.node, failed.failure.error, failed.failure.item)

    def let_stop(self) -> None:
        """Have the source also stop at an item without a valid event time."""
        super().let_stop()
        self.watermarker.stopper = self.stopper

    def step(self) -> int:
        """Bring in the items that are there. Return their number, with those that the source has refused."""
        for channel in self.out_channels:
            if channel.waiting:
                self._flush_waiting()
                return 0
        if self.finished:
            self._end()
            return 0
        if self.is_exhausted:
            self.end_input()
            return 0
        room = self.limit
        for channel in self.out_channels:
            if (free := channel.capacity - channel.queued) < room:
                room = free
        if self.credit < room:
            room = max(1, int(self.credit))
        errors_before = self.errors
        answer = _SILENCE if self.is_silenced else self.poller.poll(min(room, self.cost.largest))
        # Items that the source has rejected use credit too, because the node on the port `error` may be the slow one.
        if refused := self.errors - errors_before:
            self.is_flowing = True
            self._use_credit(refused)
        if isinstance(answer, _ITEM_LISTS) and len(answer):
            self._empty_polls = 0
            self.deliver(answer[:] if self._copies_lists else answer)
            return len(answer) + refused
        if isinstance(answer, (Wait, *_ITEM_LISTS)):
            self.is_flowing = refused > 0
            self.requested_wait = seconds = answer.seconds if isinstance(answer, Wait) else self.empty_seconds
            self._empty_polls += 1
            if seconds or self._empty_polls > self._polls_without_waiting:
                self._wait(seconds)
            for stamper in self.stampers:
                stamper.note_empty_poll()
        elif answer is END:
            self.end_input()
        else:
            raise TypeError(f"{self.node.kind}.poll must return a list, Wait(seconds) or END, not {show(answer)}")
        return refused

    def deliver(self, items: list[Any]) -> None:
        """Give items their event times, and send them."""
        if not items:
            return
        core, out = self.core, self.outs["out"]
        for watcher in self.watchers:
            watcher.read(items)
        self.taken = len(items)
        self._spend(len(items))
        now = self.quiet_since
        if self.read_at:  # the items have waited in the source
            self.timing.left(len(items), (), sum(self.read_at) / len(self.read_at), now)
        else:
            self.read_at = (now,)
        if self.source.time is None:
            batch = Batch(items)
            batch.read_at = self.read_at
            batch.sent_at = now
            for channel in out:
                channel.put(batch)
            self.items_out["out"] += len(items)
        else:
            self._deliver_stamped(items)
        self.taken = 0
        self.read_at = ()
        for channel in out:
            core.changed |= channel.receiver_bit

    @property
    def time_cap(self) -> float:
        """How far the items that are being sent may move event time."""
        return inf

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Refuse an item that has no event time, or input that could not be read as an item."""
        if not self.taken:  # else the watchers have seen it among the items
            for watcher in self.watchers:
                watcher.unreadable(Failure(self.node.name, item, error, time))
        super().reject(item, error, time)

    # Barriers, failures and timers

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier between two batches. After the last barrier the source brings in nothing more."""
        if self.finished:
            return
        if barrier.last and self._is_needed and self.reopening is None:
            self._send_read_ahead()
        if self.node._emitted:  # items that the node has emitted and not sent yet
            self.node.flush()
        if barrier.last:
            if not barrier.suspend and not self.stopper.has_stopped:
                self.promise_all()
            self.is_complete = not barrier.suspend
            if self.core.needs_final_snapshots:
                self.core.take_final_snapshot(self)
            self._mark_all(barrier)
            self.finished = True
            self._hold(None)
        else:
            if barrier.config is not None:
                self.take_config(barrier.config, is_open=self.reopening is None)
            self._pass(barrier)
        self.wait_until = None
        self.core.changed |= self.bit

    def end_input(self) -> None:
        """Send the last barrier, because the source has no more items. While the core holds the ends, only wait."""
        if not self.is_exhausted:
            self.is_exhausted = True
            self.core.report("source.ended", f"{self.node.name} has no more items", node=self.node.name)
        if self.core.end_holders:
            self.is_flowing = False
            self.wait_until = inf
        else:
            self.inject(self.core.end_of_input())

    def _send_read_ahead(self) -> None:
        """Send the items that the source has taken in and cannot read again, such as the lines of a pipe."""
        # Such a source has this method. It stops reading, and returns how many items it still has.
        stop_reading = getattr(type(self.source), "_engine_stop_reading", None)
        count = stop_reading(self.source) if stop_reading else 0
        if count and not self.is_silenced and isinstance(items := self.source.poll(count), _ITEM_LISTS):
            self.deliver(items[:])

    def not_needed(self) -> None:
        """Note that no downstream node needs more items. The last barrier follows."""
        self._is_needed = False

    def left_in_pipe(self, items: int) -> None:
        """Count input that was read and not sent, unless no node wants it."""
        if self._is_needed:
            super().left_in_pipe(items)

    def tell(self, event: str, message: str, level: str) -> None:
        """Report an event. If it says that input was lost, list that among the losses, without a count."""
        # The cause "pipe" stands for input that was read and not sent. If that is listed, it already tells of a loss.
        if event in _LOST_INPUT_EVENTS and self._is_needed and "pipe" not in self.dropped_by:
            self.note_loss("input")
        super().tell(event, message, level)

    def stop_reading(self) -> None:
        """Stop until the source is restarted. Its items pile up meanwhile, so it is not idle."""
        self._cease_idling()

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Open the source again at the position in `kept`."""
        super().begin_again(kept)
        self.wait_until = None
        self.quiet_since = self.core.clock.now()

    def _seek_after_restart(self, kept: NodeSnapshot | None) -> None:
        """Move a source that saves no state of its own to its saved position."""
        if kept is not None and kept.state is None and kept.position:
            self.source.seek(kept.position)

    def poll_through(self, poller: Poller) -> None:
        """Have `poller` answer the polls in the place of the source."""
        self.poller = poller

    def send_first(self, batches: Sequence[Batch]) -> None:
        """Begin with the items that a failed run had read and not sent."""
        self.read_earlier = batches

    def mute(self) -> None:
        """Seem to have no items, for a drill."""
        self.is_silenced = True

    def unmute(self) -> None:
        """Poll the source again at once."""
        self.is_silenced = False
        self.wait_until = None

    def ask_again(self) -> None:
        """Poll before the time until which the source has asked to wait."""
        self.wait_until = None
        self.core.changed |= self.bit

    def _wait(self, seconds: float) -> None:
        """Do not poll the source for so many seconds."""
        self.wait_until = due = self.core.clock.now() + max(SHORTEST_WAIT, seconds)
        self._call_at("due", due, self._on_poll_due)

    def _on_poll_due(self) -> None:
        # A timer may fire a little early.
        if self.wait_until is not None and self.core.clock.now() >= self.wait_until - SHORTEST_WAIT:
            self.wait_until = None
            self.core.mark_changed(self.bit, at_once=True)
