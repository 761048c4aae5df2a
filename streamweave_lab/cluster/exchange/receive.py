"""Receive: the receiving end of an edge between shards. To the shard that runs it, it is an ordinary source.

Each sending shard publishes numbered blocks, whose entries are batches, watermarks, and at last a SenderEnd. A
watermark is the sender's promise that no item with an earlier event time follows. A Receive takes the senders in turn,
a block at a time, and merges their watermarks into one: its frontier is the lowest promise of the senders that still
count. Items that carry their watermarks, as timers need it, are merged in the order of those.

Its snapshot has the exact position in each sender's blocks, so a resumed shard reads every item once.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from itertools import repeat
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Literal, Protocol

from streamweave_lab.cluster.exchange.blocks import (
    CarriedWatermarks,
    Example,
    ExchangeBlock,
    ReadAt,
    SenderEnd,
    carried_by,
)
from streamweave_lab.cluster.exchange.order_watch import OrderRisk, OrderWatch
from streamweave_lab.cluster.exchange.split_progress import SplitProgress
from streamweave_lab.graph.batch import Batch, Watermark, all_behind
from streamweave_lab.graph.items.moments import Moments, Stay, joined, part_of, thinned
from streamweave_lab.graph.on_columns import GivesColumns, WantedColumns, as_rows
from streamweave_lab.graph.port import In
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.status.losses import SHARD_ORDER

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

Marks = Literal["own", "shared", "equal"]
"""How the watermarks of the senders on an edge are related.

- "own": each sender has its own, as the parts of a source have.
- "shared": the senders get the same watermarks from upstream, or know the progress of each other's splits, so they are
  idle together. Each may send its watermark later than the others.
- "equal": as "shared", and all senders also send the very same watermarks, sooner or later.
"""


class Blocks(Protocol):
    """The published blocks of an edge."""

    progress: dict[int, SplitProgress]
    """By shard: how far it has read its splits, as it has last published."""

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, ExchangeBlock]]:
        """Return blocks with their senders, in order. `after` has, by sender, the number of the last block fetched."""


class _Sender:
    """How far a `Receive` has read the blocks of one sending shard."""

    def __init__(self) -> None:
        self.number = 0
        """The last block that was read whole."""
        self.entries = 0
        """How many entries of the next block were read whole."""
        self.items = 0
        """How many items of the entry after those were read."""
        self.waiting: deque[ExchangeBlock] = deque()
        """The blocks that were fetched, and not yet read whole."""
        self.promised = -inf
        """The sender's newest watermark."""
        self.over = False
        """Whether the sender has ended in this run."""
        self.is_idle = False
        """Whether the sender has said, with `Watermark(None)`, that nobody should wait for its watermarks."""
        self.stay: Stay = (0, (), 0.0)
        """That of all items of the present block."""
        self.timed = 0
        """How many of them were read."""
        self.watermark_read_at: Moments = ()

    def next_stay(self, items: int) -> Stay:
        """Return when the next items of the present block were read and sent."""
        in_block, read_at, sent_at = self.stay
        self.timed += items
        return items, part_of(read_at, self.timed - items, self.timed, max(in_block, self.timed)), sent_at

    @property
    def position(self) -> list[Any]:
        """The part of a snapshot for this sender. The order is stored, so it must not change."""
        return [self.number, self.entries, self.items, self.over, self.promised, self.is_idle]

    @property
    def fetched(self) -> int:
        """The number of the newest block that has arrived."""
        return self.waiting[-1].number if self.waiting else self.number

    @property
    def carried(self) -> list[float]:
        """The watermarks before the items of the next entry; none unless it is a batch that has them."""
        return carried_by(self.waiting[0].entries, self.entries) if self.waiting else []

    def finish_entry(self) -> None:
        """Move on to the next entry, which may be in the next block."""
        self.entries = self.entries + 1
        self.items = 0
        if self.entries == len(self.waiting[0].entries):
            self.number = self.waiting.popleft().number
            self.entries = 0


class Receive(Source[Any], GivesColumns):
    """Brings in what other shards, and this one, have sent to this shard on an edge.

    It does not look for blocks by itself: whoever has new ones calls `wake_receives`.
    """

    gives_marks = True  # `poll` returns batches and watermarks, not single items
    makes_lists = True  # the engine need not copy the list that `poll` returns
    join_input: In[Any] | None = None
    """The input port at which the edge ends, if that belongs to a join."""
    fields: frozenset[str] | str = ""
    """The fields that travel as columns, or a clause that says why rows travel."""
    risks: Sequence[OrderRisk] = ()
    """How this edge may change the order on which later nodes depend."""

    def __init__(
        self, edge: str, blocks: Blocks, senders: Sequence[int], receiver: int, run: int = 1, marks: Marks = "own"
    ) -> None:
        super().__init__(f"{edge}.receive")
        self.edge = edge
        self._blocks = blocks
        self._sender_shards = senders
        self._receiver = receiver
        self._run = run
        """The number of the present run of the graph. The SenderEnd of an earlier run does not count."""
        self._marks = marks

    def _is_table(self) -> bool:
        return False  # so no note says that it gives rows

    def _why_rows(self, wanted: WantedColumns) -> str | None:
        return self.fields if isinstance(self.fields, str) else None

    def opened(self) -> None:
        """Begin before the first block of each sender."""
        self._senders = {number: _Sender() for number in self._sender_shards}
        self._rotation = deque(self._senders.values())
        """All senders, beginning with the one whose turn it is."""
        self._frontier = -inf
        """The last watermark that this node has sent."""
        self._is_idle = self._is_stopped = False
        self._watches = [OrderWatch(risk) for risk in self.risks]

    def stop(self) -> None:
        """Note that no node after this one needs more items."""
        self._is_stopped = True
        unread = [sender for sender in self._senders.values() if not sender.over]
        self._warn_of_order([each for each in self._watches if each.may_miss_earlier_items(unread)])
        for sender in self._senders.values():  # no position may point into a block, as the blocks will be deleted
            sender.entries = sender.items = 0

    def poll(self, limit: int) -> Poll[Any]:
        """Return the next batches and watermarks, with at most `limit` items."""
        if self.is_over:
            return END
        after = {number: sender.fetched for number, sender in self._senders.items() if not sender.over}
        for number, block in self._blocks.new(self.edge, self._receiver, after):
            self._senders[number].waiting.append(block)
        output: list[Any] = []
        end_position = self.position + limit  # the `position` of a source counts its items
        skipped_senders = 0  # in a row; after a whole round, nobody has anything to take
        while self.position < end_position and skipped_senders < len(self._rotation):
            sender = self._rotation[0]
            if sender.waiting and self._take_entry(sender, output, end_position - self.position):
                skipped_senders = 0
                # Stay with a sender until its block is read, because only then does it get room to send more.
                if sender.entries or sender.items:
                    continue
            else:
                skipped_senders += 1
            self._rotation.rotate(-1)
        if output:
            return output
        return END if self.is_over else Wait(inf)

    @property
    def is_over(self) -> bool:
        """Whether every sender has ended, and all that it sent has been read; or nobody needs more."""
        return self._is_stopped or all(sender.over for sender in self._rotation)

    def snapshot(self) -> dict[str, Any]:
        """Return how far each sender's blocks have been read, and what it has promised."""
        positions = {number: sender.position for number, sender in self._senders.items()}
        return {
            "run": self._run,
            "senders": positions,
            "frontier": self._frontier,
            "idle": self._is_idle,
            "stopped": self._is_stopped,
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Continue reading after what was read. In a later run of the graph, senders that had ended send again."""
        is_same_run = state["run"] == self._run
        for number, position in state["senders"].items():
            sender = self._senders[number]
            sender.number, sender.entries, sender.items, over, sender.promised, sender.is_idle = position
            sender.over = over and is_same_run
        self._frontier = state["frontier"]
        self._is_idle = state["idle"]
        self._is_stopped = state["stopped"] and is_same_run

    def _take_entry(self, sender: _Sender, output: list[Any], room: int) -> bool:
        """Add a sender's next entry to `output`; of a batch at most `room` items.

        Return False if the entry must wait for the watermarks of other senders.
        """
        if sender.carried:
            return self._take_merged(output, room)
        entry = sender.waiting[0].entries[sender.entries]
        if isinstance(entry, Batch):
            part = slice(sender.items, sender.items + room)
            times = entry.times and entry.times[part]
            is_watermark_pending = self._frontier < sender.promised
            if self._marks == "equal" and times and is_watermark_pending and min(times) < sender.promised:
                # These items are behind their sender's watermark, which the other senders have yet to reach. Without
                # shards they would arrive after that watermark and may be late, so they must wait for it here too.
                return False
            batch = Batch(entry.items[part], times)
            _, batch.read_at, batch.sent_at = sender.next_stay(len(batch))
            self._watch_order([sender], batch.items, times)
            self._warn_of_order(
                [each for each in self._watches if each.finds_spared(times, self._frontier, sender.promised)]
            )
            output.append(as_rows(batch) if self._columns_wanted is None else batch)
            self.position += len(batch)
            sender.items += len(batch)
            if sender.items < len(entry):
                return True
        elif isinstance(entry, Example):
            self._give_example_to_join(entry.item)
        elif isinstance(entry, ReadAt):
            self._note_moments(sender, entry)
        elif not isinstance(entry, CarriedWatermarks):
            if isinstance(entry, SenderEnd):
                sender.over = entry.run == self._run
            elif entry.time is None:
                sender.is_idle = True
            else:
                sender.promised = max(sender.promised, entry.time)
                sender.is_idle = False
            first_new = len(output)
            self._add_watermarks(output)
            for watermark in output[first_new:]:
                watermark.read_at = sender.watermark_read_at
        sender.finish_entry()
        return True

    def _note_moments(self, sender: _Sender, entry: ReadAt) -> None:
        """Put the times of a block on this process's clock. The sender's clock may be ahead, but none is after now."""
        if entry.run != self._run:  # as on one loop, latency does not include the time between two runs
            return
        now = self.clock.now()
        shift = now - self.clock.wall()
        read_at = tuple([min(now, each + shift) for each in thinned(entry.items, now - shift)])
        sender.stay = (sender.waiting[0].items, read_at, entry.sent + shift)
        sender.timed = 0
        sender.watermark_read_at = tuple(min(now, each + shift) for each in entry.watermarks)

    def _take_merged(self, output: list[Any], room: int) -> bool:
        """Add at most `room` items whose watermarks all senders have reached. Return whether there were any."""
        reached = min((each.carried or [each.promised])[-1] for each in self._rotation if not each.over)
        rows: list[tuple[float, _Sender, Any, float]] = []
        for sender in self._senders.values():
            if carried := sender.carried:
                batch: Any = sender.waiting[0].entries[sender.entries]
                part = slice(sender.items, min(sender.items + room, bisect_right(carried, reached)))
                rows += zip(carried[part], repeat(sender), batch.items[part], batch.times[part])
        if not rows:
            return False
        watermarks, senders, items, times = zip(*sorted(rows, key=itemgetter(0))[:room], strict=True)
        self._watch_order(senders, list(items), times, watermarks)
        counts = Counter[_Sender](senders)
        merged = Batch(list(items), all_behind(list(times), watermarks))
        if stays := [sender.next_stay(count) for sender, count in counts.items() if sender.stay[1]]:
            _, merged.read_at, merged.sent_at = joined(stays)
        output.append(merged)
        # Flow control may stop this shard here, while other shards wait for its watermark to take their next items.
        if watermarks[-1] > self._frontier:
            self._frontier = watermarks[-1]
            output.append(Watermark(self._frontier))
            output[-1].read_at = merged.read_at
        self.position += len(items)
        for sender, count in counts.items():
            sender.items += count
            if sender.items == len(sender.carried):
                sender.finish_entry()
        return True

    def _watch_order(
        self, senders: Sequence[_Sender], items: Any, times: Any, ranks: Sequence[float] | None = None
    ) -> None:
        self._warn_of_order([each for each in self._watches if each.finds_mixed(senders, items, times, ranks)])

    def _warn_of_order(self, watches: list[OrderWatch]) -> None:
        """Warn once of the nodes whose items have come in an order that one loop may not have."""
        for watch in watches:
            self._watches.remove(watch)
            runner: Any = self._outbox  # `tell` would name this node
            if watch.risk.needs_tie:
                runner.core.graph._tie_warnings[watch.risk.node] = watch.risk.message
            else:
                runner.core.report(SHARD_ORDER, watch.risk.message, level="warning", node=watch.risk.node)

    def _give_example_to_join(self, item: Any) -> None:
        """Show the join a sample item, from which it learns the shape of this input on every shard.

        The sample bypasses the edge, because there it would count as an item.
        """
        if (port := self.join_input) is not None:
            runner: Any = self._outbox  # the engine's runner of this node, which leads to the other nodes
            runner.core.by_name[port.node.name].node._learn_from_example(port.name, item)

    def _add_watermarks(self, output: list[Any]) -> None:
        """Add the watermarks that follow from what the senders have promised."""
        counting = [sender for sender in self._rotation if not sender.over]
        if not counting:
            # Event time ends with the newest of all senders, whichever of them has ended last.
            newest = max(sender.promised for sender in self._rotation)
            if newest > self._frontier:
                self._frontier = newest
                output.append(Watermark(newest))
            return
        is_idle = all(sender.is_idle for sender in counting)
        # Idle senders are passed over only if each has its own watermarks. Otherwise they all wake up together, and the
        # first to do so must not leave the others behind.
        if self._marks == "own":
            counting = [sender for sender in counting if not sender.is_idle]
        lowest = min((sender.promised for sender in counting), default=-inf)
        has_woken = self._is_idle and not is_idle  # any watermark with a time tells the receivers so
        if lowest > self._frontier or has_woken:
            self._frontier = max(lowest, self._frontier)
            self._is_idle = False
            output.append(Watermark(self._frontier))
        if is_idle and not self._is_idle:
            output.append(Watermark(None))
        self._is_idle = is_idle


def wake_receives(core: Core) -> None:
    """Have the Receives of a shard polled, because blocks may have come."""
    for source in core.sources:
        if source.source.gives_marks and source.wait_until is not None:  # its last poll returned Wait
            source.ask_again()
            core.mark_changed(source.bit)  # schedules this runner
