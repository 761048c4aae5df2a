"""SetTimeRunner: runs a SetTime, which takes items as a step does, and makes watermarks as a source does.

The watermarks of its inputs end here. It is silent or idle only while the nodes before it have nothing for it, so that
a slow step or an outage makes no item late. On workers, all those nodes are on its shard.
"""

from __future__ import annotations

from typing import Any

from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.senders import with_senders
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.walks import time_origins


class SetTimeRunner(StampingRunner):
    """Puts watermarks between the items that its node sends."""

    def wired(self) -> None:
        """Find the nodes before this one, and tell those at which event time begins."""
        super().wired()
        self._ignores_watermarks = True
        self._upstream = with_senders(self.core.runners, self)
        self._sources = [runner for runner in self._upstream if isinstance(runner, SourceRunner)]
        for source in self._sources:
            source.stampers.append(self)
        graph = self.core.graph
        users = [node.name for node in graph if isinstance(node, Sink) or node.window_granularity]
        used = {origin.name for origin in time_origins(graph, *users)}
        for runner in self._upstream:
            if isinstance(runner, StampingRunner):
                runner.is_superseded = runner.node.name not in used

    def send(self, port: str, items: list[Any], times: list[float] | None = None, may_defer: bool = True) -> None:
        """Send items; those of the port `out` with their watermarks."""
        if port != "out":
            super().send(port, items, times, may_defer)
        elif items:
            self._note_delivery()
            self._deliver_stamped(items, times)
            for channel in self.outs[port]:
                self.core.changed |= channel.receiver_bit

    def advance(self) -> None:
        """Do nothing: the watermarks of the inputs are about the former event times."""

    def promise(self, idle: bool) -> None:
        """Do nothing: this node makes its watermarks from its items, and passes none on."""

    def expects_items(self) -> bool:
        """Return whether a source before it has items, or a step is still to pass some on."""
        return any(source.expects_items() for source in self._sources) or any(map(_has_work, self._upstream))

    def _is_held(self) -> bool:
        awaits_restart = any(self.core.restarting & runner.bit for runner in self._upstream)
        return awaits_restart or self.expects_items() or any(source.has_backlog() for source in self._sources)

    def _awaits_poll(self) -> bool:
        return any(source.has_input() for source in self._sources)


def _has_work(runner: NodeRunner) -> bool:
    """Return whether a node has items that it will pass on without getting further ones."""
    if runner.facts.waits_for == "clock" and runner.node.holds:
        return True
    return bool(runner.unfinished or runner.long_work) or any(channel.queued for channel in runner.ins)
