"""Run all shards of a graph in one process and in virtual time, to teach and to test what a cluster does."""

from __future__ import annotations

import asyncio
import threading
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from streamweave_lab.cluster.assured import assured_items
from streamweave_lab.cluster.blocks import Block, encode_entries
from streamweave_lab.cluster.exchange import Outgoing, Reading, Receive, Send
from streamweave_lab.cluster.shards import graph_of_shard
from streamweave_lab.cluster.spread import SpreadPlan, plan_spread
from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpointing import CheckpointWriter
from streamweave_lab.engine.core.interfaces import NodeSnapshot, Timer
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.loop import Scheduler, scheduler_of
from streamweave_lab.engine.parts import Resume
from streamweave_lab.engine.run import LocalRun
from streamweave_lab.engine.start import VirtualLoop
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.store import Info, Reason
from streamweave_lab.status.combined import combine, sum_counts
from streamweave_lab.status.document import Status
from streamweave_lab.status.explain import Explained, explain

_NO_STORE: Any = None
_BATCH = 256
_LOOK_SECONDS = 0.2
_STOP_SECONDS = 5.0
_COMMIT_SECONDS = 0.5
_EARLY_COMMIT_SECONDS = 0.1
_ROUND_SECONDS = 0.25


class StaleRunError(StateError):
    """A newer run has taken over this shard, so this one can save nothing any more."""


class MemoryLog:
    """What the shards of one process have committed: their newest snapshots, and the blocks that they have sent."""

    def __init__(self) -> None:
        self.epochs: dict[int, int] = {}
        """How often each shard was taken over."""
        self.newest: dict[int, tuple[int, dict[str, NodeSnapshot]]] = {}
        """By shard: the number of its newest checkpoint, and the snapshots in it."""
        self.run = 1
        """The number of the present run of the graph."""
        self._blocks: dict[tuple[str, int], dict[int, list[Block]]] = {}
        """The unread blocks by edge and sender, and then by receiver."""
        self._stopped: dict[tuple[int, str], set[int]] = {}
        """By run and edge: the receivers that need no more items."""

    def take_over(self, shard: int) -> int:
        """Begin a new epoch of a shard: earlier runs of it can commit nothing any more."""
        self.epochs[shard] = epoch = self.epochs.get(shard, 0) + 1
        return epoch

    def commit(
        self, shard: int, epoch: int, snapshots: dict[str, NodeSnapshot], blocks: Iterable[tuple[str, int, Block]]
    ) -> int:
        """Save the snapshots of a shard and publish its blocks, both or neither. Raises: StaleRunError."""
        if self.epochs[shard] != epoch:
            raise StaleRunError(f"shard {shard} was taken over by a newer run, so this one cannot save its state")
        number = self.newest.get(shard, (0, {}))[0] + 1
        self.newest[shard] = number, snapshots
        for edge, receiver, block in blocks:
            self._blocks.setdefault((edge, shard), {}).setdefault(receiver, []).append(block._replace(data=b""))
        for name, kept in snapshots.items():
            if name.endswith(".receive") and kept.marks["kind"] == Receive.__name__:
                edge = name.removesuffix(".receive")
                if kept.state["stopped"]:
                    self._stopped.setdefault((self.run, edge), set()).add(shard)
                for sender, (read, *_) in kept.state["senders"].items():
                    self._blocks.setdefault((edge, sender), {})[shard] = self._after(edge, sender, shard, read)
        return number

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, Block]]:
        """Return blocks with their senders, in order; `after` has the number of the last block read of each sender."""
        return [
            (sender, block) for sender, number in after.items() for block in self._after(edge, sender, receiver, number)
        ]

    def reading(self, edge: str, sender: int) -> Reading:
        """Return how far the receivers of an edge have come with what `sender` has sent."""
        stopped = frozenset(self._stopped.get((self.run, edge), ()))
        unread = [some for receiver, some in self._blocks.get((edge, sender), {}).items() if receiver not in stopped]
        return Reading(sum(block.items for some in unread for block in some), stopped)

    def unread_blocks(self, edge: str) -> dict[int, tuple[int, int]]:
        """Return `Reading.blocks` for all senders on an edge."""
        stopped, found = self._stopped.get((self.run, edge), ()), {}
        for (name, sender), unread in self._blocks.items():
            if name == edge and (some := [each for to, each in unread.items() if each and to not in stopped]):
                found[sender] = min(each[0].number for each in some), max(each[-1].number for each in some)
        return found

    def _after(self, edge: str, sender: int, receiver: int, number: int) -> list[Block]:
        blocks = self._blocks.get((edge, sender), {}).get(receiver, [])
        return blocks[bisect_right(blocks, number, key=lambda block: block.number) :]


class ShardCheckpoints(CheckpointWriter):
    """The checkpoints of one run of a shard, which go to the log together with the blocks that it has sent."""

    def __init__(
        self, log: MemoryLog, shard: int, outgoing: Outgoing, edges: Sequence[str], announce: Callable[[], None]
    ) -> None:
        """`edges` are those on which the shard sends. `announce` is called after each commit."""
        super().__init__(store=_NO_STORE)
        self._edges, self._announce = edges, announce
        self._log, self._shard, self._outgoing = log, shard, outgoing
        self._epoch = log.take_over(shard)

    @property
    def is_stale(self) -> bool:
        """Whether a newer run has taken the shard over."""
        return self._log.epochs[self._shard] != self._epoch

    def readings(self) -> dict[str, Reading]:
        """Return how far the receivers have come, by edge."""
        found = {edge: self._log.reading(edge, self._shard) for edge in self._edges}
        for edge in self._outgoing.adapting | self._outgoing.later_edges:
            found[edge] = replace(found.get(edge, Reading()), blocks=self._log.unread_blocks(edge))
        return found

    def take(self, graph: str, alive: Callable[[], bool]) -> None:
        """Do nothing: the epoch keeps other runs out."""

    def write(
        self, graph: str, epoch: int, reason: Reason, kept: Mapping[str, NodeSnapshot], config: Config | None
    ) -> Info:
        """Save the snapshots, and publish the blocks that belong to them. Raises: StaleRunError."""
        sent = {edge: kept[f"{edge}.send"].state for edge in self._edges}
        blocks = [
            (edge, receiver, block)
            for edge, number in sent.items()
            for receiver, block in self._outgoing.up_to(edge, number)
        ]
        id_ = self._log.commit(self._shard, self._epoch, dict(kept), blocks)
        self._outgoing.readings = self.readings()
        for edge, number in sent.items():
            self._outgoing.drop(edge, number)
        self._announce()
        return Info(id_, 0.0, 0, reason, epoch)


class ShardedRun:
    """A finished run on several shards. `run["name"]` is a node with what it has gathered on all of them."""

    def __init__(self, plan: SpreadPlan, shards: Mapping[int, LocalRun]) -> None:
        self.name, self.graph, self.spread, self.shards = plan.graph.name, plan.graph, plan, shards

    def __repr__(self) -> str:
        return f"<Run of {self.name!r} on {self.spread.shards} shards>"

    def __getitem__(self, name: str) -> Any:
        """Return a node as it is in this run, with what it has gathered on all shards."""
        if name not in self.spread.places:
            raise KeyError(f"run {self.name!r} has no node {name!r}; it has {', '.join(self.spread.places)}")
        nodes = [self.shards[shard][name] for shard in sorted(self.spread.places[name])]
        return nodes[0].gathered(nodes) if len(nodes) > 1 else nodes[0]

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.spread.places)

    @property
    def settled(self) -> bool:
        """True, because the run has ended."""
        return True

    @property
    def dropped(self) -> dict[str, int]:
        """Items that the end of the run dropped, by edge and node."""
        return sum_counts(run.dropped for run in self.shards.values())

    def status(self) -> Status:
        """Return the sums over all shards."""
        statuses = {shard: run.status() for shard, run in self.shards.items()}
        return combine(self.graph, statuses, places=self.spread.places, advice=self.spread.advice())

    def explain(self) -> Explained:
        """Explain the frontier and the bottleneck, as of the end."""
        return explain(self.status())


def run_shards_to_end(graph: Graph, config: Config | None, shards: int) -> ShardedRun:
    """Run a graph on several shards in one process and in virtual time. Raises: RunFailedError."""
    cluster = VirtualShards(plan_spread(graph, shards), config)
    loop = VirtualLoop()
    result: Future[ShardedRun] = Future()

    def in_thread() -> None:  # the caller's own thread may have a loop running already
        try:
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                ended = runner.run(cluster.run())
            result.set_result(ended)
        except BaseException as error:
            result.set_exception(error)

    thread = threading.Thread(target=in_thread, name=f"run {graph.name} to its end", daemon=True)
    try:
        thread.start()
        while not result.done():  # an endless wait would miss a signal that comes just before it
            wait([result], _LOOK_SECONDS)
    except KeyboardInterrupt:
        cluster.interrupt(loop)
        wait([result], _STOP_SECONDS)
        raise
    for run in result.result().shards.values():
        run.raise_failure()
    return result.result()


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
        self._is_interrupted = False
        self._assured: dict[str, int] = {}

    async def run(self) -> ShardedRun:
        """Run every shard to its end. If one fails, stop the others, which would wait for its items."""
        coordinating = asyncio.create_task(self._coordinate())
        try:
            for shard in range(self.plan.shards):
                self.start(shard)
            while not self._is_over():
                await self._one_has_ended.wait()
                self._one_has_ended.clear()
        finally:
            coordinating.cancel()
            for run in tuple(self._working):
                run.execution.stop()
        return ShardedRun(self.plan, self.runs)

    def interrupt(self, loop: asyncio.AbstractEventLoop) -> None:
        """Stop all shards. From any thread."""
        self._is_interrupted = True
        self._end_turns()
        with suppress(RuntimeError):  # the loop has ended already
            loop.call_soon_threadsafe(self._one_has_ended.set)

    def start(self, shard: int) -> None:
        """Start a shard from what its last run committed, whatever became of that run."""
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)  # noqa: S101 - it is for that loop only
        # Items are encoded only to refuse those that could not be sent to a worker.
        outgoing = Outgoing(self.log.run, partial(encode_entries, any_class=True))
        outgoing.assured = lambda: self._assured
        graph = graph_of_shard(self.plan, shard, outgoing, self.log, adapts=self._adapts)
        if graph is None:
            return
        for node in graph:
            if isinstance(node, Receive):
                node.is_woken = True
        edges = [node.edge for node in graph if isinstance(node, Send)]
        checkpoints = ShardCheckpoints(self.log, shard, outgoing, edges, self._announce)
        scheduler = scheduler_of(loop, loop.clock)
        host = _ShardHost(scheduler)
        batch = None if self._adapts else _BATCH
        execution = Execution(graph, self._config, loop.clock, host, where="virtual", loop=loop, batch_size=batch)
        self.runs[shard] = run = LocalRun(execution, checkpoints)
        self._working[run] = host
        run.lifecycle.move(State.STARTING, "start")
        scheduler.add(execution)
        run.on_end(checkpoints.leave)
        run.on_end(partial(scheduler.remove, execution))
        run.on_end(partial(self._ended, run))
        execution.begin(partial(self._resume, shard))
        run.on_end(loop.create_task(self._commit(run, host, checkpoints, outgoing)).cancel)

    async def _coordinate(self) -> None:
        """Tell the shards the speed of all nodes, as a coordinator does."""
        while self._adapts:
            await asyncio.sleep(_ROUND_SECONDS)
            self._assured = assured_items(self.plan, ShardedRun(self.plan, self.runs).status())

    async def _commit(self, run: LocalRun, host: _ShardHost, checkpoints: ShardCheckpoints, outgoing: Outgoing) -> None:
        assert run.checkpointer is not None  # noqa: S101 - it was made with checkpoints
        committed = None
        while True:
            await host.has_worked.wait()
            await asyncio.sleep(min(self._every, _EARLY_COMMIT_SECONDS) if outgoing.is_full else self._every)
            host.has_worked.clear()
            progress = [
                (*state.items_in.values(), *state.items_out.values(), state.promised, state.idle, state.finished)
                for state in run.core.states
            ]
            has_news = progress != committed or checkpoints.readings() != outgoing.readings
            if has_news and run.lifecycle.state in (State.RUNNING, State.DRAINING):
                if (await run.checkpointer.take("interval")).committed:
                    committed = progress
                elif checkpoints.is_stale:
                    run.execution.stop()

    def _is_over(self) -> bool:
        ended = [run for run in self.runs.values() if run.settled and not _is_stale(run)]
        return self._is_interrupted or len(ended) == len(self.runs) or any(run.failure for run in ended)

    def _announce(self) -> None:
        """Let every shard look at what was committed."""
        for run, host in self._working.items():
            host.has_worked.set()
            for source in run.core.sources:
                if source.source.gives_marks and source.wait_until is not None:
                    source.ask_again()
                    run.core.mark_changed(source.bit)

    def _ended(self, run: LocalRun) -> None:
        del self._working[run]
        if run.failure is not None and not _is_stale(run):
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
    return isinstance(run.checkpoints, ShardCheckpoints) and run.checkpoints.is_stale


__all__ = ["MemoryLog", "ShardedRun", "VirtualShards", "run_shards_to_end"]
