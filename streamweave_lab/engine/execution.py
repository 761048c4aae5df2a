"""The life of one run of a graph on one event loop, from opening its nodes to announcing its end.

The Core moves items between nodes. It returns *facts*, such as "all nodes have ended" or "this node
has failed", and the Execution acts on them. Users hold a LocalRun, whose methods call the Execution. In order:

1. `begin` opens the nodes, with saved state if the run resumes.
2. The loop's scheduler gives the nodes turns, and passes the facts to `act`. For a checkpoint or a new configuration,
   `send_barrier` sends a *barrier*: a marker that follows the items through all nodes.
3. `finish`, `stop`, `failed` or `abandon` leads to `end`, which halts the nodes, counts the losses and announces them.

Users see the state in `lifecycle`, which changes only when the end is complete. The way there has three *stages*:

- `_Active` becomes `_EndBegun` in `end`.
- `_Active` becomes `_KeepingWork` in `failed`, if a later run could continue from the state of this one.
- `_KeepingWork` becomes `_Active` again when that is done or the run is abandoned, and `end` follows at once.

Call the methods on the run's loop, unless their docstring says "from any thread". A run on workers has one Execution
for each *shard*, a worker's copy of the graph.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import Future
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, cast
from weakref import finalize, proxy, ref

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.columns.plan import Audience
from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
from streamweave_lab.engine.core.interfaces import (
    NO_ITEM,
    AllEnded,
    BarrierMet,
    Fact,
    Host,
    ItemsRefused,
    LoopClosing,
    Reported,
    RunFailed,
)
from streamweave_lab.engine.core.opening import open_nodes, take_apart
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.pending_calls import HangText
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.core.watchers.rules import RuleWatch
from streamweave_lab.engine.core.watchers.tally import NodeTally
from streamweave_lab.engine.events.abandoned import describe_drops, describe_progress, report_abandoned
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.recording import RunRecording
from streamweave_lab.engine.events.run_failure import add_failure_events, explain_failure
from streamweave_lab.engine.events.trends import TrendWatch, warn_of_no_matches
from streamweave_lab.engine.execution_parts import (
    Draining,
    Ending,
    Kept,
    Pausing,
    Reloads,
    Resume,
)
from streamweave_lab.engine.lifecycle import Lifecycle, PendingBarrier, Purpose, State, busy_nodes
from streamweave_lab.engine.loop_monitor import LoopMonitor
from streamweave_lab.engine.questions.data.looking import Looks
from streamweave_lab.engine.questions.peek import Peeks
from streamweave_lab.engine.readings.diagnosis import Estimates
from streamweave_lab.engine.readings.read_limits import LimitReader
from streamweave_lab.engine.readings.read_losses import read_losses
from streamweave_lab.engine.readings.read_progress import ProgressReader
from streamweave_lab.engine.readings.read_servers import Outside
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.engine.resuming.replacing.succession import Left, Succession
from streamweave_lab.engine.resuming.resume_events import announce_resume, warn_of_inherited_state, watch_outer_state
from streamweave_lab.errors import AbandonedError, ConfigError, RunFailedError, StateError, user_failure
from streamweave_lab.graph.copying.first_values import note_first_values, renew
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import Clock
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.losses import Loss, advice_of, by_the_end, losses_text

if TYPE_CHECKING:
    from streamweave_lab.engine.breakpoints.breakpoint import Breakpoint
    from streamweave_lab.engine.checkpoints.edit_keeper import EditKeeper
    from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
    from streamweave_lab.engine.checkpoints.writer import CheckpointWriter
    from streamweave_lab.engine.questions.going_back import WaysBack


@dataclass(frozen=True)
class _Active:
    """The stage in which the run can be ended, or fail."""


@dataclass(frozen=True)
class _KeepingWork:
    """The stage in which a failed run keeps its state for a resume. It will end as failed, whatever comes meanwhile."""

    end: Callable[[Kept | None], None]
    """Ends the run with its failure, and with what it has kept."""
    may_wait_for_calls: bool
    """False after an interrupt, and once anything else has tried to end the run, such as a stop or a time limit."""


@dataclass(frozen=True)
class _EndBegun:
    """The last stage: the run is ending or has ended, and nothing can change how."""


class _Completion(Enum):
    """Whether the nodes have done all their work. `finish` changes UNFINISHED to one of the others.

    This is independent of the stage: a run that is interrupted during its last checkpoint keeps its work and finishes.
    """

    UNFINISHED = auto()
    FINISHED = auto()
    """Every node has ended, and the last checkpoint, if there is one, is written or has failed."""
    HANDED_OVER = auto()
    """Finished by a suspend without a store, so that a newer run takes the state from memory."""


class Execution:
    """The core of a run, what has happened in it, and how it ends.

    `host` gives the core its turns and timers. `where` is the word for that host in the Status: "loop", "thread" or
    "virtual". `loop` is None for a run in virtual time that needs none. A `batch_size` makes the run deterministic.
    """

    def __init__(
        self,
        graph: Graph,
        config: Config | None,
        clock: Clock,
        host: Host,
        *,
        where: str,
        loop: asyncio.AbstractEventLoop | None,
        batch_size: int | None = None,
        audience: Audience = "viewers",
    ) -> None:
        self.graph = graph
        self.name = graph.name
        self.config = config
        self.host = where
        """The word for the Status. The Host itself is in the core."""
        self.loop = loop
        self.lifecycle = Lifecycle(graph.name)

        # The run works on shallow copies of the nodes. If a node's `__init__` has made a list, the run thus shares it
        # with earlier runs, until `renew_first_values` replaces it. Shards, which have a `cluster_run`, skip this.
        self._nodes_to_renew = [*graph] if graph.cluster_run is None else []
        for node in self._nodes_to_renew:
            note_first_values(node)
        self.core = Core(graph, [copy.copy(node) for node in graph], clock, host, batch_size, config, audience=audience)

        # For those who watch the run
        self.secrets = Secrets()
        self.secrets.learn(config, graph)
        self.events = Events(graph.name, clock, graph.redact, self.secrets, self.lifecycle.lock)
        self.call_watches = [runner.calls for runner in self.core.runners if isinstance(runner, AsyncRunner)]
        """For each async node: its unfinished calls, some of which may hang."""
        self._connect_core_to_events()
        self.looks = Looks()
        self.peeks = Peeks(self.core, self.events)
        """Samples the items at ports for a console."""
        self.progress = ProgressReader(self.core)
        self.limits = LimitReader()
        self.trends = TrendWatch(graph, self.events)
        self.outside = Outside(self)
        """Reads the state of the servers of sources and sinks."""
        self.estimates: Estimates | None = None
        """The latest diagnosis and progress, which a console reuses for about a second."""
        self.monitor: LoopMonitor | None = None
        """Finds out what blocks the loop. None in virtual time."""
        self.recording: RunRecording | None = None
        """Writes the run's history. None in a shard, and in virtual time unless `run_to_end` has a store."""

        # The beginning
        self.resume_from: Resume | None = None
        self.waits_for: Any = None
        """The run that this one replaces, until that has ended."""
        self.waits_to_begin = ""
        """Why the store cannot be read yet; "" if the run does not wait for it."""
        self.started_at: float | None = None
        """Wall time in seconds; None until `begin`."""
        self.started_now: float | None = None
        """The same moment on the monotonic clock."""

        # While it runs
        self.reloads = Reloads()
        self.pausing: Pausing | None = None
        """The latest pause."""
        self.breakpoint: Breakpoint | None = None
        self.checkpoints: CheckpointWriter | None = None
        """None without a store."""
        self.checkpointer: CheckpointScheduler | None = None
        """None if the run has neither a store nor a node that commits."""
        self.edit_keeper: EditKeeper | None = None
        """Keeps the checkpoints before edits. None without a store, and in a shard."""
        self.ways_back: WaysBack | None = None
        """None unless `start` has made the run, with a store."""
        self.changing = asyncio.Lock()
        """Held while a barrier passes through the graph, so that only one is under way at a time."""
        self._barrier_sent: tuple[Purpose, float] | None = None
        """The purpose of that barrier, and when it was sent."""
        self._barrier_met: asyncio.Future[BarrierMet | None] | None = None

        # The end
        self.requested_end: Ending | None = None
        """The drain (finish all items) or suspend (save them), once one has begun. It stays after the end."""
        self.ended_at: float | None = None
        """Wall time in seconds; None until `end`."""
        self.ended_now: float | None = None
        """The same moment on the monotonic clock."""
        self.failure: RunFailedError | None = None
        self.losses: tuple[Loss, ...] = ()
        """Once the run has ended: all items that it has lost, for whatever reason."""
        self.dropped: dict[str, int] = {}
        """The part of `losses` that the end itself has caused, by edge and by node."""
        self.last_checkpoint: Checkpointed | None = None
        """The result of the checkpoint that the run ended with."""
        self.succession = Succession()
        """Knows the run that continues from the state of this one."""
        self.keeps_work: Callable[[Execution, Callable[[Kept | None], None]], None] | None = None
        """Keeps the state when the run fails, and then calls its second argument. None if no run could use it."""
        self.taken_over: Left | None = None
        """The state that an earlier run has handed over in memory. A failed run may have to go back to it."""
        self.kept: Kept | None = None
        """The state that this run has kept for a resume, once it has failed."""
        self._stage: _Active | _KeepingWork | _EndBegun = _Active()
        self._completion = _Completion.UNFINISHED
        self._before_halt: list[Callable[[], object]] = []
        self._on_end: list[Callable[[], object]] = []
        self._ended: Future[None] = Future()

    def _connect_core_to_events(self) -> None:
        """Let the parts of the core that quote items or report by themselves use this run's events and redaction."""
        # Each `write` turns an item into the text that may be shown, and each `report` adds an event.
        for runner in self.core.runners:
            if gauge := runner.watcher(Gauge):  # it keeps examples of late items
                gauge.write = self.events.texts.item
            if rules := runner.watcher(RuleWatch):
                rules.texts = self.events.texts
        for calls in self.call_watches:
            calls.report = self.events.add
            calls.write = self.events.texts.item
        self.core.clean_ups.report = self.events.add

    def error_shown(self, error: BaseException) -> str:
        """Return as much of an error as the graph's `redact` allows, without secrets of the configuration."""
        return self.secrets.hide(self.graph.error_shown(error))

    @property
    def has_time_of_day(self) -> bool:
        """Whether its clock is the real one, or stands for it in a test. That of `run_to_end()` does not."""
        return self.loop is not None and not getattr(self.loop, "serves_program", False)

    def counts_until(self, now: float) -> float:
        """Return the monotonic time up to which the uptime and the times of nodes count: `now`, or the run's end."""
        return now if self.ended_now is None else self.ended_now

    # --- The beginning ---

    def begin(self, resumed: Callable[[], Resume | None]) -> None:
        """Open every node and let the sources bring in items. `resumed()` returns the state to resume from, or None.

        Raises: StateError if the run cannot resume from there; ConfigError if a node refuses the configuration;
        RunFailedError if a node cannot be opened.
        """
        core = self.core
        self.started_at = core.clock.wall()
        now = core.clock.now()
        for runner in core.runners:  # the times of each node must add up to the uptime
            runner.count_time_from(now)
        self.started_now = now
        try:
            self.resume_from = resumed()
            self._open_nodes()
        except KeyboardInterrupt as error:
            self.refuse_start(error)
        except user_failure() as error:
            self.refuse_start(error)
        self.progress.begin()
        self.act(core.take_facts())
        self._announce_start()
        if self.checkpointer is None:
            core.open_sources()
        else:
            self.checkpointer.begin()

    def _open_nodes(self) -> None:
        if self.resume_from is None or not self.resume_from.kept:
            self.renew_first_values()
            open_nodes(self.core, self.config, {})
        else:
            open_nodes(self.core, self.config, self.resume_from.kept)  # the saved snapshots, by node
        if (resume := self.resume_from) is not None:
            for name, runner in self.core.by_name.items():
                marks = resume.kept[name].marks if name in resume.kept else {}
                runner.take_over_results(marks, resume.later_results.get(name))
        if self.checkpointer is not None:
            self.checkpointer.prepare()

    def _announce_start(self) -> None:
        resume = self.resume_from
        with self.events.changing_state():
            self.lifecycle.move(State.RUNNING, "start")
            origin = "" if resume is None else f", {resume.origin}"
            self.events.add("run.started", f"started with {how_many(len(self.graph.nodes), 'node')}{origin}")
        if self.recording is not None:
            self.recording.open()
        if resume is not None:
            announce_resume(self, resume)
        else:
            warn_of_inherited_state(self)
        watch_outer_state(self)

    def renew_first_values(self) -> None:
        """Give the nodes the values that their `__init__` had made, without the changes of earlier runs. Acts once."""
        while self._nodes_to_renew:
            drawn = self._nodes_to_renew.pop()
            renew(drawn, self.core.by_name[drawn.name].node)

    def refuse_start(self, error: BaseException) -> NoReturn:
        """Fail the run, because `error` keeps it from beginning. Raises: the errors of `begin`."""
        node_being_opened = self.core.opening or ""
        self.failed(node_being_opened, NO_ITEM, error)
        if isinstance(error, ConfigError | StateError | KeyboardInterrupt):
            raise error
        assert self.failure is not None  # noqa: S101 - `failed` has set it
        raise self.failure from self.failure.__cause__  # which has the secrets masked

    # --- While it runs ---

    def take_turns(self, now: float, until: float) -> None:
        """Give the nodes turns until the clock passes `until`, and act on what happened."""
        self.act(self.core.take_turns(now, until))

    def act(self, facts: Sequence[Fact]) -> None:
        """Act on what happened in a turn of the core."""
        for fact in facts:
            match fact:
                case Reported(event, message, level, node, quotes, details):
                    if event == "source.ended":
                        self.progress.exhausted.add(node)
                    self.events.add(event, message, level=level, node=node, quotes=quotes, **details)
                case ItemsRefused():
                    self.events.refused(fact)
                case BarrierMet():
                    self._resolve_barrier(fact)
                case AllEnded():
                    if self.checkpointer is None:
                        self.finish()
                    else:
                        self.checkpointer.end()  # it writes the last checkpoint, and then calls `finish`
                case RunFailed(node, error, item, why, interrupts):
                    self.failed(node, item, error, why)
                    if interrupts:  # the error is Ctrl-C
                        raise error
                case LoopClosing():
                    self.abandon()

    def send_barrier(
        self, *, config: Config | None = None, snapshot: bool = False
    ) -> asyncio.Future[BarrierMet | None]:
        """Send a barrier. The future is done when every node has met it; its result is None if the run ended before."""
        met: asyncio.Future[BarrierMet | None] = asyncio.get_running_loop().create_future()
        self._barrier_met = met
        if self.lifecycle.over or self.core.send_barrier(config=config, snapshot=snapshot) is None:
            met.set_result(None)
        return met

    def _resolve_barrier(self, met: BarrierMet | None) -> None:
        if self._barrier_met is not None and not self._barrier_met.done():
            self._barrier_met.set_result(met)

    @asynccontextmanager
    async def barrier_pending_for(self, purpose: Purpose) -> AsyncIterator[None]:
        """While this block runs, `pending_barrier` reports a barrier for `purpose`, unless a suspend is under way."""
        sent = (purpose, self.core.clock.now())
        self._barrier_sent = sent
        try:
            yield
        finally:
            if self._barrier_sent is sent:
                self._barrier_sent = None

    @property
    def pending_barrier(self) -> PendingBarrier | None:
        """The barrier under way, and the nodes that have not met it. From any thread.

        None if no barrier is under way and no checkpoint is being written.
        """
        if self.lifecycle.over:
            return None
        runners, end, sent = self.core.runners, self.requested_end, self._barrier_sent
        if end is not None and end.verb == "suspend":
            unfinished = [runner for runner in runners if not runner.finished]
            return PendingBarrier("suspend", end.began, busy_nodes(unfinished))
        if sent is None:
            return None
        purpose, since = sent
        missing = [runners[index] for index in sorted(self.core.missing.copy())]
        return PendingBarrier(purpose, since, busy_nodes(missing))

    def hangs(self) -> list[HangText]:
        """Return one hanging call for each async node that has any. From any thread."""
        return [hang for calls in self.call_watches if (hang := calls.hang) is not None]

    def remove_breakpoint(self) -> None:
        """Remove the breakpoint, if there is one. A paused run stays paused."""
        removed, self.breakpoint = self.breakpoint, None
        if removed is not None:
            removed.remove()
            self.events.add("breakpoint.removed", f"the breakpoint at {removed.at} was removed")

    # --- The ways to end ---

    @property
    def draining(self) -> Draining | None:
        """The requested end, if it is a drain."""
        end = self.requested_end
        return cast("Draining", end) if end is not None and end.verb == "drain" else None

    @property
    def is_suspend_requested(self) -> bool:
        """Whether the requested end is a suspend."""
        return self.requested_end is not None and self.requested_end.verb == "suspend"

    @property
    def is_suspending(self) -> bool:
        """Whether windows stay open at the end: in a suspend, or with `at_end="suspend"` unless the run is drained."""
        # `keeps_open` is the core's flag for `at_end="suspend"`.
        return self.lifecycle.state is State.SUSPENDING or (self.core.keeps_open and self.draining is None)

    @property
    def is_handed_over(self) -> bool:
        """Whether the run has ended in a suspend without a store, so that a newer run takes its state from memory."""
        return self._completion is _Completion.HANDED_OVER

    @property
    def is_failing(self) -> bool:
        """Whether the run has failed, and is still keeping its work."""
        return isinstance(self._stage, _KeepingWork)

    @property
    def may_wait_for_calls(self) -> bool:
        """Whether the run is keeping its work, and has time to wait for the answers to its calls under way."""
        return isinstance(self._stage, _KeepingWork) and self._stage.may_wait_for_calls

    def finish(self) -> None:
        """End the run, because every node has ended and the last checkpoint, if there is one, is written."""
        if not self.lifecycle.over:
            hands_over = self.is_suspend_requested and self.checkpoints is None
            self._completion = _Completion.HANDED_OVER if hands_over else _Completion.FINISHED
        self.end(State.STOPPED, self._add_finished_event)

    def _add_finished_event(self) -> None:
        last = self.last_checkpoint
        if self.is_handed_over:
            self.events.ended_in_order("that run continues from its state", "suspended", self.losses)
        elif self.is_suspend_requested and last is not None:
            self.events.ended_in_order(f"suspended; checkpoint {last.id} holds its state", "suspended", self.losses)
        elif self.is_suspending and last is not None:
            message = f"all sources have ended; checkpoint {last.id} keeps what is still open"
            self.events.ended_in_order(message, "finished", self.losses)
        elif self.draining is None:  # a drain adds its own event
            self.events.ended_in_order("all sources have ended, and everything is finished", "finished", self.losses)

    def stop(self) -> None:
        """End the run now, because someone asked for it."""
        self.end(State.STOPPED, self._add_stopped_event)

    def _add_stopped_event(self) -> None:
        self.add_end_event("run.stopped", said="stopped", level="warning" if self.losses else "info", cause="stopped")

    def failed(self, node: str, item: Any, error: BaseException, why: str = "") -> None:
        """End the run because `node` failed; "" if no single node did. `item` is NO_ITEM if one item is not the cause.

        `why` says why supervision could not restart the node.
        """
        if not isinstance(self._stage, _Active):
            return
        stopped_at = self.core.by_name[node].stopped_at if node in self.core.by_name else None
        if item is NO_ITEM and stopped_at is not None and stopped_at.error is error:  # an interrupt
            item = stopped_at.item
        end = partial(self._end_as_failed, node, item, error, why)
        if self.keeps_work is None or not self.core.sources_open or issubclass(type(error), AbandonedError):
            end(None)
        else:
            self._stage = _KeepingWork(end, may_wait_for_calls=not issubclass(type(error), KeyboardInterrupt))
            if not self.core.halted:  # the failure is not one of a node's work
                self.core.fail(node, error)
            self.keeps_work(self, end)

    def _end_as_failed(self, node: str, item: Any, error: BaseException, why: str, kept: Kept | None) -> None:
        if isinstance(self._stage, _EndBegun):  # the run was abandoned while it kept its work
            return
        self._stage = _Active()
        if self.core.is_memory_full and issubclass(type(error), MemoryError):
            item = NO_ITEM  # any other would have failed too
            why = why or "the memory of the process is full; keep less state, or raise its limit"
        self.kept = kept
        self.failure = explain_failure(self, node, item, error, why)
        if kept is not None and kept.code != "nothing":
            self.failure.add_note(kept.message)
        self.end(State.FAILED, partial(add_failure_events, self, node, item, error))

    def discard_kept(self) -> None:
        """Count what a failed run has kept as dropped, because a newer run has begun without it."""
        self.core.drop_left(unkept=True)
        self.losses = read_losses(self.core)
        self.dropped = by_the_end(self.losses)

    def abandon(self, why: str = "its event loop ended") -> None:
        """Fail a run that was still active when its event loop or the program ended, and report that on stderr."""
        if isinstance(self._stage, _KeepingWork):
            self._stage.end(None)
        if not isinstance(self._stage, _Active):
            return
        unfinished = [source for source in self.core.sources if not source.finished]
        self.failed("", NO_ITEM, AbandonedError(why, describe_progress(unfinished)))
        if self.events.newest:  # the events, newest first
            message = self.events.newest[0].message
            if not advice_of(self.losses):  # otherwise the message names the places already
                message += describe_drops(self.dropped)
            report_abandoned(self.name, message)

    def add_end_event(self, event: str, said: str, level: str, **details: Any) -> None:
        """Add the event that says how the run ended. Its message is `said`, followed by the losses.

        `details` are further arguments of `Events.add`.
        """
        message = f"{said}; {losses_text(self.losses, '0 items dropped')}"
        self.events.add(event, message, level=level, dropped=self.dropped, **details)

    # --- The end itself ---

    def end(self, state: State, describe: Callable[[], None]) -> None:
        """End the run in `state`, STOPPED or FAILED. Calling this again does nothing.

        `describe` adds the event that says how the run ended. The state changes after the losses are counted, so an
        ended run always shows what it dropped. The run ends even if `describe` or a callback of `on_end` fails.
        A failed run that is keeping its work does not end here; it only stops waiting for its calls.
        """
        if isinstance(self._stage, _KeepingWork):
            self._stage = replace(self._stage, may_wait_for_calls=False)
        elif isinstance(self._stage, _Active):
            self._stage = _EndBegun()
            self._halt()
            self._account()
            self._announce_end(state, describe)

    def _halt(self) -> None:
        """Give no node another turn, and drop the items that are left."""
        self.remove_breakpoint()
        callbacks, self._before_halt = self._before_halt, []
        for callback in callbacks:
            callback()
        # Nodes that have ended may still hold items for a later run. These are lost too if the state was not saved.
        is_shard = self.graph.cluster_run is not None
        last = self.last_checkpoint
        must_be_saved = self.is_suspend_requested or self.core.keeps_open or is_shard
        is_saved = self.is_handed_over or (last is not None and last.committed)
        self.core.halt(unkept=must_be_saved and not is_saved, kept=None if self.kept is None else self.kept.snapshots)
        if self.kept is not None:
            self.kept = replace(self.kept, snapshots=None)  # they may be large

    def _account(self) -> None:
        """Count the losses, note the time, and act on the last facts of the core."""
        core = self.core
        self.progress.end()
        self.losses = read_losses(core)
        self.dropped = by_the_end(self.losses)
        self.ended_at = core.clock.wall()
        self.ended_now = core.clock.now()
        self._resolve_barrier(None)
        if core.facts:
            self.act(core.take_facts())
        if self.graph.cluster_run is None:  # else the coordinator warns once, for all shards
            self.events.warn_of_leftovers(self.losses, is_orderly=self._completion is not _Completion.UNFINISHED)
            for runner in core.runners:
                if self.failure is None and runner.facts.rules and (rules := runner.watcher(RuleWatch)):
                    self.trends.warn_at_the_end(runner.node.name, rules.rules())
            # Only a run that has seen all items can say that none has matched.
            if self._completion is _Completion.FINISHED and not self.is_suspending and self.resume_from is None:
                counts = {each.node.name: tally.counts() for each in core.runners if (tally := each.watcher(NodeTally))}
                if tallies := [(name, each["judged"], each["passed"]) for name, each in counts.items()]:
                    warn_of_no_matches(self.graph, self.events, tallies)

    def _announce_end(self, state: State, describe: Callable[[], None]) -> None:
        """Add the last event, change the state, and notify everyone who waits for the end."""
        with self.events.changing_state():
            try:
                describe()
            except Exception as trouble:
                message = f"{state.value}; how it ended cannot be described ({type(trouble).__name__})"
                if state is State.FAILED:
                    self.add_end_event("run.failed", message, "error", code="other")
                else:
                    self.add_end_event("run.stopped", message, "error", cause="stopped")
            finally:
                if self.requested_end is not None:
                    self.requested_end.finish()
                self.lifecycle.move(state, state.value)
        core = self.core
        core.barrier_snapshots, core.final_snapshots, core.newest_snapshots = {}, {}, {}  # these may be large
        callbacks, self._on_end = self._on_end, []
        for callback in callbacks:
            try:
                callback()
            except user_failure() as error:
                self.events.blame("a callback of run.on_end", error)
        self._ended.set_result(None)

    def before_halt(self, callback: Callable[[], object]) -> None:
        """Call `callback` when the end begins, while events can still be added and before lost items are counted."""
        self._before_halt.append(callback)

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, or now if it already has. From any thread."""
        with self.lifecycle.lock:
            if not self.lifecycle.over:
                self._on_end.append(callback)
                return
        callback()

    # --- After the end ---

    async def over(self) -> None:
        """Wait until the run has ended, in whatever way, and its tasks have cleaned up."""
        await asyncio.shield(asyncio.wrap_future(self._ended))
        await self.wait_for_clean_up()

    async def wait_for_clean_up(self, *, waits_for_record: bool = True) -> None:
        """After the end, wait for the clean-up of the nodes' tasks, and briefly for the last write of the history."""
        await self.core.clean_ups.over()
        if waits_for_record and self.recording is not None:
            await self.recording.written()
        if waits_for_record and self.edit_keeper is not None:
            await self.edit_keeper.settled()

    def release(self, parts: Sequence[Any]) -> None:
        """Break the reference cycles of an ended run, so that its items are freed as soon as nobody uses it.

        `parts` are the objects that refer to this Execution as their `_run`; None among them is skipped.
        """
        if self.checkpointer is None or self.checkpointer.is_idle:
            weak = proxy(self)
            for part in parts:
                if part is not None:
                    part._run = weak
            # A weak reference, because the core may refer to the run: by the traceback of an item in a sink.
            finalize(self, _take_apart, ref(self.core)).atexit = False


def _take_apart(weak_core: ref[Core]) -> None:
    """Release the nodes and their items, if the core still exists."""
    if (core := weak_core()) is not None:
        take_apart(core)
