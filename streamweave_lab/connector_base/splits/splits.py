"""Splits: decides which split of a source is read next, which items are sent, and how far event time has come."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.splits.merge import Merge
from streamweave_lab.connector_base.splits.progress import Lead, Reach
from streamweave_lab.connector_base.splits.split import Split, Steps, Timing

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

MOST_AHEAD = 10_000
"""How many items may be sent ahead of a quiet split, whatever their event times."""
MOST_AHEAD_OF_SHARDS = 250_000
"""The same for the splits of other shards. News of those takes about a second."""
LEAD = 300.0
"""How many seconds of event time any number of items may be ahead."""
SETTLE = 1.0
"""For how many seconds a new split keeps event time where it was, because others of its period may be on their way."""

_MERGED = 4096
"""About how many items a merge of a few splits has."""
_OF_EACH = 160
"""Each of many splits gives so many, memory permitting, or the work for each would outweigh that for the items."""
_LIKELY_CROWD = 512
"""Up to so many splits are taken to begin together, until merges show otherwise."""

_NOTHING = Merge()
_ALONE = Reach()


class Splits:
    """The splits of one source on one loop or shard.

    A split that has items or `steps` is *due*: later items of other splits wait for it. A split that has neither is
    *quiet* until its `idle_at`: it holds event time back, and the others go on until they are far ahead. Without
    `timing`, the due splits are sent one after the other, by their ranks.
    """

    def __init__(
        self,
        timing: Timing | None,
        lead: float = LEAD,
        others: Callable[[], Reach] | None = None,
        columns: ColumnWork | None = None,
    ) -> None:
        """`columns` is needed if readers put columns in."""
        self.timing, self._lead, self._ask_others, self._columns = timing, lead, others, columns
        self.merges_columns = timing is not None and columns is not None
        self._merged = _MERGED if columns is None else columns.merged
        self.all: dict[Split, None] = {}
        self.merge = _NOTHING
        self.quiet: set[Split] = set()
        self.high = -inf
        """The newest event time that was sent."""
        self.is_waiting = False
        """Whether there are items that are too far ahead to be sent."""
        self.has_looked = False
        self.others = _ALONE
        """The other shards, as they were before the last look."""
        self._due: list[tuple[float, int, int, Split]] = []
        self._is_due: set[Split] = set()
        self._turns = count()
        self._floor = inf
        """The lowest key of the splits that are being chosen for a merge."""
        self._crowd = 1
        """How many splits took turns in the last merge."""
        self._first = self._looked_at = -inf
        self._quiet_at = inf
        """The lowest key of the quiet splits."""
        self._settling: list[tuple[float, float]] = []
        """Until when new splits keep event time where."""
        self._leads = Lead(MOST_AHEAD), Lead(MOST_AHEAD_OF_SHARDS)
        self._others_at = inf

    # --- For the reader ---

    def add(self, name: str, rank: int = 0, marks: Any = None, *, is_sequel: bool = False) -> Split:
        """Return a new split. `marks` are from a checkpoint."""
        split = Split(name, rank, self.timing, self._columns)
        split.is_sequel = is_sequel
        if marks:
            split.restore(marks)
            self._note(split)
        self.all[split] = None
        return split

    def remove(self, split: Split) -> None:
        """Forget a split. The items that it has are still sent."""
        split.stop()
        split.has_ended = True
        self.quiet.discard(split)
        self.all.pop(split, None)

    def wake(self, split: Split) -> None:
        """Note that a split has got items or `steps`."""
        if split in self.quiet:
            self.quiet.remove(split)
            self._quiet_at = -inf  # until the next look
        if split not in self._is_due:
            self._is_due.add(split)
            heappush(self._due, (split.key, split.rank, next(self._turns), split))

    def hear(self) -> Reach:
        """Return the reach of the other shards. Ask before you look for new splits and items."""
        return _ALONE if self._ask_others is None else self._ask_others()

    def looked(self, heard: Reach, now: float, *, has_arrivals: bool = False) -> None:
        """Note that all splits that have something were woken, and the `idle_at` of the others is up to date.

        The other shards have sent only what was there before this look, so this shard may promise as much as they have.
        """
        self._settling = [each for each in self._settling if each[0] > now]
        if has_arrivals and self.timing is not None:
            self._settling.append((now + SETTLE, max(self.high, self.others.high)))
        self.others, self.has_looked, self._looked_at = heard, True, now
        if self.timing is not None:
            resting = (split for split in self.all if not split.has_ended and split not in self._is_due)
            self.quiet = {split for split in resting if split.idle_at > now}
            self._quiet_at = min((split.newest for split in self.quiet), default=inf)

    def is_succeeded(self, split: Split, sequel_begins: float) -> bool:
        """Return whether its own sequel, or a split that is nobody's, begins where this one ends, or later."""
        latest = max(sequel_begins, self._first, self.others.first)
        return split.first is not None and latest >= split.newest and latest > split.first

    def merged(self) -> Steps[None]:
        """Read and merge until no split is due, or all that are must wait. Take all of `merge` after each step."""
        while True:
            self.settle()
            yield from (self._choose_in_order() if self.timing is None else self._choose_by_time())
            if not self.merge.left:
                return
            yield 0

    def settle(self) -> None:
        """Bring the splits up to date with what was sent. Call this before a snapshot."""
        merge, self.merge = self.merge, _NOTHING
        if merge is _NOTHING:
            return
        merge.settle()
        for split in merge.splits:
            self._put_back(split)

    def close(self) -> None:
        """End the steps of all splits."""
        for split in self.all:
            split.stop()

    # --- For the source ---

    def take(self, limit: int) -> list[Any]:
        """Return at most `limit` items of `merge`. They may be a Columns."""
        items = self.merge.take(limit)
        if self.timing is not None and items:
            key = self.merge.last_key
            self.high = max(self.high, key)
            self._leads[0].note(key, len(items), self.held_at)
            self._leads[1].note(key, len(items), self._others_at)
        return items

    @property
    def held_at(self) -> float:
        """The event time at which quiet and new splits keep the source."""
        settling = self._settling[:1]
        return min(self._quiet_at, settling[0][1]) if settling else self._quiet_at

    @property
    def low(self) -> float:
        """The key of the slowest split that counts. From any thread."""
        if not self.has_looked:
            return -inf
        first = self._due[:1]
        return min(self._floor, self.merge.key, self.held_at, first[0][0] if first else inf)

    @property
    def progress(self) -> float:
        """The event time that all splits have reached. The watermark is `lag` behind it."""
        return min(self.low, max(self.high, min(self.others.low, self.others.high)))

    @property
    def has_nothing(self) -> bool:
        """Whether no split has items, or holds event time back."""
        return self.has_looked and not self._is_due and self.held_at == inf

    @property
    def has_items(self) -> bool:
        """Whether some split has items, or is being read."""
        return bool(self._is_due)

    def reach(self, *, has_ended: bool) -> Reach:
        """Return what the other shards need to know. From any thread."""
        return Reach(float(self.low), float(self.high), float(self._first), has_ended)

    def is_due(self, split: Split) -> bool:
        """Return whether a split has items, or is to be read."""
        return split in self._is_due

    # --- Choosing ---

    def _choose_in_order(self) -> Steps[None]:
        while self._due:
            split = heappop(self._due)[-1]
            yield from self._fill(split, 1)
            if split.items:
                self.merge = yield from self._merge_of([(split, len(split.items))])
                return
            self._put_back(split)

    def _choose_by_time(self) -> Steps[None]:
        """Merge the items up to the highest key before which no other item can come."""
        self._others_at = self.hear().low
        ceilings = map(Lead.ceiling, self._leads, (self.held_at, self._others_at), (self._lead, self._lead))
        horizon, due, chosen = (min(ceilings), inf), self._due, list[Split]()
        items = crowd = 0
        while due and due[0][:2] <= horizon:
            key, rank, _, split = heappop(due)
            self._floor = self._floor if chosen else key
            if not split.items:
                yield from self._find_key(split, crowd)
                if not split.items or split.key > key:
                    self._put_back(split)
                    continue
            chosen.append(split)
            split.portion = self._portion_of(split, crowd)
            fewest = min(_OF_EACH, split.room // 2)
            if len(split.items) < fewest and key > -inf:
                yield from self._fill(split, len(split.items) + 1)
            # A first merge of whole blocks of columns would hold the loop. With rows, a small one needs more memory.
            sharing = self._crowd if self._columns is None else max(self._crowd, crowd)
            count = min(max(fewest, self._merged // sharing), len(split.keys))
            items, is_whole = items + count, split.has_ended and count == len(split.keys)
            crowd += not is_whole
            if not is_whole or items >= self._merged:  # small files that follow each other go into one merge
                horizon = min(horizon, (split.keys[count - 1], rank))
        self._crowd, self.is_waiting = crowd or 1, bool(due) and not chosen
        chosen.sort(key=attrgetter("rank"))
        last, tie = horizon
        parts = [(each, (bisect_right if each.rank <= tie else bisect_left)(each.keys, last)) for each in chosen]
        self.merge = (yield from self._merge_of(parts)) if parts else _NOTHING
        self._floor = inf

    def _merge_of(self, parts: list[tuple[Split, int]]) -> Steps[Merge]:
        return Merge(parts) if self._columns is None else (yield from self._columns.merge(parts))

    def _portion_of(self, split: Split, crowd: int) -> float:
        """When a split begins, all that are due may be about to begin with it."""
        return 1 / max(self._crowd, crowd, 0 if split.sent else min(len(self._is_due), _LIKELY_CROWD))

    def _find_key(self, split: Split, crowd: int) -> Steps[None]:
        """Read up to the next item. Before a split has begun, read no more than that."""
        is_glance = split.key == -inf and split.sent < _OF_EACH and len(self.all) > 1
        split.portion = 0.0 if is_glance else self._portion_of(split, crowd)
        yield from self._fill(split, 1)
        self._note(split)
        if is_glance and split.key > -inf and split.put_aside is not None:
            split.put_aside()

    def _fill(self, split: Split, items: int) -> Steps[None]:
        while split.steps is not None and len(split.items) < items:
            if (seconds := next(split.steps, None)) is None:
                split.steps = None
            yield seconds if seconds and len(split.items) < items else 0

    def _put_back(self, split: Split) -> None:
        if split.items or split.steps is not None:
            heappush(self._due, (split.key, split.rank, next(self._turns), split))
            return
        if not split.has_ended and split.idle_at > self._looked_at and self.timing is not None:
            self.quiet.add(split)
            self._quiet_at = min(self._quiet_at, split.newest)
        self._is_due.discard(split)

    def _note(self, split: Split) -> None:
        self.high = max(self.high, split.newest)
        if split.first is not None and not split.is_sequel:
            self._first = max(self._first, split.first)
