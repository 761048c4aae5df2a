"""Let sources bring in only as much as keeps the slowest node busy, so that barriers pass quickly.

A barrier waits behind all items in flight. So each node may have only a fraction of a second of work on its way to it,
judged by its measured speed. A review goes through the graph from the sinks to the sources, converts the room before
each node into items of the source, and gives the source the smallest as its credit. A source without credit waits.

The room of a port counts by the share of the items that have taken it, so a branch that gets few limits nothing. If an
edge gets far more than was reckoned with, the next review comes before the sources bring in another batch.

The capacity of an edge stays the hard bound. Edges with a capacity of their own fill up to it, and so do edges whose
receiver waits for another input: it may need items that the source has yet to bring in.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, NamedTuple, Protocol

from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.interfaces import BLOCKED, Timer, Turns
from streamweave_lab.engine.core.node_rates import Gain, Speed
from streamweave_lab.engine.core.runners.async_node import SelectiveRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.operators.sinks import Collect, Count

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.engine.core.runners.node import NodeRunner

QUEUE_SECONDS, SHARD_QUEUE_SECONDS = 0.5, 0.2
"""The work that may wait for a node with slots, so that it never runs dry. Other shards wait for a shard's barriers."""
LOOP_SECONDS, SHARD_LOOP_SECONDS = 0.1, 0.02
"""The work that may wait for a node on the event loop. A worker's loop has many shards, whose work adds up."""
_SLOW_NODES = 3
"""All nodes on the event loop together may have as much work as so many of them."""
_LONG_CALL_SECONDS = 1.0
"""No items wait for calls that take longer, because a barrier would have to wait for two rounds of calls."""
_FEW_SLOTS = 4
_START_SECONDS = 0.5
"""For so long after the first item, a step makes few calls until the speed of the nodes after it is known."""
_REVIEW_SECONDS, _REVIEW_SECONDS_A_NODE = 0.1, 0.002
"""How long a credit holds. A review of a large graph takes milliseconds."""
_LOOK_SECONDS = 0.5
_SLACK = 8
"""So many items more than expected on an edge are not worth a review."""


class _Core(Turns, Protocol):
    """The members of the core that admission uses."""

    sources: list[SourceRunner]
    channels: list[Channel]


class Room(NamedTuple):
    """The items that may still be sent on an edge, so that no node after it gets too much work."""

    items: float
    rate: float = inf
    """Items a second that those nodes can work off."""
    cost: float = 0.0
    """Seconds of the event loop that an item takes in them."""
    edge: Channel | None = None
    """The edge before the node that sets `items`."""
    is_sized: bool = False
    """Whether all edges up to that node have a capacity of their own."""
    is_stalled: bool = False
    """Whether the items wait for another input of some node."""


_FREE, _STALLED = Room(inf), Room(inf, is_stalled=True)


_Outs = list[tuple[str, "Channel", Gain]]
"""The edges that leave a node, each with its port and its gain."""


def _outs_of(state: NodeRunner) -> _Outs:
    return [(port, channel, Gain()) for port, channels in state.outs.items() for channel in channels]


class _Receiver:
    """A node with inputs, its speed, and the gain of each of its ports."""

    def __init__(self, state: NodeRunner, *, is_limited: bool) -> None:
        self.state, self.is_limited, self.speed = state, is_limited, Speed()
        self.ports = [
            (port, [channel for channel in state.ins if channel.port == port], _outs_of(state))
            for port in dict.fromkeys(channel.port for channel in state.ins)
        ]


class Admission:
    """Gives the sources of one run their credit."""

    def __init__(self, core: _Core) -> None:
        self._core = core
        is_shard = core.graph.cluster_run is not None
        self._fewest = 1 if is_shard else 2
        self._loop_seconds = SHARD_LOOP_SECONDS if is_shard else LOOP_SECONDS
        self._queue_seconds = SHARD_QUEUE_SECONDS if is_shard else QUEUE_SECONDS
        limited = _after_default_edges(core) if core.batch_size is None else set()
        self._receivers = [
            _Receiver(state, is_limited=state.index in limited and type(state.node) not in (Count, Collect))
            for state in reversed(core.runners)
            if state.ins
        ]
        self._sources = [(source, _outs_of(source)) for source in core.sources]
        self._flooded: set[Channel] = set()
        """The edges that got more items than the last review expected."""
        for channel in core.channels:
            channel.on_flood = self._note_flood
        self._is_needed = any(each.is_limited or each.state.node.hears_marks for each in self._receivers)
        self.after_calls = sum(core.runners[index].bit for index in limited & _after_calls(core))
        """Bits of nodes on the loop whose items come from calls. Those must go on while the nodes work."""
        self._review_seconds = max(_REVIEW_SECONDS, _REVIEW_SECONDS_A_NODE * len(core.runners))
        self._began, self._expires = inf, -inf
        self._timer: Timer | None = None
        self._is_starting = self._depends_on_time = False
        self.due = inf
        """When to review next. The core does that once no node but a source can take a turn."""

    def begin(self) -> None:
        """Note that the sources are open."""
        if self._is_needed:
            self.review(self._core.clock.now())

    def review(self, now: float) -> None:
        """Give each source new credit, and hold or release it."""
        core = self._core
        if now < self._expires and all(source.can_wait_for_review() for source in core.sources):
            self._look_again_soon(now)
            return
        if self._began == inf and any(source.items_out["out"] for source in core.sources):
            self._began = now
        self._is_starting, self._depends_on_time = now < self._began + _START_SECONDS, False
        rooms: dict[Channel, Room] = {}
        for receiver in self._receivers:
            self._find_rooms(receiver, rooms, now)
        self.due = self._expires = now + self._review_seconds if core.batch_size is None else -inf
        for source, outs in self._sources:
            if not source.finished:
                self._grant(source, outs, rooms, now)
        self._flooded.clear()
        if self._depends_on_time:
            self._look_again_soon(now)

    def cancel(self) -> None:
        """Cancel the timer, because the run has ended."""
        if self._timer is not None:
            self._timer.cancel()

    def _look_again_soon(self, now: float) -> None:
        if self._timer is None:
            self._timer = self._core.host.call_at(now + _LOOK_SECONDS, self._look_again)

    def _look_again(self) -> None:
        self._timer = None
        self.due = self._expires = -inf
        self._core.mark_changed(0)

    def _note_flood(self, channel: Channel) -> None:
        self._flooded.add(channel)
        self.due = self._expires = -inf

    def _grant(self, source: SourceRunner, outs: _Outs, rooms: dict[Channel, Room], now: float) -> None:
        room = self._room_of_ports(source, sum(source.items_out.values()), outs, rooms, source.waited, now)
        items = room.items
        if room.cost and room.edge is not None:
            items = min(items, _SLOW_NODES * self._loop_seconds / room.cost)
        source.grant(items, room.edge)
        if items <= 0:
            self.due = -inf

    def _find_rooms(self, receiver: _Receiver, rooms: dict[Channel, Room], now: float) -> None:
        """Add the room on each edge to a node. `rooms` has that of the edges after it."""
        state = receiver.state
        if state.finished or (state.activity is BLOCKED and any(_waits_in_vain(c, rooms) for c in state.out_channels)):
            rooms.update(dict.fromkeys(state.ins, _FREE if state.finished else _STALLED))
            return
        done, unfinished = state.done, state.unfinished
        each = receiver.speed.each(state.seconds_run(now), done, state.slot_count or 1) if done else None
        allowed, rate, cost, batch = self._allowance(receiver, each, done)
        moving = [c for c in state.ins if not c.ended and not (isinstance(state, SelectiveRunner) and state.refuses(c))]
        rooms.update(dict.fromkeys(state.ins, _STALLED))
        queued = sum([channel.left if channel.waiting else channel.queued for channel in moving])
        drawn = sum([channel.capacity for channel in moving if channel.is_sized and not state.node.hears_marks])
        for port, channels, outs in receiver.ports:
            after = self._room_after(state, state.items_in[port] - state.under_way(-inf), outs, rooms, each, now)
            # Sized edges in a row fill from the slow node backwards, until the first sender waits with one more item.
            passing = after.items + (drawn + 1 if after.is_sized else 0)
            if (drawn or state.slot_count) and 0 < rate <= after.rate < inf and after.items > 0:
                passing = inf  # what waits here cannot pile up before the quicker nodes after it
            own = max(0, allowed - unfinished) + drawn if drawn else allowed - unfinished
            items = min(own, passing) - queued
            if items > 0 and len(moving) > 1:
                items = max(items / len(moving), min(items, batch))
            for channel in channels:
                if channel in moving:
                    edge = after.edge if passing < own else channel
                    is_sized = channel.is_sized and drawn > 0 and (own <= passing or after.is_sized)
                    rooms[channel] = Room(items, min(rate, after.rate), cost + after.cost, edge, is_sized)

    def _allowance(self, receiver: _Receiver, each: float | None, done: int) -> tuple[float, float, float, int]:
        """Return how many items may be in and before a node, its rate, its cost, and the batch that it must get."""
        state, slots = receiver.state, receiver.state.slot_count
        if state.node.hears_marks:
            items, rate = state.node.room()  # type: ignore[attr-defined]  # only a Send hears marks
            if self._core.batch_size is not None:  # batches keep their size
                items, rate = (inf if items > 0 else 0), 0.0
            return items, rate, 0.0, 0
        if not receiver.is_limited:
            return inf, inf, 0.0, 0
        if each is None:
            self._depends_on_time |= self._is_starting
            rate = 0.0 if self._is_starting or state.unfinished else inf
        else:
            rate = 1 / each if each > 0 else inf
        if (needed := state.room_needed) is not None:
            return needed, rate, 0.0, 0
        # The first few items say little about the others, so the allowance only grows with the items that are done.
        if slots:
            is_quick = each is not None and each * slots <= _LONG_CALL_SECONDS
            waiting = int(min(rate * self._queue_seconds, 2 * done)) if is_quick else 0
            # With one item to spare, a source that the node keeps up with is never held.
            return slots + max(waiting, slots <= _FEW_SLOTS), rate, 0.0, 0
        if state.cost.fixed > TURN_SECONDS:  # it must get whole batches, however long they take
            batches = int(min(rate * self._loop_seconds, 2 * done)) // state.limit
            return max(max(1, batches) * state.limit, self._fewest), rate, 0.0, state.limit
        batch = min(state.limit, 2)  # a batch of two shows whether a turn has a fixed cost
        least = max(batch, self._fewest)
        if each is None or rate * self._loop_seconds <= least:
            return least, rate, 0.0, batch
        return max(least, int(min(rate * self._loop_seconds, 2 * done))), rate, each, batch

    def _room_after(
        self, state: NodeRunner, taken: int, outs: _Outs, rooms: dict[Channel, Room], each: float | None, now: float
    ) -> Room:
        """Return the room after a node, in items that enter it. Of these, `taken` have left it again."""
        latency = state.latency(each)
        if latency is None:
            latency = 0.0 if self._is_starting else inf
        room = self._room_of_ports(state, taken, outs, rooms, latency, now)
        if room.items == inf:
            return room
        under_way = state.under_way(now - 2 * latency - _LOOK_SECONDS)
        self._depends_on_time |= under_way > 0 and state.slot_count > 0
        return room._replace(items=room.items - under_way) if under_way else room

    def _room_of_ports(
        self, state: NodeRunner, taken: int, outs: _Outs, rooms: dict[Channel, Room], latency: float, now: float
    ) -> Room:
        """Return the least room on the edges that leave a node or source, in items that it takes or reads."""
        items, rate, cost, tightest = inf, inf, 0.0, _FREE
        for port, channel, measured in outs:
            room, sent = rooms[channel], state.items_out[port]
            if room.items == inf:
                channel.expected = inf
                continue
            if channel in self._flooded:
                measured.doubt(taken, sent)
            gain, may_send = measured.of(taken, sent, now), _with_lead(room, latency)
            channel.expected = 2 * (channel.queued + max(0.0, may_send)) + _SLACK
            rate, cost = min(rate, room.rate / gain), cost + room.cost * gain
            if (more := state.needs_for(port, may_send, gain)) < items:
                items, tightest = more, room
        return Room(items, rate, cost, tightest.edge, tightest.is_sized)


def _with_lead(room: Room, latency: float) -> float:
    """Return the room, with what the nodes will work off during the `latency` until an item reaches them."""
    if not latency or not room.rate:
        return room.items
    # Rates are estimated cautiously. That must not starve a node that has room.
    return room.items + room.rate * latency * (1.25 if room.items > 0 else 1.0)


def _waits_in_vain(channel: Channel, rooms: dict[Channel, Room]) -> bool:
    return channel.queued >= channel.capacity and rooms[channel].is_stalled


def _after_calls(core: _Core) -> set[int]:
    """Return the nodes without slots that items reach by way of an awaited source or step, or a Delay."""
    found: set[int] = set()
    for state in core.runners:
        if state.index in found or isinstance(state, AsyncSourceRunner) or state.latency(1.0):
            found.update(channel.receiver for channel in state.out_channels)
    return {index for index in found if not core.runners[index].slot_count}


def _after_default_edges(core: _Core) -> set[int]:
    """Return the nodes that items reach by way of an edge without a capacity of its own."""
    found: set[int] = set()
    for state in core.runners:
        if any(not channel.is_sized or channel.sender in found for channel in state.ins):
            found.add(state.index)
    return found
