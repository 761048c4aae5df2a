"""Breakpoint: pause a run just before a node takes an item that meets a condition.

A node asks the breakpoint how many items it may take from an edge. So the item stays on its edge, where counters,
checkpoints and every way to end find it as usual. Only the sizes of batches change.

The items of an output port are numbered in the order of sending. All its edges share these *positions*, so with fan-out
an item is tested once, and stops the run once.

During a step the nodes work although the run is paused. The breakpoint then shuts its edges instead of pausing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.engine.breakpoints.comparison import When
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.node import role_of
from streamweave_lab.helpers.showing import did_you_mean, how_many, show, some_of
from streamweave_lab.status.document import BreakpointStatus

if TYPE_CHECKING:
    from streamweave_lab.engine.breakpoints.search import Search
    from streamweave_lab.engine.execution import Execution


@dataclass(frozen=True)
class Hit:
    """The item at which a breakpoint has paused a run."""

    item: Any
    """The item itself, whatever `redact` shows of it. Do not change it."""
    time: float | None
    """Its event time in seconds."""
    edges: tuple[str, ...]
    """Where it waits, such as "parse.out -> total.in"."""


def set_breakpoint(run: Execution, when: When | None, at: str | None, pause: Callable[[], None]) -> None:
    """Give a run its one breakpoint. `pause()` pauses the run. Raises: as `LocalRun.pause` does."""
    from streamweave_lab.engine.breakpoints.search import Search  # it imports the windows

    if run.lifecycle.over or run.requested_end is not None:
        raise IllegalMoveError(run.name, "pause", run.lifecycle.state.value)
    if isinstance(at, str) and at in run.graph.nodes:
        at += ".in" if role_of(run.graph[at]) == "sink" else ".out"
    channels = [each for each in run.core.channels if at in (each.source, each.target, each.name)]
    if at is None or not channels:
        ports = [*dict.fromkeys(port for each in run.core.channels for port in (each.source, each.target))]
        hint = did_you_mean(str(at), ports, f"there is {some_of(ports, 20)}", repr)
        raise ValueError(
            f"pause: at= must name a connected port or an edge of {run.name!r}, not {show(at, 80)}; {hint}"
        )
    search = Search(run, when, at.partition(" -> ")[0])
    old = run.breakpoint
    if old is not None and (old.at, old.search.text) == (at, search.text):  # a cell runs again, and the hit stays
        old.search = search
        return
    run.remove_breakpoint()
    run.breakpoint = Breakpoint(run, search, at, channels, pause)
    run.events.add("breakpoint.set", run.breakpoint.sentence)


class Breakpoint:
    """Watches some edges from its creation until `remove`. Use it on the run's loop."""

    def __init__(
        self, run: Execution, search: Search, at: str, channels: list[Channel], pause: Callable[[], None]
    ) -> None:
        self._run, self._core, self._channels, self._pause = run, run.core, channels, pause
        self.search, self.at = search, at
        self.hit: Hit | None = None
        self._status = BreakpointStatus(at=at, when=search.text)
        self._changed = asyncio.Event()
        self._cleared: dict[str, int] = {}
        """By output port: the position of the first item that may not pass yet."""
        self._found: set[str] = set()
        """The ports at which that item is known to meet the condition."""
        self._paused_at: str | None = None
        """The port of the latest hit, until the run is resumed."""
        self._step_ends: int | None = None
        """The position at that port before which the present step ends."""
        self._core.observers += 1  # a fused chain would hand its items past the edges
        for channel in channels:
            channel.ration = self._ration

    def status(self) -> BreakpointStatus:
        """Return the breakpoint as it is now. From any thread."""
        return self._status.model_copy(update={"problem": self.search.problem})

    @property
    def sentence(self) -> str:
        """Where the run pauses or has paused, and why. It does not quote the item."""
        return self._status.headline

    @property
    def holds_barrier(self) -> bool:
        """Whether a checkpoint or a configuration is under way, and cannot arrive until somebody acts."""
        has_stepped = self._paused_at is not None and self._core.paused
        return bool(self._core.missing) and (self.hit is not None or has_stepped)

    async def wait_for_change(self) -> None:
        """Wait for the next hit, or until the breakpoint is removed."""
        self._changed.clear()
        await self._changed.wait()

    def remove(self) -> None:
        """Stop watching the edges, and release any item that is held."""
        self._core.observers -= 1
        for channel in self._channels:
            channel.ration = None
        self.hit = None
        self.end_step()
        self.search.tell_problem()
        self._changed.set()

    def warn_of_suspend(self) -> None:
        """Warn if an item is held, because its user may expect corrected code to get it after the resume."""
        if self.hit is not None:
            items = how_many(max(each.left for each in self._edges_of(self._paused_at)), "item")
            message = (
                f"the breakpoint at {self.at} is removed, and this run's code processes the {items} waiting there; to "
                f"give them to corrected code, start without resume=, or stop them with sw.Expect(…, strict=True)"
            )
            self._run.events.add("data.breakpoint_passed", message, level="warning")

    # --- Going on ---

    def resume(self) -> None:
        """Release the item of the hit, and go on to the next one."""
        self._release()
        self._paused_at = None
        self.end_step()

    def begin_step(self, items: int | None) -> int:
        """Release the item of the hit. Limit the step to `items` of those that wait at its port, and return how many.

        With 0 it is an ordinary step: nothing waits there, or `items` is None.
        """
        self._release()
        edges = self._edges_of(self._paused_at)
        waiting = min(items or 0, min((each.left for each in edges), default=0))
        if waiting:
            self._step_ends = max(map(self._position, edges)) + waiting
        return waiting

    def end_step(self) -> None:
        """Open the edges that were shut during a step."""
        self._step_ends = None
        for channel in self._channels:
            if channel.is_shut:
                channel.held = channel.is_shut = False
                self._core.mark_changed(channel.receiver_bit)

    def counter(self) -> Callable[[], int]:
        """Return a function that says how many items have passed the port of the latest hit since now."""
        leader = max(self._edges_of(self._paused_at), key=self._position)
        before = leader.received
        return lambda: leader.received - before

    def _release(self) -> None:
        if self.hit is not None and self._paused_at is not None:
            self._cleared[self._paused_at] += 1
            self._found.remove(self._paused_at)
            self.hit = None
            self._status = self._status.model_copy(update={"item": None, "edges": ()})

    # --- In a node's turn ---

    def _ration(self, channel: Channel, limit: int) -> int:
        """Return how many items the receiver may take from the batch at the head of an edge, at most `limit`."""
        port, position = channel.source, self._position(channel)
        batch = cast(Batch, channel.queue[0])
        if port not in self._cleared:  # it is too late for the items that one of the receivers has got
            self._cleared[port] = max(map(self._position, self._edges_of(port)))
        if position >= self._cleared[port] and port not in self._found:
            items = batch.items[:limit]
            index = self.search.first_in(items)
            self._cleared[port] = position + (len(items) if index is None else index)
            if index is not None:
                self._found.add(port)
        allowed = self._cleared[port] - position
        is_other_port = self._step_ends is not None and port != self._paused_at
        if allowed <= 0 and self.hit is None and not is_other_port:
            self._stop_at(port, batch)
        if self._step_ends is not None:
            allowed = 0 if is_other_port else min(allowed, self._step_ends - position)
        if allowed <= 0 and self._run.lifecycle.state is State.PAUSED and not self._core.paused:
            channel.held = channel.is_shut = True
        return max(0, min(allowed, limit))

    def _stop_at(self, port: str, batch: Batch) -> None:
        """Make the first item of a batch the hit, unless other receivers can still take the items before it."""
        run, edges = self._run, self._edges_of(port)
        is_running = run.lifecycle.state is State.RUNNING
        behind = {each.receiver_bit for each in edges if self._position(each) < self._cleared[port] and not each.held}
        if is_running and self._core.give_way_to(sum(behind)):
            return
        time = None if batch.times is None else float(batch.times[0])
        self.hit = hit = Hit(batch.items[0], time, tuple(each.name for each in edges))
        self._paused_at = port
        shown = self.search.shown(hit.item)
        self._status = self._status.model_copy(
            update={"item": shown, "edges": hit.edges, "hits": self._status.hits + 1}
        )
        if is_running:
            self._pause()
        run.events.add("breakpoint.hit", self.sentence, node=self._core.runners[edges[0].sender].node.name)
        self._changed.set()

    def _edges_of(self, port: str | None) -> list[Channel]:
        return [each for each in self._channels if each.source == port]

    def _position(self, channel: Channel) -> int:
        """Return the position of the next item that the receiver of an edge takes."""
        return self._core.runners[channel.sender].items_out[channel.source.rpartition(".")[2]] - channel.left
