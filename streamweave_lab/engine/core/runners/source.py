"""SourceRunner: polls a source in its turns, gives the items their event times, and sends watermarks and barriers.

A watermark promises that no item with an earlier event time follows. A barrier carries a checkpoint, a new
configuration or the end of the input; the core has each source `inject` it between two batches.

- Credit: admission limits the items in flight by granting each source a number of items. A source that has used them up
  is "held" until admission's next review. The *bottleneck* is the node whose pace sets the credit.
- Idleness (`idle_after=`): a source that has had nothing for long tells the nodes after it not to wait for its
  watermarks.
- Silence (`advance_when_silent`): such a source moves its watermark on with the clock instead.
- Tuning: `lag` and `idle_after` may change between two batches. After a greater lag the watermark *stands* at
  `promised` until the new lag has caught up with it.

The base class has the channels and the counters, and these members:

- `_mark_all` sends a watermark or barrier on all outputs. `Watermark(None)` says that the source is idle.
- `newest` is the newest event time so far, and `promised` the last watermark sent. Both begin as -inf.
- `limit` and `cost.largest` bound the size of a batch. `reopening` is set while a restart has the source closed.
- Setting `bit` in `core.changed` has the scheduler check whether the source can take a turn.

A *drill* is a fault that a user causes on purpose.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import tzinfo
from math import inf
from typing import Any, Protocol, cast

from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.backlog_trend import BacklogTrend
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.calendar_warnings import CalendarWarnings
from streamweave_lab.engine.core.event_time.lateness.trail import Trail
from streamweave_lab.engine.core.event_time.repeated_hours import first_repeated
from streamweave_lab.engine.core.event_time.silence import Silence
from streamweave_lab.engine.core.event_time.time_advice import check_number_dates, repeated_hour_advice, unit_advice
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE, Activity, NodeSnapshot, Timer, Turns
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.fields.times import changing_zone_of, has_own_zone
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.graph.own_names import declares
from streamweave_lab.graph.source import END, Source, Wait, ahead_of, written_options
from streamweave_lab.operators.keyed.standstill import FIRST_ITEMS_SECONDS
from streamweave_lab.showing import DATES_END, show

_ITEM_LISTS = cast("tuple[type[list[Any]], ...]", (list, InColumns))
"""The classes in which a source returns items."""
_SHORTEST_WAIT = 1e-6
"""Seconds. If a shorter wait were rounded away, virtual time would not move."""
_SHORTEST_IDLE_CHECK = 0.01
"""Seconds between two checks of a source that has been quiet for long enough, even with `idle_after=0`."""
_LOST_INPUT_EVENTS = ("source.lines_lost", "source.file_removed", "source.gap")
_FEW_WAITING = 8
"""If fewer items wait before the bottleneck, each one that it takes is worth a review of the credit."""
_SILENCE = Wait(3600.0)
"""The answer that stands in for a poll while a drill silences the source."""


class Poller(Protocol):
    """Answers the polls of a source: the source itself, or a wrapper around it."""

    def poll(self, limit: int) -> Any:
        """Return at most `limit` items, `Wait(seconds)` or END."""


class SourceRunner(NodeRunner):
    """Runs a source that is polled in its turn, when its outputs have room and it has not asked to wait."""

    empty_seconds = 0.001
    """Seconds until a source that answered with an empty list is polled again."""

    read_earlier: Sequence[Batch] = ()
    """The items that a failed run had read from this source and not sent. They come first."""

    refuses_between_runs = False
    """Whether a sender gets an error while no run reads this source, so that nothing is missed in silence."""

    trail: Trail | None = None
    """Remembers the event times that were sent. Set if a node after the source measures how late items come."""

    def __init__(self, core: Turns, index: int, node: Source[Any]) -> None:
        super().__init__(core, index, node)
        self.source = node
        self.poller: Poller = node
        self.is_silenced = False
        """Whether a drill makes the source seem to have no items."""
        self.requested_wait: float | None = None
        """The seconds that the source asked to wait when it last had no items. Single-stepping resets and reads it."""
        for name, value in written_options(node).items():  # converts short forms such as lag = "5min"
            setattr(node, name, value)
        if node.pauses:  # it wants a clock that stands still while the run is paused
            node.clock = core.held_clock
        self.watermarker = Watermarker(
            node.time, node.lag, core.granularity, core.row_granularity, self.reject, ahead_of(node)
        )
        self.silence: Silence | None = None
        self.wait_until: float | None = None
        """When to poll the source again; None if it may be polled now."""
        self.quiet_since = core.clock.now()
        """When the source last sent items, or last had to wait for another reason than its input."""
        self._alarms: dict[str, Timer] = {}
        """Pending timers, by purpose."""
        self._warned_of_unit = False
        self._has_seen_times = False
        self._changing_zone = changing_zone_of(node.time)
        """The source's time zone if its clocks change; None once a time was found in the repeated hour."""
        whole_graph = core.graph._whole or core.graph  # on workers, `core.graph` is only one shard's part
        self._calendar_warnings = CalendarWarnings(node, whole_graph.edges)
        """Is false if no calendar window needs a warning."""
        self._is_needed = True
        """False once no downstream node wants more items."""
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
        self.advanced_at = self.quiet_since
        """When `newest` last rose."""
        self.sent_when_advanced = 0
        """How many items had been sent by then."""
        self.latest = -inf
        """The event time of the last item."""
        self.first_sent_at: float | None = None
        self.deliveries = 0
        """How often the source has sent items."""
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
        self.quiet_since = self.core.clock.now()
        self.is_flowing = True
        if not self.deliveries:
            self.first_sent_at = self.quiet_since
        self.deliveries += 1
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

    def has_input(self) -> bool:
        """Return whether there may be items now."""
        return self.wait_until is None and not self.finished

    def opened(self) -> None:
        """Start the timers for idleness and silence, because the run has started."""
        if self.source.time is None:
            self._mark_all(Watermark(None))  # no time means "idle": nobody waits for this source's watermarks
        else:
            if self.idle:
                # It was idle at its checkpoint. But items may have come since, and other sources must not make them
                # late. So it is waited for again, though only for FIRST_ITEMS_SECONDS if it can still become idle.
                self._cease_idling()
                if self._idle_after < inf:
                    self.quiet_since -= max(0.0, self._idle_after - FIRST_ITEMS_SECONDS)
            # The checkpoint may have been taken with another lag.
            if self.trail is not None:
                self.trail.begin(self.watermarker.watermark, self.promised)
            self._follow_timing()
        if self.source._advances_after is not None:  # the seconds given to `advance_when_silent`
            self.silence = Silence(self.source._advances_after, self.core.clock.now())
            self._watch_for_silence()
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
        room = min((channel.capacity - channel.queued for channel in self.out_channels), default=self.limit)
        if self.credit < room:
            room = max(1, int(self.credit))
        errors_before = self.errors
        answer = _SILENCE if self.is_silenced else self.poller.poll(min(self.limit, room, self.cost.largest))
        # Items that the source has rejected use credit too, because the node on the port `error` may be the slow one.
        if refused := self.errors - errors_before:
            self.is_flowing = True
            self._use_credit(refused)
        if isinstance(answer, _ITEM_LISTS) and len(answer):
            self.deliver(answer[:] if self._copies_lists else answer)
            return len(answer) + refused
        if isinstance(answer, (Wait, *_ITEM_LISTS)):
            self.is_flowing = refused > 0
            self.requested_wait = seconds = answer.seconds if isinstance(answer, Wait) else self.empty_seconds
            self._wait(seconds)
            self._check_idleness()
            if self.silence is not None and self.silence.is_due:
                self._count_silence(self.silence)
        elif answer is END:
            self.core.report("source.ended", f"{self.node.name} has no more items", node=self.node.name)
            self.inject(self.core.end_of_input())
        else:
            raise TypeError(f"{self.node.kind}.poll must return a list, Wait(seconds) or END, not {show(answer)}")
        return refused

    def deliver(self, items: list[Any]) -> None:
        """Give items their event times, and send them."""
        if not items:
            return
        core, out = self.core, self.outs["out"]
        self.taken = len(items)
        self._spend(len(items))
        if self.idle:
            # Sent before the items. Otherwise they would be late if the frontier has moved on without this source.
            self.idle = False
            self._mark_all(Watermark(self.promised))
        if self.source.time is None:
            batch = Batch(items)
            for channel in out:
                channel.put(batch)
            self.items_out["out"] += len(items)
        else:
            self._deliver_stamped(items)
        self.taken = 0
        for channel in out:
            core.changed |= channel.receiver_bit

    def _deliver_stamped(self, items: list[Any], times: list[float] | None = None) -> None:
        """Send items with watermarks between them. `times` are their event times, if those are known already."""
        trail = self.trail
        last_watermark = self.watermarker.watermark
        batch_times: list[float] = []
        if self.watermarker.newest == -inf and not self._has_seen_times:
            self._check_for_number_dates(items)
        for entry in self.watermarker.stamp(items, times):
            if isinstance(entry, Watermark):
                assert entry.time is not None  # noqa: S101 - a watermarker is never idle
                # Usually the trail needs only batches within which the watermark moved.
                if trail is not None and (
                    trail.keeps_all
                    or (entry.time > last_watermark and len(batch_times) > 1)
                    or -inf < last_watermark <= trail.stands_at
                ):
                    sent_before = self.items_out["out"] - len(batch_times)
                    trail.add(batch_times, sent_before, last_watermark, entry.time)
                last_watermark = entry.time
                self.frontier = self.promised = max(self.frontier, entry.time)
                self._mark_all(entry if entry.time == self.promised else Watermark(self.promised))
            else:
                if self.watermarker.rows_behind:
                    self._tell_of_rows_behind()
                if self._changing_zone is not None and entry.times:
                    self._check_for_repeated_hour(self._changing_zone, entry.items, entry.times)
                if self._calendar_warnings and entry.times:
                    for window, event, message in self._calendar_warnings.warnings(entry.items, entry.times):
                        self.core.report(event, message, level="warning", node=window)
                self.items_out["out"] += len(entry)
                if entry.times:
                    batch_times = entry.times
                    self.latest = entry.times[-1]
                for channel in self.outs["out"]:
                    channel.put(entry)
        if self.watermarker.newest > self.newest:
            self.advanced_at = self.quiet_since
            self.sent_when_advanced = self.items_out["out"]
        self.newest = self.watermarker.newest
        if self.newest >= DATES_END and not self._warned_of_unit:  # the year 10000, so hardly seconds
            self._warn_of_unit(unit_advice(self.newest))

    def _check_for_number_dates(self, items: list[Any]) -> None:
        """Warn if the field that `time=` names has numbers such as 20240301 in the first items."""
        self._has_seen_times, advice = check_number_dates(self.source, items)
        if advice is not None:
            self._warn_of_unit(advice)

    def _check_for_repeated_hour(self, zone: tzinfo, items: list[Any], times: list[float]) -> None:
        """Warn once if a time without an offset lies in the hour that the clocks of `zone` repeat."""
        if (time := first_repeated(zone, times)) is None:
            return
        self._changing_zone = None
        if not has_own_zone(self.source.time, items[times.index(time)]):
            message = f"{self.node.name}: {repeated_hour_advice(time, zone)}"
            self.core.report("source.repeated_hour", message, level="warning", node=self.node.name)

    def _warn_of_unit(self, advice: str) -> None:
        self._warned_of_unit = True
        self.core.report("source.time_unit", f"{self.node.name}: {advice}", level="warning", node=self.node.name)

    def _tell_of_rows_behind(self) -> None:
        """Tell the windows that decide by themselves which items are late that there is something to decide.

        The watermarker has met an item behind its watermark, and has attached that watermark to the item's time.
        """
        self.watermarker.rows_behind = False
        for window in self.core.row_judging_windows:
            window.rows_behind = True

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
            if self.newest > self.promised and not barrier.suspend and not self.stopper.has_stopped:
                self.frontier = self.promised = self.newest
                self._mark_all(Watermark(self.newest))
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
            self.dropped_by = self.dropped_by | {"input": 0}
        super().tell(event, message, level)

    def stop_reading(self) -> None:
        """Stop until the source is restarted. Its items pile up meanwhile, so it is not idle."""
        self._cease_idling()

    def _cease_idling(self) -> None:
        """Count the quiet time anew, and have the receivers wait for this source's watermarks again."""
        self.quiet_since = self.core.clock.now()
        self._be_waited_for()

    def _be_waited_for(self) -> None:
        if self.idle and not self.finished:
            self.idle = False
            self._mark_all(Watermark(self.promised))

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Open the source again at the position in `kept`."""
        super().begin_again(kept)
        self.wait_until = None
        self.quiet_since = self.core.clock.now()

    def _seek_after_restart(self, kept: NodeSnapshot | None) -> None:
        """Move a source that saves no state of its own to its saved position."""
        if kept is not None and kept.state is None and kept.position:
            self.source.seek(kept.position)

    def ask_again(self) -> None:
        """Poll before the time until which the source has asked to wait."""
        self.wait_until = None
        self.core.changed |= self.bit

    def cancel(self) -> None:
        """Cancel all timers."""
        super().cancel()
        for alarm in self._alarms.values():
            alarm.cancel()

    def _wait(self, seconds: float) -> None:
        """Do not poll the source for so many seconds."""
        self.wait_until = due = self.core.clock.now() + max(_SHORTEST_WAIT, seconds)
        self._call_at("due", due, self._on_poll_due)

    def _call_at(self, purpose: str, when: float, callback: Callable[[], None]) -> None:
        """Call `callback` at `when`. This replaces an earlier timer with the same `purpose`."""
        if earlier := self._alarms.get(purpose):
            earlier.cancel()
        self._alarms[purpose] = self.core.host.call_at(when, callback)

    def _on_poll_due(self) -> None:
        # A timer may fire a little early.
        if self.wait_until is not None and self.core.clock.now() >= self.wait_until - _SHORTEST_WAIT:
            self.wait_until = None
            self.core.mark_changed(self.bit, at_once=True)

    # Tuning

    def tuned(self, changes: Arguments) -> None:
        """Take a new `lag` or `idle_after`. Before the run has started, `opened` does the rest."""
        super().tuned(changes)
        if "lag" in changes:
            self.watermarker.set_lag(self.source.lag)
            if self.trail is not None:
                self.trail.lag = self.source.lag
                self.trail.begin(self.watermarker.watermark, self.promised)
        if self.core.sources_open and ("lag" in changes or "idle_after" in changes):
            self._follow_timing()

    def _follow_timing(self) -> None:
        """Bring the watermark and idleness in line with `lag` and `idle_after`, without waiting for an item."""
        if self.idle and self.core.clock.now() - self.quiet_since < self._idle_after:
            self._be_waited_for()
        if self.watermarker.watermark > self.promised:
            self._promise(self.watermarker.newest)
        self._watch_for_idleness()

    @property
    def stands_for(self) -> float | None:
        """By how many seconds event time must advance before a standing watermark moves again. From any thread."""
        seconds = self.promised - self.watermarker.watermark
        return seconds if 0 < seconds < inf and not self.finished else None

    # Silence and idleness

    @property
    def _idle_after(self) -> float:
        """After how many seconds without an item the source is idle; infinity for never."""
        after = self.source.idle_after
        return inf if after is None else after

    def resumed(self) -> None:
        """Note that a pause is over. Silence begins anew, so that the items of the pause have time to arrive."""
        if self.silence is not None:
            self.silence.begin(self.core.clock.now())

    def _watch_for_silence(self) -> None:
        """Count the silence so far, and set the timer for the next count."""
        if self.silence is not None and not self.finished and not self.core.halted:
            self._call_at("silence", self.core.clock.now() + self.silence.tick, self._watch_for_silence)
            self._count_silence(self.silence)

    def _count_silence(self, silence: Silence) -> None:
        """Move event time on by the seconds in which the source was free to send and had nothing."""
        core, now = self.core, self.core.clock.now()
        silence.is_due = False
        is_blocked = self.held_by or not self.has_room() or any(channel.waiting for channel in self.out_channels)
        is_stopped = core.paused or core.restarting & self.bit
        if is_blocked or is_stopped or self.watermarker.newest == -inf:
            silence.begin(now)
        elif self.has_input():
            silence.is_due = True  # there may be items, so `step` counts after the next empty poll
        elif seconds := silence.count(now, self.quiet_since):
            self._advance_by_silence(seconds)

    def _advance_by_silence(self, seconds: float) -> None:
        """Move event time forward by `seconds` of silence."""
        self._promise(float(self.watermarker.newest) + seconds)

    def _promise(self, newest: float) -> None:
        """Send the watermark that an item with this event time would cause."""
        if self.stopper.has_stopped:  # it still has items from before
            return
        self.watermarker.newest = newest
        self.frontier = self.promised = max(self.promised, self.watermarker.watermark)
        self._mark_all(Watermark(self.promised))
        if self.idle:  # that watermark has ended the idleness for the receivers, so declare it again
            self._mark_all(Watermark(None))
        self.core.mark_changed(self.bit)

    def _watch_for_idleness(self) -> None:
        """Check for idleness, and set the timer for the next check."""
        after = self._idle_after
        if after == inf or self.finished:
            return
        self._check_idleness()
        quiet = self.core.clock.now() - self.quiet_since
        delay = max(_SHORTEST_WAIT, after - quiet) if quiet < after else max(after, _SHORTEST_IDLE_CHECK)
        self._call_at("idle", self.core.clock.now() + delay, self._watch_for_idleness)

    def _check_idleness(self) -> None:
        """Declare the source idle if it had nothing for long enough.

        A source that waits for room, for its turn or for its restart is not idle.
        """
        after = self.source.idle_after
        if after is None or self.source.time is None:
            return
        if self.idle or self.finished or self.has_input():
            return
        if self.core.paused or self.held_by or self.core.restarting & self.bit:  # a paused run sends not even this
            return
        if self.core.clock.now() - self.quiet_since >= after and not any(c.waiting for c in self.out_channels):
            self.idle = True
            self._mark_all(Watermark(None))
            self.core.mark_changed(self.bit)
