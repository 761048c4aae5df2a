"""ClusterRun: a graph that runs on several workers, watched and controlled like a run of this process.

The graph runs as shards, which each handle a part of the keys. This class is the user's handle: its methods tell the
`Coordinator` (`self._cluster`) which state is wanted, and wait until the shards have reached it. Methods marked
`@on_own_loop` can be awaited anywhere, and run on the coordinator's event loop, in a background thread.
`orders.wanted` is what the coordinator last asked of the shards, `roster` is what it knows of them, and `log` reads
their commits from the store. A run is `settled` when it has ended.

A new run replaces an earlier run of the same name in this process, but only after it has checked that it can start.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from copy import copy
from dataclasses import replace
from os import PathLike
from typing import Any

from streamweave_lab.cluster.coordinator import final_status, savepoints, settling, shard_verbs, starting
from streamweave_lab.cluster.coordinator.coordinator import MARGIN_SECONDS, Coordinator
from streamweave_lab.cluster.coordinator.live_status import with_present_lease
from streamweave_lab.cluster.coordinator.questions import ClusterInsight
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.repairing import carry_out_on_shards
from streamweave_lab.config.model import Config
from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import REPLACED_SECONDS, BaseRun
from streamweave_lab.engine.breakpoints.comparison import When
from streamweave_lab.engine.events.event_log import Observing
from streamweave_lab.engine.events.recording import RunRecording
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.previewing.arguments import USUAL_ITEMS, USUAL_SECONDS
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.repair.verbs import R, RepairOrder
from streamweave_lab.engine.reports import Checkpointed, Drained, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.engine.verbs.decorators import on_own_loop
from streamweave_lab.engine.verbs.table import Verb, row_of
from streamweave_lab.errors import IllegalMoveError, NotHereError, RemoteError, RunFailedError, StateError
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.actor import SIGNAL_BY_ACTOR, actor
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.tracebacks.masked_cause import masked_cause
from streamweave_lab.operators.contents.tabular import from_run
from streamweave_lab.state.savepoints import Savepoint, check_name
from streamweave_lab.status.diagnosis.trouble import trouble_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import error_of, failure_of
from streamweave_lab.status.losses import Loss, losses_text


class ClusterRun(BaseRun):
    """A graph that runs on several workers. `graph.start(workers=…)` and `graph.start(cluster=…)` return it.

    It has the verbs of a LocalRun. `run.status()` has the sums over all shards, and the state of each in `shards`.
    `run["name"]` is a node with what all shards had gathered at their last commits.

    Latency: items reach another shard only with a commit. A busy shard commits twice a second, or as rarely as every
    5 seconds if commits are costly. With time to spare it commits as soon as items wait, unless `checkpoint_every=` is
    given. Nodes that go by the clock, such as `Throttle`, therefore get items from other shards in bursts.

    Failures appear as events:

    - `worker.lost`, then `shard.taken_over`: other workers continue from the last commits. `workers=`, `dask worker`
      and Kubernetes replace the process. After `worker.joined`, shards move one at a time (`shard.moved`);
      `worker.refused` says why a worker cannot run the graph.
    - `shard.missing`: its worker has not answered for 3 s. The shard starts elsewhere after 10 s, and `workers=` kills
      and replaces that worker after 20 s. If it wakes up, its commits are refused (`shard.fenced`), and it gets shards
      again. In PostgreSQL, its open commit holds up that shard for 10 s.
    - `shard.waiting`: a shard that ends each worker that runs it, or whose sink fails, waits up to 60 s between its
      starts, so that the others can work. Shards that have died with it may wait too at first.
    - `worker.cut_off`: it cannot write to the store while others do, and so loses its shards after about 10 s.
    - `store.went_back`: a failover has lost commits. The shards continue from what the store has.
    - `scheduler.lost`: Dask's workers end with their scheduler. This process connects again by itself.

    Starting the graph again first tries the state and copies of the nodes in this process, and only then ends the old
    run. Sources list their splits, and Kafka and Redis check login and names, but no item is read. So a refusal by an
    MQTT or web server is found out only afterwards, as is with `cluster=` a node that fails to open.

    Each worker needs up to 4 connections to PostgreSQL for a graph, and this process 3. A `PostgresTable` has its own
    on each shard. This process holds the whole state in memory when it moves state to other shards, resumes with
    changed nodes, saves a savepoint, or replaces a run of its own.
    """

    detached = False
    """Always False: this run belongs to this process."""

    loop: asyncio.AbstractEventLoop
    """The loop of the coordinator. Observers are called on it, in its thread."""

    def __init__(self, cluster: Coordinator, loop: asyncio.AbstractEventLoop, *, has_store: bool) -> None:
        super().__init__(cluster.plan.graph, loop, cluster, cluster.changes, has_store=has_store)
        self.url = f"cluster://{self.name}"
        self._cluster = cluster
        self._earlier: BaseRun | None = None
        """The run of the same name that this one is about to replace; None if there is none, or no longer."""
        self._over: Future[None] = Future()
        """Done when the run has ended."""

    def __repr__(self) -> str:
        return f"<Run of {self.name!r} on {self.spread.shards} shards: {size_text(self.graph.nodes, self.graph.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return a node with what all shards had gathered at their last commits.

        The node is read from the store, so the items of a sink must be plain data.

        Raises: NotHereError for sources and sinks that do not define `gathered`: opening them here could change files.
        """
        node = self.graph[name]
        cluster = self._cluster
        if isinstance(node, Source | Sink) and type(node).gathered in (Node.gathered, Source.gathered):
            raise NotHereError(self.name, name)
        # Until `is_begun`, the commits in the store are not this run's.
        states = cluster.log.states(cluster.run_number, name) if cluster.orders.is_begun else []
        parts = [copy(node) for _ in range(len(states) or 1)]  # one for each shard, or an empty one before any commit
        for part in parts:
            part.opened()
        for part, stored in zip(parts, states, strict=False):
            if (state := stored.value(pickled=node.pickled_state)["state"]) is not None:
                part.restore(part.brought_up(state, stored.version))  # migrated to the node's present version
        whole = parts[0].gathered(parts) if len(parts) > 1 else parts[0]
        # This lets tables and charts of the node know their run, its secrets and its troubles.
        return from_run(whole, self, cluster.secrets, lambda: trouble_of(self), copied=True, parts=parts)

    async def _live(self) -> None:
        """Run the coordinator to its end. If this run could not start, the one that it was to replace continues."""
        await self._cluster.live(make_room=self._end_earlier_runs)
        earlier = next((each for each in self._earlier_runs() if not each.settled), None)
        if earlier is not None:
            registry.put_back(self, earlier)  # the name stands for the earlier run again
            if not self._cluster.events.replaced_by:  # else this run did not fail, but was itself replaced
                why = self.status().events[0].message  # of the newest event
                message = f"a newer run of {self.name!r} could not start, and this one continues: {why}"
                earlier._tell("run.not_replaced", message, "warning")
        else:
            self._earlier = None
        self._write_record(lambda _: error_of(self.status()))  # the summary that outlives this run
        # A future keeps its callbacks, and with them consoles and servers. So swap it for a finished one.
        over = self._over
        self._over = Future()
        self._over.set_result(None)
        over.set_result(None)

    # --- Looking at the run ---

    @property
    def spread(self) -> SpreadPlan:
        """How the graph is divided among the shards. A resume learns their number from its store."""
        return self._cluster.plan

    @property
    def scheduler(self) -> str:
        """The address of the Dask scheduler, known once the run has started. `dask worker ADDRESS` adds a worker."""
        return self._cluster.workers.address

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not. An error in a worker is known only as text."""
        failed = failure_of(self.status())
        if failed is None:
            return None
        shown = failed.error or failed.message
        error = self._cluster.error or RemoteError(failed.traceback or shown)
        has_port = any(each.name == failed.node and "error" in each.items_out for each in self.status().nodes)
        failure = RunFailedError(
            self.name,
            failed.node or "",
            None,
            error,
            has_error_port=has_port,
            item_shown=failed.item,
            error_shown=shown,
        )
        failure.__cause__ = masked_cause(error, self._cluster.secrets.hide)
        return failure

    def status(self) -> Status:
        """Return the latest sums over all shards, at once and from any thread."""
        return with_present_lease(self._cluster)

    def heartbeat(self) -> float:
        """Return when the coordinator last asked the workers, in seconds of the system's monotonic clock."""
        if self._cluster.lifecycle.state is State.STARTING:
            return SYSTEM_CLOCK.now()
        return self._cluster.last_round_at

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event about the run. From any thread."""
        self._tell(event, message, level)

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, in another thread; or now if it already has."""
        self._over.add_done_callback(lambda _: Observing(callback).call())  # catches the callback's errors

    def keep_history(self, path: str | PathLike[str]) -> None:
        """Write every configuration version to the journal `path` on this machine; see LocalRun."""
        super().keep_history(path)
        self.loop.call_soon_threadsafe(self._cluster.config_target.send_present)

    # --- Acting on the run ---

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread. Returns: a future of its report. Raises: ValueError for an unknown verb."""
        return asyncio.run_coroutine_threadsafe(getattr(self, row_of(verb).name)(*args, **kwargs), self.loop)

    @on_own_loop
    async def started(self) -> None:
        """Wait until the shards have started.

        Raises: UnreachableError without a scheduler or workers; GraphError if a worker cannot run the graph; StateError
        if the store cannot be used; RunFailedError if a node has failed.
        """
        with self._awaited():  # a failure is raised here, so the notebook need not print it
            await self._state_after_start()
            self._raise(self._cluster.error or self.failure)

    @on_own_loop
    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything on all shards, and stop. The report is one account for all."""
        timeout = seconds_if_duration("drain", "timeout", timeout)
        cluster = self._cluster
        began = SYSTEM_CLOCK.now()
        state = await self._state_before_end(timeout)
        if state in (State.RUNNING, State.PAUSED) and cluster.orders.wanted != "stop":
            self._change_state(State.DRAINING, "drain", "run.draining", f"draining, at most {timeout:g} s")
            cluster.want("drain", timeout)
        elif state is State.SUSPENDING and cluster.orders.wanted != "stop":
            cluster.want("suspend", timeout)
        elif not self.settled:  # it has not started in time, or is ending already: only set the time limit
            cluster.want("stop" if state is State.STARTING else cluster.orders.wanted, timeout)
        await self.over()
        report = final_status.drained(self.status(), cluster.roster, SYSTEM_CLOCK.now() - began)
        return replace(report, replaced_by=cluster.events.replaced_by, failure=str(self.failure or ""))

    @on_own_loop
    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Save the state of all shards, and stop. `start(…, resume=True)` continues from there.

        Items between shards are finished first, so that the state can be resumed on any number of shards, or
        without workers. Each key then moves with its windows and timers, and the output of sinks stays. The state of a
        node with another `state_version` or key function is divided anew too; its `migrate` sees all keys at once.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        timeout = seconds_if_duration("suspend", "timeout", timeout)
        cluster = self._cluster
        began = SYSTEM_CLOCK.now()
        self._check_store("suspend")
        state = await self._state_before_end()
        if cluster.role == "coordinator" and state is not State.SUSPENDING and cluster.orders.wanted != "suspend":
            self._change_state(State.SUSPENDING, "suspend", "run.suspending", f"suspending, at most {timeout:g} s")
            cluster.intent.ending, cluster.intent.seconds = "suspend", timeout
            cluster.begin_chore("suspend", lambda: settling.suspend(cluster, timeout))
        await self.over()
        return final_status.suspended(self.status(), cluster.roster, SYSTEM_CLOCK.now() - began)

    @on_own_loop
    async def stop(self) -> Stopped:
        """Stop all shards now. Items in flight, also those between shards, are dropped and counted."""
        began = SYSTEM_CLOCK.now()
        self._cluster.want("stop", seconds=0.0)
        await self.over()
        losses = self.status().own_losses
        return Stopped(SYSTEM_CLOCK.now() - began, self.dropped, self._cluster.events.replaced_by, losses)

    @on_own_loop
    async def checkpoint(self) -> Checkpointed:
        """Have every shard commit now. Raises: IllegalMoveError unless the run is running."""
        await self._require(State.RUNNING, "checkpoint")
        return await shard_verbs.checkpoint(self._cluster)

    @on_own_loop
    async def savepoint(self, name: str) -> Savepoint:
        """Save the state of all shards under a name. `resume=name` goes back to it, on any shards or on one loop.

        The sources pause until the items between shards are finished, which usually takes a second or two.

        Raises: StateError if the name is invalid or taken, the run has no store, or the state cannot be written;
        IllegalMoveError unless the run is running or paused.
        """
        self._check_store("savepoint")
        check_name(name)
        if (state := await self._state_after_start()) not in (State.RUNNING, State.PAUSED):
            raise IllegalMoveError(self.name, "savepoint", state.value)
        # Shielded, so that the saving goes on even if the caller is cancelled.
        return await asyncio.shield(asyncio.ensure_future(savepoints.save(self._cluster, name)))

    @on_own_loop
    async def pause(self, *, when: When | None = None, at: str | None = None) -> None:
        """Pause all shards until `resume`. Raises: IllegalMoveError unless it runs; StateError for a breakpoint."""
        if when is not None or at is not None:
            raise StateError(
                f"run {self.name!r} is on workers, which cannot all pause at one item; for a breakpoint, start the "
                "graph without workers= or cluster="
            )
        await self._state_after_start()
        await self._confirm_for_standby()
        self._change_state(State.PAUSED, "pause", "run.paused", "paused; no items flow until it is resumed")
        self._cluster.intent.is_paused = True
        self._cluster.want("pause")
        await self._until_no_shard_is("running")

    async def breakpoint_hit(self) -> None:
        """Return None, because a run on workers has no breakpoint."""

    async def remove_breakpoint(self) -> None:
        """Do nothing, because a run on workers has no breakpoint."""

    @on_own_loop
    async def resume(self) -> None:
        """Continue after `pause`. Raises: IllegalMoveError unless the run is paused."""
        await self._confirm_for_standby()
        await self._require(State.PAUSED, "resume")
        self._change_state(State.RUNNING, "resume", "run.resumed", "resumed")
        self._cluster.intent.is_paused = False
        self._cluster.want("run")
        await self._until_no_shard_is("paused")

    @on_own_loop
    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, bring in `items` items, or all up to event time `until`, and let them pass."""
        timeout = seconds_if_duration("step", "timeout", timeout)
        await self._require(State.PAUSED, "step")
        return await shard_verbs.step(self._cluster, items, until, timeout)

    @on_own_loop
    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return up to `n` items of each port that matches `pattern`, from any shard, as `LocalRun.tap` does."""
        seconds = seconds_if_duration("tap", "seconds", seconds)
        await self._state_after_start()
        return await shard_verbs.tap(self._cluster, pattern, n, seconds, every)

    @on_own_loop
    async def preview(
        self,
        change: Mapping[str, Any] | Config | Graph,
        *,
        items: int = USUAL_ITEMS,
        timeout: Duration = USUAL_SECONDS,
        calls: bool = False,
    ) -> Preview:
        """Raises: StateError, because the state and the items are on the workers."""
        raise StateError(
            f"run {self.name!r} cannot preview: it runs on workers, and a preview needs all state in one process; "
            f"try the change with graph.trace(), or on a run without workers="
        )

    async def over(self) -> None:
        """Wait until the run has ended, in whatever way."""
        await asyncio.shield(asyncio.wrap_future(self._over))

    def raise_failure(self) -> None:
        """Raise RunFailedError if the run has failed. A shard whose last commit is not written fails it."""
        self._raise(self.failure)

    # --- Hooks of the base class BaseRun, and helpers ---

    async def _until_started(self) -> None:
        await self._state_after_start()

    _until_over = over

    @property
    def _recording(self) -> RunRecording | None:
        return self._cluster.recording

    @property
    def _waits_for(self) -> BaseRun | None:
        return self._earlier

    async def _give_way(self, verb: str | None = None, seconds: float = REPLACED_SECONDS) -> tuple[Loss, ...]:
        """End this run for a newer one of its name, and return the losses."""
        # A run that is still starting is stopped: a drain would wait for the start, and then close resumed windows.
        return await super()._give_way("stop" if self.lifecycle.state is State.STARTING else verb, seconds)

    def _earlier_runs(self) -> Iterator[BaseRun]:
        """Yield the runs that this one is about to replace, the newest first."""
        earlier = self._earlier
        while earlier is not None:
            yield earlier
            earlier = earlier._waits_for  # one that never began waits for a third run

    async def _end_earlier_runs(self) -> None:
        """End the runs that this one replaces. Before that, `try_out` raises if this one could not start."""
        for earlier in self._earlier_runs():
            if not earlier.settled and earlier.loop is not None and not earlier.loop.is_closed():
                shares_store = any(_store_identity(each) == _store_identity(self) for each in self._earlier_runs())
                # Only a run with `cluster=` outlives this process. With `workers=`, the workers are on this machine.
                await starting.try_out(
                    self._cluster, is_on_workers_machine=not self._outlives_process, shares_store=shares_store
                )
                lost = losses_text(await earlier._give_way(), nothing="0 items dropped")
                self._cluster.events.add("run.replaced", f"replaced an earlier run of this name; {lost}")
        self._earlier = None

    def _insight(self) -> ClusterInsight:
        """Return the object that puts questions about the run's nodes to the shards."""
        return ClusterInsight(self._cluster, self.loop)

    async def _carry_out(self, order: RepairOrder[R]) -> R:
        return await carry_out_on_shards(self._cluster, order)

    async def _state_after_start(self, seconds: float | None = None) -> State:
        """Return the state of the run once it has started; STARTING if that takes more than `seconds`."""
        lifecycle = self._cluster.lifecycle
        await self._cluster.until(lambda: lifecycle.state is not State.STARTING, seconds)
        return lifecycle.state

    async def _state_before_end(self, seconds: float | None = None) -> State:
        """Do what `_state_after_start` does, for a drain or suspend. A standby has nothing to finish, and stops."""
        cluster = self._cluster
        await cluster.until(lambda: cluster.role == "standby" or cluster.lifecycle.state is not State.STARTING, seconds)
        if cluster.role == "standby":
            cluster.want("stop", 0.0)
        cluster.intent.by_signal |= actor().who in SIGNAL_BY_ACTOR
        return cluster.lifecycle.state

    async def _confirm_for_standby(self) -> None:
        """Raise StateError if a standby may be about to take over, which would not learn of the next order."""
        if self._cluster.peers.coordinators():
            await self._cluster.store.confirm_lease()

    async def _require(self, state: State, verb: str) -> None:
        """Wait for the start, and raise IllegalMoveError for `verb` unless the run is in `state`."""
        if (actual := await self._state_after_start()) is not state:
            raise IllegalMoveError(self.name, verb, actual.value)

    def _change_state(self, state: State, verb: str, event: str, message: str) -> None:
        self._cluster.lifecycle.move(state, verb)
        self._cluster.events.add(event, message)

    async def _until_no_shard_is(self, state: str) -> None:
        shards = self._cluster.roster.shards.values()
        await self._cluster.until(lambda: all(shard.state != state for shard in shards), MARGIN_SECONDS)


def _store_identity(run: BaseRun) -> str:
    """Return a text that is the same for two objects that stand for one store."""
    writer = run._cluster.log if isinstance(run, ClusterRun) else getattr(run, "checkpoints", None)
    return repr(getattr(writer, "store", None))
