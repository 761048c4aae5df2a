"""Flow control on an edge between shards: how many items one sender may have in flight (sent, and not yet read).

Too few would starve the receivers, and too many would slow a drain (the end of a run that finishes all items first). So
the limit is about as many items as the receivers read in a few seconds. Each `Send` node uses three things:

- `Allowance` is the limit itself, which it adapts to the measured speed of the receivers.
- `Credit` is a lower bound for it from the coordinator, which knows the speed of all nodes.
- `FlowPassage` counts an item as read only when it has also passed the later edges between shards.

Items travel in numbered blocks, and a block counts as read only after a commit (checkpoint) of its receiver.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from math import ceil
from typing import NamedTuple

MOST_IN_FLIGHT = 400_000
"""The most items in flight. This limits the memory of a sender, however fast its receivers are."""
BACKLOG_ITEMS = 500_000
"""While so many wait, latency does not matter. One sender has fewer in flight, because it needs quick answers."""
FEWEST_ITEMS = 8
"""The senders of an edge begin with this many items in flight together, and may always have as many."""
_AMPLE_ITEMS = 800_000
_MAX_STRETCH = 8
"""A credit is 1.5 s of work. A drain must be able to finish a stretched one too."""


class Results(NamedTuple):
    """How far a node with windows has come on all shards, and how many results the later nodes can take."""

    step: float
    """The event time between the ends of two windows."""
    frontier: float
    sent: int
    rate: float
    """The results that the later nodes work off in a second; 0 if they are not measured yet."""
    has_input: bool
    """Whether items are on their way to the node, so that it goes on without new ones."""


class Credit(NamedTuple):
    """The coordinator's estimate for one edge between shards."""

    items: int = 0
    """Each sender may safely have this many in flight."""
    is_slow: bool = False
    """Whether the nodes after the edge set the pace. More items would then only make a drain longer."""
    senders: int = 1
    """How many shards have items to send."""
    window_seconds: float = 0.0
    """The step of the receiver's windows, until their first result shows how slow the later nodes are; else 0."""
    results: Results | None = None
    """None unless the receiver has windows, and their results may be the hard work."""
    read_for_each: float = 1.0
    """How many items the sources have read for each on this edge; more than 1 behind a Filter."""

    @property
    def is_ample(self) -> bool:
        """Whether the later nodes are so quick that commits and blocks cost more than they do, and should be few."""
        return self.results is None and self.items * self.senders >= _AMPLE_ITEMS

    def stretched(self, factor: float) -> Credit:
        """Return the credit for round trips of `factor` times the usual length, so that receivers stay as busy."""
        if self.is_slow or factor <= 1:
            return self
        return self._replace(items=int(self.items * min(factor, _MAX_STRETCH)))


class _Departure(NamedTuple):
    """The moment at which a block was closed, and how many of the sender's items were sent and read by then."""

    at: float
    sent: int
    read: int
    read_at: float
    """When `read` was reported; `at` if nothing else was in flight."""


class Allowance:
    """The limit of one sender. It learns the receivers' speed from how much they read while a block was in flight.

    Receivers report only with their commits, which may be rare. The time between two reports would therefore say
    little about their speed.
    """

    def __init__(self, min_items: int, *, by_passage: bool) -> None:
        """With `by_passage`, what counts as read is what a `FlowPassage` reports."""
        self._by_passage = by_passage
        # A FlowPassage also counts items that most receivers have read, which take no memory any more.
        self._max_items = 4 * MOST_IN_FLIGHT if by_passage else MOST_IN_FLIGHT
        self._read_at = 0.0
        """When `learn` last saw a block arrive, or a block left while none was in flight."""
        self.items = self._min_items = min_items
        """The present limit: how many items may be in flight."""
        self._departures: deque[_Departure] = deque()
        self.round_trips = deque([0.0], maxlen=2)
        """For how many seconds the last blocks were in flight."""

    def departed(self, now: float, sent: int, read: int) -> None:
        """Note that a block was closed. `sent` and `read` count all items until now."""
        if not self._departures:
            self._read_at = now
        elif self._departures[-1].sent >= sent:  # a block without items says nothing about speed
            return
        self._departures.append(_Departure(now, sent, read, self._read_at))

    def raise_to_credit(self, items: int) -> None:
        """Allow at least `items` now."""
        self.items = max(self.items, items)

    def learn(self, now: float, read: int, seconds: float, *, is_slow: bool = True) -> None:
        """Allow as many items as the receivers read in `seconds`. `read` counts all items until now.

        `is_slow` says that the nodes after the edge set the pace. Nothing changes unless another block has been read
        whole.
        """
        arrived = None  # the newest block that has been read whole
        while self._departures and self._departures[0].sent <= read:
            arrived = self._departures.popleft()
        if arrived is None:
            return
        self.round_trips.append(now - arrived.at)
        # The lower bound keeps one quick block from raising the limit to more than 8 times the items that were read.
        travel_seconds = max(now - arrived.at, seconds / 8)
        # Without rounding up, a sender that may have one item on its way would need twice the speed to get a second.
        round_items = int if is_slow else ceil
        items = round_items((read - arrived.read) * seconds / travel_seconds)
        self._read_at = now
        if self._by_passage:
            # A FlowPassage reports old items with new ones, which would look like a burst of speed. So spread them
            # over the time since the previous report, and at most double the number that was in flight.
            seconds_since_report = max(travel_seconds, now - arrived.read_at)
            was_in_flight = arrived.sent - arrived.read
            items = min(round_items(items * travel_seconds / seconds_since_report), 2 * was_in_flight)
        if travel_seconds < seconds:  # the receivers keep up, and may have read little only because little was sent
            items = max(items, self.items)
        elif not is_slow:  # the block may only have waited for a shard that was missing
            items = max(items, self.items // 2)
        self.items = max(self._min_items, min(items, self._max_items))


Unread = Mapping[tuple[str, int], tuple[int, int]]
"""By edge and sender: the numbers of the oldest and the newest block that some receiver has not read."""


class FlowPassage:
    """Finds how many of a sender's items have passed all edges between shards that lie ahead of them.

    Counting what each receiver has read is not enough: items pile up before the slowest receiver, or on a later edge.
    The commit that marks a block as read also publishes the results of its items, as blocks on the next edge. So when
    a block is seen to be read, this class notes which blocks are unread on the later edges. Once those have been read
    too, the items have passed one more edge.
    """

    def __init__(self, later_hops: int) -> None:
        self.passed = 0
        """How many of the sender's items have passed all edges."""
        self._blocks: deque[tuple[int, int]] = deque()
        """The number of each block that is not read yet, and how many items were sent up to its end."""
        self._hops: list[deque[tuple[int, Unread]]] = [deque() for _ in range(later_hops)]
        """For each later edge on the longest path: totals of items that have reached it, and what was unread then."""

    def departed(self, number: int, sent: int) -> None:
        """Note that a block was closed, after `sent` items in all."""
        self._blocks.append((number, sent))

    def learn(self, oldest: float, later: Unread) -> None:
        """Note the number of the sender's oldest block that is not read yet, and what is on the later edges."""
        reached = None  # the newest total of items that has just passed the previous edge, if any
        while self._blocks and self._blocks[0][0] < oldest:
            reached = self._blocks.popleft()[1]
        for waiting in self._hops:
            if reached is not None:
                waiting.append((reached, later))
            reached = None
            while waiting and _are_all_read(waiting[0][1], later):
                reached = waiting.popleft()[0]
        if reached is not None:
            self.passed = reached


def _are_all_read(then: Unread, now: Unread) -> bool:
    """Return whether every block that was unread `then` has been read by `now`."""
    for edge_and_sender, (_, newest_then) in then.items():
        if edge_and_sender in now:
            oldest_now, _ = now[edge_and_sender]
            if oldest_now <= newest_then:
                return False
    return True
