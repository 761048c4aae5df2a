"""The store of one shard. A checkpoint is written together with the blocks that the shard has sent before it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Event, Lock

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.blocks import Block
from streamweave_lab.cluster.exchange import Outgoing, Receive, Send
from streamweave_lab.cluster.shard_log import ShardLog, ShardRecord, StaleShardError
from streamweave_lab.graph.node import Node
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.lease import always
from streamweave_lab.state.sqlite_store import SqliteStore
from streamweave_lab.state.store import Checkpoint, GraphLease, Info

_YIELD_SECONDS = 0.02


class ShardStore:
    """A Store for the run of one shard. What it writes is refused as soon as a newer run has taken the shard over."""

    def __init__(self, log: ShardLog, taken: ShardRecord, outgoing: Outgoing, last: Checkpoint | None) -> None:
        self._log, self._taken, self._outgoing, self._last = log, taken, outgoing, last
        self.nodes: dict[str, Node] = {}
        """The nodes of the run. Sinks that define `after_commit` write their rows there."""
        self.error: Exception | None = None
        """Why the last commit failed; None if it did not."""
        self._unwritten: Checkpoint | None = None
        self._writing = Lock()
        self._loop = asyncio.get_running_loop()
        self.writing_seconds = 0.0
        """The processor time of the last commit."""

    def __repr__(self) -> str:
        return f"shard {self._taken.shard} in {self._log.store!r}"

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint, and publish the blocks that belong to it; see `Store`."""
        with self._writing:
            self._unwritten = checkpoint
            return self._write(checkpoint)

    def catch_up(self) -> bool:
        """Try again to write the newest checkpoint, if that has failed. Return False while the outage lasts."""
        with self._writing, suppress(Exception):  # `error` has it
            if self._unwritten is not None:
                self._write(self._unwritten)
        return not is_outage(self.error)

    def _write(self, checkpoint: Checkpoint) -> Info:
        try:
            began = SYSTEM_CLOCK.used_by_thread()
            info = self._commit(checkpoint)
            self.writing_seconds = SYSTEM_CLOCK.used_by_thread() - began
            for name, node in self.nodes.items():
                if hasattr(node, "after_commit"):
                    node.after_commit(checkpoint.nodes[name].value(pickled=node.pickled_state)["state"])
        except Exception as error:
            self.error = error
            raise
        self.error = self._last = self._unwritten = None
        return info

    def _commit(self, checkpoint: Checkpoint) -> Info:
        blocks: list[tuple[str, int, Block]] = []
        read: list[tuple[str, int, int]] = []
        stopped: list[str] = []
        sent: dict[str, int] = {}
        for name, state in checkpoint.nodes.items():
            edge, node = name.rpartition(".")[0], self.nodes[name]
            if isinstance(node, Send):
                sent[edge] = number = state.value()["state"]
                blocks += [(edge, receiver, block) for receiver, block in self._outgoing.up_to(edge, number)]
            elif isinstance(node, Receive):
                position = state.value()["state"]
                read += [(edge, sender, each[0]) for sender, each in position["senders"].items()]
                if position["stopped"]:
                    stopped.append(edge)
        shard, epoch = self._taken.shard, self._taken.epoch
        hurry, watched = self._ahead_of_the_loop(), self._outgoing.later_edges
        info, readings = self._log.commit(shard, epoch, checkpoint, blocks, read, stopped, hurry, watched)
        self._outgoing.readings = readings
        for edge, number in sent.items():
            self._outgoing.drop(edge, number)
        return info

    @contextmanager
    def _ahead_of_the_loop(self) -> Iterator[None]:
        """Let the event loop wait briefly while this thread holds the one write lock of a SQLite file.

        SQLite releases the GIL several times in each statement. A busy loop would take it each time, and all other
        workers would wait for the lock meanwhile.
        """
        done = Event()
        if isinstance(self._log.store, SqliteStore):
            self._loop.call_soon_threadsafe(done.wait, _YIELD_SECONDS)
        try:
            yield
        finally:
            done.set()

    def latest(self, graph: str) -> Checkpoint | None:
        """Return the checkpoint from which the shard continues."""
        return self._last

    def read(self, graph: str, id: int) -> Checkpoint:  # noqa: A002 - as in Store
        """Return the checkpoint with that id; see `Store`."""
        return self._log.store.read(graph, id)

    def list(self, graph: str) -> tuple[Info, ...]:
        """Return all checkpoints; see `Store`."""
        return self._log.store.list(graph)

    def verify(self, graph: str, id: int) -> tuple[str, ...]:  # noqa: A002 - as in Store
        """Return what is wrong with a checkpoint; see `Store`."""
        return self._log.store.verify(graph, id)

    def prune(self, graph: str, keep: int) -> tuple[int, ...]:
        """Delete old checkpoints; see `Store`."""
        return self._log.store.prune(graph, keep)

    def hold(self, graph: str, alive: Callable[[], bool] = always) -> GraphLease:
        """Return the lease that the epoch of the shard is; see `Store`."""
        return _EpochLease(self)

    def close(self) -> None:
        """Release the database."""
        self._log.store.close()


class _EpochLease:
    """The right of a shard's run to write, until a newer run takes the shard over."""

    def __init__(self, store: ShardStore) -> None:
        self._store, self.is_lost = store, False

    def __enter__(self) -> GraphLease:
        return self

    def __exit__(self, *_: object) -> None:
        self.leave()

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint. Raises: StaleShardError."""
        try:
            return self._store.write(checkpoint)
        except StaleShardError:
            self.is_lost = True
            raise

    def leave(self) -> None:
        """Do nothing: the next run of the shard raises its epoch."""


__all__ = ["ShardStore"]
