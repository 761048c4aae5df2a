"""InSplits: what all sources in splits share, those of files and those of users."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy
from functools import partial
from hashlib import sha256
from math import inf
from typing import TYPE_CHECKING, TypeVar

from streamweave_lab.connector_base.splits.progress import UNKNOWN, Reach
from streamweave_lab.connector_base.splits.split import Refused, Steps
from streamweave_lab.connector_base.splits.splits import LEAD, Splits
from streamweave_lab.graph.items.event_time import event_times
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.source import END, Poll, Source, Wait, ahead_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

T = TypeVar("T")

STEPS_IN_A_POLL = 12
"""How many steps a poll may take while they bring no items."""
_STEPS_OF_MERGED_COLUMNS = 4
"""The same where a step may find the keys of thousands of rows."""


def part_of(name: str, number: int) -> int:
    """Return which of `number` parts reads a split. Checkpoints rely on this, so it must never change."""
    digest = sha256(name.encode("utf-8", "surrogateescape")).digest()
    return int.from_bytes(digest[:8], "little") % number


class InSplits(Source[T]):
    """A source whose `_steps` fill `_splits`. The engine asks it how far event time has come."""

    makes_lists = True

    _splits: Splits | None = None
    _steps: Steps[None] | None = None
    _skip = 0
    """How many items are read and not sent, after `seek`."""
    _part: tuple[int, int] | None = None
    """Which part of the splits this source reads, and how many parts there are; None if it reads all."""
    _other_shards: Callable[[], Reach] | None = None
    _has_several = True
    _is_away = False
    """Whether the system that it reads cannot be reached."""
    _is_watched = False
    """Whether the run calls `_watch`."""

    def parts(self, number: int) -> Sequence[Source[T]]:
        """Divide the splits by their names."""
        if not self._has_several:
            return (self,)
        parts = [copy(self) for _ in range(number)]
        for index, part in enumerate(parts):
            part._part = (index, number)
        return parts

    def poll(self, limit: int) -> Poll[T]:
        """Return at most `limit` items. An empty list means that the source is working, and should be asked again."""
        splits, steps = self._splits, self._steps
        if splits is None or steps is None:
            return END
        seconds: float | None = 0
        if self._skip or not splits.merge.left:
            try:
                seconds = self._step(splits, steps)
            finally:
                self._report()
        if splits.merge.left:
            return self._take(splits, limit)
        return END if seconds is None else Wait(seconds) if seconds else []

    def _step(self, splits: Splits, steps: Steps[None]) -> float | None:
        """Take steps until there are items. Return how many seconds to wait; None at the end."""
        for _ in range(_STEPS_OF_MERGED_COLUMNS if splits.merges_columns else STEPS_IN_A_POLL):
            seconds = 0 if splits.merge.left else next(steps, None)
            while self._skip and splits.merge.left:
                self._skip -= len(splits.take(self._skip))
            if splits.merge.left or seconds != 0:
                return seconds
        return 0

    def _watch(self) -> None:
        """Look after the system that it reads. Called several times a second, whether or not it is polled."""

    def _report(self) -> None:
        """Pass on what the last steps have found."""

    def _take(self, splits: Splits, limit: int) -> list[T]:
        """Return the next items, and reject what could not become one."""
        taken = splits.take(limit)
        self.position += len(taken)
        if self.backlog:
            self.backlog = max(0, self.backlog - len(taken))
        if splits.merge.is_clean or not isinstance(taken, list):
            return taken
        for each in taken:
            if type(each) is Refused:
                self.reject(each.raw, each.error)
        return [each for each in taken if type(each) is not Refused]

    def _new_splits(self, lead: float = LEAD) -> Splits:
        is_merged = self.time is not None and self._has_several
        timing = partial(event_times, self.time, ahead_of(self)) if is_merged else None
        self._splits = Splits(timing, inf if self.lag == inf else lead, self._other_shards, self._column_work())
        return self._splits

    def _column_work(self) -> ColumnWork | None:
        if not isinstance(self, GivesColumns) or self._columns_wanted is None:
            return None
        from streamweave_lab.connector_base.splits.on_columns import ColumnWork

        return ColumnWork(self, self.time, ahead_of(self))

    def _stop_steps(self) -> None:
        steps, self._steps = self._steps, None
        if steps is not None:
            steps.close()
        if self._splits is not None:
            self._splits.settle()
            self._splits.close()

    @property
    def _quiet_seconds(self) -> float:
        """For how long a split that has nothing holds event time back."""
        return inf if self.idle_after is None else self.idle_after

    def _has_backlog(self) -> bool:
        """Return whether items wait, or may wait, so that the source is not silent."""
        return self._splits is None or self._splits.has_items or not self._splits.has_looked

    def _reach(self) -> Reach:
        """Return what the other shards need to know. From any thread."""
        return UNKNOWN if self._splits is None else self._splits.reach(has_ended=False)
