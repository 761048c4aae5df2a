"""MemoryLog: stands for the store of shards that run in one process."""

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
        """How often each shard was taken over."""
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
        """Return a log from which the run with this number resumes. `move_state` makes a state for its plan."""
        log = cls()
        log.run, log.newest = run, {shard: (1, dict(each)) for shard, each in saved.snapshots.items()}
        for edge, sender, receiver, block in saved.blocks:
            log._blocks.setdefault((edge, sender), {}).setdefault(receiver, []).append(block)
        return log

    def saved(self, plan: SpreadPlan) -> SavedRun:
        """Return what the shards of a plan have committed. That is consistent at any moment."""
        blocks = [
            UnreadBlock(edge, sender, receiver, block)
            for (edge, sender), unread in self._blocks.items()
            for receiver, some in unread.items()
            for block in some
        ]
        return SavedRun(layout_of(plan), plan.shards, {shard: each for shard, (_, each) in self.newest.items()}, blocks)

    def take_over(self, shard: int) -> int:
        """Begin a new epoch of a shard: earlier runs of it can commit nothing any more."""
        self.epochs[shard] = epoch = self.epochs.get(shard, 0) + 1
        return epoch

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, Reading]]:
        """Keep the snapshots as they are, and publish the blocks; see `CommitLog`."""
        cut = commit.cut
        if self.epochs[shard] != epoch:
            raise StaleShardError(cut.graph, shard)
        number = self.newest.get(shard, (0, {}))[0] + 1
        self.newest[shard] = number, dict(cut.snapshots)
        for edge, receiver, block in commit.blocks:
            self._blocks.setdefault((edge, shard), {}).setdefault(receiver, []).append(block._replace(data=b""))
        for edge in commit.stopped:
            self._stopped.setdefault((self.run, edge), set()).add(shard)
        for edge, sender, read in commit.read:
            self._blocks.setdefault((edge, sender), {})[shard] = self._after(edge, sender, shard, read)
        self.announce()
        return Info(number, 0.0, 0, cut.reason, cut.epoch), self.readings(shard, commit.watched)

    def readings(self, shard: int, watched: Collection[str]) -> dict[str, Reading]:
        """Return how far others have read what a shard has sent, and what all have sent on the `watched` edges."""
        own = {edge for edge, sender in self._blocks if sender == shard}
        stopped = {edge for run, edge in self._stopped if run == self.run}
        found = {}
        for edge in own | stopped | {*watched}:
            unread = self.unread_blocks(edge).items()
            blocks = {sender: each for sender, each in unread if edge in watched or sender == shard}
            reading = replace(self.reading(edge, shard), blocks=blocks)
            if blocks or reading.stopped:
                found[edge] = reading
        return found

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, Block]]:
        """Return blocks with their senders, in order; `after` has the number of the last block read of each sender."""
        return [
            (sender, block) for sender, number in after.items() for block in self._after(edge, sender, receiver, number)
        ]

    def reading(self, edge: str, sender: int) -> Reading:
        """Return how far the receivers of an edge have come with what `sender` has sent."""
        stopped = frozenset(self._stopped.get((self.run, edge), ()))
        unread = [some for receiver, some in self._blocks.get((edge, sender), {}).items() if receiver not in stopped]
        return Reading(sum(block.items for some in unread for block in some), stopped)

    def unread_blocks(self, edge: str) -> dict[int, tuple[int, int]]:
        """Return `Reading.blocks` for all senders on an edge."""
        stopped, found = self._stopped.get((self.run, edge), ()), {}
        for (name, sender), unread in self._blocks.items():
            if name != edge:
                continue
            some = [each for to, each in unread.items() if each and to not in stopped]
            if any(block.items for each in some for block in each):
                found[sender] = min(each[0].number for each in some), max(each[-1].number for each in some)
        return found

    def _after(self, edge: str, sender: int, receiver: int, number: int) -> list[Block]:
        blocks = self._blocks.get((edge, sender), {}).get(receiver, [])
        return blocks[bisect_right(blocks, number, key=lambda block: block.number) :]
