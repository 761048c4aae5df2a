"""MemoryLog: stands in for the store when all shards run in one process, as in `run_to_end(shards=…)`.

A shard is a copy of the graph that handles a part of the keys. With `commit`, it saves the snapshots of its nodes
together with its *blocks*: numbered groups of items that it sends along an edge to other shards. A receiving shard
fetches blocks with `new`, and they stay here until its own commit says that they were read. On real workers, `ShardLog`
and `BlockReader` do the same in a database.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Collection, Mapping, Sequence

from streamweave_lab.cluster.exchange import ReceiverProgress
from streamweave_lab.cluster.exchange.blocks import ExchangeBlock
from streamweave_lab.cluster.exchange.split_progress import SplitProgress
from streamweave_lab.cluster.shard.commit import Unread, readings_from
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
        self.progress: dict[int, SplitProgress] = {}
        """By shard: how far it had read its splits at its last commit in the present epoch."""
        self.run = 1
        """The number of the present run of the graph."""
        self.announce: Callable[[], None] = lambda: None
        """Called after each commit."""
        self._blocks: dict[tuple[str, int], dict[int, list[ExchangeBlock]]] = {}
        """The unread blocks by edge and sender, and then by receiver."""
        self._stopped: dict[int, set[tuple[str, int]]] = {}
        """By run: pairs of an edge and a receiver that needs no more items on it."""

    def take_over(self, shard: int) -> int:
        """Begin a new epoch of a shard: earlier runs of it can commit nothing any more."""
        self.epochs[shard] = self.epochs.get(shard, 0) + 1
        self.progress[shard] = {}
        return self.epochs[shard]

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, ReceiverProgress]]:
        """Keep a shard's snapshots, publish its blocks, and delete those that it has read.

        Returns: the checkpoint's entry, and the result of `readings`. Raises: StaleShardError after a takeover.
        """
        cut = commit.cut  # the snapshots of all nodes at one barrier
        if self.epochs[shard] != epoch:
            raise StaleShardError(cut.graph, shard)
        last_number, _ = self.newest.get(shard, (0, {}))
        number = last_number + 1
        self.newest[shard] = number, dict(cut.snapshots)
        self.progress[shard] = commit.progress
        for edge, receiver, block in commit.blocks:  # in one process, receivers need no encoded `data`
            self._blocks.setdefault((edge, shard), {}).setdefault(receiver, []).append(block._replace(data=b""))
        for edge in commit.stopped:  # the edges on which this shard needs no more items
            self._stopped.setdefault(self.run, set()).add((edge, shard))
        for edge, sender, last_read in commit.read:
            self._blocks.setdefault((edge, sender), {})[shard] = self._blocks_after(edge, sender, shard, last_read)
        self.announce()
        # `cut.epoch` is the number of the barrier, and not the epoch of the shard.
        info = Info(id=number, taken_at=0.0, bytes=0, reason=cut.reason, epoch=cut.epoch)
        return info, self.readings(shard, commit.watched)

    def readings(self, shard: int, watched: Collection[str]) -> dict[str, ReceiverProgress]:
        """Return by edge a shard's unread items, the numbers of their blocks, and the receivers that need no more.

        On the `watched` edges, the unread blocks of all other senders are listed too.
        """
        stopped = self._stopped.get(self.run, set())
        unread = []
        for (edge, sender), by_receiver in self._blocks.items():
            if sender != shard and edge not in watched:
                continue
            queues = [blocks for receiver, blocks in by_receiver.items() if blocks and (edge, receiver) not in stopped]
            if queues:
                items = sum(block.items for blocks in queues for block in blocks)
                oldest = min(blocks[0].number for blocks in queues)
                newest = max(blocks[-1].number for blocks in queues)
                unread.append(Unread(edge, sender, items, oldest, newest))
        return readings_from(unread, stopped, shard)

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, ExchangeBlock]]:
        """Return blocks with their senders, in order; `after` has the number of the last block read of each sender."""
        return [
            (sender, block)
            for sender, number in after.items()
            for block in self._blocks_after(edge, sender, receiver, number)
        ]

    def _blocks_after(self, edge: str, sender: int, receiver: int, number: int) -> list[ExchangeBlock]:
        blocks = self._blocks.get((edge, sender), {}).get(receiver, [])
        return blocks[bisect_right(blocks, number, key=lambda block: block.number) :]
