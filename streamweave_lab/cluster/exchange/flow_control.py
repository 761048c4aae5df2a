"""The flow control of one `Send`: how large its blocks are, and when its sources must wait.

Items are *in flight* until a commit reports that their receivers have read them. While as many are in flight as the
`Allowance` or the `Credit` permits, the edge `is_full`.
"""

from __future__ import annotations

from collections.abc import Callable
from math import ceil, inf, isfinite
from typing import NamedTuple

from streamweave_lab.cluster.exchange.flow import FEWEST_ITEMS, MOST_IN_FLIGHT, Allowance, Credit, FlowPassage
from streamweave_lab.cluster.exchange.outgoing import NOTHING_SENT, Outgoing

_FLIGHT_SECONDS = 1.5
"""How many seconds of work for the receivers may be in flight."""
_FLIGHT_COMMITS = 3
"""An item counts as read after a commit of its sender, one of its receiver, and at worst another of its sender."""
_BLOCKS_IN_FLIGHT = 5
"""Only whole blocks count as read. With a single one, receivers would run out of work before their sender goes on."""
_SMALL_BLOCK = 64
"""The fewest items for each receiver in a block, unless a slow node sets the pace."""
_HOP_SHARE = 0.5
"""The share by which each edge between shards on an item's path lengthens the allowed time in flight.

On each such edge, a block counts as read only when its last receiver has read it.
"""
_SLOW_HOP_SHARE = 0.05
"""The same if a slow node sets the pace. More items would then only delay a drain, which must finish them all."""
_BEFORE_WINDOWS_SHARE = 0.6
"""Less is in flight to windows before a slow node, because a drain has the results of the open ones to do as well."""
_ROUND_TRIP_SHARE = 0.75
"""A credit covers this share of a round trip. That includes the work on the items, so with all it would run away."""
_CREDIT_BYTES = 24_000_000
"""The credits of an edge count up to this size. Above it the speed of the store matters, which only commits show."""
_UNREAD_COLUMNS_BYTES = 12_000_000
"""Narrow columns take little memory, and come so fast that `MOST_IN_FLIGHT` would not last between two commits."""
_UNKNOWN_ITEM_BYTES = 500
"""The size that is assumed for an item until a block has been encoded."""
_ITEM_OVERHEAD_BYTES = 2
"""Even the smallest item is as much work as so many bytes."""
_FIRST_WINDOWS = 4
"""If so many windows have passed without a result, their length does not say when the first one comes."""
_MAX_UNPUBLISHED_BLOCKS = 1000
"""The most blocks that may wait for a commit, for each receiver. No other limit counts blocks without items."""


class ShardRoute(NamedTuple):
    """Describes the edge on which one shard sends, and what lies behind it."""

    shard: int
    """The sending shard."""
    senders: int
    """How many shards send on the edge."""
    capacity: int | None
    """This many items always fit, among all senders. With None only the speed of the receivers decides."""
    later_edges: frozenset[str] = frozenset()
    """The edges between shards that come after it."""
    later_hops: int = 0
    """The highest number of those edges ("hops") that one item passes."""
    max_lead: float | None = None
    """How many items of all senders may wait for the frontier behind the edge; None if no node there waits for it."""
    has_columns: bool = False
    """Whether its items travel as columns."""


class FlowControl:
    """Counts the items that one shard has in flight on one edge, and limits them."""

    def __init__(
        self, edge: str, outgoing: Outgoing, route: ShardRoute, receivers: int, now: Callable[[], float]
    ) -> None:
        self.is_full = False
        """Whether as many items are in flight as the receivers can read in a short time."""
        self._edge = edge
        self._outgoing = outgoing
        self._route = route
        self._receivers = receivers
        self._now = now
        self._unsealed_items = 0
        self._total_items = 0
        self._first_watermark = inf
        self._event_seconds = 0.0
        """How far the watermark has moved since the first."""
        minimum = ceil((route.capacity or FEWEST_ITEMS) / route.senders)
        self._allowance = Allowance(minimum, by_passage=route.capacity is None)
        self._passage = FlowPassage(route.later_hops) if route.capacity is None else None
        """Without a fixed capacity: counts an item as read only when it has passed the later edges too."""
        self._credit = Credit(self._outgoing.allowances.get(self._edge, 0))
        """The coordinator's estimate: how many `items` may safely be in flight, and whether a later node `is_slow`.

        Until one comes, the allowance from before a takeover stands in for it.
        """
        self._allowance.raise_to_credit(self._credit.items)
        self._learned_from: tuple[object, float] | None = None
        """The inputs from which the FlowPassage last learned. It need not learn again until they change."""
        self._limit_lead(self._credit)

    def add(self, items: int) -> None:
        """Note that the Send has taken more items."""
        self._unsealed_items += items
        self._total_items += items
        self._outgoing.note_items(self._edge, has_items=True)

    def note_watermark(self, time: float) -> None:
        """Note how far the items so far have moved event time."""
        if isfinite(time):
            self._first_watermark = min(self._first_watermark, time)
            self._event_seconds = time - self._first_watermark

    def note_window_end(self) -> None:
        """Note that the watermark has ended a window. If slow nodes wait for its results, ask for a commit."""
        if self._outgoing.credits().get(self._edge, self._credit).results is not None:
            self._outgoing.note_items(self._edge, has_items=True)

    def is_block_full(self) -> bool:
        """Return whether the Send should seal the items that it has gathered."""
        return self._unsealed_items >= self._block_size()

    def sealed(self, last_block: int, *, is_sent: bool) -> None:
        """Note that all items are sealed. Without `is_sent`, no receiver needed them, so there is no new block."""
        if self._passage is not None and (is_sent or self._unsealed_items):
            self._passage.departed(last_block, self._total_items)
        self._unsealed_items = 0
        if is_sent:
            self._allowance.departed(self._now(), sent=self._total_items, read=self._total_items - self._in_flight())

    def room(self) -> tuple[int, float]:
        """Return how many more items to send now, and how many the receivers read in a second."""
        allowed = self._allowed()
        items = 0
        if not self.is_full:
            items = max(1, min(allowed - self._in_flight(), self._block_size()))
        return items, allowed / self._flight_seconds()

    def update(self) -> None:
        """Adapt the allowance, and set `is_full`."""
        outgoing = self._outgoing
        now = self._now()
        in_flight = self._in_flight()
        if self._route.capacity is None:
            if (credit := outgoing.credits().get(self._edge)) is not None:
                self._credit = self._fitted(credit)
            self._limit_lead(credit or self._credit)
            outgoing.allowances[self._edge] = self._allowed()
        self._allowance.learn(now, self._total_items - in_flight, self._flight_seconds(), is_slow=self._credit.is_slow)
        if not self._credit.window_seconds:  # else the next watermark may lower it
            self._allowance.raise_to_credit(self._credit.items)
        is_too_much = (
            self._unread() >= max(self._most_unread(), self._route.capacity or 0)
            or outgoing.unpublished(self._edge) >= _MAX_UNPUBLISHED_BLOCKS
        )
        self._set_full(in_flight >= self._allowed() or is_too_much)

    def _limit_lead(self, credit: Credit) -> None:
        """Limit the items that are ahead of other shards. They count as read, but a drain must still finish them."""
        if self._route.max_lead is not None and self._route.capacity is None:
            items: float = max(self._allowed(), 0 if credit.window_seconds else credit.items)
            if credit.results is not None:  # the horizon of `Lead` is the better limit
                items = inf
            self._outgoing.leads[self._edge] = credit.read_for_each * min(items, self._route.max_lead / credit.senders)

    def _fitted(self, credit: Credit) -> Credit:
        """Return a credit for the present round trips and the size of the items."""
        if credit.window_seconds and self._event_seconds:  # the results of one window may already be seconds of work
            in_a_window = self._total_items * credit.window_seconds / self._event_seconds
            if self._total_items - self._in_flight() < _FIRST_WINDOWS * in_a_window:
                credit = credit._replace(items=ceil(min(credit.items, in_a_window)))
        delay = (_FLIGHT_COMMITS * self._outgoing.commit_seconds - _FLIGHT_SECONDS) * (1 + self._route.later_hops)
        seconds = max(_FLIGHT_SECONDS + delay, _ROUND_TRIP_SHARE * min(self._allowance.round_trips))
        credit = credit.stretched(seconds / _FLIGHT_SECONDS)
        return credit._replace(items=min(credit.items, _CREDIT_BYTES // (self._item_bytes() * credit.senders)))

    def _item_bytes(self) -> int:
        return self._outgoing.item_bytes.get(self._edge, _UNKNOWN_ITEM_BYTES) + _ITEM_OVERHEAD_BYTES

    def _most_unread(self) -> int:
        """Return how many items may wait for the direct receivers, however quick these are."""
        if not self._route.has_columns:
            return MOST_IN_FLIGHT
        return max(MOST_IN_FLIGHT, _UNREAD_COLUMNS_BYTES // self._item_bytes())

    def _allowed(self) -> int:
        """Return how many items may be in flight now."""
        return max(self._allowance.items, self._credit.items)

    def _block_size(self) -> int:
        """Return how many items are gathered, for all receivers together, before they are sealed."""
        may_be_slow = self._credit.is_slow or self._credit.items < _SMALL_BLOCK
        minimum = 1 if self._route.capacity is None and may_be_slow else _SMALL_BLOCK * self._receivers
        blocks = 2 if self._credit.is_ample else _BLOCKS_IN_FLIGHT
        return max(min(self._allowed(), MOST_IN_FLIGHT) // blocks, minimum)

    def _flight_seconds(self) -> float:
        """Return how many seconds of work for the receivers may be in flight."""
        seconds = max(_FLIGHT_SECONDS, _FLIGHT_COMMITS * self._outgoing.commit_seconds)
        if self._passage is None:
            return seconds
        if self._credit.is_slow and self._route.max_lead is not None:
            seconds *= _BEFORE_WINDOWS_SHARE
        share = _SLOW_HOP_SHARE if self._credit.is_slow else _HOP_SHARE
        return seconds * (1 + share * (1 + self._route.later_hops))

    def _unread(self) -> int:
        """Return how many items the direct receivers have not read, whether they are published or not."""
        # In this order, a commit in between makes items count twice, and never not at all.
        return self._unsealed_items + self._outgoing.waiting(self._edge) + self._outgoing.reading(self._edge).unread

    def _in_flight(self) -> int:
        """Return how many items are unread; with a FlowPassage, also those that are still on later edges."""
        unread = self._unread()
        if self._passage is None:
            return unread
        not_passed = self._total_items - self._count_passed(self._passage)
        if self._credit.is_ample:  # the receivers have done most of these, and only not said so yet
            not_passed //= 2
        return max(unread, not_passed)

    def _count_passed(self, passage: FlowPassage) -> int:
        """Return how many items have passed all edges between shards, as of the last readings."""
        # A commit replaces the readings before it drops its blocks, so in this order no block is missed.
        unpublished = self._outgoing.first_unpublished(self._edge)
        readings = self._outgoing.readings
        if self._learned_from is None or self._learned_from[0] is not readings or self._learned_from[1] != unpublished:
            self._learned_from = readings, unpublished
            own_blocks = readings.get(self._edge, NOTHING_SENT).blocks
            # `blocks` has, by sender, the numbers of the oldest and the newest unread block. inf means none.
            oldest_unread, _ = own_blocks.get(self._route.shard, (inf, inf))
            later = {
                (edge, sender): numbers
                for edge in self._route.later_edges
                for sender, numbers in readings.get(edge, NOTHING_SENT).blocks.items()
            }
            passage.learn(min(unpublished, oldest_unread), later)
        return passage.passed

    def _set_full(self, is_full: bool) -> None:
        if is_full != self.is_full:
            self.is_full = is_full
            self._outgoing.note_full(self._edge, is_full)
