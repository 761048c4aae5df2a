"""One shard in a worker: take it over, run it as the orders say, and start it again after an outage."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, NamedTuple, Protocol, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.coordinator.split_progress import Reaches, reaches_of
from streamweave_lab.cluster.exchange import Outgoing
from streamweave_lab.cluster.exchange.block_reader import BlockReader, ShardBlocks
from streamweave_lab.cluster.messages import Job, Orders, ShardAnswer, machine
from streamweave_lab.cluster.plan.hot_keys import summaries_of
from streamweave_lab.cluster.plan.shard_graph import graph_of_shard
from streamweave_lab.cluster.resuming.staging import first_state, resume_of_shard
from streamweave_lab.cluster.shard.config import ShardConfig
from streamweave_lab.cluster.shard.pacing.pacer import Pacer
from streamweave_lab.cluster.shard.tables import ClusterRecord, ShardLog, ShardRecord, Wanted
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.config.model import Config
from streamweave_lab.engine.event_loop import scheduler_of
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.savepoints import has_savepoint
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.shards.combined import combine

T = TypeVar("T")

_FREE_STARTS = 3
"""A shard that has not survived this many starts in a row waits before the next one."""
_LONGEST_WAIT = 60.0
_STALE_SECONDS = 5.0
_RETRY_SECONDS = 1.0
_SLICE_SECONDS = 0.006
"""Longer than in a kernel, because no cell waits for this loop."""


class Host(Protocol):
    """The part of a worker that all shards of one job share."""

    job: Job
    store: TransactionalStore
    """The store of the job, with the connections of this process."""
    reader: BlockReader
    pacer: Pacer
    orders: Orders
    config: Config | None
    """The configuration in the orders."""
    shards: dict[int, HostedShard]
    heard_at: float
    """When the coordinator last sent orders."""

    def report(self, event: EventStatus) -> None:
        """Pass an event on to the coordinator."""


class _Opened(NamedTuple):
    """The run of a shard in one epoch, and its ways to the store and to other shards."""

    run: LocalRun
    writer: ShardWriter
    outgoing: Outgoing
    blocks: ShardBlocks


class HostedShard:
    """Runs one shard until it ends, moves, or is taken over. Only `answer` may be called from another thread."""

    def __init__(self, host: Host, run_number: int, number: int) -> None:
        self._host, self._run_number, self.number = host, run_number, number
        self._log = ShardLog(host.store, host.job.plan.graph.name)
        self.run: LocalRun | None = None
        self.is_moving = False
        self.last_status: Status | None = None
        """Set when the shard has ended and will not be started again."""
        self._epoch = 0
        self._problem: str | None = None
        self._store_problem: str | None = None
        self._misfit: str | None = None
        self._stored_wanted: Wanted = "run"
        self.settings = ShardConfig(host.job.config)
        self._ending: asyncio.Future[Any] | None = None
        self._gate: asyncio.Event | None = None
        """Set while the shard waits until all others are prepared."""
        self.changed = asyncio.Event()
        """Set when there are new orders, or the run has ended."""

    def answer(self) -> ShardAnswer:
        """Return the state of the shard. An end is reported only once it is final."""
        run, status = self.run, self.last_status
        problem, scheduler = self._problem, run and run.checkpointer
        wait = next(scheduler.waits(), None) if scheduler else None
        if self._gate is not None:
            problem = wait or problem
        elif status is None and run is not None and (run.core.sources_open or wait):
            status = run.status()
            status = None if run.settled else status.model_copy(update={"events": (), "config": None})
        drain = run and run.execution.draining and run.execution.draining.report
        settings = self.settings
        return ShardAnswer(
            self._epoch,
            status,
            problem,
            settings.version,
            settings.acknowledged,
            settings.refusal,
            drain.phases if drain else {},
            run.execution.last_checkpoint if run else None,
            bool(scheduler and scheduler.is_prepared),
            reaches_of(run),
            store_problem=self._store_problem or self._host.reader.problem,
            is_resting=self._host.pacer.resting.has(self.number),
            keys=summaries_of(run),
            misfit=self._misfit,
        )

    async def live(self) -> None:
        """Run the shard from its last commit, again and again if outages end it."""
        try:
            goes_on = await self._run_first()
            while goes_on and (found := await self._take_over()) is not None:
                goes_on = await self._run_once(*found)
        except _GivenUpError:
            pass
        except user_failure() as error:
            self.last_status = self._could_not_start(error)
        finally:
            if self.run is not None:
                self.run.execution.stop()

    # --- Starting ---

    async def _take_over(self) -> tuple[ClusterRecord, ShardRecord] | None:
        """Begin a new epoch. Return None if the shard has ended, or belongs to another worker or a later run."""
        before = await self._in_store(self._log.shard, self.number)
        if before is None or before.run != self._run_number or before.last_status is not None:
            return None
        if self._epoch not in (0, before.epoch):
            self._fenced()
            return None
        self._epoch = before.epoch
        if before.starts >= _FREE_STARTS:
            # The shards of a worker die together. Random waits let the innocent ones start without the culprit.
            wait = min(_LONGEST_WAIT, 2 ** (before.starts - _FREE_STARTS + 1)) * random.uniform(0.25, 1)  # noqa: S311
            crashes = f"its worker died soon after each of its last {before.starts} starts; see the workers' logs"
            await self._wait(self._problem or crashes, wait)
        taken = await self._in_store(self._log.take_over, before, str(machine()))
        record = await self._in_store(self._log.record)
        if taken is None or record is None:
            return None
        self._epoch, self._stored_wanted = taken.epoch, record.wanted
        return record, taken

    async def _run_first(self) -> bool:
        """Open the shard before the store has made way for this run, so that a start that fails changes nothing.

        Return whether to start it again.
        """
        first = await self._in_store(first_state, self._log, self._run_number, self.number, self._host.job.resume)
        if first is None:
            return True
        before, last = await self._in_store(self._log.shard, self.number), first.checkpoint
        epoch = 1 if before is None else before.epoch + 2  # one for the new run, and one for the takeover
        self._gate = gate = asyncio.Event()
        confirmed_at = None if first.is_staged or before is None else before.committed_at
        opened = self._open(epoch, last, gate, confirmed_at)
        failure, checkpointer = opened.run.failure, opened.run.checkpointer
        if last is not None and failure is not None and checkpointer and isinstance(failure.error, StateError):
            self._misfit = checkpointer.commits.shown(failure.error)
        await self._until_begun(opened.run)
        if opened.run.settled:
            self.last_status = opened.run.status()
            return False
        if (found := await self._take_over()) is None:
            return False
        record, taken = found
        is_outdated = not first.is_staged and taken.checkpoint != (last and last.id)
        if taken.epoch != epoch or is_outdated:  # a shard of the earlier run was still working
            self.run = self._gate = None
            opened.run.execution.stop()
            return await self._run_once(record, taken)
        self.settings.choose(record, self._host.orders, self._host.config)
        self._gate = None
        gate.set()
        return await self._follow(opened)

    async def _until_begun(self, run: LocalRun) -> None:
        host = self._host
        while not run.settled and not host.orders.is_begun:
            if self._wanted == "stop" or SYSTEM_CLOCK.now() - host.heard_at > _LONGEST_WAIT:
                run.execution.stop()
            self.changed.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self.changed.wait(), 0.0 if run.settled else _RETRY_SECONDS)

    async def _run_once(self, record: ClusterRecord, taken: ShardRecord) -> bool:
        """Run the shard in one epoch. Return whether to start it again."""
        last = await self._in_store(self._log.last_commit, taken)
        self.settings.choose(record, self._host.orders, self._host.config)
        return await self._follow(self._open(taken.epoch, last, None, taken.committed_at))

    def _open(
        self, epoch: int, last: Checkpoint | None, gate: asyncio.Event | None, confirmed_at: float | None
    ) -> _Opened:
        outgoing, blocks = Outgoing(self._run_number), ShardBlocks(self.number)
        outgoing.assured, outgoing.reaches = lambda: self._host.orders.assured, self._reaches
        graph = graph_of_shard(self._host.job.plan, self.number, outgoing, blocks, epoch=epoch)
        assert graph is not None  # noqa: S101 - only shards with something to do are started
        graph._has_temporary_store = self._host.job.has_temporary_store
        writer = ShardWriter(self._log, graph, self.number, epoch, outgoing)
        resumed = partial(
            resume_of_shard, last, graph, allow_changed=self._host.job.allow_changed, confirmed_at=confirmed_at
        )
        self.run = run = open_shard(graph, self.settings.config, writer, resumed, gate=gate, observer=self._host.report)
        if run.checkpointer is not None:
            run.checkpointer.commits.keep_journals(self._has_savepoints)
        scheduler_of(asyncio.get_running_loop()).slice_seconds = _SLICE_SECONDS
        self._problem = self._ending = None
        run.on_end(self.changed.set)
        return _Opened(run, writer, outgoing, blocks)

    def _has_savepoints(self) -> bool:
        """Return whether the graph may have a savepoint. Sinks ask this rarely, in their threads."""
        with suppress(StateError):
            return has_savepoint(self._host.store, self._log.graph)
        return True

    def _reaches(self) -> Reaches:
        """Return how far the shards have come. Without a coordinator, none waits for another."""
        reaches = self._host.orders.reaches
        if SYSTEM_CLOCK.now() - self._host.heard_at < _STALE_SECONDS:
            return reaches
        return {shard: {name: each._replace(low=inf) for name, each in own.items()} for shard, own in reaches.items()}

    async def _follow(self, opened: _Opened) -> bool:
        """Run an open shard as the orders say. Return whether to start it again."""
        run, writer, _, blocks = opened
        self._host.reader.add(blocks, run.core)
        commits = asyncio.create_task(self._host.pacer.commit_for(*opened))
        try:
            while not run.settled:
                self.changed.clear()
                await self._follow_orders(run)
                if not run.settled:
                    await self.changed.wait()
        finally:
            commits.cancel()
            self._host.reader.remove(blocks)
        await run.execution.over()
        return await self._after_end(run, writer, refused=await self.settings.is_to_blame(run, self._host.orders))

    # --- Running ---

    @property
    def _wanted(self) -> Wanted:
        orders = self._host.orders
        # The store's "stop" is final. It may come from the next run, while the orders are those of a dead coordinator.
        return orders.wanted if orders.number and self._stored_wanted != "stop" else self._stored_wanted

    async def _follow_orders(self, run: LocalRun) -> None:
        orders, wanted, state = self._host.orders, self._wanted, run.lifecycle.state
        if wanted == "stop":
            run.execution.stop()
        elif self._ending is not None:
            if run.execution.draining is not None:
                run.execution.draining.hurry(orders.seconds)
        elif wanted in ("drain", "suspend") or self.is_moving:
            self.is_moving = wanted not in ("drain", "suspend")
            end = run.drain if wanted == "drain" else run.suspend
            self._ending = asyncio.gather(end(orders.seconds), return_exceptions=True)  # the run may end first
        elif wanted == "pause":
            if state is State.RUNNING:
                await run.pause()
        else:
            if state is State.PAUSED:
                await run.resume()
            self.settings.follow(run, orders, self._host.config)

    async def _after_end(self, run: LocalRun, writer: ShardWriter, *, refused: bool) -> bool:
        """Decide what the end of a run means for the shard. Return whether to start it again."""
        last, status = run.execution.last_checkpoint, run.status()
        error = run.failure and run.failure.error
        if last is not None and not last.committed:
            error = writer.error or error or StateError(last.problem)
        if self.is_moving:
            return False
        if is_outage(error) and error is not None:
            await self._wait(run.execution.error_shown(error), _RETRY_SECONDS)
            return True
        if refused:
            return True
        if error is None:
            with suppress(StateError, TimeoutError):  # a stop must work while the store is away
                saving = asyncio.to_thread(self._log.save_end, self.number, self._epoch, status)
                await asyncio.wait_for(saving, _RETRY_SECONDS)
        else:
            status = status if run.failure is not None else _failed(status, str(error))
            if not await self._in_store(self._log.save_end, self.number, self._epoch, status):
                self._fenced()  # the failure of a stale copy is not one of the graph
                return False
        self.last_status = status
        return False

    def _could_not_start(self, error: BaseException) -> Status:
        graph = self._host.job.plan.graph
        return _failed(combine(graph, {}), f"shard {self.number} could not start: {graph.error_shown(error)}")

    def _fenced(self) -> None:
        self._warn("shard.fenced", f"was taken over, so its old copy on {machine()} has ended without saving anything")

    async def _in_store(self, work: Callable[..., T], *arguments: Any) -> T:
        """Call `work` in a thread, and again for as long as the store is unreachable, locked or full."""
        while True:
            try:
                found = await asyncio.to_thread(work, *arguments)
            except StateError as error:
                if not is_outage(error):
                    raise
                self._store_problem = str(error)
                await self._wait(str(error), _RETRY_SECONDS)
            else:
                self._store_problem = None
                return found

    async def _wait(self, problem: str, seconds: float) -> None:
        """Report a problem and wait. Raises: _GivenUpError if the graph is stopped meanwhile."""
        if problem != self._problem:
            self._warn("shard.waiting", f"waits before it starts again: {problem}")
        self._problem = problem
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while self._wanted != "stop":
                    self.changed.clear()
                    await self.changed.wait()
                raise _GivenUpError

    def _warn(self, event: str, message: str) -> None:
        message = f"shard {self.number} {message}"
        self._host.report(EventStatus(at=SYSTEM_CLOCK.wall(), event=event, level="warning", message=message))


class _GivenUpError(Exception):
    """The graph was stopped while a shard was waiting for its start."""


def _failed(status: Status, why: str) -> Status:
    event = EventStatus(at=SYSTEM_CLOCK.wall(), event="run.failed", level="error", message=why, error=why)
    return status.model_copy(update={"state": "failed", "events": (event,)})
