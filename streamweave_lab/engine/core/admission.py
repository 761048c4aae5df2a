"""Admission: let the sources bring in only as many items as keep the slowest node busy.

A barrier, the marker that carries a checkpoint or a drain through the graph, waits behind all items in flight. For it
to pass quickly, each node may have only a fraction of a second of work on its way to it, judged by its measured speed.

The scheduler calls `review` regularly. It goes from the sinks to the sources, and finds the `EdgeRoom` of each edge:
how many more items it may get. Across a node, room is converted by the gain, the items that a port sends for each item
that the node takes. So a branch that gets few items limits nothing. The least room after a source becomes its credit,
and a source without credit waits. If an edge is flooded with far more than was planned, the next review comes at once.

The capacity of an edge stays the hard bound. "Sized" edges, whose capacity the user has set, fill up to it. So do edges
whose receiver waits for another input, because it may need items that the source has yet to bring in. A node with
"slots" works on several items at once between its turns; all others work on the event loop.

A *runner* is the engine's wrapper around a node, a *channel* is the queue of an edge, and a *turn* is one call of a
node by the scheduler (the *core*). A run with a fixed `core.batch_size` is deterministic, so speeds limit nothing
there. A node that `hears_marks` is a Send: the hidden sink that passes items to other shards of a cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.engine.core.batch_size import LARGEST_OF_COLUMNS, TURN_SECONDS
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import BLOCKED, ScheduledCall
from streamweave_lab.engine.core.node_rates import Gain, Load, Speed
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.engine.core.runners.shard_ends import ReceivingEndRunner, SendingEndRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.runners.split_source import SplitsRunner
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.walks import nodes_before

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

QUEUE_SECONDS = 0.5
"""The work that may wait for a node with slots, so that it never runs dry."""
SHARD_QUEUE_SECONDS = 0.2
"""The same in a shard (a part of a cluster run). It is less, because other shards wait for its barriers."""
LOOP_SECONDS = 0.1
"""The work that may wait for a node on the event loop."""
SHARD_LOOP_SECONDS = 0.02
"""The same in a shard. It is less, because one loop runs many shards, whose work adds up."""
_CHEAP_ROWS = 128
"""In a shard, a cheap node may always take so many rows. Only other threads and processes make its turns seem slow."""
_SLOW_NODES = 3
"""All nodes on the event loop together may have as much work as so many of them."""
_LONG_CALL_SECONDS = 1.0
"""No items wait for calls that take longer, because a barrier would have to wait for two rounds of calls."""
_FEW_SLOTS = 4
"""A node with so few slots gets one item to spare, so that a source that it keeps up with never waits."""
_FULL_LOAD = 0.98
"""A node that works for this share of its time does not keep up. If its calls are long, it gets no item to spare."""
_START_SECONDS = 0.5
"""For so long after the first item, a node whose speed is not known yet counts as slow."""
_FIRST_CALLS_SECONDS = 2.0
"""For so long, a node's first calls are only as many as a later node with slots can take. Then all its slots fill.

Before other nodes it waits only `_START_SECONDS`. Most of those are quick, and each start would lose a round of calls.
"""
_REVIEW_SECONDS = 0.1
"""How long a credit holds at least."""
_REVIEW_SECONDS_A_NODE = 0.002
"""In a large graph a credit holds this long times the number of nodes, because a review then takes milliseconds."""
_TIMER_SECONDS = 0.5
"""Seconds until a review that a timer brings about."""
_SLACK = 8
"""So many items more than expected on an edge are not worth a review."""


class EdgeRoom(NamedTuple):
    """The items that may still be sent on an edge, so that no node after it gets too much work."""

    items: float
    rate: float = inf
    """Items a second that those nodes can work off."""
    cost: float = 0.0
    """Seconds of the event loop that an item takes in them."""
    edge: Channel | None = None
    """The edge before the bottleneck: the node that limits `items`."""
    is_sized: bool = False
    """Whether all edges up to that node are sized."""
    is_stalled: bool = False
    """Whether the items wait for another input of some node."""


_FREE = EdgeRoom(inf)
_STALLED = EdgeRoom(inf, is_stalled=True)


class _Allowance(NamedTuple):
    """What one node can take, regardless of the nodes after it."""

    items: float
    """How many items may be in the node and on its inputs."""
    rate: float
    """Items a second that it works off."""
    cost: float = 0.0
    """Seconds of the event loop for an item; 0 if that does not limit the sources."""
    batch: int = 0
    """How many items it must be able to get at once from one input."""


_Outs = list[tuple[str, "Channel", Gain]]
"""The edges that leave a node, each with its port and its gain."""


def _outs_of(runner: NodeRunner) -> _Outs:
    return [(port, channel, Gain()) for port, channels in runner.outs.items() for channel in channels]


class _MeasuredReceiver:
    """A node with inputs, its speed, and the gain of each of its ports."""

    def __init__(self, runner: NodeRunner, *, is_limited: bool) -> None:
        self.runner = runner
        self.is_limited = is_limited
        """Whether the node's speed limits the sources."""
        self.speed = Speed()
        self.load = Load()
        """Measured only while its calls are long."""
        self.began = inf
        """When a review first saw that it had taken items; inf before that."""
        self.ports = [
            (port, [channel for channel in runner.ins if channel.port == port], _outs_of(runner))
            for port in dict.fromkeys(channel.port for channel in runner.ins)
        ]
        """For each input port: its name, its channels, and the outgoing edges with their gains from this port."""


class SourceAdmission:
    """Gives the sources of one run their credit."""

    def __init__(self, core: Core) -> None:
        self._core = core
        is_shard = core.graph.cluster_run is not None
        self._fewest = 1 if is_shard else 2
        """The fewest items that a node on the event loop is allowed."""
        self.slowdown = 1.0
        """Turns and the work that waits for them may take so many times as long, because the machine is busy."""
        self._usual_loop_seconds = SHARD_LOOP_SECONDS if is_shard else LOOP_SECONDS
        self._queue_seconds = SHARD_QUEUE_SECONDS if is_shard else QUEUE_SECONDS
        limited = _after_unsized_edges(core) if core.batch_size is None else set()
        self._receivers = [
            _MeasuredReceiver(runner, is_limited=runner.index in limited and not runner.facts.is_quick)
            for runner in reversed(core.runners)
            if runner.ins
        ]
        self._sources = [(source, _outs_of(source)) for source in core.sources]
        self._flooded: set[Channel] = set()
        """The edges that got more items than the last review expected."""
        for channel in core.channels:
            channel.on_flood = self._note_flood  # called when it holds more items than its `expected`
        self._is_needed = any(receiver.is_limited or receiver.runner.node.hears_marks for receiver in self._receivers)
        """Whether any node can limit the sources."""
        self.after_calls = sum(core.runners[index].bit for index in limited & _after_calls(core))
        """A bit mask of the nodes on the loop that get items from async calls, which must go on while they work."""
        with_slots = [runner.node.name for runner in core.runners if runner.slot_count]
        self._before_slots = {node.name for node in nodes_before(core.graph, *with_slots)}
        self._review_seconds = max(_REVIEW_SECONDS, _REVIEW_SECONDS_A_NODE * len(core.runners))
        self._began = inf
        """When a review first saw that a source had sent items; inf before that."""
        self._expires = -inf
        """When the present credits must be calculated anew."""
        self._timer: ScheduledCall | None = None
        self._is_starting = False
        """Whether the first item came less than `_START_SECONDS` ago, or has not come yet."""
        self._depends_on_time = False
        """Whether the last review would come out differently later, even if no item moves."""
        self._fewer_slots: Mapping[int, int] = {}
        """By the index of a node: the lower number of slots that it is about to get."""
        self.due = inf
        """When to review next (-inf: at once; inf: never). The core first lets all nodes but the sources work."""

    @property
    def _loop_seconds(self) -> float:
        return self._usual_loop_seconds * self.slowdown

    def begin(self) -> None:
        """Note that the sources are open."""
        core = self._core
        if core.graph.cluster_run is not None and core.batch_size is None:
            for runner in filter(_has_cheap_turns, core.runners):
                is_on_columns = runner.cost.largest == LARGEST_OF_COLUMNS
                runner.take_at_least(LARGEST_OF_COLUMNS if is_on_columns else _CHEAP_ROWS)
        if self._is_needed:
            self.review(self._core.clock.now())

    def review(self, now: float) -> None:
        """Give each source new credit, and hold or release it."""
        core = self._core
        if now < self._expires and all(source.can_wait_for_review() for source in core.sources):
            self._schedule_review(now)
            return
        if self._began == inf and any(source.items_out["out"] for source in core.sources):
            self._began = now
        self._is_starting = now < self._began + _START_SECONDS
        self._depends_on_time = False
        rooms: dict[Channel, EdgeRoom] = {}
        for receiver in self._receivers:
            self._find_rooms(receiver, rooms, now)
        is_deterministic = core.batch_size is not None  # then no credit may depend on the clock
        self.due = self._expires = -inf if is_deterministic else now + self._review_seconds
        for source, outs in self._sources:
            if not source.finished:
                self._grant(source, outs, rooms, now)
        self._flooded.clear()
        if self._depends_on_time:
            self._schedule_review(now)

    def plan_for(self, fewer_slots: Mapping[int, int]) -> None:
        """Let in only what these nodes, by index, will need when they have so few slots."""
        self._fewer_slots = fewer_slots
        if self._is_needed:
            self._review_soon()

    def has_let_in_too_many(self) -> bool:
        """Return whether more items are on their way than the nodes are allowed."""
        if not self._is_needed or self._core.halted:
            return False
        self._expires = -inf
        self.review(self._core.clock.now())
        self._core.mark_changed(0)  # the review may have released a source
        return any(source.credit < -1 and not source.finished for source in self._core.sources)

    def slots_changed(self, runner: NodeRunner, factor: float, calls: int) -> None:
        """Note that a node with `calls` under way gets `factor` times as many slots. Calls last as before."""
        for receiver in self._receivers:
            if receiver.runner is runner:
                receiver.speed.scale(1 / factor, runner.run_seconds, runner.done, calls, runner.slot_count)
        if self._is_needed and self._began < inf:
            self.due = self._expires = -inf

    def cancel(self) -> None:
        """Cancel the timer, because the run has ended."""
        if self._timer is not None:
            self._timer.cancel()

    def _schedule_review(self, now: float) -> None:
        """Make sure that a review comes even if no node takes a turn."""
        if self._timer is None:
            self._timer = self._core.host.call_at(now + _TIMER_SECONDS, self._on_review_timer)

    def _on_review_timer(self) -> None:
        self._timer = None
        self._review_soon()

    def _review_soon(self) -> None:
        self.due = self._expires = -inf
        self._core.mark_changed(0)  # no node has changed; this only makes the core look for work

    def _note_flood(self, channel: Channel) -> None:
        self._flooded.add(channel)
        self.due = self._expires = -inf

    def _grant(self, source: SourceRunner, outs: _Outs, rooms: dict[Channel, EdgeRoom], now: float) -> None:
        """Give a source the least room of its edges as credit."""
        items_read = sum(source.items_out.values())
        # `waited` is how long an async source took for its last items.
        room = self._room_of_ports(source, items_read, outs, rooms, latency=source.waited, now=now)
        items = room.items
        if room.cost and room.edge is not None:  # limit the work of all later nodes together, too
            items = min(items, _SLOW_NODES * self._loop_seconds / room.cost)
        source.grant(items, room.edge)
        if items <= 0:  # the source waits, so review again as soon as the nodes have worked
            self.due = -inf

    def _find_rooms(self, receiver: _MeasuredReceiver, rooms: dict[Channel, EdgeRoom], now: float) -> None:
        """Add the room on each edge that leads to a node. `rooms` already has that of the edges after it."""
        runner = receiver.runner
        if runner.finished:
            rooms.update(dict.fromkeys(runner.ins, _FREE))
            return
        rooms.update(dict.fromkeys(runner.ins, _STALLED))  # this stays for the inputs that the node does not read now
        if runner.activity is BLOCKED and any(_is_stalled(channel, rooms) for channel in runner.out_channels):
            return
        done, unfinished = runner.done, runner.unfinished  # counts of the items that the node has taken
        slots = runner.items_to_fill(runner.slot_count) or 1
        if done or unfinished:
            receiver.began = min(receiver.began, now)
        per_item = receiver.speed.seconds_per_item(runner.seconds_run(now), done, slots) if done else None
        allowed, rate, cost, batch = self._allowance(receiver, per_item, done, now)
        # A selective node, such as Zip, refuses some of its inputs at times.
        read_inputs = [
            c for c in runner.ins if not c.ended and not (isinstance(runner, SelectiveRunner) and runner.refuses(c))
        ]
        # `left` also counts the items that are `waiting` for room in a full channel.
        queued = sum([channel.left if channel.waiting else channel.queued for channel in read_inputs])
        sized_capacity = sum(
            [channel.capacity for channel in read_inputs if channel.is_sized and not runner.node.hears_marks]
        )
        # An input has the lesser of two rooms: the node's own, and that of the nodes after it.
        own_room = allowed - unfinished
        if sized_capacity:
            own_room = max(0, own_room) + sized_capacity
        for port, channels, outs in receiver.ports:
            passed_through = runner.items_in[port] - runner.under_way(since=-inf)  # without all that are still inside
            after = self._room_after(receiver, passed_through, outs, rooms, per_item, now)
            later_room = after.items
            if after.is_sized:
                # Sized edges in a row fill from the slow node backwards, until the first sender waits with one item.
                later_room += sized_capacity + 1
            is_slower_than_later_nodes = 0 < rate <= after.rate < inf
            if (sized_capacity or runner.slot_count) and is_slower_than_later_nodes and after.items > 0:
                later_room = inf  # what waits here cannot pile up before the quicker nodes after it
            items = min(own_room, later_room) - queued
            if items > 0 and len(read_inputs) > 1:  # the inputs share the room, but each may bring a whole batch
                items = max(items / len(read_inputs), min(items, batch))
            is_limited_later = later_room < own_room
            for channel in channels:
                if channel in read_inputs:
                    edge = after.edge if is_limited_later else channel
                    is_sized = channel.is_sized and sized_capacity > 0 and (after.is_sized or not is_limited_later)
                    rooms[channel] = EdgeRoom(items, min(rate, after.rate), cost + after.cost, edge, is_sized)

    def _allowance(self, receiver: _MeasuredReceiver, per_item: float | None, done: int, now: float) -> _Allowance:
        """Return what a node can take that has finished `done` items.

        `per_item` is its seconds of work for an item; None until it has finished one.
        """
        runner = receiver.runner
        if runner.node.hears_marks:  # it sends to other shards, which say how much they can take
            items, rate = runner.node.room()  # type: ignore[attr-defined]  # only a Send has this flag
            if self._core.batch_size is not None:  # batches keep their size
                return _Allowance(items=inf if items > 0 else 0, rate=0.0)
            return _Allowance(items, rate)
        if not receiver.is_limited:
            return _Allowance(items=inf, rate=inf)
        slots = self._fewer_slots.get(runner.index, runner.slot_count)
        if per_item is not None and slots < runner.slot_count:
            per_item *= runner.slot_count / slots
        if per_item is None:  # assume the worst at the start or while it is busy; later, an unused node is no limit
            self._depends_on_time |= self._is_starting
            rate = 0.0 if self._is_starting or runner.unfinished else inf
        else:
            rate = min(1 / per_item if per_item > 0 else inf, runner.highest_rate)
        if (needed := runner.room_needed) is not None:  # a sink may know how many items keep it busy
            return _Allowance(needed, rate)
        # The first few items say little about the others, so the allowance only grows with the items that are done.
        ramp = 2 * done
        if slots:
            is_quick = per_item is not None and per_item * runner.items_to_fill(slots) <= _LONG_CALL_SECONDS
            waiting = int(min(rate * self._queue_seconds, ramp)) if is_quick else 0
            spare = 1 if slots <= _FEW_SLOTS else 0
            if spare and per_item is not None and not is_quick:
                receiver.load.note(runner.seconds_run(now), now, period=2 * per_item * slots)
                spare = int(receiver.load.share < _FULL_LOAD)
            if slots < runner.slot_count and isinstance(runner, AsyncRunner):
                slots = max(slots, runner.in_flight)  # calls that have begun need no slot afterwards
            size = runner.items_in_a_call  # a part of a batch would leave before its rest is let in
            return _Allowance(runner.items_to_fill(slots) + max(waiting, spare) // size * size, rate)
        # `cost.fixed` is the seconds that even the smallest turn takes, and `limit` is the most items of one turn.
        if runner.cost.fixed > TURN_SECONDS:  # it must get whole batches, however long they take
            batches = max(1, int(min(rate * self._loop_seconds, ramp)) // runner.limit)
            return _Allowance(max(batches * runner.limit, self._fewest), rate, batch=runner.limit)
        batch = min(runner.limit, 2)  # a batch of two shows whether a turn has a fixed cost
        least = max(batch, self._fewest, runner.lowest_limit)
        if per_item is None or rate * self._loop_seconds <= least:
            return _Allowance(least, rate, batch=batch)
        return _Allowance(max(least, int(min(rate * self._loop_seconds, ramp))), rate, per_item, batch)

    def _room_after(
        self,
        receiver: _MeasuredReceiver,
        taken: int,
        outs: _Outs,
        rooms: dict[Channel, EdgeRoom],
        per_item: float | None,
        now: float,
    ) -> EdgeRoom:
        """Return the room after a node, in items that enter it. The node has finished with `taken` items so far."""
        runner = receiver.runner
        latency = runner.latency(per_item)  # the seconds for which an item stays in the node
        overdue = -inf if latency is None else now - 2 * latency - _TIMER_SECONDS
        if latency is None:  # no result has shown yet how slow the later nodes are
            is_cautious = runner.node.name in self._before_slots and now < receiver.began + _FIRST_CALLS_SECONDS
            latency = 0.0 if self._is_starting or is_cautious else inf
        room = self._room_of_ports(runner, taken, outs, rooms, latency, now)
        if room.items == inf:
            return room
        # Items inside the node will soon need some of that room. Calls that are overdue may hang, and do not count.
        under_way = runner.under_way(since=overdue)
        self._depends_on_time |= under_way > 0 and runner.slot_count > 0
        return room._replace(items=room.items - under_way) if under_way else room

    def _room_of_ports(
        self, runner: NodeRunner, taken: int, outs: _Outs, rooms: dict[Channel, EdgeRoom], latency: float, now: float
    ) -> EdgeRoom:
        """Return the least room on the edges that leave a node or source, in items that it takes or reads.

        This also sets each channel's `expected`: the number of queued items above which it counts as flooded.
        """
        items = inf
        rate = inf
        cost = 0.0
        tightest = _FREE
        for port, channel, gain_meter in outs:
            room, sent = rooms[channel], runner.items_out[port]
            if room.items == inf:
                channel.expected = inf
                continue
            if channel in self._flooded:
                gain_meter.note_flood(taken, sent)
            gain = gain_meter.estimate(taken, sent, now)
            may_send = _room_after_latency(room, latency)
            channel.expected = 2 * (channel.queued + max(0.0, may_send)) + _SLACK
            rate = min(rate, room.rate / gain)
            cost = cost + room.cost * gain
            may_take = runner.needs_for(port, may_send, gain)  # the items to take in order to send so many
            if may_take < items:
                items, tightest = may_take, room
        return EdgeRoom(items, rate, cost, tightest.edge, tightest.is_sized)


def is_cheap(node: Node) -> bool:
    """Return whether a node runs no code of the user's, and waits neither for the clock nor for a server."""
    facts = facts_of(node)
    needs_server = isinstance(node, Sink) and not (facts.keeps or facts.file)
    return not (facts.functions or facts.limits_rate or facts.postpones or needs_server)


def _has_cheap_turns(runner: NodeRunner) -> bool:
    """Return whether a node is cheap, is an end of an edge between shards, or only hands on what splits have read."""
    return isinstance(runner, SendingEndRunner | ReceivingEndRunner | SplitsRunner) or is_cheap(runner.node)


def _room_after_latency(room: EdgeRoom, latency: float) -> float:
    """Return the room, with what the nodes will work off during the `latency` until an item reaches them."""
    if not latency or not room.rate:
        return room.items
    # Rates are estimated cautiously. That must not starve a node that has room.
    margin = 1.25 if room.items > 0 else 1.0
    return room.items + room.rate * latency * margin


def _is_stalled(channel: Channel, rooms: dict[Channel, EdgeRoom]) -> bool:
    """Return whether this edge is full of items that wait for another input of some node."""
    return channel.queued >= channel.capacity and rooms[channel].is_stalled


def _after_calls(core: Core) -> set[int]:
    """Return the indexes of the nodes without slots that come after an async source or step, or after a Delay."""
    indexes: set[int] = set()
    for runner in core.runners:
        # Only a node that keeps items between its turns has a latency, known or not.
        if runner.index in indexes or isinstance(runner, AsyncSourceRunner) or runner.latency(None) != 0:
            indexes.update(channel.receiver for channel in runner.out_channels)
    return {index for index in indexes if not core.runners[index].slot_count}


def _after_unsized_edges(core: Core) -> set[int]:
    """Return the indexes of the nodes that items reach by way of an edge that is not sized."""
    indexes: set[int] = set()
    for runner in core.runners:
        if any(not channel.is_sized or channel.sender in indexes for channel in runner.ins):
            indexes.add(runner.index)
    return indexes
