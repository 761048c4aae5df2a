"""One node in a run: a small state machine that takes one entry each turn and never waits."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import suppress
from heapq import heappop, heappush
from math import inf
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.engine.core.batch_size import TURN_SECONDS, TurnCost
from streamweave_lab.engine.core.channel import Alignment, Channel
from streamweave_lab.engine.core.event_time.watermarks import Frontier, without_watermarks
from streamweave_lab.engine.core.failures.error_kinds import ErrorKind, kind_of_error
from streamweave_lab.engine.core.failures.interrupts import callback_failure
from streamweave_lab.engine.core.failures.reopening import Reopening
from streamweave_lab.engine.core.interfaces import (
    BLOCKED,
    BUSY,
    IDLE,
    Activity,
    NodeSnapshot,
    Timer,
    Turns,
)
from streamweave_lab.engine.core.long_work import LongWork, Pieces
from streamweave_lab.engine.core.snapshots.changed_keys import StateLog
from streamweave_lab.graph.batch import Barrier, Batch, Failure, Watermark
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.operators.values.copies import copying_snapshot
from streamweave_lab.status.losses import (
    Loss,
)

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.core.data_warnings import DataWarnings
    from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
    from streamweave_lab.engine.core.runners.gate import TurnGate


_FIRST_BATCH = 1
_SMALL = 4
"""Batches are joined if this many of the same size fit into a turn. With fewer, copying them costs more than it saves.
"""
_TICK = 1e-6


class NodeFailed(BaseException):
    """A node rejected an item, and its error port is not connected."""

    def __init__(self, failure: Failure[Any]) -> None:
        self.failure = failure


class Fused(Protocol):
    """Nodes that process a batch together in one turn."""

    members: list[NodeRunner]

    @property
    def running(self) -> object:
        """Not None while one of their turns is under way."""

    def take(self, channel: Channel, limit: int) -> int:
        """Process a batch. Return how many items were taken; 0 while the nodes take their turns one by one."""

    def ran(self, taken: int, seconds: float) -> None:
        """Account for a turn."""

    def share_out(self, taken: int, seconds: float) -> None:
        """Divide the time of the last turns among the nodes."""

    def at_work(self) -> NodeRunner:
        """Return the node whose function is being called."""


class NodeRunner:
    """Runs one node: its channels, counters and clock readings. It is the node's Outbox."""

    # The console reads these of every node for each frame, and slots are faster than a large dict.
    __slots__ = (
        "__dict__",
        "__weakref__",
        "activity",
        "dropped",
        "ended",
        "errors",
        "frontier",
        "late_items",
        "newest",
        "run_seconds",
    )

    is_complete = False
    """Whether the node has met a last barrier that was not that of a suspend."""

    finished_earlier = False
    """Whether the node had met such a barrier in the run that has handed over its state."""

    was_cut_short = False
    """Whether the run resumes from an end or a drain, at which open windows were sent."""

    taken_earlier = 0
    """The part of `items_in` that a shard had counted before it was taken over."""

    alarms = 0
    """How often a time that the logic had given to `wake_at` has come."""

    slot_count = 0
    """How many items the node works on at once, apart from its turns; 0 if it works only in its turns."""

    works_apart = False
    """Whether a node that awaits nothing can be busy without needing a turn."""

    copied_state: tuple[Any] | None = None
    """The copy of the node's snapshot, from when it is complete until its barrier passes."""

    state_log: StateLog | None = None
    """Set if the node's checkpoints may have only what has changed."""

    reopening: Reopening | None = None
    """The restart that has closed the node, and has not yet succeeded in opening it."""

    gauge: Gauge | None = None
    """Set if the node can find items late."""

    _doubts: DataWarnings | None = None
    """Set once an expression of the node has met an ambiguous value or an absent field."""

    reading: Channel
    """The input of the batch that the logic has got last."""

    def __init__(self, core: Turns, index: int, node: Node) -> None:
        self.core, self.index, self.bit, self.node, self.kind = core, index, 1 << index, node, node.kind
        self.ins: list[Channel] = []
        self.outs: dict[str, list[Channel]] = {port: [] for port in node.outputs}
        self.out_channels: list[Channel] = []
        self.items_in = dict.fromkeys(node.inputs, 0)
        self.items_out = dict.fromkeys(node.outputs, 0)
        self.errors = self.late_items = self.dropped = self.restarts = 0
        self.dropped_by: dict[str, int] = {}
        self.error_kinds: dict[ErrorKind, int] = {}
        self.frontier = self.promised = self.newest = -inf
        self.idle = False
        self.limit = core.batch_size or _FIRST_BATCH
        self.cost = TurnCost()
        self.open = self.finished = self.ended = False
        self.marking = self.needs_no_more = self.discard = False
        """Drop all items that come, because supervision stopped the node."""
        self.config: Config | None = None
        self.ended_at: float | None = None
        self.rows_behind = False
        self.activity = IDLE
        self.since = 0.0
        self.seconds = [0.0, 0.0, 0.0]
        self.run_seconds = 0.0
        self.taken = 0
        """Items of the turn in progress. They are lost if it fails."""
        self._next = 0
        self._wakeups: list[float] = []
        self._alarm: Timer | None = None
        self.wakeup_due = False
        self.long_work = LongWork(self)
        """Work that the logic has begun and not finished. Until then `wakeup_due` gives the node turns only for that.
        """
        node.clock = core.clock
        node._outbox = self
        node._emitted = {}  # the copy of a node still has the dictionary of the drawn one
        # Bound once, before the node opens. `Node.send` would cost two more calls for each batch.
        node.send = self.send  # type: ignore[method-assign]
        self.defers_sends = False
        """Whether `send` queues items behind `long_work`, so that they do not overtake its results."""
        self.gate: TurnGate | None = None
        """If set, the core calls its `step` instead of the runner's."""
        self.joins_batches = True
        """Whether small batches of an input may be joined. A drill that slows the node down turns this off."""
        self._ignores_watermarks = isinstance(node, Sink) and type(node).advanced is Node.advanced
        self.process: Callable[[str, Batch], None] = node.on_batch
        """Give a batch to the node's logic."""
        self.chain: Fused | None = None
        """The chain of which this is the first node."""

    def wired(self) -> None:
        """Note that all channels are connected."""
        self.out_channels = [channel for channels in self.outs.values() for channel in channels]
        self.alignment = Alignment(self.ins) if len(self.ins) > 1 else None
        self.progress = Frontier(self.ins)

    @property
    def can_defer_watermarks(self) -> bool:
        """Whether it makes no difference how soon the node gets a watermark after which no item has come."""
        return (self._ignores_watermarks or self.node.hears_marks) and not self.out_channels

    # What it is doing

    def assess(self) -> Activity:
        """Return BUSY with input and room, BLOCKED with input and no room, else IDLE."""
        full = False
        for channel in self.out_channels:
            if channel.waiting:
                return BUSY if self._some_wait_can_end() else BLOCKED
            if channel.queued >= channel.capacity:
                full = True
        if self.finished:
            return IDLE if self.ended else BUSY
        if self.has_input():
            return BLOCKED if full else BUSY
        return IDLE

    def can_run(self) -> bool:
        """Return whether a turn would do something now. Only a node whose work is awaited can be busy without that."""
        return True

    def has_input(self) -> bool:
        """Return whether an entry is at the head of an input that is not held."""
        for channel in self.ins:
            if channel.queue and not channel.held:
                return True
        return self.wakeup_due

    def has_room(self) -> bool:
        """Return whether every output has room for an item."""
        return all(channel.queued < channel.capacity for channel in self.out_channels)

    @property
    def holds(self) -> int:
        """Items taken in and not yet sent on: kept by the logic, or waiting for room on a full channel."""
        held = self.node.holds
        for channel in self.out_channels:
            if channel.waiting:
                held += channel.left - channel.queued
        return held

    def seconds_run(self, now: float) -> float:
        """Return the seconds in which the node itself was working, including the turn in progress. From any thread."""
        seconds, core = self.run_seconds, self.core
        if core.current is not self or (self.chain is not None and self.chain.running):
            return seconds
        return seconds + max(0.0, now - core.turn_began)

    @property
    def taken_behind_barrier(self) -> int:
        """Items that came after the barrier which the node is passing, and that it has taken already."""
        return 0

    # What admission asks

    @property
    def unfinished(self) -> int:
        """Items that were taken in, and whose work is not done."""
        return self.taken

    @property
    def done(self) -> int:
        """Items whose work was done in this run; 0 for a source. Another thread may see a batch too few."""
        return max(0, sum(self.items_in.values()) - self.unfinished - self.taken_earlier)

    @property
    def slots_used(self) -> int:
        """How many of the node's slots have work."""
        return 0

    @property
    def room_needed(self) -> int | None:
        """How many items must be in and before the node to keep it busy, if it knows that better than admission."""
        return None

    def latency(self, each: float | None) -> float | None:
        """Return the seconds until an item leaves, if the node needs `each` for one; None if that is not known yet."""
        return 0.0

    def under_way(self, since: float) -> int:
        """Return how many items are about to leave. Calls that began before `since` may hang, and do not count."""
        return 0

    def needs_for(self, port: str, items: float, gain: float) -> float:
        """Return how many items the node must take to send `items` on a port, which has this gain."""
        return items / gain

    # Its turn

    def step(self) -> int:
        """Take one entry, or send what was waiting for room. Return the number of items taken."""
        limit = self.limit
        for out in self.out_channels:
            if out.waiting:
                self._flush_waiting()
                return 0
            room = out.capacity - out.queued
            if room < limit:
                limit = room
        if self.finished:
            self._end()
            return 0
        if self.wakeup_due:
            self._wake_logic()
            return 0
        channel = self.ins[0] if len(self.ins) == 1 else self._choose()
        entry = channel.queue[0]
        if not isinstance(entry, Batch):
            channel.queue.popleft()
            self.marking = True
            self.mark(channel, entry)
            self.marking = False
            return 0
        if len(channel.queue) > 1 and self._should_join(len(entry.items), limit):
            channel.gather(limit, over_watermarks=self._ignores_watermarks)
        if self.chain is not None and not self.discard and (n := self.chain.take(channel, limit)):
            return n
        batch = channel.take(limit)
        core = self.core
        if core.runners[channel.sender].activity is BLOCKED:
            # Only a blocked sender must be assessed again. Any other sees the room in its own turn.
            core.changed |= channel.sender_bit
        self.taken = n = len(batch.items)
        self.items_in[channel.port] += n
        if self.discard:
            self.taken = 0
            self.drop("stopped", n)
            return n
        self.reading = channel
        self.process(channel.port, batch)
        if self.node._emitted:
            self.node.flush()
        self.taken = 0
        return n

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Take a watermark or a barrier."""
        if self.wakeup_due and self.long_work:
            self.long_work.then(NodeRunner.mark, self, channel, mark)
        elif isinstance(mark, Watermark):
            channel.idle = mark.time is None
            if mark.time is None:
                self.progress.idle(channel)
            else:
                channel.watermark = max(channel.watermark, mark.time)
                self.progress.promise(channel, mark.time)
            self.advance()
        else:
            met: Barrier | None = mark
            if self.alignment is not None:
                met = self.alignment.arrive(channel, mark)
            channel.ended = mark.last
            if mark.last and not mark.suspend and (met is None or not met.last):
                self.progress.end(channel)
                self.advance()
            elif mark.last and not mark.suspend and met is not None and not met.suspend and len(self.ins) > 1:
                # Event time ends with the newest of all inputs, whichever of them has ended last.
                self.progress.promise(channel, max(each.watermark for each in self.ins))
                self.advance()
            if met is not None:
                self._after_work(self.meet, met)

    def advance(self) -> None:
        """Tell the logic that the frontier has moved, and promise the receivers as much of it as possible."""
        frontier = self.progress.time
        if frontier is not None and frontier > self.frontier:
            self.frontier = self.node._item_time = frontier
            self.node.advanced(frontier)
            self.node.flush()
        if not all(channel.ended for channel in self.ins):  # else `meet` promises the rest
            self._after_work(self.promise, all(channel.idle for channel in self.ins if not channel.ended))

    def promise(self, idle: bool) -> None:
        """Send the receivers a watermark if the frontier that they may rely on has moved."""
        promised = self.node.frontier_out(self.frontier) if self.frontier > -inf else -inf
        if promised > self.promised or (self.idle and not idle):
            self.promised = max(promised, self.promised)
            self._mark_all(Watermark(self.promised))
        if idle and not self.idle:
            self._mark_all(Watermark(None))
        self.idle = idle

    @property
    def has_nothing_to_finish(self) -> bool:
        """Whether the node has sent its last results in an earlier run, and has had no item since."""
        return self.finished_earlier and not any(self.items_in.values())

    def meet(self, barrier: Barrier) -> None:
        """Configure the node or finish it, because every input has met `barrier`, and pass the barrier on."""
        if barrier.last and not barrier.suspend:
            self.node._item_time = self.frontier if self.frontier > -inf else None
            if not self.has_nothing_to_finish:
                self.node.finished()
        elif barrier.config is not None:
            self.config = barrier.config
            self.node.configure(barrier.config)
        if self.node._emitted:
            self.node.flush()
        self._hand_on(barrier)

    def _hand_on(self, barrier: Barrier) -> None:
        if barrier.snapshot or (barrier.last and self.core.needs_final_snapshots):
            self._prepare_snapshot()
        self._after_work(self._pass_last if barrier.last else self._pass, barrier)

    def _prepare_snapshot(self) -> None:
        """Take the node's snapshot and copy it, in several turns if it is large."""
        if (prepare := getattr(type(self.node), "prepare_snapshot", None)) is not None:
            self.do_in_turns(prepare(self.node))
        self.do_in_turns(self._copying_snapshot())

    def _copying_snapshot(self) -> Pieces:
        self.copied_state = ((yield from self.taking_snapshot()),)

    def taking_snapshot(self) -> Generator[None, None, Any]:
        """Return the node's state for a NodeSnapshot, and yield after each piece of the work."""
        return copying_snapshot(self.node) if self.state_log is None else self.state_log.taking()

    def stay_ended(self) -> None:
        """End in the first turn, without `finished`: the node had ended before its shard was taken over."""
        for channel in self.ins:
            channel.ended = True
        self._pass_last(Barrier(self.core.epoch, last=True), ends=False)

    def _pass_last(self, barrier: Barrier, *, ends: bool = True) -> None:
        if self._doubts is not None:
            self._doubts.input_ended()
        if not barrier.suspend:
            self.is_complete = True
            self.promise_all()
        if self.core.needs_final_snapshots:
            self.core.take_final_snapshot(self)
        self._mark_all(Barrier(barrier.epoch, last=True, suspend=barrier.suspend))
        self.finished = True
        if ends and not any(channel.waiting for channel in self.out_channels):
            self._end()

    def _pass(self, barrier: Barrier) -> None:
        if barrier.snapshot:
            self.core.take_snapshot(self)
        self._mark_all(barrier)
        self.core.barrier_passed(self.index, barrier.epoch)

    def promise_all(self) -> None:
        """Promise the receivers the whole frontier, because nothing is held back any more."""
        if self.frontier > self.promised:
            self.promised = self.frontier
            self._mark_all(Watermark(self.frontier))

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Close the logic and open it again with its restored state. Items that it held are dropped and counted.

        If an error leaves `reopening` set, the node is closed, and this can be called again. `kept` is ignored then.
        """
        self.reopening = reopening = self.reopening or Reopening(self, kept)
        NodeRunner.cancel(self)
        reopening.attempt(self, self._go_to)
        self.reopening = None
        self.restarts += 1
        reopening.count_lost(self)
        self.core.report("node.restarted", f"{self.node.name} was restarted", node=self.node.name)

    def before_closing_for_restart(self) -> None:
        """Note that `closed` is called next, and that the run goes on."""

    def _go_to(self, kept: NodeSnapshot | None) -> None:
        """Do the last step of a restart."""

    # Outbox

    def send(self, port: str, items: list[Any], times: list[float] | None = None, may_defer: bool = True) -> None:
        """Put items on every edge of an output port; after the unfinished long work, unless `may_defer` is False."""
        if self.defers_sends and may_defer:
            self.long_work.then(self.send, port, items, times, False)
        elif items:
            self.items_out[port] += len(items)
            batch = Batch(items, times)
            core = self.core
            for channel in self.outs[port]:
                channel.put(batch)
                core.changed |= channel.receiver_bit

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Count a failure, and send the item to the error port. If that is not connected, the run fails."""
        self.errors += 1
        self.core.failed_frames.free_with_next(error)
        if isinstance(error, StopIteration):  # loops in C would take it for the end of the items
            error = RuntimeError("the function raised StopIteration").with_traceback(error.__traceback__)
        if time is not None:
            time = float(time)  # not a BehindTime, which is only for windows
        failure, kinds = Failure(self.node.name, item, error, time), self.error_kinds
        kind = kind_of_error(error, kinds)
        kinds[kind] = kinds.get(kind, 0) + 1
        if not self.outs.get("error"):
            if self.core.restarts.tolerate(self, error, item, 1):
                return
            raise NodeFailed(failure)
        self.core.refused(failure, kind)
        self.send("error", [failure], None if time is None else [time], may_defer=False)

    def late(self, items: list[Any], times: list[float]) -> None:
        """Count late items and send them to the port `late`. If that is not connected, drop them and count that too."""
        self.late_items += len(items)
        if self.gauge is not None and items:
            self.gauge.late(items, times)
        if self.outs.get("late"):
            if self.rows_behind:
                times = without_watermarks(times)
            self.send("late", items, times, may_defer=False)
        else:
            self.drop("late", len(items))

    def drop(self, cause: str, items: int) -> None:
        """Count dropped items under one of the causes of `Loss`, and warn of the first ones."""
        if not items:
            return
        if cause not in self.dropped_by and cause not in ("end", "pipe"):  # the run's last event tells of these
            event = "node.late_dropped" if cause == "late" else "node.items_dropped"
            self.tell(event, Loss(self.node.name, cause, items).advice, "warning")
        # A new dictionary, because Statuses and other threads have the old one.
        self.dropped_by = self.dropped_by | {cause: self.dropped_by.get(cause, 0) + items}
        self.dropped += items

    def left_in_pipe(self, items: int) -> None:
        """Count what the node has not sent when it is closed: for a restart, or because the run ends."""
        self.drop("failure" if self.open else "pipe", items)

    def tell(self, event: str, message: str, level: str) -> None:
        """Report that something happened at the node."""
        self.core.report(event, message, level=level, node=self.node.name)

    def wake_at(self, when: float) -> None:
        """Give the node a turn at `when`."""
        heappush(self._wakeups, when)
        if self._wakeups[0] == when:
            self._set_alarm()

    def stop_input(self) -> None:
        """End the sources that only this node, or others that need no more, would still need."""
        if not self.needs_no_more:
            self.needs_no_more = True
            self.core.end_unneeded_sources()

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Promise the receivers the frontier up to `time` now, if it passes a multiple of the granularity."""
        grid = self.core.grid
        promised = self.promised
        if grid and time > promised and (promised == -inf or grid.passed(time) > grid.passed(promised)):
            send_before()
            self.promise(self.idle)

    def do_in_turns(self, work: Pieces) -> None:
        """Do `work` piece by piece, in this turn and the node's next ones."""
        self.long_work.begin(work)

    def cancel(self) -> None:
        """Cancel the timer and the unfinished work."""
        if self._alarm is not None:
            self._alarm.cancel()
        if self.wakeup_due:
            self.long_work.drop()
            self.wakeup_due = bool(self.long_work)
        self._wakeups = []

    def close(self) -> None:
        """Cancel what is under way and release what the node holds outside. Calling this again does nothing.

        `closed` is called after the node's tasks have cleaned up, because they may need what it releases.
        """
        with suppress(RuntimeError):  # the loop may be closed already
            self.cancel()
        if (reopening := self.reopening) is not None:
            self.reopening = None
            reopening.count_lost(self)
        if not self.open:
            return
        self.open = False
        if not self.core.clean_ups.postpone(self.node.name, self._close_after_clean_up):
            self._close_logic(self.core.report)

    def _close_after_clean_up(self) -> None:
        self._close_logic(self.core.clean_ups.report)

    def _close_logic(self, report: Callable[..., object]) -> None:
        try:
            self.node.closed()
        except callback_failure() as error:
            name, said = self.node.name, self.core.graph.error_shown(error)
            report("node.close_failed", f"{name}: {said} while closing", level="error", node=name, quotes=said)

    # Inside

    def _after_work(self, call: Callable[..., None], *args: object) -> None:
        """Call `call` now, or after the long work that the logic has begun."""
        if self.wakeup_due and self.long_work:
            self.long_work.then(call, *args)
        else:
            call(*args)

    def _set_alarm(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self._alarm = self.core.host.call_at(self._wakeups[0], self._on_wakeup)

    def wake_now(self) -> None:
        """Have the node's `woken` called in its next turn."""
        self.wakeup_due = not self.finished
        self.core.mark_changed(self.bit)

    def _on_wakeup(self) -> None:
        self._alarm = None
        self.alarms += 1
        self.wakeup_due = not self.finished
        self.core.mark_changed(self.bit, at_once=True)

    def _wake_logic(self) -> None:
        if self.long_work:
            self.long_work.go_on()
            self.wakeup_due = bool(self.long_work) or (bool(self._wakeups) and self._alarm is None)
            return
        self.wakeup_due = False
        now = self.core.clock.now()
        # The event loop may call up to one tick of the clock too early.
        while self._wakeups and self._wakeups[0] <= now + _TICK:
            now = max(now, heappop(self._wakeups))
        self.node._item_time = self.frontier if self.frontier > -inf else None
        self.node.woken(now)
        self.node.flush()
        if self._wakeups:
            self._set_alarm()
        self._after_work(self.promise, self.idle)  # the logic may have sent what held the frontier back

    def _should_join(self, items: int, limit: int) -> bool:
        """Return whether to join a batch of so many items with those behind it."""
        if not self.joins_batches:
            return False
        # A limit grows only by full turns, so a node whose items come one by one would never outgrow a limit of 2.
        is_worth_it = limit < _SMALL or self.cost.fixed > TURN_SECONDS
        return items * _SMALL <= limit or (items < limit and is_worth_it)

    def _choose(self) -> Channel:
        """Return the input to read. The inputs take turns, so that none starves."""
        ins = self.ins
        if len(ins) == 1:
            return ins[0]
        for offset in range(len(ins)):
            at = (self._next + offset) % len(ins)
            channel = ins[at]
            if channel.queue and not channel.held:
                self._next = at + 1
                return channel
        raise AssertionError(f"{self.node.name} was given a turn without input")

    def _some_wait_can_end(self) -> bool:
        return any(c.waiting and c.queued < c.capacity for c in self.out_channels)

    def _flush_waiting(self) -> None:
        for channel in self.out_channels:
            if channel.waiting:
                channel.flush_waiting()
                self.core.changed |= channel.receiver_bit

    def _mark_all(self, mark: Watermark | Barrier) -> None:
        if isinstance(self.node, Sink):
            self.core.progress.mark(self.index, mark)
        core = self.core
        deferrable = core.deferrable if type(mark) is Watermark else 0
        for channel in self.out_channels:
            channel.put(mark)
            if channel.receiver_bit & deferrable:
                core.deferred |= channel.receiver_bit
            else:
                core.changed |= channel.receiver_bit

    def _end(self) -> None:
        if not self.ended:
            self.ended = True
            self.ended_at = self.core.clock.now()
            if self.chain is not None:
                self.chain.share_out(0, 0.0)
            self.core.take_snapshot_before_closing(self)
            self.close()
            self.core.node_ended(self.index)
