"""One execution of a graph, from its first turn to its last. It acts on the facts that the core returns."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any, NoReturn
from weakref import finalize, proxy, ref

from streamweave_lab.clock import Clock
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.failures.error_kinds import kind_of_error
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
from streamweave_lab.engine.core.runners.pending_calls import Hang
from streamweave_lab.engine.core.snapshots.capture import UNSAVED
from streamweave_lab.engine.core.snapshots.own_state import lost_state_warning, note_first_values, renew
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.event_loop import LoopMonitor
from streamweave_lab.engine.events.abandoned import progress, say, told_where
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.recording import Recording
from streamweave_lab.engine.execution_parts import Draining, Ending, Pausing, Reloads, Resume, Saving, Stored
from streamweave_lab.engine.lifecycle import Lifecycle, PendingBarrier, Purpose, State, busy_nodes
from streamweave_lab.engine.questions.peek import Peeks
from streamweave_lab.engine.queue import QueueRunner
from streamweave_lab.engine.readings.diagnosis import Estimates
from streamweave_lab.engine.readings.read_losses import read_losses
from streamweave_lab.engine.readings.read_progress import ProgressReader
from streamweave_lab.engine.readings.read_servers import Outside
from streamweave_lab.engine.replacing.succession import Succession
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.engine.resuming.describe_changes import OLD_RESULTS, say_under_the_cell, what_changed, what_is_new
from streamweave_lab.engine.starting.begin_sinks import gaps_of
from streamweave_lab.errors import (
    AbandonedError,
    ConfigError,
    RunFailedError,
    StateError,
    StreamweaveError,
    user_failure,
)
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.showing import how_many, show, show_text
from streamweave_lab.status.document import EndCause
from streamweave_lab.status.losses import (
    Loss,
    advice_of,
    by_the_end,
    losses_text,
)


class Execution:
    """The core of a run, what has happened in it, and how it ends."""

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
    ) -> None:
        self.graph, self.name, self.config, self.host, self.loop = graph, graph.name, config, where, loop
        self.lifecycle = Lifecycle(graph.name)
        self._used_before = {node.name: note_first_values(node) for node in graph if graph.cluster_run is None}
        """By node: the attributes that it shares with an earlier run."""
        self.core = Core(graph, [copy.copy(node) for node in graph], clock, host, batch_size)
        self.queues: list[QueueRunner] = []
        self.secrets = Secrets()
        self.secrets.learn(config, graph)
        self.events = Events(graph.name, clock, graph.redact, self.secrets, self.lifecycle.lock)
        for state in self.core.runners:
            if state.gauge is not None:
                state.gauge.write = self.events.texts.item
        self.call_watches = [state.calls for state in self.core.runners if isinstance(state, AsyncRunner)]
        for calls in self.call_watches:
            calls.report, calls.write = self.events.add, self.events.texts.item
        self.core.clean_ups.report = self.events.add
        self.peeks = Peeks(self.core, self.events)
        self.progress = ProgressReader(self.core)
        self.outside = Outside(self)
        self.estimates: Estimates | None = None
        """The last that were made for a console."""
        self.monitor: LoopMonitor | None = None
        self.recording: Recording | None = None
        """None for a shard, and in virtual time unless `run_to_end` has a store."""
        self.reloads = Reloads()
        self.checkpoints: Stored | None = None
        self.checkpointer: Saving | None = None
        self.draining: Draining | None = None
        self.suspending: Ending | None = None
        self.pausing: Pausing | None = None
        """The latest pause."""
        self.resume_from: Resume | None = None
        self.waits_for: Any = None
        """The run that this one replaces, until that has ended."""
        self.succession = Succession()
        self.is_handed_over = False
        """Whether it has ended in a suspend without a store, so that a newer run has its state."""
        self.waits_to_begin = ""
        """Why the store cannot be read yet."""
        self.started_at: float | None = None
        self.started_now: float | None = None
        self.ended_at: float | None = None
        self.ended_now: float | None = None
        self.failure: RunFailedError | None = None
        self.dropped: dict[str, int] = {}
        self.losses: tuple[Loss, ...] = ()
        """Once the run has ended: all that it has lost. `dropped` is the part that its end has caused."""
        self.last_checkpoint: Checkpointed | None = None
        """The result of the checkpoint that the run ended with."""
        self.ending: tuple[Purpose, float] | None = None
        """What the barrier under way is for, and when it was sent."""
        self.changing = asyncio.Lock()
        """Held while a barrier passes through the graph, so that barriers follow each other."""
        self._barrier_met: asyncio.Future[BarrierMet | None] | None = None
        self._is_ending = False
        self._over: Future[None] = Future()
        self._on_end: list[Callable[[], object]] = []

    # Turns

    def take_turns(self, now: float, until: float) -> None:
        """Give the nodes turns until the clock passes `until`, and act on what happened."""
        self.act(self.core.take_turns(now, until))

    def act(self, facts: Sequence[Fact]) -> None:
        """Act on what happened in a turn of the core."""
        for fact in facts:
            match fact:
                case Reported(event, message, level, node, quotes):
                    if event == "source.ended":
                        self.progress.exhausted.add(node)
                    self.events.add(event, message, level=level, node=node, quotes=quotes)
                case ItemsRefused():
                    self.events.refused(fact)
                case BarrierMet():
                    if self._barrier_met is not None and not self._barrier_met.done():
                        self._barrier_met.set_result(fact)
                case AllEnded():
                    self.checkpointer.end() if self.checkpointer is not None else self.finish()
                case RunFailed(node, error, item, why, interrupts):
                    self.failed(node, item, error, why)
                    if interrupts:
                        raise error
                case LoopClosing():
                    self.abandon()

    def send_barrier(
        self, *, config: Config | None = None, snapshot: bool = False
    ) -> asyncio.Future[BarrierMet | None]:
        """Send a barrier. The result is there when every node has met it; it is None if the run ended before."""
        met: asyncio.Future[BarrierMet | None] = asyncio.get_running_loop().create_future()
        self._barrier_met = met
        if self.lifecycle.over or self.core.send_barrier(config=config, snapshot=snapshot) is None:
            met.set_result(None)
        return met

    @asynccontextmanager
    async def ending_for(self, purpose: Purpose) -> AsyncIterator[None]:
        """While this block runs, `awaited` reports a barrier for `purpose`, unless a suspend is under way."""
        before, mine = self.ending, (purpose, self.core.clock.now())
        if before is None or before[0] != "suspend":
            self.ending = mine
        try:
            yield
        finally:
            if self.ending is mine:
                self.ending = None

    @property
    def awaited(self) -> PendingBarrier | None:
        """The nodes that have not met the barrier under way, and when it was sent. From any thread.

        None if no barrier is under way and no checkpoint is being written.
        """
        ending, states = self.ending, self.core.runners
        if ending is None or self.lifecycle.over:
            return None
        purpose, since = ending
        if purpose == "suspend":
            missing = [state for state in states if not state.finished]
        else:
            missing = [states[index] for index in sorted(self.core.missing.copy())]
        return PendingBarrier(purpose, since, busy_nodes(missing))

    def hangs(self) -> list[Hang]:
        """Return a call that hangs for each node that has one. From any thread."""
        return [hang for calls in self.call_watches if (hang := calls.hang) is not None]

    # --- The beginning ---

    def begin(self, resumed: Callable[[], Resume | None]) -> None:
        """Open every node and let the sources bring in items. `resumed` returns what to resume from.

        Raises: StateError if the run cannot resume from there; ConfigError if a node refuses the configuration;
        RunFailedError if a node cannot be opened.
        """
        core = self.core
        self.started_at, self.started_now = core.clock.wall(), core.clock.now()
        try:
            self.resume_from = resume = resumed()
            if resume is None:
                self.renew_first_values()
            open_nodes(core, self.config, {} if resume is None else resume.kept)
            if self.checkpointer is not None:
                self.checkpointer.prepare()
        except KeyboardInterrupt as error:
            self.refuse_start(error)
        except user_failure() as error:
            self.refuse_start(error)
        self.progress.begin()
        self.act(core.take_facts())
        with self.events.changing_state():
            self.lifecycle.move(State.RUNNING, "start")
            from_where = "" if resume is None else f", {resume.told}"
            self.events.add("run.started", f"started with {how_many(len(self.graph.nodes), 'node')}{from_where}")
        if self.recording is not None:
            self.recording.open()
        if resume is not None and resume.damaged:
            self.events.add("checkpoint.damaged", "; ".join(resume.damaged), level="warning")
        if resume is not None and resume.differs:
            self.events.add("config.differs", resume.differs, level="warning")
        if resume is not None and resume.closed:
            self.events.add("run.windows_closed", resume.closed)
            for state in core.runners:
                state.was_cut_short = True
        for event, said, level, about in resume.way_back.events() if resume and resume.way_back else ():
            self.events.add(event, said, level=level, node=about)
        for event, node, gap in () if resume is None or resume.way_back else gaps_of(core, resume):
            self.events.add(event, gap, level="warning", node=node)
        if resume is not None:
            self._say_what_changed(resume)
        if self.checkpointer is None:
            core.open_sources()
        else:
            self.checkpointer.begin()

    def renew_first_values(self) -> None:
        """Give the nodes what their `__init__` had made, without the changes of earlier runs. Only once."""
        used, self._used_before = self._used_before, {}
        for name, attributes in used.items():
            renew(self.graph[name], self.core.by_name[name].node, attributes)

    def refuse_start(self, error: BaseException) -> NoReturn:
        """Fail, because `error` keeps the run from beginning. Raises: what `begin` does."""
        self.failed(self.core.opening or "", NO_ITEM, error)
        if isinstance(error, ConfigError | StateError | KeyboardInterrupt):
            raise error
        assert self.failure is not None  # noqa: S101 - that is what `failed` makes
        raise self.failure from error

    def _say_what_changed(self, resume: Resume) -> None:
        for name, kept in resume.kept.items():
            shared = self._used_before.get(name, [])
            if warning := lost_state_warning(self.graph[name], kept.marks.get(UNSAVED, []), shared):
                self.events.add("node.state_lost", warning, level="warning", node=name)
        if self.graph.cluster_run is not None:  # each shard has positions of its own, and all must say the same
            if line := what_is_new(self.graph, resume.kept):
                self.events.add("run.changed", line)
            return
        line = resume.changed or what_changed(self.graph, resume.kept, resume.gone)
        self.events.add("run.changed", line)
        if not resume.changed and line.endswith(OLD_RESULTS):
            say_under_the_cell(self.name, line)

    @property
    def successor(self) -> Any:
        """The run that has continued from the state of this one; None if there is none."""
        return self.succession.successor

    def on_successor(self, callback: Callable[[Any], object]) -> None:
        """Call `callback` with the run that continues from the state of this one, when it has begun."""
        self.succession.on_successor(callback)

    # --- Events ---

    def emit_end(
        self, event: str, said: str, level: str, cause: EndCause | None = None, quotes: str | None = None
    ) -> None:
        """Add the event that says how the run ended, with what it dropped."""
        message = f"{said}; {losses_text(self.losses, '0 items dropped')}"
        self.events.add(event, message, level=level, dropped=self.dropped, cause=cause, quotes=quotes)

    def error_shown(self, error: BaseException) -> str:
        """Return as much of an error as the graph's `redact` allows, without secrets of the configuration."""
        return self.secrets.hide(self.graph.error_shown(error))

    # --- The end ---

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, or now if it already has. From any thread."""
        with self.lifecycle.lock:
            if not self.lifecycle.over:
                self._on_end.append(callback)
                return
        callback()

    async def over(self) -> None:
        """Wait until the run has ended, in whatever way, and its tasks have cleaned up."""
        await asyncio.shield(asyncio.wrap_future(self._over))
        await self.tidied()

    async def tidied(self, *, waits_for_record: bool = True) -> None:
        """After the end, wait for the clean-up of tasks, and briefly for the last write of the record."""
        await self.core.clean_ups.over()
        if waits_for_record and self.recording is not None:
            await self.recording.written()

    @property
    def is_suspending(self) -> bool:
        """Whether windows stay open at the end that is under way."""
        return self.lifecycle.state is State.SUSPENDING or (self.core.keeps_open and self.draining is None)

    def finish(self) -> None:
        """End the run, because every node has ended and the last checkpoint, if there is one, is written."""
        if not self.lifecycle.over:
            self.is_handed_over = self.suspending is not None and self.checkpoints is None
        self.end(State.STOPPED, self._say_finished)

    def stop(self) -> None:
        """End the run now, because someone asked for it."""
        self.end(State.STOPPED, self._say_stopped)

    def failed(self, node: str, item: Any, error: BaseException, why: str = "") -> None:
        """End the run because `node` failed; "" if no single node did. `item` is NO_ITEM if one item is not the cause.

        `why` says why supervision could not restart the node.
        """
        if self.lifecycle.over or self._is_ending:
            return
        try:
            self.failure = self._explained(node, item, error, why)
        except Exception as trouble:  # the run fails even if it cannot say why
            shown = f"{type(error).__name__}, which cannot be described: {type(trouble).__name__}"
            self.failure = RunFailedError(self.name, node, None, error, error_shown=shown)
        self.failure.__cause__ = error
        self.end(State.FAILED, lambda: self._say_failed(node, item, error))

    def abandon(self, why: str = "its event loop ended") -> None:
        """Fail a run that was still working when its event loop or the program ended, and report that on stderr."""
        if self.lifecycle.over or self._is_ending:
            return
        unfinished = [state for state in self.core.sources if not state.finished]
        self.failed("", NO_ITEM, AbandonedError(why, progress(unfinished)))
        if self.events.newest:
            say(
                self.name,
                f"{self.events.newest[0].message}{'' if advice_of(self.losses) else told_where(self.dropped)}",
            )

    def end(self, state: State, describe: Callable[[], None]) -> None:
        """Stop every node, count what is dropped, and have `describe` report the end. Calling this again does nothing.

        The state changes last, so a finished run always shows what it dropped. The run ends even if the report or a
        callback fails.
        """
        if self.lifecycle.over or self._is_ending:
            return
        self._is_ending = True
        if self.recording is not None:
            self.recording.tell()
        core, last = self.core, self.last_checkpoint
        is_kept = self.is_handed_over or (last is not None and last.committed)
        for queue in self.queues:
            queue.leave(could_not_start=state is State.FAILED and not core.sources_open)
        needs_commit = self.suspending is not None or core.keeps_open or self.graph.cluster_run is not None
        core.halt(unkept=needs_commit and not is_kept)
        self.progress.end()
        self.losses = read_losses(core)
        self.dropped = by_the_end(self.losses)
        self.ended_at, self.ended_now = core.clock.wall(), core.clock.now()
        if self._barrier_met is not None and not self._barrier_met.done():
            self._barrier_met.set_result(None)
        if core.facts:
            self.act(core.take_facts())
        with self.events.changing_state():
            try:
                describe()
            except Exception as trouble:
                said = f"{state.value}; how it ended cannot be described ({type(trouble).__name__})"
                if state is State.FAILED:
                    self.emit_end("run.failed", said, "error")
                else:
                    self.emit_end("run.stopped", said, "error", "stopped")
            finally:
                if (ending := self.draining or self.suspending) is not None:
                    ending.finish()
                self.lifecycle.move(state, state.value)
        if self.recording is not None:
            self.recording.end()
        core.barrier_snapshots, core.final_snapshots, core.newest_snapshots = {}, {}, {}
        callbacks, self._on_end = self._on_end, []
        for callback in callbacks:
            try:
                callback()
            except user_failure() as error:
                self.events.blame("a callback of run.on_end", error)
        self._over.set_result(None)

    def release(self, parts: Sequence[Any]) -> None:
        """Make the parts of an ended run refer to it weakly, so that it is freed as soon as nobody uses it."""
        if self.checkpointer is None or self.checkpointer.is_idle:
            weak = proxy(self)
            for part in parts:
                if part is not None:
                    part._run = weak
            # A weak reference, because the core may refer to the run: by the traceback of an item in a sink.
            finalize(self, _take_apart, ref(self.core)).atexit = False

    # Inside

    def _explained(self, node: str, item: Any, error: BaseException, why: str) -> RunFailedError:
        has_error_port = node in self.graph.nodes and "error" in self.graph[node].outputs
        shown = None
        if item is not NO_ITEM:
            plain = self.graph.redact is show_item
            shown = show(item, 80) if plain else show_text(self.graph.shown(f"{node}.in", item))
        return RunFailedError(
            self.name,
            node,
            None if item is NO_ITEM else item,
            error,
            has_error_port=has_error_port,
            why=why,
            item_shown=shown,
            error_shown=self.error_shown(error),
        )

    def _say_stopped(self) -> None:
        self.emit_end("run.stopped", "stopped", "warning" if self.losses else "info", "stopped")

    def _say_finished(self) -> None:
        last = self.last_checkpoint
        if self.is_handed_over:
            self.events.ended_in_order("that run continues from its state", "suspended", self.losses)
        elif self.suspending is not None and last is not None:
            self.events.ended_in_order(f"suspended; checkpoint {last.id} holds its state", "suspended", self.losses)
        elif self.is_suspending and last is not None:
            said = f"all sources have ended; checkpoint {last.id} keeps what is still open"
            self.events.ended_in_order(said, "finished", self.losses)
        elif self.draining is None:
            self.events.ended_in_order("all sources have ended, and everything is finished", "finished", self.losses)

    def _say_failed(self, node: str, item: Any, error: BaseException) -> None:
        assert self.failure is not None  # noqa: S101 - it is why the run has ended
        if not node:
            said = str(error) if isinstance(error, StreamweaveError) else self.error_shown(error)
            self.emit_end("run.failed", said, "error", quotes=said)
            return
        if item is not NO_ITEM and node in self.core.by_name:
            kind = kind_of_error(error, self.core.by_name[node].error_kinds)
            self.events.examples.add_fatal(kind, Failure(node, item, error))
        quoted = self.error_shown(error)
        said = f"{node}: {quoted}{self.failure.why and '; ' + self.failure.why}"
        self.events.add("node.failed", said, level="error", node=node, item=item, error=error, quotes=quoted)
        self.emit_end("run.failed", f"failed in {node}", "error")


def _take_apart(core: ref[Core]) -> None:
    if (left := core()) is not None:
        take_apart(left)
