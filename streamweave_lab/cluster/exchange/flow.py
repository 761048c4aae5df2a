"""How many items a shard may have on their way on one edge: about as many as the receivers read in a short time."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from math import ceil, inf
from typing import NamedTuple

MOST_IN_FLIGHT = 400_000
"""Items. This limits the memory of a sender, however fast its receivers are."""
FEWEST_ITEMS = 8
"""The senders of an edge begin with so many items on their way, and may always have as many."""


class Assured(NamedTuple):
    """What the speed of all nodes says about one edge between shards."""

    items: int = 0
    """So many may each sender safely have on their way."""
    is_slow: bool = False
    """Whether the nodes after the edge set the pace. More items would then only make a drain longer."""


class _Departure(NamedTuple):
    at: float
    sent: int
    read: int
    read_at: float
    """When `read` was reported; `at` if nothing else was on its way."""


class Allowance:
    """Learns the speed of the receivers from how much they read while a block was on its way.

    Receivers report only with their commits, which may be rare. The time between two reports would therefore say
    little about their speed.
    """

    def __init__(self, least: int, *, by_passage: bool) -> None:
        """With `by_passage`, what counts as read is what a `Passage` reports."""
        self._by_passage = by_passage
        # A Passage also counts items that most receivers have read, which take no memory any more.
        self._most = 4 * MOST_IN_FLIGHT if by_passage else MOST_IN_FLIGHT
        self._read_at = 0.0
        self.items = self._least = least
        """How many items may be on their way."""
        self._departures: deque[_Departure] = deque()

    def departed(self, now: float, sent: int, read: int) -> None:
        """Note that a block was closed. `sent` and `read` count all items until now."""
        if not self._departures or self._departures[-1].sent < sent:
            if not self._departures:
                self._read_at = now
            self._departures.append(_Departure(now, sent, read, self._read_at))

    def assure(self, items: int) -> None:
        """Allow at least `items` now."""
        self.items = max(self.items, items)

    def learn(self, now: float, read: int, seconds: float, *, is_slow: bool = True) -> None:
        """Allow as many items as the receivers read in `seconds`. `read` counts all items until now."""
        arrived = None
        while self._departures and self._departures[0].sent <= read:
            arrived = self._departures.popleft()
        if arrived is None:
            return
        took = max(now - arrived.at, seconds / 8)
        # Without rounding up, a sender that may have one item on its way would need twice the speed to get a second.
        rounded = int if is_slow else ceil
        items, self._read_at = rounded((read - arrived.read) * seconds / took), now
        if self._by_passage:  # it reports old items together with new ones, which would look like a burst of speed
            items = min(rounded(items * took / max(took, now - arrived.read_at)), 2 * (arrived.sent - arrived.read))
        if took < seconds:  # the receivers keep up, and may have read little only because little was sent
            items = max(items, self.items)
        self.items = max(self._least, min(items, self._most))


Unread = Mapping[tuple[str, int], tuple[int, int]]
"""By edge and sender: the numbers of the oldest and the newest block that some receiver has not read."""


class Passage:
    """Finds how many of a sender's items have passed all edges between shards that lie ahead of them.

    Counting what each receiver has read is not enough: items pile up before the slowest receiver, or on a later edge.
    A commit that reads a block also publishes what came of it. So a block has passed one more edge once everything
    that was on the later edges when it was seen to be read has been read too.
    """

    def __init__(self, later_hops: int) -> None:
        self.passed = 0
        self._blocks: deque[tuple[int, int]] = deque()
        """The number of each block that is not read yet, and how many items were sent up to its end."""
        self._hops: list[deque[tuple[int, Unread]]] = [deque() for _ in range(later_hops)]

    def departed(self, number: int, sent: int) -> None:
        """Note that a block was closed, after `sent` items in all."""
        self._blocks.append((number, sent))

    def learn(self, oldest: float, later: Unread) -> None:
        """Note the number of the sender's oldest block that is not read yet, and what is on the later edges."""
        reached = None
        while self._blocks and self._blocks[0][0] < oldest:
            reached = self._blocks.popleft()[1]
        for waiting in self._hops:
            if reached is not None:
                waiting.append((reached, later))
            reached = None
            while waiting and _is_read(waiting[0][1], later):
                reached = waiting.popleft()[0]
        if reached is not None:
            self.passed = reached


def _is_read(then: Unread, now: Unread) -> bool:
    return all(now.get(key, (inf,))[0] > newest for key, (_, newest) in then.items())
