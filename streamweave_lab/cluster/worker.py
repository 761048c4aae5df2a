"""The functions that the coordinator, the process that has started a run, calls in a Dask worker process.

A *job* is one start of a graph, and a *shard* is a copy of that graph for a part of the keys. A worker first loads the
job (`admit`), and then runs some of its shards (`run_shard`). The coordinator sends its orders with each `heartbeat`,
and calls `forget` at the end. A standby that takes over gives the job a new id, so that the calls of the earlier
coordinator find nothing.

These functions are called in Dask's threads. All shards of a worker share one event loop in a thread of its own
(`_loop`), so other threads copy a dictionary before they iterate over it.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from dataclasses import replace
from functools import cache
from typing import Any

from streamweave_lab.cluster.exchange.block_reader import BlockReader
from streamweave_lab.cluster.messages import (
    Admission,
    Job,
    PackedJob,
    ShardOrders,
    StoreLink,
    WorkerAnswer,
    machine,
    unpack,
)
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.shard_state import is_damaged
from streamweave_lab.cluster.shard.config import until_acknowledged
from streamweave_lab.cluster.shard.hosted_shard import HostedShard
from streamweave_lab.cluster.shard.pacing.pacer import Pacer
from streamweave_lab.cluster.shard.store_proof import StoreProof
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.cluster.user_code.load import SentModules, other_installation
from streamweave_lab.engine.events.event_log import KEPT
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.loop_monitor import monitor_of
from streamweave_lab.engine.profiling.sources import SENT
from streamweave_lab.errors import IllegalMoveError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.masking.hiding import remember
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.shards.sent import to_send
from streamweave_lab.status.signals.process import this_process

_COORDINATOR_EVENTS = ("run.", "config.", "checkpoint.", "node.failed")
"""The coordinator reports events that begin so, once for the whole graph. Only shards report run.changed."""
_FORGET_SECONDS = 300.0
"""A job without shards is forgotten when its coordinator has been silent for this long."""
_CONNECTIONS = 4
"""The number of connections to the store that all shards of a job share."""
_ACTIVE_SECONDS = 10.0
"""For this long after a heartbeat, a job without shards keeps its version of the user's modules."""
_THREADS = 128
"""Enough for every shard to wait for the store at the same time."""


class HostedJob:
    """The shards of one job in this process."""

    def __init__(self, packed: PackedJob) -> None:
        remember(packed.secrets)
        job: Job = unpack(packed.data)
        self.packed = replace(packed, data=b"")
        """The job's id, code and origin, without the pickled data."""
        self.job = job
        self.config = job.config
        """The configuration in the orders."""
        self.orders = ShardOrders()
        self.store = job.store._pooled(_CONNECTIONS)
        """The store of the job, with the connections of this process."""
        self.reader = BlockReader(self.store, job.plan.graph.name)
        """Fetches the blocks of items that other shards have sent."""
        self.pacer = Pacer(self.store, job.plan.graph.name, self.reader, job.commit_every)
        """Decides when the shards commit."""
        self.shards: dict[int, HostedShard] = {}
        self.tasks: dict[int, asyncio.Task[None]] = {}
        self.events: deque[tuple[int, EventStatus]] = deque(maxlen=KEPT)
        """The newest events for the coordinator, numbered from 1."""
        self.heard_at = SYSTEM_CLOCK.now()
        """When the last heartbeat came."""
        self.proof = StoreProof(self)

    @property
    def is_active(self) -> bool:
        """Whether it has running shards, or has had a heartbeat lately."""
        has_shards = not all(task.done() for task in self.tasks.copy().values())
        return has_shards or SYSTEM_CLOCK.now() - self.heard_at < _ACTIVE_SECONDS

    def report(self, event: EventStatus) -> None:
        """Keep an event of a shard for the next heartbeat, unless users should not see it from each shard."""
        if event.event.startswith("shard."):
            logging.getLogger("distributed.worker").warning("%s: %s", self.job.plan.graph.name, event.message)
        if event.event.startswith(_COORDINATOR_EVENTS) and event.event not in ("run.changed", "run.earlier_losses"):
            return
        if event.node and event.node not in self.job.plan.graph.nodes:  # a hidden end of an edge between shards
            return
        last_number = 0
        if self.events:
            last_number, last_event = self.events[-1]
            if event.event == "loop.stalled" and last_event.message == event.message:  # each shard reports one stall
                return
        self.events.append((last_number + 1, event))

    def follow(self, orders: ShardOrders) -> None:
        """Adopt orders unless they are outdated, and wake the shards if they are new."""
        is_new = orders.number > self.orders.number
        if orders.config_version > self.orders.config_version:
            self.config = unpack(orders.config)
        if orders.number >= self.orders.number:
            self.orders = orders
            self.reader.have_sources_backlog = orders.has_backlog
        if is_new:
            self.reader.hurry()  # polls more often for a while for items from other shards
            for shard in self.shards.values():
                shard.changed.set()

    def forget_order_number(self) -> None:
        """Take the next orders as new, because they come from another coordinator. The present ones hold until then."""
        self.orders = replace(self.orders, number=min(self.orders.number, 1))

    async def run(self, run: int, number: int) -> None:
        """Run shard `number` of the run with the number `run`, or wait for it if it is here already."""
        if number not in self.shards:
            self.shards[number] = HostedShard(self, run, number)
            self.tasks[number] = asyncio.create_task(self._run_and_remove(number))
        await self.tasks[number]

    async def _run_and_remove(self, number: int) -> None:
        try:
            await self.shards[number].live()
        finally:
            if self.shards[number].last_status is None:  # it has left; one that has ended stays, to report its end
                del self.shards[number]

    async def close(self) -> None:
        """Stop all shards, wait for them, and close the connections to the store."""
        self.follow(ShardOrders(self.orders.number + 1, "stop", seconds=0.0))
        await asyncio.gather(*self.tasks.values())
        _MODULES.withdraw(self.packed.id)
        self.proof.close()
        self.reader.close()
        await asyncio.to_thread(self.store.close)


_JOBS: dict[str, HostedJob] = {}
_MODULES = SentModules()
"""Imports the user's modules from the texts that the coordinators have sent."""
_ADMIT_LOCK = threading.Lock()
DASK_LIMIT: ContextVar[int | None] = ContextVar("dask_limit", default=None)
"""During a call: the resident bytes at which Dask kills this worker."""
PAUSED = threading.Event()
"""Set while Dask starts no tasks in this process. Shards that run already continue."""


@cache
def _loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(_THREADS, "streamweave commits"))
    threading.Thread(target=loop.run_forever, name="streamweave shards", daemon=True).start()
    return loop


def _id_here(packed: PackedJob) -> str | None:
    """Return the id that the job of this run has in this worker now; None if it is not loaded."""
    return next((name for name, job in _JOBS.copy().items() if job.packed.origin == packed.origin), None)


def _admit(packed: PackedJob, *, has_store: bool = False) -> str | None:
    """Load a job. Return why this worker cannot run it, or None.

    `has_store` says whether the job's run holds the store's lease. Until it does, an earlier run of the graph may go
    on, so the job stays unloaded if that run needs other versions of the user's modules.
    """
    here = machine()
    there = packed.coordinator
    if (here.python, here.package) != (there.python, there.package):
        return (
            f"it has Python {here.python} and streamweave_lab {here.package}, but the graph was started with "
            f"{there.python} and {there.package}; install the same versions everywhere"
        )
    if packed.needs_same_host and here.host != there.host:
        return "it is on another machine, where it cannot use a SQLite store; use sw.PostgresStore(url)"
    with _ADMIT_LOCK:
        _loop()  # start it under the lock, so that there is only one
        for name, job in _JOBS.copy().items():
            if not job.shards and SYSTEM_CLOCK.now() - job.heard_at > _FORGET_SECONDS:
                forget(name)
        if (known_id := _id_here(packed)) is not None:
            if has_store and known_id != packed.id:
                _JOBS[packed.id] = job = _JOBS.pop(known_id)
                _loop().call_soon_threadsafe(job.forget_order_number)
            return None
        # One process can have only one version of a module. Rivals are the jobs that need another version.
        rivals = [job for job in list(_JOBS.values()) if packed.code.differs_from(job.packed.code)]
        active_rivals = [job.packed for job in rivals if job.is_active]
        for other in active_rivals:
            is_unrelated_run = other.graph != packed.graph or (has_store and other.store != packed.store)
            if is_unrelated_run:
                return (
                    f"the graph {other.graph!r} runs there with another version of the module "
                    f"{', '.join(packed.code.differs_from(other.code))}; end that run first, or use other workers"
                )
        if active_rivals and not has_store:
            return None  # not refused, but not loaded yet
        return _load(packed, rivals)


def _load(packed: PackedJob, rivals: list[HostedJob]) -> str | None:
    """Load a job with its own code, in place of jobs with other code. Return why that is not possible, or None."""
    try:
        if refusal := other_installation(packed.code):
            return refusal
        for rival in rivals:
            forget(_id_here(rival.packed) or "")
        if machine() != packed.coordinator:  # in the coordinator's process, the user's own modules must stay
            others = [job.packed.code for job in list(_JOBS.values())]
            _MODULES.make_way(packed.code, others)  # unloads other versions of these modules
            _MODULES.serve(packed.id, packed.code)
            SENT.update(packed.code.sources)  # so that profiles can quote notebook cells
        _JOBS[packed.id] = HostedJob(packed)
    except user_failure() as error:
        _MODULES.withdraw(packed.id)
        return f"it cannot load the graph ({show_error(error)}); install the packages that it needs on all workers"
    return None


async def admit(packed: PackedJob, has_store: bool) -> Admission:
    """Load a job, and say whether this worker can run it.

    `has_store` says that the job's run holds the store's lease, the lock that admits one run of a graph at a time.
    Earlier runs of the graph on that store then have no coordinator any more, and may be stopped.
    """
    refusal = await asyncio.to_thread(_admit, packed, has_store=has_store)
    return Admission(str(machine()), refusal, is_paused=PAUSED.is_set(), is_loaded=packed.id in _JOBS)


def run_shard(packed: PackedJob, run: int, number: int) -> None:
    """Run a shard, and return when it has ended or left this worker."""
    if _admit(packed) is None and (job := _JOBS.get(_id_here(packed) or "")) is not None:
        asyncio.run_coroutine_threadsafe(job.run(run, number), _loop()).result()


async def heartbeat(job_id: str, orders: ShardOrders, event_count: int) -> WorkerAnswer | None:
    """Take the orders, and describe the shards of a job, also while a node blocks their loop.

    The coordinator has the first `event_count` events already. Return None if the job is unknown here.
    """
    job = _JOBS.get(job_id)
    if job is None:
        return None
    job.heard_at = SYSTEM_CLOCK.now()
    is_new_config = orders.config_version > job.orders.config_version
    _loop().call_soon_threadsafe(job.follow, orders)
    if is_new_config:
        configs = [shard.settings for shard in job.shards.copy().values() if not shard.last_status]
        await until_acknowledged(configs, orders)
    shards = {number: shard.answer() for number, shard in job.shards.copy().items()}
    if statuses := {number: answer.status for number, answer in shards.items() if answer.status}:
        shorter = to_send(statuses)
        shards = {number: replace(answer, status=shorter.get(number)) for number, answer in shards.items()}
    events = {number: event for number, event in list(job.events) if number > event_count}
    link = StoreLink() if job.packed.needs_same_host else job.proof.link()  # no link leads to a SQLite file
    process = replace(this_process(DASK_LIMIT.get()), is_worker=True, starved=monitor_of(_loop()).starved)
    return WorkerAnswer(
        shards, tuple(events.values()), max(events, default=event_count), PAUSED.is_set(), link, process
    )


def forget(job_id: str) -> None:
    """Stop what is left of a job, and free its memory and connections."""
    if (job := _JOBS.pop(job_id, None)) is not None:
        asyncio.run_coroutine_threadsafe(job.close(), _loop())


async def finds_damage(job_id: str, shards: Sequence[int]) -> bool:
    """Return whether the last commit of one of these shards is damaged."""
    job = _JOBS[job_id]
    return await asyncio.to_thread(is_damaged, ShardLog(job.store, job.job.plan.graph.name), shards)


async def release(job_id: str, number: int) -> bool:
    """Suspend a shard so that another worker can continue it. Return whether it has left."""

    async def leave(job: HostedJob) -> bool:
        if (shard := job.shards.get(number)) is not None:
            shard.is_moving = True
            shard.changed.set()
            await asyncio.shield(job.tasks[number])
        return number not in job.shards

    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(leave(_JOBS[job_id]), _loop()))


def abandon(job_id: str, number: int) -> None:
    """Drop this worker's copy of a shard at once, also one that has ended. It saves and reports nothing more."""

    def drop(job: HostedJob) -> None:
        if number in job.shards and job.tasks[number].done():
            del job.shards[number]
        elif number in job.shards:
            job.shards[number].abandon()

    _loop().call_soon_threadsafe(drop, _JOBS[job_id])


def plan_of(job_id: str) -> SpreadPlan:
    """Return the plan of a job that this worker has."""
    return _JOBS[job_id].job.plan


async def ask(job_id: str, number: int, verb: Callable[..., Awaitable[Any]], *arguments: Any) -> Any:
    """Return the result of `verb(run of the shard, *arguments)`; None if the shard cannot do that here and now."""

    async def carry_out(run: LocalRun) -> Any:
        try:
            return await verb(run, *arguments)
        except IllegalMoveError:
            return None

    shard = _JOBS[job_id].shards.get(number) if job_id in _JOBS else None
    if shard is None or shard.run is None:
        return None
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(carry_out(shard.run), _loop()))
