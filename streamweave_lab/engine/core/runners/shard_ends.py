"""Sources that give watermarks themselves, and sinks that hear them: the ends of an edge between two shards."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.batch import Barrier, Watermark

if TYPE_CHECKING:
    from streamweave_lab.graph.batch import Batch
    from streamweave_lab.graph.node import Node


class SendingEndRunner(NodeRunner):
    """A sink whose `hear_mark` gets each watermark. Its `room` limits what the sources bring in."""

    node: Any

    def __init__(self, core: Turns, index: int, node: Node) -> None:
        super().__init__(core, index, node)
        self._ignores_watermarks = False

    def _mark_all(self, mark: Watermark | Barrier) -> None:
        super()._mark_all(mark)
        if isinstance(mark, Watermark):
            self.node.hear_mark(mark)


class ReceivingEndRunner(SourceRunner):
    """A source whose items have their event times already."""

    source: Any

    def step(self) -> int:
        """Bring in batches and watermarks. Return the number of items."""
        before = self.items_out["out"]
        super().step()
        return self.items_out["out"] - before

    def opened(self) -> None:
        """Wait for the first watermark of the source."""

    def _wait(self, seconds: float) -> None:
        if seconds == inf:  # until `ask_again`
            self.wait_until = inf
        else:
            super()._wait(seconds)

    def not_needed(self) -> None:
        """Let the source stop its senders too."""
        self.source.stop()

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier. A drain does not end this source: it ends when its senders have."""
        if barrier.last and not barrier.suspend and not self.source.is_over:
            return
        super().inject(barrier)

    def deliver(self, items: list[Batch | Watermark]) -> None:
        """Send batches and watermarks as they are."""
        core, out = self.core, self.outs["out"]
        self._spend(sum(len(entry) for entry in items if not isinstance(entry, Watermark)))
        for entry in items:
            if isinstance(entry, Watermark):
                if entry.time is not None:
                    self.frontier = self.promised = max(self.frontier, entry.time)
                self._mark_all(entry)
            else:
                self.items_out["out"] += len(entry)
                for channel in out:
                    channel.put(entry)
        for channel in out:
            core.changed |= channel.receiver_bit
