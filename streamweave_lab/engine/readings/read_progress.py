"""Read how much of a run's work is done, as in "150 of 5,000 items, 8:05 left", without making a whole Status.

An item counts as done when the whole graph has finished with it, not when its source has read it. So this module
collects two things from the *runners* that drive the nodes: an `Input` for each source, which says how far it has read,
and a `Stage` for each other node, which says how many items are still before it or in it. The `ProgressMeter` of
`status/progress.py` calculates the result from them.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.status.document import ProgressStatus
from streamweave_lab.status.progress import ProgressMeter
from streamweave_lab.status.work import Input, Stage, input_of


class _CountedEdge(NamedTuple):
    """An edge into a node, with the counters of the items sent on it and of those that have arrived."""

    sender: str
    sent_by_port: dict[str, int]
    """The live counters of the sender."""
    port: str
    channel: Channel


class _Receiver(NamedTuple):
    """A node with inputs, and the facts about it that never change."""

    runner: NodeRunner
    edges: list[_CountedEdge]
    may_hold_unfinished: bool
    """Whether it can have unfinished items while the scheduler is not calling it."""
    caught_up_stage: Stage | None
    """The Stage that stands for it when nothing is before it or in it; None if it has several edges."""


class ProgressReader:
    """Measures the progress of one run. It may be read from any thread."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._meter = ProgressMeter()
        self._began_at: float | None = None
        """By `core.held_clock`, which stands still during pauses. None until `begin`."""
        self._ended_at: float | None = None
        self.exhausted: set[str | None] = set()
        """The names of the sources that have said that they have no more items. The run adds them."""

    def begin(self) -> None:
        """Note that the nodes are open, and restored if the run resumes."""
        # A source that was moved here from another worker may have ended there already.
        self.exhausted |= {source.node.name for source in self._core.sources if source.is_complete}
        self._began_at = self._core.held_clock.now()

    def end(self) -> None:
        """Note that the run has ended."""
        self._ended_at = self._core.held_clock.now()

    def read(self, run_state: str, config_version: int) -> ProgressStatus:
        """Return the progress of the run now."""
        core, began_at = self._core, self._began_at
        inputs = {source.node.name: self._input(source) for source in core.sources}
        if began_at is None:  # a meter of its own, so that this reading does not go into the run's rate
            return ProgressMeter().measure(inputs, (), 0.0, run_state, config_version)
        now = core.held_clock.now() if self._ended_at is None else self._ended_at
        return self._meter.measure(inputs, self._stages(), now - began_at, run_state, config_version)

    def expected(self, runner: SourceRunner) -> int | None:
        """Return how many items a source will have read in the end, exactly or about; None if that is unknown."""
        source = runner.source
        if source.name in self.exhausted or not runner._is_needed:  # it has no more, or no node after it wants more
            return max(read_count(source, "position") or 0, runner.items_out["out"])
        total = read_count(source, "total")
        # Sources of files can estimate their total once they are open. `read_count` reads an attribute, or gives None.
        if total is None and self._began_at is not None and hasattr(type(source), "_engine_expected"):
            return read_count(source, "_engine_expected")
        return total

    def unfinished(self, runner: NodeRunner) -> int:
        """Return how many items a node has received and not finished with; after the run's end, how many it dropped."""
        if self._core.halted:
            return runner.dropped_by.get("end", 0)
        if isinstance(runner, AsyncRunner):
            return runner.in_slots()  # the items of its calls that are under way
        if runner.facts.postpones:
            return runner.node.holds
        return runner.taken  # the batch that it is processing at this moment

    def _input(self, runner: SourceRunner) -> Input:
        position, total = read_count(runner.source, "position"), read_count(runner.source, "total")
        return input_of(position, runner.items_out["out"], runner.errors, total, self.expected(runner))

    def _stages(self) -> Iterator[Stage]:
        core = self._core
        now = core.clock.now()
        is_flowing = not core.paused and not core.halted
        for runner, edges, may_hold_unfinished, caught_up_stage in self._receivers:
            # Most nodes have caught up, and reuse one Stage. That saves time, because the console reads this often.
            if caught_up_stage and not (may_hold_unfinished or runner.taken or core.halted):
                _, sent_by_port, port, channel = edges[0]
                if sent_by_port[port] == channel.received:
                    yield caught_up_stage
                    continue
            occupied_seconds = runner.seconds[BUSY] + runner.seconds[BLOCKED]  # working, or held up by a full output
            if is_flowing and runner.activity is not IDLE:
                occupied_seconds += now - runner.since  # its present activity, which is not counted yet
            counts = [(sender, sent_by_port[port], channel.received) for sender, sent_by_port, port, channel in edges]
            yield Stage(runner.node.name, counts, self.unfinished(runner), occupied_seconds)

    @cached_property
    def _receivers(self) -> list[_Receiver]:
        """The nodes that have inputs, from the sources downstream."""
        edge_by_channel = {
            channel: _CountedEdge(runner.node.name, runner.items_out, port, channel)
            for runner in self._core.runners
            for port, channels in runner.outs.items()
            for channel in channels
        }
        receivers = []
        for runner in self._core.runners:
            edges = [edge_by_channel[channel] for channel in runner.ins]
            if not edges:
                continue
            may_hold_unfinished = isinstance(runner, AsyncRunner) or runner.facts.postpones
            caught_up_stage = None
            if len(edges) == 1:  # 0 sent and 0 arrived: for the meter it only matters that the two are equal
                caught_up_stage = Stage(runner.node.name, [(edges[0].sender, 0, 0)], unfinished=0, occupied=0.0)
            receivers.append(_Receiver(runner, edges, may_hold_unfinished, caught_up_stage))
        return receivers
