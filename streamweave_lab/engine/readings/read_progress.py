"""Read from a run's counters how much of its work is done, without making a Status."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.operators.clocked.delay import WaitingStep
from streamweave_lab.operators.combining.merge import Merge, Zip
from streamweave_lab.status.document import ProgressStatus
from streamweave_lab.status.progress import ProgressMeter
from streamweave_lab.status.work import Input, Stage, input_of

_Edge = tuple[str, dict[str, int], str, Channel]
"""The name of the sender, its counters, its port, and the channel."""
_POSTPONING = (Merge, Zip, WaitingStep)
"""These hold items on which the work is still to come. The items in a window or a join have been processed."""


class ProgressReader:
    """Measures the progress of one run. From any thread."""

    def __init__(self, core: Core) -> None:
        self._core, self._meter = core, ProgressMeter()
        self._began: float | None = None
        self._ended: float | None = None
        self.exhausted: set[str | None] = set()
        """The sources that have said that they have no more items."""

    def begin(self) -> None:
        """Note that the nodes are open, and restored if the run resumes."""
        self.exhausted |= {each.node.name for each in self._core.sources if each.is_complete}  # on an earlier worker
        self._began = self._core.held_clock.now()

    def end(self) -> None:
        """Note that the run has ended."""
        self._ended = self._core.held_clock.now()

    def read(self, state: str, version: int) -> ProgressStatus:
        """Return the progress of the run, which is in `state` and has this configuration version."""
        core, began = self._core, self._began
        inputs = {each.node.name: self._input(each) for each in core.sources}
        if began is None:
            return ProgressMeter().measure(inputs, (), 0.0, state, version)
        now = core.held_clock.now() if self._ended is None else self._ended
        return self._meter.measure(inputs, self._stages(), now - began, state, version)

    def expected(self, state: SourceRunner) -> int | None:
        """Return `NodeStatus.expected`."""
        source = state.source
        if source.name in self.exhausted or not state._is_needed:
            return max(reading(source, "position") or 0, state.items_out["out"])
        total = reading(source, "total")
        if total is None and self._began is not None and hasattr(type(source), "_engine_expected"):
            return reading(source, "_engine_expected")
        return total

    def unfinished(self, state: NodeRunner) -> int:
        """Return `NodeStatus.unfinished`."""
        if self._core.halted:
            return state.dropped_by.get("end", 0)
        if isinstance(state, AsyncRunner):
            return state.in_slots()
        return state.node.holds if isinstance(state.node, _POSTPONING) else state.taken

    def _input(self, state: SourceRunner) -> Input:
        position, total = reading(state.source, "position"), reading(state.source, "total")
        return input_of(position, state.items_out["out"], state.errors, total, self.expected(state))

    def _stages(self) -> Iterator[Stage]:
        core = self._core
        now, is_flowing = core.clock.now(), not core.paused and not core.halted
        for state, edges, may_hold, settled in self._wiring:
            if settled and not (may_hold or state.taken or core.halted):
                _, sent, port, channel = edges[0]
                if sent[port] == channel.received:  # as for most nodes; the console asks four times a second
                    yield settled
                    continue
            occupied = state.seconds[BUSY] + state.seconds[BLOCKED]
            if is_flowing and state.activity is not IDLE:
                occupied += now - state.since
            counts = [(sender, sent[port], channel.received) for sender, sent, port, channel in edges]
            yield Stage(state.node.name, counts, self.unfinished(state), occupied)

    @cached_property
    def _wiring(self) -> list[tuple[NodeRunner, list[_Edge], bool, Stage | None]]:
        """Each node with its edges, whether it may hold unfinished items, and its Stage when its one edge is empty."""
        edges = {
            channel: (state.node.name, state.items_out, port, channel)
            for state in self._core.runners
            for port, channels in state.outs.items()
            for channel in channels
        }
        wiring = []
        for state in self._core.runners:
            if own := [edges[channel] for channel in state.ins]:
                may_hold = isinstance(state, AsyncRunner) or isinstance(state.node, _POSTPONING)
                settled = None if own[1:] else Stage(state.node.name, [(own[0][0], 0, 0)], 0, 0.0)
                wiring.append((state, own, may_hold, settled))
        return wiring
