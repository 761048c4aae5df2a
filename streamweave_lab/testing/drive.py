"""Drive one node by hand in a test, without a graph or an engine.

    drive = Drive(node).batch(["a", "b"], times=[1.0, 2.0]).advance(10.0).finish()
    drive.out["out"]  # the items that the node has sent

A Drive plays both sides of the engine. It calls the node's hooks, and it is the node's outbox, the object to which a
node hands its output. Items may have event times (timestamps in seconds). The frontier is a promise that no earlier
item will follow: the node gets one for its input, and gives one for its output.
"""

from __future__ import annotations

import asyncio
import copy
import math
from bisect import insort
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.node import Node, configure_node
from streamweave_lab.graph.own_names import OwnNames
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.durations import Duration, seconds_if_duration


class Drive(OwnNames):  # the base keeps the names in a user's subclass apart from those that later releases add
    """A copy of `node`, opened as in a run, and everything that it sends.

    Each method immediately calls the hooks that an engine would call, in the same order, and checks what the node must
    promise: each item has one event time, and no item is sent with an event time before the frontier that the node has
    already promised. Only items that came behind the frontier may leave with the time they came with.

    Raises: AssertionError if the node breaks such a promise.
    """

    def __init__(self, node: Node, config: Config | None = None) -> None:
        self.node: Any = copy.copy(node)
        """The copy, with the state it has in this run."""
        self.out: dict[str, list[Any]] = defaultdict(list)
        """Items sent, by output port."""
        self.times: dict[str, list[float | None]] = defaultdict(list)
        """Their event times in seconds."""
        self.failures: list[Failure[Any]] = []
        """Items that the node has rejected."""
        self.late_items: list[Any] = []
        """Items that the node has found too late to use."""
        self.late_times: list[float] = []
        self.frontier = -math.inf
        """The frontier that `advance` last gave the node."""
        self.promised = -math.inf
        """The frontier that the node promises downstream."""
        self.behind: set[float] = set()
        """The event times of items that came behind the frontier."""
        self._broken: list[str] = []
        """Broken promises. They are raised after the call, so that a node which catches errors cannot hide them."""
        self.sated = False
        """Whether the node has said that it needs no more items."""
        self.alarms: list[float] = []
        """When the node wants to be woken, in seconds of its clock, the earliest first."""
        self.events: list[tuple[str, str, str]] = []
        """The event, message and level of each report of the node."""
        # Set what the engine sets on a node. `_emitted` collects by port what it emits, until `flush` sends that.
        self.node.clock = VirtualClock()
        self.node._outbox = self
        self.node._emitted = {}
        self.node.opened()
        configure_node(self.node, config)

    def configure(self, config: Config) -> Drive:
        """Apply `config` to all items from now on."""
        configure_node(self.node, config)
        return self

    def batch(self, items: list[Any], times: list[float] | None = None, port: str = "in") -> Drive:
        """Give the node one batch. Asynchronous nodes work on one item after the other."""
        if times:
            self.behind.update(time for time in times if time is not None and time < self.frontier)
        if self.node.awaits:  # an asynchronous node
            asyncio.run(self._work(items, times))
        else:
            self.node.on_batch(port, Batch(items, times))
        return self._settled()

    def advance(self, frontier: float) -> Drive:
        """Move the node's frontier forward to `frontier`; an earlier one is ignored."""
        if frontier > self.frontier:
            self.frontier = frontier
            self.node._item_time = frontier  # the event time of the items that it emits now
            self.node.advanced(frontier)
            self._settled()
            self.promised = max(self.promised, self.node.frontier_out(frontier))  # what it promises in return
        return self

    def sleep(self, seconds: Duration) -> Drive:
        """Move the node's clock forward by `seconds`, and wake the node whenever it has asked for that."""
        seconds = seconds_if_duration("sleep", "seconds", seconds)
        clock = self.node.clock
        end = clock.now() + seconds
        while self.alarms and self.alarms[0] <= end:
            clock.move_to(max(clock.now(), self.alarms.pop(0)))
            self._between_items()
            self.node.woken(clock.now())
            self._settled()
        clock.move_to(end)
        return self

    def finish(self) -> Drive:
        """End all inputs and close the node."""
        self._between_items()
        self.node.finished()
        self._settled()
        self.node.closed()
        return self

    def _between_items(self) -> None:
        """Give the frontier as event time to the items that the node emits while it handles no item."""
        self.node._item_time = self.frontier if self.frontier > -math.inf else None

    def _settled(self) -> Drive:
        """Make the node send what it has emitted, and raise if it has broken a promise."""
        self.node.flush()
        if self._broken:
            raise AssertionError(self._broken.pop(0))
        return self

    async def _work(self, items: list[Any], times: list[float] | None) -> None:
        """Await the `work` of an asynchronous node for each item, and send or reject as the engine would."""
        all_times: Sequence[float | None] = times or [None] * len(items)
        for item, time in zip(items, all_times, strict=True):
            try:
                result = await self.node.work(item)
            except Exception as error:
                self.reject(item, error, time)
            else:
                if "out" in self.node.outputs:
                    self.send("out", [result], None if time is None else [time])

    # --- Called by the node, as its Outbox ---

    def send(self, port: str, items: list[Any], times: list[float] | None) -> None:
        """Record items sent on `port`."""
        if port not in self.node.outputs:
            self._broken.append(f"{self.node!r} has no output port {port!r}")
        if times is not None:
            if len(times) != len(items):
                self._broken.append(f"{self.node!r} sent {len(items)} items with {len(times)} times")
            early = [time for time in times if time < self.promised and time not in self.behind]
            if early:
                self._broken.append(f"{self.node!r} promised {self.promised} and then sent {early[0]}")
        self.out[port] += items
        self.times[port] += times or [None] * len(items)

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Record a rejected item."""
        self.failures.append(Failure(self.node.name, item, error, time))

    def tell(self, event: str, message: str, level: str) -> None:
        """Record a report of the node."""
        self.events.append((event, message, level))

    def left_in_pipe(self, items: int) -> None:
        """Ignore the items that a source has left unread in a pipe, because only a run counts losses."""

    def wake_at(self, when: float) -> None:
        """Wake the node at `when`, if `sleep` gets there."""
        insort(self.alarms, when)

    def stop_input(self) -> None:
        """Record that the node needs no more items."""
        self.sated = True

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Promise the node's new frontier at once, after `send_before` has sent the items that must precede it."""
        if time > self.promised:
            send_before()
            self.promised = max(self.promised, self.node.frontier_out(self.frontier))

    def late(self, items: list[Any], times: list[float]) -> None:
        """Record late items."""
        self.late_items += items
        self.late_times += times

    rows_behind = False
    """Part of an Outbox: whether a source may have flagged incoming event times as late. A Drive flags none."""

    # Former names, which existing tests and nodes may still use.
    enough = stop_input
    refuse = reject

    def let_go(self, time: float, first: Callable[[], None]) -> None:
        """Call `release_frontier`, the present name of this method."""
        self.release_frontier(time, first)
