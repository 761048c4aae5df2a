"""Commit the checkpoints of a shard together with the blocks that it has sent, on a worker or in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from threading import Event
from typing import TYPE_CHECKING, NamedTuple, Protocol

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.exchange import Outgoing, Reading, Receive, Send
from streamweave_lab.cluster.exchange.blocks import Block
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut
from streamweave_lab.errors import StoreHeldError
from streamweave_lab.state.pieces import takes_pieces

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.state.store import Info, Store

_YIELD_SECONDS = 0.02


class StaleShardError(StoreHeldError):
    """A newer run has taken over this shard, so this one can save nothing any more."""

    def __init__(self, graph: str, shard: int) -> None:
        super().__init__(f"{graph}: a newer run has taken over shard {shard}, so this one cannot save its state")


class Commit(NamedTuple):
    """All that a shard commits at once."""

    cut: Cut
    blocks: Sequence[tuple[str, int, Block]] = ()
    """Those that it has sent, each with its edge and its receiver."""
    read: Sequence[tuple[str, int, int]] = ()
    """Edge, sender, and the number of the last block that it has read from that sender. These blocks are deleted."""
    stopped: Sequence[str] = ()
    """The edges on which it needs no more."""
    watched: Collection[str] = ()
    """The edges of which it wants to know what all shards have sent."""
    hurry: Callable[[], AbstractContextManager[None]] = nullcontext
    """Keeps the shard's event loop from competing with a commit for which all other shards wait."""


class CommitLog(Protocol):
    """The commits of all shards of a graph."""

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, Reading]]:
        """Save the snapshots and publish the blocks, both or neither. Return how far others have read, by edge.

        Raises: StaleShardError if the shard was taken over; StateError if it cannot be written.
        """


class ShardWriter(CheckpointWriter):
    """The checkpoints of one run of a shard. They are refused as soon as a newer run has taken the shard over."""

    def __init__(self, log: CommitLog, graph: Graph, shard: int, epoch: int, outgoing: Outgoing) -> None:
        super().__init__()
        self._log, self.shard, self.epoch, self._outgoing = log, shard, epoch, outgoing
        self._sends = {node.name: node.edge for node in graph if isinstance(node, Send)}
        self._receives = {node.name: node.name.rpartition(".")[0] for node in graph if isinstance(node, Receive)}
        self._loop = asyncio.get_running_loop()
        self.error: Exception | None = None
        """Why the last commit failed; None if it did not."""
        self.seconds = 0.0
        """The processor time of the last commit."""
        self.waited = 0.0
        """How long the last commit was in the store, and in the queue for a connection."""

    @property
    def lost(self) -> bool:
        """Whether a commit has found the shard taken over."""
        return isinstance(self.error, StaleShardError)

    @property
    def store(self) -> Store | None:
        """The store of the commits. In virtual time they stay in memory."""
        return getattr(self._log, "store", None)

    @property
    def takes_pieces(self) -> bool:
        """Whether the commits go to a store that keeps state in pieces."""
        return takes_pieces(self.store)

    def write(self, cut: Cut) -> Info:
        """Commit the snapshots, and the blocks that belong to them. Raises: StaleShardError, StateError."""
        outgoing, began = self._outgoing, SYSTEM_CLOCK.used_by_thread()
        sent = {edge: cut.snapshots[name].state for name, edge in self._sends.items()}
        positions = {edge: cut.snapshots[name].state for name, edge in self._receives.items()}
        commit = Commit(
            cut,
            [(edge, to, block) for edge, number in sent.items() for to, block in outgoing.up_to(edge, number)],
            [(edge, sender, each[0]) for edge, at in positions.items() for sender, each in at["senders"].items()],
            [edge for edge, at in positions.items() if at["stopped"]],
            outgoing.later_edges,
            self._ahead_of_the_loop,
        )
        asked = SYSTEM_CLOCK.now()
        try:
            info, outgoing.readings = self._log.commit(self.shard, self.epoch, commit)
        except Exception as error:
            self.error = error
            raise
        for edge, number in sent.items():
            outgoing.drop(edge, number)
        self.error, self.seconds = None, SYSTEM_CLOCK.used_by_thread() - began
        self.waited = SYSTEM_CLOCK.now() - asked
        return info

    @contextmanager
    def _ahead_of_the_loop(self) -> Iterator[None]:
        done = Event()
        self._loop.call_soon_threadsafe(done.wait, _YIELD_SECONDS)
        try:
            yield
        finally:
            done.set()
