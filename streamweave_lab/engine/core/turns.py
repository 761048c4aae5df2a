"""Give the nodes of a run their turns, and return what happened as facts.

No I/O and no waiting: each call returns at once.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Any

from streamweave_lab.clock import Clock, HeldClock
from streamweave_lab.engine.core.admission import Admission
from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.data_warnings import DataWarnings
from streamweave_lab.engine.core.event_time import downtime as standing_still
from streamweave_lab.engine.core.event_time.lateness.wiring import put_gauges
from streamweave_lab.engine.core.event_time.watermarks import Frontier, judge_by_row
from streamweave_lab.engine.core.failures.clean_ups import CleanUps
from streamweave_lab.engine.core.failures.error_kinds import ErrorKind
from streamweave_lab.engine.core.failures.failed_frames import FailedFrames
from streamweave_lab.engine.core.failures.restarts import Failing, Restarts, Supervisor
from streamweave_lab.engine.core.fusion import chains
from streamweave_lab.engine.core.interfaces import (
    BLOCKED,
    BUSY,
    IDLE,
    NO_ITEM,
    AllEnded,
    BarrierMet,
    Fact,
    Host,
    ItemsRefused,
    LoopClosing,
    NodeSnapshot,
    Reported,
    RunFailed,
)
from streamweave_lab.engine.core.opening import create_channel, create_runner
from streamweave_lab.engine.core.recent_counters import Recent
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeFailed, NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.engine.core.snapshots.code_marks import code_at_the_start
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Barrier, Failure
from streamweave_lab.graph.fields.uses import tell_of_uses
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.values.doubts import WORKING
from streamweave_lab.operators.values.exact_time import granularity, grid_of
from streamweave_lab.status.shards.refusals import EXAMPLES

_TIME_FOR_CALLS = 0.005
"""Seconds after a turn of a slow node in which the nodes before it may begin new calls."""


class Core:
    """All nodes of a run, sources first and then downstream, and whose turn it is.

    `batch_size` fixes the size of batches (deterministic mode); with None they adapt.
    """

    def __init__(
        self, graph: Graph, nodes: Sequence[Node], clock: Clock, host: Host, batch_size: int | None = None
    ) -> None:
        self.graph, self.clock, self.host, self.batch_size = graph, clock, host, batch_size
        self.paused_at: float | None = None
        """The time of day at which the present pause began."""
        self.held_clock = HeldClock(clock)
        """For sources that notice no time while the run is paused."""
        self.runnable = self.changed = 0
        """Bits of nodes: those that may take a turn, and those whose activity must be assessed again."""
        self.begun = self.paused = self.halted = self.sources_open = False
        self.facts: list[Fact] = []
        """What happened since `take_facts` was last called."""
        self._refused: dict[tuple[str, ErrorKind], ItemsRefused] = {}
        self.epoch = 0
        """The newest epoch whose barrier the sources have sent."""
        self.missing: set[int] = set()
        """The nodes that have not met the barrier under way. Copy the set before reading it from another thread."""
        self.awaited = Barrier(0)
        """The newest barrier that is not a last one."""
        by_row = judge_by_row(nodes, graph.edges)
        self.granularity = granularity(*(node.window_granularity or 0.0 for node in nodes if node.name not in by_row))
        self.row_granularity = granularity(*(node.window_granularity or 0.0 for node in nodes if node.name in by_row))
        self.grid = None if self.granularity is None else grid_of(self.granularity)
        self.current: NodeRunner | None = None
        self.turn_began = 0.0
        self.opening: str | None = None
        """The node that is being opened."""
        ordered = sorted(nodes, key=lambda node: not isinstance(node, Source))
        self.runners: list[NodeRunner] = [create_runner(self, index, node) for index, node in enumerate(ordered)]
        self.by_name: dict[str, NodeRunner] = {state.node.name: state for state in self.runners}
        self.sources = [state for state in self.runners if isinstance(state, SourceRunner)]
        self._source_mask = (1 << len(self.sources)) - 1
        self._last_source = 0
        self._working = len(self.runners)
        """How many nodes have not ended."""
        self.sinks = {state.index for state in self.runners if isinstance(state.node, Sink)}
        self.progress = Frontier(self.sinks)
        """The frontier of the run: the minimum over all sinks."""
        tell_of_uses(nodes, graph._field_uses)
        self.columns = ColumnPlan(ordered, graph.edges)
        self.channels = [create_channel(self.by_name, edge, self.columns.channel_class(edge)) for edge in graph.edges]
        if self.columns.on_columns:
            from streamweave_lab.engine.core.columns.runners import put_on_columns  # it imports NumPy

            put_on_columns(self.runners, self.columns.on_columns)
        for state in self.runners:
            state.wired()
        put_gauges(self.runners)
        for chain in chains(self):
            chain.members[0].chain = chain
        self.row_judging_windows = [self.by_name[name] for name in sorted(by_row)]
        """Windows that decide by the `BehindTime` of each row whether it is late."""
        self._plain = sum(state.bit for state in self.runners if type(state) is NodeRunner and len(state.ins) == 1)
        """Bits of nodes with one input that take turns only for what comes by it."""
        self._gathering, self._gathering_left = 0, 0.0
        """Bits of nodes that let the others work first for so long: to get more items, or to keep calls going.

        Only the turns of this run count, because other shards may have the event loop for much longer.
        """
        self._deferrable_sinks = sum(state.bit for state in self.runners if state.can_defer_watermarks)
        self.deferrable = self.deferred = 0
        """Bits of sinks that get no turn for each watermark while others work, and of those for which one waits."""
        self.admission, self.recent = Admission(self), Recent(self)
        self._in_turn = False
        self.failing: list[Failing] = []
        """Nodes that failed in this turn. Supervision decides about them when the turn is over."""
        dice = Random(0 if batch_size else None)  # noqa: S311 - for waits
        self.clean_ups: CleanUps = CleanUps(graph.error_shown)
        self.restarts = Restarts(self, Supervisor(graph.supervise, dice))
        self.failed_frames = FailedFrames()
        self.restarting = 0
        """Bits of nodes that get no turn until they are restarted."""
        self.withheld = 0
        """Bits of nodes that get no turn now because of a drill, or because the run is starting."""
        self.observers = 0
        """How many taps and drills are under way. Meanwhile every node takes its own turns."""
        self.needs_final_snapshots = False
        """Whether nodes take a snapshot when they end."""
        self.may_hand_over = False
        """Whether a newer run may ask for the state of the nodes, although there is no store."""
        self.keeps_open = False
        """Whether windows stay open when the sources end, because a later run will continue them."""
        self.barrier_snapshots: dict[str, NodeSnapshot] = {}
        """The snapshots of the newest barrier that asked for some."""
        self.final_snapshots: dict[str, NodeSnapshot] = {}
        """The snapshots of nodes that have ended."""
        self.newest_snapshots: dict[str, NodeSnapshot] = {}
        """The newest snapshot of each node."""

    def open_sources(self) -> None:
        """Let the sources bring in items, and give all nodes turns."""
        if self.halted:
            return
        standing_still.go_on(self)
        self.sources_open, self.withheld = True, 0
        for source in self.sources:
            if not source.finished:
                source.opened()
        code_at_the_start(self)  # a cell may edit a function before the first snapshot
        self.admission.begin()
        self.recent.begin()
        self.mark_changed((1 << len(self.runners)) - 1)

    # Turns

    def take_turns(self, now: float, until: float) -> Sequence[Fact]:
        """Give turns, downstream first, until no node can run or the clock passes `until`. Return what happened."""
        clock_now, states, sources = self.clock.now, self.runners, self._source_mask
        adapting = self.batch_size is None
        self._in_turn, self.deferrable = True, self._deferrable_sinks
        self.turn_began = now
        outer, WORKING.run = WORKING.run, self
        try:
            while (runnable := self.runnable) and now < until and not self.paused:
                if self._gathering:
                    runnable = runnable & ~self._gathering or runnable
                state = states[runnable.bit_length() - 1] if runnable > sources else self._next_source(runnable)
                self.current = state
                began = now
                taken = state.step() if state.gate is None else state.gate.step()
                now = clock_now()
                self.turn_began, seconds = now, now - began
                if (chain := state.chain) is None or chain.running is None:
                    state.run_seconds += seconds
                else:
                    chain.ran(taken, seconds)
                if self.failing:
                    self.restarts.handle_failures()
                if self._gathering:
                    self._count_gathering(seconds)
                if adapting and (taken >= state.limit or seconds > TURN_SECONDS) and taken:
                    state.limit = state.cost.next_limit(state.limit, taken, seconds)
                    if state.cost.fixed > max(TURN_SECONDS, seconds / 2):
                        self._let_others_first(state, state.cost.fixed)
                    elif state.bit & self.admission.after_calls and self._holds_calls_up(seconds):
                        self._let_others_first(state, max(seconds, _TIME_FOR_CALLS))
                self.update_activity(self.changed | state.bit, now)
        except BaseException as error:
            self._raised(error)
        finally:
            self._in_turn, self.deferrable = False, 0
            self.current, WORKING.run = None, outer
        if self.changed or self.deferred:
            self.update_activity(self.changed, now)
        if now >= self.recent.due:
            self.recent.note(now)
        return self.take_facts() if self.facts else ()

    def run_downstream_now(self, source: SourceRunner) -> None:
        """Run the source's new output through every idle downstream node now, without going back to the event loop.

        Accounting and activities are updated after all turns: a single item finds nothing in the processor's cache, so
        doing that in between would take longer than the turns themselves.
        """
        states, clock_now, now = self.runners, self.clock.now, self.clock.now()
        turns: list[tuple[NodeRunner, int, float, float]] = [(source, 0, source.quiet_since, now)]
        until = now + TURN_SECONDS
        reached, able = 0, self._plain & ~(self.restarting | self.withheld)
        self._in_turn = True
        outer, WORKING.run = WORKING.run, self
        try:
            while (changed := self.changed) and now < until:
                if self.paused or self.halted or self.failing:
                    break
                state = states[changed.bit_length() - 1]
                reached |= state.bit
                self.changed = changed ^ state.bit
                if not state.bit & able or state.activity is not IDLE or not state.ins[0].queue:
                    continue
                able ^= state.bit
                for out in state.out_channels:
                    if out.queued >= out.capacity:
                        break
                else:
                    self.current, self.turn_began = state, now
                    taken = state.step() if state.gate is None else state.gate.step()
                    turn_began, now = now, clock_now()
                    turns.append((state, taken, turn_began, now))
            if self.failing:
                self.restarts.handle_failures()
        except BaseException as error:
            self._raised(error)
        finally:
            self._in_turn = False
            self.current, WORKING.run = None, outer
        for state, taken, turn_began, ended in turns:
            self._account_turn(state, taken, turn_began, ended)
        self.update_activity(self.changed | reached, now)

    def _doubts_at_work(self) -> DataWarnings | None:
        """Return the Doubts of the node whose turn it is."""
        state = self.current
        if state is None:
            return None
        if state.chain is not None:
            state = state.chain.at_work()
        state._doubts = state._doubts or DataWarnings(state)
        return state._doubts

    def update_activity(self, changed: int, now: float) -> None:
        """Assess again what these nodes are doing, account for the time until now, and give the sources credit."""
        self._assess(changed, now)
        if self.deferred and (self.runnable <= self._source_mask or not self.deferrable):
            deferred, self.deferred = self.deferred, 0
            self._assess(deferred, now)
        if now >= self.admission.due and self.runnable & ~self._gathering <= self._source_mask and not self.halted:
            self.admission.review(now)
            self._assess(self.changed, now)

    def _assess(self, changed: int, now: float) -> None:
        self.changed = 0
        if self.halted:
            return
        states = self.runners
        while changed:
            low = changed & -changed
            changed ^= low
            state = states[low.bit_length() - 1]
            was = state.activity
            activity = state.assess()
            if activity is not was:
                state.seconds[IDLE if self.paused else was] += now - state.since
                state.since = now
                state.activity = activity
            if activity is BLOCKED or was is BLOCKED:
                for channel in state.out_channels:
                    channel.account_blocked(now, is_sender_blocked=activity is BLOCKED)
            if (
                activity is BUSY
                and not low & (self.restarting | self.withheld)
                and (not (state.node.awaits or state.works_apart) or state.can_run())
            ):
                self.runnable |= low
            else:
                self.runnable &= ~low

    def mark_changed(self, bits: int, *, at_once: bool = False) -> None:
        """Assess these nodes again, because something changed outside a turn, and wake the host if there is work.

        With `at_once` the work is done before this returns, if the event loop is free.
        """
        if self._in_turn:
            self.changed |= bits
            return
        if not self.halted:
            self.update_activity(self.changed | bits, self.clock.now())
        if self.facts or (self.runnable and not self.paused):
            self.host.run_now() if at_once else self.host.wake()

    # Barriers

    def send_barrier(self, *, config: Any = None, snapshot: bool = False) -> int | None:
        """Send a barrier through the graph. The fact `BarrierMet` follows when every node has met it.

        Return its epoch, or None if every node has ended.
        """
        working = {state.index for state in self.runners if not state.ended}
        if not working or self.halted:
            return None
        self.missing = working
        self.awaited = Barrier(self.epoch + 1, config=config, snapshot=snapshot)
        if snapshot:
            self.barrier_snapshots = {}
        self._inject(self.awaited)
        return self.epoch

    def end_sources(self, *, suspend: bool = False) -> None:
        """Have every source send its last barrier, and let nodes end when they have met it.

        With `suspend` their windows stay open. A barrier that is under way is still waited for.
        """
        self._inject(Barrier(self.epoch + 1, last=True, suspend=suspend))

    def end_of_input(self) -> Barrier:
        """Return the last barrier of a source that has no more items."""
        return Barrier(self.epoch, last=True, suspend=self.keeps_open)

    def end_unneeded_sources(self) -> None:
        """End the sources whose items only reach nodes that need no more."""
        needed = {state.index for state in self.runners if not state.out_channels and not state.needs_no_more}
        for state in reversed(self.runners):  # from the sinks upstream
            if not state.needs_no_more and any(channel.receiver in needed for channel in state.out_channels):
                needed.add(state.index)
        for source in self.sources:
            if source.index not in needed and not source.finished:
                name = source.node.name
                self.report("source.ended", f"{name} stopped: no downstream node needs more items", node=name)
                source.not_needed()
                self._send_from(source, Barrier(self.epoch, last=True))

    # Pausing and stopping

    def pause(self) -> None:
        """Give no more turns until `resume`."""
        self.stop_turns()
        self.held_clock.hold()
        self.paused_at = self.clock.wall()

    def resume(self) -> None:
        """Continue after `pause`."""
        self.held_clock.go_on()
        if self.sources_open:
            standing_still.go_on(self)
        self.paused_at = None
        self.resume_turns()

    def stop_turns(self) -> None:
        """Give no more turns until `resume_turns`. Meanwhile all nodes count as idle."""
        if not self.paused:
            self._account()
            self.paused = True

    def resume_turns(self) -> None:
        """Give turns again. The clock of sources that notice no pause stays held."""
        self._account()
        self.paused = False
        for state in self.runners:
            if isinstance(state, AsyncRunner):
                state.wake()
            elif isinstance(state, SourceRunner):
                state.resumed()
        self.mark_changed(0)

    def halt(self, *, unkept: bool = False) -> dict[str, int]:
        """Stop now: no node gets another turn. Return the items that were left, by edge and by node.

        With `unkept`, what nodes held when they ended in a suspend is lost too.
        """
        self.halted, self.runnable = True, 0
        if self.restarts.backoffs:
            self.restarts.cancel()
        self.admission.cancel()
        self._account()
        now = self.clock.now()
        dropped: dict[str, int] = {}
        for state in self.runners:
            if state.ended and not unkept and not state.works_apart:  # such a sink may still wait for its commit
                continue
            if left := state.taken + _held_by(state):
                dropped[state.node.name] = left
                state.drop("end", left)
            state.close()
        for channel in self.channels:
            channel.holds_up = 0
            channel.account_blocked(now, is_sender_blocked=False)
            if (channel.queue or channel.waiting) and (left := channel.drop_all()):
                dropped[channel.name] = left
        return dropped

    # Facts

    def take_facts(self) -> Sequence[Fact]:
        """Return what happened since the last call."""
        if self._refused:
            self.failed_frames.free()
        facts, self.facts, self._refused = self.facts, [], {}
        return facts

    def report(
        self, event: str, message: str, *, level: str = "info", node: str | None = None, quotes: str | None = None
    ) -> None:
        """Add the fact that something happened that people may want to know.

        `quotes` is the part of the message that quotes an error.
        """
        self._add(Reported(event, message, level, node, quotes))

    def refused(self, failure: Failure[Any], kind: ErrorKind, *, dropped: bool = False) -> None:
        """Count an item that left by an error port, or that was `dropped` because its node is supervised."""
        known = self._refused.get((failure.node, kind))
        if known is not None:
            known.count += 1
            if known.count <= EXAMPLES:
                known.following += (failure,)
        else:
            self._refused[failure.node, kind] = refused = ItemsRefused(failure, dropped, kind=kind)
            self._add(refused)

    def fail(
        self, node: str, error: BaseException, item: Any = NO_ITEM, why: str = "", *, interrupts: bool = False
    ) -> None:
        """Stop giving turns, because a node failed. `why` says why supervision could not restart it."""
        if not self.halted:
            self.halted, self.runnable = True, 0
            self._add(RunFailed(node, error, item, why, interrupts), at_once=True)

    def fail_cancelled(self, node: str, error: BaseException, *, loop_is_closing: bool) -> None:
        """Fail because a node's work was cancelled from outside, perhaps because the event loop is closing."""
        if not loop_is_closing:
            self.fail(node, error)
        elif not self.halted:
            self.halted, self.runnable = True, 0
            self._add(LoopClosing(), at_once=True)

    def barrier_passed(self, node: int, epoch: int) -> None:
        """Note that a node has met the barrier of an epoch."""
        if epoch == self.awaited.epoch:
            self._confirm(node)

    def node_ended(self, node: int) -> None:
        """Note that a node has finished all its work."""
        self._working -= 1
        if self.missing:
            self._confirm(node)
        if not self._working:
            self._add(AllEnded())

    def take_snapshot(self, state: NodeRunner) -> None:
        """Take the snapshot of a node that has met a barrier."""
        self.barrier_snapshots[state.node.name] = self.newest_snapshots[state.node.name] = capture(state)

    def take_final_snapshot(self, state: NodeRunner) -> None:
        """Take the snapshot of a node that has met its last barrier."""
        self.final_snapshots[state.node.name] = capture(state)

    def take_snapshot_before_closing(self, state: NodeRunner) -> None:
        """Take the snapshot of a node that ends before the others, if a hand-over may need it.

        Most nodes can still be asked later. One that closes something, such as a file, cannot.
        """
        closes_something = type(state.node).closed is not Node.closed
        if (
            self.may_hand_over
            and not self.needs_final_snapshots
            and self._working > 1
            and closes_something
            and state.open
        ):
            try:
                self.take_final_snapshot(state)
            except user_failure():  # a hand-over asks again, and reports the error
                return

    # Inside

    def _add(self, fact: Fact, *, at_once: bool = False) -> None:
        self.facts.append(fact)
        if not self._in_turn:
            self.host.run_now() if at_once else self.host.wake()

    def _confirm(self, node: int) -> None:
        if node in self.missing:
            self.missing.discard(node)
            if not self.missing:
                # Copied now, because nodes that end later must not be in this checkpoint.
                snapshots = {**self.final_snapshots, **self.barrier_snapshots} if self.awaited.snapshot else {}
                self._add(BarrierMet(self.awaited.epoch, snapshots))

    def _inject(self, barrier: Barrier) -> None:
        self.epoch = barrier.epoch
        before, self._in_turn = self._in_turn, True
        try:
            for source in self.sources:
                self._send_from(source, barrier)
        finally:
            self._in_turn = before
        self.mark_changed((1 << len(self.runners)) - 1)

    def _send_from(self, source: SourceRunner, barrier: Barrier) -> None:
        try:
            source.inject(barrier)
        except NodeFailed as failed:
            self.fail(failed.failure.node, failed.failure.error, failed.failure.item)
        except user_failure() as error:
            self.fail(source.node.name, error)

    def _account(self) -> None:
        now = self.clock.now()
        for state in self.runners if self.begun else ():
            state.seconds[IDLE if self.paused else state.activity] += now - state.since
            state.since = now
            if isinstance(state, AsyncRunner):
                state.account_work(now)

    def _account_turn(self, state: NodeRunner, taken: int, began: float, ended: float) -> None:
        if (chain := state.chain) is None or chain.running is None:
            state.run_seconds += ended - began
        else:
            chain.ran(taken, ended - began)
        if state.since <= began:  # else the run was paused or ended meanwhile, and the time is accounted for
            state.seconds[IDLE] += began - state.since
            state.seconds[BUSY] += ended - began
            state.since = ended

    def _raised(self, error: BaseException) -> None:
        """Handle an error that is not about one item: restart the node, or fail the run.

        That includes SystemExit from a user's function, which would end the process as if all were well.
        """
        current = self.current
        if isinstance(error, NodeFailed):
            self.fail(error.failure.node, error.failure.error, error.failure.item)
        elif (
            current is not None and not isinstance(error, KeyboardInterrupt) and self.restarts.tolerate(current, error)
        ):
            self.restarts.handle_failures()
            self.changed |= current.bit
        else:
            interrupts = isinstance(error, KeyboardInterrupt)
            self.fail(current.node.name if current else "?", error, interrupts=interrupts)

    def _holds_calls_up(self, seconds: float) -> bool:
        """Return whether a turn that took `seconds` was one of a slow node, for which sources wait."""
        return seconds > TURN_SECONDS / 2 and any(source.held_by for source in self.sources)

    def _let_others_first(self, state: NodeRunner, seconds: float) -> None:
        self._gathering |= state.bit
        self._gathering_left = seconds

    def _count_gathering(self, seconds: float) -> None:
        self._gathering_left -= seconds
        if self._gathering_left <= 0:
            self._gathering = 0

    def _next_source(self, runnable: int) -> NodeRunner:
        """Return the source whose turn it is. They take turns, so that none starves the others."""
        later = runnable >> (self._last_source + 1) << (self._last_source + 1)
        bit = (later or runnable) & -(later or runnable)
        self._last_source = bit.bit_length() - 1
        return self.runners[self._last_source]


def _held_by(state: NodeRunner) -> int:
    """Return how many items a node holds; 0 if it cannot say."""
    if isinstance(state, AsyncRunner):
        return state.in_slots() + state.node.holds
    try:
        return int(state.node.holds)
    except user_failure():
        return 0
