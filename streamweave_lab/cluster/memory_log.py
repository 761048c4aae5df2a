"""MemoryLog: stands in for the store when all shards run in one process, as in `run_to_end(shards=…)`.

A shard is a copy of the graph that handles a part of the keys. With `commit`, it saves the snapshots of its nodes
together with its *blocks*: numbered groups of items that it sends along an edge to other shards. A receiving shard
fetches blocks with `new`, and they stay here until its own commit says that they were read. On real workers, `ShardLog`
and `BlockReader` do the same in a database.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

from streamweave_lab.cluster.exchange import Reading
from streamweave_lab.cluster.exchange.blocks import Block
from streamweave_lab.cluster.moving import SavedRun, UnreadBlock, layout_of
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.shard.writer import Commit, StaleShardError
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.state.store import Info


class MemoryLog:
    """What the shards of one process have committed: their newest snapshots, and the blocks that they have sent."""

    def __init__(self) -> None:
        self.epochs: dict[int, int] = {}
        """By shard: its epoch, the number of calls of `take_over`. Only a commit with the present epoch is accepted."""
        self.newest: dict[int, tuple[int, dict[str, NodeSnapshot]]] = {}
        """By shard: the number of its newest checkpoint, and the snapshots in it."""
        self.run = 1
        """The number of the present run of the graph."""
        self.announce: Callable[[], None] = lambda: None
        """Called after each commit."""
        self._blocks: dict[tuple[str, int], dict[int, list[Block]]] = {}
        """The unread blocks by edge and sender, and then by receiver."""
        self._stopped: dict[tuple[int, str], set[int]] = {}
        """By run and edge: the receivers that need no more items."""

    @classmethod
    def continuing(cls, saved: SavedRun, run: int) -> MemoryLog:
        """Return a log from which the run with this number resumes. `saved` must fit the plan of that run."""
        log = cls()
        log.run = run
        log.newest = {shard: (1, dict(snapshots)) for shard, snapshots in saved.snapshots.items()}
        for edge, sender, receiver, block in saved.blocks:
            log._blocks.setdefault((edge, sender), {}).setdefault(receiver, []).append(block)
        return log

    def saved(self, plan: SpreadPlan) -> SavedRun:
        """Return what the shards of a plan have committed. That is consistent at any moment."""
        blocks = [
            UnreadBlock(edge, sender, receiver, block)
            for (edge, sender), unread in self._blocks.items()
            for receiver, pending in unread.items()
            for block in pending
        ]
        return SavedRun(layout_of(plan), plan.shards, {shard: each for shard, (_, each) in self.newest.items()}, blocks)

    def take_over(self, shard: int) -> int:
        """Begin a new epoch of a shard: earlier runs of it can commit nothing any more."""
        self.epochs[shard] = self.epochs.get(shard, 0) + 1
        return self.epochs[shard]

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, Reading]]:
        """Keep a shard's snapshots, publish its blocks, and delete those that it has read.

        Returns: the checkpoint's entry, and the result of `readings`. Raises: StaleShardError after a takeover.
        """
        cut = commit.cut  # the snapshots of all nodes at one barrier
        if self.epochs[shard] != epoch:
            raise StaleShardError(cut.graph, shard)
        last_number, _ = self.newest.get(shard, (0, {}))
        number = last_number + 1
        self.newest[shard] = number, dict(cut.snapshots)
        for edge, receiver, block in commit.blocks:  # in one process, receivers need no encoded `data`
            self._blocks.setdefault((edge, shard), {}).setdefault(receiver, []).append(block._replace(data=b""))
        for edge in commit.stopped:  # the edges on which this shard needs no more items
            self._stopped.setdefault((self.run, edge), set()).add(shard)
        for edge, sender, last_read in commit.read:
            self._blocks.setdefault((edge, sender), {})[shard] = self._blocks_after(edge, sender, shard, last_read)
        self.announce()
        # `cut.epoch` is the number of the barrier, and not the epoch of the shard.
        info = Info(id=number, taken_at=0.0, bytes=0, reason=cut.reason, epoch=cut.epoch)
        return info, self.readings(shard, commit.watched)

    def readings(self, shard: int, watched: Collection[str]) -> dict[str, Reading]:
        """Return by edge the `reading` of a shard, with the numbers of the unread blocks that it has sent.

        On the `watched` edges, the unread blocks of all other senders are listed too.
        """
        own_edges = {edge for edge, sender in self._blocks if sender == shard}
        stopped_edges = {edge for run, edge in self._stopped if run == self.run}
        reading_by_edge = {}
        for edge in own_edges | stopped_edges | {*watched}:
            unread = self.unread_blocks(edge).items()
            blocks = {sender: each for sender, each in unread if edge in watched or sender == shard}
            reading = replace(self.reading(edge, shard), blocks=blocks)
            if blocks or reading.stopped:
                reading_by_edge[edge] = reading
        return reading_by_edge

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, Block]]:
        """Return blocks with their senders, in order; `after` has the number of the last block read of each sender."""
        return [
            (sender, block)
            for sender, number in after.items()
            for block in self._blocks_after(edge, sender, receiver, number)
        ]

    def reading(self, edge: str, sender: int) -> Reading:
        """Return how many items of `sender` are unread on an edge, and which receivers need no more items."""
        stopped = frozenset(self._stopped.get((self.run, edge), ()))
        unread = [
            pending for receiver, pending in self._blocks.get((edge, sender), {}).items() if receiver not in stopped
        ]
        return Reading(sum(block.items for pending in unread for block in pending), stopped)

    def unread_blocks(self, edge: str) -> dict[int, tuple[int, int]]:
        """Return by sender the numbers of its oldest and newest unread block on an edge, if they have any items."""
        stopped = self._stopped.get((self.run, edge), ())
        numbers_by_sender = {}
        for (name, sender), unread in self._blocks.items():
            if name != edge:
                continue
            queues = [blocks for receiver, blocks in unread.items() if blocks and receiver not in stopped]
            if any(block.items for blocks in queues for block in blocks):
                oldest = min(blocks[0].number for blocks in queues)
                newest = max(blocks[-1].number for blocks in queues)
                numbers_by_sender[sender] = oldest, newest
        return numbers_by_sender

    def _blocks_after(self, edge: str, sender: int, receiver: int, number: int) -> list[Block]:
        blocks = self._blocks.get((edge, sender), {}).get(receiver, [])
        return blocks[bisect_right(blocks, number, key=lambda block: block.number) :]
