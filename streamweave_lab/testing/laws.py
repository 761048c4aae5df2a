"""Check the invariants of a running graph, such as that no item is lost or duplicated.

Pass `witness=Witness` to `run_interleaved`, which then calls it after each turn, that is, each time a node has
processed a batch. The checks read the engine's own objects: a channel is the queue of an edge, and a runner holds the
counters of a node. Watermarks and frontiers say how far event time has come, and must never go back.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.graph.batch import Batch

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.local_run import LocalRun


class Witness:
    """Checks one run each time it is called, between turns.

    Raises AssertionError if an edge holds more than its capacity, if an item was lost or duplicated on an edge or
    between an edge and a node, if a frontier went back, if a node awaits more items than it may, or if the busy,
    blocked and idle times of a node do not add up to the run's time.
    """

    def __init__(self, run: LocalRun) -> None:
        self._run = run
        self._frontiers: dict[str, float] = {}
        """The frontier that each edge, node and output had at the last check."""
        self._calls = 0

    def __call__(self) -> None:
        """Check the run. Every eighth call also checks its Status document, which takes longer."""
        self._calls += 1
        if self._calls % 8 == 0:
            self.look_at_status()
        for channel in self._run.core.channels:
            check_edge(channel)
            self._check_frontier(channel.name, channel.watermark)
        for runner in self._run.core.runners:
            check_node(runner)
            self._check_frontier(runner.node.name, runner.frontier)
            self._check_frontier(f"the output of {runner.node.name}", runner.promised)  # the last watermark it has sent

    def look_at_status(self) -> None:
        """Check the Status document."""
        status = self._run.status()
        self._check_frontier("the run", -inf if status.frontier is None else status.frontier)
        for node in status.nodes:
            total = node.busy_seconds + node.blocked_seconds + node.idle_seconds
            # The test's clock advances each time it is read, so the sum is slightly later than the run's time.
            require(abs(total - status.uptime) < 1e-4, f"{node.name}: {total} s accounted for, of {status.uptime} s")

    def _check_frontier(self, place: str, time: float) -> None:
        before = self._frontiers.get(place, -inf)
        require(time >= before, f"the frontier of {place} went back from {before} to {time}")
        self._frontiers[place] = time


def check_edge(channel: Channel) -> None:
    """Check the item counts of one edge. Raises: AssertionError."""
    in_queue = sum(len(entry) for entry in channel.queue if isinstance(entry, Batch))
    require(channel.queued == in_queue, f"{channel.name} counts {channel.queued} items and has {in_queue}")
    require(channel.queued <= channel.capacity, f"{channel.name} holds {channel.queued} of {channel.capacity} items")
    require(channel.peak <= channel.capacity, f"{channel.name} once held {channel.peak} of {channel.capacity} items")
    accounted = channel.received + channel.queued + channel.dropped
    require(channel.sent == accounted, f"{channel.name}: {channel.sent} items sent, {accounted} accounted for")


def check_node(runner: NodeRunner) -> None:
    """Check the item counts of one node between turns. Raises: AssertionError."""
    name = runner.node.name
    for port, items in runner.items_in.items():
        received = sum(channel.received for channel in runner.ins if channel.port == port)
        require(items == received, f"{name}.{port} counts {items} items, its edges {received}")
    for port, channels in runner.outs.items():
        edges = (each for each in channels if isinstance(each, Channel))  # the others only copy items for a viewer
        for channel in edges:
            sent = runner.items_out[port]
            # `channel.sent` lacks the items that still wait for room. `left` counts those and the queued ones.
            arrived = channel.sent + channel.left - channel.queued
            require(sent == arrived, f"{name}.{port}: {sent} items sent, {arrived} on {channel.name}")
    if isinstance(runner, AsyncRunner):  # the node awaits a call for each item, several at a time
        limit = max(runner.node.concurrency, runner.most_slots)  # a lower concurrency cancels no call
        require(runner.in_flight <= limit, f"{name} awaits {runner.in_flight} items, of at most {limit}")
        held = runner.in_slots()
        require(held <= runner.most_held, f"{name} keeps {held} items, of at most {runner.most_held}")


def require(condition: bool, message: str) -> None:
    """Raise AssertionError unless the condition holds, also under `python -O`."""
    if not condition:
        raise AssertionError(message)
