"""InSplits: the base of all sources that read several splits, both the file sources and `SplitSource`.

A split is one timeline of a source, such as a file or a partition. When a subclass is opened, it sets up two things:

- `_splits`, by calling `_new_splits`. This object buffers the items of all splits, and merges them by event time.
- `_steps`, a generator that does the reading. Each short step yields how many seconds to wait before the next.

The engine calls `poll` on the event loop, which runs steps until `_splits.merge` has items, and returns these.
`merge.left` is the number of merged items that are not taken yet.

From `Source` come the user's options `time`, `lag` and `idle_after`, the count `position` of sent items, the estimate
`backlog` of waiting items, and the answers `Wait(seconds)` and `END` of `poll`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from functools import partial
from hashlib import sha256
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connector_base.splits.progress import UNKNOWN, ShardProgress
from streamweave_lab.connector_base.splits.split import Split, Steps, UndecodedInput
from streamweave_lab.connector_base.splits.splits import MAX_LEAD_SECONDS, Splits
from streamweave_lab.graph.items.event_time import event_times
from streamweave_lab.graph.items.stopping import stopper_of
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.source import END, Poll, Source, Wait, ahead_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

T = TypeVar("T")

STEPS_IN_A_POLL = 12
"""How many steps a poll may take while they bring no items."""
_STEPS_IN_A_POLL_OF_COLUMNS = 4
"""The same limit if columns are merged, where one step may handle thousands of items."""


def part_of(name: str, part_count: int) -> int:
    """Return which part of a divided source reads the split `name`. Checkpoints rely on this, so never change it."""
    digest = sha256(name.encode("utf-8", "surrogateescape")).digest()
    return int.from_bytes(digest[:8], "little") % part_count


def own_parts(state: Any, keys: set[str]) -> list[dict[str, Any]]:
    """Return the dicts with these keys in saved states. A user's subclass may have nested them in its own state."""
    if isinstance(state, dict) and keys <= state.keys():
        return [state]
    parts = state.values() if isinstance(state, dict) else state
    return [own for part in parts for own in own_parts(part, keys)] if isinstance(state, dict | list | tuple) else []


class InSplits(Source[T]):
    """A source that sends the merged items of its splits. In a cluster, each shard runs one of its `parts`."""

    makes_lists = True  # `poll` returns a new list each time, so the engine need not copy it

    _splits: Splits | None = None
    _steps: Steps[None] | None = None
    """None while the source is not open."""
    _skip = 0
    """How many more items must be read and dropped, to reach the position that `seek` was given."""
    _part: tuple[int, int] | None = None
    """Which part of the splits this source reads, and how many parts there are; None if it reads all."""
    _shared_by_parts: dict[Any, Any] | None = None
    """A cache that the parts in one process share, so that only one of them samples the files."""
    _other_shards: Callable[[], ShardProgress] | None = None
    """Returns how far the other parts have come; None unless the source is divided among shards."""
    _lead_limits: Callable[[float, float, float], tuple[float, float]] | None = None
    """Says how far it may run ahead: as `Splits.lead_limits`, but also given the present time and the lag."""
    _has_several = True
    """Whether there can be more than one split. It is False for a single file."""
    _is_away = False
    """Whether the source's server cannot be reached at present."""

    def _looks_outside(self) -> bool:
        """Return True: splits are files, or lie on a server."""
        return True

    def parts(self, number: int) -> Sequence[Source[T]]:
        """Return `number` copies of this source, each of which reads its own share of the splits."""
        if not self._has_several:
            return (self,)
        parts = [copy(self) for _ in range(number)]
        shared: dict[Any, Any] = {}
        for index, part in enumerate(parts):
            part._shared_by_parts = shared
            part._part = (index, number)
        return parts

    def _bytes_by_part(self, parts: int) -> Mapping[int, int]:
        """Return how much each of so many parts would read, if that can be seen without a server."""
        return {}

    def poll(self, limit: int) -> Poll[T]:
        """Return at most `limit` items. An empty list means that the source is working, and should be asked again."""
        splits, steps = self._splits, self._steps
        if splits is None or steps is None:
            return END
        wait_seconds: float | None = 0
        if self._skip or not splits.merge.left:
            try:
                wait_seconds = self._run_steps(splits, steps)
            finally:
                self._report()
        if splits.merge.left:
            return self._take(splits, limit)
        if wait_seconds is None:
            return END
        return Wait(wait_seconds) if wait_seconds else []

    def _run_steps(self, splits: Splits, steps: Steps[None]) -> float | None:
        """Run a few steps, until there are items or a step must wait. Return the seconds to wait; None at the end."""
        max_steps = _STEPS_IN_A_POLL_OF_COLUMNS if splits.merges_columns else STEPS_IN_A_POLL
        for _ in range(max_steps):
            wait_seconds = 0 if splits.merge.left else next(steps, None)  # 0: go on at once; None: no more steps
            while self._skip and splits.merge.left:
                self._skip -= len(splits.take(self._skip))
            if splits.merge.left or wait_seconds != 0:
                return wait_seconds
        return 0

    @property
    def _is_watched(self) -> bool:
        """Whether the run should call `_watch`."""
        return False

    def _watch(self) -> None:
        """Check the backlog and the server. The run calls this several times a second, also while it does not poll."""

    def _report(self) -> None:
        """Publish what the last steps have found, such as events and the backlog. This is called after they ran."""

    def _take(self, splits: Splits, limit: int) -> list[T]:
        """Return the next items. An `UndecodedInput` goes to the port `error` instead."""
        if not splits.merge.is_clean and (stopper := stopper_of(self)).stops_at_errors:
            # Stop before such input, so that a resume reads it again, with the options or the file corrected.
            coming = splits.merge.coming(limit)
            limit = next((index for index, each in enumerate(coming) if type(each) is UndecodedInput), limit)
            if not limit:
                stopper.stops_for(coming[0].raw, coming[0].error)
                return []
        taken = splits.take(limit)
        self.position += len(taken)
        if self.backlog:
            self.backlog = max(0, self.backlog - len(taken))
        # A clean merge has no UndecodedInput. Nor has a batch of columns, which is not a list.
        if splits.merge.is_clean or not isinstance(taken, list):
            return taken
        for each in taken:
            if type(each) is UndecodedInput:
                self.reject(each.raw, each.error)
        return [each for each in taken if type(each) is not UndecodedInput]

    def _new_splits(self, max_lead_seconds: float = MAX_LEAD_SECONDS) -> Splits:
        """Set `_splits` and return it. A fast split may be `max_lead_seconds` of event time ahead of a slow one."""
        is_merged = self.time is not None and self._has_several
        # A function from items to their event times. `ahead_of` is how far these may lie in the future.
        timing = partial(event_times, self.time, ahead_of(self)) if is_merged else None
        self._splits = Splits(timing, max_lead_seconds, self._other_shards, self._column_work())
        self._splits.limits_lead = self.lag < inf
        if (limits := self._lead_limits) is not None:
            self._splits.lead_limits = lambda slowest: limits(slowest, self.clock.now(), self.lag)
        return self._splits

    def _tune(self, changes: Mapping[str, float | None]) -> None:
        """Take a new `lag` or `idle_after`, also for the splits that are quiet or idle already."""
        super()._tune(changes)
        if self._splits is None:
            return
        self._splits.limits_lead = self.lag < inf
        if "idle_after" in changes:
            for split in self._splits.all:
                self._begin_quiet(split, split.quiet_since)

    def _begin_quiet(self, split: Split, since: float) -> None:
        """Let a split become idle `idle_after` seconds after `since`, which may be infinity."""
        split.quiet_since = since
        split.idle_at = since + self._quiet_seconds

    def _column_work(self) -> ColumnWork | None:
        """Return the helper that merges columns; None if this source sends only rows. Its module loads NumPy."""
        if not isinstance(self, GivesColumns) or self._columns_wanted is None:  # no later node can use columns
            return None
        from streamweave_lab.connector_base.splits.on_columns import ColumnWork

        return ColumnWork(self, self.time, ahead_of(self), is_on_shard=self._placement is not None)

    def _stop_steps(self) -> None:
        """Stop reading, and bring the splits up to date for a last snapshot."""
        steps, self._steps = self._steps, None
        if steps is not None:
            steps.close()
        if self._splits is not None:
            self._splits.settle()  # removes the items that were sent from the buffers
            self._splits.close()

    @property
    def _quiet_seconds(self) -> float:
        """For how long a split without new items holds back the event time of the source."""
        return inf if self.idle_after is None else self.idle_after

    def _has_backlog(self) -> bool:
        """Return whether items wait, or may wait, so that the source is not silent."""
        return self._splits is None or self._splits.has_items or not self._splits.has_scanned

    def _reach(self) -> ShardProgress:
        """Return how far this part has come, for the other shards. Any thread may call this."""
        return UNKNOWN if self._splits is None else self._splits.report_for_peers(has_ended=False)
