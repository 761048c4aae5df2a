"""A source in splits in a run: its watermark follows the slowest split, not the newest item."""

from __future__ import annotations

from collections import deque
from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.splits.facts import seen
from streamweave_lab.connector_base.splits.progress import Reach
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.batch import Barrier

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.in_splits import InSplits
    from streamweave_lab.connector_base.splits.split import Split
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.engine.core.event_time.silence import Silence
    from streamweave_lab.engine.core.interfaces import Turns
    from streamweave_lab.graph.split_facts import SplitsSeen

_QUIET_AFTER = 2.0
"""For how many seconds after its last item a split is shown as being read."""
_WATCH_EVERY = 0.25
_ALWAYS_FRESH, _SECONDS_FOR_EACH = 200, 0.0001
"""Describing many splits takes long, so it is done less often: 10,000 once a second."""


class SplitsRunner(SourceRunner):
    """Runs a source in splits."""

    source: InSplits[Any]
    empty_seconds = 0.0

    def __init__(self, core: Turns, index: int, node: InSplits[Any]) -> None:
        super().__init__(core, index, node)
        self._senders: deque[tuple[float, list[Split]]] = deque()
        """When which splits have sent items, in the last seconds."""
        self._seen: tuple[float, SplitsSeen] | None = None
        """The last description of the splits, and until when it is used."""

    @property
    def _merging(self) -> Splits | None:
        """The splits, if they have event times of their own."""
        splits = self.source._splits
        return splits if splits is not None and splits.timing is not None else None

    def opened(self) -> None:
        """Begin, and watch the source's server also while nobody polls."""
        super().opened()
        if self.source._is_watched:
            self._watch()

    def _watch(self) -> None:
        if not self.finished and not self.core.halted:
            self._call_at("watch", self.core.clock.now() + _WATCH_EVERY, self._watch)
            self.source._watch()
            if (now := self.core.clock.now()) >= self._trend.due:
                self._trend.note(now)

    def reach(self) -> Reach:
        """Return what the other shards need to know. From any thread."""
        reach = self.source._reach()
        return reach._replace(low=inf, has_ended=True) if self.finished else reach

    @property
    def newest_sent(self) -> float:
        """The newest event time of all splits; `newest` stays with the slowest. From any thread."""
        splits = self._merging
        return self.newest if splits is None else max(self.newest, splits.high)

    def splits_seen(self) -> SplitsSeen | None:
        """Return the splits for the Status; None for a single file. From any thread."""
        if (splits := self.source._splits) is None or not self.source._has_several:
            return None
        now, is_over = self.core.clock.now(), self.finished or self.core.halted
        if self._seen is None or now >= self._seen[0] or is_over:
            since = self.core.held_clock.now() - _QUIET_AFTER
            lately = chain.from_iterable(senders for at, senders in tuple(self._senders) if at > since)
            until = now + _SECONDS_FOR_EACH * max(0, len(splits.all) - _ALWAYS_FRESH)
            wall = self.core.clock.wall() if isinstance(self.source, SplitSource) and not is_over else None
            self._seen = until, seen(splits, self.source.lag, lately, is_over=is_over, wall=wall)
        return self._seen[1]

    def backlog_growth(self, backlog: int | None) -> float | None:
        """Return None while the server is away, because the backlog is then the last known one."""
        return None if self.source._is_away else super().backlog_growth(backlog)

    def deliver(self, items: list[Any]) -> None:
        """Send items, and note from which splits they are."""
        if (splits := self.source._splits) is not None and self.source._has_several:
            now, senders = self.core.held_clock.now(), self._senders
            if senders and senders[-1][1] is splits.merge.splits:
                senders.pop()
            senders.append((now, splits.merge.splits))
            while senders[0][0] < now - _QUIET_AFTER:
                senders.popleft()
        super().deliver(items)

    def wake_now(self) -> None:
        """Poll the source soon, because its thread has something."""
        self.ask_again()
        self.core.mark_changed(self.bit)

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier. At the end, event time goes to the newest item of all splits."""
        if barrier.last and (splits := self._merging):
            self.newest = max(self.newest, splits.high)
        super().inject(barrier)

    def _deliver_stamped(self, items: list[Any], times: list[float] | None = None) -> None:
        splits = self._merging
        self.watermarker.time_cap = inf if splits is None else splits.low
        has_times = splits is not None and not self._copies and type(items) is list
        super()._deliver_stamped(items, splits.merge.last_times() if splits and has_times else None)
        self._catch_up()

    def _look_for_idleness(self) -> None:
        splits = self._merging
        if splits is not None and not self.finished and not self.core.paused and self.reopening is None:
            self._catch_up()
        if self.source._is_away:
            self._cease_idling()
        elif splits is None or (splits.has_nothing and not self.source._has_backlog()):
            super()._look_for_idleness()

    def _count_silence(self, silence: Silence) -> None:
        splits = self._merging
        if splits is None or not self.source._has_backlog():
            super()._count_silence(silence)
        else:
            silence.begin(self.core.clock.now())

    def _move_on(self, seconds: float) -> None:
        if splits := self._merging:
            self.watermarker.newest = max(self.watermarker.newest, splits.high)
        super()._move_on(seconds)

    def _catch_up(self) -> None:
        """Promise what follows without an item: a slow split has ended or is idle, or other shards have gone on."""
        splits = self._merging
        if splits is None or (reached := splits.progress) <= self.watermarker.newest:
            return
        self.advanced_at, self.sent_when_advanced = self.core.clock.now(), self.items_out["out"]
        if reached > splits.high:  # the source has items, though not on this shard
            self.quiet_since, self.idle = self.advanced_at, False
        self.newest = max(self.newest, reached)
        self._promise(reached)
