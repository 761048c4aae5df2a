"""Send: the sending end of an edge between shards. To the shard that runs it, it is an ordinary sink.

A shard is a copy of the graph that handles some of the keys. The Send sorts the items by receiving shard, and copies
each watermark (the promise that no earlier event time follows) to all receivers. When it has enough items, and at each
checkpoint, it *seals* them: each receiver's entries become a numbered block in the shard's outbox (`Outgoing`). The
next *commit*, which saves a checkpoint, publishes these blocks in the store. It also brings back the `readings`, which
say by edge how far the receivers have read.

Its `FlowControl` says how large blocks are, and when the shard's sources must wait for the receivers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf, isfinite
from typing import Any

from streamweave_lab.cluster.exchange.blocks import Carried, End, Entry, Example
from streamweave_lab.cluster.exchange.flow_control import FlowControl, Route
from streamweave_lab.cluster.exchange.outgoing import Outgoing
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.walks import Upstream
from streamweave_lab.operators.values.exact_time import grid_of
from streamweave_lab.operators.windows.late_rule import LateRule

_POLL_SECONDS = 0.02


class Send(Sink[Any]):
    """Takes the items of an edge that are for other shards, or for this one.

    It takes everything that comes, so that checkpoints always pass. The engine limits its sources to its `room`.
    """

    hears_marks = True  # so the engine calls `forward_watermark`
    keeps_times = False
    """Whether the receivers get the watermark before each item, as timers need it."""
    find_examples: Callable[[list[Any]], list[Any]] | None = None
    """Before a join: picks the items of a batch that all receivers must know of."""

    def __init__(
        self,
        edge: str,
        outgoing: Outgoing,
        receivers: Sequence[int],
        shards_of: Callable[[list[Any]], list[int]] | None,
        granularity: float | None,
        route: Route,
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

    def opened(self) -> None:
        """Begin with empty blocks."""
        self._last_block = 0
        """The number of the last block that was sealed."""
        self._last_block_in_snapshot = 0
        self._flow = FlowControl(self.edge, self._outgoing, self._route, len(self._receivers), self.clock.now)
        self._entries: dict[int, list[Entry]] = {receiver: [] for receiver in self._receivers}
        """By receiver: the finished entries of its next block."""
        # The batch that is being joined for each receiver, and the watermark that will follow it.
        self._items: dict[int, list[Any]] = {receiver: [] for receiver in self._receivers}
        self._times: dict[int, list[Any]] = {receiver: [] for receiver in self._receivers}
        self._pending_watermark: Watermark | None = None
        self._newest_watermark = -inf
        self._has_times = False
        """Whether the items in `_items` have event times. One batch cannot mix both kinds."""
        self._is_poll_scheduled = False
        self._has_stopped = False
        """Whether the nodes before this one were told that no receiver needs more items."""
        self._exact_from = -inf
        """The next window boundary. A watermark from this time on must keep its place among the items."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Put each item into the block for its shard."""
        if self._has_times != (batch.times is not None):
            self._close_batches()
            self._has_times = not self._has_times
        if self.find_examples is not None:
            for item in self.find_examples(batch.items):
                self._add_to_all(Example(item))
        if self.keeps_times and batch.times:
            batch = Batch(batch.items, self._with_watermarks(batch.times))
        items = self._items
        times = self._times
        if self._shards_of is None:
            items[self._receivers[0]] += batch.items
            times[self._receivers[0]] += batch.times or ()
        else:
            shards = self._shards_of(batch.items)
            for shard, item in zip(shards, batch.items, strict=True):
                items[shard].append(item)
            for shard, time in zip(shards, batch.times or (), strict=False):
                times[shard].append(time)
        self._flow.add(len(batch))
        if self._flow.is_block_full():
            self._seal()
        self._update_flow_control()

    def room(self) -> tuple[int, float]:
        """Return how many more items to send now, and how many the receivers read in a second."""
        return self._flow.room()

    def forward_watermark(self, mark: Watermark) -> None:
        """Pass a watermark on to every receiver. Later items may overtake it, unless that changes what is late."""
        if mark.time is None:  # the input has become idle
            self._close_batches()
            self._add_to_all(mark)
            self._exact_from = -inf
            return
        self._pending_watermark = mark
        if self.keeps_times and self._route.senders > 1:  # the items of the others wait for it, so commit soon
            self._outgoing.note_items(self.edge, has_items=True)
        if mark.time >= self._exact_from:
            self._close_batches()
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
        self._close_batches()
        self._add_to_all(End(self._outgoing.run))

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

    def _with_watermarks(self, times: list[float]) -> list[Any]:
        """Return pairs of a time and the watermark before its item. It may have come alone, or with an earlier item."""
        runner: Any = self._outbox  # it knows the last watermark that came alone, also from before a resume
        newest = max(self._newest_watermark, runner.promised)
        pairs = []
        for time in times:
            if (watermark := getattr(time, "watermark", newest)) > newest:
                newest = watermark
            pairs.append((getattr(time, "plain", time), newest))
        self._newest_watermark = newest
        return pairs

    def _close_batches(self) -> None:
        """Turn the items gathered for each receiver into a batch entry, followed by the pending watermark."""
        mark = self._pending_watermark
        self._pending_watermark = None
        for receiver, entries in self._entries.items():
            if items := self._items[receiver]:
                if (times := self._times[receiver]) and self.keeps_times:
                    entries.append(Carried([watermark for _, watermark in times]))
                    times = [time for time, _ in times]
                entries.append(Batch(items, times or None))
                self._items[receiver] = []
                self._times[receiver] = []
            if mark is not None:
                while entries and type(entries[-1]) is Watermark:  # the newer one replaces them
                    entries.pop()
                entries.append(mark)

    def _add_to_all(self, entry: Entry) -> None:
        for entries in self._entries.values():
            entries.append(entry)

    def _seal(self) -> None:
        """Move all entries to the outbox, as one block for each receiver that still needs items."""
        self._close_batches()
        stopped = self._outgoing.reading(self.edge).stopped
        wanted = {
            receiver: entries for receiver, entries in self._entries.items() if entries and receiver not in stopped
        }
        self._entries = {receiver: [] for receiver in self._receivers}
        if wanted:
            self._last_block += 1
            self._outgoing.seal(self.edge, self._last_block, wanted)
        self._flow.sealed(self._last_block, is_sent=bool(wanted))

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
