"""StampingRunner: sends items with their event times, and makes the watermarks between them.

It is the base of the runners of sources and of SetTime. In this file, *source* stands for both. A watermark promises
that no item with an earlier event time follows.

- Idleness (`idle_after=`): a source that has had nothing for long tells the nodes after it not to wait for its
  watermarks.
- Silence (`advance_when_silent`): such a source moves its watermark on with the clock instead.
- Tuning: `lag` and `idle_after` may change between two batches. After a greater lag the watermark *stands* at
  `promised` until the new lag has caught up with it.

`newest` is the newest event time so far, and `promised` the last watermark sent. Both begin as -inf. `_mark_all` sends
a watermark on all outputs, and `Watermark(None)` says that the source is idle.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import tzinfo
from math import inf
from typing import Any

from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.event_time.calendar_warnings import CalendarWarnings
from streamweave_lab.engine.core.event_time.lateness.trail import Trail
from streamweave_lab.engine.core.event_time.repeated_hours import first_repeated
from streamweave_lab.engine.core.event_time.silence import Silence
from streamweave_lab.engine.core.event_time.time_advice import check_number_dates, repeated_hour_advice, unit_advice
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.engine.core.interfaces import NodeSnapshot, ScheduledCall, Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.batch import Watermark
from streamweave_lab.graph.fields.times import changing_zone_of, has_own_zone
from streamweave_lab.graph.items.moments import part_of
from streamweave_lab.graph.source import TimeOrigin, ahead_of, written_options
from streamweave_lab.helpers.showing import DATES_END
from streamweave_lab.operators.keyed.standstill import FIRST_ITEMS_SECONDS
from streamweave_lab.status.losses import Loss

SHORTEST_WAIT = 1e-6
"""Seconds. If a shorter wait were rounded away, virtual time would not move."""
_SHORTEST_IDLE_CHECK = 0.01
"""Seconds between two checks of a source that has been quiet for long enough, even with `idle_after=0`."""


class StampingRunner(NodeRunner):
    """Runs a node at which event time begins."""

    trail: Trail | None = None
    """Remembers the event times that were sent. Set if a node after the source measures how late items come."""

    is_superseded = False
    """Whether a SetTime replaces its event times before any window or sink gets them."""

    def __init__(self, core: Turns, index: int, node: TimeOrigin) -> None:
        super().__init__(core, index, node)
        self.source = node
        for name, value in written_options(node).items():  # converts short forms such as lag = "5min"
            setattr(node, name, value)
        self.watermarker = Watermarker(
            node.time,
            node.lag,
            core.granularity,
            core.row_granularity,
            self.reject,
            ahead_of(node),
            spares_cuts=core.spares_cuts,
        )
        self.silence: Silence | None = None
        self.quiet_since = core.clock.now()
        """When the source last sent items, or last had to wait for another reason than its input."""
        self._alarms: dict[str, ScheduledCall] = {}
        """Pending timers, by purpose."""
        self._warned_of_unit = False
        self._has_seen_times = False
        self._changing_zone = changing_zone_of(node.time)
        """The source's time zone if its clocks change; None once a time was found in the repeated hour."""
        whole_graph = core.graph._whole or core.graph  # on workers, `core.graph` is only one shard's part
        self._calendar_warnings = CalendarWarnings(node, whole_graph.edges)
        """Is false if no calendar window needs a warning."""
        self.advanced_at = self.quiet_since
        """When `newest` last rose."""
        self.sent_when_advanced = 0
        """How many items had been sent by then."""
        self.latest = -inf
        """The event time of the last item."""
        self.first_sent_at: float | None = None
        self.deliveries = 0
        """How often the source has sent items."""

    # The runners of sources and of SetTime each answer these three.

    def expects_items(self) -> bool:
        """Return whether items are known to be on their way. The node is not silent then. From any thread."""
        raise NotImplementedError

    def _is_held(self) -> bool:
        """Return whether the run itself keeps items from coming."""
        raise NotImplementedError

    def _awaits_poll(self) -> bool:
        """Return whether a poll is due that may find items. If it finds none, `note_empty_poll` is called."""
        raise NotImplementedError

    @property
    def moves_event_time(self) -> bool:
        """Whether the event time of the run waits for its watermarks."""
        return self.source.time is not None and not (self.finished or self.idle or self.is_superseded)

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

    def stamp_with(self, watermarker: Watermarker) -> None:
        """Have `watermarker` read the event times. Call this before the first item."""
        self.watermarker = watermarker

    def keep_trail(self) -> Trail:
        """Remember the event times that are sent, and return where."""
        self.trail = self.trail or Trail(self.source.lag)
        return self.trail

    def continue_from(self, kept: NodeSnapshot, losses: tuple[Loss, ...], *, has_finished: bool) -> None:
        """Also take over the newest event time."""
        super().continue_from(kept, losses, has_finished=has_finished)
        # Another kind of step may have had the name of a SetTime.
        self.watermarker.newest = self.newest = kept.marks.get("newest", -inf)

    def cancel(self) -> None:
        """Cancel all timers."""
        super().cancel()
        for alarm in self._alarms.values():
            alarm.cancel()

    def _call_at(self, purpose: str, when: float, callback: Callable[[], None]) -> None:
        """Call `callback` at `when`. This replaces an earlier timer with the same `purpose`."""
        if earlier := self._alarms.get(purpose):
            earlier.cancel()
        self._alarms[purpose] = self.core.host.call_at(when, callback)

    # Items and their watermarks

    def _note_delivery(self) -> None:
        self.quiet_since = self.core.clock.now()
        if not self.deliveries:
            self.first_sent_at = self.quiet_since
        self.deliveries += 1

    def _deliver_stamped(self, items: list[Any], times: list[float] | None = None) -> None:
        """Send items with watermarks between them. `times` are their event times, if those are known already."""
        if self.idle:  # the items would be late if the frontier moved on without this node
            self._be_waited_for()
        trail = self.trail
        last_watermark = self.watermarker.watermark
        batch_times: list[float] = []
        if self.watermarker.newest == -inf and not self._has_seen_times:
            self._check_for_number_dates(items)
        read_at, sent = self.read_at, 0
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
                entry.read_at = self.read_at = part_of(read_at, sent, sent + len(entry.items), len(items))
                entry.sent_at = self.quiet_since
                sent += len(entry.items)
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

    def promise_all(self) -> None:
        """Promise the newest event time, because no more items come."""
        self.frontier = max(self.frontier, self.newest)
        super().promise_all()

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
        is_blocked = self._is_held() or not self.has_room() or any(channel.waiting for channel in self.out_channels)
        is_stopped = core.paused or core.restarting & self.bit
        if is_blocked or is_stopped or self.watermarker.newest == -inf:
            silence.begin(now)
        elif self._awaits_poll():
            silence.is_due = True  # there may be items, so count after the next empty poll
        elif seconds := silence.count(now, self.quiet_since):
            self._advance_by_silence(seconds)

    def _advance_by_silence(self, seconds: float) -> None:
        """Move event time forward by `seconds` of silence."""
        self._promise(float(self.watermarker.newest) + seconds)

    def _promise(self, newest: float) -> None:
        """Send the watermark that an item with this event time would cause."""
        if self.stopper.has_stopped:  # it still has items from before
            return
        for watcher in self.watchers:
            watcher.time_passed(newest)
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
        delay = max(SHORTEST_WAIT, after - quiet) if quiet < after else max(after, _SHORTEST_IDLE_CHECK)
        self._call_at("idle", self.core.clock.now() + delay, self._watch_for_idleness)

    def _check_idleness(self) -> None:
        """Declare the source idle if it had nothing for long enough.

        A source that waits for room, for its turn or for its restart is not idle.
        """
        after = self.source.idle_after
        if after is None or self.source.time is None:
            return
        if self.idle or self.finished or self._awaits_poll():
            return
        if self.core.paused or self._is_held() or self.core.restarting & self.bit:  # a paused run sends not even this
            return
        if self.core.clock.now() - self.quiet_since >= after and not any(c.waiting for c in self.out_channels):
            self.idle = True
            self._mark_all(Watermark(None))
            self.core.mark_changed(self.bit)

    def note_empty_poll(self) -> None:
        """Check for idleness and silence, because a poll has just found no items."""
        self._check_idleness()
        if self.silence is not None and self.silence.is_due:
            self._count_silence(self.silence)

    def _cease_idling(self) -> None:
        """Count the quiet time anew, and have the receivers wait for this source's watermarks again."""
        self.quiet_since = self.core.clock.now()
        self._be_waited_for()

    def _be_waited_for(self) -> None:
        if self.idle and not self.finished:
            self.idle = False
            self._mark_all(Watermark(self.promised))
