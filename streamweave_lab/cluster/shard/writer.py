"""Commit the checkpoints of a shard together with its blocks, the items that it has sent to other shards.

A shard is a copy of the graph for some of the keys. The engine hands each of its checkpoints (a `Cut`: the snapshots of
all nodes) to `ShardWriter.write`. On a worker, that call is made in a thread.
The snapshots of the shard's `Send` and `Receive` nodes say which blocks it had sent and read at that point. The writer
passes all this to a `CommitLog` as one `Commit`: to `ShardLog` on workers, or to `MemoryLog` in virtual time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from threading import Event, Lock
from types import MappingProxyType
from typing import NamedTuple, Protocol, cast
from weakref import ref

from streamweave_lab.cluster.exchange import Outgoing, ReceiverProgress, Send
from streamweave_lab.cluster.exchange.blocks import ExchangeBlock
from streamweave_lab.cluster.exchange.split_progress import SplitProgress, split_progress_of
from streamweave_lab.cluster.shard.lineage import Lineage
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut
from streamweave_lab.engine.execution import Execution
from streamweave_lab.errors import StoreHeldError, WentBackError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.pieces import takes_pieces
from streamweave_lab.state.store import Info, Store

_MAX_HOLD_SECONDS = 0.02
_FIXED_BYTES = 500_000
"""The statements of a commit take about as long as writing so many bytes."""


class StaleShardError(StoreHeldError):
    """A newer run has taken over this shard, so this one can save nothing any more."""

    def __init__(self, graph: str, shard: int) -> None:
        super().__init__(f"{graph}: a newer run has taken over shard {shard}, so this one cannot save its state")


class Commit(NamedTuple):
    """All that a shard commits at once."""

    cut: Cut
    blocks: Sequence[tuple[str, int, ExchangeBlock]] = ()
    """The blocks that it has sent: edge, receiving shard, and block."""
    read: Sequence[tuple[str, int, int]] = ()
    """Edge, sender, and the number of the last block that it has read from that sender. These blocks are deleted."""
    stopped: Sequence[str] = ()
    """The edges on which it needs no more items."""
    watched: Collection[str] = ()
    """The edges for which the answer should list the unread blocks of all senders, not only those of this shard."""
    hold_event_loop: Callable[[], AbstractContextManager[None]] = nullcontext
    """Inside this context, the shard's event loop waits, so that it does not compete with the commit for the GIL."""
    progress: SplitProgress = MappingProxyType({})
    """How far it has read its splits."""
    allowances: Mapping[str, int] = MappingProxyType({})
    """By edge: how many items it may have in flight."""
    copy: str = ""
    """The name of the copy of the shard that commits."""
    predecessors: Lineage = MappingProxyType({})
    """The last commit of that copy, and those of other shards that it has seen. The store must have them all."""


class CommitLog(Protocol):
    """The commits of all shards of a graph."""

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, ReceiverProgress]]:
        """Save the snapshots and publish the blocks, both or neither. Return how far others have read, by edge.

        Raises: StaleShardError if the shard was taken over; StateError if it cannot be written.
        """


class ShardWriter(CheckpointWriter):
    """The checkpoints of one run of a shard. They are refused as soon as a newer run has taken the shard over."""

    def __init__(
        self, log: CommitLog, graph: Graph, shard: int, epoch: int, outgoing: Outgoing, copy: str = ""
    ) -> None:
        super().__init__()
        self._log = log
        self.shard = shard
        self.epoch = epoch
        """Rises with each takeover of the shard. The log refuses a commit with an older one."""
        self.copy = copy
        """The name under which the store counts these commits."""
        self.number = 0
        """The number of the last commit that the store has acknowledged."""
        self.seen: Callable[[], Lineage] = dict
        """Returns the newest commits whose blocks the shard may have got."""
        self.progress: Callable[[], SplitProgress] = dict
        """Returns how far the shard has read its splits."""
        self._outgoing = outgoing
        """Keeps the blocks that the shard has sent, numbered for each edge, until they are committed."""
        self._edge_by_send = {node.name: cast(Send, node).edge for node in graph if node.hears_marks}
        # A Receive node is named "<edge>.receive".
        self._edge_by_receive = {
            node.name: node.name.rpartition(".")[0] for node in graph if isinstance(node, Source) and node.gives_marks
        }
        self._loop = asyncio.get_running_loop()
        self.committing = Lock()
        """Held during a commit, which may outlast the run."""
        self.error: Exception | None = None
        """Why the last commit failed; None if it did not."""
        self.seconds = 0.0
        """The processor time of the last commit, without the share of its blocks, which rarer commits do not save."""
        self.waited = 0.0
        """The seconds that the last commit spent in the store, and in the queue for a connection."""

    @property
    def lost(self) -> bool:
        """Whether a commit has found the shard taken over, or its predecessors gone."""
        return isinstance(self.error, StaleShardError | WentBackError)

    @property
    def store(self) -> Store | None:
        """The store of the commits. In virtual time they stay in memory."""
        return getattr(self._log, "store", None)

    @property
    def takes_pieces(self) -> bool:
        """Whether the store can keep large state in pieces, so that a commit writes only the changed ones."""
        return takes_pieces(self.store)

    @property
    def predecessors(self) -> Lineage:
        """The commits on which the shard's present state builds."""
        return {**self.seen(), self.copy: self.number}

    def watch(self, run: Execution) -> None:
        """Put the progress of this run's splits into the commits."""
        weak = ref(run)  # the run refers to its writer, and must be freed when it has ended
        self.progress = lambda: split_progress_of(alive) if (alive := weak()) else {}

    def write(self, cut: Cut) -> Info:
        """Commit the snapshots, and the blocks that belong to them. Raises: StaleShardError, StateError."""
        outgoing = self._outgoing
        began = SYSTEM_CLOCK.used_by_thread()
        # The state of a Send node is the number of its last block.
        last_block_by_edge = {edge: cut.snapshots[name].state for name, edge in self._edge_by_send.items()}
        blocks = [
            (edge, receiver, block)
            for edge, number in last_block_by_edge.items()
            for receiver, block in outgoing.up_to(edge, number)
        ]
        read = []
        stopped = []
        for name, edge in self._edge_by_receive.items():
            state = cut.snapshots[name].state  # as `Receive.snapshot` returns it
            for sender, (last_block_read, *_) in state["senders"].items():
                read.append((edge, sender, last_block_read))
            if state["stopped"]:
                stopped.append(edge)
        # `later_edges` are the edges between shards that lie further downstream.
        commit = Commit(
            cut,
            blocks,
            read,
            stopped,
            watched=outgoing.later_edges,
            hold_event_loop=self._hold_event_loop,
            progress=self.progress(),
            allowances=outgoing.allowances.copy(),
            copy=self.copy,
            predecessors=self.predecessors,
        )
        commit_began = SYSTEM_CLOCK.now()
        try:
            with self.committing:
                info, outgoing.readings = self._log.commit(self.shard, self.epoch, commit)
        except Exception as error:
            self.error = error
            raise
        self.number += 1
        for edge, number in last_block_by_edge.items():
            outgoing.drop(edge, number)
        self.error = None
        own_bytes = _FIXED_BYTES + info.bytes
        own_share = own_bytes / (own_bytes + sum(len(block.data) for *_, block in blocks))
        self.seconds = (SYSTEM_CLOCK.used_by_thread() - began) * own_share
        self.waited = SYSTEM_CLOCK.now() - commit_began
        return info

    @contextmanager
    def _hold_event_loop(self) -> Iterator[None]:
        """Block the event loop on purpose until this context ends, but at most for `_MAX_HOLD_SECONDS`."""
        done = Event()
        self._loop.call_soon_threadsafe(done.wait, _MAX_HOLD_SECONDS)
        try:
            yield
        finally:
            done.set()
