"""Core: the scheduler of one run. It decides which node takes the next turn.

A turn is one short call of a node's runner, usually with one batch of items. The host (the code that owns the event
loop) calls `take_turns` with a deadline, and gets back facts: what happened meanwhile. I/O is left to the runners.

Nodes are numbered from the sources to the sinks, and a set of nodes is an int with one bit for each. Whoever changes a
node's channels sets its bit in `changed`. The core then assesses that node again, and sets its bit in `runnable` if it
has input and room for output. The node furthest downstream runs first, so items leave before new ones come in. Sources
also need credit, which `SourceAdmission` grants so that few items are in flight.

The base classes add barriers with their snapshots, and the collecting of facts. They also have `runnable`, `halted`,
and `_in_turn`, which is set while turns are being given.

A runner's `gate`, if it has one, takes the turn in its place. Its `chain` is a row of quick nodes that share one turn.
A *drill* is a fault that a user causes on purpose.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from random import Random

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.admission import SourceAdmission
from streamweave_lab.engine.core.barriers import BarrierTracker
from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.columns.plan import Audience, ColumnPlan
from streamweave_lab.engine.core.data_warnings import DataWarnings
from streamweave_lab.engine.core.event_time import downtime
from streamweave_lab.engine.core.event_time.item_watermarks import ItemWatermarks
from streamweave_lab.engine.core.event_time.spared_cuts import may_spare_cuts, sorting_by_row
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.event_time.stretches import stretches_of
from streamweave_lab.engine.core.event_time.watermarks import InputFrontier, has_own_source, judge_by_row
from streamweave_lab.engine.core.failures.clean_ups import CleanUps
from streamweave_lab.engine.core.failures.restarts import Failing, Restarts, Supervisor
from streamweave_lab.engine.core.interfaces import (
    BLOCKED,
    BUSY,
    IDLE,
    Fact,
    Host,
    NodeSnapshot,
)
from streamweave_lab.engine.core.leftovers import leftovers, not_kept
from streamweave_lab.engine.core.opening import create_channel, create_runner
from streamweave_lab.engine.core.recent_counters import Recent
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.fusion import chains
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.marks.code_marks import code_at_the_start
from streamweave_lab.engine.core.watchers.attach import attach_watchers
from streamweave_lab.graph.fields.tracing import tell_of_uses
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.values.node_warnings import CURRENT_RUN
from streamweave_lab.helpers.clock import Clock, HeldClock
from streamweave_lab.operators.exact_time import granularity, grid_of

_TIME_FOR_CALLS = 0.005
"""Seconds after a turn of a slow node in which the async nodes before it may begin new calls."""
_Turn = tuple[NodeRunner, int, float, float]
"""A node, the items that it took, and when its turn began and ended."""


class Core(BarrierTracker):
    """All nodes of a run, and whose turn it is.

    A `batch_size` fixes the size of batches, which makes the run deterministic. With None, batches adapt. `config`
    is the first configuration; the types of its settings decide which texts a source converts.
    """

    measures = True
    """Whether the run takes figures for a Status."""

    def __init__(
        self,
        graph: Graph,
        nodes: Sequence[Node],
        clock: Clock,
        host: Host,
        batch_size: int | None = None,
        config: Config | None = None,
        *,
        audience: Audience = "viewers",
    ) -> None:
        super().__init__(host, len(nodes))
        self.graph = graph
        self._audience = audience
        self.clock = clock
        self.batch_size = batch_size
        self.held_clock = HeldClock(clock)
        """A clock that stands still while the run is paused, for sources that pace themselves."""

        self.begun = False
        """Whether the opening of all nodes has begun. From then on their time is accounted for."""
        self.opening: str | None = None
        """The node that is being opened."""
        self.sources_open = False
        self.has_kept = False
        """Whether the run has failed, and the items that are left in it wait for a resume."""
        self.when_sources_open: Callable[[], None] | None = None
        """Is called just before that, when the start can no longer be refused."""
        self.after_turn: Callable[[], None] | None = None
        """Is called between two turns."""
        self.paused = False
        self.paused_at: float | None = None
        """The time of day at which the present pause began."""
        self.current: NodeRunner | None = None
        """The node whose turn it is."""
        self.turn_began = 0.0
        self.listeners = 0
        """How many taps, peeks and looks listen at ports."""
        self.observers = 0
        """How many profiles, drills and breakpoints there are. Meanwhile no shortcut bypasses a node's turns."""

        self.changed = 0
        """Bits of nodes whose activity must be assessed again."""
        self.restarting = 0
        """Bits of nodes that get no turn until they are restarted."""
        self.withheld = 0
        """Bits of nodes that get no turn now because of a drill, or because the run is starting."""
        self.deferrable = 0
        """Bits of sinks that get no turn for a mere watermark while other nodes have work; 0 outside `take_turns`."""
        self.deferred = 0
        """Bits of those sinks for which a watermark waits."""
        self._yielding = 0
        """Bits of nodes that let the others work first: to collect a larger batch, or to keep calls going."""
        self._yielding_seconds = 0.0
        """For how long they still yield. Only this run's turns count, as other tasks may hold the loop for long."""
        self._last_source = 0
        """The index of the source that had the latest turn."""

        # Most windows need the sources to send a watermark at each window end. Those named in `by_row` do not, because
        # they see from each row's time whether it is late.
        by_row = judge_by_row(nodes, graph)
        ways = ItemWatermarks(graph._whole or graph)
        self.item_watermarks: ItemWatermarks = ways
        needs = {node.name: ways.granularity_of(node) for node in nodes if node.name not in by_row}
        self.spares_cuts = may_spare_cuts(graph, [name for name, each in needs.items() if each])
        if self.spares_cuts:
            by_row |= sorting_by_row(graph)
            needs = {name: each for name, each in needs.items() if name not in by_row}
        self.granularity = granularity(*(each for name, each in needs.items() if each and has_own_source(graph, name)))
        """Seconds. All windows that need the sources' watermarks end at multiples of this; None if there are none."""
        self.row_granularity = granularity(*(node.window_granularity or 0.0 for node in nodes if node.name in by_row))
        """The same for the windows in `row_judging_windows`."""
        self.grid = grid_of(of_all) if (of_all := granularity(*needs.values())) else None
        """The times at which those windows may end, and those whose items come from other shards."""

        ordered = sorted(nodes, key=lambda node: not isinstance(node, Source))
        self.runners = [self._create_runner(index, node) for index, node in enumerate(ordered)]
        self.by_name: dict[str, NodeRunner] = {runner.node.name: runner for runner in self.runners}
        self.sources = [runner for runner in self.runners if isinstance(runner, SourceRunner)]
        self.sinks = {runner.index for runner in self.runners if isinstance(runner.node, Sink)}
        self.row_judging_windows = [self.by_name[name] for name in sorted(by_row)]
        self.progress = InputFrontier(self.sinks)
        """The frontier of the run: the event time that all sinks have reached."""
        uses = graph._field_uses_under(config)
        tell_of_uses(nodes, uses, (graph._whole or graph)._clock_binders)
        has_no_cells = {node.name for node in nodes if not getattr(node, "_has_cells", True)}
        self.field_uses = {name: each for name, each in uses.items() if name not in has_no_cells}
        self.columns = self._plan_columns(ordered)
        """Says which nodes get whole columns instead of rows."""
        self.channels = [create_channel(self.by_name, edge, self.columns.channel_class(edge)) for edge in graph.edges]
        self._finish_wiring()
        self._stretches = stretches_of(self)

        self._source_mask = (1 << len(self.sources)) - 1
        self._plain = sum(runner.bit for runner in self.runners if type(runner) is NodeRunner and len(runner.ins) == 1)
        """Bits of ordinary nodes with one input. Only these take part in `run_downstream_now`."""
        self._deferrable_sinks = sum(runner.bit for runner in self.runners if runner.can_defer_watermarks)
        self.admission = SourceAdmission(self)
        self.recent = Recent(self)
        """Takes regular readings of the counters, from which the Status computes rates."""
        self.failing: list[Failing] = []
        """Nodes that failed in this turn. Supervision decides about them when the turn is over."""
        self.clean_ups: CleanUps = CleanUps(graph.error_shown)
        jitter = Random(0 if batch_size else None)  # noqa: S311 - only for the waits before restarts
        self.restarts = Restarts(self, Supervisor(graph.supervise, jitter))

    # The core of a trace overrides the next three methods.

    def _create_runner(self, index: int, node: Node) -> NodeRunner:
        return create_runner(self, index, node)

    def _plan_columns(self, nodes: Sequence[Node]) -> ColumnPlan:
        return ColumnPlan(nodes, self.graph.edges, self._audience)

    def _finish_wiring(self) -> None:
        """Set up what needs all channels: work on columns, watchers, and fused chains."""
        if self.columns.on_columns:
            from streamweave_lab.engine.core.columns.runners import put_on_columns  # it imports NumPy

            put_on_columns(self.runners, self.columns.on_columns)
        for runner in self.runners:
            runner.wired()
        attach_watchers(self)
        for chain in chains(self):
            chain.members[0].lead(chain)

    def open_sources(self) -> None:
        """Let the sources bring in items, and give all nodes turns."""
        if self.halted:
            return
        downtime.postpone_deadlines(self)  # those that came near or passed while the run was down
        if (callback := self.when_sources_open) is not None:
            self.when_sources_open = None
            callback()
        self.sources_open = True
        self.withheld = 0
        for runner in self.runners:
            if isinstance(runner, StampingRunner) and not runner.finished:
                runner.opened()
        code_at_the_start(self)  # take its fingerprints now, before a notebook cell can edit a function
        self.admission.begin()
        self.recent.begin()
        self.mark_changed((1 << len(self.runners)) - 1)

    # Turns

    def take_turns(self, now: float, until: float) -> Sequence[Fact]:
        """Give turns, downstream first, until no node can run or the clock passes `until`. Return what happened."""
        # This is the engine's innermost loop, so it uses local names and avoids calls.
        clock_now, runners, source_mask = self.clock.now, self.runners, self._source_mask
        adapting = self.batch_size is None
        self._in_turn = True
        self.deferrable = self._deferrable_sinks
        self.turn_began = now
        outer_run = CURRENT_RUN.run
        CURRENT_RUN.run = self  # so that expressions can warn through the node that calls them
        try:
            while (runnable := self.runnable) and now < until and not self.paused:
                if self._yielding and runnable & ~self._yielding:
                    runnable &= ~self._yielding
                # The highest bit is the node furthest downstream. Sources have the lowest bits.
                runner = runners[runnable.bit_length() - 1] if runnable > source_mask else self._next_source(runnable)
                self.current = runner
                began = now
                taken = runner.step() if runner.gate is None else runner.gate.step()
                now = clock_now()
                self.turn_began = now
                seconds = now - began
                runner.turn_ended(taken, seconds, now)
                if self.failing:
                    self.restarts.handle_failures()
                if self._yielding:
                    self._count_down_yielding(seconds)
                # Only a turn that was full or slow says something about the right size of batches.
                if adapting and (taken >= runner.limit or seconds > TURN_SECONDS) and taken:
                    runner.adapt_limit(taken, seconds / self.admission.slowdown)
                    # `fixed` is what a turn costs however few items it takes. If it dominates, let more items gather.
                    if runner.cost.fixed > max(TURN_SECONDS, seconds / 2):
                        self._let_others_first(runner, runner.cost.fixed)
                    # A slow node after async nodes must leave them time to begin new calls.
                    elif runner.bit & self.admission.after_calls and self._delays_calls(seconds):
                        self._let_others_first(runner, max(seconds, _TIME_FOR_CALLS))
                self.update_activity(self.changed | runner.bit, now)
                if self.after_turn is not None:
                    self.current = None
                    self.after_turn()
        except BaseException as error:
            self._handle_error(error)
        finally:
            self._in_turn = False
            self.deferrable = 0
            self.current = None
            CURRENT_RUN.run = outer_run
        if self.changed or self.deferred:
            self.update_activity(self.changed, now)
        if now >= self.recent.due and self._unended_nodes:  # when all have ended, there is no pace left to judge
            self.recent.note(now)
        return self.take_facts() if self.facts else ()

    def run_downstream_now(self, source: SourceRunner) -> None:
        """Pass the new items of an async source through the idle nodes after it, without returning to the event loop.

        This shortcut is for low latency. Times and activities are updated after all turns: a single item finds nothing
        in the processor's cache, so doing that in between would take longer than the turns themselves.
        """
        runners = self.runners
        clock_now = self.clock.now
        now = self.clock.now()
        turns: list[_Turn] = [(source, 0, source.quiet_since, now)]  # the source's turn began when it sent its items
        until = now + TURN_SECONDS
        reached = 0  # bits of nodes that have got something
        eligible = self._plain & ~(self.restarting | self.withheld)  # bits of nodes that may still take one turn
        self._in_turn = True
        outer_run = CURRENT_RUN.run
        CURRENT_RUN.run = self  # so that expressions can warn through the node that calls them
        try:
            while (changed := self.changed) and now < until:
                if self.paused or self.halted or self.failing:
                    break
                runner = runners[changed.bit_length() - 1]
                reached |= runner.bit
                self.changed = changed ^ runner.bit
                if not runner.bit & eligible or runner.activity is not IDLE or not runner.ins[0].queue:
                    continue
                eligible ^= runner.bit
                for out in runner.out_channels:
                    if out.queued >= out.capacity:
                        break
                else:  # every output has room
                    self.current = runner
                    self.turn_began = now
                    taken = runner.step() if runner.gate is None else runner.gate.step()
                    turn_began, now = now, clock_now()
                    turns.append((runner, taken, turn_began, now))
            if self.failing:
                self.restarts.handle_failures()
        except BaseException as error:
            self._handle_error(error)
        finally:
            self._in_turn = False
            self.current = None
            CURRENT_RUN.run = outer_run
        for runner, taken, turn_began, ended in turns:
            runner.turn_ended(taken, ended - turn_began, ended)
            runner.was_busy(turn_began, ended)
        self.update_activity(self.changed | reached, now)

    def _current_node_warnings(self) -> DataWarnings | None:
        """Return the object through which expressions of the node whose turn it is warn of doubtful data."""
        runner = self.current
        if runner is None:
            return None
        if runner.chain is not None:
            runner = runner.chain.at_work()
        return runner.watcher(DataWarnings) or runner.attach(DataWarnings(runner))

    def update_activity(self, changed: int, now: float) -> None:
        """Assess again what these nodes are doing, account for the time until now, and give the sources credit."""
        self._assess(changed, now)
        # Deferred watermarks and the review of credit wait until nothing downstream has work. That is so if `runnable`
        # is at most `_source_mask`, because it then holds only sources.
        if self.deferred and (self.runnable <= self._source_mask or not self.deferrable):
            deferred = self.deferred
            self.deferred = 0
            self._assess(deferred, now)
        if now >= self.admission.due and self.runnable & ~self._yielding <= self._source_mask and not self.halted:
            self.admission.review(now)
            self._assess(self.changed, now)

    def _assess(self, changed: int, now: float) -> None:
        """Find out whether each of these nodes is idle, busy or blocked, and update its times and `runnable`."""
        self.changed = 0
        if self.halted:
            return
        runners = self.runners
        while changed:
            bit = changed & -changed  # the lowest bit that is set
            changed ^= bit
            runner = runners[bit.bit_length() - 1]
            was = runner.activity
            activity = runner.assess()
            if activity is not was:
                runner.become(activity, now)
            if activity is BLOCKED or was is BLOCKED:
                for channel in runner.out_channels:
                    channel.account_blocked(now, is_sender_blocked=activity is BLOCKED)
            # A node that works between its turns can be busy and still have no use for a turn, so it is asked.
            # This is one expression because it runs several times for each batch.
            if (
                activity is BUSY
                and not bit & (self.restarting | self.withheld)
                and (not (runner.node.awaits or runner.works_apart) or runner.can_run())
            ):
                self.runnable |= bit
            else:
                self.runnable &= ~bit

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
            if at_once:
                self.host.run_now()
            else:
                self.host.wake()

    def give_way_to(self, bits: int) -> bool:
        """Have these nodes work before the present one gets its next turn. Return False if no other of them can."""
        own = 0 if self.current is None else self.current.bit
        others = bits & self.runnable & ~own
        self._yielding = (self._yielding | own) & ~others if others else 0
        self._yielding_seconds = TURN_SECONDS
        return bool(others)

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
            downtime.postpone_deadlines(self)
        self.paused_at = None
        self.resume_turns()

    def stop_turns(self) -> None:
        """Give no more turns until `resume_turns`. Meanwhile all nodes count as idle."""
        if not self.paused:
            self._account_all()
            self.paused = True

    def resume_turns(self) -> None:
        """Give turns again. Unlike `resume`, this does not restart `held_clock`."""
        self._account_all()
        self.paused = False
        for runner in self.runners:
            if isinstance(runner, AsyncRunner):
                runner.wake()
            elif isinstance(runner, StampingRunner):
                runner.resumed()
        self.mark_changed(0)  # no further node has changed, but the host must be woken if there is work

    def halt(self, *, unkept: bool = False, kept: Mapping[str, NodeSnapshot] | None = None) -> None:
        """Stop now: no node gets another turn. The items that are left count as dropped, on their edge or node.

        `unkept` says that a suspend could not save its checkpoint. What the ended nodes held is then lost too. A failed
        run may have `kept` snapshots with the items that are left. Those stay where they are, until `drop_left`.
        """
        self.halted = True
        self.runnable = 0
        self.after_turn = None  # it refers to the run
        if self.restarts.backoffs:
            self.restarts.cancel()
        self.admission.cancel()
        self._account_all()
        now = self.clock.now()
        if kept is None:
            self.drop_left(unkept=unkept)
        else:
            self.has_kept = True
            for runner, lost in not_kept(self.runners, kept):
                runner.drop("left", lost)
                runner.close()
        for channel in self.channels:
            channel.holds_up = 0
            channel.account_blocked(now, is_sender_blocked=False)

    def drop_left(self, *, unkept: bool) -> None:
        """Close the nodes of a halted run, count the items that are left as dropped, and empty the edges."""
        self.has_kept = False
        for runner, cause, left in leftovers(self.runners, self.final_snapshots, unkept=unkept):
            if left:
                runner.drop(cause, left)
            runner.stopper.given_back = []
            runner.close()
        for channel in self.channels:
            if channel.queue or channel.waiting:
                channel.drop_all()

    # Helpers

    def _account_all(self) -> None:
        """Add the time until now to each node's idle, busy or blocked seconds."""
        now = self.clock.now()
        if not self.begun:
            return
        for runner in self.runners:
            runner.become(runner.activity, now)
            if isinstance(runner, AsyncRunner):
                runner.account_work(now)

    def _handle_error(self, error: BaseException) -> None:
        """Handle an error that has left a turn: restart the node, or fail the run.

        That includes SystemExit from a user's function, which would end the process as if all were well.
        """
        current = self.current
        interrupts = isinstance(error, KeyboardInterrupt)
        if isinstance(error, NodeFailed):
            self.fail(error.failure.node, error.failure.error, error.failure.item)
        elif current is not None and not interrupts and self.restarts.tolerate(current, error):
            self.restarts.handle_failures()
            self.changed |= current.bit
        else:
            self.fail(current.node.name if current else "?", error, interrupts=interrupts)

    def _delays_calls(self, seconds: float) -> bool:
        """Return whether a turn of `seconds` was slow, and some source waits for credit meanwhile."""
        return seconds > TURN_SECONDS / 2 and any(source.held_by for source in self.sources)

    def _let_others_first(self, runner: NodeRunner, seconds: float) -> None:
        """Give this node no turn for `seconds`, as long as others have work."""
        self._yielding |= runner.bit
        self._yielding_seconds = seconds

    def _count_down_yielding(self, seconds: float) -> None:
        self._yielding_seconds -= seconds
        if self._yielding_seconds <= 0:
            self._yielding = 0

    def _next_source(self, runnable: int) -> NodeRunner:
        """Return the source whose turn it is. They take turns, so that none starves the others."""
        stretches, last = self._stretches, self.sources[self._last_source]
        if stretches and runnable & last.bit and stretches.goes_on(last):
            return last
        after_last = runnable >> (self._last_source + 1) << (self._last_source + 1)  # without the bits up to it
        candidates = after_last or runnable
        lowest_bit = candidates & -candidates
        self._last_source = lowest_bit.bit_length() - 1
        source = self.sources[self._last_source]
        if stretches:
            stretches.begin(source)
        return source
