"""NodeRunner: feeds one node of a run from its input channels, one entry in each turn, and never waits.

The core calls `assess` to learn whether the node can work, and `step` to give it a turn. An entry is one of these:

- A batch of items, which goes to the node's `on_batch`.
- A watermark, the sender's promise that no earlier event time follows. The least of all inputs is the node's frontier.
  When it moves, the node's `advanced` is called, and the runner makes its own promise downstream.
- A barrier, which carries a new configuration, a request for a snapshot, or the end of the input (`last`). When all
  inputs have reached it, the node "meets" it: it acts on it, and passes it on.

A hook may begin "long work" that takes several turns. Watermarks and barriers then wait behind that work. The fields,
the counters and the sending of items are in the base class. These fields matter most here:

- `wakeup_due`: the node needs a turn even without input, for a timer or for `long_work`, which is false if it is empty.
- `finished`: the node has sent its last barrier. It has `ended` once none of its items waits for room any more.
- `promised`: the last watermark that it has sent. A frontier or watermark of -inf means that there is none yet.
- `taken` and `marking`: the items of the present turn, or that it handles a watermark or barrier. They serve failures.
- `channel.waiting`: entries that were sent, but for which the channel has no room yet.

A last barrier with `suspend` ends the run but not the input: a later run continues, so the node keeps its results back.

`core` is the run's scheduler. Setting a node's bit in `core.changed` has it call that node's `assess` again.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from heapq import heappop, heappush
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.channel import Alignment, Channel, Entry
from streamweave_lab.engine.core.event_time.watermarks import InputFrontier
from streamweave_lab.engine.core.failures.interrupts import callback_failure
from streamweave_lab.engine.core.failures.reopening import Reopening, must_reopen
from streamweave_lab.engine.core.interfaces import (
    BLOCKED,
    BUSY,
    IDLE,
    Activity,
    NodeSnapshot,
    ScheduledCall,
    Turns,
)
from streamweave_lab.engine.core.runners.base import RunnerBase
from streamweave_lab.engine.core.runners.long_work import Increments
from streamweave_lab.engine.core.snapshots.changed_keys import StateLog
from streamweave_lab.graph.batch import Barrier, Batch, Watermark, plain_times, watermarks_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.operators.deep_copies.copies import at_once, copying_snapshot
from streamweave_lab.status.losses import Loss

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.fusion import Chain

_SMALL = 4
"""Batches are joined if this many of the same size fit into a turn. With fewer, copying costs more than it saves."""


class NodeRunner(RunnerBase):
    """Runs an ordinary step or sink. Sources and nodes that await their work have subclasses."""

    def __init__(self, core: Turns, index: int, node: Node) -> None:
        super().__init__(core, index, node)
        self._next_input = 0
        """The index in `ins` of the input that is tried first in the next turn."""
        self._wakeups: list[float] = []
        """A heap of the times that the node has passed to `wake_at`."""
        self._alarm: ScheduledCall | None = None
        """The timer for the earliest of `_wakeups`."""
        only_keeps = self.facts.keeps and not (self.facts.expires_by_event_time or users_hook(node, ("advanced",)))
        self._ignores_watermarks = isinstance(node, Sink) and bool(only_keeps or type(node).advanced is Node.advanced)
        node.clock = core.clock
        node._outbox = self  # the node's `send`, `reject` and `wake_at` end up here
        # `emit` collects items in this dictionary until `flush`. The run's copy of the node needs one of its own.
        node._emitted = {}
        # Bound once, before the node opens. `Node.send` would cost two more calls for each batch.
        node.send = self.send  # type: ignore[method-assign]

    def wired(self) -> None:
        """Finish the set-up, now that all channels are connected."""
        self.out_channels = [channel for channels in self.outs.values() for channel in channels]
        if self.ins:
            self.reading = self.ins[0]
        self.alignment = Alignment(self.ins) if len(self.ins) > 1 else None
        self.progress = InputFrontier(self.ins)
        """Tracks the watermarks of the inputs. Their minimum becomes `frontier`."""

    @property
    def can_defer_watermarks(self) -> bool:
        """Whether this is a sink that need not get a turn at once for a watermark with no item behind it."""
        # A sink that `hears_marks` only forwards watermarks to other workers.
        return (self._ignores_watermarks or self.node.hears_marks) and not self.out_channels

    def lead(self, chain: Chain) -> None:
        """Be the first node of a fused chain."""
        self.chain = chain

    def carry_watermarks(self, *, takes: bool, sends: Callable[[float], float] | None) -> None:
        """Say whether the event times that come may carry watermarks, and which those that leave must carry."""
        self.rows_behind = takes
        self.watermark_before = sends

    # Opening and resuming

    def open_node(self) -> None:
        """Open the node, unless it is open."""
        self.is_cancelled = False  # it may have been closed while the run waited for an earlier one
        if not self.open:
            self.node.opened()
            self.open = True

    def count_as_open(self) -> None:
        """Note that somebody else has called the node's `opened`."""
        self.open = True

    def count_as_closed(self) -> None:
        """Have the node opened again when the run begins, without closing it first."""
        self.open = False

    def close_unused(self) -> None:
        """Close a node that has had no turn. It will be opened and configured again."""
        self.close()
        self.config = None

    def note_initials(self, initials: dict[str, list[Any]]) -> None:
        """Note with which first values the node's state began."""
        self.initials = initials

    def note_cut_short(self) -> None:
        """Have the node warn if it continues a window that an earlier run has sent at its end."""
        self.was_cut_short = True

    def continue_from(self, kept: NodeSnapshot, losses: tuple[Loss, ...], *, has_finished: bool) -> None:
        """Take over what the engine knew about the node at a snapshot."""
        marks = kept.marks
        self.has_saved_state |= kept.state is not None
        self.earlier_losses = losses
        self.is_complete = "ended_in" in marks and marks["ended_in"] == self.core.graph.cluster_run
        self.finished_earlier = has_finished and not self.finishes_in_each_run
        self.frontier = marks["frontier"]
        self.promised = marks["promised"]
        self.idle = marks["idle"]
        self.note_snapshot()

    def own_marks(self) -> dict[str, Any]:
        """A hook for subclasses: return further entries for the marks of the node's snapshot."""
        return {}

    def take_over_results(self, marks: Mapping[str, Any], later: list[Any] | None) -> None:
        """A hook for the runner of a Call: the run resumes, and the node is open and configured."""

    # What it is doing

    def assess(self) -> Activity:
        """Return BUSY with input and room, BLOCKED with input and no room, else IDLE."""
        full = False
        for channel in self.out_channels:
            if channel.waiting:
                return BUSY if self._can_flush_waiting() else BLOCKED
            if channel.queued >= channel.capacity:
                full = True
        if self.finished:
            return IDLE if self.ended else BUSY
        if self.has_input():
            return BLOCKED if full else BUSY
        return IDLE

    def can_run(self) -> bool:
        """Return whether a turn would do something now. Only the runners of async nodes may answer False."""
        return True

    def has_input(self) -> bool:
        """Return whether a wake-up is due, or an input has an entry and does not wait for the others at a barrier."""
        for channel in self.ins:
            if channel.queue and not channel.held:
                return True
        return self.wakeup_due

    # Taking a turn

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
            self._handle_wakeup()
            return 0
        channel = self.ins[0] if len(self.ins) == 1 else self._choose_input()
        entry = channel.queue[0]
        if not isinstance(entry, Batch):
            channel.queue.popleft()
            self.marking = True
            self.mark(channel, entry)
            self.marking = False
            return 0
        if len(channel.queue) > 1 and self._should_join(len(entry.items), limit):
            channel.gather(limit, over_watermarks=self._ignores_watermarks)
        if channel.ration is not None and not (limit := channel.ration(channel, limit)):
            return 0
        if self.chain is not None and not self.discard and (n := self.chain.take(channel, limit)):
            return n  # the fused nodes have processed the batch together
        batch = self.take_from(channel, limit)
        core = self.core
        if core.runners[channel.sender].activity is BLOCKED:
            # Only a blocked sender must be assessed again. Any other sees the room in its own turn.
            core.changed |= channel.sender_bit
        self.taken = n = len(batch.items)
        if self.discard:  # the node was stopped after a failure
            self.taken = 0
            self.drop("stopped", n)
            return n
        self.reading = channel
        if self.first_items is not None and not self.first_items.note(batch.items):
            self.first_items = None
        self.process(channel.port, batch)  # normally the node's `on_batch`
        if self.node._emitted:
            self.node.flush()
        self.taken = 0
        if not self.wakeup_due:  # else long work may still be in its loop
            self.stopper.loop = None
        return n

    def take_from(self, channel: Channel, limit: int) -> Batch:
        """Take at most `limit` items from an input, and count them and their wait."""
        batch = channel.take(limit)
        items = len(batch.items)
        self.items_in[channel.port] += items
        if channel.port in self.taken_changes:
            self.taken_changes[channel.port].read(batch.items)
        now = self.core.turn_began
        self.read_at = batch.read_at or (now,)  # those from a checkpoint count from now
        self.timing.waited(channel, items, now - batch.sent_at if batch.read_at else 0.0, now)
        return batch

    def process_singly(self, process: Callable[[str, Batch], None], port: str, batch: Batch) -> None:
        """Give `process` each item alone, after the watermark that its time carries."""
        if batch.times is None:
            process(port, batch)
            return
        node = self.node
        timed = zip(batch.items, plain_times(batch.times), watermarks_of(batch.times), strict=True)
        for done, (item, time, before) in enumerate(timed):
            if self.stopper.has_stopped:
                self.stopper.given_back.append(batch.split(done)[1])
                return
            if before > self.frontier:
                self.marking = True
                self.frontier = node._item_time = before
                self._after_work(node.advanced, before)
                self.marking = False
            node.flush()
            self._after_work(self.promise, self.idle)  # also the last item may have freed what held the frontier back
            self._after_work(process, port, Batch([item], [time]))

    # Watermarks and barriers

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Take a watermark or a barrier."""
        if self.wakeup_due and self.long_work:
            self.long_work.then(NodeRunner.mark, self, channel, mark)  # come back here, not to a subclass's `mark`
        elif isinstance(mark, Watermark):
            self.read_at = mark.read_at
            channel.idle = mark.time is None  # an idle input does not hold the frontier back
            if mark.time is None:
                self.progress.idle(channel)
            else:
                channel.watermark = max(channel.watermark, mark.time)
                self.progress.promise(channel, mark.time)
            self.advance()
        else:
            self.read_at = ()
            self._take_barrier(channel, mark)

    def _take_barrier(self, channel: Channel, barrier: Barrier) -> None:
        """Take a barrier from one input, and act on it if all inputs have reached it."""
        # `aligned` is None while some inputs have not reached the barrier.
        aligned = barrier if self.alignment is None else self.alignment.arrive(channel, barrier)
        channel.ended |= barrier.last
        if barrier.last and not barrier.suspend:
            if aligned is None or not aligned.last:  # other inputs go on, and this one holds them back no longer
                self.progress.end(channel)
                self.advance()
            elif not aligned.suspend and len(self.ins) > 1:
                # Event time ends with the newest of all inputs, whichever of them has ended last.
                self.progress.promise(channel, max(each.watermark for each in self.ins))
                self.advance()
        if aligned is not None:
            self._after_work(self.meet, aligned)

    def advance(self) -> None:
        """Call the node's `advanced` if the frontier has moved, and pass a watermark on."""
        frontier = self.progress.time
        if frontier is not None and frontier > self.frontier:
            self.frontier = self.node._item_time = frontier  # the event time of what the node emits now
            self.node.advanced(frontier)
            self.node.flush()
        if not all(channel.ended for channel in self.ins):  # else `meet` promises the rest
            self._after_work(self.promise, all(channel.idle for channel in self.ins if not channel.ended))

    def promise(self, idle: bool) -> None:
        """Send the receivers a watermark if there is a new one, and tell them when all inputs have become `idle`."""
        if self.stopper.has_stopped:  # it still owes results from before the frontier
            return
        promised = self.node.frontier_out(self.frontier) if self.frontier > -inf else -inf
        if promised > self.promised or (self.idle and not idle):
            self.promised = max(promised, self.promised)
            self._mark_all(Watermark(self.promised))
        if idle and not self.idle:
            self._mark_all(Watermark(None))  # no time means "idle"
        self.idle = idle

    @property
    def has_nothing_to_finish(self) -> bool:
        """Whether the node has sent its last results in an earlier run, and has had no item since."""
        return self.finished_earlier and sum(self.items_in.values()) == self.taken_earlier

    def meet(self, barrier: Barrier) -> None:
        """Configure the node or finish it, because every input has met `barrier`, and pass the barrier on."""
        if self.stopper.has_stopped:
            return
        if barrier.last and not barrier.suspend:
            self.node._item_time = self.frontier if self.frontier > -inf else None
            if not self.has_nothing_to_finish:
                self.node.finished()
        elif barrier.config is not None:
            self.take_config(barrier.config)
        if self.node._emitted:
            self.node.flush()
        self._forward_barrier(barrier)

    def _forward_barrier(self, barrier: Barrier) -> None:
        """Pass a barrier on, after the snapshot that it asks for."""
        if barrier.snapshot or (barrier.last and self.core.needs_final_snapshots):
            self._prepare_snapshot()
        for watcher in self.watchers:
            if not barrier.last and (work := watcher.at_barrier()) is not None:
                self.do_in_turns(work)
        self._after_work(self._pass_last if barrier.last else self._pass, barrier)

    def _prepare_snapshot(self) -> None:
        """Take the node's snapshot and copy it, in several turns if it is large."""
        if (prepare := getattr(type(self.node), "prepare_snapshot", None)) is not None:
            self.do_in_turns(prepare(self.node))
        self.do_in_turns(self._copying_snapshot())

    def _copying_snapshot(self) -> Increments:
        """Copy the node's state into `copied_state`, and yield after each increment of the work."""
        self.copied_state = ((yield from self.taking_snapshot()),)  # in a tuple, because None is a valid state

    def taking_snapshot(self) -> Generator[None, None, Any]:
        """Return the node's state for a NodeSnapshot, and yield after each increment of the work."""
        # A `state_log` saves only what has changed.
        return copying_snapshot(self.node) if self.state_log is None else self.state_log.taking()

    def hand_over_state(self) -> Any:
        """Return the copy of the state that earlier turns have made, or else make one at once."""
        (copied,) = self.copied_state or (at_once(self.taking_snapshot()),)
        self.copied_state = None
        return copied

    def log_changes(self, log: StateLog) -> None:
        """Have the node's snapshots hold only what has changed."""
        self.state_log = log

    def note_snapshot(self) -> None:
        """Note that a restart would bring the node back to its present state."""
        self.accepted_at_snapshot = self.accepted

    def stay_ended(self) -> None:
        """End in the first turn, without calling `finished`: the node had ended on the worker that ran it before."""
        for channel in self.ins:
            channel.ended = True
        self._pass_last(Barrier(self.core.epoch, last=True), ends=False)

    def _pass_last(self, barrier: Barrier, *, ends: bool = True) -> None:
        """Pass the last barrier on. With `ends`, close the node too, unless items still wait for room."""
        if self.stopper.has_stopped:  # in `finished`, which the run that continues must call again
            return
        for watcher in self.watchers:
            watcher.input_ended()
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
        """Pass on a barrier that is not the last one."""
        if self.stopper.has_stopped:  # items from before the barrier are left
            return
        if barrier.snapshot:
            self.core.take_snapshot(self)
        self._mark_all(barrier)
        self.core.barrier_passed(self.index, barrier.epoch)

    def promise_all(self) -> None:
        """Promise the receivers the whole frontier, because nothing is held back any more."""
        if self.frontier > self.promised:
            self.promised = self.frontier
            self._mark_all(Watermark(self.frontier))

    # When a node of the run has stopped at a failed item

    def finish_work(self) -> None:
        """Do the rest of the long work now, however full the outputs are."""
        self.long_work.finish(inf)

    def in_progress(self) -> Iterator[tuple[Channel, Entry]]:
        """Yield what the node has taken from its inputs and has not dealt with, in order."""
        return iter(())

    def unsent(self) -> Sequence[Batch]:
        """Return the items that a source has read and not sent."""
        return ()

    # A snapshot between two turns, after which the run goes on

    def prepare_capture(self) -> bool:
        """Get ready for such a snapshot. Return False if the node is in the middle of something that it would lack."""
        return not (self.long_work or self.node._emitted or self.reopening or self.stopper.has_stopped)

    def undisturbed(self) -> AbstractContextManager[None]:
        """Return a context in which a snapshot has no effect on what the node does next."""
        return nullcontext()

    def marks_of_waiting(self) -> dict[str, Any]:
        """Return the marks that a snapshot needs if it has the items `in_progress`."""
        return {}

    # Restarting after a failure

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Restart the node, whose last snapshot is `kept`. Items that it loses by this are counted.

        If an error leaves `reopening` set, the node is closed, and this can be called again. `kept` is ignored then.
        """
        if must_reopen(self.node):
            self.reopening = reopening = self.reopening or Reopening(self, kept)
            NodeRunner.cancel(self)  # only the timer, not what subclasses cancel too
            reopening.attempt(self, self._seek_after_restart)
            self.reopening = None
            reopening.count_lost(self)
        else:
            self.node._emitted = {}  # of the turn that has failed, whose items count as dropped
        self.restarts += 1
        self.core.report("node.restarted", f"{self.node.name} was restarted", node=self.node.name)

    def before_closing_for_restart(self) -> None:
        """A hook for subclasses: the node's `closed` is called next, but the run goes on."""

    def _seek_after_restart(self, kept: NodeSnapshot | None) -> None:
        """A hook for subclasses: the last step of a restart, in which a source seeks its position."""

    # What the node may call, besides the methods of the base class

    def wake_at(self, when: float) -> None:
        """Give the node a turn at `when`."""
        heappush(self._wakeups, when)
        if self._wakeups[0] == when:
            self._set_alarm()

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Send a watermark in the middle of the node's work, if `time` may close a window downstream.

        `send_before` is called first, to send the items that must come before that watermark.
        """
        grid = self.core.grid  # the times at which windows may end; `passed` counts those up to a time
        promised = self.promised
        if grid and time > promised and (promised == -inf or grid.passed(time) > grid.passed(promised)):
            send_before()
            self.promise(self.idle)

    def do_in_turns(self, work: Increments) -> None:
        """Do `work` in increments, in this turn and the node's next ones."""
        self.long_work.begin(work)

    # Closing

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
        if self.open:
            self.open = False
            # `postpone` returns False if no task of the node is still cleaning up.
            if not self.core.clean_ups.postpone(self.node.name, self._close_after_clean_up):
                self._close_node(self.core.report)
        else:  # `opened` may have failed
            self._tell_closed()

    def _close_after_clean_up(self) -> None:
        self._close_node(self.core.clean_ups.report)

    def _close_node(self, report: Callable[..., object]) -> None:
        try:
            self.node.closed()
        except callback_failure() as error:
            name = self.node.name
            error_text = self.core.graph.error_shown(error)
            report(
                "node.close_failed", f"{name}: {error_text} while closing", level="error", node=name, quotes=error_text
            )
        self._tell_closed()

    def _tell_closed(self) -> None:
        for watcher in self.watchers:
            watcher.closed()

    # Helpers

    def _after_work(self, call: Callable[..., None], *args: object) -> None:
        """Call `call` now, or after the long work that the node has begun."""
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

    def _handle_wakeup(self) -> None:
        """Use a turn to continue the long work, or else to call the node's `woken`."""
        if self.long_work:
            self.long_work.resume()
            has_alarm_rung = bool(self._wakeups) and self._alarm is None
            self.wakeup_due = bool(self.long_work) or has_alarm_rung
            return
        self.wakeup_due = False
        self.read_at = ()
        now = self.core.clock.now()
        while self._wakeups and self._wakeups[0] <= now + TICK:
            now = max(now, heappop(self._wakeups))
        self.node._item_time = self.frontier if self.frontier > -inf else None
        try:
            self.node.woken(now)
        finally:  # supervision may let the node go on
            if self._wakeups:
                self._set_alarm()
        self.node.flush()
        self._after_work(self.promise, self.idle)  # the node may have sent what held the frontier back

    def _should_join(self, items: int, limit: int) -> bool:
        """Return whether to join a batch of so many items with those behind it."""
        if self.gate is not None and not self.gate.joins_batches:
            return False
        # Join larger batches too in two cases. A small limit grows only by full turns, so a node whose items come one
        # by one would never outgrow a limit of 2. And a turn may be expensive however few items it has (`cost.fixed`).
        is_worth_it = limit < _SMALL or self.cost.fixed > TURN_SECONDS
        return items * _SMALL <= limit or (items < limit and is_worth_it)

    def _choose_input(self) -> Channel:
        """Return the input to read. The inputs take turns, so that none starves."""
        ins = self.ins
        for offset in range(len(ins)):
            at = (self._next_input + offset) % len(ins)
            channel = ins[at]
            if channel.queue and not channel.held:
                self._next_input = at + 1
                return channel
        raise AssertionError(f"{self.node.name} was given a turn without input")

    def _can_flush_waiting(self) -> bool:
        return any(c.waiting and c.queued < c.capacity for c in self.out_channels)

    def _flush_waiting(self) -> None:
        for channel in self.out_channels:
            if channel.waiting:
                channel.flush_waiting()
                self.core.changed |= channel.receiver_bit

    def _mark_all(self, mark: Watermark | Barrier) -> None:
        """Send a watermark or barrier on all outputs. A sink reports it to the frontier of the whole run."""
        if isinstance(self.node, Sink):
            self.core.progress.mark(self.index, mark)
        core = self.core
        # The bits of the sinks that get no turn for a mere watermark while other nodes have work.
        deferrable = 0
        if type(mark) is Watermark:
            deferrable = core.deferrable
            mark.read_at = self.read_at[-1:]
        for channel in self.out_channels:
            channel.put(mark)
            if channel.receiver_bit & deferrable:
                core.deferred |= channel.receiver_bit
            else:
                core.changed |= channel.receiver_bit

    def _end(self) -> None:
        """Close the node, and tell the core that it has ended."""
        if not self.ended:
            self.ended = True
            self.ended_at = self.core.clock.now()
            if self.chain is not None:
                self.chain.settle(self.ended_at)
            self.core.take_snapshot_before_closing(self)
            self.close()
            self.core.node_ended(self.index)
