"""Send barriers through the graph of a run, and notice when every node has met them.

A barrier is a marker that all sources send between two batches, and that travels with the items. A node "meets" it when
it has arrived on all inputs. The node then takes the new configuration or the snapshot that the barrier asks for, and
passes it on. So the snapshots of one barrier are consistent with each other, and form a checkpoint.

A `last` barrier ends the nodes that meet it. With `suspend` they keep their windows open for a later run.

`Core` is the scheduler, which gives turns to the nodes, and a runner is its wrapper around one node. The core reports
to its host, the object that drives it, by queueing *facts* with `_add`. Those of barriers are `BarrierMet` and
`AllEnded`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from streamweave_lab.engine.core.facts import FactCollector
from streamweave_lab.engine.core.interfaces import (
    AllEnded,
    BarrierMet,
    Host,
    NodeSnapshot,
)
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Barrier
from streamweave_lab.graph.node import Node


class BarrierTracker(FactCollector):
    """The part of `Core` that sends barriers, and keeps the snapshots that nodes take at them."""

    runners: list[NodeRunner]
    """One for each node: first the sources, and then each node after those that send to it."""
    sources: list[SourceRunner]

    def __init__(self, host: Host, node_count: int) -> None:
        super().__init__(host)
        self._unended_nodes = node_count
        self.epoch = 0
        """The number (epoch) of the newest barrier that the sources have sent."""
        self.awaited = Barrier(0)
        """The newest barrier that is not a last one."""
        self.suspension: Barrier | None = None
        """The last barrier of a suspend, once it is sent."""
        self.missing: set[int] = set()
        """The indexes of the nodes that have not met `awaited`. Copy the set before reading it from another thread."""
        self.needs_final_snapshots = False
        """Whether nodes take a snapshot when they end."""
        self.may_hand_over = False
        """Whether a newer run may ask for the state of the nodes, although there is no store."""
        self.keeps_open = False
        """Whether windows stay open when the sources end, because a later run will continue them."""
        self.end_holders = 0
        """How many calls of `hold_ends` have not been released."""
        self.barrier_snapshots: dict[str, NodeSnapshot] = {}
        """By node: its snapshot at the newest barrier that asked for one."""
        self.final_snapshots: dict[str, NodeSnapshot] = {}
        """By node: its snapshot when it ended."""
        self.newest_snapshots: dict[str, NodeSnapshot] = {}
        """By node: the snapshot from which it restarts after a failure."""

    def mark_changed(self, bits: int, *, at_once: bool = False) -> None:
        """Find out anew whether these nodes, one bit for each, can take a turn. `Core` implements this."""
        raise NotImplementedError

    def send_barrier(self, *, config: Any = None, snapshot: bool = False) -> int | None:
        """Send a barrier through the graph. The fact `BarrierMet` follows when every node has met it.

        Return its epoch, or None if every node has ended.
        """
        working = {runner.index for runner in self.runners if not runner.ended}
        if not working or self.halted:  # `halted`: the run has failed or was stopped
            return None
        self.missing = working
        self.awaited = Barrier(self.epoch + 1, config=config, snapshot=snapshot)
        if snapshot:
            self.barrier_snapshots = {}
        self._inject(self.awaited)
        return self.epoch

    @contextmanager
    def between_turns(self) -> Iterator[None]:
        """Let no node run during this block. Afterwards find out anew which nodes can."""
        was_in_turn = self._in_turn
        self._in_turn = True
        try:
            yield
        finally:
            self._in_turn = was_in_turn
        self.mark_changed((1 << len(self.runners)) - 1)  # all nodes

    def end_sources(self, *, suspend: bool = False) -> None:
        """Have every source send its last barrier, and let nodes end when they have met it.

        With `suspend` their windows stay open. A barrier that is under way is still waited for.
        """
        self._inject(Barrier(self.epoch + 1, last=True, suspend=suspend))

    def end_of_input(self) -> Barrier:
        """Return the last barrier of a source that has no more items."""
        return Barrier(self.epoch, last=True, suspend=self.keeps_open)

    def hold_ends(self) -> None:
        """Keep the nodes open until `release_ends`, even if the sources have no more items. A drain still ends them."""
        self.end_holders += 1

    def release_ends(self) -> None:
        """Undo one `hold_ends`. After the last, the sources end that have no more items."""
        self.end_holders -= 1
        if not self.end_holders and not self.halted:
            with self.between_turns():
                for source in self.sources:
                    if source.is_exhausted:
                        self._send_from(source, self.end_of_input())

    def end_unneeded_sources(self) -> None:
        """End the sources whose items only reach nodes that need no more."""
        # Begin with the nodes at the ends of the graph that still want items.
        needed = {runner.index for runner in self.runners if not runner.out_channels and not runner.needs_no_more}
        for runner in reversed(self.runners):  # from the sinks upstream
            if not runner.needs_no_more and any(channel.receiver in needed for channel in runner.out_channels):
                needed.add(runner.index)
        for source in self.sources:
            if source.index not in needed and not source.finished:
                name = source.node.name
                self.report("source.ended", f"{name} stopped: no downstream node needs more items", node=name)
                source.not_needed()
                self._send_from(source, Barrier(self.epoch, last=True))

    # What the runners call

    def barrier_passed(self, node: int, epoch: int) -> None:
        """Note that a node has met the barrier of an epoch."""
        if epoch == self.awaited.epoch:
            self._confirm(node)

    def node_ended(self, node: int) -> None:
        """Note that a node has finished all its work."""
        self._unended_nodes -= 1
        if self.missing:
            self._confirm(node)
        if not self._unended_nodes:
            self._add(AllEnded())

    def take_snapshot(self, runner: NodeRunner) -> None:
        """Take the snapshot of a node that has met a barrier."""
        self.barrier_snapshots[runner.node.name] = self.newest_snapshots[runner.node.name] = capture(runner)
        runner.note_snapshot()

    def take_final_snapshot(self, runner: NodeRunner) -> None:
        """Take the snapshot of a node that has met its last barrier."""
        self.final_snapshots[runner.node.name] = capture(runner, is_final=True)

    def take_snapshot_before_closing(self, runner: NodeRunner) -> None:
        """Take the snapshot of a node that ends before the others, if a newer run may ask for its state.

        Most nodes can still be asked later. One that closes something, such as a file, cannot.
        """
        closes_something = type(runner.node).closed is not Node.closed
        may_be_asked_later = self.may_hand_over and not self.needs_final_snapshots and self._unended_nodes > 1
        if may_be_asked_later and closes_something and runner.open:
            try:
                self.take_final_snapshot(runner)
            except user_failure():  # a hand-over asks again, and reports the error
                return

    def _confirm(self, node: int) -> None:
        """Stop waiting for a node at the barrier under way. After the last node, report `BarrierMet`."""
        if node in self.missing:
            self.missing.discard(node)
            if not self.missing:
                # Copied now, because nodes that end later must not be in this checkpoint.
                snapshots = {**self.final_snapshots, **self.barrier_snapshots} if self.awaited.snapshot else {}
                self._add(BarrierMet(self.awaited.epoch, snapshots))

    def _inject(self, barrier: Barrier) -> None:
        """Have every source send a barrier."""
        self.epoch = barrier.epoch
        if barrier.suspend:
            self.suspension = barrier
        with self.between_turns():
            for source in self.sources:
                self._send_from(source, barrier)

    def _send_from(self, source: SourceRunner, barrier: Barrier) -> None:
        """Have one source send a barrier. If that raises, the run fails."""
        try:
            source.inject(barrier)
        except NodeFailed as failed:
            self.fail(failed.failure.node, failed.failure.error, failed.failure.item)
        except user_failure() as error:
            self.fail(source.node.name, error)
