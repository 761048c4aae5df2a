"""ClusterRun: a graph that runs on several workers, watched and controlled like a run of this process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from concurrent.futures import Future
from copy import copy
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster import account, shard_verbs
from streamweave_lab.cluster.config_changes import ClusterChanges
from streamweave_lab.cluster.coordinator import MARGIN_SECONDS, Coordinator
from streamweave_lab.cluster.insight import ClusterInsight
from streamweave_lab.cluster.spread import SpreadPlan
from streamweave_lab.config.diff import Plan, plan
from streamweave_lab.config.history import History
from streamweave_lab.config.model import Config
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.config_changes import ConfigRequest, request_change, request_rollback
from streamweave_lab.engine.events import Observing
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.losses import has_no_viewer, warn_of_losses
from streamweave_lab.engine.protocol import Verb, check_verb
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.run import on_own_loop
from streamweave_lab.engine.step import Stepped
from streamweave_lab.engine.tap import Tapped
from streamweave_lab.errors import ConfigError, IllegalMoveError, NotHereError, RemoteError, RunFailedError, StateError
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.shape import size_text
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.tabular import from_run
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import dropped_at_end, failure_of
from streamweave_lab.status.explain import Explained, explain
from streamweave_lab.status.trouble import trouble_of

if TYPE_CHECKING:
    from streamweave_lab.http.server import Server
    from streamweave_lab.ops.config_watch import Watch
    from streamweave_lab.ops.otel import Export


class ClusterRun:
    """A graph that runs on several workers. `graph.start(workers=…)` and `graph.start(cluster=…)` return it.

    It has the verbs of a LocalRun. `run.status()` has the sums over all shards, and the state of each in `shards`.
    `run["name"]` is a node with what all shards had gathered at their last commits.
    """

    detached = False
    """Always False: this run belongs to this process."""

    _has_warned = False

    def __init__(self, cluster: Coordinator, loop: asyncio.AbstractEventLoop, *, has_store: bool) -> None:
        self.name, self.graph = cluster.name, cluster.plan.graph
        self.loop = loop
        """The loop of the coordinator. Observers are called on it, in its thread."""
        self.url = f"cluster://{self.name}"
        self._cluster, self._changes, self._has_store = cluster, ClusterChanges(cluster), has_store
        self._over: Future[None] = Future()

    def __repr__(self) -> str:
        return f"<Run of {self.name!r} on {self.spread.shards} shards: {size_text(self.graph.nodes, self.graph.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return a node with what all shards had gathered at their last commits.

        Raises: NotHereError for sources and sinks that do not define `gathered`: opening them here could change files.
        """
        node, cluster = self.graph[name], self._cluster
        if isinstance(node, Source | Sink) and type(node).gathered in (Node.gathered, Source.gathered):
            raise NotHereError(self.name, name)
        states = cluster.log.states(cluster.run_number, name) if cluster.orders.is_begun else []
        parts = [copy(node) for _ in range(len(states) or 1)]
        for part in parts:
            part.opened()
        for part, stored in zip(parts, states, strict=False):
            if (state := stored.value(pickled=node.pickled_state)["state"]) is not None:
                part.restore(part.brought_up(state, stored.version))
        whole = parts[0].gathered(parts) if len(parts) > 1 else parts[0]
        return from_run(whole, self, cluster.secrets, lambda: trouble_of(self), copied=True)

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.graph.nodes)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        from streamweave_lab.jupyter.display import run_bundle

        return run_bundle(self)

    async def _live(self, make_room: Callable[[], Coroutine[Any, Any, None]]) -> None:
        await self._cluster.live(make_room)
        over, self._over = self._over, Future()  # a future keeps its callbacks, and with them consoles and servers
        self._over.set_result(None)
        over.set_result(None)

    # --- Looking at the run ---

    @property
    def settled(self) -> bool:
        """Whether the run has ended, with its account made."""
        return self._cluster.lifecycle.over

    @property
    def spread(self) -> SpreadPlan:
        """How the graph is divided among the shards. A resume learns their number from its store."""
        return self._cluster.plan

    @property
    def scheduler(self) -> str:
        """The address of the Dask scheduler, known once the run has started. `dask worker ADDRESS` adds a worker."""
        return self._cluster.workers.address

    @property
    def config(self) -> Config | None:
        """The configuration in force."""
        return self._cluster.config

    @property
    def history(self) -> History:
        """The configuration versions of this run, newest first."""
        return self._changes.history

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """The last 200 events, newest first."""
        return self._cluster.events.newest

    @property
    def dropped(self) -> dict[str, int]:
        """Items dropped at the end of the run, by edge and by node."""
        return dropped_at_end(self.status())

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not. An error in a worker is known only as text."""
        failed = failure_of(self.status())
        if failed is None:
            return None
        shown = failed.error or failed.message
        error = self._cluster.error or RemoteError(failed.traceback or shown)
        failure = RunFailedError(self.name, failed.node or "", None, error, item_shown=failed.item, error_shown=shown)
        failure.__cause__ = error
        return failure

    def status(self) -> Status:
        """Return the latest sums over all shards, at once and from any thread."""
        return self._cluster.status

    def heartbeat(self) -> float:
        """Return when the coordinator last asked the workers, in seconds of the system's monotonic clock."""
        return SYSTEM_CLOCK.now() if self._cluster.lifecycle.state is State.STARTING else self._cluster.round_at

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each new event, in another thread. Return a function that ends this."""
        return self._cluster.events.observe(observer)

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event about the run. From any thread."""
        self.loop.call_soon_threadsafe(lambda: self._cluster.events.add(event, message, level=level))

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, in another thread; or now if it already has."""
        self._over.add_done_callback(lambda _: Observing(callback).call())

    def explain(self) -> Explained:
        """Explain the frontier, the bottleneck, why the run is not ready, and which nodes cannot use all workers."""
        return explain(self.status())

    def report(self, path: str | PathLike[str]) -> Path:
        """Write a report of the whole cluster as one HTML file; see LocalRun."""
        from streamweave_lab.jupyter.report.page import write_report

        return write_report(self, path)

    def serve(self, host: str = "127.0.0.1", port: int = 0, **options: Any) -> Server:
        """Serve probes, metrics and controls of the whole cluster over HTTP; see LocalRun."""
        from streamweave_lab.http.server import serve

        return serve(self, host, port, **options)

    def export(self, endpoint: str | None = None, **options: Any) -> Export:
        """Push the metrics of the whole cluster to an OpenTelemetry collector; see LocalRun."""
        from streamweave_lab.ops.otel import export

        return export(self, endpoint, **options)

    def watch_config(self, *, verify: Duration = 5.0) -> Watch:
        """Reload whenever the configuration file on this machine changes; see LocalRun."""
        from streamweave_lab.ops.config_watch import watch_config

        return watch_config(self, verify=verify)

    def keep_history(self, path: str | PathLike[str]) -> None:
        """Write every configuration version to the journal `path` on this machine; see LocalRun."""
        from streamweave_lab.ops.config_journal import keep_history

        keep_history(self, path, self._cluster.reloads, self.tell)
        self.loop.call_soon_threadsafe(self._changes.send_present)

    # --- Acting on the run ---

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread. Returns: a future of its report. Raises: ValueError for an unknown verb."""
        check_verb(verb)
        return asyncio.run_coroutine_threadsafe(getattr(self, verb)(*args, **kwargs), self.loop)

    @on_own_loop
    async def started(self) -> None:
        """Wait until the shards have started.

        Raises: UnreachableError without a scheduler or workers; GraphError if a worker cannot run the graph; StateError
        if the store cannot be used; RunFailedError if a node has failed.
        """
        await self._state()
        if (error := self._cluster.error or self.failure) is not None:
            raise error

    @on_own_loop
    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything on all shards, and stop. The report is one account for all."""
        timeout = seconds_if_duration("drain", "timeout", timeout)
        cluster, began = self._cluster, SYSTEM_CLOCK.now()
        state = await self._state(timeout)
        if state in (State.RUNNING, State.PAUSED) and cluster.orders.wanted != "stop":
            self._move(State.DRAINING, "drain", "run.draining", f"draining, at most {timeout:g} s")
            cluster.want("drain", timeout)
        elif not self.settled:
            cluster.want("stop" if state is State.STARTING else cluster.orders.wanted, timeout)
        await self.over()
        return account.drained(self.status(), cluster.roster, SYSTEM_CLOCK.now() - began)

    @on_own_loop
    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Save the state of all shards, and stop. `start(…, resume=True)` continues from there.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        timeout = seconds_if_duration("suspend", "timeout", timeout)
        cluster, began = self._cluster, SYSTEM_CLOCK.now()
        if not self._has_store:
            raise StateError(f"run {self.name!r} cannot suspend: it was started without a store; pass store= to start")
        await self._state()
        if cluster.orders.wanted != "suspend":
            self._move(State.SUSPENDING, "suspend", "run.suspending", f"suspending, at most {timeout:g} s")
            cluster.want("suspend", timeout)
        await self.over()
        return account.suspended(self.status(), cluster.roster, SYSTEM_CLOCK.now() - began)

    @on_own_loop
    async def stop(self) -> Stopped:
        """Stop all shards now. Items in flight, also those between shards, are dropped and counted."""
        began = SYSTEM_CLOCK.now()
        self._cluster.want("stop", 0.0)
        await self.over()
        return Stopped(SYSTEM_CLOCK.now() - began, self.dropped, losses=self.status().losses)

    @on_own_loop
    async def checkpoint(self) -> Checkpointed:
        """Have every shard commit now. Raises: IllegalMoveError unless the run is running."""
        await self._require(State.RUNNING, "checkpoint")
        return await shard_verbs.checkpoint(self._cluster)

    @on_own_loop
    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """Change the configuration of all shards. If one of them refuses it or fails with it, all roll back."""
        verify = seconds_if_duration("configure", "verify", verify)
        await self._state()
        return await self._changes.carry_out(request_change(config, changes), verify)

    @on_own_loop
    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """Read the configuration's file and environment again, here, and send the changes to all shards."""
        verify = seconds_if_duration("reload", "verify", verify)
        await self._state()
        return await self._changes.carry_out(ConfigRequest(lambda present: present.reread()), verify)

    @on_own_loop
    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """Restore an earlier configuration on all shards; without `version`, the one before."""
        verify = seconds_if_duration("rollback", "verify", verify)
        await self._state()
        present = self._cluster.reloads.version
        try:
            target = self.history.of(self.history.before(present) if version is None else version)
            wanted = request_rollback(self.history, target, self._configured())
        except ConfigError as error:
            return Reloaded(False, present, refused=error.problems)
        return await self._changes.carry_out(wanted, verify)

    @on_own_loop
    async def plan(self) -> Plan:
        """Return what `reload` would change now. Raises: ConfigError."""
        return plan(self._configured(), self._configured().reread())

    @on_own_loop
    async def pause(self) -> None:
        """Pause all shards until `resume`. Raises: IllegalMoveError unless the run is running."""
        await self._state()
        self._move(State.PAUSED, "pause", "run.paused", "paused; no items flow until it is resumed")
        self._cluster.want("pause")
        await self._until_no_shard_is("running")

    @on_own_loop
    async def resume(self) -> None:
        """Continue after `pause`. Raises: IllegalMoveError unless the run is paused."""
        await self._require(State.PAUSED, "resume")
        self._move(State.RUNNING, "resume", "run.resumed", "resumed")
        self._cluster.want("run")
        await self._until_no_shard_is("paused")

    @on_own_loop
    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, bring in items and let them pass through all shards; see LocalRun."""
        timeout = seconds_if_duration("step", "timeout", timeout)
        await self._require(State.PAUSED, "step")
        return await shard_verbs.step(self._cluster, items, until, timeout)

    @on_own_loop
    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return a sample of the items that pass the matching ports on any shard; see LocalRun."""
        seconds = seconds_if_duration("tap", "seconds", seconds)
        await self._state()
        return await shard_verbs.tap(self._cluster, pattern, n, seconds, every)

    async def over(self) -> None:
        """Wait until the run has ended, in whatever way."""
        await asyncio.shield(asyncio.wrap_future(self._over))

    async def done(self) -> Status:
        """Wait until the run has ended, and return its last Status. Raises: RunFailedError."""
        await self.over()
        if (failure := self.failure) is not None:
            raise failure
        status = self.status()
        if has_no_viewer(self) and not self._has_warned:
            self._has_warned = True
            warn_of_losses(self.name, status.losses)
        return status

    # Inside

    def _insight(self) -> ClusterInsight:
        return ClusterInsight(self._cluster, self.loop)

    async def _state(self, seconds: float | None = None) -> State:
        """Return the state of the run once it has started."""
        lifecycle = self._cluster.lifecycle
        await self._cluster.until(lambda: lifecycle.state is not State.STARTING, seconds)
        return lifecycle.state

    async def _require(self, state: State, verb: str) -> None:
        if (found := await self._state()) is not state:
            raise IllegalMoveError(self.name, verb, found.value)

    def _move(self, state: State, verb: str, event: str, message: str) -> None:
        self._cluster.lifecycle.move(state, verb)
        self._cluster.events.add(event, message)

    async def _until_no_shard_is(self, state: str) -> None:
        shards = self._cluster.roster.shards.values()
        await self._cluster.until(lambda: all(shard.state != state for shard in shards), MARGIN_SECONDS)

    def _configured(self) -> Config:
        if self.config is None:
            raise ConfigError(f"run {self.name!r}", ("it was started without a configuration; pass config= to start",))
        return self.config


__all__ = ["ClusterRun"]
