"""SplitsRunner: runs a source that has several splits, such as the files of a folder or the partitions of a topic.

Each split has its own event time. The source's watermark, its promise that no earlier item follows, must therefore
follow the slowest split (`splits.low`) and not the newest item (`splits.high`). It can also move without an item: when
the slowest split ends or falls idle. In a cluster the splits are divided among shards (copies of the graph), which tell
each other how far they have come.

The runner also describes the splits for the Status.

The base class `SourceRunner` polls the source and sends the items. The underscored methods here override its hooks. It
makes watermarks with `watermarker`, from the newest event time that counts, and `_promise` sends one.
"""

from __future__ import annotations

from collections import deque
from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.splits.facts import describe_splits
from streamweave_lab.connector_base.splits.progress import ShardProgress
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
"""Seconds between two checks of the source's server."""
_ALWAYS_FRESH = 200
"""Up to so many splits are described anew for each Status."""
_SECONDS_FOR_EACH = 0.0001
"""Each split beyond those adds so many seconds to the time for which a description is reused: 1 s for 10,000."""


class SplitsRunner(SourceRunner):
    """Runs a source in splits."""

    source: InSplits[Any]
    empty_seconds = 0.0  # no wait before the source is polled again after an empty list

    def __init__(self, core: Turns, index: int, node: InSplits[Any]) -> None:
        super().__init__(core, index, node)
        self._recent_sends: deque[tuple[float, list[Split]]] = deque()
        """For the last seconds: when items were sent, and from which splits."""
        self._description: SplitsSeen | None = None
        """The last description of the splits."""
        self._description_expires = -inf

    @property
    def _timed_splits(self) -> Splits | None:
        """The splits, if they have event times of their own; otherwise None."""
        splits = self.source._splits
        return splits if splits is not None and splits.timing is not None else None

    def opened(self) -> None:
        """Start, and check the source's server regularly, also while the source is not polled."""
        super().opened()
        if self.source._is_watched:  # its reader may hang, or its server become unreachable
            self._watch()

    def _watch(self) -> None:
        """Have the source check its server, note the backlog when that is due, and set the timer for the next call."""
        if not self.finished and not self.core.halted:
            self._call_at("watch", self.core.clock.now() + _WATCH_EVERY, self._watch)
            self.source._watch()
            if (now := self.core.clock.now()) >= self._trend.due:
                self._trend.note(now)

    def reach(self) -> ShardProgress:
        """Return how far this shard's splits have come, for the other shards. From any thread."""
        reach = self.source._reach()
        return reach._replace(low=inf, has_ended=True) if self.finished else reach

    @property
    def newest_sent(self) -> float:
        """The newest event time of all splits; `newest` stays with the slowest. From any thread."""
        splits = self._timed_splits
        return self.newest if splits is None else max(self.newest, splits.high)

    def splits_seen(self) -> SplitsSeen | None:
        """Return the splits for the Status; None for a single file. From any thread."""
        if (splits := self.source._splits) is None or not self.source._has_several:
            return None
        now = self.core.clock.now()
        is_over = self.finished or self.core.halted
        if self._description is None or now >= self._description_expires or is_over:
            since = self.core.held_clock.now() - _QUIET_AFTER  # this clock stands still during a pause
            recent_senders = chain.from_iterable(group for at, group in list(self._recent_sends) if at > since)
            until = now + _SECONDS_FOR_EACH * max(0, len(splits.all) - _ALWAYS_FRESH)
            wall = self.core.clock.wall() if self.facts.is_live and not is_over else None
            stands_at = self.promised if self.stands_for else -inf
            self._description = describe_splits(
                splits, self.source.lag, recent_senders, is_over=is_over, wall=wall, stands_at=stands_at
            )
            self._description_expires = until
        return self._description

    def backlog_growth(self, backlog: int | None) -> float | None:
        """Return the growth of the backlog; None while the server is unreachable, because the figure is stale then."""
        return None if self.source._is_away else super().backlog_growth(backlog)

    def deliver(self, items: list[Any]) -> None:
        """Send items, and note from which splits they are."""
        if (splits := self.source._splits) is not None and self.source._has_several:
            # `splits.merge` interleaves the splits by event time. Its `splits` are those of the last poll.
            now, sends = self.core.held_clock.now(), self._recent_sends
            if sends and sends[-1][1] is splits.merge.splits:  # the same splits again: only the time is new
                sends.pop()
            sends.append((now, splits.merge.splits))
            while sends[0][0] < now - _QUIET_AFTER:
                sends.popleft()
        super().deliver(items)

    def has_backlog(self) -> bool:
        """Return whether items wait, or may wait, in a split or at a server that the source cannot reach."""
        return not self.finished and self.source._splits is not None and self.source._has_backlog()

    def wake_now(self) -> None:
        """Poll the source soon, because its reading thread has items."""
        self.ask_again()
        self.core.mark_changed(self.bit)

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier. At the end, event time goes to the newest item of all splits."""
        if barrier.last and (splits := self._timed_splits):
            self.newest = max(self.newest, splits.high)
        super().inject(barrier)

    @property
    def time_cap(self) -> float:
        """The event time of the slowest split."""
        splits = self._timed_splits
        return inf if splits is None else splits.low

    def _deliver_stamped(self, items: list[Any], times: list[float] | None = None) -> None:
        """Send items with watermarks between them, which must not pass the slowest split."""
        splits = self._timed_splits
        self.watermarker.time_cap = self.time_cap
        known_times = None
        # Merging the splits has calculated them already, unless the items are from an earlier run.
        if splits and not self._copies_lists and type(items) is list and splits.merge.sent:
            known_times = splits.merge.last_times()
        super()._deliver_stamped(items, known_times)
        self._advance_without_items()

    def _check_idleness(self) -> None:
        """Declare the source idle only if its server is reachable, and no split has anything to read."""
        splits = self._timed_splits
        is_reading = not self.finished and not self.core.paused and self.reopening is None
        if splits is not None and is_reading:
            self._advance_without_items()
        if self.source._is_away:  # its server is unreachable, so items may be piling up there
            self._cease_idling()
        elif splits is None or (splits.has_nothing and not self.source._has_backlog()):
            super()._check_idleness()

    def _count_silence(self, silence: Silence) -> None:
        """Count silence only while nothing waits to be read."""
        splits = self._timed_splits
        if splits is None or not self.source._has_backlog():
            super()._count_silence(silence)
        else:
            silence.begin(self.core.clock.now())

    def _advance_by_silence(self, seconds: float) -> None:
        """Move event time forward by `seconds` of silence, counted from the newest item of all splits."""
        if splits := self._timed_splits:
            self.watermarker.newest = max(self.watermarker.newest, splits.high)
        super()._advance_by_silence(seconds)

    def _advance_without_items(self) -> None:
        """Send a watermark without an item if a slow split has ended or is idle, or other shards have advanced."""
        splits = self._timed_splits
        # `progress` is the event time that all splits of this shard have come to.
        if splits is None or (reached := splits.progress) <= self.watermarker.newest:
            return
        # Note when event time last rose, and how many items had been sent by then.
        self.advanced_at = self.core.clock.now()
        self.sent_when_advanced = self.items_out["out"]
        if reached > splits.high:  # the source has items, though not on this shard
            self.quiet_since = self.advanced_at
            self.idle = False
        self.newest = max(self.newest, reached)
        self._promise(reached)
