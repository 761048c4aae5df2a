"""Send: the sending end of an edge between shards. To the shard that runs it, it is an ordinary sink.

A shard is a copy of the graph that handles some of the keys. The Send sorts the items by receiving shard, and copies
each watermark (the promise that no earlier event time follows) to all receivers. When it has enough items, and at each
checkpoint, it *seals* them: each receiver's entries become a numbered block in the shard's outbox (`Outgoing`). The
next *commit*, which saves a checkpoint, publishes these blocks in the store. It also brings back the `readings`, which
say by edge how far the receivers have read.

A watermark between two items cuts the batches of all receivers. So if the receiver only waits for the ends of windows,
the items that are on time go into a *fast lane*, which comes first in the block and has no watermarks. Only *overdue*
items, one of whose windows has ended, keep their places among the watermarks. They also stay whole, where the others
travel as columns of a few fields.

Its `FlowControl` says how large blocks are, and when the shard's sources must wait for the receivers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import compress
from math import inf, isfinite
from typing import TYPE_CHECKING, Any

from streamweave_lab.cluster.exchange.blocks import Example, ReadAt, SenderEnd
from streamweave_lab.cluster.exchange.flow_control import FlowControl, ShardRoute
from streamweave_lab.cluster.exchange.lane import Lane, RowPile, TextPile
from streamweave_lab.cluster.exchange.outgoing import Outgoing
from streamweave_lab.cluster.exchange.texts import are_texts
from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
from streamweave_lab.graph.batch import Batch, BehindTime, Watermark, plain_times, watermarks_of
from streamweave_lab.graph.facts import Read
from streamweave_lab.graph.items.moments import Moments, Stay, joined
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.walks import Upstream
from streamweave_lab.operators.exact_time import grid_of
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.hot_shards import SamplingShardFinder

_POLL_SECONDS = 0.02
_CELL_BYTES = 8
"""The usual size of a field or an event time that travels in columns."""


class Send(Sink[Any], TakesColumns):
    """Takes the items of an edge that are for other shards, or for this one.

    It takes everything that comes, so that checkpoints always pass. The engine limits its sources to its `room`.
    """

    hears_marks = True  # so the engine calls `forward_watermark`
    keeps_times = False
    """Whether the receivers get the watermark before each item, as timers need it."""
    find_examples: Callable[[list[Any]], list[Any]] | None = None
    """Before a join: picks the items of a batch that all receivers must know of."""
    fields: frozenset[str] | str = ""
    """The fields that travel as columns, or a clause that says why rows travel."""
    reads: Sequence[Read] = ()
    """How the receiving node reads those fields."""
    _windows: Tumbling | Sliding | None = None
    """The windows for whose ends the receiving node waits; None if there is no fast lane."""
    _outbox: Any  # the engine's runner

    def __init__(
        self,
        edge: str,
        outgoing: Outgoing,
        receivers: Sequence[int],
        shards_of: SamplingShardFinder | None,
        granularity: float | None,
        route: ShardRoute,
    ) -> None:
        """`shards_of` gives the receiver of each item; None if there is only one.

        All windows after this edge begin and end at multiples of `granularity` seconds; None if there are no windows.
        """
        super().__init__(f"{edge}.send")
        self.edge = edge
        self.window_granularity = granularity
        self._outgoing = outgoing
        self._receivers = receivers
        self._shards_of = shards_of
        self._route = route
        self._grid = None if granularity is None else grid_of(granularity)
        """The window boundaries: `at(n)` is number n, and `passed(time)` the number of the last one up to `time`."""

    def measure_lateness(self, rule: LateRule, upstream: Upstream) -> None:
        """Have the engine measure here how late items come, because the receivers get only some watermarks."""
        self._late_rule = rule  # the engine reads both attributes
        self._upstream = upstream

    def use_fast_lane(self, windows: Tumbling | Sliding) -> None:
        """Let items that are on time for these windows overtake watermarks."""
        self._windows = windows
        self.judges_rows = True  # so sources need not cut their batches either

    def opened(self) -> None:
        """Begin with empty blocks."""
        self._gauge = self._outbox.watcher(Gauge)
        self._last_block = 0
        """The number of the last block that was sealed."""
        self._last_block_in_snapshot = 0
        if self._route.has_columns:  # until a block has been encoded
            self._outgoing.item_bytes.setdefault(self.edge, _CELL_BYTES * (len(self.fields) + 1))
        self._flow = FlowControl(self.edge, self._outgoing, self._route, len(self._receivers), self.clock.now)
        self._lane = Lane(self._receivers)
        self._fast_lane = Lane(self._receivers)
        self._pending_watermark: Watermark | None = None
        """The newest watermark, while later items may overtake it."""
        self._stays: list[Stay] = []
        """Those of the items in the open block."""
        self._watermark_read_at: Moments = ()
        self._newest_watermark = -inf
        self._is_poll_scheduled = False
        self._has_stopped = False
        """Whether the nodes before this one were told that no receiver needs more items."""
        self._exact_from = -inf
        """The next window boundary. A watermark from this time on must keep its place among the items."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Put each item into the block for its shard."""
        items, times = batch.items, batch.times
        if self.find_examples is not None:
            for item in self.find_examples(items):
                self._lane.add_to_all(Example(item))
        if times and self._windows is not None:
            self._add_by_time(items, times, self._windows)
        elif self._gauge is not None:
            self._gauge.foresee(self._add_in_order, port, batch)
        else:
            self._add_in_order(port, batch)
        self._count(len(items))

    def _fields_needed(self) -> frozenset[str] | str:
        return self.fields

    def _take_columns(self, columns: Any, times: Any) -> None:
        """Put the needed fields of each row into the block for its shard. Raises: NeedsRows."""
        from streamweave_lab.cluster.exchange import on_columns  # it imports NumPy

        count = len(columns)
        overdue = None
        if self._windows is not None:
            is_overdue = on_columns.overdue_rows(times, self._outbox.frontier, self._windows)
            if is_overdue.any():
                (rows,), (others,) = is_overdue.nonzero(), (~is_overdue).nonzero()
                overdue = Batch(columns.at(rows).tolist(), times.at(rows).tolist())
                columns, times = columns.at(others), times.at(others)
        if len(columns):
            extract = on_columns.extract_of(columns, self.reads, self._outbox.config)
            shards = on_columns.shards_of_rows(columns, self._shards_of, self._receivers[0])
            lane = self._lane if self._windows is None else self._fast_lane
            pile = lane.pile(on_columns.ColumnPile, (extract.kinds, times and times.seconds.dtype.kind))
            pile.parts.append((extract, times and times.seconds, shards))
        if overdue is not None:
            self._gauge.foresee(self._add_overdue, "in", overdue)
        self._count(count)

    def room(self) -> tuple[int, float]:
        """Return how many more items to send now, and how many the receivers read in a second."""
        return self._flow.room()

    def forward_watermark(self, mark: Watermark) -> None:
        """Pass a watermark on to every receiver. Later items may overtake it, unless that changes what is late."""
        if mark.time is None:  # the input has become idle
            self._place_watermark()
            self._lane.add_to_all(mark)
            self._exact_from = -inf
            return
        self._pending_watermark = mark
        self._flow.note_watermark(mark.time)
        if self.keeps_times and self._route.senders > 1:  # the items of the others wait for it, so commit soon
            self._outgoing.note_items(self.edge, has_items=True)
        if mark.time >= self._exact_from:
            self._flow.note_window_end()
            self._place_watermark()
            if self._exact_from == -inf:  # it may end idleness, of which receivers must hear before the next item
                self._fast_lane.extend(self._lane)
            if self._grid is None:
                self._exact_from = inf  # without windows, no later watermark must keep its place
            elif isfinite(mark.time):
                self._exact_from = self._grid.at(self._grid.passed(mark.time) + 1)

    def woken(self, now: float) -> None:
        """Look again whether there is room, and whether anybody needs more items."""
        self._is_poll_scheduled = False
        if self._is_unneeded():
            self.stop_input()
            self._has_stopped = True
        self._update_flow_control()

    def finished(self) -> None:
        """Tell every receiver that nothing follows from this shard."""
        self._place_watermark()
        self._lane.add_to_all(SenderEnd(self._outgoing.run))

    def closed(self) -> None:
        """Wait for the receivers no longer."""
        self._outgoing.note_full(self.edge, is_full=False)

    def snapshot(self) -> int:
        """Close the blocks that the checkpoint will publish; return the number of the last."""
        self._seal()
        self._update_flow_control()
        self._last_block_in_snapshot = self._last_block
        self._outgoing.note_items(self.edge, has_items=False)
        return self._last_block

    def make_durable(self) -> None:
        """Encode the blocks of the checkpoint. If an item cannot be encoded the run fails, since no retry can help."""
        self._outgoing.up_to(self.edge, self._last_block_in_snapshot)  # it encodes them, and keeps the result

    def restore(self, state: int) -> None:
        """Continue counting after the last block that was published."""
        self._last_block = state

    def _add_rows(self, lane: Lane, *lists: list[Any]) -> None:
        """Add a list of items, and perhaps one of their times and one of their watermarks."""
        if lists[0]:
            shards = self._receivers[0] if self._shards_of is None else self._shards_of(lists[0])
            lane.pile(TextPile if are_texts(lists[0]) else RowPile, len(lists)).add(shards, lists)

    def _add_in_order(self, _port: str, batch: Batch) -> None:
        if not batch.times:
            self._add_rows(self._lane, batch.items)
        elif self.keeps_times:
            self._add_rows(self._lane, batch.items, plain_times(batch.times), self._watermarks_before(batch.times))
        else:
            self._add_rows(self._lane, batch.items, batch.times)

    def _add_by_time(self, items: list[Any], times: list[float], windows: Tumbling | Sliding) -> None:
        """Put the items that are on time into the fast lane, and the others behind their watermarks."""
        frontier = self._outbox.frontier
        try:
            ended = windows.ends_around(frontier)[0] if isfinite(frontier) else frontier
            is_overdue = [
                time < ended or (type(time) is BehindTime and windows.ends_around(time)[1] <= time.watermark)
                for time in times
            ]
        except (TypeError, ValueError, ArithmeticError):  # a time has no window, so the receiver must decide
            is_overdue = [True] * len(times)
        plain = plain_times(times) if self._outbox.rows_behind else times
        if not any(is_overdue):
            self._add_rows(self._fast_lane, items, plain)
            return
        is_on_time = [not each for each in is_overdue]
        self._add_rows(self._fast_lane, list(compress(items, is_on_time)), list(compress(plain, is_on_time)))
        overdue = Batch(list(compress(items, is_overdue)), list(compress(times, is_overdue)))
        self._gauge.foresee(self._add_overdue, "in", overdue)

    def _add_overdue(self, _port: str, batch: Batch) -> None:
        """Add items, each behind the watermark that its time may carry."""
        items, times = batch.items, batch.times or []
        plain = plain_times(times)
        start = 0
        for index, watermark in enumerate(watermarks_of(times)):
            if watermark > self._outbox.frontier and watermark >= self._exact_from:
                self._add_rows(self._lane, items[start:index], plain[start:index])
                self.forward_watermark(Watermark(watermark))
                start = index
        self._add_rows(self._lane, items[start:], plain[start:])

    def _count(self, items: int) -> None:
        self._stays.append((items, self._outbox.read_at, self._outbox.core.turn_began))
        self._flow.add(items)
        if self._flow.is_block_full():
            self._seal()
        self._update_flow_control()

    def _watermarks_before(self, times: list[float]) -> list[float]:
        """Return the watermark before each item. It may have come alone, or with an earlier item."""
        newest = max(self._newest_watermark, self._outbox.promised)  # the runner knows that of before a resume too
        watermarks = [newest := each if each > newest else newest for each in watermarks_of(times)]
        self._newest_watermark = newest
        return watermarks

    def _place_watermark(self) -> None:
        """Put the pending watermark behind the items so far."""
        if self._pending_watermark is not None:
            self._lane.add_watermark(self._pending_watermark)
            self._watermark_read_at = self._watermark_read_at or self._pending_watermark.read_at
            self._pending_watermark = None

    def _seal(self) -> None:
        """Move all entries to the outbox, as one block for each receiver that still needs items."""
        self._place_watermark()
        self._fast_lane.extend(self._lane)
        stopped = self._outgoing.reading(self.edge).stopped
        read_at = self._take_moments()
        wanted = {
            receiver: [read_at, *entries]
            for receiver, entries in self._fast_lane.take().items()
            if entries and receiver not in stopped
        }
        if wanted:
            self._last_block += 1
            self._outgoing.seal(self.edge, self._last_block, wanted)
        self._flow.sealed(self._last_block, is_sent=bool(wanted))

    def _take_moments(self) -> ReadAt:
        """Return when the contents of the open block were read, and forget that."""
        now = self.clock.now()
        shift = self.clock.wall() - now
        _, of_items, came = joined(self._stays or [(0, (), now)])
        of_watermarks = [each + shift for each in self._watermark_read_at]
        self._stays = []
        self._watermark_read_at = ()
        return ReadAt(self._outgoing.run, came + shift, [each + shift for each in of_items], of_watermarks)

    def _is_unneeded(self) -> bool:
        """Return whether all receivers have stopped, and the sources have not been told."""
        return not self._has_stopped and self._outgoing.reading(self.edge).stopped.issuperset(self._receivers)

    def _update_flow_control(self) -> None:
        """Look whether the edge is full. While it is, poll until a commit has made room."""
        self._flow.update()
        now = self.clock.now()
        if not self._is_poll_scheduled and (self._flow.is_full or self._is_unneeded()):
            self._is_poll_scheduled = True
            self.wake_at(now + _POLL_SECONDS if self._flow.is_full else now)
