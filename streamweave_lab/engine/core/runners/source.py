"""A source in a run: it is polled for items, which get their event times."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, tzinfo
from math import inf
from numbers import Real
from typing import Any, Protocol, cast

from streamweave_lab.engine.core.backlog_trend import BacklogTrend
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.calendar_warnings import CalendarWarnings
from streamweave_lab.engine.core.event_time.lateness.trail import Trail
from streamweave_lab.engine.core.event_time.repeated_hours import first_repeated
from streamweave_lab.engine.core.event_time.silence import Silence
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE, Activity, NodeSnapshot, Timer, Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.fields.times import changing_zone_of, has_own_zone, named_time_of
from streamweave_lab.graph.items.event_time import UNITS
from streamweave_lab.graph.items.number_dates import date_advice, likely_format
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.graph.own_names import declares
from streamweave_lab.graph.source import END, Source, Wait, ahead_of, written_options
from streamweave_lab.operators.keyed.standstill import FIRST_ITEMS_SECONDS
from streamweave_lab.showing import DATES_END, show

_ITEMS = cast("tuple[type[list[Any]], ...]", (list, InColumns))
"""The classes in which a source returns items."""
_SHORTEST_WAIT = 1e-6
"""Seconds. If a shorter wait were rounded away, virtual time would not move."""
_OF_LOST_INPUT = ("source.lines_lost", "source.file_removed", "source.gap")
_PLENTY = 8
"""With fewer items before a node, each one that it takes is worth a review."""
_TIMES_JUDGED = 32
"""So many of the first event times show whether they are dates written as numbers."""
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

    trail: Trail | None = None
    """Set if a node after the source measures how late items come."""

    def __init__(self, core: Turns, index: int, node: Source[Any]) -> None:
        super().__init__(core, index, node)
        self.source = node
        self.poller: Poller = node
        self.is_silenced = False
        """Whether a drill makes the source seem to have no items."""
        self.requested_wait: float | None = None
        """The seconds that the source asked to wait when it last had no items. Single-stepping resets and reads it."""
        for name, value in written_options(node).items():
            setattr(node, name, value)
        if node.pauses:
            node.clock = core.held_clock
        self.watermarker = Watermarker(
            node.time, node.lag, core.granularity, core.row_granularity, self.reject, ahead_of(node)
        )
        self.silence: Silence | None = None
        self.wait_until: float | None = None
        self.quiet_since = core.clock.now()
        self._alarms: dict[str, Timer] = {}
        self._warned_of_unit = self._has_seen_times = False
        self._changing_zone = changing_zone_of(node.time)
        """The source's zone, until there was a warning of its repeated hour."""
        self._calendar_warnings = CalendarWarnings(node, (core.graph._whole or core.graph).edges)
        self._is_needed = True
        self.credit = inf
        """How many more items admission lets the source bring in."""
        self._review_below, self._plenty = -inf, _PLENTY
        self._limited_by: Channel | None = None
        self.held_by: Channel | None = None
        """While the source waits for credit: the edge before the node that has enough work. Barriers still pass."""
        self.is_flowing = True
        """False from when the source has no items until it sends some. Meanwhile it is not held, so silence counts."""
        self.advanced_at, self.sent_when_advanced = self.quiet_since, 0
        """When `newest` last rose, and how many items had been sent by then."""
        self.latest = -inf
        """The event time of the last item."""
        self.first_sent_at: float | None = None
        self.deliveries = 0
        self._trend = BacklogTrend(node)
        self.waited = 0.0
        """How long an awaited source took for its last items. It is asked so much earlier for the next."""
        polled = next(cls for cls in type(node).__mro__ if "poll" in vars(cls))
        self._copies = not (declares(polled, "makes_lists") and node.makes_lists)
        """Whether to copy the lists that the source returns, because it may fill them again."""

    def grant(self, credit: float, edge: Channel | None) -> None:
        """Allow the source `credit` items; a fraction counts as one. The receiver of `edge` sets this limit."""
        self.credit, self._review_below, self._limited_by = credit, credit / 2 if credit < inf else -inf, edge
        self._plenty = max(_PLENTY, self._waiting_at(edge) // 2)
        self._hold(edge if credit <= 0 and self.is_flowing else None)

    def can_wait_for_review(self) -> bool:
        """Return whether the source has half of its credit left, or the node that holds it half of its work."""
        if self.held_by is not None:
            return self._waiting_at(self.held_by) >= self._plenty
        return self.finished or self.credit > self._review_below or not self.is_flowing

    def backlog_growth(self, backlog: int | None) -> float | None:
        """Return by how many items a second the backlog has lately grown to its present size. From any thread."""
        return None if self.finished or self.core.halted else self._trend.growth(backlog, self.core.clock.now())

    def _waiting_at(self, edge: Channel | None) -> int:
        if edge is None:
            return 0
        receiver: NodeRunner = self.core.runners[edge.receiver]
        return edge.queued + max(0, receiver.unfinished - receiver.slot_count)

    def _spend(self, items: int) -> None:
        """Note that items are being sent, and wait if that uses up the credit."""
        self.quiet_since, self.is_flowing = self.core.clock.now(), True
        if not self.deliveries:
            self.first_sent_at = self.quiet_since
        self.deliveries += 1
        if self.quiet_since >= self._trend.due:
            self._trend.note(self.quiet_since)
        self._use_credit(items)

    def _use_credit(self, items: int) -> None:
        self.credit -= items
        if self.credit <= self._review_below or self.credit < 1:
            self.core.admission.due = -inf
            if self.credit < 1:
                self._hold(self._limited_by)

    def _hold(self, edge: Channel | None) -> None:
        before, core = self.held_by, self.core
        if edge is before:
            return
        self.held_by = edge
        self.quiet_since = now = core.clock.now()  # a source that must wait is not idle
        core.changed |= self.bit
        for channel, more in ((before, -1), (edge, 1)):
            if channel is not None:
                channel.holds_up += more
                channel.account_blocked(now, is_sender_blocked=core.runners[channel.sender].activity is BLOCKED)

    def assess(self) -> Activity:
        """Return what the source is doing: BLOCKED also while it is held."""
        activity = NodeRunner.assess(self)
        if self.held_by and not self.finished and not (activity is BUSY and self._some_wait_can_end()):
            return BLOCKED
        if self.gate is not None and activity is BUSY and self.gate.hides_input():
            return IDLE
        return activity

    def has_input(self) -> bool:
        """Return whether there may be items now."""
        return self.wait_until is None and not self.finished

    def opened(self) -> None:
        """Begin: the run has started."""
        if self.source.time is None:
            self._mark_all(Watermark(None))
        elif self.source.idle_after is not None and self.source.idle_after < inf:
            if self.idle:  # as at its checkpoint, but items may have come since, which others must not make late
                self._cease_idling()
                self.quiet_since -= max(0.0, self.source.idle_after - FIRST_ITEMS_SECONDS)
            self._watch_for_idleness()
        if self.source._advances_after is not None:
            self.silence = Silence(self.source._advances_after, self.core.clock.now())
            self._watch_for_silence()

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
        errors = self.errors
        answer = _SILENCE if self.is_silenced else self.poller.poll(min(self.limit, room, self.cost.largest))
        if refused := self.errors - errors:  # the node on the port `error` may be the slow one
            self.is_flowing = True
            self._use_credit(refused)
        if isinstance(answer, _ITEMS) and len(answer):
            self.deliver(answer[:] if self._copies else answer)
            return len(answer) + refused
        if isinstance(answer, (Wait, *_ITEMS)):
            self.is_flowing = refused > 0
            self.requested_wait = seconds = answer.seconds if isinstance(answer, Wait) else self.empty_seconds
            self._wait(seconds)
            self._look_for_idleness()
            if self.silence is not None and self.silence.is_due:
                self._count_silence(self.silence)
        elif answer is END:
            self.core.report("source.ended", f"{self.node.name} has no more items", node=self.node.name)
            self.inject(self.core.end_of_input())
        else:
            raise TypeError(f"{self.node.kind}.poll must return a list, Wait(seconds) or END, not {show(answer)}")
        return refused

    def deliver(self, items: list[Any]) -> None:
        """Stamp and send items."""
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
        trail, before = self.trail, self.watermarker.newest - self.source.lag
        sent: list[float] = []
        if self.watermarker.newest == -inf and not self._has_seen_times:
            self._look_for_number_dates(items)
        for entry in self.watermarker.stamp(items, times):
            if isinstance(entry, Watermark):
                assert entry.time is not None  # noqa: S101 - a watermarker is never idle
                if trail is not None and (trail.keeps_all or (entry.time > before and len(sent) > 1)):
                    trail.add(sent, self.items_out["out"] - len(sent), before, entry.time)
                before = entry.time
                self.frontier = self.promised = max(self.frontier, entry.time)
                self._mark_all(entry)
            else:
                if self.watermarker.rows_behind:
                    self._tell_of_rows_behind()
                if self._changing_zone is not None and entry.times:
                    self._look_for_repeated_hour(self._changing_zone, entry.items, entry.times)
                if self._calendar_warnings and entry.times:
                    for window, event, said in self._calendar_warnings.warnings(entry.items, entry.times):
                        self.core.report(event, said, level="warning", node=window)
                self.items_out["out"] += len(entry)
                if entry.times:
                    sent, self.latest = entry.times, entry.times[-1]
                for channel in self.outs["out"]:
                    channel.put(entry)
        if self.watermarker.newest > self.newest:
            self.advanced_at, self.sent_when_advanced = self.quiet_since, self.items_out["out"]
        self.newest = self.watermarker.newest
        if self.newest >= DATES_END and not self._warned_of_unit:
            self._warn_of_unit()

    def _look_for_number_dates(self, items: list[Any]) -> None:
        """Warn if the field that `time=` names has numbers such as 20240301 in the first items."""
        named = named_time_of(self.source.time)
        if named is None or named.expression.symbol != "field":
            return
        numbers: list[float] = []
        for item in items[:_TIMES_JUDGED]:
            try:
                value = named.expression.function(item)
                if isinstance(value, Real):
                    numbers.append(float(value))
            except user_failure():  # such an item is refused when it is stamped
                continue
            self._has_seen_times |= value is not None
        field = named.expression.operands[0]
        # A zone means nothing for seconds, so a user who gave one expects dates.
        if numbers and (found := likely_format(numbers, field, expects_dates=named.zone is not None)):
            self._warned_of_unit = True
            advice = date_advice(*found, field, takes_format=getattr(self.source, "_takes_date_format", False))
            self.core.report("source.time_unit", f"{self.node.name}: {advice}", level="warning", node=self.node.name)

    def _look_for_repeated_hour(self, zone: tzinfo, items: list[Any], times: list[float]) -> None:
        if (time := first_repeated(zone, times)) is not None:
            self._changing_zone = None
            if has_own_zone(self.source.time, items[times.index(time)]):
                return
            said = (
                f"{self.node.name}: the time {datetime.fromtimestamp(time, zone):%Y-%m-%d %H:%M} came twice in {zone}, "
                f"because the clocks went back. Times without a zone count as the first, so those of the second hour "
                f"are late or join the first; record times in UTC or with their offset"
            )
            self.core.report("source.repeated_hour", said, level="warning", node=self.node.name)

    def _warn_of_unit(self) -> None:
        """Warn that event times seem to be in milliseconds or less: windows and lags are then far too short."""
        self._warned_of_unit = True
        unit = next((unit for unit, n in UNITS.items() if self.newest / n < DATES_END), None)
        remedy = f"; if these are {unit}, divide them by {UNITS[unit]:,}" if unit else ""
        said = f"{self.node.name}: event times must be seconds, and {self.newest:.4g} s is after the year 10000{remedy}"
        self.core.report("source.time_unit", said, level="warning", node=self.node.name)

    def _tell_of_rows_behind(self) -> None:
        self.watermarker.rows_behind = False
        for state in self.core.row_judging_windows:
            state.rows_behind = True

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier between two batches. After the last barrier the source brings in nothing more."""
        if self.finished:
            return
        if barrier.last and self._is_needed and self.reopening is None:
            self._send_read_ahead()
        if self.node._emitted:
            self.node.flush()
        if barrier.last:
            if self.newest > self.promised and not barrier.suspend:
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
                self.config = barrier.config
                if self.reopening is None:
                    self.node.configure(barrier.config)
            if barrier.snapshot:
                self.core.take_snapshot(self)
            self._mark_all(barrier)
            self.core.barrier_passed(self.index, barrier.epoch)
        self.wait_until = None
        self.core.changed |= self.bit

    def _send_read_ahead(self) -> None:
        """Send the items that the source has taken in and cannot read again, such as the lines of a pipe."""
        stop_reading = getattr(type(self.source), "_engine_stop_reading", None)
        count = stop_reading(self.source) if stop_reading else 0
        if count and not self.is_silenced and isinstance(items := self.source.poll(count), _ITEMS):
            self.deliver(items[:])

    def not_needed(self) -> None:
        """Note that no downstream node needs more items. The last barrier follows."""
        self._is_needed = False

    def left_in_pipe(self, items: int) -> None:
        """Count the rest of a pipe, unless no node wants it."""
        if self._is_needed:
            super().left_in_pipe(items)

    def tell(self, event: str, message: str, level: str) -> None:
        """Report an event. Input that is gone cannot be counted, but belongs in the account of losses."""
        if event in _OF_LOST_INPUT and self._is_needed and "pipe" not in self.dropped_by:
            self.dropped_by = self.dropped_by | {"input": 0}
        super().tell(event, message, level)

    def stop_reading(self) -> None:
        """Stop until the source is restarted. Its items pile up meanwhile, so it is not idle."""
        self._cease_idling()

    def _cease_idling(self) -> None:
        self.quiet_since = self.core.clock.now()
        if self.idle and not self.finished:
            self.idle = False
            self._mark_all(Watermark(self.promised))

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Open the source again at the position in `kept`."""
        super().begin_again(kept)
        self.wait_until, self.quiet_since = None, self.core.clock.now()

    def _go_to(self, kept: NodeSnapshot | None) -> None:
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
        self.wait_until = due = self.core.clock.now() + max(_SHORTEST_WAIT, seconds)
        self._call_at("due", due, self._due)

    def _call_at(self, what: str, when: float, callback: Callable[[], None]) -> None:
        """Call `callback` at `when`, instead of an earlier call for the same purpose."""
        if earlier := self._alarms.get(what):
            earlier.cancel()
        self._alarms[what] = self.core.host.call_at(when, callback)

    def _due(self) -> None:
        if self.wait_until is not None and self.core.clock.now() >= self.wait_until - 1e-6:
            self.wait_until = None
            self.core.mark_changed(self.bit, at_once=True)

    def resumed(self) -> None:
        """Note that a pause is over. Silence begins anew, so that the items of the pause have time to arrive."""
        if self.silence is not None:
            self.silence.begin(self.core.clock.now())

    def _watch_for_silence(self) -> None:
        if self.silence is not None and not self.finished and not self.core.halted:
            self._call_at("silence", self.core.clock.now() + self.silence.tick, self._watch_for_silence)
            self._count_silence(self.silence)

    def _count_silence(self, silence: Silence) -> None:
        """Move event time on by the seconds in which the source was free to send and had nothing."""
        core, now = self.core, self.core.clock.now()
        silence.is_due = False
        is_blocked = self.held_by or not self.has_room() or any(channel.waiting for channel in self.out_channels)
        if is_blocked or core.paused or core.restarting & self.bit or self.watermarker.newest == -inf:
            silence.begin(now)
        elif self.has_input():
            silence.is_due = True
        elif seconds := silence.count(now, self.quiet_since):
            self._move_on(seconds)

    def _move_on(self, seconds: float) -> None:
        self._promise(float(self.watermarker.newest) + seconds)

    def _promise(self, newest: float) -> None:
        """Send the watermark of an item with this event time."""
        self.watermarker.newest = newest
        self.frontier = self.promised = max(self.promised, newest - self.source.lag)
        self._mark_all(Watermark(self.promised))
        if self.idle:  # the receivers count a source again when it promises something
            self._mark_all(Watermark(None))
        self.core.mark_changed(self.bit)

    def _watch_for_idleness(self) -> None:
        after = self.source.idle_after
        if after is None or after == inf or self.finished:
            return
        self._look_for_idleness()
        quiet = self.core.clock.now() - self.quiet_since
        again = max(_SHORTEST_WAIT, after - quiet) if quiet < after else after
        self._call_at("idle", self.core.clock.now() + again, self._watch_for_idleness)

    def _look_for_idleness(self) -> None:
        """Declare the source idle if it had nothing for long enough.

        A source that waits for room, for its turn or for its restart is not idle.
        """
        after = self.source.idle_after
        if after is None or self.source.time is None or self.idle or self.finished or self.has_input():
            return
        if self.core.paused or self.held_by or self.core.restarting & self.bit:  # a paused run sends not even this
            return
        if self.core.clock.now() - self.quiet_since >= after and not any(c.waiting for c in self.out_channels):
            self.idle = True
            self._mark_all(Watermark(None))
            self.core.mark_changed(self.bit)
