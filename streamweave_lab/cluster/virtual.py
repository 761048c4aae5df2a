"""Run all shards of a graph in one process and in virtual time, to teach and to test what a cluster does."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from streamweave_lab.cluster.coordinator.flow_limits import assured_items
from streamweave_lab.cluster.coordinator.split_progress import reaches_of
from streamweave_lab.cluster.exchange import Outgoing, Send, wake_receives
from streamweave_lab.cluster.exchange.blocks import encode_entries
from streamweave_lab.cluster.exchange.flow import Assured
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.moving import is_settled
from streamweave_lab.cluster.plan.hot_keys import hot_shards, summaries_of
from streamweave_lab.cluster.plan.shard_graph import graph_of_shard
from streamweave_lab.cluster.plan.spread import SpreadPlan, plan_spread
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import Timer
from streamweave_lab.engine.core.snapshots.own_state import renew_for_shards
from streamweave_lab.engine.event_loop import Scheduler, scheduler_of
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.engine.starting.calling_thread import run_here
from streamweave_lab.engine.starting.run_to_end import raise_failure
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.engine.step import SourceGate
from streamweave_lab.graph.graph import Graph
from streamweave_lab.operators.values.tabular import from_run
from streamweave_lab.status.diagnosis.trouble import trouble_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.explain import Explained, explain
from streamweave_lab.status.lateness.advice import lateness_in
from streamweave_lab.status.lateness.answer import Lateness
from streamweave_lab.status.shards.combined import combine, sum_counts

_BATCH = 256
_COMMIT_SECONDS = 0.5
_EARLY_COMMIT_SECONDS = 0.1
_ROUND_SECONDS = 0.25
_SUSPEND_SECONDS = 3600.0


class ShardedRun:
    """A finished run on several shards. `run["name"]` is a node with what it has gathered on all of them."""

    failure = None
    """Always None, because `run_to_end` raises a failure."""

    _has_warned = False

    def __init__(self, plan: SpreadPlan, shards: Mapping[int, LocalRun]) -> None:
        self.name, self.graph, self.spread, self.shards = plan.graph.name, plan.graph, plan, shards

    def __repr__(self) -> str:
        return f"<Run of {self.name!r} on {self.spread.shards} shards>"

    def __getitem__(self, name: str) -> Any:
        """Return a node as it is in this run, with what it has gathered on all shards."""
        if name not in self.spread.places:
            raise KeyError(f"run {self.name!r} has no node {name!r}; it has {', '.join(self.spread.places)}")
        nodes = [self.shards[shard][name] for shard in sorted(self.spread.places[name])]
        whole = nodes[0].gathered(nodes) if len(nodes) > 1 else nodes[0]
        secrets = next(iter(self.shards.values())).execution.secrets
        return from_run(whole, self, secrets, lambda: trouble_of(self), copied=len(nodes) > 1, parts=nodes)

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.spread.places)

    @property
    def settled(self) -> bool:
        """True, because the run has ended."""
        return True

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` now, because the run has ended."""
        callback()

    @property
    def dropped(self) -> dict[str, int]:
        """Items that the end of the run dropped, by edge and node."""
        return sum_counts(run.dropped for run in self.shards.values())

    def status(self) -> Status:
        """Return the sums over all shards."""
        statuses = {shard: run.status() for shard, run in self.shards.items()}
        sums = combine(self.graph, statuses, places=self.spread.places, advice=self.spread.advice())
        keys = {shard: summaries_of(run) for shard, run in self.shards.items()}
        return sums.model_copy(update={"hot_shards": hot_shards(self.spread, statuses, keys)})

    def explain(self) -> Explained:
        """Explain the frontier and the bottleneck, as of the end."""
        return explain(self.status())

    def lateness(self, node: str | None = None) -> Lateness:
        """Return how late items came, a few of them, and which `lag` would keep them."""
        return lateness_in(self.status(), node)


def run_shards_to_end(graph: Graph, config: Config | None, shards: int) -> ShardedRun:
    """Run a graph on several shards in one process and in virtual time. Raises: RunFailedError."""
    renew_for_shards(graph)
    cluster = VirtualShards(plan_spread(graph, shards), config)
    ended = run_here(cluster.run, cluster.stop, is_virtual=True, nodes=graph)
    for run in ended.shards.values():
        raise_failure(run)
    return ended


class _ShardHost:
    """Passes a shard's requests on to the scheduler, and notes that the shard has work."""

    occupied = 1
    """So that awaited items wait for their turn, which costs no virtual time."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self.has_worked = asyncio.Event()

    def wake(self) -> None:
        self.has_worked.set()
        self._scheduler.wake()

    def run_now(self) -> None:
        self.has_worked.set()
        self._scheduler.run_now()

    def call_at(self, when: float, callback: Callable[[], None]) -> Timer:
        return self._scheduler.call_at(when, callback)


class VirtualShards:
    """All shards of a graph on one virtual loop. Each is a run of its own, which can be replaced at any moment.

    Shards commit and look for blocks only when something has happened, so that hours of waiting cost nothing.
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
        self.plan, self.log = plan, log or MemoryLog()
        self.runs: dict[int, LocalRun] = {}
        """The newest run of each shard that has something to do."""
        self._config, self._every, self._adapts = config, every, adapts
        self._working: dict[LocalRun, _ShardHost] = {}
        """Also runs that were replaced and have not noticed it."""
        self._one_has_ended = asyncio.Event()
        self._is_stopped = False
        self._assured: dict[str, Assured] = {}
        self.log.announce = self._announce

    async def run(self) -> ShardedRun:
        """Run every shard to its end. If one fails, stop the others, which would wait for its items."""
        coordinating = asyncio.create_task(self._coordinate())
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

    async def suspend(self, *, settle: bool = True) -> None:
        """Suspend all shards, so that `run` returns. With `settle` they first finish the items between them."""
        while any(run.lifecycle.state is State.STARTING for run in self._working):  # noqa: ASYNC110 - virtual time
            await asyncio.sleep(self._every)
        if settle:
            await self._settle()
        await asyncio.gather(*(run.suspend(_SUSPEND_SECONDS) for run in self._running()), return_exceptions=True)

    async def _settle(self) -> None:
        """Let in no more items, and have all shards commit until none is between two of them."""
        for source in (source for run in self._running() for source in run.core.sources):
            if not source.source.gives_marks:
                SourceGate(source)
        while not self._is_over():
            await asyncio.gather(*(run.checkpointer.take("demand") for run in self._running() if run.checkpointer))
            if is_settled(self.log.saved(self.plan)):
                return
            await asyncio.sleep(self._every)

    def _running(self) -> list[LocalRun]:
        return [run for run in self.runs.values() if run.lifecycle.state is State.RUNNING]

    def stop(self) -> None:
        """Stop all shards now, so that `run` returns."""
        self._is_stopped = True
        for run in tuple(self._working):
            run.execution.stop()
        self._one_has_ended.set()

    async def _start_all(self) -> None:
        """Start the shards. None changes anything before all are prepared."""
        gates = [asyncio.Event() for _ in range(self.plan.shards)]
        for shard, gate in enumerate(gates):
            self.start(shard, gate)
        await asyncio.sleep(0)
        while not self._is_over():
            if all(run.checkpointer and run.checkpointer.is_prepared for run in self._working):
                for gate in gates:
                    gate.set()
                return
            await asyncio.sleep(_EARLY_COMMIT_SECONDS)

    def start(self, shard: int, gate: asyncio.Event | None = None) -> None:
        """Start a shard from what its last run committed, whatever became of that run."""
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)  # noqa: S101 - it is for that loop only
        # Items are encoded only to refuse those that could not be sent to a worker.
        outgoing = Outgoing(self.log.run, partial(encode_entries, any_class=True))
        outgoing.assured = lambda: self._assured
        outgoing.reaches = lambda: {number: reaches_of(run) for number, run in self.runs.items()}
        epoch = self.log.take_over(shard)
        graph = graph_of_shard(self.plan, shard, outgoing, self.log, epoch=epoch, adapts=self._adapts)
        if graph is None:
            return
        graph._has_temporary_store = True
        writer = ShardWriter(self.log, graph, shard, epoch, outgoing)
        host, batch = _ShardHost(scheduler_of(loop, loop.clock)), None if self._adapts else _BATCH
        resumed, observer = partial(self._resume, shard), partial(warn_if_unwatched, self.plan.graph.name)
        run = open_shard(
            graph, self._config, writer, resumed, gate=gate, observer=observer, host=host, batch_size=batch
        )
        self.runs[shard], self._working[run] = run, host
        run.on_end(partial(self._ended, shard, run))
        run.on_end(loop.create_task(self._commit(shard, run, host, outgoing)).cancel)

    async def _coordinate(self) -> None:
        """Tell the shards the speed of all nodes, as a coordinator does."""
        while self._adapts:
            await asyncio.sleep(_ROUND_SECONDS)
            self._assured = assured_items(self.plan, ShardedRun(self.plan, self.runs).status())

    async def _commit(self, shard: int, run: LocalRun, host: _ShardHost, outgoing: Outgoing) -> None:
        assert run.checkpointer is not None  # noqa: S101 - it was made with checkpoints
        committed = None
        while True:
            await host.has_worked.wait()
            is_urgent = outgoing.is_full or run.lifecycle.state is State.DRAINING
            await asyncio.sleep(min(self._every, _EARLY_COMMIT_SECONDS) if is_urgent else self._every)
            host.has_worked.clear()
            progress = [
                (*state.items_in.values(), *state.items_out.values(), state.promised, state.idle, state.finished)
                for state in run.core.runners
            ]
            has_news = progress != committed or self.log.readings(shard, outgoing.later_edges) != outgoing.readings
            if has_news and run.lifecycle.state in (State.RUNNING, State.DRAINING):
                await run.checkpointer.take("interval")
                committed = progress
                for state in run.core.runners:  # if its source is quiet, nothing else would make it look
                    if isinstance(state.node, Send) and state.node._is_unneeded():
                        state.wake_now()

    def _is_over(self) -> bool:
        ended = [run for run in self.runs.values() if run.settled and not _is_stale(run)]
        return self._is_stopped or len(ended) == len(self.runs) or any(run.failure for run in ended)

    def _announce(self) -> None:
        """Let every shard look at what was committed."""
        for run, host in self._working.items():
            host.has_worked.set()
            wake_receives(run.core)

    def _ended(self, shard: int, run: LocalRun) -> None:
        del self._working[run]
        if run.failure is not None and run is self.runs[shard] and not _is_stale(run):
            self._end_turns()
        self._one_has_ended.set()

    def _end_turns(self) -> None:
        """Make busy shards return to the loop. In virtual time their time slice never ends."""
        for run in tuple(self._working):
            run.core.paused = True

    def _resume(self, shard: int) -> Resume | None:
        if shard not in self.log.newest:
            return None
        number, snapshots = self.log.newest[shard]
        return Resume(number, snapshots, f"from checkpoint {number}", secured=True)


def _is_stale(run: LocalRun) -> bool:
    return run.checkpoints is not None and run.checkpoints.lost


__all__ = ["MemoryLog", "ShardedRun", "VirtualShards", "run_shards_to_end"]
