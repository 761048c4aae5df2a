"""Send: the end of an edge between shards that gathers items in blocks."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import ceil, inf, isfinite
from typing import Any, NamedTuple

from streamweave_lab.cluster.exchange.blocks import End, Entry, Example
from streamweave_lab.cluster.exchange.flow import FEWEST_ITEMS, MOST_IN_FLIGHT, Allowance, Assured, Passage
from streamweave_lab.cluster.exchange.outgoing import NOTHING_SENT, Outgoing
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.upstream import Upstream
from streamweave_lab.operators.values.exact_time import grid_of
from streamweave_lab.operators.windows.late_rule import LateRule

_LOOK_SECONDS = 0.02
_FLIGHT_SECONDS = 1.5
"""How much work for the receivers may be on its way."""
_FLIGHT_COMMITS = 3
"""An item counts as read after a commit of its sender, one of its receiver, and another of its sender."""
_BLOCKS_IN_FLIGHT = 5
"""Only whole blocks count as read. With a single one, receivers would run out of work before their sender goes on."""
_SMALL_BLOCK = 64
_HOP_SHARE = 0.5
"""A Passage waits for the last receiver on each edge. For each, items may be on their way longer by this share."""
_SLOW_HOP_SHARE = 0.05
"""The same if a slow node sets the pace. A drain has to wait for all these items."""
_MOST_UNPUBLISHED = 1000
"""Blocks for each receiver. This limits those that have only watermarks."""


class Route(NamedTuple):
    """The way of the items that one shard sends on an edge."""

    shard: int
    senders: int
    """How many shards send on the edge."""
    capacity: int | None
    """So many items always fit, among all senders. With None only the speed of the receivers decides."""
    later_edges: frozenset[str] = frozenset()
    """The edges between shards that come after it."""
    later_hops: int = 0
    """The most of them that an item passes."""


class Send(Sink[Any]):
    """Takes the items of an edge that are for other shards, or for this one.

    It takes everything that comes, so that checkpoints always pass. The engine limits its sources to its `room`.
    """

    hears_marks = True
    is_full = False
    """Whether as many items are on their way as the receivers can read in a short time."""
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
        """`shards_of` gives the receiver of each item; None if there is only one."""
        super().__init__(f"{edge}.send")
        self.edge, self.window_granularity = edge, granularity
        self._outgoing, self._receivers, self._shards_of, self._route = outgoing, receivers, shards_of, route
        self._grid = None if granularity is None else grid_of(granularity)

    def measure_lateness(self, rule: LateRule, upstream: Upstream) -> None:
        """Have the engine measure here how late items come, because the receivers hear only some watermarks."""
        self._late_rule, self._upstream = rule, upstream

    def opened(self) -> None:
        """Begin with empty blocks."""
        self._number = self._saved = self._gathered = self._sent = 0
        route = self._route
        least = ceil((route.capacity or FEWEST_ITEMS) / route.senders)
        self._allowance = Allowance(least, by_passage=route.capacity is None)
        self._passage = Passage(route.later_hops) if route.capacity is None else None
        self._assured = Assured()
        self._learned_from: tuple[object, float] | None = None
        self._entries: dict[int, list[Entry]] = {receiver: [] for receiver in self._receivers}
        # The batch that is being joined for each receiver, and the watermark that will follow it.
        self._items: dict[int, list[Any]] = {receiver: [] for receiver in self._receivers}
        self._times: dict[int, list[float]] = {receiver: [] for receiver in self._receivers}
        self._mark: Watermark | None = None
        self._has_times = self._will_look = self._has_stopped = False
        self._exact_from = -inf
        """A watermark from this time on must keep its place among the items."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Put each item into the block for its shard."""
        if self._has_times != (batch.times is not None):
            self._close_batches()
            self._has_times = not self._has_times
        if self.find_examples is not None:
            for item in self.find_examples(batch.items):
                self._add_to_all(Example(item))
        items, times = self._items, self._times
        if self._shards_of is None:
            items[self._receivers[0]] += batch.items
            times[self._receivers[0]] += batch.times or ()
        else:
            shards = self._shards_of(batch.items)
            for shard, item in zip(shards, batch.items, strict=True):
                items[shard].append(item)
            for shard, time in zip(shards, batch.times or (), strict=False):
                times[shard].append(time)
        self._gathered += len(batch)
        self._sent += len(batch)
        self._outgoing.note_items(self.edge, True)
        if self._gathered >= self._block_size():
            self._seal()
        self._look()

    def room(self) -> tuple[int, float]:
        """Return how many more items to send now, and how many the receivers read in a second."""
        allowed = self._allowance.items
        items = 0 if self.is_full else max(1, min(allowed - self._in_flight(), self._block_size()))
        return items, allowed / self._flight_seconds()

    def forward_watermark(self, mark: Watermark) -> None:
        """Pass a watermark on to every receiver. Later items may overtake it, unless that changes what is late."""
        if mark.time is None:
            self._close_batches()
            self._add_to_all(mark)
            self._exact_from = -inf
            return
        self._mark = mark
        if mark.time >= self._exact_from:
            self._close_batches()
            if self._grid is None:
                self._exact_from = inf
            elif isfinite(mark.time):
                self._exact_from = self._grid.at(self._grid.passed(mark.time) + 1)

    def woken(self, now: float) -> None:
        """Look again whether there is room, and whether anybody needs more items."""
        self._will_look = False
        if self._is_unneeded():
            self.stop_input()
            self._has_stopped = True
        self._look()

    def finished(self) -> None:
        """Tell every receiver that nothing follows from this shard."""
        self._close_batches()
        self._add_to_all(End(self._outgoing.run))

    def closed(self) -> None:
        """Wait for the receivers no longer."""
        self._set_full(False)

    def snapshot(self) -> int:
        """Close the blocks that the checkpoint will publish; return the number of the last."""
        self._seal()
        self._look()
        self._saved = self._number
        self._outgoing.note_items(self.edge, False)
        return self._number

    def make_durable(self) -> None:
        """Encode the blocks of the checkpoint. If an item cannot be encoded the run fails, since no retry can help."""
        self._outgoing.up_to(self.edge, self._saved)

    def restore(self, state: int) -> None:
        """Continue counting after the last block that was published."""
        self._number = state

    def _close_batches(self) -> None:
        mark, self._mark = self._mark, None
        for receiver, entries in self._entries.items():
            if items := self._items[receiver]:
                entries.append(Batch(items, self._times[receiver] or None))
                self._items[receiver], self._times[receiver] = [], []
            if mark is not None:
                while entries and type(entries[-1]) is Watermark:
                    entries.pop()
                entries.append(mark)

    def _add_to_all(self, entry: Entry) -> None:
        for entries in self._entries.values():
            entries.append(entry)

    def _seal(self) -> None:
        self._close_batches()
        stopped, has_items = self._outgoing.reading(self.edge).stopped, self._gathered > 0
        wanted = {receiver: some for receiver, some in self._entries.items() if some and receiver not in stopped}
        self._entries, self._gathered = {receiver: [] for receiver in self._receivers}, 0
        if wanted:
            self._number += 1
            self._outgoing.seal(self.edge, self._number, wanted)
            if self._passage is not None:
                self._passage.departed(self._number, self._sent)
            self._allowance.departed(self.clock.now(), self._sent, self._sent - self._in_flight())
        elif self._passage is not None and has_items:  # they were for receivers that need no more
            self._passage.departed(self._number, self._sent)

    def _block_size(self) -> int:
        least = 1 if self._route.capacity is None else _SMALL_BLOCK * len(self._receivers)
        return max(min(self._allowance.items, MOST_IN_FLIGHT) // _BLOCKS_IN_FLIGHT, least)

    def _flight_seconds(self) -> float:
        seconds = max(_FLIGHT_SECONDS, _FLIGHT_COMMITS * self._outgoing.commit_seconds)
        if self._passage is None:
            return seconds
        share = _SLOW_HOP_SHARE if self._assured.is_slow else _HOP_SHARE
        return seconds * (1 + share * (1 + self._route.later_hops))

    def _unread(self) -> int:
        # In this order, a commit in between makes items count twice, and never not at all.
        return self._gathered + self._outgoing.waiting(self.edge) + self._outgoing.reading(self.edge).unread

    def _in_flight(self) -> int:
        unread = self._unread()
        return unread if self._passage is None else max(unread, self._sent - self._passed(self._passage))

    def _passed(self, passage: Passage) -> int:
        """Return how many items have passed all edges between shards, as of the last commit."""
        # A commit replaces the readings before it drops its blocks, so in this order no block is missed.
        unpublished, readings = self._outgoing.first_unpublished(self.edge), self._outgoing.readings
        if self._learned_from is None or self._learned_from[0] is not readings or self._learned_from[1] != unpublished:
            self._learned_from = readings, unpublished
            own = readings.get(self.edge, NOTHING_SENT).blocks.get(self._route.shard, (inf,))
            later = {
                (edge, sender): numbers
                for edge in self._route.later_edges
                for sender, numbers in readings.get(edge, NOTHING_SENT).blocks.items()
            }
            passage.learn(min(unpublished, own[0]), later)
        return passage.passed

    def _is_unneeded(self) -> bool:
        """Return whether all receivers have stopped, and the sources have not been told."""
        return not self._has_stopped and self._outgoing.reading(self.edge).stopped.issuperset(self._receivers)

    def _look(self) -> None:
        outgoing, now, in_flight = self._outgoing, self.clock.now(), self._in_flight()
        if self._route.capacity is None:
            self._assured = outgoing.assured().get(self.edge, self._assured)
        self._allowance.learn(now, self._sent - in_flight, self._flight_seconds(), is_slow=self._assured.is_slow)
        self._allowance.assure(self._assured.items)
        is_too_much = (
            self._unread() >= max(MOST_IN_FLIGHT, self._route.capacity or 0)
            or outgoing.unpublished(self.edge) >= _MOST_UNPUBLISHED
        )
        self._set_full(in_flight >= self._allowance.items or is_too_much)
        if not self._will_look and (self.is_full or self._is_unneeded()):
            self._will_look = True
            self.wake_at(now + _LOOK_SECONDS if self.is_full else now)

    def _set_full(self, is_full: bool) -> None:
        if is_full != self.is_full:
            self.is_full = is_full
            self._outgoing.note_full(self.edge, is_full)
