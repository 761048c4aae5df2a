"""Splits: decides which split of a source is read next, which items are sent, and how far event time has come.

A split is one timeline of a source, such as a file or a partition. It buffers items, each with a sort *key*: the newest
event time of the split up to that item. The source sends the items of all splits in the order of their keys. Without
event times, it sends one split after the other, by their ranks. An unfinished split is in one of three states:

- *due*: it has items, or a generator (`steps`) that reads some. Later items of other splits wait for it.
- *quiet*: it has nothing now, but may get more. It holds event time back, and the others go on until far ahead.
- *idle*: it has been quiet until its `idle_at`, and holds nothing back.

Items leave in *merges*: a `MergedSplits` is one sorted run of items from some splits, of which `left` are not taken
yet. A `Steps` is a generator that does a little work at a time, and yields the seconds to wait, usually 0.

In a cluster, each shard (a copy of the graph) has its own Splits; the other shards are its *peers*. A reader repeats:

    peers = splits.read_peer_progress()
    ...  # the scan: look for new splits and new data, and call `add` and `wake`
    splits.update_watermarks(peers, now)
    yield from splits.read_and_merge()  # after each of these steps, the source calls `take`
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.splits.merge import MergedSplits
from streamweave_lab.connector_base.splits.progress import LeadLimit, ShardProgress
from streamweave_lab.connector_base.splits.split import Split, Steps, Timing

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.on_columns import ColumnWork

MAX_LEAD_SECONDS = 300.0
"""Any number of items may be sent that are up to this many seconds of event time ahead of a quiet split."""
MAX_LEAD_ITEMS = 10_000
"""This many items may be sent ahead of a quiet split, whatever their event times."""
MAX_LEAD_ITEMS_OVER_PEERS = 250_000
"""The same for the splits of other shards. It is higher because their reports take about a second."""
_LEAD_ON_COLUMNS = 4
"""A source of columns may be so many times as far ahead of other shards, because it sends that much more meanwhile."""
NEW_SPLIT_GRACE_SECONDS = 1.0
"""After a split has appeared, event time stands still for this long, because more of the same period may follow."""

_MERGE_SIZE = 4096
"""About how many items a merge of a few splits has."""
_MIN_ITEMS_PER_SPLIT = 160
"""Each split gives this many items to a merge, memory permitting. With fewer, the overhead per split would dominate."""
_MAX_ASSUMED_OVERLAP = 512
"""Up to this many splits that have not begun are assumed to overlap in time, until merges show otherwise."""

_EMPTY_MERGE = MergedSplits()
_NO_PEERS = ShardProgress()

_DueEntry = tuple[float, int, int, Split]
"""A split in the heap of due splits, as (key, rank, serial number, split). The serial number breaks ties."""


class _Grace(NamedTuple):
    """Because a split has appeared, the source stays at `event_time` until the clock shows `until`."""

    until: float
    event_time: float


class Splits:
    """The splits of one source on one event loop or shard."""

    def __init__(
        self,
        timing: Timing | None,
        max_lead_seconds: float = MAX_LEAD_SECONDS,
        ask_peers: Callable[[], ShardProgress] | None = None,
        columns: ColumnWork | None = None,
    ) -> None:
        """`timing` finds event times; None if there is no merging by time. `columns` is for readers of columns."""
        self.timing = timing
        self._max_lead_seconds = max_lead_seconds
        self.limits_lead = True
        """Whether fast splits wait for slow ones. With an infinite lag they do not, as event time never advances."""
        self._ask_peers = ask_peers
        self._columns = columns
        self.merges_columns = timing is not None and columns is not None
        self.scale = 1 if columns is None else columns.scale
        """Blocks of columns may be so many times as large as usual."""
        self._merge_size = _MERGE_SIZE if columns is None else columns.merge_size * self.scale

        # The splits by state.
        self.all: dict[Split, None] = {}
        """An ordered set."""
        self.quiet: set[Split] = set()
        self._due: set[Split] = set()
        self._due_heap: list[_DueEntry] = []
        """The due splits, except those that are being read or merged right now."""
        self._serial_numbers = count()

        # The merge.
        self.merge = _EMPTY_MERGE
        """The items that are being sent."""
        self.is_waiting = False
        """Whether there are items, but all are too far ahead to be sent."""
        self._overlap = 1
        """How many splits of the last merge have more items to come, and so are read in turns."""

        # The last scan.
        self.has_scanned = False
        self._scanned_at = -inf
        self.peers = _NO_PEERS
        """The progress of the other shards just before the last scan. Its `low` and `high` are as in this class."""

        # Event times. A lower bound is infinity while there is no such split.
        self.high = -inf
        """The newest event time that was sent."""
        self._latest_start = -inf
        """The latest first event time of the splits that continue no other split."""
        self._lowest_chosen_key = inf
        """The lowest key of the splits that were taken from the heap for a merge that is not made yet."""
        self._lowest_quiet_key = inf
        self._lowest_peer_key = inf
        self._graces: list[_Grace] = []
        # These two count the items that were sent ahead of quiet splits and of peers, and say when to stop.
        self._lead_over_quiet = LeadLimit(MAX_LEAD_ITEMS)
        factor = _LEAD_ON_COLUMNS if columns is not None and columns.are_kept else 1
        self._longest_lead = MAX_LEAD_ITEMS_OVER_PEERS * factor
        self._lead_over_peers = LeadLimit(self._longest_lead)
        self.lead_limits: Callable[[float], tuple[float, float]] | None = None
        """Given the slowest peer's key, returns limits that slow later nodes set: that lead, and the latest key."""

    # --- For the reader ---

    def add(self, name: str, rank: int = 0, marks: Any = None, *, is_continuation: bool = False) -> Split:
        """Add a split and return it.

        `marks` is what `Split.marks` has returned for a checkpoint. `is_continuation` says that the split continues
        another one, as a log file does after a rotation.
        """
        split = Split(name, rank, self.timing, self._columns)
        split.is_continuation = is_continuation
        if marks:
            split.restore(marks)
            self._record_times(split)
        self.all[split] = None
        return split

    def remove(self, split: Split) -> None:
        """Forget a split. The items that it has are still sent."""
        split.stop()
        split.has_ended = True
        self.quiet.discard(split)
        self.all.pop(split, None)

    def wake(self, split: Split) -> None:
        """Make a split due, because it has got items or `steps`."""
        if split in self.quiet:
            self.quiet.remove(split)
            self._lowest_quiet_key = -inf  # unknown until the scan ends
        if split not in self._due:
            self._due.add(split)
            heappush(self._due_heap, (split.key, split.rank, next(self._serial_numbers), split))

    def read_peer_progress(self) -> ShardProgress:
        """Return how far the other shards have come. Call this before a scan."""
        return _NO_PEERS if self._ask_peers is None else self._ask_peers()

    def update_watermarks(self, peers: ShardProgress, now: float, *, has_arrivals: bool = False) -> None:
        """End a scan, and work out which splits hold event time back. `has_arrivals` says that splits have appeared.

        All splits with data must have been woken, and the `idle_at` of the others must be up to date. `peers` must be
        from before the scan. Then the other shards have sent only input that is older than the scan, so a shard whose
        scan has found nothing may advance as far as they have.
        """
        self._graces = [grace for grace in self._graces if grace.until > now]
        if has_arrivals and self.timing is not None:
            self._graces.append(_Grace(now + NEW_SPLIT_GRACE_SECONDS, max(self.high, self.peers.high)))
        self.peers = peers
        self.has_scanned = True
        self._scanned_at = now
        if self.timing is not None:
            empty = (split for split in self.all if not split.has_ended and split not in self._due)
            self.quiet = {split for split in empty if split.idle_at > now}
            self._lowest_quiet_key = min((split.newest for split in self.quiet), default=inf)

    def has_successor(self, split: Split, continuation_start: float) -> bool:
        """Return whether another split starts where this one ends, or later, so that this one is probably complete.

        Two kinds count: its own continuation, which starts at `continuation_start`, and splits that continue no other.
        """
        latest_start = max(continuation_start, self._latest_start, self.peers.latest_start)
        return split.first is not None and latest_start >= split.newest and latest_start > split.first

    def read_and_merge(self) -> Steps[None]:
        """Read and merge until no split is due, or all that are must wait. Take all of `merge` after each step."""
        while True:
            self.settle()
            if self.timing is None:
                yield from self._make_merge_by_rank()
            else:
                yield from self._make_merge_by_time()
            if not self.merge.left:
                return
            yield 0

    def settle(self) -> None:
        """End the current merge, and remove the items that were sent from their splits. Call this before a snapshot."""
        merge, self.merge = self.merge, _EMPTY_MERGE
        if merge is _EMPTY_MERGE:
            return
        merge.drop_sent()
        for split in merge.splits:
            self._put_back(split)

    def close(self) -> None:
        """End the steps of all splits."""
        for split in self.all:
            split.stop()

    # --- For the source ---

    def take(self, limit: int) -> list[Any]:
        """Return at most `limit` items of `merge`. They are a list, or a batch of columns."""
        items = self.merge.take(limit)
        if self.timing is not None and items:
            key = self.merge.last_key
            self.high = max(self.high, key)
            self._lead_over_quiet.count_batch(key, len(items), self.held_at)
            self._lead_over_peers.count_batch(key, len(items), self._lowest_peer_key)
        return items

    @property
    def held_at(self) -> float:
        """The event time at which quiet and new splits hold the source; infinity if none does."""
        oldest = self._graces[:1]
        return min(self._lowest_quiet_key, oldest[0].event_time) if oldest else self._lowest_quiet_key

    @property
    def low(self) -> float:
        """The key of the slowest split that is due or quiet. Any thread may read this."""
        if not self.has_scanned:
            return -inf
        top = self._due_heap[:1]  # a slice, because the heap may be emptied meanwhile
        lowest_due_key = top[0][0] if top else inf
        return min(self._lowest_chosen_key, self.merge.key, self.held_at, lowest_due_key)

    @property
    def progress(self) -> float:
        """The event time that all splits of this shard have reached. The source's watermark is `lag` behind it."""
        # `low` is infinity if no split holds event time back. The newest time that was sent is then the limit.
        reached_by_peers = min(self.peers.low, self.peers.high)
        return min(self.low, max(self.high, reached_by_peers))

    @property
    def has_nothing(self) -> bool:
        """Whether no split has items, and none holds event time back."""
        return self.has_scanned and not self._due and self.held_at == inf

    @property
    def has_items(self) -> bool:
        """Whether some split has items, or is being read."""
        return bool(self._due)

    def report_for_peers(self, *, has_ended: bool) -> ShardProgress:
        """Return how far this shard has come. Any thread may call this."""
        return ShardProgress(float(self.low), float(self.high), float(self._latest_start), has_ended)

    def is_due(self, split: Split) -> bool:
        """Return whether a split has items, or is to be read."""
        return split in self._due

    # --- Making the next merge ---

    def _make_merge_by_rank(self) -> Steps[None]:
        """Set `merge` to the items of the first due split that has some."""
        while self._due_heap:
            split = heappop(self._due_heap)[-1]
            yield from self._read_until(split, 1)
            if split.items:
                self.merge = yield from self._new_merge([(split, len(split.items))])
                return
            self._put_back(split)

    def _make_merge_by_time(self) -> Steps[None]:
        """Set `merge` to all items up to a *horizon*: a (key, rank) before which no other item can come.

        Splits are chosen in the order of their next keys, and each offers some of its items. If a split has more to
        come, the horizon drops to its last offered item. The choice ends at the first split beyond the horizon.
        """
        horizon = (self._latest_allowed_key(), inf)
        heap = self._due_heap
        chosen: list[Split] = []
        total_offered = 0
        overlap = 0  # how many of the chosen splits have more to come
        while heap and heap[0][:2] <= horizon:
            key, rank, _, split = heappop(heap)
            if not chosen:
                self._lowest_chosen_key = key
            if not split.items:  # then `key` is only a lower bound
                yield from self._read_next_key(split, overlap)
                if not split.items or split.key > key:
                    self._put_back(split)
                    continue
            chosen.append(split)
            split.portion = self._memory_share(split, overlap)
            # `split.room` items fit in its `portion` of the memory. The minimum stays well below that.
            min_items = min(_MIN_ITEMS_PER_SPLIT, split.room // 2)
            if len(split.items) < min_items and key > -inf:  # -inf: the split has no event time yet
                yield from self._read_until(split, len(split.items) + 1)  # one more chunk
            # Columns come in large blocks. If each of many splits offered a whole one, the merge would block the loop.
            sharers = self._overlap if self._columns is None else max(self._overlap, overlap)
            offered = min(max(min_items, self._merge_size // sharers), len(split.keys))
            offered = min(offered, 1 + self._lead_over_peers.max_items // 4)  # the lead is checked only between merges
            total_offered += offered
            has_more = not split.has_ended or offered < len(split.keys)
            if has_more:
                overlap += 1
            if has_more or total_offered >= self._merge_size:  # else the next small file joins the same merge
                horizon = min(horizon, (split.keys[offered - 1], rank))
        self._overlap = max(1, overlap)
        self.is_waiting = bool(heap) and not chosen
        if chosen:
            self.merge = yield from self._new_merge(_parts_up_to(horizon, chosen))
        self._lowest_chosen_key = inf

    def _latest_allowed_key(self) -> float:
        """Return the key beyond which items would be too far ahead of quiet splits or of other shards."""
        peers = self.read_peer_progress()
        self._lowest_peer_key = peers.low
        if not self.limits_lead:
            self._lead_over_peers.max_items = self._longest_lead  # an earlier limit would keep merges small
            return inf
        max_items, latest_key = (inf, inf) if self.lead_limits is None else self.lead_limits(peers.low)
        if max(self.high, peers.high) < latest_key:  # event time gets there only with the next item, however far it is
            latest_key = max(latest_key, min(self.low, peers.low))
        self._lead_over_peers.max_items = int(min(max_items, self._longest_lead))
        max_seconds = self._max_lead_seconds
        return min(
            self._lead_over_quiet.latest_allowed_time(self.held_at, max_seconds),
            self._lead_over_peers.latest_allowed_time(self._lowest_peer_key, max_seconds),
            latest_key,
        )

    def _new_merge(self, parts: list[tuple[Split, int]]) -> Steps[MergedSplits]:
        """Return the merge of `parts`, each a split with the number of items that it gives."""
        if self._columns is None:
            return MergedSplits(parts)
        return (yield from self._columns.merge(parts))

    def _memory_share(self, split: Split, overlap: int) -> float:
        """Return 1 / the number of splits that are expected to be read in turns with this one."""
        # When a split begins, all that are due may be about to begin with it.
        may_begin_too = 0 if split.sent else min(len(self._due), _MAX_ASSUMED_OVERLAP)
        return 1 / max(self._overlap, overlap, may_begin_too)

    def _read_next_key(self, split: Split, overlap: int) -> Steps[None]:
        """Read until a split has an item. Of one that has not begun, read no more: its turn may come much later."""
        # The key is -inf until the split's first event time is known. A portion of 0 asks the reader for just one item.
        only_peek = split.key == -inf and split.sent < _MIN_ITEMS_PER_SPLIT and len(self.all) > 1
        split.portion = 0.0 if only_peek else self._memory_share(split, overlap)
        yield from self._read_until(split, 1)
        self._record_times(split)
        if only_peek and split.key > -inf and split.put_aside is not None:
            split.put_aside()  # lets the reader free its memory until then

    def _read_until(self, split: Split, item_count: int) -> Steps[None]:
        """Run the steps of a split until it has this many items, or they end."""
        while split.steps is not None and len(split.items) < item_count:
            wait_seconds = next(split.steps, None)
            if wait_seconds is None:
                split.steps = None
            yield wait_seconds if wait_seconds and len(split.items) < item_count else 0

    def _put_back(self, split: Split) -> None:
        """Return a split to the heap. If it has nothing more, it becomes quiet or idle instead."""
        if split.items or split.steps is not None:
            heappush(self._due_heap, (split.key, split.rank, next(self._serial_numbers), split))
            return
        if not split.has_ended and split.idle_at > self._scanned_at and self.timing is not None:
            self.quiet.add(split)
            self._lowest_quiet_key = min(self._lowest_quiet_key, split.newest)
        self._due.discard(split)

    def _record_times(self, split: Split) -> None:
        """Update `high` and `_latest_start` from the newest and the first event time of a split."""
        self.high = max(self.high, split.newest)
        if split.first is not None and not split.is_continuation:
            self._latest_start = max(self._latest_start, split.first)


def _parts_up_to(horizon: tuple[float, float], splits: list[Split]) -> list[tuple[Split, int]]:
    """Return the splits by rank, each with the number of its items whose (key, rank) is at most `horizon`."""
    last_key, last_rank = horizon
    parts = []
    for split in sorted(splits, key=attrgetter("rank")):
        if split.rank <= last_rank:
            parts.append((split, bisect_right(split.keys, last_key)))
        else:
            parts.append((split, bisect_left(split.keys, last_key)))
    return parts
