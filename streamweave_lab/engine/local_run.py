"""LocalRun: the object that a user holds while a graph runs on one event loop of this process.

Its methods check their arguments and the run's state, and pass the work on: to the Execution, which runs the nodes, to
a Drain or Suspend, or to the scheduler of checkpoints. Async methods that act on the run are called its *verbs*.

A *barrier* is a marker that follows the items through the graph; each node saves its state when the barrier reaches it.
The *frontier* is the event time up to which the run expects no more items.

The base class `BaseRun` has `settled`: whether the run has ended and its losses are counted. The Execution's `core` has
a *runner* for each node, and its `requested_end` is the Drain or Suspend that was asked for, if any.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.config.model import Config
from streamweave_lab.engine.base_run import REPLACED_SECONDS, BaseRun
from streamweave_lab.engine.behind_hangs import checkpoint_unless_hanging
from streamweave_lab.engine.breakpoints.breakpoint import Hit, set_breakpoint
from streamweave_lab.engine.breakpoints.comparison import When
from streamweave_lab.engine.checkpoints.savepoint import save
from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter
from streamweave_lab.engine.drain import Drain, Suspend
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.former_names import former_attribute
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.previewing.arguments import USUAL_ITEMS, USUAL_SECONDS, checked_timeout
from streamweave_lab.engine.questions.routing import LocalInsight
from streamweave_lab.engine.questions.tap import Tapped, ports_to_tap, tap_ports
from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.engine.readings.read_losses import read_all_losses
from streamweave_lab.engine.reconfigure.changes import Changes
from streamweave_lab.engine.reconfigure.target import BarrierTarget
from streamweave_lab.engine.repair.verbs import R, RepairOrder
from streamweave_lab.engine.reports import Checkpointed, Drained, Stopped, drained_after_end
from streamweave_lab.engine.step import Pause, Stepped, Stepper
from streamweave_lab.engine.verbs.decorators import on_own_loop, run_without_loop
from streamweave_lab.engine.verbs.table import Verb, row_of
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StateError
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.operators.contents.tabular import from_run
from streamweave_lab.state.committing import Committing
from streamweave_lab.status.diagnosis.trouble import trouble_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.losses import Loss

if TYPE_CHECKING:
    from streamweave_lab.engine.events.recording import RunRecording
    from streamweave_lab.operators.sinks import Collect
    from streamweave_lab.state.savepoints import Savepoint
    from streamweave_lab.state.store import Reason

_STOP_WAITS_FOR_CHECKPOINT_SECONDS = 5.0
_STOP_WAITS_FOR_SINKS_SECONDS = 1.0


class LocalRun(BaseRun):
    """One execution of a graph, in this process. `graph.start()` and `graph.run_to_end()` return it.

    `run["name"]` is the node as it is in this run: a Collect has its `.items` there. `run.status()` describes the run
    in one document. Methods that act are coroutines, and return a frozen report.

    After `%load_ext streamweave_lab`, a notebook also has `%weave status`, `%weave drain`, `%weave tune` and others.

    A run changes three things in its process:

    - It raises the garbage collector's first threshold to 20,000 new objects, unless the threshold is higher or the
      collector is off. The old value returns whenever the runs and their readers have no work, and after
      `run_to_end()` or a trace. A value that you set in the meantime stays.
    - It lowers `sys.setswitchinterval` to at most 0.5 ms after `start()`, and to 0.02 ms while a profile samples
      threads. The old value returns when the last run ends, even if you set another one in the meantime.
    - Once an async node starts a task, the event loop gets a task factory that turns `sys.exit()` in a node's tasks
      into an error. This factory stays. It creates other tasks as before, with your own factory if you had set one.
    """

    def __init__(self, execution: Execution, checkpoints: CheckpointWriter | None) -> None:
        # `changes` handles new configurations. Its target applies each to the nodes, at a barrier.
        self._config_target = BarrierTarget(execution)
        changes = Changes(execution.graph, execution, self._config_target, execution.core.clock)
        super().__init__(execution.graph, execution.loop, execution, changes, has_store=checkpoints is not None)
        self.execution = execution
        self.core = execution.core
        self.stepper = Stepper()
        self.checkpoints = checkpoints
        """Writes checkpoints to the store; None without one."""
        self._scheduler: CheckpointScheduler | None = None
        """Takes checkpoints. A run without a store has one too if a node commits, because it does so at checkpoints."""
        execution.checkpoints = checkpoints
        if checkpoints is not None or any(isinstance(node, Committing) for node in self.graph):
            self._scheduler = CheckpointScheduler(execution, checkpoints)
            execution.checkpointer = self._scheduler
        self.checkpointer = None if checkpoints is None else self._scheduler
        """The same scheduler, but only if the run has a store."""
        self.replacing: asyncio.Task[None] | None = None
        """The task that begins this run later: when the run that it replaces has ended, or its store is available."""
        execution.on_end(self._record_and_release)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Return attributes that a run had in the first release."""
            if "execution" not in vars(self):  # the object is being made or copied
                raise AttributeError(name)
            if name in ("scheduler", "spread"):
                raise AttributeError(f"run {self.name!r} is on one event loop; only a run on workers has {name!r}")
            return former_attribute(self.execution, name)

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not."""
        return self.execution.failure

    @property
    def dropped(self) -> dict[str, int]:
        """Items dropped at the end of the run, by edge and by node."""
        return self.execution.dropped

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, or now if it already has. From any thread."""
        self.execution.on_end(callback)

    def __repr__(self) -> str:
        return f"<Run of {self.name!r}: {size_text(self.graph.nodes, self.graph.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return the node `name` as it is in this run."""
        runner = self.core.by_name.get(name)
        if runner is None:
            raise KeyError(f"run {self.name!r} has no node {name!r}; it has {', '.join(self.graph.nodes)}")
        # `from_run` ties the node's tables and charts to this run. They call `trouble` to warn of incomplete results.
        trouble = partial(trouble_of, self, lambda run: read_all_losses(run.core))
        # Editors complete from this annotation, so it names the commonest result. Type checkers get Any.
        node: Collect[Any] = from_run(cast("Any", runner.node), self, self.execution.secrets, trouble)
        return node

    # --- Looking at the run ---

    def status(self) -> Status:
        """Return the run as it is now, as a frozen document that can be written as JSON. Cheap, and from any thread."""
        status = build_status(self.execution)
        if self._is_judged_when_asked and self.execution.trends.offer(status):
            return build_status(self.execution)
        return status

    @property
    def _is_judged_when_asked(self) -> bool:
        """Whether this is a whole run in the virtual time of a test, and the caller is on its loop."""
        is_simulated = isinstance(self.core.clock, VirtualClock) and self.execution.has_time_of_day
        return is_simulated and self.graph.cluster_run is None and asyncio._get_running_loop() is self.loop

    def heartbeat(self) -> float:
        """Return when the run's event loop last answered, in seconds of the system's monotonic clock."""
        monitor = self.execution.monitor
        return self.core.clock.now() if monitor is None else monitor.beat_at

    # --- Acting on the run ---

    @on_own_loop
    async def started(self) -> None:
        """Wait until the run has begun, which takes time if its store is slow or it replaces another run.

        `configure`, `pause`, `checkpoint` and the like wait for the end of that other run by themselves.

        Raises: RunFailedError if the run has failed.
        """
        with self._awaited():  # a notebook then does not print the failure, which is raised here
            while self.replacing is not None and not self.replacing.done() and not self.settled:
                await asyncio.wait([self.replacing])
            self._raise(self.failure)

    @on_own_loop
    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything in flight, close windows, flush sinks, and stop.

        After `timeout` seconds the run is stopped by force. The report says what was dropped on which edge, and which
        nodes held items. This works in any state. A second call waits for the same drain. A call during a suspend waits
        for the suspend, which cannot be called off; `complete` is then False if nodes hold items.

        As with every end, the tasks of async nodes are cancelled once, and this waits up to 5 s more for what they
        await in a `finally` or `__aexit__`. The event node.close_failed reports a clean-up that fails or is cut off.
        """
        timeout = seconds_if_duration("drain", "timeout", timeout)
        # Only an active run waits for the last write of its history. For an ended one, `ask` may have no event loop.
        was_active = not self.lifecycle.over
        report = await self._drain_and_report(timeout)
        await self.execution.wait_for_clean_up(waits_for_record=was_active)
        return report

    async def _drain_and_report(self, timeout: float) -> Drained:
        execution = self.execution
        under_way = execution.requested_end
        if isinstance(under_way, Drain):
            return await under_way.wait_for_report()
        if isinstance(under_way, Suspend) and not self.lifecycle.over:
            return await under_way.drained_within(timeout)
        if self.lifecycle.state is State.STARTING:
            execution.end(State.STOPPED, describe=lambda: None)  # nothing to drain, and no event about the end
        if self.lifecycle.over:
            replaced_by = execution.events.replaced_by
            return drained_after_end(execution.dropped, execution.losses, replaced_by, execution.failure)
        return await Drain(execution, timeout).wait_for_report()

    @on_own_loop
    async def checkpoint(self, *, reason: Reason = "demand") -> Checkpointed:
        """Save the state of the whole graph at one barrier, with the positions of its sources.

        The state is copied on the event loop and written in a thread. If that fails, or still waits for a hanging call
        after five minutes, the report says why and the run continues. A checkpoint replaces nothing before it is
        complete. Of large state in built-in keyed nodes and in `PerKey`, most checkpoints write only the keys that were
        used since the one before; a `snapshot` of your own is written whole.

        A run with a store also takes checkpoints regularly, except while it is paused.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        checkpointer = self._require_store("checkpoint")
        await self._until_started()
        if self.lifecycle.state is not State.RUNNING:
            raise IllegalMoveError(self.name, "checkpoint", self.lifecycle.state.value)
        return await checkpoint_unless_hanging(self.execution, checkpointer.take(reason))

    @on_own_loop
    async def savepoint(self, name: str) -> Savepoint:
        """Save the state of the whole graph under a name, such as "before-1.5". It stays until it is deleted.

        `start(store=…, resume=name)` goes back to it. A paused run first finishes its items in flight, takes no new
        ones, and stays paused.

        Raises: StateError if the name is invalid or taken, the run has no store, or the state cannot be written;
        IllegalMoveError unless the run is running or paused.
        """
        checkpointer = self._require_store("savepoint")
        await self._until_started()
        if self.settled:  # `ask` then has no loop on which a task could run
            raise IllegalMoveError(self.name, "savepoint", self.lifecycle.state.value)
        return await asyncio.shield(asyncio.ensure_future(save(self, checkpointer, name)))

    @on_own_loop
    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Finish what is in flight, save everything else in a checkpoint, and stop.

        Windows stay open, and items that nodes hold back are saved: `start(store=…, resume=True)` continues from there.
        After `timeout` seconds the run is stopped, and the report's `problem` names the nodes that had not met the
        barrier. If the checkpoint cannot be written, the run fails. In both cases `committed` is False, `dropped` says
        what was lost, and the newest checkpoint is an earlier one, if there is any.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        timeout = seconds_if_duration("suspend", "timeout", timeout)
        self._check_store("suspend")
        await self._until_started()
        was_active = not self.lifecycle.over
        under_way = self.execution.requested_end
        suspend = under_way if isinstance(under_way, Suspend) else Suspend(self.execution, timeout)
        report = await suspend.wait_for_report()
        await self.execution.wait_for_clean_up(waits_for_record=was_active)
        return report

    @on_own_loop
    async def stop(self) -> Stopped:
        """Stop now. Items in flight are lost; the report counts them by edge and by node.

        If a checkpoint is being written, this waits for it for at most 5 s, so that another run can then use the store.
        For a write of a sink that is under way it waits at most 1 s, and for the clean-up of async nodes 5 s.
        """
        began = self.core.clock.now()
        was_active = not self.lifecycle.over
        if was_active:
            self.execution.stop()
            if not self.lifecycle.over:  # it has failed, and is keeping its state
                await self.execution.over()
            if self._scheduler is not None:
                await self._scheduler.written_within(_STOP_WAITS_FOR_CHECKPOINT_SECONDS)
                await self._scheduler.commits.closed_within(_STOP_WAITS_FOR_SINKS_SECONDS)
        await self.execution.wait_for_clean_up(waits_for_record=was_active)
        seconds = self.core.clock.now() - began
        return Stopped(seconds, self.dropped, self.execution.events.replaced_by, self.execution.losses)

    @on_own_loop
    async def pause(self, *, when: When | None = None, at: str | None = None) -> None:
        """Pause the run until `resume`. Recorded time that is replayed at a speed stops too.

        With `when` and `at`, set a breakpoint and return at once. The run then pauses before a node gets an item that
        meets the condition. `breakpoint_hit` waits for that, `step` lets the item through, and `resume` goes on to the
        next such item. Directly after `graph.start()` on the caller's loop, no item has passed yet.

        - `when` is an expression such as `sw.col("price") < 0`, or a function that does not change its item. A plain
          value has the field "value". An item for which the condition raises passes, with one warning. Text
          that is compared with a number is read as one. `is_null()` also finds the empty cells of a CSV file.
        - `at` is a connected port such as "parse.out", or an edge such as "parse.out -> total.in". The name of a node
          stands for its port `out`, or for the input of a sink.

        A run has one breakpoint, so a second replaces the first. A drain or suspend removes it, and a newer run does
        not inherit it. A checkpoint or configuration that is under way at a hit answers so, and arrives after `resume`.

        Raises: IllegalMoveError unless the run is running; for a breakpoint, only if it is ending or has ended.
        ValueError or TypeError for a wrong `when` or `at`.
        """
        if when is None and at is None:
            await self._until_started()
            self._pause_now()
        else:
            set_breakpoint(self.execution, when, at, self._pause_now)

    def _pause_now(self) -> None:
        with self.execution.events.changing_state():
            self.lifecycle.move(State.PAUSED, "pause")
            self.core.pause()
            self.execution.pausing = Pause(self.core)
            self.execution.events.add("run.paused", "paused; no items flow until it is resumed")

    @on_own_loop
    async def breakpoint_hit(self) -> Hit | None:
        """Wait until the breakpoint holds an item, and return its `item`, `time` and `edges`.

        Returns: None if the run has no breakpoint any more, as after its end. Raises: RunFailedError if it has failed.
        """
        with self._awaited():
            while (point := self.execution.breakpoint) is not None and point.hit is None:
                await point.wait_for_change()
            self._raise(self.failure)
        return None if point is None else point.hit

    @on_own_loop
    async def remove_breakpoint(self) -> None:
        """Remove the breakpoint, if there is one. A paused run stays paused until `resume`."""
        self.execution.remove_breakpoint()

    @on_own_loop
    async def resume(self) -> None:
        """Continue after `pause`. Raises: IllegalMoveError unless the run is paused."""
        if self.lifecycle.state is not State.PAUSED:
            raise IllegalMoveError(self.name, "resume", self.lifecycle.state.value)
        if self.execution.breakpoint is not None:
            self.execution.breakpoint.resume()
        with self.execution.events.changing_state():
            self.lifecycle.move(State.RUNNING, "resume")
            self.execution.events.add("run.resumed", "resumed")
        self.core.resume()
        self.stepper.wake()  # a step under way ends now

    @on_own_loop
    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, let one source bring in one batch, and process it completely.

        `items=1` brings in that many items. `until=` brings in items, always from the source that is furthest behind,
        until the frontier has reached that event time in seconds. Items already in flight are processed first. Then the
        run is paused again. A step does not wait for live sources: it ends early if they have nothing now. It waits
        at most `timeout` seconds for items in flight.

        While items wait at a breakpoint that has paused the run, a step lets one of them through, or at most `items`.
        Every step ends before the next item that meets the breakpoint's condition.

        Raises: IllegalMoveError unless the run is paused.
        """
        timeout = seconds_if_duration("step", "timeout", timeout)
        return await self.stepper.step(self.execution, items, until, timeout)

    @on_own_loop
    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return the next `n` items at each port whose name matches `pattern`, or one in `every` that pass.

        Patterns are as for file names: "parse.*", "*.error". The tap ends when one of the ports has had its `n` items;
        with `seconds`, when all have, or when that time has passed; and when the run ends. The graph's `redact` decides
        how much of an item is shown.

        Raises: ValueError if no connected port matches.
        """
        seconds = seconds_if_duration("tap", "seconds", seconds)
        ports = ports_to_tap(self.graph, pattern, n, seconds, every)
        return await tap_ports(self.execution, pattern, ports, n, seconds, every)

    @on_own_loop
    async def preview(
        self,
        change: Mapping[str, Any] | Config | Graph,
        *,
        items: int = USUAL_ITEMS,
        timeout: Duration = USUAL_SECONDS,
        calls: bool = False,
    ) -> Preview:
        """Show what a change would do to the next `items` items. Nothing is written, and the run goes on as it is.

            p = await run.preview({"minimum": 40})
            p["ledger"].before, p["ledger"].after

        `change` is what `configure` takes, also tuning as in `{"rows.lag": 60}`, or an edited graph. The state is
        copied at a barrier, and then the items that the sources read next. The present and the changed version run on
        those, and their input then ends, so that open windows close. The sinks are never opened.

        - Your functions run again for each version, in another thread. What they change outside their node, such as a
          global set, changes for the run too.
        - The preview stops before a Call and any other async node, and shows what that would get. With `calls=True`
          both versions really make the calls, in addition to the run's own calls and its rate.
        - An edited graph takes over the state and the settings as a resume with `allow_changed=True` would. It cannot
          have a new source. Of an edited source, only `time=` and `lag=` count.
        - The preview waits for items for half of `timeout`, and the versions get the rest, but at least a second.
          Comparing their rows comes on top. It copies at most 256 MB of state and 64 MB of items, and keeps 64 MB of
          rows of each version.
        - A sink refuses nothing here, so the nodes behind its port `error` get nothing.

        A quiet, paused or hanging run, a limit and a failing version raise nothing: `ended_early` has the reason.

        Raises: ConfigError for settings that `configure` would refuse; StateError if the edited graph cannot take the
        state; GraphError for a new source; IllegalMoveError unless the run is running or paused.
        """
        from streamweave_lab.engine.previewing.preview import preview  # it builds on the resume, which needs this class

        seconds = checked_timeout(items, timeout, calls)
        await self._until_started()
        if self.lifecycle.state not in (State.RUNNING, State.PAUSED):
            raise IllegalMoveError(self.name, "preview", self.lifecycle.state.value)
        return await preview(self.execution, change, items, seconds, calls=calls)

    def raise_failure(self) -> None:
        """Raise RunFailedError if a node failed, or if the last checkpoint of the run was not written."""
        self._raise(self.failure)
        last = self.execution.last_checkpoint
        if last is not None and not last.committed:
            problem = f"everything was finished, but its last checkpoint was not written: {last.problem}"
            raise RunFailedError(self.name, "", None, StateError(problem), error_shown=problem)

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread, callback or signal handler. It runs on the run's event loop.

        Returns: a future of the verb's report. Raises: ValueError for an unknown verb.
        """
        loop, method = self.loop, getattr(self, row_of(verb).name)
        if self.settled and not self.core.clean_ups.under_way:  # nothing is left to wait for, and the loop may be gone
            return run_without_loop(method(*args, **kwargs))
        if loop is None or loop.is_closed():
            raise IllegalMoveError(self.name, verb, self.lifecycle.state.value)
        return asyncio.run_coroutine_threadsafe(method(*args, **kwargs), loop)

    # --- For views and the engine ---

    @property
    def _recording(self) -> RunRecording | None:
        return self.execution.recording

    def _insight(self) -> LocalInsight:
        """Return the object that answers questions about nodes, such as `state_of` and `profile`."""
        return LocalInsight(self.execution)

    async def _carry_out(self, order: RepairOrder[R]) -> R:
        return await order.carry_out(self)

    @contextmanager
    def _kept_open(self, work: asyncio.Future[Any]) -> Iterator[None]:
        self.core.hold_ends()
        try:
            yield
        finally:  # only now, so that the caller can ask for a second repair before the sources end
            work.add_done_callback(lambda _: self.core.release_ends())

    def _node_to_complete(self, name: str) -> object:
        """Return the node whose attributes Tab shall offer after `run[name].`; None for an unknown name."""
        runner = self.core.by_name.get(name)
        return None if runner is None else runner.node

    async def _until_started(self) -> None:
        """Wait for the start if it waits for the run that this one replaces, but not if it waits for the store.

        A store may stay away for ever.
        """
        if self.replacing is not None and self._waits_for is not None and not self.settled:
            await asyncio.wait([self.replacing])

    async def _until_over(self) -> None:
        await self.execution.over()

    @property
    def _waits_for(self) -> BaseRun | None:
        """The run that this one replaces, until that has ended."""
        earlier: BaseRun | None = self.execution.waits_for
        return earlier

    async def _give_way(self, verb: str | None = None, seconds: float = REPLACED_SECONDS) -> tuple[Loss, ...]:
        """End this run because a newer one replaces it, and return the losses. If it had not begun, say so."""
        if not self.settled and self.execution.started_at is None:
            self.execution.events.replaced_by = f"replaced by a newer run of {self.name!r}"
            self.execution.events.add("run.stopped", "it had not begun", cause="not_begun")
        return await super()._give_way(verb, seconds)

    def _record_and_release(self) -> None:
        """Record how the run ended, and release what only an active run needs."""
        execution = self.execution
        self._write_record(lambda failure: execution.error_shown(failure.error))
        commits = None if self._scheduler is None else self._scheduler.commits
        execution.release((self.changes, self._config_target, self._scheduler, commits, execution.requested_end))

    def _require_store(self, verb: str) -> CheckpointScheduler:
        """Return the scheduler of checkpoints. Raises: StateError, which names `verb`, if the run has no store."""
        self._check_store(verb)
        return cast("CheckpointScheduler", self.checkpointer)
