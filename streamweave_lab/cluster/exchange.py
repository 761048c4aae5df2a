"""The two ends of an edge that leads from one shard to another.

A `Send` gathers what a node sends, in a block for each receiving shard. A block is published together with the
checkpoint of the sender, so a sender that dies before has sent nothing. A `Receive` brings the items of all blocks in,
and its position is part of the receiver's checkpoint. So nothing is lost or doubled, whichever of them dies.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil, inf, isfinite
from typing import Any, Literal, NamedTuple, Protocol

from streamweave_lab.cluster.blocks import Block, End, Entry, encode_entries
from streamweave_lab.cluster.flow import MOST_IN_FLIGHT, Allowance, Passage
from streamweave_lab.cluster.reaches import Reaches
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.operators.exact_time import Grid, exact

Marks = Literal["own", "shared", "equal"]
"""How the watermarks of the senders on an edge are related.

- "own": each sender has its own, as the parts of a source have.
- "shared": all senders hear the same watermarks, or of each other's splits, so they are idle together. Each may hold
  its promise back.
- "equal": all senders also promise the same, sooner or later.
"""

_LOOK_SECONDS = 0.02
_QUIET_LOOK_SECONDS = 0.1
_FLIGHT_SECONDS = 1.5
"""How much work for the receivers may be on its way."""
_FLIGHT_COMMITS = 3
"""An item counts as read after a commit of its sender, one of its receiver, and another of its sender."""
_BLOCKS_IN_FLIGHT = 5
"""Only whole blocks count as read. With a single one, receivers would run out of work before their sender goes on."""
_SMALL_BLOCK = 64
_FEWEST_ITEMS = 12
"""The senders of an edge begin with so many items on their way, and may always have as many."""
_HOP_SHARE = 0.5
"""A Passage waits for the last receiver on each edge. For each, items may be on their way longer by this share."""
_MOST_UNPUBLISHED = 1000
"""Blocks for each receiver. This limits those that have only watermarks."""


class Blocks(Protocol):
    """The published blocks of an edge."""

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, Block]]:
        """Return blocks with their senders, in order; `after` has the number of the last block got of each sender."""


@dataclass(frozen=True)
class Reading:
    """How far the receivers of an edge have come with what one shard has sent, as of its last commit."""

    unread: int = 0
    """Items that wait for the receivers that have not stopped."""
    stopped: frozenset[int] = frozenset()
    """The receivers that need no more items."""
    blocks: Mapping[int, tuple[int, int]] = field(default_factory=dict)
    """By sender: the numbers of its oldest and newest unread block."""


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


_NOTHING_SENT = Reading()


class _Sealed(NamedTuple):
    number: int
    items: int
    blocks: dict[int, Block]
    """By receiver."""


class Outgoing:
    """The blocks of one shard that are not published yet, and what became of the others.

    The event loop adds blocks while the thread that commits takes them away.
    """

    def __init__(self, run: int = 1, encode: Callable[[Sequence[Entry]], bytes] = encode_entries) -> None:
        self.run = run
        """The number of the present run of the graph."""
        self.readings: dict[str, Reading] = {}
        """By edge. Replace it as a whole at each commit, before `drop`."""
        self.adapting: set[str] = set()
        """The edges without a capacity. Their `readings` must have the blocks of this shard."""
        self.later_edges: set[str] = set()
        """The edges after them. Their `readings` must have the blocks of all senders."""
        self.assured: Callable[[], Mapping[str, int]] = dict
        """Returns by edge how many items all senders together may have on their way, in view of the nodes' speed."""
        self.reaches: Callable[[], Reaches] = dict
        """Returns how far the shards have come with the splits of their sources."""
        self.is_full = False
        """Whether sources wait for the receivers of an edge. Only a commit can let them continue."""
        self.commit_seconds = 0.5
        """The usual time between two commits of a shard. The longer it is, the more items must be on their way."""
        self._encode = encode
        self._full: set[str] = set()
        self._sealed: dict[str, tuple[_Sealed, ...]] = {}
        self._changing = threading.Lock()

    def reading(self, edge: str) -> Reading:
        """Return how far the receivers of an edge have come."""
        return self.readings.get(edge, _NOTHING_SENT)

    def seal(self, edge: str, number: int, entries: Mapping[int, Sequence[Entry]]) -> None:
        """Add a block for each receiver that has entries."""
        blocks = {receiver: Block(number, tuple(some)) for receiver, some in entries.items() if some}
        sealed = _Sealed(number, sum(block.items for block in blocks.values()), blocks)
        with self._changing:
            self._sealed[edge] = (*self._sealed.get(edge, ()), sealed)

    def up_to(self, edge: str, number: int) -> list[tuple[int, Block]]:
        """Return the blocks up to a number, encoded and with their receivers. Raises: StateError."""
        found: list[tuple[int, Block]] = []
        for sealed in self._sealed.get(edge, ()):
            if sealed.number <= number:
                for receiver, block in sealed.blocks.items():
                    if not block.data:
                        sealed.blocks[receiver] = block._replace(data=self._encode(block.entries))
                found += sealed.blocks.items()
        return found

    def waiting(self, edge: str) -> int:
        """Return how many items of an edge are in blocks that are not published yet."""
        return sum(sealed.items for sealed in self._sealed.get(edge, ()))

    def first_unpublished(self, edge: str) -> float:
        """Return the number of the oldest block of an edge that is not published yet; infinity if there is none."""
        return next((sealed.number for sealed in self._sealed.get(edge, ())), inf)

    def unpublished(self, edge: str) -> int:
        """Return how many blocks of an edge are not published yet for one receiver, at most."""
        return len(self._sealed.get(edge, ()))

    def drop(self, edge: str, number: int) -> None:
        """Forget the blocks up to a number, because they have been published."""
        with self._changing:
            self._sealed[edge] = tuple(each for each in self._sealed.get(edge, ()) if each.number > number)

    def note_full(self, edge: str, is_full: bool) -> None:
        """Note whether the sources of an edge wait for its receivers."""
        (self._full.add if is_full else self._full.discard)(edge)
        self.is_full = bool(self._full)


class Send(Sink[Any]):
    """Takes the items of an edge that are for other shards, or for this one.

    It takes everything that comes, so that checkpoints always pass. The engine limits its sources to its `room`.
    """

    hears_marks = True
    is_full = False
    """Whether as many items are on their way as the receivers can read in a short time."""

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
        self._grid = None if granularity is None else Grid(exact(granularity))

    def opened(self) -> None:
        """Begin with empty blocks."""
        self._number = self._saved = self._gathered = self._sent = 0
        route = self._route
        least = ceil((route.capacity or _FEWEST_ITEMS) / route.senders)
        self._allowance = Allowance(least, by_passage=route.capacity is None)
        self._passage = Passage(route.later_hops) if route.capacity is None else None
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
        if self._gathered >= self._block_size():
            self._seal()
        self._look()

    def room(self) -> tuple[int, float]:
        """Return how many more items to send now, and how many the receivers read in a second."""
        allowed = self._allowance.items
        items = 0 if self.is_full else max(1, min(allowed - self._in_flight(), self._block_size()))
        return items, allowed / self._flight_seconds()

    def hear_mark(self, mark: Watermark) -> None:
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
        return seconds if self._passage is None else seconds * (1 + _HOP_SHARE * (1 + self._route.later_hops))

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
            own = readings.get(self.edge, _NOTHING_SENT).blocks.get(self._route.shard, (inf,))
            later = {
                (edge, sender): numbers
                for edge in self._route.later_edges
                for sender, numbers in readings.get(edge, _NOTHING_SENT).blocks.items()
            }
            passage.learn(min(unpublished, own[0]), later)
        return passage.passed

    def _is_unneeded(self) -> bool:
        """Return whether all receivers have stopped, and the sources have not been told."""
        return not self._has_stopped and self._outgoing.reading(self.edge).stopped.issuperset(self._receivers)

    def _look(self) -> None:
        outgoing, now, in_flight = self._outgoing, self.clock.now(), self._in_flight()
        self._allowance.learn(now, self._sent - in_flight, self._flight_seconds())
        if self._route.capacity is None:
            self._allowance.assure(outgoing.assured().get(self.edge, 0) // self._route.senders)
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


class _Sender:
    """How far a `Receive` has read the blocks of one sending shard."""

    def __init__(self) -> None:
        self.number = 0
        """The last block that was read whole."""
        self.entries = self.items = 0
        """Read of the next one: whole entries, and items of the entry after them."""
        self.waiting: deque[Block] = deque()
        self.promised = -inf
        self.over = self.is_idle = False

    @property
    def position(self) -> list[Any]:
        return [self.number, self.entries, self.items, self.over, self.promised, self.is_idle]

    @property
    def fetched(self) -> int:
        return self.waiting[-1].number if self.waiting else self.number

    def pass_entry(self) -> None:
        self.entries, self.items = self.entries + 1, 0
        if self.entries == len(self.waiting[0].entries):
            self.number, self.entries = self.waiting.popleft().number, 0


class Receive(Source[Any]):
    """Brings in what other shards, and this one, have sent to this shard on an edge."""

    gives_marks = True
    makes_lists = True
    is_woken = False
    """Whether it is polled when a block is published, and so need not look for blocks regularly."""

    def __init__(
        self, edge: str, blocks: Blocks, senders: Sequence[int], receiver: int, run: int = 1, marks: Marks = "own"
    ) -> None:
        super().__init__(f"{edge}.receive")
        self.edge = edge
        self._blocks, self._numbers, self._receiver, self._run, self._marks = blocks, senders, receiver, run, marks

    def opened(self) -> None:
        """Begin before the first block of each sender."""
        self._senders = {number: _Sender() for number in self._numbers}
        self._turns = deque(self._senders.values())
        self._frontier = -inf
        self._is_idle = self._is_stopped = False
        self._heard_at = self.clock.now()

    def stop(self) -> None:
        """Note that no node after this one needs more items."""
        self._is_stopped = True
        for sender in self._senders.values():  # the blocks that were begun will be deleted
            sender.entries = sender.items = 0

    def poll(self, limit: int) -> Poll[Any]:
        """Return the next batches and watermarks, with at most `limit` items."""
        if self.is_over:
            return END
        after = {number: sender.fetched for number, sender in self._senders.items() if not sender.over}
        for number, block in self._blocks.new(self.edge, self._receiver, after):
            self._senders[number].waiting.append(block)
        answer: list[Any] = []
        until, passed = self.position + limit, 0
        while self.position < until and passed < len(self._turns):
            sender = self._turns[0]
            if sender.waiting and self._take(sender, answer, until - self.position):
                passed = 0
                if sender.entries or sender.items:  # only whole blocks make room for their sender
                    continue
            else:
                passed += 1
            self._turns.rotate(-1)
        if answer:
            self._heard_at = self.clock.now()
            return answer
        return END if self.is_over else Wait(inf if self.is_woken else self._look_seconds())

    def _look_seconds(self) -> float:
        quiet = self.clock.now() - self._heard_at
        return min(max(_LOOK_SECONDS, quiet / 10), _QUIET_LOOK_SECONDS)

    @property
    def is_over(self) -> bool:
        """Whether every sender has ended, and all that it sent has been read; or nobody needs more."""
        return self._is_stopped or all(sender.over for sender in self._turns)

    def snapshot(self) -> dict[str, Any]:
        """Return how far each sender's blocks have been read, and what it has promised."""
        positions = {number: sender.position for number, sender in self._senders.items()}
        return {
            "run": self._run, "senders": positions, "frontier": self._frontier, "idle": self._is_idle,
            "stopped": self._is_stopped,
        }  # fmt: skip

    def restore(self, state: dict[str, Any]) -> None:
        """Continue reading after what was read. In a later run of the graph, senders that had ended send again."""
        is_same_run = state["run"] == self._run
        for number, position in state["senders"].items():
            sender = self._senders[number]
            sender.number, sender.entries, sender.items, over, sender.promised, sender.is_idle = position
            sender.over = over and is_same_run
        self._frontier, self._is_idle = state["frontier"], state["idle"]
        self._is_stopped = state["stopped"] and is_same_run

    def _take(self, sender: _Sender, answer: list[Any], room: int) -> bool:
        """Add the next entry of a sender to `answer`, or a part of it. Return False if it must wait for others."""
        entry = sender.waiting[0].entries[sender.entries]
        if isinstance(entry, Batch):
            part = slice(sender.items, sender.items + room)
            times = entry.times and entry.times[part]
            if self._marks == "equal" and times and self._frontier < sender.promised > min(times):
                # On one loop these items come after that watermark, which decides whether they are late.
                return False
            answer.append(batch := Batch(entry.items[part], times))
            self.position += len(batch)
            sender.items += len(batch)
            if sender.items < len(entry):
                return True
        else:
            if isinstance(entry, End):
                sender.over = entry.run == self._run
            elif entry.time is None:
                sender.is_idle = True
            else:
                sender.promised, sender.is_idle = max(sender.promised, entry.time), False
            self._promise(answer)
        sender.pass_entry()
        return True

    def _promise(self, answer: list[Any]) -> None:
        """Add the watermarks that follow from what the senders have promised."""
        counting = [sender for sender in self._turns if not sender.over]
        if not counting:
            return
        is_idle = all(sender.is_idle for sender in counting)
        # Senders that hear the same watermarks wake up together, so the first must not leave the others behind.
        if self._marks == "own":
            counting = [sender for sender in counting if not sender.is_idle]
        lowest = min((sender.promised for sender in counting), default=-inf)
        if lowest > self._frontier or (self._is_idle and not is_idle):
            self._frontier, self._is_idle = max(lowest, self._frontier), False
            answer.append(Watermark(self._frontier))
        if is_idle and not self._is_idle:
            answer.append(Watermark(None))
        self._is_idle = is_idle


__all__ = ["Block", "Blocks", "End", "Entry", "Marks", "Outgoing", "Reading", "Receive", "Route", "Send"]
