"""Send the coordinator's orders to all workers and gather their answers. One such exchange is a heartbeat.

The coordinator calls `beat` in each round. Every worker has at most one call under way, in a task of its own, so a
worker that hangs delays no other. A new worker is first *admitted*: it loads the graph, or says why it cannot.

A *job* is one start of a graph, packed for sending. It runs as several *shards*: copies of the graph that each handle
some of the keys. The *orders* say what the shards should do, and with which configuration. The workers are Dask's.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import Any, Protocol

from streamweave_lab.cluster.messages import Admission, PackedJob, ShardOrders, StoreLink, WorkerAnswer
from streamweave_lab.cluster.shard.config import ANSWER_SECONDS
from streamweave_lab.cluster.worker import admit, heartbeat
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.errors import GraphError, RemoteError, StateError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.signals.figures import ProcessStatus

_WAIT_SECONDS = 0.25
"""How long one round waits for answers. Later ones are taken when they come."""
_CALL_TIMEOUT_SECONDS = 120.0
"""How long one call may take. A new worker has to import the graph's modules first."""


class Workers(Protocol):
    """The worker processes of a cluster. Every coroutine raises UnreachableError if there is no answer."""

    address: str

    async def connect(self) -> None:
        """Connect, or connect again."""

    async def addresses(self) -> tuple[str, ...]:
        """Return the addresses of all workers."""

    async def submit(self, job: PackedJob, run: int, shard: int, worker: str) -> None:
        """Have `worker` run a shard; if it dies, another worker takes over. Withdraw earlier requests for the shard."""

    async def call(self, worker: str, function: Callable[..., Any], *arguments: Any, seconds: float = ...) -> Any:
        """Call a function in a worker process. Raises: RemoteError if it fails there."""

    async def exchange_notes(self, graph: str, name: str, note: str) -> dict[str, str]:
        """Leave a note with the scheduler, and return all notes about the graph by name."""

    def kill(self, name: str) -> bool:
        """Kill a worker, such as "host:123". Return False if this process has not started it."""

    async def close(self) -> None:
        """Close the connection, and end the workers that this process has started."""


@dataclass
class Member:
    """One worker process, as the coordinator knows it."""

    address: str
    name: str = ""
    """Its host and process id; empty until it has answered."""
    refusal: str | None = None
    """Why it cannot run the graph."""
    is_loaded: bool = False
    """Whether it has loaded the graph."""
    is_paused: bool = False
    """Whether it lacks memory, so that Dask would not start a shard there."""
    event_count: int = 0
    """How many of its events the coordinator has got."""
    asked_at: float | None = None
    """When the oldest heartbeat without an answer was sent; None if all were answered."""
    pending_call: asyncio.Task[None] | None = field(default=None, repr=False)
    store: StoreLink = field(default_factory=lambda: StoreLink(proof_age=inf))
    store_changed_at: float = 0.0
    """Since when `reaches_store` has been what it is."""
    gone_at: float | None = None
    process: ProcessStatus | None = None

    @property
    def reaches_store(self) -> bool | None:
        """Whether it can write to the store; None while its first attempt is under way."""
        if self.store.problem:
            return False
        return True if self.store.proof_age < inf else None

    @property
    def is_admitted(self) -> bool:
        """Whether it can run the graph."""
        return bool(self.name) and self.refusal is None

    @property
    def silent_seconds(self) -> float:
        """For how long it has owed an answer."""
        return 0.0 if self.asked_at is None else SYSTEM_CLOCK.now() - self.asked_at


class Heartbeats:
    """Knows the workers of one job, and calls `on_answer` with each of their answers.

    `confirm_lease` raises StateError unless this process leads the run. A worker follows the last one to admit it.
    """

    def __init__(
        self,
        workers: Workers,
        job: PackedJob,
        events: Events,
        on_answer: Callable[[Member, WorkerAnswer], None],
        confirm_lease: Callable[[], Awaitable[None]],
    ) -> None:
        self._workers = workers
        self._job = job
        self._events = events
        self._on_answer = on_answer
        self._confirm_lease = confirm_lease
        self.gone: list[Member] = []
        """The workers that the scheduler has listed before, and that no newcomer has replaced."""
        self.members: dict[str, Member] = {}
        """By address."""
        self._config_version = 0
        """The version of the configuration in the last orders that were sent."""

    def update(self, addresses: Sequence[str]) -> list[Member]:
        """Note which workers there are. Return those that have gone."""
        gone = [member for address, member in self.members.items() if address not in addresses]
        self.gone += [member for member in gone if member.is_admitted]
        for member in gone:
            member.gone_at = SYSTEM_CLOCK.now()
            member.asked_at = member.asked_at or member.gone_at
            if member.pending_call is not None:
                member.pending_call.cancel()
        self.members = {address: self.members.get(address) or Member(address) for address in addresses}
        return gone

    async def admit_all(self, *, has_store: bool) -> None:
        """Have all workers load the graph. Raises: GraphError if one cannot.

        `has_store` says whether this run holds the lease, the lock that admits one run of a graph to the store. Without
        it, an earlier run may still be going. If that run needs other versions of the user's modules on a worker, the
        worker puts off loading the graph, and the caller must call again.
        """
        members = [member for member in self.members.values() if not member.is_loaded]
        await asyncio.gather(*(self._admit(member, has_store=has_store) for member in members))
        for member in members:
            if member.refusal is not None:
                raise GraphError(f"worker {member.name} cannot run {self._job.graph!r}: {member.refusal}")
        if has_store and (edited := ", ".join(self._job.code.edited())):
            message = (
                f"{edited} was edited after this process imported it, and the workers run the new file; if the graph "
                f"has other parts of the old one, call importlib.reload and draw the graph again"
            )
            self._events.add("run.code_edited", message, level="warning")

    async def _admit(self, member: Member, *, has_store: bool) -> None:
        """Have a worker load the graph, and note its name and whether it could."""
        try:
            admission = await self._workers.call(
                member.address, admit, self._job, has_store, seconds=_CALL_TIMEOUT_SECONDS
            )
        except UnreachableError:  # it stays as it is, and is asked again later
            return
        except RemoteError as error:
            versions = f"Python {self._job.coordinator.python} and streamweave_lab {self._job.coordinator.package}"
            admission = Admission(name=member.address, refusal=f"{error}; install {versions} on all workers")
        member.name = admission.name
        member.refusal = admission.refusal
        member.is_loaded = admission.is_loaded
        self._note_pause(member, admission.is_paused)

    async def beat(self, orders: ShardOrders) -> None:
        """Send the orders to every worker that owes no answer, and wait briefly for the answers."""
        calls = []
        for member in self.members.values():
            is_free = member.pending_call is None or member.pending_call.done()
            if member.refusal is None and is_free:
                call = self._send_heartbeat(member, orders) if member.name else self._admit_newcomer(member)
                member.pending_call = asyncio.create_task(call)
                calls.append(member.pending_call)
        is_new_config = orders.config_version > self._config_version
        self._config_version = orders.config_version
        if calls:  # after a new configuration, a worker answers only when its shards have taken it
            await asyncio.wait(calls, timeout=ANSWER_SECONDS if is_new_config else _WAIT_SECONDS)

    async def _admit_newcomer(self, member: Member) -> None:
        with suppress(StateError):  # the next round tries again
            await self._confirm_lease()
            await self._admit(member, has_store=True)
        if member.refusal is not None:
            self._events.add("worker.refused", f"worker {member.name} gets no shards: {member.refusal}", level="error")
        elif member.name:
            if self.gone:
                self.gone.remove(next((each for each in self.gone if each.name == member.name), self.gone[-1]))
            self._events.add("worker.joined", f"worker {member.name} has joined", subject=member.name)

    async def _send_heartbeat(self, member: Member, orders: ShardOrders) -> None:
        member.asked_at = member.asked_at or SYSTEM_CLOCK.now()
        with suppress(RemoteError):  # the worker then counts as silent
            answer = await self._workers.call(
                member.address, heartbeat, self._job.id, orders, member.event_count, seconds=_CALL_TIMEOUT_SECONDS
            )
            member.asked_at = None
            if answer is None:  # it does not know the job, so it is a new process, or follows another coordinator
                member.name = ""  # makes the next `beat` admit it again
                member.event_count = 0
            else:
                member.event_count = answer.event_count
                member.process = answer.process
                reached_store, member.store = member.reaches_store, answer.store
                if member.reaches_store != reached_store:
                    member.store_changed_at = SYSTEM_CLOCK.now()
                self._note_pause(member, answer.is_paused)
                self._on_answer(member, answer)

    def _note_pause(self, member: Member, is_paused: bool) -> None:
        if is_paused and not member.is_paused:
            message = f"worker {member.name} has paused for lack of memory, and gets no more shards until it has enough"
            self._events.add("worker.paused", f"{message}; raise its --memory-limit, or add a worker", level="warning")
        elif member.is_paused and not is_paused:
            self._events.add("worker.resumed", f"worker {member.name} has enough memory again, and can take shards")
        member.is_paused = is_paused
