"""The outbox of a shard: its blocks (groups of items for other shards) between being closed and being committed.

A shard is a copy of the graph that handles some of the keys. On an edge between shards, each sending shard has a `Send`
node, and the receiving shards read its blocks from the store. To commit is to save a checkpoint in that store.

A Send closes ("seals") blocks on the event loop. The thread that commits gets them with `up_to`, publishes them in the
store, and then calls `drop`. That thread also sets `readings`, from which the Sends learn how much of what they have
sent is still unread. The `Pacer` watches `has_items` and `is_full` to decide when to commit.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from streamweave_lab.cluster.exchange.blocks import Entry, ExchangeBlock, encode_entries
from streamweave_lab.cluster.exchange.flow import Credit


@dataclass(frozen=True)
class ReceiverProgress:
    """How far the receivers of an edge have come with what one shard has sent, as of its last commit or later."""

    unread: int = 0
    """Items that wait for the receivers that have not stopped."""
    stopped: frozenset[int] = frozenset()
    """The receivers that need no more items."""
    blocks: Mapping[int, tuple[int, int]] = field(default_factory=dict)
    """By sending shard: the numbers of its oldest and newest unread block.

    A sender is left out if its unread blocks have no items, but only watermarks. Other shards than this one are listed
    only for `Outgoing.later_edges`.
    """


NOTHING_SENT = ReceiverProgress()


class _SealedBlocks(NamedTuple):
    """The blocks that one Send has closed at once. They share a number, and `items` counts the items of all."""

    number: int
    items: int
    blocks: dict[int, ExchangeBlock]
    """By receiver."""


class Outgoing:
    """The blocks of one shard that are not published yet, and how far the published ones have been read.

    The event loop adds blocks while the thread that commits takes them away.
    """

    def __init__(self, run: int = 1, encode: Callable[[Sequence[Entry]], bytes] = encode_entries) -> None:
        self.run = run
        """The number of the present run of the graph."""
        self.readings: dict[str, ReceiverProgress] = {}
        """By edge. Replace it as a whole at each commit, before `drop`. The Pacer also does so between commits."""
        self.later_edges: set[str] = set()
        """The edges between shards after one without a fixed capacity. Their `readings` list all senders' blocks."""
        self.credits: Callable[[], Mapping[str, Credit]] = dict
        """Returns by edge how many items the coordinator lets a sender have in flight.

        The code that runs the shard sets this. Until then, it returns an empty dict.
        """
        self.allowances: dict[str, int] = {}
        """By edge: how many items may be in flight. Commits save it, so that a takeover need not begin with few."""
        self.item_bytes: dict[str, int] = {}
        """By edge: the mean size of an item in the blocks that were published last."""
        self.leads: dict[str, float] = {}
        """By edge: by how many items the sources before it may be ahead of other shards in event time."""
        self.is_full = False
        """Whether sources wait for the receivers of an edge. Only new `readings` let them continue."""
        self.commit_seconds = 0.5
        """The usual time between two commits of a shard. The longer it is, the more items must be on their way."""
        self.wake_pacer: Callable[[], None] = lambda: None
        """Is called when a commit has become more urgent: `has_items` or `is_full` is true now."""
        self._encode = encode
        self._edges_with_items: set[str] = set()
        self._full_edges: set[str] = set()
        self._sealed: dict[str, tuple[_SealedBlocks, ...]] = {}
        """By edge, oldest first. Tuples are replaced and never changed, so readers need no lock."""
        self._sealed_lock = threading.Lock()

    @property
    def has_items(self) -> bool:
        """Whether a Send has got items since the last checkpoint."""
        return bool(self._edges_with_items)

    def note_items(self, edge: str, has_items: bool) -> None:
        """Note whether the Send of an edge has got items since the last checkpoint."""
        if not has_items:
            self._edges_with_items.discard(edge)
        elif edge not in self._edges_with_items:
            self._edges_with_items.add(edge)
            self.wake_pacer()

    def reading(self, edge: str) -> ReceiverProgress:
        """Return how far the receivers of an edge have come."""
        return self.readings.get(edge, NOTHING_SENT)

    def seal(self, edge: str, number: int, entries: Mapping[int, Sequence[Entry]]) -> None:
        """Add a block for each receiver that has entries."""
        blocks = {
            receiver: ExchangeBlock(number, tuple(own_entries))
            for receiver, own_entries in entries.items()
            if own_entries
        }
        sealed = _SealedBlocks(number, sum(block.items for block in blocks.values()), blocks)
        with self._sealed_lock:
            self._sealed[edge] = (*self._sealed.get(edge, ()), sealed)

    def up_to(self, edge: str, number: int) -> list[tuple[int, ExchangeBlock]]:
        """Return (receiver, encoded block) for the blocks up to a number. Raises: StateError."""
        blocks: list[tuple[int, ExchangeBlock]] = []
        for sealed in self._sealed.get(edge, ()):
            if sealed.number <= number:
                for receiver, block in sealed.blocks.items():
                    if not block.data:  # not encoded yet
                        sealed.blocks[receiver] = block._replace(data=self._encode(block.entries))
                blocks += sealed.blocks.items()
        return blocks

    def waiting(self, edge: str) -> int:
        """Return how many items of an edge are in blocks that are not published yet."""
        return sum(sealed.items for sealed in self._sealed.get(edge, ()))

    def first_unpublished(self, edge: str) -> float:
        """Return the number of the oldest block of an edge that is not published yet; infinity if there is none."""
        return next((sealed.number for sealed in self._sealed.get(edge, ())), inf)

    def unpublished(self, edge: str) -> int:
        """Return the most unpublished blocks that one receiver of an edge can have: one for each call of `seal`."""
        return len(self._sealed.get(edge, ()))

    def drop(self, edge: str, number: int) -> None:
        """Forget the blocks up to a number, because they have been published."""
        published = [each for each in self._sealed.get(edge, ()) if each.number <= number]
        if items := sum(each.items for each in published):
            size = sum(len(block.data) for each in published for block in each.blocks.values())
            self.item_bytes[edge] = size // items
        with self._sealed_lock:
            self._sealed[edge] = tuple(each for each in self._sealed.get(edge, ()) if each.number > number)

    def note_full(self, edge: str, is_full: bool) -> None:
        """Note whether the sources of an edge wait for its receivers."""
        if is_full:
            self._full_edges.add(edge)
        else:
            self._full_edges.discard(edge)
        self.is_full = bool(self._full_edges)
        if is_full:
            self.wake_pacer()
