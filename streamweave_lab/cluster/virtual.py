"""Run all shards of a graph in one process and in virtual time, to teach and to test what a cluster does.

`run_to_end(shards=…)` leads to `run_shards_to_end`. As on workers, each shard is a `LocalRun` for a part of the keys,
and its items reach other shards only when it commits a checkpoint. Here a `MemoryLog` replaces the store, and
`VirtualShards` replaces the coordinator and the workers. In virtual time the clock jumps ahead whenever all tasks wait,
so sleeping costs nothing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, cast
from uuid import uuid4

from streamweave_lab.cluster.coordinator.flow_limits import credits_by_edge
from streamweave_lab.cluster.exchange import Outgoing, Send, wake_receives
from streamweave_lab.cluster.exchange.blocks import encode_entries
from streamweave_lab.cluster.exchange.flow import Credit
from streamweave_lab.cluster.exchange.split_progress import split_progress_of
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.plan.hot_shards import hot_shards, summaries_of
from streamweave_lab.cluster.plan.order import show_order_warning
from streamweave_lab.cluster.plan.shard_graph import graph_of_shard
from streamweave_lab.cluster.plan.spread import SpreadPlan, plan_spread
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.config.history import History
from streamweave_lab.config.model import Config
from streamweave_lab.engine.any_run import AnyRun
from streamweave_lab.engine.core.interfaces import ScheduledCall
from streamweave_lab.engine.event_loop import LoopScheduler, scheduler_of
from streamweave_lab.engine.events.trends import warn_of_no_matches
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.engine.starting.calling_thread import run_here
from streamweave_lab.engine.starting.run_to_end import raise_failure
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.graph.copying.first_values import renew_for_shards
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.contents.tabular import from_run
from streamweave_lab.status.diagnosis.trouble import trouble_of
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import how_ended
from streamweave_lab.status.losses import order_topic
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.status.signals.yields import tallies_in

if TYPE_CHECKING:
    from streamweave_lab.engine.tracing.trace import Trace

_BATCH = 256
"""The fixed size of batches, unless they adapt."""
_COMMIT_SECONDS = 0.5
_EARLY_COMMIT_SECONDS = 0.1
"""The wait for a commit that is urgent, and between two looks at shards that are starting."""
_CREDIT_INTERVAL_SECONDS = 0.25


class ShardedRun(AnyRun):
    """A finished run on several shards. `run["name"]` is a node with what it has gathered on all of them."""

    settled = True
    """Always True, because the run has ended."""

    _has_warned = False
    """Set once `run_to_end` has warned of the run's troubles, so that tables and charts do not warn again."""

    def __init__(self, plan: SpreadPlan, shards: Mapping[int, LocalRun]) -> None:
        self.name = plan.graph.name
        self.graph = plan.graph
        self.spread = plan
        """Its `places` has, for each node, the shards on which the node runs."""
        self.shards = shards

    def __repr__(self) -> str:
        return f"<Run of {self.name!r} on {self.spread.shards} shards>"

    def __getitem__(self, name: str) -> Any:
        """Return a node as it is in this run, with what it has gathered on all shards."""
        if name not in self.spread.places:
            raise KeyError(f"run {self.name!r} has no node {name!r}; it has {', '.join(self.spread.places)}")
        nodes = [self.shards[shard][name] for shard in sorted(self.spread.places[name])]
        whole = nodes[0].gathered(nodes) if len(nodes) > 1 else nodes[0]
        # This ties the node's tables and charts, if it has any, to this run.
        return from_run(
            whole, self, self._first.execution.secrets, lambda: trouble_of(self), copied=len(nodes) > 1, parts=nodes
        )

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.spread.places)

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` now, because the run has ended."""
        callback()

    @property
    def _first(self) -> LocalRun:
        """The shard that answers for what all have in common, such as the configuration."""
        return next(iter(self.shards.values()))

    def status(self) -> Status:
        """Return the sums over all shards."""
        statuses = {shard: run.status() for shard, run in self.shards.items()}
        sums = combine(self.graph, statuses, places=self.spread.places, advice=self.spread._advice_on_keys())
        keys = {shard: summaries_of(run) for shard, run in self.shards.items()}
        return sums.model_copy(update={"hot_shards": hot_shards(self.spread, statuses, keys)})

    @property
    def history(self) -> History:
        """The configuration versions: the one with which the run began. `await run.history()` returns the same."""
        return self._first.history

    async def tune(
        self, /, node: str | Mapping[str, Mapping[str, Any]], *, verify: Duration = 0.0, **arguments: Any
    ) -> Reloaded:
        """Refuse the change, as any run does that has ended."""
        return await self._first.tune(node, verify=verify, **arguments)

    def trace(self, *, items: int = 1000, inputs: Mapping[str, Iterable[Any]] | None = None) -> Trace:
        """Do what `graph.trace()` does, with the settings and tuning of this run."""
        return self.graph.trace(self._first.config, items=items, inputs=inputs)

    async def savepoint(self, name: str) -> NoReturn:
        """Raises: IllegalMoveError, because the run has ended."""
        raise IllegalMoveError(self.name, "savepoint", "stopped")


def run_shards_to_end(graph: Graph, config: Config | None, shards: int) -> ShardedRun:
    """Run a graph on several shards in one process and in virtual time. Raises: RunFailedError."""
    renew_for_shards(graph)  # resets the nodes' state, which an earlier run may have changed
    cluster = VirtualShards(plan_spread(graph, shards), config)
    ended = run_here(cluster.run, cluster.stop, is_virtual=True, nodes=graph)
    for run in ended.shards.values():
        raise_failure(run)
    status = ended.status()
    if how_ended(status) == "finished":  # a shard cannot tell whether a join has matched on another one
        warn_of_no_matches(graph, ended._first.execution.events, tallies_in(status), status.events)
    for node in status.nodes:
        ended._first.execution.trends.warn_at_the_end(node.name, node.rules)
    return ended


class _ShardHost:
    """Passes a shard's requests on to the scheduler, and notes that the shard has work."""

    occupied = 1
    """Nonzero tells a run that its host is busy. New items then wait for their turn, which costs no virtual time."""

    def __init__(self, scheduler: LoopScheduler) -> None:
        self._scheduler = scheduler
        self.has_worked = asyncio.Event()

    def wake(self) -> None:
        self.has_worked.set()
        self._scheduler.wake()

    def run_now(self) -> None:
        self.has_worked.set()
        self._scheduler.run_now()

    def call_at(self, when: float, callback: Callable[[], None]) -> ScheduledCall:
        return self._scheduler.call_at(when, callback)


class VirtualShards:
    """All shards of a graph on one virtual loop. Each is a run of its own, which can be replaced at any moment.

    Shards commit and look for each other's items only when something has happened, so hours of waiting cost nothing.
    """

    def __init__(
        self,
        plan: SpreadPlan,
        config: Config | None = None,
        log: MemoryLog | None = None,
        every: float = _COMMIT_SECONDS,
        *,
        adapts: bool = False,
    ) -> None:
        """`every` is the number of seconds between two commits of a shard that works.

        With `adapts`, batches and the items in flight follow the speed of the nodes, as on workers.
        """
        self.plan = plan
        self.log = log or MemoryLog()
        self.runs: dict[int, LocalRun] = {}
        """The newest run of each shard that has something to do."""
        self._config = config
        self._every = every
        self._start_name = uuid4().hex
        self._adapts = adapts
        self._hosts: dict[LocalRun, _ShardHost] = {}
        """All runs that have not ended, also those that were replaced and have not noticed it."""
        self._one_has_ended = asyncio.Event()
        self._is_stopped = False
        self._credits: dict[str, Credit] = {}
        """By edge between shards: how many items each sender may have in flight."""
        self._told: set[str] = set()
        """The messages or topics of the events that any shard has had."""
        self.log.announce = self._wake_all_shards

    async def run(self) -> ShardedRun:
        """Run every shard to its end. If one fails, stop the others, which would wait for its items."""
        coordinating = asyncio.create_task(self._update_credits())
        try:
            await self._start_all()
            while not self._is_over():
                await self._one_has_ended.wait()
                self._one_has_ended.clear()
        finally:
            coordinating.cancel()
            self.stop()
        for run in self.runs.values():
            await run.execution.over()
        return ShardedRun(self.plan, self.runs)

    def stop(self) -> None:
        """Stop all shards now, so that `run` returns."""
        self._is_stopped = True
        for run in list(self._hosts):
            run.execution.stop()
        self._one_has_ended.set()

    async def _start_all(self) -> None:
        """Start the shards. None changes anything before all are prepared."""
        gates = [asyncio.Event() for _ in range(self.plan.shards)]
        for shard, gate in enumerate(gates):
            self.start(shard, gate)
        await asyncio.sleep(0)
        while not self._is_over():
            if all(run.checkpointer and run.checkpointer.is_prepared for run in self._hosts):
                for gate in gates:
                    gate.set()
                return
            await asyncio.sleep(_EARLY_COMMIT_SECONDS)

    def start(self, shard: int, gate: asyncio.Event | None = None) -> None:
        """Start a shard from what its last run committed, whatever became of that run.

        With a `gate`, the shard only prepares itself until that event is set.
        """
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)  # noqa: S101 - it is for that loop only
        # Items are encoded only to refuse those that could not be sent to a worker.
        outgoing = Outgoing(self.log.run, partial(encode_entries, any_class=True))
        outgoing.credits = lambda: self._credits
        epoch = self.log.take_over(shard)  # from now on, earlier runs of this shard cannot commit
        graph = graph_of_shard(self.plan, shard, outgoing, self.log, epoch=epoch, adapts=self._adapts)
        if graph is None:  # no node runs on this shard
            return
        graph._has_temporary_store = True
        graph._cluster_start = self._start_name, bool(self.log.newest)
        writer = ShardWriter(self.log, graph, shard, epoch, outgoing)
        host = _ShardHost(scheduler_of(loop, loop.clock))
        run = open_shard(
            graph,
            self._config,
            writer,
            partial(self._last_commit, shard),
            gate=gate,
            observer=self._warn_once,
            host=host,
            batch_size=None if self._adapts else _BATCH,
        )
        writer.watch(run.execution)
        self.runs[shard] = run
        self._hosts[run] = host
        run.on_end(partial(self._on_shard_ended, shard, run))
        committing = loop.create_task(self._commit_regularly(shard, run, host, outgoing))
        run.on_end(committing.cancel)

    def _warn_once(self, event: EventStatus) -> None:
        """Turn an event into a warning if it matters, unless a shard has said the same before."""
        if (topic := order_topic(event.event, event.level, event.node) or event.message) not in self._told:
            self._told.add(topic)
            warn_if_unwatched(self.plan.graph.name, event)
            show_order_warning(self.plan.graph.name, event)

    async def _update_credits(self) -> None:
        """Tell the shards how many items they may have in flight, as a coordinator does."""
        while self._adapts:
            await asyncio.sleep(_CREDIT_INTERVAL_SECONDS)
            self._credits = credits_by_edge(self.plan, ShardedRun(self.plan, self.runs).status())

    async def _commit_regularly(self, shard: int, run: LocalRun, host: _ShardHost, outgoing: Outgoing) -> None:
        """Commit a shard's checkpoint a while after it has worked, if it or its receivers have come further."""
        assert run.checkpointer is not None  # noqa: S101 - it was made with checkpoints
        progress_at_commit = None
        while True:
            await host.has_worked.wait()
            is_urgent = outgoing.is_full or run.lifecycle.state is State.DRAINING
            await asyncio.sleep(min(self._every, _EARLY_COMMIT_SECONDS) if is_urgent else self._every)
            host.has_worked.clear()
            progress = [  # of each node; `promised` is the last watermark that it has sent
                (*runner.items_in.values(), *runner.items_out.values(), runner.promised, runner.idle, runner.finished)
                for runner in run.core.runners
            ]
            # The readings say how far other shards have read this one's items: now, and as of its last commit.
            has_changed = (
                progress != progress_at_commit
                or self.log.readings(shard, outgoing.later_edges) != outgoing.readings
                or split_progress_of(run.execution) != self.log.progress[shard]
            )
            if has_changed and run.lifecycle.state in (State.RUNNING, State.DRAINING):
                await run.checkpointer.take("interval")
                progress_at_commit = progress
                # A Send whose receivers need no more items should stop its sources. Without items, it would not notice.
                for runner in run.core.runners:
                    if runner.node.hears_marks and cast(Send, runner.node)._is_unneeded():
                        runner.wake_now()

    def _is_over(self) -> bool:
        """Return whether `stop` was called, all shards have ended, or one has failed."""
        ended = [run for run in self.runs.values() if run.settled and not _is_stale(run)]
        return self._is_stopped or len(ended) == len(self.runs) or any(run.failure for run in ended)

    def _wake_all_shards(self) -> None:
        """Let every shard look at what was committed."""
        for run, host in self._hosts.items():
            host.has_worked.set()
            wake_receives(run.core)

    def _on_shard_ended(self, shard: int, run: LocalRun) -> None:
        del self._hosts[run]
        if run.failure is not None and run is self.runs[shard] and not _is_stale(run):
            # Busy shards must return to the loop. In virtual time their time slice never ends.
            for other in self._hosts:
                other.core.paused = True
        self._one_has_ended.set()

    def _last_commit(self, shard: int) -> Resume | None:
        if shard not in self.log.newest:
            return None
        number, snapshots = self.log.newest[shard]
        return Resume(number, snapshots, f"from checkpoint {number}", secured=True)


def _is_stale(run: LocalRun) -> bool:
    """Return whether a commit of this run was refused because a newer run has taken its shard over."""
    return run.checkpoints is not None and run.checkpoints.lost
